"""The console over a large fleet. console/bench drives the browser."""

import json
from collections.abc import Iterator

from . import load, manifests, servers
from .figures import ROUNDS, Figure, p99, scaled
from .programs import ROOT, Programs, run, wait_for

FLEET = load.Fleet(scaled(100_000, least=500), apply_s=1, connections=256)
# These match no family, so that the family facet narrows the list.
GATEWAYS = FLEET.agents // 50
SCRIPT = "agents: [{role: gateway, every: 10, does: [{unhealthy_after: {after: 1s}}]}]"
HELD = manifests.plan("held", "1, gate: {checks: [converged, {person: operator}]}", "100%")


def console(programs: Programs) -> Iterator[Figure]:
    """The catalog of 100,000 agents in Chromium, and check-ins beside twenty open consoles"""
    run("npm", "ci", "--no-audit", "--no-fund", "--prefer-offline", cwd=ROOT / "console")
    members = FLEET.agents - GATEWAYS
    options = (f"--roles=agent={members},gateway={GATEWAYS}", f"--script={programs.write('script.yaml', SCRIPT)}")
    with (
        servers.serve(programs, FLEET.interval, tokens=False) as server,
        load.scenario(server, "steady", FLEET, 550 - FLEET.ramp_s, *options) as scenario,
    ):
        wait_for("the fleet", lambda: server.agents() == FLEET.agents, every_s=2)
        start = ("rollout", "start", "logs", "--yes", f"--reach={members}")
        server.apply(manifests.CANARY_FIRST + HELD + manifests.family("logs", manifests.SMALL_CONFIG))
        server.cli(*start, "--plan=canary-first", "--wait")
        server.apply(manifests.family("logs", manifests.large_config()))
        rollout = server.json(*start, "--plan=held")["id"]
        browser = ("npm", "run", "--silent", "bench", "--", f"http://{server.api_address}", "logs", rollout, ROUNDS)
        seen = json.loads(run(*browser, cwd=ROOT / "console"))
        results = scenario.interrupt()

    def p99s_ms(consoles: bool) -> list[float]:
        turns = (turn for turn in seen["turns"] if turn["consoles"] == consoles)
        steps = (scenario.steps(results, turn["startMs"] / 1000 + 1, turn["endMs"] / 1000) for turn in turns)
        return [p99(step["latency_us"] for step in turn) / 1000 for turn in steps]

    yield Figure("catalog usable, ms", [times["usable"] for times in seen["catalog"]], at_most=1000)
    for name in ("text", "selector", "facet"):
        yield Figure(f"filter by {name}, ms", [times[name] for times in seen["catalog"]], at_most=300)
    without, beside = p99s_ms(False), p99s_ms(True)
    yield Figure("check-in p99 without consoles, ms", without)
    increase = [100 * (b / a - 1) for a, b in zip(without, beside, strict=True)]
    yield Figure("check-in p99 with consoles, percent more", increase, at_most=20)
