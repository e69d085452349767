"""Durable changes in a cluster. Each is stored on a majority of its replicas before it is acknowledged."""

import contextlib
import re
import shutil
import signal
import time
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import load, readings, servers
from .figures import ROUNDS, Figure, ratios, scaled
from .programs import Programs, free_address, run, running, wait_for

AGENTS = scaled(10_000, least=200)
TURN_S = scaled(8, least=1)
ETCD_PUTS = scaled(40_000, least=1000)
# About the size of a simulated pod's record.
ETCD_VALUE_BYTES = 1800


@dataclass(frozen=True)
class Concurrency:
    name: str
    connections: int
    per_connection: int


SINGLE = Concurrency("single", scaled(512, least=8), 1)
BATCHED = Concurrency("batched", scaled(64, least=2), 64)


def changes(programs: Programs) -> Iterator[Figure]:
    """Changes on three nodes, against etcd with as many requests in flight"""
    etcd = programs.go("etcd", "go.etcd.io/etcd/server/v3", "go.etcd.io/etcd/v3/tools/benchmark")
    for concurrency in (SINGLE, BATCHED):
        ours, theirs = [], []
        for _ in range(ROUNDS):
            with servers.cluster(programs, "1h") as cluster:
                ours.append(change(cluster, concurrency))
            if etcd:
                theirs.append(etcd_puts(programs, etcd, concurrency))
        rates = [outcome["per_second"] for outcome in ours]
        yield Figure(f"{concurrency.name}, changes per second", rates)
        p99_ms = [outcome["p99_us"] / 1000 for outcome in ours]
        yield Figure(f"{concurrency.name}, p99 ms", p99_ms)
        yield Figure(f"{concurrency.name}, shed", [outcome["non_200"] for outcome in ours])
        if etcd:
            puts, put_p99_ms = zip(*theirs, strict=True)
            yield Figure(f"{concurrency.name}, etcd's puts per second", puts)
            yield Figure(f"{concurrency.name}, etcd's p99 ms", put_p99_ms)
            yield Figure(f"{concurrency.name}, against etcd", ratios(rates, puts))
            yield Figure(f"{concurrency.name}, p99 against etcd", ratios(p99_ms, put_p99_ms))


def change(cluster: servers.Cluster, concurrency: Concurrency) -> dict[str, Any]:
    """Registers new agents, which then report changes."""
    options = (f"--connections={concurrency.connections}", f"--under-way={concurrency.per_connection}")
    return load.bench(cluster, "bench-change", f"--agents={AGENTS}", f"--duration={TURN_S}s", *options)


def etcd_puts(programs: Programs, etcd: Path, concurrency: Concurrency) -> tuple[float, float]:
    """Puts per second and their p99 in ms, by etcd's own benchmark at the leader of three members."""
    data = programs.path("etcd")
    clients, peers = ([f"http://{free_address()}" for _ in range(3)] for _ in range(2))
    initial = ",".join(f"m{index}={peer}" for index, peer in enumerate(peers))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with contextlib.ExitStack() as stack:
        for index, (client, peer) in enumerate(zip(clients, peers, strict=True)):
            command = [etcd / "server", f"--name=m{index}", f"--data-dir={data}/m{index}", "--log-level=error"]
            command += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
            command += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            stack.enter_context(running([*command, f"--initial-cluster={initial}"], programs.path("etcd.log")))
        wait_for("etcd", lambda: all(opener.open(f"{client}/health", timeout=2).read() for client in clients))
        output = run(
            *(etcd / "benchmark", f"--endpoints={','.join(clients)}", "--target-leader"),
            f"--conns={min(concurrency.connections, 64)}",
            f"--clients={concurrency.connections * concurrency.per_connection}",
            *("put", "--sequential-keys", "--key-size=16", f"--key-space-size={ETCD_PUTS}"),
            *(f"--total={ETCD_PUTS}", f"--val-size={ETCD_VALUE_BYTES}"),
            quiet=True,
        )
    shutil.rmtree(data)
    if "Error distribution" in output:
        print(f"  etcd refused some puts: {output[output.index('Error distribution') :]}")
    rate, p99_s = (float(re.findall(it, output)[0]) for it in (r"Requests/sec:\s+([0-9.]+)", r"99% in ([0-9.]+) secs"))
    return rate, p99_s * 1000


@dataclass
class Busiest:
    """Each figure is that of the node where it is highest."""

    cpu_us_per_change: list[float]
    idle_cores: list[float]
    data_bytes: int


def scale_out(programs: Programs) -> Iterator[Figure]:
    """The busiest of nine nodes against the busiest of three"""
    three, nine = busiest(programs, 3), busiest(programs, 9)
    for nodes, it in ((3, three), (9, nine)):
        yield Figure(f"{nodes} nodes, µs of CPU per change", it.cpu_us_per_change)
        yield Figure(f"{nodes} nodes, idle, percent of a core", [100 * cores for cores in it.idle_cores])
    yield Figure("CPU per change, nine against three", ratios(nine.cpu_us_per_change, three.cpu_us_per_change), 0.4)
    yield Figure("idle CPU, nine against three", ratios(nine.idle_cores, three.idle_cores), at_most=1.2)
    yield Figure("data, nine against three", [nine.data_bytes / three.data_bytes], at_most=0.45)


def busiest(programs: Programs, nodes: int) -> Busiest:
    # The manual advises twice the expected nodes. A cluster that will grow to nine therefore starts with 18.
    with servers.cluster(programs, "1h", "--partitions=18", nodes=nodes) as cluster:
        probes = {str(pid): readings.cpu(pid) for pid in cluster.pids("nodes")}
        with readings.Recording(probes) as recording:
            outcomes = [change(cluster, SINGLE) for _ in range(ROUNDS)]
            # Compactions follow the changes.
            time.sleep(TURN_S)
            quiet_from = time.time()
            time.sleep(ROUNDS * TURN_S)
        # A restart replaces the write-ahead log with the data that it held.
        cluster.restart(cluster.pids("nodes"), signal.SIGTERM)
        sizes = run("du", "-sb", *cluster.data.glob("node-*/")).splitlines()

    def cpu_s(start: float, end: float) -> float:
        return max(recording.increase(name, start, end) for name in probes)

    starts = [quiet_from + turn * TURN_S for turn in range(ROUNDS)]
    return Busiest(
        [cpu_s(*load.window(outcome)) * 1e6 / outcome["checkins"] for outcome in outcomes],
        [cpu_s(start, start + TURN_S) / TURN_S for start in starts],
        max(int(line.split()[0]) for line in sizes),
    )
