"""A million agents."""

import shutil
import statistics
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from . import load, manifests, readings, servers
from .figures import ROUNDS, Figure, never, ratios, scaled
from .programs import BASELINE, Programs, wait_for

AGENTS = scaled(1_000_000, least=1000)
POLLS_PER_S = scaled(10_000, least=500)
TURN_S = scaled(10, least=1)
# The agents poll once at most, and must not be marked lost.
INTERVAL = "1h"
REPORTS = 'muster_gateway_check_ins_total{path="reported"}'
WAVES_OPENED = 'muster_rollout_steps_total{step="open wave"}'


def million(programs: Programs) -> Iterator[Figure]:
    """A million agents in one process: polls, memory, restart after kill -9, and the first query of a wave"""
    with servers.serve(programs, INTERVAL) as server:
        probes = {"cpu": readings.cpu(server.process.pid), "reports": lambda: server.metric(REPORTS)}
        with readings.Recording(probes, period_s=0.5) as recording:
            outcome = poll(server, ROUNDS * TURN_S)
        yield from registration(recording, until=load.window(outcome)[0])
        yield from polls(server, recording, outcome)
        yield Figure("GiB of memory", [readings.settled_kib(server.process.pid) / 2**20], at_most=1)
        crashed = crash(server)
    yield Figure("MiB on disk", [sum(file.stat().st_size for file in crashed.rglob("*")) / 2**20])
    ready_s, missing = restarts(programs, programs.muster, crashed)
    yield Figure("seconds until ready after kill -9", ready_s)
    yield never("agents missing after kill -9", missing)
    # The storage format is the same, which saves registering another million.
    old_ready_s, old_missing = restarts(programs, programs.baseline, crashed)
    yield Figure(f"{BASELINE}, seconds until ready after kill -9", old_ready_s)
    yield never(f"{BASELINE}, agents missing", old_missing)
    yield Figure(f"time until ready against {BASELINE}", ratios(ready_s, old_ready_s), at_most=0.4)
    with servers.serve(programs, INTERVAL, data=crashed) as server:
        yield from first_page(server)
        yield from first_query_of_a_wave(server)


def cluster_page(programs: Programs) -> Iterator[Figure]:
    """The first page of a million agents on five nodes, through a gateway"""
    with servers.cluster(programs, INTERVAL, nodes=5) as cluster:
        load.bench(cluster, "bench-register", f"--agents={AGENTS}", "--connections=1024", "--duration=30m")
        # Compactions follow the registrations.
        time.sleep(scaled(15, least=1))
        yield from first_page(cluster)


def poll(server: servers.Listener, seconds: int, *options: str, token: str = "") -> dict[str, Any]:
    """Registers the agents, then has them poll at a fixed rate."""
    timing = (f"--interval={AGENTS * 1000 // POLLS_PER_S}ms", f"--duration={seconds}s")
    return load.bench(server, "bench-idle", f"--agents={AGENTS}", "--connections=512", *timing, *options, token=token)


def registration(recording: readings.Recording, until: float) -> Iterator[Figure]:
    cpu_s = recording.increase("cpu", 0, until)
    first_tenth_s = recording.increase("cpu", 0, recording.when("reports", recording.at("reports", until) / 10))
    yield Figure("µs of CPU to register an agent", [cpu_s * 1e6 / AGENTS])
    yield Figure("CPU per registration against the first tenth", [cpu_s / 10 / first_tenth_s], at_most=1.15)


def polls(server: servers.Muster, recording: readings.Recording, outcome: dict[str, Any]) -> Iterator[Figure]:
    with (
        servers.bare(server.programs) as bare,
        readings.Recording({"cpu": readings.cpu(bare.process.pid)}) as bare_recording,
    ):
        bare_outcome = poll(bare, ROUNDS * TURN_S, "--plain", token=server.agent_token)
    ours, baseline = cpu_us_per_poll(recording, outcome), cpu_us_per_poll(bare_recording, bare_outcome)
    yield Figure("polls per second", [outcome["per_second"]], at_least=0.98 * POLLS_PER_S)
    yield Figure("µs of CPU per poll", ours)
    yield Figure("bare server, µs of CPU per poll", baseline)
    yield Figure("CPU per poll against the bare server", ratios(ours, baseline), at_most=1.3)
    yield never("full-state requests", [outcome["full_state_requests"]])


def cpu_us_per_poll(recording: readings.Recording, outcome: dict[str, Any]) -> list[float]:
    starts = [load.window(outcome)[0] + turn * TURN_S for turn in range(ROUNDS)]
    return [recording.increase("cpu", start, start + TURN_S) * 1e6 / (outcome["checkins"] / ROUNDS) for start in starts]


def crash(server: servers.Muster) -> Path:
    """Kills the server, and returns a copy of its data directory."""
    server.process.kill()
    server.process.wait()
    return Path(shutil.copytree(server.data, server.programs.path("crashed")))


def restarts(programs: Programs, binary: Path, crashed: Path) -> tuple[list[float], list[int]]:
    """Seconds until ready, and agents missing. Each round gets a copy, since a start replays the log only once."""
    ready_s, missing = [], []
    for _ in range(ROUNDS):
        data = Path(shutil.copytree(crashed, programs.path("data")))
        began = time.monotonic()
        with servers.serve(programs, INTERVAL, binary, data) as server:
            ready_s.append(time.monotonic() - began)
            missing.append(AGENTS - server.agents())
    return ready_s, missing


def page_ms(server: servers.Muster) -> float:
    began = time.perf_counter()
    total = int(server.call("AgentService/ListAgents").get("total", 0))
    if total != AGENTS:
        raise SystemExit(f"the first page counts {total} of {AGENTS} agents")
    return (time.perf_counter() - began) * 1000


def first_page(server: servers.Muster) -> Iterator[Figure]:
    page_ms(server)
    times = sorted(page_ms(server) for _ in range(200))
    yield Figure("first page, median ms", [statistics.median(times)])
    yield Figure("first page, p99 ms", [times[197]], at_most=100)


def first_query_of_a_wave(server: servers.Muster) -> Iterator[Figure]:
    server.apply(manifests.plan("half", "50%", "100%"))
    first: list[float] = []
    warm = []
    for done in range(ROUNDS):
        server.apply(manifests.family("logs", manifests.large_config(seed=done)))
        supersede = ["--supersede=restart"] if done else []
        server.cli("rollout", "start", "logs", "--plan=half", "--yes", f"--reach={AGENTS}", *supersede)
        wait_for("the wave to open", lambda: server.metric(WAVES_OPENED) > len(first), every_s=0.02)
        first.append(page_ms(server))
        warm.append(statistics.median(page_ms(server) for _ in range(21)))
    yield Figure("first query after a wave opens, ms", first)
    yield Figure("that query against a warm one", ratios(first, warm), at_most=5)
