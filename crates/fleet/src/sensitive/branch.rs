//! The counting branch in a collector's config: its names, where it belongs, and a config without it.

use std::borrow::Cow;

use crate::components::{Kind, type_of};
use crate::leak_test::Signal;
use crate::search::ids;
use crate::value::{Map, Value};

/// Begins the name of each of its components and pipelines.
const PREFIX: &str = "muster.count.";

/// The type of the native engine's processor.
pub const NATIVE: &str = "sensitive_data";

/// In place of a pattern's index: the records that could not be examined.
pub const UNREADABLE: u8 = 255;
/// In place of a pattern's index: the records that the native engine masked.
pub const MASKED: u8 = 254;

/// A filter whose own metrics are counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id {
    /// See [`super::Sensitive::counter`].
    pub counter: u32,
    /// An index into the overlay's patterns. `None` for the filter that passes on a match of any.
    pub pattern: Option<u8>,
}

impl Id {
    /// `label` is for people who read the config, and has no dot.
    pub(super) fn filter(self, label: &str) -> String {
        let index = self.pattern.map_or(String::new(), |it| format!("{it}."));
        format!("filter/{}.{index}{label}", name(self.counter))
    }

    /// The inverse of `filter`.
    pub fn of_filter(id: &str) -> Option<Id> {
        let rest = id.strip_prefix("filter/")?.strip_prefix(PREFIX)?;
        let (counter, rest) = rest.split_once('.')?;
        Some(Id {
            counter: u32::from_str_radix(counter, 16).ok()?,
            pattern: match rest.split_once('.') {
                Some((index, _)) => Some(index.parse().ok()?),
                None => None,
            },
        })
    }
}

/// The counter of a native processor, which ends its ID.
pub fn native_counter(id: &str) -> Option<u32> {
    let (_, counter) = id.rsplit_once('.').filter(|(_, it)| it.len() == 8)?;
    u32::from_str_radix(counter, 16).ok()
}

pub(super) fn name(counter: u32) -> String {
    format!("{PREFIX}{counter:08x}")
}

/// The connector that a counted pipeline lists among its exporters.
pub fn entry(counter: u32) -> String {
    format!("forward/{}", name(counter))
}

fn has_prefix(id: &str) -> bool {
    id.split_once('/')
        .is_some_and(|(_, name)| name.starts_with(PREFIX))
}

/// Whether this ID is of the kind that branches use. No such component can send data anywhere.
pub fn is_component(id: &str) -> bool {
    has_prefix(id)
        && matches!(
            type_of(id),
            "forward" | "transform" | "filter" | "nop" | NATIVE
        )
}

/// Whether a pipeline belongs to a branch. A name alone does not do, or it would exempt any pipeline from masking.
pub fn is_pipeline(id: &str, pipeline: &Value) -> bool {
    let is_ours =
        |kind| listed(pipeline, kind).is_some_and(|all| all.iter().all(|it| is_component(it)));
    has_prefix(id) && [Kind::Receiver, Kind::Exporter].into_iter().all(is_ours)
}

/// `None` if the list is missing, or a reference hides it.
fn listed(pipeline: &Value, kind: Kind) -> Option<Vec<&str>> {
    ids(pipeline.at(&[kind.section()])).filter(|all| !all.is_empty())
}

fn pipelines(config: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let all = config.at(&["service", "pipelines"]).and_then(Value::as_map);
    all.into_iter().flatten()
}

/// The pipelines from which records can leave the collector. Each has its exporters, unless none can be added to them.
pub fn exporting(config: &Value) -> impl Iterator<Item = (&String, Option<Vec<&str>>)> {
    let sends = |id: &&str| type_of(id) != "nop" && config.at(&["connectors", id]).is_none();
    pipelines(config).filter_map(move |(id, pipeline)| {
        let exporters = listed(pipeline, Kind::Exporter);
        let is_counted = Signal::ALL.iter().any(|it| it.name() == type_of(id))
            && exporters.as_ref().is_none_or(|all| all.iter().any(sends));
        // The `routing` processor exports by itself.
        let processors = listed(pipeline, Kind::Processor).unwrap_or_default();
        let is_reached = processors.iter().all(|it| type_of(it) != "routing");
        is_counted.then(|| (id, exporters.filter(|_| is_reached)))
    })
}

/// The pipelines of `components` that count the signal of this pipeline.
pub fn for_signal<'v>(
    components: &'v Value,
    pipeline: &str,
) -> impl Iterator<Item = (&'v String, &'v Value)> {
    pipelines(components).filter(move |(id, _)| type_of(id) == type_of(pipeline))
}

/// One sentence for each pipeline of `config` that exports records which this counter does not see.
pub fn gaps(config: &Value, components: &Value, counter: u32) -> Vec<String> {
    let is_intact = |(id, wanted): (&String, &Value)| {
        let found = config.at(&["service", "pipelines", id]);
        [Kind::Receiver, Kind::Processor, Kind::Exporter]
            .into_iter()
            .all(|kind| found.and_then(|it| listed(it, kind)) == listed(wanted, kind))
    };
    let entry = entry(counter);
    let is_counted = |id: &str, exporters: &Option<Vec<&str>>| {
        exporters.as_ref().is_some_and(|all| all.contains(&&*entry))
            && for_signal(components, id).all(is_intact)
    };
    exporting(config)
        .filter(|(id, exporters)| !is_counted(id, exporters))
        .map(|(id, _)| format!("pipeline {id} is not counted"))
        .collect()
}

/// The config without its branches, as searches, policies and leak tests see it.
pub fn without(config: &Value) -> Cow<'_, Value> {
    let (ours, others): (Vec<_>, Vec<_>) =
        pipelines(config).partition(|(id, pipeline)| is_pipeline(id, pipeline));
    // Anything else that takes data from a branch, or uses its processors, makes it a part of the config.
    let is_shared = others.iter().any(|(_, pipeline)| {
        let stages = [Kind::Receiver, Kind::Processor].map(|kind| listed(pipeline, kind));
        stages.iter().flatten().flatten().any(|it| is_component(it))
    });
    let Some(root) = config.as_map().filter(|_| !ours.is_empty() && !is_shared) else {
        return Cow::Borrowed(config);
    };
    let mut root = root.clone();
    for kind in [Kind::Processor, Kind::Exporter, Kind::Connector] {
        if let Some(Value::Map(section)) = root.get_mut(kind.section()) {
            section.retain(|id, _| !is_component(id));
        }
    }
    let kept = others
        .into_iter()
        .map(|(id, it)| (id.clone(), without_entries(it)));
    if let Some(Value::Map(service)) = root.get_mut("service") {
        service.insert("pipelines".to_owned(), Value::Map(Map::from_iter(kept)));
    }
    Cow::Owned(Value::Map(root))
}

fn without_entries(pipeline: &Value) -> Value {
    let mut pipeline = pipeline.clone();
    if let Value::Map(stages) = &mut pipeline
        && let Some(Value::List(exporters)) = stages.get_mut(Kind::Exporter.section())
    {
        exporters.retain(|id| !id.as_str().is_some_and(is_component));
    }
    pipeline
}
