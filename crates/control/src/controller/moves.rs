//! Follows agents that move between regions.
//!
//! An agent registers again in its new region. The control leader looks up each agent whose connection has changed in the
//! other regions. Of two records with the same token, the newer one inherits from the older one, which is then removed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use otelconfig::family::stop_delivery;
use partition::client::Query;
use partition::ledger::{act, now_ms};
use partition::runtime::Instant;
use partition::{Error, Partition, chain, merge};
use proto::store;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inheritance::{carry_over, has_moved, rank};

use super::pacing::{CONCURRENCY, PAUSE, PAUSE_FACTOR};
use super::run_blocking;
use crate::context::Context;

/// The longest pause between two scans. It is shorter than the time for which a moved agent's first offer waits.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Agents of one partition that one scan looks up.
const BATCH: usize = 10_000;

/// A change is visible only once it is committed, so the newest ones are read again for this long.
const OVERLAP_MS: u64 = 5_000;

/// The last change of a partition that has been looked up: its time and its agent.
type Cursor = (u64, [u8; 16]);

/// By partition. One without a cursor is read from the start, which finds the moves that were missed while it, or its
/// agents' other region, could not be reached.
type Cursors = BTreeMap<usize, Cursor>;

#[derive(Default)]
struct ScanResult {
    /// Agents that have two records, with the partitions of both.
    duplicates: BTreeSet<(Uid, [usize; 2])>,
    /// See [`Changes::stopped`].
    stopped: Vec<(usize, Uid)>,
}

pub(super) async fn run(cx: &Context) {
    let (mut cursors, mut pause) = (Cursors::new(), PAUSE);
    loop {
        partition::runtime::sleep(pause).await;
        if !cx.leads() || cx.layout().regions().len() < 2 {
            cursors.clear();
            continue;
        }
        let (began, shared) = (Instant::now(), cx.clone());
        let scanned = run_blocking(move || (scan(&shared, &mut cursors), cursors));
        let found: ScanResult;
        (found, cursors) = scanned.await.unwrap_or_default();
        pause = (began.elapsed() * PAUSE_FACTOR).clamp(PAUSE, PAUSE_MAX);

        let mut merges = Vec::new();
        for (uid, partitions) in found.duplicates {
            merges.push(async move { (partitions, merge_records(cx, uid, partitions).await) });
        }
        let mut merges = futures::stream::iter(merges).buffer_unordered(CONCURRENCY);
        while let Some((partitions, merged)) = merges.next().await {
            if let Err(error) = merged {
                tracing::warn!(error = %chain(&error), "could not merge the records of an agent that moved; retrying");
                cursors.remove(&partitions[0]);
            }
        }
        for (at, uid) in found.stopped {
            if let Err(error) = keep_stopped(cx, at, uid).await {
                tracing::warn!(error = %chain(&error), "could not keep a moved agent stopped; retrying");
                break;
            }
        }
    }
}

fn scan(cx: &Context, cursors: &mut Cursors) -> ScanResult {
    let (layout, mut found) = (cx.layout(), ScanResult::default());
    let since = |at| (at, ChangedSince(cursors.remove(&at).unwrap_or_default()));
    let queries: Vec<_> = layout.partitions().map(since).collect();
    // Keyed by the partition to query and the partition that reported the agents.
    let mut lookups: BTreeMap<(usize, usize), Vec<Uid>> = BTreeMap::new();
    for ((at, _), reply) in queries.iter().zip(cx.scatter(&queries)) {
        let Some(changes) = reply else { continue };
        cursors.insert(*at, changes.next);
        found
            .stopped
            .extend(changes.stopped.iter().map(|uid| (*at, *uid)));
        for uid in changes.uids {
            for other in layout.candidates(uid).filter(|other| other != at) {
                lookups.entry((other, *at)).or_default().push(uid);
            }
        }
    }
    lookups.retain(|(other, _), _| cursors.contains_key(other));
    let (origins, queries): (Vec<_>, Vec<_>) = lookups
        .into_iter()
        .map(|((other, at), uids)| ([other, at], (other, Known(uids))))
        .unzip();
    for ([other, at], reply) in origins.into_iter().zip(cx.scatter(&queries)) {
        let partitions = [other.min(at), other.max(at)];
        match reply {
            Some(uids) => found
                .duplicates
                .extend(uids.into_iter().map(|uid| (uid, partitions))),
            None => _ = cursors.remove(&other),
        }
    }
    found
}

/// The new record is written first, so that a crash loses nothing.
async fn merge_records(cx: &Context, uid: Uid, partitions: [usize; 2]) -> Result<(), Error> {
    let mut records = Vec::new();
    for at in partitions {
        let record = cx.client(at).record(uid).await?;
        records.extend(record.map(|(version, agent)| (at, version, agent)));
    }
    records.sort_by_key(|(.., agent)| rank(agent));
    let Ok([(from, version, old), (to, _, new)]) = <[_; 2]>::try_from(records) else {
        return Ok(());
    };
    // Any token can claim a uid in another region, and must not get that agent's labels by it.
    if old.token != new.token {
        return Ok(());
    }
    let layout = cx.layout();
    let [left, joined] = [from, to].map(|at| layout.region_of(at).map_or("", |it| &it.name));
    let (from, to, object) = (cx.client(from), cx.client(to), format!("agent/{uid}"));

    let detail = format!("orders, labels and refusals of its record in region {left}");
    let acts = vec![act(
        "controller",
        "agent.inherit",
        object.clone(),
        detail.clone(),
    )];
    let inherits = |agent: &mut store::Agent| {
        let before = agent.clone();
        carry_over(agent, &old);
        (*agent != before).then(|| merge::transition(now_ms(), "inherited", "", "", &detail))
    };
    if to.change(uid, acts, inherits).await? {
        to.wake(vec![uid]).await;
    }

    let seen = from.fetch(&Seen(uid)).await;
    let (seen_ms, lost_after_ms) = seen.map_err(|error| Error::Read {
        uid,
        source: error.into(),
    })?;
    if has_moved(&old, seen_ms, &new, lost_after_ms) {
        let detail = format!("from region {left} to {joined}");
        let event = act("controller", "agent.move", object, detail);
        let removed = from.remove(uid, (version, old), event, String::new()).await;
        removed.map_err(|source| Error::Store { uid, source })?;
    }
    Ok(())
}

/// The record that has the order may be in a region that is down, so the agent's own report stands in for it.
async fn keep_stopped(cx: &Context, at: usize, uid: Uid) -> Result<(), Error> {
    let detail = "it was already stopped when it registered";
    let object = format!("agent/{uid}");
    let acts = vec![act("controller", "agent.stop", object, detail.to_owned())];
    let stop = |agent: &mut store::Agent| {
        (agent.delivery.is_none() && agent.predecessor.is_empty()).then(|| {
            agent.stopped = true;
            agent.predecessor.clone_from(&agent.uid);
            merge::transition(now_ms(), "stop ordered", "", "", detail)
        })
    };
    cx.client(at).change(uid, acts, stop).await.map(drop)
}

/// Finds the agents that have connected, left or been lost after this cursor.
#[derive(Serialize, Deserialize)]
struct ChangedSince(Cursor);

#[derive(Serialize, Deserialize)]
struct Changes {
    uids: Vec<Uid>,
    next: Cursor,
    /// New agents that run the empty config of a stop order and have inherited nothing, whatever the cursor.
    stopped: Vec<Uid>,
}

partition::client::register!(ChangedSince, "links_changed_since");

impl Query for ChangedSince {
    type Reply = Changes;

    fn run(&self, partition: &Partition) -> Changes {
        let (settled_ms, stop) = (now_ms().saturating_sub(OVERLAP_MS), stop_delivery());
        let (mut changed, mut stopped) = (Vec::new(), Vec::new());
        for row in partition.index().read().agents() {
            let position = (row.link_since_ms, *row.uid.as_bytes());
            if position > self.0 {
                changed.push((position, row.uid));
            }
            let is_new = row.delivery.is_none() && !row.inherited;
            if is_new && row.reported.is_some_and(|(hash, _)| hash == stop) {
                stopped.push(row.uid);
            }
        }
        let mut next = (settled_ms, [0; 16]);
        if changed.len() > BATCH {
            next = next.min(changed.select_nth_unstable(BATCH - 1).1.0);
            changed.truncate(BATCH);
        }
        stopped.truncate(BATCH);
        let uids = changed.into_iter().map(|(_, uid)| uid);
        Changes {
            uids: uids.chain(stopped.iter().copied()).collect(),
            next,
            stopped,
        }
    }
}

/// Finds those of these agents that have a record.
#[derive(Serialize, Deserialize)]
struct Known(Vec<Uid>);

partition::client::register!(Known, "known_agents");

impl Query for Known {
    type Reply = Vec<Uid>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let is_known = |uid: &Uid| columns.agent(uid).is_some();
        self.0.iter().copied().filter(is_known).collect()
    }
}

/// Returns when an agent was last seen, and how long a silent one takes to be lost.
#[derive(Serialize, Deserialize)]
struct Seen(Uid);

partition::client::register!(Seen, "seen_before_move");

impl Query for Seen {
    type Reply = (u64, u64);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let seen_ms = partition.seen_ms(&[self.0]).pop();
        (seen_ms.unwrap_or(0), partition.lost_after_ms())
    }
}
