"""Numbered records with an email address, their sources, and a backend that notes which of them arrive."""

import gzip
import json
import re
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from common import Json, eventually, run
from network import HOST, offer_log
from pods import Pod
from world import Namespace

EMAIL = "jane@example.com"
NUMBERED = re.compile(rb"record ([a-z-]+) (\d+) of (jane@)?")
RESTRICTED = {
    "runAsNonRoot": True,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


class Backend:
    """Takes OTLP over HTTP. Strings are whole in protobuf, so it searches the requests without decoding them."""

    def __init__(self, *words: str) -> None:
        """Also notes, for each path, which of `words` its requests have had."""
        self.arrived: defaultdict[str, Counter[int]] = defaultdict(Counter)
        self.unmasked: defaultdict[str, set[int]] = defaultdict(set)
        self.seen: set[tuple[str, str]] = set()
        # The values of the header x-key that are refused, and the time at which each value was last seen.
        self.revoked: set[str] = set()
        self.keys: dict[str, float] = {}
        self._words = words
        self._is_down = False
        self._delay = 0
        self._lock = threading.Lock()
        backend = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if self.headers["Content-Encoding"] == "gzip":
                    body = gzip.decompress(body)
                self.send_response(backend._take(self.path, self.headers.get("x-key", ""), body))
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        server = ThreadingHTTPServer((HOST, 0), Handler)
        self.endpoint = f"http://{HOST}:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def _take(self, path: str, key: str, body: bytes) -> int:
        self.keys[key] = time.monotonic()
        if key in self.revoked:
            return 401
        if self._is_down:
            return 503
        time.sleep(self._delay)
        with self._lock:
            for source, number, address in NUMBERED.findall(body):
                self.arrived[source.decode()][int(number)] += 1
                if address:
                    self.unmasked[source.decode()].add(int(number))
            self.seen |= {(path, word) for word in self._words if word.encode() in body}
        return 200

    @contextmanager
    def down(self) -> Iterator[None]:
        self._is_down = True
        yield
        self._is_down = False

    @contextmanager
    def slow(self) -> Iterator[None]:
        self._delay = 4
        yield
        self._delay = 0

    def numbers(self, source: str) -> set[int]:
        with self._lock:
            return set(self.arrived[source])

    def wait_for_more(self, source: str, records: int = 20) -> None:
        before = len(self.numbers(source))
        eventually(f"records of {source}", lambda: len(self.numbers(source)) >= before + records, 180)

    def assert_complete(self, source: str, accepted: set[int]) -> str:
        """An exporter waits up to 45 s between its retries. Returns a summary."""
        deadline = time.monotonic() + 150
        while (missing := accepted - self.numbers(source)) and time.monotonic() < deadline:
            time.sleep(1)
        assert accepted and not missing, (
            f"{len(missing)} of {len(accepted)} records of {source} were lost: {sorted(missing)}"
        )
        repeated = sum(self.arrived[source][number] > 1 for number in accepted)
        return f"{source}: 0 of {len(accepted)} lost, {repeated} repeated"


class Application:
    """Sends ten numbered records a second to the ready pods in turn, as their Service would, each record once."""

    def __init__(self, source: str, pods: Callable[[], list[Pod]]) -> None:
        self.source = source
        self.sent = 0
        self._accepted: set[int] = set()
        self._pods = pods
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._send, daemon=True)

    def __enter__(self) -> "Application":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    @property
    def accepted(self) -> set[int]:
        return self._accepted.copy()

    def _send(self) -> None:
        while not self._ended.wait(0.1):
            self.sent += 1
            ready = [pod for pod in self._pods() if pod.ready]
            text = f"record {self.source} {self.sent} of {EMAIL}"
            if ready and offer_log(ready[self.sent % len(ready)].ip, text, timeout=2):
                self._accepted.add(self.sent)


def print_records(namespace: Namespace, source: str, node: str) -> Callable[[], set[int]]:
    """Starts a pod that prints five numbered records a second. The result gives the numbers so far."""
    script = f"n=0; while true; do n=$((n + 1)); echo record {source} $n of {EMAIL}; sleep 0.2; done"
    container = {
        "name": "app",
        "image": "localhost/pause:1",
        "command": ["sh", "-c", script],
        "securityContext": RESTRICTED,
    }
    spec: Json = {"nodeName": node, "tolerations": [{"operator": "Exists"}], "containers": [container]}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": source},
        "spec": spec | {"terminationGracePeriodSeconds": 0},
    }
    run("kubectl", "-n", namespace.name, "create", "-f", "-", stdin=json.dumps(pod))
    namespace.kubectl("wait", "--for=condition=ready", "--timeout=2m", f"pod/{source}")
    return lambda: {int(number) for _, number, _ in NUMBERED.findall(namespace.kubectl("logs", source).encode())}
