"""What agents notice when the processes of a cluster are killed, restarted or replaced."""

import os
import shlex
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from . import load, manifests, servers
from .figures import ROUNDS, Figure, never, p99, scaled
from .programs import Programs, free_address, running, wait_for

FLEET = load.Fleet(scaled(10_000, least=200), interval_s=scaled(30, least=10))
# Longer than any election.
DOWN_S = 12


def failover(programs: Programs) -> Iterator[Figure]:
    """The longest wait of agents that report changes while a partition leader is killed"""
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
                os.kill(pid, signal.SIGKILL)
                outcomes.append(changing.result())
            finally:
                cluster.process.send_signal(signal.SIGCONT)
            start, end = load.window(outcomes[-1])
            if not start < killed < end:
                raise SystemExit("the node was killed outside the measurement")
            cluster.balance()
    # An election takes at most 4 s: the dead leader's lease and the election timeout.
    yield Figure("longest wait, ms", [outcome["max_us"] / 1000 for outcome in outcomes], at_most=4500)
    yield Figure("failed or shed requests", [outcome["non_200"] for outcome in outcomes], at_most=0)


def gateways(programs: Programs) -> Iterator[Figure]:
    """All gateways are killed under 10,000 agents"""
    return outage(programs, FLEET, ["gateways"], down_s=1, full_state_percent=1)


def power(programs: Programs) -> Iterator[Figure]:
    """All processes are killed under 10,000 agents. Sequence numbers are not stored, so each resends its state"""
    return outage(programs, FLEET, ["nodes", "gateways"], down_s=1, full_state_percent=100)


def herd(programs: Programs) -> Iterator[Figure]:
    """All processes are down until each of 100,000 agents has polled in vain"""
    fleet = load.Fleet(scaled(100_000, least=200), FLEET.interval_s)
    return outage(programs, fleet, ["nodes", "gateways"], down_s=fleet.interval_s, full_state_percent=100)


def outage(
    programs: Programs, fleet: load.Fleet, kinds: list[str], down_s: int, full_state_percent: int
) -> Iterator[Figure]:
    with servers.cluster(programs, fleet.interval, edge=servers.Edge(gateways=2)) as cluster:
        restarter, victims = cluster.process.pid, " ".join(map(str, cluster.pids(*kinds)))
        options = ["--lose=all", f"--lose-command=kill -STOP {restarter} && kill -KILL {victims}"]
        options += [f"--repair-command=kill -CONT {restarter}", f"--outage={down_s}s"]
        # Long enough for an agent that the cluster has overlooked to be marked lost.
        seconds = down_s + 3 * fleet.interval_s + 60
        with load.scenario(cluster, "region-loss", fleet, seconds, *options) as scenario:
            results = scenario.results()
        lost = ever_lost(cluster)
    checks, counts = results["checks"], results["verdict"]["counts"]
    target_s = 1.5 * fleet.interval_s if down_s < fleet.interval_s else None
    yield Figure("seconds until every agent has a response", [checks["recovery_ms"] / 1000], at_most=target_s)
    yield Figure("requests shed", [counts["shed"]])
    full_state = [100 * counts["full_state_requests"] / fleet.agents]
    yield Figure("full-state requests, percent of agents", full_state, at_most=full_state_percent, is_guarantee=True)
    yield never("agents that did not return", [fleet.agents - checks["recovered"]])
    yield never("agents ever marked lost", [lost])


def ever_lost(cluster: servers.Cluster) -> int:
    """Read from each agent's history, because the gauge can miss a short loss."""
    lost, token = 0, ""
    while True:
        page = cluster.call("AgentService/ListAgents", pageSize=1000, pageToken=token)
        for agent in page["agents"]:
            history = cluster.call("AgentService/AgentHistory", uid=agent["uid"])
            lost += any(step.get("to") == "lost" for step in history["transitions"])
        if not (token := page.get("nextPageToken", "")):
            return lost


def rolling(programs: Programs) -> Iterator[Figure]:
    """Three nodes and two gateways restart one at a time during a wave to 10,000 agents"""
    with servers.cluster(programs, FLEET.interval, edge=servers.Edge(gateways=2)) as cluster:
        plan = manifests.plan("rolling", "1%", "80%, soak: 20s", "100%")
        cluster.apply(plan + manifests.family("logs", manifests.SMALL_CONFIG))
        start = cluster.command("rollout", "start", "logs", "--plan=rolling", "--yes", f"--reach={FLEET.agents}")
        with load.scenario(cluster, "rollout", FLEET, 900, f"--start-command={shlex.join(start)}") as scenario:
            opened = 'muster_rollout_steps_total{step="open wave"}'
            wait_for("the second wave", lambda: cluster.node_metric(opened) >= 2)
            began = time.time()
            for pid in cluster.pids("nodes", "gateways"):
                cluster.restart([pid], signal.SIGTERM)
            ended = time.time()
            wait_for("the rollout to complete", lambda: cluster.node_metric('muster_rollouts{state="completed"}'))
            results = scenario.interrupt()
    counts, offered_ms = results["verdict"]["counts"], results["regions"]["all"]["offered_ms"]
    meanwhile = sum(n for ms, n in offered_ms.items() if began < scenario.measures_from + int(ms) / 1000 < ended)
    yield Figure("offers during the restarts", [meanwhile], at_least=FLEET.agents // 10)
    yield Figure("check-ins", [counts["check_ins"]])
    yield Figure("requests that agents repeated", [counts["shed"] + counts["network_errors"]])
    yield never("check-ins lost", [counts["rejected"]])
    yield never("repeated offers", [results["checks"]["further_offers"]])


def snapshot(programs: Programs) -> Iterator[Figure]:
    """A new node replaces another and gets 100,000 agents as snapshots, at 1,000 polls a second"""
    agents, usual_s, address = scaled(100_000, least=10_000), scaled(20, least=3), free_address()
    # The log keeps an eighth of a partition's registrations, so a new replica needs a snapshot.
    keep_log = f"--keep-log={agents // 64}"
    with servers.cluster(programs, "1h", keep_log) as cluster:
        load.bench(cluster, "bench-register", f"--agents={agents}", "--connections=256", "--duration=30m")
        node = [programs.muster, "node", "--cluster=local", f"--join={cluster.members('nodes')[0]['addr']}"]
        node += [f"--listen={address}", f"--data-dir={cluster.data}/joined"]
        node += ["--require-tokens", "--agent-interval=1h", keep_log]
        with (
            running(node, programs.path("node.log")),
            load.scenario(cluster, "steady", load.Fleet(scaled(1000, least=100), interval_s=1), 600) as scenario,
        ):
            scenario.wait_for_warm_up()
            time.sleep(usual_s)
            cluster.cli("cluster", "remove", "3", "--reason=bench", "--yes")
            began = time.time()
            cluster.cli("cluster", "apply", "--yes")
            ended = time.time()
            results = scenario.interrupt()
            sent = cluster.node_metric("muster_group_snapshot_sent_bytes_total")
    yield Figure("MiB of snapshots", [sent / 2**20], at_least=0.01)
    yield Figure("seconds until the node is replaced", [ended - began])
    for name, start, end in (("before", began - usual_s, began), ("meanwhile", began, ended)):
        latencies = (step["latency_us"] for step in scenario.steps(results, start, end))
        yield Figure(f"check-in p99 {name}, ms", [p99(latencies) / 1000])
    yield Figure("failed or shed requests", [results["checks"]["errors"]], at_most=0)
