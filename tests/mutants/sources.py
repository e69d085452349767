"""What a source sends: its records as lines of a file, or as OTLP."""

import json
import random
import time
from dataclasses import dataclass
from pathlib import PurePath
from typing import Any, Literal

# The kinds of record that a config can tell apart, and their shares.
KINDS = {
    "logs": {"DEBUG": 0.2, "INFO": 0.7, "ERROR": 0.1},
    "traces": {"/healthz": 0.2, "/cart": 0.5, "/pay": 0.3},
    "metrics": {"200": 0.8, "500": 0.2},
}
# A line that continues an error's stack trace.
STACK = "stack"
SEVERITIES = {"DEBUG": 5, "INFO": 9, "ERROR": 17}
STEADY_PER_S = 1


@dataclass(frozen=True)
class Source:
    # A file's path below the agent's log directory, or the name of a service that sends OTLP.
    origin: str
    signal: str
    per_s: float
    form: Literal["otlp", "text", "json", "container"] = "otlp"
    port: int = 4318

    @property
    def name(self) -> str:
        if self.form == "container":
            return f"container {PurePath(self.origin).parent.name}"
        return f"{self.origin} {self.signal}" if self.form == "otlp" else self.origin

    @property
    def sample_name(self) -> str:
        return f"{self.origin}-{self.signal}.json" if self.form == "otlp" else self.origin

    @property
    def is_steady(self) -> bool:
        return self.per_s >= STEADY_PER_S

    def kinds(self, count: int, chance: random.Random) -> list[str]:
        shares = KINDS[self.signal]
        kinds = chance.choices(list(shares), list(shares.values()), k=count)
        if self.form == "text":
            return [STACK if at and kinds[at - 1] == "ERROR" else kind for at, kind in enumerate(kinds)]
        return kinds

    def line(self, kind: str, mark: str) -> str:
        now = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())
        if self.form == "json":
            return json.dumps({"ts": f"{now}Z", "level": kind, "message": f"access granted {mark}"}) + "\n"
        if self.form == "container":
            return f"{now}.000000000Z stdout F {kind} handled a request {mark}\n"
        if kind == STACK:
            return f"\tat shop.Cart.add(Cart.java:42) {mark}\n"
        return f"{now}Z {kind} handled a request {mark}\n"

    def item(self, kind: str, mark: str, chance: random.Random) -> dict[str, Any]:
        """A log record, span or data point in OTLP's JSON encoding."""
        now = time.time_ns()
        if self.signal == "logs":
            severity = {"severityText": kind, "severityNumber": SEVERITIES[kind]}
            body = {"stringValue": f"handled a request {mark}"}
            return {"timeUnixNano": now, "body": body, **severity, **attributes({"user.email": "a@example.com"})}
        if self.signal == "traces":
            ids = {"traceId": chance.randbytes(16).hex(), "spanId": chance.randbytes(8).hex()}
            times = {"startTimeUnixNano": now - 20_000_000, "endTimeUnixNano": now}
            return {"name": f"GET {kind}?v=1", **ids, **times, **attributes({"http.route": kind, "request": mark})}
        return {"timeUnixNano": now, "asDouble": 1, **attributes({"status": kind, "request": mark})}

    def request(self, items: list[dict[str, Any]]) -> bytes:
        noun, content = {
            "logs": ("Logs", {"logRecords": items}),
            "traces": ("Spans", {"spans": items}),
            "metrics": ("Metrics", {"metrics": [{"name": "request.size", "gauge": {"dataPoints": items}}]}),
        }[self.signal]
        resource = {"resource": attributes({"service.name": self.origin}), f"scope{noun}": [content]}
        return json.dumps({f"resource{noun}": [resource]}).encode()


def attributes(values: dict[str, str]) -> dict[str, Any]:
    return {"attributes": [{"key": key, "value": {"stringValue": value}} for key, value in values.items()]}
