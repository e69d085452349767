//! Plans the steps that move replicas and leaders to where they belong. Pure.
//!
//! The control group has a replica on every node, which is how desired state and tokens reach them all. A partition has
//! replicas only on its voters. `placement` chooses the voters.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use itertools::Itertools;
use primitives::wording::plural;
use raft_ids::{GroupId, NodeId};
use state::layout::group_name;

use crate::placement::{self, NewRegion};
use crate::topology::{CONTROL, Topology};

/// A step never costs a group its quorum, so a plan may be interrupted between any two.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Adds a replica without a vote.
    AddLearner { group: GroupId, node: NodeId },
    /// Waits until a learner has nearly the whole log.
    CatchUp { group: GroupId, node: NodeId },
    /// Replaces the voters. Former voters become learners.
    SetVoters {
        group: GroupId,
        voters: BTreeSet<NodeId>,
    },
    /// Drops a replica, which its node then erases.
    RemoveLearner { group: GroupId, node: NodeId },
    /// Creates a region's partitions.
    CreateRegion(NewRegion),
    /// Transfers leadership to another voter.
    MoveLeader {
        group: GroupId,
        from: NodeId,
        to: NodeId,
    },
}

/// The steps from the current placement to the wanted one, in order. Groups without a leader are skipped.
pub fn plan(cluster: &Topology) -> Vec<Step> {
    simulate(cluster).0
}

/// The removed nodes that still have a replica after the plan.
pub fn undrained(cluster: &Topology) -> Vec<NodeId> {
    let after = simulate(cluster).1;
    let has_replica = |node: &NodeId| {
        after.may_hold_partitions(*node) || after.groups.values().any(|group| group.has(*node))
    };
    let leaving = after.nodes.iter().filter(|(_, state)| state.removed);
    leaving.map(|(node, _)| *node).filter(has_replica).collect()
}

/// The steps, and the cluster after them.
fn simulate(cluster: &Topology) -> (Vec<Step>, Topology) {
    let mut now = cluster.clone();
    let mut steps = Vec::new();
    let wanted = placement::voters(cluster);
    // The control group comes first for new nodes, and once more for the nodes that have handed their partitions over.
    for (group, voters) in wanted.iter().chain(wanted.get_key_value(&CONTROL)) {
        let learners = &replicas(&now, *group) - voters;
        place(&mut now, *group, voters, &learners, &mut steps);
    }
    let regions = placement::new_regions(cluster).into_iter();
    steps.extend(regions.map(Step::CreateRegion));
    spread(&mut now, &mut steps);
    (steps, now)
}

/// The next step that needs no operator: finishing an interrupted change, giving a new node the control group, or
/// balancing leaders.
pub fn automatic_step(cluster: &Topology) -> Option<Step> {
    let unfinished = cluster.groups.iter().find_map(|(group, state)| {
        let (voters, group) = (state.unfinished.clone()?, *group);
        state.leader.map(|_| Step::SetVoters { group, voters })
    });
    if unfinished.is_some() {
        return unfinished;
    }
    let (group, control) = (CONTROL, cluster.groups.get(&CONTROL)?);
    let is_new = |node: &NodeId| cluster.responds(*node) && !control.has(*node);
    if let Some(node) = control.leader.and(cluster.staying().find(is_new)) {
        return Some(Step::AddLearner { group, node });
    }
    let (mut now, mut steps) = (cluster.clone(), Vec::new());
    spread(&mut now, &mut steps);
    steps.into_iter().next()
}

/// The nodes that need a replica of a group whether or not they vote in it.
fn replicas(cluster: &Topology, group: GroupId) -> BTreeSet<NodeId> {
    match group {
        // A removed node learns the addresses of its successors from the control group.
        CONTROL => {
            let nodes = cluster.nodes.keys().copied();
            let holding = nodes.filter(|node| cluster.may_hold_partitions(*node));
            cluster.staying().chain(holding).collect()
        }
        _ => BTreeSet::new(),
    }
}

/// Moves one group: adds learners, changes the voters, then removes the learners that are no longer needed.
fn place(
    now: &mut Topology,
    group: GroupId,
    voters: &BTreeSet<NodeId>,
    learners: &BTreeSet<NodeId>,
    steps: &mut Vec<Step>,
) {
    let Some(state) = now.groups.get_mut(&group) else {
        return;
    };
    let reachable = |node: &NodeId| now.nodes.get(node).is_some_and(|state| state.reachable);
    for node in voters.union(learners).filter(|node| reachable(node)) {
        if !state.voters.contains(node) && state.learners.insert(*node) {
            steps.push(Step::AddLearner { group, node: *node });
        }
    }
    let is_settled = state.unfinished.is_none() && state.voters == *voters;
    if !is_settled && !voters.is_empty() {
        for node in voters.difference(&state.voters) {
            if !state.caught_up.contains(node) {
                steps.push(Step::CatchUp { group, node: *node });
            }
        }
        let draining = |node: &NodeId| now.nodes.get(node).is_some_and(|state| state.draining);
        let staying = (&state.voters & voters).into_iter().filter(reachable);
        if let Some(from) = state.leader.filter(|leader| !voters.contains(leader))
            && let Some(to) = staying.min_by_key(draining)
        {
            steps.push(Step::MoveLeader { group, from, to });
            state.leader = Some(to);
        }
        state.unfinished = None;
        let before = std::mem::replace(&mut state.voters, voters.clone());
        steps.push(Step::SetVoters {
            group,
            voters: voters.clone(),
        });
        state.learners.extend(before);
        state.learners.retain(|node| !voters.contains(node));
    }
    let needless: Vec<NodeId> = state.learners.difference(learners).copied().collect();
    for node in needless {
        state.learners.remove(&node);
        steps.push(Step::RemoveLearner { group, node });
    }
}

/// The work of leading a group. The control group counts for less than a partition, whose leader evaluates every report.
fn weight(group: GroupId) -> usize {
    if group == CONTROL { 1 } else { 2 }
}

/// Moves leaders for as long as that makes the nodes' work more even.
fn spread(now: &mut Topology, steps: &mut Vec<Step>) {
    let mut leads: BTreeMap<NodeId, usize> = now.nodes.keys().map(|node| (*node, 0)).collect();
    for (group, state) in &now.groups {
        if let Some(leader) = state.leader {
            *leads.entry(leader).or_default() += weight(*group);
        }
    }
    let fit = now.nodes.keys().copied().filter(|node| now.may_lead(*node));
    let fit: BTreeSet<NodeId> = fit.collect();
    let suits_control = now
        .nodes
        .keys()
        .copied()
        .filter(|node| !now.stores_partitions(*node));
    let suits_control: BTreeSet<NodeId> = suits_control.collect();
    let cold = now.nodes.iter().filter(|(_, state)| state.is_cold);
    let cold: BTreeSet<NodeId> = cold.map(|(node, _)| *node).collect();
    let is_cold = |node: &NodeId| cold.contains(node);
    // Each move makes the differences smaller, so it ends.
    loop {
        let of = |node: &NodeId| leads.get(node).copied().unwrap_or(0);
        let moves = now.groups.iter().filter_map(|(group, state)| {
            let from = state.leader?;
            let lacks = |node: &NodeId| *group == CONTROL && !suits_control.contains(node);
            let to = state
                .voters
                .iter()
                .filter(|node| **node != from && fit.contains(node))
                .min_by_key(|node| (lacks(node), of(node)))?;
            let forced = !fit.contains(&from) || lacks(&from) && !lacks(to);
            let fairer = of(&from) > of(to) + weight(*group) && (!lacks(to) || lacks(&from));
            // Leaders answer queries, so they stay where the recent usage and errors are.
            let forgets = is_cold(to) && !is_cold(&from);
            (forced || fairer && !forgets).then_some((of(&from), *group, from, *to))
        });
        let Some((_, group, from, to)) =
            moves.max_by_key(|(most, group, ..)| (*most, std::cmp::Reverse(*group)))
        else {
            return;
        };
        steps.push(Step::MoveLeader { group, from, to });
        if let Some(state) = now.groups.get_mut(&group) {
            state.leader = Some(to);
        }
        *leads.entry(from).or_default() -= weight(group);
        *leads.entry(to).or_default() += weight(group);
    }
}

impl Step {
    /// The group that the step changes.
    pub fn group(&self) -> GroupId {
        match self {
            Step::AddLearner { group, .. }
            | Step::CatchUp { group, .. }
            | Step::SetVoters { group, .. }
            | Step::RemoveLearner { group, .. }
            | Step::MoveLeader { group, .. } => *group,
            Step::CreateRegion(_) => CONTROL,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = group_name(self.group().0);
        match self {
            Step::AddLearner { node, .. } => write!(f, "{name}: copy it to node {}", node.0),
            Step::CatchUp { node, .. } => {
                write!(f, "{name}: wait until node {} has caught up", node.0)
            }
            Step::SetVoters { voters, .. } => {
                let voters = voters.iter().map(|it| it.0).join(", ");
                write!(f, "{name}: votes to nodes {voters}")
            }
            Step::RemoveLearner { node, .. } => {
                write!(f, "{name}: no copy on node {} any more", node.0)
            }
            Step::CreateRegion(region) => {
                let nodes = region.voters.iter().flatten().map(|it| it.0);
                write!(
                    f,
                    "region {}: create {} with replication factor {} on nodes {}; this cannot be undone",
                    region.name,
                    plural(region.voters.len() as u64, "partition"),
                    region.replication_factor,
                    nodes.sorted().dedup().join(", ")
                )
            }
            Step::MoveLeader { from, to, .. } => {
                write!(f, "{name}: led by node {} instead of {}", to.0, from.0)
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use proto::store::Placement;

    use super::*;
    use crate::topology::{GroupState, NodeState, tests::set};

    pub const HERE: NodeState = NodeState {
        reachable: true,
        removed: false,
        lost: false,
        draining: false,
        is_cold: false,
    };

    /// Three nodes and nine groups, all led by node 1.
    pub fn bootstrapped() -> Topology {
        let group = GroupState {
            leader: Some(NodeId(1)),
            voters: set(&[1, 2, 3]),
            ..GroupState::default()
        };
        Topology {
            nodes: (1..=3).map(|node| (NodeId(node), HERE)).collect(),
            groups: (0..=8).map(|n| (GroupId(n), group.clone())).collect(),
            ..Topology::default()
        }
    }

    /// Does one step, as the groups would.
    pub fn perform(cluster: &mut Topology, step: &Step) {
        let state = cluster.groups.get_mut(&step.group()).unwrap();
        match step {
            Step::AddLearner { node, .. } => assert!(state.learners.insert(*node)),
            Step::CatchUp { node, .. } => {
                assert!(state.learners.contains(node), "{step}");
                state.caught_up.insert(*node);
            }
            Step::SetVoters { voters, .. } => {
                assert!(
                    voters.contains(&state.leader.unwrap()),
                    "{step}: its leader would have no vote"
                );
                state.unfinished = None;
                let before = std::mem::replace(&mut state.voters, voters.clone());
                let known = before.union(&state.learners).copied().collect();
                assert!(voters.is_subset(&known), "{step}: a stranger");
                state.learners = before
                    .union(&state.learners)
                    .copied()
                    .filter(|n| !voters.contains(n))
                    .collect();
            }
            Step::CreateRegion(_) => panic!("{step}"),
            Step::RemoveLearner { node, .. } => assert!(state.learners.remove(node), "{step}"),
            Step::MoveLeader { from, to, .. } => {
                assert_eq!(state.leader, Some(*from), "{step}");
                assert!(state.voters.contains(to), "{step}");
                state.leader = Some(*to);
            }
        }
    }

    fn applied(mut cluster: Topology) -> Topology {
        for step in plan(&cluster.clone()) {
            perform(&mut cluster, &step);
        }
        assert_eq!(
            plan(&cluster),
            [],
            "a plan that was carried out leaves nothing to do"
        );
        cluster
    }

    fn leads(cluster: &Topology, node: u64) -> usize {
        cluster
            .groups
            .values()
            .filter(|g| g.leader == Some(NodeId(node)))
            .count()
    }

    pub fn votes(cluster: &Topology, node: u64) -> usize {
        cluster
            .groups
            .iter()
            .filter(|(n, g)| **n > GroupId(0) && g.voters.contains(&NodeId(node)))
            .count()
    }

    #[test]
    fn leaders_of_a_new_cluster_are_spread_and_nothing_else_is_moved() {
        let cluster = bootstrapped();
        assert!(
            plan(&cluster)
                .iter()
                .all(|step| matches!(step, Step::MoveLeader { .. }))
        );
        assert!(matches!(
            automatic_step(&cluster),
            Some(Step::MoveLeader { .. })
        ));
        let cluster = applied(cluster);
        for node in 1..=3 {
            assert_eq!(leads(&cluster, node), 3);
        }
        assert_eq!(automatic_step(&cluster), None);
    }

    #[test]
    fn no_node_of_nine_leads_two_of_the_eight_partitions() {
        let mut cluster = applied(bootstrapped());
        cluster
            .nodes
            .extend((4..=9).map(|node| (NodeId(node), HERE)));
        let cluster = applied(cluster);
        let partitions = cluster.groups.range(GroupId(1)..);
        let leaders: BTreeSet<_> = partitions.map(|(_, group)| group.leader).collect();
        assert_eq!(leaders.len(), 8, "{cluster:#?}");
    }

    #[test]
    fn a_fourth_node_gets_documents_by_itself_and_its_part_of_the_groups_by_a_plan() {
        let mut cluster = applied(bootstrapped());
        cluster.nodes.insert(NodeId(4), HERE);
        assert_eq!(
            automatic_step(&cluster),
            Some(Step::AddLearner {
                group: GroupId(0),
                node: NodeId(4)
            })
        );
        let cluster = applied(cluster);
        assert_eq!(
            cluster.groups[&GroupId(0)].voters,
            set(&[1, 2, 3]),
            "four voters are no better than three"
        );
        assert_eq!(cluster.groups[&GroupId(0)].learners, set(&[4]));
        let all: Vec<usize> = (1..=4).map(|node| votes(&cluster, node)).collect();
        assert_eq!(all, [6, 6, 6, 6]);
        for (number, group) in cluster.groups.iter().filter(|(n, _)| **n > GroupId(0)) {
            assert_eq!(group.voters.len(), 3);
            assert_eq!(group.learners, set(&[]), "group {number}");
        }
        assert!((1..=4).all(|node| leads(&cluster, node) <= 3));
    }

    #[test]
    fn a_dead_node_is_replaced_once_it_is_removed() {
        let mut cluster = applied(bootstrapped());
        for group in cluster
            .groups
            .values_mut()
            .filter(|g| g.leader == Some(NodeId(2)))
        {
            group.leader = Some(NodeId(1)); // as elected
        }
        cluster.nodes.insert(
            NodeId(2),
            NodeState {
                reachable: false,
                ..HERE
            },
        );
        cluster.nodes.insert(NodeId(4), HERE);
        let waiting = plan(&cluster);
        assert!(
            waiting.iter().all(
                |step| !matches!(step, Step::SetVoters { voters, .. } if !voters.contains(&NodeId(2)))
            ),
            "it may be back in a minute: {waiting:?}"
        );
        cluster.nodes.insert(
            NodeId(2),
            NodeState {
                reachable: false,
                removed: true,
                ..HERE
            },
        );
        let cluster = applied(cluster);
        for group in cluster.groups.values() {
            assert_eq!(group.voters, set(&[1, 3, 4]));
            assert_eq!(group.learners, set(&[]));
        }
    }

    #[test]
    fn a_removed_node_keeps_its_vote_while_the_reachable_others_are_no_majority() {
        let mut cluster = applied(bootstrapped());
        for group in cluster.groups.values_mut() {
            group.leader = Some(NodeId(2)); // as elected
        }
        let silent = NodeState {
            reachable: false,
            ..HERE
        };
        let removed = NodeState {
            removed: true,
            ..HERE
        };
        cluster
            .nodes
            .extend([(NodeId(1), silent), (NodeId(3), removed)]);
        let votes = |steps: &[Step]| {
            let mut inventory = steps.iter().filter(|step| step.group() > GroupId(0));
            inventory.any(|step| matches!(step, Step::SetVoters { .. }))
        };
        assert!(!votes(&plan(&cluster)), "1 is dead, and 2 and 3 decide");
        // With another one they can do without it.
        cluster.nodes.insert(NodeId(4), HERE);
        assert!(votes(&plan(&cluster)));
        let cluster = applied(cluster);
        assert!(
            cluster
                .groups
                .values()
                .all(|g| !g.voters.contains(&NodeId(3)))
        );
    }

    #[test]
    fn an_interrupted_change_of_voters_is_finished_although_the_voters_look_right() {
        let mut cluster = applied(bootstrapped());
        // From one voter to three: until it is finished the first has to agree to everything.
        cluster.groups.get_mut(&GroupId(2)).unwrap().unfinished = Some(set(&[1, 2, 3]));
        let finish = Step::SetVoters {
            group: GroupId(2),
            voters: set(&[1, 2, 3]),
        };
        assert_eq!(plan(&cluster), std::slice::from_ref(&finish));
        assert_eq!(automatic_step(&cluster), Some(finish.clone()));
        perform(&mut cluster, &finish);
        assert_eq!(automatic_step(&cluster), None);
    }

    #[test]
    fn a_node_that_hands_over_is_given_no_lead_and_keeps_its_replicas() {
        let mut cluster = applied(bootstrapped());
        let draining = NodeState {
            draining: true,
            ..HERE
        };
        cluster.nodes.insert(NodeId(1), draining);
        let cluster = applied(cluster);
        assert_eq!((leads(&cluster, 1), votes(&cluster, 1)), (0, 8));
    }

    #[test]
    fn a_node_that_leaves_leads_nothing_and_keeps_nothing() {
        let mut cluster = applied(bootstrapped());
        cluster.nodes.insert(NodeId(4), HERE);
        let mut cluster = applied(cluster);
        cluster.nodes.insert(
            NodeId(1),
            NodeState {
                removed: true,
                ..HERE
            },
        );
        let cluster = applied(cluster);
        assert_eq!((leads(&cluster, 1), votes(&cluster, 1)), (0, 0));
        assert!(
            cluster
                .groups
                .values()
                .all(|g| !g.learners.contains(&NodeId(1)) && g.voters.len() == 3)
        );
    }

    #[test]
    fn a_group_without_a_leader_is_left_as_it_is() {
        let mut cluster = applied(bootstrapped());
        cluster.groups.get_mut(&GroupId(3)).unwrap().leader = None;
        cluster.nodes.insert(NodeId(4), HERE);
        assert!(plan(&cluster).iter().all(|step| step.group() != GroupId(3)));
    }

    #[test]
    fn five_nodes_have_five_voters_in_control_and_three_in_each_partition() {
        let mut cluster = applied(bootstrapped());
        cluster.nodes.insert(NodeId(4), HERE);
        cluster.nodes.insert(NodeId(5), HERE);
        let mut cluster = applied(cluster);
        assert_eq!(cluster.groups[&GroupId(0)].voters.len(), 5);
        for (_, group) in cluster.groups.range_mut(GroupId(1)..) {
            assert_eq!((group.voters.len(), group.learners.len()), (3, 0));
            // Early 0.1.0 left a replica on every control voter.
            group.learners = &set(&[1, 2, 3, 4, 5]) - &group.voters;
        }
        for (_, group) in applied(cluster).groups.range(GroupId(1)..) {
            assert_eq!((group.voters.len(), group.learners.len()), (3, 0));
        }
    }

    #[test]
    fn a_node_without_partitions_leads_the_control_group() {
        let mut cluster = bootstrapped();
        cluster.nodes.insert(NodeId(4), HERE);
        let control_only = Placement {
            control_only: true,
            ..Placement::default()
        };
        cluster.placements.insert(NodeId(4), control_only);
        let cluster = applied(cluster);
        assert_eq!(
            (cluster.groups[&GroupId(0)].leader, votes(&cluster, 4)),
            (Some(NodeId(4)), 0)
        );
    }

    #[test]
    fn a_removed_node_keeps_its_control_replica_until_its_partitions_have_moved() {
        let mut cluster = bootstrapped();
        cluster.nodes.insert(NodeId(4), HERE);
        cluster.nodes.get_mut(&NodeId(3)).unwrap().removed = true;
        let drops_control = Step::RemoveLearner {
            group: GroupId(0),
            node: NodeId(3),
        };
        let mut steps = plan(&cluster);
        steps.retain(|step| !matches!(step, Step::MoveLeader { .. }));
        assert_eq!(steps.last(), Some(&drops_control));
        assert_eq!(undrained(&cluster), []);

        // An earlier release dropped it too early.
        let mut stuck = cluster.clone();
        stuck.groups.get_mut(&GroupId(0)).unwrap().voters = set(&[1, 2, 4]);
        assert_eq!(
            plan(&stuck)[0],
            Step::AddLearner {
                group: GroupId(0),
                node: NodeId(3)
            }
        );

        cluster.groups.insert(GroupId(5), GroupState::default());
        assert_eq!(undrained(&cluster), [NodeId(3)]);
        assert_eq!(applied(cluster).groups[&GroupId(0)].learners, set(&[3]));
    }

    #[test]
    fn a_restarted_node_leads_nothing_until_it_has_seen_what_the_others_hold_in_memory() {
        let cold = NodeState {
            is_cold: true,
            ..HERE
        };
        let mut cluster = bootstrapped();
        cluster.nodes.extend([(NodeId(2), cold), (NodeId(3), cold)]);
        assert_eq!(plan(&cluster), []);
        cluster.nodes.insert(NodeId(1), cold);
        assert_eq!(plan(&cluster), plan(&bootstrapped()));
    }
}
