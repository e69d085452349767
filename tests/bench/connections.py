"""How connections spread over gateways."""

import asyncio
import contextlib
import itertools
import threading
import time
from collections.abc import Iterator

from . import authoring, deployed, manifests, servers
from .figures import Figure, never, scaled
from .programs import Programs, wait_for

WEBSOCKETS = 'muster_gateway_connections{transport="websocket"}'


@contextlib.contextmanager
def round_robin(ports: list[int]) -> Iterator[str]:
    """The URL of a TCP load balancer for these loopback ports. The caller may add to them."""
    turns, stop = itertools.count(), asyncio.Event()

    async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with contextlib.closing(sink):
            while data := await source.read(65536):
                sink.write(data)
                await sink.drain()

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            responses, requests = await asyncio.open_connection("127.0.0.1", ports[next(turns) % len(ports)])
            await asyncio.gather(copy(reader, requests), copy(responses, writer))

    with asyncio.Runner() as runner:
        server = runner.run(asyncio.start_server(forward, "127.0.0.1", 0))
        thread = threading.Thread(target=runner.run, args=(stop.wait(),))
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        finally:
            runner.get_loop().call_soon_threadsafe(stop.set)
            thread.join()
            server.close()


def ever_lost(cluster: servers.Cluster) -> int:
    """Read from each agent's history, because the gauge can miss a short loss."""
    lost, token = 0, ""
    while True:
        page = cluster.call("AgentService/ListAgents", pageSize=1000, pageToken=token)
        for agent in page["agents"]:
            history = cluster.call("AgentService/AgentHistory", uid=agent["uid"])
            lost += any(step.get("to") == "lost" for step in history["transitions"])
        if not (token := page.get("nextPageToken", "")):
            return lost


def rebalance(programs: Programs) -> Iterator[Figure]:
    """A third gateway joins a round-robin load balancer with 1,000 WebSockets, during a rollout"""
    agents = scaled(1000, least=100)
    with servers.cluster(programs, deployed.INTERVAL, edge=servers.Edge(gateways=3)) as cluster:
        authoring.stabilise(cluster, deployed.family(deployed.three_signals()), ["agent"])
        *ports, third = (int(url.rpartition(":")[2]) for url in cluster.opamp_urls)
        apis = [gateway["api"] for gateway in cluster.members("gateways")]
        with round_robin(ports) as url:
            cluster.opamp_urls = [url]
            with deployed.joining(cluster, agents, deployed.JOINS_PER_S, "--seed=3", *deployed.WSS):
                wait_for("the fleet", lambda: authoring.converged_agents(cluster) >= agents, every_s=2)
                plan = manifests.plan("soaked", "1", f"50%, soak: {deployed.EXPORT_S}s", "100%")
                cluster.apply(plan + deployed.family(deployed.three_signals(seed=1)))
                cluster.cli("rollout", "start", "all", "--plan=soaked", "--yes", f"--reach={agents}")
                ports.append(third)
                began, limit_s = time.monotonic(), scaled(600, least=30)
                while cluster.metric(WEBSOCKETS, apis[2]) < agents / 4 and time.monotonic() < began + limit_s:
                    time.sleep(2)
                yield Figure("seconds", [time.monotonic() - began], at_most=600)
                share = 100 * cluster.metric(WEBSOCKETS, apis[2]) / agents
                yield Figure("percent of the WebSockets on the third gateway", [share], at_least=25)
                closed = sum(cluster.metric("muster_gateway_rebalanced_connections_total", api) for api in apis)
                yield Figure("reconnects per agent", [closed / agents])
                wait_for("the rollout", lambda: int(cluster.json("families", "list")["families"][0]["stable"]) == 2, 2)
                yield never("agents ever marked lost", [ever_lost(cluster)])
