//! When each family's agents last gave the controller something new to judge. Times are those of the monotonic clock.

use std::collections::HashMap;

use fleet::rollout::EVIDENCE_AGE_MS_MAX;
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use super::Partition;

/// No reader asks for older activity.
const KEPT_MS: u64 = 60_000;

#[derive(Default)]
pub(super) struct Activity {
    /// How far [`Partition::activity`] has read the log of changed agents.
    position: Option<u64>,
    families: HashMap<String, u64>,
    /// The time of the latest activity that may concern any family.
    general_ms: Option<u64>,
}

/// The ages of a partition's latest activity, in milliseconds.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RecentActivity {
    pub families: Vec<(String, u64)>,
    /// The age of the latest activity that may concern any family.
    pub general: Option<u64>,
}

impl Activity {
    /// An agent's record has changed, or it has exported.
    pub fn note(&mut self, row: &Row, now_ms: u64) {
        let Some((family, _)) = row.owner() else {
            return;
        };
        match self.families.get_mut(family) {
            Some(at_ms) => *at_ms = now_ms,
            None => _ = self.families.insert(family.to_owned(), now_ms),
        }
    }

    pub fn note_general(&mut self, at_ms: u64) {
        self.general_ms = self.general_ms.max(Some(at_ms));
    }

    pub fn sweep(&mut self, now_ms: u64) {
        self.families.retain(|_, at_ms| now_ms < *at_ms + KEPT_MS);
    }
}

impl Partition {
    /// What has happened within this time. A change of a record counts from the first call that finds it.
    pub fn activity(&self, within_ms: u64) -> RecentActivity {
        let is_current = !self.ledger.is_stopped()
            && !self.is_unconfirmed()
            && self.evidence_age_ms() <= EVIDENCE_AGE_MS_MAX;

        let (columns, now_ms) = (self.index.read(), self.monotonic_ms());
        let activity = &mut self.usages_mut().activity;
        let position = activity.position.replace(columns.changes.position());
        match position.and_then(|it| columns.changes.since(it)) {
            Some(changed) if is_current => changed.for_each(|uid| match columns.row(&uid) {
                Some(row) => activity.note(row, now_ms),
                None => activity.note_general(now_ms),
            }),
            _ => activity.note_general(now_ms),
        }

        let age = |at_ms: u64| Some(now_ms.saturating_sub(at_ms)).filter(|it| *it <= within_ms);
        let families = activity.families.iter();
        let families =
            families.filter_map(|(name, at_ms)| age(*at_ms).map(|it| (name.clone(), it)));
        RecentActivity {
            families: families.collect(),
            general: activity.general_ms.and_then(age),
        }
    }
}
