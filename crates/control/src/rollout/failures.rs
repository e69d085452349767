//! A failure belongs to the config that caused it, so later rollouts of that config show it too.

use fleet::bucket::Counts;
use fleet::reasons::{Cause, Located};
use fleet::rollout::{AcceptedFailures, Observed};
use otelconfig::family::ability::Abilities;
use otelconfig::value::Value;
use partition::control::files;
use partition::control::{Documents, config_map, snapshot_roles};
use partition::merged_config;
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::api;
use proto::store::{self, GateOverride, RolloutState};

use super::evidence::regressed_roles;
use crate::documents::refusals::Refused;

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
    for wave in waves {
        all.merge(wave);
    }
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
        actor.clone_into(&mut failure.by);
        reason.clone_into(&mut failure.reason);
    }
}

/// The failures of the rollout's configs, oldest first: in earlier attempts, then in itself.
pub fn of(documents: &Documents, rollout: &store::Rollout) -> Vec<api::RecordedFailure> {
    let mut all = Vec::new();
    let mut next = rollout;
    // Every view of a rollout gets here, and most have no failure to compare configs for.
    let has_failed = since_stable(documents, rollout).any(|it| !it.overrides.is_empty());
    let attempts = has_failed.then(|| attempts_under_any_overlay(documents, rollout));
    for (earlier, same) in attempts.unwrap_or_default() {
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

/// A role without members passes untested, which must not get a config past a failure that no operator has accepted.
pub(crate) fn check_empty_roles(
    documents: &Documents,
    rollout: &store::Rollout,
    empty: &[&String],
) -> Result<(), Refused> {
    if empty.is_empty() || rollout.back {
        return Ok(());
    }
    let unchanged = same_roles(documents, &rollout.family, rollout.to, rollout.from);
    for (earlier, same) in earlier_attempts(documents, rollout) {
        let failures = earlier.overrides.iter().filter(|it| it.by.is_empty());
        let mut roles = failures.map(|it| &it.role);
        let is_untested = |it: &&String| empty.contains(it) && !unchanged.contains(it);
        if let Some(role) = roles.find(|it| same.contains(it) && is_untested(it)) {
            let earlier = earlier.id.clone();
            return Err(Refused::FailedWithoutAgents(earlier, role.clone()));
        }
    }
    Ok(())
}

/// A collector does not restart for a config that it runs already, so the flow and resource checks would find no new
/// process to judge.
pub(crate) fn check_retestable(
    documents: &Documents,
    open: &store::Rollout,
    next: &store::Rollout,
) -> Result<(), Refused> {
    if open.state() != RolloutState::Halted || open.roll_back.is_some() || next.back {
        return Ok(());
    }
    let same = same_roles(documents, &open.family, open.to, next.to);
    match regressed_roles(open).find(|role| same.iter().any(|it| it == role)) {
        Some(role) => Err(Refused::SameRegression(open.id.clone(), role.to_owned())),
        None => Ok(()),
    }
}

/// The rollouts since another of the team's revisions last became stable that gave some role a config which this one delivers too.
/// Newest first, each with those of its roles.
pub(crate) fn earlier_attempts<'d>(
    documents: &'d Documents,
    rollout: &store::Rollout,
) -> Vec<(&'d store::Rollout, Vec<String>)> {
    let attempts = since_stable(documents, rollout).map(|earlier| {
        let same = same_roles(documents, &rollout.family, earlier.to, rollout.to);
        (earlier, same)
    });
    attempts.filter(|(_, same)| !same.is_empty()).collect()
}

fn since_stable<'d>(
    documents: &'d Documents,
    rollout: &store::Rollout,
) -> impl Iterator<Item = &'d store::Rollout> {
    let earlier = documents
        .rollouts
        .matching(&rollout.family, |it| *it.id < *rollout.id && it.prepared);
    let earlier = earlier.rev().map(|it| &*it.value);
    // An overlay's rollout makes a revision stable, but not one that the team has changed.
    let since = earlier.take_while(|it| {
        it.state() != RolloutState::Completed
            || !crate::documents::lookup::is_own_change(it)
            || has_same_original(documents, it, rollout)
    });
    since.take(EARLIER_MAX)
}

/// Whether the targets of two rollouts differ at most in their overlays.
pub(crate) fn has_same_original(
    documents: &Documents,
    one: &store::Rollout,
    other: &store::Rollout,
) -> bool {
    documents.original_number(&one.family, one.to)
        == documents.original_number(&other.family, other.to)
}

/// As [`earlier_attempts`], and with all roles of those whose configs only an overlay has changed since. A version of an
/// overlay that was given up takes its failures with it.
fn attempts_under_any_overlay<'d>(
    documents: &'d Documents,
    rollout: &store::Rollout,
) -> Vec<(&'d store::Rollout, Vec<String>)> {
    let attempts = since_stable(documents, rollout).map(|earlier| {
        let is_kept = crate::documents::lookup::is_own_change(earlier)
            || earlier.state() == RolloutState::Completed;
        let roles = match is_kept && has_same_original(documents, earlier, rollout) {
            true => earlier.roles.iter().map(|it| it.role.clone()).collect(),
            false => same_roles(documents, &rollout.family, earlier.to, rollout.to),
        };
        (earlier, roles)
    });
    attempts.filter(|(_, roles)| !roles.is_empty()).collect()
}

/// The roles of revision `number` that deliver what some role of revision `other` does, comments and formatting aside.
pub(crate) fn same_roles(
    documents: &Documents,
    family: &str,
    number: u64,
    other: u64,
) -> Vec<String> {
    let revision = |number| documents.numbered(family, number);
    let Some((one, other)) = revision(number).zip(revision(other)) else {
        return vec![];
    };

    let ones = snapshot_roles(one);
    let others = snapshot_roles(other);
    let is_same = |role: &&store::Role| {
        let is_reformatted = |it: &store::Role| {
            it.collector == role.collector
                && one.variables == other.variables
                && content(it) == content(role)
        };
        let resolved = ones.iter().find(|it| it.name.as_str() == role.name);
        let delivery = resolved.map(|it| &it.delivery);
        others.iter().any(|it| Some(&it.delivery) == delivery)
            || other.roles.iter().any(is_reformatted)
    };
    let same = one.roles.iter().filter(is_same);
    same.map(|role| role.name.clone()).collect()
}

/// A hash of the parsed config. It is cached, since every view of a rollout needs it.
fn content(role: &store::Role) -> Digest {
    static CACHE: Memo<Digest> = Memo::new(CACHED_MAX);
    let written = files::delivery(&role.config);
    let clears = u8::from(
        role.config
            .contains_key(otelconfig::read::merge::CLEARING_FILE),
    );
    let hash =
        |value: Value| Digest::of("muster.content.v1", &[&value.canonical_bytes(), &[clears]]);
    let own = CACHE.get_or(written, 1, || {
        merged_config(&config_map(&role.config)).map_or(written, hash)
    });

    // A config that has failed because of a default is another config without it.
    let defaults = Abilities::DEFAULTS.map(|it| u8::from(role.extras.contains_key(&it.bits())));
    Digest::of("muster.content.defaults.v1", &[own.as_bytes(), &defaults])
}
