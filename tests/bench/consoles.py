"""What open consoles cost the server, against the previous release.

A console is the calls that its page polls, at the intervals in console/src. They are sent as JSON, not as gRPC-Web.
"""

import contextlib
import random
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from . import growth, servers
from .figures import ROUNDS, Figure, ratios, scaled
from .programs import PREVIOUS_RELEASE, Programs

CONSOLES = {"overview": 30, "families": 10, "family": 10}
ROUND_S = scaled(30, least=5)
NORMAL_S, SLOW_S = 5, 30
# A console waits this many times as long as its last call took.
IDLE_FACTOR = 20


@dataclass(frozen=True)
class Poll:
    method: str
    every_s: int
    fields: dict[str, object] = field(default_factory=dict)


def common_polls(page: str, family: str) -> list[Poll]:
    overview = [
        Poll("AgentService/GetFleetSummary", NORMAL_S),
        Poll("RolloutService/ListRollouts", NORMAL_S, {"openOnly": True, "pageSize": 1000}),
        Poll("RolloutService/ListRollouts", NORMAL_S, {"pageSize": 4}),
        Poll("RolloutService/ListRollouts", SLOW_S, {"unreviewed": True, "pageSize": 10}),
        Poll("ClusterService/GetCluster", SLOW_S),
        Poll("CoverageService/GetCoverage", SLOW_S, {"pageSize": 1}),
        Poll("UsageService/ListOutliers", SLOW_S, {"pageSize": 1}),
        Poll("AgentService/ListErrors", SLOW_S, {"limit": 5}),
        Poll("AgentService/GroupAgents", SLOW_S, {"by": "family", "limit": 12}),
    ]
    of_family = [
        Poll("FamilyService/GetFamily", NORMAL_S, {"name": family}),
        Poll("AgentService/GroupAgents", NORMAL_S, {"family": family, "by": "link"}),
    ]
    return {"overview": overview, "families": [], "family": of_family}[page]


def own_polls(page: str, family: str) -> list[Poll]:
    overview = [Poll("AgentService/GetStatus", NORMAL_S, {"maxAgeMs": 2000}), Poll("UsageService/GetThroughput", 10)]
    families = [Poll("FamilyService/ListFamilies", NORMAL_S, {"pageSize": 50, "order": "FAMILY_ORDER_HEALTH"})]
    of_family = [
        Poll("UsageService/GetPipeline", NORMAL_S, {"family": family}),
        Poll("UsageService/GetThroughput", 10, {"family": family}),
    ]
    return {"overview": overview, "families": families, "family": of_family}[page]


def previous_polls(page: str, _family: str) -> list[Poll]:
    overview = [
        Poll("AgentService/GroupAgents", NORMAL_S, {"by": "link"}),
        Poll("UsageService/GetFlows", NORMAL_S, {"limit": 1}),
        Poll("AgentService/ListErrors", NORMAL_S, {"limit": 200}),
        Poll("UsageService/ListBacklogs", NORMAL_S),
        Poll("OverlayService/GetLeaks", NORMAL_S, {"limit": 1}),
        Poll("OverlayService/GetCompliance", NORMAL_S, {"pageSize": 1}),
    ]
    families = [
        Poll("FamilyService/ListFamilies", NORMAL_S, {"pageSize": 50}),
        Poll("AgentService/GroupAgents", SLOW_S, {"by": "family", "limit": 200}),
    ]
    return {"overview": overview, "families": families, "family": []}[page]


def repeat(server: servers.Muster, poll: Poll, first_after_s: float, stop: threading.Event) -> None:
    pause_s = first_after_s
    while not stop.wait(pause_s):
        began = time.monotonic()
        server.call(poll.method, **poll.fields)
        pause_s = max(poll.every_s, IDLE_FACTOR * (time.monotonic() - began))


@contextlib.contextmanager
def open_consoles(server: servers.Muster, is_previous: bool) -> Iterator[None]:
    polls: list[Poll] = []
    for page, count in CONSOLES.items():
        for number in range(count):
            family = f"team-{number}"
            polls += common_polls(page, family) + (previous_polls if is_previous else own_polls)(page, family)

    stop, phases = threading.Event(), random.Random(1)
    with ThreadPoolExecutor(len(polls)) as pool:
        running = [pool.submit(repeat, server, it, phases.uniform(0, it.every_s), stop) for it in polls]
        try:
            yield
        finally:
            stop.set()
    for it in running:
        it.result()


def cores(server: servers.Muster) -> float:
    with growth.measured(server) as cost:
        time.sleep(ROUND_S)
    return cost.cpu_s / cost.seconds


def consoles(programs: Programs) -> Iterator[Figure]:
    """The server's CPU for 50 open consoles on 1,000 families, against the previous release; the history's memory"""
    releases = (programs, programs.with_server_of(PREVIOUS_RELEASE))

    def measure(server: servers.Muster, is_previous: bool) -> tuple[float, float]:
        idle = cores(server)
        with open_consoles(server, is_previous):
            return idle, cores(server)

    # Both servers run at once, so that they see the machine in the same state.
    with contextlib.ExitStack() as stack, ThreadPoolExecutor() as pool:
        both = list(pool.map(lambda it: stack.enter_context(growth.fleet(it, growth.MANY)), releases))
        rounds = [list(pool.map(measure, both, (False, True))) for _ in range(ROUNDS)]
        history_mib = both[0].metric("muster_throughput_history_bytes") / 2**20

    own, previous = zip(*rounds, strict=True)
    for name, pairs in (("this build", own), (PREVIOUS_RELEASE, previous)):
        yield Figure(f"{name}: cores without consoles", [idle for idle, _ in pairs])
        yield Figure(f"{name}: cores with them", [busy for _, busy in pairs])

    added = ([busy - idle for idle, busy in pairs] for pairs in (own, previous))
    yield Figure(f"what the consoles add, against {PREVIOUS_RELEASE}", ratios(*added), at_most=1)
    yield Figure("MiB of throughput history, which has room for its whole day", [history_mib], at_most=50)
