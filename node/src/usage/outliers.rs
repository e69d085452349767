//! Sorts the fleet into peer groups, and finds the outliers of each.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use fleet::usage::outliers::{Finding, GROUP_MIN, Profile, find};
use partition::Partition;
use partition::client::Query;
use partition::ledger::now_ms;
use proto::uid::Uid;
use state::inventory::Row;

use super::queries::{Scope, live_series};
use crate::local::Node;

/// An agent that uses much more of one resource than its peers at similar load.
#[derive(Clone, Debug)]
pub struct Outlier {
    pub uid: Uid,
    /// The agent's name.
    pub name: String,
    /// `family/role`, or the collector's name and version for an unassigned agent.
    pub peer_group: String,
    pub finding: Finding,
}

/// The outliers in a scope, highest ratio first.
#[derive(Default)]
pub struct Comparison {
    pub outliers: Vec<Outlier>,
    pub compared: u64,
    /// Agents with current usage, but too little history or too few peers.
    pub not_compared: u64,
}

/// Every outlier in the fleet, highest ratio first. An agent can appear once for CPU and once for memory. Reads every
/// agent, so call it away from the threads that answer agents.
pub fn outliers(node: &Node) -> Vec<Outlier> {
    compare(node, &Scope::default()).outliers
}

/// The outliers among the agents in `scope`. Their peers come from the whole fleet.
pub fn compare(node: &Node, scope: &Scope) -> Comparison {
    compare_members(
        node,
        &Members {
            scope: scope.clone(),
            only: None,
        },
    )
}

/// In what one agent is an outlier.
pub fn outliers_of(node: &Node, uid: Uid) -> Vec<Outlier> {
    let Ok(Some((group, _))) = node.client_of(uid).query(&Identify(uid)) else {
        return Vec::new();
    };
    let members = Members {
        scope: Scope::default(),
        only: Some(group),
    };
    let mut outliers = compare_members(node, &members).outliers;
    outliers.retain(|outlier| outlier.uid == uid);
    outliers
}

fn compare_members(node: &Node, members: &Members) -> Comparison {
    let mut comparison = Comparison::default();
    let mut groups: BTreeMap<Group, Vec<(usize, Member)>> = BTreeMap::new();
    for (partition, reply) in node.gather_each(members).into_iter().enumerate() {
        let (reply, too_new) = reply.unwrap_or_default();
        comparison.not_compared += too_new;
        for (group, members) in reply {
            groups
                .entry(group)
                .or_default()
                .extend(members.into_iter().map(|member| (partition, member)));
        }
    }
    let (mut queries, mut findings) = (Vec::new(), Vec::new());
    for (group, members) in groups {
        let in_scope = members.iter().filter(|(_, member)| member.in_scope).count() as u64;
        if members.len() < GROUP_MIN {
            comparison.not_compared += in_scope;
        } else if in_scope > 0 {
            comparison.compared += in_scope;
            let profiles: Vec<Profile> = members.iter().map(|(_, member)| member.profile).collect();
            let found = find(&profiles).into_iter();
            for (at, finding) in found.filter(|(at, _)| members[*at].1.in_scope) {
                let (partition, member) = &members[at];
                queries.push((*partition, Identify(member.uid)));
                findings.push((member.uid, group.to_string(), finding));
            }
        }
    }
    for ((uid, peer_group, finding), reply) in findings.into_iter().zip(node.scatter(&queries)) {
        comparison
            .outliers
            .extend(reply.flatten().map(|(_, name)| Outlier {
                uid,
                name,
                peer_group,
                finding,
            }));
    }
    let ratio = |outlier: &Outlier| outlier.finding.ratio();
    (comparison.outliers).sort_by(|a, b| ratio(b).total_cmp(&ratio(a)));
    comparison
}

/// Agents that should behave alike. A small role is not pooled with others: their configs do different work.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
enum Group {
    /// Family and role.
    Role(
        #[serde(with = "state::wire")] Arc<str>,
        #[serde(with = "state::wire")] Arc<str>,
    ),
    /// `service.name` and `service.version` of unassigned agents.
    Build(
        #[serde(with = "state::wire")] Option<Arc<str>>,
        #[serde(with = "state::wire")] Option<Arc<str>>,
    ),
}

impl Group {
    fn of(row: &Row) -> Group {
        match &row.delivery {
            Some(delivery) => Group::Role(delivery.family.clone(), delivery.role.clone()),
            None => Group::Build(row.copied("service.name"), row.copied("service.version")),
        }
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Group::Role(family, role) => write!(f, "{family}/{role}"),
            Group::Build(name, version) => {
                let name = name.as_deref().unwrap_or("collector");
                write!(
                    f,
                    "{name} {}",
                    version.as_deref().unwrap_or("of unknown version")
                )
            }
        }
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Member {
    uid: Uid,
    profile: Profile,
    in_scope: bool,
}

/// The agents that can be compared, by group, and the number in scope that have too little history.
#[derive(serde::Serialize, serde::Deserialize)]
struct Members {
    scope: Scope,
    only: Option<Group>,
}

partition::client::register!(Members, "usage_profiles");

impl Query for Members {
    type Reply = (BTreeMap<Group, Vec<Member>>, u64);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let (columns, now_ms) = (partition.index().read(), now_ms());
        let usages = partition.usages();
        let (mut groups, mut too_new) = Self::Reply::default();
        for row in columns.agents() {
            let Some((series, _)) = live_series(&usages, row, now_ms) else {
                continue;
            };
            let group = Group::of(row);
            if self.only.as_ref().is_some_and(|only| *only != group) {
                continue;
            }
            let in_scope = self.scope.includes(row);
            match Profile::of(series.recent()) {
                Some(profile) => groups.entry(group).or_default().push(Member {
                    uid: row.uid,
                    profile,
                    in_scope,
                }),
                None => too_new += u64::from(in_scope),
            }
        }
        (groups, too_new)
    }
}

/// An agent's group and name.
#[derive(serde::Serialize, serde::Deserialize)]
struct Identify(Uid);

partition::client::register!(Identify, "identify");

impl Query for Identify {
    type Reply = Option<(Group, String)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let row = columns.agent(&self.0)?;
        Some((Group::of(row), row.name()))
    }
}
