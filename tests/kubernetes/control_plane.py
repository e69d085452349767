"""A real etcd, API server, controller manager, scheduler and DNS server."""

import json
import os
import secrets
import subprocess
from pathlib import Path

from common import attempt, eventually, run
from network import HOST, SERVICES

# Without that controller, the node that has no kubelet keeps its pods.
CONTROLLERS = "*,-node-lifecycle-controller"

COREFILE = """.:53 {{
    bind {host}
    kubernetes cluster.local {{
        kubeconfig {kubeconfig} test
        ttl 2
    }}
}}
"""


def start(directory: Path) -> None:
    """Also points kubectl and helm at it."""

    def spawn(*command: str) -> None:
        with (directory / f"{command[0]}.log").open("wb") as log:
            subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)

    kubeconfig = write_credentials(directory)
    os.environ["KUBECONFIG"] = str(kubeconfig)
    spawn("etcd", "--data-dir=etcd")
    spawn(
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--advertise-address={HOST}",
        "--tls-cert-file=api.crt",
        "--tls-private-key-file=api.key",
        "--token-auth-file=tokens.csv",
        "--authorization-mode=RBAC",
        "--service-account-issuer=https://localhost",
        "--service-account-key-file=api.key",
        "--service-account-signing-key-file=api.key",
        f"--service-cluster-ip-range={SERVICES}",
        "--kubelet-preferred-address-types=InternalIP",
        "--disable-admission-plugins=TaintNodesByCondition",
    )
    eventually("the API server", lambda: attempt("kubectl", "get", "--raw=/readyz").returncode == 0)
    client = (f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0")
    spawn(
        "kube-controller-manager",
        *client,
        f"--controllers={CONTROLLERS}",
        "--pvclaimbinder-sync-period=2s",
        "--root-ca-file=api.crt",
        "--service-account-private-key-file=api.key",
        "--flex-volume-plugin-dir=volume-plugins",
    )
    spawn("kube-scheduler", *client)
    (directory / "Corefile").write_text(COREFILE.format(host=HOST, kubeconfig=kubeconfig))
    spawn("coredns")


def write_credentials(directory: Path) -> Path:
    """Returns the admin's kubeconfig, which the nodes use too."""
    token, certificate = secrets.token_hex(32), directory / "api.crt"
    (directory / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    subject = f"-subj /CN=api -addext subjectAltName=IP:127.0.0.1,IP:{HOST},IP:10.43.0.1"
    run("openssl", "req", "-x509", "-nodes", *subject.split(), "-keyout", directory / "api.key", "-out", certificate)
    server = {"server": f"https://{HOST}:6443", "certificate-authority": str(certificate)}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "admin", "user": {"token": token}}],
    }
    kubeconfig = directory / "kubeconfig"
    kubeconfig.touch(0o600)
    kubeconfig.write_text(json.dumps(config))
    return kubeconfig
