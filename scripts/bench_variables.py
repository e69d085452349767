"""The `variables` step of scripts/bench: the preview of a change to every row, against the same change without variables."""

import json
import os
import statistics
import subprocess
import time
from collections.abc import Callable
from typing import Any

from bench_overlay import HEAD, PLANS, apply, stop, total
from bench_scale import APPLY_S, INTERVAL_S, POOL, RATE, Bench, Target, server, wait_for

AGENTS = int(os.environ.get("BENCH_VARIABLES_AGENTS", "100000"))
ROWS = int(os.environ.get("BENCH_VARIABLES_ROWS", "1000"))
PREVIEWS = 3
RATIO_AIM = 2


def family(endpoint: str, site: str, variables: str = "") -> str:
    return f"""{HEAD}kind: Family
metadata: {{name: sites}}
spec:
  precedence: 1
  {variables}
  roles:
    - name: agent
      selector: role
      config: |
        receivers: {{otlp: {{protocols: {{grpc: {{endpoint: "127.0.0.1:4317"}}}}}}}}
        processors:
          memory_limiter: {{check_interval: 1s, limit_mib: 400}}
          resource: {{attributes: [{{key: site, value: "{site}", action: upsert}}]}}
          batch: {{timeout: 5s}}
        exporters: {{otlp: {{endpoint: "{endpoint}", retry_on_failure: {{max_elapsed_time: 10m}}}}}}
        service:
          pipelines:
            logs: &all {{receivers: [otlp], processors: [memory_limiter, resource, batch], exporters: [otlp]}}
            metrics: *all
            traces: *all
"""


def plain(edition: int) -> str:
    return family(f"e{edition}.example.com:4317", "all")


def with_rows(edition: int) -> str:
    rows = {f"site-{n}": {"endpoint": f"e{edition}.site-{n}.example.com:4317", "site": f"s{n}"} for n in range(ROWS)}
    return family("${var:endpoint}", "${var:site}", f"variables: {json.dumps({'by': 'role', 'values': rows})}")


def start_agents(target: Target, agents: int, *options: object) -> subprocess.Popen[str]:
    roles = ",".join(f"site-{n}=1" for n in range(min(ROWS, agents)))
    timing = ["--interval", f"{INTERVAL_S}s", "--apply-timeout", f"{APPLY_S}s", "--ramp", f"{agents // RATE + 1}s"]
    return target.loadtest(["run", "--agents", agents, "--duration", "1h", *timing, *options], "--roles", roles)


def measure(bench: Bench, name: str, manifest: Callable[[int], str]) -> dict[str, float]:
    """Median seconds. Each preview is of a new revision, so that it includes rendering the rows."""
    applies, previews = [], []
    with server(bench, name) as target:
        # Two agents make the family stable, so that the fleet joins without a first rollout.
        first = start_agents(target, 2, "--seed", 2, "--transport", "ws")
        try:
            wait_for(
                "the first agents", lambda: json.loads(target.muster("agents", "list", "-o", "json"))["total"] == 2
            )
            apply(target, PLANS + manifest(0))
            target.muster("rollout", "start", "sites", "--plan", "two", "--yes", "-o", "json")
            wait_for("a stable family", lambda: total(target, "stable") == 1)
        finally:
            stop(first)
        fleet = start_agents(target, AGENTS, "--pool", POOL)
        try:
            time.sleep(AGENTS / RATE)
            wait_for("the fleet", lambda: total(target, "converged") >= AGENTS)
            for edition in range(1, PREVIEWS + 1):
                began = time.monotonic()
                apply(target, manifest(edition))
                applied = time.monotonic()
                preview = json.loads(target.muster("preview", "sites", "-o", "json"))
                previews.append(time.monotonic() - applied)
                applies.append(applied - began)
                if int(preview["changed"]) < AGENTS:
                    raise SystemExit(f"the preview changes only {preview['changed']} of {AGENTS} agents")
        finally:
            stop(fleet)
    apply_s, preview_s = statistics.median(applies), statistics.median(previews)
    print(f"  {name}: apply {apply_s:.2f} s; preview {preview_s:.2f} s, {len(preview['groups'])} group(s)", flush=True)
    return {"apply_s": round(apply_s, 3), "preview_s": round(preview_s, 3)}


def variables(bench: Bench) -> dict[str, Any]:
    print(f"\nA preview with {ROWS} rows and {AGENTS} agents, against one without variables", flush=True)
    rows, none = measure(bench, "variables", with_rows), measure(bench, "no-variables", plain)
    ratio = round(rows["preview_s"] / none["preview_s"], 2)
    print(f"  against no variables: {ratio}, aim <= {RATIO_AIM}")
    return {"agents": AGENTS, "rows": ROWS, "variables": rows, "no_variables": none, "ratio": ratio}


AIMS = [("variables", "preview against no variables", ["ratio"], RATIO_AIM, False)]
