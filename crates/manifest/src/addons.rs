//! `addons` of a role. Their configs become files of the role's config map.

mod copies;
pub(super) mod follows;

pub(super) use copies::left_behind;

use std::collections::BTreeMap;

use otelconfig::add::addon::{self, ADDONS_MAX, Addon, File, PREFIX};
use otelconfig::family::{ConfigFile, Role, check_name};
use otelconfig::value::{Map, Value};

use super::config_files::{CONFIG_NAME, body};
use super::reader::{Reader, join};
use super::scalar::selector;

pub(super) const KEY: &str = "addons";

/// Adds them to a role that has only its own files so far.
pub(super) fn read(
    fields: &Map,
    at: &str,
    files: &BTreeMap<String, String>,
    role: &mut Role,
    reader: &mut Reader,
) {
    let (written, list) = (reader.list(fields, at, KEY), join(at, KEY));
    if written.len() > ADDONS_MAX {
        return reader.mistake(
            list,
            format!("has {} add-ons: use at most {ADDONS_MAX}", written.len()),
        );
    }
    let is_later = |key: &&String| !written.is_empty() && (key.is_empty() || key.as_str() > PREFIX);
    if let Some(key) = role.config.keys().find(is_later) {
        reader.mistake(join(at, "config"), format!("has the file `{key}`, which would be merged over its add-ons: start its name with a letter or a digit"));
    }
    for (i, value) in written.iter().enumerate() {
        let at = format!("{list}[{i}]");
        let Some((addon, file)) = one(value, &at, files, reader) else {
            continue;
        };
        match role.config.insert(File::Config.of(&addon.name), file) {
            Some(_) => reader.mistake(
                join(&at, "name"),
                format!(
                    "is `{}`, like another add-on of this role: rename one",
                    addon.name
                ),
            ),
            None => role.addons.push(addon),
        }
    }
    role.addons.sort_by(|one, other| one.name.cmp(&other.name));
}

fn one(
    value: &Value,
    at: &str,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<(Addon, ConfigFile)> {
    let fields = reader.map(value, at)?;
    let keys = [
        "name",
        "selector",
        "follows",
        "exporter",
        "config",
        "configFile",
    ];
    reader.known(fields, at, &keys);
    let follows = follows::read(fields, at, reader);
    let name = reader.text(fields, at, "name");
    let selector = selector(fields, at, "selector", reader);
    if !fields.contains_key("configFile") && fields.get("config").and_then(Value::as_str).is_none()
    {
        reader.mistake(
            at,
            "needs `config` (inline text, with `|`) or `configFile` (a relative path)",
        );
        return None;
    }
    let file = body(fields, at, "config", files, reader)?.remove(CONFIG_NAME)?;
    let (name, selector) = (name?, selector?);
    if let Err(error) = check_name("add-on", &name) {
        reader.mistake_in(&join(at, "name"), error.to_string());
        return None;
    }
    Some((
        Addon {
            name,
            selector,
            follows,
        },
        file,
    ))
}

/// It parses the role's config, so call it once that is known to be small enough.
pub(super) fn refuse_bridge(role: &Role, at: &str, reader: &mut Reader) {
    if !role.addons.is_empty()
        && state::bridge::resource_keys(&addon::with(&role.config, &[])).is_some()
    {
        reader.mistake(join(at, KEY), "cannot be merged into the resources of an opamp-bridge: use another role for those agents");
    }
}

/// Runs `generate` on the roles without their add-ons, so that no add-on changes a file that other agents get.
pub(super) fn apart(roles: &mut [Role], generate: impl FnOnce(&mut [Role])) {
    let taken = Vec::from_iter(roles.iter_mut().map(|it| addon::take(&mut it.config)));
    generate(roles);
    for (role, files) in roles.iter_mut().zip(taken) {
        role.config.extend(files);
    }
}

#[cfg(test)]
mod tests;
