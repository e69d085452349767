"""Each file of a release is what its name says, and works where the manual says that it does."""

import json
import os
import platform
import re
import subprocess
from pathlib import Path

import pytest
from conftest import run

ARCHITECTURES = [("amd64", "x86_64"), ("arm64", "aarch64")]
CHECKOUT = Path(__file__).parents[2]


def emulated(machine, program):
    return [program] if machine == platform.machine() else [f"qemu-{machine}", program]


def test_the_checksums_cover_every_file_and_can_be_signed(release, tmp_path):
    listed = re.findall(r"^(.*): OK$", run("sha256sum", "--check", "SHA256SUMS", cwd=release.directory), re.M)
    assert {*listed, "SHA256SUMS"} == {it.name for it in release.directory.iterdir()}

    key, signature, sums = tmp_path / "key", tmp_path / "signature", release.file("SHA256SUMS")
    run("openssl", "ecparam", "-name", "prime256v1", "-genkey", "-out", key)
    run("openssl", "dgst", "-sha256", "-sign", key, "-out", signature, sums)
    assert "Verified OK" in run("openssl", "dgst", "-sha256", "-prverify", key, "-signature", signature, sums)


@pytest.mark.parametrize(("arch", "machine"), ARCHITECTURES)
def test_the_static_programs_run(release, tmp_path, arch, machine):
    client = release.unpacked(f"muster-client-*-{machine}.tar.gz") / "muster"
    updater = release.unpacked(f"muster-updater-*-{machine}.tar.gz") / "muster-updater"
    collector = release.unpacked(f"otelcol-muster_*_linux_{arch}.tar.gz") / "otelcol-muster"
    for program in [client, updater, collector]:
        assert {"x86_64": "X86-64", "aarch64": "AArch64"}[machine] in run("readelf", "--file-header", program)
        assert "INTERP" not in run("readelf", "--program-headers", program)
        assert (program.parent / "THIRD_PARTY_NOTICES.txt").exists()

    config = tmp_path / "supervisor.yaml"
    options = ["--version=0.158", f"--executable={collector}", f"--storage={tmp_path}"]
    config.write_text(run(*emulated(machine, client), "supervisor-config", *options))
    run(*emulated(machine, updater), "--config", config, "--check")

    # The client runs each pattern's examples through the collector.
    wrapper = tmp_path / "otelcol"
    wrapper.write_text(f'#!/bin/sh\nexec {" ".join(map(str, emulated(machine, collector)))} "$@"\n')
    wrapper.chmod(0o755)
    shipped = release.server_prefix() / "share/doc/muster/deploy/overlays/personal-data.yaml"
    overlay = tmp_path / "overlay.yaml"
    overlay.write_text(shipped.read_text().replace("action: mask", "action: mask\n    native: ['*']"))
    assert "passed" in run(*emulated(machine, client), "test", "-f", overlay, "--otelcol", wrapper)


def test_the_server_runs_its_demo_on_the_oldest_glibc(release, tmp_path):
    [toolchain] = Path(os.environ["MUSTER_TOOLS"]).glob("gcc-*-glibc-2.28")
    [libraries] = toolchain.glob("*/sysroot/lib64")

    # A root with only that glibc, because the demo starts its own program again.
    run("cp", "-rL", libraries, tmp_path / "lib64")
    run("cp", "--remove-destination", toolchain / "lib/libgcc_s.so.1", tmp_path / "lib64")
    run("cp", release.server_prefix() / "bin/muster", tmp_path)
    mounts = " && ".join(f"mkdir {it} && mount --rbind /{it} {it}" for it in ["proc", "dev"])
    script = f"mkdir tmp && {mounts} && chroot . /lib64/libc.so.6 && TMPDIR=/tmp chroot . /muster demo --exit"

    assert "stable release version 2.28" in run("unshare", "--mount", "sh", "-c", script, cwd=tmp_path)


def test_a_program_that_needs_a_newer_glibc_is_refused(tmp_path):
    program = tmp_path / "server/program"
    program.parent.mkdir()
    run("cc", "-o", program, "-xc", "-", input="int main(void) { return 0; }")

    check = subprocess.run([CHECKOUT / "scripts/release/check-libraries", program], capture_output=True, text=True)

    assert check.returncode == 1
    assert "needs GLIBC 2.34, and may need 2.28" in check.stderr


def on_a_copy_of_this_machine(tmp_path, release, script):
    """Runs a script on an overlay of the root file system, with the release in /mnt."""
    prepare = f"""
        mount -t tmpfs tmpfs . && cd "$PWD" && mkdir changes work root
        mount -t overlay overlay -o lowerdir=/,upperdir=changes,workdir=work root
        mount --rbind /dev root/dev && mount --rbind /proc root/proc && mount --bind {release.directory} root/mnt
        mount -t tmpfs tmpfs root/run
        exec chroot root sh -ex
    """
    return run("unshare", "--mount", "sh", "-ec", prepare, cwd=tmp_path, input=script)


# Debian's rpm knows none of the installed packages, so it cannot check dependencies.
@pytest.mark.parametrize(
    ("install", "remove"),
    [
        ("dpkg --install /mnt/muster*_$(dpkg --print-architecture).deb", "dpkg --purge"),
        ("rpm --upgrade --replacepkgs --nodeps /mnt/muster*.$(uname -m).rpm", "rpm --erase"),
    ],
    ids=["deb", "rpm"],
)
def test_the_packages_install_and_keep_settings_and_data(release, tmp_path, install, remove):
    script = f"""
        {install}
        /usr/bin/muster --version && /usr/bin/muster-updater --version && getent passwd muster
        stat --format 'settings %a' /etc/default/muster
        test -f /usr/lib/systemd/system/muster.service
        echo '# edited' >>/etc/default/muster && mkdir -p /var/lib/muster
        {install}
        grep edited /etc/default/muster
        {remove} muster muster-updater
        test ! -e /usr/bin/muster && test ! -e /usr/bin/muster-updater && ls -d /var/lib/muster
    """
    printed = on_a_copy_of_this_machine(tmp_path, release, script)

    for line in [
        f"muster {release.version}",
        f"muster-updater {release.version}",
        "settings 640",
        "\n/var/lib/muster\n",
    ]:
        assert line in printed


def test_the_rpm_states_what_it_needs(release):
    requires = run("rpm", "--query", "--requires", "--package", release.file("muster-[0-9]*.rpm"))
    assert {"glibc >= 2.28", "shadow-utils"} <= set(requires.splitlines())


def image_root(archive, arch, directory):
    run("skopeo", "--override-arch", arch, "copy", f"oci-archive:{archive}", f"dir:{directory}")
    manifest = json.loads((directory / "manifest.json").read_text())

    def blob(entry):
        return directory / entry["digest"].removeprefix("sha256:")

    assert json.loads(blob(manifest["config"]).read_text())["architecture"] == arch
    (directory / "root").mkdir()
    for layer in manifest["layers"]:
        run("tar", "--extract", "--file", blob(layer), "--directory", directory / "root")
    assert (directory / "root/usr/share/doc/muster/THIRD_PARTY_NOTICES.txt").exists()

    public = "".join(it.read_text() for it in Path("/usr/share/ca-certificates/mozilla").iterdir())
    trusted = (directory / "root/etc/ssl/certs/ca-certificates.crt").read_text()
    assert set(trusted.splitlines()) == set(public.splitlines())
    return directory / "root"


@pytest.mark.parametrize(("arch", "machine"), ARCHITECTURES)
def test_the_collectors_image_has_the_programs_of_each_architecture(release, tmp_path, arch, machine):
    root = image_root(release.file("muster-collector-image-*.tar"), arch, tmp_path / "image")

    assert "otelcol-muster" in run(*emulated(machine, root / "usr/local/bin/otelcol"), "--version")
    run(*emulated(machine, root / "usr/local/bin/opampsupervisor"), "--help")
    run(*emulated(machine, root / "bin/chown"), "65532", tmp_path)
    assert tmp_path.stat().st_uid == 65532


def test_the_servers_image_runs(release, tmp_path):
    arch = {machine: arch for arch, machine in ARCHITECTURES}[platform.machine()]
    root = image_root(release.file("muster-image-*.tar"), arch, tmp_path / "image")

    assert f"muster {release.version}" in run("chroot", root, "/usr/local/bin/muster", "--version")
    assert "otelcol-muster" in run("chroot", root, "/usr/local/bin/otelcol", "--version")


@pytest.mark.parametrize(
    ("chart", "image", "values"),
    [
        ("muster", "muster", "server.otelcol=true"),
        (
            "muster-collectors",
            "muster-collector",
            "muster.endpoint=wss://muster.example/v1/opamp,muster.tokenSecret=t,clusterName=c,"
            "agent.persistence.enabled=true,gateway.persistence.enabled=true,cluster.persistence.enabled=true,"
            "gateway.networkPolicy.enabled=true",
        ),
    ],
)
def test_a_chart_names_the_image_in_its_archive(release, chart, image, values):
    index = json.loads(run("tar", "-xOf", release.file(f"{image}-image-*.tar"), "index.json"))
    name = index["manifests"][0]["annotations"]["org.opencontainers.image.ref.name"]

    rendered = run("helm", "template", release.file(f"{chart}-[0-9]*.tgz"), "--set", values)

    assert set(re.findall(r'image: "?([^"\s]+)', rendered)) == {name}


def test_the_helm_plugin_installs(release, tmp_path):
    env = {**os.environ, "HELM_DATA_HOME": str(tmp_path)}
    run("helm", "plugin", "install", release.unpacked("muster-helm-plugin-*.tar.gz") / "muster-helm-plugin", env=env)

    assert re.search(r"^muster\s.*postrenderer", run("helm", "plugin", "list", env=env), re.M)


def test_the_sbom_and_the_notices_name_what_is_linked(release):
    packages = {it["name"] for it in json.loads(release.file("*.spdx.json").read_text())["packages"]}
    notices = release.file("THIRD_PARTY_NOTICES.txt").read_text()

    for name in ["librocksdb-sys", "ring", "netrc-rs", "go.opentelemetry.io/collector/otelcol", "react"]:
        assert name in packages
        assert name in notices
    for library in ["rocksdb/LICENSE.Apache", "snappy/COPYING", "jemalloc/COPYING", "zstd/LICENSE", "musl as a whole"]:
        assert library in notices
    assert not {"proptest", "vitest"} & packages
