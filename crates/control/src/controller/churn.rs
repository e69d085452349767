//! Keeps a running rollout's member lists in step with pods that come and go. [`fleet::churn`] decides; this stores.
//!
//! Departures decide gates too, so this module also makes the call to [`plan()`]: `draft` with what the last pairing found,
//! and `revise` after a new one.
//!
//! A successor usually lands in another partition than its predecessor, so the controller pairs them. It calls
//! `fleet::churn::reconcile` before each step of a running rollout, and otherwise spends at most 4% of its time on it.
//! Changed entries are appended to a list as further chunks; the last entry of a UID counts, in older versions too.
//!
//! A refill spans several Raft groups, so the order of its writes matters: the soak is reset, then replacements are
//! added, then the replaced members are marked. Each replacement names its predecessor, which lets the next pass finish
//! after a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fleet::bucket::Bucket;
use fleet::churn::{Agent, Entry, Findings, Outcome, Times, reconcile};
use fleet::offer::Failure;
use fleet::rollout::{Observed, Plan, Rollout, State, Step, WaveSpec, plan};
use partition::control::files;
use proto::store;
use proto::uid::Uid;

use super::run_blocking;
use crate::context::Context;
use partition::ChurnAgent;
use partition::client::rollouts::{ChurnAgents, CountChunks, HasChurn, WaveMatcher, outline};
use partition::client::{Batch, Info};
use partition::control::revision_settings;
use partition::ledger::{ProposeError, act, entry, now_ms, put, table};
use partition::runtime::Instant;

/// The pause before the next routine churn pass, as a multiple of the last one's duration.
const PAUSE_FACTOR: u32 = 25;
/// The same after a check that found no churn, which reads every member.
const PAUSE_MICROS_PER_MEMBER: u64 = 5;

/// What the controller keeps from a rollout's last churn pass.
#[derive(Default)]
pub struct Churn {
    findings: BTreeMap<(String, u32), Findings>,
    next_pass: Option<Instant>,
}

/// What the controller does after a churn pass.
pub enum Next {
    /// Go on with this plan.
    Plan(Plan),
    /// A refill has rewritten the rollout's document, so the controller must read it again.
    Reload,
}

/// The result of a pass over all roles.
#[derive(Default)]
struct Changes {
    /// By partition, the chunks that its list had before the pass.
    chunks: Vec<u32>,
    /// Each with the index of its partition.
    entries: Vec<(usize, store::Member)>,
    excused: Vec<(String, u32)>,
    refilled: BTreeMap<String, u32>,
    findings: BTreeMap<(String, u32), Findings>,
}

impl Changes {
    /// Adds one role's outcome. `member` converts the agent at an index to its partition and list entry.
    fn add(
        &mut self,
        role: &str,
        outcome: Outcome,
        member: impl Fn(usize) -> Option<(usize, store::Member)>,
    ) {
        let key = |wave: u32| (role.to_owned(), wave);
        let entries = outcome.changed.into_iter().filter_map(member);
        self.entries.extend(entries);
        self.excused.extend(outcome.excused.into_iter().map(key));
        self.refilled.extend(outcome.refilled.map(key));
        for (wave, findings) in outcome.waves {
            self.findings.insert(key(wave), findings);
        }
    }
}

impl Churn {
    /// Whether a routine pass is due.
    pub fn is_due(&self) -> bool {
        self.next_pass.is_none_or(|until| until <= Instant::now())
    }

    /// Plans the rollout's next steps with what the last pass found. `has_churn` is `None` if the partitions were not asked.
    pub fn draft(
        &mut self,
        rollout: &Rollout,
        observed: &mut Observed,
        elapsed_ms: u64,
        has_churn: Option<bool>,
    ) -> Plan {
        if has_churn == Some(false) {
            self.findings.clear();
            let members = rollout
                .roles
                .iter()
                .filter_map(|it| it.wave_ends.last())
                .sum::<u64>();
            self.next_pass =
                Some(Instant::now() + Duration::from_micros(members * PAUSE_MICROS_PER_MEMBER));
        }
        observed.churn.clone_from(&self.findings);
        plan(rollout, observed, elapsed_ms)
    }

    /// Makes a pass, and plans again. A pass runs before any step is taken, and at a limited rate otherwise.
    ///
    /// `cx` has only the regions with fresh evidence. While a region that the rollout needs is not among them, a pass judges
    /// departures and changes no list.
    pub async fn revise(
        &mut self,
        cx: &Context,
        (version, stored): (u64, &store::Rollout),
        rollout: &Rollout,
        observed: &mut Observed,
        (draft, elapsed_ms): (Plan, u64),
    ) -> Result<Next, ProposeError> {
        let began = Instant::now();
        // A successor excuses nothing but vanishing, so other stops do not wait for a pass.
        let stops = draft.steps.iter().any(|step| matches!(step, Step::Stop { cause, .. } if cause.failure() != Some(Failure::Vanished)));
        let has_evidence = cx.clients().iter().any(|client| !client.is_left_out())
            && (observed.is_fresh() || observed.visible.is_some());
        if rollout.state != State::Running || !has_evidence || stops {
            return Ok(Next::Plan(draft));
        }
        let trimmed = opening(&draft);
        let pass = {
            let (cx, stored, rollout, opening) =
                (cx.clone(), stored.clone(), rollout.clone(), trimmed.clone());
            run_blocking(move || {
                cx.current(|| decide(&cx, &stored, &rollout, &opening).unwrap_or_default())
            })
        };
        let Some(changes) = pass.await else {
            return Ok(Next::Reload); // the node is stopping
        };
        let Ok(mut changes) = changes else {
            (observed.evidence_age_ms, observed.visible) = (None, None);
            return Ok(Next::Plan(plan(rollout, observed, elapsed_ms)));
        };
        self.next_pass = Some(Instant::now() + began.elapsed() * PAUSE_FACTOR);
        if !observed.is_fresh() {
            (changes.entries, changes.refilled) = Default::default();
        }
        if !changes.refilled.is_empty() {
            // First, so that no crash lets a replacement keep its predecessor's soak.
            cx.propose_in_turn(restart_soak(version, stored.clone(), &changes.refilled))
                .await?;
            amend(cx, &stored.id, &mut changes).await?;
            return Ok(Next::Reload);
        }
        amend(cx, &stored.id, &mut changes).await?;
        excuse_vanished(observed, changes.excused);
        self.findings = changes.findings;
        observed.churn.clone_from(&self.findings);
        let mut next = plan(rollout, observed, elapsed_ms);
        if !opening(&next).is_subset(&trimmed) {
            next.steps.clear(); // the next pass cuts that wave to its share first
        }
        Ok(Next::Plan(next))
    }
}

/// Counts each vanished member that has a successor as pending instead of failed.
fn excuse_vanished(observed: &mut Observed, excused: Vec<(String, u32)>) {
    for key in excused {
        let all = observed.roles.get_mut(&key.0);
        let all = all.and_then(|waves| waves.get_mut(key.1 as usize));
        let visible = observed
            .visible
            .as_mut()
            .and_then(|waves| waves.get_mut(&key));
        for counts in all.into_iter().chain(visible.map(|(counts, _)| counts)) {
            counts.transfer(Bucket::Failed(Failure::Vanished), Bucket::PendingPickup, 1);
        }
    }
}

/// The roles in which the plan opens a wave.
fn opening(plan: &Plan) -> BTreeSet<String> {
    let roles = plan.steps.iter().filter_map(|step| match step {
        Step::OpenWave { role, .. } => Some(role.clone()),
        _ => None,
    });
    roles.collect()
}

/// One churn pass over all partitions. `None` if there is no churn, or the data for a pass is missing.
fn decide(
    cx: &Context,
    stored: &store::Rollout,
    rollout: &Rollout,
    opening: &BTreeSet<String>,
) -> Option<Changes> {
    let batch = Batch::default();
    let has_churn = batch.of_members(cx, stored, HasChurn(outline(stored)));
    let (chunks, infos) = (
        batch.gather_each(cx, CountChunks(stored.id.clone())),
        batch.gather(cx, Info),
    );
    if !has_churn().contains(&true) {
        return None;
    }
    let mut changes = Changes {
        chunks: chunks()
            .into_iter()
            .map(Option::unwrap_or_default)
            .collect(),
        ..Changes::default()
    };
    let mut by_role = gather(cx, stored)?;
    let times = Times {
        now_ms: now_ms(),
        started_ms: stored.started_ms,
        accepted_ms: stored.departures_since_ms,
        lost_after_ms: infos().first()?.lost_after_ms,
    };
    let matcher = WaveMatcher::new(cx);
    let groups = cx.groups(&rollout.plan);
    let takes = |agent: &Agent, spec: &WaveSpec| {
        Uid::from_wire(&agent.uid).is_ok_and(|uid| matcher.takes(uid, spec))
    };
    for role in rollout.roles.iter().filter(|it| !it.wave_ends.is_empty()) {
        let found = by_role.remove(&role.name).unwrap_or_default().into_iter();
        let (mut agents, rest): (Vec<_>, Vec<_>) = found
            .map(|(partition, found)| (found.agent, (partition, found.role, found.taken_from)))
            .unzip();
        agents.iter_mut().for_each(|agent| groups.mark(agent));
        let outcome = reconcile(
            rollout,
            role,
            &mut agents,
            times,
            opening.contains(&role.name),
            takes,
        );
        let member = |at: usize| to_store(&agents[at], rest[at].clone());
        changes.add(&role.name, outcome, member);
    }
    Some(changes)
}

/// Members and newcomers by role name, each with the index of its partition.
fn gather(
    cx: &Context,
    stored: &store::Rollout,
) -> Option<BTreeMap<String, Vec<(usize, ChurnAgent)>>> {
    let (family, revision, precedence) = {
        let documents = cx.control.read();
        let revision = &documents.revision(&stored.family, stored.to)?.value;
        (
            documents.families.get(&stored.family)?.value.clone(),
            revision.clone(),
            revision.precedence,
        )
    };
    let query = ChurnAgents {
        rollout: outline(stored),
        revision: store::Revision::clone(&revision),
        precedence,
        identity: revision_settings(&family, &revision).identity,
        deliveries: revision
            .roles
            .iter()
            .map(|role| files::delivery(&role.config))
            .collect(),
    };
    let replies = cx.gather_each(&query).into_iter().enumerate();
    let found: Vec<(usize, ChurnAgent)> = replies
        .flat_map(|(at, found)| found.into_iter().flatten().map(move |found| (at, found)))
        .collect();
    // The start was approved for takeovers from these families only.
    let members = found
        .iter()
        .map(|(_, found)| found)
        .filter(|found| found.agent.entry.is_some());
    let mut owners: BTreeSet<String> = members
        .filter_map(|found| Some(found.taken_from.as_ref()?.family.clone()))
        .collect();
    owners.insert(stored.family.clone());
    let mut by_role: Vec<Vec<(usize, ChurnAgent)>> =
        revision.roles.iter().map(|_| vec![]).collect();
    let layout = cx.layout();
    for (partition, mut found) in found {
        let region = layout.region_of(partition);
        found.agent.region = region.map_or(0, |region| region.partitions.start as u32);
        if found
            .taken_from
            .as_ref()
            .is_none_or(|from| owners.contains(&from.family))
        {
            by_role
                .get_mut(found.role as usize)?
                .push((partition, found));
        }
    }
    let names = revision.roles.iter().map(|role| role.name.clone());
    Some(names.zip(by_role).collect())
}

fn to_store(
    agent: &Agent,
    (partition, role, taken_from): (usize, u32, Option<store::Owner>),
) -> Option<(usize, store::Member)> {
    let Entry {
        wave,
        replaces,
        proven,
        departures_ms,
        vacated,
        retired,
    } = agent.entry.clone()?;
    let succession = store::Succession {
        replaces: replaces.map(Vec::from).unwrap_or_default(),
        proven,
        departures_ms,
        vacated,
        retired,
    };
    let member = store::Member {
        uid: agent.uid.to_vec(),
        role,
        wave,
        taken_from,
        succession: Some(succession),
        ..store::Member::default()
    };
    Some((partition, member))
}

/// Stores replacements before the members that they replace, so that a crash in between does not shrink a wave.
async fn amend(cx: &Context, rollout: &str, changes: &mut Changes) -> Result<(), ProposeError> {
    for vacated in [false, true] {
        let mut lists = vec![Vec::new(); changes.chunks.len()];
        for (partition, member) in &changes.entries {
            if member
                .succession
                .as_ref()
                .is_some_and(|s| s.vacated == vacated)
            {
                // A partition that was created during the pass has no list.
                if let Some(list) = lists.get_mut(*partition) {
                    list.push(member.clone());
                }
            }
        }
        let mut storing = Vec::new();
        for (at, (chunks, members)) in changes.chunks.iter_mut().zip(lists).enumerate() {
            storing.push(cx.client(at).amend_members(rollout, chunks, members));
        }
        for outcome in futures::future::join_all(storing).await {
            outcome?;
        }
    }
    Ok(())
}

fn restart_soak(
    version: u64,
    mut stored: store::Rollout,
    refilled: &BTreeMap<String, u32>,
) -> store::Entry {
    let mut acts = Vec::new();
    for role in &mut stored.roles {
        if let Some(wave) = refilled.get(&role.role) {
            (role.soaked_ms, role.quiet_ms) = (0, 0);
            let detail = format!(
                "{} wave {}: its agents were replaced, so its soak starts again",
                role.role,
                wave + 1
            );
            let object = format!("rollout/{}", stored.id);
            acts.push(act("controller", "wave.refill", object, detail));
        }
    }
    stored.inconclusive_ms = 0;
    let write = put(table::ROLLOUT, stored.id.as_str(), version, &stored);
    entry(vec![write], acts)
}
