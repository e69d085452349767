"""The Operator's real opamp-bridge against the API server. No Operator runs, so the resources get no pods."""

import contextlib
import json
import os
import secrets
import subprocess
from collections.abc import Iterator
from pathlib import Path

import yaml

from common import MUSTER, Json, assert_refused, attempt, eventually, run
from world import Cli, Namespace, World

OPAMP, API = "127.0.0.1:14320", "127.0.0.1:14321"
BRIDGES = "service.name = io.opentelemetry.operator-opamp-bridge"
MANAGED = {"opentelemetry.io/opamp-managed": "true"}
REPORTING = {"opentelemetry.io/opamp-reporting": "true"}
CAPABILITIES = (
    "ReportsStatus",
    "ReportsHealth",
    "ReportsEffectiveConfig",
    "AcceptsRemoteConfig",
    "ReportsRemoteConfig",
)
START = ("rollout", "start", "operator", "--plan=fast", "--yes", "--wait", "--timeout=2m")
PLAN = {"apiVersion": "muster/v1", "kind": "Plan", "metadata": {"name": "fast"}, "spec": {"waves": [{"size": 1}]}}


def resource(verbosity: str, labels: dict[str, str] = MANAGED, **spec: object) -> Json:
    config = {
        "receivers": {"otlp": {"protocols": {"grpc": {}}}},
        "exporters": {"debug": {"verbosity": verbosity}},
        "service": {"pipelines": {"logs": {"receivers": ["otlp"], "exporters": ["debug"]}}},
    }
    return {
        "apiVersion": "opentelemetry.io/v1beta1",
        "kind": "OpenTelemetryCollector",
        "metadata": {"labels": labels},
        "spec": {
            # The Operator's webhook would fill this in.
            "upgradeStrategy": "automatic",
            # Kubernetes drops the false and rewrites the quantity; neither is drift.
            "hostNetwork": False,
            "resources": {"limits": {"memory": "1024Mi"}},
            "config": config,
            **spec,
        },
    }


@contextlib.contextmanager
def process(log: Path, *command: str | Path) -> Iterator[None]:
    with log.open("ab") as out, subprocess.Popen(command, stdout=out, stderr=out) as child:
        try:
            yield
        finally:
            child.kill()


class Fleet:
    """A server, and the collectors of one namespace."""

    def __init__(self, namespace: Namespace) -> None:
        self.namespace = namespace
        token = namespace.directory / "data/admin.token"
        eventually("the admin token", token.exists)
        self.admin = Cli({"MUSTER_SERVER": f"http://{API}", "MUSTER_TOKEN": token.read_text().strip()})
        self.admin.wait_until_healthy()
        self._token = self.admin.run("tokens", "create", "bridge").strip()

    def bridge(self) -> contextlib.AbstractContextManager[None]:
        settings = {
            "endpoint": f"ws://{OPAMP}/v1/opamp",
            "headers": {"Authorization": f"Bearer {self._token}"},
            "capabilities": dict.fromkeys(CAPABILITIES, True),
            "description": {"non_identifying_attributes": {"k8s.cluster.name": "test"}},
        }
        path = self.namespace.directory / "bridge.yaml"
        path.write_text(yaml.safe_dump(settings))
        return process(
            self.namespace.directory / "bridge.log",
            os.environ["OPAMP_BRIDGE"],
            f"--config-file={path}",
            f"--kubeconfig-path={os.environ['KUBECONFIG']}",
            "--listen-addr=127.0.0.1:0",
            "--health-listen-addr=127.0.0.1:0",
            "--heartbeat-interval=1s",
        )

    def create(self, name: str, body: Json) -> None:
        body = {**body, "metadata": {**body["metadata"], "name": name}}
        run("kubectl", "-n", self.namespace.name, "create", "-f", "-", stdin=json.dumps(body))

    def verbosities(self) -> dict[str, str]:
        items = self.namespace.get("opentelemetrycollectors")["items"]
        return {it["metadata"]["name"]: it["spec"]["config"]["exporters"]["debug"]["verbosity"] for it in items}

    def apply(self, **collectors: Json) -> None:
        def files(resources: dict[str, Json]) -> dict[str, str]:
            return {f"{self.namespace.name}/{name}": yaml.safe_dump(body) for name, body in resources.items()}

        baseline = files({"edge": resource("basic")})
        role = {"name": "bridge", "selector": BRIDGES, "config": files(collectors), "baseline": baseline}
        spec = {"precedence": 1, "identity": ["k8s.cluster.name"], "roles": [role]}
        family = {"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "operator"}, "spec": spec}
        path = self.namespace.directory / "family.yaml"
        path.write_text(yaml.safe_dump_all([PLAN, family]))
        self.admin.run("apply", "-f", path)

    def roll_out(self, **collectors: Json) -> None:
        self.apply(**collectors)
        self.admin.run(*START)

    def preview(self) -> str:
        result = attempt(MUSTER, "preview", "operator", "--plan=fast", env=self.admin.env)
        return result.stdout + result.stderr

    def agent(self) -> Json:
        agents: list[Json] = eventually("the bridge", lambda: self.admin.agents(BRIDGES))
        return agents[-1]


def test_a_role_configures_collectors_through_the_bridge_and_deletes_only_its_own(world: World) -> None:
    namespace = Namespace(world, "bridged")
    run("kubectl", "apply", "--server-side", "-f", os.environ["COLLECTOR_CRD"])
    namespace.wait_for_crd("opentelemetrycollectors.opentelemetry.io")
    serve = ("serve", f"--data-dir={namespace.directory / 'data'}", f"--opamp-listen={OPAMP}", f"--api-listen={API}")
    with process(namespace.directory / "muster.log", MUSTER, *serve, "--require-tokens"):
        fleet = Fleet(namespace)
        secret = secrets.token_hex(8)
        fleet.create("edge", resource("basic", mode="daemonset"))
        fleet.create("theirs", resource("basic", env=[{"name": "API_KEY", "value": secret}]))
        fleet.create("watched", resource("basic", REPORTING))
        with fleet.bridge():
            uid = fleet.agent()["uid"]
            listed = fleet.admin.json("agents", "get", uid)["collectors"]
            assert [(it["name"], it["managed"]) for it in listed] == [
                ("edge", True),
                ("theirs", True),
                ("watched", False),
            ]
            assert "watched" in fleet.admin.show("agents", "get", uid)
            shown = fleet.admin.run("agents", "get", uid, "--effective")
            assert "API_KEY" in shown and secret not in shown
            first_rollouts(fleet)
            fleet.create("late", resource("basic"))
        # A new process adopts every managed resource, and would delete `late`.
        with fleet.bridge():
            eventually("a new bridge", lambda: fleet.agent()["uid"] != uid)
            withheld = "config withheld: the bridge would delete bridged/late,"
            eventually("the reason", lambda: any(withheld in it for it in fleet.agent()["conditions"]))
            assert "late" in fleet.verbosities()
            namespace.kubectl("label", "opentelemetrycollector", "late", "opentelemetry.io/opamp-managed-")
            eventually("the stable revision", lambda: fleet.agent()["agent_state"] == "AGENT_STATE_CONVERGED")
            assert sorted(fleet.verbosities()) == ["edge", "late", "theirs", "watched"]

            edit = {"spec": {"config": {"exporters": {"debug": {"verbosity": "basic"}}}}}
            namespace.kubectl("patch", "opentelemetrycollector", "edge", "--type=merge", "-p", json.dumps(edit))
            eventually("drift", lambda: fleet.agent()["agent_state"] == "AGENT_STATE_DRIFTED")


def first_rollouts(fleet: Fleet) -> None:
    others = {"theirs": "basic", "watched": "basic"}
    fleet.apply(edge=resource("normal"), extra=resource("normal"))
    assert "the bridge would delete bridged/theirs, which this family did not create" in fleet.preview()
    fleet.namespace.kubectl("label", "opentelemetrycollector", "theirs", "opentelemetry.io/opamp-reporting=true")
    eventually("the new label", lambda: "would delete" not in fleet.preview())
    assert "~ bridged/edge.config.exporters.debug.verbosity" in fleet.preview(), fleet.preview()

    # The API server refuses one resource, and the bridge applies the others.
    fleet.apply(edge=resource("normal"), extra=resource("normal"), bad=resource("normal", mode="nonsense"))
    assert_refused(attempt(MUSTER, *START, env=fleet.admin.env), "rolled back")
    assert fleet.verbosities() == {"edge": "basic", **others}

    fleet.roll_out(edge=resource("normal"), extra=resource("normal"))
    assert fleet.verbosities() == {"edge": "normal", "extra": "normal", **others}
    assert fleet.agent()["agent_state"] == "AGENT_STATE_CONVERGED"
    fleet.roll_out(edge=resource("detailed"))
    assert fleet.verbosities() == {"edge": "detailed", **others}
