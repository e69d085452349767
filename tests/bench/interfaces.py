"""The time of commands, RPCs and console pages, on a small fleet and on a large one."""

import contextlib
import json
import re
import shlex
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from . import authoring, growth, load, manifests, servers
from .figures import ROUNDS, Figure, scaled
from .programs import ROOT, Programs, run, wait_for

# Families of three roles, and the agents of each role.
SMALL, LARGE = (3, 2), (scaled(500, least=6), 10)
CALLS = Path(__file__).with_name("interfaces.txt")
SOAK = manifests.plan("soak", "1, soak: 1h", "100%")
# These commands report a verdict in their exit code.
VERDICTS = ("status", "compliance", "leaks", "coverage", "diff")


def interfaces(programs: Programs) -> Iterator[Figure]:
    """Milliseconds for commands, RPCs and console pages, with 18 agents and with 15,000 in 500 families"""
    small, large = (measure(programs, *size) for size in (SMALL, LARGE))
    for name in sorted(large, key=lambda it: -statistics.median(large[it])):
        yield Figure(f"{name}, large", large[name])
        yield Figure(f"{name}, small", small[name])


def measure(programs: Programs, families: int, per_role: int) -> dict[str, list[float]]:
    with company(programs, families, per_role) as server:
        return time_all(server)


@contextlib.contextmanager
def company(programs: Programs, families: int, per_role: int) -> Iterator[servers.Muster]:
    """Masked families with a secret, of which a tenth have an open rollout."""
    roles = ",".join(f"{role}-{number}={per_role - 1}" for number in range(families) for role in growth.ROLES)
    agents = families * len(growth.ROLES) * per_role
    options = ("--pool=1024", "--pods=varied", "--seed=4711", f"--interval={growth.INTERVAL}", "--apply-timeout=1s")

    with growth.fleet(programs, families, has_secret=True) as server:
        growth.roll_out_overlay(server, manifests.STOCK_OVERLAY, every_s=1)
        with load.agents(server, f"--roles={roles}", f"--ramp={1 + agents // 300}s", *options):
            wait_for("the fleet", lambda: authoring.converged_agents(server) >= agents, every_s=5)

            soaking = range(2, 3 + families // 10)
            server.apply(SOAK + "".join(growth.family(it, 1) for it in soaking))
            for number in soaking:
                server.cli("rollout", "start", f"team-{number}", "--plan=soak", "--yes")
            time.sleep(2 * growth.EXPORT_S)
            yield server


def time_all(server: servers.Muster) -> dict[str, list[float]]:
    names = {
        "AGENT": server.call("AgentService/ListAgents", family="team-0", pageSize=1)["agents"][0]["uid"],
        "SOAKING": server.call("RolloutService/ListRollouts", family="team-2", openOnly=True)["rollouts"][0]["id"],
        "MASKING": server.call("RolloutService/ListRollouts", family=manifests.STOCK_NAME)["rollouts"][0]["id"],
        "OVERLAY": str(server.programs.write("overlay.yaml", manifests.STOCK_OVERLAY.replace("card, ", ""))),
        "WORK": str(server.programs.path("work")),
        "NOW": str(time.time_ns() // 10**6),
    }

    times: dict[str, list[float]] = {}
    lines = [it for it in CALLS.read_text().splitlines() if it and not it.startswith("#")]
    for number in range(ROUNDS):
        names |= {"EDIT": str(server.programs.write("edit.yaml", growth.family(1, 2 + number))), "ROUND": str(number)}
        for line in lines:
            if not line.startswith("/"):
                times.setdefault(line, []).append(timed_ms(action(server, filled(line, names))))

    pages = {filled(it, names): it for it in lines if it.startswith("/")}
    return times | {f"page {pages[path]}": it for path, it in time_pages(server, list(pages)).items()}


def filled(line: str, names: dict[str, str]) -> str:
    return re.sub(r"\$([A-Z]+)", lambda found: names[found[1]], line)


def timed_ms(act: Callable[[], object]) -> float:
    began = time.monotonic()
    act()
    return 1000 * (time.monotonic() - began)


def action(server: servers.Muster, line: str) -> Callable[[], object]:
    program, _, rest = line.partition(" ")
    if program != "muster":
        return lambda: server.call(program, **json.loads(rest or "{}"))

    words = shlex.split(rest)
    if words[0] in VERDICTS:
        return lambda: subprocess.run(server.command(*words), capture_output=True)
    return lambda: server.cli(*words)


def time_pages(server: servers.Muster, paths: list[str]) -> dict[str, list[float]]:
    results = server.programs.path("pages.json")
    env = {
        "TIMING_ORIGIN": f"http://{server.api_address}",
        "TIMING_TOKEN_FILE": str(server.admin_token_file),
        "TIMING_PATHS": json.dumps(paths * ROUNDS),
        "TIMING_RESULTS": str(results),
    }
    run(ROOT / "scripts/console", "timing", env=env, quiet=True)
    return dict(json.loads(results.read_text()))
