//! Tries stable configs on one of this server's collectors, as many as fit into one call.

use std::time::{Duration, Instant};

use leaktest::{Candidate, Collector, Outcome};
use primitives::digest::Digest;
use primitives::memo::Memo;
use prost::Message;
use proto::api::{Readiness, StableConfig, TestedBinary};

use super::{Binary, Otelcol};

/// After this, a call starts no more collectors.
const CALL_TIME: Duration = Duration::from_secs(10);

/// An unknown result may come from a timeout, so it is tried again.
const UNKNOWN_KEPT: Duration = Duration::from_mins(10);

/// What a cache entry takes without its texts.
const ENTRY_BYTES: usize = 128;

pub(super) type Outcomes = Memo<(Instant, Outcome)>;

/// One call's use of one binary.
pub struct Check<'a> {
    otelcol: &'a Otelcol,
    collector: Collector,
    /// Set by the first config that is not cached, with the time at which the call must end.
    started: Option<(Candidate, Instant)>,
}

impl Otelcol {
    pub async fn check(&self, binary: &Binary) -> std::io::Result<Check<'_>> {
        Ok(Check {
            otelcol: self,
            collector: self.collector(&binary.path).await?,
            started: None,
        })
    }
}

impl Check<'_> {
    pub fn binary(&self) -> &TestedBinary {
        &self.collector.identity
    }

    pub async fn outcome(&mut self, config: &StableConfig) -> Outcome {
        let inputs = StableConfig {
            files: config.files.clone(),
            tests: config.tests.clone(),
            feature_gates: config.feature_gates.clone(),
            supervised: config.supervised,
            ..StableConfig::default()
        };
        let parts = [self.binary().sha256.as_bytes(), &inputs.encode_to_vec()];
        let key = Digest::of("readiness cache", &parts);
        if let Some((at, outcome)) = self.otelcol.readiness.get(&key)
            && (outcome.readiness != Readiness::Unknown || at.elapsed() < UNKNOWN_KEPT)
        {
            return outcome;
        }
        let (candidate, deadline) = match &mut self.started {
            Some(started) => started,
            none => {
                let candidate = Candidate::new(self.collector.clone()).await;
                none.insert((candidate, Instant::now() + CALL_TIME))
            }
        };
        if Instant::now() > *deadline {
            return Outcome::new(Readiness::Pending, String::new());
        }
        let _turn = self.otelcol.turn().await;
        let outcome = candidate.check(config).await;
        let texts = outcome.deprecations.iter().chain([&outcome.message]);
        let bytes = ENTRY_BYTES + texts.map(String::len).sum::<usize>();
        let entry = (Instant::now(), outcome.clone());
        self.otelcol.readiness.insert(key, bytes, entry);
        outcome
    }
}
