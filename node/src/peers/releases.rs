//! Which peers run a release from before [`protocol::PREVIOUS_RELEASE`].
//!
//! That release speaks the same protocol version as all earlier ones, so a call does not tell them apart. A node's record
//! does not settle it either, because an upgraded node must reach its peers to change it. Such nodes are therefore asked.

use std::collections::{BTreeMap, BTreeSet};

use partition::control::Documents;
use proto::cluster::Caller;
use proto::protocol::{self, Outdated};
use raft::NodeId;

#[derive(Default)]
pub(crate) struct Releases {
    outdated: BTreeMap<NodeId, Outdated>,
    /// Nodes that have called with the previous protocol version since they were last asked.
    unverified: BTreeSet<NodeId>,
}

impl Releases {
    /// Until a node responds, its record counts.
    pub fn assume(&mut self, documents: &Documents) {
        for node in documents.nodes.values().filter(|it| !it.value.gone) {
            let _refused_on_call = self.learn(NodeId(node.value.id), &node.value.version);
        }
    }

    /// Records the release that a node runs.
    pub fn learn(&mut self, node: NodeId, version: &str) -> Result<(), Outdated> {
        self.outdated.remove(&node);
        protocol::check_release(node, version)
            .inspect_err(|why| _ = self.outdated.insert(node, why.clone()))
    }

    pub fn admit(&mut self, caller: &Caller) -> Result<(), Outdated> {
        let node = NodeId(caller.from);
        if caller.protocol_highest > protocol::LOWEST {
            return Ok(());
        }
        self.unverified.insert(node);
        self.outdated.get(&node).cloned().map_or(Ok(()), Err)
    }

    /// The lowest protocol version to offer. An outdated node then refuses the call, and an upgraded one accepts it.
    pub fn lowest_for(&self, node: NodeId) -> u32 {
        match self.outdated.contains_key(&node) {
            true => protocol::HIGHEST,
            false => protocol::LOWEST,
        }
    }

    /// The nodes to ask for their release now.
    pub fn take_due(&mut self) -> BTreeSet<NodeId> {
        let mut due = std::mem::take(&mut self.unverified);
        due.extend(self.outdated.keys());
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outdated_node_is_refused_in_both_directions_until_it_is_upgraded() {
        let (mut releases, node) = (Releases::default(), NodeId(2));
        let [previous, present] = [1, 2].map(|protocol_highest| Caller {
            from: 2,
            protocol_highest,
            ..Caller::default()
        });
        assert!(releases.admit(&present).is_ok() && releases.take_due().is_empty());
        assert!(releases.admit(&previous).is_ok());
        assert_eq!(releases.take_due(), [node].into());

        assert!(releases.learn(node, "0.3.0").is_err());
        assert_eq!(
            (releases.take_due(), releases.lowest_for(node)),
            ([node].into(), 2)
        );
        assert!(releases.admit(&previous).is_err() && releases.admit(&present).is_ok());

        assert!(releases.learn(node, "0.4.0").is_ok() && releases.admit(&previous).is_ok());
        assert_eq!(releases.lowest_for(node), 1);
    }
}
