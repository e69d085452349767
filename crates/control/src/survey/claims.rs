//! Finds the agents whose claim has no effect: those that wait for their token to be accepted, and those in a tie.

use std::collections::BTreeMap;

use fleet::desired_state::{Condition, Snapshot};
use partition::Partition;
use partition::client::Query;
use partition::client::agents::Tallies;
use state::inventory::Row;
use state::partition::desired_of;

use crate::context::Context;

/// The connected agents that wait for one role to accept one token.
pub struct WaitingToken {
    pub family: String,
    pub role: String,
    pub token: String,
    pub agents: u64,
}

pub fn waiting(cx: &Context) -> Vec<WaitingToken> {
    let mut counts: BTreeMap<_, u64> = BTreeMap::new();
    for (condition, agents) in count(cx, Condition::TOKEN_NOT_ACCEPTED) {
        if let Condition::TokenNotAccepted {
            family,
            role,
            token,
        } = condition
        {
            *counts.entry((family, role, token)).or_default() += agents;
        }
    }

    let view = |((family, role, token), agents)| WaitingToken {
        family,
        role,
        token,
        agents,
    };
    counts.into_iter().map(view).collect()
}

/// The number of connected agents for which this family ties with another.
pub fn tied(cx: &Context, family: &str) -> u64 {
    let is_part = |condition: &Condition| matches!(condition, Condition::Tied { families } if families.iter().any(|it| it == family));
    let counts = count(cx, Condition::TIED).into_iter();
    counts.filter(|it| is_part(&it.0)).map(|it| it.1).sum()
}

/// Scans the agents only if the catalog has one with this condition, which is rare.
fn count(cx: &Context, name: &str) -> Vec<(Condition, u64)> {
    let mut tallies = cx.gather(&Tallies { family: None }).flatten();
    if !tallies.any(|it| it.status.conditions.contains(&name)) {
        return vec![];
    }
    cx.gather(&CountCondition(name.to_owned()))
        .flatten()
        .collect()
}

/// The distinct conditions of this name, each with its number of connected agents.
#[derive(serde::Serialize, serde::Deserialize)]
struct CountCondition(String);

partition::client::register!(CountCondition, "count_condition");

impl Query for CountCondition {
    type Reply = Vec<(Condition, u64)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let snapshot = partition.snapshot();
        let columns = partition.index().read();

        let mut counts: BTreeMap<_, u64> = BTreeMap::new();
        for row in columns.connected() {
            if let Some(condition) = self.of(row, &snapshot) {
                *counts.entry(condition).or_default() += 1;
            }
        }
        counts.into_iter().collect()
    }
}

impl CountCondition {
    fn of(&self, row: &Row, snapshot: &Snapshot) -> Option<Condition> {
        let mut conditions = desired_of(row, None, snapshot).conditions.into_iter();
        conditions.find(|it| it.name() == self.0)
    }
}
