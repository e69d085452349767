//! Adds regions and zones to a cluster's status, with warnings about replica placement. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use membership::{CONTROL, NodeId, Topology, group_of};
use primitives::wording::plural;
use proto::api::{Cluster, ClusterGroup, ClusterRegion};
use state::layout::{Layout, REGIONS_MAX, Region, partition_name};

use node::cluster::status::has_quorum;

/// `cluster.groups` must be sorted by group ID.
pub(super) fn describe(cluster: &mut Cluster, state: &Topology) {
    for node in &mut cluster.nodes {
        let placement = state.placements.get(&NodeId(node.id));
        node.region = state.region_of(NodeId(node.id)).to_owned();
        node.zone = placement.map(|p| p.zone.clone()).unwrap_or_default();
        node.control_only = !state.stores_partitions(NodeId(node.id));
    }
    for gateway in &mut cluster.gateways {
        gateway.region = state.layout.resolve(&gateway.region).to_owned();
    }
    let mut under_replicated = usize::from(lacks_voters(
        cluster.groups.first(),
        state.staying().count(),
        3,
    ));
    for region in state.layout.regions() {
        let first = partition_name(region.partitions.start);
        let groups = cluster
            .groups
            .iter_mut()
            .skip_while(|group| group.name != first);
        let mut partitions_without_quorum = 0;
        let (nodes, mut available_partitions) = (storing(state, &region.name).count(), 0);
        for group in groups.take(region.partitions.len()) {
            group.region.clone_from(&region.name);
            available_partitions += u32::from(group.leader != 0);
            partitions_without_quorum += u32::from(!has_quorum(group));
            let lacks = lacks_voters(Some(group), nodes, region.replication_factor);
            under_replicated += usize::from(lacks);
        }
        cluster.regions.push(ClusterRegion {
            name: region.name.clone(),
            partitions: region.partitions.len() as u32,
            replication_factor: region.replication_factor as u32,
            available_partitions,
            partitions_without_quorum,
        });
    }
    let abandoned = state.layout.abandoned();
    let partitions = abandoned
        .iter()
        .flat_map(|region| region.partitions.clone());
    cluster.abandoned_groups = partitions.map(partition_name).collect();
    if under_replicated > 0 {
        cluster.waits_for.push(format!(
            "{} to get enough voters to survive the loss of a disk: run `muster cluster apply`",
            plural(under_replicated as u64, "group")
        ));
    }
    describe_missing_regions(cluster, &state.layout);
    cluster.remarks.extend(remarks(state));
}

/// Reports the regions that nodes or gateways were started with, but that do not exist.
fn describe_missing_regions(cluster: &mut Cluster, layout: &Layout) {
    let abandoned = layout.abandoned();
    let nodes = cluster
        .nodes
        .iter()
        .filter(|n| !n.leaves && !n.control_only);
    let named = nodes.map(|node| &node.region);
    // A leftover gateway of an abandoned region gets a remark, but does not make the cluster unhealthy.
    let gateways = cluster.gateways.iter().map(|gateway| &gateway.region);
    let (idle, served): (BTreeSet<_>, BTreeSet<_>) = gateways.partition(|name| {
        layout.region(name).is_none() && abandoned.iter().any(|region| region.name == **name)
    });
    cluster.remarks.extend(idle.into_iter().map(|name| {
        format!("region {name} was abandoned, so its gateways refuse agents: stop them, or start new nodes with `--region {name}` and run `muster cluster apply`")
    }));
    let named = named.chain(served);
    let missing: BTreeSet<&String> = named.filter(|name| layout.region(name).is_none()).collect();
    cluster.waits_for.extend(missing.into_iter().map(|name| {
        format!("region {name} to be created: start its nodes with `--region {name}`, then `muster cluster apply`")
    }));
}

fn lacks_voters(group: Option<&ClusterGroup>, nodes: usize, wanted: usize) -> bool {
    let voters = group.iter().flat_map(|g| &g.replicas).filter(|r| r.votes);
    nodes >= wanted && (1..wanted).contains(&voters.count())
}

/// The nodes that can store a region's partitions.
fn storing(state: &Topology, region: &str) -> impl Iterator<Item = NodeId> {
    let nodes = state.staying();
    nodes.filter(move |node| state.region_of(*node) == region && state.stores_partitions(*node))
}

/// Warns about failures that the current placement would not survive, and about flags that have no effect.
pub(super) fn remarks(state: &Topology) -> Vec<String> {
    let regions = state.layout.regions();
    let mut remarks = Vec::new();
    for region in regions {
        remarks.extend(ignored_options(state, region));
        remarks.extend(zone_majority(state, region).map(|zone| {
            format!(
                "zone {zone} has a majority of a partition's voters, so losing it stops that partition: put the nodes of region {} in three zones, then `muster cluster apply`",
                region.name
            )
        }));
        let nodes = storing(state, &region.name).count();
        // `size_warning` already covers a cluster of fewer than three nodes.
        if nodes < region.replication_factor && state.staying().count() >= 3 {
            remarks.push(format!(
                "region {} has {} for partitions, fewer than its replication factor of {}: add nodes, then `muster cluster apply`",
                region.name,
                plural(nodes as u64, "node"),
                region.replication_factor
            ));
        }
    }
    let sites: BTreeSet<&str> = state.staying().map(|node| state.region_of(node)).collect();
    if regions.len() > 1 || sites.len() > 2 {
        let fix = match sites.len() {
            0..=2 => "put nodes in three regions, then",
            _ => "run",
        };
        remarks.extend(control_majority(state).map(|region| {
            format!(
                "region {region} has a majority of the control voters, so losing it blocks all changes: {fix} `muster cluster apply`"
            )
        }));
    }
    remarks.extend(conflicting_options(state));
    let is_new = |node| state.layout.region(state.region_of(node)).is_none();
    if state
        .staying()
        .any(|node| is_new(node) && state.stores_partitions(node))
        && regions.len() >= REGIONS_MAX
    {
        remarks.push(format!("a cluster has at most {REGIONS_MAX} regions"));
    }
    remarks
}

fn ignored_options(state: &Topology, region: &Region) -> Option<String> {
    let differs = |given: u32, actual: usize| given != 0 && given as usize != actual;
    let NodeId(node) = storing(state, &region.name).find(|node| {
        state.placements.get(node).is_some_and(|given| {
            differs(given.partitions, region.partitions.len())
                || differs(given.replication_factor, region.replication_factor)
        })
    })?;
    Some(format!(
        "node {node}'s --partitions or --replication-factor has no effect: region {} was created with {} and {}",
        region.name,
        region.partitions.len(),
        region.replication_factor
    ))
}

/// Warns if the nodes of a region that does not exist yet disagree on a setting that is fixed at its creation.
fn conflicting_options(state: &Topology) -> Vec<String> {
    let mut given: BTreeMap<(&str, &str), BTreeSet<u32>> = BTreeMap::new();
    for node in state.staying() {
        let region = state.region_of(node);
        let placement = state.placements.get(&node);
        let Some(placement) = placement.filter(|_| state.layout.region(region).is_none()) else {
            continue;
        };
        for (flag, value) in [
            ("--partitions", placement.partitions),
            ("--replication-factor", placement.replication_factor),
        ] {
            let values = given.entry((region, flag)).or_default();
            values.extend((value != 0).then_some(value));
        }
    }
    let conflicts = given.into_iter().filter(|(_, values)| values.len() > 1);
    conflicts
        .map(|((region, flag), _)| {
            format!(
                "the nodes of region {region} differ in {flag}: restart them with one value before you create the region"
            )
        })
        .collect()
}

/// A zone whose loss would leave one of the region's partitions without a quorum, if the region has several zones.
fn zone_majority<'a>(state: &'a Topology, region: &Region) -> Option<&'a str> {
    let zone_of = |node: NodeId| state.placements.get(&node).map_or("", |p| p.zone.as_str());
    let zones: BTreeSet<&str> = storing(state, &region.name).map(zone_of).collect();
    let mut groups = (region.partitions.clone()).filter_map(|at| state.groups.get(&group_of(at)));
    let majority =
        groups.find_map(|group| majority(&group.voters, zone_of).filter(|zone| !zone.is_empty()));
    majority.filter(|_| zones.len() > 1)
}

/// The region whose loss would leave the control group without a quorum.
fn control_majority(state: &Topology) -> Option<&str> {
    majority(&state.groups.get(&CONTROL)?.voters, |node| {
        state.region_of(node)
    })
}

/// The failure domain that has at least half of the voters.
fn majority<'a>(
    voters: &BTreeSet<NodeId>,
    domain_of: impl Fn(NodeId) -> &'a str,
) -> Option<&'a str> {
    let domains = voters.iter().map(|voter| domain_of(*voter)).sorted();
    domains
        .dedup_with_count()
        .find_map(|(count, domain)| (2 * count >= voters.len()).then_some(domain))
}

#[cfg(test)]
mod tests {
    use proto::api::{ClusterNode, ClusterReplica};
    use proto::store::Placement;

    use super::*;

    /// The status of a cluster with one node per placement, and a single control voter.
    fn status(placements: &[Placement]) -> Cluster {
        let (mut cluster, mut state) = (Cluster::default(), Topology::default());
        let partition = membership::GroupState {
            voters: (1..).map(NodeId).take(placements.len().min(3)).collect(),
            ..membership::GroupState::default()
        };
        state.groups.insert(group_of(0), partition);
        for (id, placement) in (1..).zip(placements) {
            let responding = membership::NodeState {
                lost: false,
                is_cold: false,
                reachable: true,
                removed: false,
                draining: false,
            };
            state.nodes.insert(NodeId(id), responding);
            state.placements.insert(NodeId(id), placement.clone());
            cluster.nodes.push(ClusterNode {
                id,
                ..ClusterNode::default()
            });
        }
        let voter = ClusterReplica {
            votes: true,
            ..ClusterReplica::default()
        };
        cluster.groups.push(ClusterGroup {
            replicas: vec![voter],
            ..ClusterGroup::default()
        });
        describe(&mut cluster, &state);
        cluster
    }

    #[test]
    fn a_group_with_fewer_voters_than_it_could_have_is_not_healthy() {
        let waits_for = |nodes| status(&vec![Placement::default(); nodes]).waits_for;
        assert_eq!(
            waits_for(3),
            [
                "1 group to get enough voters to survive the loss of a disk: run `muster cluster apply`"
            ]
        );
        assert_eq!(waits_for(2), Vec::<String>::new(), "there are no others");
    }

    #[test]
    fn a_zone_with_a_majority_of_voters_is_named_where_there_are_several_zones() {
        let remarks = |zones: [&str; 3]| {
            let placement = |zone: &str| Placement {
                zone: zone.to_owned(),
                ..Placement::default()
            };
            status(&zones.map(placement)).remarks.concat()
        };
        assert!(remarks(["a", "b", "b"]).starts_with("zone b has a majority"));
        for zones in [["a", "b", "c"], ["a", "a", "a"], ["", "", "a"]] {
            assert_eq!(remarks(zones), "", "{zones:?}");
        }
    }

    #[test]
    fn nodes_of_a_new_region_that_differ_in_their_partition_count_are_named() {
        let remarks = |counts: [u32; 2]| {
            let placement = |partitions| Placement {
                region: "eu".to_owned(),
                partitions,
                ..Placement::default()
            };
            status(&counts.map(placement)).remarks.concat()
        };
        assert!(remarks([4, 16]).starts_with("the nodes of region eu differ in --partitions"));
        assert_eq!(remarks([4, 4]) + &remarks([4, 0]), "");
    }

    #[test]
    fn a_region_that_does_not_exist_and_an_option_without_effect_are_named() {
        let late = Placement {
            partitions: 16,
            ..Placement::default()
        };
        let elsewhere = Placement {
            region: "eu".to_owned(),
            ..Placement::default()
        };
        let cluster = status(&[late, elsewhere]);
        assert_eq!(
            cluster.waits_for,
            [
                "region eu to be created: start its nodes with `--region eu`, then `muster cluster apply`"
            ]
        );
        assert_eq!(
            cluster.remarks,
            [
                "node 1's --partitions or --replication-factor has no effect: region default was created with 8 and 3"
            ]
        );
    }
}
