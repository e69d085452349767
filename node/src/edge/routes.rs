//! The routing updates that a node sends to gateways.

use proto::cluster_id::ClusterId;
use proto::edge::{Place, Route, Routes};
use raft::{GroupId, NodeId};

use crate::local::Node;
use crate::store::group_of;

impl Node {
    /// What this node knows of the control group and of the partitions of a gateway's region.
    pub fn routes(&self, region: &str) -> Routes {
        let layout = self.layout();
        let partitions = layout.region(region).map(|it| it.partitions.clone());
        // Include the groups that do not run here, because the gateway divides slots by their count.
        let groups = partitions.unwrap_or_default().map(group_of);
        let groups = std::iter::once(membership::CONTROL).chain(groups);
        let groups = groups.map(|group| self.route_of(group)).collect();
        let Some(cluster) = &self.cluster else {
            return Routes {
                groups,
                ..Routes::default()
            };
        };
        let place = |(NodeId(node), address)| Place { node, address };
        let documents = self.control.read();
        let leaves = |id: &NodeId| documents.nodes.get(&id.0).is_some_and(|n| n.value.removed);
        let mut addresses = cluster.channels.addresses();
        addresses.retain(|id, _| !leaves(id));
        let id = documents.cluster_id();
        let gone = documents.nodes.values().filter(|known| known.value.gone);
        Routes {
            node: cluster.config.node.0,
            cluster: cluster.config.name.clone(),
            nodes: addresses.into_iter().map(place).collect(),
            groups,
            region: region.to_owned(),
            gone: gone.map(|known| known.value.id).collect(),
            cluster_id: id.map(ClusterId::bytes).unwrap_or_default(),
            incarnation: id.map_or(0, ClusterId::incarnation),
        }
    }

    fn route_of(&self, group: GroupId) -> Route {
        let status = self.group(group).map(|it| it.status());
        let members = status.iter().flat_map(|it| [&it.voters, &it.learners]);
        let leadership = status.as_ref().map(|it| &it.leadership);
        Route {
            alone: self.of_group(group).is_some_and(|it| it.lacks_quorum()),
            group: group.0,
            leader: leadership.and_then(|it| it.leader).map_or(0, |it| it.0),
            term: leadership.map_or(0, |it| it.term),
            members: members.flatten().map(|node| node.0).collect(),
        }
    }
}
