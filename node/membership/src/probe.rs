//! Every node calls every other once a second, to keep its contacts and its clock.

use futures::future::join_all;
use raft_ids::NodeId;

use crate::peers::Peers;

/// Calls the other nodes and adjusts this one's clock. Returns how far its time has moved, in milliseconds.
pub async fn probe(peers: &dyn Peers) -> i64 {
    let others: Vec<NodeId> = {
        let (addresses, documents) = (peers.addresses(), peers.local().control.read());
        let is_gone = |id: &NodeId| documents.nodes.get(&id.0).is_some_and(|it| it.value.gone);
        let ids = addresses.into_keys();
        ids.filter(|id| *id != peers.id() && !is_gone(id)).collect()
    };

    let call = |id: &NodeId| {
        let id = *id;
        async move {
            let reply = peers.hello(id).await;
            let clock = reply.as_ref().and_then(|it| it.clock);
            ((id, reply), clock.map(|it| peers.clock().compare(it)))
        }
    };
    let (replies, clocks): (Vec<_>, Vec<_>) =
        join_all(others.iter().map(call)).await.into_iter().unzip();

    peers.contacts().record(replies);
    let clocks = Vec::from_iter(clocks.into_iter().flatten());
    // Nodes that are lost for good must not keep the rest from being a majority.
    let lost = others.iter().filter(|id| peers.contacts().is_lost(**id));
    peers
        .clock()
        .follow(&clocks, 1 + others.len() - lost.count())
}
