//! Named load scenarios.
//!
//! A [`Plan`] is a schedule on the wall clock, so the processes that follow it need not talk to each other. Each [`worker`]
//! runs a part of the fleet and returns counts and histograms, which add up exactly. [`verdict`] judges the sum.

pub mod command;
mod distribution;
pub mod monitor;
mod results;
pub mod verdict;
pub mod worker;

pub use distribution::Distribution;
pub use results::{Counts, MergeError, Region, Results, Step};

use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// A longer run has longer steps instead of more.
const STEPS_MAX: u64 = 600;

/// What happens when the measurement starts. Times are in milliseconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(tag = "name", rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Scenario {
    Steady,
    Churn,
    Rollout {
        /// Agents that must converge.
        expect: u64,
        within_ms: u64,
        /// The clock starts with the start command instead of the first offer.
        by_command: bool,
    },
    ReconnectStorm {
        outage_ms: u64,
        within_ms: u64,
    },
    RegionLoss {
        region: String,
        /// None: the region is not repaired.
        outage_ms: Option<u64>,
        within_ms: u64,
        /// A command causes the loss; otherwise the region's agents close their connections.
        by_command: bool,
    },
}

/// Everything that the shards of one run must agree on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    pub scenario: Scenario,
    pub agents: u64,
    /// Agents are dealt to these in turn.
    pub regions: Vec<String>,
    pub shards: usize,
    pub seed: u64,
    pub transport: String,
    pub interval_ms: u64,
    pub start_unix_ms: u64,
    pub ramp_ms: u64,
    pub settle_ms: u64,
    pub duration_ms: u64,
    /// The silence after which the server marks an agent as lost.
    pub lost_after_ms: u64,
    pub max_errors: u64,
    /// None: as many as the scenario itself silences.
    pub max_lost: Option<u64>,
    pub max_p99_us: Option<u64>,
}

impl Scenario {
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Whether the agents of `name` lose contact on purpose.
    pub fn disrupts(&self, name: &str) -> bool {
        match self {
            Scenario::ReconnectStorm { .. } => true,
            Scenario::RegionLoss { region, .. } => region == name,
            _ => false,
        }
    }

    /// The length of the outage, if there is one that ends.
    pub fn outage_ms(&self) -> Option<u64> {
        match self {
            Scenario::ReconnectStorm { outage_ms, .. } => Some(*outage_ms),
            Scenario::RegionLoss { outage_ms, .. } => *outage_ms,
            _ => None,
        }
    }
}

impl Plan {
    /// When the measurement starts.
    pub fn warm_up_ms(&self) -> u64 {
        self.ramp_ms + self.settle_ms
    }

    pub fn total_ms(&self) -> u64 {
        self.warm_up_ms() + self.duration_ms
    }

    /// The ends of the steps. One of them is the end of the warm-up.
    pub fn step_ends_ms(&self) -> Vec<u64> {
        let length = self.total_ms().div_ceil(STEPS_MAX).max(1000);
        let phase = |from: u64, span: u64| {
            let steps = span.div_ceil(length);
            (1..=steps).map(move |step| from + span * step / steps)
        };
        phase(0, self.warm_up_ms())
            .chain(phase(self.warm_up_ms(), self.duration_ms))
            .collect()
    }

    /// Ties the plan to this process's monotonic clock.
    pub fn clock(&self) -> Clock {
        let (now, start) = (
            Instant::now(),
            UNIX_EPOCH + Duration::from_millis(self.start_unix_ms),
        );
        Clock(match start.elapsed() {
            Ok(past) => now - past,
            Err(ahead) => now + ahead.duration(),
        })
    }
}

/// Milliseconds since the start of a plan.
#[derive(Clone, Copy, Debug)]
pub struct Clock(Instant);

impl Clock {
    pub fn at(self, ms: u64) -> Instant {
        self.0 + Duration::from_millis(ms)
    }

    pub fn now_ms(self) -> u64 {
        self.0.elapsed().as_millis() as u64
    }

    pub async fn reach(self, ms: u64) {
        tokio::time::sleep_until(self.at(ms)).await;
    }
}
