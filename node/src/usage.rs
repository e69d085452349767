//! Collectors' own metrics on a node: samples from gateways, and the fleet-wide reads of them.

mod backend;
pub mod describe;
mod outliers;
pub mod queries;

use std::collections::HashMap;

use proto::edge::{Report, Sample};
use proto::uid::Uid;

pub use backend::Backend;
pub use outliers::{Outlier, outliers};
pub use outliers::{compare, outliers_of};

use crate::local::Node;

impl Node {
    /// Records a gateway's samples. It touches only memory, and needs no leader.
    pub fn record_samples(&self, region: &str, samples: Vec<Sample>) {
        let mut valid_tokens: HashMap<String, bool> = HashMap::new();
        let mut checked = Vec::with_capacity(samples.len());
        for sample in samples {
            let Ok(uid) = Uid::from_wire(&sample.instance_uid) else {
                continue;
            };
            // The gateway's list of tokens can lag, as it can for reports.
            let valid = valid_tokens.entry(sample.token.clone());
            let valid = *valid.or_insert_with_key(|token| {
                let report = Report {
                    token: token.clone(),
                    ..Report::default()
                };
                self.admit_report(&report).is_ok()
            });
            checked.push((uid, (uid, sample, valid)));
        }
        for (partition, samples) in self.region_replicas(region).split(checked) {
            partition.record_samples(samples);
        }
    }
}
