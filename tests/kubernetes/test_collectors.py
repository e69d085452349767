"""Both charts together, with real Supervisors and collectors."""

import shutil
import subprocess
import time
from pathlib import Path

import yaml

from common import DEPLOY, assert_refused, attempt, eventually
from network import Sender, offer_log
from world import Cli, Namespace, World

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
    """Without the components that otelcol-test lacks."""
    shutil.copytree(DEPLOY / "helm/muster-collectors/starter", directory)
    manifest = directory / "family.yaml"
    family, plan = yaml.safe_load_all(manifest.read_text())
    del family["spec"]["roles"][1]["addons"]
    manifest.write_text(yaml.safe_dump_all([family, plan]))
    for role in ROLES:
        path = directory / f"{role}.yaml"
        config = yaml.safe_load(path.read_text())
        lacking = {"memory_limiter", "k8s_attributes"}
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
    assert_refused(namespace.attempt_upgrade("muster-collectors", "agent.podLogs=true"), "needs a host path")
    namespace.upgrade("muster-collectors", "image.architecture=any")
    runs_on("a", "arm", "b", "c")
    namespace.upgrade("muster-collectors", "image.architecture=")
    pod = namespace.get("daemonset", "muster-collectors-agent")["spec"]["template"]["spec"]
    assert pod["nodeSelector"] == {"kubernetes.io/os": "linux"}


def test_a_rollout_completes_through_a_rolling_restart(world: World) -> None:
    namespace = Namespace(world, "fleet")
    namespace.install("muster", {"mode": "cluster"}, "--wait")
    admin = namespace.admin()
    in_pod = {role: {"persistence": {"enabled": False}} for role in ("gateway", "cluster")}
    namespace.install("muster-collectors", namespace.connect(admin) | in_pod)
    eventually("six collectors", lambda: len(admin.agents("k8s.cluster.name = test")) == 6)
    assert "readyReplicas" not in namespace.get("deployment", "muster-collectors-gateway")["status"]
    for role, verb, answer in [("cluster", "list", "yes"), ("cluster", "delete", "no"), ("gateway", "list", "no")]:
        account = f"--as=system:serviceaccount:fleet:muster-collectors-{role}"
        assert attempt("kubectl", "auth", "can-i", verb, "pods", "-A", account).stdout.strip() == answer

    family = copy_starter(namespace.directory / "starter")
    admin.run("apply", "-f", family)
    admin.run("rollout", "start", "kubernetes", "--plan=first-install", "--yes", "--wait", "--timeout=2m")
    assert "muster-1" in admin.show("cluster", "status", "--wait=60s")
    assert "converged" in admin.show("agents", "list")

    for role in ROLES:
        path = family / f"{role}.yaml"
        text = path.read_text().replace("flush_timeout: 200ms", "flush_timeout: 100ms")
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
    assert [(agent["agent_state"], agent["revision"]) for agent in admin.agents("*")] == [
        ("AGENT_STATE_CONVERGED", 2)
    ] * 6
    namespace.assert_no_crashes("muster", "server", "gateway")
    assert offer_log("muster-collectors-agent.fleet.svc", "sent through both roles")
    gateways = namespace.pods("muster-collectors", "gateway")
    eventually("the record", lambda: any("sent through both roles" in pod.log() for pod in gateways))

    # New pods become ready on the stable revision, and each inherits from the pod that it replaces.
    for selector in ("role = agent, k8s.node.name = node-b", "role = cluster"):
        (agent,) = admin.agents(selector)
        admin.run("agents", "label", agent["uid"], "inherited=yes")
    namespace.upgrade("muster-collectors", "attributes.env=prod", "--wait")
    eventually("six new collectors", lambda: [agent["revision"] for agent in admin.agents("env = prod")] == [2] * 6)
    eventually("the successors' labels", lambda: len(admin.agents("env = prod, inherited = yes")) == 2)
    assert len(admin.agents("env = prod, inherited = yes, role = agent, k8s.node.name = node-b")) == 1
    namespace.assert_no_crashes("muster-collectors", *ROLES)


def start_agents(namespace: Namespace) -> tuple[Cli, Path]:
    """A single server, and only the agent role. Its family logs what it receives, as does its fallback config."""
    namespace.install("muster", {"server": {"otelcol": True, "keepAbsent": "20s"}}, "--wait")
    admin = namespace.admin()
    family = copy_starter(namespace.directory / "starter")
    config = Path(shutil.copy(family / "gateway.yaml", family / "agent.yaml"))
    agent = {"fallbackConfig": config.read_text(), "resources": {"limits": {"memory": "200Mi"}}}
    others = {role: {"enabled": False} for role in ("gateway", "cluster")}
    namespace.install("muster-collectors", {**namespace.connect(admin), "agent": agent, **others})
    eventually("three agents", lambda: len(admin.agents("role = agent")) == 3)
    admin.run("apply", "-f", family)
    admin.run("rollout", "start", "kubernetes", "--plan=first-install", "--yes", "--wait", "--timeout=2m")
    namespace.kubectl("rollout", "status", "daemonset/muster-collectors-agent", "--timeout=2m")
    return admin, config


def test_agents_accept_data_through_a_restart_and_while_muster_is_down(world: World) -> None:
    namespace = Namespace(world, "restarts")
    admin, _ = start_agents(namespace)
    address = namespace.address("muster-collectors-agent")
    eventually("the Service", lambda: offer_log(address, "first"))

    def restart() -> None:
        namespace.kubectl("rollout", "restart", "daemonset/muster-collectors-agent")
        namespace.kubectl("rollout", "status", "daemonset/muster-collectors-agent", "--timeout=4m")
        eventually(
            "the old pods to go",
            lambda: len(namespace.get("pods", "-l", "app.kubernetes.io/component=agent")["items"]) == 3,
        )

    with Sender(address, "during a restart", "restart") as sender:
        restart()
        eventually("the old records to expire", lambda: len(admin.json("agents", "list")["agents"]) == 3, 180)
        sender.step = "restart while Muster is down"
        namespace.kubectl("scale", "statefulset/muster", "--replicas=0")
        namespace.kubectl("wait", "--for=delete", "--timeout=2m", "pod/muster-1")
        restart()
    print(f"Refused by our DaemonSet: {sender}")
    assert not sender.refused_at, sender.refused_at

    namespace.kubectl("scale", "statefulset/muster", "--replicas=1")
    admin.wait_until_healthy()
    # The replaced pods count until they are lost. That takes up to 20 s and four timeouts of 90 s on a busy server.
    eventually(
        "the family's config",
        lambda: [it["agent_state"] for it in admin.agents("role = agent")] == ["AGENT_STATE_CONVERGED"] * 3,
        400,
    )


def test_a_config_that_closes_a_port_or_exhausts_memory_is_stopped(world: World) -> None:
    namespace = Namespace(world, "faults")
    admin, config = start_agents(namespace)
    good = config.read_text()

    def start_with(section: str, name: str, settings: object, plan: str) -> subprocess.CompletedProcess[str]:
        changed = yaml.safe_load(good)
        changed[section][name] = settings
        if section == "processors":
            changed["service"]["pipelines"]["logs"]["processors"].append(name)
        config.write_text(yaml.safe_dump(changed))
        admin.run("apply", "-f", config.parent)
        return admin.attempt("rollout", "start", "kubernetes", f"--plan={plan}", "--yes")

    for protocols in ('{grpc: {endpoint: ":4317"}}', "{grpc: {}, http: {}}"):
        refused = start_with("receivers", "otlp", {"protocols": yaml.safe_load(protocols)}, "first-install")
        assert_refused(refused, "does not listen on port 4318")

    (config.parent / "slow.yaml").write_text(SLOW_PLAN.replace("15s", "5m"))
    hoarding = {"timeout": "1h", "send_batch_size": 1_000_000}
    assert start_with("processors", "batch", hoarding, "slow").returncode == 0
    converged = ("agents", "list", "--rollout", admin.json("rollout", "get", "kubernetes")["id"], "--bucket=converged")
    (canary,) = eventually("the canary", lambda: admin.json(*converged)["agents"])
    (pod,) = [it for it in namespace.pods("muster-collectors", "agent") if it.name == canary["name"]]
    assert not all(offer_log(pod.ip, "x" * 4_000_000, timeout=30) for _ in range(100)), "the canary survived 400 MB"
    assert admin.attempt("rollout", "watch", "kubernetes", "--timeout=2m").returncode == 7
    rollout = admin.json("rollout", "get", "kubernetes")
    assert rollout["rollout_state"] == "ROLLOUT_STATE_ROLLED_BACK" and "crashed" in rollout["cause"], rollout
