//! Composes a train's revision, and starts its rollout.

use fleet::reasons::Cause;
use otelconfig::add::tenant::is_mentioned;
use partition::control::tenants::{requested, tenants_of};
use partition::control::{Documents, plan_to_store, variables};
use partition::ledger::{self, act, now_ms, put, table};
use primitives::wording::first_few;
use proto::store::{self, Entry, RolloutState};

use super::{ACTOR, blame, fail, update};
use crate::context::Context;
use crate::preview::{plan_of, short_id};
use crate::revisions::tenants::Departure;
use crate::revisions::{checks, compose, secrets};
use crate::rollout::evidence::checks_leaks;

/// Starts the train, or else takes out the changes that a secret or a policy no longer allows.
pub(super) fn entry(
    cx: &Context,
    documents: &Documents,
    family: &str,
    next: &Departure<'_>,
) -> Option<Entry> {
    let (head, stable) = (
        documents.families.get(family)?,
        documents.stable_revision(family)?,
    );
    let mut versions = tenants_of(stable).to_vec();
    versions.retain(|live| next.tenants.iter().all(|it| it.team != live.team));
    versions.extend(next.tenants.iter().filter_map(|it| requested(it)).cloned());
    versions.sort_by(|a, b| a.team.cmp(&b.team));

    let mut change = ledger::entry(vec![], vec![]);
    let composed = compose::with_tenants(documents, stable, &versions);
    let errors = composed
        .as_ref()
        .map(|it| policy_errors(cx, documents, it))
        .unwrap_or_default();
    for tenant in &next.tenants {
        let of_policy = errors.iter().find(|it| is_mentioned(&tenant.team, it));
        let refusal = requested(tenant).and_then(|it| secrets::tenant_refusal(documents, it));
        let refusal = refusal.or(of_policy.map(|it| blame::own_part(&tenant.team, it)));
        let refusal = refusal.or(composed.is_err().then(|| {
            "the shared collector's config cannot take it: ask the platform team".to_owned()
        }));
        refusal
            .iter()
            .for_each(|why| fail(&mut change, &documents.tenants[&tenant.name], why));
    }
    let Some(revision) = composed.ok().filter(|_| change.writes.is_empty()) else {
        return Some(change);
    };

    let rollout = rollout(documents, stable, &revision, next)?;
    for tenant in &next.tenants {
        update(&mut change, &documents.tenants[&tenant.name], |it| {
            it.rollout.clone_from(&rollout.id)
        });
    }

    let names = first_few(next.tenants.iter().map(|it| &it.name), 100);
    let detail = format!(
        "family {family} revision {}, composed from revision {} for the tenants {names}",
        rollout.to, rollout.from
    );
    change.acts.push(act(
        ACTOR,
        "rollout.start",
        format!("rollout/{}", rollout.id),
        detail,
    ));
    if documents.numbered(family, revision.number).is_none() {
        documents.put_revision(revision, &mut change.writes);
    }

    // This write conflicts with any start or apply that the snapshot has missed.
    let target = store::Family {
        target: rollout.to,
        ..store::Family::clone(&head.value)
    };
    change
        .writes
        .push(put(table::FAMILY, family, head.version, &target));
    change
        .writes
        .push(put(table::ROLLOUT, rollout.id.as_str(), 0, &rollout));
    Some(change)
}

fn policy_errors(cx: &Context, documents: &Documents, revision: &store::Revision) -> Vec<String> {
    let (roles, variables) = (compose::roles(revision), variables::of(revision));
    let findings =
        checks::fleet_policies(cx, documents, &revision.family, &roles, variables.as_ref());
    findings
        .into_iter()
        .filter(checks::is_error)
        .map(|it| it.message)
        .collect()
}

fn rollout(
    documents: &Documents,
    stable: &store::Revision,
    revision: &store::Revision,
    next: &Departure<'_>,
) -> Option<store::Rollout> {
    let plan = if next.plan.is_empty() {
        "default"
    } else {
        next.plan
    };
    let role = |role: &store::Role| store::RoleProgress {
        role: role.name.clone(),
        ..store::RoleProgress::default()
    };

    let mut rollout = store::Rollout {
        id: format!("ro-{:011x}-{}", now_ms(), short_id()),
        family: stable.family.clone(),
        from: stable.number,
        to: revision.number,
        plan: Some(plan_to_store(plan, &plan_of(documents, plan).ok()?)),
        state: RolloutState::Planned.into(),
        actor: ACTOR.to_owned(),
        roles: revision.roles.iter().map(role).collect(),
        created_ms: now_ms(),
        opening_epoch: documents.epoch().0,
        flow_by_default: state::control::metrics_interval_ms(revision).is_some(),
        checks_leaks: checks_leaks(documents, revision, ""),
        train: Some(store::Train {
            teams: next.tenants.iter().map(|it| it.team.clone()).collect(),
            is_return: next.is_return,
        }),
        ..store::Rollout::default()
    };
    let actor = format!(
        "the tenants {}",
        first_few(next.tenants.iter().map(|it| &it.name), 3)
    );
    rollout.set_reasons([Cause::Requested { actor }.into()]);
    Some(rollout)
}
