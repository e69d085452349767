"""Starts the servers that the steps measure: one process, a cluster, and the bare baseline."""

import contextlib
import functools
import http.client
import json
import os
import re
import secrets
import shutil
import ssl
import subprocess
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .programs import Programs, free_address, running, wait_for, wait_until_listening


@dataclass
class Listener:
    """Anything that agents can poll."""

    programs: Programs
    opamp_urls: list[str]
    # The server, or the `muster local-cluster` that restarts a cluster's processes.
    process: subprocess.Popen[bytes]

    @functools.cached_property
    def agent_token(self) -> str:
        return ""

    @property
    def ca(self) -> Path | None:
        return self.programs.tls[0] if self.opamp_urls[0].startswith("https:") else None


@dataclass
class OpampGo(Listener):
    log: Path

    def converged(self) -> int:
        return int(["0", *re.findall(r"applied (\d+)", self.log.read_text())][-1])


@dataclass(frozen=True)
class Edge:
    """A cluster's gateways. With TLS, its processes also use mutual TLS among themselves."""

    gateways: int = 1
    has_tls: bool = False
    options: tuple[str, ...] = ()


ONE_GATEWAY = Edge()


@dataclass
class Muster(Listener):
    binary: Path
    data: Path
    api_address: str
    admin_token_file: Path

    @functools.cached_property
    def agent_token(self) -> str:
        return self.cli("tokens", "create", f"bench-{time.time_ns()}").strip()

    def command(self, *words: object) -> list[str]:
        token = ["--token-file", self.admin_token_file] if self.admin_token_file.exists() else []
        server = [f"https://{self.api_address}", "--ca-file", self.ca] if self.ca else [f"http://{self.api_address}"]
        return [str(word) for word in (self.binary, "--server", *server, *token, *words)]

    def cli(self, *words: object) -> str:
        done = subprocess.run(self.command(*words), capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(f"muster {' '.join(map(str, words))} failed:\n{done.stderr}")
        return done.stdout

    def json(self, *words: object) -> Any:
        return json.loads(self.cli(*words, "-o", "json"))

    def apply(self, manifests: str) -> None:
        self.cli("apply", "-f", self.programs.write("manifests.yaml", manifests))

    def request(self, path: str, body: object = None, address: str | None = None) -> bytes:
        headers = {"Content-Type": "application/json"}
        if self.admin_token_file.exists():
            headers["Authorization"] = f"Bearer {self.admin_token_file.read_text().strip()}"
        connection = http.client.HTTPConnection(address or self.api_address, timeout=120)
        if self.ca:
            trusting = ssl.create_default_context(cafile=self.ca)
            connection = http.client.HTTPSConnection(address or self.api_address, timeout=120, context=trusting)
        with contextlib.closing(connection):
            if body is None:
                connection.request("GET", path, headers=headers)
            else:
                connection.request("POST", path, json.dumps(body), headers)
            response = connection.getresponse()
            content = response.read()
        if response.status != 200:
            raise ConnectionError(f"{path} returned {response.status}: {content[:500]!r}")
        return content

    def call(self, method: str, **fields: object) -> Any:
        return json.loads(self.request(f"/muster.v1.{method}", fields))

    def agents(self) -> int:
        return int(self.call("AgentService/ListAgents", pageSize=1).get("total", 0))

    def metric(self, series: str, address: str | None = None) -> float:
        """The sum of a metric's series, or one series if labels are given."""
        text = self.request("/metrics", address=address).decode()
        return sum(map(float, re.findall(rf"^{re.escape(series)}(?:{{.*}})? (\S+)$", text, re.MULTILINE)))


class Cluster(Muster):
    def members(self, kind: str) -> list[dict[str, Any]]:
        """The current `nodes` or `gateways`."""
        return list(json.loads((self.data / "cluster.json").read_text())[kind])

    def pids(self, *kinds: str) -> list[int]:
        return [member["pid"] for kind in kinds for member in self.members(kind)]

    def wait_until_healthy(self) -> None:
        status = self.command("cluster", "status")
        wait_for("a healthy cluster", lambda: b"is healthy" in subprocess.run(status, capture_output=True).stdout)

    def lag(self) -> int:
        groups = self.json("cluster", "status")["groups"]
        return max(int(replica["behind"]) for group in groups for replica in group["replicas"])

    def balance(self) -> None:
        self.wait_until_healthy()
        # A healthy replica can still be too far behind to become leader.
        wait_for("the replicas to catch up", lambda: self.lag() < 100)
        self.cli("cluster", "apply", "--yes")
        wait_for("a balanced cluster", lambda: not self.json("cluster", "plan")["steps"])

    def restart(self, pids: list[int], how: int) -> None:
        for pid in pids:
            os.kill(pid, how)
        wait_for("new processes", lambda: set(pids).isdisjoint(self.pids("nodes", "gateways")))
        self.wait_until_healthy()


@contextlib.contextmanager
def serve(
    programs: Programs,
    interval: str,
    data: Path | None = None,
    tokens: bool = True,
    *,
    more: Sequence[str] = (),
) -> Iterator[Muster]:
    """`muster serve`, once it is ready. The data directory is removed afterwards."""
    binary, data = programs.muster, data or programs.path("data")
    opamp, api = free_address(), free_address()
    command = [binary, "serve", f"--data-dir={data}", f"--opamp-listen={opamp}", f"--api-listen={api}"]
    command += [f"--agent-interval={interval}", *(["--require-tokens"] if tokens else []), *more]
    with running(command, programs.path("serve.log")) as process:
        server = Muster(programs, [f"http://{opamp}"], process, binary, data, api, data / "admin.token")
        wait_for("the server", lambda: is_alive(process) and server.request("/readyz"), every_s=0.05)
        yield server
    shutil.rmtree(data)


@contextlib.contextmanager
def cluster(
    programs: Programs, interval: str, *options: str, nodes: int = 3, edge: Edge = ONE_GATEWAY
) -> Iterator[Cluster]:
    """A cluster with tokens, and with replicas and leaders spread evenly. `options` go to each node."""
    data = programs.path("cluster")
    token_file = programs.write("admin.token", secrets.token_hex(32))
    options = ("--require-tokens", f"--admin-token-file={token_file}", f"--agent-interval={interval}", *options)
    command = [
        programs.muster,
        "local-cluster",
        f"--nodes={nodes}",
        f"--gateways={edge.gateways}",
        f"--data-dir={data}",
    ]
    command += [f"--node-arg={option}" for option in options]
    command += [f"--gateway-arg={option}" for option in ("--require-tokens", *edge.options)]
    if edge.has_tls:
        certificate, key = programs.tls
        command += ["--certificates", f"--gateway-arg=--tls-cert={certificate}", f"--gateway-arg=--tls-key={key}"]
    with running(command, programs.path("cluster.log")) as process:
        wait_for("the cluster", lambda: is_alive(process) and (data / "cluster.json").exists())
        edges = json.loads((data / "cluster.json").read_text())["gateways"]
        urls = [f"{'https' if edge.has_tls else 'http'}://{it['opamp']}" for it in edges]
        started = Cluster(programs, urls, process, programs.muster, data, edges[0]["api"], token_file)
        started.balance()
        yield started
    shutil.rmtree(data)


@contextlib.contextmanager
def bare(programs: Programs, *options: object, has_tls: bool = False) -> Iterator[Listener]:
    address = free_address()
    command = [programs.loadtest, "bare-server", "--listen", address, *options]
    command += [f"--tls-cert={programs.tls[0]}", f"--tls-key={programs.tls[1]}"] if has_tls else []
    with running(command, programs.path("bare.log")) as process:
        wait_until_listening(address)
        yield Listener(programs, [f"{'https' if has_tls else 'http'}://{address}"], process)


@contextlib.contextmanager
def opamp_go(programs: Programs, config: Path) -> Iterator[OpampGo | None]:
    """The minimal server with TLS and a token. It offers the files of `config`, a JSON object. None without Go."""
    if not (built := programs.go("opamp-go", ".")):
        yield None
        return
    address, log, token = free_address(), programs.path("opamp-go.log"), secrets.token_hex(32)
    options = ["-listen", address, "-config", config, "-cert", programs.tls[0], "-key", programs.tls[1]]
    with running([next(built.iterdir()), *options], log, {"OPAMP_TOKEN": token}) as process:
        wait_until_listening(address)
        server = OpampGo(programs, [f"https://{address}"], process, log)
        server.agent_token = token
        yield server


def is_alive(process: subprocess.Popen[bytes]) -> bool:
    if process.poll() is not None:
        raise SystemExit(f"a process ended with exit code {process.returncode}")
    return True
