"""One certificate for every route of docs/guides/adoption.md. No Operator runs, so this creates its pods."""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

from common import Json, eventually, run
from network import offer_log
from records import EMAIL, RESTRICTED
from test_adoption import MANIFESTS, Company
from world import World

IMAGE = "otel/opentelemetry-collector-k8s:0.158.0"
ROLES = {"chart": 3, "statefulset": 1, "sidecar": 1, "rendered": 1}
CONFIG = """
receivers: {otlp: {protocols: {http: {endpoint: "0.0.0.0:4318"}}}}
processors: {resource: {attributes: [{key: team, value: "${env:TEAM}", action: upsert}]}}
exporters: {debug: {verbosity: detailed}}
service: {pipelines: {logs: {receivers: [otlp], processors: [resource], exporters: [debug]}}}
"""
TEAM = {"name": "TEAM", "value": "payments"}


class Routes(Company):
    def file(self, name: str, content: str | Json) -> Path:
        path = self.namespace.directory / f"{name}.yaml"
        path.write_text(content if isinstance(content, str) else yaml.safe_dump(content))
        return path

    def printed(self, target: str, role: str, file: Path) -> str:
        return self.admin.run("supervisor-config", f"--for={target}", "-f", file, *self.options(role))

    def config_map(self, name: str, config: str) -> Path:
        return self.file(
            f"{name}-config",
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"collector.yaml": config}},
        )

    def workload(self, role: str, pod: Json) -> None:
        labels = {"app.kubernetes.io/name": "opentelemetry-collector", "app.kubernetes.io/component": role}
        pod["nodeSelector"] = {"kubernetes.io/arch": "amd64"}
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": role}, "spec": spec}
        self.namespace.kubectl("apply", "-f", str(self.file(f"{role}-pods", deployment)))

    def mount(self, role: str, config_map: Path, collector: Json, pod: Json) -> None:
        self.namespace.kubectl("apply", "-f", str(config_map))
        collector["args"] = ["--config=/conf/collector.yaml"]
        collector["volumeMounts"].append({"name": "config", "mountPath": "/conf"})
        pod["volumes"].append({"name": "config", "configMap": {"name": role}})
        pod["containers"] = [collector]

    def chart(self) -> Path:
        own = self.file("values", {"mode": "daemonset", "image": {"repository": IMAGE.split(":")[0]}})
        helm = ("helm", "-n", self.namespace.name)
        run(
            *helm,
            "install",
            "chart",
            Path(__file__).with_name("plain-chart"),
            "-f",
            own,
            "-f-",
            stdin=self.printed("helm", "chart", own),
        )
        return self.file("release", run(*helm, "get", "manifest", "chart"))

    def operator(self, mode: str) -> Path:
        spec: Json = {"mode": mode, "image": IMAGE, "env": [TEAM], "config": yaml.safe_load(CONFIG)}
        head = {"apiVersion": "opentelemetry.io/v1beta1", "kind": "OpenTelemetryCollector", "metadata": {"name": mode}}
        resource = self.file(mode, {**head, "spec": spec})
        self.namespace.kubectl("apply", "-f", str(resource))
        patch = self.printed("operator", mode, resource)
        self.namespace.kubectl("patch", "opentelemetrycollector", mode, "--type=merge", "-p", patch)
        spec = self.namespace.get("opentelemetrycollector", mode)["spec"]
        for key, value in yaml.safe_load(patch)["spec"].items():
            assert spec[key] == value, f"the CRD changed {key}: {spec[key]}"

        collector = {key: spec[key] for key in ("image", "command", "env", "volumeMounts")}
        collector |= {"name": "collector", "securityContext": RESTRICTED}
        pod, config = {key: spec[key] for key in ("initContainers", "volumes")}, yaml.safe_dump(spec["config"])
        if mode == "sidecar":
            collector["env"].append({"name": "OTEL_CONFIG", "value": config})
            pod["initContainers"].append(collector | {"args": ["--config=env:OTEL_CONFIG"], "restartPolicy": "Always"})
            pod["containers"] = [{"name": "app", "image": "localhost/pause:1", "securityContext": RESTRICTED}]
        else:
            self.mount(mode, self.config_map(mode, config), collector, pod)
        self.workload(mode, pod)
        return resource

    def rendered(self) -> None:
        file = self.config_map("rendered", CONFIG)
        file.write_text(self.printed("extension", "rendered", file).replace("interval: 60000", "interval: 5000"))
        self.admin.run("overlays", "render", "-f", file, "--write")
        uid = {"name": "COLLECTOR_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}}
        token = {"name": "MUSTER_AGENT_TOKEN", "valueFrom": {"secretKeyRef": {"name": "muster", "key": "token"}}}
        collector: Json = {
            "name": "collector",
            "image": IMAGE,
            "env": [TEAM, uid, token],
            "securityContext": RESTRICTED,
        }
        collector["volumeMounts"] = [{"name": "muster", "mountPath": "/etc/muster"}]
        pod = {"volumes": [{"name": "muster", "secret": {"secretName": "muster"}}]}
        self.mount("rendered", file, collector, pod)
        self.workload("rendered", pod)

    def wait_for(self, role: str) -> None:
        eventually(role, lambda: sum(it["healthy"] for it in self.admin.agents(f"role = {role}")) == ROLES[role], 240)

    def adopt(self, role: str) -> None:
        file = self.chart() if role == "chart" else self.operator(role)
        self.wait_for(role)
        options = (f"--name={role}", f"--selector=role = {role}", f"--precedence={list(ROLES).index(role)}")
        manifest = self.admin.run("families", "import", "--from", file, *options)
        assert ": 0 differences" in manifest, manifest
        self.admin.run("apply", "-f", self.file(f"{role}-family", manifest))
        self.roll_out(role)

    def roll_out(self, name: str) -> None:
        self.admin.run("rollout", "start", name, "--plan=quick", "--yes", "--wait", "--timeout=6m")

    def assert_masks(self, pod: str, address: str) -> None:
        marker = f"at {time.time_ns()}"
        eventually(pod, lambda: offer_log(address, f"{EMAIL} {marker}"))
        eventually(
            "the masked record", lambda: f"**** {marker}" in self.namespace.kubectl("logs", pod, "-c", "collector")
        )


def test_one_certificate_covers_a_chart_the_operator_a_sidecar_and_a_rendered_config(world: World) -> None:
    routes = Routes(world, "routes")
    run("kubectl", "apply", "--server-side", "-f", os.environ["COLLECTOR_CRD"])
    routes.namespace.wait_for_crd("opentelemetrycollectors.opentelemetry.io")
    routes.admin.run("apply", "-f", routes.file("manifests", MANIFESTS))
    with ThreadPoolExecutor() as pool:
        list(pool.map(routes.adopt, ("chart", "statefulset", "sidecar")))
    routes.roll_out("overlay/personal-data")
    routes.rendered()
    routes.wait_for("rendered")
    for pod in routes.namespace.pods("opentelemetry-collector", *ROLES):
        routes.assert_masks(pod.name, pod.ip)
    eventually("the counts", lambda: "6 clean" in routes.admin.attempt("leaks").stdout)

    routes.roll_out("overlay/personal-data")
    statement = routes.admin.json("rollout", "certificate", "overlay/personal-data")["statement"]
    statuses = {it["status"]: it["agents"] for it in statement["statuses"]}
    assert statuses == {"applied": 5, "verified, delivered elsewhere": 1} and not statement["exceptions"], json.dumps(
        statement
    )
    print(routes.admin.run("rollout", "certificate", "overlay/personal-data"))
