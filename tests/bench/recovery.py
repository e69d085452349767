"""What agents notice when a node is killed, stopped or frozen."""

import os
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from . import load, manifests, servers
from .figures import ROUNDS, Figure
from .programs import Programs, wait_for

# Longer than any election.
DOWN_S = 12


def failover(programs: Programs) -> Iterator[Figure]:
    """The longest wait of agents that report changes while a partition leader is killed"""
    # An election takes at most 4 s: the dead leader's lease and the election timeout.
    yield from waits(programs, signal.SIGKILL, at_most_ms=4500)


def handover(programs: Programs) -> Iterator[Figure]:
    """The same wait while that leader is stopped, and hands its partitions over"""
    # Less than the shortest election.
    yield from waits(programs, signal.SIGTERM, at_most_ms=1000)


def halt(programs: Programs) -> Iterator[Figure]:
    """The time that halting a rollout takes while a partition leader is frozen"""
    agents, seconds = 20, []
    with servers.cluster(programs, "30s") as cluster, load.agents(cluster, f"--roles=agent={agents}", "--ramp=0s"):
        wait_for("the agents", lambda: cluster.agents() == agents)
        plan = manifests.plan("long", "1, soak: 1h", "100%")
        cluster.apply(plan + manifests.family("edge", manifests.SMALL_CONFIG))
        cluster.cli("rollout", "start", "edge", "--plan=long", "--yes")

        for _ in range(ROUNDS):
            wait_for("the rollout", lambda: "RUNNING" in cluster.json("rollout", "get", "edge")["rollout_state"])
            leaders = {group["name"]: group["leader"] for group in cluster.json("cluster", "status")["groups"]}
            frozen = next(it["pid"] for it in cluster.members("nodes") if it["id"] != leaders["control"])
            os.kill(frozen, signal.SIGSTOP)
            try:
                began = time.monotonic()
                cluster.cli("rollout", "halt", "edge", "--reason=benchmark")
                seconds.append(time.monotonic() - began)
            finally:
                os.kill(frozen, signal.SIGCONT)
            cluster.balance()
            cluster.cli("rollout", "resume", "edge")
    # The frozen leader's lease and grant end after 5.3 s.
    yield Figure("halt, s", seconds, at_most=12)


def waits(programs: Programs, how: signal.Signals, at_most_ms: int) -> Iterator[Figure]:
    agents = 2000
    outcomes: list[dict[str, Any]] = []
    with servers.cluster(programs, "1h") as cluster, ThreadPoolExecutor(1) as pool:
        for _ in range(ROUNDS):
            # Every node leads some partitions. Few connections keep the cores idle.
            pid = cluster.pids("nodes")[0]
            options = (f"--agents={agents}", "--connections=8", f"--duration={DOWN_S}s")
            changing = pool.submit(load.bench, cluster, "bench-change", *options)
            wait_for("the agents", lambda: cluster.agents() == agents * (len(outcomes) + 1))
            time.sleep(2)
            # Stopped, so that it does not start the node again before an election.
            cluster.process.send_signal(signal.SIGSTOP)
            try:
                killed = time.time()
                os.kill(pid, how)
                outcomes.append(changing.result())
            finally:
                cluster.process.send_signal(signal.SIGCONT)
            start, end = load.window(outcomes[-1])
            if not start < killed < end:
                raise SystemExit("the node was ended outside the measurement")
            cluster.balance()
    yield Figure("longest wait, ms", [outcome["max_us"] / 1000 for outcome in outcomes], at_most=at_most_ms)
    yield Figure("failed or shed requests", [outcome["non_200"] for outcome in outcomes], at_most=0)
