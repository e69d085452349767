//! A histogram that can be stored and added to others without loss.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// Counts by the upper bound of their bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Distribution(BTreeMap<u64, u64>);

impl Distribution {
    /// Rounds up to seven significant bits, or by less than 1.6%, which keeps a histogram for each step small.
    pub fn of_latencies(histogram: &Histogram<u64>) -> Self {
        let mut latencies = Distribution::default();
        for bucket in histogram.iter_recorded() {
            let value = bucket.value_iterated_to();
            let dropped = (u64::BITS - value.leading_zeros()).saturating_sub(7);
            latencies.record(value | ((1 << dropped) - 1), bucket.count_at_value());
        }
        latencies
    }

    pub fn record(&mut self, value: u64, count: u64) {
        if count > 0 {
            *self.0.entry(value).or_default() += count;
        }
    }

    pub fn add(&mut self, other: &Distribution) {
        for (&value, &count) in &other.0 {
            self.record(value, count);
        }
    }

    pub fn count(&self) -> u64 {
        self.0.values().sum()
    }

    /// How many values are at most `value`.
    pub fn count_up_to(&self, value: u64) -> u64 {
        self.0.range(..=value).map(|(_, count)| count).sum()
    }

    /// The nearest-rank quantile: 0 gives the minimum and 1 the maximum.
    pub fn quantile(&self, quantile: f64) -> Option<u64> {
        let rank = (quantile * self.count() as f64).ceil() as u64;
        let mut seen = 0;
        self.0.iter().find_map(|(&value, count)| {
            seen += count;
            (seen >= rank).then_some(value)
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stored(values: &[u64]) -> Distribution {
        let mut histogram = Histogram::new(3).unwrap();
        values
            .iter()
            .for_each(|value| histogram.record(*value).unwrap());
        let json = serde_json::to_string(&Distribution::of_latencies(&histogram)).unwrap();
        serde_json::from_str(&json).unwrap()
    }

    proptest! {
        #[test]
        fn merged_quantiles_are_those_of_all_values(
            fast in prop::collection::vec(1..2_000_u64, 1..300),
            slow in prop::collection::vec(1..60_000_000_u64, 0..20),
            quantile in 0.0..=1.0_f64,
        ) {
            let mut merged = stored(&fast);
            merged.add(&stored(&slow));
            let mut all = [fast, slow].concat();
            all.sort_unstable();
            let exact = all[((quantile * all.len() as f64).ceil() as usize).max(1) - 1];
            let found = merged.quantile(quantile).unwrap();
            prop_assert!((exact..=exact + exact / 64).contains(&found), "{found} for {exact}");
        }
    }
}
