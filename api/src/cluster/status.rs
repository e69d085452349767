//! Is the cluster healthy, and what does it wait for: a function of what its nodes say.

use std::collections::{BTreeMap, BTreeSet};

use node::cluster::members::Found;
use proto::api::{Cluster, ClusterGateway, ClusterGroup, ClusterNode, ClusterReplica};
use proto::cluster::{GatewayDescription, GroupDescription, Voters};

/// A replica that is so many entries behind is catching up.
const BEHIND: u64 = 10_000;

/// The cluster of this name, with its groups by number.
pub(super) fn view(name: String, found: &[Found], names: &BTreeMap<u32, &str>) -> Cluster {
    let groups = names
        .iter()
        .map(|(id, name)| group(*id, name, found))
        .collect::<Vec<_>>();
    let node = |node: &Found| ClusterNode {
        id: node.id,
        address: node.address.clone(),
        answers: node.says.is_some(),
        version: node
            .says
            .as_ref()
            .map(|says| says.version.clone())
            .unwrap_or_default(),
        commit: node
            .says
            .as_ref()
            .map(|says| says.commit.clone())
            .unwrap_or_default(),
        running_ms: node.says.as_ref().map_or(0, |says| says.running_ms),
        leaves: node.leaves,
        slow: node.says.as_ref().is_some_and(|says| says.slow),
        leads: count(&groups, |group| group.leader == node.id),
        replicas: count(&groups, |group| {
            group.replicas.iter().any(|r| r.node == node.id)
        }),
        ..ClusterNode::default()
    };
    let nodes: Vec<_> = found.iter().map(node).collect();
    let mut waits_for: Vec<String> = nodes.iter().filter(|n| !n.answers).map(silent).collect();
    let slow = nodes.iter().filter(|node| node.slow);
    waits_for.extend(slow.map(|node| {
        format!(
            "the disk of node {}, whose fsyncs take more than a second: leadership moves to nodes with faster disks",
            node.id
        )
    }));
    let leaving = nodes.iter().filter(|node| node.leaves && node.replicas > 0);
    waits_for.extend(leaving.map(|node| {
        format!(
            "node {}, which was removed, to hand over its replicas: `muster cluster apply`",
            node.id
        )
    }));
    waits_for.extend(groups.iter().filter_map(lacks));
    waits_for.extend(unreached(found));
    let stopped = found.iter().flat_map(|node| {
        node.says
            .iter()
            .flat_map(|says| &says.groups)
            .map(|g| (node.id, g))
    });
    waits_for.extend(
        stopped
            .filter(|(_, g)| !g.stopped.is_empty())
            .map(|(id, group)| {
                let name = names.get(&group.group).copied().unwrap_or("");
                format!(
                    "node {id} to be restarted: its replica of {name} has stopped: {}",
                    group.stopped
                )
            }),
    );
    waits_for.extend(groups.iter().flat_map(differs));
    waits_for.extend(groups.iter().filter_map(dispute));
    let gateways = gateways(found);
    waits_for.extend(gateways.iter().flat_map(|gateway| misses(gateway, found)));
    Cluster {
        name,
        nodes,
        groups,
        gateways,
        waits_for,
        ..Cluster::default()
    }
}

/// Nodes that answer here, and not each other: it looks as if a node could be spared, and none can.
fn unreached(found: &[Found]) -> Vec<String> {
    let answers = |id: &&u64| found.iter().any(|n| n.id == **id && n.says.is_some());
    let mut pairs = BTreeSet::new();
    for says in found.iter().filter_map(|node| node.says.as_ref()) {
        let unheard = says.groups.iter().flat_map(|group| &group.unheard);
        let pair = |other: &u64| (says.node.min(*other), says.node.max(*other));
        pairs.extend(unheard.filter(answers).map(pair));
    }
    let told = pairs.into_iter().map(|(one, other)| {
        format!("nodes {one} and {other} to reach each other: check the network between them, and stop no other node until then")
    });
    told.collect()
}

/// Those that any node has a stream of, by name.
fn gateways(found: &[Found]) -> Vec<ClusterGateway> {
    let mut gateways: BTreeMap<&str, ClusterGateway> = BTreeMap::new();
    for says in found.iter().filter_map(|node| node.says.as_ref()) {
        for GatewayDescription {
            name,
            address,
            by,
            region,
        } in &says.gateways
        {
            let gateway = gateways.entry(name).or_default();
            gateway.name.clone_from(name);
            gateway.region.clone_from(region);
            gateway.nodes.push(says.node);
            // Otherwise it is the address of who passes it on.
            if *by == 0 {
                gateway.address.clone_from(address);
            }
        }
    }
    gateways.into_values().collect()
}

/// Nodes that a gateway reaches only by way of another one, or not at all.
fn misses(gateway: &ClusterGateway, found: &[Found]) -> Vec<String> {
    let who = match gateway.address.as_str() {
        "" => gateway.name.clone(),
        address => format!("{} at {address}", gateway.name),
    };
    let staying = found.iter().filter(|node| !node.leaves);
    let missed = staying.filter_map(|node| {
        let says = node.says.as_ref()?;
        let how = match says.gateways.iter().find(|one| one.name == gateway.name) {
            Some(GatewayDescription { by: 0, .. }) => return None,
            Some(GatewayDescription { by, .. }) => format!(" itself, instead of through node {by}"),
            None if says.names_gateways => {
                ", which it needs for the groups that node leads".to_owned()
            }
            None => return None,
        };
        Some(format!(
            "{who} to reach node {}{how}: check the network between them",
            node.id
        ))
    });
    missed.collect()
}

/// What is to be done about replicas that are not what they should be.
fn differs(group: &ClusterGroup) -> impl Iterator<Item = String> {
    group.differs.iter().map(|node| {
        let name = &group.name;
        format!(
            "node {node} to be replaced: its replica of {name} differs from the others; `muster cluster remove {node}`, and join a new one"
        )
    })
}

/// Nobody is to be replaced for it: that may be the only good copy.
fn dispute(group: &ClusterGroup) -> Option<String> {
    let nodes: Vec<String> = group.disputed.iter().map(u64::to_string).collect();
    (!nodes.is_empty()).then(|| format!(
            "a majority to say which replica of {} is right (in doubt: node {}): remove none of them, and bring all its nodes back; if they all differ, restore a backup",
            group.name, nodes.join(", ")
    ))
}

fn count(groups: &[ClusterGroup], is: impl Fn(&ClusterGroup) -> bool) -> u32 {
    u32::try_from(groups.iter().filter(|group| is(group)).count()).unwrap_or(u32::MAX)
}

fn group(id: u32, name: &str, found: &[Found]) -> ClusterGroup {
    let mut said: Vec<(u64, &GroupDescription)> = Vec::new();
    for node in found {
        let groups = node.says.iter().flat_map(|says| &says.groups);
        said.extend(
            groups
                .filter(|group| group.group == id)
                .map(|group| (node.id, group)),
        );
    }
    // The word of the highest term counts; in it, of who knows the leader.
    let newest = said
        .iter()
        .map(|(_, group)| *group)
        .max_by_key(|group| (group.term, group.leader != 0));
    let Some(newest) = newest else {
        return ClusterGroup {
            name: name.to_owned(),
            ..ClusterGroup::default()
        };
    };
    let last_log = said
        .iter()
        .map(|(_, group)| group.last_log)
        .max()
        .unwrap_or(0);
    let replica = |node: &u64, votes: bool| {
        let says = said
            .iter()
            .find(|(id, _)| id == node)
            .map(|(_, group)| *group);
        let applied = says.map_or(0, |group| group.applied);
        ClusterReplica {
            node: *node,
            votes,
            answers: says.is_some(),
            applied,
            behind: last_log.saturating_sub(applied),
        }
    };
    // Who follows a leader that has died may name it until there is another one.
    let leads = said.iter().find(|(node, group)| {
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

fn silent(node: &ClusterNode) -> String {
    format!(
        "node {} at {}, which does not answer",
        node.id, node.address
    )
}

/// Whether enough of a group's voters are reachable for it to have a leader.
pub(super) fn has_quorum(group: &ClusterGroup) -> bool {
    !group.replicas.is_empty() && lacking_voters(group).is_none()
}

/// The number of voters and of reachable voters, if those are no majority.
fn lacking_voters(group: &ClusterGroup) -> Option<(usize, usize)> {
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
    counts.find(|(voters, answer)| *voters > 0 && *answer <= voters / 2)
}

/// What a group waits for.
fn lacks(group: &ClusterGroup) -> Option<String> {
    if group.replicas.is_empty() {
        return Some(format!("{} to have a reachable replica", group.name));
    }
    if let Some((voters, answer)) = lacking_voters(group) {
        return Some(format!(
            "{} to have {} of its {voters} voters, of which {answer} are reachable: it accepts no writes until then",
            group.name,
            voters / 2 + 1
        ));
    }
    if group.leader == 0 {
        return Some(format!(
            "{} to elect a leader, or to reach its current leader",
            group.name
        ));
    }
    if !group.voters_after.is_empty() {
        let after: Vec<String> = group.voters_after.iter().map(u64::to_string).collect();
        return Some(format!(
            "{} to finish changing its voters to nodes {} (no action needed)",
            group.name,
            after.join(", ")
        ));
    }
    let behind = group
        .replicas
        .iter()
        .filter(|r| r.answers && r.behind > BEHIND);
    let behind: Vec<String> = behind
        .map(|r| format!("node {} ({} entries)", r.node, r.behind))
        .collect();
    (!behind.is_empty()).then(|| format!("{} to be caught up by {}", group.name, behind.join(", ")))
}

#[cfg(test)]
mod tests {
    use proto::cluster::NodeDescription;

    use super::*;

    fn says(node: u64, leader: u64, term: u64, applied: u64) -> Found {
        let group = GroupDescription {
            leader,
            term,
            last_log: applied,
            applied,
            voters: vec![1, 2, 3],
            ..GroupDescription::default()
        };
        Found {
            id: node,
            address: format!("127.0.0.1:{node}"),
            leaves: false,
            says: Some(NodeDescription {
                node,
                groups: vec![group],
                ..NodeDescription::default()
            }),
        }
    }

    fn silent(node: u64) -> Found {
        Found {
            says: None,
            ..says(node, 0, 0, 0)
        }
    }

    fn of(found: &[Found]) -> Cluster {
        view("prod".into(), found, &BTreeMap::from([(0, "control")]))
    }

    #[test]
    fn a_cluster_with_everybody_there_waits_for_nothing() {
        let cluster = of(&[says(1, 2, 7, 50), says(2, 2, 7, 51), says(3, 2, 7, 51)]);
        assert_eq!(cluster.waits_for, Vec::<String>::new());
        let group = &cluster.groups[0];
        assert_eq!((group.leader, group.last_log), (2, 51));
        assert_eq!(group.replicas[0].behind, 1);
        assert_eq!((cluster.nodes[1].leads, cluster.nodes[0].leads), (1, 0));
    }

    #[test]
    fn a_gateway_that_reaches_a_node_only_through_another_one_is_named_with_both() {
        let mut found = [says(1, 2, 7, 50), says(2, 2, 7, 50), says(3, 2, 7, 50)];
        let gateway = |address: &str, by| GatewayDescription {
            name: "gateway-7".to_owned(),
            address: address.to_owned(),
            by,
            region: String::new(),
        };
        let seen = [
            gateway("10.0.0.7", 0),
            gateway("10.0.0.1", 1),
            gateway("10.0.0.7", 0),
        ];
        for (node, gateway) in found.iter_mut().zip(seen) {
            node.says.as_mut().unwrap().gateways = vec![gateway];
        }
        let waits = "gateway-7 at 10.0.0.7 to reach node 2 itself, instead of through node 1: check the network between them";
        assert_eq!(of(&found).waits_for, [waits]);
    }

    #[test]
    fn a_gateway_is_listed_with_the_nodes_that_it_reaches_and_missed_by_those_that_would_name_it() {
        let mut found = [says(1, 2, 7, 50), says(2, 2, 7, 50), says(3, 2, 7, 50)];
        let (name, address) = ("gateway-7".to_owned(), "10.0.0.7".to_owned());
        found[0].says.as_mut().unwrap().gateways = vec![GatewayDescription {
            name: name.clone(),
            address: address.clone(),
            ..GatewayDescription::default()
        }];
        // The third is of an older version.
        found[1].says.as_mut().unwrap().names_gateways = true;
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
        let waits = "gateway-7 at 10.0.0.7 to reach node 2, which it needs for the groups that node leads: check the network between them";
        assert_eq!(cluster.waits_for, [waits]);
    }

    #[test]
    fn a_replica_that_differs_is_named_with_what_to_do() {
        let mut found = [says(1, 1, 7, 50), says(2, 1, 7, 50), says(3, 1, 7, 50)];
        if let Some(says) = &mut found[0].says {
            says.groups[0].differs = vec![2];
        }
        let waits_for = of(&found).waits_for;
        assert!(
            waits_for[0].starts_with("node 2 to be replaced: its replica of control differs"),
            "{waits_for:?}"
        );
    }

    #[test]
    fn without_a_majority_nothing_changes_whoever_is_held_for_the_leader() {
        // The one that is left was led by a node that has died, or leads those that are gone.
        for left in [2, 1] {
            let cluster = of(&[says(1, left, 7, 50), silent(2), silent(3)]);
            assert_eq!(
                cluster.waits_for.last().unwrap(),
                "control to have 2 of its 3 voters, of which 1 are reachable: it accepts no writes until then"
            );
        }
        let cluster = of(&[says(1, 2, 7, 50), silent(2), says(3, 2, 7, 50)]);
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
            let mut found = says(node, 2, 7, 50);
            for group in found.says.iter_mut().flat_map(|says| &mut says.groups) {
                group.joint = vec![half(&[1]), half(&[1, 2, 3])];
            }
            found
        };
        let cluster = of(&[grows(1), grows(2), grows(3)]);
        let waits = "control to finish changing its voters to nodes 1, 2, 3 (no action needed)";
        assert_eq!(cluster.waits_for, [waits]);
        // Two of three are there, and the one that voted before is not.
        let cluster = of(&[silent(1), grows(2), grows(3)]);
        assert_eq!(
            cluster.waits_for.last().unwrap(),
            "control to have 1 of its 1 voters, of which 0 are reachable: it accepts no writes until then"
        );
    }

    #[test]
    fn what_is_missing_is_named_with_what_it_keeps_from_happening() {
        let cluster = of(&[says(1, 0, 8, 50_000), silent(2), says(3, 2, 7, 10)]);
        assert_eq!(
            cluster.waits_for,
            [
                "node 2 at 127.0.0.1:2, which does not answer",
                "control to elect a leader, or to reach its current leader",
            ]
        );
        let cluster = of(&[
            says(1, 1, 8, 50_000),
            says(2, 1, 8, 50_000),
            says(3, 1, 8, 10),
        ]);
        assert_eq!(
            cluster.waits_for,
            ["control to be caught up by node 3 (49990 entries)"]
        );
    }
}
