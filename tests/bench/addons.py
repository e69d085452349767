"""A wave in which agents get many different sets of add-ons."""

import json
from collections.abc import Iterator

from . import load, manifests, readings, servers, wave
from .figures import ROUNDS, Figure, never, ratios, scaled
from .programs import Programs

ADDONS = 20
# With half of the add-ons, which is what the average agent gets, it has about 8 KiB.
ROLE_CONFIG = manifests.large_config(rule_bytes=4500)
COSTS = ("KiB of memory per agent", "µs of CPU per agent")


def addons(programs: Programs) -> Iterator[Figure]:
    """A wave of 10,000 agents with 20 add-ons in 1,000 combinations, against one config of the same size"""
    fleet = load.Fleet(scaled(10_000, least=100))
    listed = [{"name": f"app-{it}", "selector": selector(it), "config": config(it)} for it in range(ADDONS)]
    files = {"collector.yaml": ROLE_CONFIG, **{f"app-{it}.yaml": config(it) for it in range(0, ADDONS, 2)}}
    families = (family(config=ROLE_CONFIG, addons=listed), family(config=files))
    combined, single = zip(*([costs(programs, fleet, it) for it in families] for _ in range(ROUNDS)), strict=True)
    for cost in COSTS:
        ours, baseline = ([it[cost] for it in rounds] for rounds in (combined, single))
        yield Figure(f"add-ons, {cost}", ours)
        yield Figure(f"one config, {cost}", baseline)
        yield Figure(f"{cost} against one config", ratios(ours, baseline), at_most=1.5)
    yield Figure("combinations delivered", [it["hashes"] for it in combined], at_least=min(1000, fleet.agents))
    yield never("repeated offers", [it["repeated"] for it in combined])


def selector(number: int) -> str:
    """Takes half of the agents by one of the last three digits of their names. Together they tell all endings apart."""
    first, place = divmod(number, 3)
    digits = "".join(str((first + it) % 10) for it in range(5))
    return f'host.name =~ ".*[{digits}]{"[0-9]" * place}"'


def config(number: int) -> str:
    name = f"app-{number}"
    return f"""\
processors:
  resource/{name}: {{attributes: [{{key: service.namespace, value: {name}, action: upsert}}]}}
exporters:
  otlphttp/{name}: {{endpoint: "https://{name}.example.com:4318"}}
service:
  pipelines:
    logs/{name}: {{receivers: [otlp], processors: [resource/{name}, batch], exporters: [otlphttp/{name}]}}
"""


def family(**role: object) -> str:
    spec = {"precedence": 1, "telemetry": False, "roles": [{"name": "agent", "selector": "role = agent", **role}]}
    return f"{manifests.HEAD}kind: Family\nmetadata: {{name: logs}}\nspec: {json.dumps(spec)}\n"


def costs(programs: Programs, fleet: load.Fleet, manifest: str) -> dict[str, float]:
    memory, cpu = COSTS
    found: dict[str, float] = {}
    with servers.serve(programs, fleet.interval) as server:
        empty_kib = readings.resident_kib(server.process.pid)

        def while_agents_poll() -> None:
            found[memory] = (readings.settled_kib(server.process.pid) - empty_kib) / fleet.agents
            agents = server.json("agents", "list", f"--limit={fleet.agents}")["agents"]
            found["hashes"] = len({it["delivery_hash"] for it in agents})

        result = wave.roll_out(server, fleet, while_agents_poll, manifest)
    return {**found, cpu: result.cpu_us_per_agent, "repeated": result.checks["further_offers"]}
