"""What masking and counting sensitive data cost a real collector."""

import contextlib
import gzip
import http.client
import http.server
import json
import os
import re
import textwrap
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from . import readings, records, servers
from .figures import ROUNDS, SCALE, Figure, ratios
from .programs import ROOT, Programs, free_address, run, running, wait_until_listening
from .sensitive import overlay

PROTOBUF = "application/x-protobuf"
# The CPU time of each collector in one round, and the number of turns in which it is spent.
ROUND_S, TURNS = 0.4 * SCALE, 8
BARE = "no processor"
# Four begin with a class, as national IDs do.
CUSTOM = [
    *((f"{prefix}-[0-9]{{6}}", f"{prefix}-004711") for prefix in ("EMP", "CUST", "MRN", "POL", "ACC")),
    ("[A-Z]{2}[0-9]{6}[A-D]", "QQ123456C"),
    ("[0-9]{8}[A-Z]", "12345678Z"),
    ("[0-9]{6}-[0-9]{4}", "811228-9874"),
    ("[A-Z]{5}[0-9]{4}[A-Z]", "ABCDE1234F"),
]
TWELVE = ["email", "card", "token"] + [
    json.dumps({"name": f"id-{n}", "regex": regex, "examples": [example]}) for n, (regex, example) in enumerate(CUSTOM)
]
OVERLAYS = {
    "stock": "patterns: [email, card, token]",
    "native": "native: ['*'], patterns: [email, card, token, credentials, iban, us-ssn, phone, ip]",
    "stock, 12 patterns": f"patterns: [{', '.join(TWELVE)}]",
    "native, 12 patterns": f"native: ['*'], patterns: [{', '.join(TWELVE)}]",
}
# Simpler forms of the stock engine's three patterns. It does not count.
BLOCKED = [
    r"[\w.+-]+@[\w.-]+\.[A-Za-z]{2,}",
    r"\b(?:\d{4}[ -]?){3}\d{4}\b",
    r"Bearer [\w.~+/-]{16,}",
    r"eyJ[\w-]+\.eyJ[\w-]+\.[\w-]*",
    r"A[KS]IA[0-9A-Z]{16}",
    r"AIza[\w-]{35}",
    r"gh[pousr]_\w{36,}",
    r"github_pat_\w{40,}",
    r"xox[abprs]-[\w-]{20,}",
]
REDACTION = json.dumps({"processors": {"redaction/pii": {"allow_all_keys": True, "blocked_values": BLOCKED}}})


@dataclass(frozen=True)
class Row:
    name: str
    request: records.Json
    stock_target: float = 3
    native_target: float = 1.3
    signal: str = "logs"
    has_custom: bool = False


def rows() -> Iterator[Row]:
    for (signal, request), target in zip(records.requests().items(), (2.2, 2.9, 3.9), strict=True):
        yield Row(f"{signal}, 1% matching", request, target, 1.2, signal, has_custom=True)
    yield Row("logs, 50% matching", records.requests(every=2)["logs"], 8)
    yield Row("16 KB bodies, 1% matching", records.logs(records.long_bodies(100, every=100)), 2.2, 1.2)
    yield Row("16 KB bodies, 50% matching", records.logs(records.long_bodies(20, every=2)), 8)
    yield Row("JSON logs", records.logs(records.as_json(records.messages(), "time")))
    yield Row("JSON logs with @timestamp", records.logs(records.as_json(records.messages(), "@timestamp")))
    yield Row("JSON logs with nanoseconds and long IDs", records.logs(records.with_long_numbers()), 4, 1.4)
    yield Row("access logs, 80% with an IP address", records.logs(records.access_lines()), 4, 1.4)
    yield Row("access logs in JSON", records.logs(records.as_json(records.access_lines(), "@timestamp")), 4, 1.4)
    yield Row("4 KB stack traces", records.logs(records.stack_traces()))
    # A short file is not repeated to fill a request, because repeats would make compression unusually cheap.
    for name, lines in real_logs().items():
        yield Row(name, records.logs(lines[: records.BATCH]))
        yield Row(f"{name} in JSON", records.logs(records.as_json(lines[: records.BATCH], "@timestamp")))


def real_logs() -> dict[str, list[str]]:
    directory = os.environ.get("BENCH_LOGS")
    files = sorted(Path(directory).glob("*.log")) if directory else []
    if not files:
        print("  SKIPPED: real logs, because BENCH_LOGS names no directory of *.log files")
    return {file.name: [it for it in file.read_text(errors="replace").splitlines() if it] for file in files}


class Backend(http.server.BaseHTTPRequestHandler):
    """Accepts every export, and keeps the last."""

    protocol_version = "HTTP/1.1"
    last = b""

    def do_POST(self) -> None:
        Backend.last = self.rfile.read(int(self.headers["content-length"]))
        self.accept()

    def accept(self) -> None:
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def backend(handler: type[Backend] = Backend) -> Iterator[int]:
    """Its port."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def collector_binary() -> Path:
    if own := os.environ.get("BENCH_COLLECTOR"):
        return Path(own)
    return Path(run(ROOT / "tests/interop/build").splitlines()[-1]) / "otelcol-test"


class Collector:
    """Receives OTLP/HTTP, and exports it with gzip before it responds."""

    def __init__(
        self,
        stack: contextlib.ExitStack,
        programs: Programs,
        binary: Path,
        port: int,
        generated: str,
        encoding: str = "proto",
    ) -> None:
        address = free_address()
        pipeline = {
            "receivers": ["otlp"],
            "processors": re.findall(r"\w+/pii[.\w]*", generated)[:1],
            "exporters": ["otlphttp", *re.findall(r"forward/muster\.count\.\w+", generated)[:1]],
        }
        # The counts are own metrics, which cost nothing without a reader.
        console: records.Json = {"console": {}}
        exporter = {"endpoint": f"http://127.0.0.1:{port}", "encoding": encoding, "sending_queue": {"enabled": False}}
        config = {
            "receivers": {"otlp": {"protocols": {"http": {"endpoint": address}}}},
            "exporters": {"otlphttp": exporter},
            "service": {
                "telemetry": {"metrics": {"readers": [{"periodic": {"interval": 3_600_000, "exporter": console}}]}},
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

    def requests_within(self, cpu_s: float, signal: str, body: bytes) -> int:
        until, sent = self.cpu() + cpu_s, 0
        while not sent or self.cpu() < until:
            self.send(signal, body, PROTOBUF)
            sent += 1
        return sent


def one_round(sides: dict[str, Collector], signal: str, body: bytes) -> dict[str, float]:
    """CPU seconds for each request. The collectors take turns, so that all see the machine in the same state."""
    before, sent = {name: it.cpu() for name, it in sides.items()}, dict.fromkeys(sides, 0)
    for _ in range(TURNS):
        for name, side in sides.items():
            sent[name] += side.requests_within(ROUND_S / TURNS, signal, body)
    return {name: (it.cpu() - before[name]) / sent[name] for name, it in sides.items()}


def compared(row: Row, unit: str, rounds: list[dict[str, float]]) -> Iterator[Figure]:
    cpu = {name: [it[name] for it in rounds] for name in rounds[0]}
    bare = cpu.pop(BARE)
    yield Figure(f"{row.name}, {BARE}, {unit}", [it * 1000 for it in bare])
    targets = {"stock": row.stock_target, "native": row.native_target}
    for name, own in cpu.items():
        yield Figure(f"{row.name}, {name}", ratios(own, bare), at_most=targets.get(name))


def measure(programs: Programs, binary: Path, configs: dict[str, str]) -> Iterator[Figure]:
    def start_up(config: str) -> float:
        with contextlib.ExitStack() as brief:
            return Collector(brief, programs, binary, port, config).cpu()

    with backend() as port, contextlib.ExitStack() as stack:
        starts = [{name: start_up(it) for name, it in configs.items()} for _ in range(2 * ROUNDS + 1)]
        yield from compared(Row("start-up", {}, 12, 1.2), "ms", starts)
        every = {name: Collector(stack, programs, binary, port, it) for name, it in configs.items()}
        for row in rows():
            sides = {name: it for name, it in every.items() if row.has_custom or "12" not in name}
            body = gzip.decompress(sides[BARE].send(row.signal, json.dumps(row.request).encode(), "application/json"))
            # This grows the heaps.
            for side in sides.values():
                side.requests_within(ROUND_S / 4, row.signal, body)
            yield from compared(row, "ms per request", [one_round(sides, row.signal, body) for _ in range(ROUNDS)])


def generated_config(server: servers.Muster, sensitive: str) -> str:
    server.apply(overlay(sensitive))
    manifest = server.cli("overlays", "export", "pii", "--generated")
    return textwrap.dedent(re.findall(r"^  config: \|.*\n((?:    .*\n)+)", manifest, re.MULTILINE)[0])


def masking(programs: Programs) -> Iterator[Figure]:
    """CPU of a real collector that masks and counts, with each engine and with `redaction`, against no processor"""
    binary = collector_binary()
    with servers.serve(programs, "1h") as server:
        configs = {name: generated_config(server, f"action: mask, {it}") for name, it in OVERLAYS.items()}
    yield from measure(programs, binary, {BARE: "", "redaction": REDACTION, **configs})
