"""OTLP backends that enter each record in a ledger."""

import contextlib
import socket
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass

from . import content, web, wire
from .ledger import Ledger, Series

VENDOR, ARCHIVE, PROMETHEUS = 9000, 9001, 9090
# For a table's edits: one answers 401, and the other never answers.
UNAUTHORIZED, HANGING = 9401, 9504
PATHS = {f"/v1/{signal}": signal for signal in ("logs", "traces", "metrics")}
PROMETHEUS_PATHS = {"/api/v1/otlp/v1/metrics": "metrics"}
# Components that produce metrics, by a part of their scope's name.
PRODUCERS = {b"hostmetrics": "scrape", b"spanmetrics": "span metrics"}
OUTAGE_S, OUTAGE_EVERY_S = 3, 16


@dataclass
class Backend:
    ledger: Ledger
    port: int
    is_flaky: bool

    def handle(self, path: str, body: bytes) -> int:
        signal = (PROMETHEUS_PATHS if self.port == PROMETHEUS else PATHS).get(path)
        if not signal:
            return 404
        if self.is_flaky and time.monotonic() % OUTAGE_EVERY_S < OUTAGE_S:
            return 503

        items = list(wire.items(body))
        if self.port == PROMETHEUS and any(wire.is_delta(metric) for _, _, metric in items):
            return 400

        for resource, scope, item in items:
            if signal == "metrics":
                self._enter_metric(resource, scope, item)
            else:
                self.ledger.arrive(self.port, signal, resource, item)
        return 200

    def _enter_metric(self, resource: bytes, scope: bytes, metric: bytes) -> None:
        name, points = wire.first(metric, 1), wire.each(wire.metric_data(metric), 1)
        if producer := next((it for part, it in PRODUCERS.items() if part in scope), None):
            # A histogram has its attributes in field 9.
            number = 9 if wire.first(metric, 9) else 7
            keys = {content.attribute(it)[0] for point in points for it in wire.each(point, number)}
            identity = content.of_resource(resource) | {(name.decode(), key) for key in ("name", *keys)}
            times = (wire.fixed(wire.first(point, 3)) / 1e9 for point in points)
            self.ledger.points[Series(producer, self.port, identity)] += times
            return
        for point in points:
            self.ledger.arrive(self.port, "metrics", resource, point, name)


@contextlib.asynccontextmanager
async def listening(address: str, ledger: Ledger, is_flaky: bool = False) -> AsyncIterator[None]:
    """The three backends. With `is_flaky`, the vendor's has short, regular outages."""
    async with contextlib.AsyncExitStack() as stack:
        for port in (VENDOR, ARCHIVE, PROMETHEUS):
            backend = Backend(ledger, port, is_flaky and port == VENDOR)
            await stack.enter_async_context(web.serving(address, port, backend.handle))

        await stack.enter_async_context(web.serving(address, UNAUTHORIZED, lambda _path, _body: 401))
        stack.enter_context(socket.create_server((address, HANGING)))
        yield
