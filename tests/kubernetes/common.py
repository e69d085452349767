"""Commands, waiting and paths."""

import os
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
Json = dict[str, Any]

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
MUSTER = os.environ["MUSTER_BIN"]


def attempt(
    *command: str | Path, stdin: str = "", env: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command, input=stdin, env={**os.environ, **(env or {})}, capture_output=True, text=True, timeout=400
    )


def run(*command: str | Path, stdin: str = "", env: Mapping[str, str] | None = None) -> str:
    """Returns the output of a command that must succeed."""
    result = attempt(*command, stdin=stdin, env=env)
    assert result.returncode == 0, f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}"
    return result.stdout


def assert_refused(result: subprocess.CompletedProcess[str], reason: str) -> None:
    assert result.returncode != 0 and reason in result.stderr, f"expected `{reason}` from {result}"


def eventually(what: str, observe: Callable[[], T | None], seconds: float = 90) -> T:
    """Returns the first true value of `observe`."""
    deadline = time.monotonic() + seconds
    while not (found := observe()):
        assert time.monotonic() < deadline, f"waited {seconds} s for {what}"
        time.sleep(0.5)
    return found
