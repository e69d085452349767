//! The partition queries that a replay needs.

use std::collections::{BTreeSet, BinaryHeap};

use partition::Partition;
use partition::client::{Query, StoreError};
use partition::ledger::{Fatal, table};
use primitives::selector::{Facts, Selector};
use proto::api::{AgentAt, CatalogEntry, Registration};
use proto::store::{self, Transition};
use proto::uid::Uid;
use proto::wire::Encoded;
use state::inventory::{Interner, Row};

use super::{Current, FORGOTTEN, NOT_REGISTERED, TOO_OLD, replay};

/// Agents are listed by name, then by uid.
pub(super) type Key = (String, Uid);

/// Finds the first `limit` matching agents after a key, including forgotten ones, and counts all matches after it.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Select {
    pub selector: Option<Selector>,
    pub forgotten_after_ms: u64,
    pub after: Option<Key>,
    pub limit: usize,
}

partition::client::register!(Select, "select");

impl Query for Select {
    type Reply = Result<(Vec<Key>, usize), StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let (mut first, mut total) = (BinaryHeap::<Key>::new(), 0);
        let mut consider = |row: &Row| {
            let selector = self.selector.as_ref();
            if row.alias || selector.is_some_and(|selector| !selector.matches(row)) {
                return;
            }
            let name = row.name_text();
            let precedes = |key: &Key| (key.0.as_str(), key.1) <= (&*name, row.uid);
            let is_listed = |last: &Key| (&*name, row.uid) <= (last.0.as_str(), last.1);
            if self.after.as_ref().is_some_and(is_listed) {
                return;
            }
            total += 1;
            if first.len() < self.limit || !first.peek().is_some_and(precedes) {
                first.push((name.to_string(), row.uid));
            }
            if first.len() > self.limit {
                first.pop();
            }
        };
        partition.index().read().agents().for_each(&mut consider);
        each_forgotten(partition, self.forgotten_after_ms, consider)?;
        Ok((first.into_vec(), total))
    }
}

/// Finds forgotten agents that had one of these names.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct ForgottenNamed(pub BTreeSet<String>);

partition::client::register!(ForgottenNamed, "forgotten_named");

impl Query for ForgottenNamed {
    type Reply = Result<Vec<Key>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut found = Vec::new();
        each_forgotten(partition, 0, |row| {
            if self.0.contains(&*row.name_text()) {
                found.push((row.name(), row.uid));
            }
        })?;
        Ok(found)
    }
}

/// Visits the agents that were forgotten after this time and have not registered again.
fn each_forgotten(
    partition: &Partition,
    after_ms: u64,
    mut visit: impl FnMut(&Row),
) -> Result<(), Fatal> {
    let mut interner = Interner::default();
    let view = partition.ledger.view()?;
    for tombstone in view.scan::<store::Agent>(table::TOMBSTONE, &[]) {
        let (_, version, agent) = tombstone?;
        if let Ok(uid) = Uid::from_wire(&agent.uid)
            && agent.last_seen_ms > after_ms
            && partition.index().read().row(&uid).is_none()
        {
            visit(&Row::new(uid, version, &agent, &mut interner));
        }
    }
    Ok(())
}

/// Replays one agent at each of these times. The reply is empty if it has neither a record nor a history.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Replay {
    pub uid: Uid,
    pub times_ms: Vec<u64>,
}

partition::client::register!(Replay, "replay");

impl Query for Replay {
    type Reply = Result<Vec<Encoded<CatalogEntry>>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let (uid, view) = (self.uid, partition.ledger.view()?);
        let record = view.get::<store::Agent>(table::AGENT, uid.as_bytes())?;
        let history: Vec<Transition> = view
            .scan(table::HISTORY, uid.as_bytes())
            .map(|row| row.map(|(_, _, transition)| transition))
            .collect::<Result<_, _>>()?;
        if record.is_none() && history.is_empty() {
            return Ok(Vec::new());
        }
        let now = record.as_ref().map(|(_, agent)| Current::of(agent));
        let last = match record {
            Some(record) => Some(record),
            None => view.get(table::TOMBSTONE, uid.as_bytes())?,
        };
        let last =
            last.map(|(version, agent)| Row::new(uid, version, &agent, &mut Interner::default()));
        let last_version = last.as_ref().and_then(|row| row.get("service.version"));
        let entry = |at_ms: &u64| {
            let agent = AgentAt {
                uid: uid.to_string(),
                name: last.as_ref().map_or_else(|| uid.to_string(), Row::name),
                ..replay(&history, now.as_ref(), partition.kept_from_ms(), *at_ms)
            };
            let registration = match agent.note.as_str() {
                NOT_REGISTERED => Registration::NotYet,
                FORGOTTEN => Registration::Forgotten,
                TOO_OLD => Registration::Unknown,
                _ => Registration::Registered,
            };
            let version = version_at(&history, last_version, *at_ms);
            let version = version.filter(|_| registration == Registration::Registered);
            CatalogEntry {
                agent: Some(agent),
                registration: registration.into(),
                version: version.unwrap_or_default().to_owned(),
            }
        };
        Ok(self.times_ms.iter().map(entry).map(Encoded).collect())
    }
}

/// The collector's version at `at_ms`. `last` is the most recent version known.
fn version_at<'a>(history: &'a [Transition], last: Option<&'a str>, at_ms: u64) -> Option<&'a str> {
    let (before, after) = history.split_at(history.partition_point(|t| t.at_ms <= at_ms));
    // A forgotten agent can return with another version, and no transition records that change.
    let relevant = |t: &&Transition| t.kind == "version changed" || t.kind == FORGOTTEN;
    let latest = before.iter().rfind(relevant);
    if let Some(change) = latest.filter(|t| t.kind != FORGOTTEN) {
        return Some(&change.to);
    }
    match after.iter().find(relevant) {
        Some(change) if change.kind != FORGOTTEN => Some(&change.from),
        Some(forgotten) => last.filter(|_| after.last() == Some(forgotten)),
        None => last,
    }
}
