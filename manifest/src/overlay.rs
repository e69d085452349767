//! `kind: Overlay`, and its composition into a family's roles.

use std::collections::BTreeMap;

use fleet::components::Kind;
use fleet::digest::Digest;
use fleet::family::{ConfigFile, ConfigMap, Role, check_name, delivery_hash};
use fleet::leak_test::Signal;
use fleet::memo::Memo;
use fleet::overlay::{self, FILE, Insertion, Overlay};
use fleet::search::SIGNALS;
use fleet::selector::Version;
use fleet::sensitive::branch;
use fleet::telemetry::{self, Telemetry};
use fleet::value::{Map, Value};
use fleet::variables::references;
use state::control::{Documents, files};
use state::partition::merged_config;

use super::family::{CONFIG_NAME, CONTENT_TYPE, approvals, body};
use super::reader::Reader;
use super::write::{map, text, texts};
use super::{Manifest, durability, exceptions, leak_tests, sensitive};

const INSERTABLE: [Kind; 3] = [Kind::Receiver, Kind::Processor, Kind::Exporter];

/// The config is copied into every role of every selected family.
const CONFIG_BYTES_MAX: usize = 64 << 10;
const INSERTIONS_MAX: usize = 32;
const GLOB_BYTES_MAX: usize = 63;

/// Displays as one sentence that names the overlay, the family, the role and the cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "overlay {overlay} cannot be composed into the {field} of family {family}, role {role}: {cause}"
)]
pub struct ComposeError {
    pub overlay: String,
    pub family: String,
    pub role: String,
    /// `config` or `baseline`.
    pub field: &'static str,
    pub cause: Box<overlay::Error>,
}

/// Returns the roles with these overlays, in place of any that they had. Each overlay comes with the roles that are
/// exempt from it, and they apply in the order given, except that masking comes last.
pub fn compose(
    family: &str,
    roles: &[Role],
    overlays: &[(&Overlay, &[String])],
) -> Result<Vec<Role>, ComposeError> {
    let forms = Vec::from_iter(overlays.iter().map(|(overlay, _)| {
        let form = overlay.for_family(family);
        form.map(|it| {
            (
                Digest::of(
                    "muster.form.v1",
                    &[
                        it.hash().as_bytes(),
                        it.name.as_bytes(),
                        it.config.as_bytes(),
                    ],
                ),
                it,
            )
        })
    }));
    let mut roles = roles.to_vec();
    for role in &mut roles {
        let error = |overlay: &Overlay, field, cause| ComposeError {
            overlay: overlay.name.clone(),
            family: family.to_owned(),
            role: role.name.clone(),
            field,
            cause: Box::new(cause),
        };
        let mut applying = vec![];
        for ((overlay, exempt), form) in overlays.iter().zip(&forms) {
            match form {
                _ if exempt.contains(&role.name) => {}
                Ok((hash, form)) => applying.push((&**form, *hash)),
                Err(what) => {
                    return Err(error(
                        overlay,
                        "config",
                        overlay::Error::NeedsNative(what.clone()),
                    ));
                }
            }
        }
        applying.sort_by_key(|(overlay, _)| overlay.sensitive.is_some());
        for (field, config) in [
            ("config", &mut role.config),
            ("baseline", &mut role.baseline),
        ] {
            config.remove(FILE);
            add_cached_file(config, &applying)
                .map_err(|(overlay, cause)| error(overlay, field, cause))?;
        }
    }
    Ok(roles)
}

/// The roles that an overlay does not select.
pub fn exempt_roles(overlay: &Overlay, roles: &[Role]) -> Vec<String> {
    let names = roles.iter().map(|role| role.name.clone());
    names.filter(|name| !overlay.selects_role(name)).collect()
}

/// An apply, a preview and a start each compose the same config several times. Each overlay comes with its hash.
fn add_cached_file<'o>(
    config: &mut ConfigMap,
    overlays: &[(&'o Overlay, Digest)],
) -> Result<(), (&'o Overlay, overlay::Error)> {
    /// The files share their large parts, so each is weighted by the team's config.
    static COMPOSED: Memo<proto::store::ConfigFile> = Memo::new(32 << 20);
    let hashes = overlays.iter().flat_map(|(_, hash)| *hash.as_bytes());
    let key = Digest::of(
        "muster.composition.v1",
        &[delivery_hash(config).as_bytes(), &Vec::from_iter(hashes)],
    );
    if let Some(file) = COMPOSED.get(&key) {
        let (body, content_type) = (files::text(&file).into_owned(), file.content_type);
        config.insert(FILE.to_owned(), ConfigFile { body, content_type });
        return Ok(());
    }
    let weight = config
        .values()
        .map(|it| it.body.len())
        .sum::<usize>()
        .max(4 << 10);
    let forms = Vec::from_iter(overlays.iter().map(|(form, _)| *form));
    add_file(config, &forms)?;
    if let Some(file) = config.get(FILE) {
        COMPOSED.get_or(key, weight, || files::of(&file.body, &file.content_type));
    }
    Ok(())
}

fn add_file<'o>(
    config: &mut ConfigMap,
    overlays: &[&'o Overlay],
) -> Result<(), (&'o Overlay, overlay::Error)> {
    let Some(first) = overlays.first().filter(|_| !config.is_empty()) else {
        return Ok(());
    };
    if state::bridge::resource_keys(config).is_some() {
        return Err((first, overlay::Error::Bridge));
    }
    let Some(Value::Map(authored)) = merged_config(config) else {
        return Err((first, overlay::Error::Unreadable));
    };
    let (mut generated, mut names, mut min_version) = (Map::new(), Vec::new(), None);
    let base = durability::with_authored_components(config, authored.clone());
    for overlay in overlays {
        let components = &components(&overlay.config).unwrap_or_default();
        let next = overlay::compose(&base, generated.clone(), overlay, components);
        let next = next.map_err(|cause| (*overlay, cause))?;
        if next != generated {
            names.push(overlay.name.as_str());
            min_version = min_version.max(overlay.min_version.as_ref());
        }
        generated = next;
    }
    if generated.is_empty() {
        return Ok(());
    }
    generated = durability::protect_added(config, &authored, generated);
    if !config.contains_key(telemetry::FILE) {
        generated = with_reader(generated, &authored);
    }
    // Delivery hashes cover this text. It names no version, so a version that changes nothing here restarts no collector.
    let yaml = proto::yaml::to_yaml(&Value::Map(generated.clone()));
    let needs: String = min_version
        .iter()
        .map(|it| format!("{}{it}\n", overlay::NEEDS))
        .collect();
    let file = ConfigFile {
        body: format!(
            "# Generated by Muster from overlays: {}.\n{needs}{yaml}",
            names.join(", ")
        ),
        content_type: CONTENT_TYPE.to_owned(),
    };
    config.insert(FILE.to_owned(), file);
    let merged = merged_config(config).unwrap_or_default();
    overlay::verify(&authored, &generated, &merged).map_err(|cause| (*first, cause))
}

/// Counts reach Muster with the collector's own metrics. A config that cannot have the reader stays masked, but blind.
fn with_reader(generated: Map, authored: &Map) -> Map {
    // Only a counter adds connectors.
    let reader = generated
        .contains_key(Kind::Connector.section())
        .then(|| Telemetry::default().overlay(&Value::Map(authored.clone())));
    match reader {
        Some(Ok(Value::Map(reader))) => fleet::merge::over(generated, &reader),
        _ => generated,
    }
}

/// The overlay's components alone, in one pipeline for each signal that has them in a composed config. Many families share
/// it, so a collector validates it once. `None` if the overlay adds nothing to that config.
pub fn trial_config(overlay: &Overlay, composed: &ConfigMap) -> Option<ConfigMap> {
    let generated = proto::yaml::parse(&composed.get(FILE)?.body).ok()?;
    if let Some(sensitive) = &overlay.sensitive {
        return generated_trial(overlay, sensitive.counter);
    }
    let mut used: BTreeMap<&str, Vec<&Insertion>> = BTreeMap::new();
    for (id, pipeline) in generated.at(&["service", "pipelines"])?.as_map()? {
        let lists = |it: &&Insertion| {
            let list = pipeline.at(&[it.kind.section()]).and_then(Value::as_list);
            list.is_some_and(|ids| ids.contains(&text(&it.id)))
        };
        used.entry(fleet::components::type_of(id))
            .or_default()
            .extend(overlay.insert.iter().filter(lists));
    }
    used.retain(|_, insertions| !insertions.is_empty());
    let pipeline = |insertions: &[&Insertion]| {
        let list = |kind: Kind| {
            let ids = overlay
                .insert
                .iter()
                .filter(|it| it.kind == kind && insertions.contains(it));
            let ids = ids
                .map(|it| text(&it.id))
                .chain((kind != Kind::Processor).then(|| text("nop/trial")));
            (kind.section().to_owned(), Value::List(ids.collect()))
        };
        Value::Map(INSERTABLE.map(list).into())
    };
    let pipelines = used
        .iter()
        .map(|(signal, it)| (signal.to_string(), pipeline(it)));
    let nop = || Value::Map(map([("nop/trial", Value::Null)]));
    let service = Value::Map(map([("pipelines", Value::Map(pipelines.collect()))]));
    let frame = map([
        ("receivers", nop()),
        ("exporters", nop()),
        ("service", service),
    ]);
    with_components(frame, overlay).filter(|_| !used.is_empty())
}

/// What was generated from patterns supports every signal.
fn generated_trial(overlay: &Overlay, counter: u32) -> Option<ConfigMap> {
    let list = |ids: Vec<&str>| Value::List(ids.into_iter().map(text).collect());
    let pipeline = Value::Map(map([
        ("receivers", list(vec!["nop/trial"])),
        (
            "processors",
            list(overlay.insert.iter().map(|it| &*it.id).collect()),
        ),
        ("exporters", list(vec![&branch::entry(counter)])),
    ]));
    let pipelines = Signal::ALL.map(|it| (it.name().to_owned(), pipeline.clone()));
    let frame = map([
        ("receivers", Value::Map(map([("nop/trial", Value::Null)]))),
        (
            "service",
            Value::Map(map([("pipelines", Value::Map(pipelines.into()))])),
        ),
    ]);
    with_components(frame, overlay)
}

fn with_components(frame: Map, overlay: &Overlay) -> Option<ConfigMap> {
    let config = fleet::merge::over(frame, components(&overlay.config).ok()?.as_map()?);
    let file = ConfigFile {
        body: proto::yaml::to_yaml(&Value::Map(config)),
        content_type: CONTENT_TYPE.to_owned(),
    };
    Some(ConfigMap::from([(CONFIG_NAME.to_owned(), file)]))
}

/// The manifest of a stored version. `None` for a version that removes the overlay.
pub fn overlay_manifest(documents: &Documents, name: &str, version: u64) -> Option<Manifest> {
    let spec = documents
        .overlay(name, version)
        .filter(|it| !it.is_removal())?;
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
        Value::Map(sections) => Ok(Value::Map(fleet::merge::expand(&sections))),
        other => Err(format!("is {}: expected a map of components", other.kind())),
    }
}

pub(super) fn read(
    document: &Map,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<Manifest> {
    let metadata = reader.field(document, "", "metadata");
    let spec = reader.field(document, "", "spec")?;
    let metadata = metadata?;
    reader.metadata(metadata, &["name", "owner"]);
    let keys = [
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
    ];
    reader.known(spec, "spec", &keys);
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
        name,
        ..Overlay::default()
    };
    check_names(&overlay, reader);
    if spec.contains_key("sensitive") {
        sensitive::read(spec, &mut overlay, reader)?;
    } else {
        overlay.config = config(spec, files, reader)?;
        if components(&overlay.config).is_ok_and(|it| references(&it) != Ok(vec![])) {
            reader.mistake("spec.config uses a variable: only a family's own configs can");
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
        reader.mistake(format!(
            "{at}.minVersion is `{text}`: use a collector version, such as 0.150.0"
        ));
    }
    version
}

fn config(spec: &Map, files: &BTreeMap<String, String>, reader: &mut Reader) -> Option<String> {
    if !spec.contains_key("configFile") && spec.get("config").and_then(Value::as_str).is_none() {
        reader.mistake("spec.config must define the components as a string (use `|`), unless spec.configFile names a file");
        return None;
    }
    let config = body(spec, "spec", "config", files, reader)?
        .remove(CONFIG_NAME)?
        .body;
    if config.len() > CONFIG_BYTES_MAX {
        reader.mistake(format!(
            "spec.config has {} bytes: the limit is {CONFIG_BYTES_MAX}",
            config.len()
        ));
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
    let kinds: Vec<Kind> = INSERTABLE
        .into_iter()
        .filter(|it| fields.contains_key(&it.to_string()))
        .collect();
    let [kind] = kinds[..] else {
        reader.mistake(format!(
            "{at} must have exactly one of `receiver`, `processor` and `exporter`"
        ));
        return None;
    };
    let pipelines = reader.words(fields, at, "pipelines");
    for name in pipelines
        .iter()
        .filter(|it| !SIGNALS.contains(&fleet::components::type_of(it)))
    {
        reader.mistake(format!(
            "{at}.pipelines has `{name}`: use {}, or a pipeline's ID",
            SIGNALS.join(", ")
        ));
    }
    let position = reader.optional(fields, at, "at");
    if let Some(other) = position
        .as_ref()
        .filter(|it| !["first", "last"].contains(&it.as_str()))
    {
        reader.mistake(format!("{at}.at is `{other}`: use `first` or `last`"));
    }
    Some(Insertion {
        id: reader.text(fields, at, &kind.to_string())?,
        first: position.as_deref() == Some("first"),
        kind,
        pipelines,
    })
}

fn check_names(overlay: &Overlay, reader: &mut Reader) {
    let names = [
        ("overlay", std::slice::from_ref(&overlay.name)),
        ("excluded family", &overlay.exclude),
        ("role", &overlay.roles),
    ];
    for (what, names) in names {
        let errors = names.iter().filter_map(|name| check_name(what, name).err());
        errors.for_each(|error| reader.mistake(error.to_string()));
    }
    if overlay.families.is_empty() {
        reader.mistake(
            "spec.families is empty: list names or globs, or leave it out to select every family",
        );
    }
    check_family_globs("spec.families", &overlay.families, reader);
}

pub(super) fn check_family_globs(at: &str, globs: &[String], reader: &mut Reader) {
    let is_symbol = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-*?".contains(c);
    for glob in globs {
        if !(1..=GLOB_BYTES_MAX).contains(&glob.len()) || !glob.chars().all(is_symbol) {
            reader.mistake(format!(
                "{at} has `{glob}`: use a family's name, with * and ? as wildcards"
            ));
        }
    }
}

fn check_components(overlay: &Overlay, reader: &mut Reader) {
    let components = match components(&overlay.config) {
        Ok(components) => components,
        Err(why) => return reader.mistake(format!("spec.config {why}")),
    };
    if !(1..=INSERTIONS_MAX).contains(&overlay.insert.len()) {
        reader.mistake(format!("spec.insert must have 1 to {INSERTIONS_MAX} entries, such as {{processor: ID, pipelines: [logs]}}"));
    }
    for (at, Insertion { kind, id, .. }) in overlay.insert.iter().enumerate() {
        if components.at(&[kind.section(), id]).is_none() {
            reader.mistake(format!(
                "spec.insert[{at}] names {kind} `{id}`, which spec.config does not define"
            ));
        }
        if overlay.insert[..at]
            .iter()
            .any(|it| (it.kind, &it.id) == (*kind, id))
        {
            reader.mistake(format!(
                "spec.insert[{at}] repeats {kind} `{id}`: list all its pipelines in one entry"
            ));
        }
    }
    for (section, defined) in components.as_map().into_iter().flatten() {
        let kind = Kind::of_section(section).filter(|it| *it != Kind::Connector);
        let Some((kind, defined)) = kind.zip(defined.as_map()) else {
            reader.mistake(format!("spec.config has `{section}`: use only maps of receivers, processors, exporters and extensions"));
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
            reader.mistake(format!("spec.config defines {kind} `{id}`, which spec.insert does not name: insert or remove it"));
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
        Some(it) => map([(
            "sensitive",
            sensitive::write(it, overlay.min_version.as_ref()),
        )]),
        None => {
            let mut fields = map([("config", text(&overlay.config)), ("insert", insert)]);
            fields.extend(
                overlay
                    .min_version
                    .iter()
                    .map(|it| ("minVersion".to_owned(), it.to_string().into())),
            );
            fields
        }
    };
    fields.extend(texts("families", &overlay.families));
    fields.extend(texts("exclude", &overlay.exclude));
    fields.extend(texts("owners", &overlay.owners));
    fields.extend(texts("roles", &overlay.roles));
    let approvals = Value::Int(overlay.approvals.into());
    fields.extend((overlay.approvals > 0).then(|| ("approvals".to_owned(), approvals)));
    fields.extend(leak_tests::write(overlay.written_tests()));
    fields.extend(exceptions::write(&overlay.exceptions));
    fields
}

#[cfg(test)]
mod tests;
