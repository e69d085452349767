"""Many families in three regions. `muster-loadtest regions` starts a new cluster for each run."""

import json
from collections.abc import Iterator
from statistics import median
from typing import Any

from .figures import ROUNDS, Figure, scaled
from .programs import PREVIOUS_RELEASE, SHIPPED_EXPORT_S, Programs, run

FAMILIES = scaled(1000, least=3)


def regions(programs: Programs) -> Iterator[Figure]:
    """A crashed canary and API latency, with 1,000 families in three regions 150 ms apart"""
    readers = (f"--clients={scaled(200, least=4)}", f"--consoles={scaled(50, least=1)}")
    found = measure(programs, "gate,api", FAMILIES, f"--crashes={ROUNDS}", *readers)
    for key, name in (("reaction_s", "from a crash to the rollback's offer"), ("rolled_back_s", "the whole rollout")):
        alone, loaded = ([it[key] for it in found[side]] for side in ("gate_alone", "gate_loaded"))
        yield Figure(f"{name}, alone, s", alone)
        yield Figure(f"{name}, with {FAMILIES} rollouts open, s", loaded)
        yield Figure(f"{name}, against alone", [median(loaded) / median(alone)], at_most=2)
    sides = (found["api_alone"], found["api_loaded"])
    alone_ms, loaded_ms = (side["agents list"]["p99_us"] / 1000 for side in sides)
    yield Figure("agents list p99, alone, ms", [alone_ms])
    yield Figure("agents list p99, beside clients and consoles, ms", [loaded_ms])
    yield Figure("agents list p99, against alone", [loaded_ms / alone_ms], at_most=3)
    previous = measure(programs.of(PREVIOUS_RELEASE), "api", FAMILIES, *readers)
    previous_ms = previous["api_alone"]["agents list"]["p99_us"] / 1000
    yield Figure(f"agents list p99, alone, {PREVIOUS_RELEASE}, ms", [previous_ms])
    yield Figure(f"agents list p99, against {PREVIOUS_RELEASE}", [alone_ms / previous_ms], at_most=0.15)
    yield Figure("failed calls", [sum(it["errors"] for side in sides for it in side.values())], at_most=0)


def fleet_masking(programs: Programs) -> Iterator[Figure]:
    """The time to mask 1,000 families in three regions 150 ms apart, against the previous release"""
    own = time_to_mask(programs, FAMILIES)
    yield Figure("this build, s", [own])

    previous = time_to_mask(programs.of(PREVIOUS_RELEASE), FAMILIES)
    yield Figure(f"{PREVIOUS_RELEASE}, s", [previous])
    yield Figure(f"against {PREVIOUS_RELEASE}", [own / previous], at_most=0.4)

    undelayed = time_to_mask(programs, FAMILIES, "--round-trip=0ms")
    yield Figure("with the delay against without", [own / undelayed], at_most=1.2)
    yield Figure(f"{FAMILIES} families against two", [own / time_to_mask(programs, 2)], at_most=2)


def far_masking(programs: Programs) -> Iterator[Figure]:
    """The time to mask 100 families without `telemetry` in a region that is 150 ms from the control leader"""
    families = scaled(100, least=3)
    layout = ("--far", "--without-telemetry", "--partitions=2", "--apply-timeout=30s")
    releases = (("this build", programs, 1.2), (PREVIOUS_RELEASE, programs.of(PREVIOUS_RELEASE), None))
    for name, release, target in releases:
        near = time_to_mask(release, families, *layout, "--round-trip=0ms")
        far = [time_to_mask(release, families, *layout) for _ in range(ROUNDS)]
        yield Figure(f"{name}: without the delay, s", [near])
        yield Figure(f"{name}: with it, s", far)
        yield Figure(f"{name}: the worst against without", [max(far) / near], at_most=target)


def time_to_mask(programs: Programs, families: int, *options: str) -> float:
    return float(measure(programs, "mask", families, *options)["mask"]["masked_s"])


def measure(programs: Programs, what: str, families: int, *options: str) -> Any:
    common = (f"--muster={programs.muster}", f"--measure={what}", f"--families={families}")
    # A gate needs two exports from before the change.
    timing = (f"--export-interval={SHIPPED_EXPORT_S}s", f"--warm-up={3 * SHIPPED_EXPORT_S}s")
    return json.loads(run(programs.loadtest, "regions", *common, *timing, *options))
