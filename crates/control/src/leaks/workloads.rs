//! Finds the workloads whose pods have all left. Their pods are spread over partitions, so the control leader decides.

use std::collections::{BTreeMap, BTreeSet};

use fleet::protection::roster::lasting_workload;
use fleet::protection::workload::Departures;
use itertools::Itertools;
use partition::Partition;
use partition::client::Query;
use partition::ledger::now_ms;
use proto::store::Link;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use crate::context::Context;
use crate::survey::scope::runs_no_collector;

/// A workload that left longer ago is not found any more. One that was found stays marked.
const RECENT_MS: u64 = 3_600_000;

/// A pod that has left. The last one of a vanished workload is marked, and stands for it in the evidence.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Pod {
    pub partition: usize,
    pub uid: Uid,
    pub left_ms: u64,
    /// Empty if it had none.
    family: String,
}

#[derive(Default, Serialize, Deserialize)]
struct Workload {
    departures: Departures,
    /// The one that said goodbye last.
    last: Option<Pod>,
    marked: Vec<Pod>,
}

impl Workload {
    fn add(&mut self, other: Workload) {
        if other.departures.goodbye_ms > self.departures.goodbye_ms {
            self.last = other.last;
        }
        self.departures = self.departures.join(other.departures);
        self.marked.extend(other.marked);
    }
}

/// The pods whose mark must change, each with whether it is to have one. Blocks like any read of the partitions.
pub(crate) fn changes(cx: &Context) -> Vec<(Pod, bool)> {
    let (mut all, mut unread) = (BTreeMap::<String, Workload>::new(), BTreeSet::new());
    for (at, reply) in cx.gather_each(&Departed).into_iter().enumerate() {
        unread.extend(reply.is_none().then_some(at));
        for (name, mut part) in reply.into_iter().flatten() {
            part.last
                .iter_mut()
                .chain(&mut part.marked)
                .for_each(|it| it.partition = at);
            all.entry(name).or_default().add(part);
        }
    }
    all.retain(|_, it| !it.marked.is_empty() || it.departures.has_vanished(now_ms()));
    if all.is_empty() {
        return vec![];
    }

    let mut running = BTreeSet::new();
    let query = Running(all.keys().cloned().collect());
    for (at, reply) in cx.gather_each(&query).into_iter().enumerate() {
        unread.extend(reply.is_none().then_some(at));
        running.extend(reply.into_iter().flatten());
    }

    let (layout, documents) = (cx.layout(), cx.control.read().clone());
    let is_retired =
        |pod: &Pod| !pod.family.is_empty() && documents.stable_revision(&pod.family).is_none();
    // The rest of the workload may be in a partition of its region that has not answered.
    let is_certain = |pod: &Pod| {
        let region = layout.region_of(pod.partition);
        region.is_some_and(|it| unread.range(it.partitions.clone()).next().is_none())
    };

    let mut changes = Vec::new();
    for (name, Workload { last, marked, .. }) in all {
        let is_running = running.contains(&name);
        let new =
            last.filter(|it| marked.is_empty() && !is_running && !is_retired(it) && is_certain(it));
        let ended = marked.into_iter().filter(|it| is_running || is_retired(it));
        changes.extend(
            new.map(|it| (it, true))
                .into_iter()
                .chain(ended.map(|it| (it, false))),
        );
    }
    changes
}

/// By name, the workloads of the pods that have left recently or are marked.
#[derive(Serialize, Deserialize)]
struct Departed;

partition::client::register!(Departed, "departed_workloads");

impl Query for Departed {
    type Reply = BTreeMap<String, Workload>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let since_ms = now_ms().saturating_sub(RECENT_MS);
        let is_wanted = |row: &&Row| {
            row.link != Link::Connected
                && (row.link_since_ms >= since_ms || row.has_vanished())
                && !runs_no_collector(row)
        };

        let mut all = Self::Reply::new();
        for row in partition.index().read().agents().filter(is_wanted) {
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
    let pod = Pod {
        partition: 0,
        uid: row.uid,
        left_ms: row.link_since_ms,
        family: row.owner().map_or("", |it| it.0).to_owned(),
    };
    let heard_ms = row.heard_ms(lost_after_ms);
    let said_goodbye = row.link == Link::Left || row.has_stopped_cleanly();

    Workload {
        departures: Departures {
            goodbye_ms: if said_goodbye { heard_ms } else { 0 },
            silence_ms: if row.may_run_unseen() { heard_ms } else { 0 },
        },
        marked: Vec::from_iter(row.has_vanished().then(|| pod.clone())),
        last: said_goodbye.then_some(pod),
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
