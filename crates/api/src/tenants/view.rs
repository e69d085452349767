//! Tenants as the API shows them.

use std::collections::BTreeSet;

use control::revisions::tenants::{Obstacle, next_departure};
use fleet::governance::grants::Teams;
use fleet::rollout::State;
use partition::control::tenants::{Status, latest, tenancies};
use partition::control::{Documents, rollout_state};
use partition::ledger::now_ms;
use primitives::wording::duration;
use proto::api::{self, TenantState};
use proto::store;

/// A tenant without steps for each grant that has none. It has its team's name, unless the team has several grants.
pub(super) fn unused_grants(documents: &Documents) -> Vec<store::Tenant> {
    let stable = documents
        .families
        .keys()
        .filter_map(|it| documents.stable_revision(it));
    let grants = stable.flat_map(|it| {
        tenancies(it)
            .flat_map(|all| all.grants.keys())
            .map(|team| (team, &it.family))
    });
    let mut grants = BTreeSet::from_iter(grants);
    for tenant in documents.tenants.values() {
        grants.remove(&(&tenant.value.team, &tenant.value.family));
    }

    let grants = Vec::from_iter(grants);
    let of_teams = grants.chunk_by(|a, b| a.0 == b.0);
    let unused = of_teams.flat_map(|all| all.iter().map(move |it| (it, all.len() == 1)));
    let tenant = |((team, family), is_only): (&(&String, &String), bool)| store::Tenant {
        name: match is_only && !documents.tenants.contains_key(*team) {
            true => (*team).clone(),
            false => format!("{team}-{family}"),
        },
        team: (*team).clone(),
        family: (*family).clone(),
        ..store::Tenant::default()
    };
    unused.map(tenant).collect()
}

pub(super) fn list(documents: &Documents, own: Option<&Teams>) -> Vec<api::Tenant> {
    let unused = unused_grants(documents);
    let is_gone = |it: &&store::Tenant| {
        it.deleted
            && documents.live_version(it).is_none()
            && documents.grant(&it.family, &it.team).is_none()
    };
    let all = documents
        .tenants
        .values()
        .map(|it| &*it.value)
        .filter(|it| !is_gone(it))
        .chain(&unused);

    let visible = all.filter(|it| own.is_none_or(|own| own.contains(&it.team)));
    let mut tenants = Vec::from_iter(visible.map(|it| summary(documents, it)));
    tenants.sort_by(|a, b| a.name.cmp(&b.name));
    tenants
}

pub(super) fn summary(documents: &Documents, tenant: &store::Tenant) -> api::Tenant {
    let (request, grant) = (
        tenant.request.clone().unwrap_or_default(),
        documents
            .grant(&tenant.family, &tenant.team)
            .unwrap_or_default(),
    );
    let subject = match request.version {
        0 => "The removal of all steps".to_owned(),
        number => format!("r{number}"),
    };

    let mut leaves_ms = 0;
    let (state, mut summary) = match documents.tenant_status(tenant) {
        Status::NotGranted if documents.stable_revision(&tenant.family).is_none() => (
            TenantState::NotGranted,
            format!(
                "Family {} is not active. Its collectors keep the steps that they had",
                tenant.family
            ),
        ),
        Status::NotGranted => (
            TenantState::NotGranted,
            format!(
                "Family {} grants team {} nothing now, so no step runs",
                tenant.family, tenant.team
            ),
        ),
        Status::Unused => (TenantState::Unused, "No steps run".to_owned()),
        Status::Live if request.version == 0 => (TenantState::Live, "No steps run".to_owned()),
        Status::Live => (TenantState::Live, format!("{subject} is live")),
        Status::Failed => (
            TenantState::Failed,
            format!("{subject} was taken out: {}", request.failure),
        ),
        Status::Aboard => (
            TenantState::RollingOut,
            format!("{subject} {}", progress(documents, &request.rollout)),
        ),
        Status::Pending => {
            let wait;
            (leaves_ms, wait) = departure(documents, tenant);
            (TenantState::Pending, format!("{subject} {wait}"))
        }
    };
    if latest(tenant) > tenant.started {
        summary += &format!(". r{} is stored, but was not started", latest(tenant));
    }

    api::Tenant {
        name: tenant.name.clone(),
        team: tenant.team.clone(),
        family: tenant.family.clone(),
        namespaces: grant.namespaces,
        paths: grant.paths,
        state: state.into(),
        summary,
        live: documents.live_version(tenant).map_or(0, |it| it.number),
        requested: request.version,
        latest: latest(tenant),
        leaves_ms,
        rollout: request.rollout,
        source: tenant.source.clone(),
        deleted: tenant.deleted,
    }
}

fn progress(documents: &Documents, id: &str) -> &'static str {
    match documents
        .rollouts
        .summary(id)
        .map(|it| rollout_state(it.state))
    {
        Some(State::Planned | State::Running) => "is rolling out",
        Some(State::Paused) => "is in a rollout that is paused: the platform team can resume it",
        _ => "is in a rollout that has stopped, and leaves again unless it was the cause",
    }
}

/// When a pending change is due, or 0, and the rest of a sentence about it.
fn departure(documents: &Documents, tenant: &store::Tenant) -> (u64, String) {
    let Some(next) = next_departure(documents, &tenant.family) else {
        return (0, format!("waits until family {} is active", tenant.family));
    };

    let left_ms = next.at_ms.saturating_sub(now_ms());
    let wait = match next.obstacle {
        Some(Obstacle::Freeze(name)) => format!("waits for the end of freeze {name}"),
        Some(Obstacle::UnknownPlan) => format!(
            "waits for the platform team: the plan {} does not exist",
            next.plan
        ),
        _ if next.tenants.iter().all(|it| it.name != tenant.name) => {
            "leaves after other teams' changes".to_owned()
        }
        Some(Obstacle::OpenRollout) if left_ms == 0 => format!(
            "leaves when the open rollout of family {} has ended",
            tenant.family
        ),
        _ if left_ms < 1_000 => return (next.at_ms, "leaves now".to_owned()),
        _ => {
            return (
                next.at_ms,
                format!("leaves in {}", duration(left_ms / 1_000 * 1_000)),
            );
        }
    };
    (0, wait)
}

/// Without rates.
pub(super) fn detail(documents: &Documents, tenant: &store::Tenant) -> api::TenantDetail {
    let live = documents
        .live_version(tenant)
        .filter(|_| documents.tenant_status(tenant) != Status::NotGranted);
    let step = |it: &store::TenantStep| api::TenantStep {
        name: it.name.clone(),
        recipe: it.recipe.clone(),
        answers: it.answers.clone(),
        live: live.is_some_and(|live| live.steps.contains(it)),
        ..api::TenantStep::default()
    };
    let version = |it: &store::TenantVersion| api::TenantVersion {
        number: it.number,
        author: it.author.clone(),
        created_ms: it.created_ms,
        note: it.note.clone(),
        steps: it.steps.iter().map(|it| it.name.clone()).collect(),
    };

    api::TenantDetail {
        tenant: Some(summary(documents, tenant)),
        steps: documents
            .wanted_version(tenant)
            .iter()
            .flat_map(|it| &it.steps)
            .map(step)
            .collect(),
        versions: tenant.versions.iter().rev().map(version).collect(),
        ..api::TenantDetail::default()
    }
}
