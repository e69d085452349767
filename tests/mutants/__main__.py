"""Rolls generated edits out to real collectors, and scores Muster's results against what the backends got."""

import argparse
import asyncio
import dataclasses
import gc
import json
import tempfile
import traceback
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

import yaml

from . import rollouts, site
from .configs import Tuning
from .score import Outcome, Score
from .site import Site, Timing
from .table import Row, TableTrial
from .trial import Trial

Case = TypeVar("Case")
Result = TypeVar("Result")

# Between the starts of two trials. Starting a collector costs more than running it.
STAGGER_S = 7
ATTEMPTS = 2


def seeds(text: str) -> list[int]:
    """Such as `1..30` or `4,7..9`."""
    ranges = (part.partition("..") for part in text.split(","))
    return [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/mutants", description=__doc__)
    add = parser.add_argument
    add("--seeds", type=seeds, default="1..30", metavar="FROM..TO", help="one mutant each, inclusive (%(default)s)")
    add("--table", type=Path, metavar="FILE", help="run this file's fixed edits instead")
    add("edits", nargs="*", metavar="EDIT", help="with --table: only these edits")
    add("--flaky", action="append", default=[], metavar="EDIT", help="its backend answers 503 for 3 s in every 16")
    add("--urgent", action="store_true", help="soak for 10 s, as the plan `urgent` does")
    add("--interval", type=int, default=5, metavar="S", help="between the collectors' exports (%(default)s)")
    add("--scrape", type=int, metavar="S", help="replaces the bases' scrape interval")
    add("--batch", type=int, metavar="S", help="replaces the bases' batch timeout")
    add("--apply-timeout", type=int, default=25, metavar="S", help="of the Supervisors (%(default)s)")
    add("--parallel", type=int, metavar="N", help="trials at a time (24, or 12 with --table)")
    add("--record", type=Path, metavar="DIR", help="write each mutant's configs and exports there, for a replay")
    add("--json", type=Path, metavar="FILE", help="write every result there, with its rollout")
    return parser.parse_args()


async def run_all(
    cases: Sequence[Case], parallel: int, run: Callable[[Case, str], Awaitable[Result]]
) -> tuple[list[Result], list[Case]]:
    """Returns the results, and the cases that could not be run. `run` also gets an unused name for its family."""
    slots, starting = asyncio.Semaphore(parallel), asyncio.Lock()

    async def attempts(number: int, case: Case) -> Result | None:
        for attempt in range(ATTEMPTS):
            async with slots:
                async with starting:
                    await asyncio.sleep(STAGGER_S)
                try:
                    return await run(case, f"trial-{number}-{attempt}")
                except Exception:
                    print(f"{case} could not be run:\n{traceback.format_exc(limit=-3)}")
        return None

    results = await asyncio.gather(*(attempts(number, case) for number, case in enumerate(cases)))
    return [it for it in results if it], [case for case, it in zip(cases, results, strict=True) if not it]


async def run_mutants(place: Site, options: argparse.Namespace) -> dict[str, Any]:
    async def run(seed: int, name: str) -> Outcome:
        outcome, recording = await Trial(place, seed, name).run()
        print(f"{outcome.name:12} {outcome.truth.verdict:8} {outcome.grade:9} {outcome.edit}")
        if options.record:
            options.record.mkdir(parents=True, exist_ok=True)
            (options.record / f"{outcome.name}.json").write_text(json.dumps(recording, separators=(",", ":")) + "\n")
        return outcome

    outcomes, not_run = await run_all(options.seeds, options.parallel or 24, run)
    score = Score(outcomes)
    print(f"\n{score.report()}")
    listed = [{"verdict": it.truth.verdict, "grade": it.grade, **dataclasses.asdict(it)} for it in outcomes]
    return {"passed": score.is_met and not not_run, "not_run": not_run, "score": score.grades, "mutants": listed}


async def run_table(place: Site, options: argparse.Namespace) -> dict[str, Any]:
    table = yaml.safe_load(options.table.read_text())
    if unknown := {*options.edits, *options.flaky} - set(table["edits"]):
        raise SystemExit(f"{options.table} has no edit named {', '.join(sorted(unknown))}")

    async def run(edit: str, name: str) -> Row:
        row = await TableTrial(place, table, edit, name, edit in options.flaky).run()
        print(row.describe())
        return row

    rows, not_run = await run_all(options.edits or list(table["edits"]), options.parallel or 12, run)
    return {"passed": not not_run, "not_run": not_run, "edits": [dataclasses.asdict(it) for it in rows]}


async def main(options: argparse.Namespace) -> bool:
    # A route means that a mutated address could leave this machine.
    if Path("/proc/net/route").read_text().splitlines()[1:]:
        raise SystemExit("This network has routes. Use scripts/mutants, which makes one with only loopback.")

    # The ledgers hold millions of objects, and each full collection stalls all backends.
    gc.set_threshold(200_000, 50, 1000)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(32))

    timing = Timing(options.interval, options.apply_timeout, Tuning(options.scrape, options.batch))
    with tempfile.TemporaryDirectory(prefix="muster-mutants-") as work:
        async with site.opened(Path(work), timing) as place:
            for name, plan in (rollouts.URGENT_PLANS if options.urgent else rollouts.PLANS).items():
                await place.apply("Plan", name, plan)
            results = await (run_table if options.table else run_mutants)(place, options)

    if results["not_run"]:
        print(f"Could not be run: {', '.join(map(str, results['not_run']))}")
    if options.json:
        options.json.write_text(json.dumps(results, indent=1) + "\n")
    return bool(results["passed"])


if __name__ == "__main__":
    raise SystemExit(0 if asyncio.run(main(arguments())) else 1)
