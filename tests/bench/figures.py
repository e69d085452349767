"""The results of the steps, and the sizes at which they are measured."""

import math
import os
import statistics
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
SCALE = float(os.environ.get("BENCH_SCALE", "1"))


def scaled(size: int, least: int) -> int:
    """A number of agents or seconds, multiplied by BENCH_SCALE."""
    return max(least, round(size * SCALE))


@dataclass(frozen=True)
class Figure:
    name: str
    rounds: Sequence[float]
    at_most: float | None = None
    at_least: float | None = None
    # A missed target is only reported, since it depends on the machine. A broken guarantee fails the run.
    is_guarantee: bool = False

    @property
    def value(self) -> float:
        return max(self.rounds) if self.is_guarantee else statistics.median(self.rounds)

    @property
    def is_missed(self) -> bool:
        too_high = self.at_most is not None and self.value > self.at_most
        return too_high or (self.at_least is not None and self.value < self.at_least)

    def __str__(self) -> str:
        text = f"{self.name}: {number(self.value)}"
        if min(self.rounds) < max(self.rounds):
            text += f" ({number(min(self.rounds))} to {number(max(self.rounds))})"
        if self.at_most is not None:
            text += f", target at most {self.at_most:g}"
        if self.at_least is not None:
            text += f", target at least {self.at_least:g}"
        return text + (" MISSED" if self.is_missed else "")


def never(name: str, counts: Sequence[float]) -> Figure:
    return Figure(name, counts, at_most=0, is_guarantee=True)


def ratios(ours: Iterable[float], baseline: Iterable[float]) -> list[float]:
    """One ratio for each round, so that both sides saw the machine in the same state."""
    return [a / b for a, b in zip(ours, baseline, strict=True)]


def p99(histograms: Iterable[Mapping[str, int]]) -> int:
    """The 99th percentile of the sum of a scenario's histograms, which map upper bounds to counts."""
    buckets = sorted((int(bound), count) for histogram in histograms for bound, count in histogram.items())
    rank = math.ceil(0.99 * sum(count for _, count in buckets))
    for bound, count in buckets:
        rank -= count
        if rank <= 0:
            return bound
    raise SystemExit("no request was measured")


def number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"
