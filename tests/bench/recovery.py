"""What agents notice when a node is killed."""

import os
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from . import load, servers
from .figures import ROUNDS, Figure
from .programs import Programs, wait_for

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
