//! The components that count sensitive data in a simulated collector. It runs none of them, and makes up their totals.

use std::collections::BTreeMap;

use proto::counting::{self, Id};
use serde_json::Value;

/// The share of the records that match, on an agent with sensitive data.
const MATCHING: f64 = 0.01;

/// What an agent's records hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    Harmless,
    /// Some match an overlay's first pattern, unless it masks them.
    Sensitive,
    /// Some match it even then.
    Unmaskable,
}

/// By processor ID and signal, the items that went in and that came out.
pub(super) type Totals<'a> = BTreeMap<(&'a str, usize), [f64; 2]>;

/// A config's counters, by ID and signal.
#[derive(Debug, Default)]
pub(super) struct Counters(BTreeMap<(String, usize), Counter>);

#[derive(Debug, Default)]
struct Counter {
    /// The shares of the collector's load that it gets, and that it gets unmasked.
    share: f64,
    unmasked: f64,
    /// The processors that see every copy, ending with the filter for any match.
    processors: Vec<String>,
    first_pattern: String,
}

fn ids<'a>(pipeline: &'a Value, kind: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let ids = pipeline[kind].as_array().into_iter().flatten();
    ids.filter_map(Value::as_str)
}

/// Whether this pipeline is a part of a counter.
pub(super) fn is_branch(pipeline: &Value) -> bool {
    ids(pipeline, "receivers").any(counting::is_component)
}

impl Counters {
    /// Connects a pipeline that has this share of the load to the counters that it feeds.
    pub(super) fn connect(&mut self, config: &Value, pipeline: &Value, signal: usize, share: f64) {
        let masks = |id: &str| {
            config["processors"][id]
                .to_string()
                .contains("muster.suspect")
        };
        let is_masked = ids(pipeline, "processors").any(masks);
        let pipelines = config["service"]["pipelines"].as_object();
        let pipelines = pipelines.into_iter().flat_map(|it| it.values());
        for entry in ids(pipeline, "exporters").filter(|it| counting::is_component(it)) {
            let branch = pipelines
                .clone()
                .find(|it| ids(it, "receivers").any(|id| id == entry));
            let processors =
                Vec::from_iter(branch.into_iter().flat_map(|it| ids(it, "processors")));
            let first = processors.last().and_then(|it| Id::of_filter(it));
            let first = first.map(|it| Id {
                pattern: Some(0),
                ..it
            });
            let mut all = pipelines.clone().flat_map(|it| ids(it, "processors"));
            let counter = self.0.entry((entry.to_owned(), signal)).or_default();
            counter.share += share;
            counter.unmasked += if is_masked { 0.0 } else { share };
            counter.processors = processors.into_iter().map(str::to_owned).collect();
            counter.first_pattern = all
                .find(|it| Id::of_filter(it) == first)
                .unwrap_or_default()
                .to_owned();
        }
    }

    /// Of the `exported` records, those in `sensitive` had [`Data::Sensitive`] and [`Data::Unmaskable`].
    pub(super) fn totals(&self, exported: f64, sensitive: [f64; 2]) -> Totals<'_> {
        let mut totals = Totals::new();
        for ((_, signal), counter) in &self.0 {
            let examined = exported * counter.share;
            let matched =
                (sensitive[0] * counter.unmasked + sensitive[1] * counter.share) * MATCHING;
            let matched = matched.ceil();
            for id in &counter.processors {
                let passed = Id::of_filter(id).map_or(examined, |_| matched);
                totals.insert((id, *signal), [examined, passed]);
            }
            // A processor has no counters before its first record.
            totals.extend(
                (matched > 0.0).then_some(((&*counter.first_pattern, *signal), [matched; 2])),
            );
        }
        totals
    }
}
