//! The pipelines that a change removes, or whose records it no longer delivers.

use std::collections::{BTreeMap, BTreeSet};

use super::{Effect, EffectKind};
use crate::read::model::{Config, Kind, Output, Pipeline, SIGNALS};

/// The best that becomes of a pipeline's records, also behind connectors.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Discarded,
    Printed,
    /// Only another signal that is made from them is delivered, such as their count.
    Converted,
    Delivered,
}

pub(super) fn losses(before: Config<'_>, after: Config<'_>) -> Vec<Effect> {
    if after.hides_pipelines() {
        return vec![];
    }
    let (old, new) = (fates(before), fates(after));
    let added = after.pipelines().filter(|it| !old.contains_key(it.id));
    let added = BTreeSet::from_iter(added.map(|it| (it.signal(), it.body, new[it.id])));
    let mut effects = vec![];
    for pipeline in before.pipelines() {
        let fate = old[pipeline.id];
        let is_renamed = added.contains(&(pipeline.signal(), pipeline.body, fate));
        let kind = match new.get(pipeline.id) {
            // A Supervisor runs a pipeline that discards until its first config.
            _ if is_renamed || fate == Fate::Discarded => continue,
            None => EffectKind::PipelineRemoved,
            Some(next) if *next < fate => EffectKind::PipelineDiscards,
            Some(_) => continue,
        };
        effects.push(Effect {
            kind,
            subject: pipeline.id.to_owned(),
            signals: [pipeline.signal().to_owned()].into(),
            path: pipeline.path(),
        });
    }
    effects
}

fn fates(config: Config<'_>) -> BTreeMap<&str, Fate> {
    let (all, upstream) = (
        Vec::from_iter(config.pipelines()),
        config.graph().reversed(),
    );
    let outputs = Vec::from_iter(all.iter().map(|it| best_output(*it)));
    let mut fates = BTreeMap::from_iter(all.iter().map(|it| (it.id, Fate::Discarded)));
    let steps = [
        (Fate::Printed, Output::Printed, None),
        (Fate::Converted, Output::File, None),
    ];
    let by_signal = SIGNALS.map(|it| (Fate::Delivered, Output::File, Some(it)));
    for (fate, least, signal) in steps.into_iter().chain(by_signal) {
        let ends = (0..all.len()).filter(|at| outputs[*at] >= least);
        let reached = upstream.reach(ends, |at| {
            !all[at].is_inert(Kind::Receiver) && signal.is_none_or(|it| it == all[at].signal())
        });
        fates.extend(reached.into_iter().map(|at| (all[at].id, fate)));
    }
    fates
}

/// Exporters from a reference or a local file may send.
fn best_output(pipeline: Pipeline<'_>) -> Output {
    let listed = pipeline.stage(Kind::Exporter);
    if !listed.is_set() || listed.is_hidden() {
        return Output::Sent;
    }
    pipeline
        .ends(Kind::Exporter)
        .map(Output::of)
        .max()
        .unwrap_or(Output::Discarded)
}
