"""The Muster chart, installed and upgraded."""

import json
import os
import secrets
import time
from pathlib import Path

from common import DEPLOY, MUSTER, Json, assert_refused, attempt, eventually, run
from network import request
from nodes import SPARE_TAINT
from storage import Storage
from world import Namespace, World


def voters(status: Json) -> list[list[int]]:
    return [sorted(replica["node"] for replica in group["replicas"] if replica["votes"]) for group in status["groups"]]


def upgrade_and_rebalance(namespace: Namespace, settings: str) -> None:
    # `--wait` fails at once if a pod is crashing, as one that waits for its new ID does.
    namespace.upgrade("muster", settings)
    namespace.kubectl("rollout", "status", "statefulset/muster", "--timeout=5m")
    job = ("job", "--selector=app.kubernetes.io/component=rebalance")
    namespace.kubectl("wait", "--for=condition=complete", "--timeout=5m", *job)


def test_a_single_server_is_upgraded_backed_up_and_restored_as_a_cluster(world: World) -> None:
    namespace = Namespace(world, "single")
    namespace.kubectl("create", "secret", "generic", "backup-key", f"--from-literal=key={secrets.token_hex(32)}")
    # The schedule is 29 February, so that only the Jobs created below run.
    backup = {"keep": 2, "keySecret": "backup-key", "schedule": "0 0 29 2 *"}
    namespace.install("muster", {"backup": backup}, "--wait")
    admin = namespace.admin()
    (pod,) = namespace.pods("muster", "server")
    # The proxy on the pod's node can learn of the Service's endpoint later than the one that `admin` uses.
    probe = ("kubectl", "-n", namespace.name, "exec", pod.name, "--", "muster", "tokens", "list")
    eventually("the API from the server's pod", lambda: attempt(*probe).returncode == 0)
    pod.execute("muster", "tokens", "create", "made-before-the-upgrade")

    namespace.upgrade("muster", "certificates.extraNames={muster.example.com},logFormat=text")
    namespace.kubectl("rollout", "status", "statefulset/muster", "--timeout=2m")
    admin.wait_until_healthy()
    assert "made-before-the-upgrade" in admin.run("tokens", "list")
    assert "DNS:muster.example.com" in run("openssl", "x509", "-text", stdin=namespace.secret("muster-tls", "tls.crt"))
    assert len(namespace.pods("muster", "server")) == 2
    assert_refused(namespace.attempt_upgrade("muster", "mode=cluster"), "mode cannot change")
    assert_refused(namespace.attempt_upgrade("muster", "restore.file=a.bak"), "would stop a running release")

    made = []
    for job in ("first", "second", "third"):
        namespace.kubectl("create", "job", job, "--from=cronjob/muster-backup")
        namespace.kubectl("wait", "--for=condition=complete", "--timeout=2m", f"job/{job}")
        made.append(max(namespace.claim("muster-backups").glob("muster-*")).name)
        # File names have a resolution of one second.
        time.sleep(1)
    assert sorted(os.listdir(namespace.claim("muster-backups"))) == ["lost+found", *made[1:]]
    # The documented way to copy a backup off its volume.
    finished = namespace.pods("muster", "backup")[-1].name
    namespace.kubectl(
        "debug", finished, "--copy-to=backups", "--profile=restricted", "-c", "backup", "--", "sleep", "600"
    )
    namespace.kubectl("wait", "--for=condition=ready", "--timeout=2m", "pod/backups")
    namespace.kubectl("cp", f"backups:/backups/{made[-1]}", str(namespace.directory / "copy"))
    namespace.kubectl("delete", "pod", "backups", "--now")
    assert (namespace.directory / "copy").read_bytes() == (namespace.claim("muster-backups") / made[-1]).read_bytes()
    namespace.assert_no_crashes("muster", "server")

    run("helm", "-n", namespace.name, "uninstall", "muster")
    namespace.kubectl("delete", "pvc", "data-muster-1", "--timeout=2m")
    values = {"mode": "cluster", "cluster": {"initialMembers": 1}, "restore": {"file": made[-1]}}
    namespace.install("muster", values | {"backup": backup | {"enabled": True}})
    namespace.kubectl("wait", "--for=condition=complete", "--timeout=2m", "job/muster-restore")
    upgrade_and_rebalance(namespace, "restore.file=")
    status = admin.wait_until_healthy()
    assert {tuple(group) for group in voters(status)} == {(1, 2, 3)}, status
    assert "made-before-the-upgrade" in admin.run("tokens", "list")
    run("helm", "-n", namespace.name, "uninstall", "muster")


def test_a_server_is_backed_up_to_s3_and_restored_from_it(world: World) -> None:
    namespace = Namespace(world, "s3")
    storage = Storage(namespace.directory)
    literals = [f"--from-literal={name}={value}" for name, value in storage.credentials.items()]
    namespace.kubectl("create", "secret", "generic", "s3", *literals, f"--from-file=ca.crt={storage.authority}")
    namespace.kubectl("create", "secret", "generic", "backup-key", f"--from-literal=key={secrets.token_hex(32)}")
    s3 = {"url": "s3://backups/prod", "endpoint": storage.endpoint, "credentialsSecret": "s3", "caSecret": "s3"}
    backup = {"enabled": True, "keep": 1, "keySecret": "backup-key", "schedule": "0 0 29 2 *", "s3": s3}
    namespace.install("muster", {"backup": backup}, "--wait")
    admin = namespace.admin()
    admin.run("tokens", "create", "made-before-the-backup")

    made = []
    for job in ("first", "second"):
        namespace.kubectl("create", "job", job, "--from=cronjob/muster-backup")
        namespace.kubectl("wait", "--for=condition=complete", "--timeout=2m", f"job/{job}")
        log = namespace.pods("muster", "backup")[-1].log()
        made.append(log.split("stored as s3://backups/prod/")[1].split()[0])
        time.sleep(1)
    env = {**storage.credentials, "AWS_ENDPOINT_URL": storage.endpoint, "AWS_CA_BUNDLE": str(storage.authority)}
    assert attempt(MUSTER, "backup", "verify", f"s3://backups/prod/{made[0]}", env=env).returncode == 3
    assert [claim["metadata"]["name"] for claim in namespace.get("pvc")["items"]] == ["data-muster-1"]

    run("helm", "-n", namespace.name, "uninstall", "muster")
    namespace.kubectl("delete", "pvc", "data-muster-1", "--timeout=2m")
    namespace.install("muster", {"backup": backup, "restore": {"file": made[1]}})
    namespace.kubectl("wait", "--for=condition=complete", "--timeout=2m", "job/muster-restore")
    namespace.upgrade("muster", "restore.file=", "--wait")
    admin.wait_until_healthy()
    assert "made-before-the-backup" in admin.run("tokens", "list")
    run("helm", "-n", namespace.name, "uninstall", "muster")


def test_the_api_server_accepts_the_monitoring_objects(world: World) -> None:
    namespace = Namespace(world, "monitoring")
    for kind in ("podmonitors", "prometheusrules"):
        definition = Path(os.environ["PROMETHEUS_CRDS"], f"monitoring.coreos.com_{kind}.yaml")
        namespace.kubectl("create", "-f", str(definition))
        namespace.wait_for_crd(f"{kind}.monitoring.coreos.com")
    alerts = {"enabled": True, "disabled": ["MusterAgentsLost"], "repositoryUrl": "https://git.example.com/muster/"}
    monitoring = {"podMonitor": {"enabled": True}, "alerts": alerts, "dashboards": {"enabled": True}}
    namespace.install("muster", {"monitoring": monitoring, "server": {"nodeSelector": {"pool": "none"}}})

    monitor = namespace.get("podmonitor", "muster")["spec"]
    selector = ",".join(f"{key}={value}" for key, value in monitor["selector"]["matchLabels"].items())
    (pod,) = eventually("the pod", lambda: namespace.get("pods", "-l", f"{selector},!job-name")["items"])
    ports = [port["name"] for port in pod["spec"]["containers"][0]["ports"]]
    assert monitor["podMetricsEndpoints"][0]["port"] in ports

    spec = namespace.get("prometheusrule", "muster")["spec"]
    (namespace.directory / "rules.yaml").write_text(json.dumps(spec))
    run("promtool", "check", "rules", namespace.directory / "rules.yaml")
    rules = {rule["alert"]: rule for group in spec["groups"] for rule in group["rules"]}
    assert len(rules) == (DEPLOY / "monitoring/alerts.yaml").read_text().count("- alert:") - 1
    assert all('job="monitoring/muster"' in rule["expr"] and "job=~" not in rule["expr"] for rule in rules.values())
    runbook = "https://git.example.com/muster/docs/operate/runbooks.md#musternoleader"
    assert rules["MusterNoLeader"]["annotations"]["runbook_url"] == runbook
    assert_refused(namespace.attempt_upgrade("muster", "monitoring.alerts.disabled={Other}"), "no such alert: Other")
    assert_refused(namespace.attempt_upgrade("muster", "monitoring.podMonitor.enabled=false"), "would match no metrics")

    shipped = {f"muster-{path.name}": path.read_text() for path in (DEPLOY / "monitoring/dashboards").iterdir()}
    assert namespace.get("configmap", "muster-dashboards")["data"] == shipped


def test_a_cluster_replaces_a_lost_volume_and_grows_without_restarts(world: World) -> None:
    namespace = Namespace(world, "growth")

    def log(pod: str) -> str:
        return attempt("kubectl", "-n", namespace.name, "logs", pod).stdout

    namespace.kubectl("create", "secret", "generic", "own", f"--from-literal=token={secrets.token_hex(32)}")
    values = {"mode": "cluster", "adminToken": {"existingSecret": "own"}, "gateway": {"replicas": 1}}
    # The fourth node needs the fourth host.
    namespace.install("muster", {**values, "server": {"tolerations": [SPARE_TAINT]}}, "--wait")
    admin = namespace.admin("own")
    admin.run("tokens", "create", "made-on-three-nodes")
    first = namespace.pods("muster", "server", "gateway")
    assert len({pod.node for pod in first if pod.label("component") == "server"}) == 3
    for pod in first:
        code, metrics = request(pod.ip, 4323, "/metrics")
        assert code == 200 and "muster_" in metrics, metrics
    for pod in namespace.pods("muster", "server"):
        keys = pod.execute("busybox", "find", "/etc/muster", "-name", "*.key").split()
        assert keys == ["/etc/muster/peer/tls.key"], keys
        assert pod.execute("cat", *keys) == namespace.secret(f"{pod.name}-tls", "tls.key")
    eventually("the budget", lambda: namespace.get("pdb", "muster-server")["status"]["disruptionsAllowed"] == 1)

    namespace.kubectl("delete", "pvc/data-muster-2", "pod/muster-2", "--timeout=2m")
    eventually("the empty node's new ID", lambda: '"node":102' in log("muster-2"))
    status = admin.wait_until_healthy()
    assert {tuple(group) for group in voters(status)} == {(1, 3, 102)}, status

    upgrade_and_rebalance(namespace, "cluster.nodes=4")
    status = admin.wait_until_healthy()
    assert {node for group in voters(status) for node in group} == {1, 3, 4, 102}, status
    assert [pod.name for pod in first if pod.deleted or pod.restarts] == ["muster-2"]

    # A runbook written for 0.6.0 sets this after deleting a claim.
    upgrade_and_rebalance(namespace, "cluster.replacements.2=1")
    assert {node for group in voters(admin.wait_until_healthy()) for node in group} == {1, 3, 4, 102}

    namespace.kubectl("delete", "secret", "muster-3-tls")
    namespace.upgrade("muster", "cluster.nodes=4")
    eventually("the renewed certificate", lambda: "certificate replaced" in log("muster-3"))

    # An initial member still lists node 2 at the address of node 102.
    namespace.kubectl("delete", "pod", "muster-1", "--timeout=2m")
    admin.wait_until_healthy()
    assert "made-on-three-nodes" in admin.run("tokens", "list")

    for settings, reason in [
        ("cluster.nodes=3", "cluster.allowShrink"),
        ("cluster.initialMembers=1", "cluster.initialMembers is fixed"),
        ("cluster.name=other", "cluster.name is fixed"),
        ("cluster.replacements.2=0", "cannot decrease"),
        ("server.storage.className=fast", "server.storage.className is fixed"),
        ("server.storage.size=20Gi", "--cascade=orphan"),
    ]:
        assert_refused(namespace.attempt_upgrade("muster", settings), reason)
    run("helm", "-n", namespace.name, "uninstall", "muster")


def test_nodes_wait_for_hosts_of_their_own_unless_they_already_share_one(world: World) -> None:
    """The Secrets are missing, so no process starts."""
    namespace = Namespace(world, "placement")

    def hosts() -> list[str]:
        pods = namespace.get("pods", "-l", "app.kubernetes.io/component=server")["items"]
        judged = [pod for pod in pods if pod["spec"].get("nodeName") or pod["status"].get("conditions")]
        return sorted(pod["spec"].get("nodeName", "") for pod in judged)

    # The API server stores this size as 1536Mi, which an upgrade must not take for a change.
    server = {"nodeSelector": {"kubernetes.io/hostname": "node-a"}, "storage": {"size": "1.5Gi"}}
    values = {"mode": "cluster", "certificates": {"source": "existing"}, "server": server}
    namespace.install("muster", values)
    eventually("two pods without a host", lambda: hosts() == ["", "", "node-a"])

    run("helm", "-n", namespace.name, "uninstall", "muster")
    eventually("the pods to go", lambda: not hosts())
    namespace.install("muster", {**values, "cluster": {"spread": {"hosts": "ScheduleAnyway"}}})
    eventually("three pods on one host", lambda: hosts() == ["node-a"] * 3)
    upgraded = namespace.attempt_upgrade("muster", "cluster.spread.hosts=DoNotSchedule")
    assert upgraded.returncode == 0 and "several nodes run on one host" in upgraded.stdout, upgraded
    assert "affinity" not in namespace.get("statefulset", "muster")["spec"]["template"]["spec"]

    namespace.kubectl("delete", "statefulset", "muster", "--cascade=orphan", "--wait=false")
    eventually("the deletion", lambda: not namespace.get("statefulsets")["items"])
    namespace.upgrade("muster", "server.storage.size=2Gi")
    run("helm", "-n", namespace.name, "uninstall", "muster")


def test_the_api_server_accepts_the_optional_objects(world: World) -> None:
    """Nothing issues the certificates, so no process starts."""
    namespace = Namespace(world, "options")
    for kind in ("certificates", "issuers"):
        definition = Path(os.environ["CERT_MANAGER_CRDS"], f"cert-manager.io_{kind}.yaml")
        namespace.kubectl("create", "-f", str(definition))
        namespace.wait_for_crd(f"{kind}.cert-manager.io")
    peers = [{"namespaceSelector": {"matchLabels": {"team": "platform"}}}]
    placement = {"nodeSelector": {"pool": "none"}, "tolerations": [{"operator": "Exists"}], "podLabels": {"a": "b"}}
    values = {
        "mode": "cluster",
        "cluster": {"region": "eu", "zoneLabel": "topology.kubernetes.io/zone"},
        "certificates": {"source": "cert-manager"},
        "server": placement,
        "gateway": {"autoscaling": {"enabled": True}, **placement},
        "service": {"type": "LoadBalancer"},
        "ingress": {name: {"host": f"{name}.example.com", "tlsSecret": "public"} for name in ("opamp", "api")},
        "networkPolicy": {"agentsFrom": peers, "operatorsFrom": peers, "metricsFrom": peers},
    }
    namespace.install("muster", values)
    assert "api.example.com" in namespace.get("certificate", "muster-tls")["spec"]["dnsNames"]
    assert len(namespace.get("ingress,hpa,networkpolicy,issuer")["items"]) == 6
    # The pods pass admission.
    eventually("the pods", lambda: len(namespace.get("pods")["items"]) == 4)

    namespace.upgrade("muster", "certificates.issuerRef.name=own,certificates.issuerRef.kind=ClusterIssuer")
    assert namespace.get("issuers")["items"] == []
    node = namespace.get("certificate", "muster-3-tls")["spec"]
    assert (node["issuerRef"]["name"], node["dnsNames"]) == ("own", ["node-3.muster.muster", "node.muster.muster"])
