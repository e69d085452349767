//! `kind: Family`.

pub(super) mod reach;
pub(super) mod tenancy;

use std::collections::BTreeMap;

use fleet::churn::IDENTITY_KEYS_MAX;
use fleet::desired_state::OwnerChange;
use fleet::{drift, versions};
use itertools::Itertools;
use otelconfig::family::ability::Extras;
use otelconfig::family::{self, Role};
use otelconfig::judge::components;
use otelconfig::judge::validate::Policy;
use otelconfig::value::{Map, Value};

use super::config_files::body;
use super::reader::Reader;
use super::scalar::{integer, selector, version};
use super::{
    ConfigPaths, FamilySpec, addons, collector, defaults, drops, durability, local_config, rules,
    telemetry, variables,
};
use state::control::Settings;

/// Most approvals that a family may ask for: more people than that do not look.
const APPROVALS_MAX: u32 = 10;

const SPEC_KEYS: [&str; 15] = [
    "precedence",
    "roles",
    "policies",
    "approvals",
    "ownerChange",
    "drift",
    "versions",
    "missingComponents",
    "identity",
    "telemetry",
    "durability",
    "mayDrop",
    "tests",
    "samples",
    "variables",
];

pub(super) fn family(
    document: &Map,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<FamilySpec> {
    let (metadata, spec) = reader.sections(document, &["name", "owner", "reach"], &SPEC_KEYS)?;
    let name = reader.text(metadata, "metadata", "name")?;
    let owner = reader
        .optional(metadata, "metadata", "owner")
        .unwrap_or_default();
    let precedence = precedence(spec, reader);
    let approvals = approvals(spec, reader);
    let settings = settings(&name, spec, reader);
    // Only the client reads those files, so nothing of them is stored.
    reader.words(spec, "spec", "samples");
    let mut roles: Vec<Option<Role>> = reader
        .list(spec, "spec", "roles")
        .iter()
        .enumerate()
        .map(|(i, value)| role(value, &format!("spec.roles[{i}]"), files, reader))
        .collect();
    admit(&name, spec, &settings, &mut roles, reader)?;
    let policies: Vec<Policy> = reader
        .list(spec, "spec", "policies")
        .iter()
        .enumerate()
        .filter_map(|(i, value)| rules::policy(value, &format!("spec.policies[{i}]"), reader))
        .collect();
    // Before the variables are read, since the directory may use one.
    if let Some(settings) = &settings.durability {
        for role in roles.iter_mut().flatten() {
            durability::inject(settings, role, reader);
        }
    }
    let variables = variables::read(spec, &roles, files, reader);
    // Only whole roles can be judged together; a role with a mistake has told it already.
    let mut roles: Vec<Role> = roles.into_iter().collect::<Option<_>>()?;
    for error in family::check(&name, &roles) {
        let is_named = family::check_name("family", &name).is_ok();
        reader.mistake_in(
            if is_named {
                "spec.roles"
            } else {
                "metadata.name"
            },
            error.to_string(),
        );
    }
    tenancy::check(&roles, reader);
    for role in &roles {
        drops::check_components(&settings, role, reader);
    }
    if let Some(own_metrics) = &settings.telemetry {
        addons::apart(&mut roles, |own| {
            telemetry::inject(own_metrics, &settings.may_drop, own, reader)
        });
    }
    // A mistake in the variables would be reported again for every reference.
    if variables.is_some() || !spec.contains_key("variables") {
        variables::check(&roles, variables.as_ref(), reader);
    }
    Some(FamilySpec {
        reach: reach::read(metadata, reader),
        name,
        owner,
        precedence: precedence?,
        paths: config_paths(spec, &roles, reader),
        roles,
        variables,
        policies,
        tests: super::leak_tests::read(spec, reader),
        approvals,
        settings,
    })
}

/// Checks the size of the configs, and only then adds the files of `localConfig`, `collector` and `follows`, which parses them.
fn admit(
    name: &str,
    spec: &Map,
    settings: &Settings,
    roles: &mut [Option<Role>],
    reader: &mut Reader,
) -> Option<()> {
    let configs = roles.iter().flatten().flat_map(crate::allowance::configs);
    reader.allowance.admit_configs(name, configs)?;
    let written = spec
        .get("roles")
        .and_then(Value::as_list)
        .unwrap_or_default();
    for (i, pair) in roles.iter_mut().zip(written).enumerate() {
        if let (Some(role), Value::Map(fields)) = pair {
            let at = &format!("spec.roles[{i}]");
            local_config::read(fields, at, role, reader);
            collector::add_marker(role, at, reader);
            addons::refuse_bridge(role, at, reader);
            addons::follows::connect(role, fields, at, settings.durability.is_some(), reader);
        }
    }
    Some(())
}

fn config_paths(spec: &Map, roles: &[Role], reader: &mut Reader) -> ConfigPaths {
    let written = spec.get("roles").and_then(Value::as_list);
    let (mut paths, mut of_addons) = (BTreeMap::new(), BTreeMap::new());
    for (role, fields) in roles.iter().zip(written.unwrap_or_default()) {
        let listed = fields.at(&[addons::KEY]).and_then(Value::as_list);
        of_addons.extend(listed.into_iter().flatten().filter_map(|addon| {
            let text = |key: &str| Some(addon.at(&[key])?.as_str()?.to_owned());
            Some(((role.name.clone(), text("name")?), text("configFile")?))
        }));
        for key in ["config", "baseline"] {
            if let Some(path) = fields.at(&[&format!("{key}File")]).and_then(Value::as_str) {
                paths.insert((role.name.clone(), key), path.to_owned());
            }
        }
    }
    let undecided = (roles.iter().zip(written.unwrap_or_default()))
        .filter(|(_, fields)| fields.at(&[local_config::KEY]).is_none_or(Value::is_null));
    ConfigPaths {
        without_local_config: undecided.map(|(role, _)| role.name.clone()).collect(),
        newly_replacing: Default::default(),
        paths,
        addons: of_addons,
        guessed_key_column: reader
            .key_column
            .take()
            .filter(|it| it.is_guessed)
            .map(|it| it.name),
    }
}

fn precedence(spec: &Map, reader: &mut Reader) -> Option<i64> {
    match spec.get("precedence") {
        Some(value) if let Some(number) = integer(value) => Some(number),
        Some(other) => {
            reader.mistake(
                "spec.precedence",
                format!("is {}: expected a whole number", other.kind()),
            );
            None
        }
        None => Some(0),
    }
}

pub(super) fn approvals(spec: &Map, reader: &mut Reader) -> u32 {
    let count = match spec.get("approvals") {
        None => Some(0),
        Some(value) => integer(value),
    };
    count
        .filter(|count| *count <= APPROVALS_MAX)
        .unwrap_or_else(|| {
            reader.mistake("spec.approvals", format!("must be a whole number from 0 to {APPROVALS_MAX}: the number of other operators who must approve a revision"));
            0
        })
}

/// What it does by itself.
fn settings(family: &str, spec: &Map, reader: &mut Reader) -> Settings {
    let owner_change = match reader.optional(spec, "spec", "ownerChange").as_deref() {
        None | Some("ask") => OwnerChange::Ask,
        Some("auto") => OwnerChange::Auto,
        Some(other) => {
            reader.mistake("spec.ownerChange", format!("is `{other}`: use `ask` (an operator resolves it) or `auto` (agents move to the family that claims them)"));
            OwnerChange::Ask
        }
    };
    let drift = match reader.optional(spec, "spec", "drift").as_deref() {
        None | Some("report") => drift::Policy::Report,
        Some("re-offer") => drift::Policy::ReOffer,
        Some(other) => {
            reader.mistake("spec.drift", format!("is `{other}`: use `report` (it is shown) or `re-offer` (the config is sent once more)"));
            drift::Policy::Report
        }
    };
    let missing = match reader
        .optional(spec, "spec", "missingComponents")
        .as_deref()
    {
        None | Some("exclude") => components::Policy::Exclude,
        Some("block") => components::Policy::Block,
        Some(other) => {
            reader.mistake("spec.missingComponents", format!("is `{other}`: use `exclude` (agents whose build lacks a component are left out) \
                 or `block` (no rollout starts while there are any)"));
            components::Policy::Exclude
        }
    };
    Settings {
        owner_change,
        drift,
        versions: versions(family, spec, reader).unwrap_or_default(),
        missing,
        identity: identity(spec, reader),
        telemetry: telemetry::read(spec, reader).map(Box::new),
        durability: durability::read(spec, reader),
        may_drop: drops::of_family(spec, reader),
        declined: defaults::declined(spec),
    }
}

fn identity(spec: &Map, reader: &mut Reader) -> Vec<String> {
    let keys = reader.words(spec, "spec", "identity");
    let keys: Vec<String> = keys.into_iter().sorted().dedup().collect();
    if keys.len() > IDENTITY_KEYS_MAX {
        reader.mistake(
            "spec.identity",
            format!(
                "has {} attributes: use at most {IDENTITY_KEYS_MAX}",
                keys.len()
            ),
        );
    }
    if keys.iter().any(|key| key.trim().is_empty()) {
        reader.mistake(
            "spec.identity",
            "has an empty entry: use attribute names, such as k8s.deployment.name",
        );
    }
    keys
}

fn versions(family: &str, spec: &Map, reader: &mut Reader) -> Option<versions::Policy> {
    let at = "spec.versions";
    let map = reader.map(spec.get("versions")?, at)?;
    reader.known(map, at, &["from", "below", "behind"]);
    let behind_max = match map.get("behind").map(integer::<u32>) {
        None => None,
        Some(Some(count)) => Some(u64::from(count)),
        Some(_) => {
            reader.mistake("spec.versions.behind", "is not a valid count: set how many releases an agent may be behind the newest in the family");
            None
        }
    };
    let policy = versions::Policy {
        from: version(map, at, "from", reader),
        below: version(map, at, "below", reader),
        behind_max,
    };
    if let Err(empty) = policy.check(family) {
        reader.mistake_in(at, empty.to_string());
    }
    Some(policy)
}

fn role(
    value: &Value,
    at: &str,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<Role> {
    let map = reader.map(value, at)?;
    let keys = [
        "name",
        "selector",
        "after",
        "config",
        "configFile",
        "baseline",
        "baselineFile",
        "collector",
        "featureGates",
        local_config::KEY,
        addons::KEY,
        tenancy::KEY,
    ];
    reader.known(map, at, &keys);
    let name = reader.text(map, at, "name");
    let selector = selector(map, at, "selector", reader);
    let after = reader.words(map, at, "after");
    let config = body(map, at, "config", files, reader);
    let baseline = body(map, at, "baseline", files, reader);
    if config.is_none() && !map.contains_key("config") && !map.contains_key("configFile") {
        reader.mistake(
            at,
            "has no config: give `config` (inline text) or `configFile` (a relative path)",
        );
    }
    let collector = collector::read(map, at, files, reader);
    let mut role = Role {
        feature_gates: feature_gates(map, at, reader),
        name: name?,
        selector: selector?,
        after,
        config: config?,
        baseline: baseline.unwrap_or_default(),
        collector,
        addons: vec![],
        extras: Extras::default(),
        tenants: tenancy::read(map, at, reader),
    };
    addons::read(map, at, files, &mut role, reader);
    Some(role)
}

fn feature_gates(role: &Map, at: &str, reader: &mut Reader) -> Vec<String> {
    const GATES_MAX: usize = 32;
    let gates = reader.words(role, at, "featureGates");
    if gates.len() > GATES_MAX || !gates.iter().all(|it| family::is_feature_gate(it)) {
        reader.mistake(format!("{at}.featureGates"), format!("must list up to {GATES_MAX} IDs, such as service.profilesSupport, each with `-` in front to turn it off"));
    }
    gates
}
