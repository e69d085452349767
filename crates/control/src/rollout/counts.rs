//! A rollout's counts for readers: from the controller's last pass if that has them, and otherwise from the partitions.

use std::sync::Arc;

use fleet::bucket::Counts;
use fleet::rollout::{EVIDENCE_AGE_MS_MAX, HealthCounts, Observed};
use partition::client::Batch;
use partition::ledger::now_ms;
use proto::store;

use super::account::{self, RolloutAccount};
use super::members;
use crate::context::Context;
use crate::context::status::{RolloutCounts, RolloutPhase};
use crate::documents::lookup;

/// `account` is `None` unless the rollout is open.
pub(crate) fn new(
    stored: &store::Rollout,
    observed: Observed,
    account: Option<&RolloutAccount>,
) -> Arc<RolloutCounts> {
    Arc::new(RolloutCounts {
        observed,
        losses: account::totals(stored, account),
        at_ms: now_ms(),
        phase: RolloutPhase::of(stored),
    })
}

/// Of a family's rollout, as part of a batch. With `is_live`, the last pass is not recent enough.
pub fn ask<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    stored: &'a store::Rollout,
    is_live: bool,
) -> impl FnOnce() -> Arc<RolloutCounts> {
    let is_recent = |it: &Arc<RolloutCounts>| {
        !is_live
            && it.phase == RolloutPhase::of(stored)
            && now_ms().abs_diff(it.at_ms) <= EVIDENCE_AGE_MS_MAX
    };
    let last_pass = cx.waiting.last_pass().get(&stored.id).cloned();
    let recent = last_pass.filter(is_recent);

    let must_count = recent.is_none() && stored.prepared && stored.ended_counts.is_empty();
    let observed = must_count.then(|| members::ask(cx, batch, stored));
    let account =
        (must_count && lookup::is_open(stored)).then(|| RolloutAccount::ask(cx, batch, stored));

    move || {
        if let Some(recent) = recent {
            return recent;
        }
        let observed = observed.map_or_else(|| final_counts(stored), |replies| replies());
        new(stored, observed, account.map(|replies| replies()).as_ref())
    }
}

/// The counts that were stored when the rollout ended.
fn final_counts(stored: &store::Rollout) -> Observed {
    let mut observed = Observed {
        evidence_age_ms: Some(0),
        ..Observed::default()
    };
    for ended in &stored.ended_counts {
        let waves = observed.roles.entry(ended.role.clone()).or_default();
        let at = ended.wave as usize;
        if waves.len() <= at {
            waves.resize(at + 1, Counts::default());
        }
        waves[at] = Counts::from_members(&ended.members);
    }

    for (role, waves) in &observed.roles {
        let health = vec![HealthCounts::default(); waves.len()];
        observed.health.insert(role.clone(), health);
    }
    observed
}
