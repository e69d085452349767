//! Data that a config drops on purpose.

use std::collections::{BTreeMap, BTreeSet};

use crate::add::sensitive::branch;
use crate::read::model::{Config, Kind, Pipeline, is_same_type, type_of};
use crate::value::Value;

/// The signals that `mayDrop` can name. The flow check does not judge profiles.
pub const SIGNALS: [&str; 3] = ["logs", "metrics", "traces"];

/// Processors whose purpose is to pass on fewer records.
const FILTERS: [&str; 4] = [
    "filter",
    "logdedup",
    "probabilistic_sampler",
    "tail_sampling",
];

/// What a family drops on purpose, in thousandths of a percent.
///
/// By `ROLE` or `ROLE/SIGNAL`, it has a share of the accepted items. An empty `ROLE` stands for every role.
/// `ROLE/COMPONENT` has the share of one processor or receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shares(pub BTreeMap<String, u32>);

impl Shares {
    /// The share of a signal's input that this role may drop, from 0 to 1. A share for the role wins over one for all roles.
    pub fn of_signal(&self, role: &str, signal: &str) -> f64 {
        let (own, of_all) = (format!("{role}/{signal}"), format!("/{signal}"));
        share(&self.0, &[&own, role, &of_all, ""])
    }

    /// By component ID, the share from 0 to 1 that this role declares: of what reaches a processor, or of a receiver's
    /// earlier volume. It excuses no other component.
    pub fn of_components(&self, role: &str) -> BTreeMap<String, f64> {
        let declared = self.0.keys().filter_map(|key| {
            let (_, id) = component(key).filter(|(of, _)| *of == role)?;
            Some((id.to_owned(), share(&self.0, &[key])))
        });
        declared.collect()
    }
}

/// The share under the first of `keys` that is declared, from 0 to 1.
pub(crate) fn share(declared: &BTreeMap<String, u32>, keys: &[&str]) -> f64 {
    let share = keys.iter().find_map(|key| declared.get(*key));
    share.map_or(0.0, |it| {
        f64::from(*it) / f64::from(primitives::share::WHOLE)
    })
}

/// The role and the component's ID, if this key of a family's shares names a component.
fn component(key: &str) -> Option<(&str, &str)> {
    key.split_once('/').filter(|(_, id)| !SIGNALS.contains(id))
}

/// Whether the processor with this ID is a filter or a sampler.
pub fn is_filter(id: &str) -> bool {
    FILTERS
        .iter()
        .any(|it| is_same_type(Kind::Processor, it, type_of(id)))
}

/// The signal and ID of each filter or sampler that a change puts in the way of data that was exported before.
pub fn new_filters<'a>(before: &Value, after: &'a Value) -> BTreeSet<(&'a str, &'a str)> {
    let (before, after) = (Config::of(before), Config::of(after));
    let is_same = |old: &str, new: &str| {
        old == new
            || type_of(old) == type_of(new)
                && before.settings(Kind::Processor, old) == after.settings(Kind::Processor, new)
    };
    let mut found = BTreeSet::new();
    let judged = after
        .pipelines()
        .filter(|it| SIGNALS.contains(&it.signal()));
    for pipeline in judged.filter(|it| !branch::is_pipeline(*it)) {
        let Some(old) = predecessor(pipeline, before, after) else {
            continue;
        };
        let new = filters(pipeline).filter(|id| !filters(old).any(|it| is_same(it, id)));
        found.extend(
            new.filter(|id| applies_to(after, id, pipeline.signal()))
                .map(|id| (pipeline.signal(), id)),
        );
    }
    found
}

/// A `filter` has settings for each signal that it drops, such as `logs` or `log_conditions`.
fn applies_to(config: Config<'_>, id: &str, signal: &str) -> bool {
    let settings = config
        .settings(Kind::Processor, id)
        .and_then(Value::as_map)
        .filter(|it| type_of(id) == "filter" && !it.is_empty());
    settings.is_none_or(|it| {
        it.keys().any(|key| {
            key.starts_with(signal.trim_end_matches('s')) || signal == "traces" && key == "spans"
        })
    })
}

/// The pipeline of that ID, or else a removed one that sent its signal to one of its exporters.
fn predecessor<'a>(
    new: Pipeline<'_>,
    before: Config<'a>,
    after: Config<'_>,
) -> Option<Pipeline<'a>> {
    let is_renamed = |old: &Pipeline<'_>| {
        let mut exporters = old.stage(Kind::Exporter).visible();
        old.signal() == new.signal()
            && after.pipeline(old.id).is_none()
            && exporters.any(|id| new.stage(Kind::Exporter).contains(id))
    };
    let old = before
        .pipeline(new.id)
        .or_else(|| before.pipelines().find(is_renamed));
    old.filter(|it| !it.is_inert(Kind::Exporter))
}

fn filters(pipeline: Pipeline<'_>) -> impl Iterator<Item = &str> {
    let processors = pipeline.stage(Kind::Processor).visible();
    processors.filter(|id| is_filter(id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    fn config(pipelines: &[(&str, &str)]) -> Value {
        let pipelines = pipelines.iter().map(|(id, processors)| {
            format!("{id}: {{receivers: [otlp], processors: [{processors}], exporters: [otlp]}}")
        });
        let pipelines = Vec::from_iter(pipelines).join(", ");
        flow(&format!(
            "{{processors: {{filter/a: {{logs: 1, traces: 1}}, filter/same: {{logs: 1, traces: 1}}, filter/b: {{log_conditions: 2}}}}, service: {{pipelines: {{{pipelines}}}}}}}"
        ))
    }

    #[test]
    fn a_filter_is_new_where_data_flowed_without_it() {
        let before = config(&[("logs", "filter/a"), ("traces", "")]);
        let check = |after: &[(&str, &str)], expected: &[(&str, &str)]| {
            assert_eq!(
                Vec::from_iter(new_filters(&before, &config(after))),
                expected
            );
        };
        check(&[("logs", "filter/a, filter/b")], &[("logs", "filter/b")]);
        check(&[("traces", "filter/a")], &[("traces", "filter/a")]);
        check(
            &[("traces/renamed", "tail_sampling")],
            &[("traces", "tail_sampling")],
        );
        check(&[("logs", "filter/same, batch")], &[]);
        check(&[("traces", "filter/b")], &[]);
        check(
            &[
                ("logs", ""),
                ("logs/more", "filter/b"),
                ("metrics", "filter/b"),
            ],
            &[],
        );
    }
}
