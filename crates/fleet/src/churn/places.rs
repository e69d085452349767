//! Which agent holds which place in a wave: successors, refills, and waves cut to their share.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{
    Agent, Entry, Findings, Identity, Outage, Outcome, Refill, Times, VANISHED, departures, outage,
};
use crate::bucket::Bucket;
use crate::reasons::Cause;
use crate::rollout::{Role, Rollout, WaveSpec};
use crate::waves::{Size, share};

/// How often a wave that lost its evidence gets new members for one place. The next departure fails the gate.
const REFILLS_MAX: usize = 5;

/// How long an emptied wave waits for successors before it draws other agents.
const SUCCESSOR_WAIT_MS: u64 = 10_000;

/// Replaced members that a role's list keeps. Beyond that, only the successors that a gate needs become members.
const RETIRED_MAX: usize = 100_000;

/// Updates the entries of one role's `agents` and reports what changed. `opening` says that the role's next wave is about
/// to open. `takes` says whether a wave's selector and zone take an agent.
pub fn reconcile(
    rollout: &Rollout,
    role: &Role,
    agents: &mut [Agent],
    times: Times,
    opening: bool,
    takes: impl Fn(&Agent, &WaveSpec) -> bool,
) -> Outcome {
    // Probably dead, but not yet lost.
    let suspects = overtaken(agents, Agent::is_present);
    let present = agents.iter().filter(|agent| agent.is_present()).count() - suspects.len();
    let mut pass = Pass {
        rollout,
        role,
        agents,
        times,
        suspects,
        present: present as u64,
        outcome: Outcome::default(),
    };
    pass.finish_interrupted();
    let emptied: Vec<u32> = role
        .judged()
        .filter(|wave| pass.is_emptied(*wave))
        .collect();
    let outage = pass.outage();
    let failure = departures::judge(pass.agents, role.open_waves, times);
    if let Some((wave, why)) = failure.or_else(|| pass.out_of_refills(&emptied)) {
        pass.findings(wave).failure = Some(why);
        return pass.outcome;
    }
    pass.seat_successors(&emptied);
    // In an outage the members are expected back, and the agents that could replace them are just as silent.
    if outage.is_some_and(|outage| outage.is_major()) {
        for wave in emptied {
            pass.findings(wave).refill = Refill::Stalled;
        }
        return pass.outcome;
    }
    for wave in emptied {
        if pass
            .holders(wave)
            .all(|at| pass.agents[at].bucket.is_named_exception())
        {
            pass.refill(wave, &takes);
        }
    }
    pass.retire_absent();
    for wave in role.judged() {
        let suspects = pass.holders(wave).filter(|at| pass.suspects.contains(at));
        if suspects.count() * 4 > pass.holders(wave).count() {
            pass.findings(wave).unconfirmed = true;
        }
    }
    if opening {
        pass.trim(role.opens(role.open_waves).end - 1);
    }
    pass.outcome
}

/// Present agents that are no one's replacement yet, by identity, oldest first.
fn arrivals(agents: &[Agent]) -> BTreeMap<Identity, Vec<usize>> {
    let is_free = |agent: &Agent| {
        agent
            .entry
            .as_ref()
            .is_none_or(|entry| entry.replaces.is_none())
    };
    by_identity(agents, |agent| {
        (agent.is_present() && is_free(agent)).then_some(agent.arrived_ms)
    })
}

/// Agents that have a `key`, by identity, in the order of the key.
fn by_identity(
    agents: &[Agent],
    key: impl Fn(&Agent) -> Option<u64>,
) -> BTreeMap<Identity, Vec<usize>> {
    let mut groups: BTreeMap<Identity, Vec<usize>> = BTreeMap::new();
    for (at, agent) in agents.iter().enumerate() {
        if let Some(identity) = agent.identity
            && key(agent).is_some()
        {
            groups.entry(identity).or_default().push(at);
        }
    }
    for group in groups.values_mut() {
        group.sort_by_key(|at| key(&agents[*at]));
    }
    groups
}

/// Those `among` the agents that are probably replaced: another agent of their identity arrived after they were last seen.
/// Each arrival replaces one agent at most.
fn overtaken(agents: &[Agent], among: impl Fn(&Agent) -> bool) -> BTreeSet<usize> {
    let quietest = by_identity(agents, |agent| among(agent).then_some(agent.seen_ms));
    let mut overtaken = BTreeSet::new();
    for (identity, arrivals) in arrivals(agents) {
        let mut quietest = quietest.get(&identity).into_iter().flatten().peekable();
        for new in arrivals {
            overtaken.extend(
                quietest
                    .next_if(|old| **old != new && agents[**old].seen_ms < agents[new].arrived_ms),
            );
        }
    }
    overtaken
}

struct Pass<'a> {
    rollout: &'a Rollout,
    role: &'a Role,
    agents: &'a mut [Agent],
    times: Times,
    suspects: BTreeSet<usize>,
    /// Live agents of the role, which percentages refer to.
    present: u64,
    outcome: Outcome,
}

impl Pass<'_> {
    fn those(&self, which: impl Fn(&Agent) -> bool) -> impl Iterator<Item = usize> {
        (0..self.agents.len()).filter(move |at| which(&self.agents[*at]))
    }

    fn holders(&self, wave: u32) -> impl Iterator<Item = usize> {
        self.those(move |agent| agent.wave() == Some(wave) && agent.is_present())
    }

    fn vacancies(&self, wave: u32) -> impl Iterator<Item = usize> {
        self.those(move |agent| agent.wave() == Some(wave) && agent.is_vacancy())
    }

    fn entry(&mut self, at: usize) -> &mut Entry {
        self.outcome.changed.insert(at);
        self.agents[at].entry.get_or_insert_default()
    }

    fn findings(&mut self, wave: u32) -> &mut Findings {
        self.outcome.waves.entry(wave).or_default()
    }

    /// Looks for an outage, and tells every open wave of it.
    fn outage(&mut self) -> Option<Outage> {
        let is_seated = |agent: &Agent| agent.entry.as_ref().is_some_and(|entry| !entry.vacated);
        let replaced = overtaken(self.agents, is_seated);
        let judged = self.role.open_waves.saturating_sub(1);
        let outage = outage::detect(self.agents, &replaced, judged, self.times)?;
        for wave in 0..self.role.open_waves {
            self.findings(wave).outage = Some(outage);
        }
        Some(outage)
    }

    fn last_wave(&self) -> u32 {
        u32::try_from(self.role.wave_ends.len().saturating_sub(1)).unwrap_or(u32::MAX)
    }

    /// Members have departed, and none is left that a gate could judge.
    fn is_emptied(&self, wave: u32) -> bool {
        self.vacancies(wave).next().is_some()
            && self
                .holders(wave)
                .all(|at| self.agents[at].bucket.is_named_exception())
    }

    /// How many more present agents fit into the waves up to this one; negative if they have too many.
    fn headroom(&self, wave: u32) -> i64 {
        let spec = self.rollout.wave(self.role, wave);
        // A group stays whole, however many agents it has by now.
        let (Size::Percent(percent), None) = (spec.size, spec.group_by) else {
            return i64::MAX;
        };
        // With interleaving, a member that moved to a later wave could fall behind the agents that rely on it.
        if wave == self.last_wave() || self.rollout.plan.interleave {
            return i64::MAX;
        }
        let holders =
            self.those(|agent| agent.is_present() && agent.wave().is_some_and(|own| own <= wave));
        share(self.present, percent) as i64 - holders.count() as i64
    }

    /// The first wave after this one that takes any agent.
    fn overflow(&self, wave: u32) -> u32 {
        let takes_any = |later: &u32| {
            let spec = self.rollout.wave(self.role, *later);
            spec.selector.is_none() && spec.zone.is_none() && spec.group_by.is_none()
        };
        (wave + 1..self.last_wave())
            .find(takes_any)
            .unwrap_or(self.last_wave())
    }

    /// A replacement is stored before its predecessor's entry, in another partition. Completes what a crash left half done.
    fn finish_interrupted(&mut self) {
        let replaced = self
            .agents
            .iter()
            .filter_map(|agent| Some((agent.entry.as_ref()?.replaces?, agent.identity)));
        let replaced: BTreeMap<_, _> = replaced.collect();
        for at in self.those(Agent::is_vacancy).collect::<Vec<_>>() {
            if let Some(identity) = replaced.get(&self.agents[at].uid) {
                self.vacate(
                    at,
                    identity.is_some() && *identity == self.agents[at].identity,
                );
            }
        }
    }

    fn vacate(&mut self, at: usize, retired: bool) {
        let agent = &self.agents[at];
        if retired && agent.bucket == VANISHED {
            self.outcome.excused.extend(agent.wave());
        }
        // If it returns, it must not enlarge an early wave. One that was offered the revision stays, for the rollback.
        let wave = agent
            .offered_ms
            .and(agent.wave())
            .unwrap_or(self.last_wave());
        let entry = self.entry(at);
        (entry.wave, entry.vacated, entry.retired) = (wave, true, retired);
    }

    fn seat(&mut self, new: usize, old: usize, wave: u32, proven: bool) {
        let old = &self.agents[old];
        *self.entry(new) = Entry {
            wave,
            proven,
            replaces: Some(old.uid),
            departures_ms: departures::of_place(old, self.times),
            ..Entry::default()
        };
    }

    fn out_of_refills(&self, emptied: &[u32]) -> Option<(u32, Cause)> {
        let is_spent =
            |at: usize| departures::of_place(&self.agents[at], self.times).len() > REFILLS_MAX;
        let wave = emptied
            .iter()
            .find(|wave| self.vacancies(**wave).any(is_spent))?;
        let limit = REFILLS_MAX as u64;
        Some((*wave, Cause::RefillsExhausted { limit }))
    }

    fn seat_successors(&mut self, emptied: &[u32]) {
        let mut arrivals = arrivals(self.agents);
        let newest = self.role.open_waves.saturating_sub(1);
        let (mut headroom, overflow) = (self.headroom(newest), self.overflow(newest));
        let retired = self
            .those(|agent| agent.entry.as_ref().is_some_and(|entry| entry.retired))
            .count();
        // Once every wave has passed, late joiners get the revision anyway, and new members would only delay the end.
        let only_needed = self.rollout.has_passed() || retired >= RETIRED_MAX;
        let mut vacancies: Vec<usize> = self
            .those(|agent| agent.is_vacancy() && !self.was_absent(agent))
            .collect();
        vacancies.sort_by_key(|at| (self.agents[*at].bucket != VANISHED, self.agents[*at].wave()));
        let has_churn = departures::has_churn(self.agents, self.times);
        for at in vacancies {
            let old = &self.agents[at];
            let (Some(mut wave), Some(twins)) = (
                old.wave(),
                old.identity.and_then(|id| arrivals.get_mut(&id)),
            ) else {
                continue;
            };
            // One more departure from this place would fail the gate, so its successor has to soak in full.
            let repeats = !has_churn
                && wave == newest
                && departures::of_place(old, self.times).len() + 1 >= departures::DEPARTURES_MIN;
            let refills = emptied.contains(&wave) || repeats;
            let needed = refills || old.bucket == VANISHED;
            // A pod that died just before the rollout opened is on the list together with its successor.
            let succeeds = |new: &mut usize| {
                self.agents[*new].entry.is_none() || self.agents[*new].arrived_ms > old.seen_ms
            };
            let Some(new) = twins.pop_if(|new| (needed || !only_needed) && succeeds(new)) else {
                continue;
            };
            if wave <= newest && headroom <= 0 && !needed {
                wave = overflow;
            }
            let proven = old.converged && !refills && wave <= newest;
            let own = self.agents[new].wave().unwrap_or(u32::MAX);
            headroom -= i64::from(wave <= newest && own > newest);
            if refills && own >= wave {
                self.outcome.refilled = Some(wave);
            }
            self.seat(new, at, wave.min(own), proven);
            // An emptied wave whose successor is in an earlier wave has no member left, and passes on that one's evidence.
            self.vacate(at, true);
        }
    }

    /// Draws members for an emptied wave from the latest waves, then from newcomers.
    fn refill(&mut self, wave: u32, takes: &impl Fn(&Agent, &WaveSpec) -> bool) {
        let vacancies: Vec<usize> = self.vacancies(wave).collect();
        let gone = || vacancies.iter().map(|at| &self.agents[*at]);
        if gone().any(|agent| agent.bucket == VANISHED) {
            return; // a failure, which is for the gate to judge
        }
        let emptied_ms = gone().filter_map(|agent| agent.gone_ms).max().unwrap_or(0);
        let empty_ms = self.times.now_ms.saturating_sub(emptied_ms);
        let spec = self.rollout.wave(self.role, wave);
        let is_spare = |agent: &Agent| {
            agent.is_present()
                && agent.bucket == Bucket::Waiting
                && agent.wave().is_none_or(|own| own >= self.role.open_waves)
                && takes(agent, &spec)
        };
        let mut spares: Vec<usize> = self.those(is_spare).collect();
        // Silence of a whole role is more likely an outage, which must not make an untested revision stable.
        let is_outage = gone().any(|agent| agent.lost)
            && self
                .agents
                .iter()
                .all(|agent| agent.bucket != Bucket::Converged);
        let refill = if is_outage || !spares.is_empty() || self.holders(wave).next().is_some() {
            Refill::Stalled
        } else {
            self.without_spares(wave)
        };
        let wait_ms = match spares.is_empty() {
            true => self.times.lost_after_ms,
            false => self.times.lost_after_ms.min(SUCCESSOR_WAIT_MS),
        };
        if empty_ms < wait_ms {
            self.findings(wave).unconfirmed = gone().any(|agent| agent.offered_ms.is_some());
            return;
        }
        spares.sort_by_key(|at| (self.suspects.contains(at), Reverse(self.agents[*at].wave())));
        let followers = match spec.group_by {
            Some(_) => self.keep_one_group(&mut spares, &vacancies),
            None => vec![],
        };
        spares.retain(|at| self.agents[*at].eligible);
        if spares.is_empty() {
            self.findings(wave).refill = refill;
        }
        spares.truncate(usize::try_from(self.headroom(wave)).unwrap_or(0).max(1));
        for (old, new) in vacancies.into_iter().zip(spares) {
            self.seat(new, old, wave, false);
            self.vacate(old, self.was_absent(&self.agents[old]));
            self.outcome.refilled = Some(wave);
        }
        for at in followers {
            self.entry(at).wave = wave;
        }
    }

    /// Narrows the spares of a wave with `groupBy` to the groups that it had, or else to one other group. Returns that
    /// group's members, which all move into the wave.
    fn keep_one_group(&self, spares: &mut Vec<usize>, vacancies: &[usize]) -> Vec<usize> {
        let group = |at: &usize| self.agents[*at].group;
        let own: BTreeSet<_> = vacancies.iter().filter_map(group).collect();
        let eligible = spares.iter().filter(|at| self.agents[**at].eligible);
        let others: Vec<_> = eligible.filter_map(group).collect();
        if others.iter().any(|it| own.contains(it)) {
            spares.retain(|at| group(at).is_some_and(|it| own.contains(&it)));
            return vec![];
        }
        let Some(other) = others.first() else {
            return vec![];
        };
        spares.retain(|at| group(at) == Some(*other));
        let members = spares.iter().filter(|at| self.agents[**at].entry.is_some());
        members.copied().collect()
    }

    /// An emptied wave that cannot be refilled passes only if a member of the role has outlived a soak with the revision,
    /// or an operator has accepted the role untested.
    fn without_spares(&self, wave: u32) -> Refill {
        let has_soaked = self.role.soaked_ms >= self.rollout.wave(self.role, wave).soak_ms;
        let is_soaked = |own: u32| own < self.role.judged().start || own == wave && has_soaked;
        let mut tested = self.those(|agent| agent.converged && agent.wave().is_some_and(is_soaked));
        let was_offered = |at| !departures::of_place(&self.agents[at], self.times).is_empty();
        if tested.next().is_some() || self.role.accepted_untested {
            Refill::Exhausted
        } else if self.vacancies(wave).any(was_offered) {
            Refill::Untested
        } else {
            Refill::NoAgents
        }
    }

    fn was_absent(&self, agent: &Agent) -> bool {
        agent.offered_ms.is_none()
            && agent.bucket != Bucket::Deleted
            && agent
                .gone_ms
                .is_some_and(|gone| gone < self.times.started_ms)
    }

    /// Lists of older versions have absent agents in their waves. Those of a first wave stay until they are refilled, since
    /// a wave without members passes.
    fn retire_absent(&mut self) {
        let absent = self
            .those(|agent| agent.is_vacancy() && self.was_absent(agent) && agent.wave() != Some(0));
        for at in absent.collect::<Vec<_>>() {
            self.vacate(at, true);
        }
    }

    /// Cuts a wave that is about to open to its share of the agents that are present now. It keeps at least one member.
    fn trim(&mut self, wave: u32) {
        let excess = usize::try_from(-self.headroom(wave)).unwrap_or(0);
        let mut members: Vec<usize> = self
            .holders(wave)
            .filter(|at| self.agents[*at].bucket == Bucket::Waiting)
            .collect();
        members.sort_by_key(|at| (self.suspects.contains(at), !self.agents[*at].eligible));
        let overflow = self.overflow(wave);
        for at in members.into_iter().skip(1).rev().take(excess) {
            self.entry(at).wave = overflow;
        }
    }
}
