//! What a file remembers of its last rendering. Helm and Kustomize drop comments, so the components themselves count too.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::overlay::Overlay;
use otelconfig::add::sensitive::{branch, masks};
use otelconfig::read::model::{Config, Kind, type_of};

use crate::config_file::ConfigFile;
use crate::config_file::marks::RENDERED;

const OVERLAY: &str = ": overlay ";
const NO_COUNTS: &str = ", --counts=false";
const FLUX: &str = ", --flux";

/// The options that the components do not show.
#[derive(Clone, Copy, Default)]
pub(super) struct Options {
    pub counts: Option<bool>,
    pub flux: bool,
}

#[derive(Default)]
pub(super) struct Earlier {
    /// Each rendered component with the name of its overlay, if that is known.
    components: BTreeMap<(Kind, String), Option<String>>,
    pub options: Options,
    pub is_native: bool,
}

/// The comment on one of the overlay's components.
pub(super) fn mark(overlay: &Overlay, id: &str, options: Options) -> String {
    let mut mark = format!("{RENDERED}{OVERLAY}{}", overlay.name);
    if let Some(sensitive) = overlay
        .sensitive
        .as_ref()
        .filter(|_| !branch::is_component(id))
    {
        mark += &format!(", masks {}", Vec::from_iter(sensitive.names()).join(" "));
    }
    mark.extend((options.counts == Some(false)).then_some(NO_COUNTS));
    mark.extend(options.flux.then_some(FLUX));
    mark
}

impl Earlier {
    /// Generated statements with neither a comment nor a stable overlay's name are the team's own copy.
    pub fn of(file: &ConfigFile, stable: &[(u64, Overlay)]) -> Self {
        let mut earlier = Earlier::default();
        let owner = |kind, id: &str| {
            let found = stable.iter().find(|(_, it)| is_part_of(it, kind, id));
            found.map(|(_, it)| it.name.clone())
        };
        let config = Config::of(file.config());
        let counting = config
            .defined(Kind::Processor)
            .filter(|id| branch::is_component(id));
        earlier.options.counts = counting.clone().next().map(|_| true);
        let counting = counting.map(|id| (Kind::Processor, id.to_owned()));
        for (kind, id) in masks::generated(file.config()).into_iter().chain(counting) {
            if let name @ Some(_) = owner(kind, &id) {
                earlier.components.insert((kind, id), name);
            }
        }
        for (kind, id, mark) in file.rendered() {
            let named = mark
                .strip_prefix(OVERLAY)
                .and_then(|it| it.split(',').next());
            let name = named.map(str::to_owned).or_else(|| owner(kind, &id));
            earlier.components.insert((kind, id), name);
            earlier.options.flux |= mark.contains(FLUX);
            if mark.contains(NO_COUNTS) {
                earlier.options.counts = Some(false);
            }
        }
        let mut ids = earlier.components.keys();
        earlier.is_native = ids.any(|(_, id)| type_of(id) == branch::NATIVE);
        earlier
    }

    pub fn has(&self, overlay: &str) -> bool {
        self.components.values().flatten().any(|it| it == overlay)
    }

    pub fn components(&self) -> BTreeSet<(Kind, String)> {
        self.components.keys().cloned().collect()
    }

    /// The processors for which these overlays have no successor. Any processor may be one that masks.
    pub fn orphans(&self, applied: &[(u64, Overlay)]) -> Vec<String> {
        let is_replaced = |name: &Option<String>| {
            let same = applied
                .iter()
                .filter(|(_, it)| Some(&it.name) == name.as_ref());
            same.flat_map(|(_, it)| &it.insert)
                .any(|it| it.kind == Kind::Processor)
        };
        let orphans = self.components.iter().filter(|((kind, id), name)| {
            *kind == Kind::Processor && !branch::is_component(id) && !is_replaced(name)
        });
        orphans.map(|((_, id), _)| id.clone()).collect()
    }
}

fn is_part_of(overlay: &Overlay, kind: Kind, id: &str) -> bool {
    let Some(sensitive) = &overlay.sensitive else {
        return overlay
            .insert
            .iter()
            .any(|it| it.kind == kind && it.id == id);
    };
    match branch::Id::of_filter(id) {
        Some(filter) => filter.pattern.is_none() && id.rsplit('.').next() == Some(&overlay.name),
        None if branch::is_component(id) => branch::native_counter(id) == Some(sensitive.counter),
        None => id.split(['/', '.']).nth(1) == Some(&overlay.name),
    }
}
