//! Families, revisions, plans, sources and the budget as the API shows them.

use std::collections::BTreeMap;
use std::sync::Arc;

use control::documents::lookup;
use control::ops::edits;
use control::preview::plan_of;
use control::revisions::approvals::check_approvals;
use control::revisions::compose::refs;
use control::revisions::{checks, history};
use control::survey::{claims, drift};
use control::typed;
use fleet::offer::AgentState;
use fleet::rollout::PlanSpec;
use fleet::waves::Size;
use itertools::Itertools;
use manifest::{
    drift_name, missing_name, owner_change_name, policy_text, settings_text, size_text,
    versions_text,
};
use otelconfig::family::delivery_hash;
use otelconfig::read::host::LocalConfig;
use partition::client::agents::{CountMatching, Tally};
use partition::control::{
    BUDGET_KEY, BUILT_IN_PLANS, Documents, built_in_plan, plan_spec, policy, settings,
    settings_in_force,
};
use primitives::share::WHOLE;
use proto::api;
use proto::store::{self, RevisionState};
use state::partition::allocation::Load;

use super::list::LiveFamily;
use crate::Api;

impl Api {
    pub(super) fn family_view(
        &self,
        family: LiveFamily,
        unreadable: &[api::UnreadablePartition],
    ) -> api::Family {
        let mut view = api::Family {
            health: Some(family.health),
            throughput: family.throughput,
            unreadable: unreadable.to_vec(),
            ..stored_view(&self.node.control.read(), &family.stored)
        };
        self.add_counts(&mut view, &family.tallies);
        view
    }

    fn view_of_one(&self, stored: Arc<store::Family>) -> api::Family {
        let (tallies, unreadable) = self
            .node
            .partial(|| drift::tallies(&self.node, &stored.name));
        let (tied, _) = self.node.partial(|| claims::tied(&self.node, &stored.name));
        api::Family {
            tied,
            ..self.family_view(self.live_family(stored, tallies, &unreadable), &unreadable)
        }
    }

    fn add_counts(&self, view: &mut api::Family, tallies: &[Tally]) {
        for tally in tallies {
            view.owned += tally.agents;
            // An agent that an open rollout does not change is converged too.
            view.converged += tally.agents
                * u64::from(matches!(
                    tally.state,
                    AgentState::Converged | AgentState::Unchanged
                ));
            view.failed += tally.agents * u64::from(tally.state.is_failing());
        }
        let drift = drift::of_family(&self.node, &view.name, tallies);
        view.version_counts = typed::versions(&drift.versions);
        view.outside_versions = drift.outside;
        view.drift = drift.kinds;
    }

    pub(super) fn family_detail(
        &self,
        documents: &Documents,
        revision: &store::Revision,
    ) -> api::FamilyDetail {
        let family = documents
            .families
            .get(&revision.family)
            .map(|doc| doc.value.clone());
        let rollouts = history::rollouts(documents, &revision.family);
        api::FamilyDetail {
            edit_base: family.as_ref().map_or(0, |it| edits::base(documents, it)),
            family: family.map(|it| self.view_of_one(it)),
            revision: Some(api::Revision {
                failure: history::failure(documents, &rollouts, revision),
                ..self.revision_view(&current(documents, revision))
            }),
            revisions: summaries(documents, &revision.family, |it| current(documents, it)),
        }
    }

    fn revision_view(&self, stored: &store::Revision) -> api::Revision {
        let roles = stored.roles.iter().map(|r| {
            let config = partition::control::config_map(&r.config);
            let selector = primitives::selector::Selector::parse(&r.selector).ok();
            let matched = selector.map_or(0, |selector| {
                self.node.gather(&CountMatching(selector)).sum()
            });
            let file = |(name, f): (&String, &store::ConfigFile)| api::ConfigFile {
                name: name.clone(),
                body: partition::control::files::text(f).into_owned(),
                content_type: f.content_type.clone(),
                note: String::new(),
            };
            api::Role {
                name: r.name.clone(),
                selector: r.selector.clone(),
                after: r.after.clone(),
                config: r.config.iter().map(file).collect(),
                delivery_hash: delivery_hash(&config).to_hex(),
                matched,
                collector: r.collector.as_ref().map(control::revisions::packages::view),
                feature_gates: r.feature_gates.clone(),
                addons: r.addons.iter().map(addon_view).collect(),
                replaces_local_config: LocalConfig::of(&config) == LocalConfig::Replace,
            }
        });
        let policies = stored.policies.iter().filter_map(policy);
        api::Revision {
            number: stored.number,
            hash: hex::encode(&stored.hash),
            revision_state: state_of(stored).into(),
            author: stored.author.clone(),
            created_ms: stored.created_ms,
            roles: roles.collect(),
            policies: policies.map(|p| policy_text(&p)).collect(),
            note: stored.note.clone(),
            approvals: stored.approvals,
            given: stored.given.iter().map(approval).collect(),
            rejected: stored.rejected.clone(),
            commit: stored.commit.clone(),
            overlays: refs(stored),
            original: stored.composition.as_ref().map_or(0, |it| it.original),
            findings: checks::found(stored),
            settings: stored
                .settings
                .as_ref()
                .map_or_else(String::new, |own| settings_text(&settings(Some(own)))),
            telemetry_interval_ms: telemetry_interval_ms(stored),
            durability_directory: control::revisions::defaults::durability(stored)
                .map(|it| it.directory)
                .unwrap_or_default(),
            variables: stored.variables.as_ref().map(manifest::variables::to_api),
            failure: None,
        }
    }
}

/// 0 unless the family itself has own metrics.
fn telemetry_interval_ms(revision: &store::Revision) -> u64 {
    let mut names = revision.roles.iter().map(|it| it.name.as_str());
    let measured = names.find(|it| state::control::expects_metrics(revision, it));
    measured
        .and_then(|it| state::control::role_metrics_interval_ms(revision, it))
        .unwrap_or(0)
}

fn stored_view(documents: &Documents, stored: &store::Family) -> api::Family {
    let (settings, required) = (settings_in_force(stored), documents.asked_for(&stored.name));
    let latest = lookup::revision(documents, &stored.name, 0).ok();
    let roles = latest.iter().flat_map(|revision| &revision.roles);
    let rollout = lookup::rollout(documents, &stored.name)
        .ok()
        .filter(|it| lookup::is_open(it));
    let owner_change = settings.owner_change.effective(required);
    let stable = documents.stable_revision(&stored.name);
    let outdated = stable.and_then(checks::why_outdated);
    api::Family {
        name: stored.name.clone(),
        owner: stored.owner.clone(),
        precedence: stored.precedence,
        stable: stored.stable,
        target: stored.target,
        latest: stored.latest,
        source: stored.source.clone(),
        roles: roles.map(|role| role.name.clone()).collect(),
        approvals: latest.map_or(0, |revision| revision.approvals.max(required)),
        rollout: rollout.map(|it| it.id.clone()).unwrap_or_default(),
        owner_change: owner_change_name(owner_change).to_owned(),
        drift_policy: drift_name(settings.drift).to_owned(),
        version_policy: versions_text(&settings.versions),
        missing_components: missing_name(settings.missing).to_owned(),
        outdated: outdated.unwrap_or_default().to_owned(),
        lacks_defaults: control::revisions::defaults::are_due(documents, &stored.name),
        ..api::Family::default()
    }
}

/// Shows an approved revision as only validated if its plan was edited since, which voids the approvals.
fn current(documents: &Documents, revision: &store::Revision) -> store::Revision {
    let mut shown = with_caveats(revision);
    shown.given.clone_from(&documents.original(revision).given);
    let is_valid = |given: &store::Approval| {
        let plan = plan_of(documents, &given.plan_name);
        plan.is_ok_and(|plan| check_approvals(documents, revision, &plan, 0, false).is_ok())
    };
    if revision.state() == RevisionState::Approved && !revision.given.iter().any(is_valid) {
        shown.set_state(RevisionState::Validated);
    }
    shown
}

/// Adds the caveats of the revision's approvals to its findings.
pub(crate) fn with_caveats(revision: &store::Revision) -> store::Revision {
    let caveats = revision.given.iter().map(|given| given.caveat.as_str());
    let caveats = caveats.filter(|caveat| !caveat.is_empty());
    let warnings = caveats.sorted().dedup().map(|caveat| store::Finding {
        note: false,
        kind: api::FindingKind::Approval.into(),
        severity: "warning".to_owned(),
        path: "approver".to_owned(),
        message: caveat.to_owned(),
        role: String::new(),
    });
    let mut shown = revision.clone();
    shown.findings.extend(warnings);
    shown
}

pub(crate) fn summary(stored: &store::Revision) -> api::RevisionSummary {
    api::RevisionSummary {
        number: stored.number,
        hash: hex::encode(&stored.hash),
        revision_state: state_of(stored).into(),
        author: stored.author.clone(),
        created_ms: stored.created_ms,
        note: stored.note.clone(),
        approvals: stored.approvals,
        given: stored.given.iter().map(approval).collect(),
        commit: stored.commit.clone(),
        rejected: stored.rejected.clone(),
        findings: checks::found(stored),
        overlays: refs(stored),
        original: stored.composition.as_ref().map_or(0, |it| it.original),
        baseline_of: stored.baseline_of,
        failure: None,
    }
}

/// The revisions of a family or an overlay with their failures, newest first.
pub(crate) fn summaries(
    documents: &Documents,
    name: &str,
    shown: impl Fn(&store::Revision) -> store::Revision,
) -> Vec<api::RevisionSummary> {
    let rollouts = history::rollouts(documents, name);
    let with_failure = |revision| api::RevisionSummary {
        failure: history::failure(documents, &rollouts, revision),
        ..summary(&shown(revision))
    };
    let newest_first = lookup::revisions(documents, name).rev();
    newest_first.map(with_failure).collect()
}

pub(crate) fn approval(given: &store::Approval) -> api::Approval {
    api::Approval {
        by: given.by.clone(),
        plan: given.plan_name.clone(),
        at_ms: given.at_ms,
        reason: given.reason.clone(),
        plan_hash: hex::encode(&given.plan),
    }
}

fn state_of(revision: &store::Revision) -> api::RevisionState {
    use api::RevisionState as Shown;
    match revision.state() {
        _ if !revision.rejected.is_empty() => Shown::Rejected,
        RevisionState::Unspecified | RevisionState::Draft => Shown::Draft,
        RevisionState::Validated => Shown::Validated,
        RevisionState::Approved => Shown::Approved,
        RevisionState::Active => Shown::Active,
        RevisionState::Superseded => Shown::Superseded,
        RevisionState::Rejected => Shown::Rejected,
    }
}

pub(super) fn source(documents: &Documents, source: &store::Source) -> api::Source {
    let families = documents
        .families
        .iter()
        .filter(|(_, it)| it.value.source == source.name);
    let plans = documents
        .plans
        .iter()
        .filter(|(_, it)| it.value.source == source.name);
    let overlays = documents
        .overlays
        .iter()
        .filter(|(_, it)| it.value.source == source.name);
    let policies = documents
        .policies
        .iter()
        .filter(|(_, it)| it.value.source == source.name);
    let budget = documents.budgets.get(BUDGET_KEY);
    let (sync, not_synced) = history::sync(documents, source);
    api::Source {
        sync: sync.into(),
        not_synced,
        name: source.name.clone(),
        plan: source.plan.clone(),
        families: families.map(|(name, _)| name.clone()).collect(),
        plans: plans.map(|(name, _)| name.clone()).collect(),
        commit: source.commit.clone(),
        applied_ms: source.applied_ms,
        applied_by: source.applied_by.clone(),
        budget: budget.is_some_and(|it| it.value.source == source.name),
        appliers: source.appliers.clone(),
        overlays: overlays
            .map(|(name, _)| {
                name.trim_start_matches(otelconfig::add::overlay::PREFIX)
                    .to_owned()
            })
            .collect(),
        policies: policies.map(|(name, _)| name.clone()).collect(),
    }
}

/// The built-in plans come first, without those that a stored plan replaces.
pub(super) fn plans(documents: &Documents) -> Vec<api::Plan> {
    let built_in = BUILT_IN_PLANS
        .iter()
        .filter(|name| !documents.plans.contains_key(**name))
        .filter_map(|name| Some(plan_view(name, &built_in_plan(name)?, None)));
    let stored = documents.plans.iter().map(|(name, plan)| {
        plan_view(
            name,
            &plan_spec(&plan.value),
            Some(plan.value.source.as_str()),
        )
    });
    built_in.chain(stored).collect()
}

/// A fleet can have as many failure domains as agents, so only the fullest are shown.
const LOADS_MAX: usize = 100;

/// Empty if no budget is set. `loads` is `None` until the controller has counted.
pub(super) fn budget(documents: &Documents, loads: Option<BTreeMap<String, Load>>) -> api::Budget {
    let stored = documents.budgets.get(BUDGET_KEY);
    let Some((stored, budget)) = stored.zip(documents.budget()) else {
        return api::Budget::default();
    };
    let load = |(name, load): (&String, &Load)| api::DomainLoad {
        domain: name.clone(),
        agents: load.domain.agents,
        allowed: budget.limit(load.domain.agents, false),
        unhealthy: load.domain.unhealthy,
        in_work: load.domain.in_flight,
        by_rollout: {
            let named = load.by.iter().filter(|(rollout, _)| !rollout.is_empty());
            named
                .map(|(rollout, agents)| (rollout.clone(), *agents))
                .collect()
        },
        waiting: load.waiting,
    };
    let counted = loads.is_some();
    let mut loads: Vec<api::DomainLoad> = loads.iter().flatten().map(load).collect();
    let free = |load: &api::DomainLoad| load.allowed.saturating_sub(load.unhealthy + load.in_work);
    loads.sort_by_key(|load| (free(load), std::cmp::Reverse(load.waiting)));
    loads.truncate(LOADS_MAX);
    api::Budget {
        counted,
        loads,
        label: budget.label,
        size: size_text(budget.size),
        urgent: size_text(budget.urgent),
        source: stored.value.source.clone(),
    }
}

/// `source` is `None` for a built-in plan.
fn plan_view(name: &str, plan: &PlanSpec, source: Option<&str>) -> api::Plan {
    api::Plan {
        name: name.to_owned(),
        stop_action: typed::on_stop(plan.on_stop).into(),
        wave_specs: (plan.waves.iter().enumerate())
            .map(|(at, wave)| typed::wave(wave, at == 0))
            .collect(),
        built_in: source.is_none(),
        interleave: plan.interleave,
        drain_timeout_ms: plan.drain_ms(),
        urgent: plan.urgent,
        source: source.unwrap_or_default().to_owned(),
        hash: plan.hash().to_hex(),
        implicit_last_wave: !plan.waves.iter().any(|wave| {
            wave.size == Size::Percent(WHOLE) && wave.selector.is_none() && wave.zone.is_none()
        }),
    }
}

fn addon_view(stored: &store::Addon) -> api::Addon {
    api::Addon {
        name: stored.name.clone(),
        selector: stored.selector.clone(),
    }
}
