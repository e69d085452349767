//! Which node a new disk replaces, and which ID it gets.
//!
//! A node that has lost its disk has forgotten its votes, so it never answers under its old ID again. It joins as a new
//! member, and its predecessor is removed in the same entry. It keeps its certificate: see [`NodeId::successors`].

use partition::control::Documents;
use proto::store::ClusterNode;
use raft_ids::NodeId;

use crate::error::RegistryError;
use crate::observe;
use crate::peers::Peers;
use crate::repair;

/// The release that knows successors. An older node would refuse their certificates.
const FIRST_RELEASE: &str = "0.7.0";

/// The records of a node and of those that have replaced it, in turn.
fn line(documents: &Documents, first: NodeId) -> impl Iterator<Item = &ClusterNode> {
    let record = |id: u64| documents.nodes.get(&id).map(|it| &*it.value);
    std::iter::successors(record(first.0), move |it| record(it.replaced_by))
}

/// Whether the holder of the certificate for `certified` may be node `id`, which TLS alone would allow to any successor.
pub fn may_act_as(documents: &Documents, certified: NodeId, id: NodeId) -> bool {
    let Some(newest) = line(documents, certified).last() else {
        return id == certified || !documents.nodes.contains_key(&id.0);
    };
    // A replica that lags has no record of a new successor yet.
    let may_be_new = !documents.nodes.contains_key(&id.0) && !newest.removed;
    may_be_new || line(documents, certified).any(|it| it.id == id.0)
}

/// The member that has replaced a node under one of its successor IDs.
pub(crate) fn heir(documents: &Documents, former: NodeId) -> Option<NodeId> {
    candidate(documents, Some(former), "").filter(|it| *it != former)
}

/// The member that a new disk would replace: the one with its former ID or certificate, or else the one at its address.
fn candidate(documents: &Documents, former: Option<NodeId>, address: &str) -> Option<NodeId> {
    let by_id = former.and_then(|first| {
        let newest = line(documents, first).last();
        newest.filter(|it| NodeId(it.id).descends_from(first))
    });
    let members = documents.nodes.values().map(|it| &*it.value);
    let by_address = members.filter(|it| !address.is_empty() && it.address == address);
    let mut candidates = by_id.into_iter().chain(by_address);
    candidates.find(|it| !it.removed).map(|it| NodeId(it.id))
}

/// As [`candidate`], if that node is silent. Fails if it cannot be replaced yet.
pub(crate) async fn predecessor(
    peers: &dyn Peers,
    former: Option<NodeId>,
    address: &str,
) -> Result<Option<NodeId>, RegistryError> {
    let found = {
        let documents = peers.local().control.read();
        let is_supported = documents.node_before(FIRST_RELEASE).is_none();
        candidate(&documents, former, address).filter(|_| is_supported)
    };
    let Some(id) = found else {
        return Ok(None);
    };

    let cluster = observe::topology(peers, &observe::nodes(peers).await);
    if cluster.responds(id) {
        return Ok(None);
    }
    // The disk may only be unmounted. A group without a quorum needs it back, and a removal cannot be undone.
    if cluster.may_be_needed(id) {
        return Err(RegistryError::StillNeeded(id));
    }
    match repair::hold(peers.control_log())? {
        Some(_) => Err(RegistryError::RepairHeld(id)),
        None => Ok(Some(id)),
    }
}

#[cfg(test)]
mod tests {
    use partition::ledger::table;
    use prost::Message;

    use super::*;

    /// Node 2 was replaced by 102. Node 3 was removed by an operator. Node 101 has nothing to do with node 1.
    fn documents() -> Documents {
        let mut documents = Documents::default();
        for (id, removed, replaced_by) in [
            (1_u64, false, 0),
            (2, true, 102),
            (3, true, 0),
            (101, false, 0),
            (102, false, 0),
        ] {
            let record = ClusterNode {
                id,
                address: format!("host-{id}:4322"),
                removed,
                replaced_by,
                ..ClusterNode::default()
            };
            documents.take(
                table::NODE,
                &id.to_be_bytes(),
                Some((1, record.encode_to_vec())),
            );
        }
        documents
    }

    #[test]
    fn a_certificate_is_valid_for_its_own_successors_until_an_operator_removes_the_node() {
        let may = |certified, id| may_act_as(&documents(), NodeId(certified), NodeId(id));
        assert!(may(1, 1) && may(2, 102) && may(2, 202) && may(102, 102) && may(7, 7));
        assert!(!may(1, 101) && !may(3, 103));
    }

    #[test]
    fn a_new_disk_replaces_the_newest_of_its_line_or_the_member_at_its_address() {
        let replaces = |former: Option<u64>, address| {
            candidate(&documents(), former.map(NodeId), address).map(|it| it.0)
        };
        assert_eq!(replaces(Some(2), "new:4322"), Some(102));
        assert_eq!(replaces(None, "host-1:4322"), Some(1));
        assert_eq!(replaces(Some(7), "host-1:4322"), Some(1));
        assert_eq!(replaces(Some(3), "host-3:4322"), None);
        assert_eq!(replaces(None, "new:4322"), None);
    }
}
