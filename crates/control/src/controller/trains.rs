//! Carries the pending changes of a family's tenants in one rollout, a train, and takes out those that fail.
//!
//! A train is an ordinary rollout of the stable revision with other tenants. If it fails it is rolled back, and the changes
//! that were not to blame leave again at once.

mod blame;
mod departure;

use std::collections::BTreeSet;

use fleet::rollout::State;
use partition::chain;
use partition::control::tenants::{Status, requested, version_of};
use partition::control::{Doc, Documents, rollout_state};
use partition::ledger::{act, entry, now_ms, put, table};
use proto::store::{self, Entry, Tenant, TenantRequest};

use super::run_blocking;
use super::verbs::{self, Verb};
use crate::context::Context;
use crate::documents::lookup;
use crate::revisions::tenants::next_departure;

const ACTOR: &str = "controller";

/// The cause with which a train is aborted if it [`would_be_untested`].
pub(super) const NO_COLLECTOR: &str =
    "no collector can try it, because the shared role has none, or all are pinned or in conflict";

/// Takes one step for each family that has tenants. A step that conflicts is decided again in the next pass.
pub(super) async fn reconcile(cx: &Context) {
    let families = {
        let documents = cx.control.read();
        let tenants = documents.tenants.values().map(|it| &*it.value);
        let is_moving = |it: &&Tenant| {
            is_in_open_train(&documents, it)
                || matches!(
                    documents.tenant_status(it),
                    Status::Pending | Status::Aboard
                )
        };
        BTreeSet::from_iter(tenants.filter(is_moving).map(|it| it.family.clone()))
    };

    for family in families {
        if let Err(error) = step(cx, family.clone()).await {
            tracing::debug!(family, error = %chain(&error), "tenants' changes did not move; retrying");
        }
    }
}

fn is_in_open_train(documents: &Documents, tenant: &Tenant) -> bool {
    let open = documents
        .rollouts
        .open()
        .map(|it| &it.value)
        .filter(|it| it.family == tenant.family);
    open.filter_map(|it| it.train.as_ref())
        .any(|it| it.teams.contains(&tenant.team))
}

async fn step(cx: &Context, family: String) -> Result<(), verbs::VerbError> {
    let documents = cx.control.shared();
    if let Some(train) = lookup::open_rollouts(&documents, &family).find(|it| it.train.is_some()) {
        return turn_back(cx, &documents, train).await;
    }

    let shared = cx.clone();
    let decide = move || {
        let depart = || {
            let next = next_departure(&documents, &family)
                .filter(|it| it.obstacle.is_none() && it.at_ms <= now_ms())?;
            departure::entry(&shared, &documents, &family, &next)
        };
        settle(&shared, &documents, &family).or_else(depart)
    };
    if let Some(change) = run_blocking(decide).await.flatten() {
        cx.control_ledger.propose(change).await?;
    }
    Ok(())
}

/// The tenants whose requests name this rollout, or any rollout if `id` is `None`.
fn aboard<'d>(documents: &'d Documents, family: &str, id: Option<&str>) -> Vec<&'d Doc<Tenant>> {
    let is_aboard = |it: &&Doc<Tenant>| {
        it.value.family == family
            && documents.tenant_status(&it.value) == Status::Aboard
            && id.is_none_or(|id| it.value.request.as_ref().is_some_and(|it| it.rollout == id))
    };
    documents.tenants.values().filter(is_aboard).collect()
}

/// Whether a train would make a change live that no gate has seen. `member_roles` has each member's index of its role.
///
/// An undo needs no test.
pub(super) fn would_be_untested(
    documents: &Documents,
    train: &store::Rollout,
    revision: &store::Revision,
    mut member_roles: impl Iterator<Item = u32>,
) -> bool {
    let has_tenants = |at: u32| {
        revision
            .roles
            .get(at as usize)
            .is_some_and(|it| it.tenants.is_some())
    };
    let mut tenants = aboard(documents, &train.family, Some(&train.id)).into_iter();
    tenants.any(|it| !is_undo(&it.value)) && !member_roles.any(has_tenants)
}

fn is_undo(tenant: &Tenant) -> bool {
    tenant.request.as_ref().is_some_and(|it| it.is_undo)
}

/// Rolls a train back if a gate has halted it, or if an undo would have to wait for it.
async fn turn_back(
    cx: &Context,
    documents: &Documents,
    train: &store::Rollout,
) -> Result<(), verbs::VerbError> {
    let state = rollout_state(train.state());
    if train.held_by_person || state == State::RollingBack {
        return Ok(());
    }

    let (target, teams) = (
        documents.numbered(&train.family, train.to),
        train.train.iter().flat_map(|it| &it.teams),
    );
    let teams = BTreeSet::from_iter(teams);
    let is_withdrawn = |it: &&Tenant| {
        let is_overtaken = || match teams.contains(&it.team) {
            true => requested(it) != target.and_then(|target| version_of(target, &it.team)),
            false => documents.tenant_status(it) == Status::Pending,
        };
        it.family == train.family && is_undo(it) && is_overtaken()
    };

    let reason = match documents
        .tenants
        .values()
        .map(|it| &*it.value)
        .find(is_withdrawn)
    {
        _ if state == State::Halted => train.cause.clone(),
        Some(tenant) => {
            // The others are released first, so that nothing is blamed on them when the train has ended.
            let mut change = entry(vec![], vec![]);
            for other in aboard(documents, &train.family, Some(&train.id)) {
                update(&mut change, other, |it| {
                    (it.rollout, it.is_retry) = (String::new(), true)
                });
            }
            if !change.writes.is_empty() {
                cx.control_ledger.propose(change).await?;
            }
            format!("tenant {} has undone its change", tenant.name)
        }
        None => return Ok(()),
    };
    verbs::order(cx, &train.id, Verb::RollBack, ACTOR, &reason, "")
        .await
        .map(drop)
}

/// Decides about the changes of a train that has ended without making them live.
fn settle(cx: &Context, documents: &Documents, family: &str) -> Option<Entry> {
    let id = &aboard(documents, family, None)
        .first()?
        .value
        .request
        .as_ref()?
        .rollout;
    let tenants = aboard(documents, family, Some(id));
    let train = documents.rollouts.get(id).map(|it| &*it.value);
    let failed = train.filter(|it| rollout_state(it.state()) == State::RolledBack);

    let mut change = entry(vec![], vec![]);
    let Some(train) = failed else {
        // Unless it had no collector, the platform has replaced it, so they wait for the next one.
        let is_untested = train.is_some_and(|it| it.cause.contains(NO_COLLECTOR));
        for tenant in tenants {
            match is_untested && !is_undo(&tenant.value) {
                true => fail(
                    &mut change,
                    tenant,
                    &format!("{NO_COLLECTOR}: ask the platform team, and then start it again"),
                ),
                false => update(&mut change, tenant, |it| {
                    (it.rollout, it.is_retry) = (String::new(), false)
                }),
            }
        }
        return Some(change);
    };

    let (blamed, all) = (
        blame::of(cx, train),
        train.train.as_ref().map_or(0, |it| it.teams.len()),
    );
    for tenant in tenants {
        match blamed.get(&tenant.value.team) {
            Some(why) => fail(&mut change, tenant, why),
            None => update(&mut change, tenant, |it| {
                (it.rollout, it.is_retry) = (String::new(), true);
                it.company_max = if blamed.is_empty() {
                    all.div_ceil(2) as u32
                } else {
                    0
                };
            }),
        }
    }
    Some(change)
}

fn update(change: &mut Entry, tenant: &Doc<Tenant>, edit: impl FnOnce(&mut TenantRequest)) {
    let mut next = Tenant::clone(&tenant.value);
    edit(next.request.get_or_insert_default());
    change.writes.push(put(
        table::TENANT,
        next.name.as_str(),
        tenant.version,
        &next,
    ));
}

fn fail(change: &mut Entry, tenant: &Doc<Tenant>, why: &str) {
    update(change, tenant, |it| why.clone_into(&mut it.failure));
    change.acts.push(act(
        ACTOR,
        "tenant.fail",
        format!("tenant/{}", tenant.value.name),
        why.to_owned(),
    ));
}
