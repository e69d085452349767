"""What the shipped overlay costs with many families, and after a year of revisions."""

import contextlib
import json
import secrets
import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from . import evidence, load, manifests, readings, servers
from .figures import ROUNDS, Figure, never, ratios, scaled
from .programs import Programs, run, wait_for

MANY, SOME, FEW = scaled(1000, least=30), scaled(100, least=10), 10
ROLES = ("agent", "cluster", "gateway")
# Gates wait for own metrics. A short interval would make exports the main cost of the larger fleet.
EXPORT_S = 20
INTERVAL = "30s"
PLAN = manifests.plan("all", "1")
REVISIONS = 52


@dataclass
class Cost:
    seconds: float = 0
    # Without what the server would have used in that time anyway.
    cpu_s: float = 0


def family(number: int, edition: int, headers: str = "") -> str:
    """Each role has a processor of its own, so no two generated files are equal."""

    def role(name: str) -> dict[str, str]:
        pipeline = f"{{receivers: [otlp], processors: [memory_limiter, resource/{name}-{number}], exporters: [otlp]}}"
        config = f"""\
# edition {edition}
receivers: {{otlp: {{protocols: {{grpc: {{endpoint: "${{env:MY_POD_IP}}:4317"}}}}}}}}
processors:
  memory_limiter: {{check_interval: 1s, limit_mib: {400 + edition}}}
  resource/{name}-{number}: {{attributes: [{{key: team, value: team-{number}, action: upsert}}]}}
exporters: {{otlp: {{endpoint: "team-{number}.example.com:4317"{headers}}}}}
service: {{pipelines: {{logs: {pipeline}, metrics: {pipeline}, traces: {pipeline}}}}}
"""
        return {"name": name, "selector": f"role = {name}-{number}", "config": config}

    spec = {"precedence": number, "telemetry": {"interval": f"{EXPORT_S}s"}, "roles": [role(it) for it in ROLES]}
    return f"{manifests.HEAD}kind: Family\nmetadata: {{name: team-{number}}}\nspec: {json.dumps(spec)}\n"


def roll_out_families(server: servers.Muster, count: int) -> None:
    for number in range(count):
        preview = server.call("FamilyService/Preview", family=f"team-{number}", plan="all")
        server.call("RolloutService/StartRollout", preview=preview["id"])
    wait_until_ended(server)


def wait_until_ended(server: servers.Muster, every_s: float = 2) -> None:
    def is_ended() -> bool:
        listed = server.call("RolloutService/ListRollouts", openOnly=True, pageSize=1).get("rollouts", [])
        if any(it["rolloutState"] in ("ROLLOUT_STATE_HALTED", "ROLLOUT_STATE_PAUSED") for it in listed):
            raise SystemExit(server.cli("rollout", "list"))
        return not listed

    wait_for("the rollouts", is_ended, every_s, within_s=1800)


def roll_out_overlay(server: servers.Muster, manifest: str, every_s: float = 5) -> None:
    server.apply(manifest)
    roll_out(server, manifests.STOCK_NAME, every_s)


def roll_out(server: servers.Muster, name: str, every_s: float) -> None:
    preview = server.json("preview", name, "--plan=all")
    server.cli("rollout", "start", f"--preview={preview['id']}")
    wait_until_ended(server, every_s)


def set_secret(server: servers.Muster) -> None:
    server.call("SecretService/SetSecret", name="vendor", value=secrets.token_hex(), hosts=["*.example.com"])


@contextlib.contextmanager
def fleet(programs: Programs, families: int, has_secret: bool = False) -> Iterator[servers.Muster]:
    """Stable families, with one agent for each role."""
    roles = ",".join(f"{role}-{number}=1" for number in range(families) for role in ROLES)
    options = ("--transport=ws", f"--interval={INTERVAL}", f"--ramp={1 + families // 200}s", "--apply-timeout=1s")
    with servers.serve(programs, INTERVAL) as server, load.agents(server, f"--roles={roles}", *options):
        wait_for("the agents", lambda: server.agents() == families * len(ROLES))
        headers = ', headers: {x-key: "${secret:vendor}"}' if has_secret else ""
        if has_secret:
            set_secret(server)
        for first in range(0, families, 300):
            server.apply(PLAN + "".join(family(it, 0, headers) for it in range(first, min(first + 300, families))))
        roll_out_families(server, families)
        yield server


@contextlib.contextmanager
def measured(server: servers.Muster, idle_cores: float = 0) -> Iterator[Cost]:
    cost, cpu = Cost(), readings.cpu(server.process.pid)
    began, before = time.monotonic(), cpu()
    yield cost
    cost.seconds = time.monotonic() - began
    cost.cpu_s = cpu() - before - idle_cores * cost.seconds


def idle(server: servers.Muster) -> float:
    return readings.cores([server.process.pid], EXPORT_S)[0]


def family_change(programs: Programs) -> Iterator[Figure]:
    """The CPU of a family's apply, preview and rollout, with the shipped overlay against without"""

    def change(server: servers.Muster, edition: int) -> dict[str, float]:
        cores = idle(server)
        with measured(server, cores) as apply:
            for number in range(FEW):
                server.apply(family(number, edition))
        with measured(server, cores) as preview:
            shown = [server.call("FamilyService/Preview", family=f"team-{it}", plan="all") for it in range(FEW)]
        with measured(server, cores) as rollout:
            for it in shown:
                server.call("RolloutService/StartRollout", preview=it["id"])
            wait_until_ended(server)
        steps = {"apply": apply.cpu_s, "preview": preview.cpu_s, "rollout": rollout.cpu_s}
        return {name: 1000 * cpu_s / FEW for name, cpu_s in {**steps, "all three": sum(steps.values())}.items()}

    with fleet(programs, FEW) as plain, fleet(programs, FEW) as masked:
        roll_out_overlay(masked, manifests.STOCK_OVERLAY)
        rounds = [(change(masked, edition), change(plain, edition)) for edition in range(1, ROUNDS + 1)]
    for step in rounds[0][0]:
        ours, baseline = ([it[side][step] for it in rounds] for side in (0, 1))
        yield Figure(f"{step}, ms with the overlay", ours)
        yield Figure(f"{step}, against none", ratios(ours, baseline), at_most=1.5)


def add_exceptions(server: servers.Muster) -> list[Cost]:
    until, cores, costs = time.strftime("%Y-%m-%d", time.gmtime(time.time() + 7 * 86400)), idle(server), []
    for count in range(1, ROUNDS + 1):
        exceptions = [{"family": f"team-{it}", "reason": "migration", "until": until} for it in range(count)]
        with measured(server, cores) as cost:
            roll_out_overlay(server, f"{manifests.STOCK_OVERLAY}  exceptions: {json.dumps(exceptions)}\n", every_s=1)
        costs.append(cost)
    return costs


def growth(programs: Programs) -> Iterator[Figure]:
    """1,000 families of three roles: the overlay's rollout, an exception, a large apply, and 52 revisions of each"""
    with fleet(programs, FEW) as server:
        roll_out_overlay(server, manifests.STOCK_OVERLAY)
        few = add_exceptions(server)
    with fleet(programs, SOME) as server, measured(server, idle(server)) as some:
        roll_out_overlay(server, manifests.STOCK_OVERLAY)
    with fleet(programs, MANY) as server:
        with measured(server, idle(server)) as many:
            roll_out_overlay(server, manifests.STOCK_OVERLAY)
        yield Figure("overlay, seconds", [many.seconds])
        yield Figure("overlay, ms of CPU for each family", [1000 * many.cpu_s / MANY])
        yield Figure(f"that against {SOME} families", [many.cpu_s / MANY / (some.cpu_s / SOME)], at_most=1.25)
        yield never("families missing from the verified certificate", [MANY - certified(server)])
        young = evidence.restored(server)
        costs = add_exceptions(server)
        for unit, name in (("cpu_s", "seconds of CPU"), ("seconds", "seconds")):
            ours, baseline = ([getattr(it, unit) for it in side] for side in (costs, few))
            yield Figure(f"exception, {name}", ours)
            yield Figure(f"that against {FEW} families", ratios(ours, baseline), at_most=3)
        with measured(server) as apply:
            server.apply("".join(family(it, 1) for it in range(MANY * 3 // 10)))
        yield Figure(f"one apply of {MANY * 3 // 10} families, seconds", [apply.seconds])
    yield from aged(programs, young)


def rotation(programs: Programs) -> Iterator[Figure]:
    """Replacing a key in 1,000 families of three roles, against masking them"""
    with fleet(programs, MANY, has_secret=True) as server:
        with measured(server) as rotated:
            set_secret(server)
            roll_out(server, "secret/vendor", every_s=1)
        yield never("agents without the new key", [server.json("secrets", "get", "vendor")["behind_total"]])
        with measured(server) as masked:
            roll_out_overlay(server, manifests.STOCK_OVERLAY, every_s=1)

    for unit, name in (("seconds", "seconds"), ("cpu_s", "seconds of CPU")):
        yield Figure(f"rotation, {name}", [getattr(rotated, unit)])
        yield Figure("that against masking", [getattr(rotated, unit) / getattr(masked, unit)], at_most=1)


def certified(server: servers.Muster) -> int:
    """The CLI verifies a certificate before it prints it."""
    statement = server.json("rollout", "certificate", manifests.STOCK_NAME)["statement"]
    return sum(it["status"] == "updated" and not it["exceptions"] for it in statement["overlay"]["families"])


def aged(programs: Programs, young: Path) -> Iterator[Figure]:
    generated = Path(shutil.copytree(young, programs.path("data")))
    run(programs.fleet, "revisions", REVISIONS - 1, generated)
    # Both sides are restored backups, so that neither has a log to replay.
    with servers.serve(programs, INTERVAL, data=generated, tokens=False) as server:
        old = evidence.restored(server)
    yield Figure(f"after {REVISIONS} revisions, MiB of disk", [evidence.mib(old)])
    rounds = [(start(programs, old), start(programs, young)) for _ in range(ROUNDS)]
    for at, name in enumerate(("seconds to start and list the families", "MiB of memory")):
        ours, baseline = ([it[side][at] for it in rounds] for side in (0, 1))
        yield Figure(f"after {REVISIONS} revisions, {name}", ours)
        yield Figure("that against the first with the overlay", ratios(ours, baseline), at_most=1.25)


def start(programs: Programs, data: Path) -> tuple[float, float]:
    copy, began = Path(shutil.copytree(data, programs.path("data"))), time.monotonic()
    with servers.serve(programs, INTERVAL, data=copy, tokens=False) as server:
        server.cli("families", "list")
        return time.monotonic() - began, readings.settled_kib(server.process.pid) / 1024
