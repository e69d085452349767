"""With a release's files alone, a stock collector moves to otelcol-muster and masks natively, and loses nothing."""

import functools
import json
import os
import re
import signal
import subprocess
import threading
import time
import urllib.request
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from conftest import run

MIRROR = "127.0.0.1:8080"
EMAIL = "kim.lee@corp.example.org"

FAMILY = """\
apiVersion: muster/v1
kind: Family
metadata: {name: hosts}
spec:
  precedence: 100
  telemetry: {interval: 10s}
  durability: {directory: DIRECTORY}
  roles:
    - name: agent
      selector: "os.type = linux"
      config: |
        receivers:
          otlp: {protocols: {http: {endpoint: "127.0.0.1:4318"}}}
        exporters:
          otlp_http: {endpoint: "http://127.0.0.1:8081", compression: none}
        service:
          pipelines:
            logs: {receivers: [otlp], exporters: [otlp_http]}
"""


class Traffic:
    """Sends numbered records with an email address, and is their backend."""

    def __init__(self):
        self.accepted, self.arrived, self.exposed = set(), set(), set()
        self.stop = threading.Event()
        self.sender = threading.Thread(target=self.send, daemon=True)

    def send(self):
        number = 0
        while not self.stop.wait(0.02):
            number += 1
            record = {"body": {"stringValue": f"record {number} of {EMAIL};"}}
            body = json.dumps({"resourceLogs": [{"scopeLogs": [{"logRecords": [record]}]}]}).encode()
            request = urllib.request.Request(
                "http://127.0.0.1:4318/v1/logs", body, {"Content-Type": "application/json"}
            )
            try:
                urllib.request.urlopen(request, timeout=10).close()
            except OSError:
                continue
            self.accepted.add(number)

    def backend(self):
        traffic = self

        class Backend(BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                for number, owner in re.findall(rb"record (\d+) of ([^;]*);", body):
                    traffic.arrived.add(int(number))
                    if owner != b"****":
                        traffic.exposed.add(int(number))
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_):
                pass

        return Backend


@contextmanager
def serving(port, handler):
    with ThreadingHTTPServer(("127.0.0.1", port), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield
        server.shutdown()


@contextmanager
def running(*command):
    with subprocess.Popen(["env", "--default-signal=INT", *command]) as process:
        try:
            yield
        finally:
            process.send_signal(signal.SIGTERM)


def until(what, is_done):
    deadline = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < deadline, f"waited two minutes for {what}"
        time.sleep(0.5)


def test_a_stock_collector_moves_to_the_native_engine(release, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    prefix, traffic = release.server_prefix(), Traffic()
    overlays = prefix / "share/doc/muster/deploy/overlays"
    client = release.unpacked(f"muster-client-*-{os.uname().machine}.tar.gz") / "muster"
    muster = functools.partial(run, client)

    def agents():
        listed = subprocess.run([client, "agents", "list", "-o", "json"], capture_output=True, text=True)
        return json.loads(listed.stdout)["agents"] if listed.returncode == 0 else []

    def roll_out(file, name):
        muster("apply", "-f", file)
        print(muster("rollout", "start", name, "--plan=quick", "--yes", "--wait"))

    # It has the version of otelcol-muster, and not its processor.
    stock = Path(os.environ["STOCK_COLLECTOR"])
    options = ["--endpoint=ws://127.0.0.1:4320/v1/opamp", f"--executable={stock}", f"--storage={tmp_path}/storage"]
    Path("supervisor.yaml").write_text(muster("supervisor-config", "--version=0.158", *options))
    Path("hosts.yaml").write_text(FAMILY.replace("DIRECTORY", f"{tmp_path}/queues"))

    with ExitStack() as stack:
        stack.enter_context(serving(8080, functools.partial(SimpleHTTPRequestHandler, directory=release.directory)))
        stack.enter_context(serving(8081, traffic.backend()))
        stack.enter_context(running(prefix / "bin/muster", "serve", "--data-dir=data", f"--package-hosts={MIRROR}"))
        updater = [prefix / "bin/muster-updater", "--config=supervisor.yaml", f"--trust=http://{MIRROR}/"]
        stack.enter_context(running(*updater, "--", os.environ["SUPERVISOR"]))
        until("the agent", agents)

        roll_out("hosts.yaml", "hosts")
        roll_out(overlays / "personal-data.yaml", "overlay/personal-data")
        began = time.monotonic()
        traffic.sender.start()
        assert agents()[0]["service"] == "otelcol-test"

        checksums = ["--checksums", release.file("SHA256SUMS"), f"--base-url=http://{MIRROR}"]
        muster("upgrade", "packages", "-f", "hosts.yaml", "--write", *checksums)
        roll_out("hosts.yaml", "hosts")
        assert agents()[0]["service"] == "otelcol-muster"
        assert agents()[0]["health_status"] == "StatusOK", "the opamp extension must be of the core's release"

        effective = Path("storage/effective.yaml")
        until("the native engine", lambda: "sensitive_data/" in effective.read_text())
        assert "transform/" not in effective.read_text()

        traffic.stop.set()
        traffic.sender.join()
        until("every accepted record", lambda: traffic.accepted <= traffic.arrived)
        period = muster("leaks", "--since", f"{int(time.monotonic() - began)}s")

    print(period, f"lost 0 of {len(traffic.accepted)} accepted records, and exposed {len(traffic.exposed)}")
    assert len(traffic.accepted) > 1000
    assert traffic.exposed == set()
    assert re.search(r"^Protected", period, re.M)
