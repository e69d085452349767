"""Stands in for the kubelets, the volume provisioner and the DNS of a four-node cluster."""

import threading
import time
from pathlib import Path

from containers import Network
from control_plane import Api
from images import Image
from pods import Pod
from volumes import Objects

# Only labels: every pod runs on this machine. Arm hosts are tainted, as on GKE.
NODES = {"a": "amd64", "b": "amd64", "c": "amd64", "d": "arm64"}
ARM_TAINT = {"key": "kubernetes.io/arch", "value": "arm64", "effect": "NoSchedule"}


class Kubelet:
    def __init__(self, api: Api, network: Network, images: dict[str, Image], directory: Path) -> None:
        self._api, self._network, self._images, self._directory = api, network, images, directory
        self._pods: dict[str, Pod] = {}
        self._provisioned: set[str] = set()
        self.objects = Objects({}, {})
        for node, architecture in NODES.items():
            labels = {
                "kubernetes.io/hostname": f"node-{node}",
                "kubernetes.io/os": "linux",
                "kubernetes.io/arch": architecture,
                "topology.kubernetes.io/zone": f"zone-{node}",
            }
            capacity = {"cpu": "64", "memory": "256Gi", "pods": "110"}
            status = {"capacity": capacity, "conditions": [{"type": "Ready", "status": "True"}]}
            spec = {"taints": [ARM_TAINT] if architecture == "arm64" else []}
            metadata = {"name": f"node-{node}", "labels": labels}
            api.call("POST", "/api/v1/nodes", {"metadata": metadata, "spec": spec, "status": status})
        threading.Thread(target=self._run, daemon=True).start()

    def pods(self, namespace: str) -> list[Pod]:
        """Every pod that has run in the namespace, including deleted ones."""
        return [pod for pod in list(self._pods.values()) if pod.namespace == namespace]

    def _run(self) -> None:
        while True:
            self._publish_names()
            # Listed before the objects that they refer to.
            pods = {pod["metadata"]["uid"]: pod for pod in self._api.items("/api/v1/pods")}
            self.objects = Objects(self._data(), self._claims())
            for uid, manifest in pods.items():
                if uid not in self._pods and manifest["spec"].get("nodeName"):
                    pod = self._pods[uid] = Pod(manifest, self._api, self._network, self._directory)
                    threading.Thread(target=pod.run, args=(self._images, lambda: self.objects), daemon=True).start()
            for uid, pod in self._pods.items():
                pod.deleted = uid not in pods or "deletionTimestamp" in pods[uid]["metadata"]
            time.sleep(0.5)

    def _data(self) -> dict[tuple[str, str, str], dict[str, str]]:
        paths = {"secret": "/api/v1/secrets?labelSelector=owner!=helm", "configMap": "/api/v1/configmaps"}
        return {
            (kind, item["metadata"]["namespace"], item["metadata"]["name"]): item.get("data", {})
            for kind, path in paths.items()
            for item in self._api.items(path)
        }

    def _claims(self) -> dict[tuple[str, str], Path]:
        directories = {}
        for claim in self._api.items("/api/v1/persistentvolumeclaims"):
            reference = {key: claim["metadata"][key] for key in ("namespace", "name", "uid")}
            uid = reference["uid"]
            path = directories[reference["namespace"], reference["name"]] = self._directory / "volumes" / uid
            if uid not in self._provisioned:
                self._provisioned.add(uid)
                spec = {
                    "claimRef": reference,
                    "accessModes": claim["spec"]["accessModes"],
                    "capacity": claim["spec"]["resources"]["requests"],
                    "hostPath": {"path": str(path)},
                }
                self._api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": uid}, "spec": spec})
        return directories

    def _publish_names(self) -> None:
        """A Service's name resolves to its ready endpoints, since there is no proxy for cluster IPs."""
        lines = []
        for group in self._api.items("/apis/discovery.k8s.io/v1/endpointslices"):
            metadata = group["metadata"]
            service = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc"
            for endpoint in group.get("endpoints") or []:
                if endpoint["conditions"]["ready"]:
                    own = f" {endpoint['hostname']}.{service}.cluster.local" if "hostname" in endpoint else ""
                    lines.append(f"{endpoint['addresses'][0]} {service} {service}.cluster.local{own}")
        self._network.publish("kubernetes", lines)
