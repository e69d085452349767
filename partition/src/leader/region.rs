//! What a partition's region means for its agents: a label, and a first config while the region is cut off.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use fleet::program::Program;
use state::layout::{DEFAULT_REGION, Layout, REGION_LABEL, stored_region};

use super::{Partition, millis};

/// Without a lease for this long, the region counts as cut off. An election of the control group is over sooner.
const ISOLATED_AFTER: Duration = Duration::from_secs(8);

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

    /// `program` with every rollout paused, if the cluster has several regions and this one is cut off.
    pub(super) fn isolated(&self, program: &Program) -> Option<Arc<Program>> {
        let confirmed_ms = self.confirmed_ms.load(Ordering::SeqCst);
        if self.monotonic_ms().saturating_sub(confirmed_ms) < millis(ISOLATED_AFTER)
            || Layout::of(&self.control.read(), false).regions().len() < 2
        {
            return None;
        }
        let cached = self.paused_program.load_full();
        if cached.epoch == program.epoch {
            return Some(cached);
        }
        let mut paused = program.clone();
        for rollout in paused.families.iter_mut().flat_map(|f| &mut f.rollout) {
            rollout.running = false;
        }
        let paused = Arc::new(paused);
        self.paused_program.store(paused.clone());
        Some(paused)
    }
}
