"""What the steps of scripts/bench use of a server that requires tokens."""

import re
import subprocess
import sys
import urllib.request
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Protocol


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


def enrolment_token(bench: Bench, server: Server) -> str:
    admin = server.admin_token_file
    command = [str(bench.muster), "--server", server.api_url, "--token-file", str(admin), "tokens", "create", "bench"]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()
