//! Builds a cluster's status, including its problems, from what each node reports. No I/O.
//!
//! Clients print the problems under the heading "the cluster waits for", so each one completes that sentence.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use membership::observe::{self, Observed};
use membership::{NodeId, Topology};
use proto::api::{Cluster, ClusterGateway, ClusterGroup, ClusterNode, ClusterReplica};
use proto::cluster::{GatewayDescription, GroupDescription, Voters};
use state::layout::group_name;

use crate::local::Node;

/// A replica that lags by more entries than this is reported as catching up.
const LAG_ENTRIES_MAX: u64 = 10_000;

/// What decides whether a lost node's replicas can move.
struct Repair {
    is_held: bool,
    topology: Topology,
}

/// The status of the groups of this node's cluster, given the nodes' reports.
pub fn of(node: &Node, found: &[Observed]) -> Cluster {
    let names = node.group_ids().map(|id| (id, group_name(id))).collect();
    let name = node.cluster.as_ref().map(|it| it.config.name.clone());
    let repair = Repair {
        is_held: membership::repair::hold(&node.control_ledger).is_ok_and(|it| it.is_some()),
        topology: observe::topology(node, found),
    };
    Cluster {
        answered_by: node.id().0,
        ..view(name.unwrap_or_default(), found, &names, &repair)
    }
}

/// `names` maps group IDs to group names.
fn view(
    name: String,
    found: &[Observed],
    names: &BTreeMap<u32, String>,
    repair: &Repair,
) -> Cluster {
    let groups = names.iter().map(|(id, name)| group(*id, name, found));
    let groups: Vec<_> = groups.collect();
    let nodes: Vec<_> = found.iter().map(|found| node(found, &groups)).collect();
    let gateways = gateways(found);
    let mut waits_for = node_problems(&nodes, &groups, repair);
    waits_for.extend(groups.iter().filter_map(group_problem));
    waits_for.extend(disconnected_pairs(found));
    if groups
        .iter()
        .any(|it| it.name == "control" && it.leader != 0)
    {
        waits_for.extend(found.iter().filter_map(cut_off_from_leader));
    }
    waits_for.extend(stopped_replicas(found, names));
    waits_for.extend(found.iter().filter_map(stalled_controller));
    waits_for.extend(groups.iter().flat_map(diverged_replicas));
    waits_for.extend(groups.iter().filter_map(disputed_replicas));
    waits_for.extend(
        gateways
            .iter()
            .flat_map(|gateway| gateway_problems(gateway, found)),
    );

    let repaired = nodes
        .iter()
        .filter(|it| !it.leaves && is_repaired(it, &groups));
    let warnings = repaired.map(|ClusterNode { id, .. }| {
        format!("node {id} is lost, and other nodes have its replicas: restart it to have a spare, or run `muster cluster remove {id}`")
    });
    Cluster {
        name,
        warnings: warnings.collect(),
        nodes,
        groups,
        gateways,
        waits_for,
        ..Cluster::default()
    }
}

fn node(found: &Observed, groups: &[ClusterGroup]) -> ClusterNode {
    let (id, report) = (found.id.0, found.status.clone().unwrap_or_default());
    ClusterNode {
        id,
        address: found.address.clone(),
        answers: found.status.is_some(),
        version: report.version,
        commit: report.commit,
        running_ms: report.running_ms,
        leaves: found.removed,
        lost: found.lost,
        slow: report.slow,
        unreachable: report.unreachable,
        clock_ahead_ms: report.clock_ahead_ms,
        disk_free_bytes: report.disk_free_bytes,
        disk_bytes: report.disk_bytes,
        certificate_expires_ms: report.certificate_expires_ms,
        leads: count(groups, |group| group.leader == id),
        replicas: count(groups, |group| group.replicas.iter().any(|r| r.node == id)),
        ..ClusterNode::default()
    }
}

/// Whether the node is lost, and no group depends on it any more.
fn is_repaired(node: &ClusterNode, groups: &[ClusterGroup]) -> bool {
    let mut replicas = groups.iter().flat_map(|it| &it.replicas);
    node.lost && !replicas.any(|it| it.node == node.id && it.votes)
}

/// Why a lost node still has votes.
fn why_unrepaired(lost: u64, groups: &[ClusterGroup], repair: &Repair) -> &'static str {
    let votes = |group: &&ClusterGroup| group.replicas.iter().any(|it| it.node == lost && it.votes);

    if groups.iter().filter(votes).any(|it| it.leader == 0) {
        "its replicas cannot move without a quorum, so start it with its data"
    } else if repair.is_held {
        "start it with its data, or run `muster cluster resume-repair`"
    } else if membership::has_spares(&repair.topology, NodeId(lost)) {
        "its replicas are moving to other nodes"
    } else {
        "restart it, or add a node to its region to take its replicas"
    }
}

fn node_problems(nodes: &[ClusterNode], groups: &[ClusterGroup], repair: &Repair) -> Vec<String> {
    let mut problems = Vec::new();
    for node in nodes.iter().filter(|it| !is_repaired(it, groups)) {
        let ClusterNode { id, address, .. } = node;
        if node.lost {
            let why = why_unrepaired(*id, groups, repair);
            problems.push(format!(
                "node {id} at {address}, which is lost or has an empty disk: {why}"
            ));
            continue;
        }

        if !node.answers {
            problems.push(format!(
                "node {id} at {address}, which does not answer: restart it, or check the network"
            ));
        }
        if node.slow {
            problems.push(format!("the disk of node {id}, whose fsyncs take more than a second: leadership moves to nodes with faster disks"));
        }
        if node.unreachable {
            problems.push(format!("other nodes to reach node {id} at {address}: check its firewall. It gives up leadership until then"));
        }
        if node.clock_ahead_ms != 0 {
            let error = super::warnings::clock_error(node.clock_ahead_ms);
            problems.push(format!("the clock of node {id}, which is {error} the others': check its time service. It gives up leadership until then"));
        }
        if node.leaves && node.replicas > 0 {
            problems.push(format!("node {id}, which was removed, to hand over its replicas: run `muster cluster apply`"));
        }
    }
    problems
}

fn cut_off_from_leader(found: &Observed) -> Option<String> {
    let (id, is_cut_off) = (found.id.0, found.status.as_ref()?.deaf);
    is_cut_off.then(|| format!("node {id} to reach the control leader: check its outbound firewall rules. It gives up leadership until then"))
}

fn stalled_controller(found: &Observed) -> Option<String> {
    let (id, is_stalled) = (found.id.0, found.status.as_ref()?.controller_stalled);
    is_stalled.then(|| format!("node {id} to be restarted: its rollout controller is stalled"))
}

fn stopped_replicas(found: &[Observed], names: &BTreeMap<u32, String>) -> Vec<String> {
    let mut problems = Vec::new();
    for Observed {
        id: NodeId(id),
        status,
        ..
    } in found
    {
        let groups = status.iter().flat_map(|report| &report.groups);
        for group in groups.filter(|group| !group.stopped.is_empty()) {
            let name = names.get(&group.group).map_or("", String::as_str);
            problems.push(format!(
                "node {id} to be restarted: its replica of {name} has stopped ({})",
                group.stopped
            ));
        }
    }
    problems
}

/// Reports pairs of nodes that this node can reach, but that cannot reach each other. The cluster then looks as if it
/// could lose a node, when it cannot.
fn disconnected_pairs(found: &[Observed]) -> Vec<String> {
    let answers = |id: &&u64| found.iter().any(|n| n.id.0 == **id && n.status.is_some());
    let mut pairs = BTreeSet::new();
    for report in found.iter().filter_map(|node| node.status.as_ref()) {
        let unheard = report.groups.iter().flat_map(|group| &group.unheard);
        let pair = |other: &u64| (report.node.min(*other), report.node.max(*other));
        pairs.extend(unheard.filter(answers).map(pair));
    }
    let problems = pairs.into_iter().map(|(one, other)| {
        format!("nodes {one} and {other} to reach each other: check the network between them, and stop no other node until then")
    });
    problems.collect()
}

/// The gateways that are connected to any node, sorted by name.
fn gateways(found: &[Observed]) -> Vec<ClusterGateway> {
    let mut gateways: BTreeMap<&str, ClusterGateway> = BTreeMap::new();
    for report in found.iter().filter_map(|node| node.status.as_ref()) {
        for GatewayDescription {
            name,
            address,
            by,
            region,
            ..
        } in &report.gateways
        {
            let gateway = gateways.entry(name).or_default();
            gateway.name.clone_from(name);
            gateway.region.clone_from(region);
            gateway.nodes.push(report.node);
            // A relayed stream has the address of the relaying node, not of the gateway.
            if *by == 0 {
                gateway.address.clone_from(address);
            }
        }
    }
    gateways.into_values().collect()
}

/// Reports the nodes that a gateway reaches only through another node, or not at all.
fn gateway_problems(gateway: &ClusterGateway, found: &[Observed]) -> Vec<String> {
    let label = match gateway.address.as_str() {
        "" => gateway.name.clone(),
        address => format!("{} at {address}", gateway.name),
    };
    let staying = found.iter().filter(|node| !node.removed);
    let missed = staying.filter_map(|node| {
        let report = node.status.as_ref()?;
        let how = match report.gateways.iter().find(|one| one.name == gateway.name) {
            Some(GatewayDescription { by: 0, .. }) => return None,
            Some(GatewayDescription { by, .. }) => {
                format!(" directly, instead of through node {by}")
            }
            None if report.names_gateways => {
                ", without which it cannot use the groups led there".to_owned()
            }
            None => return None,
        };
        Some(format!(
            "{label} to reach node {}{how}: check the network between them",
            node.id.0
        ))
    });
    missed.collect()
}

/// Reports the replicas whose data differs from the majority's.
fn diverged_replicas(group: &ClusterGroup) -> impl Iterator<Item = String> {
    group.differs.iter().map(|node| {
        let name = &group.name;
        format!(
            "node {node} to be replaced: its replica of {name} differs from the others. Run `muster cluster remove {node}`, then join a new node"
        )
    })
}

/// Reports replicas that differ with no majority. None should be replaced, because it may be the only correct copy.
fn disputed_replicas(group: &ClusterGroup) -> Option<String> {
    let nodes = group.disputed.iter().join(", ");
    (!nodes.is_empty()).then(|| format!(
            "a majority to say which replica of {} is right (in doubt: node {nodes}): bring all the group's nodes back and remove none. If every replica differs, restore a backup",
            group.name
    ))
}

fn count(groups: &[ClusterGroup], is: impl Fn(&ClusterGroup) -> bool) -> u32 {
    u32::try_from(groups.iter().filter(|group| is(group)).count()).unwrap_or(u32::MAX)
}

fn group(id: u32, name: &str, found: &[Observed]) -> ClusterGroup {
    let reports: Vec<(u64, &GroupDescription)> = found
        .iter()
        .filter_map(|node| {
            let mut groups = node.status.as_ref()?.groups.iter();
            Some((node.id.0, groups.find(|group| group.group == id)?))
        })
        .collect();
    let all = || reports.iter().map(|(_, group)| *group);
    // Trust the report with the highest term, and within that term one that knows the leader.
    let Some(newest) = all().max_by_key(|group| (group.term, group.leader != 0)) else {
        return ClusterGroup {
            name: name.to_owned(),
            ..ClusterGroup::default()
        };
    };
    let last_log = all().map(|group| group.last_log).max().unwrap_or(0);
    let replica = |node: &u64, votes: bool| {
        let report = reports.iter().find(|(id, _)| id == node);
        let applied = report.map_or(0, |(_, group)| group.applied);
        ClusterReplica {
            node: *node,
            votes,
            answers: report.is_some(),
            applied,
            behind: last_log.saturating_sub(applied),
        }
    };
    // Followers keep naming a dead leader until the next election, so only the leader's own report counts.
    let leads = reports.iter().find(|(node, group)| {
        *node == newest.leader && group.leader == *node && group.term == newest.term
    });
    let leads = leads.map(|(_, group)| *group);
    let voters = newest.voters.iter().map(|node| replica(node, true));
    let learners = newest.learners.iter().map(|node| replica(node, false));
    ClusterGroup {
        name: name.to_owned(),
        leader: leads.map_or(0, |group| group.leader),
        term: newest.term,
        last_log,
        replicas: voters.chain(learners).collect(),
        same_at: leads.map_or(0, |group| group.same_at),
        differs: leads.map(|group| group.differs.clone()).unwrap_or_default(),
        disputed: leads
            .map(|group| group.disputed.clone())
            .unwrap_or_default(),
        voters_before: half(newest.joint.first()),
        voters_after: half(newest.joint.last()),
        region: String::new(),
    }
}

fn half(joint: Option<&Voters>) -> Vec<u64> {
    joint.map(|half| half.nodes.clone()).unwrap_or_default()
}

/// Whether enough of a group's voters are reachable for it to have a leader.
pub fn has_quorum(group: &ClusterGroup) -> bool {
    !group.replicas.is_empty() && missing_quorum(group).is_none()
}

/// If the reachable voters are not a majority, returns the numbers of all voters and of reachable ones. During a
/// membership change, both the old and the new voters need a majority.
fn missing_quorum(group: &ClusterGroup) -> Option<(usize, usize)> {
    let all: Vec<u64> = group
        .replicas
        .iter()
        .filter(|r| r.votes)
        .map(|r| r.node)
        .collect();
    let halves = match group.voters_before.as_slice() {
        [] => [all.as_slice(), all.as_slice()],
        before => [before, group.voters_after.as_slice()],
    };
    let answers = |node: &&u64| group.replicas.iter().any(|r| r.node == **node && r.answers);
    let mut counts = halves
        .into_iter()
        .map(|voters| (voters.len(), voters.iter().filter(answers).count()));
    counts.find(|(voters, reachable)| *voters > 0 && *reachable <= voters / 2)
}

/// A group's most serious problem, if it has any.
fn group_problem(group: &ClusterGroup) -> Option<String> {
    if group.replicas.is_empty() {
        return Some(format!("{} to have a reachable replica", group.name));
    }
    if let Some((voters, reachable)) = missing_quorum(group) {
        let (name, quorum) = (&group.name, voters / 2 + 1);
        return Some(format!(
            "{name} to regain its quorum: {reachable} of {voters} voters reachable, {quorum} needed. It accepts no writes until then"
        ));
    }
    if group.leader == 0 {
        return Some(format!(
            "{} to elect a leader, or to reach its current leader",
            group.name
        ));
    }
    if !group.voters_after.is_empty() {
        return Some(format!(
            "{} to finish changing its voters to nodes {} (no action needed)",
            group.name,
            group.voters_after.iter().join(", ")
        ));
    }
    let behind = group
        .replicas
        .iter()
        .filter(|r| r.answers && r.behind > LAG_ENTRIES_MAX);
    let nodes = behind
        .map(|r| format!("node {} ({} entries behind)", r.node, r.behind))
        .join(", ");
    (!nodes.is_empty()).then(|| format!("replicas of {} to catch up: {nodes}", group.name))
}

#[cfg(test)]
mod tests {
    use proto::cluster::NodeDescription;

    use super::*;

    fn reporting(node: u64, leader: u64, term: u64, applied: u64) -> Observed {
        let group = GroupDescription {
            leader,
            term,
            last_log: applied,
            applied,
            voters: vec![1, 2, 3],
            ..GroupDescription::default()
        };
        Observed {
            id: NodeId(node),
            address: format!("127.0.0.1:{node}"),
            removed: false,
            lost: false,
            status: Some(NodeDescription {
                node,
                groups: vec![group],
                ..NodeDescription::default()
            }),
        }
    }

    fn unreachable_node(node: u64) -> Observed {
        Observed {
            status: None,
            ..reporting(node, 0, 0, 0)
        }
    }

    /// Nodes 1 to 3 vote, and no other can take a vote.
    fn of(found: &[Observed]) -> Cluster {
        let control = membership::GroupState {
            voters: [1, 2, 3].map(NodeId).into(),
            ..Default::default()
        };
        let repair = Repair {
            is_held: false,
            topology: Topology {
                groups: [(membership::CONTROL, control)].into(),
                ..Topology::default()
            },
        };
        view(
            "prod".into(),
            found,
            &BTreeMap::from([(0, "control".into())]),
            &repair,
        )
    }

    #[test]
    fn a_healthy_cluster_waits_for_nothing() {
        let cluster = of(&[
            reporting(1, 2, 7, 50),
            reporting(2, 2, 7, 51),
            reporting(3, 2, 7, 51),
        ]);
        assert_eq!(cluster.waits_for, Vec::<String>::new());
        let group = &cluster.groups[0];
        assert_eq!((group.leader, group.last_log), (2, 51));
        assert_eq!(group.replicas[0].behind, 1);
        assert_eq!((cluster.nodes[1].leads, cluster.nodes[0].leads), (1, 0));
    }

    #[test]
    fn a_gateway_that_reaches_a_node_only_through_another_one_is_named_with_both() {
        let mut found = [1, 2, 3].map(|node| reporting(node, 2, 7, 50));
        let gateway = |address: &str, by| GatewayDescription {
            name: "gateway-7".to_owned(),
            address: address.to_owned(),
            by,
            ..GatewayDescription::default()
        };
        let seen = [
            gateway("10.0.0.7", 0),
            gateway("10.0.0.1", 1),
            gateway("10.0.0.7", 0),
        ];
        for (node, gateway) in found.iter_mut().zip(seen) {
            node.status.as_mut().unwrap().gateways = vec![gateway];
        }
        let waits = "gateway-7 at 10.0.0.7 to reach node 2 directly, instead of through node 1: check the network between them";
        assert_eq!(of(&found).waits_for, [waits]);
    }

    #[test]
    fn a_gateway_is_listed_with_the_nodes_it_reaches_and_those_it_misses() {
        let mut found = [1, 2, 3].map(|node| reporting(node, 2, 7, 50));
        let (name, address) = ("gateway-7".to_owned(), "10.0.0.7".to_owned());
        found[0].status.as_mut().unwrap().gateways = vec![GatewayDescription {
            name: name.clone(),
            address: address.clone(),
            ..GatewayDescription::default()
        }];
        // Node 3 runs an older version, which does not report its gateways.
        found[1].status.as_mut().unwrap().names_gateways = true;
        let cluster = of(&found);
        let nodes = vec![1];
        assert_eq!(
            cluster.gateways,
            [ClusterGateway {
                name,
                address,
                nodes,
                region: String::new(),
            }]
        );
        let waits = "gateway-7 at 10.0.0.7 to reach node 2, without which it cannot use the groups led there: check the network between them";
        assert_eq!(cluster.waits_for, [waits]);
    }

    #[test]
    fn a_lost_node_is_a_problem_while_it_votes_and_a_warning_afterwards() {
        let lost = |node| Observed {
            lost: true,
            ..unreachable_node(node)
        };
        let voter = of(&[reporting(1, 1, 7, 50), reporting(2, 1, 7, 50), lost(3)]);
        assert!(voter.waits_for[0].starts_with("node 3 at "));
        assert!(voter.waits_for[0].ends_with("add a node to its region to take its replicas"));

        let spare = of(&[
            reporting(1, 1, 7, 50),
            reporting(2, 1, 7, 50),
            reporting(3, 1, 7, 50),
            lost(4),
        ]);
        assert_eq!(spare.waits_for, [""; 0]);
        assert!(spare.warnings[0].starts_with("node 4 is lost, and other nodes"));
    }

    #[test]
    fn a_stalled_controller_is_named() {
        let mut found = [1, 2, 3].map(|node| reporting(node, 1, 7, 50));
        found[1].status.as_mut().unwrap().controller_stalled = true;
        let waits = "node 2 to be restarted: its rollout controller is stalled";
        assert_eq!(of(&found).waits_for, [waits]);
    }

    #[test]
    fn a_replica_that_differs_is_named_with_what_to_do() {
        let mut found = [1, 2, 3].map(|node| reporting(node, 1, 7, 50));
        if let Some(report) = &mut found[0].status {
            report.groups[0].differs = vec![2];
        }
        let waits_for = of(&found).waits_for;
        assert!(
            waits_for[0].starts_with("node 2 to be replaced: its replica of control differs"),
            "{waits_for:?}"
        );
    }

    #[test]
    fn a_lost_quorum_is_reported_whichever_node_was_leader() {
        // The surviving node either followed a leader that has died, or was the leader itself.
        for left in [2, 1] {
            let cluster = of(&[
                reporting(1, left, 7, 50),
                unreachable_node(2),
                unreachable_node(3),
            ]);
            assert_eq!(
                cluster.waits_for.last().unwrap(),
                "control to regain its quorum: 1 of 3 voters reachable, 2 needed. It accepts no writes until then"
            );
        }
        let cluster = of(&[
            reporting(1, 2, 7, 50),
            unreachable_node(2),
            reporting(3, 2, 7, 50),
        ]);
        assert_eq!(
            cluster.waits_for.last().unwrap(),
            "control to elect a leader, or to reach its current leader"
        );
    }

    #[test]
    fn while_a_change_of_voters_is_unfinished_a_majority_of_both_halves_is_needed() {
        let half = |nodes: &[u64]| Voters {
            nodes: nodes.to_vec(),
        };
        let grows = |node| {
            let mut found = reporting(node, 2, 7, 50);
            for group in found
                .status
                .iter_mut()
                .flat_map(|report| &mut report.groups)
            {
                group.joint = vec![half(&[1]), half(&[1, 2, 3])];
            }
            found
        };
        let cluster = of(&[grows(1), grows(2), grows(3)]);
        let waits = "control to finish changing its voters to nodes 1, 2, 3 (no action needed)";
        assert_eq!(cluster.waits_for, [waits]);
        // Two of the three new voters are up, but the only old voter is down.
        let cluster = of(&[unreachable_node(1), grows(2), grows(3)]);
        assert_eq!(
            cluster.waits_for.last().unwrap(),
            "control to regain its quorum: 0 of 1 voters reachable, 1 needed. It accepts no writes until then"
        );
    }

    #[test]
    fn unreachable_nodes_elections_and_lagging_replicas_are_reported() {
        let cluster = of(&[
            reporting(1, 0, 8, 50_000),
            unreachable_node(2),
            reporting(3, 2, 7, 10),
        ]);
        assert_eq!(
            cluster.waits_for,
            [
                "node 2 at 127.0.0.1:2, which does not answer: restart it, or check the network",
                "control to elect a leader, or to reach its current leader",
            ]
        );
        let cluster = of(&[
            reporting(1, 1, 8, 50_000),
            reporting(2, 1, 8, 50_000),
            reporting(3, 1, 8, 10),
        ]);
        assert_eq!(
            cluster.waits_for,
            ["replicas of control to catch up: node 3 (49990 entries behind)"]
        );
    }
}
