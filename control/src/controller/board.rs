//! What open rollouts wait for, kept in memory for the API and for metrics.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fleet::reasons::{Located, Waiting};
use state::partition::quotas::Load;

use super::tally;

/// What each open rollout waits for, and what is left of budgets.
#[derive(Clone, Default)]
pub struct Board {
    waiting: Arc<Mutex<HashMap<String, Vec<Located<Waiting>>>>>,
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
    /// Empty if the rollout is not open, or has just moved.
    pub fn of(&self, rollout: &str) -> Vec<Located<Waiting>> {
        let mut all = self.waiting().get(rollout).cloned().unwrap_or_default();
        let rooms = self.rooms();
        for Located { role, reason, .. } in &mut all {
            if let Waiting::Converging { .. } = reason
                && let Some(&agents) = rooms.crowded.get(&(rollout.to_owned(), role.clone()))
            {
                *reason = Waiting::Quota { agents };
            }
        }
        all
    }

    /// The result of the last division of quotas.
    pub fn rooms(&self) -> MutexGuard<'_, Rooms> {
        self.rooms.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Rollouts by what they wait for.
    pub fn kinds(&self) -> BTreeMap<&'static str, u64> {
        let mut kinds = BTreeMap::new();
        for waiting in self.waiting().values() {
            let names = waiting.iter().map(|it| tally::waiting_name(&it.reason));
            for name in names.collect::<BTreeSet<_>>() {
                *kinds.entry(name).or_default() += 1;
            }
        }
        kinds
    }

    /// After an operator's action, the reasons are out of date until the next pass.
    pub(crate) fn clear(&self, rollout: &str) {
        self.write(rollout, vec![]);
    }

    pub(crate) fn write(&self, rollout: &str, waiting: Vec<Located<Waiting>>) {
        self.waiting().insert(rollout.to_owned(), waiting);
    }

    fn waiting(&self) -> MutexGuard<'_, HashMap<String, Vec<Located<Waiting>>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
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

    /// Forgets the rollouts that have ended.
    pub(super) fn keep(&self, open: &[String]) {
        self.churn_findings().retain(|id, _| open.contains(id));
        self.waiting().retain(|rollout, _| open.contains(rollout));
    }
}
