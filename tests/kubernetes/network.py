"""The cluster's addresses, and HTTP from the test to a pod or a Service. No address outside the cluster has a route."""

import contextlib
import http.client
import json
import threading
import time
from collections import Counter
from pathlib import Path

from common import run

# The control plane, the DNS server, the tests and the first node.
HOST = "10.41.0.1"
PODS = "10.42.0.0/16"
SERVICES = "10.43.0.0/16"


def start(directory: Path) -> None:
    files = {
        "hosts": "127.0.0.1 localhost\n",
        "resolv.conf": f"nameserver {HOST}\nsearch cluster.local\noptions ndots:5\n",
    }
    for name, text in files.items():
        (directory / name).write_text(text)
        run("mount", "--bind", directory / name, f"/etc/{name}")
    ip(
        "link set lo up",
        # A bridge would otherwise change its address with each new port.
        "link add lan address 02:00:00:00:00:01 up type bridge",
        f"addr add {HOST}/24 dev lan",
        f"route add {SERVICES} dev lan",
    )


def ip(*commands: str, namespace: str = "") -> None:
    run("ip", *(["-n", namespace] if namespace else []), "-batch", "-", stdin="\n".join(commands) + "\n")


def request(host: str, port: int, path: str, body: object = None, timeout: float = 5) -> tuple[int, str]:
    """GET, or POST with a JSON body. Status 0 means no response."""
    with contextlib.closing(http.client.HTTPConnection(host, port, timeout=timeout)) as connection:
        try:
            if body is None:
                connection.request("GET", path)
            else:
                connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)


def offer_log(host: str, text: str, timeout: float = 5) -> bool:
    record = {"resourceLogs": [{"scopeLogs": [{"logRecords": [{"body": {"stringValue": text}}]}]}]}
    return request(host, 4318, "/v1/logs", record, timeout)[0] == 200


class Sender:
    """Sends ten log records a second from the first node, each once and on a new connection. Counts by `step`."""

    def __init__(self, address: str, text: str, step: str) -> None:
        self.step = step
        self.sent: Counter[str] = Counter()
        self.refused: Counter[str] = Counter()
        self.refused_at: Counter[str] = Counter()
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._send, args=(address, text), daemon=True)

    def __enter__(self) -> "Sender":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    def __str__(self) -> str:
        return ", ".join(f"{step} {self.refused[step]} of {sent}" for step, sent in self.sent.items())

    def _send(self, address: str, text: str) -> None:
        def send(step: str) -> None:
            sent_at = time.strftime("%T")
            if not offer_log(address, text):
                self.refused[step] += 1
                self.refused_at[sent_at] += 1

        # A Service without a local pod drops packets. A thread for each record keeps the rate while they time out.
        threads = []
        while not self._ended.is_set():
            self.sent[self.step] += 1
            threads.append(threading.Thread(target=send, args=(self.step,)))
            threads[-1].start()
            time.sleep(0.1)
        for thread in threads:
            thread.join()
