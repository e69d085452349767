"""What the verdict says when Helm takes Muster out of a release, and when pods only move."""

import json
import threading
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import nodes
from common import Json, eventually, run
from network import HOST
from test_connect import CHART, OVERLAY, Company
from test_defaults import select, taint
from world import World

NOTICE_SECONDS_MAX = 60
# Longer than a workload's last pod may take to be replaced.
QUIET_SECONDS = 50


class Webhook:
    def __init__(self) -> None:
        self.events: list[Json] = []
        webhook = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                webhook.events.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        server = ThreadingHTTPServer((HOST, 0), Handler)
        self.host = f"{HOST}:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def vanished(self, event: str) -> int:
        return sum(it["type"] == event and it["data"]["cause"] == "vanished" for it in self.events)


def test_a_release_that_loses_muster_turns_the_verdict_and_one_that_shrinks_does_not(world: World) -> None:
    webhook = Webhook()
    company = Company(world, "vanishing", {"server": {"extraArgs": [f"--webhook-hosts={webhook.host}"]}})
    admin, namespace = company.admin, company.namespace
    helm = ("helm", "-n", namespace.name)
    admin.run("notifications", "add", "security", "--url", f"http://{webhook.host}/")

    select(company, "node-b")
    values = company.install("otel", "deployment", select(company, "node-c"))
    secret, apply, start, upgrade = company.connect("otel")
    for line in (
        secret,
        f"{apply} -f {OVERLAY}",
        "muster rollout start overlay/personal-data --yes --wait",
        start,
        upgrade,
    ):
        company.type(line)
    company.assert_rolled_once("otel", 2)
    admin.assert_protected()

    def scale(replicas: int) -> None:
        namespace.kubectl("scale", company.workload("otel"), f"--replicas={replicas}")
        eventually(f"{replicas} pods", lambda: [it.ready for it in company.pods("otel")] == [True] * replicas)

    # The node is this test's own, so that its drain disturbs no other test.
    node = nodes.join(world.directory, "i", taint(company))
    select(company, node)
    scale(4)
    assert any(it.node == node for it in company.pods("otel"))
    run("kubectl", "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=3m")
    scale(1)
    time.sleep(QUIET_SECONDS)
    assert not webhook.vanished("incident.started"), webhook.events
    admin.assert_protected("--since=40s")

    def assert_noticed(name: str, change: Callable[[], object]) -> None:
        before = webhook.vanished("incident.started")
        change()
        eventually("the last goodbye", lambda: not admin.agents("*"))
        left = time.monotonic()
        eventually("the notification", lambda: webhook.vanished("incident.started") > before, NOTICE_SECONDS_MAX)
        print(f"{name}: notified {time.monotonic() - left:.0f} s after the last pod left")

        verdict = admin.attempt("leaks")
        assert verdict.returncode == 10 and verdict.stdout.startswith("Unknown: all pods of "), verdict.stdout

    assert_noticed("helm rollback", lambda: run(*helm, "rollback", "otel", "1", "--wait", "--force-conflicts"))
    run(*helm, "rollback", "otel", "2", "--wait")
    eventually("the end of the incident", lambda: webhook.vanished("incident.ended"), 180)
    assert_noticed("helm upgrade", lambda: run(*helm, "upgrade", "otel", CHART, "-f", values, "--wait"))
    run(*helm, "uninstall", "otel")
