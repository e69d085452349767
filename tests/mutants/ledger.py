"""What was sent, and what arrived where. Times are Unix seconds."""

import re
import time
from collections import defaultdict
from dataclasses import dataclass, field

from . import content
from .content import Content
from .sources import Source

MARK = re.compile(rb"rec-(\d+)-")


@dataclass(slots=True)
class Record:
    source: Source
    kind: str
    sent_s: float
    # The backend's port and the time, for each copy.
    arrivals: list[tuple[int, float]] = field(default_factory=list)
    # It arrived inside another record, as the lines of a stack trace do.
    is_joined: bool = False
    # Of its first copy.
    content: Content | None = None


@dataclass(frozen=True)
class Series:
    """One metric of one resource that a collector produces itself. Its points have no numbers."""

    source: str
    backend: int
    # The resource, the metric's name and the keys of its attributes.
    identity: Content


class Ledger:
    def __init__(self) -> None:
        self.records: list[Record] = []
        # The timestamp of each point.
        self.points: dict[Series, list[float]] = defaultdict(list)
        # The signal and time of each arrival that had lost its number.
        self.unnumbered: list[tuple[str, float]] = []
        # Equal contents share one object.
        self._contents: dict[Content, Content] = {}

    def send(self, source: Source, kind: str) -> str:
        """Returns the mark that the record must contain."""
        self.records.append(Record(source, kind, time.time()))
        return f"rec-{len(self.records) - 1}-"

    def arrive(self, backend: int, signal: str, resource: bytes, item: bytes, name: bytes = b"") -> None:
        now = time.time()

        # A parser copies the mark from the body to an attribute.
        numbers = dict.fromkeys(map(int, MARK.findall(item)))
        for place, number in enumerate(numbers):
            record = self.records[number]
            record.arrivals.append((backend, now))
            record.is_joined |= place > 0
            if not record.content:
                found = content.of(signal, resource, item, record.sent_s, name)
                record.content = self._contents.setdefault(found, found)

        if not numbers:
            self.unnumbered.append((signal, now))
