//! Composes overlays into a family's roles.

use std::collections::BTreeMap;
use std::sync::Arc;

use otelconfig::add::addon::{self, Addon, File, Follows};
use otelconfig::add::overlay::signals;
use otelconfig::add::overlay::{self, FILE, Insertion, Overlay};
use otelconfig::add::sensitive::branch;
use otelconfig::add::telemetry::{self, DEFAULT_INTERVAL_MS, Telemetry};
use otelconfig::add::tenant::{self, Routing, Steps};
use otelconfig::family::ability::{Abilities, Extras};
use otelconfig::family::{ConfigFile, ConfigMap, Role, delivery_hash};
use otelconfig::judge::leak_test::Signal;
use otelconfig::read::host::LocalConfig;
use otelconfig::read::model::{Config, Kind, write};
use otelconfig::value::{Map, Value};
use primitives::digest::Digest;
use primitives::memo::Memo;
use state::control::files;
use state::partition::merged_config;

use crate::config_files::CONFIG_NAME;
use crate::durability;
use crate::fields::{map, text};

use super::components;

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
    compose_with_tenants(family, roles, overlays, &Steps::new())
}

/// As [`compose`], with the steps of the teams that the roles grant to. Those come after the other overlays, and before
/// masking.
pub fn compose_with_tenants(
    family: &str,
    roles: &[Role],
    overlays: &[(&Overlay, &[String])],
    steps: &Steps,
) -> Result<Vec<Role>, ComposeError> {
    let forms = Vec::from_iter(overlays.iter().map(|(overlay, _)| {
        let form = overlay.for_family(family);
        form.map(|it| (form_hash(&it), it))
    }));
    let native_forms = Vec::from_iter(overlays.iter().map(|(overlay, _)| {
        let form = overlay.for_native_builds(family);
        form.map(|it| (form_hash(&it), it))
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
        let (mut applying, mut natively) = (vec![], vec![]);
        for (((overlay, exempt), form), native) in overlays.iter().zip(&forms).zip(&native_forms) {
            match form {
                _ if exempt.contains(&role.name) => {}
                Ok(form) => {
                    let native = native.as_ref().unwrap_or(form);
                    applying.push((&*form.1, form.0));
                    natively.push((&*native.1, native.0));
                }
                Err(what) => {
                    return Err(error(
                        overlay,
                        "config",
                        overlay::Error::NeedsNative(what.clone()),
                    ));
                }
            }
        }
        let tenants = tenants_form(role, steps);
        for forms in [&mut applying, &mut natively] {
            forms.extend(tenants.as_ref().map(|(form, hash)| (form, *hash)));
            forms.sort_by_key(|(overlay, _)| overlay.sensitive.is_some());
        }

        let of_baseline = Vec::from_iter(
            applying
                .iter()
                .copied()
                .filter(|(it, _)| it.routing.is_none()),
        );
        for (field, config, addons, forms) in [
            ("config", &mut role.config, &role.addons[..], &applying),
            ("baseline", &mut role.baseline, &[][..], &of_baseline),
        ] {
            config.retain(|key, _| !overlay::is_file(key));
            add_files(config, addons, forms)
                .map_err(|(overlay, cause)| error(overlay, field, cause))?;
        }
        role.extras = composed_extras(role, &applying, &natively);
    }
    Ok(roles)
}

/// A role's tenants as an overlay, with its hash. They change the same lists, so they are written into the same file.
fn tenants_form(role: &Role, steps: &Steps) -> Option<(Overlay, Digest)> {
    let grants = role.tenants.as_ref()?.grants.clone();
    let granted = steps.iter().filter(|(team, _)| grants.contains_key(*team));
    let routing = Routing {
        // Reading the manifest has reported an error.
        intakes: crate::family::tenancy::intakes(role)?.ok()?,
        steps: granted
            .map(|(team, own)| (team.clone(), own.clone()))
            .collect(),
        grants,
    };

    // It is only the key of a cache.
    let hash = Digest::of("muster.routing.v1", &[format!("{routing:?}").as_bytes()]);
    let form = Overlay {
        name: format!("{}s", tenant::RESERVED),
        routing: Some(Box::new(routing)),
        ..Overlay::default()
    };
    Some((form, hash))
}

/// A role's defaults, with the overlays' files for each set of abilities. Those files repeat the lists that durability
/// changes, and have a reader unless the defaults bring one. The role's config already has the overlays.
fn composed_extras(
    role: &Role,
    stock: &[(&Overlay, Digest)],
    native: &[(&Overlay, Digest)],
) -> Extras {
    let defaults = role.extras.without_overlays();
    if stock.is_empty() {
        return defaults;
    }

    let mut authored = role.config.clone();
    authored.retain(|key, _| !overlay::is_file(key));
    let has_native = stock
        .iter()
        .zip(native)
        .any(|(one, other)| one.1 != other.1);
    let used = defaults.used() | Abilities::NATIVE_MASKING.when(has_native);

    let mut extras = defaults.clone();
    for abilities in used.subsets().skip(1) {
        let forms = match abilities.contains(Abilities::NATIVE_MASKING) {
            true => native,
            false => stock,
        };
        let mut config = defaults.over(&authored, abilities);
        // A default must not cost an agent its overlays, so it then gets what every agent can run.
        if add_files(&mut config, &role.addons, forms).is_err() {
            config.clone_from(&role.config);
        }
        extras.set(&role.config, abilities, config);
    }
    extras
}

/// The roles that an overlay does not select.
pub fn exempt_roles(overlay: &Overlay, roles: &[Role]) -> Vec<String> {
    let names = roles.iter().map(|role| role.name.clone());
    names.filter(|name| !overlay.selects_role(name)).collect()
}

/// Each add-on is composed with the role alone, and gets a file with what the role's own file lacks.
fn add_files<'o>(
    config: &mut ConfigMap,
    addons: &[Addon],
    overlays: &[(&'o Overlay, Digest)],
) -> Result<(), (&'o Overlay, overlay::Error)> {
    if addons.is_empty() || overlays.is_empty() {
        return add_cached_file(config, overlays);
    }
    let generate =
        |mut files: ConfigMap| add_cached_file(&mut files, overlays).map(|()| files.remove(FILE));
    // One add-on may define a component that an overlay brings only to another.
    generate(config.clone())?;
    let of_role = generate(addon::with(config, &[]))?;
    let known = of_role.as_ref().map_or("", |it| it.body.as_str());
    for Addon { name, follows, .. } in addons {
        let mut files = addon::with(config, &[name.as_str()]);
        let widened = Vec::from_iter(
            overlays
                .iter()
                .map(|(it, _)| for_follower(it, config, name, follows)),
        );
        let forms = overlays
            .iter()
            .zip(&widened)
            .map(|(own, wider)| wider.as_ref().map_or(*own, |(it, hash)| (it, *hash)));

        add_cached_file(&mut files, &Vec::from_iter(forms)).map_err(|(failed, cause)| {
            let original = overlays.iter().find(|(it, _)| it.name == failed.name);
            (original.unwrap_or(&overlays[0]).0, cause)
        })?;
        let file = files.remove(FILE);
        config.extend(
            file.and_then(|it| remainder(&it.body, known))
                .map(|it| (File::Overlays.of(name), it)),
        );
    }
    config.extend(of_role.map(|it| (FILE.to_owned(), it)));
    Ok(())
}

/// The overlay and its hash, if it names a pipeline by ID that an add-on follows. It then names the add-on's too.
fn for_follower(
    overlay: &Overlay,
    config: &ConfigMap,
    addon: &str,
    follows: &Follows,
) -> Option<(Overlay, Digest)> {
    let names_one = |it: &Insertion| {
        it.kind != Kind::Receiver && it.pipelines.iter().any(|id| id.contains('/'))
    };
    if follows.is_empty() || !overlay.insert.iter().any(names_one) {
        return None;
    }
    let role = merged_config(&addon::with(config, &[]))?;
    let own = merged_config(&addon::only(config, addon))?;

    let mut wider = overlay.clone();
    for (pipeline, followed) in follows.paths(&role, &own) {
        for insertion in wider.insert.iter_mut().filter(|it| names_one(it)) {
            if insertion
                .pipelines
                .iter()
                .any(|id| followed.contains(&id.as_str()))
            {
                insertion.pipelines.push(pipeline.to_owned());
            }
        }
    }

    let hash = form_hash(&wider);
    Some((wider, hash))
}

fn form_hash(form: &Overlay) -> Digest {
    let hash = form.hash();
    let parts = [
        &hash.as_bytes()[..],
        form.name.as_bytes(),
        form.config.as_bytes(),
    ];
    Digest::of("muster.form.v1", &parts)
}

/// A generated file with its header, but without the settings that `known` has too. `None` if none is left.
fn remainder(generated: &str, known: &str) -> Option<ConfigFile> {
    static REMAINDERS: Memo<Option<ConfigFile>> = Memo::new(32 << 20);
    let key = Digest::of(
        "muster.remainder.v1",
        &[generated.as_bytes(), known.as_bytes()],
    );
    REMAINDERS.get_or(key, generated.len(), || {
        let [all, known] = [generated, known].map(|it| proto::yaml::parse(it).unwrap_or_default());
        let yaml = proto::yaml::to_yaml(&otelconfig::read::merge::subtract(&all, Some(&known))?);
        let header: String = generated
            .split_inclusive('\n')
            .take_while(|it| it.starts_with('#'))
            .collect();
        Some(ConfigFile::yaml(header + &yaml))
    })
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
        COMPOSED.insert(key, weight, files::of(&file.body, &file.content_type));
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
    let mut intervals_ms = Vec::new();
    let base = durability::with_authored_components(config, authored.clone());
    for overlay in overlays {
        let next = overlay::compose(&base, generated.clone(), overlay, &components_of(overlay));
        let next = next.map_err(|cause| (*overlay, cause))?;
        if next != generated {
            names.push(overlay.name.as_str());
            min_version = min_version.max(overlay.min_version.as_ref());
            let counting = overlay.sensitive.iter();
            intervals_ms.extend(counting.map(|it| it.interval_ms.unwrap_or(DEFAULT_INTERVAL_MS)));
        }
        generated = next;
    }
    if generated.is_empty() {
        return Ok(());
    }
    // A host's local file may list the masking processor in a pipeline of any signal.
    let has_local_files = LocalConfig::of(config) != LocalConfig::Replace;
    if !has_local_files {
        trim_signals(&mut generated, &base, overlays);
    }
    mask_once(&mut generated, &base, overlays, has_local_files);
    generated = durability::protect_added(config, &authored, generated);
    if let Some(interval_ms) = intervals_ms
        .into_iter()
        .min()
        .filter(|_| !config.contains_key(telemetry::FILE))
    {
        generated = with_reader(generated, &authored, interval_ms);
    }
    // Delivery hashes cover this text. It names no version, so a version that changes nothing here restarts no collector.
    let yaml = proto::yaml::to_yaml(&Value::Map(generated.clone()));
    let needs: String = min_version
        .iter()
        .map(|it| format!("{}{it}\n", overlay::NEEDS))
        .collect();
    let file = ConfigFile::yaml(format!(
        "# Generated by Muster from overlays: {}.\n{needs}{yaml}",
        names.join(", ")
    ));
    config.insert(FILE.to_owned(), file);
    let merged = merged_config(config).unwrap_or_default();
    overlay::verify(&authored, &generated, &merged).map_err(|cause| (*first, cause))
}

/// Every role of every family gets the same ones.
fn components_of(overlay: &Overlay) -> Arc<Value> {
    static COMPONENTS: Memo<Arc<Value>, Arc<str>> = Memo::new(2 << 20);
    COMPONENTS.of_text(&overlay.config, |it| {
        Arc::new(components(it).unwrap_or_default())
    })
}

/// Leaves masking out of the pipelines that get only masked records, and add no text to them.
fn mask_once(generated: &mut Map, authored: &Map, overlays: &[&Overlay], has_local_files: bool) {
    let masking = overlays.iter().filter(|it| it.masking().is_some());
    let mut whole = None;
    for insertion in masking.flat_map(|it| &it.insert) {
        let whole = whole.get_or_insert_with(|| {
            Value::Map(otelconfig::read::merge::over(authored.clone(), generated))
        });
        overlay::once::leave_out(generated, whole, &insertion.id, has_local_files);
    }
}

/// Removes the masking and counting of signals that the role does not have, which can be two thirds of the file.
fn trim_signals(generated: &mut Map, authored: &Map, overlays: &[&Overlay]) {
    let trimmed = overlays
        .iter()
        .filter(|it| it.sensitive.is_some() && it.config.starts_with(signals::TRIMMED));
    for overlay in trimmed {
        let whole = Value::Map(otelconfig::read::merge::over(authored.clone(), generated));
        let components = components_of(overlay);
        for id in Config::of(&components).defined(Kind::Processor) {
            signals::trim_file(generated, &whole, id);
        }
    }
}

/// Counts reach Muster with the collector's own metrics. A config that cannot have the reader stays masked, but blind.
fn with_reader(generated: Map, authored: &Map, interval_ms: u64) -> Map {
    let telemetry = Telemetry {
        interval_ms,
        ..Telemetry::default()
    };

    // Without a connector, there is no counter.
    let reader = generated
        .contains_key(Kind::Connector.section())
        .then(|| telemetry.overlay(&Value::Map(authored.clone())));
    match reader {
        Some(Ok(Value::Map(reader))) => otelconfig::read::merge::over(generated, &reader),
        _ => generated,
    }
}

/// The overlay's components alone, in one pipeline for each signal that has them in a composed config. Many families share
/// it, so a collector validates it once. `None` if the overlay adds nothing to that config.
pub fn trial_config(overlay: &Overlay, composed: &ConfigMap) -> Option<ConfigMap> {
    let mut added = composed.clone();
    added.retain(|key, _| overlay::is_file(key));
    let generated = merged_config(&added).filter(|_| !added.is_empty())?;
    if let Some(sensitive) = &overlay.sensitive {
        return generated_trial(overlay, sensitive.counter);
    }
    let mut used: BTreeMap<&str, Vec<&Insertion>> = BTreeMap::new();
    for pipeline in Config::of(&generated).pipelines() {
        let lists = |it: &&Insertion| pipeline.stage(it.kind).contains(&it.id);
        used.entry(pipeline.signal())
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
        Value::Map(Kind::STAGES.map(list).into())
    };
    let pipelines = used
        .iter()
        .map(|(signal, it)| (signal.to_string(), pipeline(it)));
    let nop = || Value::Map(map([("nop/trial", Value::Null)]));
    let service = write::service(pipelines);
    let frame = map([
        ("receivers", nop()),
        ("exporters", nop()),
        ("service", service),
    ]);
    with_components(frame, overlay).filter(|_| !used.is_empty())
}

/// What was generated from patterns supports every signal.
fn generated_trial(overlay: &Overlay, counter: u32) -> Option<ConfigMap> {
    let processors = Vec::from_iter(overlay.insert.iter().map(|it| &*it.id));
    let pipeline = write::pipeline([&["nop/trial"], &processors, &[&*branch::entry(counter)]]);
    let pipelines = Signal::ALL.map(|it| (it.name().to_owned(), pipeline.clone()));
    let frame = map([
        ("receivers", Value::Map(map([("nop/trial", Value::Null)]))),
        ("service", write::service(pipelines)),
    ]);
    with_components(frame, overlay)
}

fn with_components(frame: Map, overlay: &Overlay) -> Option<ConfigMap> {
    let config = otelconfig::read::merge::over(frame, components(&overlay.config).ok()?.as_map()?);
    let file = ConfigFile::yaml(proto::yaml::to_yaml(&Value::Map(config)));
    Some(ConfigMap::from([(CONFIG_NAME.to_owned(), file)]))
}
