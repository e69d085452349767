"""What the balance of an agent with many sources costs the server, against the release that kept only totals."""

import json
import time
from collections.abc import Iterator

from . import authoring, load, manifests, readings, servers
from .figures import ROUNDS, Figure, ratios, scaled
from .programs import Programs, wait_for

BASELINE = "a340e228"
RECEIVERS = 10

# The shipped intervals of 30 and 60 s, six times as fast, so that 10,000 agents cause the load of 60,000.
FLEET = load.Fleet(scaled(10_000, least=100), interval_s=5, apply_s=1, connections=512, registrations_per_s=400)
EXPORT_S = 10
MEASURED_EXPORTS = 3


def config() -> str:
    files = {f"filelog/{at}": {"include": [f"/var/log/app-{at}.log"]} for at in range(RECEIVERS)}
    pipeline = {"receivers": list(files), "processors": ["memory_limiter", "resource"], "exporters": ["otlphttp"]}
    return json.dumps(
        {
            "receivers": files,
            "processors": {"memory_limiter": {"check_interval": "1s", "limit_mib": 400}, "resource": {}},
            "exporters": {"otlphttp": {"endpoint": "https://otlp.example.com"}},
            "service": {"pipelines": {"logs": pipeline}},
        }
    )


def steady(programs: Programs) -> tuple[float, float]:
    """The server's µs of CPU for each agent and export interval, and its KiB of memory for each agent."""
    family = manifests.family("hosts", config(), telemetry={"interval": f"{EXPORT_S}s"})
    with servers.serve(programs, FLEET.interval) as server:
        pid = server.process.pid
        authoring.stabilise(server, family, ["agent"])

        def reporting() -> int:
            return int(server.call("UsageService/ListTopAgents", pageSize=1).get("total", 0))

        with load.agents(server, "--roles=agent=1", "--seed=1", *FLEET.options()):
            time.sleep(FLEET.ramp_s)
            wait_for("the fleet's metrics", lambda: reporting() >= FLEET.agents, every_s=2)
            time.sleep(2 * EXPORT_S)

            cpu = readings.cpu(pid)
            began = cpu()
            time.sleep(MEASURED_EXPORTS * EXPORT_S)
            cpu_us = (cpu() - began) * 1e6 / MEASURED_EXPORTS
            return cpu_us / FLEET.agents, readings.settled_kib(pid) / FLEET.agents


def balance(programs: Programs) -> Iterator[Figure]:
    """10,000 agents with ten receivers each: steady CPU and memory, against commit a340e228"""
    baseline = programs.with_server_of(BASELINE)
    rounds = [(steady(baseline), steady(programs)) for _ in range(ROUNDS)]
    before, after = zip(*rounds, strict=True)

    cpu_before, cpu_after = ([cpu_us for cpu_us, _ in side] for side in (before, after))
    yield Figure("µs of CPU for each agent and export interval", cpu_after)
    yield Figure(f"CPU against {BASELINE}", ratios(cpu_after, cpu_before), at_most=1.1)
    yield Figure("KiB of memory added for each agent", [new[1] - old[1] for old, new in rounds], at_most=1)
