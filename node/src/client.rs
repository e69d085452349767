//! The boundary between fleet-wide code (API, controller, previews) and the partitions that hold the agents.

use crate::partition::Partition;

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
    fn query<Q: Query>(&self, query: &Q) -> Q::Reply;
}

impl PartitionClient for Partition {
    fn query<Q: Query>(&self, query: &Q) -> Q::Reply {
        query.run(self)
    }
}
