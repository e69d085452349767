//! Writes ownership overrides, and counts the agents that no family configures any more.

use std::collections::BTreeMap;

use fleet::desired_state::Snapshot;
use otelconfig::family::stop_delivery;
use partition::client::Located;
use partition::client::agents::GetRow;
use partition::ledger::now_ms;
use partition::merge;
use proto::{api, store};
use state::inventory::Row;
use state::partition::subject_of;

use super::each::{Change, Order, decide_each};
use super::guards::{self, Guards};
use crate::context::Context;
use crate::ops::ownership::{self, Overrides};
use crate::ops::transaction::with_reason;
use crate::ops::{Caller, Result, pins};
use crate::survey::withheld::Withheld;

/// `unreadable` is the result of [`ownership::sync`], which must have run before the agents were selected.
pub async fn resolve(
    cx: &Context,
    (agents, mut unreadable): (&[Located], Vec<String>),
    request: &api::ResolveOwnerRequest,
    caller: &dyn Caller,
    team_of: pins::TeamOf,
) -> Result<api::ChangedAgents> {
    let actor = caller.name();
    // An older release, or a failure after a relabelling, may have left such a pin.
    if pins::end_outside_team(cx, agents, actor, team_of).await? {
        unreadable = ownership::sync(cx).await?;
    }
    let guards = Guards::new(cx, caller);
    let overrides = Overrides::new(cx, agents, request.keep, unreadable);
    let decide = |located: Located, agent: &mut store::Agent| {
        let before = guards::row(agent);
        let Some(mut words) = overrides.write(located, agent)? else {
            return Ok(None);
        };
        if let Some((before, after)) = before.zip(guards::row(agent)) {
            guards.check_override(&after)?;
            let warning = guards.check_move(&before, &after)?;
            words.extend(warning.map(|it| format!("; {it}")));
        }
        let detail = with_reason(words.clone(), &request.reason);
        let transition = merge::transition(now_ms(), "owner resolved", "", "", &detail);
        Ok(Some(Change {
            transition,
            detail,
            words,
        }))
    };
    let order = Order {
        actor,
        action: "agent.owner",
        detail: "",
        key: &request.idempotency_key,
    };
    Ok(decide_each(cx, agents, order, decide).await)
}

/// What a relabelled agent does not get until an operator accepts it.
pub(super) fn waiting_change(row: &Row, snapshot: &Snapshot) -> Option<String> {
    let (name, role) = row.owner()?;
    let (agent, family) = (subject_of(row, None), snapshot.family(name)?);
    let open = family.rollout.as_ref().filter(|it| !it.rolls_back);
    let revisions = family.stable.into_iter().chain(open.map(|it| it.to));
    let mut roles = revisions.filter_map(|it| family.role(it, role));
    let what = if roles
        .clone()
        .any(|it| agent.awaits_key_decision(family, it) && it.delivery_for(row).is_some())
    {
        "the change of variables, and every rollout,"
    } else if roles
        .clone()
        .any(|it| agent.awaits_key_decision(family, it))
    {
        return Some(format!(
            "rollouts leave it out, because {}",
            Withheld::NoRow.remedy()
        ));
    } else if roles.any(|it| agent.awaits_addon_decision(family, it)) {
        "the change of add-ons"
    } else {
        return None;
    };
    Some(format!(
        "{what} waits for `muster agents owner AGENT --accept`"
    ))
}

/// Counts the stopped agents that a start leaves without a config, because their family has no stable revision.
pub(super) fn without_config(cx: &Context, agents: &[Located]) -> Vec<api::Decided> {
    let queries: Vec<_> = agents.iter().map(|(at, uid)| (*at, GetRow(*uid))).collect();
    let snapshot = cx.snapshot();
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for row in cx.scatter(&queries).into_iter().flatten().flatten() {
        if let Some(delivery) = &row.delivery
            && let Some((owner, _)) = row.owner()
            && delivery.hash == stop_delivery()
            && snapshot
                .family(owner)
                .is_none_or(|it| it.stable.is_none() && it.rollout.is_none())
        {
            *counts.entry(owner.to_owned()).or_default() += 1;
        }
    }
    let describe = |(family, agents)| api::Decided {
        what: format!(
            "still without a config, since family {family} is deleted or deactivated: they start when a rollout \
             of a matching family reaches them"
        ),
        agents,
    };
    counts.into_iter().map(describe).collect()
}
