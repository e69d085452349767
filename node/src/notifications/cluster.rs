//! Finds that Muster's own cluster is unhealthy.

use itertools::Itertools;
use membership::observe::{self, Observed, why_unfit};
use proto::api::ClusterEvent;
use proto::api::event::Data;

use super::event::{Condition, key, one_line};
use crate::cluster::{status, warnings};
use crate::local::Node;

const PROBLEMS_MAX: usize = 20;

/// At most one condition. It is new only if other nodes are at fault, because one node can cause a problem in every group.
pub(super) async fn conditions(node: &Node) -> Vec<Condition> {
    let found = observe::nodes(node).await;
    let mut cluster = status::of(node, &found);
    warnings::add(&mut cluster, node, &found);
    let Some(first) = cluster.waits_for.first() else {
        return vec![];
    };

    let is_at_fault = |it: &&Observed| it.status.as_ref().is_none_or(|it| why_unfit(it).is_some());
    let nodes = Vec::from_iter(found.iter().filter(is_at_fault).map(|it| it.id.0));
    let problems = cluster.waits_for.iter().take(PROBLEMS_MAX);
    vec![Condition {
        key: key(&[&nodes.iter().join(" ")]),
        text: one_line(&format!("Muster's cluster is waiting for {first}")),
        data: Data::Cluster(ClusterEvent {
            nodes,
            problems: problems.map(|it| one_line(it)).collect(),
        }),
    }]
}
