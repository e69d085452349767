"""What deploy/images/build puts in an image."""

import os

from common import DEPLOY, run
from world import World


def test_an_image_gets_the_libraries_that_an_older_glibc_resolves_names_with(world: World) -> None:
    """Stand-ins for ldd and the builder give it a RHEL 8 host, and list the image's files."""
    host = world.directory / "older-glibc"
    host.mkdir()
    libraries = ["libc.so.6", "libnss_files.so.2", "libnss_dns.so.2", "libresolv.so.2"]
    scripts = {"ldd": f"echo 'libc.so.6 => {host}/libc.so.6 (0x1)'", "builder": 'cd "$6/root" && find .', "program": ""}
    for name, script in {**dict.fromkeys(libraries, ""), **scripts}.items():
        (host / name).write_text(f"#!/bin/sh\n{script}\n")
        (host / name).chmod(0o755)
    env = {"PATH": f"{host}:{os.environ['PATH']}", "BUILDER": str(host / "builder")}
    files = run(DEPLOY / "images/build", "collector", "tag", host / "program", host / "program", env=env).split()
    assert {f".{host}/{library}" for library in libraries} <= set(files), files
