"""The guide docs/guides/adoption.md, on a DaemonSet and a Deployment that are shaped like those of upstream's chart."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from common import eventually, run
from network import Sender, offer_log
from records import EMAIL
from world import Namespace, World

# Each release's workload, and its number of pods.
RELEASES = {"agent": ("daemonset", 3), "gateway": ("deployment", 2)}

MANIFESTS = """
apiVersion: muster/v1
kind: Plan
metadata: {name: quick}
spec: {waves: [{size: 1, soak: 2s}, {size: 100%}]}
---
apiVersion: muster/v1
kind: Overlay
metadata: {name: personal-data}
spec: {sensitive: {action: mask, patterns: [email]}}
"""


class Company:
    """Runs collectors with Helm, and has installed Muster beside them."""

    def __init__(self, world: World, name: str) -> None:
        self.namespace = Namespace(world, name)
        self.namespace.install("muster", {"server": {"otelcol": True}}, "--wait")
        self.admin = self.namespace.admin()
        self.endpoint = self.namespace.connect(self.admin)["muster"]["endpoint"]

    def options(self, role: str) -> list[str]:
        access = [f"--endpoint={self.endpoint}", "--token-env=MUSTER_AGENT_TOKEN", "--ca-file=/etc/muster/ca.crt"]
        return [*access, "--version=0.158", f"--attribute=role={role}", "--apply-timeout=15s"]

    def deploy(self, *adoption: str) -> None:
        """Installs or upgrades both releases, with the values that `supervisor-config` prints for these options."""
        for release, (mode, _) in RELEASES.items():
            values = self.admin.run("supervisor-config", *adoption, *self.options(release)) if adoption else "{}"
            upgrade = ("upgrade", "--install", release, Path(__file__).with_name("plain-chart"), f"--set=mode={mode}")
            run("helm", "-n", self.namespace.name, *upgrade, "--values=-", stdin=values)
        self.wait_for_pods()

    def restart(self) -> None:
        for release, (mode, _) in RELEASES.items():
            self.namespace.kubectl("rollout", "restart", f"{mode}/{release}")
        self.wait_for_pods()

    def wait_for_pods(self) -> None:
        for release, (mode, _) in RELEASES.items():
            self.namespace.kubectl("rollout", "status", f"{mode}/{release}", "--timeout=5m")

    def wait_for_agents(self, state: str) -> None:
        wanted = [f"AGENT_STATE_{state.upper().replace(' ', '_')}"] * 5
        eventually(
            f"five agents that are {state}", lambda: [it["agent_state"] for it in self.admin.agents("*")] == wanted
        )

    def manage(self, release: str) -> None:
        selector, file = f"role = {release}", self.namespace.directory / f"{release}.yaml"
        agent = self.admin.agents(selector)[0]
        precedence = f"--precedence={RELEASES[release][1]}"
        manifest = self.admin.run("families", "import", agent["uid"], f"--name={release}", "-l", selector, precedence)
        assert (
            "${env:MUSTER_POD_IP}:4318" in manifest and "${env:MUSTER_POD_NAME} on ${env:MUSTER_NODE_NAME}" in manifest
        ), manifest
        assert not re.search(rf"10\.4[12]\.\d|node-[abc]|{agent['name']}", manifest), manifest
        file.write_text(manifest)
        self.admin.run("apply", "-f", file)
        preview = self.admin.run("preview", release, "--plan=quick")
        assert "would listen" not in preview, preview
        self.admin.run("rollout", "start", release, "--plan=quick", "--yes", "--wait", "--timeout=3m")

    def assert_every_pod_masks(self) -> None:
        marker = f"at {time.time_ns()}"
        for pod in self.namespace.pods("opentelemetry-collector", *RELEASES):
            if not pod.deleted:
                assert offer_log(pod.ip, f"{EMAIL} {marker}"), pod.name
                eventually("the masked record", lambda pod=pod: f"**** {marker}" in pod.log())  # type: ignore[misc]


def test_plain_collectors_become_report_only_supervised_managed_and_masked(world: World) -> None:
    company = Company(world, "adoption")
    admin, namespace = company.admin, company.namespace
    company.deploy()
    addresses = [namespace.address(release) for release in RELEASES]
    eventually("the Services", lambda: all(offer_log(it, "first") for it in addresses))
    with Sender(addresses[0], EMAIL, "") as to_agent, Sender(addresses[1], EMAIL, "") as to_gateway:

        def step(name: str) -> None:
            to_agent.step = to_gateway.step = name

        step("report only")
        company.deploy("--for=helm", "--report-only")
        company.wait_for_agents("report only")
        assert admin.json("agents", "list", "--lacks=processor:transform", "--state=connected")["total"] == 5

        step("supervised")
        company.deploy("--for=helm")
        company.wait_for_agents("unassigned")

        step("managed")
        (namespace.directory / "manifests.yaml").write_text(MANIFESTS)
        admin.run("apply", "-f", namespace.directory / "manifests.yaml")
        with ThreadPoolExecutor() as pool:
            list(pool.map(company.manage, RELEASES))

        step("masked")
        admin.run("rollout", "start", "overlay/personal-data", "--plan=quick", "--yes", "--wait", "--timeout=6m")
        company.assert_every_pod_masks()
        certificate = admin.run("rollout", "certificate", "overlay/personal-data")
        assert re.search(r"Leak tests +[1-9]\d* passed", certificate) and "not tested" not in certificate, certificate

        step("restarted")
        company.restart()
        company.wait_for_agents("converged")
        company.assert_every_pod_masks()

        step("plain again")
        company.deploy()
    for release, sender in zip(RELEASES, (to_agent, to_gateway), strict=True):
        sender.sent.pop("", None)
        print(f"Refused by the {RELEASES[release][0]}: {sender}")
    eventually("the Services", lambda: all(offer_log(it, "last") for it in addresses))
    assert not any(pod.restarts for pod in namespace.pods("opentelemetry-collector", *RELEASES))
