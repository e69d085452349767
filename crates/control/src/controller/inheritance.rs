//! Passes pins, operator labels and refused hashes on to successors, with or without an open rollout.
//!
//! Every node indexes the agents that have something to pass on, in the regions that it has replicas in, so that its
//! partition leaders can hold back a wrong first offer. The control leader indexes all regions, and writes the changes.
//!
//! While no new agent may be a successor, a node queries a remote partition only when its summary shows a change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use fleet::desired_state::PinTarget;
use primitives::digest::Digest;

use proto::cluster::PartitionSummary;
use proto::edge::notice;
use proto::store::{self, Link};
use proto::uid::Uid;
use state::inheritance::{Predecessors, inherit, labels_evade_approvals, pass_pin, return_pin};
use tokio_util::sync::CancellationToken;

use super::pacing::{CONCURRENCY, PAUSE, PAUSE_FACTOR};
use super::{moves, run_blocking};
use crate::context::Context;
use crate::survey::successors::{identity_keys, newcomer};
use partition::client::agents::GetRow;
use partition::client::{Located, PartitionClient, Query};
use partition::ledger::{act, entry, now_ms, put, table};
use partition::runtime::Instant;
use partition::{Error, Partition, chain, merge};
use state::inventory::Row;

/// How long an agent can still inherit after its first offer would have stopped waiting. This covers an outage of the
/// control group.
const LATE_MS: u64 = 600_000;

/// Follows successors and moves between regions until `stop` is cancelled.
pub async fn run(cx: Context, stop: CancellationToken) {
    let moves = stop.run_until_cancelled(moves::run(&cx));
    futures::future::join(follow_successors(cx.clone(), stop.clone()), moves).await;
}

async fn follow_successors(cx: Context, stop: CancellationToken) {
    let (mut pause, mut schedule) = (Duration::ZERO, Schedule::default());
    let mut replies = Replies::new();
    while stop
        .run_until_cancelled(partition::runtime::sleep(pause))
        .await
        .is_some()
    {
        let (began, shared) = (Instant::now(), cx.clone());
        let scanned = run_blocking(move || (scan(&shared, &mut replies), replies));
        let pairs;
        (pairs, replies) = scanned.await.unwrap_or_default();
        pause = schedule.pause_after(began.elapsed());

        for agent in returned(&cx, &replies) {
            if let Some(Err(error)) = stop.run_until_cancelled(return_pins(&cx, agent)).await {
                tracing::warn!(error = %chain(&error), "could not give a pin back to its agent; retrying");
            }
        }
        for batch in pairs.chunks(CONCURRENCY) {
            let mut writes = Vec::new();
            for (old, new) in batch {
                writes.push(pass_on(&cx, *old, *new));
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

#[derive(Default)]
struct Schedule {
    last_scan: Duration,
}

impl Schedule {
    /// Uses the faster of the last two scans. One slow scan means a stall or a timeout, not a large fleet, and first
    /// offers are checked against a stale index for the whole pause.
    fn pause_after(&mut self, scan: Duration) -> Duration {
        let previous = std::mem::replace(&mut self.last_scan, scan);
        PAUSE.max(scan.min(previous) * PAUSE_FACTOR)
    }
}

/// Each partition's last reply to [`Inheritable`], which is used while the partition does not respond.
type Replies = BTreeMap<usize, Vec<(Row, u64)>>;

/// Publishes the index. On the control leader, returns pairs of predecessor and successor.
fn scan(cx: &Context, replies: &mut Replies) -> Vec<(Located, Located)> {
    let (layout, leads) = (cx.layout(), cx.leads());
    let is_wanted = |region: &&state::layout::Region| {
        leads || region.partitions.clone().any(|at| cx.client(at).is_local())
    };
    let regions = layout.regions().iter().filter(is_wanted);
    let wanted: Vec<usize> = regions.flat_map(|it| it.partitions.clone()).collect();
    let local = |client: &PartitionClient<'_>| Some((client.index, client.local()?));
    let replicas: Vec<_> = cx.clients().iter().filter_map(local).collect();
    let mut with_newcomers = BTreeSet::new();
    for (at, partition) in &replicas {
        each_newcomer(partition, &partition.predecessors.load_full(), |_| {
            with_newcomers.insert(*at);
        });
    }
    let may_have_newcomers = |client: &PartitionClient<'_>| {
        !client.is_local() && client.summary().is_none_or(|it| it.has_newcomers)
    };
    // Summaries do not cover when an agent was last seen, which matters only to its possible successors.
    let has_newcomers =
        !with_newcomers.is_empty() || leads && cx.live_clients().iter().any(may_have_newcomers);
    let was_empty = replies.values().all(Vec::is_empty);
    refresh(cx, replies, &wanted, has_newcomers);

    let (predecessors, mut summaries) = (Arc::new(index(cx, replies)), Vec::new());
    for (at, partition) in &replicas {
        let before = partition.predecessors.swap(predecessors.clone());
        each_newcomer(partition, &before, |row| {
            if row.delivery.is_none() {
                // Its first offer may be due now, and an agent without heartbeats would not check in again.
                partition.notify_agent(row.uid, notice::Kind::Pending);
            }
        });
        let is_confirmed = partition.leads() && partition.has_lease();
        let rows = replies.get(at).filter(|_| is_confirmed);
        summaries.extend(rows.map(|rows| PartitionSummary {
            partition: *at as u32,
            term: partition.ledger.leadership().term,
            bequests: digest(rows).as_bytes().to_vec().into(),
            has_newcomers: with_newcomers.contains(at),
        }));
    }
    cx.push_summaries(summaries);
    if was_empty && !predecessors.is_empty() {
        tracing::info!("watching for successors of agents with pins, labels or refusals");
    }
    match leads && has_newcomers && !predecessors.is_empty() {
        true => pair(cx, &predecessors, replies),
        false => vec![],
    }
}

/// Queries the `wanted` partitions for their inheritable agents: `all` of them, or those that may have changed.
fn refresh(cx: &Context, replies: &mut Replies, wanted: &[usize], all: bool) {
    replies.retain(|at, _| wanted.contains(at));
    let is_unchanged = |at: usize| {
        let known = cx.client(at).summary().zip(replies.get(&at));
        !cx.client(at).is_local()
            && known
                .is_some_and(|(summary, rows)| summary.bequests[..] == digest(rows).as_bytes()[..])
    };
    let outdated = wanted.iter().filter(|at| all || !is_unchanged(**at));
    let queries: Vec<_> = outdated.map(|at| (*at, Inheritable)).collect();
    for ((at, _), reply) in queries.iter().zip(cx.scatter(&queries)) {
        replies.extend(reply.map(|rows| (*at, rows)));
    }
}

/// Changes when an agent joins or leaves the list, and when its record is written.
fn digest(rows: &[(Row, u64)]) -> Digest {
    let mut versions = Vec::new();
    for (row, _) in rows {
        versions.extend_from_slice(row.uid.as_bytes());
        versions.extend_from_slice(&row.version.to_be_bytes());
    }
    Digest::of("muster.bequests.v1", &[&versions])
}

/// The agents from which a pin was inherited, and those that have one now.
fn pin_holders(cx: &Context) -> (BTreeSet<Uid>, BTreeSet<Uid>) {
    let documents = cx.control.read();
    let pins = || documents.live_pins().map(|pin| &pin.value);
    let earlier = pins().flat_map(|pin| &pin.predecessors);
    (
        earlier.flat_map(|uid| Uid::from_wire(uid)).collect(),
        pins().flat_map(|pin| Uid::from_wire(&pin.uid)).collect(),
    )
}

/// On the control leader, the connected agents from which a pin was inherited.
fn returned(cx: &Context, replies: &Replies) -> Vec<Located> {
    let (earlier, _) = pin_holders(cx);
    if earlier.is_empty() || !cx.leads() {
        return vec![];
    }
    let mut found = Vec::new();
    for (at, rows) in replies {
        let connected = rows.iter().filter(|(row, _)| row.link == Link::Connected);
        let uids = connected.map(|(row, _)| row.uid);
        found.extend(
            uids.filter(|uid| earlier.contains(uid))
                .map(|uid| (*at, uid)),
        );
    }
    found
}

fn pair(cx: &Context, predecessors: &Predecessors, replies: &Replies) -> Vec<(Located, Located)> {
    let mut unclaimed = BTreeMap::new();
    for (at, rows) in replies {
        unclaimed.extend(rows.iter().map(|(row, _)| (row.uid, *at)));
    }
    let (snapshot, mut pairs) = (cx.snapshot(), Vec::new());
    for (at, reply) in cx.gather_each(&Newcomers).into_iter().enumerate() {
        let (rows, lost_after_ms) = reply.unwrap_or_default();
        for row in rows {
            let is_free = |old: Uid| old != row.uid && unclaimed.contains_key(&old);
            let old = predecessors.of(&newcomer(&row), lost_after_ms, &snapshot, is_free);
            if let Some((old, partition)) = old.and_then(|old| unclaimed.remove_entry(&old)) {
                pairs.push(((partition, old), (at, row.uid)));
            }
        }
    }
    pairs
}

/// Visits the new agents that share their identity with one of these predecessors.
fn each_newcomer(partition: &Partition, predecessors: &Predecessors, visit: impl FnMut(&Row)) {
    let (now_ms, limit_ms) = (now_ms(), partition.hold_ms() + LATE_MS);
    let is_recent = |first_seen_ms: u64| now_ms.saturating_sub(first_seen_ms) < limit_ms;
    let is_new = |row: &&Row| {
        !row.inherited && is_recent(row.first_seen_ms) && predecessors.concerns(&newcomer(row))
    };
    let columns = partition.index().read();
    if !predecessors.is_empty() && is_recent(columns.watched.newest_ms) {
        columns.connected().filter(is_new).for_each(visit);
    }
}

/// The agents that may be successors, and how long a silent agent takes to be lost.
#[derive(serde::Serialize, serde::Deserialize)]
struct Newcomers;

partition::client::register!(Newcomers, "newcomers");

impl Query for Newcomers {
    type Reply = (Vec<Row>, u64);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut rows = Vec::new();
        each_newcomer(partition, &partition.predecessors.load_full(), |row| {
            rows.push(row.clone())
        });
        (rows, partition.lost_after_ms())
    }
}

fn index(cx: &Context, replies: &Replies) -> Predecessors {
    let keys = identity_keys(&cx.control.read());
    let mut predecessors = Predecessors::default();
    let (earlier, holders) = pin_holders(cx);
    for (row, seen_ms) in replies.values().flatten().cloned() {
        // It is listed only for a pin that a successor has already inherited.
        if earlier.contains(&row.uid) && !holders.contains(&row.uid) && !row.inheritable {
            continue;
        }
        let keys = row.owner().and_then(|(family, _)| keys.get(family));
        predecessors.add(keys.map_or(&[], Vec::as_slice), row, seen_ms);
    }
    predecessors
}

/// Agents that have something to pass on, with when each was last seen.
#[derive(serde::Serialize, serde::Deserialize)]
struct Inheritable;

partition::client::register!(Inheritable, "bequests");

impl Query for Inheritable {
    type Reply = Vec<(Row, u64)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let snapshot = partition.snapshot();
        let pinned = snapshot.pins.iter().filter_map(|pin| match pin.target {
            PinTarget::Agent(uid) => Uid::from_wire(&uid).ok(),
            PinTarget::Selected(_) => None,
        });
        let rows: Vec<Row> = {
            let columns = partition.index().read();
            let inheritable = columns.watched.inheritable.iter().copied();
            let uids: BTreeSet<Uid> = inheritable.chain(pinned).collect();
            let rows = uids.iter().filter_map(|uid| columns.agent(uid));
            rows.cloned().collect()
        };
        let uids: Vec<Uid> = rows.iter().map(|row| row.uid).collect();
        rows.into_iter().zip(partition.seen_ms(&uids)).collect()
    }
}

/// Pins move first, since writing the successor releases its first offer. The predecessor is marked last, so that a crash
/// loses nothing.
async fn pass_on(cx: &Context, (from, old): Located, (to, new): Located) -> Result<(), Error> {
    let (from, to) = (cx.client(from), cx.client(to));
    let stored = from.record(old).await?;
    let Some((_, mut predecessor)) = stored.filter(|(_, agent)| agent.link() != Link::Connected)
    else {
        return Ok(());
    };
    let row = from.fetch(&GetRow(old)).await;
    let row = row.map_err(|error| Error::Read {
        uid: old,
        source: error.into(),
    })?;
    let snapshot = cx.snapshot();
    let mut inherited = "pins, labels and refusals";
    if row.is_none_or(|row| labels_evade_approvals(&row, &snapshot)) {
        predecessor.operator_labels.clear();
        inherited = "pins and refusals";
    }
    let moved = move_pins(cx, |pin| {
        let detail = || format!("from agent {old} to its successor {new}");
        (pin.uid == old.as_bytes()).then(|| (pass_pin(pin, new), detail()))
    });
    if !moved.writes.is_empty() {
        cx.control_ledger
            .propose(moved)
            .await
            .map_err(|source| Error::Store { uid: new, source })?;
        cx.fence()
            .await
            .map_err(|source| Error::Store { uid: new, source })?;
    }
    let detail = format!("{inherited} of agent {old}");
    let object = format!("agent/{new}");
    let acts = vec![act("controller", "agent.inherit", object, detail.clone())];
    let inherits = |agent: &mut store::Agent| {
        agent.predecessor.is_empty().then(|| {
            inherit(agent, &predecessor);
            merge::transition(now_ms(), "inherited", "", "", &detail)
        })
    };
    if to.change(new, acts, inherits).await? {
        to.wake(vec![new]).await;
        let replaced = |agent: &mut store::Agent| {
            agent.successor = new.as_bytes().to_vec();
            let detail = format!("by agent {new}");
            Some(merge::transition(now_ms(), "replaced", "", "", &detail))
        };
        from.change(old, vec![], replaced).await?;
    }
    Ok(())
}

/// Gives an agent that has returned the pins that a successor had inherited from it.
async fn return_pins(cx: &Context, (at, uid): Located) -> Result<(), Error> {
    let moved = move_pins(cx, |pin| {
        let from = Uid::from_wire(&pin.uid).ok()?;
        let detail = format!("from agent {from} back to agent {uid}, which has returned");
        Some((return_pin(pin, uid)?, detail))
    });
    // The record is written first, because only pins that have not moved back yet cause a retry.
    let returned = |agent: &mut store::Agent| {
        let successor = Uid::from_wire(&std::mem::take(&mut agent.successor)).ok()?;
        let detail = format!("not replaced by agent {successor}");
        Some(merge::transition(now_ms(), "returned", "", "", &detail))
    };
    cx.client(at).change(uid, vec![], returned).await?;
    if !moved.writes.is_empty() {
        let stored = cx.control_ledger.propose(moved).await;
        stored.map_err(|source| Error::Store { uid, source })?;
    }
    Ok(())
}

/// `moved` returns a pin with its new holder, and the detail of the audit event.
fn move_pins(
    cx: &Context,
    moved: impl Fn(&store::Pin) -> Option<(store::Pin, String)>,
) -> store::Entry {
    let documents = cx.control.read();
    let changes = documents.live_pins().filter_map(|pin| {
        let (moved, detail) = moved(&pin.value)?;
        let object = format!("pin/{}", moved.name);
        Some((
            put(table::PIN, moved.name.as_str(), pin.version, &moved),
            act("controller", "pin.move", object, detail),
        ))
    });
    let (writes, acts) = changes.unzip();
    entry(writes, acts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consecutive_slow_scans_lengthen_the_pause() {
        let mut schedule = Schedule::default();
        let scans = [200, 1, 2_000, 1, 100, 100, 1].map(Duration::from_millis);
        let pauses = scans.map(|scan| schedule.pause_after(scan).as_millis());
        assert_eq!(pauses, [500, 500, 500, 500, 500, 3_000, 500]);
    }
}
