//! The components that a config uses, with their settings and signals.

use std::collections::{BTreeMap, BTreeSet};

use super::{Config, Ids, Kind, Trait, type_of};
use crate::value::{Path, Value};

pub struct Component<'a> {
    pub kind: Kind,
    pub id: &'a str,
    /// Of the pipelines that it is in. Empty for an extension, and if the config does not show its pipelines.
    pub signals: BTreeSet<&'a str>,
    /// Null if the host's local files define it.
    pub settings: &'a Value,
}

impl<'a> Config<'a> {
    /// Ordered by kind and ID. Where a reference or the host's local files hide a list, every component that could be in it
    /// counts as used.
    pub fn in_use(self) -> Vec<Component<'a>> {
        let mut used: BTreeMap<(Kind, &str), BTreeSet<&str>> = BTreeMap::new();
        for pipeline in self.pipelines() {
            for stage in Kind::STAGES {
                for id in self.possible(stage, pipeline.stage(stage)) {
                    used.entry((self.kind_in(stage, id), id))
                        .or_default()
                        .insert(pipeline.signal());
                }
            }
        }
        for id in self.possible(Kind::Extension, self.extensions()) {
            used.entry((Kind::Extension, id)).or_default();
        }
        for kind in Kind::ALL.into_iter().filter(|_| !self.shows_pipelines()) {
            for id in self.defined(kind) {
                used.entry((kind, id)).or_default();
            }
        }
        used.into_iter()
            .map(|((kind, id), signals)| Component {
                kind,
                id,
                signals,
                settings: self.settings(kind, id).unwrap_or(&Value::Null),
            })
            .collect()
    }

    fn possible(self, kind: Kind, list: Ids<'a>) -> Vec<&'a str> {
        list.known().unwrap_or_else(|| self.defined(kind).collect())
    }
}

impl Component<'_> {
    /// Such as `receiver otlp/edge`.
    pub(crate) fn name(&self) -> String {
        format!("{} {}", self.kind, self.id)
    }

    pub(crate) fn has(&self, wanted: Trait) -> bool {
        self.kind.has(self.id, wanted)
    }

    /// `types` are written without underscores, which newer releases add to the same names.
    pub(crate) fn is_one_of(&self, types: &[&str]) -> bool {
        types.contains(&type_of(self.id).replace('_', "").as_str())
    }

    /// Where one of its settings is in the config.
    pub(crate) fn path(&self, setting: &Path) -> Path {
        Path::of([self.kind.section(), self.id]).join(setting)
    }
}
