//! Region-specific behaviour: the region label, delaying offers to agents that may have moved, and first configs while
//! the region is cut off.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use fleet::desired_state::Snapshot;
use otelconfig::family::stop_delivery;
use proto::edge::Report;
use proto::store;
use state::layout::{DEFAULT_REGION, Layout, REGION_LABEL, stored_region};

use super::{Partition, millis};
use crate::ledger::now_ms;

/// Without a lease for this long, the region counts as cut off. An election of the control group is over sooner.
const ISOLATED_AFTER: Duration = Duration::from_secs(8);

/// How long the first offer to an agent that may have moved waits for its record in another region.
const MOVE_HOLD: Duration = Duration::from_secs(10);

impl Partition {
    /// Its index in the cluster's layout.
    pub fn number(&self) -> usize {
        self.number
    }

    /// Adds the region to the trusted labels of an agent that registers.
    pub(super) fn label_region(&self, labels: &mut BTreeMap<String, String>) {
        let documents = self.control.read();
        let region = stored_region(&documents, self.number());
        if let Some(region) = region.filter(|region| region.name != DEFAULT_REGION) {
            labels.insert(REGION_LABEL.to_owned(), region.name.clone());
        }
    }

    /// Whether the first offer must wait, because the agent already runs a config and may have operator orders in
    /// another region. A stopped collector waits until the control leader has decided about it.
    pub(super) fn awaits_move(&self, record: Option<&store::Agent>, report: &Report) -> bool {
        if record.is_some_and(|agent| agent.delivery.is_some() || !agent.predecessor.is_empty()) {
            return false;
        }
        let reported = report
            .message
            .as_deref()
            .and_then(|it| it.remote_config_status.as_ref());
        let stored = record.and_then(|agent| Some(&agent.status.as_ref()?.hash[..]));
        let running_hash = reported
            .map(|status| &status.last_remote_config_hash[..])
            .or(stored);
        let age_ms = record.map_or(0, |agent| now_ms().abs_diff(agent.first_seen_ms));
        running_hash
            .filter(|hash| !hash.is_empty())
            .is_some_and(|hash| age_ms < millis(MOVE_HOLD) || hash == stop_delivery().as_bytes())
            && Layout::of(&self.control.read(), false).regions().len() > 1
    }

    /// `snapshot` with every rollout paused, if the cluster has several regions and this one is cut off.
    pub(super) fn isolated(&self, snapshot: &Snapshot) -> Option<Arc<Snapshot>> {
        let confirmed_ms = self.confirmed_ms.load(Ordering::SeqCst);
        if self.monotonic_ms().saturating_sub(confirmed_ms) < millis(ISOLATED_AFTER)
            || Layout::of(&self.control.read(), false).regions().len() < 2
        {
            return None;
        }
        let cached = self.paused_snapshot.load_full();
        if cached.epoch == snapshot.epoch {
            return Some(cached);
        }
        let mut paused = snapshot.clone();
        for rollout in paused.families.iter_mut().flat_map(|f| &mut f.rollout) {
            rollout.running = false;
        }
        let paused = Arc::new(paused);
        self.paused_snapshot.store(paused.clone());
        Some(paused)
    }
}
