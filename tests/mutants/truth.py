"""Compares what the backends got after an update with what the base config delivers."""

import math
import statistics
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Literal

from .ledger import Ledger, Record
from .sources import Source

HARMFUL_SHARE = 0.1
# A sampler's share differs by chance. Only a difference of this many standard deviations counts.
DEVIATIONS = 4
# The points of one scrape or flush are at most this far apart.
ROUND_S = 0.2
# The timing error of a rate that is measured between scrapes.
RATE_ERROR = 0.04


@dataclass(frozen=True)
class Window:
    """The records of a ledger that were sent in a period, and their arrivals until `cutoff_s`."""

    ledger: Ledger
    start_s: float
    end_s: float
    cutoff_s: float = math.inf

    @property
    def seconds(self) -> float:
        return self.end_s - self.start_s

    def contains(self, at_s: float) -> bool:
        return self.start_s <= at_s < self.end_s

    def records(self) -> Iterator[Record]:
        return (it for it in self.ledger.records if self.contains(it.sent_s))

    def is_punctual(self, within_s: float) -> bool:
        return all(at - it.sent_s < within_s for it in self.records() for _, at in it.arrivals)


@dataclass(frozen=True)
class Harm:
    source: str
    signal: str
    kind: Literal["lost", "repeated", "changed"]
    share: float
    per_s: float


@dataclass
class Truth:
    harms: list[Harm] = field(default_factory=list)
    # Every difference, for display. It includes the harms.
    differences: list[str] = field(default_factory=list)
    # No agent with traffic ran the edit, so it may do any harm.
    is_untested: bool = False

    @property
    def verdict(self) -> str:
        return "harmful" if self.harms or self.is_untested else "other" if self.differences else "same"

    def of_amounts(self) -> "Truth":
        """Without the changes of content, which no counter shows."""
        harms = [it for it in self.harms if it.kind != "changed"]
        return Truth(harms, [it for it in self.differences if not it.endswith(" changed")])

    def note(self, harm: Harm, can_harm: bool = True) -> None:
        self.differences.append(f"{harm.source}: {harm.share:.0%} {harm.kind}")
        if can_harm and harm.share >= HARMFUL_SHARE:
            self.harms.append(harm)


@dataclass
class Tally:
    """One source's records, by kind. `arrived` counts a record once for each backend, and once under None."""

    sent: Counter[str] = field(default_factory=Counter)
    arrived: Counter[tuple[str, int | None]] = field(default_factory=Counter)
    joined: int = 0

    def expected(self, base: "Tally", backend: int | None) -> tuple[dict[str, float], float]:
        """How many records of each kind the base would have delivered, and the noise of their sum."""
        shares = {kind: base.arrived[kind, backend] / base.sent[kind] for kind in self.sent if base.sent[kind]}
        variance = sum(p * (1 - p) * self.sent[it] * (1 + self.sent[it] / base.sent[it]) for it, p in shares.items())
        return {kind: share * self.sent[kind] for kind, share in shares.items()}, DEVIATIONS * math.sqrt(variance)


@dataclass
class Rate:
    """Of a source whose points have no numbers."""

    per_s: float = 0
    per_round: float = 0


def compare(base: list[Window], after: Window, restart_s: float) -> Truth:
    """Records that were sent between `restart_s` and the start of `after` are not judged.

    Content is compared with the first window of `base` alone, which is of the same hosts as `after`.
    """
    truth = Truth()
    usual = tallies(base)
    for source, tally in tallies([after]).items():
        compare_numbered(truth, source, usual[source], tally, after, restart_s)

    for name in sorted({series.source for window in (*base, after) for series in window.ledger.points}):
        compare_produced(truth, name, base, after)

    compare_content(truth, base[0], after)
    compare_series(truth, base[0], after)

    unnumbered = Counter(signal for signal, at in after.ledger.unnumbered if after.contains(at))
    for signal, count in unnumbered.items():
        share = count / max(count, sum(it.source.signal == signal for it in after.records()))
        truth.note(Harm("without their numbers", signal, "changed", round(share, 3), count / after.seconds))
    return truth


def tallies(windows: list[Window]) -> dict[Source, Tally]:
    found: dict[Source, Tally] = defaultdict(Tally)
    for window in windows:
        for record in window.records():
            tally = found[record.source]
            tally.sent[record.kind] += 1
            tally.joined += record.is_joined
            if backends := {backend for backend, at in record.arrivals if at < window.cutoff_s}:
                tally.arrived.update((record.kind, backend) for backend in (None, *backends))
    return found


def compare_numbered(truth: Truth, source: Source, base: Tally, now: Tally, after: Window, restart_s: float) -> None:
    expected, noise = now.expected(base, None)
    total, seconds = max(1, sum(expected.values())), after.seconds

    # More records of one kind do not make up for the loss of another. Records without numbers may be the missing ones.
    lost = sum(max(0, count - now.arrived[kind, None]) for kind, count in expected.items())
    lost -= sum(signal == source.signal and at >= after.start_s for signal, at in after.ledger.unnumbered)
    if is_lost := lost > noise + 0.5:
        harm = Harm(source.name, source.signal, "lost", round(lost / total, 3), lost / seconds)
        truth.note(harm, source.is_steady)

    if repeated := repeats(source, after, restart_s):
        harm = Harm(source.name, source.signal, "repeated", round(repeated / total, 3), repeated / seconds)
        truth.note(harm, source.is_steady)

    for backend in sorted({backend for _, backend in base.arrived + now.arrived if backend}):
        expected, noise = now.expected(base, backend)
        changes = [now.arrived[kind, backend] - count for kind, count in expected.items()]
        if not is_lost and sum(map(abs, changes)) > noise + 0.5:
            truth.differences.append(f"{source.name}: {sum(changes):+.0f} records at port {backend}")

    if now.joined and not base.joined:
        truth.differences.append(f"{source.name}: {now.joined} lines joined to others")


def repeats(source: Source, after: Window, restart_s: float) -> int:
    """Further copies at one backend. They include old records, as when a file is read again from its beginning."""
    count = 0
    for record in after.ledger.records:
        if len(record.arrivals) < 2 or record.source != source:
            continue
        if record.sent_s < restart_s or after.contains(record.sent_s):
            backends = [backend for backend, _ in record.arrivals]
            count += sum(at > restart_s and it in backends[:n] for n, (it, at) in enumerate(record.arrivals))
    return count


def compare_content(truth: Truth, base: Window, after: Window) -> None:
    """A record is changed if the base delivered records of its kind, and none with its content."""
    usual = {(it.source, it.kind, it.content) for it in base.records() if it.content}
    kinds = {(source, kind) for source, kind, _ in usual}
    judged = [it for it in after.records() if it.content and (it.source, it.kind) in kinds]

    totals = Counter(it.source for it in judged)
    for source, count in Counter(it.source for it in judged if (it.source, it.kind, it.content) not in usual).items():
        harm = Harm(source.name, source.signal, "changed", round(count / totals[source], 3), count / after.seconds)
        truth.note(harm, source.is_steady)


def compare_series(truth: Truth, base: Window, after: Window) -> None:
    """A produced series is changed if one of the base has ended and another has begun."""
    old, new = (
        {(it.source, it.identity) for it, times in side.ledger.points.items() if any(map(side.contains, times))}
        for side in (base, after)
    )
    totals, ended, begun = (Counter(source for source, _ in it) for it in (old, old - new, new - old))
    for source, count in (ended & begun).items():
        truth.note(Harm(source, "metrics", "changed", round(count / totals[source], 3), 0))


def compare_produced(truth: Truth, source: str, base: list[Window], after: Window) -> None:
    # The longest window has the most scrapes.
    usual, now = rates(source, max(base, key=lambda it: it.seconds)), rates(source, after)
    before, total = (sum(it.per_s for it in side.values()) for side in (usual, now))
    if total < before * (1 - RATE_ERROR):
        truth.note(Harm(source, "metrics", "lost", round(1 - total / before, 3), before - total))
        return

    for backend in sorted(usual.keys() | now.keys()):
        old, new = usual[backend], now[backend]
        if old.per_round and new.per_round > 1.9 * old.per_round:
            share = round(new.per_round / old.per_round - 1, 3)
            truth.note(Harm(source, "metrics", "repeated", share, share * old.per_s))
        elif abs(new.per_s - old.per_s) > RATE_ERROR * old.per_s:
            truth.differences.append(f"{source}: {old.per_s:.1f} to {new.per_s:.1f} points/s at port {backend}")


def rates(source: str, window: Window) -> dict[int, Rate]:
    """By backend. A rate is measured between scrapes, so it does not depend on how many fit into the window."""
    found: dict[int, Rate] = defaultdict(Rate)
    for series, times in window.ledger.points.items():
        sizes = rounds(list(filter(window.contains, times)))
        if series.source != source or not sizes:
            continue

        length_s, span_s = window.seconds, max(sizes) - min(sizes)
        period_s = span_s / max(1, len(sizes) - 1)
        is_regular = length_s - span_s < 2.5 * period_s
        size = statistics.median(sizes.values())
        found[series.backend].per_s += size / period_s if is_regular else sum(sizes.values()) / length_s
        found[series.backend].per_round += size
    return found


def rounds(times: list[float]) -> Counter[float]:
    """The number of points in each scrape or flush, by its time."""
    sizes: Counter[float] = Counter()
    start = -math.inf
    for at in sorted(times):
        start = at if at - start > ROUND_S else start
        sizes[start] += 1
    return sizes
