"""Builds the images, starts the cluster and runs one suite of tests side by side. scripts/kubernetes starts this."""

import os
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import control_plane
import images
import network
import nodes
import test_adoption
import test_bridge
import test_collectors
import test_compose
import test_connect
import test_defaults
import test_images
import test_keys
import test_muster
import test_rendering
import test_routes
import test_state
import test_systemd
import test_tenants
import test_verdict
from pods import Pods
from world import World

TESTS_AT_ONCE = 2 * (os.cpu_count() or 1)
SUITES = {
    "charts": (
        test_adoption,
        test_collectors,
        test_muster,
        test_bridge,
        test_routes,
        test_systemd,
        test_compose,
        test_images,
        test_rendering,
    ),
    "outages": (test_state, test_connect),
    "defaults": (test_defaults, test_verdict, test_keys, test_tenants),
}
# The exit code if the suite has no test of the given names.
NO_MATCH = 3


def passes(test: Callable[[World], None], world: World) -> bool:
    started = time.monotonic()
    try:
        test(world)
    except Exception:
        print(f"FAILED {test.__name__} after {time.monotonic() - started:.0f} s\n{traceback.format_exc()}")
        return False
    print(f"ok {test.__name__} in {time.monotonic() - started:.0f} s")
    return True


def abort(failure: threading.ExceptHookArgs) -> None:
    """Without the watch of pods, every test would only time out."""
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def start() -> World:
    threading.excepthook = abort
    os.umask(0o022)
    directory = Path.home()
    network.start(directory)
    with ThreadPoolExecutor() as pool:
        building = pool.submit(images.build, directory)
        control_plane.start(directory)
        nodes.start(directory, building.result())
    return World(directory, Pods())


def main(arguments: list[str]) -> int:
    if arguments[:1] == ["--run"]:
        start()
        return subprocess.call(arguments[1:])
    tests = [
        test
        for module in SUITES[os.environ["SUITE"]]
        for name, test in vars(module).items()
        if name.startswith("test_") and any(part in name for part in arguments or [""])
    ]
    if not tests:
        return NO_MATCH
    world = start()
    with ThreadPoolExecutor(TESTS_AT_ONCE) as pool:
        return 0 if all(list(pool.map(lambda test: passes(test, world), tests))) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
