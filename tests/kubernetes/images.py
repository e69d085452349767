"""Builds the images with buildah, in a store of their own, and writes them as archives for the nodes."""

import os
import shutil
from pathlib import Path

from common import DEPLOY, MUSTER, run

# The tag of the images that have otelcol-muster.
COMPLETE = "0.164.0"


def build(directory: Path) -> Path:
    """Returns the directory of the archives. Their tags are those that the charts and the Compose file expect."""
    storage, archives = directory / "storage.conf", directory / "images"
    archives.mkdir()
    storage.write_text(f'[storage]\ndriver = "vfs"\ngraphroot = "{directory}/store"\nrunroot = "{directory}/run"\n')
    env = {"BUILDER": "buildah", "BUILDAH_ISOLATION": "chroot", "CONTAINERS_STORAGE_CONF": str(storage)}

    def save(image: str, tag: str) -> None:
        run("buildah", "push", f"localhost/{image}", f"docker-archive:{archives / image}.tar:{tag}", env=env)

    supervisor = Path(os.environ["INTEROP"], "opampsupervisor")
    collector = Path(os.environ["OTELCOL"])
    version = run(MUSTER, "--version").split()[1]
    run(DEPLOY / "images/build", "muster", "localhost/muster", MUSTER, collector, env=env)
    save("muster", f"muster:{version}")
    run(DEPLOY / "images/build", "collector", "localhost/collector", supervisor, collector, env=env)
    save("collector", "muster-collector:0.158.0")

    # These have the Kubernetes components and the native engine.
    newest, complete = Path(os.environ["NEWEST_SUPERVISOR"]), Path(os.environ["MUSTER_COLLECTOR"])
    run(DEPLOY / "images/build", "collector", "localhost/complete", newest, complete, env=env)
    save("complete", f"muster-collector:{COMPLETE}")

    # All but the first stand in for upstream's images, whose paths and users they have.
    busybox = Path(str(shutil.which("busybox")))
    tools = {"/bin/cp": busybox, "/bin/chown": busybox}
    for tag, files, entrypoint in [
        ("localhost/pause:1", {"/bin/sleep": busybox, "/bin/sh": busybox}, '["/bin/sleep", "86400"]'),
        (f"otel/opentelemetry-collector-contrib:{COMPLETE}", {"/otelcol-contrib": complete}, '["/otelcol-contrib"]'),
        (
            f"otel/opentelemetry-collector-opampsupervisor:{COMPLETE}",
            {"/usr/local/bin/opampsupervisor": newest, **tools},
            '["opampsupervisor"]',
        ),
        ("otel/opentelemetry-collector-contrib:0.158.0", {"/otelcol-contrib": collector}, '["/otelcol-contrib"]'),
        (
            "otel/opentelemetry-collector-k8s:0.158.0",
            {"/otelcol-k8s": supervisor.with_name("otelcol-slim")},
            '["/otelcol-k8s"]',
        ),
        (
            "otel/opentelemetry-collector-opampsupervisor:0.158.0",
            {"/usr/local/bin/opampsupervisor": supervisor, **tools},
            '["opampsupervisor"]',
        ),
    ]:
        container = run("buildah", "from", "scratch", env=env).strip()
        for path, source in files.items():
            run("buildah", "copy", "--chmod=755", container, source, path, env=env)
        run("buildah", "config", "--user=10001:10001", f"--entrypoint={entrypoint}", container, env=env)
        name = tag.rsplit("/")[-1].replace(":", "-")
        run("buildah", "commit", container, f"localhost/{name}", env=env)
        save(name, tag)
    shutil.rmtree(directory / "store")
    return archives
