//! Makes a tenant's change pending, undoes it, or deletes the tenant. The controller rolls it out.

use fleet::source::{self, Kind};
use partition::chain;
use partition::control::Documents;
use partition::control::tenants::{Status, latest, numbered};
use proto::store::{Tenant, TenantRequest, TenantStep};

use super::error::Result;
use super::outcome::Outcome;
use super::transaction::{commit, with_reason};
use crate::context::Context;
use crate::documents::refusals::{NotFound, Refused};

/// What a team asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// A stored version. 0 is the latest.
    Start(u64),
    Undo,
    Delete,
}

/// A change of one step.
pub enum Edit<'a> {
    Add { step: &'a TenantStep, replace: bool },
    Remove(&'a str),
}

/// Returns whether anything has changed, or would have.
pub async fn order(
    cx: &Context,
    name: &str,
    order: Order,
    (actor, note): (&str, &str),
    dry_run: bool,
) -> Result<bool> {
    commit(cx, actor, "", |tx| {
        let stored = tx.documents.tenants.get(name).map(|it| &*it.value);
        let stored = stored.ok_or_else(|| NotFound::Tenant(name.to_owned()))?;
        let Some(next) = decide(tx.documents, stored, order, actor)? else {
            return Ok(false);
        };

        let action = match order {
            Order::Start(_) => "tenant.start",
            Order::Undo => "tenant.undo",
            Order::Delete => "tenant.delete",
        };
        let detail = match next.request.as_ref().map_or(0, |it| it.version) {
            0 => format!("no steps in family {}", next.family),
            version => format!("version {version} in family {}", next.family),
        };
        if !dry_run {
            tx.save(&next, action, with_reason(detail, note));
        }
        Ok(true)
    })
    .await
}

/// `None` if the order has no effect.
fn decide(
    documents: &Documents,
    tenant: &Tenant,
    order: Order,
    actor: &str,
) -> Result<Option<Tenant>> {
    let (last, status) = (tenant.request.as_ref(), documents.tenant_status(tenant));
    let live = documents.live_version(tenant).map_or(0, |it| it.number);

    Ok(match order {
        Order::Start(_) if tenant.deleted => {
            return Err(NotFound::Tenant(tenant.name.clone()).into());
        }
        Order::Start(number) => {
            let number = if number == 0 { latest(tenant) } else { number };
            numbered(tenant, number).ok_or_else(|| {
                NotFound::OfTenant(tenant.name.clone(), format!("version {number}"))
            })?;
            let is_repeat = last.is_some_and(|it| it.version == number && it.failure.is_empty());
            (!is_repeat).then(|| requesting(documents, tenant, number, actor))
        }
        Order::Undo => last.filter(|it| !it.is_undo).map(|last| {
            let number = if status == Status::Live {
                last.replaces
            } else {
                live
            };
            let mut next = requesting(documents, tenant, number, actor);
            next.request.get_or_insert_default().is_undo = true;
            next.deleted &= number == 0;
            next
        }),
        Order::Delete if tenant.deleted && status != Status::Failed => None,
        Order::Delete => {
            let owner = Some(tenant.source.as_str()).filter(|it| !it.is_empty());
            source::check_edit(&Kind::Tenant.named(&tenant.name), owner).map_err(Refused::from)?;
            Some(deleted(documents, tenant, actor))
        }
    })
}

fn requesting(documents: &Documents, tenant: &Tenant, version: u64, actor: &str) -> Tenant {
    Tenant {
        started: tenant.started.max(version),
        request: Some(TenantRequest {
            version,
            replaces: documents.live_version(tenant).map_or(0, |it| it.number),
            actor: actor.to_owned(),
            at_ms: partition::ledger::now_ms(),
            ..TenantRequest::default()
        }),
        ..tenant.clone()
    }
}

/// Its records go the role's way again once a rollout has taken its steps out.
pub(super) fn deleted(documents: &Documents, tenant: &Tenant, actor: &str) -> Tenant {
    Tenant {
        deleted: true,
        source: String::new(),
        started: latest(tenant),
        ..requesting(documents, tenant, 0, actor)
    }
}

/// Starts an applied version once. Starting one again that has failed or was undone would repeat that with every commit.
pub(super) async fn activate(cx: &Context, actor: &str, outcome: &mut Outcome) {
    let (name, number) = (&outcome.name, outcome.revision);
    let stored = cx.control.read().tenant(name).cloned();
    let Some(tenant) = stored.filter(|_| number != 0) else {
        return;
    };

    if number > tenant.started {
        let started = order(cx, name, Order::Start(number), (actor, ""), false).await;
        outcome.not_started = started.err().map(|it| chain(&it)).unwrap_or_default();
    } else if tenant
        .request
        .is_some_and(|it| it.version != number || !it.failure.is_empty())
    {
        outcome.held = format!(
            "r{number} has failed or was undone: change it, or run `muster rollout start tenant/{name}`"
        );
    }
}

/// The steps that a tenant has, and those after an edit. `tenant` need not be stored yet.
pub fn edited(
    documents: &Documents,
    tenant: &Tenant,
    edit: &Edit<'_>,
) -> Result<[Vec<TenantStep>; 2]> {
    let written = |it: &TenantStep| TenantStep {
        name: it.name.clone(),
        recipe: it.recipe.clone(),
        answers: it.answers.clone(),
        ..TenantStep::default()
    };
    let base = documents.wanted_version(tenant).filter(|_| !tenant.deleted);
    let before = Vec::from_iter(base.iter().flat_map(|it| &it.steps).map(written));

    let mut after = before.clone();
    match *edit {
        Edit::Add { step, replace } => {
            let mut new = [written(step)];
            formats::recipe::tenant::name_steps(&mut new);
            let [new] = new;
            match after.iter_mut().find(|it| it.name == new.name) {
                None => after.push(new),
                Some(same) if replace || *same == new => *same = new,
                Some(_) => return Err(Refused::StepExists(tenant.name.clone(), new.name).into()),
            }
        }
        Edit::Remove(name) => {
            // The retry of a removal finds the step in an earlier version.
            if !tenant
                .versions
                .iter()
                .flat_map(|it| &it.steps)
                .any(|it| it.name == name)
            {
                return Err(
                    NotFound::OfTenant(tenant.name.clone(), format!("step `{name}`")).into(),
                );
            }
            after.retain(|it| it.name != name);
        }
    }

    let unstarted = tenant
        .versions
        .last()
        .filter(|it| it.number > tenant.started);
    match unstarted.filter(|it| it.steps.iter().map(written).ne(after.iter().cloned())) {
        Some(version) => Err(Refused::UnstartedTenant(tenant.name.clone(), version.number).into()),
        None => Ok([before, after]),
    }
}
