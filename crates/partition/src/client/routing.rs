//! Takes queries to their partitions. Nothing here is generic, so it is compiled once and not for each kind of query.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Partitions, Pending, Reply, Request, missed, wait_for, wire};
use crate::Partition;

/// A query, and the index of its partition.
pub(super) type Addressed<'a> = (usize, &'a dyn erased_serde::Serialize);

/// Where a list of queries went. Each partition has the positions of its own queries in that list.
#[derive(Default)]
pub(super) struct Routed {
    pub local: Vec<(Arc<Partition>, Vec<usize>)>,
    pub remote: Vec<InFlight>,
}

pub(super) struct InFlight {
    partition: usize,
    positions: Vec<usize>,
    /// None: the queries could not be encoded.
    pending: Option<Pending>,
}

impl Partitions {
    /// Sends the queries for other nodes, and returns the others with this node's replicas.
    pub(super) fn send(&self, name: &'static str, queries: &[Addressed]) -> Routed {
        let layout = self.layout();
        let mut routed = Routed::default();
        let mut encoded: Vec<&dyn erased_serde::Serialize> = Vec::new();
        let mut body = None;
        for (partition, positions) in by_partition(&mut queries.iter().map(|it| it.0)) {
            let client = self.client(partition);
            if layout.is_abandoned(partition) || client.is_left_out() {
                continue;
            }
            if let Some(replica) = client.local() {
                routed.local.push((replica, positions));
                continue;
            }

            // Most reads send every partition the same queries, which are then encoded once.
            let batch: Vec<_> = positions.iter().map(|at| queries[*at].1).collect();
            let is_repeated = batch.len() == encoded.len()
                && std::iter::zip(&batch, &encoded).all(|(a, b)| std::ptr::addr_eq(*a, *b));
            if !is_repeated {
                body = wire::encode(&batch).ok().map(bytes::Bytes::from);
                encoded = batch;
            }

            let pending = body.clone().map(|body| {
                self.transport.start(Request {
                    partition,
                    name,
                    body,
                })
            });
            routed.remote.push(InFlight {
                partition,
                positions,
                pending,
            });
        }
        routed
    }
}

/// Waits for each reply. A partition counts as missed unless `accept` could use its reply.
pub(super) fn receive(remote: Vec<InFlight>, accept: &mut dyn FnMut(&Reply, &[usize]) -> bool) {
    for sent in remote {
        let reply = sent.pending.and_then(wait_for);
        let is_usable = reply.as_ref().is_some_and(|it| accept(it, &sent.positions));
        missed::note(sent.partition, !is_usable, reply.is_some_and(|it| it.stale));
    }
}

/// The positions at which each partition occurs.
pub(super) fn by_partition(
    partitions: &mut dyn Iterator<Item = usize>,
) -> BTreeMap<usize, Vec<usize>> {
    let mut positions: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (position, partition) in partitions.enumerate() {
        positions.entry(partition).or_default().push(position);
    }
    positions
}
