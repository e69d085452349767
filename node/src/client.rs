//! The boundary between fleet-wide code (API, controller, previews) and the partitions that hold the agents.

pub mod agents;
mod group;
pub mod rollouts;

use std::sync::Arc;

use fleet::program::Program;
use proto::edge::notice;
use proto::store;
use proto::uid::Uid;

pub use group::GroupClient;

use crate::ledger::ProposeError;
use crate::partition::{Decided, Error, Partition};

/// A read that one partition answers from its own data.
///
/// A query holds data, never a closure, and its reply borrows nothing, so both can be sent to another node. Filter,
/// count and truncate in `run`: a reply should not grow with the fleet unless the caller needs every agent.
pub trait Query: Sync {
    type Reply: Send + 'static;

    fn run(&self, partition: &Partition) -> Self::Reply;
}

/// Access to one partition, wherever it is stored.
pub trait PartitionClient: Send + Sync {
    /// Its Raft group.
    fn group(&self) -> &dyn GroupClient;

    fn query<Q: Query>(&self, query: &Q) -> Q::Reply;

    /// Changes an agent's record, once for a key that is not empty. `decide` runs at the caller, and again if the record
    /// changes meanwhile. None from it: leave the record.
    fn decide<T: Send, E: From<Error> + Send>(
        &self,
        uid: Uid,
        key: String,
        decide: impl Fn(&mut store::Agent) -> Result<Option<Decided<T>>, E> + Send + Sync,
    ) -> impl Future<Output = Result<Option<T>, E>> + Send;

    /// As [`PartitionClient::decide`], for a change that cannot be refused. Returns whether the record changed.
    fn change(
        &self,
        uid: Uid,
        acts: Vec<store::Act>,
        change: impl Fn(&mut store::Agent) -> Option<store::Transition> + Send + Sync,
    ) -> impl Future<Output = Result<bool, Error>> + Send;

    /// Forgets an agent if its record still has this version.
    fn remove(
        &self,
        uid: Uid,
        record: (u64, store::Agent),
        event: store::Act,
        key: String,
    ) -> impl Future<Output = Result<(), ProposeError>> + Send;

    /// Replaces its part of a rollout's member list.
    fn store_members(
        &self,
        rollout: &str,
        members: Vec<store::Member>,
    ) -> impl Future<Output = Result<(), ProposeError>> + Send;

    /// Appends changes to its part of a member list, which has so many chunks.
    fn amend_members(
        &self,
        rollout: &str,
        chunks: &mut u32,
        members: &[store::Member],
    ) -> impl Future<Output = Result<(), ProposeError>> + Send;

    fn drop_members(&self, rollout: &str) -> impl Future<Output = Result<(), ProposeError>> + Send;

    /// Has the agent's gateway ask what is pending for it.
    fn wake(&self, uid: Uid);
}

impl PartitionClient for Partition {
    fn group(&self) -> &dyn GroupClient {
        &self.ledger
    }

    fn query<Q: Query>(&self, query: &Q) -> Q::Reply {
        query.run(self)
    }

    async fn decide<T: Send, E: From<Error> + Send>(
        &self,
        uid: Uid,
        key: String,
        decide: impl Fn(&mut store::Agent) -> Result<Option<Decided<T>>, E> + Send + Sync,
    ) -> Result<Option<T>, E> {
        Partition::decide(self, uid, key, decide).await
    }

    async fn change(
        &self,
        uid: Uid,
        acts: Vec<store::Act>,
        change: impl Fn(&mut store::Agent) -> Option<store::Transition> + Send + Sync,
    ) -> Result<bool, Error> {
        self.change_with(uid, String::new(), acts, change).await
    }

    async fn remove(
        &self,
        uid: Uid,
        record: (u64, store::Agent),
        event: store::Act,
        key: String,
    ) -> Result<(), ProposeError> {
        Partition::remove(self, uid, record, event, key).await
    }

    async fn store_members(
        &self,
        rollout: &str,
        members: Vec<store::Member>,
    ) -> Result<(), ProposeError> {
        self.drop_list(rollout).await?;
        self.store_list(rollout, members).await
    }

    async fn amend_members(
        &self,
        rollout: &str,
        chunks: &mut u32,
        members: &[store::Member],
    ) -> Result<(), ProposeError> {
        self.amend_list(rollout, chunks, members).await
    }

    async fn drop_members(&self, rollout: &str) -> Result<(), ProposeError> {
        self.drop_list(rollout).await
    }

    fn wake(&self, uid: Uid) {
        self.tell(uid, notice::Kind::Pending);
    }
}

/// Asks for a [`PartitionInfo`].
pub struct Info;

/// A partition's settings, and how current it is.
pub struct PartitionInfo {
    /// The desired state that it decides by.
    pub program: Arc<Program>,
    /// Time since its leader last checked its agents' liveness.
    pub evidence_age_ms: u64,
    /// Its Raft group has stopped after an error.
    pub stopped: bool,
    pub offer_open_ms: u64,
    pub lost_after_ms: u64,
    /// A budget or a wave limits its offers.
    pub has_quotas: bool,
}

impl Query for Info {
    type Reply = PartitionInfo;

    fn run(&self, partition: &Partition) -> PartitionInfo {
        PartitionInfo {
            program: partition.program(),
            evidence_age_ms: partition.evidence_age_ms(),
            stopped: partition.ledger.group().status().stopped.is_some(),
            offer_open_ms: partition.offer_open_ms(),
            lost_after_ms: partition.lost_after_ms(),
            has_quotas: !partition.rooms().limits().is_empty(),
        }
    }
}
