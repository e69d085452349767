"""Rolls a fixed edit out in waves, to agents that send to a gateway.

A table has a `base`, and `edits` by name. Each has the keys `agent`, `gateway` and `telemetry`. An edit is merged into
the base: maps merge, lists replace, and null deletes. Configs can use the variables of `Agent.env`.
The gateway listens on 127.0.0.10, where applications send to port 4318, and its backends on 127.0.0.1. Each trial gets
an address of its own for both.
"""

import asyncio
import contextlib
import json
import re
import time
from dataclasses import dataclass
from typing import Any

from . import backends, configs, rollouts, truth
from .agents import Agent
from .configs import Config
from .ledger import Ledger
from .rollouts import Family, Review, Rollout
from .site import Site
from .sources import Source
from .truth import Truth, Window

AGENTS = 3
SOURCES = [
    Source("app.log", "logs", 24, form="text"),
    Source("audit.log", "logs", 6, form="json"),
    Source("checkout", "logs", 10),
    Source("checkout", "traces", 10),
    Source("checkout", "metrics", 2),
]
# Straight to the gateway, as from functions that have no agent.
DIRECT = [Source("functions", "logs", 10), Source("functions", "traces", 6)]
DURABILITY = {"directory": "${env:STATE}"}
ENDED = ("COMPLETED", "ROLLED_BACK", "HALTED", "PAUSED", "ABORTED")


@dataclass
class Row:
    name: str
    review: Review
    rollout: Rollout
    caveats: list[dict[str, str]]
    # The period that `truth` covers.
    period: str
    truth: Truth
    # The most members that had the edit at one time.
    offered: int

    def describe(self) -> str:
        state = f"{rollouts.result(self.rollout)} ({rollouts.state(self.rollout).lower()})"
        lines = [
            f"{self.name}: {state}. {self.rollout.get('cause', '')}",
            *(f"preview: {it}" for it in rollouts.shown(self.review)),
            f"offered to: {self.offered} collectors",
            *(f"states: {it}" for it in rollouts.statements(self.rollout)),
            *(f"caveat: {it.get('kind')}, {it.get('subject')}: {it.get('detail')}" for it in self.caveats),
            f"backend, {self.period}: {'; '.join([self.truth.verdict, *self.truth.differences])}",
        ]
        return "\n    ".join(lines)


class TableTrial:
    sources, direct = SOURCES, DIRECT

    def __init__(self, site: Site, table: Config, edit: str, name: str, is_flaky: bool) -> None:
        self.site, self.edit, self.is_flaky = site, edit, is_flaky
        self.family, self.ledger = Family(site, name), Ledger()
        self.offered = 0
        self.gateway = Agent(site, f"{name}-gateway", self.ledger)
        self.agents = [Agent(site, f"{name}-agent-{number}", self.ledger) for number in range(AGENTS)]

        base = table["base"] | {role: site.timing.tuning.of(table["base"][role]) for role in ("agent", "gateway")}
        self.base, self.edited = self._moved(base), self._moved(configs.merged(base, table["edits"][edit]))

    async def run(self) -> Row:
        timing = self.site.timing
        async with contextlib.AsyncExitStack() as stack:
            await stack.enter_async_context(backends.listening(self.gateway.address, self.ledger, self.is_flaky))
            for role, agent in (("gateway", self.gateway), *(("agent", it) for it in self.agents)):
                await stack.enter_async_context(agent.running(trial=self.family.name, role=role))

            async with asyncio.TaskGroup() as tasks:
                await self.family.roll_out("setup", self._spec(self.base))
                feeding = (it.feed(self.sources, f"{self.edit} {at}", tasks) for at, it in enumerate(self.agents))
                senders = await asyncio.gather(*feeding, self.gateway.feed(self.direct, self.edit, tasks))
                await self.family.wait_until_stable()

                steady_s = time.time()
                await asyncio.sleep(timing.baseline_s)
                samples = self.agents[0].samples() | self.gateway.samples()
                review = await self.family.review(self._spec(self.edited), samples)
                opened_s = time.time()
                rollout = await self._run_edit()
                ended_s = time.time()

                is_completed = rollouts.state(rollout) == "COMPLETED"
                await asyncio.sleep(timing.observation_s if is_completed else 2 * timing.in_flight_s)
                for sender in (it for of_agent in senders for it in of_agent):
                    sender.cancel()

            # Records cross two collectors, and a failing backend delays them further.
            observed_s = time.time() - 2 * timing.in_flight_s
            rollout = await self.family.rollout()
            caveats = await self._caveats() if is_completed else []

        before = Window(self.ledger, steady_s, opened_s - 2 * timing.in_flight_s, cutoff_s=opened_s)
        after = Window(self.ledger, *((ended_s, observed_s) if is_completed else (opened_s, ended_s)))
        period = "after the rollout" if is_completed else "during the rollout"
        found = truth.compare([before], after, restart_s=before.end_s)
        return Row(self.edit, review, rollout, caveats, period, found, self.offered)

    def _moved(self, configs: Config) -> Any:
        return json.loads(re.sub(r"\b127\.0\.0\.10?\b", self.gateway.address, json.dumps(configs)))

    def _spec(self, revision: Config) -> Config:
        roles = {role: revision[role] for role in ("gateway", "agent")}
        return self.family.spec(roles, revision.get("telemetry", {}), durability=DURABILITY)

    async def _run_edit(self) -> Rollout:
        await self.family.roll_out("waves", self._spec(self.edited))
        deadline = time.monotonic() + 6 * self.site.timing.observation_s
        while rollouts.state(rollout := await self.family.rollout()) not in ENDED and time.monotonic() < deadline:
            if rollouts.state(rollout) == "RUNNING":
                others = rollouts.members(rollout, "waiting", "unchanged")
                self.offered = max(self.offered, rollouts.members(rollout, "members") - others)
            await asyncio.sleep(2)
        return rollout

    async def _caveats(self) -> list[dict[str, str]]:
        return list((await self.site.call("ProofService/GetCertificate", rollout=self.family.name)).get("caveats", []))
