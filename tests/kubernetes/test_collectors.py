"""Both charts together, with real Supervisors and collectors."""

import shutil
import time
from pathlib import Path

import yaml

from common import DEPLOY, attempt, eventually
from containers import send_log
from world import Namespace, World

ROLES = ("agent", "gateway", "cluster")

# Each wave outlasts the restart of one node.
SLOW_PLAN = """
apiVersion: muster/v1
kind: Plan
metadata: {name: slow}
spec:
  waves: [{size: 1, soak: 15s}, {size: 100%, soak: 15s}]
"""


def copy_starter(directory: Path) -> Path:
    """The test collector lacks memory_limiter, k8sattributes and k8s_cluster. The rest of the family is unchanged."""
    shutil.copytree(DEPLOY / "helm/muster-collectors/starter", directory)
    for role in ROLES:
        path = directory / f"{role}.yaml"
        config = yaml.safe_load(path.read_text())
        lacking = {"memory_limiter", "k8sattributes"}
        config["processors"] = {name: value for name, value in config["processors"].items() if name not in lacking}
        for pipeline in config["service"]["pipelines"].values():
            pipeline["processors"] = [name for name in pipeline["processors"] if name not in lacking]
        if config["receivers"].pop("k8s_cluster", None):
            config["receivers"]["nop"] = {}
            config["service"]["pipelines"]["metrics"]["receivers"] = ["nop"]
        path.write_text(yaml.safe_dump(config))
    return directory


def test_agents_run_only_on_hosts_of_their_architecture_and_an_upgrade_keeps_it(world: World) -> None:
    """The token's Secret is missing, so no process starts."""
    namespace = Namespace(world, "architecture")

    def runs_on(*hosts: str) -> None:
        def found() -> list[str]:
            pods = namespace.get("pods", "-l", "app.kubernetes.io/component=agent")["items"]
            return sorted(pod["spec"].get("nodeName", "") for pod in pods)

        eventually(f"agents on {hosts}", lambda: found() == [f"node-{host}" for host in hosts])

    muster = {"endpoint": "wss://a/v1/opamp", "tokenSecret": "missing"}
    namespace.install("muster-collectors", {"clusterName": "test", "muster": muster})
    runs_on("a", "b", "c")
    namespace.upgrade("muster-collectors", "image.architecture=any")
    runs_on("a", "b", "c", "d")
    namespace.upgrade("muster-collectors", "image.architecture=")
    pod = namespace.get("daemonset", "muster-collectors-agent")["spec"]["template"]["spec"]
    assert pod["nodeSelector"] == {"kubernetes.io/os": "linux"}


def test_a_rollout_completes_through_a_rolling_restart(world: World) -> None:
    namespace = Namespace(world, "fleet")
    namespace.install("muster", {"mode": "cluster"}, "--wait")
    admin = namespace.admin()
    token = admin.run("tokens", "create", "kubernetes").strip()
    namespace.kubectl("create", "secret", "generic", "agent-token", f"--from-literal=token={token}")
    muster = {
        "endpoint": "wss://muster.fleet.svc:4320/v1/opamp",
        "tokenSecret": "agent-token",
        "caSecret": "muster-tls",
    }
    namespace.install(
        "muster-collectors", {"clusterName": "test", "muster": muster, "supervisor": {"applyTimeout": "6s"}}
    )
    eventually("six collectors", lambda: len(admin.agents("k8s.cluster.name = test")) == 6)
    assert "readyReplicas" not in namespace.get("deployment", "muster-collectors-gateway")["status"]
    for role, verb, answer in [("cluster", "list", "yes"), ("cluster", "delete", "no"), ("gateway", "list", "no")]:
        account = f"--as=system:serviceaccount:fleet:muster-collectors-{role}"
        assert attempt("kubectl", "auth", "can-i", verb, "pods", "-A", account).stdout.strip() == answer

    family = copy_starter(namespace.directory / "starter")
    admin.run("apply", "-f", family)
    admin.run("rollout", "start", "kubernetes", "--plan=first-install", "--yes", "--wait", "--timeout=2m")

    for role in ROLES:
        path = family / f"{role}.yaml"
        text = path.read_text().replace("batch: {}", "batch: {timeout: 100ms}")
        path.write_text(text.replace("verbosity: basic", "verbosity: detailed"))
    (family / "slow.yaml").write_text(SLOW_PLAN)
    admin.run("apply", "-f", family)
    admin.run("rollout", "start", "kubernetes", "--plan=slow", "--yes")
    before = namespace.pods("muster", "server", "gateway")
    restarted = time.time()
    namespace.upgrade("muster", "logFormat=text", "--wait")
    admin.wait_until_healthy()
    admin.run("rollout", "watch", "kubernetes", "--timeout=3m")

    rollout = admin.json("rollout", "get", "kubernetes")
    replacements = [pod for pod in namespace.pods("muster", "server", "gateway") if pod not in before]
    assert all(pod.deleted for pod in before) and len(replacements) == 5
    assert (
        rollout["created_ms"] / 1000 < restarted < max(pod.created for pod in replacements) < rollout["ended_ms"] / 1000
    )
    assert [(agent["state"], agent["revision"]) for agent in admin.agents("*")] == [("converged", 2)] * 6
    namespace.assert_no_crashes("muster", "server", "gateway")
    send_log(namespace.pods("muster-collectors", "agent")[0].host.ip, "sent through both roles")
    gateways = namespace.pods("muster-collectors", "gateway")
    eventually("the record", lambda: any("sent through both roles" in pod.log.read_text() for pod in gateways))

    # New pods become ready on the stable revision, and each inherits from the pod that it replaces.
    for selector in ("role = agent, k8s.node.name = node-b", "role = cluster"):
        (agent,) = admin.agents(selector)
        admin.run("agents", "label", agent["uid"], "inherited=yes")
    namespace.upgrade("muster-collectors", "attributes.env=prod", "--wait")
    eventually("six new collectors", lambda: [agent["revision"] for agent in admin.agents("env = prod")] == [2] * 6)
    eventually("the successors' labels", lambda: len(admin.agents("env = prod, inherited = yes")) == 2)
    assert len(admin.agents("env = prod, inherited = yes, role = agent, k8s.node.name = node-b")) == 1
    namespace.assert_no_crashes("muster-collectors", *ROLES)
