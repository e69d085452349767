//! The routing table: each group's leader and members, merged from the nodes' updates. Pure.

use std::collections::{BTreeMap, BTreeSet};

use proto::edge::{Route, Routes};
use proto::uid::Uid;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table {
    /// By node id.
    addresses: BTreeMap<u64, String>,
    /// By group, the route with the highest term.
    groups: BTreeMap<u32, Route>,
    /// Nodes that have left for good.
    gone: BTreeSet<u64>,
}

impl Table {
    /// Merges a node's update. Returns whether the table changed.
    pub fn update(&mut self, routes: &Routes) -> bool {
        let before = self.clone();
        self.gone.extend(&routes.gone);
        for place in &routes.nodes {
            self.addresses.insert(place.node, place.address.clone());
        }
        // A region that was abandoned and created again has new groups, after all earlier ones.
        let first = match &routes.groups[..] {
            [control, first, ..] if control.group == 0 => first.group,
            _ => 0,
        };
        self.groups.retain(|group, _| !(1..first).contains(group));
        let is_abandoned = first != 0 && first < self.first_partition();
        for route in routes
            .groups
            .iter()
            .filter(|route| route.group == 0 || !is_abandoned)
        {
            let known = self.groups.entry(route.group).or_default();
            // Within a term, only the leader's member list counts, because a removed replica is not told of its removal.
            let same = route.term == known.term;
            let by_leader = same && route.leader != 0 && route.leader == routes.node;
            let found =
                same && known.leader == 0 && (route.leader != 0 || known.members.is_empty());
            if route.term > known.term || by_leader || found {
                *known = route.clone();
            } else if same && known.leader == routes.node && known.leader != 0 {
                // The leader has stepped down, and no successor is known yet.
                known.alone = true;
            }
        }
        *self != before
    }

    /// How many partitions the gateway's region has; 0 while nothing is known.
    pub fn partitions(&self) -> u32 {
        let last = self.groups.keys().next_back().copied().unwrap_or(0);
        last + 1 - self.first_partition()
    }

    /// A region's groups are consecutive, and a node names all of them at once.
    fn first_partition(&self) -> u32 {
        self.groups.range(1..).next().map_or(1, |(group, _)| *group)
    }

    /// The control group, then the partitions of the gateway's region.
    pub fn groups(&self) -> impl Iterator<Item = u32> {
        std::iter::once(0).chain(self.groups.range(1..).map(|(group, _)| *group))
    }

    /// The inventory group that keeps this agent.
    pub fn group(&self, uid: &Uid) -> u32 {
        u32::from(uid.slot()) * self.partitions() / 1024 + self.first_partition()
    }

    /// The node that leads the group.
    pub fn leader(&self, group: u32) -> Option<u64> {
        self.groups
            .get(&group)
            .map(|route| route.leader)
            .filter(|leader| *leader != 0)
    }

    /// Whether the leader has lost its quorum or stepped down. The group may have elected another one.
    pub fn lacks_quorum(&self, group: u32) -> bool {
        self.groups.get(&group).is_some_and(|route| route.alone)
    }

    /// Whether the node has a replica of the group.
    pub fn has(&self, node: u64, group: u32) -> bool {
        self.groups
            .get(&group)
            .is_some_and(|route| route.members.contains(&node))
    }

    /// The groups of which this node has a replica.
    pub fn groups_of(&self, node: u64) -> BTreeSet<u32> {
        let has = |(_, route): &(&u32, &Route)| route.members.contains(&node);
        self.groups
            .iter()
            .filter(has)
            .map(|(group, _)| *group)
            .collect()
    }

    /// The node at this address. If several have had it, the newest has the highest ID.
    pub fn node_at(&self, address: &str) -> Option<u64> {
        let mut nodes = self.addresses.iter().rev();
        nodes.find(|(_, at)| *at == address).map(|(node, _)| *node)
    }

    pub fn knows(&self, node: u64) -> bool {
        self.addresses.contains_key(&node)
    }

    pub fn is_gone(&self, node: u64) -> bool {
        self.gone.contains(&node)
    }

    /// The addresses of the nodes that have not left.
    pub fn addresses(&self) -> Vec<String> {
        let staying = self
            .addresses
            .iter()
            .filter(|(node, _)| !self.is_gone(**node));
        staying.map(|(_, address)| address.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn says(leader: u64, term: u64) -> Routes {
        let group = |group| Route {
            group,
            leader,
            term,
            members: vec![1, 2, 3],
            alone: false,
        };
        Routes {
            groups: (0..=8).map(group).collect(),
            ..Routes::default()
        }
    }

    #[test]
    fn the_word_of_the_highest_term_counts_whoever_says_it_last() {
        let mut table = Table::default();
        assert!(table.update(&says(1, 4)));
        assert!(table.update(&says(2, 5)));
        assert!(!table.update(&says(1, 4)), "a node that was cut off");
        assert_eq!(table.leader(3), Some(2));
        assert!(
            !table.update(&says(0, 5)),
            "who knows no leader takes none away"
        );
        assert!(table.update(&says(0, 6)), "an election");
        assert_eq!(table.leader(3), None);
    }

    #[test]
    fn that_a_leader_is_alone_is_its_own_word_until_it_takes_it_back_or_there_is_another() {
        let mut table = Table::default();
        let says = |node, alone, term| {
            let mut routes = says(1, term);
            routes.node = node;
            for route in &mut routes.groups {
                route.alone = alone;
            }
            routes
        };
        table.update(&says(1, true, 4));
        assert!(table.lacks_quorum(3));
        table.update(&says(2, false, 4));
        assert!(table.lacks_quorum(3), "who follows it has not heard yet");
        table.update(&says(1, false, 4));
        assert!(!table.lacks_quorum(3));
        let mut gives_up = says(1, false, 4);
        for route in &mut gives_up.groups {
            route.leader = 0;
        }
        assert!(table.update(&gives_up) && table.lacks_quorum(3));
        table.update(&says(1, true, 4));
        table.update(&says(2, false, 5));
        assert!(!table.lacks_quorum(3));
    }

    #[test]
    fn at_an_address_is_the_node_that_came_there_last() {
        let mut table = Table::default();
        let place = |node, address: &str| proto::edge::Place {
            node,
            address: address.to_owned(),
        };
        table.update(&Routes {
            nodes: vec![place(2, "b:1"), place(3, "a:1"), place(6, "a:1")],
            ..Routes::default()
        });
        assert_eq!(
            ["a:1", "b:1", "c:1"].map(|at| table.node_at(at)),
            [Some(6), Some(2), None]
        );
    }

    #[test]
    fn who_has_a_replica_is_what_the_leader_says_and_not_who_was_removed() {
        let mut table = Table::default();
        let says = |node, members: &[u64]| {
            let mut routes = says(1, 4);
            routes.node = node;
            for route in &mut routes.groups {
                route.members = members.to_vec();
            }
            routes
        };
        assert!(table.update(&says(3, &[1, 2, 3])));
        assert!(table.update(&says(1, &[1, 2, 4])));
        assert!(!table.update(&says(3, &[1, 2, 3])), "it was not told");
        assert!(table.has(4, 1) && !table.has(3, 1));
    }

    #[test]
    fn slots_are_spread_over_all_partitions_in_order() {
        let mut table = Table::default();
        assert_eq!(table.partitions(), 0);
        table.update(&says(1, 1));
        let uid = |slot: u16| {
            let mut bytes = [0; 16];
            bytes[14..].copy_from_slice(&slot.to_be_bytes());
            Uid::from_wire(&bytes).unwrap()
        };
        assert_eq!(table.group(&uid(1)), 1);
        assert_eq!(table.group(&uid(128)), 2);
        assert_eq!(table.group(&uid(1023)), 8);

        let mut routes = says(1, 1);
        routes.groups.drain(1..6);
        let mut later_region = Table::default();
        later_region.update(&routes);
        assert_eq!(later_region.groups().collect::<Vec<_>>(), [0, 6, 7, 8]);
        let groups = [1, 342, 1023].map(|slot| later_region.group(&uid(slot)));
        assert_eq!(groups, [6, 7, 8]);
    }

    #[test]
    fn the_groups_of_a_recreated_region_replace_the_abandoned_ones_for_good() {
        let (mut table, mut recreated) = (Table::default(), says(4, 1));
        recreated.groups.truncate(3);
        (recreated.groups[1].group, recreated.groups[2].group) = (17, 18);
        for routes in [says(1, 4), recreated, says(1, 5)] {
            table.update(&routes);
        }
        assert_eq!(table.groups().collect::<Vec<_>>(), [0, 17, 18]);
        assert_eq!((table.partitions(), table.leader(17)), (2, Some(4)));
    }
}
