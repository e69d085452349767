"""One pod's life: start, probes, restarts, status and termination."""

import contextlib
import socket
import time
from collections.abc import Callable
from pathlib import Path

import volumes
from common import Json
from containers import Container, Network, request
from control_plane import Api
from images import Image

TICK = 0.25


class Probe:
    def __init__(self, container: Json, kind: str, ip: str) -> None:
        self._spec: Json | None = container.get(kind)
        self._ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        self._ip = ip
        self._due = 0.0
        self._failures = 0
        self.passing = self._spec is None
        self.failed = False

    def poll(self) -> None:
        if self._spec is None or time.monotonic() < self._due:
            return
        self._due = time.monotonic() + self._spec["periodSeconds"]
        self._failures = 0 if self._succeeds(self._spec) else self._failures + 1
        self.failed = self._failures >= self._spec["failureThreshold"]
        self.passing = self._failures == 0 or (self.passing and not self.failed)

    def _succeeds(self, spec: Json) -> bool:
        timeout = spec["timeoutSeconds"]
        if get := spec.get("httpGet"):
            return request(self._ip, self._ports[get["port"]], get["path"], timeout=timeout)[0] == 200
        with socket.socket() as connection:
            connection.settimeout(timeout)
            return connection.connect_ex((self._ip, self._ports[spec["tcpSocket"]["port"]])) == 0


class Pod:
    def __init__(self, manifest: Json, api: Api, network: Network, directory: Path) -> None:
        metadata = manifest["metadata"]
        self.manifest = manifest
        self.name: str = metadata["name"]
        self.namespace: str = metadata["namespace"]
        self.component: str = metadata["labels"]["app.kubernetes.io/component"]
        self.host = network.add_host()
        self.log = directory / self.namespace / f"{self.name}.log"
        self.created = time.time()
        self.deleted = False
        self.container: Container | None = None
        # The exit code of each run, including the one that a deletion ended.
        self.exits: list[int] = []
        self.sidecar_exits: list[int] = []
        self._api, self._network = api, network
        self._volumes = directory / self.namespace / metadata["uid"]
        self._path = f"/api/v1/namespaces/{self.namespace}/pods/{self.name}"
        self._reported: tuple[str, bool] | None = None
        # The containers after the first are sidecars: they have no probes, and must run until the pod is deleted.
        self._spec, *self._sidecar_specs = manifest["spec"]["containers"]
        self._sidecars: dict[str, Container] = {}
        manifest["status"]["podIP"] = self.host.ip

    def run(self, images: dict[str, Image], objects: Callable[[], volumes.Objects]) -> None:
        self._report("Pending", ready=False)
        while not self.deleted:
            try:
                for spec in self._sidecar_specs:
                    if (name := spec["name"]) not in self._sidecars:
                        log = self.log.with_name(f"{self.name}-{name}.log")
                        self._sidecars[name] = self._start(spec, images, objects(), log)
                self.container = self._start(self._spec, images, objects(), self.log)
            except volumes.Missing:
                time.sleep(1)
                continue
            self.exits.append(self._supervise(self.container, objects))
            if self.manifest["spec"]["restartPolicy"] == "Never":
                break
            self._report("Running", ready=False)
            time.sleep(0 if self.deleted else 2)
        grace = self.manifest["spec"]["terminationGracePeriodSeconds"]
        self.sidecar_exits = [sidecar.stop(grace) for sidecar in self._sidecars.values()]
        self._report("Succeeded" if self.exits[-1:] == [0] else "Failed", ready=False)
        while not self.deleted:
            time.sleep(TICK)
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.manifest["metadata"]["uid"]}}
        self._api.call("DELETE", self._path, options, tolerate=(404, 409))

    def _start(self, spec: Json, images: dict[str, Image], objects: volumes.Objects, log: Path) -> Container:
        image = images[spec["image"]]
        mounts = volumes.mounts(spec, volumes.sync(self.manifest, objects, self._volumes))
        env = volumes.environment(self.manifest, spec, objects)
        arguments = spec.get("args", [] if "command" in spec else image.command)
        command = [volumes.expand(word, env) for word in spec.get("command", image.entrypoint) + arguments]
        context = self.manifest["spec"]["securityContext"]
        user = (context["runAsUser"], context["runAsGroup"])
        return Container(self._network, self.host, image, command, env, mounts, user, log)

    def _supervise(self, container: Container, objects: Callable[[], volumes.Objects]) -> int:
        startup, liveness, readiness = (
            Probe(self._spec, f"{kind}Probe", self.host.ip) for kind in ("startup", "liveness", "readiness")
        )
        synced = objects()
        while (code := container.exit_code()) is None:
            if self.deleted or startup.failed or liveness.failed:
                time.sleep(self._spec.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0))
                return container.stop(self.manifest["spec"]["terminationGracePeriodSeconds"])
            for probe in (liveness, readiness) if startup.passing else (startup,):
                probe.poll()
            sidecars_run = all(sidecar.exit_code() is None for sidecar in self._sidecars.values())
            self._report("Running", ready=startup.passing and readiness.passing and sidecars_run)
            if objects().data != synced.data:
                synced = objects()
                # A running pod keeps the files of a deleted Secret.
                with contextlib.suppress(volumes.Missing):
                    volumes.sync(self.manifest, synced, self._volumes)
            time.sleep(TICK)
        return code

    def _report(self, phase: str, ready: bool) -> None:
        if self._reported == (phase, ready):
            return
        self._reported = (phase, ready)
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        conditions = [
            {"type": "PodScheduled", "status": "True"},
            {"type": "Ready", "status": str(ready), "lastTransitionTime": now},
        ]
        status = {"phase": phase, "podIP": self.host.ip, "podIPs": [{"ip": self.host.ip}], "conditions": conditions}
        patch = {"metadata": {"uid": self.manifest["metadata"]["uid"]}, "status": status}
        self._api.call("PATCH", f"{self._path}/status", patch, tolerate=(404, 409))
