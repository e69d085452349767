"""Builds the images, starts the control plane and runs the tests side by side. scripts/kubernetes starts this."""

import os
import shutil
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import images
import test_bridge
import test_collectors
import test_compose
import test_images
import test_muster
import test_rendering
from containers import Network
from control_plane import Api
from kubelet import Kubelet
from world import World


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
    """Without its kubelet, every test would only time out."""
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main(filters: list[str]) -> int:
    tests = [
        test
        for module in (test_collectors, test_muster, test_bridge, test_compose, test_images, test_rendering)
        for name, test in vars(module).items()
        if name.startswith("test_") and any(part in name for part in filters or [""])
    ]
    assert tests, f"no test matches {filters}"
    threading.excepthook = abort
    os.umask(0o022)
    directory = Path(tempfile.mkdtemp(prefix="muster-kubernetes-"))
    print(f"Logs are in {directory}, which is kept after a failure")
    os.environ["HOME"] = str(directory)
    with ThreadPoolExecutor(len(tests) + 1) as pool:
        network = Network(directory)
        building = pool.submit(images.build, directory)
        api = Api(directory)
        built = building.result()
        world = World(directory, built, network, Kubelet(api, network, built, directory))
        if not all(list(pool.map(lambda test: passes(test, world), tests))):
            return 1
    # The kubelet still runs, and fails once its files are gone.
    threading.excepthook = lambda _: None
    shutil.rmtree(directory, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
