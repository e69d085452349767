//! Makes the queues behind a `routing` connector wait for room.
//!
//! That connector moves records out of the request that it gets. If a full queue refuses them, a file receiver retries
//! what is left of the request, and they are lost.

use std::collections::BTreeSet;

use super::coupling::passes_refusals;
use super::queue_storage;
use crate::read::merge::over;
use crate::read::model::write::Additions;
use crate::read::model::{Config, Kind, type_of};
use crate::value::Value;

fn setting(exporter: &str) -> [&str; 4] {
    ["exporters", exporter, "sending_queue", "block_on_overflow"]
}

/// The exporters with a persistent queue whose refusals would reach a `routing` connector.
fn routed(config: &Value) -> BTreeSet<&str> {
    let model = Config::of(config);
    let pipelines = Vec::from_iter(model.pipelines());
    let is_routed = |at: &usize| {
        pipelines[*at]
            .connectors(Kind::Receiver)
            .any(|id| type_of(id) == "routing")
    };
    let first = Vec::from_iter((0..pipelines.len()).filter(is_routed));
    if first.is_empty() {
        return BTreeSet::new();
    }

    let reached = model
        .graph()
        .reach(first, |at| passes_refusals(config, pipelines[at]));
    let exporters = reached.into_iter().flat_map(|at| pipelines[at].exits());
    exporters
        .filter(|id| {
            config
                .at(&["exporters", id])
                .and_then(queue_storage)
                .is_some()
        })
        .collect()
}

/// Those of the [`routed`] exporters for which the config has no choice.
pub(super) fn refusing(config: &Value) -> impl Iterator<Item = &str> {
    routed(config)
        .into_iter()
        .filter(|id| Additions::new(config).is_unset(&setting(id)))
}

/// Whether a [`routed`] exporter waits already.
pub(super) fn waits(config: &Value) -> bool {
    routed(config)
        .into_iter()
        .any(|id| config.at(&setting(id)) == Some(&Value::Bool(true)))
}

impl Additions<'_> {
    /// Comes last, because it depends on the queues that were added and on the `batch` processors that stay.
    pub(super) fn wait_behind_routing(&mut self) {
        let connectors = self.config.at(&["connectors"]).and_then(Value::as_map);
        let Some(own) = self.config.as_map().filter(|_| connectors.is_some()) else {
            return;
        };

        let merged = Value::Map(over(own.clone(), &self.added));
        for id in refusing(&merged) {
            self.set(&setting(id), Value::Bool(true));
        }
    }
}
