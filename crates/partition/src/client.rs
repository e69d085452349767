//! The boundary between fleet-wide code (API, controller, previews) and the partitions that hold the agents.
//!
//! A partition is read from this node's replica if the node is a member of its group, and over gRPC otherwise.
//! Reads block the calling thread, so do not hold a lock across one. A read leaves out the partitions that do not
//! respond: wrap it in [`Partitions::complete`] to fail instead, or in [`Partitions::partial`] to name them.
//!
//! Over gRPC, the call goes to the leader, which waits for the caller's epoch and confirms its quorum first. Without a
//! confirmed leader, the most current replica responds and the reply is stale. Changes and backup exports go to the
//! leader only, and a change with an unknown outcome is not resent.
//!
//! - **Bundles.** The calls that are due for one node share one RPC, after a wait of 1 to 8 ms. Each partition confirms
//!   its quorum once for all of them. A call above 256 KiB goes alone.
//! - **Routes.** A node learns leaders from the other nodes' `Describe`, and asks again when a call is refused. A node
//!   that failed to respond is probed in the background and not waited for, so only the first read after an outage
//!   takes a timeout (3 s for each of at most two nodes).
//! - **Round trips.** `gather` and `scatter` call all partitions concurrently, with one request each. Never query in a
//!   loop over agents: pass the whole list to `scatter`.
//! - **Locating an agent.** Replies carry their partition's index. For a bare UID, `Partitions::locate` asks one
//!   candidate in each region and takes the record that was seen last.
//! - **Format.** Queries and replies are MessagePack with field names, compressed with zstd; protobuf messages are
//!   embedded as bytes. A new field needs `#[serde(default)]`. A query whose meaning changes needs a new name. A node
//!   that does not know a name, or a reply that does not decode, counts as a missing partition. `MUSTER_BLESS=1` adds
//!   new names and types to `crates/api/tests/queries.txt`. Delete a line there once the previous release neither sends
//!   its query nor requires its field.
//! - **Limits.** A request has at most 64 MiB compressed. One partition's reply has at most 1 GiB uncompressed, travels
//!   in 256 KiB messages and may take 120 s.

pub mod agents;
mod batch;
mod command;
pub mod configs;
mod leaders;
mod missed;
mod relevance;
pub mod rollouts;
mod routing;
mod summaries;
mod transport;
pub mod wire;

use std::collections::BTreeSet;
use std::sync::Arc;

use arc_swap::ArcSwap;
use fleet::desired_state::{Epoch, Snapshot};
use fleet::rollout::Load;
use proto::uid::Uid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use state::layout::Layout;

pub use crate::register;
pub use batch::Batch;
pub use command::{Failure, run_command};
pub use leaders::Uncounted;
pub use missed::{Missed, Unreadable, track};
pub use relevance::{Outline, Subject};
use routing::{Addressed, receive};
pub use summaries::SUMMARY_INTERVAL;
use transport::wait_for;
pub use transport::{Pending, Reply, Request, Transport, until_waiting};
pub use wire::{Named, REQUEST_BYTES_MAX, StoreError};

use crate::Partition;
use crate::control::Control;
use agents::LastSeen;

/// All partitions of the cluster, as one node reaches them. Cheap to clone.
#[derive(Clone)]
pub struct Partitions {
    /// This node's copy of the control group's documents.
    pub control: Control,
    transport: Arc<dyn Transport>,
    snapshot: Arc<ArcSwap<Snapshot>>,
    summaries: Arc<summaries::Summaries>,
    /// See [`Partitions::without`].
    left_out: Arc<BTreeSet<usize>>,
}

/// A read that one partition answers from its own data. Name it with `register!`.
///
/// Filter, count and truncate in `run`: a reply should not grow with the fleet unless the caller needs every agent.
/// Nodes of different releases exchange queries and replies. Give a new field `#[serde(default)]`, and give a query
/// a new name if an older node would answer it wrongly. `crates/api/tests/queries.rs` freezes the names and types.
pub trait Query: Named + Serialize + DeserializeOwned + Send + Sync {
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    fn run(&self, partition: &Partition) -> Self::Reply;

    /// Stands in for `run` in a partition that lacks the query's [`Subject`]. `None` leaves that partition out.
    fn without_subject(&self, _: &Outline) -> Option<Self::Reply> {
        None
    }
}

/// An agent, and the index of the partition that stores it.
pub type Located = (usize, Uid);

/// Access to one partition, wherever it is stored.
#[derive(Clone, Copy)]
pub struct PartitionClient<'a> {
    partitions: &'a Partitions,
    pub index: usize,
}

impl PartitionClient<'_> {
    pub fn name(&self) -> String {
        state::layout::partition_name(self.index)
    }

    /// This node's replica, if it is a member of the group.
    pub fn local(&self) -> Option<Arc<Partition>> {
        self.partitions.transport.local(self.index)
    }

    /// See [`Partitions::without`].
    pub fn is_left_out(&self) -> bool {
        self.partitions.left_out.contains(&self.index)
    }

    pub fn is_local(&self) -> bool {
        self.local().is_some()
    }

    pub fn query<Q: Query>(&self, query: &Q) -> Result<Q::Reply, Unreadable> {
        let reply = self.partitions.ask(&[(self.index, query)]).pop().flatten();
        reply.ok_or_else(|| self.unreadable())
    }

    /// As [`PartitionClient::query`], without blocking and without tracking. For small queries.
    pub async fn fetch<Q: Query>(&self, query: &Q) -> Result<Q::Reply, Unreadable> {
        if let Some(replica) = self.local() {
            return Ok(query.run(&replica));
        }
        let fetched = async {
            let request = Request::new(self.index, &[query])?;
            let reply = self.partitions.transport.query(request).await?;
            reply.decode::<Vec<Q::Reply>>(Q::NAME)?.pop()
        };
        fetched.await.ok_or_else(|| self.unreadable())
    }

    /// Whether a confirmed leader on another node responds.
    pub(crate) async fn is_led_elsewhere(&self) -> bool {
        let asked = async { self.partitions.transport.query(self.probe()?).await };
        asked.await.is_some_and(|reply| !reply.stale)
    }

    /// Finds out in the background whether this node was removed from the group. A removed replica is not told.
    pub(crate) fn check_membership(&self) {
        if let Some(probe) = self.probe() {
            self.partitions.transport.send(probe);
        }
    }

    fn probe(&self) -> Option<Request> {
        Request::new(self.index, &[&Info])
    }

    fn unreadable(&self) -> Unreadable {
        Unreadable::of(self.partitions, [self.index])
    }
}

impl Partitions {
    pub fn new(control: Control, transport: Arc<dyn Transport>) -> Self {
        Partitions {
            control,
            transport,
            snapshot: Arc::default(),
            summaries: Arc::default(),
            left_out: Arc::default(),
        }
    }

    /// A view that also leaves out these partitions. Reads and syncs neither ask them nor count them as missed.
    pub fn without(&self, partitions: BTreeSet<usize>) -> Self {
        Partitions {
            left_out: Arc::new(&partitions | &self.left_out),
            ..self.clone()
        }
    }

    /// A view with other control documents. The partitions themselves still decide by the stored ones.
    pub fn assuming(&self, documents: crate::control::Documents) -> Self {
        Partitions {
            control: Control::fixed(documents),
            snapshot: Arc::default(),
            ..self.clone()
        }
    }

    /// The cluster's regions and partitions.
    pub fn layout(&self) -> Arc<Layout> {
        self.transport.layout()
    }

    pub fn client(&self, partition: usize) -> PartitionClient<'_> {
        PartitionClient {
            partitions: self,
            index: partition,
        }
    }

    /// A client for each partition, by index.
    pub fn clients(&self) -> Vec<PartitionClient<'_>> {
        self.layout()
            .partitions()
            .map(|index| self.client(index))
            .collect()
    }

    /// The client of the partition that stores this agent.
    pub fn client_of(&self, uid: Uid) -> PartitionClient<'_> {
        self.client(self.locate(&[uid])[0].0)
    }

    /// Finds each agent's partition. If several regions know an agent, the one that saw it last wins. An agent that
    /// none knows is placed in a partition that did not respond, if there is one, so that reading it fails.
    pub fn locate(&self, uids: &[Uid]) -> Vec<Located> {
        let layout = self.layout();
        let regions = layout.regions().len();
        if regions <= 1 {
            // Before the first region is created, reading any partition fails.
            return uids
                .iter()
                .map(|uid| (layout.candidates(*uid).next().unwrap_or(0), *uid))
                .collect();
        }
        let candidates = |uid: &Uid| {
            layout
                .candidates(*uid)
                .map(|at| (at, LastSeen(*uid)))
                .collect::<Vec<_>>()
        };
        let asked: Vec<_> = uids.iter().flat_map(candidates).collect();
        let replies = missed::untracked(|| self.scatter(&asked));
        let mut replies = replies.into_iter();
        let best = |asked: &[(usize, LastSeen)]| {
            let ranked = asked.iter().zip(replies.by_ref());
            let best = ranked.max_by_key(|(_, reply)| (reply.flatten(), reply.is_none()));
            best.map(|((at, query), _)| (*at, query.0))
        };
        asked.chunks(regions).filter_map(best).collect()
    }

    /// The replies of the partitions that respond.
    pub fn gather<Q: Query>(&self, query: &Q) -> std::vec::IntoIter<Q::Reply> {
        let replies: Vec<_> = self.gather_each(query).into_iter().flatten().collect();
        replies.into_iter()
    }

    /// Each partition's reply, by index. None: it did not respond.
    pub fn gather_each<Q: Query>(&self, query: &Q) -> Vec<Option<Q::Reply>> {
        let all: Vec<_> = self.layout().partitions().map(|at| (at, query)).collect();
        self.ask(&all)
    }

    /// Sends each query to its partition, all in one round trip. The replies are in the same order.
    pub fn scatter<Q: Query>(&self, queries: &[(usize, Q)]) -> Vec<Option<Q::Reply>> {
        let queries: Vec<_> = queries.iter().map(|(at, query)| (*at, query)).collect();
        self.ask(&queries)
    }

    fn ask<Q: Query>(&self, queries: &[(usize, &Q)]) -> Vec<Option<Q::Reply>> {
        let mut untyped: Vec<Addressed> = Vec::with_capacity(queries.len());
        let mut replies = Vec::with_capacity(queries.len());
        for (partition, query) in queries {
            untyped.push((*partition, *query));
            replies.push(None);
        }

        let sent = self.send(Q::NAME, &untyped);

        for (replica, positions) in sent.local {
            for at in positions {
                replies[at] = Some(queries[at].1.run(&replica));
            }
        }

        receive(sent.remote, &mut |reply, positions| {
            let Some(batch) = reply.decode::<Vec<Q::Reply>>(Q::NAME) else {
                return false;
            };
            if batch.len() != positions.len() {
                return false;
            }
            for (at, reply) in positions.iter().zip(batch) {
                replies[*at] = Some(reply);
            }
            true
        });
        replies
    }

    /// The newest desired state on this node.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        let documents = self.control.read();
        let mut snapshot = self.snapshot.load_full();
        if snapshot.epoch != documents.epoch() {
            snapshot = self.control.snapshot(&documents);
            self.snapshot.store(snapshot.clone());
        }
        snapshot
    }
}

/// Asks for a [`PartitionInfo`].
#[derive(Serialize, Deserialize)]
pub struct Info;

/// A partition's settings, and how current it is.
#[derive(Clone, Serialize, Deserialize)]
pub struct PartitionInfo {
    /// Of the desired state that it decides by.
    pub epoch: Epoch,
    /// Time since its leader last checked its agents' liveness.
    pub evidence_age_ms: u64,
    /// Its Raft group has stopped after an error.
    pub stopped: bool,
    /// See [`Partition::is_unconfirmed`].
    pub unconfirmed: bool,
    pub load: Load,
    pub offer_open_ms: u64,
    pub lost_after_ms: u64,
    /// A budget or a wave limits its offers.
    pub has_quotas: bool,
    pub term: u64,
    pub applied: u64,
}

register!(Info, "info");

impl Query for Info {
    type Reply = PartitionInfo;

    fn run(&self, partition: &Partition) -> PartitionInfo {
        PartitionInfo {
            epoch: partition.snapshot().epoch,
            evidence_age_ms: partition.evidence_age_ms(),
            stopped: partition.ledger.is_stopped(),
            unconfirmed: partition.is_unconfirmed(),
            load: partition.load(),
            offer_open_ms: partition.offer_open_ms(),
            lost_after_ms: partition.lost_after_ms(),
            has_quotas: !partition.quotas().limits().is_empty(),
            term: partition.ledger.leadership().term,
            applied: partition.ledger.applied(),
        }
    }
}
