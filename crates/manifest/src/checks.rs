//! The checks of a family that need no agents. The server and `muster lint` share them.

mod addons;
mod debug_log;
mod sources;

use std::collections::BTreeMap;

use fleet::desired_state::OwnerChange;
use otelconfig::add::variables::{Values, Variables, may_refer, row_names, substitute};
use otelconfig::family::{ConfigMap, Role};
use otelconfig::judge::census::Census;
use otelconfig::judge::policy::{FleetPolicy, check_destinations};
use otelconfig::judge::restart::{self, Risk};
use otelconfig::judge::validate::{self, Policy, Severity, check_policies};
use otelconfig::read::search::Allowlist;
use otelconfig::value::{Path, Value};
use proto::api::{self, Finding, FindingKind};
use state::bridge::resource_keys;
use state::control::variables::{Merged, Template};

use crate::{ConfigPaths, FamilySpec};
pub use debug_log::unmasked_logs;
pub use sources::{unreadable_sources, unreadable_sources_in};

/// Distinct findings for the rows of one role. A mistake in a column can have another message in every row.
const ROW_FINDINGS_MAX: usize = 50;

/// An error, of a role or of the whole family.
pub fn error(kind: FindingKind, role: &str, message: String) -> Finding {
    finding(kind, role, api::Severity::Error, message)
}

/// Something that is worth a look.
pub fn warning(kind: FindingKind, role: &str, message: String) -> Finding {
    finding(kind, role, api::Severity::Warning, message)
}

/// A warning that holds for every such change, so its author has nothing to fix.
pub fn note(kind: FindingKind, message: String) -> Finding {
    Finding {
        note: true,
        ..warning(kind, "", message)
    }
}

pub fn finding(kind: FindingKind, role: &str, level: api::Severity, message: String) -> Finding {
    Finding {
        kind: kind.into(),
        level: level.into(),
        message,
        role: role.to_owned(),
        ..Finding::default()
    }
}

fn of_field(path: &str, message: String) -> Finding {
    Finding {
        path: path.to_owned(),
        ..warning(FindingKind::Manifest, "", message)
    }
}

/// Does it stand in the way of the revision?
pub fn is_error(finding: &Finding) -> bool {
    finding.level() == api::Severity::Error
}

/// Checks the settings, the configs, and the rules that apply to every role.
pub fn by_itself(family: &FamilySpec) -> Vec<Finding> {
    let mut findings = Vec::new();
    if family.approvals > 0 && family.settings.owner_change == OwnerChange::Auto {
        let message = "ownerChange `auto` counts as `ask` in a family that asks for approvals";
        findings.push(of_field("spec.ownerChange", message.to_owned()));
    }
    let has_references = |role: &Role| role.config.values().any(|file| may_refer(&file.body));
    if family.variables.is_some() && !family.roles.iter().any(has_references) {
        let message = "spec.variables has no effect: no config uses ${var:NAME}";
        findings.push(of_field("spec.variables", message.to_owned()));
    }
    if let Some(variables) = &family.variables {
        findings.extend(family.paths.guessed_key_column.iter().map(|column| {
            let message = format!(
                "no column is named like {}, so the keys are from the first, `{column}`: confirm it with spec.variables.keyColumn",
                variables.by
            );
            of_field("spec.variables.valuesFile", message)
        }));
        let of_role = |role| told(role, crate::variables::types::warnings(role, variables));
        findings.extend(family.roles.iter().flat_map(of_role));
    }
    // A host's local files may supply what a config lacks.
    findings.extend(configs_where(family, |found| !found.incomplete));
    findings.extend(unreadable_sources(&family.roles));
    findings.extend(blind_spots(family));
    findings.extend(unmasked_logs(&family.roles));
    findings
}

/// Warns of settings in a family's configs that keep own metrics from the flow check, or send data with the log.
pub fn blind_spots(family: &FamilySpec) -> Vec<Finding> {
    let of_role = |role: &Role| {
        let Some(telemetry) = crate::defaults::own_metrics_of(&family.settings, role) else {
            return vec![];
        };

        let files = role.config.values();
        let bodies = files.filter_map(|file| proto::yaml::parse(&file.body).ok());
        let found = bodies.flat_map(|body| {
            let quoted = (telemetry.errors).then(|| otelconfig::add::telemetry::quoted_data(&body));
            let hidden = (telemetry.bytes).then(|| otelconfig::add::telemetry::hidden_bytes(&body));
            [
                otelconfig::add::telemetry::blind_spots(&body),
                hidden.unwrap_or_default(),
                quoted.unwrap_or_default(),
            ]
            .concat()
        });
        told(role, found.collect())
    };
    family.roles.iter().flat_map(of_role).collect()
}

/// Warns of the components at which every restart can lose or repeat records. Previews use the agents' configs instead.
pub fn restart_risks(family: &FamilySpec) -> Vec<Finding> {
    let warning = |risk: Risk| validate::Finding::warning(risk.path, risk.text);
    let of_role = |role: &Role| {
        let defaults = crate::defaults::defaults(&family.settings, role, None);
        let merged = Merged::of(&defaults.over(&role.config, defaults.used()))?;
        let found = by_row(&role.config, family.variables.as_ref(), |values| {
            let config = merged.with(values);
            let risks = restart::risks(&config, &config).into_iter();
            // The settings of a component from a local file are unknown here.
            risks
                .filter(|it| config.get(&it.path).is_some())
                .map(warning)
                .collect()
        });
        Some(told(role, found))
    };
    family.roles.iter().filter_map(of_role).flatten().collect()
}

/// Warns of configs that parse, but not as they look.
pub fn paste_warnings(family: &FamilySpec) -> Vec<Finding> {
    let warnings = family.roles.iter().flat_map(|role| {
        let configs = [("config", &role.config), ("baseline", &role.baseline)].into_iter();
        let files = configs.flat_map(|(key, config)| config.iter().map(move |file| (key, file)));
        files.filter_map(|(key, (name, file))| {
            let mistake = proto::yaml::paste_mistake(&file.body)?;
            let name = family.paths.shown(&role.name, key, name);
            Some(Finding {
                file: name.to_owned(),
                ..warning(
                    FindingKind::Syntax,
                    &role.name,
                    format!("{key} `{name}`: {mistake}"),
                )
            })
        })
    });
    warnings.collect()
}

/// What is to be said of its configs by themselves.
pub fn configs(family: &FamilySpec) -> Vec<Finding> {
    configs_where(family, |_| true)
}

/// Like [`configs`], with only the findings that `keep` accepts.
pub fn configs_where(family: &FamilySpec, keep: fn(&validate::Finding) -> bool) -> Vec<Finding> {
    let always: Vec<Policy> = family.policies.iter().filter(is_always).cloned().collect();
    let of_role = |role: &Role| {
        let mut findings = Vec::new();
        for (key, files, policies) in [
            ("config", &role.config, &always[..]),
            ("baseline", &role.baseline, &[]),
        ] {
            let bodies = match parsed(&role.name, key, &family.paths, files) {
                Ok(bodies) if bodies.is_empty() => continue,
                Ok(bodies) => bodies,
                Err(unreadable) => {
                    let kept = keep(&validate::Finding::error(Path::root(), ""));
                    findings.extend(kept.then_some(*unreadable));
                    continue;
                }
            };
            let mut found = by_row(files, family.variables.as_ref(), |values| {
                config(key, &bodies, values, policies)
                    .into_iter()
                    .filter(keep)
                    .collect()
            });
            if key == "config" && !role.addons.is_empty() {
                found.extend(
                    addons::check(role, &bodies, family.variables.as_ref())
                        .into_iter()
                        .filter(keep),
                );
            }
            findings.extend(told(role, found));
        }
        findings.extend(told(
            role,
            bridge_role(role).into_iter().filter(keep).collect(),
        ));
        findings
    };
    family.roles.iter().flat_map(of_role).collect()
}

/// Runs `check` with the values of each row, or once without any if the config uses no variable. A finding that only
/// some rows have names them.
pub fn by_row(
    config: &ConfigMap,
    variables: Option<&Variables>,
    mut check: impl FnMut(Option<&Values>) -> Vec<validate::Finding>,
) -> Vec<validate::Finding> {
    let Some(variables) = variables.filter(|_| Template::of(config).is_some()) else {
        return check(None);
    };
    let mut distinct = BTreeMap::new();
    for (key, values) in variables.all() {
        for found in check(Some(values)) {
            let order = (
                found.severity != Severity::Error,
                found.path.clone(),
                found.message.clone(),
            );
            distinct
                .entry(order)
                .or_insert((found, Vec::new()))
                .1
                .push(key);
        }
    }
    let rows = variables.all().count();
    let named = |(mut found, keys): (validate::Finding, Vec<&str>)| {
        if keys.len() < rows {
            found.message += &format!(" (in {})", row_names(&keys));
        }
        found
    };
    distinct
        .into_values()
        .take(ROW_FINDINGS_MAX)
        .map(named)
        .collect()
}

fn bridge_role(role: &Role) -> Vec<validate::Finding> {
    let is_for_bridge = resource_keys(&role.config).is_some();
    if !role.baseline.is_empty() && resource_keys(&role.baseline).is_some() != is_for_bridge {
        let message =
            "its config and its baseline must both be OpenTelemetryCollector resources, or neither";
        return vec![validate::Finding::error(Path::root(), message)];
    }
    match is_for_bridge {
        true => validate::check_bridge_role(role),
        false => vec![],
    }
}

/// Rules apply to each collector of a bridge.
fn policy_findings(merged: &Value, policies: &[Policy]) -> Vec<validate::Finding> {
    let check = |(path, config)| validate::within(&path, check_policies(config, policies));
    let configs = otelconfig::read::bridge::configs(merged).into_iter();
    configs.flat_map(check).collect()
}

fn is_always(policy: &&Policy) -> bool {
    policy.only.is_none()
}

/// Converts the findings in a role's config for the API.
pub fn told(role: &Role, found: Vec<validate::Finding>) -> Vec<Finding> {
    let told = |found: validate::Finding| Finding {
        path: found.path.to_string(),
        ..match found.severity {
            Severity::Error => error(FindingKind::Config, &role.name, found.message),
            Severity::Warning => warning(FindingKind::Config, &role.name, found.message),
        }
    };
    found.into_iter().map(told).collect()
}

fn parsed(
    role: &str,
    key: &'static str,
    paths: &ConfigPaths,
    config: &ConfigMap,
) -> Result<BTreeMap<String, Value>, Box<Finding>> {
    let mut bodies = BTreeMap::new();
    for (name, file) in config {
        let shown = paths.shown(role, key, name);
        let in_file = |message| Finding {
            file: shown.to_owned(),
            ..error(FindingKind::Syntax, role, message)
        };
        if file.body.trim().is_empty() {
            let message =
                format!("{key} `{shown}` is empty, which would stop the collector: give it a body");
            return Err(in_file(message).into());
        }
        let body = proto::yaml::parse(&file.body).map_err(|found| {
            let mut finding = in_file(format!("{key} `{shown}` is not valid YAML: {found}"));
            if let proto::yaml::Error::At { line, .. } = found {
                (finding.path, finding.line) = (key.to_owned(), u32::try_from(line).unwrap_or(0));
            }
            finding
        })?;
        bodies.insert(name.clone(), body);
    }
    Ok(bodies)
}

fn config(
    key: &str,
    written: &BTreeMap<String, Value>,
    values: Option<&Values>,
    policies: &[Policy],
) -> Vec<validate::Finding> {
    let render = |(name, body): (&String, &Value)| (name.clone(), rendered(body, values));
    let bodies: BTreeMap<String, Value> = written.iter().map(render).collect();
    let Ok(config) = otelconfig::read::merge::merge(&bodies) else {
        let message = format!("its {key} cannot be merged: each file has to be a map");
        return vec![validate::Finding::error(Path::root(), message)];
    };
    let mut findings: Vec<_> = bodies.values().flat_map(validate::check_file).collect();
    findings.extend(validate::check_nested_keys(&bodies));
    findings.extend(
        match bodies.values().any(otelconfig::read::bridge::is_resource) {
            true => validate::check_resources(&bodies),
            false => validate::validate(&config),
        },
    );
    findings.extend(policy_findings(&config, policies));
    findings
}

fn rendered(body: &Value, values: Option<&Values>) -> Value {
    values.map_or_else(|| body.clone(), |values| substitute(body, values))
}

/// Runs `check` on each merged config of a role. An unreadable config has a finding already.
fn of_rows(
    role: &Role,
    variables: Option<&Variables>,
    check: impl Fn(&Value) -> Vec<validate::Finding>,
) -> Vec<validate::Finding> {
    let of_merged = |merged: Merged| {
        by_row(&role.config, variables, |values| {
            check(&merged.with(values))
        })
    };
    Merged::of(&role.config).map(of_merged).unwrap_or_default()
}

/// What is against rules with a condition that counts for a role, by the agents that it has now.
pub fn conditional(
    roles: &[Role],
    census: &Census<'_>,
    variables: Option<&Variables>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (i, role) in roles.iter().enumerate() {
        for counting in census.conditional(i) {
            let rule = std::slice::from_ref(counting.policy);
            let mut found = of_rows(role, variables, |config| policy_findings(config, rule));
            for found in &mut found {
                found.message.push_str(&match counting.agent {
                    Some(agent) => format!("; {agent} is such an agent"),
                    None => format!("; {} selects such agents only", role.selector),
                });
            }
            findings.extend(told(role, found).into_iter().map(of_policy));
        }
    }
    findings
}

/// What the composed roles violate: errors for enforced policies, and warnings for the others. It takes a `census` only
/// if a role breaks a rule that has a condition.
pub fn fleet_policies(
    policies: &[FleetPolicy],
    roles: &[Role],
    variables: Option<&Variables>,
    census: impl for<'a> FnOnce(&'a [Role], &'a [Policy]) -> Census<'a>,
) -> Vec<Finding> {
    if policies.is_empty() {
        return vec![];
    }
    let breaks = |rule: &&Policy| {
        let check = |config: &Value| policy_findings(config, std::slice::from_ref(rule));
        roles
            .iter()
            .any(|role| !of_rows(role, variables, check).is_empty())
    };
    let rules = policies.iter().flat_map(|policy| &policy.rules);
    let conditional: Vec<Policy> = rules
        .filter(|it| it.only.is_some())
        .filter(breaks)
        .cloned()
        .collect();
    let census = (!conditional.is_empty()).then(|| census(roles, &conditional));
    let mut findings = Vec::new();
    for policy in policies {
        let allowed =
            (!policy.destinations.is_empty()).then(|| Allowlist::new(&policy.destinations));
        for (index, role) in roles.iter().enumerate() {
            let counts = |rule: &&Policy| {
                let mut counting = census.iter().flat_map(|it| it.conditional(index));
                rule.only.is_none() || counting.any(|it| it.policy == *rule)
            };
            let rules: Vec<Policy> = policy.rules.iter().filter(counts).cloned().collect();
            let found = of_rows(role, variables, |config| {
                let forbidden = allowed
                    .iter()
                    .flat_map(|allowed| destinations(config, allowed, policy.refuses_unknown));
                policy_findings(config, &rules)
                    .into_iter()
                    .chain(forbidden)
                    .collect()
            });
            findings.extend(
                told(
                    role,
                    found.into_iter().map(|it| attributed(policy, it)).collect(),
                )
                .into_iter()
                .map(of_policy),
            );
        }
    }
    findings
}

fn of_policy(finding: Finding) -> Finding {
    Finding {
        kind: FindingKind::Policy.into(),
        ..finding
    }
}

fn destinations(
    merged: &Value,
    allowed: &Allowlist,
    refuses_unknown: bool,
) -> Vec<validate::Finding> {
    let check = |(path, config)| {
        validate::within(&path, check_destinations(config, allowed, refuses_unknown))
    };
    let collectors = otelconfig::read::bridge::configs(merged).into_iter();
    collectors.flat_map(check).collect()
}

fn attributed(policy: &FleetPolicy, finding: validate::Finding) -> validate::Finding {
    let owner = match policy.owner.as_str() {
        "" => String::new(),
        owner => format!(", owned by {owner}"),
    };
    validate::Finding {
        severity: match policy.enforced {
            true => finding.severity,
            false => Severity::Warning,
        },
        message: format!("{} ({}{owner})", finding.message, policy.rule()),
        ..finding
    }
}
