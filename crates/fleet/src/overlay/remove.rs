//! Takes the components of overlays out of a config.

use std::collections::BTreeSet;

use crate::components::Kind;
use crate::sensitive::branch;
use crate::value::{Map, Value};

/// The kind and ID of each component that a config defines.
pub fn defined(config: &Value) -> BTreeSet<(Kind, String)> {
    let of_kind = |kind: Kind| {
        let section = config.at(&[kind.section()]).and_then(Value::as_map);
        section
            .into_iter()
            .flat_map(Map::keys)
            .map(move |id| (kind, id.clone()))
    };
    Kind::ALL.into_iter().flat_map(of_kind).collect()
}

/// The config without these components, and without any counting branch.
pub fn without(config: &Value, components: &BTreeSet<(Kind, String)>) -> Value {
    let mut rest = branch::without(config).into_owned();
    for kind in Kind::ALL {
        let section = kind.section();
        let stays = |id: &str| !components.contains(&(kind, id.to_owned()));
        let unlist = |parent: &mut Value| {
            if let Some(Value::List(ids)) = parent.at_mut(&[section]) {
                ids.retain(|id| id.as_str().is_none_or(stays));
            }
        };
        rest.at_mut(&["service"]).into_iter().for_each(unlist);
        if let Some(Value::Map(pipelines)) = rest.at_mut(&["service", "pipelines"]) {
            pipelines.values_mut().for_each(unlist);
        }
        if let Some(Value::Map(defined)) = rest.at_mut(&[section]) {
            defined.retain(|id, _| stays(id));
        }
    }
    if let Value::Map(sections) = &mut rest {
        sections.retain(|key, it| {
            !it.as_map().is_some_and(Map::is_empty) || config.at(&[key]) == Some(it)
        });
    }
    rest
}
