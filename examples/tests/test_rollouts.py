"""The Go and Python examples apply a manifest and follow its rollout. They assign agents, so this runs late."""

import contextlib
import itertools
import json
import os
import socket
import socketserver
import subprocess
import tempfile
import threading
import unittest
import urllib.request
from http.client import HTTPResponse
from pathlib import Path

from test_clients import CLIENTS, ENVIRONMENT

SERVER = os.environ["MUSTER_SERVER"]
ADDRESS = SERVER.removeprefix("http://")
TIMEOUT_S = 120
# Each rollout gets a family and an agent of its own.
NUMBERS = itertools.count(10)
MANIFESTS = """
apiVersion: muster/v1
kind: Plan
metadata: {name: followed-NUMBER}
spec: {waves: [WAVE]}
---
apiVersion: muster/v1
kind: Family
metadata: {name: followed-NUMBER}
spec:
  precedence: 88NUMBER
  telemetry: false
  roles:
    - name: agent
      selector: host.name = agent-0000NUMBER
      config: |
        receivers: {otlp: {protocols: {grpc: {}}}}
        exporters: {otlp: {endpoint: "backend.example.com:4317"}}
        service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp]}}}
"""
QUICK = "{size: 100%, soak: 1s}"
MANUAL = "{size: 100%, gate: {checks: [{person: sre-on-call}]}}"


def post(method: str, body: dict[str, object]) -> HTTPResponse:
    headers = {"content-type": "application/json", "authorization": f"Bearer {os.environ['MUSTER_TOKEN']}"}
    request = urllib.request.Request(f"{SERVER}/muster.v1.{method}", json.dumps(body).encode(), headers)
    response: HTTPResponse = urllib.request.urlopen(request, timeout=TIMEOUT_S)
    return response


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections to the server, except during an outage."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.down = False
        self.upstreams: list[socket.socket] = []

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, socket.socket)
        if self.down:
            return
        host, port = ADDRESS.split(":")
        with socket.create_connection((host, int(port))) as upstream:
            self.upstreams.append(upstream)
            threading.Thread(target=copy, args=(request, upstream), daemon=True).start()
            copy(upstream, request)

    def cut(self) -> None:
        self.down = True
        while self.upstreams:
            with contextlib.suppress(OSError):
                self.upstreams.pop().shutdown(socket.SHUT_RDWR)


class RolloutsTest(unittest.TestCase):
    def start(self, client: str, address: str, wave: str) -> subprocess.Popen[str]:
        number = str(next(NUMBERS))
        manifest = Path(self.enterContext(tempfile.TemporaryDirectory())) / "family.yaml"
        manifest.write_text(MANIFESTS.replace("NUMBER", number).replace("WAVE", wave), encoding="utf-8")
        command = [*CLIENTS[client], address, str(manifest), f"followed-{number}"]
        process = subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.enterContext(process)
        self.addCleanup(process.kill)
        # A client that misses its event would block the test's reads for ever.
        timer = threading.Timer(TIMEOUT_S, process.kill)
        timer.start()
        self.addCleanup(timer.cancel)
        return process

    def read_until(self, process: subprocess.Popen[str], text: str) -> str:
        assert process.stdout is not None
        line = next((line for line in process.stdout if text in line), None)
        if line is None:
            self.fail(f"no line has {text!r}: {process.communicate()[1]}")
        return line

    def test_a_client_follows_its_rollout_until_it_completes(self) -> None:
        for client in CLIENTS:
            with self.subTest(client=client):
                process = self.start(client, ADDRESS, QUICK)
                output, errors = process.communicate()
                self.assertEqual(process.returncode, 0, errors)
                self.assertRegex(output, r"would change 1 agents\n.*\nstarted ro-\S+\n.*completed.*\n$")

    def test_a_client_learns_of_a_halt_during_an_outage_and_fails(self) -> None:
        relay = self.enterContext(Relay())
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        self.addCleanup(relay.shutdown)
        for client in CLIENTS:
            with self.subTest(client=client):
                process = self.start(client, f"127.0.0.1:{relay.server_address[1]}", MANUAL)
                rollout = self.read_until(process, "started").split()[1]
                self.read_until(process, "sre-on-call")

                relay.cut()
                # The event is in the past before the client reconnects, so only its position can bring it back.
                with post("NotificationService/WatchEvents", {"types": ["EVENT_TYPE_ROLLOUT_HALTED"]}) as events:
                    events.readline()
                    post("RolloutService/HaltRollout", {"id": rollout, "reason": "a typo"}).close()
                    next(line for line in events if rollout.encode() in line)
                relay.down = False

                _, errors = process.communicate()
                self.assertEqual(process.returncode, 1, errors)
                self.assertIn("was halted", errors)
