"""What counting and masking sensitive data cost, on a collector and on the server."""

import contextlib
import gzip
import http.client
import http.server
import json
import re
import textwrap
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from . import authoring, load, manifests, readings, records, servers
from .figures import ROUNDS, Figure, ratios, scaled
from .programs import ROOT, Programs, free_address, run, running, wait_for, wait_until_listening

ALL = "patterns: [email, card, token]"
# Each with its `spec.sensitive`, and the target for its CPU against no overlay.
VARIANTS: dict[str, tuple[str, float | None]] = {
    "count email": ("action: count, patterns: [email]", 1.5),
    "mask and count email": ("action: mask, patterns: [email]", 2),
    "count all three": (f"action: count, {ALL}", None),
    "count all three, 10% sample": (f"action: count, sample: 10%, {ALL}", None),
    "mask and count all three": (f"action: mask, {ALL}", None),
    "mask and count all three, 10% sample": (f"action: mask, sample: 10%, {ALL}", None),
}
REQUESTS = scaled(40, least=2)
PROTOBUF = "application/x-protobuf"


def overlay(sensitive: str) -> str:
    return f"{manifests.HEAD}kind: Overlay\nmetadata: {{name: pii}}\nspec: {{sensitive: {{{sensitive}}}}}\n"


class Backend(http.server.BaseHTTPRequestHandler):
    """Accepts every export, and keeps the last."""

    protocol_version = "HTTP/1.1"
    last = b""

    def do_POST(self) -> None:
        Backend.last = self.rfile.read(int(self.headers["content-length"]))
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


class Collector:
    """Receives OTLP/HTTP, and exports it with gzip before it responds."""

    def __init__(
        self, stack: contextlib.ExitStack, programs: Programs, binary: Path, port: int, generated: str
    ) -> None:
        address = free_address()
        pipeline = {
            "receivers": ["otlp"],
            "processors": re.findall(r"transform/pii", generated)[:1],
            "exporters": ["otlphttp", *re.findall(r"forward/muster\.count\.\w+", generated)[:1]],
        }
        config = {
            "receivers": {"otlp": {"protocols": {"http": {"endpoint": address}}}},
            "exporters": {"otlphttp": {"endpoint": f"http://127.0.0.1:{port}", "sending_queue": {"enabled": False}}},
            "service": {
                "telemetry": {"metrics": {"level": "none"}},
                "pipelines": dict.fromkeys(("logs", "traces", "metrics"), pipeline),
            },
        }
        files = [programs.write("collector.yaml", text) for text in (json.dumps(config), generated or "{}")]
        command = [binary, *(f"--config={file}" for file in files)]
        self.cpu = readings.cpu(stack.enter_context(running(command, programs.path("collector.log"))).pid)
        wait_until_listening(address)
        self.connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(address)))

    def send(self, signal: str, body: bytes, content_type: str) -> bytes:
        """Returns what it exported."""
        self.connection.request("POST", f"/v1/{signal}", body, {"content-type": content_type})
        response = self.connection.getresponse()
        if (response.status, response.read())[0] != 200:
            raise SystemExit(f"the collector responded with {response.status}")
        return Backend.last

    def cpu_us_per_record(self, signal: str, body: bytes) -> float:
        before = self.cpu()
        for _ in range(REQUESTS):
            self.send(signal, body, PROTOBUF)
        return (self.cpu() - before) * 1e6 / REQUESTS / records.BATCH


def generated_config(server: servers.Muster, sensitive: str) -> str:
    server.apply(overlay(sensitive))
    manifest = server.cli("overlays", "export", "pii", "--generated")
    return textwrap.dedent(re.findall(r"^  config: \|.*\n((?:    .*\n)+)", manifest, re.MULTILINE)[0])


def masking(programs: Programs) -> Iterator[Figure]:
    """CPU of a real collector for each record, with 1% matches, against no overlay"""
    binary = Path(run(ROOT / "tests/interop/build").splitlines()[-1]) / "otelcol-test"
    with servers.serve(programs, "1h") as server:
        configs = {"no overlay": "", **{name: generated_config(server, it) for name, (it, _) in VARIANTS.items()}}
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Backend) as backend, contextlib.ExitStack() as stack:
        threading.Thread(target=backend.serve_forever, daemon=True).start()
        stack.callback(backend.shutdown)
        sides = {name: Collector(stack, programs, binary, backend.server_port, it) for name, it in configs.items()}
        for signal, request in records.requests().items():
            body = gzip.decompress(sides["no overlay"].send(signal, json.dumps(request).encode(), "application/json"))
            # The first round grows the heaps.
            rounds = [
                {name: it.cpu_us_per_record(signal, body) for name, it in sides.items()} for _ in range(ROUNDS + 1)
            ]
            cpu = {name: [it[name] for it in rounds[1:]] for name in sides}
            yield Figure(f"{signal}, no overlay, µs per record", cpu["no overlay"])
            for name, (_, target) in VARIANTS.items():
                yield Figure(f"{signal}, {name}", ratios(cpu[name], cpu["no overlay"]), at_most=target)


def ingest(programs: Programs, *options: str) -> tuple[float, float]:
    """The server's µs of CPU for each export, and its KiB of memory for each agent."""
    agents = scaled(100_000, least=100)
    fleet = (f"--agents={agents}", "--seed=1")
    with servers.serve(programs, "1h") as server:
        load.bench(server, "bench-idle", *fleet, "--duration=1s")
        before_kib = readings.settled_kib(server.process.pid)
        # An agent's counts have their full size after four exports.
        interval_s = scaled(20, least=1)
        timing = (f"--interval={interval_s}s", f"--duration={4 * interval_s}s", f"--cpu-of={server.process.pid}")
        outcome = load.bench(server, "bench-metrics", *fleet, *timing, "--plain", *options)
        if outcome["checkins"] < 3.9 * agents:
            print(f"  only {outcome['checkins'] / agents:.1f} exports for each agent, so memory is understated")
        return outcome["cpu_us_per_checkin"], (readings.settled_kib(server.process.pid) - before_kib) / agents


def counts(programs: Programs) -> Iterator[Figure]:
    """Own metrics of 100,000 collectors with the counts of a masking overlay, against those without"""
    (cpu_us, kib), (counted_cpu_us, counted_kib) = ingest(programs), ingest(programs, "--counts")
    yield Figure("µs of CPU per export, without counts", [cpu_us])
    yield Figure("KiB of memory per agent, without counts", [kib])
    yield Figure("CPU with counts", [counted_cpu_us / cpu_us], at_most=1.25)
    yield Figure("memory with counts", [counted_kib / kib], at_most=1.25)


def leaks(programs: Programs) -> Iterator[Figure]:
    """`muster leaks` on 100,000 agents, against a selector query"""

    def milliseconds(*words: str) -> float:
        began = time.monotonic()
        server.cli(*words)
        return (time.monotonic() - began) * 1000

    def clean() -> int:
        statuses = server.call("OverlayService/GetLeaks")["overlays"][0]["total"].get("statuses", [])
        return sum(int(it["agents"]) for it in statuses if it["status"] == "LEAK_STATUS_CLEAN")

    with servers.serve(programs, authoring.FLEET.interval) as server:
        # With a stable overlay, the family's first revision has it.
        server.apply(manifests.CANARY_FIRST + overlay("action: count, patterns: [email]"))
        server.cli("rollout", "start", "overlay/pii", "--plan=canary-first", "--yes", "--wait")
        with authoring.converged(server, manifests.family("all", manifests.SMALL_CONFIG), ["agent"]):
            wait_for("every agent's counts", lambda: clean() >= authoring.FLEET.agents, every_s=5)
            selector = ("agents", "list", "-l", "role = agent", "--limit=50")
            whole, filtered, baseline = [], [], []
            # The pauses spread the rounds over several of the server's own scans, which unfiltered reads share.
            for _ in range(5 * ROUNDS):
                time.sleep(scaled(4, least=1))
                whole.append(milliseconds("leaks"))
                baseline.append(milliseconds(*selector))
                filtered.append(milliseconds("leaks", "--family=all"))
    yield Figure("`muster leaks`, ms", whole)
    yield Figure("against `muster agents list -l`", ratios(whole, baseline), at_most=2)
    yield Figure("`muster leaks --family`, which reads every agent, ms", filtered)
