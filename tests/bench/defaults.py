"""What own metrics, errors and durability cost a collector."""

import contextlib
import gzip
import http.client
import http.server
import itertools
import json
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from . import delivery, manifests, readings, records, servers
from .figures import ROUNDS, Figure, ratios, scaled
from .masking import PROTOBUF, Backend
from .programs import Programs, free_address, is_listening, run, running, wait_for

RECORDS = scaled(200, least=2) * records.BATCH
# Two exports of own metrics.
IDLE_S = 20
# Each record has this attribute once.
MARK = b"request.id"


class CountingBackend(Backend):
    lock = threading.Lock()
    received = 0

    def do_POST(self) -> None:
        with self.lock:
            super().do_POST()
            CountingBackend.received += gzip.decompress(Backend.last).count(MARK)


def delivered_files(
    server: servers.Muster, name: str, backend_port: int, then: Callable[[], None] = lambda: None, **settings: object
) -> list[Path]:
    """Rolls a family out to one real Supervisor, calls `then`, and returns the files that it was sent."""
    programs = server.programs
    reader = {"pull": {"exporter": {"prometheus": {"host": "127.0.0.1", "port": "${env:METRICS_PORT}"}}}}
    config = {
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": "${env:LISTENER}"}}}},
        "processors": {"batch": {}},
        "exporters": {"otlphttp": {"endpoint": f"http://127.0.0.1:{backend_port}"}},
        "service": {
            "telemetry": {"metrics": {"readers": [reader]}},
            "pipelines": {"logs": {"receivers": ["otlp"], "processors": ["batch"], "exporters": ["otlphttp"]}},
        },
    }
    supervisor = run(
        *(programs.muster, "supervisor-config", "--version=0.158", f"--storage={programs.path('storage')}"),
        f"--endpoint={server.opamp_urls[0].replace('http', 'ws')}/v1/opamp",
        *(f"--executable={programs.interop / 'otelcol-test'}", "--apply-timeout=5s", f"--attribute=host.name={name}"),
    )

    command = [programs.interop / "opampsupervisor", "--config", programs.write("supervisor.yaml", supervisor)]
    with running(command, programs.path("supervisor.log"), addresses()):
        wait_for("the agent", lambda: name in server.cli("agents", "list", "--state=healthy"))
        family = manifests.family(name, json.dumps(config), f"host.name = {name}", len(name), **settings)
        server.apply(manifests.CANARY_FIRST + family)
        delivery.roll_out(server, name, "canary-first")
        then()
        files = server.json("agents", "get", name)["delivered"]
    return [programs.write("collector.yaml", it["body"]) for it in sorted(files, key=lambda it: str(it["name"]))]


def addresses() -> dict[str, str]:
    return {"LISTENER": free_address(), "METRICS_PORT": free_address().rpartition(":")[2]}


class Collector:
    """Runs delivered files without their Supervisor, with the variables that it would set."""

    def __init__(
        self, stack: contextlib.ExitStack, server: servers.Muster, files: list[Path], metrics_url: str = ""
    ) -> None:
        programs = server.programs
        self.storage = programs.path("storage")
        env = {
            **addresses(),
            "MUSTER_METRICS_ENDPOINT": metrics_url or f"{server.opamp_urls[0]}/v1/metrics",
            "MUSTER_STORAGE_DIR": str(self.storage),
        }
        command = [programs.interop / "otelcol-test", *(f"--config={it}" for it in files)]

        began = time.monotonic()
        self.pid = stack.enter_context(running(command, programs.path("collector.log"), env)).pid
        self.address, self.cpu = env["LISTENER"], readings.cpu(self.pid)
        wait_for("the listener", lambda: is_listening(self.address), every_s=0.002, within_s=60)
        self.start_ms = (time.monotonic() - began) * 1000

    def cpu_us_per_record(self, bodies: list[bytes], content_type: str, total: int) -> float:
        """Repeats requests of equal size until `total` records are sent, and waits until the backend has them all."""
        before, expected = self.cpu(), CountingBackend.received + total
        with contextlib.closing(http.client.HTTPConnection(self.address)) as connection:
            for body in itertools.islice(itertools.cycle(bodies), total // bodies[0].count(MARK)):
                connection.request("POST", "/v1/logs", body, {"content-type": content_type})
                response = connection.getresponse()
                response.read()
                if response.status != 200:
                    raise SystemExit(f"the collector responded with {response.status}")
        wait_for("every record", lambda: CountingBackend.received >= expected, every_s=0.05)
        return (self.cpu() - before) * 1e6 / total

    def encoded(self, request: records.Json) -> bytes:
        """Has the collector convert a request of logs to protobuf."""
        body = json.dumps(request).encode()
        self.cpu_us_per_record([body], "application/json", body.count(MARK))
        return gzip.decompress(Backend.last)


def first_logs(size: int) -> records.Json:
    request = records.requests()["logs"]
    del request["resourceLogs"][0]["scopeLogs"][0]["logRecords"][size:]
    return request


def compared(name: str, rounds: list[list[float]]) -> Iterator[Figure]:
    """Each round has the figure with all defaults off, and then with them."""
    off, on = zip(*rounds, strict=True)
    yield Figure(f"{name}, all off", off)
    yield Figure(f"{name}, with the defaults", on)
    yield Figure(f"{name}, ratio", ratios(on, off))


def start_ms(server: servers.Muster, files: list[Path]) -> float:
    with contextlib.ExitStack() as stack:
        return Collector(stack, server, files).start_ms


def idle_millicores(sides: list[Collector]) -> list[float]:
    before = [it.cpu() for it in sides]
    time.sleep(IDLE_S)
    return [(it.cpu() - cpu) * 1000 / IDLE_S for it, cpu in zip(sides, before, strict=True)]


def defaults(programs: Programs) -> Iterator[Figure]:
    """Start-up, CPU and memory of a real collector with own metrics, errors and durability, against all of them off"""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), CountingBackend) as backend, contextlib.ExitStack() as stack:
        threading.Thread(target=backend.serve_forever, daemon=True).start()
        stack.callback(backend.shutdown)
        server = stack.enter_context(servers.serve(programs, "30s", tokens=False))
        off = delivered_files(server, "all-off", backend.server_port, telemetry=False, durability=False)
        both = [off, delivered_files(server, "defaults", backend.server_port, telemetry=None)]

        yield from compared("start-up, ms", [[start_ms(server, it) for it in both] for _ in range(5 * ROUNDS)])

        sides = [Collector(stack, server, it) for it in both]
        if not any(sides[1].storage.glob("queues/exporter_*")):
            raise SystemExit("the collector has no persistent queue")
        yield from compared("idle CPU, millicores", [idle_millicores(sides) for _ in range(ROUNDS)])
        yield from compared("idle memory, MiB", [[readings.resident_kib(it.pid) / 1024 for it in sides]])

        for size, total in ((records.BATCH, RECORDS), (10, RECORDS // 5)):
            body = sides[0].encoded(first_logs(size))
            # The first round grows the heaps and the queue's file.
            rounds = [[it.cpu_us_per_record([body], PROTOBUF, total) for it in sides] for _ in range(ROUNDS + 1)]
            yield from compared(f"{size} records a request, µs per record", rounds[1:])
        yield from compared("peak memory, MiB", [[readings.peak_kib(it.pid) / 1024 for it in sides]])
