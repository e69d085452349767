//! Reads and writes `kind: Overlay`.

mod compose;

use std::collections::BTreeMap;

use otelconfig::add::overlay::{self, Insertion, Overlay};
use otelconfig::add::variables::references;
use otelconfig::family::check_name;
use otelconfig::read::model::{Kind, SIGNALS};
use otelconfig::value::{Map, Value};
use primitives::selector::Version;
use state::control::Documents;

use super::config_files::{CONFIG_NAME, body};
use super::family::approvals;
use super::fields::{given, map, shown, text, texts};
use super::reader::Reader;
use super::{Manifest, drops, exceptions, leak_tests, sensitive};

pub use compose::{ComposeError, compose, compose_with_tenants, exempt_roles, trial_config};

/// The config is copied into every role of every selected family.
const CONFIG_BYTES_MAX: usize = 64 << 10;
const INSERTIONS_MAX: usize = 32;
const GLOB_BYTES_MAX: usize = 63;

const KEYS: &[&str] = &[
    "families",
    "exclude",
    "owners",
    "roles",
    "approvals",
    "config",
    "configFile",
    "insert",
    "tests",
    "minVersion",
    "sensitive",
    "exceptions",
    "mayDrop",
];

/// The manifest of a stored version. `None` for a version that removes the overlay, and for a secret.
pub fn overlay_manifest(documents: &Documents, name: &str, version: u64) -> Option<Manifest> {
    let spec = documents
        .overlay(name, version)
        .filter(|it| !it.is_removal() && !it.is_secret())?;
    let owner = documents
        .head(&overlay::qualified(name))?
        .value
        .owner
        .clone();
    Some(Manifest::Overlay {
        owner,
        spec: Box::new(spec),
    })
}

fn components(config: &str) -> Result<Value, String> {
    match proto::yaml::parse(config).map_err(|error| format!("is not valid YAML: {error}"))? {
        Value::Map(sections) => Ok(Value::Map(otelconfig::read::merge::into_expanded(sections))),
        other => Err(format!("is {}: expected a map of components", other.kind())),
    }
}

pub(super) fn read(
    document: &Map,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<Manifest> {
    let (metadata, spec) = reader.sections(document, &["name", "owner"], KEYS)?;
    let name = reader.text(metadata, "metadata", "name")?;
    let owner = reader
        .optional(metadata, "metadata", "owner")
        .unwrap_or_default();
    let insert = reader.list(spec, "spec", "insert").iter().enumerate();
    let insert = insert.filter_map(|(at, it)| insertion(it, &format!("spec.insert[{at}]"), reader));
    let mut overlay = Overlay {
        insert: insert.collect(),
        families: match spec.contains_key("families") {
            true => reader.words(spec, "spec", "families"),
            false => vec!["*".to_owned()],
        },
        exclude: reader.words(spec, "spec", "exclude"),
        owners: reader.words(spec, "spec", "owners"),
        roles: reader.words(spec, "spec", "roles"),
        approvals: approvals(spec, reader),
        tests: leak_tests::read(spec, reader),
        min_version: min_version(spec, "spec", reader),
        exceptions: exceptions::read(spec, reader),
        may_drop: drops::of_overlay(spec, reader),
        name,
        ..Overlay::default()
    };
    check_names(&overlay, reader);
    if spec.contains_key("sensitive") {
        sensitive::read(spec, &mut overlay, reader)?;
    } else {
        overlay.config = config(spec, files, reader)?;
        reader
            .allowance
            .admit_overlay(&overlay.name, &overlay.config)?;
        if components(&overlay.config).is_ok_and(|it| references(&it) != Ok(vec![])) {
            reader.mistake(
                "spec.config",
                "uses a variable: only a family's own configs can",
            );
        }
        if components(&overlay.config)
            .is_ok_and(|it| !otelconfig::add::secret::names(&it).is_empty())
        {
            reader.mistake(
                "spec.config",
                "uses a secret: only a family's own configs can",
            );
        }
        check_components(&overlay, reader);
    }
    Some(Manifest::Overlay {
        owner,
        spec: Box::new(overlay),
    })
}

pub(super) fn min_version(fields: &Map, at: &str, reader: &mut Reader) -> Option<Version> {
    let text = reader.optional(fields, at, "minVersion")?;
    let version = Version::parse(&text);
    if version.is_none() {
        reader.mistake(
            format!("{at}.minVersion"),
            format!("is `{text}`: use a collector version, such as 0.150.0"),
        );
    }
    version
}

fn config(spec: &Map, files: &BTreeMap<String, String>, reader: &mut Reader) -> Option<String> {
    if !spec.contains_key("configFile") && spec.get("config").and_then(Value::as_str).is_none() {
        reader.mistake(
            "spec.config",
            "must define the components as a string (use `|`), unless spec.configFile names a file",
        );
        return None;
    }
    let config = body(spec, "spec", "config", files, reader)?
        .remove(CONFIG_NAME)?
        .body;
    if config.len() > CONFIG_BYTES_MAX {
        reader.mistake(
            "spec.config",
            format!(
                "has {} bytes: the limit is {CONFIG_BYTES_MAX}",
                config.len()
            ),
        );
        return None;
    }
    Some(config)
}

fn insertion(value: &Value, at: &str, reader: &mut Reader) -> Option<Insertion> {
    let fields = reader.map(value, at)?;
    reader.known(
        fields,
        at,
        &["receiver", "processor", "exporter", "pipelines", "at"],
    );
    let kinds: Vec<Kind> = Kind::STAGES
        .into_iter()
        .filter(|it| fields.contains_key(&it.to_string()))
        .collect();
    let [kind] = kinds[..] else {
        reader.mistake(
            at,
            "must have exactly one of `receiver`, `processor` and `exporter`",
        );
        return None;
    };
    let pipelines = reader.words(fields, at, "pipelines");
    for name in pipelines
        .iter()
        .filter(|it| !SIGNALS.contains(&otelconfig::read::model::type_of(it)))
    {
        reader.mistake(
            format!("{at}.pipelines"),
            format!(
                "has `{name}`: use {}, or a pipeline's ID",
                SIGNALS.join(", ")
            ),
        );
    }
    let position = reader.either(fields, at, "at", ["first", "last"]);
    Some(Insertion {
        id: reader.text(fields, at, &kind.to_string())?,
        first: position.as_deref() == Some("first"),
        kind,
        pipelines,
    })
}

fn check_names(overlay: &Overlay, reader: &mut Reader) {
    let names = [
        (
            "metadata.name",
            "overlay",
            std::slice::from_ref(&overlay.name),
        ),
        ("spec.exclude", "excluded family", &overlay.exclude),
        ("spec.roles", "role", &overlay.roles),
    ];
    for (field, what, names) in names {
        let errors = names.iter().filter_map(|name| check_name(what, name).err());
        errors.for_each(|error| reader.mistake_in(field, error.to_string()));
    }
    if overlay.families.is_empty() {
        reader.mistake(
            "spec.families",
            "is empty: list names or globs, or leave it out to select every family",
        );
    }
    check_family_globs("spec.families", &overlay.families, reader);
}

pub(super) fn check_family_globs(at: &str, globs: &[String], reader: &mut Reader) {
    let is_symbol = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-*?".contains(c);
    for glob in globs {
        if !(1..=GLOB_BYTES_MAX).contains(&glob.len()) || !glob.chars().all(is_symbol) {
            reader.mistake(
                at,
                format!("has `{glob}`: use a family's name, with * and ? as wildcards"),
            );
        }
    }
}

fn check_components(overlay: &Overlay, reader: &mut Reader) {
    let components = match components(&overlay.config) {
        Ok(components) => components,
        Err(why) => return reader.mistake("spec.config", why.to_string()),
    };
    if !(1..=INSERTIONS_MAX).contains(&overlay.insert.len()) {
        reader.mistake("spec.insert", format!("must have 1 to {INSERTIONS_MAX} entries, such as {{processor: ID, pipelines: [logs]}}"));
    }
    for (at, Insertion { kind, id, .. }) in overlay.insert.iter().enumerate() {
        if components.at(&[kind.section(), id]).is_none() {
            reader.mistake(
                format!("spec.insert[{at}]"),
                format!("names {kind} `{id}`, which spec.config does not define"),
            );
        }
        if overlay.insert[..at]
            .iter()
            .any(|it| (it.kind, &it.id) == (*kind, id))
        {
            reader.mistake(
                format!("spec.insert[{at}]"),
                format!("repeats {kind} `{id}`: list all its pipelines in one entry"),
            );
        }
    }
    for (section, defined) in components.as_map().into_iter().flatten() {
        let kind = Kind::of_section(section).filter(|it| *it != Kind::Connector);
        let Some((kind, defined)) = kind.zip(defined.as_map()) else {
            reader.mistake("spec.config", format!("has `{section}`: use only maps of receivers, processors, exporters and extensions"));
            continue;
        };
        let is_inserted = |id: &String| {
            overlay
                .insert
                .iter()
                .any(|it| (it.kind, &it.id) == (kind, id))
        };
        for id in defined
            .keys()
            .filter(|id| kind != Kind::Extension && !is_inserted(id))
        {
            reader.mistake(
                "spec.config",
                format!(
                    "defines {kind} `{id}`, which spec.insert does not name: insert or remove it"
                ),
            );
        }
    }
}

/// The fields of `spec`, without defaults.
pub(super) fn write(overlay: &Overlay) -> Map {
    let insertion = |it: &Insertion| {
        let mut fields = Map::from([(it.kind.to_string(), text(&it.id))]);
        fields.extend(texts("pipelines", &it.pipelines));
        fields.extend(it.first.then(|| ("at".to_owned(), text("first"))));
        Value::Map(fields)
    };
    let insert = Value::List(overlay.insert.iter().map(insertion).collect());
    let mut fields = match &overlay.sensitive {
        Some(it) => map([("sensitive", sensitive::write(it, overlay))]),
        None => given([
            ("config", Some(text(&overlay.config))),
            ("insert", Some(insert)),
            ("minVersion", overlay.min_version.as_ref().map(shown)),
        ]),
    };
    fields.extend(texts("families", &overlay.families));
    fields.extend(texts("exclude", &overlay.exclude));
    fields.extend(texts("owners", &overlay.owners));
    fields.extend(texts("roles", &overlay.roles));
    let approvals = Value::Int(overlay.approvals.into());
    fields.extend((overlay.approvals > 0).then(|| ("approvals".to_owned(), approvals)));
    fields.extend(leak_tests::write(overlay.written_tests()));
    fields.extend(exceptions::write(&overlay.exceptions));
    fields.extend(drops::write(&overlay.may_drop));
    fields
}

#[cfg(test)]
mod tests;
