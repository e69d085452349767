//! Writes settings and pipelines.

use super::{Kind, PIPELINES};
use crate::value::build::{map, nested};
use crate::value::{Map, Value};

/// Settings to merge over a config.
pub(crate) struct Additions<'a> {
    pub config: &'a Value,
    pub added: Map,
}

impl<'a> Additions<'a> {
    pub fn new(config: &'a Value) -> Self {
        Additions {
            config,
            added: Map::new(),
        }
    }

    /// Whether the config has no value at the path, and no reference above it that a new value would replace.
    pub fn is_unset(&self, path: &[&str]) -> bool {
        let is_open = |end| {
            matches!(
                self.config.at(&path[..end]),
                None | Some(Value::Null | Value::Map(_))
            )
        };
        (1..path.len()).all(is_open) && self.config.at(path).is_none_or(Value::is_null)
    }

    pub fn set(&mut self, path: &[&str], value: Value) {
        if let Value::Map(top) = nested(path, value) {
            self.added = crate::read::merge::over(std::mem::take(&mut self.added), &top);
        }
    }

    pub fn set_default(&mut self, path: &[&str], value: Value) {
        if self.is_unset(path) {
            self.set(path, value);
        }
    }

    pub fn set_pipeline(&mut self, id: &str, body: Value) {
        self.set(&[PIPELINES[0], PIPELINES[1], id], body);
    }

    /// A merge replaces lists, so `ids` must repeat the entries that stay.
    pub fn set_stage(&mut self, pipeline: &str, stage: Kind, ids: &[&str]) {
        self.set_pipeline(pipeline, map([(stage.section(), list(ids))]));
    }
}

/// The body of a pipeline with these receivers, processors and exporters.
pub fn pipeline<Id: AsRef<str>>(stages: [&[Id]; 3]) -> Value {
    let stages = Kind::STAGES.iter().zip(stages);
    Value::Map(
        stages
            .map(|(stage, ids)| (stage.section().to_owned(), list(ids)))
            .collect(),
    )
}

/// The section `service` with these pipelines.
pub fn service(pipelines: impl IntoIterator<Item = (String, Value)>) -> Value {
    map([(PIPELINES[1], Value::Map(Map::from_iter(pipelines)))])
}

/// Removes the pipelines that fail the test.
pub fn retain_pipelines(config: &mut Value, stays: impl Fn(&str, &Value) -> bool) {
    if let Some(Value::Map(all)) = config.at_mut(&PIPELINES) {
        all.retain(|id, body| stays(id, body));
    }
}

/// Removes the components of one kind whose IDs fail the test: their definitions, and their entries in lists of that kind.
pub(crate) fn retain_components(config: &mut Value, kind: Kind, stays: impl Fn(&str) -> bool) {
    let unlist = |parent: &mut Value| {
        if let Some(Value::List(ids)) = parent.at_mut(&[kind.section()]) {
            ids.retain(|id| id.as_str().is_none_or(&stays));
        }
    };
    config.at_mut(&["service"]).into_iter().for_each(unlist);
    if let Some(Value::Map(pipelines)) = config.at_mut(&PIPELINES) {
        pipelines.values_mut().for_each(unlist);
    }
    if let Some(Value::Map(defined)) = config.at_mut(&[kind.section()]) {
        defined.retain(|id, _| stays(id));
    }
}

fn list(ids: &[impl AsRef<str>]) -> Value {
    Value::List(ids.iter().map(|id| id.as_ref().into()).collect())
}
