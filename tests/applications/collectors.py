"""Real collectors, and the backend that records what they export."""

import contextlib
import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import ClassVar

import yaml
from bench.masking import Backend
from bench.programs import free_address, running, wait_until_listening


class Recorder(Backend):
    """Keeps the requests as JSON text, by the first part of their path."""

    requests: ClassVar[defaultdict[str, list[str]]] = defaultdict(list)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        self.requests[self.path.split("/")[1]].append(body.decode())
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()


@contextlib.contextmanager
def collector(binary: Path, file: Path, endpoints: Sequence[str], generated: str = "") -> Iterator[str]:
    """Its URL. It exports before it responds. `generated` is a document of `muster overlays export --generated`."""
    overlay = yaml.safe_load(generated)["spec"] if generated else {}
    components = yaml.safe_load(overlay.get("config", ""))
    masking = [it["processor"] for it in overlay.get("insert", [])]

    address = free_address()
    settings = {"encoding": "json", "compression": "none", "sending_queue": {"enabled": False}}
    exporters = {f"otlphttp/{n}": {"endpoint": it, **settings} for n, it in enumerate(endpoints)}
    pipeline = {"receivers": ["otlp"], "processors": masking, "exporters": list(exporters)}
    config = {
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": address}}}},
        "processors": {it: components["processors"][it] for it in masking},
        "exporters": exporters,
        "service": {
            "telemetry": {"metrics": {"level": "none"}},
            "pipelines": dict.fromkeys(("logs", "traces", "metrics"), pipeline),
        },
    }
    file.write_text(json.dumps(config))

    with running([binary, f"--config={file}"], file.with_suffix(".log")):
        wait_until_listening(address)
        yield f"http://{address}"
