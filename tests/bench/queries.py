"""The steps of crates/api/benches/fleet, which fills a node's memory with agents and calls it without a network."""

import json
from collections.abc import Iterator
from typing import Any

from .figures import ROUNDS, Figure, scaled
from .programs import Programs, run

MILLION = scaled(1_000_000, least=10_000)


def measure(programs: Programs, step: str, agents: int, rounds: int) -> Any:
    return json.loads(run(programs.fleet, step, agents, rounds, env={"TMPDIR": str(programs.work)}))


def spread(figure: dict[str, float]) -> list[float]:
    return [figure["min"], figure["median"], figure["max"]]


def reconcile(programs: Programs) -> Iterator[Figure]:
    """The controller's pass over a rollout of a million members, of which 1% change between two passes"""
    result = measure(programs, "tick", MILLION, 3 * ROUNDS)
    for stage in ("first_wave", "last_wave"):
        name, seen = stage.replace("_", " "), result[stage]
        yield Figure(f"{name}, ms of CPU per pass", spread(seen["look"]["cpu_ms"]), at_most=200)
        yield Figure(f"{name}, the longest pass after it opens", spread(seen["anew"]["cpu_ms"]), at_most=200)
        yield Figure(f"{name}, ms of CPU for a budget's count", spread(seen["budget"]["cpu_ms"]))
        yield Figure(f"{name}, that count after it opens", spread(seen["budget_anew"]["cpu_ms"]))


def preview(programs: Programs) -> Iterator[Figure]:
    """A preview of 100,000 agents with grouped diffs"""
    yield Figure("ms", spread(measure(programs, "preview", MILLION // 10, ROUNDS)["wall_ms"]), at_most=2000)


def query(programs: Programs) -> Iterator[Figure]:
    """Pages, filters and counts over a million agents"""
    result = measure(programs, "query", MILLION, 100)
    for name, wall_ms in result["wall_ms"].items():
        yield Figure(f"{name}, median ms", [wall_ms["p50"]])
        yield Figure(f"{name}, p99 ms", [wall_ms["p99"]], at_most=100)
    yield Figure("GetRollout, median ms", [result["get_rollout_ms"]["p50"]])
    yield Figure("first query after the desired state changes, ms", [result["after_new_desired_state_ms"]])


def search(programs: Programs) -> Iterator[Figure]:
    """A config search over a million agents, against a selector that matches as many"""
    result = measure(programs, "search", MILLION, 25)
    yield Figure("search, ms", spread(result["search_ms"]))
    yield Figure("selector, ms", spread(result["selector_ms"]))
    yield Figure("first search, ms", [result["parse_ms"]])
    yield Figure("against the selector", [result["search_ms"]["median"] / result["selector_ms"]["median"]], at_most=2)


def flows(programs: Programs) -> Iterator[Figure]:
    """The map of flows over 100,000 agents of 300 families, against a config search"""
    result = measure(programs, "flows", MILLION // 10, 51)
    yield Figure("map, ms", spread(result["flows_ms"]))
    yield Figure("search, ms", spread(result["search_ms"]))
    yield Figure("against the search", [result["flows_ms"]["median"] / result["search_ms"]["median"]], at_most=2)
    yield Figure("nodes", [result["nodes"]], at_most=30)
    yield Figure("edges", [result["edges"]], at_most=100)
