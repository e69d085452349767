"""Collects the collectors' own metrics, which the server forwards, and reduces them as the gateway does."""

import re
import struct
import time
from collections import defaultdict
from typing import Any

from . import wire

Export = dict[str, Any]

NAME = re.compile(r"otelcol_(.*?)(?:_(spans|metric_points|log_records))?(?:_total)?")
SIGNALS = {"spans": "traces", "metric_points": "metrics", "log_records": "logs"}
PROCESS = {"process_uptime": "uptime_seconds", "process_cpu_seconds": "cpu_seconds", "process_memory_rss": "rss_bytes"}
# A component's columns are: passed, other, not queued, queue size and queue capacity.
COLUMNS = {
    "receiver_accepted": 0,
    "receiver_refused": 1,
    "receiver_failed": 1,
    "processor_outgoing_items": 0,
    "processor_incoming_items": 1,
    "exporter_sent": 0,
    "exporter_send_failed": 1,
    "exporter_enqueue_failed": 2,
    "exporter_queue_size": 3,
    "exporter_queue_capacity": 4,
}


class Exports:
    def __init__(self) -> None:
        self.by_uid: dict[str, list[Export]] = defaultdict(list)

    def handle(self, _path: str, body: bytes) -> int:
        for of_resource in wire.each(body, 1):
            uid = wire.strings(wire.first(of_resource, 1), 1).get("service.instance.id", "")
            export = reduced([metric for scope in wire.each(of_resource, 2) for metric in wire.each(scope, 2)])
            if "time_ms" in export:
                self.by_uid[uid].append(export)
        return 200


def reduced(metrics: list[bytes]) -> Export:
    export: Export = {"received_ms": time.time_ns() // 1_000_000, "without_queues": True}
    components: dict[tuple[str, str, str], list[int]] = defaultdict(lambda: [0] * 5)
    for metric in metrics:
        name = NAME.fullmatch(wire.first(metric, 1).decode())
        if not name or not (name[1] in PROCESS or name[1] in COLUMNS):
            continue

        for point in wire.each(wire.metric_data(metric), 1):
            if name[1] in PROCESS:
                export[PROCESS[name[1]]] = round(value(point), 3)
            else:
                labels, kind = wire.strings(point, 7), name[1].partition("_")[0]
                signal = SIGNALS.get(name[2]) or labels.get("otel.signal") or labels["data_type"]
                components[kind, labels[kind], signal][COLUMNS[name[1]]] += int(value(point))
                export["without_queues"] &= not name[1].startswith("exporter_queue")

            # Each metric has its own timestamps. The gateway uses those of the uptime.
            if name[1] == "process_uptime":
                export["start_ms"], export["time_ms"] = (wire.fixed(wire.first(point, n)) // 1_000_000 for n in (2, 3))

    return export | {"components": [[*key, *counts] for key, counts in sorted(components.items())]}


def value(point: bytes) -> float:
    double = wire.first(point, 4)
    return float(struct.unpack("<d", double)[0]) if double else wire.fixed(wire.first(point, 6))
