"""What a test works with: the shared parts, and a Kubernetes namespace of its own."""

import base64
import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

from common import DEPLOY, MUSTER, Json, attempt, eventually, run
from containers import Network
from images import Image
from kubelet import Kubelet
from pods import Pod

IMAGES = {"muster": "muster", "muster-collectors": "muster-collector"}


@dataclass(frozen=True)
class World:
    directory: Path
    images: dict[str, Image]
    network: Network
    kubelet: Kubelet


class Namespace:
    """Enforces the restricted Pod Security Standard. Each release is named after its chart."""

    def __init__(self, world: World, name: str) -> None:
        self.name = name
        self.directory = world.directory / name
        self._kubelet = world.kubelet
        self.directory.mkdir()
        self.kubectl("create", "namespace", name)
        self.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
        eventually("the default service account", lambda: self.kubectl("get", "serviceaccounts", "-o", "name"))

    def kubectl(self, *arguments: str) -> str:
        return run("kubectl", "-n", self.name, *arguments)

    def get(self, *arguments: str) -> Json:
        found: Json = json.loads(self.kubectl("get", *arguments, "-o", "json"))
        return found

    def wait_for_crd(self, name: str) -> None:
        """`kubectl wait` fails on a CRD that has no status yet."""
        eventually(f"the CRD {name}", lambda: attempt("kubectl", "get", name).returncode == 0)

    def secret(self, name: str, key: str) -> str:
        return base64.b64decode(self.get("secret", name)["data"][key]).decode()

    def install(self, chart: str, values: Json, *options: str) -> None:
        values = {"image": {"repository": IMAGES[chart]}, **values}
        run(*self._helm("install", chart), "--values=-", *options, stdin=json.dumps(values))

    def upgrade(self, chart: str, settings: str, *options: str) -> None:
        run(*self._helm("upgrade", chart), "--reuse-values", "--set", settings, *options)

    def attempt_upgrade(self, chart: str, settings: str) -> subprocess.CompletedProcess[str]:
        return attempt(*self._helm("upgrade", chart), "--reuse-values", "--set", settings)

    def _helm(self, verb: str, chart: str) -> list[str | Path]:
        return ["helm", "-n", self.name, verb, chart, DEPLOY / "helm" / chart, "--timeout=2m"]

    def pods(self, chart: str, *components: str) -> list[Pod]:
        """Includes deleted pods."""
        return [
            pod
            for pod in self._kubelet.pods(self.name)
            if pod.manifest["metadata"]["labels"]["app.kubernetes.io/name"] == chart and pod.component in components
        ]

    def claim(self, name: str) -> Path:
        return self._kubelet.objects.claims[self.name, name]

    def assert_no_crashes(self, chart: str, *components: str) -> None:
        """No container has restarted, and the deleted ones exited cleanly within their grace period."""
        for pod in self.pods(chart, *components):
            assert pod.exits == [] or (pod.deleted and pod.exits == [0]), f"{pod.log}: exit codes {pod.exits}"
            assert not any(pod.sidecar_exits), f"{pod.log}: exit codes of sidecars {pod.sidecar_exits}"

    def admin(self, token_secret: str = "muster-admin") -> "Cli":
        """Keeps the current token and CA, so later calls also show that an upgrade preserved both."""
        authority = self.directory / "ca.crt"
        authority.write_text(self.secret("muster-tls", "ca.crt"))
        server = f"https://muster.{self.name}.svc:4321"
        token = self.secret(token_secret, "token")
        cli = Cli({"MUSTER_SERVER": server, "MUSTER_CA_FILE": str(authority), "MUSTER_TOKEN": token})
        cli.wait_until_healthy()
        return cli


@dataclass(frozen=True)
class Cli:
    env: dict[str, str]

    def run(self, *arguments: str | Path) -> str:
        return run(MUSTER, *arguments, env=self.env)

    def json(self, *arguments: str) -> Json:
        found: Json = json.loads(self.run(*arguments, "-o", "json"))
        return found

    def agents(self, selector: str) -> list[Json]:
        """The connected agents that match."""
        agents = self.json("agents", "list", "-l", selector)["agents"]
        return [agent for agent in agents if agent["link"] == "connected"]

    def wait_until_healthy(self) -> Json:
        eventually("the API", lambda: attempt(MUSTER, "tokens", "list", env=self.env).returncode == 0)
        return self.json("cluster", "status", "--wait=60s")
