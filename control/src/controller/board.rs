//! What open rollouts wait for, for people and metrics.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fleet::rollout::Waiting;
use state::partition::quotas::Load;

use super::tally;

/// What each open rollout waits for, and what is left of budgets.
#[derive(Clone, Default)]
pub struct Board {
    waiting: Arc<Mutex<HashMap<String, Vec<Waiting>>>>,
    rooms: Arc<Mutex<Rooms>>,
    churn: Arc<Mutex<HashMap<String, ChurnFindings>>>,
}

/// By role and wave.
type ChurnFindings = BTreeMap<(String, u32), fleet::churn::Findings>;

/// As the last division has found it.
#[derive(Clone, Debug, Default)]
pub struct Rooms {
    /// By rollout and role, how many members room was missing for.
    pub crowded: BTreeMap<(String, String), u64>,
    /// Failure domains, by name; none: this controller has not counted yet.
    pub loads: Option<BTreeMap<String, Load>>,
}

// === impl Board ===

impl Board {
    /// What this rollout waits for; empty if it moves or is not open.
    pub fn of(&self, rollout: &str) -> Vec<Waiting> {
        let mut waiting = self
            .waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(rollout)
            .cloned()
            .unwrap_or_default();
        let rooms = self.rooms();
        for waiting in &mut waiting {
            let Waiting::Members { role, wave, .. } = waiting else {
                continue;
            };
            let missing = rooms.crowded.get(&(rollout.to_owned(), role.clone()));
            if let Some(members) = missing {
                *waiting = Waiting::Room {
                    role: role.clone(),
                    wave: *wave,
                    members: *members,
                };
            }
        }
        waiting
    }

    /// What the last division has found.
    pub fn rooms(&self) -> MutexGuard<'_, Rooms> {
        self.rooms.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many rollouts wait for what, in one word each.
    pub fn kinds(&self) -> BTreeMap<&'static str, u64> {
        let board = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let mut kinds = BTreeMap::new();
        for waiting in board.values() {
            let names: BTreeSet<_> = waiting.iter().map(tally::waiting_name).collect();
            for name in names {
                *kinds.entry(name).or_default() += 1;
            }
        }
        kinds
    }

    /// A person has moved it: what it waited for is over until the next look.
    pub(super) fn clear(&self, rollout: &str) {
        self.write(rollout, vec![]);
    }

    pub(super) fn write(&self, rollout: &str, waiting: Vec<Waiting>) {
        self.waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(rollout.to_owned(), waiting);
    }

    /// What departures meant for this rollout's gates in the last pass, so that the API shows the controller's verdicts.
    pub fn churn(&self, rollout: &str) -> ChurnFindings {
        self.churn_findings()
            .get(rollout)
            .cloned()
            .unwrap_or_default()
    }

    pub(super) fn write_churn(&self, rollout: &str, findings: ChurnFindings) {
        self.churn_findings().insert(rollout.to_owned(), findings);
    }

    fn churn_findings(&self) -> MutexGuard<'_, HashMap<String, ChurnFindings>> {
        self.churn.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets all others: what has ended waits for nothing.
    pub(super) fn keep(&self, open: &[String]) {
        self.churn_findings().retain(|id, _| open.contains(id));
        self.waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|rollout, _| open.contains(rollout));
    }
}
