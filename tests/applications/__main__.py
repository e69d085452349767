"""Sends what two instrumented web applications emit through each shipped overlay. `scripts/applications` runs it.

A collector without masking copies every record to the backend, and to one collector for each overlay. Every planted
value must arrive on the first route, which shows that the instrumentation captures it.
"""

import contextlib
import re
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from bench.masking import backend
from bench.programs import ROOT, free_address, running, wait_for, wait_until_listening

from .collectors import Recorder, collector
from .customers import HEADERS, Planted, visits

UNMASKED, STOCK, NATIVE = "unmasked", "stock", "native"
# A unit test keeps this file equal to what Muster generates from the shipped overlay: one document for each engine.
GENERATED = ROOT / "crates/manifest/src/sensitive/personal-data.generated.yaml"
SETTINGS = {
    "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf",
    "OTEL_LOGS_EXPORTER": "otlp",
    "OTEL_METRICS_EXPORTER": "otlp",
    "OTEL_TRACES_EXPORTER": "otlp",
    "OTEL_BLRP_SCHEDULE_DELAY": "200",
    "OTEL_BSP_SCHEDULE_DELAY": "200",
    "OTEL_METRIC_EXPORT_INTERVAL": "2000",
    "OTEL_METRIC_EXPORT_TIMEOUT": "2000",
    "OTEL_INSTRUMENTATION_HTTP_CAPTURE_HEADERS_SERVER_REQUEST": ",".join(HEADERS),
    # The clouds' detectors would call their metadata services.
    "OTEL_EXPERIMENTAL_RESOURCE_DETECTORS": "otel",
    "OTEL_NODE_RESOURCE_DETECTORS": "env",
}


def port_of(address: str) -> str:
    return address.rpartition(":")[2]


def arrived(route: str, planted: Sequence[Planted]) -> list[Planted]:
    text = "".join(Recorder.requests[route])
    return [it for it in planted if re.search(it.trace, text)]


def records(route: str) -> int:
    """Spans and log records."""
    return len(re.findall('"(?:end|observed)TimeUnixNano"', "".join(Recorder.requests[route])))


def exercise(binary: Path, command: Sequence[object], address: str) -> list[Planted]:
    """Runs one application until its records have arrived."""
    Recorder.requests.clear()
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        recorder = f"http://127.0.0.1:{stack.enter_context(backend(Recorder))}"

        endpoints = [f"{recorder}/{UNMASKED}"]
        for name, generated in zip((STOCK, NATIVE), GENERATED.read_text().split("\n---\n"), strict=True):
            masking = collector(binary, work / name, [f"{recorder}/{name}"], generated)
            endpoints.append(stack.enter_context(masking))
        entry = stack.enter_context(collector(binary, work / UNMASKED, endpoints))

        stack.enter_context(running(command, work / "shop.log", {**SETTINGS, "OTEL_EXPORTER_OTLP_ENDPOINT": entry}))
        wait_until_listening(address)
        planted = list(visits(address))

        # After a timeout, `failures` names what is missing.
        with contextlib.suppress(SystemExit):
            wait_for("the records", lambda: is_complete(planted), within_s=60)
        return planted


def has_request_metrics() -> bool:
    return any('"name":"http.server.' in it for it in Recorder.requests[UNMASKED])


def is_complete(planted: list[Planted]) -> bool:
    is_forwarded = records(UNMASKED) == records(STOCK) == records(NATIVE)
    return is_forwarded and has_request_metrics() and arrived(UNMASKED, planted) == planted


def failures(planted: list[Planted]) -> Iterator[str]:
    if not has_request_metrics():
        yield "no metric of its requests arrived"

    expected = {UNMASKED: set(planted), STOCK: set(), NATIVE: set()}
    for route, wanted in expected.items():
        found = set(arrived(route, planted))
        yield from (f"{route}: {it.kind} in {it.place} leaked: {it.value}" for it in found - wanted)
        yield from (f"{route}: {it.kind} in {it.place} should have arrived" for it in wanted - found)
        if records(route) != records(UNMASKED):
            yield f"{route}: {records(route)} of {records(UNMASKED)} records arrived"


def main(binary: Path, packages: Path) -> None:
    address, database = free_address(), free_address()
    flask = ["opentelemetry-instrument", "python3", "-B", Path(__file__).with_name("flask_shop.py"), port_of(address)]
    node = ["node", "--require", packages / "instrument.js"]
    express = [*node, packages / "express_shop.js", port_of(address), port_of(database)]

    failed: list[str] = []
    for name, command in (("Flask", flask), ("Express", express)):
        planted = exercise(binary, command, address)
        failed += (f"{name}, {it}" for it in failures(planted))

        print(f"{name}: {len(planted)} values in {records(UNMASKED)} spans and log records. These arrived:")
        for route in (UNMASKED, STOCK, NATIVE):
            kinds = Counter(it.kind for it in arrived(route, planted))
            print(f"  {route}: {', '.join(f'{count} {kind}' for kind, count in kinds.items()) or 'none'}")

    if failed:
        raise SystemExit("\n".join(sorted(failed)))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
