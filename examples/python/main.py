"""Lists a Muster server's agents and previews a family.

PYTHONPATH=gen python main.py 127.0.0.1:4321 logs
"""

import os
import sys
from collections.abc import Iterator

import grpc

from muster.v1.agents_pb2 import Agent, ListAgentsRequest
from muster.v1.agents_pb2_grpc import AgentServiceStub
from muster.v1.families_pb2 import PreviewRequest
from muster.v1.families_pb2_grpc import FamilyServiceStub
from muster.v1.types_pb2 import CONNECTION_CONNECTED, AgentState

TIMEOUT_S = 60
TOKEN = os.environ.get("MUSTER_TOKEN")
METADATA = (("authorization", f"Bearer {TOKEN}"),) if TOKEN else ()


def list_agents(client: AgentServiceStub) -> Iterator[Agent]:
    request = ListAgentsRequest(page_size=100)
    while True:
        page = client.ListAgents(request, metadata=METADATA, timeout=TIMEOUT_S)
        yield from page.agents
        if not page.next_page_token:
            return
        request.page_token = page.next_page_token


def preview(client: FamilyServiceStub, family: str) -> None:
    result = client.Preview(PreviewRequest(family=family), metadata=METADATA, timeout=TIMEOUT_S)
    print(f"{family} revision {result.revision} would change {result.changed} agents")
    for role in result.roles:
        for number, wave in enumerate(role.waves, start=1):
            print(f"{role.role} wave {number}: size {wave.agents}, soak {wave.spec.soak_ms // 1000} s")


def main(address: str, family: str) -> None:
    # Plaintext is for loopback. Use grpc.secure_channel for any other server.
    with grpc.insecure_channel(address) as channel:
        for agent in list_agents(AgentServiceStub(channel)):
            if agent.connection == CONNECTION_CONNECTED:
                print(agent.name, AgentState.Name(agent.agent_state))
        preview(FamilyServiceStub(channel), family)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: python main.py HOST:PORT FAMILY")
    try:
        main(sys.argv[1], sys.argv[2])
    except grpc.RpcError as error:
        sys.exit(f"{error.code().name}: {error.details()}")
