"""The starter's key in a mounted Secret is replaced as docs/guides/secrets.md says."""

import json
import secrets
import time

import yaml

import starter
from common import run
from records import Application
from test_connect import Company
from world import World, merged

SECRET = f"{starter.CHART}-gateway-backend"
RESTART = ("agents", "restart", "-l", "role = gateway", "--plan=urgent", "--yes", "--wait")


def test_a_key_in_a_mounted_secret_is_rotated(world: World) -> None:
    company = Company(world, "keys")
    admin, backend, namespace = company.admin, company.backend, company.namespace
    old, new = secrets.token_hex(), secrets.token_hex()
    namespace.kubectl("create", "secret", "generic", SECRET, f"--from-literal=key={old}")

    family = starter.family(namespace, backend)
    config = yaml.safe_load((family / "gateway.yaml").read_text())
    config["exporters"]["otlp_http"]["headers"] = {"x-key": "${file:/etc/backend/key}"}
    (family / "gateway.yaml").write_text(yaml.safe_dump(config))
    company.create_secret("--accept kubernetes")
    admin.run("apply", "-f", family)
    admin.run("rollout", "start", "kubernetes", "--without-agents", "--yes", "--wait")
    access = {"endpoint": company.endpoint, "tokenSecret": "muster", "caSecret": "muster"}
    values = {"clusterName": "prod", "muster": access, "agent": {"enabled": False}, "gateway": {"replicas": 2}}
    namespace.install(starter.CHART, merged(values, starter.VALUES), "--wait")

    with Application("keyed", lambda: namespace.pods(starter.CHART, "gateway")) as application:
        backend.wait_for_more("keyed", 100)

        # To Muster, a restart before the kubelet has updated the file is one that reads the old key again.
        said = admin.run(*RESTART)
        caveats = json.dumps(admin.json("rollout", "certificate", "kubernetes")["statement"]["caveats"])
        assert "certifies only the restart" in caveats and "rotat" not in said, (said, caveats)

        namespace.kubectl("patch", "secret", SECRET, "-p", json.dumps({"stringData": {"key": new}}))
        # The test nodes' kubelets update mounted files every 10 s.
        time.sleep(30)
        admin.run(*RESTART)
        ended = time.monotonic()
        backend.revoked.add(old)
        backend.wait_for_more("keyed", 100)

    print(backend.assert_complete("keyed", application.accepted))
    assert backend.keys[old] < ended < backend.keys[new]
    run("helm", "-n", namespace.name, "uninstall", starter.CHART)
