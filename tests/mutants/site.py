"""The server and the programs that all trials share."""

import asyncio
import contextlib
import itertools
import json
import os
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bench import servers
from bench.programs import Programs

from . import web
from .configs import Config, Tuning
from .exports import Exports

FORWARD_PORT = 4319


@dataclass(frozen=True)
class Timing:
    interval_s: int
    apply_timeout_s: int
    tuning: Tuning

    @property
    def slowest_s(self) -> int:
        return max(self.interval_s, self.tuning.scrape_s or 0, self.tuning.batch_s or 0)

    @property
    def baseline_s(self) -> int:
        return max(75, 4 * self.slowest_s + 10)

    @property
    def observation_s(self) -> int:
        return max(100, 5 * self.slowest_s)

    @property
    def in_flight_s(self) -> int:
        """How long a record may take to arrive. Stopping a collector flushes a batch that would wait longer."""
        return 15 + (self.tuning.batch_s or 0)


@dataclass
class Site:
    server: servers.Muster
    collector: Path
    exports: Exports
    timing: Timing
    # The server refuses to run many samples at a time.
    reviewing: asyncio.Lock = field(default_factory=asyncio.Lock)
    _hosts: "itertools.count[int]" = field(default_factory=itertools.count)

    def new_address(self) -> str:
        """A loopback address that nothing has used, so that a mutated port reaches no other trial."""
        high, low = divmod(next(self._hosts), 250)
        return f"127.1.{high}.{low + 1}"

    async def call(self, method: str, **fields: object) -> Any:
        return await asyncio.to_thread(self.server.call, method, **fields)

    async def apply(self, kind: str, name: str, spec: Config) -> None:
        await self.call("FamilyService/Apply", manifests=[manifest(kind, name, spec)])


def manifest(kind: str, name: str, spec: Config) -> dict[str, str]:
    document = {"apiVersion": "muster/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    return {"path": f"{name}.json", "yaml": json.dumps(document)}


@contextlib.asynccontextmanager
async def opened(work: Path, timing: Timing) -> AsyncIterator[Site]:
    programs, exports = Programs(work), Exports()
    collector = Path(os.environ["MUSTER_MUTANTS_COLLECTOR"])
    flags = [f"--forward-metrics=http://127.0.0.1:{FORWARD_PORT}/v1/metrics", f"--otelcol={collector}"]
    async with web.serving("127.0.0.1", FORWARD_PORT, exports.handle):
        with servers.serve(programs, "30s", tokens=False, more=flags) as server:
            yield Site(server, collector, exports, timing)
