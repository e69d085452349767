//! What ran on an agent at a time: its recorded transitions, played up to then.
//!
//! What no transition before that time tells is told by those after it: where all of them are kept, what they have not
//! changed was the same then as now. What is older than what is kept is said to be so, never guessed.

mod catalog;
mod queries;

use std::collections::{BTreeMap, BTreeSet};

use fleet::family::stop_delivery;
use partition::client::Located;
use partition::ledger::now_ms;
use partition::state_word;
use proto::api::{self, AgentAt};
use proto::store::{self, Transition};
use proto::uid::Uid;
use queries::{ForgottenNamed, Key, Replay, Select};
use state::inventory::state;
use tonic::{Code, Status};

use super::show::link_word;
use crate::{Api, selector};

/// Agents in one answer.
const AGENTS_MAX: usize = 1000;

const NOT_REGISTERED: &str = "not registered yet";
const TOO_OLD: &str = "older than what is kept";
const FORGOTTEN: &str = "forgotten";
const DRIFT_OVER: &str = "drift over";

/// An agent as its record has it now.
#[derive(Clone, Debug, Default)]
struct Present {
    first_seen_ms: u64,
    link: String,
    health: String,
    ran: Ran,
}

/// An authorised offer and where it stood; empty: nothing was ever offered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Ran {
    /// As transitions have it: the first twelve digits.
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
    /// Something else was delivered.
    Delivery(Ran),
    /// What was delivered moved on.
    State,
    /// A person lets what failed be offered again.
    Retry,
    Forgotten,
    Other,
}

/// What transitions tell; none: they do not.
#[derive(Default)]
struct Told {
    link: Option<String>,
    health: Option<String>,
    ran: Option<Ran>,
    /// What was applied before that.
    applied: Option<Ran>,
    /// State of an offer whose own transition is not kept, and since when.
    state: Option<(String, u64)>,
    forgotten: bool,
}

// === impl Change ===

impl Change {
    fn of(transition: &Transition) -> Self {
        match transition.kind.as_str() {
            "connected" if transition.from.is_empty() => Change::Registered,
            "connected" | "lost" | "left" => Change::Link,
            "healthy" | "unhealthy" => Change::Health,
            "offered" => Ran::parse(transition, "offered").map_or(Change::Other, Change::Delivery),
            "adopted" => Ran::parse(transition, "applied").map_or(Change::Other, Change::Delivery),
            "applying"
            | "applied"
            | "failed"
            | "rolled back by the agent"
            | "no answer"
            | "withdrawn"
            | "drifted"
            | DRIFT_OVER => Change::State,
            "config kept" => Change::Delivery(Ran::default()),
            "retry ordered" => Change::Retry,
            FORGOTTEN => Change::Forgotten,
            _ => Change::Other,
        }
    }
}

// === impl Ran ===

impl Ran {
    /// From `HASH family/role rN`, with or without more behind it.
    fn parse(transition: &Transition, state: &str) -> Option<Self> {
        let mut words = transition.detail.split_whitespace();
        let hash = words.next()?.to_owned();
        let (family, role) = words.next()?.split_once('/')?;
        let revision = words.next()?.trim_end_matches(',').strip_prefix('r')?;
        Some(Ran {
            hash,
            family: family.to_owned(),
            role: role.to_owned(),
            revision: revision.parse().ok()?,
            state: state.to_owned(),
            since_ms: transition.at_ms,
        })
    }
}

impl Ran {
    fn is_applied(&self) -> bool {
        self.state == "applied"
    }

    /// As people name it; a baseline has no revision.
    fn name(&self) -> String {
        match self.revision {
            0 => format!("{}/{} baseline", self.family, self.role),
            revision => format!("{}/{} r{revision}", self.family, self.role),
        }
    }
}

// === impl Told ===

impl Told {
    fn take(&mut self, transition: &Transition) {
        let kind = || transition.kind.clone();
        match Change::of(transition) {
            Change::Registered => {
                self.link = Some(kind());
                // Its health is written down before it.
                self.health.get_or_insert_default();
                self.ran = Some(Ran::default());
                self.applied = None;
                self.state = None;
                self.forgotten = false;
            }
            Change::Link => self.link = Some(kind()),
            Change::Health => self.health = Some(kind()),
            Change::Delivery(ran) => {
                let before = self.ran.replace(ran);
                self.applied = before.filter(Ran::is_applied).or(self.applied.take());
                self.state = None;
            }
            Change::State => {
                let state = match transition.kind.as_str() {
                    DRIFT_OVER => "applied",
                    state => state,
                };
                self.moves(state.to_owned(), transition.at_ms);
            }
            Change::Retry => {
                let ran = self.ran.as_ref().map(|ran| &ran.state);
                let state = ran.or(self.state.as_ref().map(|(state, _)| state));
                let failed = ["failed", "rolled back by the agent", "no answer"];
                if state.is_some_and(|state| failed.contains(&state.as_str())) {
                    self.moves("withdrawn".to_owned(), transition.at_ms);
                }
            }
            Change::Forgotten => {
                *self = Told {
                    forgotten: true,
                    ..Told::default()
                }
            }
            Change::Other => {}
        }
    }

    fn moves(&mut self, state: String, since_ms: u64) {
        match &mut self.ran {
            Some(ran) => (ran.state, ran.since_ms) = (state, since_ms),
            None => self.state = Some((state, since_ms)),
        }
    }

    /// What is not told yet, from what is now and from every transition since.
    fn complete(&mut self, after: &[&Transition], now: &Present) {
        let first = |is: fn(&Change) -> bool| after.iter().find(|t| is(&Change::of(t)));
        let was = |transition: &&Transition| Some(transition.from.clone());
        let was_told = |transition| was(transition).filter(|from| !from.is_empty());
        if self.link.is_none() {
            let next = first(|change| matches!(change, Change::Link));
            self.link = next.map_or_else(|| Some(now.link.clone()), was_told);
        }
        if self.health.is_none() {
            let next = first(|change| matches!(change, Change::Health));
            self.health = next.map_or_else(|| Some(now.health.clone()), was);
        }
        let same = first(|change| matches!(change, Change::Delivery(_))).is_none();
        if self.ran.is_none() && same {
            let next = first(|change| matches!(change, Change::State | Change::Retry));
            let before = next.map(|next| (next.from.clone(), 0));
            let mut ran = now.ran.clone();
            if let Some(then) = self.state.take().or(before) {
                (ran.state, ran.since_ms) = then;
            }
            self.ran = Some(ran);
        }
    }
}

/// The agent at this time, without its names. `history` is what is kept, oldest first: the newest part of it, and all
/// since `kept_from_ms`. `now` is its record; none: it was forgotten.
fn replay(history: &[Transition], now: Option<&Present>, kept_from_ms: u64, at_ms: u64) -> AgentAt {
    let (before, after): (Vec<&Transition>, Vec<&Transition>) =
        history.iter().partition(|t| t.at_ms <= at_ms);
    let mut told = Told::default();
    before.iter().for_each(|transition| told.take(transition));
    if told.forgotten {
        return noted(FORGOTTEN);
    }
    let record = now.filter(|now| now.first_seen_ms <= at_ms);
    if before.is_empty() && record.is_none() {
        let mut changes = after.iter().map(|transition| Change::of(transition));
        let first = changes.find(|change| !matches!(change, Change::Health | Change::Other));
        let joins_later = now.is_some() || matches!(first, Some(Change::Registered));
        return noted(if joins_later { NOT_REGISTERED } else { TOO_OLD });
    }
    let all_after = !before.is_empty() || at_ms >= kept_from_ms;
    if let Some(record) = record.filter(|_| all_after) {
        told.complete(&after, record);
    }
    let known = told.link.is_some() && told.ran.is_some();
    let (state, since_ms) = told.state.unwrap_or_default();
    let unnamed = Ran {
        state,
        since_ms,
        ..Ran::default()
    };
    let mut ran = told.ran.unwrap_or(unnamed);
    let before = told
        .applied
        .filter(|applied| !ran.is_applied() && applied.hash != ran.hash);
    if ran.state == "applied" && ran.hash == stop_delivery().to_string() {
        ran.state = "stopped".to_owned();
    }
    AgentAt {
        link: told.link.unwrap_or_default(),
        health: told.health.unwrap_or_default(),
        delivery_hash: ran.hash,
        family: ran.family,
        role: ran.role,
        revision: ran.revision,
        state: ran.state,
        since_ms: ran.since_ms,
        ran: before.as_ref().map(Ran::name).unwrap_or_default(),
        ..noted(if known { "" } else { TOO_OLD })
    }
}

fn check_number(agents: usize) -> Result<(), Status> {
    if agents <= AGENTS_MAX {
        return Ok(());
    }
    Err(Status::invalid_argument(format!(
        "{agents} agents are selected, but the limit per request is {AGENTS_MAX}: narrow the selector"
    )))
}

fn noted(note: &str) -> AgentAt {
    AgentAt {
        note: note.to_owned(),
        ..AgentAt::default()
    }
}

// === impl Present ===

impl Present {
    fn of(agent: &store::Agent) -> Self {
        let health = agent.health.as_ref();
        Present {
            first_seen_ms: agent.first_seen_ms,
            link: link_word(agent.link()).to_owned(),
            health: health.map_or("", |h| health_word(h.healthy)).to_owned(),
            ran: agent.delivery.as_ref().map(ran).unwrap_or_default(),
        }
    }
}

fn health_word(healthy: bool) -> &'static str {
    match healthy {
        true => "healthy",
        false => "unhealthy",
    }
}

fn ran(delivery: &store::Delivery) -> Ran {
    Ran {
        hash: partition::control::digest(&delivery.hash).to_string(),
        family: delivery.family.clone(),
        role: delivery.role.clone(),
        revision: delivery.revision,
        state: state(delivery.state()).map_or("", state_word).to_owned(),
        since_ms: delivery.answered_ms.max(delivery.offered_ms),
    }
}

// === impl Api ===

impl Api {
    /// What ran on the named agents at a time; a time to come is now. Reads each agent's history.
    pub(super) fn moment(
        &self,
        request: &api::AgentsAtRequest,
    ) -> Result<api::AgentsAtResponse, Status> {
        if request.at_ms == 0 {
            return Err(Status::invalid_argument(
                "no time specified: set at_ms, in milliseconds since the Unix epoch",
            ));
        }
        let at_ms = request.at_ms.min(now_ms());
        // Before names are looked up: each is looked for among all agents.
        check_number(request.uids.len())?;
        let uids = match request.uids.as_slice() {
            [] => self.selected(&request.selector, at_ms)?,
            names => self.named(names)?,
        };
        check_number(uids.len())?;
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
                // Forgotten since it was chosen.
                None => {}
            }
        }
        agents.sort_by(|a, b| (&a.name, &a.uid).cmp(&(&b.name, &b.uid)));
        Ok(api::AgentsAtResponse { at_ms, agents })
    }

    /// Agents by their labels of now, and those that were forgotten since `at_ms` by what they had last. An empty selector
    /// takes all.
    fn selected(&self, text: &str, at_ms: u64) -> Result<Vec<Located>, Status> {
        let (first, total) = self.select(&Select {
            selector: selector(text)?,
            forgotten_after_ms: at_ms,
            after: None,
            limit: AGENTS_MAX,
        })?;
        check_number(total)?;
        Ok(first.into_iter().map(|((_, uid), at)| (at, uid)).collect())
    }

    /// As [`Api::find`] finds them, and those of the same names that were forgotten: a host may have come back as another
    /// agent.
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

    /// The first agents of the whole fleet with their partitions, and the number of all that match.
    fn select(&self, query: &Select) -> Result<(Vec<(Key, usize)>, usize), Status> {
        let (mut first, mut total) = (Vec::new(), 0);
        for (at, reply) in self
            .node
            .complete(|| self.node.gather_each(query))?
            .into_iter()
            .enumerate()
        {
            let (keys, matching) = reply.transpose()?.unwrap_or_default();
            first.extend(keys.into_iter().map(|key| (key, at)));
            total += matching;
        }
        first.sort_unstable();
        first.truncate(query.limit);
        Ok((first, total))
    }

    /// Each agent at each of these times. Empty: neither a record nor a history of it is kept.
    fn entries_at(
        &self,
        agents: &[Located],
        times_ms: &[u64],
    ) -> Result<Vec<Vec<api::CatalogEntry>>, Status> {
        let query = |(at, uid): &Located| {
            (
                *at,
                Replay {
                    uid: *uid,
                    times_ms: times_ms.to_vec(),
                },
            )
        };
        let queries: Vec<_> = agents.iter().map(query).collect();
        let replies = self
            .node
            .complete(|| self.node.scatter(&queries))?
            .into_iter()
            .flatten();
        replies
            .map(|reply| Ok(reply?.into_iter().map(|entry| entry.0).collect()))
            .collect()
    }
}

#[cfg(test)]
mod tests;
