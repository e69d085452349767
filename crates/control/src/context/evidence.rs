//! The latest evidence of open rollouts' gates. `rollout::evidence` measures it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fleet::rollout::EVIDENCE_AGE_MS_MAX;
use parking_lot::Mutex;
use partition::ledger::now_ms;
use partition::runtime::Instant;
use proto::api;
use proto::store::SampledAgent;

/// Role name and wave index.
pub type WaveKey = (String, u32);

pub(crate) type WaveMeasurements = BTreeMap<WaveKey, WaveMeasurement>;

/// What the controller remembers about one wave between its passes.
#[derive(Clone, Default)]
pub(crate) struct WaveMeasurement {
    /// Since when the wave has been measured without interruption.
    pub watched_ms: u64,
    pub at_ms: u64,
    pub shown: api::WaveEvidence,
    pub was_running: bool,
    /// Members that stand in for departed ones. They are compared with the control group.
    pub extra: Vec<SampledAgent>,
    /// How many of those it needs.
    pub vacancies: usize,
    pub topped_up_ms: u64,
}

/// By rollout ID.
#[derive(Clone, Default)]
pub struct EvidenceCache(Arc<Mutex<BTreeMap<String, WaveMeasurements>>>);

impl EvidenceCache {
    pub(crate) fn measurements(&self, rollout: &str) -> WaveMeasurements {
        self.0.lock().get(rollout).cloned().unwrap_or_default()
    }

    /// The results of [`EvidenceCache::measurements`] alone.
    pub(crate) fn latest(&self, rollout: &str) -> BTreeMap<WaveKey, api::WaveEvidence> {
        let all = self.0.lock();
        let waves = all.get(rollout).into_iter().flatten();
        waves
            .map(|(key, it)| (key.clone(), it.shown.clone()))
            .collect()
    }

    /// The earlier of `pass` and the rollout's oldest measurement. `None` if that is no longer current.
    pub(crate) fn measured_since(&self, rollout: &str, pass: Instant) -> Option<Instant> {
        let all = self.0.lock();
        let waves = all.get(rollout).into_iter().flat_map(|it| it.values());
        let age_ms = waves
            .map(|it| now_ms().saturating_sub(it.at_ms))
            .max()
            .unwrap_or(0);

        let measured = Instant::now().saturating_sub(Duration::from_millis(age_ms));
        (age_ms <= EVIDENCE_AGE_MS_MAX).then_some(measured.min(pass))
    }

    pub(crate) fn insert(&self, rollout: &str, waves: WaveMeasurements) {
        self.0.lock().insert(rollout.to_owned(), waves);
    }

    /// Makes the next pass measure this rollout again, and wait for samples as if it had just begun.
    pub(crate) fn measure_again(&self, rollout: &str) {
        let mut all = self.0.lock();
        for wave in all.entry(rollout.to_owned()).or_default().values_mut() {
            wave.at_ms = 0;
            wave.watched_ms = now_ms();
        }
    }

    /// Drops what the last pass found.
    pub(crate) fn forget(&self, rollout: &str) {
        self.0.lock().remove(rollout);
    }

    /// Forgets all other rollouts. `open` is sorted.
    pub(crate) fn keep(&self, open: &[String]) {
        self.0.lock().retain(|id, _| open.binary_search(id).is_ok());
    }
}
