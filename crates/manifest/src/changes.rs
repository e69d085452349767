//! The settings that differ between two manifests.
//!
//! The exported documents are compared, so a setting that can be exported cannot be missed. Configs appear as their
//! hashes, which keeps their secrets out of the audit log.

mod edit;

pub use edit::Edit;

use std::collections::BTreeSet;

use otelconfig::add::addon;
use otelconfig::collector::Collector;
use otelconfig::family::delivery_hash;
use otelconfig::judge::diff::{Change, Kind, redact_changes};
use otelconfig::value::{Map, Path, Segment, Value};
use primitives::digest::Digest;

use super::write::document;
use super::{
    FamilySpec, Manifest, collector, drift_name, missing_name, owner_change_name, variables,
};

/// Hex digits shown of a config's hash.
const HASH_DIGITS: usize = 12;

/// Every setting that differs, ordered by its path below `spec`. Without `before`, all that `after` sets.
pub fn changes(before: Option<&Manifest>, after: &Manifest) -> Vec<Change> {
    let old = before.map_or_else(|| Value::Map(Map::new()), settings);
    let new = settings(after);
    let mut changes = Vec::new();
    compare(Some(&old), Some(&new), Path::root(), &mut changes);
    match (before, after) {
        (Some(Manifest::Family(before)), Manifest::Family(after)) => {
            changes.extend(role_order(before, after));
            changes.extend(variable_changes(Some(before), after));
            changes
        }
        (_, Manifest::Family(after)) => [changes, variable_changes(None, after)].concat(),
        // A webhook's URL can hold a token.
        (_, Manifest::Plan { .. }) => redact_changes(&changes, &old, &new),
        _ => changes,
    }
}

/// As [`changes`], for callers that show the differences of the roles' configs themselves.
pub fn setting_changes(before: Option<&FamilySpec>, after: &FamilySpec) -> Vec<Change> {
    let manifest = |family: &FamilySpec| Manifest::Family(Box::new(family.clone()));
    let mut changes = changes(before.map(manifest).as_ref(), &manifest(after));
    changes.retain(|change| {
        !matches!(change.path.segments(), [Segment::Key(roles), _, Segment::Key(key)] if roles == "roles" && key == "config")
    });
    changes
}

/// What an author changed between two versions of an overlay. Its config is compared key by key, and secrets are redacted.
pub fn overlay_changes(before: &Manifest, after: &Manifest) -> Vec<Change> {
    let config = Path::of(["config"]);
    let [old, new] = [before, after].map(|it| {
        let settings = settings(it);
        let text = settings.get(&config).and_then(Value::as_str);
        text.and_then(|it| proto::yaml::parse(it).ok())
            .unwrap_or_else(|| Value::Map(Map::new()))
    });
    let mut in_config = Vec::new();
    compare(Some(&old), Some(&new), Path::root(), &mut in_config);
    let in_config = redact_changes(&in_config, &old, &new)
        .into_iter()
        .map(|it| Change {
            path: config.join(&it.path),
            ..it
        });
    let others = changes(Some(before), after)
        .into_iter()
        .filter(|it| it.path != config);
    others.chain(in_config).collect()
}

/// One change as a line of text: `approvals: 2 → 0`.
pub fn change_text(change: &Change) -> String {
    let path = &change.path;
    match (&change.before, &change.after) {
        (Some(before), Some(after)) => format!("{path}: {before} → {after}"),
        (Some(before), None) => format!("{path} removed (was {before})"),
        (None, Some(after)) => format!("{path} added: {after}"),
        (None, None) => path.to_string(),
    }
}

fn settings(manifest: &Manifest) -> Value {
    let (_, document) = document(manifest, None);
    let spec = document.at(&["spec"]).and_then(Value::as_map);
    let mut spec = spec.cloned().unwrap_or_default();
    if let Manifest::Family(family) = manifest {
        let roles = roles_by_name(family, spec.get("roles"));
        spec.insert("roles".to_owned(), Value::Map(roles));
        spec.remove("variables");
        // An export omits defaults, but `approvals: 2 → 0` is clearer than a removed key.
        let settings = &family.settings;
        for (key, default) in [
            ("owner", family.owner.clone().into()),
            ("approvals", Value::Int(0)),
            ("policies", Value::List(vec![])),
            ("telemetry", Value::Bool(true)),
            ("durability", Value::Bool(true)),
            ("drift", drift_name(settings.drift).into()),
            ("missingComponents", missing_name(settings.missing).into()),
            (
                "ownerChange",
                owner_change_name(settings.owner_change).into(),
            ),
        ] {
            spec.entry(key.to_owned()).or_insert(default);
        }
    }
    Value::Map(spec)
}

/// One change for each value, or for each row that comes or goes. A changed secret is listed, redacted.
fn variable_changes(before: Option<&FamilySpec>, after: &FamilySpec) -> Vec<Change> {
    let side = |family: Option<&FamilySpec>, other: Option<&FamilySpec>| {
        let mut written = family?.variables.clone()?;
        // Redaction is slow, and most rows do not change.
        if let Some(other) = other.and_then(|it| it.variables.as_ref()) {
            written
                .rows
                .retain(|key, values| other.rows.get(key) != Some(values));
        }
        let shown = variables::redacted(&written, &family?.roles);
        Some([written, shown].map(|it| variables::write(&it)))
    };
    let sides = [side(before, Some(after)), side(Some(after), before)];
    if sides == [None, None] {
        return vec![];
    }
    let none = || Value::Map(Map::from([("values".to_owned(), Value::Map(Map::new()))]));
    let [[old, old_shown], [new, new_shown]] =
        sides.map(|it| it.unwrap_or_else(|| [none(), none()]));
    let mut changes = Vec::new();
    compare(Some(&old), Some(&new), Path::root(), &mut changes);
    let shown = |change: Change| Change {
        before: old_shown.get(&change.path).cloned(),
        after: new_shown.get(&change.path).cloned(),
        path: Path::of(["variables"]).join(&change.path),
        kind: change.kind,
    };
    changes.into_iter().map(shown).collect()
}

fn roles_by_name(family: &FamilySpec, exported: Option<&Value>) -> Map {
    let exported = exported.and_then(Value::as_list).unwrap_or_default();
    let mut roles = Map::new();
    for (role, fields) in family.roles.iter().zip(exported) {
        let mut fields = fields.as_map().cloned().unwrap_or_default();
        fields.remove("name");
        // An export has `merge` only for a complete config, so completing one would look like a change of this setting.
        fields.retain(|key, it| key != super::local_config::KEY || it.as_str() != Some("merge"));
        if let Some(collector) = &role.collector {
            fields.insert("collector".to_owned(), without_signatures(collector));
        }
        let role = &super::local_config::authored(role);
        let config = addon::with(&collector::unmarked(role), &[]);
        if let Some(listed) = fields.get_mut(super::addons::KEY) {
            *listed = Value::Map(addons_by_name(role));
        }
        for (key, config) in [("config", &config), ("baseline", &role.baseline)] {
            if let Some(body) = fields.get_mut(key) {
                *body = format!("hash {}", &delivery_hash(config).to_hex()[..HASH_DIGITS]).into();
            }
        }
        roles.insert(role.name.clone(), Value::Map(fields));
    }
    roles
}

/// Their configs appear as hashes, since they may hold secrets.
fn addons_by_name(role: &otelconfig::family::Role) -> Map {
    let entry = |it: &addon::Addon| {
        let mut files = addon::only(&role.config, &it.name);
        // An edit of the followed pipeline is no edit of the add-on.
        files.remove(&addon::File::Connection.of(&it.name));
        let hash = delivery_hash(&files);
        let fields = [
            ("selector", it.selector.to_string()),
            ("config", format!("hash {hash}")),
        ];
        let fields = fields.map(|(key, text)| (key.to_owned(), Value::from(text)));
        let follows = super::addons::follows::write(&it.follows);
        (
            it.name.clone(),
            Value::Map(follows.into_iter().chain(fields).collect()),
        )
    };
    role.addons.iter().map(entry).collect()
}

/// Signatures are long, so they appear as their hashes too.
fn without_signatures(collector: &Collector) -> Value {
    let mut shown = collector.clone();
    for signature in shown.packages.iter_mut().map(|it| &mut it.signature) {
        if !signature.is_empty() {
            *signature = format!("hash {}", Digest::of("signature", &[signature.as_bytes()]));
        }
    }
    collector::write(&shown)
}

/// Roles that `after` does not order go as they are written.
fn role_order(before: &FamilySpec, after: &FamilySpec) -> Option<Change> {
    let shared = |family: &FamilySpec, other: &FamilySpec| {
        let names = family.roles.iter().map(|role| role.name.as_str());
        let names = names.filter(|name| other.roles.iter().any(|role| role.name == *name));
        Value::List(names.map(Value::from).collect())
    };
    let (old, new) = (shared(before, after), shared(after, before));
    (old != new).then(|| Change {
        path: Path::of(["roles"]),
        kind: Kind::Changed,
        before: Some(old),
        after: Some(new),
    })
}

/// Unlike [`otelconfig::judge::diff::diff`], this names the items that a list gains or loses, and gives redaction marks no meaning.
fn compare(before: Option<&Value>, after: Option<&Value>, path: Path, changes: &mut Vec<Change>) {
    match (before, after) {
        _ if before == after => {}
        (Some(Value::Map(old)), Some(Value::Map(new))) => {
            for key in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                compare(old.get(key), new.get(key), path.key(key), changes);
            }
        }
        (Some(Value::List(old)), Some(Value::List(new)))
            if old.iter().chain(new).any(Value::is_container) =>
        {
            // Equal items at the end are skipped, so that a removed item does not change all that follow it.
            let pairs = old.iter().rev().zip(new.iter().rev());
            let same = pairs.take_while(|(old, new)| old == new).count();
            let (old, new) = (&old[..old.len() - same], &new[..new.len() - same]);
            for at in 0..old.len().max(new.len()) {
                compare(old.get(at), new.get(at), path.index(at), changes);
            }
        }
        _ => changes.push(Change {
            path,
            kind: match (before, after) {
                (None, _) => Kind::Added,
                (_, None) => Kind::Removed,
                _ => Kind::Changed,
            },
            before: before.cloned(),
            after: after.cloned(),
        }),
    }
}

#[cfg(test)]
mod tests;
