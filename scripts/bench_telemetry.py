"""The `telemetry` step of scripts/bench: what the collectors' own metrics cost a server that requires tokens."""

import os
import re
import subprocess
import sys
import time
import urllib.request
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Protocol

AGENTS = int(os.environ.get("BENCH_TELEMETRY_AGENTS", "100000"))
INTERVAL_S = int(os.environ.get("BENCH_TELEMETRY_INTERVAL", "60"))
# An agent's history is allocated in full with its first export, so two intervals show the steady state.
INTERVALS = 2
CORES_AIM = 0.25
MEMORY_AIM_KIB = 2.0


class Server(Protocol):
    api_url: str

    def settled_kib(self) -> int: ...


class Bench(Protocol):
    work: Path
    muster: Path

    def serve(self, name: str, *options: str) -> AbstractContextManager[Server]: ...

    def load(self, kind: str, server: Any, *options: object, token: str | None = None) -> dict[str, Any]: ...


def admin_token_file(bench: Bench) -> Path:
    return bench.work / "telemetry-data/admin.token"


def metric(bench: Bench, server: Server, series: str) -> int:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    headers = {"Authorization": f"Bearer {admin_token_file(bench).read_text().strip()}"}
    with opener.open(urllib.request.Request(f"{server.api_url}/metrics", headers=headers), timeout=10) as response:
        found = re.search(rf"^{re.escape(series)} (\d+)$", response.read().decode(), re.MULTILINE)
    return int(found[1]) if found else sys.exit(f"the server does not expose {series}")


def enrolment_token(bench: Bench, server: Server) -> str:
    admin = admin_token_file(bench)
    command = [str(bench.muster), "--server", server.api_url, "--token-file", str(admin), "tokens", "create", "bench"]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


def telemetry(bench: Bench) -> dict[str, float]:
    """Registers the agents, then has each export on a connection of its own. CPU is that of the whole server."""
    print(f"\n(n) own metrics of {AGENTS} agents every {INTERVAL_S} s, gzipped, with tokens, without TLS", flush=True)
    fleet = ("--agents", AGENTS, "--seed", 1)
    # These agents do not poll, and must not be marked lost while the exports are measured.
    with bench.serve("telemetry", "--require-tokens", "--agent-interval", "1h") as server:
        token = enrolment_token(bench, server)
        bench.load("bench-idle", server, *fleet, "--duration", "1s", token=token)
        before_kib = server.settled_kib()
        timing = ("--interval", f"{INTERVAL_S}s", "--duration", f"{INTERVALS * INTERVAL_S}s")
        outcome = bench.load("bench-metrics", server, *fleet, *timing, "--plain", token=token)
        time.sleep(1)
        recorded = metric(bench, server, 'muster_usage_samples_total{outcome="accepted"}')
        with_usage = metric(bench, server, "muster_usage_agents")
        after_kib = server.settled_kib()
    result = {
        "agents": AGENTS,
        "interval_s": INTERVAL_S,
        "per_second": round(outcome["per_second"]),
        "cpu_us": round(outcome["cpu_us_per_checkin"], 1),
        # Scaled to the full rate, so that a client that falls behind does not flatter the server.
        "cores": round(outcome["cpu_us_per_checkin"] * AGENTS / INTERVAL_S / 1e6, 3),
        "kib_per_agent": round((after_kib - before_kib) / AGENTS, 2),
        "p99_us": outcome["p99_us"],
        "not_200": outcome["non_200"],
        "not_recorded": outcome["checkins"] - recorded,
        "agents_without_usage": AGENTS - with_usage,
    }
    print(f"  {result['per_second']} exports/s, {result['cpu_us']} us CPU each: {result['cores']} cores, aim <= {CORES_AIM}")
    print(f"  resident: {before_kib / 1024:.0f} -> {after_kib / 1024:.0f} MiB, {result['kib_per_agent']} KiB each, "
          f"aim <= {MEMORY_AIM_KIB}")
    print(f"  p99 {result['p99_us'] / 1000:.1f} ms; {result['not_200']} responses other than 200, "
          f"{result['not_recorded']} exports not recorded, {result['agents_without_usage']} agents without usage")
    return result
