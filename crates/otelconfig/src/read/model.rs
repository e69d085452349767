//! A merged config as a collector reads it: components, pipelines, and the connectors that join them.
//!
//! Every feature that asks what a config does starts from [`Config`]. It borrows a [`Value`] and accepts any shape, since
//! naming mistakes is the job of `validate`. What a reference such as `${file:…}` supplies is *hidden*, and never empty.

mod component;
mod graph;
mod id;
mod pipeline;
#[cfg(test)]
mod tests;
mod types;
pub mod write;

pub use component::Component;
pub use graph::Graph;
pub use id::canonical_type;
pub(crate) use id::is_renamed;
pub use id::{Kind, is_same_type, type_of};
pub use pipeline::{Ids, Pipeline};
pub use types::{NOP, Output, Trait, traits};

use crate::value::{Map, Value};

/// What can flow through a pipeline. Nodes exchange indexes into this list.
pub const SIGNALS: [&str; 4] = ["logs", "metrics", "traces", "profiles"];

/// Where a config has its pipelines.
pub const PIPELINES: [&str; 2] = ["service", "pipelines"];

/// Where a config lists the extensions to start.
pub const EXTENSIONS: [&str; 2] = ["service", "extensions"];

#[derive(Clone, Copy, Debug)]
pub struct Config<'a>(&'a Value);

impl<'a> Config<'a> {
    pub fn of(merged: &'a Value) -> Self {
        Config(merged)
    }

    /// `None` if the config does not define the component. A host's local file may.
    pub fn settings(self, kind: Kind, id: &str) -> Option<&'a Value> {
        self.0.at(&[kind.section(), id])
    }

    /// The IDs in one section, whether or not they are in use.
    pub fn defined(self, kind: Kind) -> impl Iterator<Item = &'a str> + Clone {
        let section = self.0.at(&[kind.section()]).and_then(Value::as_map);
        section.into_iter().flat_map(Map::keys).map(String::as_str)
    }

    /// Whether the section of this kind is hidden.
    pub fn hides(self, kind: Kind) -> bool {
        is_hidden(self.0.at(&[kind.section()]))
    }

    /// The kind of a component in one of a pipeline's lists. Connectors stand among its receivers and exporters.
    pub fn kind_in(self, stage: Kind, id: &str) -> Kind {
        match stage {
            Kind::Receiver | Kind::Exporter if self.settings(Kind::Connector, id).is_some() => {
                Kind::Connector
            }
            other => other,
        }
    }

    pub fn extensions(self) -> Ids<'a> {
        Ids::of(self.0.at(&EXTENSIONS))
    }

    /// In the order of their IDs. Empty if they are hidden.
    pub fn pipelines(self) -> impl Iterator<Item = Pipeline<'a>> + Clone {
        let all = self.pipeline_map().into_iter().flatten();
        all.map(move |(id, body)| Pipeline::new(self, id, body))
    }

    pub fn pipeline(self, id: &str) -> Option<Pipeline<'a>> {
        let (id, body) = self.pipeline_map()?.get_key_value(id)?;
        Some(Pipeline::new(self, id, body))
    }

    pub fn has_pipelines(self) -> bool {
        self.pipelines().next().is_some()
    }

    /// Whether it has a map of pipelines, even an empty one. Otherwise they are hidden, or left to a local file.
    pub fn shows_pipelines(self) -> bool {
        self.pipeline_map().is_some()
    }

    /// Whether it is a collector's config with no pipeline, like that of a Supervisor which waits for its first offer.
    pub fn is_idle(self) -> bool {
        self.0.at(&["service"]).is_some()
            && self.pipelines().next().is_none()
            && !self.hides_pipelines()
    }

    pub fn hides_pipelines(self) -> bool {
        is_hidden(self.0.at(&PIPELINES))
    }

    /// Its nodes are positions in [`Config::pipelines`]. Any connector may feed a pipeline whose receivers are hidden.
    pub fn graph(self) -> Graph {
        const ANY: &str = "";
        Graph::new(self.pipelines().map(|pipeline| {
            let [mut inputs, mut outputs] = [Kind::Receiver, Kind::Exporter]
                .map(|stage| Vec::from_iter(pipeline.connectors(stage)));
            inputs.extend(pipeline.stage(Kind::Receiver).is_hidden().then_some(ANY));
            outputs.extend((!outputs.is_empty()).then_some(ANY));
            [inputs, outputs]
        }))
    }

    fn pipeline_map(self) -> Option<&'a Map> {
        self.0.at(&PIPELINES)?.as_map()
    }
}

fn is_hidden(section: Option<&Value>) -> bool {
    !matches!(section, None | Some(Value::Null | Value::Map(_)))
}
