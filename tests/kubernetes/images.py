"""Builds both images with buildah, in a store of their own."""

import json
import os
from dataclasses import dataclass
from pathlib import Path

from common import DEPLOY, MUSTER, run


@dataclass(frozen=True)
class Image:
    root: Path
    entrypoint: list[str]
    command: list[str]
    env: dict[str, str]
    user: tuple[int, int]


def build(directory: Path) -> dict[str, Image]:
    """Returns the images by the tags that the charts and the Compose file expect."""
    storage = directory / "storage.conf"
    storage.write_text(f'[storage]\ndriver = "vfs"\ngraphroot = "{directory}/store"\nrunroot = "{directory}/run"\n')
    env = {"BUILDER": "buildah", "BUILDAH_ISOLATION": "chroot", "CONTAINERS_STORAGE_CONF": str(storage)}
    interop = Path(os.environ["INTEROP"])
    version = run(MUSTER, "--version").split()[1]
    recipes: list[tuple[str, str, list[str | Path]]] = [
        ("muster", f"muster:{version}", [MUSTER]),
        ("collector", "muster-collector:0.158.0", [interop / "opampsupervisor", interop / "otelcol-test"]),
    ]
    images = {}
    for recipe, tag, binaries in recipes:
        run(DEPLOY / "images/build", recipe, tag, *binaries, env=env)
        config = json.loads(run("buildah", "inspect", "--type=image", tag, env=env))["OCIv1"]["config"]
        container = run("buildah", "from", "--pull-never", tag, env=env).strip()
        root = Path(run("buildah", "mount", container, env=env).strip())
        uid, gid = map(int, config["User"].split(":"))
        assert uid != 0 and gid != 0, config
        variables = dict(variable.split("=", 1) for variable in config["Env"])
        images[tag] = Image(root, config["Entrypoint"], config["Cmd"], variables, (uid, gid))
    return images
