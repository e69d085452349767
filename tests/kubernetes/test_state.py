"""Pods of Muster's chart are replaced while Muster or the backend is down, and are upgraded from the last release."""

import re
import time

import nodes
import starter
from common import DEPLOY, MUSTER, Json, attempt, eventually, run
from pods import Pod
from records import Application, Backend, print_records
from starter import CHART
from world import Cli, Namespace, World, merged

# This test's own nodes, so that its drains disturb no other test.
TAINT = {"key": "state", "value": "true", "effect": "NoExecute"}
ON_OWN_NODES = {"tolerations": [TAINT], "nodeSelector": {"state": "true"}}
EXPECTED = {
    ("/v1/logs", "k8s.cluster.name"),
    ("/v1/logs", "k8s.pod.start_time"),
    ("/v1/metrics", "k8s.cluster.name"),
    ("/v1/metrics", "k8s.node.memory.usage"),
    ("/v1/metrics", "k8s.daemonset.ready_nodes"),
}


def stranded(admin: Cli) -> list[int]:
    """The records of each loss that waits for an absent agent."""
    agents = admin.json("agents", "list", "-l", "role = gateway")["agents"]
    losses = [it for agent in agents for it in admin.json("agents", "usage", agent["uid"]).get("losses", [])]
    return [it["records"] for it in losses if it["signal"] == "logs" and "unless the agent returns" in it["summary"]]


class Cluster:
    """The starter with all its sources, masked by the native engine, under Muster in cluster mode."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.nodes = [nodes.join(world.directory, letter, TAINT) for letter in "ef"]
        self.backend = Backend(*{word for _, word in EXPECTED})
        self.namespace = namespace = Namespace(world, "state", "privileged")
        namespace.install("muster", {"mode": "cluster"}, "--wait")
        self.admin = admin = namespace.admin()

        overlay = DEPLOY / "overlays/personal-data.yaml"
        admin.run("apply", "-f", starter.family(namespace, self.backend), "-f", overlay)
        admin.run("rollout", "start", "overlay/personal-data", "--yes", "--wait")
        admin.run("rollout", "start", "kubernetes", "--without-agents", "--yes", "--wait")

        roles: Json = dict.fromkeys(("agent", "gateway", "cluster"), ON_OWN_NODES)
        roles["agent"] = ON_OWN_NODES | {"podLogs": True, "kubeletMetrics": True}
        namespace.install(CHART, merged(namespace.connect(admin), starter.VALUES | roles), "--wait")

    def pods(self, role: str) -> list[Pod]:
        return [it for it in self.namespace.pods(CHART, role) if not it.deleted]

    def restart(self) -> None:
        workloads = [f"daemonset/{CHART}-agent", f"statefulset/{CHART}-gateway", f"statefulset/{CHART}-cluster"]
        before = [pod for role in ("agent", "gateway", "cluster") for pod in self.pods(role)]
        self.namespace.kubectl("rollout", "restart", *workloads)
        for workload in workloads:
            self.namespace.wait_for(workload)
        assert all(pod.deleted for pod in before)

    def drain(self) -> None:
        """A claim of this cluster is on one node, so its pod waits until that is back."""
        gateway = self.pods("gateway")[0]
        run(
            "kubectl",
            "drain",
            gateway.node,
            "--ignore-daemonsets",
            "--pod-selector=app.kubernetes.io/name",
            "--timeout=3m",
        )
        assert gateway.deleted
        time.sleep(5)
        run("kubectl", "uncordon", gateway.node)
        self.wait_for_gateways(2)

    def scale(self, gateways: int) -> None:
        self.namespace.kubectl("scale", f"statefulset/{CHART}-gateway", f"--replicas={gateways}")

    def wait_for_gateways(self, count: int) -> None:
        eventually(f"{count} gateways", lambda: [it.ready for it in self.pods("gateway")] == [True] * count, 180)

    def add_node(self, letter: str) -> Pod:
        node = nodes.join(self.world.directory, letter, TAINT)
        (agent,) = eventually(
            "its agent", lambda: [it for it in self.pods("agent") if it.manifest["spec"].get("nodeName") == node]
        )
        return agent


def without_muster(cluster: Cluster) -> None:
    with cluster.namespace.muster_down(cluster.admin):
        cluster.restart()
        cluster.drain()

        # These two have no state yet, so they get no traffic, and wait.
        cluster.scale(3)
        new = [cluster.add_node("g"), cluster.pods("gateway")[-1]]
        time.sleep(30)
        assert not any(pod.ready for pod in new)
        cluster.backend.wait_for_more("to-agents")

    eventually("the new pods", lambda: all(pod.ready for pod in new), 240)
    assert not any(pod.restarts for pod in new)
    cluster.scale(2)
    cluster.wait_for_gateways(2)


def without_backend(cluster: Cluster) -> None:
    with cluster.backend.down():
        cluster.restart()
        cluster.drain()
        agent = cluster.add_node("h")
        cluster.scale(4)
        cluster.wait_for_gateways(4)
        eventually("the new node's agent", lambda: agent.ready)

        # The removed gateways' records stay on their claims.
        time.sleep(35)
        cluster.scale(2)
        eventually("the stranded records", lambda: len(stranded(cluster.admin)) == 2)
        print(f"Stranded by scaling down: {stranded(cluster.admin)}")

    cluster.scale(4)
    cluster.wait_for_gateways(4)
    eventually("the queues to be opened again", lambda: not stranded(cluster.admin))


def test_no_record_is_lost_when_pods_are_replaced_during_an_outage(world: World) -> None:
    cluster = Cluster(world)
    admin, backend = cluster.admin, cluster.backend
    account = f"--as=system:serviceaccount:state:{CHART}-agent"
    assert attempt("kubectl", "auth", "can-i", "get", "nodes", "--subresource=stats", account).stdout.strip() == "yes"
    printed = print_records(cluster.namespace, "pod-log", cluster.nodes[0])
    uids = {agent["uid"] for agent in admin.agents("*")}

    to_agents = Application("to-agents", lambda: cluster.pods("agent"))
    to_gateways = Application("to-gateways", lambda: cluster.pods("gateway"))
    with to_agents, to_gateways:
        eventually("every source", lambda: backend.seen >= EXPECTED, 120)
        without_muster(cluster)
        without_backend(cluster)

    for sender in (to_agents, to_gateways):
        refused = sender.sent - len(sender.accepted)
        print(f"{backend.assert_complete(sender.source, sender.accepted)}, {refused} refused")
    print(backend.assert_complete("pod-log", printed()))
    assert not backend.unmasked, backend.unmasked
    assert uids <= {agent["uid"] for agent in admin.agents("*")}
    assert not any(pod.restarts for pod in cluster.namespace.pods(CHART, "agent", "gateway", "cluster"))
    print(admin.assert_protected())

    # A pod that keeps its uid follows its new values.
    cluster.namespace.upgrade(CHART, "agent.kubeletMetrics=false,gateway.replicas=4", "--wait", "--force-conflicts")
    eventually(
        "the add-on to go", lambda: not admin.json("agents", "list", "--has=receiver:kubeletstats")["agents"], 180
    )
    run("helm", "-n", cluster.namespace.name, "uninstall", CHART, "muster")


def test_an_upgrade_from_the_released_charts_keeps_the_collectors_running(world: World) -> None:
    namespace, backend = Namespace(world, "upgraded", "privileged"), Backend()
    namespace.charts = world.directory / "released"
    namespace.install("muster", {"image": {"tag": run(MUSTER, "--version").split()[1]}}, "--wait")
    admin = namespace.admin()
    admin.run("apply", "-f", starter.family(namespace, backend, "released"))
    admin.run("rollout", "start", "kubernetes", "--without-agents", "--yes", "--wait")
    placement: Json = {role: {"persistence": {"enabled": False}} for role in ("agent", "gateway")}
    placement["agent"]["nodeSelector"] = {"kubernetes.io/hostname": "node-a"}
    placement["cluster"] = {"enabled": False}
    namespace.install(CHART, merged(namespace.connect(admin), starter.VALUES | placement), "--wait")

    pods = namespace.pods(CHART, "agent", "gateway")
    with Application("upgrade", lambda: namespace.pods(CHART, "agent")) as application:
        namespace.charts = DEPLOY / "helm"
        namespace.upgrade("muster", "logFormat=text", "--wait")
        admin.wait_until_healthy()
        # With the old chart's defaults, and then with the new one's.
        namespace.upgrade(CHART, "clusterName=test", "--wait")
        run(
            "helm",
            "-n",
            namespace.name,
            "upgrade",
            CHART,
            namespace.charts / CHART,
            "--reset-then-reuse-values",
            "--wait",
        )
        assert namespace.pods(CHART, "agent", "gateway") == pods and all(pod.ready for pod in pods)
        assert application.sent - len(application.accepted) <= 1

        # No port is closed to those who use it.
        run("helm", "-n", namespace.name, "upgrade", "muster", namespace.charts / "muster", "--reset-then-reuse-values")
        (policy,) = namespace.get("networkpolicies")["items"]
        assert "from" not in policy["spec"]["ingress"][-1] and not namespace.get("cronjobs")["items"]

        admin.run("apply", "-f", starter.family(namespace, backend))
        admin.run("rollout", "start", "kubernetes", "--plan=first-install", "--yes", "--wait", "--timeout=6m")
    print(backend.assert_complete("upgrade", application.accepted))

    # These gateways still keep their queues in the pod, so Muster must state what a restart loses.
    with backend.down():
        with Application("lost", lambda: namespace.pods(CHART, "gateway")) as application:
            time.sleep(40)
        namespace.kubectl("rollout", "restart", f"deployment/{CHART}-gateway")
        namespace.wait_for(f"deployment/{CHART}-gateway")
        eventually("the losses", lambda: len(stranded(admin)) == 2)
    stated, lost = sum(stranded(admin)), len(application.accepted)
    print(f"Gateways without a claim lost {lost} records, and Muster states {stated}")
    assert 0.9 * lost <= stated <= 1.1 * lost
    assert len(re.findall("queue.strand", admin.run("audit", "list", "--action=queue.strand"))) == 2

    namespace.upgrade(CHART, "agent.persistence.enabled=true,gateway.persistence.enabled=true", "--wait")
    namespace.wait_for(f"statefulset/{CHART}-gateway")
    # Pods that are replaced anyway get what the upgrade has held back.
    assert "MUSTER_QUEUE_BYTES_1" in namespace.get("configmap", f"{CHART}-gateway")["data"]["supervisor.yaml"]
    with Application("persistent", lambda: namespace.pods(CHART, "agent")):
        backend.wait_for_more("persistent")
    assert not backend.numbers("lost")
    run("helm", "-n", namespace.name, "uninstall", CHART, "muster")
