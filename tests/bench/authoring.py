"""What overlays and variables add to a preview and a rollout."""

import contextlib
import time
from collections.abc import Callable, Iterator

from . import load, manifests, readings, servers
from .figures import ROUNDS, Figure, ratios, scaled
from .programs import Programs, wait_for

FLEET = load.Fleet(scaled(100_000, least=1000))
FAMILIES = scaled(200, least=20)
ROWS = scaled(1000, least=10)

REDACTION = "processors: {redaction/mask: {allow_all_keys: true}}"
OVERLAY = f"""{manifests.HEAD}kind: Overlay
metadata: {{name: mask}}
spec: {{config: "{REDACTION}", insert: [{{processor: redaction/mask}}]}}
"""
# An overlay's three stages of two waves are six waves in sequence. These end where those stages do.
SIX_WAVES = manifests.plan("six", "1", "0.5%", "0.6%", "10%", "10.2%", "100%")


def stabilise(server: servers.Muster, families: str, roles: list[str]) -> None:
    """A few agents make every family stable, so that a fleet can join without a first rollout."""

    def listed() -> list[dict[str, str]]:
        return list(server.json("families", "list")["families"])

    shares = f"--roles={','.join(f'{role}=1' for role in roles)}"
    timing = (f"--interval={FLEET.interval}", "--ramp=1s", "--apply-timeout=1s")
    with load.agents(server, shares, "--seed=2", "--transport=ws", *timing):
        wait_for("the first agents", lambda: server.agents() == len(roles))
        server.apply(manifests.CANARY_FIRST + families)
        names = [family["name"] for family in listed()]
        for name in names:
            server.cli("rollout", "start", name, "--plan=canary-first", "--yes", f"--reach={len(roles) // len(names)}")
        wait_for("stable families", lambda: all(int(family["stable"]) for family in listed()))


def converged_agents(server: servers.Muster) -> int:
    return sum(int(family["converged"]) for family in server.json("families", "list")["families"])


@contextlib.contextmanager
def converged(server: servers.Muster, families: str, roles: list[str]) -> Iterator[None]:
    """Applies the families, and runs the fleet with their configs. `roles` get equal shares of the agents."""
    stabilise(server, families, roles)
    with load.agents(server, f"--roles={','.join(f'{role}=1' for role in roles)}", *FLEET.options()):
        time.sleep(FLEET.ramp_s)
        wait_for("the fleet", lambda: converged_agents(server) >= FLEET.agents, every_s=2)
        yield


def team(number: int, selector: str, masked: bool = False) -> str:
    config = f"""\
receivers: {{otlp: {{protocols: {{grpc: {{endpoint: "127.0.0.1:{5000 + number}"}}}}}}}}
exporters: {{debug: {{}}}}
{REDACTION if masked else ""}
service:
  pipelines:
    logs: {{receivers: [otlp], processors: [{"redaction/mask" if masked else ""}], exporters: [debug]}}
"""
    return manifests.family(f"team-{number}", config, selector, precedence=number)


def overlay(programs: Programs) -> Iterator[Figure]:
    """An overlay for 200 families and 100,000 agents, against one family with as many waves in sequence"""
    teams = "".join(team(number, f"role = team-{number}") for number in range(FAMILIES))
    preview_s, many_s, many_cpu_s = roll_out(programs, teams, OVERLAY, "overlay/mask", "canary-first")
    _, one_s, one_cpu_s = roll_out(programs, team(0, "role"), SIX_WAVES + team(0, "role", masked=True), "team-0", "six")
    yield Figure("preview, seconds", [preview_s], at_most=5)
    yield Figure("overlay, seconds", [many_s])
    yield Figure("overlay, seconds of CPU", [many_cpu_s])
    yield Figure("one family, seconds", [one_s])
    yield Figure("one family, seconds of CPU", [one_cpu_s])
    yield Figure("duration against one family", [many_s / one_s], at_most=1.5)


def roll_out(programs: Programs, families: str, change: str, name: str, plan: str) -> tuple[float, float, float]:
    """Seconds for the preview and for the rollout, and the rollout's CPU seconds."""
    roles = [f"team-{number}" for number in range(FAMILIES)]
    with servers.serve(programs, FLEET.interval) as server, converged(server, families, roles):
        server.apply(change)
        cpu = readings.cpu(server.process.pid)
        began = time.monotonic()
        preview = server.json("preview", name, f"--plan={plan}")
        previewed, cpu_before = time.monotonic(), cpu()
        server.cli("rollout", "start", f"--preview={preview['id']}", "--wait", "--timeout=30m")
        return previewed - began, time.monotonic() - previewed, cpu() - cpu_before


def sites(endpoint: str, site: str, **settings: object) -> str:
    config = f"""\
receivers: {{otlp: {{protocols: {{grpc: {{endpoint: "127.0.0.1:4317"}}}}}}}}
processors:
  memory_limiter: {{check_interval: 1s, limit_mib: 400}}
  resource: {{attributes: [{{key: site, value: "{site}", action: upsert}}]}}
  batch: {{timeout: 5s}}
exporters: {{otlp: {{endpoint: "{endpoint}", retry_on_failure: {{max_elapsed_time: 10m}}}}}}
service:
  pipelines:
    logs: &all {{receivers: [otlp], processors: [memory_limiter, resource, batch], exporters: [otlp]}}
    metrics: *all
    traces: *all
"""
    return manifests.family("sites", config, "role", 1, **settings)


def without_rows(edition: int) -> str:
    return sites(f"e{edition}.example.com:4317", "all")


def with_rows(edition: int) -> str:
    rows = {f"site-{n}": {"endpoint": f"e{edition}.site-{n}.example.com:4317", "site": f"s{n}"} for n in range(ROWS)}
    return sites("${var:endpoint}", "${var:site}", variables={"by": "role", "values": rows})


def variables(programs: Programs) -> Iterator[Figure]:
    """The preview of a change to all of 1,000 rows for 100,000 agents, against the same change without variables"""
    rows, plain = previews_s(programs, with_rows), previews_s(programs, without_rows)
    yield Figure("with variables, seconds", rows)
    yield Figure("without variables, seconds", plain)
    yield Figure("against no variables", ratios(rows, plain), at_most=2)


def previews_s(programs: Programs, manifest: Callable[[int], str]) -> list[float]:
    """Each preview is of a new revision, so that it includes rendering the rows."""
    times, roles = [], [f"site-{n}" for n in range(ROWS)]
    with servers.serve(programs, FLEET.interval) as server, converged(server, manifest(0), roles):
        for edition in range(1, ROUNDS + 1):
            server.apply(manifest(edition))
            began = time.monotonic()
            changed = int(server.json("preview", "sites")["changed"])
            times.append(time.monotonic() - began)
            if changed < FLEET.agents:
                raise SystemExit(f"the preview changes only {changed} of {FLEET.agents} agents")
    return times
