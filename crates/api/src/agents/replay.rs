//! Reconstructs what an agent ran at a past time by replaying its history of transitions.
//!
//! If the earlier transitions have been pruned, the gaps are filled from the later ones and the current record:
//! whatever has not changed since was the same then. Anything else is reported as unknown, never guessed.

mod catalog;
mod queries;

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::family::stop_delivery;
use partition::client::Located;
use partition::ledger::now_ms;
use partition::state_name;
use proto::api::{self, AgentAt};
use proto::store::{self, Transition};
use proto::uid::Uid;
use queries::{ForgottenNamed, Key, Replay, Select};
use state::inventory::state;
use tonic::{Code, Status};

use super::show::link_name;
use crate::{Api, selector};

const AGENTS_MAX: usize = 1000;

const NOT_REGISTERED: &str = "not registered yet";
const TOO_OLD: &str = "older than what is kept";
const FORGOTTEN: &str = "forgotten";
const DRIFT_OVER: &str = "drift over";

/// The parts of an agent's current record that a replay needs.
#[derive(Clone, Debug, Default)]
struct Current {
    first_seen_ms: u64,
    link: String,
    health: String,
    offer: Offer,
}

/// A config that was offered to an agent, and the state of that offer. Empty if nothing was ever offered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Offer {
    /// The first twelve hex digits, which is all that transitions record.
    hash: String,
    family: String,
    role: String,
    revision: u64,
    state: String,
    since_ms: u64,
}

/// Which part of an agent a transition is about.
enum Change {
    Registered,
    Link,
    Health,
    /// A different config was offered or adopted.
    Delivery(Offer),
    /// The current offer changed state, for example from `applying` to `applied`.
    State,
    /// An operator allowed a failed config to be offered again.
    Retry,
    Forgotten,
    Other,
}

/// The state rebuilt from the transitions so far. A field is `None` until some transition sets it.
#[derive(Default)]
struct Replayed {
    link: Option<String>,
    health: Option<String>,
    offer: Option<Offer>,
    /// The last config that was applied before `offer`.
    applied: Option<Offer>,
    /// The state of an offer, and its time, if the transition that made the offer has been pruned.
    state: Option<(String, u64)>,
    forgotten: bool,
}

impl Change {
    fn of(transition: &Transition) -> Self {
        match transition.kind.as_str() {
            "connected" if transition.from.is_empty() => Change::Registered,
            "connected" | "lost" | "left" => Change::Link,
            "healthy" | "unhealthy" => Change::Health,
            "offered" => {
                Offer::parse(transition, "offered").map_or(Change::Other, Change::Delivery)
            }
            "adopted" => {
                Offer::parse(transition, "applied").map_or(Change::Other, Change::Delivery)
            }
            "applying"
            | "applied"
            | "failed"
            | "rolled back by the agent"
            | "no answer"
            | "withdrawn"
            | "drifted"
            | DRIFT_OVER => Change::State,
            "config kept" => Change::Delivery(Offer::default()),
            "retry ordered" => Change::Retry,
            FORGOTTEN => Change::Forgotten,
            _ => Change::Other,
        }
    }
}

impl Offer {
    /// Parses a transition's detail, which starts with `HASH family/role rN`.
    fn parse(transition: &Transition, state: &str) -> Option<Self> {
        let mut words = transition.detail.split_whitespace();
        let hash = words.next()?.to_owned();
        let (family, role) = words.next()?.split_once('/')?;
        let revision = words.next()?.trim_end_matches(',').strip_prefix('r')?;
        Some(Offer {
            hash,
            family: family.to_owned(),
            role: role.to_owned(),
            revision: revision.parse().ok()?,
            state: state.to_owned(),
            since_ms: transition.at_ms,
        })
    }

    fn is_applied(&self) -> bool {
        self.state == "applied"
    }

    /// Revision 0 is the family's baseline config.
    fn name(&self) -> String {
        match self.revision {
            0 => format!("{}/{} baseline", self.family, self.role),
            revision => format!("{}/{} r{revision}", self.family, self.role),
        }
    }
}

impl Replayed {
    fn apply(&mut self, transition: &Transition) {
        let kind = || transition.kind.clone();
        match Change::of(transition) {
            Change::Registered => {
                self.link = Some(kind());
                // A new agent's first health transition is recorded before this one, so keep it.
                self.health.get_or_insert_default();
                self.offer = Some(Offer::default());
                self.applied = None;
                self.state = None;
                self.forgotten = false;
            }
            Change::Link => self.link = Some(kind()),
            Change::Health => self.health = Some(kind()),
            Change::Delivery(offer) => {
                let before = self.offer.replace(offer);
                self.applied = before.filter(Offer::is_applied).or(self.applied.take());
                self.state = None;
            }
            Change::State => {
                let state = match transition.kind.as_str() {
                    DRIFT_OVER => "applied",
                    state => state,
                };
                self.set_state(state.to_owned(), transition.at_ms);
            }
            Change::Retry => {
                let offer = self.offer.as_ref().map(|offer| &offer.state);
                let state = offer.or(self.state.as_ref().map(|(state, _)| state));
                let failed = ["failed", "rolled back by the agent", "no answer"];
                if state.is_some_and(|state| failed.contains(&state.as_str())) {
                    self.set_state("withdrawn".to_owned(), transition.at_ms);
                }
            }
            Change::Forgotten => {
                *self = Replayed {
                    forgotten: true,
                    ..Replayed::default()
                }
            }
            Change::Other => {}
        }
    }

    fn set_state(&mut self, state: String, since_ms: u64) {
        match &mut self.offer {
            Some(offer) => (offer.state, offer.since_ms) = (state, since_ms),
            None => self.state = Some((state, since_ms)),
        }
    }

    /// Fills the fields that are still unknown from the later transitions, or from the current record if none changed
    /// them.
    fn complete(&mut self, after: &[&Transition], now: &Current) {
        let first = |is: fn(&Change) -> bool| after.iter().find(|t| is(&Change::of(t)));
        let previous = |transition: &&Transition| Some(transition.from.clone());
        let previous_if_known = |transition| previous(transition).filter(|from| !from.is_empty());
        if self.link.is_none() {
            let next = first(|change| matches!(change, Change::Link));
            self.link = next.map_or_else(|| Some(now.link.clone()), previous_if_known);
        }
        if self.health.is_none() {
            let next = first(|change| matches!(change, Change::Health));
            self.health = next.map_or_else(|| Some(now.health.clone()), previous);
        }
        let same = first(|change| matches!(change, Change::Delivery(_))).is_none();
        if self.offer.is_none() && same {
            let next = first(|change| matches!(change, Change::State | Change::Retry));
            let before = next.map(|next| (next.from.clone(), 0));
            let mut offer = now.offer.clone();
            if let Some(then) = self.state.take().or(before) {
                (offer.state, offer.since_ms) = then;
            }
            self.offer = Some(offer);
        }
    }
}

/// The agent's state at `at_ms`, without its uid and name.
///
/// `history` is oldest first, and complete from `kept_from_ms` on. `now` is `None` if the agent has been forgotten.
fn replay(history: &[Transition], now: Option<&Current>, kept_from_ms: u64, at_ms: u64) -> AgentAt {
    let (before, after): (Vec<&Transition>, Vec<&Transition>) =
        history.iter().partition(|t| t.at_ms <= at_ms);
    let mut replayed = Replayed::default();
    before
        .iter()
        .for_each(|transition| replayed.apply(transition));
    if replayed.forgotten {
        return with_note(FORGOTTEN);
    }
    let record = now.filter(|now| now.first_seen_ms <= at_ms);
    if before.is_empty() && record.is_none() {
        let mut changes = after.iter().map(|transition| Change::of(transition));
        let first = changes.find(|change| !matches!(change, Change::Health | Change::Other));
        let joins_later = now.is_some() || matches!(first, Some(Change::Registered));
        return with_note(if joins_later { NOT_REGISTERED } else { TOO_OLD });
    }
    let has_all_later = !before.is_empty() || at_ms >= kept_from_ms;
    if let Some(record) = record.filter(|_| has_all_later) {
        replayed.complete(&after, record);
    }
    let known = replayed.link.is_some() && replayed.offer.is_some();
    let (state, since_ms) = replayed.state.unwrap_or_default();
    let without_config = Offer {
        state,
        since_ms,
        ..Offer::default()
    };
    let mut offer = replayed.offer.unwrap_or(without_config);
    let before = replayed
        .applied
        .filter(|applied| !offer.is_applied() && applied.hash != offer.hash);
    if offer.state == "applied" && offer.hash == stop_delivery().to_string() {
        offer.state = "stopped".to_owned();
    }
    AgentAt {
        link: replayed.link.unwrap_or_default(),
        health: replayed.health.unwrap_or_default(),
        delivery_hash: offer.hash,
        family: offer.family,
        role: offer.role,
        revision: offer.revision,
        state: offer.state,
        since_ms: offer.since_ms,
        ran: before.as_ref().map(Offer::name).unwrap_or_default(),
        ..with_note(if known { "" } else { TOO_OLD })
    }
}

fn check_count(agents: usize) -> Result<(), Status> {
    if agents <= AGENTS_MAX {
        return Ok(());
    }
    Err(Status::invalid_argument(format!(
        "{agents} agents are selected, but the limit per request is {AGENTS_MAX}: narrow the selector"
    )))
}

fn with_note(note: &str) -> AgentAt {
    AgentAt {
        note: note.to_owned(),
        ..AgentAt::default()
    }
}

impl Current {
    fn of(agent: &store::Agent) -> Self {
        let (health, delivery) = (agent.health.as_ref(), agent.delivery.as_ref());
        Current {
            first_seen_ms: agent.first_seen_ms,
            link: link_name(agent.link()).to_owned(),
            health: health.map_or("", |h| health_name(h.healthy)).to_owned(),
            offer: delivery.map(stored_delivery).unwrap_or_default(),
        }
    }
}

fn health_name(healthy: bool) -> &'static str {
    match healthy {
        true => "healthy",
        false => "unhealthy",
    }
}

fn stored_delivery(delivery: &store::Delivery) -> Offer {
    Offer {
        hash: partition::control::digest(&delivery.hash).to_string(),
        family: delivery.family.clone(),
        role: delivery.role.clone(),
        revision: delivery.revision,
        state: state(delivery.state()).map_or("", state_name).to_owned(),
        since_ms: delivery.answered_ms.max(delivery.offered_ms),
    }
}

impl Api {
    /// Replays the history of each requested agent. A time in the future means now.
    pub(super) fn replay_agents(
        &self,
        request: &api::AgentsAtRequest,
    ) -> Result<api::AgentsAtResponse, Status> {
        if request.at_ms == 0 {
            return Err(Status::invalid_argument(
                "no time specified: set at_ms, in milliseconds since the Unix epoch",
            ));
        }
        let at_ms = request.at_ms.min(now_ms());
        // Check the limit first, because resolving each name scans the whole fleet.
        check_count(request.uids.len())?;
        let uids = match request.uids.as_slice() {
            [] => self.selected(&request.selector, at_ms)?,
            names => self.named(names)?,
        };
        check_count(uids.len())?;
        let named = !request.uids.is_empty();
        let mut agents = Vec::with_capacity(uids.len());
        for ((_, uid), mut entries) in uids.iter().zip(self.entries_at(&uids, &[at_ms])?) {
            match entries.pop().and_then(|entry| entry.agent) {
                Some(agent) => agents.push(agent),
                None if named => {
                    return Err(Status::not_found(format!(
                        "there is no agent {uid}, and no history of one is kept"
                    )));
                }
                // The agent was forgotten after the selector matched it.
                None => {}
            }
        }
        agents.sort_by(|a, b| (&a.name, &a.uid).cmp(&(&b.name, &b.uid)));
        Ok(api::AgentsAtResponse { at_ms, agents })
    }

    /// Matches the selector against current labels, and against the last labels of agents forgotten since `at_ms`. An
    /// empty selector matches all.
    fn selected(&self, text: &str, at_ms: u64) -> Result<Vec<Located>, Status> {
        let (first, total) = self.select(&Select {
            selector: selector(text)?,
            forgotten_after_ms: at_ms,
            after: None,
            limit: AGENTS_MAX,
        })?;
        check_count(total)?;
        Ok(first.into_iter().map(|((_, uid), at)| (at, uid)).collect())
    }

    /// As [`Api::find`], plus forgotten agents of the same names, because a host may have returned with a new uid.
    fn named(&self, names: &[String]) -> Result<Vec<Located>, Status> {
        let (mut known, mut partitions) = (BTreeSet::new(), BTreeMap::<Uid, usize>::new());
        let replies = self
            .node
            .gather_each(&ForgottenNamed(names.iter().cloned().collect()));
        for (at, reply) in replies.into_iter().enumerate() {
            for (name, uid) in reply.transpose()?.unwrap_or_default() {
                known.insert(name);
                partitions.insert(uid, at);
            }
        }
        for (name, found) in names.iter().zip(self.find_each(names)) {
            match found {
                Ok((at, uid)) => _ = partitions.insert(uid, at),
                Err(unknown) if unknown.code() == Code::NotFound && known.contains(name) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(partitions.into_iter().map(|(uid, at)| (at, uid)).collect())
    }

    /// Merges the partitions' replies: the first `limit` agents, each with its partition, and the number of matches.
    fn select(&self, query: &Select) -> Result<(Vec<(Key, usize)>, usize), Status> {
        let (mut first, mut total) = (Vec::new(), 0);
        let replies = self.node.complete(|| self.node.gather_each(query))?;
        for (at, reply) in replies.into_iter().enumerate() {
            let (keys, matching) = reply.transpose()?.unwrap_or_default();
            first.extend(keys.into_iter().map(|key| (key, at)));
            total += matching;
        }
        first.sort_unstable();
        first.truncate(query.limit);
        Ok((first, total))
    }

    /// For each agent, one entry per time, or none at all if it has neither a record nor a history.
    fn entries_at(
        &self,
        agents: &[Located],
        times_ms: &[u64],
    ) -> Result<Vec<Vec<api::CatalogEntry>>, Status> {
        let query = |&(at, uid): &Located| {
            let times_ms = times_ms.to_vec();
            (at, Replay { uid, times_ms })
        };
        let queries: Vec<_> = agents.iter().map(query).collect();
        let replies = self.node.complete(|| self.node.scatter(&queries))?;
        let replies = replies.into_iter().flatten();
        replies
            .map(|reply| Ok(reply?.into_iter().map(|entry| entry.0).collect()))
            .collect()
    }
}

#[cfg(test)]
mod tests;
