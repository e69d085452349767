//! Brings the changes of a chart or an Operator resource into the family that was imported from it.
//!
//! The family replaces the chart's config on its pods, so such a change has no effect until it is imported. The family's
//! own edits stay: each entry is compared with the [record](super::record) of the last import.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use itertools::Itertools;
use otelconfig::add::secret;
use otelconfig::family::split_owner;
use otelconfig::read::redact::{literal_secrets, redact};
use otelconfig::value::{Path, Value};
use proto::api::Manifest;

use super::pods::PodLists;
use super::record::{self, Keys, Record};
use crate::pod_logs;
use crate::recipe::family_file::FamilyFile;

/// What has happened to one entry since the last import.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ChangeKind {
    Added,
    Changed,
    Removed,
    /// Both have changed it, or nothing tells which of them has.
    Conflict,
}

/// An entry of the source that the family lacks, or has in another form.
#[derive(Debug, serde::Serialize)]
pub struct Change {
    /// Such as `exporters.otlp` or `service.pipelines.logs.processors`.
    pub entry: String,
    pub kind: ChangeKind,
    #[serde(skip)]
    keys: Keys,
    /// The source's. `None` if it has removed the entry.
    #[serde(skip)]
    value: Option<Value>,
}

/// Whose value a conflict gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Source,
    Family,
}

/// A role's config, compared with its source.
pub struct Comparison<'m> {
    pub changes: Vec<Change>,
    /// False for a family that was not imported from a file, or whose comment was deleted. Every difference is then a conflict.
    pub has_record: bool,
    /// The source's literal keys for which the family has a secret. A change of them has no effect, and cannot be noticed.
    pub replaced_keys: Vec<Path>,
    file: FamilyFile<'m>,
    role: Path,
    source: Record,
}

/// `owner` is `FAMILY` or `FAMILY/ROLE`. A manifest that `is_redacted` is compared without its secrets.
pub fn compare<'m>(
    manifest: &'m Manifest,
    owner: &str,
    source: &Value,
    is_redacted: bool,
) -> Result<Comparison<'m>, String> {
    let (family, role) = split_owner(owner);
    let file = FamilyFile::open(manifest, family)?;
    let role = find_role(&file, family, role)?;
    let own = file.config(&role)?;
    let imported = Record::read(file.first_text(&role)?);

    // `muster connect` has made this edit before its import, so it is neither the family's change nor the source's.
    let source = &match pod_logs::has_first_lines(&own) {
        true => pod_logs::with_first_lines(source),
        false => source.clone(),
    };

    let mut replaced_keys = literal_secrets(source);
    replaced_keys.retain(|it| {
        own.get(it)
            .and_then(Value::as_str)
            .is_some_and(secret::may_refer)
    });

    let visible = |config: &Value| match is_redacted {
        true => record::entries(&redact(config)),
        false => record::entries(config),
    };
    let (theirs, ours) = (visible(source), visible(&own));
    let (mut source, own) = (Record::of(source), Record::of(&own));
    // Only `muster connect` can bring a change of the pods into effect, so a new record keeps the old digest.
    if let Some(digest) = imported.as_ref().and_then(Record::pods) {
        source = source.with_pods(digest.clone());
    }

    let mut changes = Vec::new();
    for keys in BTreeSet::from_iter(theirs.keys().chain(ours.keys())) {
        let (value, own_value, entry) = (theirs.get(keys), ours.get(keys), record::name(keys));
        let is_as_imported = |record: &Record| {
            imported
                .as_ref()
                .is_some_and(|it| it.agrees_with(record, &entry))
        };
        let kind = match (is_as_imported(&source), is_as_imported(&own)) {
            _ if value == own_value => continue,
            (true, false) => continue,
            (false, true) if own_value.is_none() => ChangeKind::Added,
            (false, true) if value.is_none() => ChangeKind::Removed,
            (false, true) => ChangeKind::Changed,
            // If both look as imported, they differ in a secret, which the record leaves out.
            _ => ChangeKind::Conflict,
        };
        changes.push(Change {
            entry,
            kind,
            keys: keys.clone(),
            value: value.cloned(),
        });
    }

    Ok(Comparison {
        changes,
        has_record: imported.is_some(),
        replaced_keys,
        file,
        role,
        source,
    })
}

fn find_role(file: &FamilyFile<'_>, family: &str, wanted: &str) -> Result<Path, String> {
    let roles = file.roles();
    let found = match wanted {
        "" => roles.values().next().filter(|_| roles.len() == 1),
        name => roles.get(name),
    };
    found.cloned().ok_or_else(|| {
        let names = roles.keys().map(|it| format!("{family}/{it}")).join(" or ");
        format!("name the role that was imported: {names}")
    })
}

impl Comparison<'_> {
    /// Whether the family was connected with these lists. `None` if it has no record of any.
    pub fn has_pods(&self, pods: &PodLists) -> Option<bool> {
        self.source.pods().map(|it| pods.are_recorded_as(it))
    }

    pub fn has_conflicts(&self) -> bool {
        self.changes
            .iter()
            .any(|it| it.kind == ChangeKind::Conflict)
    }

    /// The manifest with the source's changes and a new record.
    pub fn merged(mut self, preferred: Side) -> Result<Manifest, String> {
        let mut changes = self.changes;
        changes.retain(|it| it.kind != ChangeKind::Conflict || preferred == Side::Source);
        // Additions go first, so that no section is empty in between.
        changes.sort_by_key(|it| it.value.is_none());

        for change in &changes {
            let keys = Vec::from_iter(change.keys.iter().map(String::as_str));
            match &change.value {
                Some(value) => self.file.set_in_config(&self.role, &keys, value)?,
                None => remove(&mut self.file, &self.role, &keys)?,
            }
        }

        let text = self.source.written_into(self.file.first_text(&self.role)?);
        self.file.set_first_text(&self.role, &text)?;
        Ok(self.file.manifest())
    }
}

/// A pipeline goes with its last list.
fn remove(file: &mut FamilyFile<'_>, role: &Path, keys: &[&str]) -> Result<(), String> {
    let config = file.config(role)?;
    if let ["service", "pipelines", _, _] = keys
        && config
            .at(&keys[..3])
            .and_then(Value::as_map)
            .is_some_and(|it| it.len() == 1)
    {
        return file.unset_in_config(role, &keys[..3]);
    }
    file.unset_in_config(role, keys)
}
