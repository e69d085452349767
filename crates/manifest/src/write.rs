//! Manifests as files again: what a person would commit so that a source says the same.
//!
//! What it is not: the author's text. Keys are sorted, comments are gone, and keys that say the default are left out.

pub(super) mod inline;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use fleet::budget::Budget;
use fleet::desired_state::OwnerChange;
use fleet::drift;
use fleet::rollout::{Check, CheckSpec, Gate, OnStop, PlanSpec, WaveSpec};
use fleet::waves::Size;
use otelconfig::add::addon::{self, File};
use otelconfig::family::{ConfigMap, Role};
use otelconfig::judge::components;
use otelconfig::judge::validate::{Policy, Rule};
use otelconfig::read::host::LocalConfig;
use otelconfig::value::{Map, Value};

use super::config_files::CONFIG_NAME;
use super::fields::{given, list, map, shown, text, texts};
use super::plan::size_text;
use super::{FamilySpec, Manifest, duration_text, local_config};
use state::control::{BUDGET_KEY, Settings};

/// How long the search for a small patch of one object may take.
const DIFF_TIME: Duration = Duration::from_millis(200);

/// By relative path: the manifest, and the configs that it names.
pub fn files(manifest: &Manifest) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    let (path, document) = document(manifest, Some(&mut files));
    files.insert(path, proto::yaml::to_yaml(&document));
    files
}

/// Where configs that stand beside the manifest go; none: they stay in it.
type Beside<'a> = Option<&'a mut BTreeMap<String, String>>;

/// The manifest's relative path and its document.
pub(super) fn document(manifest: &Manifest, files: Beside<'_>) -> (String, Value) {
    let (kind, name, owner, spec) = match manifest {
        Manifest::Family(spec) => {
            let fields = family(spec, files);
            ("Family", spec.name.as_str(), spec.owner.as_str(), fields)
        }
        Manifest::Plan { name, spec } => ("Plan", name.as_str(), "", plan(spec)),
        Manifest::Budget(spec) => ("Budget", BUDGET_KEY, "", budget(spec)),
        Manifest::Overlay { owner, spec } => (
            "Overlay",
            &*spec.name,
            &**owner,
            super::overlay::write(spec),
        ),
        Manifest::Policy(spec) => (
            "Policy",
            &*spec.name,
            &*spec.owner,
            super::policy::write(spec),
        ),
        Manifest::Tenant(spec) => (
            "Tenant",
            &*spec.name,
            &*spec.team,
            super::tenant::write(spec),
        ),
    };
    let mut metadata = map([("name", text(name))]);
    if !owner.is_empty() {
        metadata.insert("owner".to_owned(), text(owner));
    }
    let document = map([
        ("apiVersion", text("muster/v1")),
        ("kind", text(kind)),
        ("metadata", Value::Map(metadata)),
        ("spec", Value::Map(spec)),
    ]);
    (
        format!("{}/{name}.yaml", kind.to_lowercase()),
        Value::Map(document),
    )
}

/// The way from one manifest to another as a unified diff of their files; empty: they say the same.
pub fn patch(before: &Manifest, after: &Manifest) -> String {
    let (before, after) = (files(before), files(after));
    let paths: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let mut patch = String::new();
    let deadline = Instant::now() + DIFF_TIME;
    for path in paths {
        let body = |files: &BTreeMap<String, String>| files.get(path).cloned().unwrap_or_default();
        let (old, new) = (body(&before), body(&after));
        if old != new {
            let hunks = super::text_diff::unified(&old, &new, deadline);
            patch.push_str(&format!("--- a/{path}\n+++ b/{path}\n{hunks}"));
        }
    }
    patch
}

fn family(spec: &FamilySpec, mut files: Beside<'_>) -> Map {
    let FamilySpec {
        name,
        owner: _,
        paths: _,
        reach: _,
        precedence,
        roles,
        variables,
        policies,
        tests,
        approvals,
        settings,
    } = spec;
    let roles = roles
        .iter()
        .cloned()
        .map(|mut authored| {
            if settings.telemetry.is_some() {
                authored.config.remove(otelconfig::add::telemetry::FILE);
            }
            if settings.durability.is_some() {
                authored.config.remove(otelconfig::add::durability::FILE);
            }
            role(name, &authored, files.as_deref_mut())
        })
        .collect();
    let precedence = (*precedence != 0).then_some(Value::Int(*precedence));
    let approvals = (*approvals > 0).then(|| count(u64::from(*approvals)));
    let mut fields = given([
        ("roles", Some(Value::List(roles))),
        ("precedence", precedence),
        ("variables", variables.as_ref().map(super::variables::write)),
        ("policies", list(policies.iter().map(policy))),
        ("approvals", approvals),
    ]);
    fields.extend(super::leak_tests::write(tests));
    fields.extend(settings_fields(settings));
    fields
}

fn settings_fields(settings: &Settings) -> Map {
    let Settings {
        owner_change,
        drift,
        versions,
        missing,
        identity,
        telemetry,
        durability,
        may_drop,
        declined,
    } = settings;
    let telemetry = super::telemetry::write(telemetry.as_deref(), *declined);
    let durability = super::durability::write(durability.as_ref(), *declined);
    let owner_change = (*owner_change == OwnerChange::Auto).then(|| text("auto"));
    let drift = (*drift == drift::Policy::ReOffer).then(|| text("re-offer"));
    let missing = (*missing == components::Policy::Block).then(|| text("block"));
    let range = given([
        ("from", versions.from.as_ref().map(shown)),
        ("below", versions.below.as_ref().map(shown)),
        ("behind", versions.behind_max.map(count)),
    ]);

    let mut fields = given([
        ("telemetry", telemetry),
        ("durability", durability),
        ("ownerChange", owner_change),
        ("drift", drift),
        ("missingComponents", missing),
        ("versions", (!range.is_empty()).then_some(Value::Map(range))),
    ]);
    fields.extend(texts("identity", identity));
    fields.extend(super::drops::write(&may_drop.0));
    fields
}

fn role(family: &str, role: &Role, mut files: Beside<'_>) -> Value {
    let (mode, role) = (LocalConfig::of(&role.config), &local_config::authored(role));
    let Role {
        name,
        selector,
        after,
        config: _,
        baseline,
        collector,
        feature_gates,
        addons,
        extras: _,
        tenants,
    } = role;
    let config = &addon::with(&super::collector::unmarked(role), &[]);
    let mut fields = map([("name", text(name)), ("selector", shown(selector))]);
    fields.extend(texts("after", after));
    fields.extend(texts("featureGates", feature_gates));
    fields.extend(tenants.as_ref().map(super::family::tenancy::write));
    if mode == LocalConfig::Replace || local_config::replaces_by_default(role) {
        fields.insert(local_config::KEY.to_owned(), text(mode.name()));
    }
    if let Some(collector) = collector {
        fields.insert("collector".to_owned(), super::collector::write(collector));
    }
    for (key, config) in [("config", config), ("baseline", baseline)] {
        fields.extend(body(
            &format!("{family}/{name}"),
            key,
            config,
            files.as_deref_mut(),
        ));
    }
    if !addons.is_empty() {
        fields.insert(
            super::addons::KEY.to_owned(),
            addon_list(family, role, files),
        );
    }
    Value::Map(fields)
}

fn addon_list(family: &str, role: &Role, mut files: Beside<'_>) -> Value {
    let mut list = Vec::new();
    for addon in &role.addons {
        let mut fields = map([
            ("name", text(&addon.name)),
            ("selector", shown(&addon.selector)),
        ]);
        fields.extend(super::addons::follows::write(&addon.follows));
        let file = role.config.get(&File::Config.of(&addon.name));
        let config = ConfigMap::from_iter(file.map(|it| (CONFIG_NAME.to_owned(), it.clone())));
        let folder = format!("{family}/{}/addons/{}", role.name, addon.name);
        fields.extend(body(&folder, "config", &config, files.as_deref_mut()));
        list.push(Value::Map(fields));
    }
    Value::List(list)
}

/// One file under the usual name stands beside the manifest; several stand in it, as they have no other form.
fn body(folder: &str, key: &str, config: &ConfigMap, files: Beside<'_>) -> Option<(String, Value)> {
    if config.is_empty() {
        return None;
    }
    if let (1, Some(file)) = (config.len(), config.get(CONFIG_NAME)) {
        let Some(files) = files else {
            return Some((key.to_owned(), text(&file.body)));
        };
        // The manifest's path is `family/NAME.yaml`, and files are read relative to it.
        let path = format!("{folder}/{key}.yaml");
        files.insert(format!("family/{path}"), file.body.clone());
        return Some((format!("{key}File"), text(&path)));
    }
    let named = config
        .iter()
        .map(|(name, file)| (name.clone(), text(&file.body)));
    Some((key.to_owned(), Value::Map(named.collect())))
}

pub(super) fn policy(policy: &Policy) -> Value {
    let Policy { rule, only } = policy;
    let (key, rule) = match rule {
        Rule::RequireProcessor {
            pipeline,
            processor,
        } => {
            let mut fields = match rule.mask() {
                Some((_, pattern)) => map([("mask", text(pattern))]),
                None => map([("processor", text(processor))]),
            };
            fields.extend((!pipeline.is_empty()).then(|| ("pipeline".to_owned(), text(pipeline))));
            ("require", fields)
        }
        Rule::ForbidComponent { kind, component } => {
            let fields = map([("kind", shown(kind)), ("component", text(component))]);
            ("forbid", fields)
        }
    };
    let only = only.as_ref().map(shown);
    Value::Map(given([(key, Some(Value::Map(rule))), ("where", only)]))
}

fn plan(spec: &PlanSpec) -> Map {
    let PlanSpec {
        waves,
        on_stop,
        interleave,
        urgent,
        drain_timeout_ms,
    } = spec;
    let waves = waves.iter().map(wave).collect();
    let drain_timeout = drain_timeout_ms.map(duration_text);

    let on_stop = match on_stop {
        OnStop::Default => None,
        OnStop::Hold => Some("hold"),
        OnStop::RollBackWave => Some("roll back the wave"),
        OnStop::RollBackAll => Some("roll back all"),
    };
    given([
        ("waves", Some(Value::List(waves))),
        ("onStop", on_stop.map(text)),
        ("drainTimeout", drain_timeout.map(Value::from)),
        ("interleave", interleave.then_some(Value::Bool(true))),
        ("urgent", urgent.then_some(Value::Bool(true))),
    ])
}

fn wave(wave: &WaveSpec) -> Value {
    let WaveSpec {
        size,
        selector,
        zone,
        soak_ms,
        max_in_flight,
        max_unreachable,
        unreachable_ms,
        deadline_ms,
        gate,
        group_by,
    } = wave;
    let duration = |ms: u64| (ms > 0).then(|| text(&duration_text(ms)));
    let max_in_flight = (*max_in_flight > 0).then(|| Value::Int(i64::from(*max_in_flight)));
    let gate = (*gate != Gate::default()).then(|| gate_fields(gate));
    let fields = [
        ("size", Some(size_value(*size))),
        ("groupBy", group_by.as_deref().map(text)),
        ("selector", selector.as_ref().map(shown)),
        ("zone", zone.as_deref().map(text)),
        ("soak", duration(*soak_ms)),
        ("maxInFlight", max_in_flight),
        ("maxUnreachable", max_unreachable.map(size_value)),
        ("unreachableWait", duration(*unreachable_ms)),
        ("deadline", deadline_ms.and_then(duration)),
        ("gate", gate),
    ];
    Value::Map(given(fields))
}

fn gate_fields(gate: &Gate) -> Value {
    let Gate {
        success,
        max_failures,
        min_sample,
        checks,
    } = gate;
    let default = Gate::default();
    let success = (*success != default.success).then(|| size_value(Size::Percent(*success)));
    let min_sample = (*min_sample != default.min_sample).then(|| count(*min_sample));
    let checks = (*checks != default.checks).then(|| checks.iter().map(check).collect());
    Value::Map(given([
        ("success", success),
        ("maxFailures", max_failures.map(size_value)),
        ("minSample", min_sample),
        ("checks", checks.map(Value::List)),
    ]))
}

fn check(spec: &CheckSpec) -> Value {
    let CheckSpec { check, observe } = spec;
    let (key, asked) = match check {
        Check::PromQl(asked) | Check::Webhook(asked) | Check::Manual(asked) => {
            (check.name(), asked.as_str())
        }
        Check::Unknown { kind, text } => (kind.as_str(), text.as_str()),
        word if !observe => return text(word.name()),
        word => ("check", word.name()),
    };
    let observe = observe.then_some(Value::Bool(true));
    Value::Map(given([(key, Some(text(asked))), ("observe", observe)]))
}

fn budget(budget: &Budget) -> Map {
    let Budget {
        label,
        size,
        urgent,
    } = budget;
    map([
        ("label", text(label)),
        ("size", size_value(*size)),
        ("urgent", size_value(*urgent)),
    ])
}

fn size_value(size: Size) -> Value {
    match size {
        Size::Count(number) => count(number),
        percent => text(&size_text(percent)),
    }
}

fn count(number: u64) -> Value {
    Value::Int(i64::try_from(number).unwrap_or(i64::MAX))
}
