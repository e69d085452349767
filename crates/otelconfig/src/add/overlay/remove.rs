//! Takes the components of overlays out of a config.

use std::collections::BTreeSet;

use crate::add::sensitive::branch;
use crate::read::model::{Config, Kind, write};
use crate::value::{Map, Value};

/// The kind and ID of each component that a config defines.
pub fn defined(config: &Value) -> BTreeSet<(Kind, String)> {
    let of_kind = |kind| {
        Config::of(config)
            .defined(kind)
            .map(move |id| (kind, id.to_owned()))
    };
    Kind::ALL.into_iter().flat_map(of_kind).collect()
}

/// The config without these components, and without any counting branch.
pub fn without(config: &Value, components: &BTreeSet<(Kind, String)>) -> Value {
    let mut rest = branch::without(config).into_owned();
    for kind in Kind::ALL {
        write::retain_components(&mut rest, kind, |id| {
            !components.contains(&(kind, id.to_owned()))
        });
    }
    if let Value::Map(sections) = &mut rest {
        sections.retain(|key, it| {
            !it.as_map().is_some_and(Map::is_empty) || config.at(&[key]) == Some(it)
        });
    }
    rest
}
