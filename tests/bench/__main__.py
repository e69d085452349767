"""Runs benchmarks and writes bench-results.json. docs/reference/performance.md has the methods."""

import argparse
import dataclasses
import json
import os
import platform
import re
import resource
import signal
import sys
import tempfile
import time
from pathlib import Path

from . import (
    addons,
    balance,
    changes,
    connections,
    consoles,
    defaults,
    delivery,
    deployed,
    evidence,
    fleet,
    growth,
    interfaces,
    large_fleet,
    masked_wave,
    masking,
    patterns,
    printed,
    queries,
    recovery,
    regions,
    sensitive,
    soaking,
    tenants,
    updater,
    wave,
)
from .figures import ROUNDS, SCALE, Figure
from .programs import PROFILE, ROOT, Programs, run

HEADLINE = [
    *(delivery.urgent_masking, delivery.first_rate, regions.fleet_masking, regions.far_masking),
    *(regions.regions, deployed.deployed, deployed.large_config, deployed.small_gateway),
    *(masked_wave.masked_wave, masked_wave.native_wave, masked_wave.starved_wave),
    *(growth.family_change, growth.growth, soaking.soaking, changes.scale_out),
    *(recovery.failover, recovery.handover, recovery.halt),
]
OTHERS = [
    *(delivery.default_plan, connections.rebalance, fleet.fleet, wave.wave, addons.addons, changes.changes),
    *(queries.reconcile, queries.preview, queries.query, queries.search, queries.flows, consoles.consoles),
    *(masking.masking, patterns.recall, printed.printed, patterns.near_matches),
    *(sensitive.counts, sensitive.leaks, evidence.evidence_year, evidence.quarter, evidence.evidence_flood),
    *(balance.balance, defaults.defaults, updater.updater, growth.rotation, tenants.tenants),
    *(large_fleet.large_fleet, interfaces.interfaces),
]
STEPS = {step.__name__.replace("_", "-"): step for step in HEADLINE + OTHERS}

VARIABLES = """
environment:
  BENCH_ROUNDS           rounds whose median is reported (3)
  BENCH_SCALE            factor for fleet sizes and durations (1); 0.01 gives a quick trial
  BENCH_LOGS             a directory of *.log files that `masking` and `recall` also use
  BENCH_COLLECTOR        a collector for those and `printed`, instead of building one
  BENCH_EXPORT_S         seconds between exports in `evidence-flood` (60); polls take half of it
  MUSTER_BENCH_PROFILE   Cargo profile (release)
  MUSTER_BIN             a server to measure instead of building one, with the other programs beside it
  TMPDIR                 where data is stored; use a real disk
"""


def wanted_steps() -> list[str]:
    listed = "".join(f"{'*' if step in HEADLINE else ' '} {name:16}{step.__doc__}\n" for name, step in STEPS.items())
    parser = argparse.ArgumentParser(
        "scripts/bench",
        description=__doc__,
        epilog=f"steps, with * for the default set:\n{listed}{VARIABLES}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("steps", nargs="*", metavar="STEP", help="a step's name, or `all`")
    names: list[str] = parser.parse_args().steps
    if unknown := set(names) - {*STEPS, "all"}:
        parser.error(f"there is no step {min(unknown)}; see --help")
    return list(STEPS) if "all" in names else names or list(STEPS)[: len(HEADLINE)]


def describe(work: Path) -> dict[str, object]:
    models = re.findall(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return {
        "commit": run("git", "describe", "--always", "--dirty", "--exclude=*").strip(),
        "build": os.environ.get("MUSTER_BIN", PROFILE),
        "rounds": ROUNDS,
        "scale": SCALE,
        "cpu": models[0] if models else platform.machine(),
        "cores": os.cpu_count(),
        "filesystem": run("stat", "--file-system", "--format=%T", work).strip(),
        "load_before": round(os.getloadavg()[0], 2),
    }


def main() -> int:
    names = wanted_steps()
    # A background job ignores SIGINT, and so would the programs that are stopped with it.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    figures: dict[str, list[Figure]] = {name: [] for name in names}
    with tempfile.TemporaryDirectory(prefix="muster-bench.") as work:
        about = describe(Path(work))
        programs = Programs(Path(work))
        print(", ".join(f"{key} {value}" for key, value in about.items()))
        for name in names:
            print(f"\n{name}: {STEPS[name].__doc__}")
            began = time.monotonic()
            for figure in STEPS[name](programs):
                print(f"  {figure}")
                figures[name].append(figure)
            print(f"  ({time.monotonic() - began:.0f} s)")
            # Written after each step, so that a later failure loses nothing.
            steps = {
                step: [{**dataclasses.asdict(it), "value": it.value} for it in its] for step, its in figures.items()
            }
            (ROOT / "bench-results.json").write_text(json.dumps({**about, "steps": steps}, indent=2) + "\n")
    missed = [(name, figure) for name in names for figure in figures[name] if figure.is_missed]
    print(f"\nTargets missed: {len(missed)}", *(f"{name}: {figure}" for name, figure in missed), sep="\n  ")
    return int(any(figure.is_guarantee for _, figure in missed))


try:
    sys.exit(main())
except KeyboardInterrupt:
    sys.exit(130)
