//! Every check that a revision has to pass: what is wrong with a family as it is written, and with the agents that there
//! are now. All findings at once; a revision is validated if no error is among them.

use std::collections::{BTreeMap, BTreeSet};

use fleet::census::Census;
use fleet::family::{ConfigMap, Role, check_precedence};
use fleet::program::OwnerChange;
use fleet::source::{Kind, Object};
use fleet::validate::{self, Policy, Severity, check_policies};
use fleet::value::Value;
use proto::api::Finding;
use proto::store::{self, RevisionState};
use state::bridge::resource_keys;

use crate::Context;
use manifest::{FamilySpec, Manifest};
use partition::client::Query;
use partition::control::{Documents, is_draft};
use partition::{Partition, merged_config};

mod hosts;
mod policies;

pub use hosts::incomplete;
pub use policies::fleet_policies;

/// Errors that a message repeats; all of them stand with the revision.
const ERRORS_TOLD: usize = 5;

const ERROR: &str = "error";
const WARNING: &str = "warning";

/// An error, of a role or of the whole family.
pub fn error(role: &str, message: String) -> Finding {
    finding(role, ERROR, message)
}

/// Something that is worth a look.
pub fn warning(role: &str, message: String) -> Finding {
    finding(role, WARNING, message)
}

fn finding(role: &str, severity: &str, message: String) -> Finding {
    Finding {
        severity: severity.to_owned(),
        level: crate::typed::severity(severity).into(),
        message,
        role: role.to_owned(),
        ..Finding::default()
    }
}

/// Does it stand in the way of the revision?
pub fn is_error(finding: &Finding) -> bool {
    finding.severity == ERROR
}

/// No policy or test blocks a return to an earlier revision, so their errors become warnings.
pub fn for_start(findings: Vec<Finding>, back: bool) -> Vec<Finding> {
    let soften = |it: Finding| match back {
        true => Finding {
            path: it.path,
            ..warning(&it.role, it.message)
        },
        false => it,
    };
    findings.into_iter().map(soften).collect()
}

/// Everything that stands in the way, a line each.
pub fn errors(family: &str, findings: &[Finding]) -> Vec<String> {
    let line = |finding: &Finding| match finding.role.as_str() {
        // What is about the whole family names it.
        "" => finding.message.clone(),
        role => format!("family {family}, role {role}: {}", finding.message),
    };
    findings.iter().filter(|f| is_error(f)).map(line).collect()
}

/// Why a draft is neither approved nor started, with the way out; none: it is no draft.
pub fn draft_refusal(revision: &store::Revision) -> Option<String> {
    let store::Revision { family, number, .. } = revision;
    is_draft(revision).then(|| {
        format!(
            "{family} revision {number} is a draft: {}; fix that and apply it again, or, if the cause has gone since, let \
             it be checked again with `muster families validate {family} --revision {number}`",
            summed(&errors(family, &found(revision)))
        )
    })
}

/// A few errors in a line.
pub fn summed(errors: &[String]) -> String {
    let more = errors.len().saturating_sub(ERRORS_TOLD);
    let told = errors.iter().take(ERRORS_TOLD).cloned();
    let more = (more > 0).then(|| format!("and {more} more"));
    match told.chain(more).collect::<Vec<_>>().join("; ") {
        none if none.is_empty() => "its checks did not run".to_owned(),
        some => some,
    }
}

/// What the checks of a revision found when they last ran.
pub fn found(revision: &store::Revision) -> Vec<Finding> {
    let found = revision.findings.iter().cloned();
    let told = |store::Finding {
                    severity,
                    path,
                    message,
                    role,
                }| Finding {
        level: crate::typed::severity(&severity).into(),
        severity,
        path,
        message,
        role,
    };
    found.map(told).collect()
}

/// The same revision with what its checks have found now.
pub fn checked(revision: &store::Revision, findings: &[Finding]) -> store::Revision {
    let state = match findings.iter().any(is_error) {
        true => RevisionState::Draft,
        false => RevisionState::Validated,
    };
    let mut errors_first = findings.to_vec();
    errors_first.sort_by_key(|finding| !is_error(finding));
    let stored = errors_first.iter().map(|finding| store::Finding {
        severity: finding.severity.clone(),
        path: finding.path.clone(),
        message: finding.message.clone(),
        role: finding.role.clone(),
    });
    store::Revision {
        state: state.into(),
        findings: stored.collect(),
        ..revision.clone()
    }
}

/// What is to be said of a family without asking its agents: precedence, configs, and rules that count for every role.
pub fn by_itself(precedences: &Precedences, family: &FamilySpec) -> Vec<Finding> {
    let mut findings: Vec<Finding> = precedences
        .conflict(family)
        .map(|message| error("", message))
        .into_iter()
        .collect();
    if family.approvals > 0 && family.settings.owner_change == OwnerChange::Auto {
        let message = "ownerChange `auto` counts as `ask` in a family that asks for approvals";
        findings.push(warning("", message.to_owned()));
    }
    // What a config lacks depends on the hosts: see `incomplete`.
    findings.extend(configs_where(family, |found| !found.incomplete));
    findings.extend(blind_spots(family));
    findings
}

/// Warns of settings in the configs of a family with `telemetry` that keep own metrics from the flow check.
pub fn blind_spots(family: &FamilySpec) -> Vec<Finding> {
    if family.settings.telemetry.is_none() {
        return vec![];
    }
    let of_role = |role: &Role| {
        let files = role.config.values();
        let bodies = files.filter_map(|file| proto::yaml::parse(&file.body).ok());
        let found = bodies.flat_map(|body| fleet::telemetry::blind_spots(&body));
        told(role, found.collect())
    };
    family.roles.iter().flat_map(of_role).collect()
}

/// Warns of the safeguards of revision `number`, which is `before`, that `after` removes or loosens.
pub fn weakened(number: u64, before: &FamilySpec, after: &FamilySpec) -> Vec<Finding> {
    let found = manifest::weakened(before, after).into_iter();
    found
        .map(|what| warning("", format!("compared with r{number}, {what}")))
        .collect()
}

/// What is to be said of its configs by themselves.
pub fn configs(family: &FamilySpec) -> Vec<Finding> {
    configs_where(family, |_| true)
}

fn configs_where(family: &FamilySpec, keep: fn(&validate::Finding) -> bool) -> Vec<Finding> {
    let always: Vec<Policy> = family.policies.iter().filter(is_always).cloned().collect();
    let of_role = |role: &Role| {
        let path = |key| family.paths.of(&role.name, key);
        let mut found = config("config", path("config"), &role.config, &always);
        if !role.baseline.is_empty() {
            found.extend(config("baseline", path("baseline"), &role.baseline, &[]));
        }
        found.extend(bridge_role(role));
        found.retain(keep);
        told(role, found)
    };
    family.roles.iter().flat_map(of_role).collect()
}

fn bridge_role(role: &Role) -> Vec<validate::Finding> {
    let is_for_bridge = resource_keys(&role.config).is_some();
    if !role.baseline.is_empty() && resource_keys(&role.baseline).is_some() != is_for_bridge {
        let message =
            "its config and its baseline must both be OpenTelemetryCollector resources, or neither";
        return vec![validate::Finding::error(
            fleet::value::Path::root(),
            message,
        )];
    }
    match is_for_bridge {
        true => validate::check_bridge_role(role),
        false => vec![],
    }
}

/// Rules apply to each collector of a bridge.
fn policy_findings(merged: &Value, policies: &[Policy]) -> Vec<validate::Finding> {
    let check = |(path, config)| validate::within(&path, check_policies(config, policies));
    let configs = fleet::bridge::configs(merged).into_iter();
    configs.flat_map(check).collect()
}

fn is_always(policy: &&Policy) -> bool {
    policy.only.is_none()
}

fn told(role: &Role, found: Vec<validate::Finding>) -> Vec<Finding> {
    let told = |found: validate::Finding| Finding {
        path: found.path.to_string(),
        ..match found.severity {
            Severity::Error => error(&role.name, found.message),
            Severity::Warning => warning(&role.name, found.message),
        }
    };
    found.into_iter().map(told).collect()
}

/// The families that use each precedence once an apply is stored. Drafts use none.
pub struct Precedences(BTreeMap<i64, Vec<String>>);

impl Precedences {
    /// `all` are the manifests of the apply, and `gone` is what it prunes.
    pub fn new(documents: &Documents, all: &[Manifest], gone: &[&Object]) -> Self {
        let sent = all.iter().filter_map(|manifest| match manifest {
            Manifest::Family(other) => Some((other.name.as_str(), other.precedence)),
            _ => None,
        });
        let pruned = gone
            .iter()
            .filter(|object| object.kind == Kind::Family)
            .map(|object| object.name.as_str());
        let replaced: BTreeSet<&str> = sent.clone().map(|(name, _)| name).chain(pruned).collect();
        let stored = documents.families.values().flat_map(|found| {
            let name = found.value.name.as_str();
            let all = (name.to_owned(), 0)..=(name.to_owned(), u64::MAX);
            let newest_first = documents.revisions.range(all).rev().map(|(_, r)| &r.value);
            let latest = newest_first
                .into_iter()
                .find(|r| !is_draft(r) && r.rejected.is_empty());
            // Without any that has passed, what is in force is a draft's, too.
            let both = latest.map(|latest| [found.value.precedence, latest.precedence]);
            both.into_iter().flatten().map(move |number| (name, number))
        });
        let stored = stored.filter(|(name, _)| !replaced.contains(name));
        let mut users: BTreeMap<i64, Vec<String>> = BTreeMap::new();
        for (name, precedence) in stored.chain(sent) {
            users.entry(precedence).or_default().push(name.to_owned());
        }
        Precedences(users)
    }

    fn conflict(&self, family: &FamilySpec) -> Option<String> {
        let others = self
            .0
            .get(&family.precedence)?
            .iter()
            .map(|name| (name.as_str(), family.precedence));
        let checked = check_precedence(&family.name, family.precedence, others);
        checked.err().map(|error| error.to_string())
    }
}

/// `path` is the file that the manifest names, which messages use instead of the name in the config map.
fn config(
    what: &str,
    path: Option<&str>,
    config: &ConfigMap,
    policies: &[Policy],
) -> Vec<validate::Finding> {
    let error = |message: String| {
        vec![validate::Finding::error(
            fleet::value::Path::root(),
            message,
        )]
    };
    let (mut findings, mut bodies) = (Vec::new(), BTreeMap::new());
    for (name, file) in config {
        let shown = path.unwrap_or(name);
        if file.body.trim().is_empty() {
            return error(format!(
                "{what} `{shown}` is empty, which would stop the collector: give it a body"
            ));
        }
        match proto::yaml::parse(&file.body) {
            Ok(body) => {
                findings.extend(validate::check_file(&body));
                bodies.insert(name.clone(), body);
            }
            Err(found) => return error(format!("{what} `{shown}` is no YAML: {found}")),
        }
    }
    findings.extend(validate::check_nested_keys(&bodies));
    let Some(config) = merged_config(config) else {
        return error(format!(
            "its {what} cannot be merged: each file has to be a map"
        ));
    };
    findings.extend(match bodies.values().any(fleet::bridge::is_resource) {
        true => validate::check_resources(&bodies),
        false => validate::validate(&config),
    });
    findings.extend(policy_findings(&config, policies));
    findings
}

/// Agents that match two roles of the family.
pub fn overlaps(family: &str, census: &Census<'_>) -> Vec<Finding> {
    let overlaps = census.overlaps(family).into_iter();
    overlaps
        .map(|overlap| error("", overlap.to_string()))
        .collect()
}

/// What is against rules with a condition that counts for a role, by the agents that it has now.
pub fn conditional(roles: &[Role], census: &Census<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (i, role) in roles.iter().enumerate() {
        let Some(config) = merged_config(&role.config) else {
            continue; // told already
        };
        for counting in census.conditional(i) {
            let mut found = policy_findings(&config, std::slice::from_ref(counting.policy));
            for found in &mut found {
                found.message.push_str(&match counting.agent {
                    Some(agent) => format!("; {agent} is such an agent"),
                    None => format!("; {} selects such agents only", role.selector),
                });
            }
            findings.extend(told(role, found));
        }
    }
    findings
}

/// The fleet as it is now. Scans every agent, if there is anything to ask of them.
pub fn census<'a>(cx: &Context, roles: &'a [Role], policies: &'a [Policy]) -> Census<'a> {
    let mut census = Census::of(roles, policies);
    if !census.asks() {
        return census;
    }
    for seen in cx.gather(&TakeCensus(roles.to_vec(), policies.to_vec())) {
        census.merge(seen);
    }
    census
}

#[derive(serde::Serialize, serde::Deserialize)]
struct TakeCensus(Vec<Role>, Vec<Policy>);

partition::client::register!(TakeCensus, "take_census");

impl Query for TakeCensus {
    type Reply = fleet::census::Seen;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut census = Census::of(&self.0, &self.1);
        let columns = partition.index().read();
        for row in columns.rows.values().filter(|row| !row.alias) {
            census.see(row, || row.name());
        }
        census.into_seen()
    }
}
