"""What rollouts cost the controller while they only wait."""

import time
from collections.abc import Iterator

from . import growth, load, manifests, servers
from .figures import Figure, never, scaled
from .programs import PREVIOUS_RELEASE, Programs, wait_for

FAMILIES = scaled(300, least=10)
PLAN = manifests.plan("soak", "1, soak: 1h")


def start_soaking(server: servers.Muster) -> None:
    server.apply(PLAN + "".join(growth.family(it, 1) for it in range(FAMILIES)))
    for number in range(FAMILIES):
        preview = server.call("FamilyService/Preview", family=f"team-{number}", plan="soak")
        server.call("RolloutService/StartRollout", preview=preview["id"])

    wait_for("the soaks", lambda: soaking_rollouts(server) == FAMILIES, every_s=5)
    # The gates judge a wave once its members have exported.
    time.sleep(2 * growth.EXPORT_S)


def soaking_rollouts(server: servers.Muster) -> int:
    listed = server.call("RolloutService/ListRollouts", openOnly=True, pageSize=FAMILIES).get("rollouts", [])
    return sum(
        it["rolloutState"] == "ROLLOUT_STATE_RUNNING" and int(it["total"].get("converged", 0)) == len(growth.ROLES)
        for it in listed
    )


def soaking(programs: Programs) -> Iterator[Figure]:
    """One server's CPU with a rollout soaking in each of 300 families, against none"""
    releases = (("this build", programs, 1.5), (PREVIOUS_RELEASE, programs.with_server_of(PREVIOUS_RELEASE), None))
    for name, release, target in releases:
        with growth.fleet(release, FAMILIES) as server:
            without = growth.idle(server)
            start_soaking(server)
            # In a real fleet, some pod has always arrived since a rollout began.
            with load.agents(server, "--roles=newcomer=1", "--seed=9"):
                cores = growth.idle(server)
            yield never(f"{name}: rollouts that stopped soaking", [FAMILIES - soaking_rollouts(server)])

        yield Figure(f"{name}: cores without rollouts", [without])
        yield Figure(f"{name}: cores with them", [cores])
        yield Figure(f"{name}: against without", [cores / without], at_most=target)
