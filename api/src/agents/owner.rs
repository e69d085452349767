//! Handlers' access to [`control::ops::ownership`], and the agents that no family configures any more.

use std::collections::BTreeMap;

use control::ops::ownership::{self, Overrides};
use fleet::family::stop_delivery;
use partition::client::Located;
use partition::client::agents::GetRow;
use partition::ledger::now_ms;
use partition::merge;
use proto::{api, store};
use tonic::Status;

use super::guards::{self, Guards};
use super::{Change, Order};
use crate::Api;
use crate::operations::status;

impl Api {
    pub(super) async fn resolve(
        &self,
        request: &api::ResolveOwnerRequest,
        actor: &str,
        guards: &Guards<'_>,
    ) -> Result<api::ChangedAgents, Status> {
        let mut unreadable = ownership::sync(&self.node).await.map_err(status)?;
        let agents = self.resolve_targets(&request.uids, &request.selector)?;
        // An older release, or a failure after a relabelling, may have left such a pin.
        if self.end_pins_outside_team(&agents, actor).await? {
            unreadable = ownership::sync(&self.node).await.map_err(status)?;
        }
        let overrides = Overrides::new(&self.node, &agents, request.keep, unreadable);
        let decide = |located: Located, agent: &mut store::Agent| {
            let before = guards::row(agent);
            let Some(words) = overrides.write(located, agent)? else {
                return Ok(None);
            };
            if let Some((before, after)) = before.zip(guards::row(agent)) {
                guards.check_override(&after)?;
                guards.check_freeze(&before, &after)?;
            }
            let detail = control::ops::transaction::with_reason(words.clone(), &request.reason);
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
        Ok(self.decide_each(&agents, order, decide).await)
    }

    /// See [`ownership::drop_obsolete`].
    pub(super) fn drop_obsolete_override(&self, agent: &mut store::Agent) {
        ownership::drop_obsolete(&self.node.snapshot(), agent);
    }

    /// Counts the stopped agents that a start leaves without a config, because their family has no stable revision.
    pub(super) fn without_config(&self, agents: &[Located]) -> Vec<api::Decided> {
        let queries: Vec<_> = agents.iter().map(|(at, uid)| (*at, GetRow(*uid))).collect();
        let snapshot = self.node.snapshot();
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        for row in self.node.scatter(&queries).into_iter().flatten().flatten() {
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
}
