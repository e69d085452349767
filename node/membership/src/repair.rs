//! Moves a lost node's votes to spare nodes, one vote of a group at a time. [`step`] is pure.
//!
//! A node that is lost by its silence stays a member, and is a spare if it returns. Nothing moves back by itself, so a node
//! that keeps failing costs one move.

use partition::ledger::{Fatal, Log, table};
use partition::runtime::confirmed_ms;
use proto::store::RepairHold;
use raft_ids::{GroupId, NodeId};

use crate::placement;
use crate::plan::Step;
use crate::topology::{CONTROL, GroupState, Topology};

pub const HOLD_KEY: &str = "hold";

/// The operator's hold, while it lasts.
pub fn hold(control: &dyn Log) -> Result<Option<RepairHold>, Fatal> {
    let stored = control.get::<RepairHold>(table::REPAIR_HOLD, HOLD_KEY.as_bytes())?;
    Ok(stored
        .map(|(_, it)| it)
        .filter(|it| it.until_ms > confirmed_ms()))
}

/// The next step that needs no waiting. It is derived from the groups alone, so any control leader can go on.
pub fn step(cluster: &Topology) -> Option<Step> {
    let led = || {
        cluster
            .groups
            .iter()
            .filter(|(_, it)| it.leader.is_some() && it.unfinished.is_none())
    };
    let moved = led().find_map(|(group, state)| move_vote(cluster, *group, state));
    moved.or_else(|| led().find_map(|(group, state)| drop_copy(cluster, *group, state)))
}

fn move_vote(cluster: &Topology, group: GroupId, state: &GroupState) -> Option<Step> {
    let mut lost = state.voters.iter().filter(|it| cluster.is_lost(**it));
    let (lost, node) = lost.find_map(|it| Some((*it, placement::spare(cluster, group, *it)?)))?;
    if !state.has(node) {
        return Some(Step::AddLearner { group, node });
    }

    let staying = state.voters.iter().copied().filter(|it| *it != lost);
    let voters = staying.chain([node]).collect();
    (state.caught_up.contains(&node)).then_some(Step::SetVoters { group, voters })
}

fn drop_copy(cluster: &Topology, group: GroupId, state: &GroupState) -> Option<Step> {
    // A member that returns needs the control group, and a removed one needs it while it has partitions.
    let has_left =
        |node: NodeId| cluster.staying().all(|it| it != node) && !cluster.may_hold_partitions(node);
    let is_needless =
        |node: &&NodeId| cluster.is_lost(**node) && (group != CONTROL || has_left(**node));
    let node = *state.learners.iter().find(is_needless)?;
    Some(Step::RemoveLearner { group, node })
}

#[cfg(test)]
mod tests {
    use proto::store::Placement;

    use super::*;
    use crate::plan::tests::{HERE, bootstrapped, perform, votes};
    use crate::topology::NodeState;
    use crate::topology::tests::set;

    const LOST: NodeState = NodeState {
        reachable: false,
        lost: true,
        ..HERE
    };

    /// Node 3 is lost, and the others are spares.
    fn with_spares(spares: &[u64]) -> Topology {
        let mut cluster = bootstrapped();
        cluster.nodes.insert(NodeId(3), LOST);
        cluster
            .nodes
            .extend(spares.iter().map(|id| (NodeId(*id), HERE)));
        cluster.groups.get_mut(&CONTROL).unwrap().learners = set(spares);
        cluster
    }

    fn repaired(mut cluster: Topology) -> Topology {
        loop {
            for group in cluster.groups.values_mut() {
                group.caught_up = group.learners.clone();
            }
            match step(&cluster) {
                Some(step) => perform(&mut cluster, &step),
                None => return cluster,
            }
        }
    }

    #[test]
    fn spares_share_the_votes_of_a_lost_node_and_nothing_moves_back() {
        let mut cluster = repaired(with_spares(&[4, 5]));
        assert_eq!(
            [1, 2, 3, 4, 5].map(|id| votes(&cluster, id)),
            [8, 8, 0, 4, 4]
        );
        assert_eq!(cluster.groups[&CONTROL].voters, set(&[1, 2, 4]));
        assert_eq!(cluster.groups[&CONTROL].learners, set(&[3, 5]));
        assert!(
            cluster
                .groups
                .range(GroupId(1)..)
                .all(|(_, it)| it.learners.is_empty())
        );

        for state in [HERE, LOST] {
            cluster.nodes.insert(NodeId(3), state);
            assert_eq!(step(&cluster), None);
        }
    }

    #[test]
    fn a_vote_moves_only_to_a_spare_that_has_caught_up() {
        let mut cluster = with_spares(&[4]);
        while let Some(step) = step(&cluster) {
            assert!(matches!(step, Step::AddLearner { .. }), "{step}");
            perform(&mut cluster, &step);
        }
        assert_eq!(votes(&cluster, 3), 8);
    }

    #[test]
    fn a_lost_node_keeps_its_votes_without_a_responding_spare_in_its_region() {
        let mut silent = with_spares(&[4]);
        silent.nodes.get_mut(&NodeId(4)).unwrap().reachable = false;
        let mut far = with_spares(&[4]);
        let region = "ap".to_owned();
        far.placements.insert(
            NodeId(4),
            Placement {
                region,
                ..Placement::default()
            },
        );

        for cluster in [with_spares(&[]), silent, far] {
            assert_eq!(
                repaired(cluster.clone()).groups[&CONTROL].voters,
                set(&[1, 2, 3])
            );
            assert_eq!(step(&cluster), None);
        }
    }

    #[test]
    fn a_replaced_node_is_left_with_no_replica() {
        let mut cluster = with_spares(&[103]);
        cluster.nodes.get_mut(&NodeId(3)).unwrap().removed = true;
        for group in repaired(cluster).groups.values() {
            assert_eq!(
                (&group.voters, &group.learners),
                (&set(&[1, 2, 103]), &set(&[]))
            );
        }
    }
}
