//! What a collector can lose or repeat when it restarts with another config, as far as the two configs show it.
//!
//! A queue in memory is not listed: it loses records only if it has a backlog, which takes metrics to see.

mod host;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::add::durability::{self, keeps_position, queue_storage, text};
use crate::add::sensitive;
use crate::read::bridge;
use crate::read::model::{Component, Config, Kind, Trait, is_same_type, traits, type_of};
use crate::value::{Path, Segment, Value};

pub use host::on_host;

/// Agents choose the IDs in their local files, and rollouts store them.
const ID_BYTES_MAX: usize = 128;

/// Where `file_storage` writes on Linux if it is given no directory.
const DEFAULT_DIRECTORY: &str = "/var/lib/otelcol/file_storage";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum RiskKind {
    /// A receiver has no position to continue from, and starts at the end.
    Skips,
    /// The same, but it starts at the beginning.
    Repeats,
    Stateful,
    /// No exporter reads a persistent queue any more.
    #[strum(serialize = "abandoned queue")]
    AbandonedQueue,
    /// The config has durability, which does not keep what this component holds when it stops.
    Unprotected,
    /// Under durability, this component still drops records in an outage, with or without a restart.
    #[strum(serialize = "unprotected")]
    Drops,
    /// Under durability, this exporter's full queue holds up another exporter.
    Coupled,
    /// A processor passes records on before it can add its attributes.
    Unenriched,
}

impl RiskKind {
    /// The API and certificates use these names.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether it is only advice about the new config, because the restart itself skips and repeats no record for it.
    pub fn is_advice(self) -> bool {
        matches!(
            self,
            RiskKind::Drops | RiskKind::Coupled | RiskKind::Unenriched
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Risk {
    pub kind: RiskKind,
    /// Its ID, such as `file_log/app`.
    pub component: String,
    /// Of the component's settings.
    pub path: Path,
    /// Names the component and the cause. It quotes no setting's value.
    pub text: String,
}

/// The risks of a restart from one merged config to another. Pass one config twice for those of every restart.
pub fn risks(from: &Value, to: &Value) -> Vec<Risk> {
    let mut collectors: BTreeMap<Path, [&Value; 2]> = BTreeMap::new();
    for (side, merged) in [from, to].into_iter().enumerate() {
        for (path, config) in bridge::configs(merged) {
            collectors.entry(path).or_insert([&Value::Null; 2])[side] = config;
        }
    }
    let mut all = Vec::new();
    for (path, [old, new]) in collectors {
        // A bridge restarts only the collectors whose resources change.
        let resource = Path::of(path.segments().first().and_then(key));
        if from != to && from.get(&resource) == to.get(&resource) {
            continue;
        }
        let found = of_collector(&Collector::new(old), &Collector::new(new));
        all.extend(found.into_iter().map(|it| Risk {
            path: path.join(&it.path),
            ..it
        }));
    }
    all
}

/// The IDs of the exporters that have a disk queue in the merged config `old` which `new` will not open.
pub fn abandoned_queues(old: &Value, new: &Value) -> Vec<String> {
    let all = risks(old, new).into_iter();
    all.filter(|it| it.kind == RiskKind::AbandonedQueue)
        .map(|it| it.component)
        .collect()
}

/// Whether a config exports nothing, like that of a new Supervisor.
pub fn is_idle(config: &Value) -> bool {
    let exports = |it: &Component<'_>| it.kind == Kind::Exporter && !it.has(Trait::Inert);
    !bridge::configs(config)
        .iter()
        .any(|(_, it)| Config::of(it).in_use().iter().any(exports))
}

fn key(segment: &Segment) -> Option<&str> {
    match segment {
        Segment::Key(key) => Some(key),
        Segment::Index(_) => None,
    }
}

fn of_collector(old: &Collector<'_>, new: &Collector<'_>) -> Vec<Risk> {
    let mut found = Vec::new();
    for component in new.used.values() {
        found.extend(lost_position(component, old, new));
        found.extend(created_receivers(component));
        found.extend(discovered_files(component));
        found.extend(empty_cache(component));
    }
    if durability::is_on(new.config) {
        found.extend(couplings(new));
    }
    for component in old.used.values() {
        found.extend(lost_state(component));
        found.extend(abandoned_queue(component, old, new));
        found.extend(unprotected_in_stop(component, old, new));
    }

    found.extend(new.used.values().filter_map(|it| drops(it, new)));
    found
}

/// One collector's config, and its components in use.
struct Collector<'a> {
    config: &'a Value,
    used: BTreeMap<(Kind, &'a str), Component<'a>>,
}

/// Equal for two storage extensions that hold the same data.
#[derive(PartialEq)]
enum Location<'a> {
    /// `file_storage` names its files after the components that use it, so its own ID does not matter.
    Directory(&'a str),
    Other(&'a str, [Option<&'a Value>; 4]),
}

impl<'a> Collector<'a> {
    fn new(config: &'a Value) -> Self {
        let used = Config::of(config)
            .in_use()
            .into_iter()
            .filter(|it| !sensitive::branch::is_component(it.id));
        Collector {
            config,
            used: used.map(|it| ((it.kind, it.id), it)).collect(),
        }
    }

    /// Why durability does not protect a component. `None` without durability.
    fn gap(&self, component: &Component<'_>) -> Option<&'static str> {
        durability::is_on(self.config).then(|| durability::unprotected(self.config, component))?
    }

    fn location(&self, storage: &'a str) -> Location<'a> {
        let settings = self.config.at(&["extensions", storage]);
        match settings.filter(|_| type_of(storage) == "file_storage") {
            Some(settings) => {
                let directory = settings.as_str().or(text(settings, &["directory"]));
                // A host reports the default directory of its start config with the variable resolved.
                if storage == durability::STORAGE
                    && directory.is_some_and(|it| it.ends_with("/queues"))
                {
                    return Location::Directory(durability::DEFAULT_DIRECTORY);
                }

                Location::Directory(
                    directory
                        .unwrap_or(DEFAULT_DIRECTORY)
                        .trim_end_matches(['/', '\\']),
                )
            }
            None => Location::Other(
                storage,
                ["datasource", "db", "endpoint", "prefix"].map(|key| settings?.at(&[key])),
            ),
        }
    }
}

fn lost_position<'a>(
    receiver: &Component<'a>,
    old: &Collector<'a>,
    new: &Collector<'a>,
) -> Option<Risk> {
    if !keeps_position(receiver) {
        return None;
    }
    let Some(storage) = text(receiver.settings, &["storage"]) else {
        let cause = match new.config.at(&["receivers", receiver.id]) {
            None | Some(Value::String(_)) => "has no storage that Muster can see",
            Some(_) => "has no storage",
        };
        return Some(without_position(receiver, receiver, cause));
    };
    let is_predecessor = |it: &Component<'a>| {
        it.kind == Kind::Receiver
            && !new.used.contains_key(&(it.kind, it.id))
            && is_same_type(it.kind, type_of(it.id), type_of(receiver.id))
    };
    let before = old.used.get(&(Kind::Receiver, receiver.id));
    let cause = match before.map(|it| text(it.settings, &["storage"])) {
        Some(None) => "had no storage before",
        Some(Some(earlier)) if old.location(earlier) != new.location(storage) => {
            "gets another storage location"
        }
        None if old.used.values().any(is_predecessor) => {
            "cannot use the positions of the receiver that it replaces"
        }
        _ => return None,
    };
    Some(without_position(receiver, receiver, cause))
}

/// The receivers without storage that a `receiver_creator` starts.
fn created_receivers(creator: &Component<'_>) -> Vec<Risk> {
    if !creator.is_one_of(&["receivercreator"]) || !creator.signals.contains("logs") {
        return vec![];
    }
    let templates = creator.settings.at(&["receivers"]).and_then(Value::as_map);
    let created = templates
        .into_iter()
        .flatten()
        .map(|(id, template)| Component {
            kind: Kind::Receiver,
            id,
            signals: creator.signals.clone(),
            settings: template.at(&["config"]).unwrap_or(&Value::Null),
        });
    created
        .filter(|it| keeps_position(it) && text(it.settings, &["storage"]).is_none())
        .map(|it| {
            without_position(
                creator,
                &it,
                &format!("starts {} without storage", short(it.id)),
            )
        })
        .collect()
}

/// With `discovery`, a `receiver_creator` tails the files of annotated pods without a template.
fn discovered_files(creator: &Component<'_>) -> Option<Risk> {
    let discovery = creator.settings.at(&["discovery"])?;
    let defaults = [
        "default_annotations",
        "io.opentelemetry.discovery.logs/config",
    ];
    let is_at_risk = creator.is_one_of(&["receivercreator"])
        && creator.signals.contains("logs")
        && discovery.at(&["enabled"]) == Some(&Value::Bool(true))
        && !text(discovery, &defaults).is_some_and(|it| it.contains("storage:"));
    let cause = "tails discovered files without storage that Muster can see";
    is_at_risk.then(|| without_position(creator, creator, cause))
}

fn empty_cache(processor: &Component<'_>) -> Option<Risk> {
    let is_on = |key| processor.settings.at(&[key]) == Some(&Value::Bool(true));
    let is_at_risk = processor.is_one_of(&["k8sattributes"])
        && !is_on("wait_for_metadata")
        && !is_on("passthrough");
    let what = "starts with an empty cache, so the first records can lack their pod's attributes. Set wait_for_metadata: true";
    is_at_risk.then(|| risk(RiskKind::Unenriched, processor, what))
}

fn couplings(collector: &Collector<'_>) -> Vec<Risk> {
    let named = |(id, other)| {
        let what = format!(
            "holds up {} once its queue is full, and retries then repeat records there. Size its queue for the longest outage",
            short(other)
        );
        let exporter = collector.used.get(&(Kind::Exporter, id))?;
        Some(risk(RiskKind::Coupled, exporter, &what))
    };
    let pairs = durability::coupled(collector.config).into_iter();
    pairs.filter_map(named).collect()
}

/// Whether a stop takes records or a position with it, if durability does not protect the component.
///
/// A processor hands its records to the queues before those stop, and a limit on retries applies at any time.
fn is_lost_in_stop(component: &Component<'_>) -> bool {
    match component.kind {
        Kind::Exporter => {
            queue_storage(component.settings).is_none() || component.has(Trait::OwnRetries)
        }
        Kind::Receiver => !component.has(Trait::Retries),
        _ => false,
    }
}

fn unprotected_in_stop<'a>(
    component: &Component<'a>,
    old: &Collector<'a>,
    new: &Collector<'a>,
) -> Option<Risk> {
    let why = old.gap(component).filter(|_| is_lost_in_stop(component))?;

    // The sentences after the cause are its remedy, which is of no use once the change has removed the cause.
    let next = new.used.get(&(component.kind, component.id));
    let why = match next.and_then(|it| new.gap(it)) == Some(why) {
        true => why,
        false => why.split_once(". ").map_or(why, |(cause, _)| cause),
    };

    Some(unprotected(RiskKind::Unprotected, component, why))
}

fn drops(component: &Component<'_>, collector: &Collector<'_>) -> Option<Risk> {
    let why = collector.gap(component)?;
    (!is_lost_in_stop(component)).then(|| unprotected(RiskKind::Drops, component, why))
}

fn unprotected(kind: RiskKind, component: &Component<'_>, why: &str) -> Risk {
    let what = format!("is not protected by durability: {why}");
    risk(kind, component, &what)
}

fn without_position(named: &Component<'_>, reader: &Component<'_>, cause: &str) -> Risk {
    let default = if reader.is_one_of(&["sqlquery"]) {
        "beginning"
    } else {
        "end"
    };
    let (kind, effect) = match text(reader.settings, &["start_at"]).unwrap_or(default) {
        "end" => (RiskKind::Skips, "skips what is written during the restart"),
        "beginning" => (
            RiskKind::Repeats,
            "sends everything again after the restart",
        ),
        _ => (
            RiskKind::Skips,
            "skips or repeats records, depending on start_at",
        ),
    };
    risk(kind, named, &format!("{cause}, so it {effect}"))
}

fn lost_state(component: &Component<'_>) -> Option<Risk> {
    let state = traits(component.kind, component.id)
        .iter()
        .find_map(|it| match it {
            Trait::Holds(state) => Some(state),
            _ => None,
        })?;
    let what = format!("keeps {state} in memory, which the restart clears");
    Some(risk(RiskKind::Stateful, component, &what))
}

/// A queue's file is named after the exporter's ID as it is written, and after the signal.
fn abandoned_queue<'a>(
    exporter: &Component<'a>,
    old: &Collector<'a>,
    new: &Collector<'a>,
) -> Option<Risk> {
    let location = old.location(queue_storage(exporter.settings)?);
    let next = new.used.get(&(exporter.kind, exporter.id));
    let cause = match next.map(|it| (it, queue_storage(it.settings))) {
        None => "is renamed or removed (unless a local file has it too)",
        Some((_, None)) => "loses its storage",
        Some((_, Some(storage))) if new.location(storage) != location => {
            "gets another storage location"
        }
        Some((next, _)) if !exporter.signals.is_subset(&next.signals) => "stops exporting a signal",
        Some(_) => return None,
    };
    let advice = match next {
        None => ". To send them, keep the exporter's name",
        Some(_) => "",
    };
    let what = format!("{cause}, so records in its persistent queue stay unsent{advice}");
    Some(risk(RiskKind::AbandonedQueue, exporter, &what))
}

fn risk(kind: RiskKind, component: &Component<'_>, what: &str) -> Risk {
    let id = short(component.id);
    Risk {
        kind,
        component: id.to_owned(),
        path: component.path(&Path::root()),
        text: format!("{} {id} {what}", component.kind),
    }
}

fn short(id: &str) -> &str {
    &id[..id.floor_char_boundary(ID_BYTES_MAX)]
}
