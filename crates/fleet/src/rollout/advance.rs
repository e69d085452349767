//! Advances a running rollout: role by role, and wave by wave through the gates.

use crate::bucket::Bucket;
use crate::desired_state::Scope;
use crate::offer::Failure;
use crate::queues::Draining;
use crate::reasons::{Cause, Located, Waiting};

use super::canary::Progress;
use super::complete::Outstanding;
use super::gate::Verdict;
use super::plan::{Plan, Step};
use super::{Clock, INCONCLUSIVE_MS_MAX, Observed, Role, Rollout};

/// Up to this many members may lose their outcome and regain it without that counting as progress.
const FLAPPING_MAX: u64 = 10;

/// One reconcile pass over a running rollout.
struct Pass<'a> {
    rollout: &'a Rollout,
    observed: &'a Observed,
    elapsed_ms: u64,
    plan: Plan,
    /// Roles whose last wave has passed, including in this pass.
    done: Vec<&'a str>,
    /// The first wait that counts towards [`INCONCLUSIVE_MS_MAX`].
    blocker: Option<Located<Waiting>>,
    /// A gate has passed only recently, so the time for which it was undecided still counts.
    passes_again: bool,
    /// Why the rollout pauses at once: a missed deadline, or a question for an operator.
    pause: Option<Located<Cause>>,
}

pub(super) fn advance(rollout: &Rollout, observed: &Observed, elapsed_ms: u64) -> Plan {
    let done = rollout.roles.iter().filter(|role| role.done);
    let mut pass = Pass {
        rollout,
        observed,
        elapsed_ms,
        plan: Plan::default(),
        done: done.map(|role| role.name.as_str()).collect(),
        blocker: None,
        passes_again: false,
        pause: None,
    };
    // A failure in a wave that has already passed stops the rollout too.
    if let Some(stop) = stops(rollout, observed).next() {
        if let Step::Stop { cause, .. } = &stop {
            pass.plan.verdicts.push(Verdict::Fail(cause.clone()));
        }
        pass.plan.steps.push(stop);
        return pass.plan;
    }
    if observed.is_fresh() {
        pass.plan.accepted = rollout.still_accepted(observed);
    }
    for role in rollout.in_order() {
        let clock = pass.clock(role);
        // A finished role keeps its clock, because some of its members may still be updating.
        if role.open_waves > 0 {
            pass.plan.clocks.insert(role.name.clone(), clock);
        }
        if let Some(&Draining { agents, left_ms }) = observed.draining.get(&role.name) {
            let duration_ms = left_ms;
            pass.wait(Located::role(
                &role.name,
                Waiting::Backlog {
                    agents,
                    duration_ms,
                },
            ));
        }
        if !role.done {
            pass.role(role, clock);
        }
        if pass
            .plan
            .steps
            .iter()
            .any(|step| matches!(step, Step::Stop { .. }))
        {
            return pass.plan;
        }
    }
    if pass.done.len() == rollout.roles.len() {
        pass.remainder();
    }
    pass.hold_for_passed_waves();
    pass.pause_for_difference();
    pass.finish()
}

/// Rolls back a stopped rollout if collectors go on to crash or lose data, so that none is left on a harmful config.
pub(super) fn watch(rollout: &Rollout, observed: &Observed) -> Option<Step> {
    let mut stops = stops(rollout, observed).filter(|_| rollout.is_watched());
    stops.find(|stop| {
        let Step::Stop {
            cause, rollback, ..
        } = stop
        else {
            return false;
        };
        *rollback == Some(Scope::All) && cause.failure().is_some_and(Failure::is_harmful)
    })
}

/// The waves that have to stop, whether they are open or have passed.
pub(super) fn stops<'a>(
    rollout: &'a Rollout,
    observed: &'a Observed,
) -> impl Iterator<Item = Step> + 'a {
    let waves = |role: &'a Role| (0..role.open_waves).map(move |wave| (role, wave));
    let waves = rollout.roles.iter().flat_map(waves);
    waves.filter_map(|(role, wave)| {
        let gate = rollout.wave(role, wave).gate;
        let visible = rollout.visible(role, wave, observed);
        let cause = gate.stop(&visible.unwrap_or_else(|| rollout.view(role, wave, observed)));
        let failed = |verdict| match verdict {
            Verdict::Fail(cause) => Some(cause),
            _ => None,
        };
        let mut lasting = rollout.lasting_verdicts(role, wave, observed).into_iter();
        let cause = cause.or_else(|| lasting.find_map(failed))?;
        let rollback = rollout.rollback_scope(role, wave, &cause);
        Some(Step::Stop {
            role: role.name.clone(),
            wave,
            cause,
            rollback,
        })
    })
}

impl<'a> Pass<'a> {
    fn role(&mut self, role: &'a Role, clock: Clock) {
        if role.wave_ends.is_empty() {
            let before = self.rollout.before(role).into_iter();
            let mut before = before.map(|before| before.name.as_str());
            // Order matters even without waves: once the role is done, an agent whose pin ends gets the revision.
            if before.all(|before| self.done.contains(&before)) {
                self.finish_role(role);
            }
            return;
        }
        let Some(wave) = role.open_waves.checked_sub(1) else {
            self.open(role);
            return;
        };
        // The gate must see the time up to this pass.
        let aged = Role {
            clock,
            ..role.clone()
        };
        let judged = role.judged();
        let verdicts = judged.map(|wave| self.rollout.judge(&aged, wave, self.observed));
        let verdicts: Vec<_> = verdicts.collect();
        // A wave soaks without its promotion, so that promoting it takes effect at once.
        let unpromoted = Verdict::Inconclusive(Waiting::Promotion);
        let needs_promotion = verdicts.contains(&unpromoted);
        let undecided = (verdicts.iter()).filter(|it| **it != Verdict::Pass && **it != unpromoted);
        // One wave's wait for metrics must not hide what stops or restarts the soak in another.
        let deciding = undecided.min_by_key(|it| it.awaits_metrics());
        let deciding = deciding.cloned().unwrap_or(Verdict::Pass);
        self.plan.verdicts.extend(verdicts);
        match deciding {
            Verdict::Fail(cause) => {
                let rollback = self.rollout.rollback_scope(role, wave, &cause);
                self.plan.steps = vec![Step::Stop {
                    role: role.name.clone(),
                    wave,
                    cause,
                    rollback,
                }];
            }
            Verdict::Inconclusive(reason) => {
                self.inconclusive(role, wave, clock, reason);
                if self.rollout.awaits_only_metrics(&aged, self.observed) {
                    self.soak_before_metrics(role, wave);
                }
            }
            Verdict::Pass => self.soak(role, wave, clock, needs_promotion),
        }
    }

    /// Stops just short of the end, because churn takes a finished soak as proof that the checks have passed.
    fn soak_before_metrics(&mut self, role: &Role, wave: u32) {
        let limit = self.rollout.wave(role, wave).soak_ms.saturating_sub(1);
        if role.soaked_ms < limit {
            let soaked = limit.min(role.soaked_ms + self.elapsed_ms);
            self.plan.soaked_ms.insert(role.name.clone(), soaked);
        }
    }

    fn soak(&mut self, role: &'a Role, wave: u32, clock: Clock, needs_promotion: bool) {
        let soak_ms = self.rollout.soak_ms(role, wave, self.observed);
        let soaked = role.soaked_ms + self.elapsed_ms;
        let counts = self.observed.waves(&role.name).get(wave as usize);
        // A last wave of unreachable agents soaks too, which gives them time to return.
        let has_changes =
            counts.is_some_and(|counts| counts.members() > counts.of(Bucket::Unchanged));
        if soaked < soak_ms && has_changes {
            self.plan.soaked_ms.insert(role.name.clone(), soaked);
            let duration_ms = soak_ms - soaked;
            self.wait(Located::wave(
                &role.name,
                wave,
                Waiting::Soak { duration_ms },
            ));
            // Otherwise a flapping member would restart the soak for ever without pausing the rollout.
            self.passes_again |= soaked < INCONCLUSIVE_MS_MAX;
            self.check_deadline(role, wave, clock);
            return;
        }
        // Kept, so that the wave does not soak again after a freeze or a wait for another role.
        let soaked = soaked.min(soak_ms);
        self.plan.soaked_ms.insert(role.name.clone(), soaked);
        let churn = self.observed.churn.get(&(role.name.clone(), wave));
        if churn.is_some_and(|churn| churn.unconfirmed) {
            return self.inconclusive(role, wave, clock, Waiting::Replacement);
        }
        // The wave has met its deadline, so its clock stops.
        if let Some(kept) = self.plan.clocks.get_mut(&role.name) {
            kept.open_ms = role.clock.open_ms;
        }
        if needs_promotion {
            let reason = self.untested_canary(role).unwrap_or(Waiting::Promotion);
            return self.wait(Located::wave(&role.name, wave, reason));
        }
        match role.open_waves as usize == role.wave_ends.len() {
            true => self.finish_role(role),
            false => self.open(role),
        }
    }

    fn inconclusive(&mut self, role: &Role, wave: u32, clock: Clock, reason: Waiting) {
        let is_stalled = clock.quiet_ms > self.observed.offer_open_ms;
        let blocker = match reason {
            Waiting::Converging { agents, .. } => is_stalled.then_some(Waiting::Stalled { agents }),
            // This wait has a limit of its own.
            Waiting::Unreachable { .. } => None,
            // A fleet that scales to zero may stay there all night, and must continue when it returns.
            Waiting::NoAgents => None,
            _ => Some(reason.clone()),
        };
        // Enough members must stay converged for the whole soak.
        let soaked_ms = match reason {
            Waiting::Converging { .. } | Waiting::TooFewConverged { .. } => 0,
            _ => role.soaked_ms,
        };
        self.plan.soaked_ms.insert(role.name.clone(), soaked_ms);
        self.wait(Located::wave(&role.name, wave, reason));
        if let Some(blocker) = blocker {
            self.blocker
                .get_or_insert(Located::wave(&role.name, wave, blocker));
        }
        self.check_deadline(role, wave, clock);
    }

    /// No wave opens, and the rollout does not complete, while a wave that has passed loses data.
    fn hold_for_passed_waves(&mut self) {
        for role in &self.rollout.roles {
            for wave in (0..role.open_waves).filter(|wave| !role.judged().contains(wave)) {
                for verdict in self.rollout.lasting_verdicts(role, wave, self.observed) {
                    if let Verdict::Inconclusive(
                        reason @ (Waiting::Undelivered { .. } | Waiting::SharedRegression { .. }),
                    ) = verdict
                    {
                        self.plan.steps.clear();
                        self.block(Located::wave(&role.name, wave, reason));
                    }
                }
            }
        }
    }

    /// Pauses for a difference that the edit does not explain, in an open wave or in one that has passed.
    fn pause_for_difference(&mut self) {
        for role in &self.rollout.roles {
            for wave in 0..role.open_waves {
                for verdict in self.rollout.lasting_verdicts(role, wave, self.observed) {
                    if let Verdict::Inconclusive(Waiting::Difference { detail }) = verdict {
                        self.pause = Some(Located::wave(
                            &role.name,
                            wave,
                            Cause::Unexplained { detail },
                        ));
                        self.blocker = None;
                        return;
                    }
                }
            }
        }
    }

    fn wait(&mut self, reason: Located<Waiting>) {
        self.plan.waiting.push(reason);
    }

    /// Waits for something that pauses the rollout if it lasts.
    fn block(&mut self, reason: Located<Waiting>) {
        self.blocker.get_or_insert(reason.clone());
        self.wait(reason);
    }

    /// The deadline includes the soak.
    fn check_deadline(&mut self, role: &Role, wave: u32, clock: Clock) {
        let deadline = self.rollout.wave(role, wave).deadline_ms;
        if let Some(duration_ms) = deadline.filter(|deadline| clock.open_ms >= *deadline) {
            let cause = Cause::DeadlineMissed { duration_ms };
            self.pause
                .get_or_insert(Located::wave(&role.name, wave, cause));
        }
    }

    /// Opens the role's next wave, unless another role comes first or the wave lacks authority.
    fn open(&mut self, role: &Role) {
        let wave = role.opens(role.open_waves).end - 1;
        let earlier = self.earlier_role(role, wave);
        if let Some(reason) = earlier.or_else(|| self.awaited_canary(role, wave)) {
            self.wait(Located::role(&role.name, reason));
        } else if let Some(reason) = self.rollout.role_behind(role, wave, self.observed) {
            self.block(Located::wave(&role.name, wave, reason));
        } else if let Some(reason) = &self.observed.unauthorised {
            self.wait(Located::role(&role.name, reason.clone()));
        } else {
            self.plan.soaked_ms.remove(&role.name);
            let role = role.name.clone();
            self.plan.steps.push(Step::OpenWave { role, wave });
        }
    }

    fn earlier_role(&self, role: &Role, wave: u32) -> Option<Waiting> {
        let earlier = self.rollout.before(role).into_iter();
        let mut earlier = earlier.filter(|before| !self.done.contains(&before.name.as_str()));
        earlier.find_map(|before| {
            let name = before.name.clone();
            if !self.rollout.plan.interleave {
                return Some(Waiting::EarlierRole { name });
            }
            // An interleaved wave waits only for waves that are no later in the plan.
            let earlier_wave = self.rollout.waves_before(role, wave, before) as u64;
            let is_pending = earlier_wave > 0
                && match self.rollout.is_canary(role, wave) {
                    // The earlier role's next wave waits for this one.
                    true => self.canary(before) == Progress::Pending,
                    false => u64::from(before.open_waves) <= earlier_wave,
                };
            is_pending.then_some(Waiting::EarlierWave { name, earlier_wave })
        })
    }

    fn canary(&self, role: &Role) -> Progress {
        self.rollout.canary_progress(role, self.observed)
    }

    fn awaited_canary(&self, role: &Role, wave: u32) -> Option<Waiting> {
        if self.rollout.is_canary(role, wave) {
            return None;
        }
        let mut awaited = self.rollout.awaited_canaries(role).into_iter();
        let name = awaited
            .find(|it| self.canary(it) < Progress::Passed)?
            .name
            .clone();
        Some(Waiting::Canary { name })
    }

    /// An operator is asked to promote only once the canary has got as far as it can in the other roles too.
    fn untested_canary(&self, role: &Role) -> Option<Waiting> {
        let awaited = self.rollout.awaited_canaries(role).into_iter();
        let mut moving = awaited.filter(|it| it.open_waves > 0 || self.rollout.plan.interleave);
        let name = moving
            .find(|it| self.canary(it) == Progress::Pending)?
            .name
            .clone();
        Some(Waiting::Canary { name })
    }

    fn finish_role(&mut self, role: &'a Role) {
        self.plan.steps.push(Step::FinishRole {
            role: role.name.clone(),
        });
        self.done.push(&role.name);
    }

    /// After the last wave, completes the rollout once no member is outstanding.
    fn remainder(&mut self) {
        if !self.observed.is_fresh() {
            return self.block(Waiting::StatusUnavailable.into());
        }
        let quiet_ms = self.plan.clocks.values().map(|clock| clock.quiet_ms).min();
        let is_stalled = quiet_ms.is_none_or(|ms| ms > self.observed.offer_open_ms);
        let Outstanding { in_flight, failed } = Outstanding::of(self.rollout, self.observed);
        match (in_flight, failed) {
            (0, 0) => self.plan.steps.push(Step::Complete),
            (0, _) => self.block(Waiting::FailuresRemain { failed }.into()),
            (agents, _) if is_stalled => self.block(Waiting::Remainder { agents, failed }.into()),
            (agents, _) => self.wait(Waiting::Remainder { agents, failed }.into()),
        }
    }

    fn finish(mut self) -> Plan {
        self.plan.inconclusive_ms = match self.blocker {
            Some(_) => self.rollout.inconclusive_ms + self.elapsed_ms,
            None if self.passes_again && self.plan.steps.is_empty() => self.rollout.inconclusive_ms,
            None => 0,
        };
        let duration_ms = INCONCLUSIVE_MS_MAX;
        let blocker = self
            .blocker
            .filter(|_| self.plan.inconclusive_ms >= duration_ms);
        let cause = match blocker {
            Some(_) => Some(Cause::NoProgress { duration_ms }.into()),
            None => self.pause,
        };
        if let Some(cause) = cause {
            self.plan.steps = vec![Step::Pause { cause, blocker }];
        }
        self.plan
    }

    fn clock(&self, role: &Role) -> Clock {
        let before = role.clock;
        let counts = self.observed.waves(&role.name).iter();
        let outcomes: u64 = counts.map(|counts| counts.outcomes()).sum();
        // Only a new maximum is progress, unless many members lost their outcome at once, as after a retry.
        let most = match outcomes + FLAPPING_MAX < before.outcomes {
            true => outcomes,
            false => before.outcomes,
        };
        // The wait for a backlog has a limit of its own, so it is no stall.
        let quiet_ms = match outcomes > most || self.observed.draining.contains_key(&role.name) {
            true => 0,
            false => before.quiet_ms + self.elapsed_ms,
        };
        Clock {
            open_ms: before.open_ms + self.elapsed_ms,
            quiet_ms,
            outcomes: outcomes.max(most),
        }
    }
}
