//! Every node calls every other once a second, to keep its contacts and its clock.

use futures::future::join_all;
use partition::clock::TOLERANCE_MS;
use raft_ids::NodeId;

use crate::peers::Peers;

/// Calls the other nodes and adjusts this one's clock.
pub async fn probe(peers: &dyn Peers) {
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
    let moved_ms = (peers.clock()).follow(&clocks, 1 + others.len() - lost.count());

    // An agent's intervals never go back, so one sample with a future time would move its later matches there too.
    if moved_ms.unsigned_abs() > TOLERANCE_MS {
        tracing::warn!(moved_ms, "corrected the time that this process goes by");
        peers.hosted().iter().for_each(|it| it.reset_usage());
    }
}
