//! The output of `muster cluster`.

use std::time::Duration;

use itertools::Itertools;
use proto::api;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{clean, indent, lines, or_dash, plural, thousands, timestamp};

pub fn status(cluster: &api::Cluster, style: &Style) -> String {
    let nodes = node_table(&cluster.nodes) + "\n" + &upkeep(cluster, style);
    let warning = |text: &String| format!("warning: {}\n", clean(text));
    let warnings: String = cluster.warnings.iter().map(warning).collect();
    let hold = cluster
        .repair_hold
        .as_ref()
        .map(repair_hold)
        .unwrap_or_default();
    let summary = health(cluster) + &warnings + &hold + &notes(&cluster.remarks) + "\n";
    summary + &nodes + &regions(cluster) + &gateways(&cluster.gateways) + &groups(cluster, style)
}

pub fn repair_hold(hold: &api::RepairHold) -> String {
    format!(
        "repair is held until {} by {} ({}); end that with `muster cluster resume-repair`\n",
        timestamp(hold.until_ms),
        clean(&hold.actor),
        or_dash(&hold.reason)
    )
}

fn health(cluster: &api::Cluster) -> String {
    let (name, source) = match cluster.name.as_str() {
        "" => ("this process".to_owned(), String::new()),
        name => (
            format!("cluster {}", clean(name)),
            format!(", according to node {}", cluster.answered_by),
        ),
    };
    match indent(&lines(&cluster.waits_for), 2).as_str() {
        "" => format!("{name} is healthy\n"),
        problems => format!("{name} is not healthy{source}. It is waiting for:\n{problems}"),
    }
}

fn node_table(nodes: &[api::ClusterNode]) -> String {
    let row = |node: &api::ClusterNode| {
        let state = match (node.answers, node.leaves) {
            (true, false) if node.slow => "slow disk",
            (true, false) if node.unreachable => "unreachable",
            (true, false) if node.clock_ahead_ms != 0 => "wrong clock",
            (true, false) => "answers",
            (true, true) => "leaves",
            (false, false) if node.lost => "lost",
            (false, false) => "silent",
            (false, true) => "gone",
        };
        vec![
            node.id.to_string(),
            or_dash(&node.address),
            state.to_owned(),
            node.leads.to_string(),
            node.replicas.to_string(),
            up(node),
            match node.commit.as_str() {
                "" => or_dash(&node.version),
                commit => clean(&format!("{} ({commit})", node.version)),
            },
        ]
    };
    let headers = [
        "NODE",
        "ADDRESS",
        "STATE",
        ">LEADS",
        ">REPLICAS",
        "UP",
        "VERSION",
    ];
    table(&headers, nodes.iter().map(row))
}

/// Only for `-o wide`, and only from a server that reports it.
fn upkeep(cluster: &api::Cluster, style: &Style) -> String {
    if !style.wide || cluster.storage_format == 0 {
        return String::new();
    }
    let row = |node: &api::ClusterNode| {
        let free = match node.disk_bytes {
            0 => "-".to_owned(),
            _ => format!("{} MiB", thousands(node.disk_free_bytes >> 20)),
        };
        let expires = timestamp(node.certificate_expires_ms);
        vec![node.id.to_string(), free, expires]
    };
    let headers = ["NODE", ">FREE DISK", "CERTIFICATE EXPIRES"];
    let nodes = table(&headers, cluster.nodes.iter().map(row));
    format!("{nodes}\nStorage format: {}\n\n", cluster.storage_format)
}

fn groups(cluster: &api::Cluster, style: &Style) -> String {
    let mut headers = vec!["GROUP", "LEADER", ">TERM", ">ENTRIES", "REPLICAS"];
    if style.wide {
        headers.extend(["APPLIED", "COMPARED"]);
    }
    let row = |group: &api::ClusterGroup| {
        let leader = match group.leader {
            0 => "none".to_owned(),
            node => format!("node {node}"),
        };
        let mut row = vec![
            clean(&group.name),
            leader,
            group.term.to_string(),
            group.last_log.to_string(),
            replicas(group),
        ];
        if style.wide {
            row.extend([applied(group), compared(group)]);
        }
        row
    };
    table(&headers, cluster.groups.iter().map(row))
}

/// Empty unless the cluster uses regions or zones.
fn regions(cluster: &api::Cluster) -> String {
    let is_plain = |node: &api::ClusterNode| {
        ["", state::layout::DEFAULT_REGION].contains(&node.region.as_str())
            && node.zone.is_empty()
            && !node.control_only
    };
    if cluster.regions.len() < 2 && cluster.nodes.iter().all(is_plain) {
        return String::new();
    }
    let describe = |node: &api::ClusterNode| {
        let role = if node.control_only {
            "no partitions"
        } else {
            ""
        };
        let notes = [node.zone.as_str(), role].into_iter();
        match notes.filter(|note| !note.is_empty()).join(", ").as_str() {
            "" => node.id.to_string(),
            notes => format!("{} ({})", node.id, clean(notes)),
        }
    };
    let row = |region: &api::ClusterRegion| {
        let nodes = cluster
            .nodes
            .iter()
            .filter(|node| node.region == region.name);
        let gateways = cluster
            .gateways
            .iter()
            .filter(|gateway| gateway.region == region.name);
        vec![
            clean(&region.name),
            format!(
                "{} of {} available",
                region.available_partitions, region.partitions
            ),
            region.replication_factor.to_string(),
            gateways.count().to_string(),
            or_dash(&nodes.map(describe).join(", ")),
        ]
    };
    let headers = [
        "REGION",
        "PARTITIONS",
        ">REPLICATION",
        ">GATEWAYS",
        "NODES (ZONE)",
    ];
    table(&headers, cluster.regions.iter().map(row)) + "\n"
}

/// Empty for `muster serve`, which has no separate gateways.
fn gateways(gateways: &[api::ClusterGateway]) -> String {
    if gateways.is_empty() {
        return String::new();
    }
    let row = |gateway: &api::ClusterGateway| {
        vec![
            clean(&gateway.name),
            or_dash(&gateway.address),
            gateway.nodes.iter().join(", "),
        ]
    };
    table(
        &["GATEWAY", "HOST", "REACHES NODES"],
        gateways.iter().map(row),
    ) + "\n"
}

pub fn plan(plan: &api::ClusterPlan, _: &Style) -> String {
    let mut text = steps(plan);
    match plan.steps.as_slice() {
        [] if !plan.undrained.is_empty() => text.push_str("no replica can be moved yet\n"),
        [] => text.push_str("nothing to move: all groups are correctly placed\n"),
        _ => text.push_str(&format!(
            "plan {}; next: muster cluster apply\n",
            clean(&plan.id)
        )),
    }
    text
}

/// The numbered steps of a rebalancing plan, followed by the server's notes.
pub fn steps(plan: &api::ClusterPlan) -> String {
    let steps = (1..).zip(&plan.steps);
    let steps = steps.map(|(number, step)| format!("{number:>3}. {}\n", clean(step)));
    steps.collect::<String>() + &notes(&plan.remarks)
}

fn notes(remarks: &[String]) -> String {
    let note = |remark: &String| format!("note: {}\n", clean(remark));
    remarks.iter().map(note).collect()
}

pub fn progress(progress: &api::ClusterProgress) -> String {
    let state = if progress.done { "done" } else { "…" };
    format!(
        "{:>3}/{} {} {state}",
        progress.number,
        progress.of,
        clean(&progress.step)
    )
}

pub fn removed(node: u64, response: &api::RemoveNodeResponse) -> String {
    let then = match response.answers {
        true => "; stop its process after that",
        false => "",
    };
    let notes = notes(&response.remarks);
    format!(
        "node {node} is being removed\n{notes}next: muster cluster apply moves its replicas{then}\n"
    )
}

pub fn abandoned(region: &str, response: &api::AbandonRegionResponse) -> String {
    let mut text = match response.partitions.len() as u64 {
        0 => format!("region {region} was abandoned already\n"),
        count => format!(
            "region {region} is abandoned: {} discarded\n",
            plural(count, "partition")
        ),
    };
    if !response.removed_nodes.is_empty() {
        text.push_str(&format!("removed {}\n", nodes(&response.removed_nodes)));
    }
    for id in response.halted_rollouts.iter().map(|id| clean(id)) {
        text.push_str(&format!(
            "rollout {id} is halted because it has no canary left: start a new one\n"
        ));
    }
    text + "next: muster cluster apply; point the region's agents at other gateways, or give it new nodes\n"
}

/// For example `node 3` or `nodes 3, 4`.
pub fn nodes(ids: &[u64]) -> String {
    let noun = if ids.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", ids.iter().join(", "))
}

fn up(node: &api::ClusterNode) -> String {
    match node.answers {
        true => humantime::format_duration(Duration::from_secs(node.running_ms / 1000)).to_string(),
        false => "-".to_owned(),
    }
}

/// Counts the reachable voters and the learners, such as `2 of 3 voters, 1 learner`.
fn replicas(group: &api::ClusterGroup) -> String {
    let voters = group.replicas.iter().filter(|replica| replica.votes);
    let reachable = voters.clone().filter(|replica| replica.answers).count();
    let mut text = format!("{reachable} of {} voters", voters.count());
    let learners = group
        .replicas
        .iter()
        .filter(|replica| !replica.votes)
        .count();
    if learners > 0 {
        text += &format!(", {}", plural(learners as u64, "learner"));
    }
    text
}

/// The result of the last consistency check between the group's replicas.
fn compared(group: &api::ClusterGroup) -> String {
    match (group.differs.as_slice(), group.same_at) {
        ([], _) if !group.disputed.is_empty() => "disputed".to_owned(),
        ([], 0) => "not yet".to_owned(),
        ([], index) => format!("same at {index}"),
        (nodes, _) => format!("node {} differs", nodes.iter().join(", ")),
    }
}

fn applied(group: &api::ClusterGroup) -> String {
    let replica = |replica: &api::ClusterReplica| match (replica.answers, replica.behind) {
        (false, _) => format!("{}: silent", replica.node),
        (true, 0) => format!("{}: all", replica.node),
        (true, behind) => format!("{}: {behind} behind", replica.node),
    };
    group.replicas.iter().map(replica).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_says_first_what_the_cluster_waits_for() {
        let replica = |node, answers| api::ClusterReplica {
            node,
            votes: true,
            answers,
            applied: 12,
            behind: 0,
        };
        let cluster = api::Cluster {
            repair_hold: None,
            name: "prod".into(),
            nodes: vec![
                api::ClusterNode {
                    id: 1,
                    address: "10.0.0.1:4322".into(),
                    answers: true,
                    version: "0.1.0".into(),
                    commit: "4d866a5".into(),
                    leads: 1,
                    replicas: 1,
                    running_ms: 61_000,
                    ..Default::default()
                },
                api::ClusterNode {
                    id: 2,
                    address: "10.0.0.2:4322".into(),
                    replicas: 1,
                    ..Default::default()
                },
            ],
            groups: vec![api::ClusterGroup {
                name: "control".into(),
                leader: 1,
                term: 4,
                last_log: 12,
                replicas: vec![replica(1, true), replica(2, false)],
                ..Default::default()
            }],
            waits_for: vec!["node 2 at 10.0.0.2:4322, which does not answer".into()],
            gateways: vec![api::ClusterGateway {
                name: "gateway-7".into(),
                address: "10.0.0.7".into(),
                nodes: vec![1],
                ..Default::default()
            }],
            regions: vec![],
            abandoned_groups: vec![],
            answered_by: 1,
            remarks: vec!["2 nodes left".into()],
            warnings: vec!["--keep-audit differs".into()],
            storage_format: 2,
        };
        assert_eq!(
            status(&cluster, &Style::default()),
            "\
cluster prod is not healthy, according to node 1. It is waiting for:
  node 2 at 10.0.0.2:4322, which does not answer
warning: --keep-audit differs
note: 2 nodes left

NODE   ADDRESS         STATE     LEADS   REPLICAS   UP      VERSION
1      10.0.0.1:4322   answers       1          1   1m 1s   0.1.0 (4d866a5)
2      10.0.0.2:4322   silent        0          1   -       -

GATEWAY     HOST       REACHES NODES
gateway-7   10.0.0.7   1

GROUP     LEADER   TERM   ENTRIES   REPLICAS
control   node 1      4        12   1 of 2 voters
"
        );
        let wide = Style::wide();
        assert!(status(&cluster, &wide).contains("Storage format: 2"));
        assert!(status(&cluster, &wide).contains("1: all, 2: silent"));
        assert!(status(&cluster, &wide).contains("not yet"));
    }
}
