//! Restarts collectors in gated waves, with a rollout of each family's stable revision.
//!
//! A restart makes a collector read its files again, such as a key that a host or Kubernetes has replaced. Muster can neither
//! see nor take back that change, so a failed gate holds the rollout.

use std::collections::BTreeMap;

use fleet::reasons::Cause;
use fleet::rollout::{OnStop, PlanSpec};
use partition::client::Located;
use partition::control::{Documents, metrics_interval_ms, plan_to_store};
use partition::ledger::{now_ms, once};
use partition::runtime::block_in_place;
use proto::api::{ChangedAgents, Decided, RestartAgentsRequest};
use proto::store::{self, RolloutState};
use proto::uid::Uid;

use super::agents::restart_now;
use super::error::{Error, Result};
use super::transaction::{Transaction, commit};
use super::{Caller, releases, validation};
use crate::context::Context;
use crate::controller::succession::rollback_target;
use crate::documents::lookup;
use crate::documents::refusals::Refused;
use crate::preview::{plan_of, short_id};
use crate::survey::restartable::{Classify, Restartable};

/// Ends each refusal.
const NOW: &str = "pass --now to restart it without gates";

/// `agents` are those that the request selects.
pub async fn restart(
    cx: &Context,
    agents: &[Located],
    request: &RestartAgentsRequest,
    caller: &dyn Caller,
) -> Result<ChangedAgents> {
    let key = &request.idempotency_key;
    let name = if request.plan.is_empty() {
        "default"
    } else {
        &request.plan
    };
    let plan = usable_plan(&cx.control.read(), name)?;
    if request.now || agents.len() < 2 {
        return Ok(restart_now(cx, agents, caller.name(), key).await);
    }
    releases::check_release(
        &cx.control.read(),
        "0.7.0",
        "restarts in waves (pass --now)",
    )?;

    let selection = |uids: &mut dyn Iterator<Item = Uid>| store::Restart {
        uids: uids
            .filter(|_| request.selector.is_empty())
            .map(|it| it.as_bytes().to_vec())
            .collect(),
        selector: request.selector.clone(),
    };
    let query = Classify::of(&selection(&mut agents.iter().map(|it| it.1)));
    let classified: BTreeMap<_, _> =
        block_in_place(|| cx.complete(|| cx.gather(&query).flatten().collect()))?;
    let groups = Groups::of(agents, &classified);

    let mut changed = restart_now(cx, &groups.at_once, caller.name(), key).await;
    note(
        &mut changed,
        "at once, being unhealthy or in no family",
        groups.at_once.len(),
    );
    note(
        &mut changed,
        "not connected, and not restarted",
        groups.away.values().map(Vec::len).sum(),
    );
    changed.refused.extend(groups.refused);

    for (family, members) in &groups.in_waves {
        let away = groups.away.get(family).into_iter().flatten();
        let rollout = store::Rollout {
            family: (*family).to_owned(),
            plan: Some(plan_to_store(name, &plan)),
            restart: Some(selection(&mut members.iter().chain(away).copied())),
            start_key: once("rollout.restart", family, key),
            ..store::Rollout::default()
        };
        match commit(cx, caller.name(), &rollout.start_key, |tx| {
            start(tx, &rollout, caller)
        })
        .await
        {
            Ok(id) => {
                changed.changed += members.len() as u64;
                note(
                    &mut changed,
                    &format!("in waves, by rollout {id} of family {family}"),
                    members.len(),
                );
                changed.rollouts.push(id);
            }
            Err(Error::Refused(why)) => changed
                .refused
                .extend(members.iter().map(|uid| format!("{uid}: {why}"))),
            Err(error) => return Err(error),
        }
    }
    Ok(changed)
}

fn usable_plan(documents: &Documents, name: &str) -> Result<PlanSpec> {
    let plan = plan_of(documents, name)?;
    let errors = validation::plan_errors(name, &plan, false);
    match errors.is_empty() {
        true => Ok(PlanSpec {
            on_stop: OnStop::Hold,
            ..plan
        }),
        false => Err(Refused::UnusablePlan(errors).into()),
    }
}

fn note(changed: &mut ChangedAgents, what: &str, agents: usize) {
    let (what, agents) = (what.to_owned(), agents as u64);
    changed
        .decided
        .extend((agents > 0).then_some(Decided { what, agents }));
}

/// The selected agents, by how they are restarted. The maps are by family.
#[derive(Default)]
struct Groups<'a> {
    in_waves: BTreeMap<&'a str, Vec<Uid>>,
    away: BTreeMap<&'a str, Vec<Uid>>,
    at_once: Vec<Located>,
    refused: Vec<String>,
}

impl<'a> Groups<'a> {
    fn of(agents: &[Located], classified: &'a BTreeMap<Uid, Restartable>) -> Self {
        let mut groups = Groups::default();
        for &(at, uid) in agents {
            match classified.get(&uid) {
                Some(Restartable::InWaves(family)) => {
                    groups.in_waves.entry(family).or_default().push(uid)
                }
                Some(Restartable::Away(family)) => groups.away.entry(family).or_default().push(uid),
                Some(Restartable::AtOnce) => groups.at_once.push((at, uid)),
                Some(Restartable::Pinned) => groups.refused.push(format!(
                    "{uid}: it is pinned, so no wave can take it: {NOW}"
                )),
                Some(Restartable::NotStable) => {
                    groups.refused.push(format!("{uid}: it does not run its family's stable revision, so no wave can take it: {NOW}"));
                }
                None => groups
                    .refused
                    .push(format!("{uid}: there is no such agent")),
            }
        }
        groups
    }
}

/// Stores the rollout, and returns its ID. It replaces an earlier restart, so that a corrected file can be tried again.
fn start(tx: &mut Transaction<'_>, wanted: &store::Rollout, caller: &dyn Caller) -> Result<String> {
    let (documents, name) = (tx.documents, &wanted.family);
    let mut earlier = documents.rollouts.matching(name, |it| it.is_restart).rev();
    if let Some(first) =
        earlier.find(|it| !wanted.start_key.is_empty() && it.value.start_key == wanted.start_key)
    {
        return Ok(first.value.id.clone());
    }

    let family = lookup::family(documents, name)?;
    let stable = documents
        .stable_revision(name)
        .ok_or_else(|| Refused::NotActive(name.clone()))?;
    if let Some(why) = obstacle(documents, family, caller) {
        return Err(Refused::Agent(format!("{why}: {NOW}")).into());
    }

    let role = |role: &store::Role| store::RoleProgress {
        role: role.name.clone(),
        ..store::RoleProgress::default()
    };
    let mut rollout = store::Rollout {
        id: format!("ro-{:011x}-{}", now_ms(), short_id()),
        from: stable.number,
        to: stable.number,
        state: RolloutState::Planned.into(),
        actor: tx.actor.to_owned(),
        roles: stable.roles.iter().map(role).collect(),
        created_ms: now_ms(),
        opening_epoch: documents.epoch().0,
        supersedes: lookup::open_rollouts(documents, name)
            .map(|it| it.id.clone())
            .next()
            .unwrap_or_default(),
        flow_by_default: metrics_interval_ms(stable).is_some(),
        ..wanted.clone()
    };
    rollout.set_reasons([Cause::Requested {
        actor: rollout.actor.clone(),
    }
    .into()]);

    // The write of the family conflicts with any start that this snapshot has missed.
    tx.put(family);
    tx.save(
        &rollout,
        "rollout.start",
        format!(
            "family {name}: restarts collectors on revision {}",
            stable.number
        ),
    );
    Ok(rollout.id)
}

/// Why the family can have no restart in waves now.
fn obstacle(documents: &Documents, family: &store::Family, caller: &dyn Caller) -> Option<String> {
    let name = &family.name;
    if !caller.owns_family(documents, name) {
        return Some("your role may not start a rollout of its family".to_owned());
    }

    let mut open = lookup::open_rollouts(documents, name);
    let open = open.find(|it| it.restart.is_none() || !it.prepared);
    // After a return that was rolled back, the family's last rollout still keeps new agents from the stable revision.
    let last = documents.rollouts.get(&family.rollout).map(|it| &*it.value);
    let busy = open.or(last.filter(|it| rollback_target(it, 0).is_some()))?;
    Some(format!("family {name} is busy with rollout {}", busy.id))
}
