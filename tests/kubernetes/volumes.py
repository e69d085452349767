"""Turns a pod's volumes and environment into files and variables, as a kubelet does."""

import base64
import os
import re
from dataclasses import dataclass
from pathlib import Path

from common import Json
from containers import Mount


class Missing(Exception):
    """A Secret or ConfigMap that the pod needs does not exist yet."""


@dataclass(frozen=True)
class Objects:
    """Secrets, ConfigMaps and the directories of claims, by namespace and name."""

    data: dict[tuple[str, str, str], dict[str, str]]
    claims: dict[tuple[str, str], Path]

    def read(self, kind: str, pod: Json, reference: Json) -> dict[str, str]:
        name = reference.get("name") or reference["secretName"]
        found = self.data.get((kind, pod["metadata"]["namespace"], name))
        if found is None:
            if reference.get("optional"):
                return {}
            raise Missing(f"{kind} {name}")
        if kind == "secret":
            found = {key: base64.b64decode(value).decode() for key, value in found.items()}
        return {item["path"]: found[item["key"]] for item in reference["items"]} if "items" in reference else found


def environment(pod: Json, container: Json, objects: Objects) -> dict[str, str]:
    variables: dict[str, str] = {}
    for variable in container.get("env", []):
        match variable.get("valueFrom"):
            case None:
                value = expand(variable.get("value", ""), variables)
            case {"fieldRef": {"fieldPath": path}}:
                section, field = path.split(".", 1)
                label = re.fullmatch(r"labels\['(.*)'\]", field)
                value = pod[section]["labels"].get(label[1], "") if label else pod[section][field]
            case {"secretKeyRef": reference}:
                value = objects.read("secret", pod, reference)[reference["key"]]
            case {"configMapKeyRef": reference}:
                value = objects.read("configMap", pod, reference)[reference["key"]]
            case other:
                raise NotImplementedError(other)
        variables[variable["name"]] = value
    return variables


def expand(text: str, variables: dict[str, str]) -> str:
    """Kubernetes replaces `$(NAME)` if NAME is set, and `$$` with `$`."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda match: variables.get(match[1], match[0]) if match[1] else "$", text)


def sync(pod: Json, objects: Objects, directory: Path) -> dict[str, Path]:
    """Creates or updates the volumes, and returns their directories by name."""
    group = pod["spec"]["securityContext"]["fsGroup"]
    paths = {}
    for volume in pod["spec"]["volumes"]:
        # The service account token: no pod under test calls the API server.
        if volume["name"].startswith("kube-api-access-"):
            continue
        path = directory / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            path = objects.claims[pod["metadata"]["namespace"], claim["claimName"]]
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, 0, group)
        path.chmod(0o2775)
        for source in volume["projected"]["sources"] if "projected" in volume else [volume]:
            for kind in source.keys() - {"name", "emptyDir", "persistentVolumeClaim"}:
                for name, text in objects.read(kind, pod, source[kind]).items():
                    write(path / name, text)
        paths[volume["name"]] = path
    return paths


def mounts(container: Json, paths: dict[str, Path]) -> list[Mount]:
    return [
        Mount(paths[mount["name"]], mount["mountPath"], mount.get("readOnly", False))
        for mount in container["volumeMounts"]
        if not mount["name"].startswith("kube-api-access-")
    ]


def write(path: Path, text: str) -> None:
    if not path.exists() or path.read_text() != text:
        path.parent.mkdir(exist_ok=True)
        temporary = path.with_suffix(".new")
        temporary.write_text(text)
        temporary.replace(path)
