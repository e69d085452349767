"""Sends a source's records at an uneven, seeded rate."""

import asyncio
import collections
import itertools
import random
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from . import web
from .ledger import Ledger
from .sources import Source

WANDER = 0.4
BURST_EVERY_S = 120
# How often an SDK exports each signal.
EXPORT_S = {"logs": 2, "traces": 3, "metrics": 5}
BATCH_RECORDS = 256
RETRIED = (429, 502, 503, 504)
RETRY_FOR_S = 60
SAMPLE_RECORDS = 100
# A receiver stores the attributes of each file that it knows, so an edit of those shows only in the next file.
ROTATE_EVERY_S = 45


def rates(mean: float, chance: random.Random) -> Iterator[float]:
    """The rate in each second: a random walk around this agent's own mean, with occasional bursts."""
    mean *= chance.uniform(0.7, 1.3)
    level = chance.uniform(-WANDER, WANDER) / 2
    while True:
        level = min(WANDER, max(-WANDER, 0.98 * level + chance.gauss(0, 0.045)))
        if chance.random() < 1 / BURST_EVERY_S:
            yield from itertools.repeat(mean * chance.uniform(2, 4), chance.randint(2, 5))
        yield mean * (1 + level)


def poisson(mean: float, chance: random.Random) -> int:
    count, elapsed = 0, chance.expovariate(mean)
    while elapsed < 1:
        count, elapsed = count + 1, elapsed + chance.expovariate(mean)
    return count


class Sender:
    """One source of one agent."""

    def __init__(self, source: Source, ledger: Ledger, seed: str, load: float) -> None:
        self.source, self.ledger, self.chance, self.load = source, ledger, random.Random(seed), load
        # Its first lines, or its first requests with one on each line, as an operator would collect them.
        self.sample: list[str] = []
        self._sampled = 0
        self.unsent: collections.deque[tuple[float, dict[str, Any]]] = collections.deque()

    async def run(self, address: str, logs: Path) -> None:
        if self.source.form != "otlp":
            await self._produce(logs / self.source.origin)
            return
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._produce(None))
            tasks.create_task(self._export(web.Client(address, self.source.port)))

    async def _produce(self, file: Path | None) -> None:
        # A fixed schedule keeps the rate when the machine is busy.
        due = time.monotonic() + self.chance.random()
        for second, rate in enumerate(rates(self.source.per_s * self.load, self.chance), 1):
            await asyncio.sleep(due - time.monotonic())
            due += 1
            if file and self.source.form == "container" and second % ROTATE_EVERY_S == 0:
                file.rename(f"{file}.{second}")
                file.touch()

            kinds = self.source.kinds(poisson(rate, self.chance), self.chance)
            marked = [(kind, self.ledger.send(self.source, kind)) for kind in kinds]
            if not file:
                self.unsent.extend((time.monotonic(), self.source.item(*it, self.chance)) for it in marked)
            elif marked:
                lines = "".join(self.source.line(*it) for it in marked)
                self._keep(lines, len(marked))
                with file.open("a") as output:
                    output.write(lines)

    def _keep(self, text: str, records: int) -> None:
        if self._sampled < SAMPLE_RECORDS:
            self.sample.append(text)
            self._sampled += records

    async def _export(self, client: web.Client) -> None:
        try:
            while True:
                await asyncio.sleep(EXPORT_S[self.source.signal])
                while self.unsent:
                    await self._send(client, [self.unsent.popleft() for _ in range(len(self.unsent))[:BATCH_RECORDS]])
        finally:
            client.close()

    async def _send(self, client: web.Client, batch: list[tuple[float, dict[str, Any]]]) -> None:
        """Retries as an SDK does: with a backoff, for a limited time, and only what OTLP calls retryable."""
        body, pause_s = self.source.request([item for _, item in batch]), 0.5
        self._keep(f"{body.decode()}\n", len(batch))
        while time.monotonic() < batch[-1][0] + RETRY_FOR_S:
            status = await client.post(f"/v1/{self.source.signal}", body)
            if status is not None and status not in RETRIED:
                return
            await asyncio.sleep(pause_s)
            pause_s = min(4, 2 * pause_s)
