"""The families and plans that the steps roll out."""

import json
import random
import re
import textwrap

from .programs import OVERLAY_FILE, ROOT

STOCK_NAME = "overlay/personal-data"


def slow_overlay(overlay: str) -> str:
    """It exports every minute, unless a family says otherwise."""
    return re.sub(r" *(tolerance|interval):.*\n", "", overlay)


STOCK_OVERLAY = slow_overlay((ROOT / OVERLAY_FILE).read_text())

HEAD = "---\napiVersion: muster/v1\n"

SMALL_CONFIG = """\
receivers: {otlp: {protocols: {grpc: {endpoint: "127.0.0.1:4317"}}}}
exporters: {debug: {}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [debug]}}}
"""

WORDS = "account billing card cart client device email invoice order payment region request session tenant user"


def plan(name: str, *waves: str) -> str:
    """Each wave is a size, optionally followed by further settings."""
    listed = ", ".join(f"{{size: {wave}}}" for wave in waves)
    return f"{HEAD}kind: Plan\nmetadata: {{name: {name}}}\nspec: {{waves: [{listed}]}}\n"


# A first wave cannot be the whole role.
CANARY_FIRST = plan("canary-first", "1", "100%")


def family(name: str, config: str, selector: str = "role = agent", precedence: int = 1, **settings: object) -> str:
    """Simulated agents send no own metrics unless `telemetry` asks for them. `None` leaves a setting to its default."""
    given = {key: it for key, it in {"telemetry": False, **settings}.items() if it is not None}
    of_role = {"tenants": given.pop("tenants")} if "tenants" in given else {}
    role = {"name": "agent", "selector": selector, "config": config, **of_role}
    spec = {"precedence": precedence, **given, "roles": [role]}
    return f"{HEAD}kind: Family\nmetadata: {{name: {name}}}\nspec: {json.dumps(spec)}\n"


def large_config(seed: int = 0, rule_bytes: int = 7500) -> str:
    """At least 8 KiB, with a pod's address, node and name as the usual charts have them.

    The rules differ from each other, so that it compresses about as well as a written config.
    """
    choose, rules = random.Random(seed), ""
    while len(rules) < rule_bytes:
        old, new = (".".join(choose.sample(WORDS.split(), 3)) for _ in range(2))
        rules += f'- set(attributes["{new}"], attributes["{old}"]) where severity_number > {choose.randrange(24)}\n'
    return f"""\
receivers:
  otlp: {{protocols: {{grpc: {{endpoint: "${{env:MY_POD_IP}}:4317"}}, http: {{endpoint: "${{env:MY_POD_IP}}:4318"}}}}}}
  zipkin: {{endpoint: "${{env:MY_POD_IP}}:9411"}}
  jaeger: {{protocols: {{grpc: {{endpoint: "${{env:MY_POD_IP}}:14250"}}}}}}
extensions:
  health_check: {{endpoint: "${{env:MY_POD_IP}}:13133"}}
processors:
  resource:
    attributes:
      - {{key: k8s.node.name, value: "${{env:K8S_NODE_NAME}}", action: upsert}}
      - {{key: collector.pod, value: "${{env:K8S_POD_NAME}}", action: upsert}}
  memory_limiter: {{check_interval: 1s, limit_percentage: 80, spike_limit_percentage: 20}}
  batch: {{send_batch_size: 8192, timeout: 200ms}}
  transform:
    error_mode: ignore
    log_statements:
{textwrap.indent(rules, "      ")}\
exporters:
  otlphttp: {{endpoint: "https://otlp.example.com:4318", compression: gzip}}
service:
  extensions: [health_check]
  pipelines:
    logs: {{receivers: [otlp], processors: [memory_limiter, resource, transform, batch], exporters: [otlphttp]}}
    traces: {{receivers: [otlp, zipkin, jaeger], processors: [memory_limiter, batch], exporters: [otlphttp]}}
"""
