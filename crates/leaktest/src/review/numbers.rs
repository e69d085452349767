//! Numbers the records of a review, so that each can be found again in the exports of both configs.
//!
//! An edit can remove or rewrite any attribute, name or body. So a number travels where no processor looks: in the count of
//! dropped attributes, or in the unused bits of a data point's flags.

use std::collections::BTreeMap;

use otelconfig::judge::leak_test::Signal;
use serde_json::Value;

use crate::otlp::{self, METRIC_TYPES};

/// What a record is known by before it has a number: its sample, and its position there.
pub type Origin = (usize, u64);

#[derive(Default)]
pub struct Numbers(BTreeMap<(Signal, Origin), u64>);

/// The field that has the number of a record.
pub fn carrier(signal: Signal) -> &'static str {
    match signal {
        Signal::Metrics => "flags",
        Signal::Logs | Signal::Traces => "droppedAttributesCount",
    }
}

/// 0 for a record that a processor has made.
pub fn number_of(signal: Signal, record: &Value) -> u64 {
    record[carrier(signal)].as_u64().unwrap_or(0) >> 1
}

/// Every log record, span or data point of a request.
pub fn records_mut(signal: Signal, request: &mut Value) -> Vec<&mut Value> {
    fn items<'v>(parents: Vec<&'v mut Value>, key: &str) -> Vec<&'v mut Value> {
        let lists = parents
            .into_iter()
            .filter_map(|it| it.get_mut(key)?.as_array_mut());
        lists.flatten().collect()
    }

    let records = otlp::keys(signal).into_iter().fold(vec![request], items);
    if signal != Signal::Metrics {
        return records;
    }
    let entries = records
        .into_iter()
        .filter_map(Value::as_object_mut)
        .flatten();
    let data = entries.filter(|it| METRIC_TYPES.contains(&it.0.as_str()));
    items(data.map(|it| it.1).collect(), "dataPoints")
}

impl Numbers {
    pub fn mark(&mut self, signal: Signal, record: &mut Value, origin: Origin) {
        let next = self.0.len() as u64 + 1;
        let number = *self.0.entry((signal, origin)).or_insert(next);

        // The last bit of a data point's flags says that it has no value.
        let own = record[carrier(signal)].as_u64().unwrap_or(0) & 1;
        record[carrier(signal)] = (number << 1 | own).into();
    }

    pub fn totals(&self) -> BTreeMap<Signal, u64> {
        let mut totals = BTreeMap::new();
        for (signal, _) in self.0.keys() {
            *totals.entry(*signal).or_default() += 1;
        }
        totals
    }
}
