"""The `overlay` step of scripts/bench: an overlay's rollout to many families, against one family of the same size."""

import json
import os
import signal
import subprocess
import time
from typing import Any

from bench_scale import APPLY_S, INTERVAL_S, POOL, RATE, Bench, Target, server, wait_for
from bench_server import cpu_seconds

AGENTS = int(os.environ.get("BENCH_OVERLAY_AGENTS", "100000"))
FAMILIES = int(os.environ.get("BENCH_OVERLAY_FAMILIES", "200"))
PREVIEW_AIM_S = 5
RATIO_AIM = 1.5

HEAD = "---\napiVersion: muster/v1\n"

# Three stages of two waves are six waves in sequence. The single family's waves end where those stages do.
PLANS = f"""{HEAD}kind: Plan
metadata: {{name: two}}
spec: {{waves: [{{size: 1}}, {{size: 100%}}]}}
{HEAD}kind: Plan
metadata: {{name: six}}
spec: {{waves: [{{size: 1}}, {{size: 0.5%}}, {{size: 0.6%}}, {{size: 10%}}, {{size: 10.2%}}, {{size: 100%}}]}}
"""

REDACTION = "processors: {redaction/mask: {allow_all_keys: true}}"

OVERLAY = f"""{HEAD}kind: Overlay
metadata: {{name: mask}}
spec: {{config: "{REDACTION}", insert: [{{processor: redaction/mask}}]}}
"""


def family(number: int, selector: str, masked: bool = False) -> str:
    processors = "[redaction/mask]" if masked else "[]"
    return f"""{HEAD}kind: Family
metadata: {{name: team-{number}}}
spec:
  precedence: {number}
  roles:
    - name: agent
      selector: "{selector}"
      config: |
        receivers: {{otlp: {{protocols: {{grpc: {{endpoint: "127.0.0.1:{5000 + number}"}}}}}}}}
        exporters: {{debug: {{}}}}
        {REDACTION if masked else ""}
        service: {{pipelines: {{logs: {{receivers: [otlp], processors: {processors}, exporters: [debug]}}}}}}
"""


def apply(target: Target, manifests: str, *options: str) -> None:
    file = target.bench.work / "overlay.yaml"
    file.write_text(manifests)
    target.muster("apply", "-f", file, *options)


def start_agents(target: Target, agents: int, *options: object) -> subprocess.Popen[str]:
    roles = ",".join(f"team-{number}=1" for number in range(FAMILIES))
    timing = ["--interval", f"{INTERVAL_S}s", "--apply-timeout", f"{APPLY_S}s", "--ramp", f"{agents // RATE + 1}s"]
    return target.loadtest(["run", "--agents", agents, "--duration", "1h", *timing, *options], "--roles", roles)


def stop(agents: subprocess.Popen[str]) -> None:
    agents.send_signal(signal.SIGINT)
    agents.communicate(timeout=120)


def total(target: Target, field: str) -> int:
    return sum(int(it[field]) for it in json.loads(target.muster("families", "list", "-o", "json"))["families"])


def measure(bench: Bench, name: str, families: str, change: str, rollout: tuple[str, str]) -> dict[str, float]:
    """Seconds for the preview of a change and for its rollout, which is a name and a plan."""
    with server(bench, name) as target:
        # A few agents make every family stable, so that the fleet joins without a first rollout.
        first = start_agents(target, FAMILIES, "--seed", 2, "--transport", "ws")
        try:
            wait_for(
                "the first agents",
                lambda: json.loads(target.muster("agents", "list", "-o", "json"))["total"] == FAMILIES,
            )
            apply(target, PLANS + families)
            names = [it["name"] for it in json.loads(target.muster("families", "list", "-o", "json"))["families"]]
            for each in names:
                reach = FAMILIES // len(names)
                target.muster("rollout", "start", each, "--plan", "two", "--reach", reach, "--yes", "-o", "json")
            wait_for("stable families", lambda: total(target, "stable") == len(names))
        finally:
            stop(first)
        fleet = start_agents(target, AGENTS, "--pool", POOL)
        try:
            time.sleep(AGENTS / RATE)
            wait_for("the fleet", lambda: total(target, "converged") >= AGENTS)
            apply(target, change)
            began = time.monotonic()
            preview = json.loads(target.muster("preview", rollout[0], "--plan", rollout[1], "-o", "json"))
            previewed, cpu = time.monotonic(), cpu_seconds(next(iter(target.pids.values())))
            target.muster("rollout", "start", "--preview", preview["id"], "--wait", "--timeout", "30m")
            seconds = time.monotonic() - previewed
            cpu = cpu_seconds(next(iter(target.pids.values()))) - cpu
        finally:
            stop(fleet)
    print(f"  {name}: preview {previewed - began:.1f} s; rollout {seconds:.0f} s, {cpu:.0f} s CPU", flush=True)
    return {"preview_s": round(previewed - began, 1), "rollout_s": round(seconds), "cpu_s": round(cpu)}


def overlay(bench: Bench) -> dict[str, Any]:
    print(f"\nAn overlay for {FAMILIES} families and {AGENTS} agents, against one family", flush=True)
    teams = "".join(family(number, f"role = team-{number}") for number in range(FAMILIES))
    many = measure(bench, "overlay", teams, OVERLAY, ("overlay/mask", "two"))
    one = measure(bench, "one-family", family(0, "role"), family(0, "role", masked=True), ("team-0", "six"))
    ratio = round(many["rollout_s"] / one["rollout_s"], 2)
    print(f"  against one family: {ratio}, aim <= {RATIO_AIM}")
    return {"agents": AGENTS, "families": FAMILIES, "overlay": many, "one_family": one, "ratio": ratio}


AIMS = [
    ("overlay", "s for the preview", ["overlay", "preview_s"], PREVIEW_AIM_S, False),
    ("overlay", "rollout against one family", ["ratio"], RATIO_AIM, False),
]
