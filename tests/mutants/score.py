"""Scores Muster's results against the backends' truth."""

from collections import Counter
from dataclasses import dataclass
from typing import Any

from . import rollouts
from .rollouts import Review, Rollout
from .truth import Harm, Truth

LEAST_CAUGHT = 0.97
MOST_ASKED = 0.02
# A stated amount may be off by this factor, since the load is uneven and its period is another than the backend's.
AMOUNT_ERROR = 2
STOPPED = ("fails", "asks")
CAUGHT = (*STOPPED, "previewed")
# The kinds of change in a preview that name each kind of harm.
NAMED_BY = {
    "lost": ("REJECTED", "DROPPED", "DIVERTED"),
    "repeated": ("REPEATED",),
    "changed": ("FIELD_LOST", "FIELD_CHANGED", "FIELD_RENAMED", "FIELD_ADDED"),
}


@dataclass
class Outcome:
    name: str
    edit: str
    truth: Truth
    has_started: bool
    # In the order in which the rollout reached them.
    results: list[str]
    # The rollout at its first result, and at the end of the observation.
    decided: Rollout
    last: Rollout
    # The preview on a sample of the canary's earlier traffic, and on generated records.
    sampled: Review
    generated: Review

    @property
    def grade(self) -> str:
        """A harmful edit is judged by its first result, since a pass opens the next wave. Any other, by its worst."""
        if self.truth.verdict != "harmful":
            alarms = [it for it in STOPPED if it in self.results]
            if self.truth.verdict == "same" and rollouts.changes(self.sampled):
                alarms.append("previewed")
            return [*alarms, *self.results][0]

        if self.results[0] in STOPPED:
            return self.results[0]
        if names(self.sampled, self.truth.harms):
            return "previewed"

        stated = [it for it in differences(self.decided) if shows(it, self.truth.harms)]
        if any(not it.get("withinVariation") for it in stated):
            return "states"
        return "states within variation" if stated else "missed"

    def describe(self) -> str:
        lines = [
            f"{self.name}: {self.edit}",
            f"backend: {'; '.join(self.truth.differences) or 'the same'}",
            f"Muster: {', then '.join(self.results)}. {self.last.get('cause', '')}",
            *rollouts.statements(self.decided),
            *(f"preview: {it}" for it in rollouts.shown(self.sampled)),
        ]
        return "\n    ".join(lines)


def names(review: Review, harms: list[Harm]) -> bool:
    """Whether the preview shows a change of one harm's kind in its signal."""
    shown = {(it["signal"], it["kind"].removeprefix("RECORD_CHANGE_KIND_")) for it in rollouts.changes(review)}
    return any((harm.signal, kind) in shown for harm in harms for kind in NAMED_BY[harm.kind])


def differences(rollout: Rollout) -> list[dict[str, Any]]:
    """Releases before 0.6.0 have only `volumeChanges`, which are about destinations."""
    if comparison := rollout.get("comparison"):
        return list(comparison.get("differences", []))
    return [
        {"signal": it.get("signal"), "before": it.get("recordsBefore"), "after": it.get("recordsAfter")}
        for it in rollout.get("volumeChanges", [])
    ]


def shows(difference: dict[str, Any], harms: list[Harm]) -> bool:
    """Whether it states the amount of one harm, or of all of that kind in its signal."""
    gain = records_gained(difference)
    kind = "repeated" if gain > 0 else "lost"
    amounts = [it.per_s for it in harms if (it.signal, it.kind) == (difference.get("signal"), kind)]
    return any(it / AMOUNT_ERROR < abs(gain) < it * AMOUNT_ERROR for it in (*amounts, sum(amounts)))


def records_gained(difference: dict[str, Any]) -> float:
    """How many more records a second the backends get, by this difference."""
    before, after = (float(difference.get(side) or 0) for side in ("before", "after"))
    if difference.get("kind") in ("DIFFERENCE_KIND_FILTER", "DIFFERENCE_KIND_UNDELIVERED"):
        inputs = [float(difference.get(side) or 1) for side in ("inputBefore", "inputAfter")]
        return before / inputs[0] * inputs[1] - after
    return after - before


class Score:
    def __init__(self, outcomes: list[Outcome]) -> None:
        self.outcomes = outcomes
        self.grades = {
            verdict: Counter(it.grade for it in outcomes if it.truth.verdict == verdict)
            for verdict in ("harmful", "same", "other")
        }

    @property
    def caught(self) -> int:
        return sum(self.grades["harmful"][grade] for grade in CAUGHT)

    @property
    def is_met(self) -> bool:
        harmful, same = self.grades["harmful"], self.grades["same"]
        is_quiet = not same["fails"] and same["asks"] + same["previewed"] <= MOST_ASKED * same.total()
        return is_quiet and self.caught >= LEAST_CAUGHT * harmful.total()

    def report(self) -> str:
        lines = []
        for it in self.outcomes:
            if it.truth.verdict == "harmful" and it.grade not in CAUGHT:
                lines.append(f"MISS {it.describe()}")
            elif it.truth.verdict == "same" and it.grade != "passes":
                lines.append(f"{'UNDECIDED' if it.grade == 'undecided' else 'FALSE ALARM'} {it.describe()}")
            elif not it.has_started:
                lines.append(f"NOT STARTED {it.describe()}")

        usual = (*CAUGHT, "passes", "undecided")
        columns = {"harmful": (*CAUGHT, "states", "states within variation", "missed"), "same": usual, "other": usual}
        for verdict, grades in self.grades.items():
            lines.append(f"{grades.total()} {verdict}: {', '.join(f'{it} {grades[it]}' for it in columns[verdict])}")

        harmful = [it for it in self.outcomes if it.truth.verdict == "harmful"]
        counts = {
            "stopped or previewed": self.caught,
            "stopped": sum(it.grade in STOPPED for it in harmful),
            "previewed": sum(names(it.sampled, it.truth.harms) for it in harmful),
            "stopped or previewed without a sample": sum(
                it.grade in STOPPED or names(it.generated, it.truth.harms) for it in harmful
            ),
            "only stated during the rollout": sum(it.grade.startswith("states") for it in harmful),
        }
        lines += (f"{what}: {n} of {len(harmful)} ({n / len(harmful):.1%})" for what, n in counts.items() if harmful)
        return "\n".join(lines)
