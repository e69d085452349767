//! The agents' delivery status as the API shows it, and fleet-wide counts of it.

use std::collections::BTreeMap;

use fleet::reasons::{AgentCondition, DeliveryFilter};
use fleet::usage::status::{State, Trouble};
use partition::client::Query;
use partition::ledger::now_ms;
use partition::{Partition, Usages};
use primitives::selector::Selector;
use proto::api::{self, DeliveryState};
use proto::store::Link;
use proto::uid::Uid;
use state::inventory::Row;

use crate::local::Node;

const EXAMPLES_MAX: usize = 5;

/// Agents that are read under one lock, which check-ins need too.
const BATCH: usize = 1024;

pub fn api_state(state: State) -> DeliveryState {
    match state {
        State::Unknown => DeliveryState::Unknown,
        State::Idle => DeliveryState::Idle,
        State::Flowing => DeliveryState::Flowing,
        State::SourceStopped => DeliveryState::SourceStopped,
        State::Backlog => DeliveryState::Backlog,
        State::Losing => DeliveryState::Losing,
    }
}

/// The last exports of an agent that has disconnected say nothing about the present.
fn judged<'a>(usages: &'a Usages, row: &Row, now_ms: u64) -> (State, &'a [Trouble]) {
    match row.link == Link::Connected {
        true => (
            usages.state(row.uid, now_ms),
            usages.troubles(row.uid, now_ms),
        ),
        false => (State::Unknown, &[]),
    }
}

pub fn status(usages: &Usages, row: &Row, now_ms: u64) -> api::DeliveryStatus {
    let (state, troubles) = judged(usages, row, now_ms);
    api::DeliveryStatus {
        state: api_state(state).into(),
        problems: troubles.iter().map(problem).collect(),
    }
}

pub fn conditions(usages: &Usages, row: &Row, now_ms: u64) -> Vec<AgentCondition> {
    AgentCondition::of_troubles(judged(usages, row, now_ms).1)
}

fn problem(trouble: &Trouble) -> api::DeliveryProblem {
    let key = trouble.key.as_ref();
    api::DeliveryProblem {
        state: api_state(trouble.state).into(),
        component: key.map(|it| it.id.clone()).unwrap_or_default(),
        signal: key.map_or("", |it| it.signal.name()).to_owned(),
        records: trouble.records,
        since_ms: trouble.since_ms,
        failing: trouble.is_failing(),
        on_disk: trouble.is_on_disk,
        summary: trouble.to_string(),
    }
}

/// Counts the connected agents that match. `None`: all of them.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct CountDeliveries(pub Option<Selector>);

#[derive(Clone, Copy, Default, serde::Serialize, serde::Deserialize)]
pub struct Deliveries {
    /// In the order of [`State::ALL`].
    states: [u64; State::ALL.len()],
    /// In the order of [`DeliveryFilter::ALL`].
    filters: [u64; DeliveryFilter::ALL.len()],
}

impl Deliveries {
    pub fn plus(mut self, other: Deliveries) -> Deliveries {
        let own = self.states.iter_mut().chain(&mut self.filters);
        for (count, more) in own.zip(other.states.into_iter().chain(other.filters)) {
            *count += more;
        }
        self
    }

    /// Each agent is in one of them.
    pub fn states(self) -> impl Iterator<Item = (State, u64)> {
        State::ALL.into_iter().zip(self.states)
    }

    /// An agent with several problems is in several.
    pub fn filters(self) -> impl Iterator<Item = (DeliveryFilter, u64)> {
        DeliveryFilter::ALL.into_iter().zip(self.filters)
    }
}

partition::client::register!(CountDeliveries, "count_deliveries");

impl Query for CountDeliveries {
    type Reply = Deliveries;

    fn run(&self, partition: &Partition) -> Deliveries {
        // Every node counts for its metrics, and most keep no catalog.
        let uids: Vec<Uid> = match &self.0 {
            None => Vec::from_iter(partition.index().read().watched.connected.keys().copied()),
            Some(selector) => {
                let catalog = partition.catalog();
                let connected = catalog.select(|it| it.status.link == Link::Connected);
                connected.matching(selector).uids().collect()
            }
        };

        let (mut counts, now_ms) = (Deliveries::default(), now_ms());
        for batch in uids.chunks(BATCH) {
            let usages = partition.usages();
            for uid in batch {
                let state = usages.state(*uid, now_ms);
                counts.states[state as usize] += 1;
                if state > State::Flowing {
                    let troubles = usages.troubles(*uid, now_ms);
                    for (count, filter) in counts.filters.iter_mut().zip(DeliveryFilter::ALL) {
                        *count += u64::from(filter.finds(troubles));
                    }
                }
            }
        }
        counts
    }
}

/// The connected agents of one role that have the same kind of trouble.
#[derive(Default, serde::Serialize, serde::Deserialize)]
pub struct Affected {
    pub agents: u64,
    /// Their names.
    pub examples: Vec<String>,
    /// Of the first example.
    pub component: String,
    pub detail: String,
}

impl Affected {
    fn add(&mut self, row: &Row, trouble: &Trouble) {
        if self.agents == 0 {
            (self.component, self.detail) = (trouble.component(), trouble.to_string());
        }
        self.agents += 1;
        (self.examples).extend((self.examples.len() < EXAMPLES_MAX).then(|| row.name()));
    }

    fn merge(&mut self, other: Affected) {
        if self.agents == 0 {
            *self = other;
            return;
        }
        self.agents += other.agents;
        self.examples.extend(other.examples);
        self.examples.truncate(EXAMPLES_MAX);
    }
}

/// By `family/role`, which is empty for agents without an owner.
pub type ByRole<T> = BTreeMap<String, T>;

/// Calls `each` for the connected agents that have troubles, with their key in [`ByRole`].
fn visit_troubled(partition: &Partition, mut each: impl FnMut(String, &Row, &[Trouble])) {
    let now_ms = now_ms();
    let uids = Vec::from_iter(partition.usages().troubled(now_ms).map(|it| it.0));

    for batch in uids.chunks(BATCH) {
        let (columns, usages) = (partition.index().read(), partition.usages());
        let mut rows = columns.rising();
        let rows = batch.iter().filter_map(|uid| rows.find(uid));
        for row in rows.filter(|it| !it.alias) {
            let owner = row.owner().map(|(family, role)| format!("{family}/{role}"));
            each(
                owner.unwrap_or_default(),
                row,
                judged(&usages, row, now_ms).1,
            );
        }
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct LosingData;

partition::client::register!(LosingData, "losing_data");

impl Query for LosingData {
    type Reply = ByRole<Affected>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        affected(partition, DeliveryFilter::LosingData)
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct WithBacklog;

partition::client::register!(WithBacklog, "with_backlog");

impl Query for WithBacklog {
    type Reply = ByRole<Affected>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        affected(partition, DeliveryFilter::Backlog)
    }
}

fn affected(partition: &Partition, kind: DeliveryFilter) -> ByRole<Affected> {
    let mut roles = ByRole::<Affected>::new();
    visit_troubled(partition, |owner, row, troubles| {
        if let Some(worst) = troubles
            .iter()
            .find(|it| DeliveryFilter::of(it) == Some(kind))
        {
            roles.entry(owner).or_default().add(row, worst);
        }
    });
    roles
}

fn merged(parts: impl Iterator<Item = ByRole<Affected>>) -> ByRole<Affected> {
    let mut roles = ByRole::<Affected>::new();
    for (owner, part) in parts.flatten() {
        roles.entry(owner).or_default().merge(part);
    }
    roles
}

#[derive(serde::Serialize, serde::Deserialize)]
struct StoppedSources;

partition::client::register!(StoppedSources, "stopped_sources");

impl Query for StoppedSources {
    /// By component within each role.
    type Reply = ByRole<BTreeMap<String, Affected>>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut roles = Self::Reply::new();
        visit_troubled(partition, |owner, row, troubles| {
            for stopped in troubles
                .iter()
                .filter(|it| it.state == State::SourceStopped)
            {
                let sources = roles.entry(owner.clone()).or_default();
                sources
                    .entry(stopped.component())
                    .or_default()
                    .add(row, stopped);
            }
        });
        roles
    }
}

impl Node {
    pub fn deliveries(&self, selector: Option<Selector>) -> Deliveries {
        self.gather(&CountDeliveries(selector))
            .fold(Deliveries::default(), Deliveries::plus)
    }

    /// The agents that lose data or are stalled.
    pub fn losing_data(&self) -> ByRole<Affected> {
        merged(self.gather(&LosingData))
    }

    /// The agents that have a backlog, and are not stalled.
    pub fn with_backlog(&self) -> ByRole<Affected> {
        merged(self.gather(&WithBacklog))
    }

    /// By `family/role` and component.
    pub fn stopped_sources(&self) -> BTreeMap<(String, String), Affected> {
        let mut all = BTreeMap::<_, Affected>::new();
        for (owner, sources) in self.gather(&StoppedSources).flatten() {
            for (component, part) in sources {
                all.entry((owner.clone(), component))
                    .or_default()
                    .merge(part);
            }
        }
        all
    }
}
