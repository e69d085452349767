"""Runs an image's processes in their own namespaces, on a bridge that only this test can reach."""

import contextlib
import http.client
import ipaddress
import itertools
import json
import os
import shlex
import shutil
import signal
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path

from common import run
from images import Image

BRIDGE = ipaddress.IPv4Address("10.42.0.1")
HOSTS_BYTES = 32768


@dataclass(frozen=True)
class Host:
    namespace: str
    ip: str


@dataclass(frozen=True)
class Mount:
    source: Path
    target: str
    read_only: bool = False


class Network:
    """The bridge, and one hosts file that stands in for DNS in the test and in every container."""

    def __init__(self, directory: Path) -> None:
        self.hosts = directory / "hosts"
        self._names: dict[str, list[str]] = {}
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()
        self.hosts.touch(0o644)
        self.publish("loopback", ["127.0.0.1 localhost"])
        run("mount", "--bind", self.hosts, "/etc/hosts")
        # `ip netns` keeps its names here.
        run("mount", "-t", "tmpfs", "none", "/run")
        run("ip", "-batch", "-", stdin=f"link set lo up\nlink add pods up type bridge\naddr add {BRIDGE}/16 dev pods\n")

    def add_host(self) -> Host:
        with self._lock:
            number = next(self._numbers)
            name, ip = f"pod{number}", str(BRIDGE + number)
            run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "up", "master", "pods", "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "-n", name, "-batch", "-", stdin=f"link set lo up\nlink set eth0 up\naddr add {ip}/16 dev eth0\n")
        return Host(name, ip)

    def publish(self, owner: str, lines: list[str]) -> None:
        with self._lock:
            if self._names.get(owner) == lines:
                return
            self._names[owner] = lines
            text = "\n".join(itertools.chain(*self._names.values()))
            # A bind-mounted file cannot be replaced, and truncating it would show readers an empty one.
            with self.hosts.open("r+b", buffering=0) as file:
                file.write(text.ljust(HOSTS_BYTES, "\n").encode())


class Container:
    """A process that runs as PID 1, without privileges, on the image's read-only root."""

    def __init__(
        self,
        network: Network,
        host: Host,
        image: Image,
        command: list[str],
        env: dict[str, str],
        mounts: list[Mount],
        user: tuple[int, int],
        log: Path,
    ) -> None:
        root = str(image.root)
        mounts = [*mounts, Mount(network.hosts, "/etc/hosts", read_only=True), Mount(Path("/dev"), "/dev")]
        steps = [["hostname", log.stem], ["mount", "--bind", "-o", "ro", root, root]]
        for mount in mounts:
            target = Path(root + mount.target)
            (target if mount.source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
            target.touch()
            steps.append(["mount", "--bind", "-o", "ro" if mount.read_only else "rw", str(mount.source), str(target)])
        (image.root / "proc").mkdir(exist_ok=True)
        steps.append(["mount", "-t", "proc", "proc", f"{root}/proc"])
        self._enter = [
            *("env", "-i", *(f"{name}={value}" for name, value in {**image.env, **env}.items())),
            *(str(shutil.which("unshare")), f"--root={root}", f"--setuid={user[0]}", f"--setgid={user[1]}"),
        ]
        steps.append(["exec", "setpriv", "--no-new-privs", *self._enter, *command])
        isolate = ["nsenter", f"--net=/run/netns/{host.namespace}", "unshare", "--mount", "--uts", "--pid", "--fork"]
        with log.open("ab") as output:
            self._process = subprocess.Popen(
                [*isolate, "sh", "-ec", "\n".join(map(shlex.join, steps))],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )

    def exit_code(self) -> int | None:
        return self._process.poll()

    def execute(self, *command: str) -> str:
        """Like `kubectl exec`."""
        return run("nsenter", f"--target={self._pids()[0]}", "--mount", "--net", "--pid", *self._enter, *command)

    def stop(self, grace: float) -> int:
        self._signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self._process.wait(grace)
        self._signal(signal.SIGKILL)
        return self._process.wait()

    def _pids(self) -> list[str]:
        return Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().split()

    def _signal(self, number: int) -> None:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for pid in self._pids():
                os.kill(int(pid), number)


def request(ip: str, port: int, path: str, body: object = None, timeout: float = 5) -> tuple[int, str]:
    """GET, or POST with a JSON body. Status 0 means no response."""
    with contextlib.closing(http.client.HTTPConnection(ip, port, timeout=timeout)) as connection:
        try:
            if body is None:
                connection.request("GET", path)
            else:
                connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)


def send_log(ip: str, text: str) -> None:
    record = {"resourceLogs": [{"scopeLogs": [{"logRecords": [{"body": {"stringValue": text}}]}]}]}
    status, body = request(ip, 4318, "/v1/logs", record)
    assert status == 200, body
