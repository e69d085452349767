"""What `muster-updater` costs a host."""

import contextlib
import functools
import hashlib
import http.server
import itertools
import json
import os
import platform
import socket
import tarfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import delivery, manifests, readings, servers
from .figures import ROUNDS, Figure, scaled
from .programs import ROOT, Programs, free_address, run, running, wait_for


class Files(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


@contextlib.contextmanager
def mirror(directory: Path) -> Iterator[str]:
    with http.server.HTTPServer(("127.0.0.1", 0), functools.partial(Files, directory=str(directory))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def publish(directory: Path, address: str, binary: Path, padding_mb: int) -> dict[str, object]:
    """Writes an archive, and returns the `collector` of a role that names it."""
    version = run(binary, "--version").split()[-1]
    path, padding = directory / f"{version}.tar.gz", directory / "padding"
    with padding.open("wb") as noise:
        noise.writelines(os.urandom(1_000_000) for _ in range(padding_mb))
    with tarfile.open(path, "w:gz", compresslevel=1) as archive:
        archive.add(padding, padding.name)
        archive.add(binary.resolve(), "otelcol-test")
    sha256 = hashlib.sha256(path.read_bytes()).hexdigest()
    package = {"os": "linux", "arch": platform.machine(), "url": f"http://{address}/{path.name}", "sha256": sha256}
    return {"version": version, "packages": [package]}


def family(listener: str, collector: dict[str, object], timeout_s: int) -> str:
    config = {
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": listener}}}},
        "exporters": {"otlp_http": {"endpoint": "http://127.0.0.1:1", "timeout": f"{timeout_s}s"}},
        "service": {"pipelines": {"logs": {"receivers": ["otlp"], "exporters": ["otlp_http"]}}},
    }
    role = {"name": "agent", "selector": "*", "config": json.dumps(config), "collector": collector}
    spec = json.dumps({"precedence": 1, "telemetry": False, "roles": [role]})
    return f"{manifests.HEAD}kind: Family\nmetadata: {{name: hosts}}\nspec: {spec}\n"


def longest_gap_s(server: servers.Muster, listener: str, manifest: str) -> float:
    """Rolls the manifest out, and returns the longest time for which the listener took no connection."""
    server.apply(manifest)
    address, opened = ("127.0.0.1", int(listener.rpartition(":")[2])), [time.monotonic()]
    with ThreadPoolExecutor() as pool:
        rollout = pool.submit(delivery.roll_out, server, "hosts", "canary-first")
        while not rollout.done():
            with contextlib.suppress(OSError), socket.create_connection(address, timeout=1):
                opened.append(time.monotonic())
            time.sleep(0.02)
        rollout.result()
    return max(after - before for before, after in itertools.pairwise([*opened, time.monotonic()]))


def updater(programs: Programs) -> Iterator[Figure]:
    """The updater's memory, and the listener's gap in an upgrade beside that in a config change"""
    old = programs.interop / "otelcol-test"
    new = Path(run(ROOT / "tests/interop/build", "--adopted").splitlines()[-1]) / "newest"
    directory, listener, padding_mb = programs.path("mirror"), free_address(), scaled(300, least=1)
    directory.mkdir()
    with contextlib.ExitStack() as stack:
        address = stack.enter_context(mirror(directory))
        collectors = [publish(directory, address, old, 0), publish(directory, address, new, padding_mb)]
        server = stack.enter_context(servers.serve(programs, "30s", tokens=False, more=[f"--package-hosts={address}"]))
        config = run(
            *(programs.muster, "supervisor-config", "--version=0.158", f"--storage={programs.path('storage')}"),
            f"--endpoint={server.opamp_urls[0].replace('http', 'ws')}/v1/opamp",
            *(f"--executable={old}", "--apply-timeout=5s"),
            "--collector-arg=--set=service.telemetry.metrics.level=none",
        )
        options = ["--config", programs.write("supervisor.yaml", config), f"--trust=http://{address}"]
        start = ROOT / "crates/client/src/operator/supervisor/adoption/start.sh"
        command = [programs.updater, *options, "--", "sh", start, programs.interop / "opampsupervisor"]
        pid = stack.enter_context(running(command, programs.path("updater.log"))).pid
        wait_for("the agent", server.agents)
        server.apply(manifests.CANARY_FIRST + family(listener, collectors[0], 10))
        delivery.roll_out(server, "hosts", "canary-first")
        idle_kib, changes, swaps = readings.settled_kib(pid), [], []
        for n in range(ROUNDS):
            changes.append(longest_gap_s(server, listener, family(listener, collectors[n % 2], 11 + n)))
            swaps.append(longest_gap_s(server, listener, family(listener, collectors[1 - n % 2], 11 + n)))
        idle_kib, peak_kib = max(idle_kib, readings.settled_kib(pid)), readings.peak_kib(pid)
    yield Figure("resident when idle, MiB", [idle_kib / 1024], at_most=15)
    yield Figure(f"peak with a download of over {padding_mb} MB, MiB", [peak_kib / 1024], at_most=30)
    yield Figure("listener's gap in a config change, s", changes)
    yield Figure("longer in a swap, s", [a - b for a, b in zip(swaps, changes, strict=True)], at_most=1)
