"""Builds the programs under test and runs processes."""

import contextlib
import copy
import functools
import itertools
import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROFILE = os.environ.get("MUSTER_BENCH_PROFILE", "release")
PACKAGES = ["-p", "muster", "-p", "muster-loadtest"]
STOP_S = 120
OVERLAY_FILE = "deploy/overlays/personal-data.yaml"
PREVIOUS_RELEASE = "fe1f2a65"
# The export interval in the shipped overlays and imports.
SHIPPED_EXPORT_S = 10


def run(*command: object, cwd: Path = ROOT, env: Mapping[str, str] = {}, quiet: bool = False) -> str:
    """Returns the command's output. With `quiet`, its messages are shown only if it fails."""
    words = [str(word) for word in command]
    messages = subprocess.PIPE if quiet else None
    done = subprocess.run(words, cwd=cwd, env={**os.environ, **env}, stdout=subprocess.PIPE, stderr=messages, text=True)
    if done.returncode:
        raise SystemExit(f"{shlex.join(words)} failed with exit code {done.returncode}\n{done.stderr or ''}")
    return done.stdout


@contextlib.contextmanager
def running(command: Sequence[object], log: Path, env: Mapping[str, str] = {}) -> Iterator[subprocess.Popen[bytes]]:
    """A process that is interrupted at the end of the block. If the block fails, the end of its log is printed."""
    with log.open("w") as output:
        process = subprocess.Popen(list(map(str, command)), stdout=output, stderr=output, env={**os.environ, **env})
    try:
        yield process
    except (Exception, SystemExit):
        print(f"--- {log.name}\n{log.read_text()[-2000:]}")
        raise
    finally:
        process.send_signal(signal.SIGINT)
        try:
            process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def wait_for(what: str, holds: Callable[[], object], every_s: float = 0.5, within_s: float = 600) -> None:
    """A connection error counts as "not yet"."""
    deadline = time.monotonic() + within_s
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if holds():
                return
        time.sleep(every_s)
    raise SystemExit(f"timed out waiting for {what}")


def free_address() -> str:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{listener.getsockname()[1]}"


def is_listening(address: str) -> bool:
    """For `wait_for`, which takes a refused connection for "not yet"."""
    with socket.create_connection(("127.0.0.1", int(address.rpartition(":")[2]))):
        return True


def wait_until_listening(address: str) -> None:
    wait_for(f"a listener on {address}", lambda: is_listening(address), every_s=0.05, within_s=60)


class Programs:
    """Each program is built when it is first needed, and copied to `work` so that another build cannot replace it."""

    def __init__(self, work: Path) -> None:
        self.work = work
        if muster := os.environ.get("MUSTER_BIN"):
            built = {"muster": Path(muster), "muster-loadtest": Path(muster).with_name("muster-loadtest")}
        else:
            built = cargo("build", *PACKAGES)
        self.muster, self.loadtest = (Path(shutil.copy2(built[name], work)) for name in ("muster", "muster-loadtest"))
        self._names = itertools.count(1)
        # As this release ships it.
        self.overlay = (ROOT / OVERLAY_FILE).read_text()

    def with_server_of(self, commit: str) -> "Programs":
        """The same programs, but with an older commit's server in the same profile."""
        older = copy.copy(self)
        older.muster = Path(run(ROOT / "scripts/older", commit, PROFILE).strip())
        older.overlay = run("git", "show", f"{commit}:{OVERLAY_FILE}")
        return older

    def of(self, commit: str) -> "Programs":
        """An older commit's server and load generator."""
        older = self.with_server_of(commit)
        older.loadtest = older.muster.with_name("muster-loadtest")
        return older

    def path(self, name: str) -> Path:
        """A path in `work` that has not been used yet."""
        return self.work / f"{next(self._names)}-{name}"

    def write(self, name: str, text: str) -> Path:
        path = self.path(name)
        path.write_text(text)
        return path

    @functools.cached_property
    def interop(self) -> Path:
        """The directory with the pinned Supervisor and collector."""
        return Path(os.environ.get("MUSTER_INTEROP_DIR") or run(ROOT / "tests/interop/build").splitlines()[-1])

    @functools.cached_property
    def updater(self) -> Path:
        if muster := os.environ.get("MUSTER_BIN"):
            return Path(muster).with_name("muster-updater")
        return Path(shutil.copy2(cargo("build", *PACKAGES, "-p", "muster-updater")["muster-updater"], self.work))

    @functools.cached_property
    def fleet(self) -> Path:
        """crates/api/benches/fleet, which calls a node without a network."""
        if (muster := os.environ.get("MUSTER_BIN")) and (beside := Path(muster).with_name("fleet")).exists():
            return beside
        built = cargo("bench", "--no-run", "-p", "api", "--features", "api/jemalloc", *PACKAGES, "--bench", "fleet")
        return Path(shutil.copy2(built["fleet"], self.work))

    @functools.cached_property
    def tls(self) -> tuple[Path, Path]:
        """A self-signed certificate for the loopback address, and its key."""
        certificate, key = self.path("tls.pem"), self.path("tls.key")
        kind = ("-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=bench")
        extensions = ("-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE")
        run("openssl", "req", *kind, *extensions, "-out", certificate, "-keyout", key, quiet=True)
        return certificate, key

    def go(self, module: str, *packages: str) -> Path | None:
        """Builds a module of tests/ into a directory. None without Go."""
        if not shutil.which("go"):
            print(f"SKIPPED: the comparison with {module}, because Go is not installed")
            return None
        directory = self.path(module)
        env = {"CGO_ENABLED": "0", "GOWORK": "off", "GOFLAGS": "-buildvcs=false"}
        run("go", "build", "-o", f"{directory}/", *packages, cwd=ROOT / "tests" / module, env=env)
        return directory


def cargo(*words: str) -> dict[str, Path]:
    output = run(ROOT / "scripts/cargo", *words, "--profile", PROFILE, "--message-format", "json-render-diagnostics")
    messages = map(json.loads, output.splitlines())
    return {it["target"]["name"]: Path(it["executable"]) for it in messages if it.get("executable")}
