"""Runs muster-loadtest against a server."""

import contextlib
import json
import math
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .figures import scaled
from .programs import running
from .servers import Listener

FAILED_CHECK = 3


@dataclass(frozen=True)
class Fleet:
    """Simulated Supervisors that poll over shared connections."""

    agents: int
    interval_s: int = scaled(30, least=3)
    apply_s: int = scaled(5, least=1)
    # With few connections, the load generator's own queue would limit a wave.
    connections: int = 4096
    pods: str = "varied"
    # At twice this rate, a server on two cores sheds some, and those agents wait for up to a minute.
    registrations_per_s: int = 1700

    @property
    def interval(self) -> str:
        return f"{self.interval_s}s"

    @property
    def ramp_s(self) -> int:
        """A whole number of intervals, which spreads the polls evenly."""
        return math.ceil(self.agents / self.registrations_per_s / self.interval_s) * self.interval_s

    def options(self) -> list[str]:
        timing = [f"--interval={self.interval}", f"--apply-timeout={self.apply_s}s", f"--ramp={self.ramp_s}s"]
        return [f"--agents={self.agents}", f"--pool={self.connections}", f"--pods={self.pods}", *timing]


def bench(server: Listener, kind: str, *options: object, idle: bool = False) -> dict[str, Any]:
    """The outcome of a `bench-*` command.

    With `idle`, the command gets only the CPU time that no other process wants.
    """
    policy = ["chrt", "--idle", "0"] if idle else []
    command = [*policy, server.programs.loadtest, kind, f"--server={server.opamp_urls[0]}", *options]
    env = {**os.environ, **token_variable(server.agent_token)}
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, env=env)
    if done.returncode:
        raise SystemExit(f"muster-loadtest {kind} failed:\n{done.stderr}")
    return dict(json.loads(done.stdout))


def window(outcome: dict[str, Any]) -> tuple[float, float]:
    """The start and end of a `bench-*` command's measurement, in Unix time."""
    start = outcome["start_unix_ms"] / 1000
    return start, start + outcome["seconds"]


@contextlib.contextmanager
def agents(server: Listener, *options: object) -> Iterator[subprocess.Popen[bytes]]:
    """Agents that run until the end of the block."""
    command = [server.programs.loadtest, "run", f"--server={server.opamp_urls[0]}", "--duration=1h", *options]
    command += [f"--ca={server.ca}"] if server.ca else []
    with running(command, server.programs.path("agents.log"), token_variable(server.agent_token)) as process:
        yield process


@dataclass
class Scenario:
    """A running `muster-loadtest scenario`."""

    process: subprocess.Popen[bytes]
    file: Path
    # The end of the warm-up, in Unix time.
    measures_from: float

    def wait_for_warm_up(self) -> None:
        time.sleep(max(0, self.measures_from - time.time()))

    def results(self) -> dict[str, Any]:
        """Waits for the end. The checks are also under `checks`, by name."""
        if self.process.wait() not in (0, FAILED_CHECK):
            raise SystemExit("the scenario could not run")
        results = json.loads(self.file.read_text())
        return {**results, "checks": {check["name"]: check["value"] for check in results["verdict"]["checks"]}}

    def interrupt(self) -> dict[str, Any]:
        # Events are counted at the end of each one-second step.
        time.sleep(2)
        self.process.send_signal(signal.SIGINT)
        return self.results()

    def steps(self, results: dict[str, Any], start: float, end: float) -> list[dict[str, Any]]:
        """The steps that ended in an interval of Unix time."""
        origin = results["plan"]["start_unix_ms"] / 1000
        steps = (step for region in results["regions"].values() for step in region["steps"])
        return [step for step in steps if start < origin + step["end_ms"] / 1000 <= end]


@contextlib.contextmanager
def scenario(server: Listener, name: str, fleet: Fleet, seconds: int, *options: object) -> Iterator[Scenario]:
    """All of the server's gateways form the region `all`."""
    programs, settle_s, start = server.programs, scaled(10, least=3), math.ceil(time.time()) + 1
    file = programs.path(f"{name}.json")
    command = [programs.loadtest, "scenario", name, *fleet.options(), *options, f"--json={file}"]
    command += [f"--region=all={url}" for url in server.opamp_urls]
    command += [f"--settle={settle_s}s", f"--duration={seconds}s"]
    command += [f"--start-at={time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(start))}"]
    with running(command, programs.path(f"{name}.log"), token_variable(server.agent_token)) as process:
        yield Scenario(process, file, start + fleet.ramp_s + settle_s)


def token_variable(token: str) -> dict[str, str]:
    return {"MUSTER_LOADTEST_TOKEN": token} if token else {}
