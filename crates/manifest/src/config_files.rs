//! A config in a manifest: inline, as several named files, or by its path.

use std::collections::BTreeMap;

use otelconfig::add::addon::{self, File};
use otelconfig::family::{ConfigFile, ConfigMap, Role};
use otelconfig::value::{Map, Value};

use super::reader::{Reader, join};

/// Name of a config in the map that a supervisor gets when the author names none.
pub(super) const CONFIG_NAME: &str = "collector.yaml";

/// `config: |` text, `config: {name: text}`, or `configFile: path`.
pub(super) fn body(
    map: &Map,
    at: &str,
    key: &str,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<ConfigMap> {
    let file_key = format!("{key}File");
    let file = |body: &str| ConfigFile::yaml(body.to_owned());
    match (map.get(key), reader.optional(map, at, &file_key)) {
        (Some(_), Some(_)) => {
            reader.mistake(at, format!("has both {key} and {file_key}: use one"));
            None
        }
        (None, None) => None,
        (None, Some(path)) => match files.get(&path) {
            Some(body) => Some(ConfigMap::from([(CONFIG_NAME.to_owned(), file(body))])),
            None => {
                reader.mistake_in(
                    &join(at, &file_key),
                    format!(
                        "{file_key} `{path}` was not found: it is read relative to the manifest"
                    ),
                );
                None
            }
        },
        (Some(Value::String(text)), None) => {
            Some(ConfigMap::from([(CONFIG_NAME.to_owned(), file(text))]))
        }
        (Some(Value::Map(named)), None) => {
            let mut config = ConfigMap::new();
            for (name, value) in named {
                match value.as_str() {
                    _ if [otelconfig::add::overlay::FILE, otelconfig::add::secret::FILE].contains(&name.as_str()) => reader.mistake(
                        join(at, key),
                        format!(
                            "has the file `{name}`, which Muster generates from overlays and secrets: remove it"
                        ),
                    ),
                    _ if name.starts_with(otelconfig::add::addon::PREFIX) => reader.mistake(
                        join(at, key),
                        format!(
                            "has the file `{name}`, whose name is reserved for `addons`: rename it"
                        ),
                    ),
                    Some(text) => {
                        config.insert(name.clone(), file(text));
                    }
                    None => reader.mistake(
                        format!("{}.{name}", join(at, key)),
                        format!(
                            "is {}: expected the config as a string (use `|`)",
                            value.kind()
                        ),
                    ),
                }
            }
            Some(config)
        }
        (Some(other), None) => {
            reader.mistake(
                join(at, key),
                format!(
                    "is {}: expected the config as a string (use `|`)",
                    other.kind()
                ),
            );
            None
        }
    }
}

/// The config of a role or of one of its add-ons, without the files that Muster generates. Null if it does not parse.
pub fn written_config(role: &Role, addon: Option<&str>) -> Value {
    let mut files = role.config.clone();
    files.retain(|key, _| match addon {
        Some(name) => *key == File::Config.of(name),
        None => {
            addon::owner(key).is_none()
                && key != otelconfig::add::telemetry::FILE
                && !otelconfig::add::durability::is_file(key)
                && !otelconfig::add::overlay::is_file(key)
        }
    });
    state::partition::merged_config(&files).unwrap_or_default()
}

/// The config of a role with all its add-ons and generated files. Null if it does not parse.
pub fn delivered_config(role: &Role) -> Value {
    state::partition::merged_config(&role.config).unwrap_or_default()
}
