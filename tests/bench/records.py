"""Requests in OTLP JSON, in which one record in a hundred has an email address."""

import random
from typing import Any

BATCH = 500
WORDS = "request completed for tenant with status and latency handler upstream cache miss retry 200 GET /api/v1/orders"
START_NS = 1_790_000_000 * 10**9


def attributes(values: dict[str, str | int]) -> list[dict[str, Any]]:
    return [
        {"key": key, "value": {"stringValue" if isinstance(value, str) else "intValue": str(value)}}
        for key, value in values.items()
    ]


def requests() -> dict[str, dict[str, Any]]:
    """One request of BATCH records for each signal. A record has six attributes, and a log body about 370 bytes."""
    choose = random.Random(1)
    resource = {"attributes": attributes({"service.name": "web", "host.name": "node-1", "k8s.pod.name": "web-123"})}

    def record(number: int, **fields: object) -> dict[str, Any]:
        values: dict[str, str | int] = {
            "http.route": "/api/v1/orders/{id}",
            "http.request.method": "GET",
            "http.response.status_code": 200,
            "client.address": f"10.0.{number % 250}.7",
            "user.name": f"kim{number}@corp.example.org" if number % 100 == 50 else f"user-{number}",
            "request.id": choose.randbytes(16).hex(),
        }
        return {"attributes": attributes(values), **fields}

    def log(number: int) -> dict[str, Any]:
        body = {"stringValue": " ".join(choose.choices(WORDS.split(), k=52))}
        return record(number, timeUnixNano=str(START_NS + number), severityText="INFO", body=body)

    def span(number: int) -> dict[str, Any]:
        ids = {"traceId": choose.randbytes(16).hex(), "spanId": choose.randbytes(8).hex()}
        times = {"startTimeUnixNano": str(START_NS + number), "endTimeUnixNano": str(START_NS + 7 * number)}
        return record(number, name="GET /orders", **ids, **times)

    def metric(first: int) -> dict[str, Any]:
        points = [record(it, timeUnixNano=str(START_NS), asInt=str(it)) for it in range(first, first + 50)]
        return {"name": f"http.requests.{first}", "unit": "1", "gauge": {"dataPoints": points}}

    logs, spans = [log(it) for it in range(BATCH)], [span(it) for it in range(BATCH)]
    metrics = [metric(it) for it in range(0, BATCH, 50)]
    return {
        "logs": {"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": logs}]}]},
        "traces": {"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]},
        "metrics": {"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": metrics}]}]},
    }
