"""The recommended setup: three nodes, two gateways, TLS, tokens, a connection for each agent and the overlay."""

import contextlib
import dataclasses
import json
import resource
import signal
import statistics
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from . import authoring, load, manifests, readings, servers
from .figures import Figure, never, scaled
from .programs import Programs, wait_for

# The opamp-go server holds all connections in one process.
AGENTS = scaled(min(100_000, resource.getrlimit(resource.RLIMIT_NOFILE)[1] * 9 // 10), least=60)
INTERVAL = authoring.FLEET.interval
EXPORT_S = 2 * authoring.FLEET.interval_s
JOINS_PER_S = 150
# How long jemalloc takes to return unused pages.
SETTLE_S = 12
WSS, HTTPS, SHARED = ("--transport=ws",), ("--transport=http",), ("--transport=http", "--pool=1024")


@dataclass
class Usage:
    """Of a group of processes."""

    mib: float
    kib_per_further_agent: float
    cores: float


def family(config: str, export_s: int = EXPORT_S) -> str:
    return manifests.family("all", config, telemetry={"interval": f"{export_s}s"})


def three_signals(seed: int = 0) -> str:
    return (
        manifests.large_config(seed) + "    metrics: {receivers: [otlp], processors: [batch], exporters: [otlphttp]}\n"
    )


@contextlib.contextmanager
def masked(programs: Programs, edge: servers.Edge, export_s: int = EXPORT_S) -> Iterator[servers.Cluster]:
    with servers.cluster(programs, INTERVAL, edge=edge) as cluster:
        cluster.apply(manifests.slow_overlay(programs.overlay))
        cluster.cli("rollout", "start", manifests.STOCK_NAME, "--yes", "--wait")
        authoring.stabilise(cluster, family(three_signals(), export_s), ["agent"])
        yield cluster


@contextlib.contextmanager
def joining(server: servers.Listener, agents: int, per_s: int, *options: str) -> Iterator[int]:
    """Yields the load generator's process ID."""
    ramp_s = 1 + agents // per_s
    timing = (f"--interval={INTERVAL}", f"--ramp={ramp_s}s", "--apply-timeout=1s")
    others = (f"--server={url}" for url in server.opamp_urls[1:])
    with load.agents(server, *others, f"--roles=agent={agents}", "--pods=varied", *timing, *options) as process:
        time.sleep(ramp_s)
        yield process.pid
        # A clean shutdown of thousands of agents takes minutes.
        process.kill()


@dataclass
class Run:
    """A third of the agents fills the caches. The memory for each further agent is that of the rest."""

    agents: int = AGENTS
    joins_per_s: int = JOINS_PER_S
    options: tuple[str, ...] = WSS
    steady_s: int = EXPORT_S

    def measure(self, server: servers.Listener, pids: list[int], converged: Callable[[], int]) -> list[Usage]:
        first = self.agents // 3
        with joining(server, first, self.joins_per_s, "--seed=3", *self.options):
            wait_for("the first agents", lambda: converged() >= first, every_s=2)
            time.sleep(SETTLE_S)
            warm = [readings.resident_kib(pid) for pid in pids]
            with joining(server, self.agents - first, self.joins_per_s, "--seed=4", *self.options):
                wait_for("all agents", lambda: converged() >= self.agents, every_s=2)
                time.sleep(SETTLE_S)
                cores = readings.cores(pids, self.steady_s)
                full = [readings.resident_kib(pid) for pid in pids]
        all_three = zip(full, warm, cores, strict=True)
        return [Usage(kib / 1024, (kib - start) / (self.agents - first), used) for kib, start, used in all_three]

    def of_cluster(self, cluster: servers.Cluster) -> tuple[Usage, Usage]:
        """All gateways together, and the average node."""
        gateways, pids = len(cluster.pids("gateways")), cluster.pids("gateways", "nodes")
        rows = [
            dataclasses.astuple(it) for it in self.measure(cluster, pids, lambda: authoring.converged_agents(cluster))
        ]
        edge, nodes = zip(*rows[:gateways], strict=True), zip(*rows[gateways:], strict=True)
        return Usage(*map(sum, edge)), Usage(*map(statistics.mean, nodes))


def delivered(cluster: servers.Cluster) -> dict[str, str]:
    """The files that the family's agents get, by name."""
    files = cluster.call("FamilyService/GetFamily", name="all")["revision"]["roles"][0]["config"]
    return {it.get("name", ""): it["body"] for it in files}


def deployed(programs: Programs) -> Iterator[Figure]:
    """Memory and CPU in the recommended setup, over wss and https, against opamp-go and shared connections"""
    yield Figure("agents", [AGENTS], at_least=scaled(15_000, least=60))
    cores, gateway_kib = {}, {}
    for name, options in (("wss", WSS), ("https", HTTPS), ("shared, no TLS", SHARED)):
        with masked(programs, servers.Edge(gateways=2, has_tls=options != SHARED)) as cluster:
            config, (gateways, node) = delivered(cluster), Run(options=options).of_cluster(cluster)
            disk_kib = sum(it.stat().st_size for it in cluster.data.rglob("*") if it.is_file()) / 1024 / 3
            reporting = int(cluster.call("UsageService/ListTopAgents", pageSize=1).get("total", 0))
        yield Figure(f"{name}: agents with rates, which take two exports", [reporting])
        for part, usage in (("both gateways", gateways), ("a node", node)):
            yield Figure(f"{name}: {part}, MiB", [usage.mib])
            yield Figure(f"{name}: {part}, KiB for each further agent", [usage.kib_per_further_agent])
            yield Figure(f"{name}: {part}, cores", [usage.cores])
        yield Figure(f"{name}: a node, KiB of disk per agent", [disk_kib / AGENTS])
        kib, is_wss = gateways.kib_per_further_agent + node.kib_per_further_agent, options == WSS
        yield Figure(f"{name}: gateway and one node, KiB for each further agent", [kib], 30 if is_wss else None)
        cores[name] = gateways.cores + 3 * node.cores
        gateway_kib[name] = gateways.kib_per_further_agent
        if options != SHARED and (baseline := opamp_go(programs, config, options)):
            yield Figure(f"{name}: opamp-go, KiB for each further agent", [baseline.kib_per_further_agent])
            yield Figure(f"{name}: against opamp-go", [kib / baseline.kib_per_further_agent], 0.5 if is_wss else None)
    yield Figure("gateway memory, https against wss", [gateway_kib["https"] / gateway_kib["wss"]], at_most=1.5)
    yield Figure("steady CPU, wss against shared connections", [cores["wss"] / cores["shared, no TLS"]], at_most=1.25)


def opamp_go(programs: Programs, config: dict[str, str], options: tuple[str, ...]) -> Usage | None:
    with servers.opamp_go(programs, programs.write("config.json", json.dumps(config))) as server:
        run = Run(options=options, steady_s=SETTLE_S)
        return run.measure(server, [server.process.pid], server.converged)[0] if server else None


def large_config(programs: Programs) -> Iterator[Figure]:
    """Memory for each further wss agent with a 1 MB config, against an 8 KB one"""
    kib = []
    run = Run(agents=scaled(3000, least=60), joins_per_s=50, steady_s=SETTLE_S)
    for name, config in (("1 MB", manifests.large_config(rule_bytes=880_000)), ("8 KB", manifests.large_config())):
        with servers.cluster(programs, INTERVAL, edge=servers.Edge(gateways=2, has_tls=True)) as cluster:
            authoring.stabilise(cluster, manifests.family("all", config), ["agent"])
            gateways, node = (it.kib_per_further_agent for it in run.of_cluster(cluster))
        yield Figure(f"{name}: both gateways, KiB", [gateways])
        yield Figure(f"{name}: a node, KiB", [node])
        kib.append((gateways, gateways + node))
    # With so few agents, a node's figure is mostly the state of its memtables.
    for name, large, small in zip(("gateways", "with a node"), *kib, strict=True):
        yield Figure(f"1 MB against 8 KB, {name}", [large / small], at_most=1.1)


def small_gateway(programs: Programs) -> Iterator[Figure]:
    """One gateway sized for 512 MiB takes 10,000 masked wss agents through a wave and a reconnect of all"""
    agents, edge = scaled(10_000, least=60), servers.Edge(has_tls=True, options=("--gateway-memory-mib=512",))
    with masked(programs, edge) as cluster, joining(cluster, agents, JOINS_PER_S, "--seed=3", *WSS):
        wait_for("the fleet", lambda: authoring.converged_agents(cluster) >= agents, every_s=2)
        (gateway,) = cluster.pids("gateways")
        yield Figure("MiB before the wave", [readings.resident_kib(gateway) / 1024])
        cluster.apply(family(three_signals(seed=1)))
        probes = [readings.cpu(pid) for pid in cluster.pids("gateways", "nodes")]
        began, before = time.monotonic(), sum(cpu() for cpu in probes)
        cluster.cli(
            "rollout", "start", "all", "--plan=canary-first", "--yes", f"--reach={agents}", "--wait", "--timeout=20m"
        )
        yield Figure("rollout, seconds", [time.monotonic() - began])
        yield Figure(
            "rollout, ms of the cluster's CPU per agent", [1000 * (sum(cpu() for cpu in probes) - before) / agents]
        )
        yield Figure("peak MiB with the wave", [readings.peak_kib(gateway) / 1024], at_most=512, is_guarantee=True)
        yield Figure("peak MiB of a node", [max(map(readings.peak_kib, cluster.pids("nodes"))) / 1024])

        began = time.monotonic()
        cluster.restart([gateway], signal.SIGKILL)
        wait_for("the agents' return", lambda: cluster.metric("muster_gateway_sessions") >= agents)
        yield Figure("reconnect after kill -9, seconds", [time.monotonic() - began])
        time.sleep(authoring.FLEET.interval_s)
        peak_mib = readings.peak_kib(cluster.pids("gateways")[0]) / 1024
        yield Figure("peak MiB with the reconnect", [peak_mib], at_most=512, is_guarantee=True)
        connected = int(cluster.call("AgentService/GetFleetSummary").get("connected", 0))
        yield never(
            "agents not connected or not converged", [agents - min(connected, authoring.converged_agents(cluster))]
        )
