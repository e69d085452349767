"""What the counts of sensitive data cost the server."""

import time
from collections.abc import Iterator

from . import authoring, load, manifests, readings, servers
from .figures import ROUNDS, Figure, ratios, scaled
from .programs import Programs, wait_for


def overlay(sensitive: str) -> str:
    return f"{manifests.HEAD}kind: Overlay\nmetadata: {{name: pii}}\nspec: {{sensitive: {{{sensitive}}}}}\n"


def agents_with(server: servers.Muster, status: str) -> int:
    statuses = server.call("OverlayService/GetLeaks")["overlays"][0]["total"].get("statuses", [])
    return sum(int(it["agents"]) for it in statuses if it["status"] == f"LEAK_STATUS_{status}")


def ingest(programs: Programs, *options: str) -> tuple[float, float]:
    """The server's µs of CPU for each export, and its KiB of memory for each agent."""
    agents = scaled(100_000, least=100)
    fleet = (f"--agents={agents}", "--seed=1")
    with servers.serve(programs, "1h") as server:
        load.bench(server, "bench-idle", *fleet, "--duration=1s")
        before_kib = readings.settled_kib(server.process.pid)
        # An agent's counts have their full size after four exports.
        interval_s = scaled(20, least=1)
        timing = (f"--interval={interval_s}s", f"--duration={4 * interval_s}s", f"--cpu-of={server.process.pid}")
        outcome = load.bench(server, "bench-metrics", *fleet, *timing, "--plain", *options)
        if outcome["checkins"] < 3.9 * agents:
            print(f"  only {outcome['checkins'] / agents:.1f} exports for each agent, so memory is understated")
        return outcome["cpu_us_per_checkin"], (readings.settled_kib(server.process.pid) - before_kib) / agents


def counts(programs: Programs) -> Iterator[Figure]:
    """Own metrics of 100,000 collectors with the counts of a masking overlay, against those without"""
    (cpu_us, kib), (counted_cpu_us, counted_kib) = ingest(programs), ingest(programs, "--counts")
    yield Figure("µs of CPU per export, without counts", [cpu_us])
    yield Figure("KiB of memory per agent, without counts", [kib])
    yield Figure("CPU with counts", [counted_cpu_us / cpu_us], at_most=1.25)
    yield Figure("memory with counts", [counted_kib / kib], at_most=1.25)


def leaks(programs: Programs) -> Iterator[Figure]:
    """`muster leaks` on 100,000 agents, against a selector query"""

    def milliseconds(*words: str) -> float:
        began = time.monotonic()
        server.cli(*words)
        return (time.monotonic() - began) * 1000

    with servers.serve(programs, authoring.FLEET.interval) as server:
        # With a stable overlay, the family's first revision has it.
        server.apply(manifests.CANARY_FIRST + overlay("action: count, patterns: [email]"))
        server.cli("rollout", "start", "overlay/pii", "--plan=canary-first", "--yes", "--wait")
        with authoring.converged(server, manifests.family("all", manifests.SMALL_CONFIG), ["agent"]):
            wait_for("every agent's counts", lambda: agents_with(server, "CLEAN") >= authoring.FLEET.agents, every_s=5)
            selector = ("agents", "list", "-l", "role = agent", "--limit=50")
            whole, filtered, baseline = [], [], []
            # The pauses spread the rounds over several of the server's own scans, which unfiltered reads share.
            for _ in range(5 * ROUNDS):
                time.sleep(scaled(4, least=1))
                whole.append(milliseconds("leaks"))
                baseline.append(milliseconds(*selector))
                filtered.append(milliseconds("leaks", "--family=all"))
    yield Figure("`muster leaks`, ms", whole)
    yield Figure("against `muster agents list -l`", ratios(whole, baseline), at_most=2)
    yield Figure("`muster leaks --family`, which reads every agent, ms", filtered)
