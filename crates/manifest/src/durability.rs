//! `spec.durability` of a family, and the config file that it adds to each role.

use otelconfig::add::addon::{self, File};
use otelconfig::add::durability::{Durability, Edition, FILE, for_addon, is_file};
use otelconfig::family::{ConfigFile, ConfigMap, Role};
use otelconfig::value::{Map, Value};
use state::control::Declined;
use state::partition::merged_config;

use super::FamilySpec;
use super::fields::{map, text};
use super::reader::Reader;

const AT: &str = "spec.durability";
const DIRECTORY_BYTES_MAX: usize = 1024;

/// `None` unless the family chooses a directory.
pub(super) fn read(spec: &Map, reader: &mut Reader) -> Option<Durability> {
    let options = match spec.get("durability")? {
        Value::Bool(_) => return None,
        Value::Map(options) => options,
        other => {
            reader.mistake(
                AT,
                format!("is {}: use `false`, or `{{directory: PATH}}`", other.kind()),
            );
            return None;
        }
    };
    reader.known(options, AT, &["directory"]);
    let directory = reader.text(options, AT, "directory")?;
    if let Err(why) = check_directory(&directory) {
        reader.mistake(format!("{AT}.directory"), why.to_string());
    }
    Some(Durability { directory })
}

fn check_directory(path: &str) -> Result<(), String> {
    if path.len() > DIRECTORY_BYTES_MAX {
        return Err(format!("is longer than {DIRECTORY_BYTES_MAX} bytes"));
    }
    if path.contains(char::is_control) || path.trim() != path {
        return Err("has a control character or a space at one end: remove it, and write a Windows path in single quotes".to_owned());
    }
    if path
        .rsplit_once("${")
        .is_some_and(|(_, rest)| !rest.contains('}'))
    {
        return Err("has a reference without its closing `}`".to_owned());
    }
    // A relative path would move with the Supervisor's working directory.
    match path.as_bytes() {
        [b'/', ..] | [b'\\', b'\\', ..] | [b'$', b'{', ..] => Ok(()),
        [drive, b':', b'/' | b'\\', ..] if drive.is_ascii_alphabetic() => Ok(()),
        _ => Err("is not an absolute path: use one on the agents' hosts, such as /var/lib/otelcol/durability, or start it with ${env:NAME}".to_owned()),
    }
}

/// `None` for the default.
pub(super) fn write(durability: Option<&Durability>, declined: Declined) -> Option<Value> {
    let chosen = durability.map(|it| Value::Map(map([("directory", text(&it.directory))])));
    chosen.or(declined.durability.then_some(Value::Bool(false)))
}

/// Adds the generated file to a role's config.
pub(super) fn inject(durability: &Durability, role: &mut Role, reader: &mut Reader) {
    if let Err(why) = add_files(durability, role, Durability::generate) {
        reader.mistake(
            AT,
            format!(
                "cannot be added to the config of role `{}`: {why}",
                role.name
            ),
        );
    }
}

/// The files for a role and its add-ons. There are none if its config cannot take them.
pub(super) fn default_files(durability: &Durability, role: &Role) -> ConfigMap {
    let generators: [Generate; 2] = [Durability::generate, Durability::generate_unbatched];
    let generated = generators.into_iter().find_map(|generate| {
        let mut role = role.clone();
        add_files(durability, &mut role, generate).ok()?;
        role.config.retain(|key, _| is_file(key));
        Some(role.config)
    });
    generated.unwrap_or_default()
}

type Generate = fn(&Durability, &str, &Value) -> Result<Map, otelconfig::add::durability::Error>;

fn add_files(durability: &Durability, role: &mut Role, generate: Generate) -> Result<(), String> {
    let addons = addon::take(&mut role.config);
    let added = add_file(durability, role, generate);
    role.config.extend(addons);
    added.and_then(|()| add_to_addons(role, durability.edition()))
}

fn add_file(durability: &Durability, role: &mut Role, generate: Generate) -> Result<(), String> {
    if role.config.contains_key(FILE) {
        return Err(format!(
            "the file name `{FILE}` is reserved: rename that file"
        ));
    }
    if state::bridge::resource_keys(&role.config).is_some() {
        return Err("an opamp-bridge cannot merge another file into its resources: move the role to a family without it, and \
                    configure storage in the resources".to_owned());
    }
    // Validation reports a config that is missing or does not parse.
    let Some(Value::Map(own)) = merged_config(&role.config).filter(|_| !role.config.is_empty())
    else {
        return Ok(());
    };
    let generated = generate(durability, &role.name, &Value::Map(own.clone()));
    let generated = generated.map_err(|error| error.to_string())?;
    role.config.insert(
        FILE.to_owned(),
        file(generated.clone(), durability.edition()),
    );
    let merged = merged_config(&role.config).unwrap_or_default();
    otelconfig::add::overlay::verify(&own, &generated, &merged).map_err(|_| {
        format!("a file that is merged after `{FILE}` replaces its settings: give that file a name that sorts earlier")
    })
}

fn add_to_addons(role: &mut Role, edition: Edition) -> Result<(), String> {
    for name in role.addons.iter().map(|it| it.name.as_str()) {
        let of_role = role
            .config
            .get(FILE)
            .and_then(|it| proto::yaml::parse(&it.body).ok());
        let config = merged_config(&addon::with(&role.config, &[name]));
        let own = merged_config(&addon::only(&role.config, name));
        // Validation reports a config that does not parse.
        let (Some(config), Some(of_role), Some(own)) = (config, of_role, own) else {
            continue;
        };
        let generated = for_addon(&config, &of_role, &own, edition)
            .map_err(|error| format!("in add-on {name}, {error}"))?;
        if !generated.is_empty() {
            role.config
                .insert(File::Durability.of(name), file(generated, edition));
        }
    }
    Ok(())
}

/// Hashes cover this file, including its header.
fn file(generated: Map, edition: Edition) -> ConfigFile {
    ConfigFile::yaml(format!(
        "{}{}",
        edition.header(),
        proto::yaml::to_yaml(&Value::Map(generated))
    ))
}

impl FamilySpec {
    /// Takes the generated files of `stored` if nothing else differs, so that upgrading Muster changes no family.
    ///
    /// Until a family `has_defaults`, declining one changes nothing either, and its revisions may not have recorded that.
    pub fn keep_generated(&mut self, stored: &FamilySpec, has_defaults: bool) {
        let mut kept = self.clone();
        if !has_defaults && stored.settings.declined == Declined::default() {
            kept.settings.declined = Declined::default();
        }
        for (role, old) in kept.roles.iter_mut().zip(&stored.roles) {
            role.config.retain(|key, _| !is_file(key));
            let generated = old.config.iter().filter(|(key, _)| is_file(key));
            role.config
                .extend(generated.map(|(key, file)| (key.clone(), file.clone())));
        }
        if kept.revision_hash() == stored.revision_hash() {
            *self = kept;
        }
    }
}

/// `merged` with its receivers and exporters as their author wrote them, for comparison with an overlay's of the same ID.
pub(super) fn with_authored_components(config: &ConfigMap, mut merged: Map) -> Map {
    if config.contains_key(FILE) {
        let mut authored = config.clone();
        authored.retain(|key, _| !is_file(key));
        if let Some(Value::Map(mut authored)) = merged_config(&authored) {
            merged.extend(
                ["receivers", "exporters"]
                    .into_iter()
                    .filter_map(|it| authored.remove_entry(it)),
            );
        }
    }
    merged
}

/// Extends the file of overlays, `generated`, to protect the components that it adds to `merged`.
pub(super) fn protect_added(config: &ConfigMap, merged: &Map, generated: Map) -> Map {
    let Some(file) = config.get(FILE) else {
        return generated;
    };
    let whole = Value::Map(otelconfig::read::merge::over(merged.clone(), &generated));
    otelconfig::read::merge::over(
        generated,
        &otelconfig::add::durability::for_added_components(&whole, Edition::of(&file.body)),
    )
}

#[cfg(test)]
mod tests;
