//! The names that configs can use: component types from the agents' builds, and settings from their effective configs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use otelconfig::read::model::{Kind, type_of};
use otelconfig::value::Value;
use partition::Partition;
use partition::client::{Query, configs};
use primitives::memo::Memo;
use primitives::selector::Selector;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};

use crate::context::Context;

/// Distinct effective configs that one partition reads for one query.
const CONFIGS_MAX: usize = 256;
/// Component types in a result, and settings of each. Agents choose these names, so both need a limit.
const TYPES_MAX: usize = 2_000;
const SETTINGS_MAX: usize = 1_000;
/// Settings of all types together.
const ALL_SETTINGS_MAX: usize = 20_000;
const NAME_BYTES_MAX: usize = 64;
const DEPTH_MAX: usize = 5;
/// The cache holds this many settings, which take about 20 MiB.
const CACHED_SETTINGS_MAX: usize = 200_000;

/// By the key of the effective config, so every partition of a process can share it.
static CACHE: Memo<Arc<Settings>> = Memo::new(CACHED_SETTINGS_MAX);

/// A kind of component and its type, such as the processor `batch`.
pub type Component = (Kind, String);

/// The selector of every agent.
pub fn all() -> Selector {
    Selector::from_stored("*")
}

/// The builds of the agents that match a selector.
#[derive(Default, Serialize, Deserialize)]
pub struct Builds {
    pub matching: u64,
    /// Agents that were read and report their components.
    pub reporting: u64,
    /// How many of those have each type.
    pub types: BTreeMap<Component, u64>,
}

impl Builds {
    fn add(&mut self, component: Component, agents: u64) {
        if self.types.len() < TYPES_MAX || self.types.contains_key(&component) {
            *self.types.entry(component).or_default() += agents;
        }
    }
}

/// Reads about `sample` agents of each partition, or all if that is `None`. Blocks like any read of the partitions.
pub fn builds(cx: &Context, selector: &Selector, sample: Option<usize>) -> Builds {
    let mut all = Builds::default();
    for part in cx.gather(&ListBuilds(selector.clone(), sample)) {
        all.matching += part.matching;
        all.reporting += part.reporting;
        for (component, agents) in part.types {
            all.add(component, agents);
        }
    }
    all
}

#[derive(Serialize, Deserialize)]
struct ListBuilds(Selector, Option<usize>);

partition::client::register!(ListBuilds, "list_builds");

impl Query for ListBuilds {
    type Reply = Builds;

    fn run(&self, partition: &Partition) -> Builds {
        partition.try_read_components();
        let mut builds = Builds::default();
        let uids: Vec<Uid> = {
            let catalog = partition.catalog();
            let selection = catalog.select(|_| true).matching(&self.0);
            builds.matching = selection.count();
            let matching = usize::try_from(builds.matching).unwrap_or(usize::MAX);
            let step = self.1.map_or(1, |sample| matching / sample.max(1) + 1);
            selection.uids().step_by(step).collect()
        };
        let mut distinct = BTreeMap::new();
        // In parts, so that the agents' reports do not wait for the whole scan.
        for uids in uids.chunks(4096) {
            let columns = partition.index().read();
            let rows = uids.iter().filter_map(|uid| columns.row(uid));
            for build in rows.filter_map(|row| row.build.as_ref()) {
                match distinct.get_mut(build.hash()) {
                    Some((_, agents)) => *agents += 1,
                    None => drop(distinct.insert(build.hash().to_vec(), (build.clone(), 1))),
                }
            }
        }
        for (build, agents) in distinct.into_values() {
            let Some(available) = build.available().filter(|it| !it.is_unknown()) else {
                continue;
            };
            builds.reporting += agents;
            for kind in Kind::ALL {
                let names = available.of(kind).into_iter().flatten();
                for name in names.filter(|name| is_name(name)) {
                    builds.add((kind, name.clone()), agents);
                }
            }
        }
        builds
    }
}

/// The paths below each type of component, such as `tls` and `tls.insecure`. A list adds no step to a path.
#[derive(Default, Serialize, Deserialize)]
pub struct Settings {
    by_component: BTreeMap<Component, BTreeSet<String>>,
    count: usize,
}

impl Settings {
    pub fn of(config: &Value) -> Self {
        let mut settings = Settings::default();
        for (_, config) in otelconfig::read::bridge::configs(config) {
            for kind in Kind::ALL {
                let section = config.at(&[kind.section()]).and_then(Value::as_map);
                let defined = section.into_iter().flatten();
                for (id, body) in defined.filter(|(id, _)| is_name(type_of(id))) {
                    let component = (kind, type_of(id).to_owned());
                    visit(body, &mut Vec::new(), &mut |keys| {
                        settings.add(&component, &keys.join("."));
                    });
                }
            }
        }
        settings
    }

    /// The paths of a type under any of its names, since upstream has renamed many.
    pub fn paths(&self, kind: Kind, name: &str) -> BTreeSet<&str> {
        let same = self.by_component.iter().filter(|((other_kind, other), _)| {
            *other_kind == kind && otelconfig::read::model::is_same_type(kind, name, other)
        });
        let paths = same.flat_map(|(_, paths)| paths);
        paths.map(String::as_str).collect()
    }

    pub fn components(&self) -> impl Iterator<Item = &Component> {
        self.by_component.keys()
    }

    fn add(&mut self, component: &Component, path: &str) {
        if self.count >= ALL_SETTINGS_MAX {
            return;
        }
        if !self.by_component.contains_key(component) && self.by_component.len() < TYPES_MAX {
            self.by_component.insert(component.clone(), BTreeSet::new());
        }
        if let Some(paths) = self.by_component.get_mut(component)
            && paths.len() < SETTINGS_MAX
            && !paths.contains(path)
        {
            paths.insert(path.to_owned());
            self.count += 1;
        }
    }

    fn merge(&mut self, other: &Settings) {
        for (component, paths) in &other.by_component {
            paths.iter().for_each(|path| self.add(component, path));
        }
    }
}

/// Calls `found` with the keys that lead to each setting in a component's body, parents first.
pub(crate) fn visit<'v>(value: &'v Value, keys: &mut Vec<&'v str>, found: &mut dyn FnMut(&[&str])) {
    match value {
        Value::List(items) => items.iter().for_each(|item| visit(item, keys, found)),
        Value::Map(map) if keys.len() < DEPTH_MAX => {
            for (key, item) in map.iter().filter(|(key, _)| is_name(key)) {
                keys.push(key);
                found(keys);
                visit(item, keys, found);
                keys.pop();
            }
        }
        _ => {}
    }
}

/// Other keys are the user's own data, such as a header's name or a file's path.
fn is_name(key: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    (1..=NAME_BYTES_MAX).contains(&key.len()) && key.bytes().all(is_allowed)
}

/// The settings in the effective configs of the matching agents. Blocks like any read of the partitions.
pub fn settings(cx: &Context, selector: &Selector) -> Settings {
    let mut all = Settings::default();
    for part in cx.gather(&ListSettings(selector.clone())) {
        all.merge(&part);
    }
    all
}

#[derive(Serialize, Deserialize)]
struct ListSettings(Selector);

partition::client::register!(ListSettings, "list_settings");

impl Query for ListSettings {
    type Reply = Settings;

    fn run(&self, partition: &Partition) -> Settings {
        let mut configs: Vec<(Arc<str>, Uid)> = Vec::new();
        let note = |key: &Arc<str>, example| {
            if !key.is_empty() && configs.len() < CONFIGS_MAX {
                configs.push((key.clone(), example));
            }
            None
        };
        {
            let catalog = partition.catalog();
            let selection = catalog.select(|_| true).matching(&self.0);
            selection.with_config(note, None);
        }
        let mut all = Settings::default();
        for (key, example) in configs {
            if let Some(found) = cached(partition, &key, example) {
                all.merge(&found);
            }
        }
        all
    }
}

fn cached(partition: &Partition, key: &Arc<str>, example: Uid) -> Option<Arc<Settings>> {
    CACHE.try_get_or(configs::digest(key), || {
        let config = configs::parsed(partition, key, example)?.config?;
        let settings = Settings::of(&config);
        let weight = settings.count + 1;
        Some((Arc::new(settings), weight))
    })
}
