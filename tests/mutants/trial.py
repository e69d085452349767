"""Rolls one mutant out to a canary, beside an agent that keeps the base.

In some trials, Muster can also choose an agent without traffic as the canary.
"""

import asyncio
import contextlib
import dataclasses
import json
import random
import re
import time
from dataclasses import dataclass, field
from typing import Any

from . import backends, configs, mutator, rollouts, truth
from .agents import Agent
from .configs import Config
from .ledger import Ledger
from .rollouts import Family, Review, Rollout
from .score import Outcome
from .site import Site, Timing
from .truth import Window

TELEMETRY = {"errors": True}
# After a collector has started, until its records are judged.
SETTLE_S = 6
# An undecided gate is watched for this many times the usual observation.
LONGEST = 2.5
IDLE_SHARE = 0.25
# Of the canary and of the control.
LOADS = ((1, 1), (1, 1), (1.5, 0.4), (0.6, 1.5))
NEUTRAL = {"LOGS": "/var/log", "STATE": "/var/lib/otelcol", "HOST_IP": "127.0.0.1", "HOST": "host", "VENDOR_KEY": "key"}


@dataclass
class Watch:
    """What polling a rollout has shown. Times are Unix seconds."""

    opened_s: float
    offered_s: float = 0
    applied_s: float = 0
    ended_s: float = 0
    has_crashed: bool = False
    # The rollout as it was when it first had each result.
    results: dict[str, Rollout] = field(default_factory=dict)
    last: Rollout = field(default_factory=dict)

    async def follow(self, family: Family, timing: Timing) -> None:
        while self.ended_s < self.opened_s + timing.observation_s * (1 if self.results else LONGEST):
            self._see(await family.rollout())
            await asyncio.sleep(1 if not self.applied_s else 8 if self.results else 3)
            self.ended_s = time.time()

    def _see(self, rollout: Rollout) -> None:
        self.last = rollout
        if rollouts.members(rollout, "waiting", "pendingPickup") < rollouts.members(rollout, "members"):
            self.offered_s = self.offered_s or time.time()
        if rollouts.members(rollout, "soaking", "converged", "unhealthy", "drifted", "flowLost"):
            self.applied_s = self.applied_s or time.time()
        self.has_crashed |= rollouts.members(rollout, "rejected", "crashed", "rolledBackByAgent") > 0
        if (result := rollouts.result(rollout)) != "undecided":
            self.results.setdefault(result, rollout)


class Trial:
    def __init__(self, site: Site, seed: int, name: str) -> None:
        self.site, self.seed, self.family = site, seed, Family(site, name)
        self.base = site.timing.tuning.of(configs.base(configs.base_name(seed)))
        chance = random.Random(f"members {seed}")
        loads = zip(("canary", "control"), chance.choice(LOADS), strict=True)
        self.canary, self.control = (Agent(site, f"{name}-{place}", Ledger(), load) for place, load in loads)
        self.idle = [Agent(site, f"{name}-idle", Ledger())] if chance.random() < IDLE_SHARE else []

    async def run(self) -> tuple[Outcome, dict[str, Any]]:
        """Returns the outcome, and the recording for a replay."""
        mutant = await self._mutant()
        async with contextlib.AsyncExitStack() as stack:
            for agent in (*self.idle, self.canary, self.control):
                place = "control" if agent is self.control else "canary"
                await stack.enter_async_context(backends.listening(agent.address, agent.ledger))
                await stack.enter_async_context(agent.running(trial=self.family.name, role="agent", place=place))

            async with asyncio.TaskGroup() as tasks:
                senders, steady_s = await self._run_base(tasks)
                spec = self.family.spec({"agent": mutant.config}, TELEMETRY)
                reviews = [await self.family.review(spec, samples) for samples in (self.canary.samples(), {})]
                watch = await self._run_mutant(spec)
                for sender in senders:
                    sender.cancel()

            # An open rollout would keep the server busy.
            with contextlib.suppress(ConnectionError):
                await self.site.call("RolloutService/HaltRollout", id=watch.last["id"], reason="the trial is over")

        outcome = self._outcome(mutant, watch, steady_s, reviews)
        return outcome, self._recording(mutant, watch, outcome)

    async def _mutant(self) -> mutator.Mutant:
        for mutant in mutator.candidates(self.base, self.seed):
            if await self.canary.accepts(mutant.config):
                return mutant
        raise RuntimeError("the collector accepts no mutant of this seed")

    async def _run_base(self, tasks: asyncio.TaskGroup) -> tuple[list[asyncio.Task[None]], float]:
        """Returns the senders, and the time since which both agents have had traffic."""
        await self.family.roll_out("setup", self.family.spec({"agent": self.base}, TELEMETRY))
        sources = configs.TRAFFIC[configs.base_name(self.seed)]
        agents = enumerate((self.canary, self.control))
        senders = await asyncio.gather(*(it.feed(sources, f"{self.seed} {place}", tasks) for place, it in agents))

        steady_s = time.time()
        await asyncio.sleep(self.site.timing.baseline_s)
        await self.family.wait_until_stable()
        return [*senders[0], *senders[1]], steady_s

    async def _run_mutant(self, spec: Config) -> Watch:
        rollout = await self.family.roll_out("canary", spec)
        watch = Watch(int(rollout["createdMs"]) / 1000)
        await watch.follow(self.family, self.site.timing)
        return watch

    def _outcome(self, mutant: mutator.Mutant, watch: Watch, steady_s: float, reviews: list[Review]) -> Outcome:
        in_flight_s = self.site.timing.in_flight_s
        starts = self.canary.starts_after(watch.opened_s)
        has_started = bool(starts) and not watch.has_crashed

        control = Window(self.control.ledger, steady_s + SETTLE_S, watch.ended_s - in_flight_s)
        if not watch.offered_s or not control.is_punctual(in_flight_s):
            raise RuntimeError("the base was not steady, so the machine is too busy: lower --parallel")

        found = truth.Truth(differences=["the collector did not run the mutant"])
        if not starts and any(it.starts_after(watch.opened_s) for it in self.idle):
            found = truth.Truth(differences=["the idle agent was the canary"], is_untested=True)
        if has_started:
            before = Window(self.canary.ledger, steady_s + SETTLE_S, watch.opened_s - in_flight_s, cutoff_s=starts[0])
            after = Window(self.canary.ledger, starts[0] + SETTLE_S, watch.ended_s - in_flight_s)
            found = truth.compare([before, control], after, restart_s=before.end_s)

        results = list(watch.results) or ["undecided"]
        decided = watch.results.get(results[0], watch.last)
        name = f"{configs.base_name(self.seed)}-{self.seed}"
        return Outcome(name, mutant.edit, found, has_started, results, decided, watch.last, *reviews)

    def _recording(self, mutant: mutator.Mutant, watch: Watch, outcome: Outcome) -> dict[str, Any]:
        exports = {
            place: [it for it in agent.exports if it["received_ms"] <= 1000 * watch.ended_s]
            for place, agent in (("canary", self.canary), ("control", self.control))
        }
        times = {"opened_ms": watch.opened_s, "offered_ms": watch.offered_s, "applied_ms": watch.applied_s}
        return {
            "name": outcome.name,
            "edit": mutant.edit,
            "interval_ms": 1000 * self.site.timing.interval_s,
            "truth": outcome.truth.of_amounts().verdict,
            "harms": [dataclasses.asdict(harm) for harm in outcome.truth.of_amounts().harms],
            "result": outcome.results[0],
            "started": outcome.has_started,
            "before": resolved(self.base),
            "after": resolved(mutant.config),
            "may_drop": TELEMETRY.get("mayDrop"),
            **{name: round(1000 * at) or None for name, at in times.items()},
            **exports,
        }


def resolved(config: Config) -> Any:
    """The config with values that name no temporary directory."""
    return json.loads(re.sub(r"\$\{env:(\w+)\}", lambda it: NEUTRAL[it[1]], json.dumps(config)))
