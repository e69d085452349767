//! Counts a partition for the budgets: agents per failure domain, offers in flight and agents that wait for quota.

pub mod cache;

use std::collections::{BTreeMap, BTreeSet};

use fleet::budget::{Domain, needs_quota};
use fleet::desired_state::{Reason, Snapshot};
use fleet::offer::{Decision, State};
use primitives::selector::Facts;
use proto::store::Link;
use proto::uid::Uid;

use super::listing::DesiredScan;
use super::next_for;
use super::quota::{Limits, QuotaKey};
use crate::inventory::{Columns, Delivery, Row};

/// How many waiting agents per key can be notified of new quota. The others try again at their next message.
const NOTIFIED_MAX: usize = 1_000;

/// The result of counting all agents of a partition.
#[derive(Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Occupancy {
    /// By value of the budget's label. Offers in flight are counted separately, by quota key.
    pub domains: BTreeMap<String, Domain>,
    /// How many agents have an offer due, and the lowest of their uids.
    pub waiting: BTreeMap<QuotaKey, (u64, Vec<Uid>)>,
}

/// How one agent is counted. `N` is a name, borrowed or interned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Finding<N> {
    /// Value of the budget's label.
    domain: N,
    usage: BudgetUse<N>,
}

/// An agent's effect on the budget. The triples are quota keys: rollout, role and domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum BudgetUse<N> {
    Idle,
    /// Connected and unhealthy, with no offer in flight.
    Unhealthy,
    /// Even if the offer needed no quota. `None` if nothing is limited.
    InFlight(Option<(N, N, N)>),
    /// A limited offer is due.
    Waiting {
        key: (N, N, N),
        unhealthy: bool,
    },
}

/// Classifies rows for one count.
struct Classifier<'a> {
    everybody: DesiredScan<'a>,
    snapshot: &'a Snapshot,
    re_offering: &'a BTreeSet<String>,
    limits: &'a Limits,
}

impl Occupancy {
    /// The number of agents that wait for this quota.
    pub fn wanted(&self, key: &QuotaKey) -> u64 {
        self.waiting.get(key).map_or(0, |(wanted, _)| *wanted)
    }
}

impl<N> Finding<N> {
    fn is_unhealthy(&self) -> bool {
        match self.usage {
            BudgetUse::Unhealthy => true,
            BudgetUse::Waiting { unhealthy, .. } => unhealthy,
            BudgetUse::Idle | BudgetUse::InFlight(_) => false,
        }
    }
}

impl<'a> Classifier<'a> {
    fn of(
        columns: &'a Columns,
        snapshot: &'a Snapshot,
        re_offering: &'a BTreeSet<String>,
        limits: &'a Limits,
    ) -> Self {
        Classifier {
            everybody: DesiredScan::of(columns, snapshot),
            snapshot,
            re_offering,
            limits,
        }
    }

    /// Rows must come in ascending uid order. `None` if the agent is not counted. The result does not depend on the time,
    /// so it can be cached.
    fn classify(&mut self, row: &'a Row) -> Option<Finding<&'a str>> {
        let mut found = self.classify_partially(row)?;
        if may_wait(row)
            && let Some(key) = self.key(row)
        {
            let unhealthy = found.is_unhealthy();
            found.usage = BudgetUse::Waiting { key, unhealthy };
        }
        Some(found)
    }

    /// Like [`Classifier::classify`], but skips the expensive check for a due offer.
    fn classify_partially(&self, row: &'a Row) -> Option<Finding<&'a str>> {
        if !is_counted(row) {
            return None;
        }
        let name = self.limits.label.as_ref().and_then(|label| row.get(label));
        let usage = match in_flight(row) {
            Some(open) => {
                let domain = self.limits.domain_in(&open.rollout, row);
                BudgetUse::InFlight(domain.map(|domain| (&*open.rollout, &*open.role, domain)))
            }
            None if may_wait(row) && !row.healthy => BudgetUse::Unhealthy,
            None => BudgetUse::Idle,
        };
        Some(Finding {
            domain: name.unwrap_or(""),
            usage,
        })
    }

    /// The key of the limited offer that is due for this agent, if any. Like [`Limits::key`], without allocating.
    fn key(&mut self, row: &'a Row) -> Option<(&'a str, &'a str, &'a str)> {
        // Quota granted for it would go unused, and other agents would wait for its backlog too.
        if row.draining().is_some() {
            return None;
        }
        let desired = self.everybody.desired(row);
        let Decision::Offer(_) = next_for(row, &desired, self.snapshot, self.re_offering) else {
            return None;
        };
        if !needs_quota(&desired.reason) {
            return None;
        }
        let rollout = match desired.reason {
            Reason::Wave { rollout } => rollout,
            _ => "",
        };
        let (_, role) = desired.owner?;
        Some((
            rollout,
            role,
            self.limits.domain_waited_for(rollout, row, !row.healthy)?,
        ))
    }
}

fn is_counted(row: &Row) -> bool {
    !row.alias && row.link != Link::Left
}

fn in_flight(row: &Row) -> Option<&Delivery> {
    let open = row.delivery.as_deref();
    open.filter(|d| matches!(d.state, State::Offered | State::Applying))
}

/// Only connected agents can wait. Quota granted for an offline agent would go unused.
fn may_wait(row: &Row) -> bool {
    is_counted(row) && row.link == Link::Connected && in_flight(row).is_none()
}

#[cfg(test)]
mod tests;
