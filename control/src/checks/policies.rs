//! Checks a family's roles against the fleet-wide policies.

use fleet::family::Role;
use fleet::policy::{FleetPolicy, check_destinations};
use fleet::search::Allowlist;
use fleet::validate::{self, Policy, Severity};
use fleet::value::Value;
use partition::control::Documents;
use partition::merged_config;
use proto::api::Finding;

use super::{census, policy_findings, told};
use crate::Context;

/// What the composed roles violate: errors for enforced policies, and warnings for the others. It scans the agents only
/// if a role breaks a rule that has a condition.
pub fn fleet_policies(cx: &Context, documents: &Documents, roles: &[Role]) -> Vec<Finding> {
    let policies = documents.fleet_policies();
    if policies.is_empty() {
        return vec![];
    }
    // An unreadable config has a finding already.
    let configs: Vec<Option<Value>> = roles.iter().map(|it| merged_config(&it.config)).collect();
    let breaks = |rule: &&Policy| {
        let mut configs = configs.iter().flatten();
        configs.any(|config| !policy_findings(config, std::slice::from_ref(rule)).is_empty())
    };
    let rules = policies.iter().flat_map(|policy| &policy.rules);
    let conditional: Vec<Policy> = rules
        .filter(|it| it.only.is_some())
        .filter(breaks)
        .cloned()
        .collect();
    let census = (!conditional.is_empty()).then(|| census(cx, roles, &conditional));
    let mut findings = Vec::new();
    for policy in &policies {
        let allowed =
            (!policy.destinations.is_empty()).then(|| Allowlist::new(&policy.destinations));
        for (index, (role, config)) in roles.iter().zip(&configs).enumerate() {
            let Some(config) = config else { continue };
            let counts = |rule: &&Policy| {
                let mut counting = census.iter().flat_map(|it| it.conditional(index));
                rule.only.is_none() || counting.any(|it| it.policy == *rule)
            };
            let rules: Vec<Policy> = policy.rules.iter().filter(counts).cloned().collect();
            let mut found = policy_findings(config, &rules);
            found.extend(
                allowed
                    .iter()
                    .flat_map(|allowed| destinations(config, allowed)),
            );
            findings.extend(told(
                role,
                found.into_iter().map(|it| attributed(policy, it)).collect(),
            ));
        }
    }
    findings
}

fn destinations(merged: &Value, allowed: &Allowlist) -> Vec<validate::Finding> {
    let check = |(path, config)| validate::within(&path, check_destinations(config, allowed));
    let collectors = fleet::bridge::configs(merged).into_iter();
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
