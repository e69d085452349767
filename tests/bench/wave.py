"""One wave that delivers an 8 KiB config."""

import shlex
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import load, manifests, readings, servers
from .figures import ROUNDS, Figure, never, ratios, scaled
from .programs import BASELINE, Programs, wait_for

CONFIG = manifests.large_config()


@dataclass
class Wave:
    """Everything counts from the opening of the wave to the acknowledgement of its last APPLIED."""

    seconds: float
    cpu_us_per_agent: float
    logged_per_agent: float
    checks: dict[str, Any]


def wave(programs: Programs) -> Iterator[Figure]:
    """A wave of 100,000 polling agents, against a bare server that sends the same offer"""
    fleet = load.Fleet(scaled(100_000, least=100))
    rounds = [(on_bare(programs, fleet), on_muster(programs, fleet, programs.muster)) for _ in range(ROUNDS)]
    bare, ours = zip(*rounds, strict=True)
    for name, waves in (("bare server", bare), ("Muster", ours)):
        yield Figure(f"{name}, seconds", [it.seconds for it in waves])
        yield Figure(f"{name}, µs of CPU per agent", [it.cpu_us_per_agent for it in waves])
    yield Figure("duration against the bare server", [it.seconds / base.seconds for base, it in rounds], at_most=1.1)
    cpu = [it.cpu_us_per_agent / base.cpu_us_per_agent for base, it in rounds]
    yield Figure("CPU against the bare server", cpu, at_most=2)
    yield Figure("bytes logged per agent", [it.logged_per_agent for it in ours])
    yield Figure("failed or shed requests", [it.checks["errors"] for it in ours], at_most=0)
    yield never("repeated offers", [it.checks["further_offers"] for it in ours])


def logged(programs: Programs) -> Iterator[Figure]:
    """Bytes written to the log for each agent of a wave, against the baseline release"""
    # Small waves can run side by side. They are also the harder case, since small batches compress less.
    fleet = load.Fleet(scaled(1000, least=100), interval_s=3, apply_s=1, connections=256)
    binaries = [programs.baseline, programs.muster] * ROUNDS
    with ThreadPoolExecutor(len(binaries)) as pool:
        sizes = list(pool.map(lambda binary: on_muster(programs, fleet, binary).logged_per_agent, binaries))
    old, new = sizes[::2], sizes[1::2]
    yield Figure(f"{BASELINE}, bytes per agent", old)
    yield Figure("bytes per agent", new)
    yield Figure(f"against {BASELINE}", ratios(new, old), at_most=0.5)


def on_bare(programs: Programs, fleet: load.Fleet) -> Wave:
    with servers.bare(programs, "--offer", programs.write("config.yaml", CONFIG)) as server:
        seconds = fleet.interval_s + fleet.apply_s + 5
        start = f"--start-command=kill -USR1 {server.process.pid}"
        with (
            readings.Recording({"cpu": readings.cpu(server.process.pid), "logged": lambda: 0}) as recording,
            load.scenario(server, "rollout", fleet, seconds, start) as scenario,
        ):
            results = scenario.results()
    return measure(fleet, scenario, results, recording, opened=scenario.measures_from)


def on_muster(programs: Programs, fleet: load.Fleet, binary: Path) -> Wave:
    with servers.serve(programs, fleet.interval, binary) as server, readings.logged_bytes(server.data) as logged:
        server.apply(manifests.CANARY_FIRST + manifests.family("logs", CONFIG))
        start = server.command("rollout", "start", "logs", "--plan=canary-first", "--yes", f"--reach={fleet.agents}")
        # The start is refused until every agent has registered, and one that the server has shed waits up to a minute.
        retried = f"for _ in $(seq 15); do {shlex.join(start)} && exit; sleep 5; done; exit 1"
        with (
            readings.Recording({"cpu": readings.cpu(server.process.pid), "logged": logged}) as recording,
            load.scenario(server, "rollout", fleet, 400, f"--start-command={retried}") as scenario,
        ):
            scenario.wait_for_warm_up()
            completed = 'muster_rollouts{state="completed"}'
            wait_for(
                "the rollout to complete",
                lambda: servers.is_alive(scenario.process) and server.metric(completed),
                every_s=2,
                within_s=400,
            )
            results = scenario.interrupt()
        opened = server.json("audit", "list", "--action=wave.open")["entries"]
    return measure(fleet, scenario, results, recording, opened=max(int(entry["at_ms"]) for entry in opened) / 1000)


def measure(
    fleet: load.Fleet, scenario: load.Scenario, results: dict[str, Any], recording: readings.Recording, opened: float
) -> Wave:
    checks = results["checks"]
    if checks["converged"] != fleet.agents:
        raise SystemExit(f"only {checks['converged']} of {fleet.agents} agents applied the config")
    ended = scenario.measures_from + checks["convergence_ms"] / 1000
    cpu_s, logged = (recording.increase(name, opened, ended) / fleet.agents for name in ("cpu", "logged"))
    return Wave(ended - opened, cpu_s * 1e6, logged, checks)
