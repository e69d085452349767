"""The files of a release, copied out of the checkout. scripts/test-dist runs these tests in namespaces of their own."""

import os
import subprocess
import tarfile
from pathlib import Path

import pytest


class Release:
    def __init__(self, directory, scratch):
        self.directory = directory
        self.scratch = scratch
        self.version = self.file("muster-*.spdx.json").name.removeprefix("muster-").removesuffix(".spdx.json")

    def file(self, pattern):
        [path] = self.directory.glob(pattern)
        return path

    def unpacked(self, pattern):
        archive = self.file(pattern)
        target = self.scratch / archive.name
        if not target.exists():
            with tarfile.open(archive) as files:
                files.extractall(target, filter="tar")
        return target

    def server_prefix(self):
        [prefix] = self.unpacked("muster-[0-9]*-linux-*.tar.gz").iterdir()
        return prefix


@pytest.fixture(scope="session")
def release(tmp_path_factory):
    return Release(Path(os.environ["MUSTER_DIST"]), tmp_path_factory.mktemp("unpacked"))


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, **options)
    assert done.returncode == 0, f"{command}\n{done.stdout}\n{done.stderr}"
    return done.stdout
