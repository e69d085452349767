//! Operator actions on agents: label, restart, retry, stop, start, forget and change the owner.
//!
//! Each takes the agents that its request selects. One that is refused for some agents still changes the others.

mod each;
mod forget;
mod guards;
mod owner;

use fleet::governance::actor::Act;
use fleet::governance::grants::TEAM_LABEL;
use partition::client::Located;
use partition::ledger::now_ms;
use partition::merge;
use proto::api::{self, ChangedAgents};
use proto::opamp::AgentCapabilities;
use proto::store;

pub use forget::{forget, forget_all};
pub use owner::resolve;

use super::error::Result;
use super::retry::clear_failures;
use super::{Caller, ownership, pins};
use crate::context::Context;
use crate::documents::refusals::Invalid;
use each::{Change, Order, change_each, decide_each};
use guards::Guards;

const NEVER_CONFIGURED: &str =
    "no config was ever delivered to it: stop it on its host, or add it to a family first";

const NO_RESTARTS: &str =
    "it does not accept restart commands: set accepts_restart_command in its supervisor";

pub fn check_labels(request: &api::LabelAgentsRequest) -> Result<(), Invalid> {
    if request.set.is_empty() && request.remove.is_empty() {
        return Err(Invalid::NoLabels);
    }
    let is_reserved = |c: char| c.is_whitespace() || c.is_control() || ",=!()<>".contains(c);
    let is_invalid = |key: &&String| key.is_empty() || key.contains(is_reserved);
    if let Some(key) = request.set.keys().find(is_invalid) {
        return Err(Invalid::LabelKey(key.clone()));
    }
    let mut labels = request.set.iter();
    match labels.find(|(key, value)| key.len() > 128 || value.len() > 256) {
        Some((key, _)) => Err(Invalid::LabelLength(key.clone())),
        None => Ok(()),
    }
}

/// The request must have passed [`check_labels`].
pub async fn label(
    cx: &Context,
    agents: &[Located],
    request: &api::LabelAgentsRequest,
    caller: &dyn Caller,
    team_of: pins::TeamOf,
) -> Result<ChangedAgents> {
    let set = request.set.iter().map(|(k, v)| format!("{k}={v}"));
    let removed = request.remove.iter().map(|k| format!("{k}-"));
    let text = set.chain(removed).collect::<Vec<_>>().join(" ");
    let (actor, guards) = (caller.name(), Guards::new(cx, caller));
    let keys = || request.set.keys().chain(&request.remove);
    // A team's family selects only that team's agents, so no rollout could move an agent to another team. An admin
    // may therefore change the team label without approvals.
    let admin_moves_team = caller.role().may(Act::BreakGlass) && keys().all(|it| it == TEAM_LABEL);
    let order = Order {
        actor,
        action: "agent.label",
        detail: &text,
        key: &request.idempotency_key,
    };
    let relabel = |_: Located, agent: &mut store::Agent| {
        let (before, was) = (agent.operator_labels.clone(), guards::row(agent));
        let labels = &mut agent.operator_labels;
        labels.extend(request.set.clone());
        labels.retain(|key, _| !request.remove.contains(key));
        if labels.len() > 64 {
            return Err("it would have more than 64 labels: remove some first".to_owned());
        }
        ownership::drop_obsolete(&cx.snapshot(), agent);
        if let Some(was) = &was {
            state::inventory::keep_old_facts(agent, was, &cx.snapshot());
        }
        let mut words = String::new();
        if let Some((was, is)) = was.zip(guards::row(agent)) {
            if !admin_moves_team {
                guards.check_escape(&was, &is)?;
            }
            let warning = guards.check_move(&was, &is)?;
            words.extend(warning.or_else(|| owner::waiting_change(&is, &cx.snapshot())));
        }
        let same = agent.operator_labels == before;
        Ok((!same).then(|| Change {
            transition: merge::transition(now_ms(), "labelled", "", &text, actor),
            detail: text.clone(),
            words,
        }))
    };
    let changed = decide_each(cx, agents, order, relabel).await;
    if keys().any(|key| key == TEAM_LABEL) {
        pins::end_outside_team(cx, agents, actor, team_of).await?;
    }
    Ok(changed)
}

pub async fn restart_now(
    cx: &Context,
    agents: &[Located],
    actor: &str,
    key: &str,
) -> ChangedAgents {
    let order = Order {
        actor,
        action: "agent.restart",
        detail: "",
        key,
    };
    let restart = |agent: &mut store::Agent| {
        if agent.capabilities & AgentCapabilities::AcceptsRestartCommand as u64 == 0 {
            return Err(NO_RESTARTS.to_owned());
        }
        let already = std::mem::replace(&mut agent.restart_pending, true);
        Ok((!already).then(|| merge::transition(now_ms(), "restart ordered", "", "", actor)))
    };
    change_each(cx, agents, order, restart).await
}

pub async fn retry(cx: &Context, agents: &[Located], actor: &str, key: &str) -> ChangedAgents {
    let order = Order {
        actor,
        action: "agent.retry",
        detail: "",
        key,
    };
    let transition = || merge::transition(now_ms(), "retry ordered", "", "", actor);
    let retry = |agent: &mut store::Agent| Ok(clear_failures(agent).then(transition));
    change_each(cx, agents, order, retry).await
}

pub fn check_stop(request: &api::StopCollectorsRequest) -> Result<(), Invalid> {
    Invalid::check_length("reason", &request.reason)?;
    match request.reason.trim().is_empty() && !request.start {
        true => Err(Invalid::StopWithoutReason),
        false => Ok(()),
    }
}

/// The request must have passed [`check_stop`].
pub async fn stop_or_start(
    cx: &Context,
    agents: &[Located],
    request: &api::StopCollectorsRequest,
    actor: &str,
) -> ChangedAgents {
    let (action, kind) = match request.start {
        true => ("agent.start", "start ordered"),
        false => ("agent.stop", "stop ordered"),
    };
    let order = Order {
        actor,
        action,
        detail: &request.reason,
        key: &request.idempotency_key,
    };
    let change = |agent: &mut store::Agent| {
        if agent.delivery.is_none() && !request.start {
            return Err(NEVER_CONFIGURED.to_owned());
        }
        let before = std::mem::replace(&mut agent.stopped, !request.start);
        Ok((before == request.start).then(|| merge::transition(now_ms(), kind, "", "", actor)))
    };
    let mut changed = change_each(cx, agents, order, change).await;
    if request.start {
        changed.decided.extend(owner::without_config(cx, agents));
    }
    changed
}
