//! A rollout's counts for readers: from the controller's last pass if that has them, and otherwise from the partitions.

use std::sync::Arc;

use fleet::bucket::Counts;
use fleet::rollout::{EVIDENCE_AGE_MS_MAX, HealthCounts, Observed};
use partition::client::Batch;
use partition::ledger::now_ms;
use proto::store;

use super::account::{self, Status, Totals};
use super::members;
use crate::context::Context;

pub struct Counted {
    pub observed: Observed,
    /// `None` until the rollout has started.
    pub losses: Option<Totals>,
    pub at_ms: u64,
    /// The rollout's state, last resume and open waves then. After a change of those, the counts are out of date.
    phase: (i32, u64, u32),
}

fn phase(stored: &store::Rollout) -> (i32, u64, u32) {
    (
        stored.state,
        stored.failures_since,
        stored.roles.iter().map(|it| it.open_waves).sum(),
    )
}

impl Counted {
    pub(crate) fn new(
        stored: &store::Rollout,
        observed: Observed,
        account: Option<&Status>,
    ) -> Arc<Self> {
        Arc::new(Counted {
            observed,
            losses: account::totals(stored, account),
            at_ms: now_ms(),
            phase: phase(stored),
        })
    }

    /// Of a family's rollout, as part of a batch. With `is_live`, the last pass is not recent enough.
    pub fn ask<'a>(
        cx: &'a Context,
        batch: &'a Batch,
        stored: &'a store::Rollout,
        is_live: bool,
    ) -> impl FnOnce() -> Arc<Counted> {
        let is_recent = |it: &Arc<Counted>| {
            !is_live
                && it.phase == phase(stored)
                && now_ms().abs_diff(it.at_ms) <= EVIDENCE_AGE_MS_MAX
        };
        let last = cx
            .waiting
            .last_pass()
            .get(&stored.id)
            .cloned()
            .filter(is_recent);
        let observed = (last.is_none() && stored.prepared && stored.ended_counts.is_empty())
            .then(|| members::ask(cx, batch, stored));
        let account = (observed.is_some() && crate::documents::lookup::is_open(stored))
            .then(|| Status::ask(cx, batch, stored));
        move || {
            last.unwrap_or_else(|| {
                Counted::new(
                    stored,
                    observed.map_or_else(|| final_counts(stored), |it| it()),
                    account.map(|it| it()).as_ref(),
                )
            })
        }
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
