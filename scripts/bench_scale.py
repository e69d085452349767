"""The `polling`, `wave`, `scale-out` and `cluster-page` steps of scripts/bench. Every server requires tokens.

Environment, with defaults:
  BENCH_POLLING_AGENTS (1000000) poll for BENCH_POLLING_SECONDS (600).
  BENCH_WAVE_AGENTS (100000) are in one wave and take BENCH_WAVE_APPLY (5) seconds to apply a config.
  Both steps: BENCH_SCALE_INTERVAL (30) seconds between polls, BENCH_SCALE_RATE (1500) new agents a second,
  BENCH_SCALE_PROCESSES (2) with BENCH_SCALE_POOL (256) connections each, BENCH_SCALE_NODES (0: `muster serve`),
  and BENCH_REPORTS, a directory in which to keep the HTML reports.
  BENCH_SCALE_OUT_AGENTS (100000) change for BENCH_SCALE_OUT_SECONDS (30) on 3 nodes and on BENCH_SCALE_OUT_NODES (9).
  BENCH_PAGE_AGENTS (1000000) are listed on BENCH_PAGE_NODES (5), so that some partitions are read over gRPC.
  BENCH_SCALE_PARTITIONS (the server's default) applies to every cluster.
"""

import contextlib
import json
import math
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from bench_server import FIRST_PAGE_AIM_MS, cpu_seconds, first_page_ms

POLLING_AGENTS = int(os.environ.get("BENCH_POLLING_AGENTS", "1000000"))
POLLING_S = int(os.environ.get("BENCH_POLLING_SECONDS", "600"))
WAVE_AGENTS = int(os.environ.get("BENCH_WAVE_AGENTS", "100000"))
APPLY_S = int(os.environ.get("BENCH_WAVE_APPLY", "5"))
INTERVAL_S = int(os.environ.get("BENCH_SCALE_INTERVAL", "30"))
RATE = int(os.environ.get("BENCH_SCALE_RATE", "1500"))
PROCESSES = int(os.environ.get("BENCH_SCALE_PROCESSES", "2"))
POOL = int(os.environ.get("BENCH_SCALE_POOL", "256"))
NODES = int(os.environ.get("BENCH_SCALE_NODES", "0"))
PARTITIONS = os.environ.get("BENCH_SCALE_PARTITIONS")
SCALE_OUT_AGENTS = int(os.environ.get("BENCH_SCALE_OUT_AGENTS", "100000"))
SCALE_OUT_S = int(os.environ.get("BENCH_SCALE_OUT_SECONDS", "30"))
SCALE_OUT_NODES = int(os.environ.get("BENCH_SCALE_OUT_NODES", "9"))
PAGE_AGENTS = int(os.environ.get("BENCH_PAGE_AGENTS", "1000000"))
PAGE_NODES = int(os.environ.get("BENCH_PAGE_NODES", "5"))

WAVE_AIM_S = round((INTERVAL_S + APPLY_S) * 1.1, 1)
SCALE_OUT_AIM = 0.45
FAILED_CHECK = 3

# A first wave cannot be the whole role, so one more agent goes ahead as the canary.
MANIFESTS = """\
apiVersion: muster/v1
kind: Plan
metadata: {name: one-wave}
spec:
  waves: [{size: 1}, {size: 100%}]
---
apiVersion: muster/v1
kind: Family
metadata: {name: logs, owner: bench}
spec:
  precedence: 100
  roles:
    - name: agent
      selector: "role = agent"
      config: |
        receivers:
          otlp: {protocols: {grpc: {endpoint: "127.0.0.1:4317"}}}
        exporters:
          debug: {}
        service:
          pipelines:
            logs: {receivers: [otlp], exporters: [debug]}
"""


class Server(Protocol):
    url: str
    api_url: str
    process: subprocess.Popen[bytes]


class Bench(Protocol):
    work: Path
    muster: Path
    loadtest: Path
    commands: list[str]

    def serve(self, name: str, *options: str) -> AbstractContextManager[Server]: ...


@dataclass
class Target:
    """A running server or cluster."""

    bench: Bench
    data: Path
    opamp_url: str
    api_url: str
    metrics_urls: list[str]
    pids: dict[str, int]
    admin_token_file: Path

    def command(self, *words: object) -> list[str]:
        login = ("--server", self.api_url, "--token-file", self.admin_token_file)
        return [str(word) for word in (self.bench.muster, *login, *words)]

    def muster(self, *words: object) -> str:
        run = subprocess.run(self.command(*words), capture_output=True, text=True)
        if run.returncode:
            sys.exit(f"muster {shlex.join(map(str, words))} failed:\n{run.stderr}")
        return run.stdout

    def is_healthy(self) -> bool:
        return "is healthy" in subprocess.run(self.command("cluster", "status"), capture_output=True, text=True).stdout

    def loadtest(self, words: list[object], *local: object) -> subprocess.Popen[str]:
        """Starts muster-loadtest. `local` has the options that mean nothing outside this run."""
        shown = " ".join(["muster-loadtest", *map(str, words), "--server URL"])
        if shown not in self.bench.commands:
            self.bench.commands.append(shown)
        tokens = {
            "MUSTER_LOADTEST_TOKEN": self.muster("tokens", "create", f"bench-{time.time_ns()}").strip(),
            "MUSTER_LOADTEST_METRICS_TOKEN": self.admin_token_file.read_text().strip(),
        }
        command = [str(word) for word in (self.bench.loadtest, *words, "--server", self.opamp_url, *local)]
        return subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env={**os.environ, **tokens})


def wait_for(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + 300
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting for {what}")
        time.sleep(0.5)


def described(data: Path) -> dict[str, list[dict[str, Any]]]:
    return dict(json.loads((data / "cluster.json").read_text()))


@contextlib.contextmanager
def cluster(bench: Bench, name: str, nodes: int, interval: str) -> Iterator[Target]:
    """Nodes and one gateway, with replicas and leaders where `muster cluster apply` puts them."""
    data, log = bench.work / f"{name}-data", bench.work / f"{name}.log"
    command = [str(bench.muster), "local-cluster", f"--nodes={nodes}", "--gateways=1", f"--data-dir={data}"]
    command += ["--node-arg=--require-tokens", "--gateway-arg=--require-tokens"]
    command += [f"--node-arg=--agent-interval={interval}", *([f"--partitions={PARTITIONS}"] if PARTITIONS else [])]
    with log.open("w") as out:
        process = subprocess.Popen(command, stdout=out, stderr=out)

    def is_ready() -> bool:
        if process.poll() is not None:
            sys.exit(f"the cluster ended:\n{log.read_text()}")
        return (data / "cluster.json").exists() and any(data.glob("node-*/admin.token"))

    try:
        wait_for("the cluster", is_ready)
        members = described(data)
        gateway = members["gateways"][0]
        target = Target(
            bench,
            data,
            opamp_url=f"http://{gateway['opamp']}",
            api_url=f"http://{gateway['api']}",
            metrics_urls=[f"http://{node['addr']}" for node in members["nodes"]],
            pids={"gateway": gateway["pid"], **{f"node-{node['id']}": node["pid"] for node in members["nodes"]}},
            admin_token_file=max(data.glob("node-*/admin.token"), key=os.path.getmtime),
        )
        wait_for("a healthy cluster", target.is_healthy)
        target.muster("cluster", "apply", "--yes")
        wait_for("a balanced cluster", lambda: not json.loads(target.muster("cluster", "plan", "-o", "json"))["steps"])
        yield target
    finally:
        process.terminate()
        process.wait(60)
        shutil.rmtree(data, ignore_errors=True)


@contextlib.contextmanager
def server(bench: Bench, name: str) -> Iterator[Target]:
    if NODES:
        with cluster(bench, name, NODES, f"{INTERVAL_S}s") as target:
            yield target
        return
    data = bench.work / f"{name}-data"
    with bench.serve(name, "--require-tokens", "--agent-interval", f"{INTERVAL_S}s") as one:
        pids = {"server": one.process.pid}
        target = Target(bench, data, one.url, one.api_url, [one.api_url], pids, data / "admin.token")
        # The API opens after the port for agents.
        wait_for(
            "the API", lambda: not subprocess.run(target.command("tokens", "list"), capture_output=True).returncode
        )
        yield target
    shutil.rmtree(data, ignore_errors=True)


def scenario(target: Target, name: str, agents: int, seconds: int, *options: str) -> dict[str, Any]:
    """Runs a scenario, prints its verdict and returns its results."""
    # A whole number of intervals spreads the polls evenly.
    ramp_s = math.ceil(agents / RATE / INTERVAL_S) * INTERVAL_S
    words: list[object] = ["scenario", name, "--agents", agents, "--processes", PROCESSES, "--pool", POOL]
    words += [f"--interval={INTERVAL_S}s", f"--apply-timeout={APPLY_S}s", f"--ramp={ramp_s}s"]
    words += [f"--settle={2 * INTERVAL_S}s", f"--duration={seconds}s"]
    reports = Path(os.environ.get("BENCH_REPORTS", target.bench.work))
    reports.mkdir(parents=True, exist_ok=True)
    results = target.bench.work / f"{name}.json"
    process = target.loadtest(
        words,
        *options,
        *(f"--pid={label}={pid}" for label, pid in target.pids.items()),
        *(f"--metrics={url}" for url in target.metrics_urls),
        f"--json={results}",
        f"--html={reports / name}.html",
    )
    print(process.communicate()[0], flush=True)
    if process.returncode not in (0, FAILED_CHECK):
        sys.exit(f"the {name} scenario could not run")
    return dict(json.loads(results.read_text()))


def summary(results: dict[str, Any]) -> dict[str, Any]:
    verdict, plan = results["verdict"], results["plan"]
    checks = {check["name"]: check for check in verdict["checks"]}
    result = {
        "agents": plan["agents"],
        "nodes": NODES,
        "interval_s": INTERVAL_S,
        "per_second": round(verdict["check_ins_per_second"]),
        "latency_us": verdict["latency_us"],
        "errors": checks["errors"]["value"],
        "called_lost": checks["lost"]["value"],
        # A check that could not be measured is not met.
        "checks_not_met": sum(not check["passed"] for check in checks.values()),
    }
    for side, generator in (("server", False), ("generator", True)):
        cores, memory = 0.0, 0.0
        for source in results["sources"]:
            readings = [reading for reading in source["readings"] if reading["cpu_seconds"] is not None]
            measured = [reading for reading in readings if reading["at_ms"] >= plan["ramp_ms"] + plan["settle_ms"]]
            if source["generator"] == generator and len(measured) > 1:
                first, last = measured[0], measured[-1]
                cores += (last["cpu_seconds"] - first["cpu_seconds"]) * 1000 / (last["at_ms"] - first["at_ms"])
                memory += max(reading["resident_bytes"] for reading in readings)
        result[side] = {"cores": round(cores, 3), "mib": round(memory / 2**20)}
        print(f"  {side}: {cores:.2f} cores, {memory / 2**20:.0f} MiB")
    return result


def polling(bench: Bench) -> dict[str, Any]:
    print(f"\n{POLLING_AGENTS} agents poll every {INTERVAL_S} s over pooled connections for {POLLING_S} s", flush=True)
    with server(bench, "polling") as target:
        return {**summary(scenario(target, "steady", POLLING_AGENTS, POLLING_S)), "seconds": POLLING_S}


def wave(bench: Bench) -> dict[str, Any]:
    """Times the wave from its entry in the audit log to the server's acknowledgement of the last APPLIED."""
    print(f"\none wave of {WAVE_AGENTS} agents that poll every {INTERVAL_S} s and apply in {APPLY_S} s", flush=True)
    agents, manifests = WAVE_AGENTS + 1, bench.work / "wave.yaml"
    manifests.write_text(MANIFESTS)
    with server(bench, "wave") as target:
        target.muster("apply", "-f", manifests)
        start = target.command("rollout", "start", "logs", "--plan", "one-wave", "--yes", "--reach", agents)
        # Time for the preview, the canary and a wave that misses its aim by far.
        seconds = math.ceil(5 * WAVE_AIM_S) + 10
        results = scenario(target, "rollout", agents, seconds, f"--start-command={shlex.join(start)} >/dev/null")
        opened = json.loads(target.muster("audit", "list", "--action", "wave.open", "-o", "json"))["entries"]
    if len(opened) != 2:
        sys.exit(f"the rollout opened {len(opened)} waves instead of 2")
    plan, agents_saw = results["plan"], next(iter(results["regions"].values()))
    opened_ms = max(entry["at_ms"] for entry in opened) - plan["start_unix_ms"] - plan["ramp_ms"] - plan["settle_ms"]
    converged = sum(agents_saw["converged_ms"].values())
    # For a wave that did not converge, the time until the run ended is a lower bound.
    last_ms = results["verdict"]["convergence_ms"]["max"] if converged == agents else plan["duration_ms"]
    result = {**summary(results), "converged": converged, "seconds": round((last_ms - opened_ms) / 1000, 2)}
    print(f"  {converged} of {agents} converged, {result['seconds']} s after the wave opened; aim <= {WAVE_AIM_S}")
    return result


def data_bytes(target: Target, nodes: dict[str, int]) -> list[int]:
    """The size of each node's files after a restart, which replaces the write-ahead log with the data that it held."""
    for pid in nodes.values():
        os.kill(pid, signal.SIGTERM)
    old = set(nodes.values())
    wait_for("new nodes", lambda: old.isdisjoint(node["pid"] for node in described(target.data)["nodes"]))
    wait_for("a healthy cluster", target.is_healthy)
    sizes = subprocess.run(["du", "-sb", *nodes], cwd=target.data, stdout=subprocess.PIPE, text=True).stdout
    return [int(line.split()[0]) for line in sizes.splitlines()]


def changes(bench: Bench, count: int) -> dict[str, Any]:
    # These agents do not poll, and must not be marked lost during the measurement.
    with cluster(bench, f"scale-out-{count}", count, "1h") as target:
        nodes = {name: pid for name, pid in target.pids.items() if name != "gateway"}
        load = ["bench-change", "--agents", SCALE_OUT_AGENTS, "--connections", 512, f"--duration={SCALE_OUT_S}s"]
        process, readings = target.loadtest(load), []
        while process.poll() is None:
            time.sleep(0.1)
            readings.append((time.monotonic(), [cpu_seconds(pid) for pid in nodes.values()]))
        if process.returncode:
            sys.exit(f"bench-change failed on {count} nodes")
        outcome = json.loads(process.communicate()[0])
        sizes = data_bytes(target, nodes)
    # The agents register first; the changes take the last `seconds` of the process.
    ended, after = readings[-1]
    _, before = min(readings, key=lambda reading: abs(ended - outcome["seconds"] - reading[0]))
    cpu_us = [round((end - start) * 1e6 / outcome["checkins"], 1) for start, end in zip(before, after, strict=True)]
    print(f"  {count} nodes: {outcome['per_second']:.0f} changes/s, {outcome['non_200']} shed; busiest node ", end="")
    print(f"{max(cpu_us)} us CPU per change, {max(sizes) / 2**20:.1f} MiB", flush=True)
    return {
        "nodes": count,
        "changes": outcome["checkins"],
        "shed": outcome["non_200"],
        "cpu_us": cpu_us,
        "bytes": sizes,
    }


def scale_out(bench: Bench) -> dict[str, Any]:
    print(f"\nthe busiest of {SCALE_OUT_NODES} nodes against the busiest of 3, {SCALE_OUT_AGENTS} agents", flush=True)
    small, large = changes(bench, 3), changes(bench, SCALE_OUT_NODES)
    cpu, data = (round(max(large[key]) / max(small[key]), 3) for key in ("cpu_us", "bytes"))
    print(f"  CPU per change {cpu}x, data {data}x; aim <= {SCALE_OUT_AIM}")
    return {"agents": SCALE_OUT_AGENTS, "small": small, "large": large, "cpu_ratio": cpu, "data_ratio": data}


def resident_mib(pid: int) -> int:
    return int(re.findall(r"VmRSS:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) // 1024


def cluster_page(bench: Bench) -> dict[str, Any]:
    print(f"\nthe first page of {PAGE_AGENTS} agents on {PAGE_NODES} nodes, through a gateway", flush=True)
    with cluster(bench, "page", PAGE_NODES, "1h") as target:
        process = target.loadtest(["bench-register", "--agents", PAGE_AGENTS, "--connections", 1024, "--duration=30m"])
        output = process.communicate()[0]
        if process.returncode:
            sys.exit("bench-register failed")
        per_second = round(json.loads(output)["per_second"])
        cpu_us = {name: round(cpu_seconds(pid) * 1e6 / PAGE_AGENTS) for name, pid in target.pids.items()}
        # Compactions follow the registrations.
        time.sleep(15)
        page_ms = first_page_ms(target.api_url, target.admin_token_file, PAGE_AGENTS)
        mib = {name: resident_mib(pid) for name, pid in target.pids.items()}
    print(f"  {per_second} registrations/s; us CPU each: {cpu_us}\n  resident MiB: {mib}")
    return {"agents": PAGE_AGENTS, "per_second": per_second, "cpu_us": cpu_us, "mib": mib, "first_page_ms": page_ms}


STEPS = {"polling": polling, "wave": wave, "scale-out": scale_out, "cluster-page": cluster_page}

# As in `figures` of scripts/bench.
AIMS = [
    ("polling", "checks not met", ["checks_not_met"], 0, False),
    ("wave", "checks not met", ["checks_not_met"], 0, False),
    ("wave", "s until the last agent has converged", ["seconds"], WAVE_AIM_S, False),
    ("scale-out", "CPU per change of the busiest node", ["cpu_ratio"], SCALE_OUT_AIM, False),
    ("scale-out", "data of the busiest node", ["data_ratio"], SCALE_OUT_AIM, False),
    ("cluster-page", "ms p99 of the first page", ["first_page_ms", "p99"], FIRST_PAGE_AIM_MS, False),
]
