"""Stores a family's revisions, starts their rollouts, and reads Muster's result."""

import asyncio
import base64
import itertools
from dataclasses import dataclass, field
from typing import Any

import yaml

from .configs import Config, with_own_port
from .site import Site, manifest

Rollout = dict[str, Any]
Review = dict[str, Any]

CHECKS = ["converged", "healthy", "no restart loop"]
UNCHECKED = {"checks": ["converged", {"check": "flow", "observe": True}]}
PLANS: dict[str, Config] = {
    # Delivers the base, which is not under test.
    "setup": {"waves": [{"size": size, "gate": UNCHECKED} for size in (1, "100%")], "interleave": True},
    # The canary keeps the mutant whatever the verdict, and the control never gets it.
    "canary": {
        "waves": [
            {"size": 1, "selector": "place = canary", "soak": "60s", "gate": {"checks": [*CHECKS, "promote"]}},
            {"size": "100%"},
        ],
        "onStop": "hold",
    },
    "waves": {"waves": [{"size": 1, "soak": "60s"}, {"size": "100%", "soak": "30s"}]},
}
# The same with the soaks of the built-in plan `urgent`.
URGENT_PLANS: dict[str, Config] = {
    **PLANS,
    **{
        name: {**PLANS[name], "urgent": True, "waves": [{**wave, "soak": "10s"} for wave in PLANS[name]["waves"]]}
        for name in ("canary", "waves")
    },
}
STOPPED = ("HALTED", "ROLLING_BACK", "ROLLED_BACK", "ABORTED")
PRECEDENCES = itertools.count(1)


@dataclass
class Family:
    """Its agents have the attributes `trial` and `role`."""

    site: Site
    name: str
    precedence: int = field(default_factory=lambda: next(PRECEDENCES))

    def spec(self, configs: dict[str, Config], telemetry: Config, **settings: object) -> Config:
        """Each role comes after those before it in `configs`."""
        roles = [
            {
                "name": role,
                "selector": f"trial = {self.name}, role = {role}",
                "after": list(configs)[:place],
                "config": yaml.safe_dump(with_own_port(config), sort_keys=False),
            }
            for place, (role, config) in enumerate(configs.items())
        ]
        telemetry = {**telemetry, "interval": f"{self.site.timing.interval_s}s"}
        return {"precedence": self.precedence, "telemetry": telemetry, "roles": roles, **settings}

    async def review(self, spec: Config, samples: dict[str, str]) -> Review:
        """What `muster diff` would show of the records."""
        files = [{"name": name, "content": base64.b64encode(text.encode()).decode()} for name, text in samples.items()]
        edited = manifest("Family", self.name, spec)
        async with self.site.reviewing:
            return dict(await self.site.call("AuthoringService/ReviewContent", manifest=edited, samples=files))

    async def roll_out(self, plan: str, spec: Config) -> Rollout:
        await self.site.apply("Family", self.name, spec)

        preview = await self.site.call("FamilyService/Preview", family=self.name, plan=plan)
        reach = preview.get("members", 0)
        return dict(await self.site.call("RolloutService/StartRollout", preview=preview["id"], reach=reach))

    async def rollout(self) -> Rollout:
        return dict(await self.site.call("RolloutService/GetRollout", id=self.name))

    async def wait_until_stable(self) -> None:
        async with asyncio.timeout(180 + 8 * self.site.timing.interval_s):
            while state(rollout := await self.rollout()) != "COMPLETED":
                if state(rollout) in STOPPED:
                    raise RuntimeError(f"the rollout of the base stopped: {rollout.get('cause')}")
                await asyncio.sleep(5)


def state(rollout: Rollout) -> str:
    return str(rollout["rolloutState"]).removeprefix("ROLLOUT_STATE_")


def result(rollout: Rollout) -> str:
    causes = {cause.get("kind") for cause in rollout.get("causes", [])}
    awaited = {reason.get("why", {}).get("kind") for reason in rollout.get("waitingReasons", [])}
    if state(rollout) in STOPPED:
        return "fails"
    if state(rollout) == "PAUSED" and "REASON_KIND_UNEXPLAINED" in causes:
        return "asks"
    if state(rollout) == "COMPLETED" or (state(rollout) == "RUNNING" and "REASON_KIND_PROMOTION" in awaited):
        return "passes"
    return "undecided"


def members(rollout: Rollout, *statuses: str) -> int:
    return sum(int(rollout.get("total", {}).get(status, 0)) for status in statuses)


def statements(rollout: Rollout) -> list[str]:
    """What the rollout says about the flow of records."""
    comparison = rollout.get("comparison", {})
    stated = [*comparison.get("differences", []), comparison, *rollout.get("volumeChanges", [])]
    return [it["summary"] for it in (*stated, rollout.get("queueLoss", {})) if it.get("summary")]


def changes(review: Review) -> list[dict[str, Any]]:
    return [change for role in review.get("roles", []) for change in role.get("changes", [])]


def shown(review: Review) -> list[str]:
    return [*(it["summary"] for it in changes(review)), *(f"not checked: {it}" for it in review.get("notChecked", []))]
