//! The sources, filters and backends that one manifest has and an earlier one lacks, whether or not a recipe wrote them.

use std::collections::BTreeSet;

use otelconfig::drops::new_filters;
use otelconfig::model::{Config, Kind};
use otelconfig::value::{Path, Value};
use proto::api::Manifest;

use super::family_file::FamilyFile;

#[derive(Debug, PartialEq, Eq)]
pub struct Addition {
    /// Of an add-on, or the ID of a role's component.
    pub name: String,
    pub role: String,
    /// Of an add-on. Empty: the whole role.
    pub selector: String,
    pub kind: Kind,
    /// The components whose records are counted.
    pub ids: BTreeSet<String>,
    /// The exporters of their pipelines.
    pub exporters: BTreeSet<String>,
}

/// A new role is not an addition.
pub fn additions(
    family: &str,
    before: &Manifest,
    after: &Manifest,
) -> Result<Vec<Addition>, String> {
    let (before, after) = (
        FamilyFile::open(before, family)?,
        FamilyFile::open(after, family)?,
    );
    let mut found = Vec::new();
    for (role, path) in after.roles() {
        let Some(old_path) = before.roles().remove(&role) else {
            continue;
        };
        let old_addons = before.addons(&old_path);
        for (name, addon) in after.addons(&path) {
            let new = source(&after, &addon)?;
            let old = old_addons
                .get(&name)
                .map(|it| source(&before, it))
                .transpose()?;
            let config = after.config(&addon)?;
            let ids = Vec::from_iter(Config::of(&config).defined(Kind::Receiver));
            if old.as_ref() != Some(&new) && !ids.is_empty() {
                found.push(Addition {
                    name,
                    selector: new.0,
                    ..addition(&role, &config, Kind::Receiver, &ids)
                });
            }
        }
        found.extend(of_role(
            &role,
            &before.config(&old_path)?,
            &after.config(&path)?,
        ));
    }
    Ok(found)
}

/// An add-on's selector and receivers.
fn source(file: &FamilyFile<'_>, addon: &Path) -> Result<(String, Option<Value>), String> {
    let receivers = file.config(addon)?.at(&["receivers"]).cloned();
    Ok((file.text(&addon.key("selector")).to_owned(), receivers))
}

fn of_role(role: &str, before: &Value, after: &Value) -> Vec<Addition> {
    let filters = new_filters(before, after).into_iter();
    let mut new = BTreeSet::from_iter(filters.map(|(_, id)| (Kind::Processor, id)));
    let old = BTreeSet::from_iter(
        Config::of(before)
            .in_use()
            .into_iter()
            .map(|it| (it.kind, it.id)),
    );
    let used = Config::of(after)
        .in_use()
        .into_iter()
        .map(|it| (it.kind, it.id));
    new.extend(
        used.filter(|it| matches!(it.0, Kind::Receiver | Kind::Exporter) && !old.contains(it)),
    );
    new.into_iter()
        .map(|(kind, id)| addition(role, after, kind, &[id]))
        .collect()
}

fn addition(role: &str, config: &Value, kind: Kind, ids: &[&str]) -> Addition {
    let pipelines = Config::of(config)
        .pipelines()
        .filter(|it| ids.iter().any(|id| it.stage(kind).contains(id)));
    let own = BTreeSet::from_iter(ids.iter().map(|it| (*it).to_owned()));
    Addition {
        name: ids.join(", "),
        role: role.to_owned(),
        selector: String::new(),
        kind,
        exporters: match kind {
            Kind::Exporter => own.clone(),
            _ => pipelines
                .flat_map(|it| it.exits())
                .map(str::to_owned)
                .collect(),
        },
        ids: own,
    }
}
