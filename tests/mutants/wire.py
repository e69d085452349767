"""Reads protobuf without a schema, which is enough to count OTLP's records."""

from collections.abc import Iterator

LENGTHS = {1: 8, 5: 4}


def varint(data: bytes, at: int) -> tuple[int, int]:
    """The value, and the offset after it."""
    value = shift = 0
    while data[at] & 0x80:
        value, shift, at = value | (data[at] & 0x7F) << shift, shift + 7, at + 1
    return value | data[at] << shift, at + 1


def fields(message: bytes) -> Iterator[tuple[int, bytes]]:
    """Each field's number and its undecoded value."""
    at = 0
    while at < len(message):
        tag, at = varint(message, at)
        if tag & 7 == 2:
            length, at = varint(message, at)
            end = at + length
        else:
            end = at + LENGTHS[tag & 7] if tag & 7 else varint(message, at)[1]
        yield tag >> 3, message[at:end]
        at = end


def each(message: bytes, number: int) -> list[bytes]:
    return [value for found, value in fields(message) if found == number]


def first(message: bytes, number: int) -> bytes:
    return next((value for found, value in fields(message) if found == number), b"")


def strings(message: bytes, number: int) -> dict[str, str]:
    """The attributes in this field. Those that are no strings are empty."""
    return {first(pair, 1).decode(): first(first(pair, 2), 1).decode() for pair in each(message, number)}


def items(request: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
    """Each log record, span or metric of an export request, after its resource and its scope's name."""
    for of_resource in each(request, 1):
        resource = first(of_resource, 1)
        for of_scope in each(of_resource, 2):
            scope = first(first(of_scope, 1), 1)
            yield from ((resource, scope, item) for item in each(of_scope, 2))


def metric_data(metric: bytes) -> bytes:
    """Its gauge, sum or histogram. Each has its points in field 1, and its temporality in field 2."""
    return next((value for number, value in fields(metric) if number in (5, 7, 9, 10)), b"")


def is_delta(metric: bytes) -> bool:
    return first(metric_data(metric), 2) == b"\x01"


def fixed(value: bytes) -> int:
    return int.from_bytes(value, "little")
