"""The Compose file's services, each as a pod behind a Service of its name."""

import json
import shutil
from pathlib import Path

from common import DEPLOY, Json, attempt, eventually, run
from network import offer_log
from world import Namespace, World


def objects(name: str, service: Json, directory: Path) -> list[Json]:
    volumes, mounts = [], []
    for number, volume in enumerate(service["volumes"]):
        source: Json = {"emptyDir": {}}
        if volume["type"] == "bind":
            copy = shutil.copyfile(volume["source"], directory / Path(volume["source"]).name)
            source = {"hostPath": {"path": str(copy)}}
        volumes.append({"name": f"volume-{number}", **source})
        mounts.append({"name": f"volume-{number}", "mountPath": volume["target"]})
    container = {
        "name": name,
        "image": service["image"],
        "args": service.get("command"),
        "volumeMounts": mounts,
        "securityContext": {"readOnlyRootFilesystem": service["read_only"], "runAsNonRoot": True},
    }
    head = {"apiVersion": "v1", "metadata": {"name": name, "labels": {"app.kubernetes.io/name": name}}}
    pod = {"containers": [container], "volumes": volumes, "enableServiceLinks": False}
    headless = {"clusterIP": "None", "selector": {"app.kubernetes.io/name": name}}
    return [{**head, "kind": "Pod", "spec": pod}, {**head, "kind": "Service", "spec": headless}]


def test_the_compose_services_complete_a_rollout(world: World) -> None:
    namespace = Namespace(world, "compose")
    namespace.kubectl("label", "namespace", namespace.name, "pod-security.kubernetes.io/enforce-")
    project = json.loads(run("docker-compose", "-f", DEPLOY / "compose/compose.yaml", "config", "--format=json"))
    for name, service in project["services"].items():
        assert all(port["host_ip"] == "127.0.0.1" for port in service["ports"]), service
        for item in objects(name, service, namespace.directory):
            run("kubectl", "-n", namespace.name, "create", "-f", "-", stdin=json.dumps(item))

    listing = ("kubectl", "-n", namespace.name, "exec", "muster", "--", "muster", "agents", "list")
    eventually("the collector", lambda: "unassigned" in attempt(*listing).stdout)
    collector, server = sorted(world.pods.of(namespace.name), key=lambda pod: pod.name)
    server.execute("muster", "apply", "-f", "/etc/muster/family.yaml")
    server.execute("muster", "rollout", "start", "logs", "--plan", "quick", "--yes", "--wait", "--timeout=90s")
    assert offer_log(collector.ip, "sent through Compose")
    eventually("the record", lambda: "sent through Compose" in collector.log())
    namespace.kubectl("delete", "pods", "--all")
    eventually("both to exit cleanly", lambda: server.exit_codes + collector.exit_codes == [0, 0], 5)
