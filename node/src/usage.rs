//! Collectors' own metrics and logs on a node: samples from gateways, and the fleet-wide reads of them.

mod backend;
pub mod backlogs;
pub mod delivery;
pub mod describe;
pub mod errors;
mod outliers;
pub mod queries;
pub mod throughput;

use std::collections::HashMap;

use fleet::flows::history::History;
use parking_lot::MutexGuard;
use partition::clock::CLOCK;
use proto::edge::{Report, Samples};
use proto::uid::Uid;

pub use backend::Backend;
pub use outliers::{Outlier, outliers};
pub use outliers::{compare, outliers_of};

use crate::local::Node;

impl Node {
    /// Take no other lock while holding it.
    pub fn throughput_history(&self) -> MutexGuard<'_, History> {
        self.throughput_history.lock()
    }

    /// Records a gateway's samples. It touches only memory, and needs no leader.
    pub fn record_samples(&self, region: &str, batch: Samples) {
        let mut valid_tokens: HashMap<String, bool> = HashMap::new();
        // The gateway's list of tokens can lag, as it can for reports.
        let mut is_valid = |token: &str| {
            let valid = valid_tokens.entry(token.to_owned());
            *valid.or_insert_with_key(|token| {
                let report = Report {
                    token: token.clone(),
                    ..Report::default()
                };
                self.admit_report(&report).is_ok()
            })
        };
        let replicas = self.region_replicas(region);
        CLOCK.witness(
            batch
                .samples
                .iter()
                .map(|it| it.time_ms)
                .filter(|it| *it != 0),
        );
        let samples = batch.samples.into_iter().filter_map(|sample| {
            let uid = Uid::from_wire(&sample.instance_uid).ok()?;
            let valid = is_valid(&sample.token);
            Some((uid, (uid, sample, valid)))
        });
        for (partition, samples) in replicas.split(samples) {
            partition.record_samples(samples);
        }
        let logs = batch.logs.into_iter().filter_map(|sample| {
            let uid = Uid::from_wire(&sample.instance_uid).ok()?;
            is_valid(&sample.token).then_some((uid, (uid, sample)))
        });
        for (partition, logs) in replicas.split(logs) {
            partition.record_logs(&logs);
        }
    }
}
