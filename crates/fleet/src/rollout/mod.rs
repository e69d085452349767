//! A rollout's life cycle, plan and gates.
//!
//! Everything here is pure. The controller observes the members, calls [`plan`] and commits the steps that it returns.
//! A rollout that cannot advance reports what it waits for, and no gate passes without fresh evidence.
//!
//! A *wave* passes when enough of its members have run the config for its soak. The *rollout* completes only when every
//! member has converged, is unchanged or is a named exception: see [`Outstanding`].

mod advance;
mod canary;
mod checks;
mod complete;
mod duration;
mod gate;
mod hash;
mod interleave;
mod pinned;
mod plan;
mod rollback;
mod schedule;
mod spec;
mod state;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::bucket::{Bucket, Counts};
use crate::churn;
use crate::desired_state::{Rollback, Scope};
use crate::queues::Draining;
use crate::reasons::{Cause, Waiting};
use serde::{Deserialize, Serialize};

pub use checks::{
    Check, CheckResult, CheckSpec, Finding, HealthCounts, RESTART_LOOP, UNREADABLE, loops_until,
};
pub use complete::Outstanding;
pub use duration::{expected_canary_ms, expected_duration_ms};
pub use gate::{Gate, Verdict, WaveView};
pub use interleave::OutOfOrder;
pub use pinned::HeldByPins;
pub use plan::{Plan, Step, plan};
pub use rollback::RollbackCounts;
pub use schedule::{Schedule, ScheduleEntry, schedule};
pub use spec::{
    Error, OnStop, PlanSpec, WaveSpec, default_plan, quick_plan, rollback_plan, urgent_plan,
};
pub use state::State;

/// A rollout pauses once its gates have been inconclusive for this long.
///
/// These waits count:
/// - evidence that is missing, stale or contradictory
/// - a check without a result, including a manual approval, and metrics that are awaited during a soak
/// - a wave with no member that can test the config
/// - too many unreachable members, once [`WaveSpec::unreachable_ms`] has elapsed
/// - an earlier role with too many members that lack the revision
/// - failed members that keep the rollout from completing
/// - members that are still updating, once no outcome has arrived for longer than the offer timeout
///
/// Soaks, freezes, backlogs, and waits for an earlier role, a chosen canary, a promotion or the first agent of a role do not count.
pub const INCONCLUSIVE_MS_MAX: u64 = 15 * 60_000;

/// Gates ignore older evidence. The controller reconciles twice a second, so this allows for ten failed passes.
pub const EVIDENCE_AGE_MS_MAX: u64 = 5_000;

/// The least soak of a wave whose members run the config, but have not reported APPLIED yet.
pub const RUNNING_SOAK_MS: u64 = 10_000;

/// A rollout's plan and its progress so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollout {
    pub state: State,
    pub direction: Direction,
    pub plan: PlanSpec,
    /// In dependency (`after`) order.
    pub roles: Vec<Role>,
    /// Set once a rollback has been decided.
    pub rollback: Option<Rollback>,
    /// How long the gates have been inconclusive: see [`INCONCLUSIVE_MS_MAX`].
    pub inconclusive_ms: u64,
    /// Its gates are suspended, because it was stopped from outside, as by an operator or a restore.
    pub held: bool,
}

/// Determines the order of a rollout's roles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    /// To a newer revision, with the roles in dependency order.
    #[default]
    Forward,
    /// To an earlier revision, with the roles in reverse order. Allowed during a freeze.
    Back,
}

/// One role's progress through its waves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    pub name: String,
    /// Roles that must finish first.
    pub after: Vec<String>,
    /// The cumulative member count at the end of each wave. Empty if no member of the role changes.
    pub wave_ends: Vec<u64>,
    /// Each wave's index in the plan, since a small role skips some. A wave without an entry is matched by position.
    pub wave_specs: Vec<u32>,
    /// The number of waves that have opened, including those that have passed.
    pub open_waves: u32,
    /// The value of `open_waves` after the canary has passed, if this rollout continues one that had already reached
    /// those waves' members. The waves open and are judged together. Otherwise 0.
    pub continue_at: u32,
    /// How long the newest open wave has met its gate, or has lacked only metrics.
    pub soaked_ms: u64,
    pub clock: Clock,
    /// Its last wave has passed.
    pub done: bool,
    /// By wave. The counts shrink as members recover, so that a later failure is not accepted in their place.
    pub accepted: Vec<AcceptedFailures>,
    /// An operator resumed after all of its members had left, so its waves pass without a test.
    pub accepted_untested: bool,
}

/// The failures in a wave that an operator accepted by resuming. They count neither for nor against its gate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AcceptedFailures {
    pub failures: u64,
    /// The part of `failures` that is [harmful](crate::offer::Failure::is_harmful).
    pub harmful: u64,
    /// Collectors in a restart loop.
    pub loops: u64,
    /// Members whose effective config differs from the delivered one.
    pub drifted: u64,
}

/// Timers of a role's newest open wave, on the controller's monotonic clock. A restart may lose some elapsed time,
/// which only delays deadlines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// Time since the wave opened.
    pub open_ms: u64,
    /// Time since `outcomes` last rose.
    pub quiet_ms: u64,
    /// Members of the role that have an outcome.
    pub outcomes: u64,
}

/// The controller's observation of a rollout's members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// By role, then by wave.
    pub roles: BTreeMap<String, Vec<Counts>>,
    /// By role, then by wave. A missing entry was not collected.
    pub health: BTreeMap<String, Vec<HealthCounts>>,
    /// Results of external checks, by role and wave.
    pub findings: BTreeMap<(String, u32), Vec<Finding>>,
    /// Members whose pods are being replaced, by role and wave.
    pub turnover: BTreeMap<(String, u32), churn::Turnover>,
    /// What departures mean for the gates, by role and wave.
    pub churn: BTreeMap<(String, u32), churn::Findings>,
    /// Age of the oldest partition's evidence; `None` if a partition could not be read.
    pub evidence_age_ms: Option<u64>,
    /// The counts from partitions with fresh evidence, by role and wave. Set only while `evidence_age_ms` is `None`.
    /// They can fail a gate but never pass one.
    pub visible: Option<BTreeMap<(String, u32), (Counts, HealthCounts)>>,
    /// The counts omit members in regions that the rollout skips.
    pub skips_members: bool,
    /// The highest load among the partitions.
    pub load: Load,
    /// The offer timeout: the longest that an offer stays open before it fails with *no answer*.
    pub offer_open_ms: u64,
    /// By role, the agents that were lost before the rollout opened and still are. They may return with the old config.
    pub lost: BTreeMap<String, u64>,
    /// Only for roles with offers that wait for a backlog.
    pub draining: BTreeMap<String, Draining>,
    /// Why no wave may open now: a freeze, or missing approvals or overlays.
    pub unauthorised: Option<Waiting>,
}

/// Whether Muster's own load keeps it from receiving agents' reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Load {
    #[default]
    Normal,
    /// Some reports were recently refused or delayed.
    Shedding,
    /// In addition, so many agents are silent that none is marked lost.
    Saturated,
}

// === impl Rollout ===

impl Rollout {
    /// Whether resuming accepts the failures observed so far. Those that no gate has judged during a pause are not
    /// accepted, and stop the rollout when it continues.
    pub fn accepts(&self, observed: &Observed) -> bool {
        let paused = self.state == State::Paused;
        !paused || !self.held && advance::stops(self, observed).next().is_none()
    }

    /// Whether an operator or a restore has interrupted its rollback.
    pub fn is_rollback_halted(&self) -> bool {
        self.rollback
            .as_ref()
            .is_some_and(|rollback| rollback.halted)
    }

    /// An interrupted rollback counts as finished.
    pub fn state_for_successor(&self) -> State {
        match self.is_rollback_halted() {
            true => State::RolledBack,
            false => self.state,
        }
    }

    /// The spec of a wave. An implicit last wave uses the plan's last spec.
    pub fn wave(&self, role: &Role, wave: u32) -> WaveSpec {
        let is_last = wave as usize + 1 >= role.wave_ends.len();
        let at = match role.wave_specs.get(wave as usize) {
            Some(at) => *at as usize,
            None if is_last => usize::MAX,
            None => wave as usize,
        };
        let spec = self.plan.waves.get(at).or(self.plan.waves.last());
        spec.cloned().unwrap_or_default()
    }

    /// How long a wave must soak now. A member that lacks APPLIED has not been watched by its Supervisor, so a wave passes
    /// with such members only after [`RUNNING_SOAK_MS`].
    fn soak_ms(&self, role: &Role, wave: u32, observed: &Observed) -> u64 {
        let planned_ms = self.wave(role, wave).soak_ms;
        let health = |wave: u32| observed.health.get(&role.name)?.get(wave as usize);
        match role.judged().filter_map(health).any(|it| it.running > 0) {
            true => planned_ms.max(RUNNING_SOAK_MS),
            false => planned_ms,
        }
    }

    /// Whether its gates still run although it is halted or paused. They do if a gate stopped it, because agents that
    /// have the revision may still fail.
    pub fn is_watched(&self) -> bool {
        let is_stopped = matches!(self.state, State::Halted | State::Paused);
        is_stopped && !self.held && !self.is_rollback_halted()
    }

    /// The verdict of a wave's gate, as [`plan`] uses it.
    pub fn judge(&self, role: &Role, wave: u32, observed: &Observed) -> Verdict {
        let spec = self.wave(role, wave);
        let visible = self.visible(role, wave, observed);
        match visible.map(|visible| spec.judge(&visible)) {
            Some(fail @ Verdict::Fail(_)) => fail,
            _ => spec.judge(&self.view(role, wave, observed)),
        }
    }

    /// Whether the role's open waves have converged, and lack only metrics and perhaps a promotion. They soak meanwhile.
    pub fn awaits_only_metrics(&self, role: &Role, observed: &Observed) -> bool {
        let mut gates = role.judged().map(|wave| self.judge(role, wave, observed));
        // A gate's verdict names only the first of its undecided checks.
        let mut checks = (role.judged())
            .flat_map(|wave| self.check_verdicts(role, wave, observed))
            .filter(|(spec, _)| !spec.observe || spec.check == Check::Converged);
        gates.clone().any(|it| it.awaits_metrics())
            && gates.all(|it| it.allows_soak())
            && checks.all(|(_, it)| it.allows_soak())
    }

    /// The verdicts of the enforced checks that go on judging a wave after it has passed.
    fn lasting_verdicts(&self, role: &Role, wave: u32, observed: &Observed) -> Vec<Verdict> {
        let findings = observed.findings.get(&(role.name.clone(), wave));
        let is_lasting = |it: &&Finding| {
            matches!(it.check, Check::Flow | Check::Leaks)
                && self.wave(role, wave).gate.enforces(&it.check)
        };
        let lasting = findings.into_iter().flatten().filter(is_lasting);
        lasting.map(|it| it.verdict.clone()).collect()
    }

    /// The part of a wave in readable partitions, while some evidence is missing.
    fn visible<'a>(&self, role: &Role, wave: u32, observed: &'a Observed) -> Option<WaveView<'a>> {
        let visible = observed.visible.as_ref()?;
        let key = (role.name.clone(), wave);
        let (counts, health) = visible.get(&key).copied().unwrap_or_default();
        let view = WaveView {
            counts,
            health: Some(health),
            evidence_age_ms: Some(0),
            unseen: role.wave_size(wave).saturating_sub(counts.members()),
            ..self.view(role, wave, observed)
        };
        Some(view.with_running())
    }

    /// Each check of a wave's gate with its verdict, for display.
    pub fn check_verdicts(
        &self,
        role: &Role,
        wave: u32,
        observed: &Observed,
    ) -> Vec<(CheckSpec, Verdict)> {
        let gate = self.wave(role, wave).gate;
        gate.check_verdicts(&self.view(role, wave, observed))
    }

    /// Its roles in execution order.
    pub fn in_order(&self) -> Vec<&Role> {
        match self.direction {
            Direction::Forward => self.roles.iter().collect(),
            Direction::Back => self.roles.iter().rev().collect(),
        }
    }

    /// The roles that must run before this one. A role without waves changes nothing, so its own predecessors replace
    /// it.
    pub fn before(&self, role: &Role) -> Vec<&Role> {
        let mut before = self.predecessors(role, self.direction, |role| role.wave_ends.is_empty());
        before.retain(|role| !role.wave_ends.is_empty());
        before
    }

    /// The transitive predecessors of a role. The search continues only through roles that match `traverses`.
    fn predecessors(
        &self,
        role: &Role,
        direction: Direction,
        traverses: impl Fn(&Role) -> bool,
    ) -> Vec<&Role> {
        let mut found = self.directly_before(role, direction);
        let mut at = 0;
        while let Some(role) = found.get(at).copied() {
            at += 1;
            if traverses(role) {
                let mut further = self.directly_before(role, direction);
                further.retain(|role| found.iter().all(|known| known.name != role.name));
                found.extend(further);
            }
        }
        found
    }

    /// A wave as its gate sees it.
    fn view<'a>(&self, role: &Role, wave: u32, observed: &'a Observed) -> WaveView<'a> {
        let at = wave as usize;
        let mut before = observed.waves(&role.name).iter().take(at);
        let converged_before = before.any(|counts| counts.of(Bucket::Converged) > 0);
        let is_last = at + 1 == role.wave_ends.len();
        let key = (role.name.clone(), wave);
        let churn = observed.churn.get(&key);
        let counts = observed.waves(&role.name).get(at);
        let counts = counts.copied().unwrap_or_default();
        WaveView {
            counts,
            unseen: 0,
            skipped: match observed.skips_members {
                true => role.wave_size(wave).saturating_sub(counts.members()),
                false => 0,
            },
            load: observed.load,
            follows_converged: converged_before,
            health: observed
                .health
                .get(&role.name)
                .and_then(|health| health.get(at))
                .copied(),
            findings: observed.findings.get(&key).map_or(&[], Vec::as_slice),
            first: wave == 0,
            proven: is_last && converged_before
                || self.direction == Direction::Back
                    && observed.is_deserted(&role.name, role.open_waves),
            churn,
            catching_up: observed
                .turnover
                .get(&key)
                .map_or(0, |turnover| turnover.catching_up),
            accepted: role.accepted(wave),
            evidence_age_ms: observed.evidence_age_ms,
            quiet: role.clock.quiet_ms > observed.offer_open_ms,
            open_ms: role.clock.open_ms,
        }
        .with_running()
    }

    /// The first earlier role with too many members that lack the revision, and so cannot take this wave's data.
    fn role_behind(&self, role: &Role, wave: u32, observed: &Observed) -> Option<Waiting> {
        let forward = self.direction == Direction::Forward;
        let before = self
            .predecessors(role, self.direction, |_| true)
            .into_iter();
        before.filter(|_| forward).find_map(|before| {
            let waves = match self.plan.interleave {
                true => self.waves_before(role, wave, before),
                false => before.wave_ends.len(),
            };
            let mut members = Counts::default();
            let counts = observed.waves(&before.name).iter().take(waves);
            counts.for_each(|counts| members.merge(counts));
            let lost = observed.lost.get(&before.name).copied().unwrap_or(0);
            (0..lost).for_each(|_| members.add(Bucket::NotReached));
            let last = u32::try_from(waves.saturating_sub(1)).ok()?;
            self.wave(before, last).behind(&before.name, &members)
        })
    }

    /// What to roll back when this wave stops; `None` halts the rollout. A single wave is not rolled back once a
    /// dependent role has started, because that role would send to pipelines that no longer exist.
    fn rollback_scope(&self, role: &Role, wave: u32, cause: &Cause) -> Option<Scope> {
        let on_stop = self.plan.on_stop;
        let scope = on_stop.scope(&role.name, wave, role.open_waves, cause)?;
        let is_one_wave = matches!(scope, Scope::Wave { .. });
        (!is_one_wave || !self.is_in_use(role)).then_some(scope)
    }

    /// Whether a role that changes sends to this one, directly or through others.
    pub fn has_dependents(&self, role: &Role) -> bool {
        let changing = self.roles.iter().filter(|r| !r.wave_ends.is_empty());
        let mut sent_to = changing.flat_map(|r| self.predecessors(r, Direction::Forward, |_| true));
        sent_to.any(|before| before.name == role.name)
    }

    /// Whether a role that depends on this one's new config has started.
    pub fn is_in_use(&self, role: &Role) -> bool {
        // With interleaving, agents start as soon as their own gateways have been updated.
        let is_updated = role.done || self.plan.interleave && role.open_waves > 0;
        let begun = self.roles.iter().filter(|r| r.open_waves > 0);
        let mut relied_on = begun.flat_map(|r| self.predecessors(r, self.direction, |_| true));
        is_updated && relied_on.any(|before| before.name == role.name)
    }

    fn directly_before<'a>(&'a self, role: &Role, direction: Direction) -> Vec<&'a Role> {
        let goes_before = |other: &&Role| match direction {
            Direction::Forward => role.after.contains(&other.name),
            Direction::Back => other.after.contains(&role.name),
        };
        self.roles.iter().filter(goes_before).collect()
    }

    /// The reduced counts of accepted failures, for the roles in which some have recovered.
    fn still_accepted(&self, observed: &Observed) -> BTreeMap<String, Vec<AcceptedFailures>> {
        let fewer = self.roles.iter().map(|role| {
            let now = observed.failures_to_accept(&role.name).into_iter();
            let now = now.chain(std::iter::repeat(AcceptedFailures::default()));
            let still = role
                .accepted
                .iter()
                .zip(now)
                .map(|(before, now)| AcceptedFailures {
                    failures: now.failures.min(before.failures),
                    harmful: now.harmful.min(before.harmful),
                    loops: now.loops.min(before.loops),
                    drifted: now.drifted.min(before.drifted),
                });
            (role, still.collect::<Vec<_>>())
        });
        let fewer = fewer.filter(|(role, still)| role.accepted != *still);
        fewer
            .map(|(role, still)| (role.name.clone(), still))
            .collect()
    }

    /// Whether the last wave of every role has passed. From then on, late joiners get the target.
    pub fn has_passed(&self) -> bool {
        self.roles.iter().all(|role| role.done)
    }
}

// === impl Role ===

impl Role {
    pub fn accepted(&self, wave: u32) -> AcceptedFailures {
        let accepted = self.accepted.get(wave as usize);
        accepted.copied().unwrap_or_default()
    }

    /// The waves whose gates are being judged: those that opened last.
    pub fn judged(&self) -> Range<u32> {
        let end = if self.done { 0 } else { self.open_waves };
        match end == self.continue_at && end > 1 {
            true => 1..end,
            false => end.saturating_sub(1)..end,
        }
    }

    /// The waves that open next when `open` waves are open. The canary always opens by itself, because what a
    /// superseded rollout has proven says nothing about the new revision.
    pub fn opens(&self, open: u32) -> Range<u32> {
        match open {
            1 => 1..self.continue_at.max(2),
            open => open..open + 1,
        }
    }

    pub fn wave_size(&self, wave: u32) -> u64 {
        let end = |wave: u32| self.wave_ends.get(wave as usize).copied().unwrap_or(0);
        end(wave).saturating_sub(wave.checked_sub(1).map_or(0, end))
    }
}

// === impl Observed ===

impl Observed {
    /// Whether the evidence is recent enough for a gate to use.
    pub fn is_fresh(&self) -> bool {
        self.evidence_age_ms
            .is_some_and(|age| age <= EVIDENCE_AGE_MS_MAX)
    }

    /// Over all roles and waves.
    pub fn total(&self) -> Counts {
        let mut total = Counts::default();
        self.roles
            .values()
            .flatten()
            .for_each(|wave| total.merge(wave));
        total
    }

    /// Whether every member that the role's open waves change has gone without a failure. Members of later waves are
    /// counted as waiting, connected or not; any that are connected refill the open wave.
    pub fn is_deserted(&self, role: &str, open_waves: u32) -> bool {
        use Bucket::{Deleted, Left, NotReached, Unchanged};
        let is_gone = |wave: &Counts| {
            let gone = [Left, Deleted, NotReached, Unchanged].map(|it| wave.of(it));
            gone.iter().sum::<u64>() == wave.members()
        };
        let mut open = self.waves(role).iter().take(open_waves as usize);
        open.all(is_gone)
    }

    /// Empty for a role without waves.
    pub fn waves(&self, role: &str) -> &[Counts] {
        self.roles.get(role).map_or(&[], Vec::as_slice)
    }

    /// The failures that an operator would accept by resuming now, by wave.
    pub fn failures_to_accept(&self, role: &str) -> Vec<AcceptedFailures> {
        let health = self.health.get(role).into_iter().flatten();
        let loops = health.map(|health| health.restart_loops);
        let waves = self.waves(role).iter();
        let waves = waves.zip(loops.chain(std::iter::repeat(0)));
        let to_accept = |(counts, loops): (&Counts, u64)| AcceptedFailures {
            failures: counts.failures(),
            harmful: counts.harmful(),
            loops,
            drifted: counts.of(Bucket::Drifted),
        };
        waves.map(to_accept).collect()
    }
}

#[cfg(test)]
mod tests;
