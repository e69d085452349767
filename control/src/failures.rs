//! A failure belongs to the config that caused it, so later rollouts of that config show it too.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use fleet::bucket::Counts;
use fleet::digest::Digest;
use fleet::family::delivery_hash;
use fleet::reasons::{Cause, Located};
use fleet::rollout::{AcceptedFailures, Observed};
use fleet::value::Value;
use partition::control::{Documents, config_map, snapshot_roles};
use partition::merged_config;
use proto::api;
use proto::store::{self, GateOverride, RolloutState};

/// A rollout keeps its earliest failures and its latest. The audit log has all of them.
const FAILURES_MAX: usize = 32;

/// How many of a family's earlier rollouts are searched.
const EARLIER_MAX: usize = 100;

/// The cache of [`content`] is emptied when it has this many configs.
const CACHED_MAX: usize = 4_096;

/// Adds a failure that no operator has accepted yet. `role` is empty if it concerns the whole rollout.
pub(crate) fn record(stored: &mut store::Rollout, role: &str, cause: String) {
    stored.overrides.truncate(FAILURES_MAX - 1);
    stored.overrides.push(GateOverride {
        cause,
        role: role.to_owned(),
        ..GateOverride::default()
    });
}

/// Records what a resume accepts besides the failures that stopped the rollout: those below a gate's limit, and departures.
pub(crate) fn record_observed(stored: &mut store::Rollout, seen: &Observed) {
    let is_recorded = |stored: &store::Rollout, role: &str| {
        let mut all = stored.overrides.iter();
        all.any(|it| it.by.is_empty() && it.role == role)
    };
    for (role, waves) in &seen.roles {
        let mut accepted = seen.failures_to_accept(role).into_iter();
        let mut turnover = seen.turnover.iter();
        let has_any = accepted.any(|wave| wave != AcceptedFailures::default())
            || turnover.any(|((of, _), it)| of == role && it.departed > 0);
        if has_any && !is_recorded(stored, role) {
            let departed = || Located::role(role, "Agents left after their update").to_string();
            let cause = describe(role, waves).unwrap_or_else(departed);
            record(stored, role, cause);
        }
    }
}

fn describe(role: &str, waves: &[Counts]) -> Option<String> {
    let mut all = Counts::default();
    waves.iter().for_each(|wave| all.merge(wave));
    let (status, agents) = all.main_failure(all.harmful() > 0)?;
    let failed = all.failures();
    let cause = Cause::Failures {
        status,
        agents,
        failed,
    };
    Some(Located::role(role, cause).to_string())
}

/// Marks every recorded failure as accepted by this operator.
pub(crate) fn accept(stored: &mut store::Rollout, actor: &str, reason: &str) {
    for failure in stored.overrides.iter_mut().filter(|it| it.by.is_empty()) {
        (failure.by, failure.reason) = (actor.to_owned(), reason.to_owned());
    }
}

/// The failures of the rollout's configs, oldest first: in earlier attempts, then in itself.
pub fn of(documents: &Documents, rollout: &store::Rollout) -> Vec<api::RecordedFailure> {
    let mut all = Vec::new();
    let mut next = rollout;
    for (earlier, same) in earlier_attempts(documents, rollout) {
        let failures = earlier.overrides.iter().rev();
        let failures = failures.filter(|it| it.role.is_empty() || same.contains(&it.role));
        all.extend(failures.map(|it| match it.by.as_str() {
            // Starting the config again accepts its failure, although the gates judge it again.
            "" => api::RecordedFailure {
                accepted_by: next.actor.clone(),
                reason: format!("started rollout {} with the same config", next.id),
                ..view(earlier, it)
            },
            _ => view(earlier, it),
        }));
        next = earlier;
    }
    all.reverse();
    all.extend(rollout.overrides.iter().map(|it| view(rollout, it)));
    all
}

fn view(rollout: &store::Rollout, failure: &GateOverride) -> api::RecordedFailure {
    api::RecordedFailure {
        rollout: rollout.id.clone(),
        cause: failure.cause.clone(),
        accepted_by: failure.by.clone(),
        reason: failure.reason.clone(),
    }
}

/// The rollouts since another revision last became stable that gave some role a config which this one delivers too.
/// Newest first, each with those of its roles.
pub(crate) fn earlier_attempts<'d>(
    documents: &'d Documents,
    rollout: &store::Rollout,
) -> Vec<(&'d store::Rollout, Vec<String>)> {
    let all = documents.of_family(&rollout.family).map(|it| &*it.value);
    let earlier = all.filter(|it| it.id < rollout.id && it.prepared);
    let since =
        earlier.take_while(|it| it.state() != RolloutState::Completed || it.to == rollout.to);
    let attempts = since.take(EARLIER_MAX).map(|earlier| {
        let same = same_roles(documents, &rollout.family, earlier.to, rollout.to);
        (earlier, same)
    });
    attempts.filter(|(_, same)| !same.is_empty()).collect()
}

/// The roles of revision `number` that deliver what some role of revision `other` does, comments and formatting aside.
pub(crate) fn same_roles(
    documents: &Documents,
    family: &str,
    number: u64,
    other: u64,
) -> Vec<String> {
    let revision = |number| Some(&*documents.revisions.get(&(family.to_owned(), number))?.value);
    let Some((one, other)) = revision(number).zip(revision(other)) else {
        return vec![];
    };
    let (ones, others) = (snapshot_roles(one), snapshot_roles(other));
    let is_same = |at: &usize| {
        let role = &one.roles[*at];
        let is_reformatted = |it: &store::Role| {
            it.collector == role.collector
                && one.variables == other.variables
                && content(it) == content(role)
        };
        let delivery = ones.get(*at).map(|it| &it.delivery);
        others.iter().any(|it| Some(&it.delivery) == delivery)
            || other.roles.iter().any(is_reformatted)
    };
    let same = (0..one.roles.len()).filter(is_same);
    same.map(|at| one.roles[at].name.clone()).collect()
}

/// A hash of the parsed config. It is cached, since every view of a rollout needs it.
fn content(role: &store::Role) -> Digest {
    static CACHE: Mutex<BTreeMap<Digest, Digest>> = Mutex::new(BTreeMap::new());
    let config = config_map(&role.config);
    let written = delivery_hash(&config);
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    if cache.len() >= CACHED_MAX {
        cache.clear();
    }
    let hash = |value: Value| Digest::of("muster.content.v1", &[value.to_string().as_bytes()]);
    *(cache.entry(written)).or_insert_with(|| merged_config(&config).map_or(written, hash))
}
