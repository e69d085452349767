"""The script of `supervisor-config --for systemd`, on a node that runs systemd in place of a kubelet."""

from pathlib import Path

from common import run
from world import World


def test_the_systemd_script_keeps_the_service_as_it_was_or_restores_it(world: World) -> None:
    here, directory = Path(__file__).parent, world.directory / "systemd"
    directory.mkdir()
    print(run(here / "isolate", "node", directory, "unshare", "--net", here / "systemd-host", directory), end="")
