//! Finds the workloads whose pods have all left. Their pods are spread over partitions, so the control leader decides.

use std::collections::{BTreeMap, BTreeSet};

use fleet::protection::roster::lasting_workload;
use fleet::protection::workload::{Departures, REPLACEMENT_MS};
use otelconfig::add::overlay::Overlay;
use partition::Partition;
use partition::client::Query;
use partition::control::Documents;
use partition::ledger::now_ms;
use proto::store::Link;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use super::versions;
use crate::context::Context;
use crate::survey::scope::{accepted_versions, is_out_of_reach, runs_no_collector};

/// A workload that left longer ago is not found any more. One that was found stays marked.
const RECENT_MS: u64 = 3_600_000;

/// A pod that has left. Those with which a workload vanished are marked, and stand for it in the evidence.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Pod {
    pub partition: usize,
    pub uid: Uid,
    pub left_ms: u64,
}

impl Pod {
    /// The reader of a reply fills in the partition.
    fn of(row: &Row) -> Pod {
        Pod {
            partition: 0,
            uid: row.uid,
            left_ms: row.left_ms(),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Workload {
    departures: Departures,
    /// Of the pod that said goodbye last.
    partition: usize,
    /// Of all its pods. One without a family has an empty name.
    families: BTreeSet<String>,
    marked: Vec<Pod>,
    /// Some pod has said goodbye, and has no mark.
    has_unmarked: bool,
}

impl Workload {
    fn add(&mut self, other: Workload) {
        if other.departures.goodbye_ms > self.departures.goodbye_ms {
            self.partition = other.partition;
        }
        self.departures = self.departures.join(other.departures);
        self.families.extend(other.families);
        self.marked.extend(other.marked);
        self.has_unmarked |= other.has_unmarked;
    }

    /// When the first overlay that masks one of its pods began to roll out, unless the workload had left by then.
    fn masked_since_ms(&self, documents: &Documents) -> Option<u64> {
        // The pods of an inactive family are in scope like those without one, even if the overlay excludes that family.
        let selects = |overlay: &Overlay| {
            self.families.iter().any(|family| {
                let is_active = documents.stable_revision(family).is_some();
                documents.selects(overlay, family) || is_out_of_reach(overlay, is_active)
            })
        };
        let masks = |name: &&String| {
            let accepted = accepted_versions(documents, name).into_iter();
            let mut overlays = accepted.filter_map(|it| documents.overlay(name, it));
            overlays.any(|it| it.masking().is_some() && selects(&it))
        };

        let rollouts = documents
            .overlays
            .keys()
            .filter(masks)
            .flat_map(|it| versions::rollouts(documents, it));
        rollouts
            .map(|it| it.started_ms)
            .min()
            .filter(|it| *it <= self.departures.goodbye_ms)
    }

    /// The pods that left with the change that removed it, and are not marked yet.
    fn last_pods(&self, cx: &Context, name: String, masked_since_ms: u64) -> Vec<Pod> {
        let mut pods = PodsOf::Workload(name).read(cx);
        let began_ms = self
            .departures
            .began_ms(pods.iter().map(|it| it.left_ms).collect());
        let marked = BTreeSet::from_iter(self.marked.iter().map(|it| it.uid));

        pods.retain(|it| it.left_ms >= began_ms.max(masked_since_ms) && !marked.contains(&it.uid));
        pods
    }
}

#[derive(Default)]
pub(crate) struct Changes {
    /// The last pods of workloads that have just vanished.
    pub vanished: Vec<Pod>,
    /// The marked pods whose workloads run again.
    pub replaced: Vec<Pod>,
}

/// Blocks like any read of the partitions.
pub(crate) fn changes(cx: &Context) -> Changes {
    let (mut all, mut unread) = (BTreeMap::<String, Workload>::new(), BTreeSet::new());
    for (at, reply) in cx.gather_each(&Departed).into_iter().enumerate() {
        unread.extend(reply.is_none().then_some(at));
        for (name, mut part) in reply.into_iter().flatten() {
            part.partition = at;
            part.marked.iter_mut().for_each(|it| it.partition = at);
            all.entry(name).or_default().add(part);
        }
    }
    let documents = cx.control.shared();
    let missed = all
        .iter()
        .filter(|(_, it)| it.departures.has_vanished(now_ms()) && it.has_unmarked);
    let masked_since_ms = BTreeMap::from_iter(
        missed.filter_map(|(name, it)| Some((name.clone(), it.masked_since_ms(&documents)?))),
    );
    all.retain(|name, it| !it.marked.is_empty() || masked_since_ms.contains_key(name));
    if all.is_empty() {
        return Changes::default();
    }

    let mut running = BTreeSet::new();
    let query = Running(all.keys().cloned().collect());
    for (at, reply) in cx.gather_each(&query).into_iter().enumerate() {
        unread.extend(reply.is_none().then_some(at));
        running.extend(reply.into_iter().flatten());
    }

    // The rest of the workload may be in a partition of its region that has not answered.
    let layout = cx.layout();
    let is_certain = |workload: &Workload| {
        let region = layout.region_of(workload.partition);
        region.is_some_and(|it| unread.range(it.partitions.clone()).next().is_none())
    };

    let mut changes = Changes::default();
    for (name, workload) in all {
        if running.contains(&name) {
            changes.replaced.extend(workload.marked);
        } else if let Some(since_ms) = masked_since_ms.get(&name).filter(|_| is_certain(&workload))
        {
            changes
                .vanished
                .extend(workload.last_pods(cx, name, *since_ms));
        }
    }
    changes
}

/// The pods that have said goodbye, and could still be missed.
#[derive(Serialize, Deserialize)]
pub(crate) enum PodsOf {
    Workload(String),
    Family(String),
}

impl PodsOf {
    /// Blocks like any read of the partitions.
    pub fn read(&self, cx: &Context) -> Vec<Pod> {
        let replies = cx.gather_each(self).into_iter().enumerate();
        let pods = replies.flat_map(|(partition, reply)| {
            let pods = reply.into_iter().flatten();
            pods.map(move |it| Pod { partition, ..it })
        });
        pods.collect()
    }
}

partition::client::register!(PodsOf, "departed_pods");

impl Query for PodsOf {
    type Reply = Vec<Pod>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let is_meant = |row: &&Row| {
            lasting_workload(*row).is_some_and(|workload| match self {
                PodsOf::Workload(name) => workload == *name,
                PodsOf::Family(name) => row.owner().is_some_and(|it| it.0 == name),
            })
        };

        let columns = partition.index().read();
        let left = columns.agents().filter(can_be_missed(now_ms()));
        let meant = left.filter(|it| it.has_said_goodbye()).filter(is_meant);
        meant.map(Pod::of).collect()
    }
}

fn can_be_missed(now_ms: u64) -> impl Fn(&&Row) -> bool {
    move |row| {
        (row.link != Link::Connected || row.is_stopping())
            && (row.left_ms() + RECENT_MS >= now_ms || row.has_vanished())
            && !row.is_replaced()
            && !row.is_sdk()
            // The silence of a collector that an operator has stopped would look like a goodbye.
            && (row.link == Link::Left || !runs_no_collector(row))
    }
}

/// By name, the workloads of the pods that have left recently or are marked.
#[derive(Serialize, Deserialize)]
struct Departed;

partition::client::register!(Departed, "departed_workloads");

impl Query for Departed {
    type Reply = BTreeMap<String, Workload>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let (mut all, columns) = (Self::Reply::new(), partition.index().read());
        for row in columns.agents().filter(can_be_missed(now_ms())) {
            if let Some(name) = lasting_workload(row) {
                all.entry(name)
                    .or_default()
                    .add(departure(row, partition.lost_after_ms()));
            }
        }
        all
    }
}

fn departure(row: &Row, lost_after_ms: u64) -> Workload {
    let (heard_ms, said_goodbye) = (row.heard_ms(lost_after_ms), row.has_said_goodbye());

    Workload {
        departures: Departures {
            goodbye_ms: if said_goodbye { row.left_ms() } else { 0 },
            silence_ms: if row.may_run_unseen() { heard_ms } else { 0 },
            joined_ms: row.first_seen_ms,
        },
        marked: Vec::from_iter(row.has_vanished().then(|| Pod::of(row))),
        has_unmarked: said_goodbye && !row.has_vanished(),
        partition: 0,
        families: [row.owner().map_or("", |it| it.0).to_owned()].into(),
    }
}

/// Those of these workloads that have a connected collector.
#[derive(Serialize, Deserialize)]
struct Running(BTreeSet<String>);

partition::client::register!(Running, "running_workloads");

impl Query for Running {
    type Reply = BTreeSet<String>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let (mut running, mut stopping) = (BTreeSet::new(), BTreeMap::new());
        for row in partition
            .index()
            .read()
            .connected()
            .filter(|it| !it.is_sdk() && !it.has_vanished())
        {
            match lasting_workload(row).filter(|it| self.0.contains(it)) {
                Some(name) if row.is_stopping() => drop(stopping.insert(row.uid, name)),
                name => running.extend(name),
            }
        }

        // A Supervisor that outlives its collector goes on checking in. Half of the timeout is more than one interval.
        let silent_before_ms = now_ms().saturating_sub(partition.lost_after_ms() / 2);
        let seen_ms = partition.seen_ms(&Vec::from_iter(stopping.keys().copied()));
        let alive = stopping
            .into_values()
            .zip(seen_ms)
            .filter(|it| it.1 > silent_before_ms);
        running.extend(alive.map(|it| it.0));
        running
    }
}

/// When an absent pod was last seen. `None` once the control leader has had time to decide whether its workload vanished.
pub(super) fn undecided_since_ms(row: &Row, lost_after_ms: u64, now_ms: u64) -> Option<u64> {
    /// The control leader's next pass, and the commit of its evidence.
    const MARKING_MS: u64 = 15_000;

    let decided_ms = match row.link {
        Link::Left => row.link_since_ms + REPLACEMENT_MS + MARKING_MS,
        _ => row.link_since_ms + MARKING_MS,
    };
    let is_open = row.link != Link::Connected && now_ms < decided_ms && can_be_missed(now_ms)(&row);
    (is_open && lasting_workload(row).is_some())
        .then(|| row.heard_ms(lost_after_ms).min(row.left_ms()))
}
