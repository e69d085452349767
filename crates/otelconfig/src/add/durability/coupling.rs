//! Which destinations wait for each other.
//!
//! A full queue refuses a request, and its receiver then holds back what follows, for all exporters behind it. A processor
//! that acknowledges early hides the refusal.

use std::collections::{BTreeMap, BTreeSet};

use super::{acknowledges_early, queue_storage};
use crate::add::sensitive::branch;
use crate::read::model::{Config, Kind, Output, Pipeline};
use crate::value::Value;

/// Each takes a walk through the config, so further ones are not examined.
const INPUTS_MAX: usize = 256;

/// Each exporter whose full persistent queue would hold up others, with one of those.
pub(crate) fn coupled(config: &Value) -> BTreeMap<&str, &str> {
    let model = Config::of(config);
    let (pipelines, graph) = (Vec::from_iter(model.pipelines()), model.graph());
    let mut inputs: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (at, pipeline) in pipelines.iter().enumerate() {
        for receiver in pipeline.ends(Kind::Receiver) {
            let fed = inputs.entry((receiver, pipeline.signal())).or_default();
            fed.push(at);
        }
    }
    let destinations = |reached: Vec<usize>| -> BTreeSet<&str> {
        let all = reached.into_iter().flat_map(|at| pipelines[at].exits());
        all.filter(|id| Output::of(id) >= Output::File && !branch::is_component(id))
            .collect()
    };
    let mut found = BTreeMap::new();
    let distinct = BTreeSet::from_iter(inputs.into_values());
    for fed in distinct.into_iter().take(INPUTS_MAX) {
        let all = destinations(graph.reach(fed.clone(), |_| true));
        for id in destinations(graph.reach(fed, |at| passes_refusals(config, pipelines[at]))) {
            let storage = config.at(&["exporters", id]).and_then(queue_storage);
            if let Some(other) = storage.and(all.iter().find(|it| **it != id)) {
                found.entry(id).or_insert(*other);
            }
        }
    }
    found
}

pub(super) fn passes_refusals(config: &Value, pipeline: Pipeline<'_>) -> bool {
    let mut processors = pipeline.stage(Kind::Processor).visible();
    !processors.any(|id| acknowledges_early(config, id))
}
