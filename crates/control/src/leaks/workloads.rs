//! Finds the workloads whose pods have all left. Their pods are spread over partitions, so the control leader decides.

use std::collections::{BTreeMap, BTreeSet};

use fleet::protection::roster::lasting_workload;
use fleet::protection::workload::Departures;
use itertools::Itertools;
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
use crate::survey::scope::{accepted_versions, runs_no_collector};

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
            left_ms: row.link_since_ms,
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Workload {
    departures: Departures,
    /// Of the pod that said goodbye last. The family is empty if it had none.
    partition: usize,
    family: String,
    marked: Vec<Pod>,
}

impl Workload {
    fn add(&mut self, other: Workload) {
        if other.departures.goodbye_ms > self.departures.goodbye_ms {
            (self.partition, self.family) = (other.partition, other.family);
        }
        self.departures = self.departures.join(other.departures);
        self.marked.extend(other.marked);
    }

    /// When the first overlay that masks its family began to roll out, unless the workload had left by then.
    fn masked_since_ms(&self, documents: &Documents) -> Option<u64> {
        let masks = |name: &&String| {
            let accepted = accepted_versions(documents, name).into_iter();
            let mut overlays = accepted.filter_map(|it| documents.overlay(name, it));
            overlays.any(|it| it.masking().is_some() && documents.selects(&it, &self.family))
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

    /// The pods that left with the change that removed it.
    fn last_pods(&self, cx: &Context, documents: &Documents, name: String) -> Vec<Pod> {
        let mut pods = PodsOf::Workload(name).read(cx);
        let began_ms = self
            .departures
            .began_ms(pods.iter().map(|it| it.left_ms).collect());
        let since_ms = began_ms.max(self.masked_since_ms(documents).unwrap_or(0));

        pods.retain(|it| it.left_ms >= since_ms);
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
    let documents = cx.control.read().clone();
    all.retain(|_, it| {
        !it.marked.is_empty()
            || it.departures.has_vanished(now_ms()) && it.masked_since_ms(&documents).is_some()
    });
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
        } else if workload.marked.is_empty() && is_certain(&workload) {
            changes
                .vanished
                .extend(workload.last_pods(cx, &documents, name));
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
        row.link != Link::Connected
            && (row.link_since_ms + RECENT_MS >= now_ms || row.has_vanished())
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
            goodbye_ms: if said_goodbye { heard_ms } else { 0 },
            silence_ms: if row.may_run_unseen() { heard_ms } else { 0 },
            joined_ms: row.first_seen_ms,
        },
        marked: Vec::from_iter(row.has_vanished().then(|| Pod::of(row))),
        partition: 0,
        family: row.owner().map_or("", |it| it.0).to_owned(),
    }
}

/// Those of these workloads that have a connected collector.
#[derive(Serialize, Deserialize)]
struct Running(BTreeSet<String>);

partition::client::register!(Running, "running_workloads");

impl Query for Running {
    type Reply = BTreeSet<String>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let workloads = columns
            .connected()
            .filter(|it| !it.is_sdk())
            .filter_map(lasting_workload);
        workloads
            .filter(|it| self.0.contains(it))
            .unique()
            .take(self.0.len())
            .collect()
    }
}
