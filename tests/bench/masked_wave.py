"""A wave in the recommended setup, in which every masked collector restarts as a real one does."""

import contextlib
import http.client
import math
import os
import signal
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass

from . import authoring, deployed, floor, readings, servers
from .figures import Figure, never, scaled
from .programs import PREVIOUS_RELEASE, SHIPPED_EXPORT_S, Programs, wait_for

JOINS_PER_S = 100
STEADY_S = scaled(60, least=20)
# A generator has two connections for each agent, and must stay within a limit of 20,000 open files.
AGENTS_PER_GENERATOR = 7500
REFUSALS = [
    f'muster_gateway_refused_total{{reason="{it}"}}'
    for it in ("bytes", "reports", "queue", "unavailable", "overloaded")
]


@dataclass
class Cost:
    """All figures but `seconds` and `refused` are for each agent, and of all servers together unless named."""

    steady_cpu_us: float
    steady_gateway_cpu_us: float
    steady_kib: float
    generator_cpu_us: float
    generator_kib: float
    seconds: float
    # It includes the steady load.
    cpu_ms: float
    gateway_cpu_ms: float
    entries: float
    refused: float
    files: dict[str, str]


def refused(cluster: servers.Cluster) -> float:
    addresses = [it["api"] for it in cluster.members("gateways")]
    return sum(cluster.metric(series, address) for series in REFUSALS for address in addresses)


def log_entries(cluster: servers.Cluster) -> int:
    partitions = (it for it in cluster.json("cluster", "status")["groups"] if it["name"] != "control")
    return sum(max(int(replica["applied"]) for replica in it["replicas"]) for it in partitions)


@contextlib.contextmanager
def joined(cluster: servers.Cluster, agents: int, *options: str) -> Iterator[list[int]]:
    """Yields the process IDs of the generators that share the agents."""
    count = max(2, math.ceil(agents / AGENTS_PER_GENERATOR))
    shares = ((agents + it) // count for it in range(count))
    with contextlib.ExitStack() as stack:
        generators = [
            stack.enter_context(deployed.joining(cluster, it, JOINS_PER_S, f"--seed={seed}", *deployed.WSS, *options))
            for seed, it in enumerate(shares, 3)
        ]
        wait_for("the fleet", lambda: authoring.converged_agents(cluster) >= agents, every_s=2)
        yield generators


def roll_out(cluster: servers.Cluster, agents: int) -> None:
    cluster.apply(deployed.family(deployed.three_signals(seed=1), SHIPPED_EXPORT_S))
    options = ("--plan=canary-first", "--yes", f"--reach={agents}", "--wait", "--timeout=20m")
    cluster.cli("rollout", "start", "all", *options)


def measure(programs: Programs, agents: int) -> Cost:
    edge = servers.Edge(gateways=2, has_tls=True)
    with deployed.masked(programs, edge, SHIPPED_EXPORT_S) as cluster, joined(cluster, agents) as generators:
        pids, files = cluster.pids("gateways", "nodes"), deployed.delivered(cluster)
        probes = [readings.cpu(pid) for pid in pids]

        # A collector's connection is kept from its second export on.
        time.sleep(deployed.SETTLE_S + SHIPPED_EXPORT_S)
        steady_us = [1e6 * it / agents for it in readings.cores([*pids, *generators], STEADY_S)]
        before = [cpu() for cpu in probes]
        resident_kib, generator_kib = (sum(map(readings.resident_kib, it)) for it in (pids, generators))

        began, entries, refusals = time.monotonic(), log_entries(cluster), refused(cluster)
        roll_out(cluster, agents)
        cpu_ms = [1000 * (cpu() - start) / agents for cpu, start in zip(probes, before, strict=True)]
        return Cost(
            steady_cpu_us=sum(steady_us[: len(pids)]),
            steady_gateway_cpu_us=sum(steady_us[: edge.gateways]),
            steady_kib=resident_kib / agents,
            generator_cpu_us=sum(steady_us[len(pids) :]),
            generator_kib=generator_kib / agents,
            seconds=time.monotonic() - began,
            cpu_ms=sum(cpu_ms),
            gateway_cpu_ms=sum(cpu_ms[: edge.gateways]),
            entries=(log_entries(cluster) - entries) / agents,
            refused=refused(cluster) - refusals,
            files=files,
        )


def describe(name: str, cost: Cost, entries_max: float | None = None) -> Iterator[Figure]:
    yield Figure(f"{name}: steady, µs of CPU per agent and second", [cost.steady_cpu_us])
    yield Figure(f"{name}: steady, the gateways' part", [cost.steady_gateway_cpu_us])
    yield Figure(f"{name}: steady, KiB per agent", [cost.steady_kib])
    yield Figure(f"{name}: generator, µs of CPU per agent and second", [cost.generator_cpu_us])
    yield Figure(f"{name}: generator, KiB per agent", [cost.generator_kib])
    yield Figure(f"{name}: rollout, seconds", [cost.seconds])
    yield Figure(f"{name}: rollout, ms of CPU per agent", [cost.cpu_ms])
    yield Figure(f"{name}: of that, the gateways", [cost.gateway_cpu_ms])
    yield Figure(f"{name}: log entries per restart", [round(cost.entries, 1)], at_most=entries_max)
    yield Figure(f"{name}: refused messages", [cost.refused])


def masked_wave(programs: Programs) -> Iterator[Figure]:
    """10,000 masked wss pods on three nodes at the shipped interval, steady and in a wave, against the last release"""
    agents = scaled(10_000, least=60)
    own = measure(programs, agents)
    yield from describe("this build", own, entries_max=5)
    previous = measure(programs.of(PREVIOUS_RELEASE), agents)
    yield from describe(PREVIOUS_RELEASE, previous)

    floor_us = floor.steady_cpu_us(programs, own.files, agents, 2 * JOINS_PER_S, STEADY_S)
    yield Figure("the floor: steady, µs of CPU per agent and second", [floor_us])

    yield Figure("steady CPU against the floor", [own.steady_cpu_us / floor_us], at_most=2.5)
    yield Figure("ratio of steady CPU", [own.steady_cpu_us / previous.steady_cpu_us], at_most=0.35)
    yield Figure("ratio of the rollouts' CPU", [own.cpu_ms / previous.cpu_ms], at_most=0.5)
    yield Figure("ratio of steady memory", [own.steady_kib / previous.steady_kib], at_most=1.1)
    yield Figure("ratio of the generators' CPU", [own.generator_cpu_us / previous.generator_cpu_us], at_most=0.35)
    yield Figure("ratio of the generators' memory", [own.generator_kib / previous.generator_kib], at_most=0.15)


def native_wave(programs: Programs) -> Iterator[Figure]:
    """From a wave's opening to its last offer, for 10,000 wss pods that mask with the native engine"""
    agents, edge = scaled(10_000, least=60), servers.Edge(gateways=2, has_tls=True)
    with deployed.masked(programs, edge, SHIPPED_EXPORT_S) as cluster, joined(cluster, agents, "--distribution=muster"):
        # The gate needs each canary's baseline.
        time.sleep(2 * SHIPPED_EXPORT_S)
        cluster.apply(deployed.family(deployed.three_signals(seed=1), SHIPPED_EXPORT_S))
        cluster.cli("rollout", "start", "all", "--plan=canary-first", "--yes", f"--reach={agents}")

        def last_wave(*buckets: str) -> int:
            roles = cluster.call("RolloutService/GetRollout", id="all").get("roles", [])
            return sum(int(wave["counts"][it]) for role in roles for wave in role["waves"][1:][-1:] for it in buckets)

        wait_for("the last wave", lambda: last_wave("waiting") < last_wave("members"), every_s=0.2)
        opened = time.monotonic()
        wait_for("its last offer", lambda: not last_wave("waiting", "pendingPickup"), every_s=0.2)
        yield Figure("seconds", [time.monotonic() - opened], at_most=10)


@contextlib.contextmanager
def half_a_core(cluster: servers.Cluster) -> Iterator[None]:
    """Runs the servers on one core for 50 ms of every 100, as a CPU limit of a container would. It needs no cgroup."""
    ended = threading.Event()

    def send(how: signal.Signals, pids: list[int]) -> None:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, how)

    def throttle() -> None:
        core = {min(os.sched_getaffinity(0))}
        while not ended.wait(0.05):
            # A process may have been replaced, or have new threads.
            pids = cluster.pids("gateways", "nodes")
            send(signal.SIGSTOP, pids)
            for pid in pids:
                with contextlib.suppress(OSError):
                    for thread in os.listdir(f"/proc/{pid}/task"):
                        os.sched_setaffinity(int(thread), core)
            time.sleep(0.05)
            send(signal.SIGCONT, pids)

    thread = threading.Thread(target=throttle)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@contextlib.contextmanager
def worst_counts(cluster: servers.Cluster) -> Iterator[dict[str, int]]:
    """The most agents that were lost during the block, and that the rollout counted as unhealthy."""
    worst, ended = {"lost": 0, "unhealthy": 0}, threading.Event()

    def watch() -> None:
        while not ended.wait(2):
            # The gateway is down for a moment.
            with contextlib.suppress(OSError, http.client.HTTPException):
                lost = cluster.call("AgentService/GetFleetSummary").get("lost", 0)
                unhealthy = cluster.call("RolloutService/GetRollout", id="all")["total"].get("unhealthy", 0)
                worst.update(lost=max(worst["lost"], int(lost)), unhealthy=max(worst["unhealthy"], int(unhealthy)))

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield worst
    finally:
        ended.set()
        thread.join()


def starved_wave(programs: Programs) -> Iterator[Figure]:
    """A wave of 3,000 masked wss pods and a gateway's kill -9, with all servers on half a core"""
    agents, edge = scaled(3000, least=60), servers.Edge(has_tls=True)
    with (
        deployed.masked(programs, edge, SHIPPED_EXPORT_S) as cluster,
        joined(cluster, agents),
        half_a_core(cluster),
        worst_counts(cluster) as worst,
    ):
        began, refusals = time.monotonic(), refused(cluster)
        roll_out(cluster, agents)
        yield Figure("rollout, seconds", [time.monotonic() - began])
        yield Figure("offers that expired unsent", [cluster.metric("muster_gateway_grants_expired_total")])
        yield never("messages refused in the wave", [refused(cluster) - refusals])

        began = time.monotonic()
        cluster.restart(cluster.pids("gateways"), signal.SIGKILL)
        wait_for("the agents' return", lambda: cluster.metric("muster_gateway_sessions") >= agents, every_s=2)
        yield Figure("reconnect after kill -9, seconds", [time.monotonic() - began])
        time.sleep(authoring.FLEET.interval_s)
        yield never("messages refused in the reconnect", [refused(cluster)])
        yield never(
            "agents not healthy at the end", [agents - int(cluster.call("AgentService/GetFleetSummary")["healthy"])]
        )

    yield never("most agents lost at once", [worst["lost"]])
    yield never("most agents unhealthy at once", [worst["unhealthy"]])
