"""What the steps of scripts/bench use of a server that requires tokens."""

import http.client
import json
import math
import os
import re
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Protocol

FIRST_PAGE_AIM_MS = 100
FIRST_PAGE_CALLS = 200


class Server(Protocol):
    api_url: str
    admin_token_file: Path
    process: subprocess.Popen[bytes]

    def settled_kib(self) -> int: ...


class Bench(Protocol):
    muster: Path

    def serve(self, name: str, *options: str) -> AbstractContextManager[Server]: ...

    def load(self, kind: str, server: Any, *options: object, token: str | None = None) -> dict[str, Any]: ...


def metric(server: Server, series: str) -> int:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    headers = {"Authorization": f"Bearer {server.admin_token_file.read_text().strip()}"}
    with opener.open(urllib.request.Request(f"{server.api_url}/metrics", headers=headers), timeout=10) as response:
        found = re.search(rf"^{re.escape(series)} (\d+)$", response.read().decode(), re.MULTILINE)
    return int(found[1]) if found else sys.exit(f"the server does not expose {series}")


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def first_page_ms(api_url: str, token_file: Path, agents: int) -> dict[str, float]:
    """The latency of `ListAgents` without arguments, as JSON over HTTP. The first call is reported on its own."""
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(api_url).netloc, timeout=120)
    headers = {"Authorization": f"Bearer {token_file.read_text().strip()}", "Content-Type": "application/json"}
    times = []
    for _ in range(FIRST_PAGE_CALLS + 1):
        began = time.perf_counter()
        connection.request("POST", "/muster.v1.AgentService/ListAgents", "{}", headers)
        body = connection.getresponse().read()
        times.append((time.perf_counter() - began) * 1000)
        if int(json.loads(body).get("total", 0)) != agents:
            sys.exit(f"the first page does not count {agents} agents: {body[-500:]!r}")
    connection.close()
    first, later = times[0], sorted(times[1:])
    p50, p99 = (later[math.ceil(len(later) * share) - 1] for share in (0.5, 0.99))
    print(f"  first page: p50 {p50:.0f} ms, p99 {p99:.0f} ms, aim <= {FIRST_PAGE_AIM_MS}; first call {first:.0f} ms")
    return {"first": round(first, 1), "p50": round(p50, 1), "p99": round(p99, 1)}


def wait_until_ready(server: Server) -> None:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        try:
            with opener.open(f"{server.api_url}/readyz", timeout=10):
                return
        except urllib.error.URLError:
            time.sleep(0.05)
    sys.exit("the server is not ready after 120 s")


def enrolment_token(bench: Bench, server: Server) -> str:
    # The API opens after the port for agents.
    wait_until_ready(server)
    admin = server.admin_token_file
    command = [str(bench.muster), "--server", server.api_url, "--token-file", str(admin), "tokens", "create", "bench"]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()
