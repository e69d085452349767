"""The two short routes from a running release to Protected, with the commands of docs/guides/adoption.md."""

import json
import os
import time
from pathlib import Path

import starter
from common import DEPLOY, MUSTER, Json, attempt, eventually, run
from images import COMPLETE
from pods import Pod
from records import Application, Backend, print_records
from world import SMALL, Namespace, World, merged

CHART = os.environ.get("UPSTREAM_CHART") or str(Path(__file__).with_name("plain-chart"))
OVERLAY = DEPLOY / "overlays/personal-data.yaml"
COMMANDS_MAX = 6


class Company:
    """Has installed Muster, and runs releases of upstream's chart in a namespace of their own."""

    def __init__(self, world: World, name: str, values: Json | None = None) -> None:
        self.muster = Namespace(world, f"{name}-muster")
        self.muster.install("muster", values or {}, "--wait")
        self.admin = self.muster.admin()
        self.endpoint = f"wss://muster.{self.muster.name}.svc:4320/v1/opamp"
        self.namespace = Namespace(world, name, "privileged")
        self.backend = Backend("k8s.pod.start_time", "k8s.node.memory.usage")
        self.commands: list[str] = []
        (self.namespace.directory / "muster").symlink_to(MUSTER)

    def install(self, release: str, mode: str, placement: Json | None = None) -> Path:
        """Returns its values. otelcol-muster has no jaeger or zipkin receiver, and tests cannot share host ports."""
        exporters = {"exporters": ["otlp_http"]}
        ports = ("otlp", "otlp-http", "jaeger-compact", "jaeger-thrift", "jaeger-grpc", "zipkin")
        values: Json = {
            "mode": mode,
            "fullnameOverride": f"{self.namespace.name}-{release}",
            "image": {"repository": "otel/opentelemetry-collector-contrib", "tag": COMPLETE},
            "replicaCount": 2,
            # Only root's group may read pod logs.
            "podSecurityContext": {"supplementalGroups": [0]},
            "resources": SMALL["resources"] | {"limits": {"memory": "512Mi"}},
            "ports": {name: {"hostPort": None} for name in ports},
            "presets": {"kubernetesAttributes": {"enabled": True}, "logsCollection": {"enabled": mode == "daemonset"}},
            "config": {
                "receivers": {"jaeger": None, "zipkin": None},
                "exporters": {"otlp_http": {"endpoint": self.backend.endpoint}},
                "service": {"pipelines": {"logs": exporters, "metrics": None, "traces": None}},
            },
        }
        if mode == "daemonset":
            # Other tests print records too.
            values["config"]["receivers"]["file_log"] = {
                "include": [f"/var/log/pods/{self.namespace.name}_*/app/*.log"]
            }
        file = self.namespace.directory / f"{release}.json"
        file.write_text(json.dumps(values | (placement or {})))
        run("helm", "-n", self.namespace.name, "install", release, CHART, "-f", file, "--wait")
        return file

    def type(self, line: str) -> str:
        """Runs and counts one command line of the user's."""
        self.commands.append(line)
        directory = self.namespace.directory
        env = {**self.admin.env, "PATH": f"{directory}:{os.environ['PATH']}"}
        return run("bash", "-euo", "pipefail", "-c", f"cd {directory}; {line}", env=env)

    def create_secret(self, options: str = "") -> None:
        token = f"$(muster tokens create otel {options})"
        entries = f'--from-file={self.admin.env["MUSTER_CA_FILE"]} --from-literal=token="{token}"'
        self.type(f"kubectl -n {self.namespace.name} create secret generic muster {entries}")

    def connect(self, release: str, options: str = "") -> list[str]:
        status = f"helm status {release} -n {self.namespace.name} -o yaml"
        connect = f"muster connect -f - --cluster prod --endpoint {self.endpoint} --chart {CHART} {options}"
        return self.type(f"{status} | {connect}").strip().split(" &&\n")

    def pods(self, release: str) -> list[Pod]:
        return [it for it in self.namespace.release_pods(release) if not it.deleted]

    def workload(self, release: str) -> str:
        kinds = "daemonsets,deployments,statefulsets"
        return self.namespace.kubectl("get", kinds, "-l", f"app.kubernetes.io/instance={release}", "-o", "name").strip()

    def assert_rolled_once(self, release: str, count: int) -> None:
        self.namespace.wait_for(self.workload(release))
        eventually("the new pods", lambda: [it.ready for it in self.pods(release)] == [True] * count)
        pods = self.namespace.release_pods(release)
        assert len(pods) == 2 * count and not any(pod.restarts for pod in pods), [pod.name for pod in pods]

    def assert_protected(self, release: str, route: str, started: float) -> None:
        assert len(self.commands) <= COMMANDS_MAX, self.commands
        with Application("masked", lambda: self.pods(release)) as application:
            verdict = self.admin.assert_protected()
            seconds = time.monotonic() - started
            self.backend.wait_for_more("masked")
        self.backend.assert_complete("masked", application.accepted)
        assert "masked" not in self.backend.unmasked
        print(f"{route}: {verdict}, after {seconds:.0f} s and {len(self.commands)} commands")
        print("\n".join(f"  $ {it}" for it in self.commands))

    def restart(self, release: str) -> None:
        self.namespace.kubectl("rollout", "restart", self.workload(release))


def test_a_release_is_rendered_and_protected_with_one_roll(world: World) -> None:
    company = Company(world, "rendered")
    name = company.namespace.name
    values = company.install("otel", "daemonset")

    started = time.monotonic()
    company.create_secret()
    company.type(f"muster apply -f {OVERLAY}")
    company.type("muster rollout start overlay/personal-data --yes --wait")
    company.type(f"helm plugin install {DEPLOY}/helm/post-renderer")
    options = [f"--report-to={company.endpoint}", "--private-ca", "--attribute=k8s.cluster.name=prod"]
    renderer = " ".join(["--post-renderer muster", *(f"--post-renderer-args={it}" for it in options)])
    company.type(f"helm upgrade otel {CHART} -n {name} -f {values} --wait {renderer}")
    company.assert_rolled_once("otel", 3)
    company.assert_protected("otel", "Rendered", started)

    with Application("outage", lambda: company.pods("otel")) as application, company.muster.muster_down(company.admin):
        company.restart("otel")
        company.namespace.wait_for(company.workload("otel"))
    print(company.backend.assert_complete("outage", application.accepted))
    assert not company.backend.unmasked
    eventually("the counts", lambda: "no match in" in company.admin.assert_protected(), 180)
    run("helm", "-n", name, "uninstall", "otel")


def test_a_release_is_managed_and_protected_with_one_roll(world: World) -> None:
    company = Company(world, "managed")
    admin, backend, namespace = company.admin, company.backend, company.namespace
    values = company.install("otel", "daemonset")
    company.install("relay", "deployment")

    started = time.monotonic()
    secret, apply, start, upgrade = company.connect("otel")
    for line in (
        secret,
        f"{apply} -f {OVERLAY}",
        "muster rollout start overlay/personal-data --yes --wait",
        start,
        upgrade,
    ):
        company.type(line)
    company.assert_rolled_once("otel", 3)
    company.assert_protected("otel", "Managed", started)
    for line in ["muster tokens accept prod-otel prod-relay", *company.connect("relay")[1:]]:
        company.type(line)
    company.assert_rolled_once("relay", 2)

    printed = print_records(namespace, "pod-log", "node-b")
    backend.wait_for_more("pod-log")
    to_agents = Application("to-agents", lambda: company.pods("otel"))
    to_relays = Application("to-relays", lambda: company.pods("relay"))
    with to_agents:
        with to_relays:
            with company.muster.muster_down(admin):
                # The DaemonSet's pods have their state. The Deployment's have none, so its old ones must stay.
                relays = company.pods("relay")
                company.restart("relay")
                company.restart("otel")
                namespace.wait_for(company.workload("otel"))
                time.sleep(45)
                assert [it for it in company.pods("relay") if it.ready] == relays and len(company.pods("relay")) == 3
            namespace.wait_for(company.workload("relay"))
        print(backend.assert_complete("to-relays", to_relays.accepted))

        with backend.down():
            company.restart("otel")
            namespace.wait_for(company.workload("otel"))
    print(backend.assert_complete("to-agents", to_agents.accepted))
    print(backend.assert_complete("pod-log", printed()))
    assert not backend.unmasked and ("/v1/logs", "k8s.pod.start_time") in backend.seen, backend.unmasked
    assert not any(pod.restarts for release in ("otel", "relay") for pod in namespace.release_pods(release))
    admin.assert_protected()

    assert_a_changed_chart_is_noticed(company, values)
    run("helm", "-n", namespace.name, "uninstall", "otel", "relay")


def assert_a_changed_chart_is_noticed(company: Company, values: Path) -> None:
    def reimport(settings: str, *options: str) -> tuple[int, str]:
        template = ("helm", "template", "otel", CHART, "-n", company.namespace.name, "-f", values, "--set", settings)
        command = (MUSTER, "families", "reimport", "prod-otel", "--from=-", *options)
        result = attempt(*command, stdin=run(*template), env=company.admin.env)
        return result.returncode, result.stdout or result.stderr

    second = Backend()
    changed = f"config.exporters.otlp_http.endpoint={second.endpoint}"
    assert reimport("replicaCount=3", "--check")[0] == 0
    code, said = reimport(changed, "--check")
    assert code == 9 and "the source changes exporters.otlp_http" in said, said

    run(MUSTER, "apply", "-f", "-", stdin=reimport(changed)[1], env=company.admin.env)
    assert reimport(changed, "--check")[0] == 0
    company.admin.run("rollout", "start", "prod-otel", "--plan=urgent", "--yes")
    with Application("moved", lambda: company.pods("otel")):
        second.wait_for_more("moved")
    assert not second.unmasked


def test_the_starter_and_adopted_collectors_share_a_muster_in_either_order(world: World) -> None:
    company = Company(world, "shared")
    admin, backend, namespace = company.admin, company.backend, company.namespace
    company.create_secret()

    def adopt(release: str) -> None:
        """With attributes that Muster's chart reports too."""
        own = company.install(release, "deployment")
        access = [f"--endpoint={company.endpoint}", "--token-env=MUSTER_AGENT_TOKEN", "--ca-file=/etc/muster/ca.crt"]
        attributes = [f"--attribute={it}" for it in ("role=agent", "k8s.cluster.name=old", f"release={release}")]
        values = admin.run("supervisor-config", "--for=helm", f"--version={COMPLETE}", "-f", own, *access, *attributes)
        run(
            "helm",
            "-n",
            "shared",
            "upgrade",
            release,
            CHART,
            "-f",
            own,
            "-f-",
            "--set=replicaCount=1",
            "--wait",
            stdin=values,
        )
        eventually(release, lambda: admin.agents(f"release = {release}"))

    adopt("before")
    access = {"endpoint": company.endpoint, "tokenSecret": "muster", "caSecret": "muster"}
    small = {
        "agent": {"nodeSelector": {"kubernetes.io/hostname": "node-c"}},
        "gateway": {"replicas": 1},
        "cluster": {"enabled": False},
    }
    namespace.install(starter.CHART, merged({"clusterName": "new", "muster": access}, starter.VALUES | small))
    eventually("the starter's pods", lambda: len(admin.agents("k8s.cluster.name = new")) == 2)
    admin.run("apply", "-f", starter.family(namespace, backend))
    admin.run("rollout", "start", "kubernetes", "--plan=first-install", "--yes", "--wait", "--timeout=6m")
    adopt("after")

    for source, pods in [
        ("before", lambda: company.pods("before")),
        ("after", lambda: company.pods("after")),
        ("starter", lambda: namespace.pods(starter.CHART, "agent")),
    ]:
        with Application(source, pods) as application:
            backend.wait_for_more(source)
        backend.assert_complete(source, application.accepted)
    assert [it["agent_state"] for it in admin.agents("k8s.cluster.name = old")] == ["AGENT_STATE_UNASSIGNED"] * 2

    assert_a_loop_is_not_flowing(company)
    run("helm", "-n", namespace.name, "uninstall", "before", "after", starter.CHART)


LOOP = """
apiVersion: muster/v1
kind: Family
metadata: {name: loop}
spec:
  precedence: 1
  telemetry: {interval: 2s}
  roles:
    - name: agent
      selector: release = after
      localConfig: replace
      config: |
        receivers: {otlp: {protocols: {grpc: {endpoint: ":4317"}, http: {endpoint: ":4318"}}}}
        processors: {batch: {}}
        exporters: {otlp_http: {endpoint: "http://${env:GATEWAY_HOST}:4318"}}
        service: {pipelines: {logs: {receivers: [otlp], processors: [batch], exporters: [otlp_http]}}}
"""


def assert_a_loop_is_not_flowing(company: Company) -> None:
    """GATEWAY_HOST is unset in these pods, so they export to themselves."""
    admin = company.admin
    run(MUSTER, "apply", "-f", "-", stdin=LOOP, env=admin.env)
    admin.run("rollout", "start", "loop", "--plan=first-install", "--yes")

    states = set()
    with Application("loop", lambda: company.pods("after")):
        for _ in range(40):
            states |= {it["delivery_status"]["state"] for it in admin.agents("release = after")}
            time.sleep(0.5)
    assert "DELIVERY_STATE_LOSING" in states and "DELIVERY_STATE_FLOWING" not in states, states
