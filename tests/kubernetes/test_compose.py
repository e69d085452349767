"""The Compose file's services, started from the images."""

import json
import shutil
from pathlib import Path

from common import DEPLOY, eventually, run
from containers import Container, Mount, request, send_log
from world import World


def test_the_compose_services_complete_a_rollout(world: World) -> None:
    directory = world.directory / "compose"
    directory.mkdir()
    project = json.loads(run("docker-compose", "-f", DEPLOY / "compose/compose.yaml", "config", "--format=json"))
    hosts = {name: world.network.add_host() for name in project["services"]}
    world.network.publish("compose", [f"{host.ip} {name}" for name, host in hosts.items()])
    containers = {}
    for name, service in project["services"].items():
        assert all(port["host_ip"] == "127.0.0.1" for port in service["ports"]), service
        image = world.images[service["image"]]
        mounts = []
        for volume in service["volumes"]:
            source = Path(volume["source"])
            if volume["type"] == "volume":
                # Docker fills a new volume from the image, with its owner.
                source = directory / source
                run("cp", "-a", f"{image.root}{volume['target']}", source)
            else:
                source = Path(shutil.copyfile(source, directory / source.name))
            mounts.append(Mount(source, volume["target"], volume.get("read_only", False)))
        command = image.entrypoint + (service.get("command") or image.command)
        log = directory / f"{name}.log"
        containers[name] = Container(world.network, hosts[name], image, command, {}, mounts, image.user, log)

    server = containers["muster"]
    eventually("the server", lambda: request(hosts["muster"].ip, 4321, "/readyz")[0] == 200)
    eventually("the collector", lambda: "unassigned" in server.execute("muster", "agents", "list"))
    server.execute("muster", "apply", "-f", "/etc/muster/family.yaml")
    server.execute("muster", "rollout", "start", "logs", "--plan", "quick", "--yes", "--wait", "--timeout=90s")
    send_log(hosts["collector"].ip, "sent through Compose")
    eventually("the record", lambda: "sent through Compose" in (directory / "collector.log").read_text())
    assert [container.stop(10) for container in containers.values()] == [0, 0]
