//! Families, revisions and plans as people see them.

use std::collections::{BTreeMap, BTreeSet};

use control::{checks, typed};
use fleet::family::delivery_hash;
use fleet::program::OwnerChange;
use fleet::waves::{Size, WHOLE};
use manifest::{
    drift_word, duration_text, missing_word, owner_change_word, policy_text, settings_text,
    size_text, versions_text,
};
use partition::client::Query;
use partition::client::agents::{CountMatching, Tally};
use partition::control::{
    BUDGET_KEY, BUILT_IN_PLANS, Documents, built_in_plan, plan_spec, policy, rollout_state,
    settings, settings_in_force,
};
use partition::{Partition, is_failing};
use proto::api;
use proto::store::{self, RevisionState};
use state::inventory::List;
use state::partition::quotas::Load;

use super::super::Api;

impl Api {
    /// These families, with one round trip for all of them.
    pub(super) fn family_views(&self, families: &[&store::Family]) -> Vec<api::Family> {
        let (mut tallies, unreadable) = self
            .node
            .partial(|| control::drift::tallies_by_family(&self.node));
        let view = |stored: &&store::Family| api::Family {
            unreadable: unreadable.clone(),
            ..self.family_view(stored, &tallies.remove(&stored.name).unwrap_or_default())
        };
        families.iter().map(view).collect()
    }

    fn family_view(&self, stored: &store::Family, tallies: &[Tally]) -> api::Family {
        let settings = settings_in_force(stored);
        let mut view = api::Family {
            name: stored.name.clone(),
            owner: stored.owner.clone(),
            precedence: stored.precedence,
            stable: stored.stable,
            target: stored.target,
            latest: stored.latest,
            source: stored.source.clone(),
            owner_change: match self.node.control.read().asked_for(&stored.name) {
                0 => owner_change_word(settings.owner_change).to_owned(),
                _ => owner_change_word(OwnerChange::Ask).to_owned(),
            },
            drift_policy: drift_word(settings.drift).to_owned(),
            version_policy: versions_text(&settings.versions),
            missing_components: missing_word(settings.missing).to_owned(),
            ..api::Family::default()
        };
        let open = {
            let documents = self.node.control.read();
            if let Some(latest) = documents.revision(&stored.name, 0) {
                let roles = latest.value.roles.iter();
                view.roles = roles.map(|role| role.name.clone()).collect();
                // Who asks for fewer than the stable revision does not decide that alone.
                let asked_for = documents.asked_for(&stored.name);
                view.approvals = latest.value.approvals.max(asked_for);
            }
            let rollout = documents.find_rollout(&stored.name);
            rollout
                .filter(|r| !rollout_state(r.value.state()).is_final())
                .map(|r| r.value.id.clone())
        };
        view.rollout = open.unwrap_or_default();
        for tally in tallies {
            view.owned += tally.agents;
            // An agent that an open rollout does not change is converged all the same.
            view.converged +=
                tally.agents * u64::from(matches!(tally.state, "converged" | "unchanged"));
            view.failed += tally.agents * u64::from(is_failing(tally.state));
        }
        let drift = control::drift::of_family(&self.node, &stored.name, tallies);
        view.versions = drift.versions.to_string();
        view.version_counts = typed::versions(&drift.versions);
        view.outside_versions = drift.outside;
        view.drift = drift.kinds;
        view
    }

    pub(super) fn revision_view(&self, stored: &store::Revision) -> api::Revision {
        let roles = stored.roles.iter().map(|r| {
            let config = partition::control::config_map(&r.config);
            let selector = fleet::selector::Selector::parse(&r.selector).ok();
            let matched = selector.map_or(0, |selector| {
                self.node.gather(&CountMatching(selector)).sum()
            });
            let file = |(name, f): (&String, &store::ConfigFile)| api::ConfigFile {
                name: name.clone(),
                body: f.body.clone(),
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
            }
        });
        let policies = stored.policies.iter().filter_map(policy);
        api::Revision {
            number: stored.number,
            hash: hex::encode(&stored.hash),
            state: state_word(stored).to_owned(),
            revision_state: typed::revision_state(state_word(stored)).into(),
            author: stored.author.clone(),
            created_ms: stored.created_ms,
            roles: roles.collect(),
            policies: policies.map(|p| policy_text(&p)).collect(),
            note: stored.note.clone(),
            approvals: stored.approvals,
            given: stored.given.iter().map(approval).collect(),
            rejected: stored.rejected.clone(),
            commit: stored.commit.clone(),
            findings: checks::found(stored),
            settings: stored
                .settings
                .as_ref()
                .map_or_else(String::new, |own| settings_text(&settings(Some(own)))),
            telemetry_interval_ms: settings(stored.settings.as_ref())
                .telemetry
                .map_or(0, |telemetry| telemetry.interval_ms),
        }
    }

    /// How many agents each family owns, or had when an open rollout took them and may have to give them back.
    pub(super) fn owned(&self) -> BTreeMap<String, u64> {
        let open: BTreeSet<String> = {
            let documents = self.node.control.read();
            let rollouts = documents.rollouts.values();
            let open = rollouts.filter(|r| !rollout_state(r.value.state()).is_final());
            open.map(|r| r.value.id.clone()).collect()
        };
        let mut owned = BTreeMap::new();
        for (family, agents) in self.node.gather(&Owned(open)).flatten() {
            *owned.entry(family).or_default() += agents;
        }
        owned
    }
}

/// See [`Api::owned`]. Holds the open rollouts.
#[derive(serde::Serialize, serde::Deserialize)]
struct Owned(BTreeSet<String>);

partition::client::register!(Owned, "owned");

impl Query for Owned {
    type Reply = BTreeMap<String, u64>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut owned = BTreeMap::new();
        let mut count = |family: &str| match owned.get_mut(family) {
            Some(agents) => *agents += 1,
            None => {
                owned.insert(family.to_owned(), 1);
            }
        };
        let columns = partition.index().read();
        // Who speaks with another uid now is counted by that.
        let rows = columns.rows.values().filter(|row| !row.alias);
        for (family, _) in rows.filter_map(|row| row.owner()) {
            count(family);
        }
        let lists = self.0.iter().filter_map(|id| columns.lists.get(id));
        for (uid, member) in lists.flat_map(List::iter) {
            let row = columns.rows.get(uid);
            let owner = row.and_then(|row| row.owner());
            if row.is_some_and(|row| row.alias) {
                continue;
            }
            if let Some(taken) = &member.taken_from
                && owner.is_none_or(|(family, _)| *family != *taken.0)
            {
                count(&taken.0);
            }
        }
        owned
    }
}

/// A revision in short.
pub(crate) fn summary(stored: &store::Revision) -> api::RevisionSummary {
    api::RevisionSummary {
        number: stored.number,
        hash: hex::encode(&stored.hash),
        state: state_word(stored).to_owned(),
        revision_state: typed::revision_state(state_word(stored)).into(),
        author: stored.author.clone(),
        created_ms: stored.created_ms,
        note: stored.note.clone(),
        approvals: stored.approvals,
        given: stored.given.iter().map(approval).collect(),
        commit: stored.commit.clone(),
        rejected: stored.rejected.clone(),
        findings: checks::found(stored),
    }
}

fn approval(given: &store::Approval) -> api::Approval {
    api::Approval {
        by: given.by.clone(),
        plan: given.plan_name.clone(),
        at_ms: given.at_ms,
        reason: given.reason.clone(),
        plan_hash: hex::encode(&given.plan),
    }
}

fn state_word(revision: &store::Revision) -> &'static str {
    match revision.state() {
        _ if !revision.rejected.is_empty() => "rejected",
        RevisionState::Unspecified | RevisionState::Draft => "draft",
        RevisionState::Validated => "validated",
        RevisionState::Approved => "approved",
        RevisionState::Active => "active",
        RevisionState::Superseded => "superseded",
        RevisionState::Rejected => "rejected",
    }
}

/// The plans that are always there, then those that were applied.
pub(super) fn plans(documents: &Documents) -> Vec<api::Plan> {
    let built_in = BUILT_IN_PLANS
        .iter()
        .filter_map(|name| Some(plan_view(name, &built_in_plan(name)?, "")));
    let stored = documents
        .plans
        .iter()
        .map(|(name, plan)| plan_view(name, &plan_spec(&plan.value), &plan.value.source));
    built_in.chain(stored).collect()
}

/// Failure domains that are shown, of which there may be as many as agents.
const LOADS_MAX: usize = 100;

/// The fleet's budget, with what is used of it; empty: there is none.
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
    let left = |load: &api::DomainLoad| load.allowed.saturating_sub(load.unhealthy + load.in_work);
    loads.sort_by_key(|load| (left(load), std::cmp::Reverse(load.waiting)));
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

fn plan_view(name: &str, plan: &fleet::rollout::PlanSpec, source: &str) -> api::Plan {
    let wave = |w: &fleet::rollout::WaveSpec| {
        format!("{} soak {}", size_text(w.size), duration_text(w.soak_ms))
    };
    api::Plan {
        name: name.to_owned(),
        waves: plan.waves.iter().map(wave).collect(),
        on_stop: on_stop_word(plan.on_stop).to_owned(),
        stop_action: typed::on_stop(plan.on_stop).into(),
        wave_specs: (plan.waves.iter().enumerate())
            .map(|(at, wave)| typed::wave(wave, at == 0))
            .collect(),
        built_in: BUILT_IN_PLANS.contains(&name),
        interleave: plan.interleave,
        urgent: plan.urgent,
        source: source.to_owned(),
        hash: plan.hash().to_hex(),
        implicit_last_wave: !plan.waves.iter().any(|wave| {
            wave.size == Size::Percent(WHOLE) && wave.selector.is_none() && wave.zone.is_none()
        }),
        gates: (plan.waves.iter().enumerate())
            .map(|(at, wave)| control::preview::gate_text(wave, at == 0))
            .collect(),
    }
}

/// What follows a stop, in words.
pub(crate) fn on_stop_word(on_stop: fleet::rollout::OnStop) -> &'static str {
    match on_stop {
        fleet::rollout::OnStop::Default => {
            "first wave rolls back, later ones hold; crashes roll back all"
        }
        fleet::rollout::OnStop::Hold => "hold",
        fleet::rollout::OnStop::RollBackWave => "roll back the wave",
        fleet::rollout::OnStop::RollBackAll => "roll back all",
    }
}
