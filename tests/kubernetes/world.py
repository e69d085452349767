"""What a test works with: the shared parts, and a Kubernetes namespace of its own."""

import base64
import contextlib
import json
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from common import DEPLOY, MUSTER, Json, attempt, eventually, run
from pods import Pod, Pods

# Every node offers the machine's cores, so the charts' own requests would not fit side by side.
SMALL = {"resources": {"requests": {"cpu": "10m", "memory": "64Mi"}}}
VALUES: dict[str, Json] = {
    "muster": {"image": {"repository": "muster"}, "server": SMALL, "gateway": SMALL, "cluster": {"minReadySeconds": 5}},
    "muster-collectors": {
        "image": {"repository": "muster-collector"},
        **dict.fromkeys(("agent", "gateway", "cluster"), SMALL),
    },
}


def merged(base: Json, top: Json) -> Json:
    both = {key for key in base.keys() & top.keys() if isinstance(base[key], dict) and isinstance(top[key], dict)}
    return {**base, **top, **{key: merged(base[key], top[key]) for key in both}}


@dataclass(frozen=True)
class World:
    directory: Path
    pods: Pods


class Namespace:
    """Enforces a Pod Security Standard. Each release is named after its chart."""

    def __init__(self, world: World, name: str, standard: str = "restricted") -> None:
        self.name = name
        self.directory = world.directory / name
        self.charts = DEPLOY / "helm"
        self._pods = world.pods
        self.directory.mkdir()
        self.kubectl("create", "namespace", name)
        self.kubectl("label", "namespace", name, f"pod-security.kubernetes.io/enforce={standard}")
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
        values = merged(VALUES[chart], values)
        run(*self._helm("install", chart), "--values=-", *options, stdin=json.dumps(values))

    def upgrade(self, chart: str, settings: str, *options: str) -> None:
        run(*self._helm("upgrade", chart), "--reuse-values", "--set", settings, *options)

    def attempt_upgrade(self, chart: str, settings: str) -> subprocess.CompletedProcess[str]:
        return attempt(*self._helm("upgrade", chart), "--reuse-values", "--set", settings)

    def _helm(self, verb: str, chart: str) -> list[str | Path]:
        return ["helm", "-n", self.name, verb, chart, self.charts / chart, "--timeout=5m"]

    def pods(self, chart: str, *components: str) -> list[Pod]:
        """Includes deleted pods."""
        return [
            it for it in self._pods.of(self.name) if it.label("name") == chart and it.label("component") in components
        ]

    def release_pods(self, release: str) -> list[Pod]:
        """Includes deleted pods."""
        return [it for it in self._pods.of(self.name) if it.label("instance") == release]

    def wait_for(self, workload: str) -> None:
        self.kubectl("rollout", "status", workload, "--timeout=5m")

    @contextlib.contextmanager
    def muster_down(self, admin: "Cli") -> Iterator[None]:
        """In cluster mode the gateways stay up, with no node behind them."""
        replicas = self.get("statefulset", "muster")["spec"]["replicas"]
        self.kubectl("scale", "statefulset/muster", "--replicas=0")
        servers = (
            "get",
            "pods",
            "-l",
            "app.kubernetes.io/name=muster,app.kubernetes.io/component=server",
            "-o",
            "name",
        )
        eventually("Muster to stop", lambda: not self.kubectl(*servers), 180)
        yield
        self.kubectl("scale", "statefulset/muster", f"--replicas={replicas}")
        self.wait_for("statefulset/muster")
        admin.wait_until_healthy()

    def claim(self, name: str) -> Path:
        return Path(self.get("pv", self.get("pvc", name)["spec"]["volumeName"])["spec"]["local"]["path"])

    def address(self, service: str) -> str:
        return str(self.get("service", service)["spec"]["clusterIP"])

    def assert_no_crashes(self, chart: str, *components: str) -> None:
        """No container has restarted, and the deleted ones exited cleanly within their grace period."""
        for pod in self.pods(chart, *components):
            assert not pod.restarts and not any(pod.exit_codes), f"{pod.name}: {pod.manifest['status']}"

    def connect(self, admin: "Cli") -> Json:
        """Creates the Secret that collectors need. Returns the values that point our chart for them at it."""
        token = admin.run("tokens", "create", "kubernetes", "--accept=kubernetes").strip()
        files = (f"--from-file={self.directory / 'ca.crt'}", f"--from-literal=token={token}")
        self.kubectl("create", "secret", "generic", "muster", *files)
        muster = {
            "endpoint": f"wss://muster.{self.name}.svc:4320/v1/opamp",
            "tokenSecret": "muster",
            "caSecret": "muster",
        }
        return {"clusterName": "test", "muster": muster, "supervisor": {"applyTimeout": "12s"}}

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

    def show(self, *arguments: str) -> str:
        """Also prints the command and its output, from which the manual takes its examples."""
        output = self.run(*arguments)
        print(f"$ muster {' '.join(arguments)}\n{output}")
        return output

    def attempt(self, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
        return attempt(MUSTER, *arguments, env=self.env)

    def json(self, *arguments: str) -> Json:
        found: Json = json.loads(self.run(*arguments, "-o", "json"))
        return found

    def agents(self, selector: str) -> list[Json]:
        """The connected agents that match."""
        agents = self.json("agents", "list", "-l", selector)["agents"]
        return [agent for agent in agents if agent["connection"] == "CONNECTION_CONNECTED"]

    def assert_protected(self, *options: str) -> str:
        """Waits for the counts that are still on their way, and returns the verdict's line."""
        deadline = time.monotonic() + 180
        while (result := self.attempt("leaks", *options)).returncode == 10 and time.monotonic() < deadline:
            time.sleep(3)
        assert result.returncode == 0 and result.stdout.startswith("Protected"), result.stdout + result.stderr
        return result.stdout.splitlines()[0]

    def wait_until_healthy(self) -> Json:
        eventually("the API", lambda: attempt(MUSTER, "tokens", "list", env=self.env).returncode == 0)
        return self.json("cluster", "status", "--wait=60s")
