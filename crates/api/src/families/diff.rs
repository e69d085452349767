//! The differences between two revisions of a family.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use control::documents::lookup;
use control::documents::refusals::NotFound;
use control::revisions::checks;
use control::typed;
use manifest::text_diff::{self, invisible_change, normalized};
use manifest::{setting_changes, spec_of};
use otelconfig::judge::diff::{Change, EffectKind, Kind, masked_effects};
use otelconfig::value::{Path, Value};
use partition::control::files;
use partition::control::masks;
use partition::control::variables::{self, Merged};
use partition::control::{Documents, config_map};
use partition::merged_config;
use proto::api::diff_revisions_response::RoleDiff;
use proto::{api, store};

/// How long the search for the smallest diff may take, for all roles together.
pub(crate) const DIFF_TIME: Duration = Duration::from_millis(500);

/// A role, and a copy that has its baseline as `config`, so that both are redacted and compared alike.
type Bodies = [store::Role; 2];

pub(crate) fn revision_diff(
    documents: &Documents,
    request: &api::DiffRevisionsRequest,
    hidden: crate::redaction::Hidden,
) -> Result<api::DiffRevisionsResponse, NotFound> {
    let name = &request.family;
    let family = lookup::family(documents, name)?;
    let after = lookup::revision(documents, name, request.to)?;
    let (to, last) = (after.number, documents.last_stable(family));
    let from = match request.from {
        0 if last != to => last,
        0 => previous(documents, name, to),
        from => from,
    };
    let before = (from != 0).then(|| lookup::revision(documents, name, from));
    let before = before.transpose()?;
    let (mut old, mut new) = (before.map(roles_of).unwrap_or_default(), roles_of(after));
    crate::redaction::hide_in_roles(old.values_mut().chain(new.values_mut()).flatten(), hidden);
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let time = DIFF_TIME / u32::try_from(names.len().max(1)).unwrap_or(u32::MAX);
    let roles: Vec<RoleDiff> = names
        .into_iter()
        .map(|name| role_diff(name, old.get(name), new.get(name), time))
        .collect();
    let (old, new) = (before.map(|r| spec_of(family, r)), spec_of(family, after));
    let mut changes = setting_changes(old.as_ref(), &new);
    if let Some(before) = before {
        changes.extend(invisible_changes(before, after, &roles, changes.is_empty()));
    }
    let findings = old.map(|old| checks::weakened(from, &old, &new));
    Ok(api::DiffRevisionsResponse {
        from,
        to,
        roles,
        setting_changes: changes.iter().map(typed::change).collect(),
        findings: findings.unwrap_or_default(),
        effects: effects(before, after),
    })
}

/// Compares each role row by row, as rendered for its agents.
fn effects(before: Option<&store::Revision>, after: &store::Revision) -> Vec<api::Effect> {
    let (old_table, new_table) = (before.and_then(variables::of), variables::of(after));
    let [old_table, new_table] = [old_table.as_ref(), new_table.as_ref()];
    let rows = new_table.or(old_table).into_iter().flat_map(|it| it.all());
    let mut keys: Vec<&str> = rows.map(|(key, _)| key).collect();
    if keys.is_empty() {
        keys.push("");
    }
    let mask = masks::of_revision(after);
    let mut all = typed::Effects::default();
    for role in &after.roles {
        let mut old_roles = before.iter().flat_map(|it| &it.roles);
        let old_role = old_roles.find(|it| it.name == role.name);
        let merged = |role: &store::Role| Merged::of(&config_map(&role.config));
        let (old, Some(new)) = (old_role.and_then(merged), merged(role)) else {
            continue;
        };
        let is_same_text = old_role.is_some_and(|it| it.config == role.config);
        for key in &keys {
            let [was, is] = [old_table, new_table].map(|table| table?.values(key));
            if is_same_text && was == is {
                continue;
            }
            // A new row is compared with another one, because what all rows share is not new. It has no listener to lose.
            let other = old_table.and_then(|it| it.rows.values().next());
            let is_new_row = was.is_none() && other.is_some();
            let old = old
                .as_ref()
                .map_or(Value::Null, |it| it.with(was.or(other)));
            let mut effects = masked_effects(&old, &new.with(is), &mask);
            effects.retain(|it| !is_new_row || it.kind != EffectKind::ListenerRemoved);
            all.add(&role.name, &effects, 0);
        }
    }
    all.finish()
}

/// 0 if there is none. It need not be `number - 1`, since numbers continue after a family is deleted.
fn previous(documents: &Documents, family: &str, number: u64) -> u64 {
    let numbers = documents
        .revisions
        .summaries(family)
        .map(|revision| revision.number);
    numbers.rev().find(|earlier| *earlier < number).unwrap_or(0)
}

/// The hashes of what differs although nothing shows it: a hidden secret, or a setting of a newer release.
fn invisible_changes(
    before: &store::Revision,
    after: &store::Revision,
    roles: &[RoleDiff],
    same_settings: bool,
) -> Vec<Change> {
    let change = |path: Path, old: String, new: String| {
        (old != new).then(|| Change {
            path,
            kind: Kind::Changed,
            before: Some(format!("hash {old}").into()),
            after: Some(format!("hash {new}").into()),
        })
    };
    let is_blank = |diff: &&RoleDiff| diff.text.is_empty();
    let of_role = |diff: &RoleDiff| {
        let hash = |revision: &store::Revision| {
            let role = revision.roles.iter().find(|role| role.name == diff.role)?;
            Some(files::delivery(&role.config).to_hex())
        };
        let path = Path::of(["roles", &diff.role, "config"]);
        change(path, hash(before)?, hash(after)?)
    };
    let mut changes: Vec<Change> = roles.iter().filter(is_blank).filter_map(of_role).collect();
    if same_settings && changes.is_empty() && roles.iter().all(|diff| is_blank(&diff)) {
        let (old, new) = (hex::encode(&before.hash), hex::encode(&after.hash));
        changes.extend(change(Path::root(), old, new));
    }
    changes
}

fn roles_of(revision: &store::Revision) -> BTreeMap<String, Bodies> {
    let bodies = |role: &store::Role| {
        let baseline = store::Role {
            config: role.baseline.clone(),
            ..store::Role::default()
        };
        (role.name.clone(), [role.clone(), baseline])
    };
    revision.roles.iter().map(bodies).collect()
}

fn role_text([role, baseline]: &Bodies) -> String {
    let mut text = format!(
        "selector: {}\nafter: [{}]\n",
        role.selector,
        role.after.join(", ")
    );
    for addon in &role.addons {
        text.push_str(&format!("add-on {}: {}\n", addon.name, addon.selector));
    }
    for (label, files) in [("", &role.config), ("baseline ", &baseline.config)] {
        for (name, file) in files {
            let body = files::text(file);
            text.push_str(&format!("--- {label}{name}\n{body}"));
            if !body.ends_with('\n') {
                text.push('\n');
            }
        }
    }
    text
}

fn role_diff(
    name: &str,
    before: Option<&Bodies>,
    after: Option<&Bodies>,
    time: Duration,
) -> RoleDiff {
    let [old, new] = [before, after].map(|role| role.map(role_text).unwrap_or_default());
    let unified = text_diff::unified(&normalized(&old), &normalized(&new), Instant::now() + time);
    let mut changes = Vec::new();
    for (at, root) in [Path::root(), Path::of(["baseline"])].iter().enumerate() {
        let [old, new] = [before, after].map(|role| {
            let merged = role.and_then(|role| merged_config(&config_map(&role[at].config)));
            // A new role without a baseline adds none.
            merged.filter(|merged| merged.as_map().is_none_or(|map| !map.is_empty()))
        });
        let diff =
            otelconfig::judge::diff::diff(&old.unwrap_or(Value::Null), &new.unwrap_or(Value::Null));
        changes.extend(diff.changes().iter().map(|change| Change {
            path: root.join(&change.path),
            ..change.clone()
        }));
    }
    RoleDiff {
        role: name.to_owned(),
        text: unified,
        line_endings: invisible_change(&old, &new).unwrap_or_default(),
        config_changes: changes.iter().map(typed::change).collect(),
    }
}
