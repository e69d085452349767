//! What a review needs of one role's config.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::overlay;
use otelconfig::family::{ConfigFile, ConfigMap};
use otelconfig::judge::leak_test::Signal;
use otelconfig::read::model::{Config, Kind, Trait, is_same_type, type_of};
use otelconfig::value::Value;
use proto::api;

use super::sources::Sources;
use crate::rig::{self, Rig};

/// The receivers that make records of lines.
const READERS: [&str; 5] = ["file_log", "journald", "syslog", "tcp_log", "udp_log"];

/// Their settings that no record depends on.
const TUNING: [&str; 6] = [
    "storage",
    "retry_on_failure",
    "poll_interval",
    "start_at",
    "max_concurrent_files",
    "fingerprint_size",
];

pub struct Side {
    pub rig: Rig,
    receivers: BTreeMap<String, BTreeSet<Signal>>,
    /// By ID, the settings of the receivers that make records of lines.
    pub readers: BTreeMap<String, Value>,
    /// The settings of the components that do not run, by names such as `processor k8sattributes`.
    pub bypassed: BTreeMap<String, Option<Value>>,
    pub sources: Sources,
    pub has_overlays: bool,
}

impl Side {
    pub fn of(files: &[api::ConfigFile]) -> Result<Side, String> {
        let file = |it: &api::ConfigFile| {
            let (body, content_type) = (it.body.clone(), it.content_type.clone());
            (it.name.clone(), ConfigFile { body, content_type })
        };
        let files = ConfigMap::from_iter(files.iter().map(file));
        let merged = rig::merged(&files)?;
        let config = Config::of(&merged);
        let (rig, receivers) = Rig::of(&files)?.for_review(config);

        let reader = |id: &String| {
            let mut settings = config
                .settings(Kind::Receiver, id)
                .and_then(Value::as_map)
                .cloned()
                .unwrap_or_default();
            settings.retain(|key, _| !TUNING.contains(&key.as_str()));
            (id.clone(), Value::Map(settings))
        };
        let bypassed = |name: &String| {
            let mut words = name.split(' ');
            let kind = words
                .next()
                .and_then(|it| Kind::of_section(&format!("{it}s")));
            (
                name.clone(),
                kind.zip(words.next())
                    .and_then(|(kind, id)| config.settings(kind, id).cloned()),
            )
        };
        Ok(Side {
            readers: receivers
                .keys()
                .filter(|id| is_reader(id))
                .map(reader)
                .collect(),
            bypassed: rig.bypassed.iter().map(bypassed).collect(),
            sources: Sources::of(&rig, config),
            has_overlays: files.keys().any(|it| overlay::is_file(it)),
            rig,
            receivers,
        })
    }

    pub fn exporters(&self) -> BTreeSet<String> {
        self.rig
            .all_exporters()
            .into_iter()
            .map(str::to_owned)
            .collect()
    }

    /// The receiver at which a sender's records of this signal most likely arrive, among those that `may` allows.
    fn entry(&self, signal: Signal, may: impl Fn(&str) -> bool) -> Option<&String> {
        let ids = self
            .receivers
            .iter()
            .filter(|(id, signals)| signals.contains(&signal) && may(id));
        ids.map(|it| it.0).min_by_key(|id| {
            (
                type_of(id) != "otlp",
                !Kind::Receiver.has(id, Trait::Listens),
                is_reader(id),
            )
        })
    }
}

fn is_reader(id: &str) -> bool {
    READERS
        .iter()
        .any(|it| is_same_type(Kind::Receiver, it, type_of(id)))
}

/// Where a sender's records enter each side. After the edit, that is the same receiver or one that takes its place.
pub fn entries([old, new]: &[Side; 2], signal: Signal) -> [Option<&String>; 2] {
    let before = old.entry(signal, |_| true);
    let same = new.entry(signal, |id| before.is_some_and(|it| it == id));
    [
        before,
        same.or_else(|| {
            new.entry(signal, |id| {
                before.is_none() || !old.receivers.contains_key(id)
            })
        }),
    ]
}
