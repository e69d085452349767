"""One wave that delivers an 8 KiB config."""

import shlex
import shutil
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from . import authoring, load, manifests, readings, servers
from .figures import ROUNDS, Figure, never, ratios, scaled
from .programs import Programs, wait_for

CONFIG = manifests.large_config()
FAMILY = manifests.family("logs", CONFIG)
SEARCH = ("agents", "list", "--lacks=processor:redaction", "--pipeline=logs", "--limit=50")
SELECTOR = ("agents", "list", "-l", "role = agent", "--limit=50")
# What is measured after a wave, with the target for varied pods against uniform ones.
COSTS = {"ms for the first search": 5, "ms for an overlay's preview": 3, "KiB of memory": 1.2, "KiB on disk": 1.3}


@dataclass
class Wave:
    """Everything counts from the opening of the wave to the acknowledgement of its last APPLIED."""

    seconds: float
    cpu_us_per_agent: float
    logged_per_agent: float
    checks: dict[str, Any]
    # The keys of COSTS, with sizes for each agent, and the two commands after a restart.
    after: dict[str, float] = field(default_factory=dict)


def wave(programs: Programs) -> Iterator[Figure]:
    """A wave of 100,000 varied pods, against uniform ones and against a bare server that sends the same offer"""
    fleet = load.Fleet(scaled(100_000, least=100))
    fleets = (fleet, replace(fleet, pods="uniform"))
    rounds = [(on_bare(programs, fleet), *(with_costs(programs, it) for it in fleets)) for _ in range(ROUNDS)]
    bare, varied, uniform = zip(*rounds, strict=True)
    for name, waves in (("bare server", bare), ("varied", varied), ("uniform", uniform)):
        yield Figure(f"{name}, seconds", [it.seconds for it in waves])
        yield Figure(f"{name}, µs of CPU per agent", [it.cpu_us_per_agent for it in waves])
        for cost in waves[0].after:
            yield Figure(f"{name}, {cost}", [it.after[cost] for it in waves])

    def against(baseline: tuple[Wave, ...], value: Callable[[Wave], float]) -> list[float]:
        return ratios(map(value, varied), map(value, baseline))

    yield Figure("duration against the bare server", against(bare, lambda it: it.seconds), at_most=1.1)
    yield Figure("CPU against the bare server", against(bare, lambda it: it.cpu_us_per_agent), at_most=4)
    yield Figure("CPU against uniform", against(uniform, lambda it: it.cpu_us_per_agent), at_most=1.25)
    for cost, target in COSTS.items():
        costs = ([it.after[cost] for it in waves] for waves in (varied, uniform))
        yield Figure(f"{cost} against uniform", ratios(*costs), at_most=target)
    cold = [it.after["ms for a search after a restart"] / it.after["ms for a selector then"] for it in varied]
    yield Figure("search after a restart against a selector", cold, at_most=10)
    yield Figure("bytes logged per agent", [it.logged_per_agent for it in varied])
    yield Figure("failed or shed requests", [it.checks["errors"] for it in varied], at_most=0)
    yield never("repeated offers", [it.checks["further_offers"] for it in (*varied, *uniform)])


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


def with_costs(programs: Programs, fleet: load.Fleet) -> Wave:
    after: dict[str, float] = {}
    with servers.serve(programs, fleet.interval) as server:
        empty_kib = readings.resident_kib(server.process.pid)

        def while_agents_poll() -> None:
            after["ms for the first search"] = milliseconds(server, *SEARCH)
            after["KiB of memory"] = (readings.settled_kib(server.process.pid) - empty_kib) / fleet.agents
            server.apply(authoring.OVERLAY)
            after["ms for an overlay's preview"] = milliseconds(server, "preview", "overlay/mask")

        result = roll_out(server, fleet, then=while_agents_poll)
        server.process.terminate()
        server.process.wait()
        stopped = Path(shutil.copytree(server.data, programs.path("stopped")))
    with servers.serve(programs, fleet.interval, data=stopped) as server:
        # The first query of any kind builds the catalog.
        server.cli(*SELECTOR)
        after["ms for a search after a restart"] = milliseconds(server, *SEARCH)
        after["ms for a selector then"] = milliseconds(server, *SELECTOR)
        # The start has moved the write-ahead log into these files.
        after["KiB on disk"] = sum(it.stat().st_size for it in stopped.rglob("*.sst")) / 1024 / fleet.agents
    return replace(result, after=after)


def milliseconds(server: servers.Muster, *command: str) -> float:
    began = time.monotonic()
    server.cli(*command)
    return (time.monotonic() - began) * 1000


def roll_out(server: servers.Muster, fleet: load.Fleet, then: Callable[[], None], family: str = FAMILY) -> Wave:
    """`then` runs once the rollout is complete."""
    with readings.logged_bytes(server.data) as logged:
        server.apply(manifests.CANARY_FIRST + family)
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
            then()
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
