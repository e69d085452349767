//! The components that a config uses, with their settings and signals.

use std::collections::{BTreeMap, BTreeSet};

use crate::components::{Kind, type_of};
use crate::redact::{REDACTED, redact};
use crate::search::ids;
use crate::value::{Map, Path, Value};

pub(crate) struct Component<'a> {
    pub kind: Kind,
    pub id: &'a str,
    /// Of the pipelines that it is in. Empty for an extension, and if the config does not show its pipelines.
    pub signals: BTreeSet<&'a str>,
    /// Null if the host's local files define it.
    pub settings: &'a Value,
}

/// Where a reference or the host's local files hide a list, every component that could be in it counts as used.
pub(crate) fn in_use(config: &Value) -> Vec<Component<'_>> {
    let defined = |kind: Kind| -> Vec<&str> {
        let section = config.at(&[kind.section()]).and_then(Value::as_map);
        let ids = section.into_iter().flat_map(Map::keys);
        ids.map(String::as_str).collect()
    };
    let mut used: BTreeMap<(Kind, &str), BTreeSet<&str>> = BTreeMap::new();
    let pipelines = config.at(&["service", "pipelines"]).and_then(Value::as_map);
    for (pipeline, stages) in pipelines.into_iter().flatten() {
        for kind in [Kind::Receiver, Kind::Processor, Kind::Exporter] {
            let list = stages
                .at(&[kind.section()])
                .or(stages.as_str().map(|_| stages));
            for id in ids(list).unwrap_or_else(|| defined(kind)) {
                let joins = kind != Kind::Processor && config.at(&["connectors", id]).is_some();
                let kind = if joins { Kind::Connector } else { kind };
                used.entry((kind, id))
                    .or_default()
                    .insert(type_of(pipeline));
            }
        }
    }
    let extensions = ids(config.at(&["service", "extensions"]));
    for id in extensions.unwrap_or_else(|| defined(Kind::Extension)) {
        used.entry((Kind::Extension, id)).or_default();
    }
    for kind in Kind::ALL.into_iter().filter(|_| pipelines.is_none()) {
        for id in defined(kind) {
            used.entry((kind, id)).or_default();
        }
    }
    used.into_iter()
        .map(|((kind, id), signals)| Component {
            kind,
            id,
            signals,
            settings: config.at(&[kind.section(), id]).unwrap_or(&Value::Null),
        })
        .collect()
}

impl Component<'_> {
    /// Such as `receiver otlp/edge`.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.kind, self.id)
    }

    /// `types` are written without underscores, which newer releases add to the same names.
    pub(crate) fn is_one_of(&self, types: &[&str]) -> bool {
        types.contains(&type_of(self.id).replace('_', "").as_str())
    }

    /// Where one of its settings is in the config.
    pub(crate) fn path(&self, setting: &Path) -> Path {
        Path::of([self.kind.section(), self.id]).join(setting)
    }

    /// Its settings without secrets.
    pub(super) fn redacted(&self) -> Value {
        let nest = |key: &str, value| Value::Map([(key.to_owned(), value)].into());
        // What is secret depends on the section and the ID.
        let config = nest(self.kind.section(), nest(self.id, self.settings.clone()));
        let config = redact(&config);
        let settings = config.get(&self.path(&Path::root()));
        settings.cloned().unwrap_or_else(|| REDACTED.into())
    }
}
