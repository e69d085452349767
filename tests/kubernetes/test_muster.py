"""The Muster chart, installed and upgraded."""

import os
import secrets
import time
from pathlib import Path

from common import Json, assert_refused, eventually, run
from containers import request
from world import Namespace, World


def voters(status: Json) -> list[list[int]]:
    return [sorted(replica["node"] for replica in group["replicas"] if replica["votes"]) for group in status["groups"]]


def upgrade_and_rebalance(namespace: Namespace, settings: str) -> None:
    namespace.upgrade("muster", settings, "--wait")
    job = ("job", "--selector=app.kubernetes.io/component=rebalance")
    namespace.kubectl("wait", "--for=condition=complete", "--timeout=90s", *job)


def test_a_single_server_is_upgraded_backed_up_and_restored_as_a_cluster(world: World) -> None:
    namespace = Namespace(world, "single")
    namespace.kubectl("create", "secret", "generic", "backup-key", f"--from-literal=key={secrets.token_hex(32)}")
    # The schedule is 29 February, so that only the Jobs created below run.
    backup = {"enabled": True, "keep": 2, "keySecret": "backup-key", "schedule": "0 0 29 2 *"}
    namespace.install("muster", {"backup": backup}, "--wait")
    admin = namespace.admin()
    (pod,) = namespace.pods("muster", "server")
    assert pod.container
    pod.container.execute("muster", "tokens", "create", "made-before-the-upgrade")

    namespace.upgrade("muster", "certificates.extraNames={muster.example.com},logFormat=text", "--wait")
    admin.wait_until_healthy()
    assert "made-before-the-upgrade" in admin.run("tokens", "list")
    assert "DNS:muster.example.com" in run("openssl", "x509", "-text", stdin=namespace.secret("muster-tls", "tls.crt"))
    assert len(namespace.pods("muster", "server")) == 2
    assert_refused(namespace.attempt_upgrade("muster", "mode=cluster"), "mode cannot change")
    assert_refused(namespace.attempt_upgrade("muster", "restore.file=a.bak"), "would stop a running release")

    made = []
    for job in ("first", "second", "third"):
        namespace.kubectl("create", "job", job, "--from=cronjob/muster-backup")
        namespace.kubectl("wait", "--for=condition=complete", "--timeout=60s", f"job/{job}")
        made.append(max(os.listdir(namespace.claim("muster-backups"))))
        # File names have a resolution of one second.
        time.sleep(1)
    assert sorted(os.listdir(namespace.claim("muster-backups"))) == made[1:]
    namespace.assert_no_crashes("muster", "server")

    run("helm", "-n", namespace.name, "uninstall", "muster")
    namespace.kubectl("delete", "pvc", "data-muster-1", "--timeout=60s")
    values = {"mode": "cluster", "cluster": {"initialMembers": 1}, "backup": backup, "restore": {"file": made[-1]}}
    namespace.install("muster", values)
    namespace.kubectl("wait", "--for=condition=complete", "--timeout=60s", "job/muster-restore")
    upgrade_and_rebalance(namespace, "restore.file=")
    status = admin.wait_until_healthy()
    assert {tuple(group) for group in voters(status)} == {(1, 2, 3)}, status
    assert "made-before-the-upgrade" in admin.run("tokens", "list")
    run("helm", "-n", namespace.name, "uninstall", "muster")


def test_a_cluster_replaces_a_lost_volume_and_grows_without_restarts(world: World) -> None:
    namespace = Namespace(world, "growth")
    namespace.kubectl("create", "secret", "generic", "own", f"--from-literal=token={secrets.token_hex(32)}")
    values = {"mode": "cluster", "adminToken": {"existingSecret": "own"}, "gateway": {"replicas": 1}}
    namespace.install("muster", values, "--wait")
    admin = namespace.admin("own")
    admin.run("tokens", "create", "made-on-three-nodes")
    first = namespace.pods("muster", "server", "gateway")
    assert len({pod.manifest["spec"]["nodeName"] for pod in first if pod.component == "server"}) == 3
    for pod in first:
        code, metrics = request(pod.host.ip, 4323, "/metrics")
        assert code == 200 and "muster_" in metrics, metrics
    eventually("the budget", lambda: namespace.get("pdb", "muster-server")["status"]["disruptionsAllowed"] == 1)

    namespace.kubectl("delete", "pvc/data-muster-2", "pod/muster-2", "--timeout=60s")
    log = namespace.directory / "muster-2.log"
    eventually("the empty node's refusal", lambda: "has had another data directory" in log.read_text())
    upgrade_and_rebalance(namespace, "cluster.replacements.2=1")
    status = admin.wait_until_healthy()
    assert {tuple(group) for group in voters(status)} == {(1, 3, 102)}, status

    # This Job finds node 2 already gone.
    upgrade_and_rebalance(namespace, "cluster.nodes=4")
    status = admin.wait_until_healthy()
    assert {node for group in voters(status) for node in group} == {1, 3, 4, 102}, status
    assert [pod.name for pod in first if pod.deleted or pod.exits] == ["muster-2"]

    # An initial member still lists node 2 at the address of node 102.
    namespace.kubectl("delete", "pod", "muster-1", "--timeout=60s")
    admin.wait_until_healthy()
    assert "made-on-three-nodes" in admin.run("tokens", "list")

    for settings, reason in [
        ("cluster.nodes=3", "cluster.allowShrink"),
        ("cluster.initialMembers=1", "cluster.initialMembers is fixed"),
        ("cluster.name=other", "cluster.name is fixed"),
        ("cluster.replacements.2=0", "cannot decrease"),
    ]:
        assert_refused(namespace.attempt_upgrade("muster", settings), reason)
    run("helm", "-n", namespace.name, "uninstall", "muster")


def test_the_api_server_accepts_the_optional_objects(world: World) -> None:
    """Nothing issues the certificates, so no process starts."""
    namespace = Namespace(world, "options")
    for kind in ("certificates", "issuers"):
        definition = Path(os.environ["CERT_MANAGER_CRDS"], f"cert-manager.io_{kind}.yaml")
        namespace.kubectl("create", "-f", str(definition))
        namespace.kubectl("wait", "--for=condition=established", f"crd/{kind}.cert-manager.io")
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
