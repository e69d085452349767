//! Chooses the voters of each group. Pure.
//!
//! In order of priority: a partition stays in its region, voters are spread over regions and zones, nodes that store no
//! partitions vote in the control group, and nodes have equally many partitions. Voters move only to improve one of these.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use proto::store::Placement;
use raft_ids::{GroupId, NodeId};
use state::layout::{DEFAULT_PARTITIONS, DEFAULT_REPLICATION_FACTOR, REGIONS_MAX};

use crate::topology::{CONTROL, Topology};

/// Voters by group.
pub type Voters = BTreeMap<GroupId, BTreeSet<NodeId>>;

/// A region that nodes name and that does not exist yet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NewRegion {
    pub name: String,
    pub replication_factor: u32,
    /// The initial voters of each partition.
    pub voters: Vec<BTreeSet<NodeId>>,
}

/// The nodes that may vote in some groups.
struct Pool<'a> {
    cluster: &'a Topology,
    nodes: BTreeSet<NodeId>,
    /// Voters of each group.
    size: usize,
}

/// The voters that each group with a leader should have.
pub fn voters(cluster: &Topology) -> Voters {
    let nodes = cluster.staying().collect::<BTreeSet<_>>();
    let control = Pool {
        cluster,
        size: control_size(cluster, &nodes),
        nodes,
    };
    let mut wanted = control.assign(current(cluster, 0..1));
    for region in cluster.layout.regions() {
        let pool = Pool::of_region(cluster, &region.name, region.replication_factor);
        let groups = region.partitions.start + 1..region.partitions.end + 1;
        wanted.extend(pool.assign(current(cluster, groups)));
    }
    // A removed node keeps its vote until the new voters that respond are a majority.
    for (group, voters) in &mut wanted {
        let reachable = voters.iter().filter(|node| cluster.responds(**node));
        if reachable.count() <= voters.len() / 2 {
            voters.clone_from(&cluster.groups[group].voters);
        }
    }
    wanted
}

/// The node that should take over a lost node's vote in a group. It is in the same region, because a region that is cut
/// off comes back, and the others must not have its votes by then.
pub(crate) fn spare(cluster: &Topology, group: GroupId, lost: NodeId) -> Option<NodeId> {
    let state = cluster.groups.get(&group)?;
    let pool = Pool {
        cluster,
        nodes: cluster.staying().collect(),
        size: state.voters.len(),
    };
    let is_spare = |node: &NodeId| {
        cluster.responds(*node)
            && cluster.region_of(*node) == cluster.region_of(lost)
            && (group == CONTROL || cluster.stores_partitions(*node))
    };

    // A copy that has been started wins, so that the choice holds from one step to the next.
    let rank = |node: &NodeId| {
        let load = cluster.groups.values().filter(|it| it.has(*node)).count();
        let cost = pool.cost_after(group, &state.voters, lost, *node);
        (!state.has(*node), cost, load, *node)
    };
    let spares = pool.nodes.difference(&state.voters).copied();
    spares.filter(is_spare).min_by_key(rank)
}

/// Whether each of a lost node's votes has a node to move to.
pub fn has_spares(cluster: &Topology, lost: NodeId) -> bool {
    let mut voted = (cluster.groups.iter()).filter(|(_, it)| it.voters.contains(&lost));
    voted.all(|(group, _)| spare(cluster, *group, lost).is_some())
}

/// Five voters, unless one failure domain would have three of them while three voters could survive the loss of any.
/// The domains are the regions, or the zones if there is only one region.
fn control_size(cluster: &Topology, nodes: &BTreeSet<NodeId>) -> usize {
    let regions: BTreeSet<&str> = nodes.iter().map(|node| cluster.region_of(*node)).collect();
    let mut domains: BTreeMap<&str, usize> = BTreeMap::new();
    for node in nodes {
        let domain = match regions.len() {
            1 => cluster.placements.get(node).map_or("", |p| p.zone.as_str()),
            _ => cluster.region_of(*node),
        };
        *domains.entry(domain).or_default() += 1;
    }
    let usable = match domains.len() {
        0..=2 => nodes.len(),
        _ => domains.values().map(|nodes| (*nodes).min(2)).sum(),
    };
    [5, 3].into_iter().find(|size| usable >= *size).unwrap_or(1)
}

/// The regions to create.
pub fn new_regions(cluster: &Topology) -> Vec<NewRegion> {
    let layout = &cluster.layout;
    let storing = |node: &NodeId| cluster.responds(*node) && cluster.stores_partitions(*node);
    let names = cluster
        .staying()
        .filter(storing)
        .map(|node| cluster.region_of(node))
        .filter(|name| layout.region(name).is_none())
        .unique()
        .take(REGIONS_MAX.saturating_sub(layout.regions().len()));
    let create = |name: &str| {
        let setting = |read: fn(&Placement) -> u32| {
            let nodes = cluster.staying().filter(|n| cluster.region_of(*n) == name);
            let mut given = nodes.filter_map(|node| cluster.placements.get(&node).map(read));
            given.find(|value| *value != 0)
        };
        let partitions = setting(|node| node.partitions).unwrap_or(DEFAULT_PARTITIONS);
        let replication_factor =
            setting(|node| node.replication_factor).unwrap_or(DEFAULT_REPLICATION_FACTOR);
        let empty = (1..=partitions).map(|group| (GroupId(group), BTreeSet::new()));
        let pool = Pool::of_region(cluster, name, replication_factor as usize);
        NewRegion {
            name: name.to_owned(),
            replication_factor,
            voters: pool.assign(empty.collect()).into_values().collect(),
        }
    };
    names.map(create).collect()
}

fn current(cluster: &Topology, groups: std::ops::Range<usize>) -> Voters {
    let all = cluster.groups.iter();
    all.filter(|(group, state)| groups.contains(&(group.0 as usize)) && state.leader.is_some())
        .map(|(group, state)| (*group, state.voters.clone()))
        .collect()
}

impl<'a> Pool<'a> {
    fn of_region(cluster: &'a Topology, name: &str, replication_factor: usize) -> Self {
        let stores =
            |node: &NodeId| cluster.region_of(*node) == name && cluster.stores_partitions(*node);
        let nodes: BTreeSet<NodeId> = cluster.staying().filter(stores).collect();
        Pool {
            cluster,
            size: replication_factor.min(nodes.len()),
            nodes,
        }
    }

    fn assign(&self, current: Voters) -> Voters {
        let mut wanted = Voters::new();
        let mut load: BTreeMap<NodeId, usize> = self.nodes.iter().map(|node| (*node, 0)).collect();
        for (group, voters) in current {
            let voters = self.grow(group, BTreeSet::new(), &(&voters & &self.nodes), &mut load);
            wanted.insert(group, voters);
        }
        // A node that does not respond gets nothing new and keeps what it has: it may be back in a minute.
        let mut responding = self.nodes.clone();
        responding.retain(|node| self.cluster.responds(*node));
        for (group, voters) in &mut wanted {
            *voters = self.grow(*group, std::mem::take(voters), &responding, &mut load);
        }
        if responding == self.nodes {
            for (group, voters) in &mut wanted {
                self.diversify(*group, voters, &mut load);
            }
            while self.balance(&mut wanted, &mut load) {}
        }
        wanted
    }

    /// Adds the best of `from` until the group has its size.
    fn grow(
        &self,
        group: GroupId,
        mut voters: BTreeSet<NodeId>,
        from: &BTreeSet<NodeId>,
        load: &mut BTreeMap<NodeId, usize>,
    ) -> BTreeSet<NodeId> {
        while voters.len() < self.size {
            let rank = |node: &NodeId| {
                let cost = self.cost(group, voters.iter().chain([node]));
                (!self.cluster.responds(*node), cost, load[node], *node)
            };
            let Some(best) = from.difference(&voters).copied().min_by_key(rank) else {
                break;
            };
            voters.insert(best);
            *load.entry(best).or_default() += 1;
        }
        voters
    }

    /// Replaces voters while that lowers the group's cost.
    fn diversify(
        &self,
        group: GroupId,
        voters: &mut BTreeSet<NodeId>,
        load: &mut BTreeMap<NodeId, usize>,
    ) {
        loop {
            let swaps = voters.iter().flat_map(|from| {
                let others = self.nodes.difference(voters);
                others.map(move |to| (*from, *to))
            });
            let ranked = swaps.map(|(from, to)| {
                let cost = self.cost_after(group, voters, from, to);
                (cost, load[&to], std::cmp::Reverse(load[&from]), from, to)
            });
            match ranked.min() {
                Some((cost, .., from, to)) if cost < self.cost(group, voters.iter()) => {
                    swap(voters, load, from, to);
                }
                _ => return,
            }
        }
    }

    /// Moves one vote from a node to one with at least two fewer, if that leaves the group as well spread.
    fn balance(&self, wanted: &mut Voters, load: &mut BTreeMap<NodeId, usize>) -> bool {
        let mut pairs: Vec<(NodeId, NodeId)> = Vec::new();
        for from in &self.nodes {
            let lighter = self.nodes.iter().filter(|to| load[from] >= load[to] + 2);
            pairs.extend(lighter.map(|to| (*from, *to)));
        }
        pairs.sort_by_key(|(from, to)| std::cmp::Reverse(load[from] - load[to]));
        for (from, to) in pairs {
            let movable = wanted.iter_mut().filter(|(group, voters)| {
                voters.contains(&from)
                    && !voters.contains(&to)
                    && self.cost_after(**group, voters, from, to)
                        <= self.cost(**group, voters.iter())
            });
            let is_led = |group: GroupId| {
                let state = self.cluster.groups.get(&group);
                state.is_some_and(|state| state.leader == Some(from))
            };
            if let Some((_, voters)) = movable.min_by_key(|(group, _)| is_led(**group)) {
                swap(voters, load, from, to);
                return true;
            }
        }
        false
    }

    fn cost_after(
        &self,
        group: GroupId,
        voters: &BTreeSet<NodeId>,
        from: NodeId,
        to: NodeId,
    ) -> Cost {
        let others = voters.iter().filter(|node| **node != from);
        self.cost(group, others.chain([&to]))
    }

    fn cost<'n>(&self, group: GroupId, voters: impl Iterator<Item = &'n NodeId> + Clone) -> Cost {
        let mut cost = Cost::default();
        let zone = |node| self.cluster.placements.get(node).map_or("", |p| &p.zone);
        for (at, one) in voters.clone().enumerate() {
            cost.busy_voters +=
                usize::from(group == CONTROL && self.cluster.stores_partitions(*one));
            for other in voters.clone().take(at) {
                if self.cluster.region_of(*one) == self.cluster.region_of(*other) {
                    cost.pairs_in_a_region += 1;
                    cost.pairs_in_a_zone += usize::from(zone(one) == zone(other));
                }
            }
        }
        cost
    }
}

/// How badly a set of voters is placed, most important first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Cost {
    pairs_in_a_region: usize,
    pairs_in_a_zone: usize,
    /// Control voters that also store partitions.
    busy_voters: usize,
}

fn swap(
    voters: &mut BTreeSet<NodeId>,
    load: &mut BTreeMap<NodeId, usize>,
    from: NodeId,
    to: NodeId,
) {
    voters.remove(&from);
    voters.insert(to);
    *load.entry(from).or_default() -= 1;
    *load.entry(to).or_default() += 1;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::tests::set;
    use crate::topology::{GroupState, NodeState};

    /// Nodes from 1 on, as `region/zone`. Nodes 1 to 3 vote in the control group and in eight partitions.
    fn cluster(nodes: &[&str]) -> Topology {
        let mut cluster = Topology::default();
        for (id, at) in (1..).map(NodeId).zip(nodes) {
            let (region, zone) = at.split_once('/').unwrap();
            let state = NodeState {
                lost: false,
                reachable: true,
                removed: false,
                draining: false,
                is_cold: false,
            };
            let placement = Placement {
                region: region.to_owned(),
                zone: zone.to_owned(),
                ..Placement::default()
            };
            cluster.nodes.insert(id, state);
            cluster.placements.insert(id, placement);
        }
        let group = GroupState {
            leader: Some(NodeId(1)),
            voters: set(&[1, 2, 3]),
            ..GroupState::default()
        };
        cluster.groups = (0..=8).map(|id| (GroupId(id), group.clone())).collect();
        cluster
    }

    fn votes<'a>(groups: impl Iterator<Item = &'a BTreeSet<NodeId>> + Clone, node: u64) -> usize {
        groups
            .filter(|voters| voters.contains(&NodeId(node)))
            .count()
    }

    #[test]
    fn every_partition_has_one_voter_in_each_zone_and_nodes_of_a_zone_share_the_load() {
        let cluster = cluster(&["/a", "/a", "/a", "/b", "/b", "/c"]);
        let wanted = voters(&cluster);
        let partitions = wanted.range(GroupId(1)..).map(|(_, voters)| voters);
        for voters in partitions.clone() {
            let zones = voters.iter().map(|node| &cluster.placements[node].zone);
            assert_eq!(zones.collect::<BTreeSet<_>>().len(), 3, "{voters:?}");
        }
        let mut loads = [1, 2, 3, 4, 5, 6].map(|node| votes(partitions.clone(), node));
        loads[..3].sort_unstable();
        assert_eq!(loads, [2, 3, 3, 4, 4, 8]);
    }

    #[test]
    fn partitions_stay_in_their_region_and_no_region_has_a_control_majority() {
        let nodes = ["/", "/", "/", "eu/", "eu/", "eu/", "us/", "us/", "us/"];
        let cluster = cluster(&nodes);
        let wanted = voters(&cluster);
        assert!((1..=8).all(|group| wanted[&GroupId(group)] == set(&[1, 2, 3])));
        assert_eq!(wanted[&GroupId(0)].len(), 5);
        for region in [1..=3, 4..=6, 7..=9] {
            assert!(
                (1..=2).contains(
                    &wanted[&GroupId(0)]
                        .iter()
                        .filter(|it| region.contains(&it.0))
                        .count()
                )
            );
        }
    }

    #[test]
    fn a_new_region_takes_its_settings_from_its_nodes_and_waits_for_upgrades() {
        let mut cluster = cluster(&["/", "/", "/", "eu/", "eu/", "eu/", "eu/", "eu/", "eu/"]);
        let settings = cluster.placements.get_mut(&NodeId(5)).unwrap();
        (settings.partitions, settings.replication_factor) = (12, 5);
        let [region] = &new_regions(&cluster)[..] else {
            panic!("one region is new");
        };
        assert_eq!((region.name.as_str(), region.voters.len()), ("eu", 12));
        assert!((4..=9).all(|node| votes(region.voters.iter(), node) == 10));
    }

    #[test]
    fn nodes_without_partitions_get_none_and_vote_in_the_control_group() {
        let mut cluster = cluster(&["/"; 7]);
        for node in [6, 7] {
            cluster
                .placements
                .get_mut(&NodeId(node))
                .unwrap()
                .control_only = true;
        }
        let wanted = voters(&cluster);
        assert!(
            [6, 7]
                .iter()
                .all(|node| wanted[&GroupId(0)].contains(&NodeId(*node))
                    && votes(wanted.values(), *node) == 1)
        );
    }

    #[test]
    fn a_region_without_nodes_keeps_its_voters() {
        let wanted = voters(&cluster(&["eu/"; 3]));
        assert_eq!(wanted[&GroupId(1)], set(&[1, 2, 3]));
    }

    #[test]
    fn the_control_group_survives_the_loss_of_any_one_of_three_regions_or_zones() {
        let shapes = (0..64).map(|n| [1 + n % 4, 1 + n / 4 % 4, 1 + n / 16]);
        for (shape, domains) in
            shapes.flat_map(|shape| [(shape, ["/", "us/", "ap/"]), (shape, ["/a", "/b", "/c"])])
        {
            let nodes: Vec<&str> = (0..3).flat_map(|at| vec![domains[at]; shape[at]]).collect();
            let mut cluster = cluster(&nodes);
            // Also where an earlier release made five of them voters.
            for before in [3, nodes.len().min(5)] {
                cluster.groups.get_mut(&GroupId(0)).unwrap().voters =
                    (1..).map(NodeId).take(before).collect();
                let control = &voters(&cluster)[&GroupId(0)];
                for lost in domains {
                    let left = control.iter().filter(|id| nodes[id.0 as usize - 1] != lost);
                    assert!(left.count() > control.len() / 2, "{nodes:?}: {control:?}");
                }
            }
        }
        let size = |nodes: &[&str]| voters(&cluster(nodes))[&GroupId(0)].len();
        assert_eq!(size(&["/", "us/", "ap/", "ap/", "ap/"]), 3);
        assert_eq!(size(&["/", "us/", "us/", "ap/", "ap/"]), 5);
    }
}
