//! A preview's warnings and policy checks.

use std::collections::BTreeSet;

use fleet::rollout::{Check, PlanSpec};
use manifest::settings_change;
use otelconfig::family::Role;
use otelconfig::judge::validate::Policy;
use partition::client::Query;
use partition::control::{Settings, is_draft, policy, variables};
use partition::{Candidate, Partition};
use primitives::wording::plural;
use proto::api::{Finding, FindingKind, PreviewResponse};
use proto::uid::Uid;

use super::{Inputs, settings, telemetry};
use crate::context::Context;
use crate::revisions::checks::{self, warning};
use crate::revisions::compose::escape;
use crate::revisions::{drops, packages};
use crate::survey::drift;
use crate::typed;

impl Inputs<'_> {
    /// Adds the changed settings, the members' collector versions, and warnings about both and about the plan.
    pub(super) fn check_revision(&self, plan: &PlanSpec, shown: &mut PreviewResponse) {
        let (cx, family, new) = (self.cx, &self.request.family, &self.new_settings);
        if !self.only_returns() {
            settings::describe(&self.documents, &self.revision, shown);
        }
        let uids = |partition: &Vec<Candidate>| {
            let members = partition.iter().filter(|c| c.role.is_some());
            members.map(|c| c.uid).collect()
        };
        let members: Vec<BTreeSet<Uid>> = self.candidates.iter().map(uids).collect();
        let versions = drift::versions(cx, &members);
        shown.version_counts = typed::versions(&versions);

        let (findings, own_metrics) = (&mut shown.findings, new.telemetry.as_deref());
        findings.extend(self.unreported_components());
        findings.extend(drift::outside(cx, family, &new.versions, &members));
        findings.extend(checks::outdated(&self.revision));
        findings.extend(self.changed_settings().filter(|_| !self.only_returns()));
        if !self.request.back {
            findings.extend(drops::of_family(&self.documents, &self.revision));
        }
        findings.extend(impossible_checks(cx, plan));
        if own_metrics.is_some() || state::control::metrics_interval_ms(&self.revision).is_none() {
            findings.extend(telemetry::warning_for(cx, own_metrics, plan, &members));
        }
        findings.extend(self.missed_defaults());
        findings.extend(self.refusing_members());
    }

    /// Repeats the checks that depend on which agents exist, and returns the errors among the findings.
    pub(super) fn check_policies(&self, shown: &mut PreviewResponse) -> Vec<String> {
        // A draft's stored findings already include these checks, so its errors are not reported twice.
        if is_draft(&self.revision) {
            shown.findings.extend(checks::found(&self.revision));
            return vec![];
        }
        if self.only_returns() {
            return vec![];
        }
        let policies = self.revision.policies.iter().filter_map(policy);
        let conditional: Vec<Policy> = policies.filter(|p| p.only.is_some()).collect();
        let variables = variables::of(&self.revision);
        let variables = variables.as_ref();
        let family = &self.request.family;
        let mut findings =
            checks::fleet_policies(self.cx, &self.documents, family, &self.roles, variables);
        findings.extend(packages::forbidden_hosts(
            self.cx,
            &self.documents,
            family,
            &self.roles,
        ));
        findings.extend(checks::closed_ports(self.cx, &self.roles, variables));
        if self.revision.baseline_of == 0 {
            findings.extend(escape(&self.documents, family, &self.roles));
        }
        findings.extend(manifest::checks::unreadable_sources(&self.roles));
        if !conditional.is_empty() {
            let census = checks::census(self.cx, &self.roles, &conditional);
            findings.extend(checks::conditional(&self.roles, &census, variables));
        }
        findings.extend(manifest::checks::unmasked_logs(&self.roles));
        let errors = checks::errors(&self.request.family, &findings);
        shown
            .findings
            .extend(checks::for_start(findings, self.request.back));
        shown.findings.extend(self.config_warnings(&shown.findings));
        errors
    }

    /// What `apply` said about the content, since an approver has not seen its output. A preview checks the other kinds again.
    fn config_warnings(&self, known: &[Finding]) -> Vec<Finding> {
        use FindingKind::{Collector, Config, Manifest, Secret, Syntax};
        let mut found = checks::found(&self.revision);
        found.retain(|it| {
            matches!(it.kind(), Manifest | Syntax | Config | Secret | Collector)
                && !checks::is_error(it)
                && !known.contains(it)
        });
        found
    }

    /// Warns when a return to an earlier revision has no role for some of the family's agents.
    pub(super) fn unmatched_agents(&self) -> Option<Finding> {
        if !self.request.back {
            return None;
        }
        let query = WithoutRole(self.request.family.clone(), self.roles.clone());
        let agents: usize = self.cx.gather(&query).sum();
        let message = format!(
            "no role of revision {} matches {}, which will keep what they run: stop them (`muster agents stop`), or \
             apply a revision that has a role for them",
            self.revision.number,
            plural(agents as u64, "agent")
        );
        (agents > 0).then(|| warning(FindingKind::Agents, "", message))
    }

    fn unreported_components(&self) -> Option<Finding> {
        let agents = self.unknown_builds;
        let message = format!(
            "{agents} agents do not report their components: whether they can run this is unknown"
        );
        (agents > 0).then(|| warning(FindingKind::Agents, "", message))
    }

    fn changed_settings(&self) -> Option<Finding> {
        let required = self.documents.asked_for(&self.request.family);
        let effective = |settings: &Settings| Settings {
            owner_change: (settings.owner_change).effective(required.max(self.revision.approvals)),
            ..settings.clone()
        };
        let (current, new) = (&self.current_settings, &self.new_settings);
        // Turning one of these on adds a safeguard, so the list of changed settings is enough.
        let mut before = effective(current);
        before.declined = new.declined;
        before
            .telemetry
            .take_if(|_| new.telemetry.is_none() && !new.declined.telemetry);
        before
            .durability
            .take_if(|_| new.durability.is_none() && !new.declined.durability);
        before.telemetry = before.telemetry.or_else(|| new.telemetry.clone());
        if let (Some(before), Some(new)) = (&mut before.telemetry, &new.telemetry) {
            before.errors |= new.errors;
            before.bytes |= new.bytes;
            before.no_bytes = new.no_bytes;
            // A share that rises has its own warning.
            before.may_drop.clone_from(&new.may_drop);
        }
        before.durability = before.durability.or_else(|| new.durability.clone());
        let change = settings_change(&before, &effective(new));
        let message = format!("once it is complete, the family has {change}");
        (!change.is_empty()).then(|| warning(FindingKind::Safeguard, "", message))
    }

    fn refusing_members(&self) -> Option<Finding> {
        let refusing = self.all_candidates().filter(|c| c.refuses && c.reachable);
        let members = refusing.count() as u64;
        let message = format!(
            "{} failed with this config before and will be skipped; `muster agents retry` offers it again",
            plural(members, "member")
        );
        (members > 0).then(|| warning(FindingKind::Agents, "", message))
    }
}

/// One warning for each distinct check that this server cannot run.
pub(crate) fn impossible_checks(cx: &Context, plan: &PlanSpec) -> Vec<Finding> {
    let checks = plan.checks().filter(|spec| !spec.observe);
    let message = |check: &Check| {
        let why = cx.check_runner.missing_option(check)?;
        Some(format!(
            "check {check} of the plan never passes here: {why}"
        ))
    };
    let messages: BTreeSet<String> = checks.filter_map(|spec| message(&spec.check)).collect();
    messages
        .into_iter()
        .map(|it| warning(FindingKind::Plan, "", it))
        .collect()
}

/// Counts the agents of a family that match none of these roles.
#[derive(serde::Serialize, serde::Deserialize)]
struct WithoutRole(String, Vec<Role>);

partition::client::register!(WithoutRole, "without_role");

impl Query for WithoutRole {
    type Reply = usize;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let rows = columns.owned_by(&self.0);
        let rows = rows.filter(|row| !self.1.iter().any(|role| role.selector.matches(*row)));
        rows.count()
    }
}
