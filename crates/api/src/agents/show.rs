//! The summary of an agent that lists show, with its conditions.

use control::typed;
use fleet::desired_state::{Assignment, Desired, Snapshot};
use fleet::reasons::AgentCondition;
use node::usage::delivery;
use partition::client::Query;
use partition::ledger::now_ms;
use partition::{
    Partition, StateContext, assignment_of, desired_of, doubt_condition, excluded_condition,
    state_of,
};
use primitives::selector::Facts;
use proto::api;
use proto::opamp::AgentCapabilities;
use proto::store::Link;
use proto::uid::Uid;
use state::catalog::competing_claims;
use state::inventory::Row;

use crate::Api;

/// The caller adds the time since a connected agent was last seen, which only the partition leader knows.
fn view(row: &Row, desired: &Desired, beside: StateContext) -> api::Agent {
    api::Agent {
        agent_state: typed::agent_state(state_of(row, desired, beside)).into(),
        ..record_view(row)
    }
}

/// The fields that depend on the agent's record alone.
pub(super) fn record_view(row: &Row) -> api::Agent {
    let fact = |key: &str| row.get(key).unwrap_or("").to_owned();
    let delivery = row.delivery.as_deref();
    api::Agent {
        uid: row.uid.to_string(),
        name: row.name(),
        version: fact("service.version"),
        service: fact("service.name"),
        os: fact("os.type"),
        arch: fact("host.arch"),
        healthy: row.counts_as_healthy(),
        health_status: row.health_status.to_string(),
        error: row.error().to_string(),
        connection: typed::connection(row.link).into(),
        family: delivery.map(|d| d.family.to_string()).unwrap_or_default(),
        role: delivery.map(|d| d.role.to_string()).unwrap_or_default(),
        revision: delivery.map_or(0, |d| d.revision),
        delivery_hash: delivery.map(|d| d.hash.to_hex()).unwrap_or_default(),
        reported_hash: row
            .reported
            .map(|(hash, _)| hash.to_hex())
            .unwrap_or_default(),
        transport: if row.websocket { "websocket" } else { "http" }.to_owned(),
        // Time since the disconnect is a lower bound, but it is stored and so survives a restart.
        last_seen_ms_ago: match row.link {
            Link::Connected => 0,
            _ => now_ms().saturating_sub(row.link_since_ms),
        },
        labels: row.labels().collect(),
        ..api::Agent::default()
    }
}

pub(super) fn link_name(link: Link) -> &'static str {
    match link {
        Link::Connected => "connected",
        Link::Lost | Link::Unspecified => "lost",
        Link::Left => "left",
    }
}

fn conditions(
    row: &Row,
    snapshot: &Snapshot,
    assignment: Option<Assignment<'_>>,
    desired: &Desired,
) -> Vec<AgentCondition> {
    let is_unverifiable = row.can(AgentCapabilities::AcceptsRemoteConfig)
        && !row.can(AgentCapabilities::ReportsRemoteConfig);
    let flags = [
        row.duplicate.then_some(AgentCondition::DuplicateUid),
        is_unverifiable.then_some(AgentCondition::Unverifiable),
        row.many_collectors()
            .then_some(AgentCondition::ManyCollectors),
        row.in_restart_loop(now_ms())
            .then_some(AgentCondition::Restarting),
    ];
    let claims = competing_claims(row, snapshot, assignment, desired);
    let is_new = desired.delivery != row.delivery.as_ref().map(|last| last.hash);
    let withheld = state::bridge::withheld(row, snapshot, desired).filter(|_| is_new);
    let withheld = withheld.map(|obstacle| obstacle.to_string());
    let decided = desired.conditions.iter().cloned().map(AgentCondition::from);
    decided
        .chain(flags.into_iter().flatten())
        .chain(claims.into_iter().map(AgentCondition::from))
        .chain(doubt_condition(row, snapshot))
        .chain(control::revisions::packages::condition(row))
        .chain(
            assignment
                .and_then(|assignment| excluded_condition(row, snapshot, &assignment, desired)),
        )
        .chain(withheld.map(|detail| AgentCondition::ConfigWithheld { detail }))
        .collect()
}

/// An agent's row, its desired config and its summary for the API.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Described {
    pub row: Row,
    pub desired: Desired,
    #[serde(with = "proto::wire")]
    pub line: api::Agent,
    pub claims: Vec<String>,
}

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Describe(pub Uid);

partition::client::register!(Describe, "describe_agent");

impl Query for Describe {
    type Reply = Option<Described>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let uid = self.0;
        let snapshot = partition.snapshot();
        let silent = !partition.silent(&[uid]).is_empty();
        let age_ms = partition.ages_ms(&[uid]).first().copied().unwrap_or(0);
        let columns = partition.index().read();
        let row = columns.row(&uid)?;
        let assignment = assignment_of(&columns, &snapshot, uid, row.ownership());
        let beside = StateContext::of(
            &columns,
            &snapshot,
            uid,
            assignment.as_ref(),
            silent,
            now_ms(),
        );
        let desired = desired_of(row, assignment, &snapshot);
        let mut line = view(row, &desired, beside);
        {
            let (usages, now_ms) = (partition.usages(), now_ms());
            line.delivery_status = Some(delivery::status(&usages, row, now_ms));
            line.add_conditions(delivery::conditions(&usages, row, now_ms));
        }
        line.add_conditions(conditions(row, &snapshot, assignment, &desired));
        line.last_seen_ms_ago = line.last_seen_ms_ago.max(age_ms);
        let claims = snapshot.claims(row).into_iter();
        let claims = claims
            .map(|c| format!("{}: {}", c.family, c.roles.join(", ")))
            .collect();

        let row = row.clone();
        drop(columns);
        line.add_conditions(control::leaks::no_counts(partition, &row));
        Some(Described {
            row,
            desired,
            line,
            claims,
        })
    }
}

impl Api {
    /// Adds a condition if the agent runs a collector version with which its revision was not validated.
    pub(super) fn with_version_warning(&self, mut shown: api::Agent) -> api::Agent {
        let unvalidated = control::survey::drift::unvalidated(&self.node.control.read(), &shown);
        shown.add_conditions(unvalidated);
        shown
    }
}
