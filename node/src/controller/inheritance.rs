//! Passes pins, operator labels and refused hashes on to successors, with or without an open rollout.
//!
//! Every node indexes the agents that have something to pass on, from the partitions that it has replicas of, so that its
//! partition leaders can hold back a wrong first offer. The control leader, which has all partitions, writes the changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use fleet::program::PinTarget;

use proto::edge::notice;
use proto::store::{self, Link};
use proto::uid::Uid;
use state::inheritance::{Newcomer, Predecessors, inherit, labels_evade_approvals};
use tokio_util::sync::CancellationToken;

use super::aside;
use crate::client::agents::{GetRecord, GetRow};
use crate::client::{Info, PartitionClient, Query};
use crate::control::revision_settings;
use crate::inventory::Row;
use crate::ledger::{act, entry, now_ms, put, table};
use crate::local::Node;
use crate::partition::{Error, Partition, chain, merge};

/// The shortest pause between two scans.
const PAUSE: Duration = Duration::from_millis(500);

/// In a large fleet, a pause is so many times as long as the scan.
const REST: u32 = 30;

/// How long an agent can still inherit after its first offer would have stopped waiting. This covers an outage of the
/// control group.
const LATE_MS: u64 = 600_000;

/// Successors that are written at one time, so that they share their fsyncs.
const AT_ONCE: usize = 64;

/// Scans and writes until told to stop.
pub async fn run(node: Arc<Node>, stop: CancellationToken) {
    let mut pause = Duration::ZERO;
    while stop
        .run_until_cancelled(tokio::time::sleep(pause))
        .await
        .is_some()
    {
        let (began, shared) = (Instant::now(), node.clone());
        let pairs = aside(move || scan(&shared)).await.unwrap_or_default();
        pause = PAUSE.max(began.elapsed() * REST);
        let pairs: Vec<(Uid, Uid)> = pairs.into_iter().collect();
        for batch in pairs.chunks(AT_ONCE) {
            let mut writes = Vec::new();
            for (old, new) in batch {
                writes.push(pass_on(&node, *old, *new));
            }
            let outcomes = stop
                .run_until_cancelled(futures::future::join_all(writes))
                .await;
            for error in outcomes.into_iter().flatten().filter_map(Result::err) {
                tracing::warn!(error = %chain(&error), "could not store what a successor inherits; retrying");
            }
        }
    }
}

/// Publishes the index. On the control leader, returns successors by predecessor.
fn scan(node: &Node) -> BTreeMap<Uid, Uid> {
    let predecessors = Arc::new(index(node));
    let mut pairs = BTreeMap::new();
    for partition in node.hosted() {
        let before = partition.predecessors.swap(predecessors.clone());
        if predecessors.is_empty() && before.is_empty() {
            continue;
        }
        let (program, now_ms, leads) = (partition.program(), now_ms(), node.control_ledger.leads());
        let columns = partition.index().read();
        let is_new = |row: &&Row| {
            row.link == Link::Connected
                && !row.alias
                && !row.inherited
                && now_ms.saturating_sub(row.first_seen_ms) < partition.hold_ms() + LATE_MS
        };
        for row in columns.rows.values().filter(is_new) {
            let new = Newcomer {
                token: &row.token,
                facts: row,
                arrived_ms: row.first_seen_ms,
            };
            if leads
                && let Some(old) =
                    predecessors.of(&new, partition.lost_after_ms(), &program, |old| {
                        !pairs.contains_key(&old)
                    })
            {
                pairs.insert(old, row.uid);
            } else if row.delivery.is_none() && before.concerns(&new) {
                // Its wait may be over, and an agent without heartbeats would not ask again.
                partition.tell(row.uid, notice::Kind::Pending);
            }
        }
    }
    pairs
}

fn index(node: &Node) -> Predecessors {
    let keys: BTreeMap<String, Vec<String>> = {
        let documents = node.control.read();
        let families = documents.families.iter().filter_map(|(name, family)| {
            let family = &family.value;
            let number = [family.stable, family.target]
                .into_iter()
                .find(|number| *number != 0)?;
            Some((
                name.clone(),
                revision_settings(family, &documents.revision(name, number)?.value).identity,
            ))
        });
        families.collect()
    };
    let mut predecessors = Predecessors::default();
    for (row, seen_ms) in node.gather(&Bequests).flatten() {
        let keys = row.owner().and_then(|(family, _)| keys.get(family));
        predecessors.add(keys.map_or(&[], Vec::as_slice), row, seen_ms);
    }
    predecessors
}

/// Agents that have something to pass on, with when each was last seen.
struct Bequests;

impl Query for Bequests {
    type Reply = Vec<(Row, u64)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let program = partition.program();
        let pinned = program.pins.iter().filter_map(|pin| match pin.target {
            PinTarget::Agent(uid) => Uid::from_wire(&uid).ok(),
            PinTarget::Selected(_) => None,
        });
        let rows: Vec<Row> = {
            let columns = partition.index().read();
            let inheritable = columns.watched.inheritable.iter().copied();
            let uids: BTreeSet<Uid> = inheritable.chain(pinned).collect();
            let rows = uids.iter().filter_map(|uid| columns.rows.get(uid));
            rows.filter(|row| !row.alias).cloned().collect()
        };
        let uids: Vec<Uid> = rows.iter().map(|row| row.uid).collect();
        rows.into_iter().zip(partition.seen_ms(&uids)).collect()
    }
}

/// Pins move first, since writing the successor releases its first offer. The predecessor is marked last, so that a crash
/// loses nothing.
async fn pass_on(node: &Node, old: Uid, new: Uid) -> Result<(), Error> {
    let stored = node
        .client(old)
        .query(&GetRecord(old))
        .map_err(|source| Error::Read { uid: old, source })?;
    let Some((_, mut predecessor)) = stored.filter(|(_, agent)| agent.link() != Link::Connected)
    else {
        return Ok(());
    };
    let program = node.client(old).query(&Info).program;
    let row = node.client(old).query(&GetRow(old));
    let mut inherited = "pins, labels and refusals";
    if row.is_none_or(|row| labels_evade_approvals(&row, &program)) {
        predecessor.operator_labels.clear();
        inherited = "pins and refusals";
    }
    let moved = move_pins(node, old, new);
    if !moved.writes.is_empty() {
        node.control_ledger
            .propose(moved)
            .await
            .map_err(|source| Error::Store { uid: new, source })?;
        node.fence()
            .await
            .map_err(|source| Error::Store { uid: new, source })?;
    }
    let detail = format!("{inherited} of agent {old}");
    let acts = vec![act(
        "controller",
        "agent.inherit",
        format!("agent/{new}"),
        detail.clone(),
    )];
    let inherits = |agent: &mut store::Agent| {
        agent.predecessor.is_empty().then(|| {
            inherit(agent, &predecessor);
            merge::transition(now_ms(), "inherited", "", "", &detail)
        })
    };
    if node.client(new).change(new, acts, inherits).await? {
        node.client(new).wake(new);
        let replaced = |agent: &mut store::Agent| {
            agent.successor = new.as_bytes().to_vec();
            Some(merge::transition(
                now_ms(),
                "replaced",
                "",
                "",
                &format!("by agent {new}"),
            ))
        };
        node.client(old).change(old, vec![], replaced).await?;
    }
    Ok(())
}

fn move_pins(node: &Node, old: Uid, new: Uid) -> store::Entry {
    let documents = node.control.read();
    let pins = documents
        .pins
        .values()
        .filter(|pin| !pin.value.ended && pin.value.uid == old.as_bytes());
    let (writes, acts) = pins
        .map(|pin| {
            let moved = store::Pin {
                uid: new.as_bytes().to_vec(),
                ..store::Pin::clone(&pin.value)
            };
            let detail = format!("from agent {old} to its successor {new}");
            (
                put(table::PIN, moved.name.as_str(), pin.version, &moved),
                act(
                    "controller",
                    "pin.move",
                    format!("pin/{}", moved.name),
                    detail,
                ),
            )
        })
        .unzip();
    entry(writes, acts)
}
