"""Lists a Muster server's agents and previews a family, or applies a manifest and follows its rollout.

PYTHONPATH=gen python main.py 127.0.0.1:4321 logs
PYTHONPATH=gen python main.py 127.0.0.1:4321 ../family.yaml default
"""

import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import grpc

from muster.v1.agents_pb2 import Agent, ListAgentsRequest
from muster.v1.agents_pb2_grpc import AgentServiceStub
from muster.v1.families_pb2 import ApplyRequest, Manifest, PreviewRequest
from muster.v1.families_pb2_grpc import FamilyServiceStub
from muster.v1.notifications_pb2 import (
    EVENT_TYPE_ROLLOUT_COMPLETED,
    EVENT_TYPE_ROLLOUT_HALTED,
    Event,
    WatchEventsRequest,
)
from muster.v1.notifications_pb2_grpc import NotificationServiceStub
from muster.v1.rollouts_pb2 import StartRolloutRequest
from muster.v1.rollouts_pb2_grpc import RolloutServiceStub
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


def preview(client: FamilyServiceStub, request: PreviewRequest) -> str:
    """Prints a preview and returns its ID."""
    result = client.Preview(request, metadata=METADATA, timeout=TIMEOUT_S)
    print(f"{result.family} revision {result.revision} would change {result.changed} agents")
    for role in result.roles:
        for number, wave in enumerate(role.waves, start=1):
            print(f"{role.role} wave {number}: size {wave.agents}, soak {wave.spec.soak_ms // 1000} s")
    return result.id


def watch(client: NotificationServiceStub) -> Iterator[Event]:
    """Resumes after the last position when the server has been unavailable."""
    request = WatchEventsRequest()
    while True:
        try:
            for event in client.WatchEvents(request, metadata=METADATA):
                request.position = event.position
                yield event
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise
        time.sleep(1)


def roll_out(channel: grpc.Channel, path: str, plan: str) -> None:
    """Applies a manifest, starts the rollout of its first family, and follows that to its end."""
    families = FamilyServiceStub(channel)
    manifest = Manifest(path=path, yaml=Path(path).read_text(encoding="utf-8"))
    applied = families.Apply(ApplyRequest(manifests=[manifest]), metadata=METADATA, timeout=TIMEOUT_S)
    family = next((result for result in applied.results if result.kind == "Family"), None)
    if family is None:
        sys.exit(f"{path} has no family")
    preview_id = preview(families, PreviewRequest(family=family.name, revision=family.revision, plan=plan))

    # The first message has only a position. A rollout that starts after it cannot end unseen.
    events = watch(NotificationServiceStub(channel))
    next(events)
    start = StartRolloutRequest(preview=preview_id)
    rollout = RolloutServiceStub(channel).StartRollout(start, metadata=METADATA, timeout=TIMEOUT_S)
    print("started", rollout.id, flush=True)

    for event in events:
        if event.approval.rollout == rollout.id:
            print(f"{event.summary}: {event.approval.reason}", flush=True)
        elif event.rollout.rollout == rollout.id and event.type == EVENT_TYPE_ROLLOUT_HALTED:
            sys.exit(event.summary)
        elif event.rollout.rollout == rollout.id and event.type == EVENT_TYPE_ROLLOUT_COMPLETED:
            print(event.summary)
            return


def main(address: str, *args: str) -> None:
    # Plaintext is for loopback. Use grpc.secure_channel for any other server.
    with grpc.insecure_channel(address) as channel:
        if len(args) == 2:
            roll_out(channel, *args)
            return
        for agent in list_agents(AgentServiceStub(channel)):
            if agent.connection == CONNECTION_CONNECTED:
                print(agent.name, AgentState.Name(agent.agent_state))
        preview(FamilyServiceStub(channel), PreviewRequest(family=args[0]))


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit("usage: python main.py HOST:PORT (FAMILY | FILE PLAN)")
    try:
        main(*sys.argv[1:])
    except grpc.RpcError as error:
        sys.exit(f"{error.code().name}: {error.details()}")
    except OSError as error:
        sys.exit(str(error))
