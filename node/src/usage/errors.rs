//! Fleet-wide reads of what collectors have logged.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::usage::errors::{Entry, Log, Message};
use partition::Partition;
use partition::client::Query;
use partition::ledger::now_ms;
use proto::api::CollectorError;
use proto::store::Link;
use proto::uid::Uid;
use proto::wire::Encoded;

use super::queries::Scope;
use crate::local::Node;

const EXAMPLES_MAX: usize = 5;
const GROUPS_MAX: usize = 200;

/// Agents that are read under one lock, which check-ins need too.
const BATCH: usize = 1024;

#[derive(Default, serde::Serialize, serde::Deserialize)]
pub struct Logged {
    pub scope: Scope,
    /// `None`: every agent in the scope.
    pub uids: Option<Vec<Uid>>,
    /// What was logged between these times. `None`: what running collectors have logged lately.
    pub during_ms: Option<(u64, u64)>,
}

partition::client::register!(Logged, "logged_errors");

impl Query for Logged {
    type Reply = Vec<Encoded<CollectorError>>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let all = || partition.usages().logs().keys().copied().collect();
        let (uids, now_ms) = (self.uids.clone().unwrap_or_else(all), now_ms());
        // Equal messages are one allocation.
        let mut groups: BTreeMap<*const Message, (Arc<Message>, CollectorError)> = BTreeMap::new();
        for batch in uids.chunks(BATCH) {
            let (columns, usages) = (partition.index().read(), partition.usages());
            let rows = batch.iter().filter_map(|uid| columns.agent(uid));
            for row in rows.filter(|it| self.scope.includes(it)) {
                let series = usages.series(row.uid);
                let previous_ms = series.map_or(0, |it| it.previous_process_ms());
                let is_wanted = |it: &&Entry| match self.during_ms {
                    Some((from_ms, to_ms)) => from_ms <= it.last_ms && it.first_ms <= to_ms,
                    None => {
                        row.link == Link::Connected
                            && it.is_current(row.started_ms, previous_ms, now_ms)
                    }
                };
                let entries = usages.logs().get(&row.uid).map_or(&[][..], Log::entries);
                for entry in entries.iter().filter(is_wanted) {
                    let group = groups.entry(Arc::as_ptr(&entry.message));
                    let (_, group) = group.or_insert_with(|| (entry.message.clone(), empty(entry)));
                    let example = (group.examples.len() < EXAMPLES_MAX).then_some(row.uid);
                    add(group, counts(entry, example));
                }
            }
        }
        groups.into_values().map(|(_, it)| Encoded(it)).collect()
    }
}

fn empty(entry: &Entry) -> CollectorError {
    let message = Message::clone(&entry.message);
    CollectorError {
        kind: message.kind,
        component: message.component,
        cause: message.cause,
        message: message.text,
        warning: message.is_warning,
        first_ms: entry.first_ms,
        ..CollectorError::default()
    }
}

fn counts(entry: &Entry, example: Option<Uid>) -> CollectorError {
    CollectorError {
        agents: 1,
        records: entry.records.into(),
        rejected: entry.rejected,
        first_ms: entry.first_ms,
        last_ms: entry.last_ms,
        examples: example.iter().map(Uid::to_string).collect(),
        ..CollectorError::default()
    }
}

fn add(group: &mut CollectorError, more: CollectorError) {
    group.agents += more.agents;
    group.records += more.records;
    group.rejected = group.rejected.saturating_add(more.rejected);
    group.first_ms = group.first_ms.min(more.first_ms);
    group.last_ms = group.last_ms.max(more.last_ms);
    group.examples.extend(more.examples);
    group.examples.truncate(EXAMPLES_MAX);
}

impl Node {
    /// Whether the collectors of this revision send their errors.
    pub fn collects_errors(&self, family: &str, revision: u64) -> bool {
        let revision = self.control.read().revisions.peek(family, revision);
        revision.is_some_and(|it| state::control::collects_errors(&it))
    }

    /// Errors before warnings, and most agents first.
    pub fn logged(&self, query: &Logged) -> Vec<CollectorError> {
        let parts: Vec<_> = match &query.uids {
            None => self.gather(query).collect(),
            Some(uids) => {
                let located = self.locate(uids).into_iter();
                let of_agent = |(at, uid)| {
                    let query = Logged {
                        scope: query.scope.clone(),
                        uids: Some(vec![uid]),
                        during_ms: query.during_ms,
                    };
                    (at, query)
                };
                let queries: Vec<_> = located.map(of_agent).collect();
                self.scatter(&queries).into_iter().flatten().collect()
            }
        };
        let mut groups: BTreeMap<_, CollectorError> = BTreeMap::new();
        for Encoded(part) in parts.into_iter().flatten() {
            let texts = [&part.kind, &part.component, &part.cause, &part.message];
            let key = (texts.map(String::clone), part.warning);
            match groups.get_mut(&key) {
                Some(group) => add(group, part),
                None => _ = groups.insert(key, part),
            }
        }
        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort_by_key(|it| (it.warning, Reverse(it.agents)));
        groups.truncate(GROUPS_MAX);
        groups
    }
}
