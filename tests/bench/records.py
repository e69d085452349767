"""Requests in OTLP JSON, and bodies of log records."""

import json
import random
from typing import Any

Json = dict[str, Any]

BATCH = 500
WORDS = "request completed for tenant with status and latency handler upstream cache miss retry 200 GET /api/v1/orders"
START_NS = 1_790_000_000 * 10**9


def attributes(values: dict[str, str | int]) -> list[dict[str, Any]]:
    return [
        {"key": key, "value": {"stringValue" if isinstance(value, str) else "intValue": str(value)}}
        for key, value in values.items()
    ]


def requests(every: int = 100) -> dict[str, dict[str, Any]]:
    """One request of BATCH records for each signal. One in `every` has an email address.

    A record has six attributes, and a log body about 370 bytes.
    """
    choose = random.Random(1)
    resource = {"attributes": attributes({"service.name": "web", "host.name": "node-1", "k8s.pod.name": "web-123"})}

    def record(number: int, **fields: object) -> dict[str, Any]:
        values: dict[str, str | int] = {
            "http.route": "/api/v1/orders/{id}",
            "http.request.method": "GET",
            "http.response.status_code": 200,
            "client.address": f"pod-{number % 250}.web",
            "user.name": f"kim{number}@corp.example.org" if number % every == every // 2 else f"user-{number}",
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


def logs(bodies: list[str]) -> Json:
    """The log records of `requests` with other bodies, and without an address in their attributes."""
    request = requests(every=4 * BATCH)["logs"]
    scope = request["resourceLogs"][0]["scopeLogs"][0]
    scope["logRecords"] = scope["logRecords"][: len(bodies)]
    for record, body in zip(scope["logRecords"], bodies, strict=True):
        record["body"] = {"stringValue": body}
    return request


def messages(count: int = BATCH, words: int = 20) -> list[str]:
    choose = random.Random(1)
    return [" ".join(choose.choices(WORDS.split(), k=words)) for _ in range(count)]


def long_bodies(count: int, every: int) -> list[str]:
    return [
        f"{text[:8000]} kim{number}@corp.example.org {text[8000:]}" if number % every == 0 else text
        for number, text in enumerate(messages(count, words=2250))
    ]


def as_json(lines: list[str], time_key: str) -> list[str]:
    """As the logging libraries of the Elastic Common Schema write them."""
    choose = random.Random(1)

    def event(number: int, line: str) -> Json:
        return {
            time_key: f"2026-03-04T10:11:{number % 60:02}.{number:03}Z",
            "log.level": "INFO",
            "message": line,
            "ecs.version": "1.2.0",
            "service.name": "orders",
            "process.thread.name": f"http-nio-8080-exec-{number % 20}",
            "log.logger": "org.example.orders.OrderController",
            "trace.id": choose.randbytes(16).hex(),
            "transaction.id": choose.randbytes(8).hex(),
        }

    return [json.dumps(event(*it), separators=(",", ":")) for it in enumerate(lines)]


def with_long_numbers() -> list[str]:
    """The last digits of these numbers often look like a card."""
    choose = random.Random(1)

    def event(line: str) -> Json:
        ids = {"order_id": choose.getrandbits(63), "trace_id": str(choose.getrandbits(64))}
        return {"time": START_NS + choose.randrange(10**16), "level": "info", "message": line, **ids}

    return [json.dumps(event(it), separators=(",", ":")) for it in messages()]


def access_lines() -> list[str]:
    """Of a web server, a load balancer, a firewall and sshd. Four in five have a public IP address."""
    choose = random.Random(1)

    def line(number: int, message: str) -> str:
        client = f"{choose.choice(('192.0.2', '198.51.100', '203.0.113'))}.{choose.randrange(1, 255)}"
        port, size, time = choose.randrange(32768, 61000), choose.randrange(9000), f"10:11:{number % 60:02}"
        request = f'"GET /api/v1/orders/{choose.randrange(10**6)}?page=2 HTTP/1.1"'
        return (
            f'{client} - - [04/Mar/2026:{time} +0000] {request} 200 {size} "-" "Mozilla/5.0 (X11) Chrome/120.0.0.0"',
            f"2026-03-04T{time}.{port}Z web {client}:{port} 10.0.1.5:80 0.001 0.048 0.000 200 200 34 {size} {request}",
            f"2 123456789010 eni-0a1b2c3d {client} 10.0.1.5 {port} 443 6 20 {size} 17900{port} 17901{port} ACCEPT OK",
            f"Mar  4 {time} node-1 sshd[{size}]: Failed password for root from {client} port {port} ssh2",
            f"Mar  4 {time} node-1 orders[{size}]: {message}",
        )[number % 5]

    return [line(*it) for it in enumerate(messages(words=10))]


def stack_traces() -> list[str]:
    choose = random.Random(1)
    packages = ("java.base@21.0.2/java.util.concurrent", "org.example.orders", "org.apache.catalina.core")

    def frame() -> str:
        name, method = choose.choices(WORDS.split()[:12], k=2)
        place = f"{name.title()}Task.java:{choose.randrange(900)}"
        return f"\n\tat {choose.choice(packages)}.{name.title()}Task.{method}({place})"

    return ["java.lang.IllegalStateException: closed" + "".join(frame() for _ in range(55)) for _ in range(100)]
