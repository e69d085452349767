//! What an import leaves in its config, so that a later one can tell the source's changes from the family's own.
//!
//! It is a comment, because that stays with the config in Git and on the server, and through every edit.

use std::collections::BTreeMap;

use otelconfig::read::redact::redact;
use otelconfig::value::{Map, Value};
use primitives::digest::Digest;

const HEAD: &str = "# `muster families reimport` compares the source with these digests of what was imported. Keep them.";
const LINE: &str = "# imported:";
const LINE_BYTES_MAX: usize = 110;
pub(super) const DIGEST_DIGITS: usize = 8;

/// The name of the digest of [`super::pods`]. That of every entry has a dot.
const PODS: &str = "pods";

/// The keys that lead to one entry of a config.
pub(super) type Keys = Vec<String>;

/// A digest for each entry, by its name.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Record(BTreeMap<String, String>);

/// The units in which configs are compared: each component, each list of a pipeline, and each other setting of the service.
pub(super) fn entries(config: &Value) -> BTreeMap<Keys, Value> {
    let mut entries = BTreeMap::new();
    let mut pending = vec![(Keys::new(), config)];
    while let Some((keys, value)) = pending.pop() {
        let is_in_pipelines = keys.starts_with(&["service".to_owned(), "pipelines".to_owned()]);
        let is_entry = keys.len() == if is_in_pipelines { 4 } else { 2 };
        match value {
            // Helm and the API server write one for the other.
            Value::Null if is_entry => drop(entries.insert(keys, Value::Map(Map::new()))),
            Value::Null => {}
            Value::Map(map) if !is_entry => {
                for (key, child) in map {
                    pending.push(([&keys[..], std::slice::from_ref(key)].concat(), child));
                }
            }
            _ => drop(entries.insert(keys, value.clone())),
        }
    }
    entries
}

/// Such as `exporters.otlp`. It has no white space.
pub(super) fn name(keys: &[String]) -> String {
    keys.join(".").replace(char::is_whitespace, "_")
}

/// Gives `redacted`, which has lost its comments, the record of the `original` text. A record has no secret.
pub fn keep_record(original: &str, redacted: String) -> String {
    match Record::read(original) {
        Some(record) => record.written_into(&redacted),
        None => redacted,
    }
}

impl Record {
    /// Secrets are left out, because every reader of the config could test guesses against a digest.
    pub fn of(config: &Value) -> Record {
        let mut digests = BTreeMap::new();
        for (keys, value) in entries(&redact(config)) {
            let digest = Digest::of("muster.imported.v1", &[&value.canonical_bytes()]);
            digests.insert(name(&keys), digest.to_hex()[..DIGEST_DIGITS].to_owned());
        }
        Record(digests)
    }

    /// `None` if the text has no record.
    pub fn read(text: &str) -> Option<Record> {
        let lines = text.lines().filter_map(|it| it.strip_prefix(LINE));
        let pairs = lines
            .flat_map(str::split_whitespace)
            .filter_map(|it| it.rsplit_once('='))
            .filter(|(_, digest)| {
                digest.len() == DIGEST_DIGITS && digest.bytes().all(|it| it.is_ascii_hexdigit())
            });
        let digests = BTreeMap::from_iter(pairs.map(|(name, it)| (name.to_owned(), it.to_owned())));
        (!digests.is_empty()).then_some(Record(digests))
    }

    pub fn pods(&self) -> Option<&String> {
        self.0.get(PODS)
    }

    pub fn with_pods(mut self, digest: String) -> Record {
        self.0.insert(PODS.to_owned(), digest);
        self
    }

    /// Whether both have the same value for this entry, or both lack it.
    pub fn agrees_with(&self, other: &Record, name: &str) -> bool {
        self.0.get(name) == other.0.get(name)
    }

    /// The text with this record at its top, in place of an earlier one.
    pub fn written_into(&self, text: &str) -> String {
        let mut lines = vec![HEAD.to_owned()];
        for (name, digest) in &self.0 {
            let pair = format!(" {name}={digest}");
            match lines.last_mut() {
                Some(line)
                    if line.starts_with(LINE) && line.len() + pair.len() <= LINE_BYTES_MAX =>
                {
                    *line += &pair
                }
                _ => lines.push(format!("{LINE}{pair}")),
            }
        }

        let text = text.trim_start_matches('\u{feff}');
        let own = text
            .lines()
            .filter(|it| *it != HEAD && !it.starts_with(LINE));
        lines.extend(own.map(str::to_owned));
        lines.join("\n") + if text.ends_with('\n') { "\n" } else { "" }
    }
}
