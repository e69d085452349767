"""A record's content as a backend sees it, without what differs between any two records of a kind."""

import functools
import re

from . import wire

Content = frozenset[tuple[str, str]]

VARYING = re.compile(r"rec-\d+-|\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?")
# By signal: the number of the field with the attributes, of those with times, and of the others that are compared.
ATTRIBUTES = {"logs": 6, "traces": 9, "metrics": 7}
TIMES = {"logs": (1,), "traces": (7, 8), "metrics": (3,)}
OTHERS = {"logs": (2, 3), "traces": (5, 6, 15), "metrics": (4, 6)}
BODY = 5
# A time is compared in steps of this length from the record's sending, so that a delay is no difference.
TIME_STEP_S = 600


def of(signal: str, resource: bytes, item: bytes, sent_s: float, name: bytes = b"") -> Content:
    """`item` is a log record, a span, or a data point of the metric `name`."""
    found = {("metric", name.decode())}
    for number, value in wire.fields(item):
        if number == ATTRIBUTES[signal]:
            found.add(attribute(value))
        elif number in TIMES[signal]:
            found.add((f"time {number}", str(round((wire.fixed(value) / 1e9 - sent_s) / TIME_STEP_S))))
        elif number in OTHERS[signal]:
            found.add((f"field {number}", repr(value)))
        elif (signal, number) == ("logs", BODY):
            found.add(("body", text(value)))
    return of_resource(resource) | found


@functools.lru_cache(maxsize=4096)
def of_resource(resource: bytes) -> Content:
    return frozenset((f"resource {key}", value) for key, value in map(attribute, wire.each(resource, 1)))


def attribute(pair: bytes) -> tuple[str, str]:
    return f"attribute {wire.first(pair, 1).decode()}", text(wire.first(pair, 2))


def text(value: bytes) -> str:
    if pairs := wire.first(value, 6):
        return repr(sorted(map(attribute, wire.each(pairs, 1))))
    if string := wire.first(value, 1):
        return VARYING.sub("_", string.decode(errors="replace"))
    return repr(value)
