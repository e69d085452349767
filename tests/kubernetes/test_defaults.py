"""With nothing optional set, the starter and a connected release lose no accepted record, and send none unmasked."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import yaml

import nodes
import starter
from common import Json, eventually, run
from pods import Pod
from records import Application, print_records
from test_connect import OVERLAY, Company
from world import World, merged


@dataclass(frozen=True)
class Fleet:
    """The collectors of one family, on nodes that no other test uses."""

    world: World
    company: Company
    family: str
    manifest: Path
    pods: Callable[[], list[Pod]]
    # Changes the timeout of the exporter to the backend.
    edit: Callable[[str], None]

    def join(self, letter: str) -> str:
        """The node runs nothing until `start_on`."""
        return nodes.join(self.world.directory, letter, taint(self.company))

    def start_on(self, node: str, source: str) -> Callable[[], set[int]]:
        """Starts a collector and an application together. Returns the numbers that the application has printed."""
        select(self.company, node)
        eventually("its collector", lambda: any(it.manifest["spec"].get("nodeName") == node for it in self.pods()))
        return print_records(self.company.namespace, source, node)

    def revisions(self) -> set[int]:
        """Those that collectors have converged on."""
        return {it["revision"] for it in self.company.admin.agents("*") if it["agent_state"] == "AGENT_STATE_CONVERGED"}


def taint(company: Company) -> Json:
    return {"key": company.namespace.name, "value": "true", "effect": "NoExecute"}


def select(company: Company, node: str) -> Json:
    """Returns the values that keep a workload on the nodes that have been selected."""
    label = f"collects-{company.namespace.name}"
    run("kubectl", "label", "node", node, f"{label}=true")
    return {"tolerations": [taint(company)], "nodeSelector": {label: "true"}}


def write_old_lines(company: Company, node: str) -> set[int]:
    """Returns lines that are older than the margin which a first pod reads. Their file goes on growing."""
    printed = print_records(company.namespace, "old", node)
    eventually("some lines", lambda: len(printed()) >= 20)
    old = printed()
    time.sleep(15)
    return old


def mask_with_a_newcomer(fleet: Fleet, letter: str) -> None:
    admin, backend = fleet.company.admin, fleet.company.backend
    node = fleet.join(letter)
    admin.run("apply", "-f", OVERLAY)
    admin.run("rollout", "start", "overlay/personal-data", "--plan=quick", "--yes")

    printed = fleet.start_on(node, "newcomer")
    eventually("the newcomer", lambda: admin.agents(f"k8s.node.name = {node}"))
    assert admin.json("rollout", "get", "overlay/personal-data")["rollout_state"] != "ROLLOUT_STATE_COMPLETED"
    admin.run("rollout", "watch", "overlay/personal-data", "--timeout=6m")
    print(backend.assert_complete("newcomer", printed()))


def add_a_node_without_muster(fleet: Fleet, letter: str) -> None:
    company = fleet.company
    with company.muster.muster_down(company.admin):
        printed = fleet.start_on(fleet.join(letter), "waiting")
        time.sleep(30)
    company.backend.wait_for_more("waiting")
    print(company.backend.assert_complete("waiting", printed()))


def edit_and_undo(fleet: Fleet, timeout: str) -> None:
    """Restarts a collector twice, while its queue has records."""
    admin = fleet.company.admin
    time.sleep(15)
    before = fleet.revisions()
    fleet.edit(timeout)
    admin.run("apply", "-f", fleet.manifest)
    admin.run("rollout", "start", fleet.family, "--yes")

    def is_rolled_back() -> bool:
        return bool(admin.json("rollout", "get", fleet.family)["rollout_state"] == "ROLLOUT_STATE_ROLLED_BACK")

    # While the backend is down, the gate finds a role's only collector stuck, and may roll it back before it converges.
    eventually("the edit", lambda: fleet.revisions() - before or is_rolled_back(), 240)
    time.sleep(10)
    said = admin.run("rollout", "get", fleet.family)
    assert "rolled back" not in said or "Data is stuck" in said, said
    admin.run("rollout", "undo", fleet.family, "--yes")
    eventually("the undo", is_rolled_back, 240)
    eventually("the earlier revision", lambda: fleet.revisions() == before, 240)


def assert_nothing_is_lost_or_unmasked(fleet: Fleet, letters: str) -> None:
    backend = fleet.company.backend
    mask_with_a_newcomer(fleet, letters[0])

    with Application("sent", fleet.pods) as application:
        printed = print_records(fleet.company.namespace, "printed", fleet.pods()[0].node)
        add_a_node_without_muster(fleet, letters[1])
        with backend.slow():
            edit_and_undo(fleet, "31s")
        with backend.down():
            edit_and_undo(fleet, "32s")
    print(backend.assert_complete("sent", application.accepted))
    print(backend.assert_complete("printed", printed()))

    # Only the lines from before the overlay have their address.
    assert backend.unmasked.keys() <= {"old"}, {source: len(it) for source, it in backend.unmasked.items()}


def test_the_starter_is_safe_by_default(world: World) -> None:
    company = Company(world, "safe-starter")
    admin, backend, namespace = company.admin, company.backend, company.namespace
    old = write_old_lines(company, "node-b")

    family = starter.family(namespace, backend)
    company.create_secret("--accept kubernetes")
    admin.run("apply", "-f", family)
    admin.run("rollout", "start", "kubernetes", "--without-agents", "--yes", "--wait")
    access = {"endpoint": company.endpoint, "tokenSecret": "muster", "caSecret": "muster"}
    agent = select(company, "node-b") | {"podLogs": True, "kubeletMetrics": True}
    values = {"clusterName": "prod", "muster": access, "agent": agent, "gateway": {"replicas": 1}}
    namespace.install(starter.CHART, merged(values, starter.VALUES), "--wait")

    backend.wait_for_more("old")
    assert not old & backend.numbers("old")
    eventually("the verified kubelet's metrics", lambda: ("/v1/metrics", "k8s.node.memory.usage") in backend.seen, 120)
    assert namespace.get("networkpolicy", f"{starter.CHART}-gateway")["spec"]["ingress"] == [
        {"from": [{"podSelector": {}}]}
    ]

    def edit(timeout: str) -> None:
        config = yaml.safe_load((family / "gateway.yaml").read_text())
        config["exporters"]["otlp_http"]["timeout"] = timeout
        (family / "gateway.yaml").write_text(yaml.safe_dump(config))

    def pods() -> list[Pod]:
        return [it for it in namespace.pods(starter.CHART, "agent") if not it.deleted]

    assert_nothing_is_lost_or_unmasked(Fleet(world, company, "kubernetes", family, pods, edit), "ef")
    run("helm", "-n", namespace.name, "uninstall", starter.CHART)


def test_a_connected_release_is_safe_by_default(world: World) -> None:
    company = Company(world, "safe-connect")
    backend, namespace = company.backend, company.namespace
    company.install("otel", "daemonset", select(company, "node-c"))
    old = write_old_lines(company, "node-c")

    for line in company.connect("otel"):
        company.type(line)
    company.assert_rolled_once("otel", 1)
    backend.wait_for_more("old")
    print(backend.assert_complete("old", set(range(1, max(backend.numbers("old"))))))
    assert all(backend.arrived["old"][number] == 1 for number in old)

    manifest = namespace.directory / "prod-otel/family.yaml"

    def edit(timeout: str) -> None:
        family = yaml.safe_load(manifest.read_text())
        (role,) = family["spec"]["roles"]
        config = yaml.safe_load(role["config"])
        config["exporters"]["otlp_http"]["timeout"] = timeout
        role["config"] = yaml.safe_dump(config)
        manifest.write_text(yaml.safe_dump(family))

    fleet = Fleet(world, company, "prod-otel", manifest, lambda: company.pods("otel"), edit)
    assert_nothing_is_lost_or_unmasked(fleet, "gh")
    run("helm", "-n", namespace.name, "uninstall", "otel")
