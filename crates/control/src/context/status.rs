//! What open rollouts wait for, kept in memory for the API and for metrics.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use fleet::account::Lost;
use fleet::reasons::{Located, Waiting};
use fleet::rollout::Observed;
use parking_lot::{Mutex, MutexGuard};
use proto::store;
use state::partition::allocation::Load;

use super::tally;

/// What each open rollout waits for, and how much of each budget is in use.
#[derive(Clone, Default)]
pub struct StatusCache {
    waiting: Arc<Mutex<HashMap<String, Vec<Located<Waiting>>>>>,
    quotas: Arc<Mutex<QuotaStatus>>,
    churn: Arc<Mutex<HashMap<String, ChurnFindings>>>,
    last_pass: Arc<Mutex<HashMap<String, Arc<RolloutCounts>>>>,
}

/// By role and wave.
type ChurnFindings = BTreeMap<(String, u32), fleet::churn::Findings>;

/// The result of the last division of quotas.
#[derive(Clone, Debug, Default)]
pub struct QuotaStatus {
    /// The number of members that wait for quota, by rollout and role.
    pub blocked: BTreeMap<(String, String), u64>,
    /// The load of each failure domain, by name. `None` until this controller has counted.
    pub loads: Option<BTreeMap<String, Load>>,
}

/// A rollout's members and losses at one time.
#[derive(Clone)]
pub struct RolloutCounts {
    pub observed: Observed,
    /// `None` until the rollout has started.
    pub losses: Option<LossTotals>,
    pub at_ms: u64,
    /// The counts are out of date once the rollout is in another.
    pub(crate) phase: RolloutPhase,
}

/// Of a family's rollout.
#[derive(Clone, Copy)]
pub struct LossTotals {
    pub lost: Lost,
    /// The records that its members have sent. 0 until it has ended.
    pub sent: u64,
    /// Those whose offers wait for a backlog.
    pub waiting_agents: u64,
}

#[derive(Clone, PartialEq)]
pub(crate) struct RolloutPhase {
    state: i32,
    /// Changes with each resume.
    failures_since: u64,
    open_waves: u32,
}

impl RolloutPhase {
    pub(crate) fn of(stored: &store::Rollout) -> Self {
        RolloutPhase {
            state: stored.state,
            failures_since: stored.failures_since,
            open_waves: stored.roles.iter().map(|it| it.open_waves).sum(),
        }
    }
}

impl StatusCache {
    /// The counts of these rollouts have not changed since their last pass, so readers need not count again.
    pub(crate) fn confirm_counts(&self, rollouts: &[String]) {
        let (mut all, now_ms) = (self.last_pass(), partition::ledger::now_ms());
        for id in rollouts {
            if let Some(counts) = all.get_mut(id) {
                Arc::make_mut(counts).at_ms = now_ms;
            }
        }
    }

    /// Empty if the rollout is not open, or has just taken a step.
    pub fn of(&self, rollout: &str) -> Vec<Located<Waiting>> {
        let mut all = self
            .waiting
            .lock()
            .get(rollout)
            .cloned()
            .unwrap_or_default();
        let quotas = self.quotas();
        for Located { role, reason, .. } in &mut all {
            if let Waiting::Converging { .. } = reason
                && let Some(&agents) = quotas.blocked.get(&(rollout.to_owned(), role.clone()))
            {
                *reason = Waiting::Quota { agents };
            }
        }
        all
    }

    /// The result of the last division of quotas.
    pub fn quotas(&self) -> MutexGuard<'_, QuotaStatus> {
        self.quotas.lock()
    }

    /// The number of rollouts for each kind of wait.
    pub fn kinds(&self) -> BTreeMap<&'static str, u64> {
        let mut kinds = BTreeMap::new();
        for waiting in self.waiting.lock().values() {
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
        self.waiting.lock().insert(rollout.to_owned(), waiting);
    }

    /// What departures meant for this rollout's gates in the last pass, so that the API shows the controller's verdicts.
    pub fn churn(&self, rollout: &str) -> ChurnFindings {
        self.churn.lock().get(rollout).cloned().unwrap_or_default()
    }

    pub(crate) fn write_churn(&self, rollout: &str, findings: ChurnFindings) {
        self.churn.lock().insert(rollout.to_owned(), findings);
    }

    pub(crate) fn last_pass(&self) -> MutexGuard<'_, HashMap<String, Arc<RolloutCounts>>> {
        self.last_pass.lock()
    }

    /// Forgets the rollouts that have ended. `open` is sorted.
    pub(crate) fn keep(&self, open: &[String]) {
        self.churn
            .lock()
            .retain(|id, _| open.binary_search(id).is_ok());
        self.waiting
            .lock()
            .retain(|rollout, _| open.binary_search(rollout).is_ok());
        self.last_pass()
            .retain(|id, _| open.binary_search(id).is_ok());
    }
}
