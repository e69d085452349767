//! Who is there: what presence tells, held against the records.

use fleet::desired_state::Snapshot;
use fleet::offer::{Receipt, is_to_be_asked, on_time};
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;

use super::merge::{link_name, transition};
use super::presence::{Core, News};
use crate::inventory::{Columns, Row};

/// An agent that promises no heartbeats: while its WebSocket stands, silence says nothing.
pub fn is_quiet(row: &Row) -> bool {
    row.websocket && !row.can(AgentCapabilities::ReportsHeartbeat)
}

/// Those of the agents that were heard of who are there by that, and whose records say that they are not.
pub fn back(columns: &Columns, heard: Vec<(Uid, News)>) -> Vec<Uid> {
    let is_back = |(uid, news): &(Uid, News)| {
        let row = columns.rows.get(uid).filter(|row| !row.alias);
        row.is_some_and(|row| match *news {
            News::Spoke { closed } => row.link != Link::Connected && !(closed && row.websocket),
            News::Stands => row.link == Link::Lost && is_quiet(row),
        })
    };
    let back = heard.into_iter().filter(is_back);
    back.map(|(uid, _)| uid).collect()
}

/// Agents whose records say that they are there, and whether silence says nothing while their connection stands.
pub fn connected(columns: &Columns) -> Vec<(Uid, bool)> {
    let connected = columns.watched.connected.iter();
    connected.map(|(uid, quiet)| (*uid, *quiet)).collect()
}

/// As [`connected`], among these agents, which come in rising order.
pub fn connected_among(columns: &Columns, uids: &[Uid]) -> Vec<(Uid, bool)> {
    let mut connected = crate::Rising::of(&columns.watched.connected);
    let found = |uid: &Uid| Some((*uid, *connected.find(uid)?));
    uids.iter().filter_map(found).collect()
}

/// How many of these agents, which come in rising order, were last sent something else than the revision of an open rollout.
/// Only their silence can be blamed on load: a revision that kills its agents must not delay the verdict on itself.
pub fn outside_rollouts(columns: &Columns, uids: &[Uid], snapshot: &Snapshot) -> usize {
    let mut rows = crate::Rising::of(&columns.rows);
    let is_outside = |uid: &&Uid| {
        let delivery = rows.find(uid).and_then(|row| row.delivery.as_deref());
        let rollout = delivery.and_then(|delivery| snapshot.rollout(&delivery.rollout));
        rollout.is_none_or(|(_, rollout)| rollout.ended)
    };
    uids.iter().filter(is_outside).count()
}

/// Those of them that have been silent for too long.
pub fn lost(core: &Core, connected: Vec<(Uid, bool)>, now_ms: u64) -> Vec<Uid> {
    core.lost_among(connected, now_ms)
}

/// What is known of whether an agent that has not answered has received its offer.
pub(super) fn receipt_of(capabilities: u64, link: Link, duplicate: bool) -> Receipt {
    let says = capabilities & AgentCapabilities::ReportsRemoteConfig as u64 != 0;
    if says && link == Link::Connected && !duplicate {
        Receipt::Open
    } else {
        Receipt::Unknown
    }
}

/// Agents with an offer whose time has passed.
#[derive(Debug, Default)]
pub struct Late {
    /// It is *no answer*.
    pub over: Vec<Uid>,
    /// Lately. They are to say everything first, with their next message: it may not have reached them.
    pub asked: Vec<Uid>,
}

/// Whose offers have had their time. `offer_age_max_ms`: see [`super::evaluate::Context`]. `since_ms`: those to be
/// asked are named whose time has passed within so long.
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
            late.over.push(row.uid);
        } else if is_to_be_asked(&offer, offer_timeout_ms)
            && offer.age_ms < offer_timeout_ms.saturating_add(since_ms)
        {
            late.asked.push(row.uid);
        }
    }
    late
}

/// Writes down whether an agent is there. None: its record says so already.
pub fn link(
    agent: &mut store::Agent,
    link: Link,
    detail: &str,
    now_ms: u64,
) -> Option<store::Transition> {
    if agent.link() == link {
        return None;
    }
    let (from, word) = (link_name(agent.link()), link_name(link));
    agent.link = link.into();
    agent.link_since_ms = now_ms;
    Some(transition(now_ms, word, from, word, detail))
}
