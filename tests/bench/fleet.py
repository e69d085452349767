"""A fleet beyond the file limit, which polls over shared connections, with a delivered config and telemetry."""

import statistics
import time
from collections.abc import Iterator
from typing import Any

from . import authoring, load, manifests, readings, servers
from .figures import ROUNDS, Figure, never, p99, ratios, scaled
from .programs import Programs, wait_for

# These agents also apply a config as they join.
FLEET = load.Fleet(scaled(100_000, least=100), registrations_per_s=600)
EXPORT_S = scaled(60, least=2)
# How often a collector exports its log while it has errors.
LOG_S = scaled(30, least=1)
# The share of the fleet with which the server's caches and connections have reached their full size.
WARM = 0.4


def fleet(programs: Programs) -> Iterator[Figure]:
    """100,000 varied pods with a config and telemetry: memory, disk and CPU; then all their exporters fail at once"""
    telemetry = {"interval": f"{EXPORT_S}s", "errors": True}
    with servers.serve(programs, FLEET.interval) as server:
        pid = server.process.pid
        authoring.stabilise(server, manifests.family("logs", manifests.large_config(), telemetry=telemetry), ["agent"])
        probes = {"cpu": readings.cpu(pid), "kib": lambda: readings.resident_kib(pid)}
        with (
            readings.Recording(probes, period_s=0.5) as recording,
            load.scenario(server, "steady", FLEET, 590, "--seed=1") as scenario,
        ):
            began = time.time()
            scenario.wait_for_warm_up()
            wait_for("the fleet", lambda: authoring.converged_agents(server) >= FLEET.agents, every_s=2)
            time.sleep(EXPORT_S)
            steady = time.time()
            time.sleep(EXPORT_S)
            reporting = int(server.call("UsageService/ListTopAgents", pageSize=1).get("total", 0))
            on_disk = sum(it.stat().st_size for it in server.data.rglob("*") if it.is_file())
            exports = fail(server)
            failing = load.window(exports)
            groups = server.call("AgentService/ListErrors").get("collectorErrors", [])
            lost = int(server.call("AgentService/GetFleetSummary").get("lost", 0))
            results = scenario.interrupt()

    def mean_kib(start: float, seconds: float) -> float:
        return statistics.mean(recording.at("kib", start + seconds * step / 100) for step in range(100))

    def p99s_ms(start: float, seconds: float) -> list[float]:
        turns = [(start + seconds * turn / ROUNDS, start + seconds * (turn + 1) / ROUNDS) for turn in range(ROUNDS)]
        return [p99(it["latency_us"] for it in scenario.steps(results, *turn)) / 1000 for turn in turns]

    shares = [WARM + (1 - WARM) * step / 100 for step in range(100)]
    growth = statistics.linear_regression(shares, [recording.at("kib", began + it * FLEET.ramp_s) for it in shares])
    steady_kib = mean_kib(steady, EXPORT_S)
    yield Figure("agents with own metrics", [reporting], at_least=0.99 * FLEET.agents)
    yield Figure("MiB of memory", [steady_kib / 1024])
    yield Figure("KiB of memory for each further agent", [growth.slope / FLEET.agents])
    yield Figure("KiB on disk per agent", [on_disk / 1024 / FLEET.agents])
    yield Figure("cores for polls and telemetry", [recording.increase("cpu", steady, steady + EXPORT_S) / EXPORT_S])
    before, during = p99s_ms(steady, EXPORT_S), p99s_ms(failing[0], 2 * LOG_S)
    yield Figure("check-in p99, ms", before)
    yield Figure(
        "while all fail, log exports per second", [exports["per_second"]], at_least=0.95 * FLEET.agents / LOG_S
    )
    yield Figure("while all fail, check-in p99, ms", during)
    yield Figure("while all fail, p99 against before", ratios(during, before), at_most=2)
    yield Figure("while all fail, cores", [recording.increase("cpu", *failing) / (2 * LOG_S)])
    added_kib = mean_kib(failing[0] + LOG_S, LOG_S) - steady_kib
    yield Figure("while all fail, KiB of memory added per agent", [added_kib / FLEET.agents], at_most=1)
    in_group = max((int(it["agents"]) for it in groups if it.get("cause") == "HTTP 401"), default=0)
    yield Figure("agents in the group `HTTP 401`", [in_group], at_least=0.99 * FLEET.agents)
    yield never("lost agents", [lost])


def fail(server: servers.Muster) -> dict[str, Any]:
    """Every agent exports errors twice. The generator yields, since real collectors have cores of their own."""
    agents = (f"--agents={FLEET.agents}", "--seed=1", "--plain")
    timing = (f"--interval={LOG_S}s", f"--duration={2 * LOG_S}s")
    return load.bench(server, "bench-metrics", "--errors", *agents, *timing, idle=True)
