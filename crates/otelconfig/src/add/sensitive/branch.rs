//! The counting branch in a collector's config: its names, where it belongs, and a config without it.

use std::borrow::Cow;

use crate::judge::leak_test::Signal;
use crate::read::model::{Config, Kind, NOP, Pipeline, type_of, write};
use crate::value::Value;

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
            "forward" | "transform" | "filter" | NOP | NATIVE
        )
}

/// Whether a pipeline belongs to a branch. A name alone does not do, or it would exempt any pipeline from masking.
pub fn is_pipeline(pipeline: Pipeline<'_>) -> bool {
    has_prefix(pipeline.id)
        && [Kind::Receiver, Kind::Exporter]
            .iter()
            .all(|it| pipeline.stage(*it).has_only(is_component))
}

/// The pipelines from which records can leave the collector. Each has its exporters, unless none can be added to them.
pub fn exporting(config: &Value) -> impl Iterator<Item = (Pipeline<'_>, Option<Vec<&str>>)> {
    Config::of(config).pipelines().filter_map(|pipeline| {
        let exporters = pipeline
            .stage(Kind::Exporter)
            .known()
            .filter(|all| !all.is_empty());
        let is_counted = Signal::ALL.iter().any(|it| it.name() == pipeline.signal())
            && (exporters.is_none() || pipeline.exits().next().is_some());
        is_counted.then(|| (pipeline, exporters.filter(|_| !pipeline.ends_early())))
    })
}

/// The pipelines of `components` that count this signal.
pub fn for_signal<'v>(components: &'v Value, signal: &str) -> impl Iterator<Item = Pipeline<'v>> {
    Config::of(components)
        .pipelines()
        .filter(move |it| it.signal() == signal)
}

/// One sentence for each pipeline of `config` that exports records which this counter does not see.
pub fn gaps(config: &Value, components: &Value, counter: u32) -> Vec<String> {
    let is_intact = |wanted: Pipeline<'_>| {
        Config::of(config).pipeline(wanted.id).is_some_and(|found| {
            Kind::STAGES
                .iter()
                .all(|it| found.stage(*it).known() == wanted.stage(*it).known())
        })
    };
    let entry = entry(counter);
    let uncounted = exporting(config).filter(|(pipeline, exporters)| {
        exporters.as_ref().is_none_or(|all| !all.contains(&&*entry))
            || !for_signal(components, pipeline.signal()).all(is_intact)
    });
    uncounted
        .map(|(it, _)| format!("pipeline {} is not counted", it.id))
        .collect()
}

/// The config without its branches, as searches, policies and leak tests see it.
pub fn without(whole: &Value) -> Cow<'_, Value> {
    let config = Config::of(whole);
    let (ours, others): (Vec<_>, Vec<_>) = config.pipelines().partition(|it| is_pipeline(*it));
    // Anything else that takes data from a branch, or uses its processors, makes it a part of the config.
    let shares = |pipeline: &Pipeline<'_>| {
        [Kind::Receiver, Kind::Processor]
            .iter()
            .any(|it| pipeline.stage(*it).visible().any(is_component))
    };
    if ours.is_empty() || others.iter().any(shares) {
        return Cow::Borrowed(whole);
    }
    let mut rest = whole.clone();
    write::retain_pipelines(&mut rest, |id, _| {
        !config.pipeline(id).is_some_and(is_pipeline)
    });
    for kind in [Kind::Processor, Kind::Exporter, Kind::Connector] {
        write::retain_components(&mut rest, kind, |id| !is_component(id));
    }
    Cow::Owned(rest)
}
