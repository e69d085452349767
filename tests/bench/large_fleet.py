"""A large fleet in the recommended setup, through steady minutes, a wave and the loss of a gateway."""

import math
import os
import signal
import time
from collections.abc import Iterator

from . import authoring, deployed, masked_wave, readings, servers
from .figures import Figure, never, scaled
from .programs import SHIPPED_EXPORT_S, Programs, wait_for

AGENTS = scaled(50_000, least=60)
# A smaller fleet still gets its ten minutes, unless the run is only a trial.
STEADY_S = min(600, scaled(6000, least=20))
# With a limit of 20,000 open files, a gateway keeps both connections of about 7,000 agents.
GATEWAYS = max(2, math.ceil(AGENTS / 6250))
SHED = 'muster_gateway_exports_total{outcome="shed"}'


def large_fleet(programs: Programs) -> Iterator[Figure]:
    """50,000 masked wss pods on three nodes: ten steady minutes, a wave and a gateway's kill -9"""
    edge = servers.Edge(gateways=GATEWAYS, has_tls=True)
    yield Figure("agents", [AGENTS])
    yield Figure("gateways", [GATEWAYS])

    with (
        deployed.masked(programs, edge, SHIPPED_EXPORT_S) as cluster,
        masked_wave.joined(cluster, AGENTS) as generators,
        masked_wave.worst_counts(cluster) as worst,
    ):
        yield from steady(cluster, generators)
        yield from wave(cluster)
        yield never("messages refused so far", [masked_wave.refused(cluster)])
        yield from gateway_killed(cluster)

    yield never("most agents lost at once", [worst["lost"]])
    yield never("most agents unhealthy at once", [worst["unhealthy"]])


def steady(cluster: servers.Cluster, generators: list[int]) -> Iterator[Figure]:
    groups = {"gateways": cluster.pids("gateways"), "nodes": cluster.pids("nodes"), "generators": generators}
    pids = [pid for group in groups.values() for pid in group]

    time.sleep(deployed.SETTLE_S + SHIPPED_EXPORT_S)
    shed = of_gateways(cluster, SHED)
    cores = dict(zip(pids, readings.cores(pids, STEADY_S), strict=True))

    for name, group in groups.items():
        yield Figure(f"steady: all {name}, cores", [sum(cores[pid] for pid in group)])
        yield Figure(f"steady: all {name}, MiB", [sum(map(readings.resident_kib, group)) / 1024])
    yield Figure("steady: the busiest node, cores", [max(cores[pid] for pid in groups["nodes"])])
    yield Figure("steady: idle share of the machine", [1 - sum(cores.values()) / (os.cpu_count() or 1)], at_least=1 / 3)
    yield never("steady: exports shed", [of_gateways(cluster, SHED) - shed])


def wave(cluster: servers.Cluster) -> Iterator[Figure]:
    probes = [readings.cpu(pid) for pid in cluster.pids("gateways", "nodes")]
    began, before, shed = time.monotonic(), sum(cpu() for cpu in probes), of_gateways(cluster, SHED)
    masked_wave.roll_out(cluster, AGENTS)

    yield Figure("wave: seconds", [time.monotonic() - began])
    yield Figure("wave: ms of the servers' CPU per agent", [1000 * (sum(cpu() for cpu in probes) - before) / AGENTS])
    yield Figure("wave: exports shed", [of_gateways(cluster, SHED) - shed])
    for kind in ("gateways", "nodes"):
        yield Figure(f"wave: highest peak of the {kind}, MiB", [max(map(readings.peak_kib, cluster.pids(kind))) / 1024])

    disk_mib = sum(it.stat().st_size for it in cluster.data.rglob("*") if it.is_file()) / 2**20
    yield Figure("wave: MiB of disk on a node", [disk_mib / 3])


def gateway_killed(cluster: servers.Cluster) -> Iterator[Figure]:
    # The first gateway serves this benchmark's own calls.
    began = time.monotonic()
    cluster.restart(cluster.pids("gateways")[-1:], signal.SIGKILL)
    wait_for("the agents' return", lambda: of_gateways(cluster, "muster_gateway_sessions") >= AGENTS, every_s=2)
    yield Figure("kill -9: seconds until all are back", [time.monotonic() - began])

    time.sleep(authoring.FLEET.interval_s)
    yield never("kill -9: messages refused", [masked_wave.refused(cluster)])
    yield never(
        "agents not healthy at the end", [AGENTS - int(cluster.call("AgentService/GetFleetSummary")["healthy"])]
    )


def of_gateways(cluster: servers.Cluster, series: str) -> float:
    return sum(cluster.metric(series, it["api"]) for it in cluster.members("gateways"))
