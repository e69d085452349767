"""A real etcd, API server, controller manager and scheduler."""

import contextlib
import http.client
import json
import os
import secrets
import ssl
import subprocess
from pathlib import Path

from common import Json, attempt, eventually, run
from containers import BRIDGE

# Without the node lifecycle controller, which would evict the pods of nodes that send no heartbeats.
CONTROLLERS = (
    "cronjob,daemonset,deployment,disruption,endpointslice,garbagecollector,job,persistentvolume-binder,"
    "pvc-protection,replicaset,serviceaccount,statefulset"
)


class Api:
    """Starts the control plane, and points kubectl and helm at it."""

    def __init__(self, directory: Path) -> None:
        def start(*command: str) -> None:
            with (directory / f"{command[0]}.log").open("wb") as log:
                subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)

        self._token = secrets.token_hex(32)
        (directory / "tokens.csv").write_text(f"{self._token},admin,admin,system:masters\n")
        run("openssl", "genrsa", "-out", directory / "accounts.key", "2048")
        authority = directory / "apiserver.crt"
        server = {"server": "https://127.0.0.1:6443", "certificate-authority": str(authority)}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "admin", "user": {"token": self._token}}],
        }
        kubeconfig = directory / "kubeconfig"
        kubeconfig.touch(0o600)
        kubeconfig.write_text(json.dumps(config))
        os.environ["KUBECONFIG"] = str(kubeconfig)

        start("etcd", "--data-dir=etcd")
        start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            f"--advertise-address={BRIDGE}",
            "--cert-dir=.",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-account-issuer=https://localhost",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key",
            "--service-cluster-ip-range=10.43.0.0/16",
            "--disable-admission-plugins=TaintNodesByCondition",
        )
        eventually("the API server", lambda: attempt("kubectl", "get", "--raw=/readyz").returncode == 0)
        self._tls = ssl.create_default_context(cafile=authority)
        client = (f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0")
        start("kube-controller-manager", *client, f"--controllers={CONTROLLERS}", "--pvclaimbinder-sync-period=1s")
        start("kube-scheduler", *client)

    def call(self, method: str, path: str, body: Json | None = None, tolerate: tuple[int, ...] = ()) -> Json:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind}
        connection = http.client.HTTPSConnection("127.0.0.1", 6443, timeout=60, context=self._tls)
        with contextlib.closing(connection):
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            result: Json = json.load(response)
        assert response.status < 300 or response.status in tolerate, f"{method} {path}: {result}"
        return result

    def items(self, path: str) -> list[Json]:
        found: list[Json] = self.call("GET", path)["items"]
        return found
