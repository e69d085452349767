"""The `million` step of scripts/bench: what a very large fleet costs one process, and how soon it is back after kill -9."""

import os
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise

from bench_server import Bench, Server, cpu_seconds, enrolment_token, first_page_ms, metric, wait_until_ready

AGENTS = int(os.environ.get("BENCH_MILLION_AGENTS", "1000000"))
GROWTH_AIM = 1.15
MEMORY_AIM_GIB = 1.5
READY_AIM_S = 5
REST_S = 10
REPORTED = 'muster_gateway_check_ins_total{path="reported"}'
CONNECTED = 'muster_agents{state="connected"}'


def cpu_at(samples: list[tuple[int, float]], agents: int) -> float:
    """The CPU seconds used when this many agents had registered, interpolated between two samples."""
    for (before, cpu_before), (after, cpu_after) in pairwise(samples):
        if before <= agents <= after and before < after:
            return cpu_before + (cpu_after - cpu_before) * (agents - before) / (after - before)
    sys.exit(f"only {samples[-1][0]} of {agents} agents registered")


def register(bench: Bench, server: Server) -> tuple[float, list[float]]:
    """Registrations per second, and the microseconds of CPU for one in each tenth of the fleet."""
    options = ("--agents", AGENTS, "--connections", 256, "--duration", "30m")
    token = enrolment_token(bench, server)
    samples = [(0, cpu_seconds(server.process.pid))]
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(bench.load, "bench-register", server, *options, token=token)
        is_done = False
        while not is_done:
            time.sleep(0.5)
            is_done = load.done()
            samples.append((metric(server, REPORTED), cpu_seconds(server.process.pid)))
    per_second = load.result()["per_second"]
    marks = [cpu_at(samples, AGENTS * tenth // 10) for tenth in range(11)]
    return per_second, [(after - before) * 1e7 / AGENTS for before, after in pairwise(marks)]


def million(bench: Bench) -> dict[str, object]:
    print(f"\n(o) {AGENTS} agents in one process, with tokens", flush=True)
    # These agents do not poll, and must not be marked lost meanwhile.
    options = ("--require-tokens", "--agent-interval", "1h")
    with bench.serve("million", *options) as server:
        per_second, cpu_us = register(bench, server)
        gib = server.settled_kib() / 2**20
        before = cpu_seconds(server.process.pid)
        time.sleep(REST_S)
        cores = (cpu_seconds(server.process.pid) - before) / REST_S
        page_ms = first_page_ms(server.api_url, server.admin_token_file, AGENTS)
        server.process.kill()
        server.process.wait()
    files = server.admin_token_file.parent.rglob("*")
    disk_mib = sum(file.stat().st_size for file in files if file.is_file()) / 2**20
    began = time.monotonic()
    with bench.serve("million", *options) as server:
        wait_until_ready(server)
        ready_s = time.monotonic() - began
        restarted_gib = server.settled_kib() / 2**20
        missing = AGENTS - metric(server, CONNECTED)
    growth = statistics.mean(cpu_us) / cpu_us[0]
    print(f"  {per_second:.0f} registrations/s; us CPU each, by tenth of the fleet: {' '.join(f'{us:.0f}' for us in cpu_us)}")
    print(f"  all against the first tenth: {growth:.2f}, aim <= {GROWTH_AIM}")
    print(f"  resident: {gib:.2f} GiB, aim <= {MEMORY_AIM_GIB}; {cores:.3f} cores at rest; {disk_mib:.0f} MiB on disk")
    print(f"  after kill -9: ready in {ready_s:.1f} s, aim <= {READY_AIM_S}; {restarted_gib:.2f} GiB; {missing} agents missing")
    return {
        "agents": AGENTS,
        "per_second": round(per_second),
        "cpu_us_by_tenth": [round(us, 1) for us in cpu_us],
        "cpu_growth": round(growth, 2),
        "gib": round(gib, 2),
        "cores_at_rest": round(cores, 3),
        "disk_mib": round(disk_mib),
        "first_page_ms": page_ms,
        "ready_s": round(ready_s, 1),
        "gib_after_restart": round(restarted_gib, 2),
        "missing_after_restart": missing,
    }
