//! Which node should have which replica, and the steps that lead there. Pure: what is, in; what to do next, out.
//!
//! The control group has a replica on every node, which is how desired state and tokens reach them all. A partition has
//! replicas only on its voters. `placement` chooses the voters.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use fleet::wording::plural;
use state::layout::group_name;

use super::placement::{self, NewRegion, Voters};
pub use super::topology::{Cluster, GroupState, NodeState};

/// One step. Each leaves every group able to decide, as far as it was before.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// A replica without a vote.
    AddLearner {
        /// Of which group.
        group: u32,
        /// Where.
        node: u64,
    },
    /// Wait until it has what the others have.
    CatchUp {
        /// Of which group.
        group: u32,
        /// Where.
        node: u64,
    },
    /// Exactly these vote from then on.
    SetVoters {
        /// Of which group.
        group: u32,
        /// Who.
        voters: BTreeSet<u64>,
    },
    /// A replica that nobody needs there.
    RemoveLearner {
        /// Of which group.
        group: u32,
        /// Where.
        node: u64,
    },
    /// Creates a region's partitions.
    CreateRegion(NewRegion),
    /// Somebody else leads.
    MoveLeader {
        /// Of which group.
        group: u32,
        /// From where.
        from: u64,
        /// To where.
        to: u64,
    },
}

/// Every step from what is to what should be, in order. Empty: everything is where it should be.
///
/// A group without a leader is left as it is: whoever counts on its quorum has to come back first.
pub fn plan(cluster: &Cluster) -> Vec<Step> {
    simulate(cluster).0
}

/// The removed nodes that still have a replica after the plan.
pub fn undrained(cluster: &Cluster) -> Vec<u64> {
    let after = simulate(cluster).1;
    let has_replica = |node: &u64| {
        after.may_hold_partitions(*node) || after.groups.values().any(|group| group.has(*node))
    };
    let leaving = after.nodes.iter().filter(|(_, state)| state.leaves);
    leaving.map(|(node, _)| *node).filter(has_replica).collect()
}

/// The steps, and the cluster after them.
fn simulate(cluster: &Cluster) -> (Vec<Step>, Cluster) {
    let mut now = cluster.clone();
    let mut steps = Vec::new();
    let wanted = placement::voters(cluster);
    // The control group comes first for new nodes, and once more for the nodes that have handed their partitions over.
    for (group, voters) in wanted.iter().chain(wanted.get_key_value(&0)) {
        let learners = &replicas(&now, &wanted, *group) - voters;
        place(&mut now, *group, voters, &learners, &mut steps);
    }
    let regions = placement::new_regions(cluster).into_iter();
    steps.extend(regions.map(Step::CreateRegion));
    spread(&mut now, &mut steps);
    (steps, now)
}

/// Only the steps that finish what was begun, give a new node the documents it needs, and spread the leaders: those need
/// nobody's say.
pub fn by_itself(cluster: &Cluster) -> Option<Step> {
    let unfinished = cluster.groups.iter().find_map(|(group, state)| {
        let (voters, group) = (state.unfinished.clone()?, *group);
        state.leader.map(|_| Step::SetVoters { group, voters })
    });
    if unfinished.is_some() {
        return unfinished;
    }
    let missing = cluster
        .groups
        .get(&0)
        .filter(|control| control.leader.is_some());
    let missing = missing.and_then(|control| {
        let has = |node: &u64| control.voters.contains(node) || control.learners.contains(node);
        let here = cluster
            .nodes
            .iter()
            .filter(|(_, state)| state.answers && !state.leaves);
        here.map(|(node, _)| *node).find(|node| !has(node))
    });
    if let Some(node) = missing {
        return Some(Step::AddLearner { group: 0, node });
    }
    let (mut now, mut steps) = (cluster.clone(), Vec::new());
    spread(&mut now, &mut steps);
    steps.into_iter().next()
}

/// The nodes that need a replica of a group whether or not they vote in it.
fn replicas(cluster: &Cluster, wanted: &Voters, group: u32) -> BTreeSet<u64> {
    match group {
        // A removed node learns the addresses of its successors from the control group.
        0 => {
            let needs = |(node, state): &(&u64, &NodeState)| {
                !state.leaves || cluster.may_hold_partitions(**node)
            };
            cluster
                .nodes
                .iter()
                .filter(needs)
                .map(|(node, _)| *node)
                .collect()
        }
        _ if cluster.replicate_all => wanted.get(&0).cloned().unwrap_or_default(),
        _ => BTreeSet::new(),
    }
}

/// Brings one group there: learners first, then votes, then who is not needed any more goes.
fn place(
    now: &mut Cluster,
    group: u32,
    voters: &BTreeSet<u64>,
    learners: &BTreeSet<u64>,
    steps: &mut Vec<Step>,
) {
    let Some(state) = now.groups.get_mut(&group) else {
        return;
    };
    let answers = |node: &u64| now.nodes.get(node).is_some_and(|state| state.answers);
    for node in voters.union(learners).filter(|node| answers(node)) {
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
        let hands_over = |node: &&u64| now.nodes.get(node).is_some_and(|state| state.hands_over);
        let staying = state
            .voters
            .intersection(voters)
            .filter(|node| answers(node));
        if let Some(from) = state.leader.filter(|leader| !voters.contains(leader))
            && let Some(to) = staying.min_by_key(hands_over)
        {
            steps.push(Step::MoveLeader {
                group,
                from,
                to: *to,
            });
            state.leader = Some(*to);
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
    let needless: Vec<u64> = state.learners.difference(learners).copied().collect();
    for node in needless {
        state.learners.remove(&node);
        steps.push(Step::RemoveLearner { group, node });
    }
}

/// The work of leading a group. The control group counts for less than a partition, whose leader evaluates every report.
fn weight(group: u32) -> usize {
    if group == 0 { 1 } else { 2 }
}

/// Moves leaders for as long as that makes the nodes' work more even.
fn spread(now: &mut Cluster, steps: &mut Vec<Step>) {
    let mut leads: BTreeMap<u64, usize> = now.nodes.keys().map(|node| (*node, 0)).collect();
    for (group, state) in &now.groups {
        if let Some(leader) = state.leader {
            *leads.entry(leader).or_default() += weight(*group);
        }
    }
    let fit = now.nodes.keys().copied().filter(|node| now.may_lead(*node));
    let fit: BTreeSet<u64> = fit.collect();
    let suits_control = now.nodes.keys().copied().filter(|node| {
        let has = |group: &GroupState| group.voters.contains(node) || group.learners.contains(node);
        match now.replicate_all {
            // It would miss the agents of partitions that it has no replica of.
            true => now.groups.values().all(has),
            false => !now.stores_partitions(*node),
        }
    });
    let suits_control: BTreeSet<u64> = suits_control.collect();
    let cold = now.nodes.iter().filter(|(_, state)| state.is_cold);
    let cold: BTreeSet<u64> = cold.map(|(node, _)| *node).collect();
    let is_cold = |node: &u64| cold.contains(node);
    // Each move makes the differences smaller, so it ends.
    loop {
        let of = |node: &u64| leads.get(node).copied().unwrap_or(0);
        let moves = now.groups.iter().filter_map(|(group, state)| {
            let from = state.leader?;
            let lacks = |node: &u64| *group == 0 && !suits_control.contains(node);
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
    /// Which group it changes.
    pub fn group(&self) -> u32 {
        match self {
            Step::AddLearner { group, .. }
            | Step::CatchUp { group, .. }
            | Step::SetVoters { group, .. }
            | Step::RemoveLearner { group, .. }
            | Step::MoveLeader { group, .. } => *group,
            Step::CreateRegion(_) => 0,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = group_name(self.group());
        match self {
            Step::AddLearner { node, .. } => write!(f, "{name}: copy it to node {node}"),
            Step::CatchUp { node, .. } => write!(f, "{name}: wait until node {node} has caught up"),
            Step::SetVoters { voters, .. } => {
                let voters: Vec<String> = voters.iter().map(u64::to_string).collect();
                write!(f, "{name}: votes to nodes {}", voters.join(", "))
            }
            Step::RemoveLearner { node, .. } => {
                write!(f, "{name}: no copy on node {node} any more")
            }
            Step::CreateRegion(region) => {
                let nodes: BTreeSet<&u64> = region.voters.iter().flatten().collect();
                let nodes: Vec<String> = nodes.into_iter().map(u64::to_string).collect();
                write!(
                    f,
                    "region {}: create {} with replication factor {} on nodes {}; this cannot be undone",
                    region.name,
                    plural(region.voters.len() as u64, "partition"),
                    region.replication_factor,
                    nodes.join(", ")
                )
            }
            Step::MoveLeader { from, to, .. } => {
                write!(f, "{name}: led by node {to} instead of {from}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::store::Placement;

    use super::*;

    const HERE: NodeState = NodeState {
        answers: true,
        leaves: false,
        hands_over: false,
        is_cold: false,
    };

    fn set(ids: &[u64]) -> BTreeSet<u64> {
        ids.iter().copied().collect()
    }

    /// Three nodes and nine groups, all led by node 1.
    fn founded() -> Cluster {
        let group = GroupState {
            leader: Some(1),
            voters: set(&[1, 2, 3]),
            ..GroupState::default()
        };
        Cluster {
            nodes: (1..=3).map(|node| (node, HERE)).collect(),
            groups: (0..=8).map(|n| (n, group.clone())).collect(),
            ..Cluster::default()
        }
    }

    /// Does one step, as the groups would.
    fn perform(cluster: &mut Cluster, step: &Step) {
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

    fn carried_out(mut cluster: Cluster) -> Cluster {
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

    fn leads(cluster: &Cluster, node: u64) -> usize {
        cluster
            .groups
            .values()
            .filter(|g| g.leader == Some(node))
            .count()
    }

    fn votes(cluster: &Cluster, node: u64) -> usize {
        cluster
            .groups
            .iter()
            .filter(|(n, g)| **n > 0 && g.voters.contains(&node))
            .count()
    }

    #[test]
    fn leaders_of_a_new_cluster_are_spread_and_nothing_else_is_moved() {
        let cluster = founded();
        assert!(
            plan(&cluster)
                .iter()
                .all(|step| matches!(step, Step::MoveLeader { .. }))
        );
        assert!(matches!(by_itself(&cluster), Some(Step::MoveLeader { .. })));
        let cluster = carried_out(cluster);
        for node in 1..=3 {
            assert_eq!(leads(&cluster, node), 3);
        }
        assert_eq!(by_itself(&cluster), None);
    }

    #[test]
    fn no_node_of_nine_leads_two_of_the_eight_partitions() {
        let mut cluster = carried_out(founded());
        cluster.nodes.extend((4..=9).map(|node| (node, HERE)));
        let cluster = carried_out(cluster);
        let partitions = cluster.groups.range(1..);
        let leaders: BTreeSet<_> = partitions.map(|(_, group)| group.leader).collect();
        assert_eq!(leaders.len(), 8, "{cluster:#?}");
    }

    #[test]
    fn a_fourth_node_gets_documents_by_itself_and_its_part_of_the_groups_by_a_plan() {
        let mut cluster = carried_out(founded());
        cluster.nodes.insert(4, HERE);
        assert_eq!(
            by_itself(&cluster),
            Some(Step::AddLearner { group: 0, node: 4 })
        );
        let cluster = carried_out(cluster);
        assert_eq!(
            cluster.groups[&0].voters,
            set(&[1, 2, 3]),
            "four voters are no better than three"
        );
        assert_eq!(cluster.groups[&0].learners, set(&[4]));
        let all: Vec<usize> = (1..=4).map(|node| votes(&cluster, node)).collect();
        assert_eq!(all, [6, 6, 6, 6]);
        for (number, group) in cluster.groups.iter().filter(|(n, _)| **n > 0) {
            assert_eq!(group.voters.len(), 3);
            assert_eq!(group.learners, set(&[]), "group {number}");
        }
        assert!((1..=4).all(|node| leads(&cluster, node) <= 3));
    }

    #[test]
    fn a_dead_node_is_replaced_once_somebody_has_said_that_it_leaves() {
        let mut cluster = carried_out(founded());
        for group in cluster.groups.values_mut().filter(|g| g.leader == Some(2)) {
            group.leader = Some(1); // as elected
        }
        cluster.nodes.insert(
            2,
            NodeState {
                answers: false,
                ..HERE
            },
        );
        cluster.nodes.insert(4, HERE);
        let waiting = plan(&cluster);
        assert!(
            waiting.iter().all(
                |step| !matches!(step, Step::SetVoters { voters, .. } if !voters.contains(&2))
            ),
            "it may be back in a minute: {waiting:?}"
        );
        cluster.nodes.insert(
            2,
            NodeState {
                is_cold: false,
                answers: false,
                leaves: true,
                hands_over: false,
            },
        );
        let cluster = carried_out(cluster);
        for group in cluster.groups.values() {
            assert_eq!(group.voters, set(&[1, 3, 4]));
            assert_eq!(group.learners, set(&[]));
        }
    }

    #[test]
    fn who_leaves_keeps_its_vote_while_the_others_that_answer_would_be_no_majority() {
        let mut cluster = carried_out(founded());
        for group in cluster.groups.values_mut() {
            group.leader = Some(2); // as elected
        }
        let silent = NodeState {
            answers: false,
            ..HERE
        };
        let leaves = NodeState {
            leaves: true,
            ..HERE
        };
        cluster.nodes.extend([(1, silent), (3, leaves)]);
        let votes = |steps: &[Step]| {
            let mut inventory = steps.iter().filter(|step| step.group() > 0);
            inventory.any(|step| matches!(step, Step::SetVoters { .. }))
        };
        assert!(!votes(&plan(&cluster)), "1 is dead, and 2 and 3 decide");
        // With another one they can do without it.
        cluster.nodes.insert(4, HERE);
        assert!(votes(&plan(&cluster)));
        let cluster = carried_out(cluster);
        assert!(cluster.groups.values().all(|g| !g.voters.contains(&3)));
    }

    #[test]
    fn a_change_of_voters_that_was_cut_off_is_finished_though_who_votes_looks_right() {
        let mut cluster = carried_out(founded());
        // From one voter to three: until it is finished the first has to agree to everything.
        cluster.groups.get_mut(&2).unwrap().unfinished = Some(set(&[1, 2, 3]));
        let finish = Step::SetVoters {
            group: 2,
            voters: set(&[1, 2, 3]),
        };
        assert_eq!(plan(&cluster), std::slice::from_ref(&finish));
        assert_eq!(by_itself(&cluster), Some(finish.clone()));
        perform(&mut cluster, &finish);
        assert_eq!(by_itself(&cluster), None);
    }

    #[test]
    fn a_node_that_hands_over_is_given_no_lead_and_keeps_its_replicas() {
        let mut cluster = carried_out(founded());
        let hands_over = NodeState {
            hands_over: true,
            ..HERE
        };
        cluster.nodes.insert(1, hands_over);
        let cluster = carried_out(cluster);
        assert_eq!((leads(&cluster, 1), votes(&cluster, 1)), (0, 8));
    }

    #[test]
    fn a_node_that_leaves_leads_nothing_and_keeps_nothing() {
        let mut cluster = carried_out(founded());
        cluster.nodes.insert(4, HERE);
        let mut cluster = carried_out(cluster);
        cluster.nodes.insert(
            1,
            NodeState {
                leaves: true,
                ..HERE
            },
        );
        let cluster = carried_out(cluster);
        assert_eq!((leads(&cluster, 1), votes(&cluster, 1)), (0, 0));
        assert!(
            cluster
                .groups
                .values()
                .all(|g| !g.learners.contains(&1) && g.voters.len() == 3)
        );
    }

    #[test]
    fn a_group_without_a_leader_is_left_as_it_is() {
        let mut cluster = carried_out(founded());
        cluster.groups.get_mut(&3).unwrap().leader = None;
        cluster.nodes.insert(4, HERE);
        assert!(plan(&cluster).iter().all(|step| step.group() != 3));
    }

    #[test]
    fn who_lacks_a_group_does_not_lead_the_documents_for_long() {
        // Node 4 has replaced node 3 but for one group, which had no leader at the time.
        let mut cluster = founded();
        cluster.replicate_all = true;
        cluster.nodes.remove(&3);
        cluster.nodes.insert(4, HERE);
        for (number, group) in &mut cluster.groups {
            if *number != 5 {
                group.voters = set(&[1, 2, 4]);
            }
        }
        let mut lead = |leader| {
            cluster.groups.get_mut(&0).unwrap().leader = Some(leader);
            let mut now = cluster.clone();
            while let Some(step) = by_itself(&now) {
                perform(&mut now, &step);
            }
            now.groups[&0].leader.unwrap()
        };
        assert!(lead(1) != 4, "it would list agents that it does not know");
        assert!(lead(4) != 4);
    }

    #[test]
    fn five_nodes_have_five_voters_in_control_and_three_in_each_partition() {
        let mut cluster = carried_out(founded());
        cluster.nodes.insert(4, HERE);
        cluster.nodes.insert(5, HERE);
        cluster.replicate_all = true;
        let mut cluster = carried_out(cluster);
        assert_eq!(cluster.groups[&0].voters.len(), 5);
        for (_, group) in cluster.groups.iter().filter(|(n, _)| **n > 0) {
            assert_eq!((group.voters.len(), group.learners.len()), (3, 2));
        }
        // The last node has been upgraded.
        cluster.replicate_all = false;
        for (_, group) in carried_out(cluster).groups.range(1..) {
            assert_eq!((group.voters.len(), group.learners.len()), (3, 0));
        }
    }

    #[test]
    fn a_node_without_partitions_leads_the_control_group() {
        let mut cluster = founded();
        cluster.nodes.insert(4, HERE);
        let control_only = Placement {
            control_only: true,
            ..Placement::default()
        };
        cluster.placements.insert(4, control_only);
        let cluster = carried_out(cluster);
        assert_eq!(
            (cluster.groups[&0].leader, votes(&cluster, 4)),
            (Some(4), 0)
        );
    }

    #[test]
    fn a_removed_node_keeps_its_control_replica_until_its_partitions_have_moved() {
        let mut cluster = founded();
        cluster.nodes.insert(4, HERE);
        cluster.nodes.get_mut(&3).unwrap().leaves = true;
        let drops_control = Step::RemoveLearner { group: 0, node: 3 };
        let mut steps = plan(&cluster);
        steps.retain(|step| !matches!(step, Step::MoveLeader { .. }));
        assert_eq!(steps.last(), Some(&drops_control));
        assert_eq!(undrained(&cluster), [0; 0]);

        // An earlier release dropped it too early.
        let mut stuck = cluster.clone();
        stuck.groups.get_mut(&0).unwrap().voters = set(&[1, 2, 4]);
        assert_eq!(plan(&stuck)[0], Step::AddLearner { group: 0, node: 3 });

        cluster.groups.insert(5, GroupState::default());
        assert_eq!(undrained(&cluster), [3]);
        assert_eq!(carried_out(cluster).groups[&0].learners, set(&[3]));
    }

    #[test]
    fn a_restarted_node_leads_nothing_until_it_has_seen_what_the_others_hold_in_memory() {
        let cold = NodeState {
            is_cold: true,
            ..HERE
        };
        let mut cluster = founded();
        cluster.nodes.extend([(2, cold), (3, cold)]);
        assert_eq!(plan(&cluster), []);
        cluster.nodes.insert(1, cold);
        assert_eq!(plan(&cluster), plan(&founded()));
    }
}
