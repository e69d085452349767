//! A rollout: its life cycle, its plan, its gates, and `plan(rollout, observed, elapsed) → Plan`, which says what
//! follows.
//!
//! Pure: the controller observes, calls [`plan`], and commits the steps that it returns. A step
//! that cannot go on says what it waits for. Nothing passes without fresh evidence.
//!
//! A *wave* passes when enough of its members have converged. The *rollout* is complete only when every member has
//! converged, is unchanged, or is in a named exception: see [`Outstanding`].

mod advance;
mod checks;
mod complete;
mod gate;
mod go_back;
mod hash;
mod in_step;
mod pinned;
mod plan;
mod schedule;
mod spec;
mod state;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::bucket::{Bucket, Counts};
use crate::churn;
use crate::desired_state::{RollBack, Scope};
use crate::reasons::{Cause, Waiting};

pub use checks::{Answer, Check, CheckSpec, Finding, RESTART_LOOP, Signs, UNREADABLE, loops_until};
pub use complete::Outstanding;
pub use gate::{Gate, Verdict, WaveView};
pub use go_back::Return;
pub use in_step::OutOfStep;
pub use pinned::HeldByPins;
pub use plan::{Plan, Step, plan};
pub use schedule::{Schedule, Turn, schedule};
pub use spec::{Error, OnStop, PlanSpec, WaveSpec, default_plan, rollback_plan, urgent_plan};
pub use state::State;

/// After so long without a decision a gate pauses its rollout.
///
/// What counts: evidence that is missing, old or contradictory; a check without an answer, whoever is asked; a wave with
/// nobody to judge it by; too many unreachable members; failed members that keep a rollout from being complete. What does
/// not count: a soak, a freeze, a role that waits for another, and members on their way while outcomes keep coming, since
/// then work is going on. Members on their way begin to count when there was no new outcome for longer than an offer may
/// take, since by then every open offer has had its time. Unreachable members for whom the wave has a time of its own
/// ([`WaveSpec::unreachable_ms`]) begin to count when that is over.
pub const INCONCLUSIVE_MS_MAX: u64 = 15 * 60_000;

/// Evidence older than this decides nothing. The controller looks every half second, so that ten looks may fail.
pub const EVIDENCE_AGE_MS_MAX: u64 = 5_000;

/// What a rollout has become so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollout {
    /// Where it is.
    pub state: State,
    /// Forward to a new revision, or back to an earlier one.
    pub direction: Direction,
    /// Waves and what follows a stop.
    pub plan: PlanSpec,
    /// In `after` order.
    pub roles: Vec<Role>,
    /// What goes back, once that was decided.
    pub roll_back: Option<RollBack>,
    /// Milliseconds for which the gate could not decide.
    pub inconclusive_ms: u64,
    /// A person or a restore has it stand still: no gate judges what happens meanwhile.
    pub held: bool,
}

/// Which way a rollout's roles go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    /// To a newer revision: roles in `after` order.
    #[default]
    Forward,
    /// To an earlier revision: against that order, and allowed during a freeze.
    Back,
}

/// One role's way through the waves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// Name.
    pub name: String,
    /// Roles that have to be done first.
    pub after: Vec<String>,
    /// Where each wave ends; empty when the role has no members.
    pub wave_ends: Vec<u64>,
    /// Which wave of the plan each of them is, since a small role skips some. Shorter than `wave_ends`: by position.
    pub wave_specs: Vec<u32>,
    /// Waves that are open; 0 = not begun.
    pub open_waves: u32,
    /// So many waves are open once the first has passed, since a rollout that this one continues had reached their
    /// members. They are judged together; 0 = none.
    pub continue_at: u32,
    /// How long the newest open wave has met its gate.
    pub soaked_ms: u64,
    /// What else is counted while a wave is open.
    pub clock: Clock,
    /// Its last wave has passed.
    pub done: bool,
    /// By wave. No more than there is: who fails after one of them has recovered was not seen.
    pub forgiven: Vec<Forgiven>,
}

/// What a person has seen of a wave and resumed in spite of. It counts neither way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Forgiven {
    /// Members that had failed.
    pub failures: u64,
    /// Of these, those whose failure [spreads](crate::offer::Failure::spreads).
    pub spreading: u64,
    /// Collectors in a restart loop.
    pub loops: u64,
    /// Members that run something else than they were sent.
    pub drifted: u64,
}

/// Elapsed time of a role's newest open wave, by the controller's monotonic clock. A restart may lose some of it, which
/// only makes deadlines later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// Since the wave began.
    pub open_ms: u64,
    /// Since the number of outcomes last changed.
    pub quiet_ms: u64,
    /// Members of the role that have an outcome.
    pub outcomes: u64,
}

/// What was seen of the members: by role, by wave.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// Counts of each wave of each role.
    pub roles: BTreeMap<String, Vec<Counts>>,
    /// Signs of each wave of each role; what is missing was not looked at.
    pub signs: BTreeMap<String, Vec<Signs>>,
    /// What checks outside of the fleet's own state have found, by role and wave.
    pub findings: BTreeMap<(String, u32), Vec<Finding>>,
    /// Members between one pod and the next, by role and wave.
    pub turnover: BTreeMap<(String, u32), churn::Turnover>,
    /// What departures mean for the gates, by role and wave.
    pub churn: BTreeMap<(String, u32), churn::Findings>,
    /// Age of the oldest partition's evidence; none: a partition could not be read.
    pub evidence_age_ms: Option<u64>,
    /// Set while `evidence_age_ms` is not: by role and wave, what the partitions with fresh evidence show. It can stop a
    /// wave, and never passes one.
    pub visible: Option<BTreeMap<(String, u32), (Counts, Signs)>>,
    /// The counts lack members in regions that the rollout goes on without.
    pub skips_members: bool,
    /// The highest load among the partitions.
    pub load: Load,
    /// After so long an unanswered offer is *no answer* at the latest.
    pub offer_open_ms: u64,
    /// The freeze that blocks this rollout now: see [`crate::governance::freeze::blocks`].
    pub freeze: Option<Waiting>,
}

/// Whether Muster's own load keeps it from hearing agents.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
pub enum Load {
    #[default]
    Normal,
    /// Some reports were refused or delayed lately.
    Shedding,
    /// So many agents are silent as well that none is called lost.
    Saturated,
}

// === impl Rollout ===

impl Rollout {
    /// Whether resuming accepts the failures `seen` so far. Those that no gate has judged during a pause are not accepted,
    /// and stop the rollout when it continues.
    pub fn accepts(&self, seen: &Observed) -> bool {
        let paused = self.state == State::Paused;
        !paused || !self.held && advance::stops(self, seen).next().is_none()
    }

    /// Whether an operator or a restore has interrupted its rollback.
    pub fn is_halted_on_its_way_back(&self) -> bool {
        self.roll_back.as_ref().is_some_and(|back| back.halted)
    }

    /// Its state as its successor sees it: an interrupted rollback counts as finished.
    pub fn lasting_state(&self) -> State {
        match self.is_halted_on_its_way_back() {
            true => State::RolledBack,
            false => self.state,
        }
    }

    /// The spec of a wave; the implicit last one takes what the plan's last says.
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

    /// Do its gates judge, now that it stands still? One of them has stopped it, and who has the revision may still break.
    pub fn is_watched(&self) -> bool {
        let stands = matches!(self.state, State::Halted | State::Paused);
        stands && !self.held && !self.is_halted_on_its_way_back()
    }

    /// The answer of a wave's gate, as [`plan`] takes it.
    pub fn judge(&self, role: &Role, wave: u32, observed: &Observed) -> Verdict {
        let spec = self.wave(role, wave);
        let visible = self.visible(role, wave, observed);
        match visible.map(|visible| spec.judge(&visible)) {
            Some(fail @ Verdict::Fail(_)) => fail,
            _ => spec.judge(&self.view(role, wave, observed)),
        }
    }

    /// A wave as far as it can be seen while some evidence is missing.
    fn visible<'a>(&self, role: &Role, wave: u32, observed: &'a Observed) -> Option<WaveView<'a>> {
        let visible = observed.visible.as_ref()?;
        let key = (role.name.clone(), wave);
        let (counts, signs) = visible.get(&key).copied().unwrap_or_default();
        Some(WaveView {
            counts,
            signs: Some(signs),
            evidence_age_ms: Some(0),
            unseen: role.wave_size(wave).saturating_sub(counts.members()),
            ..self.view(role, wave, observed)
        })
    }

    /// Each check of a wave's gate with its verdict, for display.
    pub fn answers(
        &self,
        role: &Role,
        wave: u32,
        observed: &Observed,
    ) -> Vec<(CheckSpec, Verdict)> {
        let gate = self.wave(role, wave).gate;
        gate.answers(&self.view(role, wave, observed))
    }

    /// Its roles in the order in which they go.
    pub fn in_order(&self) -> Vec<&Role> {
        match self.direction {
            Direction::Forward => self.roles.iter().collect(),
            Direction::Back => self.roles.iter().rev().collect(),
        }
    }

    /// Roles that go before this one. In place of one that has no waves, since nothing changes there, stand those that go
    /// before it.
    pub fn before(&self, role: &Role) -> Vec<&Role> {
        let mut before = self.reach(role, self.direction, |role| role.wave_ends.is_empty());
        before.retain(|role| !role.wave_ends.is_empty());
        before
    }

    /// Roles that go before this one in this direction, and those before them, as far as it goes on through one.
    fn reach(
        &self,
        role: &Role,
        direction: Direction,
        goes_on: impl Fn(&Role) -> bool,
    ) -> Vec<&Role> {
        let mut found = self.directly_before(role, direction);
        let mut at = 0;
        while let Some(role) = found.get(at).copied() {
            at += 1;
            if goes_on(role) {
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
            signs: observed
                .signs
                .get(&role.name)
                .and_then(|signs| signs.get(at))
                .copied(),
            findings: observed.findings.get(&key).map_or(&[], Vec::as_slice),
            first: wave == 0,
            proven: is_last && converged_before,
            churn,
            catching_up: observed
                .turnover
                .get(&key)
                .map_or(0, |turnover| turnover.catching_up),
            forgiven: role.forgiven(wave),
            evidence_age_ms: observed.evidence_age_ms,
            quiet: role.clock.quiet_ms > observed.offer_open_ms,
            open_ms: role.clock.open_ms,
        }
    }

    /// The first earlier role with too many members that lack the revision, and so cannot take this wave's data.
    fn role_behind(&self, role: &Role, wave: u32, observed: &Observed) -> Option<Waiting> {
        let forward = self.direction == Direction::Forward;
        let before = self.reach(role, self.direction, |_| true).into_iter();
        before.filter(|_| forward).find_map(|before| {
            let waves = match self.plan.interleave {
                true => self.waves_before(role, wave, before),
                false => before.wave_ends.len(),
            };
            let mut members = Counts::default();
            let counts = observed.waves(&before.name).iter().take(waves);
            counts.for_each(|counts| members.merge(counts));
            let last = u32::try_from(waves.checked_sub(1)?).ok()?;
            self.wave(before, last).behind(&before.name, &members)
        })
    }

    /// What goes back when this wave stops for this cause; none: hold. A wave does not go back alone under a role that
    /// relies on it, and has begun: that would send to what is no longer there.
    fn goes_back(&self, role: &Role, wave: u32, cause: &Cause) -> Option<Scope> {
        let on_stop = self.plan.on_stop;
        let scope = on_stop.scope(&role.name, wave, role.open_waves, cause)?;
        let alone = matches!(scope, Scope::Wave { .. });
        (!alone || !self.is_in_use(role)).then_some(scope)
    }

    /// Does a role that changes send to this one, maybe through others?
    pub fn is_followed(&self, role: &Role) -> bool {
        let changing = self.roles.iter().filter(|r| !r.wave_ends.is_empty());
        let mut sent_to = changing.flat_map(|r| self.reach(r, Direction::Forward, |_| true));
        sent_to.any(|before| before.name == role.name)
    }

    /// Has a role begun that relies on what this one has now?
    pub fn is_in_use(&self, role: &Role) -> bool {
        // In step, agents go as soon as their own gateways have gone.
        let has_it = role.done || self.plan.interleave && role.open_waves > 0;
        let begun = self.roles.iter().filter(|r| r.open_waves > 0);
        let mut relied_on = begun.flat_map(|r| self.reach(r, self.direction, |_| true));
        has_it && relied_on.any(|before| before.name == role.name)
    }

    fn directly_before<'a>(&'a self, role: &Role, direction: Direction) -> Vec<&'a Role> {
        let goes_before = |other: &&Role| match direction {
            Direction::Forward => role.after.contains(&other.name),
            Direction::Back => other.after.contains(&role.name),
        };
        self.roles.iter().filter(goes_before).collect()
    }

    /// By role, what stays forgiven where some of it is over.
    fn still_forgiven(&self, observed: &Observed) -> BTreeMap<String, Vec<Forgiven>> {
        let fewer = self.roles.iter().map(|role| {
            let now = observed.to_forgive(&role.name).into_iter();
            let now = now.chain(std::iter::repeat(Forgiven::default()));
            let still = role.forgiven.iter().zip(now).map(|(seen, now)| Forgiven {
                failures: now.failures.min(seen.failures),
                spreading: now.spreading.min(seen.spreading),
                loops: now.loops.min(seen.loops),
                drifted: now.drifted.min(seen.drifted),
            });
            (role, still.collect::<Vec<_>>())
        });
        let fewer = fewer.filter(|(role, still)| role.forgiven != *still);
        fewer
            .map(|(role, still)| (role.name.clone(), still))
            .collect()
    }

    /// Has the last wave of every role passed? From then on late joiners get the target.
    pub fn has_passed(&self) -> bool {
        self.roles.iter().all(|role| role.done)
    }
}

// === impl Role ===

impl Role {
    /// What a person has forgiven of this wave.
    pub fn forgiven(&self, wave: u32) -> Forgiven {
        let forgiven = self.forgiven.get(wave as usize);
        forgiven.copied().unwrap_or_default()
    }

    /// Waves whose gates decide now: those that have opened last.
    pub fn judged(&self) -> Range<u32> {
        let end = if self.done { 0 } else { self.open_waves };
        match end == self.continue_at && end > 1 {
            true => 1..end,
            false => end.saturating_sub(1)..end,
        }
    }

    /// Waves that open next where so many are open. The canary goes alone, whatever its predecessor had proven: what is
    /// new may be worse.
    pub fn opens(&self, open: u32) -> Range<u32> {
        match open {
            1 => 1..self.continue_at.max(2),
            open => open..open + 1,
        }
    }

    /// Agents of this wave.
    pub fn wave_size(&self, wave: u32) -> u64 {
        let end = |wave: u32| self.wave_ends.get(wave as usize).copied().unwrap_or(0);
        end(wave).saturating_sub(wave.checked_sub(1).map_or(0, end))
    }
}

// === impl Observed ===

impl Observed {
    /// Is what is known of the members young enough to decide by?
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

    /// Counts of a role's waves; empty when there are none.
    pub fn waves(&self, role: &str) -> &[Counts] {
        self.roles.get(role).map_or(&[], Vec::as_slice)
    }

    /// What a person who resumes now forgives, by wave of this role.
    pub fn to_forgive(&self, role: &str) -> Vec<Forgiven> {
        let signs = self.signs.get(role).into_iter().flatten();
        let loops = signs.map(|signs| signs.restart_loops);
        let waves = self.waves(role).iter();
        let waves = waves.zip(loops.chain(std::iter::repeat(0)));
        let seen = |(counts, loops): (&Counts, u64)| Forgiven {
            failures: counts.failures(),
            spreading: counts.spreading(),
            loops,
            drifted: counts.of(Bucket::Drifted),
        };
        waves.map(seen).collect()
    }
}

#[cfg(test)]
mod tests;
