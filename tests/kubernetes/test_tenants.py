"""A team with only its token filters its own logs on the starter's DaemonSet, as docs/guides/tenants.md says."""

import yaml

import starter
from common import eventually, run
from records import print_records
from test_connect import Company
from test_defaults import select
from world import Cli, Namespace, World, merged

NODE = "node-a"


def test_a_team_adds_its_own_filter_in_one_command(world: World) -> None:
    company = Company(world, "tenants")
    admin, backend, namespace = company.admin, company.backend, company.namespace
    namespaces = {team: Namespace(world, f"tenant-{team}") for team in ("orders", "pay")}

    family = starter.family(namespace, backend)
    manifest, plan = yaml.safe_load_all((family / "family.yaml").read_text())
    grants = {team: {"namespaces": [it.name]} for team, it in namespaces.items()}
    manifest["spec"]["roles"][1]["tenants"] = {"plan": "quick", "grants": grants}
    (family / "family.yaml").write_text(yaml.safe_dump_all([manifest, plan]))
    company.create_secret("--accept kubernetes")
    admin.run("apply", "-f", family)
    admin.run("rollout", "start", "kubernetes", "--without-agents", "--yes", "--wait")
    access = {"endpoint": company.endpoint, "tokenSecret": "muster", "caSecret": "muster"}
    agent = select(company, NODE) | {"podLogs": True}
    values = {"clusterName": "prod", "muster": access, "agent": agent, "gateway": {"replicas": 1}}
    namespace.install(starter.CHART, merged(values, starter.VALUES), "--wait")

    printed = {team: print_records(it, f"of-{team}", NODE) for team, it in namespaces.items()}
    backend.wait_for_more("of-orders")
    token = admin.run("tokens", "create", "orders", "--kind=operator", "--role=editor", "--team=orders").strip()
    orders = Cli(admin.env | {"MUSTER_TOKEN": token})

    # The numbers of every tenth record end in 0.
    orders.show("add", "drop-text", "--set", "text=0 of", "--yes")

    first = max(printed["orders"]())
    backend.wait_for_more("of-orders", 100)
    since = {it for it in backend.numbers("of-orders") if it > first}
    assert since == {it for it in range(first + 1, max(since) + 1) if it % 10}
    print(backend.assert_complete("of-pay", printed["pay"]()))
    eventually("its rates", lambda: any(it["dropped"] for it in orders.json("tenants", "get", "orders")["balances"]))
    orders.show("tenants", "get", "orders")
    admin.show("flows", "--by", "team")
    run("helm", "-n", namespace.name, "uninstall", starter.CHART)
