"""Stable families and converged fleets, from which other steps start."""

import contextlib
import time
from collections.abc import Iterator

from . import load, manifests, servers
from .figures import scaled
from .programs import wait_for

FLEET = load.Fleet(scaled(100_000, least=1000))

REDACTION = "processors: {redaction/mask: {allow_all_keys: true}}"
OVERLAY = f"""{manifests.HEAD}kind: Overlay
metadata: {{name: mask}}
spec: {{config: "{REDACTION}", insert: [{{processor: redaction/mask}}]}}
"""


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
