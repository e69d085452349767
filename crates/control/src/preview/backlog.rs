//! Warns of agents that would restart with a backlog in memory, with queues that Muster cannot see, or while losing data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::rollout::PlanSpec;
use partition::client::Query;
use partition::ledger::now_ms;
use partition::{Candidate, Partition};
use primitives::digest::Digest;
use primitives::duration::duration_text;
use primitives::wording::plural;
use proto::api::{FamilyPreview, Finding, FindingKind, RestartRisk};
use proto::store::Link;
use proto::uid::Uid;
use state::inventory::Row;

use crate::context::Context;
use crate::revisions::checks::warning;

/// The agents that would restart.
#[derive(serde::Serialize, serde::Deserialize)]
enum Restarting {
    Agents(Vec<Uid>),
    /// Role names by family.
    Roles(BTreeMap<String, BTreeSet<String>>),
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Found {
    backlog: Group,
    losing: Group,
    /// Agents that have memory queues and send no metrics.
    unseen: u64,
    /// Agents with a backlog in a persistent queue.
    repeating: u64,
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Group {
    agents: u64,
    /// A component and the name of its agent.
    example: Option<String>,
}

impl Group {
    fn add(&mut self, partition: &Partition, uid: Uid, component: &str) {
        self.agents += 1;
        if self.example.is_none() {
            let name = partition.index().read().row(&uid).map(Row::name);
            self.example = name.map(|name| format!("{component} on {name}"));
        }
    }

    fn merge(&mut self, other: Group) {
        self.agents += other.agents;
        self.example = self.example.take().or(other.example);
    }

    fn text(self) -> Option<String> {
        let some = if self.agents > 1 { "e.g. " } else { "" };
        Some(format!(
            "{} ({some}{})",
            plural(self.agents, "agent"),
            self.example?
        ))
    }
}

impl Restarting {
    /// The connected ones, grouped by their effective config and last delivery.
    fn by_config(&self, partition: &Partition) -> Vec<Vec<Uid>> {
        let columns = partition.index().read();
        let mut groups: BTreeMap<(Option<Digest>, &Arc<str>), Vec<Uid>> = BTreeMap::new();
        let rows: Vec<&Row> = match self {
            Restarting::Agents(uids) => uids.iter().filter_map(|it| columns.row(it)).collect(),
            Restarting::Roles(roles) => {
                let changes = |(family, role): (&str, &str)| {
                    roles.get(family).is_some_and(|it| it.contains(role))
                };
                let rows = columns.agents();
                rows.filter(|row| row.owner().is_some_and(changes))
                    .collect()
            }
        };
        for row in rows.into_iter().filter(|row| row.link == Link::Connected) {
            let key = (row.delivery.as_ref().map(|it| it.hash), &row.effective);
            groups.entry(key).or_default().push(row.uid);
        }
        groups.into_values().collect()
    }
}

partition::client::register!(Restarting, "backlogs");

impl Query for Restarting {
    type Reply = Found;

    fn run(&self, partition: &Partition) -> Found {
        let (mut found, now_ms) = (Found::default(), now_ms());
        for uids in self.by_config(partition) {
            let Some((_, example)) = uids.iter().find_map(|uid| partition.agent(*uid).ok()?) else {
                continue;
            };
            let configs = partition.exporters_of(&example);
            for uid in uids {
                let (is_seen, losing) = {
                    let usages = partition.usages();
                    let current = usages.series(uid).and_then(|it| it.current(now_ms));
                    (current.is_some(), usages.losing_component(uid, now_ms))
                };
                found.repeating += u64::from(!partition.backlogs_on_disk(uid, &configs).is_empty());
                if !is_seen {
                    found.unseen += u64::from(configs.running.exporters.has_memory_queue());
                } else if let Some(id) = partition.backlogs(uid, &configs).first() {
                    found.backlog.add(partition, uid, &format!("exporter {id}"));
                } else if let Some(component) = losing {
                    found.losing.add(partition, uid, &component);
                }
            }
        }
        found
    }
}

/// For a family's preview. `candidates` are by partition.
pub(super) fn of_members(
    cx: &Context,
    candidates: &[Vec<Candidate>],
    risks: &[RestartRisk],
    plan: &PlanSpec,
    back: bool,
) -> Vec<Finding> {
    let restarts =
        |it: &&Candidate| it.role.is_some() && !(it.unchanged || it.pinned || it.refuses);
    let query = |all: &Vec<Candidate>| {
        Restarting::Agents(all.iter().filter(restarts).map(|it| it.uid).collect())
    };
    let queries: Vec<_> = candidates.iter().map(query).enumerate().collect();
    warnings(
        cx.scatter(&queries).into_iter().flatten(),
        risks,
        plan,
        back,
    )
}

/// For an overlay's preview.
pub(crate) fn of_families(
    cx: &Context,
    families: &[FamilyPreview],
    plan: &PlanSpec,
    back: bool,
) -> Vec<Finding> {
    let roles = |it: &FamilyPreview| it.roles.iter().map(|it| it.role.clone()).collect();
    let roles = families.iter().map(|it| (it.family.clone(), roles(it)));
    warnings(
        cx.gather(&Restarting::Roles(roles.collect())),
        &[],
        plan,
        back,
    )
}

fn warnings(
    replies: impl Iterator<Item = Found>,
    risks: &[RestartRisk],
    plan: &PlanSpec,
    back: bool,
) -> Vec<Finding> {
    let mut all = Found::default();
    for found in replies {
        all.backlog.merge(found.backlog);
        all.losing.merge(found.losing);
        all.unseen += found.unseen;
        all.repeating += found.repeating;
    }
    let wait = match plan.drain_ms() {
        timeout_ms @ 1.. if !back => format!(
            "Each offer waits up to {} for it to drain, unless it changes that exporter",
            duration_text(timeout_ms)
        ),
        _ => "This rollout does not wait for it".to_owned(),
    };
    let messages = [
        (all.backlog.text()).map(|agents| format!("a restart would drop the backlog in memory of {agents}. {wait}")),
        (all.losing.text()).map(|agents| format!("data is already stuck or lost on {agents}, so the flow check may not verify the change there")),
        (all.repeating > 0).then(|| {
            let agents = plural(all.repeating, "agent");
            match risks.iter().find(|it| it.kind == "abandoned queue" && !it.rollback) {
                Some(risk) => format!("there is a backlog on the disk of {agents}, and this change would strand that of {}. {wait}", risk.component),
                None => format!("a restart keeps what is queued on the disk of {agents}, but may send some records twice"),
            }
        }),
        (all.unseen > 0).then(|| {
            format!(
                "a restart drops what is queued in memory, and there are no queue metrics of {}",
                plural(all.unseen, "agent")
            )
        }),
    ];
    (messages
        .into_iter()
        .flatten()
        .map(|it| warning(FindingKind::Agents, "", it)))
    .collect()
}
