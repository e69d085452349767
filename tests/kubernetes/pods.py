"""Watches all pods, so that a test can also ask how a deleted one ended."""

import json
import subprocess
import threading
import time
from dataclasses import dataclass, field

from common import Json, attempt, run


@dataclass(eq=False)
class Pod:
    manifest: Json
    created: float = field(default_factory=time.time)

    @property
    def name(self) -> str:
        return str(self.manifest["metadata"]["name"])

    @property
    def ip(self) -> str:
        return str(self.manifest["status"]["podIP"])

    @property
    def node(self) -> str:
        return str(self.manifest["spec"]["nodeName"])

    @property
    def deleted(self) -> bool:
        return "deletionTimestamp" in self.manifest["metadata"]

    @property
    def ready(self) -> bool:
        conditions = self.manifest["status"].get("conditions", [])
        return not self.deleted and any((it["type"], it["status"]) == ("Ready", "True") for it in conditions)

    @property
    def restarts(self) -> int:
        return sum(it["restartCount"] for it in self._containers)

    @property
    def exit_codes(self) -> list[int]:
        return [it["state"]["terminated"]["exitCode"] for it in self._containers if "terminated" in it["state"]]

    @property
    def _containers(self) -> list[Json]:
        return list(self.manifest["status"].get("containerStatuses", []))

    def label(self, name: str) -> str:
        return str(self.manifest["metadata"].get("labels", {}).get(f"app.kubernetes.io/{name}"))

    def execute(self, *command: str) -> str:
        return run("kubectl", "-n", self.manifest["metadata"]["namespace"], "exec", self.name, "--", *command)

    def log(self) -> str:
        return attempt("kubectl", "-n", self.manifest["metadata"]["namespace"], "logs", self.name).stdout


class Pods:
    def __init__(self) -> None:
        self._by_uid: dict[str, Pod] = {}
        threading.Thread(target=self._watch, daemon=True).start()

    def of(self, namespace: str) -> list[Pod]:
        """Oldest first, with the deleted ones."""
        return [pod for pod in list(self._by_uid.values()) if pod.manifest["metadata"]["namespace"] == namespace]

    def _watch(self) -> None:
        """The API server can end a watch at any time. The next one begins with every pod that exists."""
        command = ["kubectl", "get", "--raw", "/api/v1/pods?watch=true"]
        while True:
            with subprocess.Popen(command, stdout=subprocess.PIPE) as watch:
                for line in watch.stdout or []:
                    manifest = json.loads(line)["object"]
                    if manifest["kind"] == "Pod":
                        self._by_uid.setdefault(manifest["metadata"]["uid"], Pod(manifest)).manifest = manifest
            time.sleep(1)
