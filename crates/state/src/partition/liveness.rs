//! Compares presence with the stored records, to find agents that are lost or back and offers that have timed out.

use fleet::desired_state::Snapshot;
use fleet::offer::{Receipt, is_to_be_asked, on_time};
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;

use super::merge::{link_name, transition};
use super::presence::{Core, Update};
use crate::inventory::{Columns, Row};

/// Whether the agent has a WebSocket but no heartbeats. Its silence means nothing while the connection is open.
pub fn is_quiet(row: &Row) -> bool {
    row.websocket && !row.can(AgentCapabilities::ReportsHeartbeat)
}

/// The agents that these updates show to be connected, but whose records say otherwise.
pub fn returned(columns: &Columns, updates: Vec<(Uid, Update)>) -> Vec<Uid> {
    let is_back = |(uid, update): &(Uid, Update)| {
        let row = columns.agent(uid);
        row.is_some_and(|row| match *update {
            Update::NewMessage { closed } => {
                row.link != Link::Connected && !(closed && row.websocket)
            }
            Update::StillConnected => row.link == Link::Lost && is_quiet(row),
        })
    };
    let back = updates.into_iter().filter(is_back);
    back.map(|(uid, _)| uid).collect()
}

/// The agents recorded as connected, each with [`is_quiet`].
pub fn connected(columns: &Columns) -> Vec<(Uid, bool)> {
    let connected = columns.watched.connected.iter();
    connected.map(|(uid, quiet)| (*uid, *quiet)).collect()
}

/// Like [`connected`], for these uids in ascending order.
pub fn connected_among(columns: &Columns, uids: &[Uid]) -> Vec<(Uid, bool)> {
    let mut connected = crate::Rising::of(&columns.watched.connected);
    let found = |uid: &Uid| Some((*uid, *connected.find(uid)?));
    uids.iter().filter_map(found).collect()
}

/// How many of these agents, in ascending order, did not get their last offer from an open rollout. Only their silence
/// can be blamed on load: a revision that kills its agents must not delay the verdict on itself.
pub fn outside_rollouts(columns: &Columns, uids: &[Uid], snapshot: &Snapshot) -> usize {
    let mut rows = crate::Rising::of(&columns.rows);
    let is_outside = |uid: &&Uid| {
        let delivery = rows.find(uid).and_then(|row| row.delivery.as_deref());
        let rollout = delivery.and_then(|delivery| snapshot.rollout(&delivery.rollout));
        rollout.is_none_or(|(_, rollout)| rollout.ended)
    };
    uids.iter().filter(is_outside).count()
}

/// The connected agents that have timed out.
pub fn lost(core: &Core, connected: Vec<(Uid, bool)>, now_ms: u64) -> Vec<Uid> {
    core.lost_among(connected, now_ms)
}

/// Whether an agent that has not answered its offer can still be asked if it arrived.
pub(super) fn receipt_of(capabilities: u64, link: Link, duplicate: bool) -> Receipt {
    let reports_status = capabilities & AgentCapabilities::ReportsRemoteConfig as u64 != 0;
    if reports_status && link == Link::Connected && !duplicate {
        Receipt::Open
    } else {
        Receipt::Unknown
    }
}

/// Agents whose offers have timed out.
#[derive(Debug, Default)]
pub struct Late {
    /// The offer becomes `no answer`.
    pub timed_out: Vec<Uid>,
    /// The offer has just timed out and may not have arrived, so full state is requested first.
    pub to_ask: Vec<Uid>,
}

/// Finds offers that have timed out. [`Late::to_ask`] only has those that did so within the last `since_ms`. For
/// `offer_age_max_ms`, see [`super::evaluate::Context`].
pub fn late(
    columns: &Columns,
    wall_ms: u64,
    offer_age_max_ms: u64,
    since_ms: u64,
    offer_timeout_ms: u64,
) -> Late {
    let mut late = Late::default();
    if offer_age_max_ms < offer_timeout_ms {
        return late;
    }
    let mut rows = crate::Rising::of(&columns.rows);
    for row in columns
        .watched
        .offered
        .iter()
        .filter_map(|uid| rows.find(uid))
    {
        let Some(mut offer) = row.offer(wall_ms) else {
            continue;
        };
        offer.age_ms = offer.age_ms.min(offer_age_max_ms);
        let receipt = receipt_of(row.capabilities, row.link, row.duplicate);
        if on_time(&offer, offer_timeout_ms, receipt).is_some() {
            late.timed_out.push(row.uid);
        } else if is_to_be_asked(&offer, offer_timeout_ms)
            && offer.age_ms < offer_timeout_ms.saturating_add(since_ms)
        {
            late.to_ask.push(row.uid);
        }
    }
    late
}

/// Sets the agent's link state. `None` if it is unchanged.
pub fn link(
    agent: &mut store::Agent,
    link: Link,
    detail: &str,
    now_ms: u64,
) -> Option<store::Transition> {
    if agent.link() == link {
        return None;
    }
    let (from, to) = (link_name(agent.link()), link_name(link));
    agent.link = link.into();
    agent.link_since_ms = now_ms;
    Some(transition(now_ms, to, from, to, detail))
}
