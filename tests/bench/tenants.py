"""What a hundred tenants cost a collector and the server."""

import contextlib
import gzip
import http.client
import http.server
import json
import re
import secrets
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import ClassVar

from . import manifests, readings, records, servers
from .defaults import IDLE_S, RECORDS, Collector, CountingBackend, delivered_files, first_logs
from .figures import ROUNDS, Figure, ratios
from .masking import PROTOBUF, Backend
from .programs import Programs, wait_for

TEAMS = [f"team{it}" for it in range(100)]
FILTER: records.Json = {"recipe": "drop-text", "set": {"text": "/healthz"}}
PARSER: records.Json = {"recipe": "parse-regex", "set": {"regex": r"(?P<method>GET|POST) (?P<path>\S+)"}}
REPLAYS = 1000


class TeamsBackend(Backend):
    """Leaves `Backend.last` to the role's backend, which counts the records in it."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.accept()


class OwnMetrics(Backend):
    """Keeps the latest export that each path has had. Collectors send them in chunks."""

    exports: ClassVar[dict[str, bytes]] = {}

    def do_POST(self) -> None:
        chunks = []
        while size := int(self.rfile.readline(), 16):
            chunks.append(self.rfile.read(size))
            self.rfile.readline()
        self.rfile.readline()

        self.exports[self.path] = b"".join(chunks)
        self.accept()


def listen(stack: contextlib.ExitStack, handler: type[Backend]) -> int:
    server = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    return server.server_port


def with_tenants(server: servers.Muster, name: str, port: int, steps: list[records.Json]) -> tuple[list[Path], float]:
    """The files of a family whose teams all have these steps, and the server's CPU seconds for making them live."""
    cpu, spent = readings.cpu(server.process.pid), []
    spec = json.dumps({"family": name, "steps": steps})
    head = f"{manifests.HEAD}kind: Tenant\nspec: {spec}\n"
    written = "".join(f"{head}metadata: {{name: {it}-{name}, owner: {it}}}\n" for it in TEAMS)

    def make_live() -> None:
        before = cpu()
        server.apply(written)
        for team in TEAMS:
            server.cli("rollout", "start", f"tenant/{team}-{name}", "--yes")
        server.cli("rollout", "watch", f"tenant/{TEAMS[-1]}-{name}", "--timeout=5m")
        spent.append(cpu() - before)

    granted = {"plan": "canary-first", "grants": {it: {"namespaces": [it, f"{it}-*"]} for it in TEAMS}}
    files = delivered_files(server, name, port, make_live, telemetry=None, tenants=granted)
    for file in files:
        # Muster shows no secret's value.
        file.write_text(re.sub(r"\$\{secret:[^}]*\}", "key", file.read_text()))
    return files, spent[0]


def request(teams: list[str], size: int) -> records.Json:
    """With `size` records of each team."""
    (one,) = first_logs(size)["resourceLogs"]

    def resource(team: str) -> records.Json:
        return {"attributes": one["resource"]["attributes"] + records.attributes({"k8s.namespace.name": team})}

    return {"resourceLogs": [one | {"resource": resource(it)} for it in teams]}


def server_us_per_export(server: servers.Muster, export: bytes) -> float:
    cpu = readings.cpu(server.process.pid)
    before = cpu()
    with contextlib.closing(http.client.HTTPConnection(server.opamp_urls[0].removeprefix("http://"))) as connection:
        for _ in range(REPLAYS):
            connection.request("POST", "/v1/metrics", export, {"content-type": PROTOBUF, "content-encoding": "gzip"})
            response = connection.getresponse()
            response.read()
            if response.status != 200:
                raise SystemExit(f"the server responded with {response.status}")
    return (cpu() - before) * 1e6 / REPLAYS


def compared(name: str, sides: list[str], rounds: list[list[float]], at_most: float | None = None) -> Iterator[Figure]:
    """Each round has a figure for each side, of which the first has no tenants."""
    none, *others = zip(*rounds, strict=True)
    yield Figure(f"{name}, {sides[0]}", none)
    for side, figures in zip(sides[1:], others, strict=True):
        yield Figure(f"{name}, {side}", figures)
        yield Figure(f"{name}, {side}, ratio", ratios(figures, none), at_most=at_most)


def tenants(programs: Programs) -> Iterator[Figure]:
    """CPU, memory and own metrics of a real collector with 100 tenants against none, and the server's cost"""
    with contextlib.ExitStack() as stack:
        port, own_port, metrics_port = (listen(stack, it) for it in (CountingBackend, TeamsBackend, OwnMetrics))
        server = stack.enter_context(servers.serve(programs, "30s", tokens=False))
        key = programs.write("key", secrets.token_hex())
        server.cli("secrets", "set", "key", "--for=127.0.0.1", "--shared", f"--from-file={key}")
        own = {"recipe": "otlp-backend", "set": {"endpoint": f"http://127.0.0.1:{own_port}", "secret": "key"}}

        files = {"no tenants": delivered_files(server, "none", port, telemetry=None)}
        for side, name, steps in (
            ("a filter each", "filter", [FILTER]),
            ("a filter and a parser each", "parsers", [FILTER, PARSER]),
            ("a filter, a parser and a backend each", "backends", [FILTER, PARSER, own]),
        ):
            files[side], seconds = with_tenants(server, name, port, steps)
            yield Figure(f"server's CPU seconds to store and roll out, {side}", [seconds])

        names = list(files)
        urls = [f"http://127.0.0.1:{metrics_port}/{it}/v1/metrics" for it in range(len(names))]
        sides = [Collector(stack, server, it, url) for it, url in zip(files.values(), urls, strict=True)]
        time.sleep(IDLE_S)
        idle = [readings.resident_kib(it.pid) / 1024 for it in sides]
        yield from compared("idle memory, MiB", names, [idle], at_most=2)

        loads = {
            "100 records of one team": [sides[0].encoded(request([it], 100)) for it in TEAMS],
            "5 records of every team": [sides[0].encoded(request(TEAMS, 5))],
        }
        for load, bodies in loads.items():
            # The first round grows the heaps and the queue's file.
            rounds = [[it.cpu_us_per_record(bodies, PROTOBUF, RECORDS) for it in sides] for _ in range(ROUNDS + 1)]
            yield from compared(f"{load} a request, µs per record", names, rounds[1:], at_most=2)
        yield from compared("peak memory, MiB", names, [[readings.peak_kib(it.pid) / 1024 for it in sides]], at_most=2)

        OwnMetrics.exports.clear()
        paths = [f"/{it}/v1/metrics" for it in range(len(names))]
        wait_for("own metrics", lambda: all(it in OwnMetrics.exports for it in paths))
        exports = [OwnMetrics.exports[it] for it in paths]
        yield from compared("own metrics, KB", names, [[len(gzip.decompress(it)) / 1000 for it in exports]])
        yield from compared("own metrics as sent, KB", names, [[len(it) / 1000 for it in exports]])
        rounds = [[server_us_per_export(server, it) for it in exports] for _ in range(ROUNDS)]
        yield from compared("server's µs to read an export", names, rounds)
