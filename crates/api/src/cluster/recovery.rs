//! Decides from a cluster's status which nodes are safe to remove, and how to recover from a lost quorum. No I/O.

use primitives::wording::plural;
use proto::api::{Cluster, ClusterGroup, ClusterNode, ClusterRegion};
use state::layout::{Layout, Region};
use tonic::Status;

use node::cluster::status::has_quorum;

/// How to restore lost quorums. The control group comes first, because no command can change the cluster without it.
pub(super) fn advice(cluster: &Cluster) -> Vec<String> {
    if cluster
        .groups
        .first()
        .is_some_and(|control| !has_quorum(control))
    {
        return vec![
            "restart the control group's voters or repair the network. If most of them are lost for good, stop a surviving node, \
             run `muster backup FILE --data-dir DIR` on its host, and restore that backup"
                .to_owned(),
        ];
    }
    let describe = |region: &ClusterRegion| {
        format!(
            "region {} has {} without a quorum: {}",
            region.name,
            plural(region.partitions_without_quorum.into(), "partition"),
            restart_or_abandon(&region.name)
        )
    };
    let lost = cluster
        .regions
        .iter()
        .filter(|region| region.partitions_without_quorum > 0);
    lost.map(describe).collect()
}

fn restart_or_abandon(region: &str) -> String {
    format!(
        "restart the region's nodes or repair the network. If they are lost for good, run `muster cluster abandon-region {region}`"
    )
}

/// Refuses to remove a node whose partitions could not be moved afterwards, since a removal cannot be undone.
pub(super) fn check_removal(cluster: &Cluster, id: u64) -> Result<(), String> {
    let Some(node) = cluster.nodes.iter().find(|node| node.id == id) else {
        return Ok(());
    };
    let stores = |node: &ClusterNode, group: &ClusterGroup| {
        node.region == group.region && !node.control_only
    };
    for group in cluster.groups.iter().skip(1) {
        let may_hold = match group.replicas.as_slice() {
            // All replicas are unreachable, so the members are unknown. Any unreachable node of the region may be one.
            [] => !node.answers && stores(node, group),
            replicas => replicas.iter().any(|replica| replica.node == id),
        };
        if !may_hold {
            continue;
        }
        let (name, region) = (&group.name, &group.region);
        if !has_quorum(group) {
            return Err(format!(
                "{name} has no quorum, so its replicas cannot be moved off node {id}: {}",
                restart_or_abandon(region)
            ));
        }
        let mut others = cluster
            .nodes
            .iter()
            .filter(|other| other.id != id && !other.leaves);
        if !others.any(|other| stores(other, group)) {
            return Err(format!(
                "region {region} has no other node that could take {name} from node {id}: first join one with `--region {region}`"
            ));
        }
    }
    Ok(())
}

/// Looks up a region and checks that it may be abandoned. `None` if it already is.
pub(super) fn lost_region<'a>(
    cluster: &Cluster,
    layout: &'a Layout,
    name: &str,
) -> Result<Option<&'a Region>, Status> {
    match cluster.regions.iter().find(|region| region.name == name) {
        Some(region) if region.partitions_without_quorum > 0 => Ok(layout.region(name)),
        Some(_) => Err(Status::failed_precondition(format!(
            "region {name} is not lost: all its partitions have a quorum. Replace a dead node with `muster cluster remove`; \
             to retire the region, move its agents and stop its nodes first"
        ))),
        None if layout.abandoned().iter().any(|region| region.name == name) => Ok(None),
        None => Err(Status::not_found(format!(
            "there is no region `{name}`: list them with `muster cluster status`"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use proto::api::ClusterReplica;

    use super::*;

    /// Node 1, in eu, is the only control voter. In ap, nodes 2 to 4 vote in one partition and node 5 has just joined.
    fn cluster(down: &[u64]) -> Cluster {
        let node = |id| ClusterNode {
            id,
            answers: !down.contains(&id),
            region: if id == 1 { "eu" } else { "ap" }.to_owned(),
            ..ClusterNode::default()
        };
        let group = |name: &str, region: &str, voters: &[u64]| {
            let replica = |node: &u64| ClusterReplica {
                node: *node,
                votes: true,
                answers: !down.contains(node),
                ..ClusterReplica::default()
            };
            let is_known = voters.iter().any(|node| !down.contains(node));
            ClusterGroup {
                name: name.to_owned(),
                region: region.to_owned(),
                replicas: voters.iter().filter(|_| is_known).map(replica).collect(),
                ..ClusterGroup::default()
            }
        };
        Cluster {
            nodes: (1..=5).map(node).collect(),
            groups: vec![
                group("control", "", &[1]),
                group("inventory-0", "ap", &[2, 3, 4]),
            ],
            ..Cluster::default()
        }
    }

    #[test]
    fn a_node_is_not_removed_while_its_partition_has_no_quorum() {
        let refused = |down| {
            let cluster = cluster(down);
            (1..=5)
                .filter(|id| check_removal(&cluster, *id).is_err())
                .collect::<Vec<_>>()
        };
        assert_eq!(refused(&[2]), [0; 0]);
        assert_eq!(refused(&[2, 3]), [2, 3, 4]);
        assert_eq!(refused(&[2, 3, 4]), [2, 3, 4]);
    }

    #[test]
    fn the_last_node_for_a_regions_partitions_is_not_removed() {
        let mut cluster = cluster(&[]);
        (cluster.nodes[1].leaves, cluster.nodes[2].leaves) = (true, true);
        assert_eq!(check_removal(&cluster, 4), Ok(()));
        cluster.nodes[4].control_only = true;
        let why = check_removal(&cluster, 4).unwrap_err();
        assert!(why.starts_with("region ap has no other node"), "{why}");
    }
}
