//! Everything that queries ask about an agent apart from its attributes. Most agents share a few of these.

use std::sync::Arc;

use fleet::bucket::UNHEALTHY_AFTER_MS;
use fleet::desired_state::{Assignment, Condition, Desired, Reason, Snapshot};
use fleet::drift::DriftKind;
use fleet::offer::AgentState;
use fleet::offer::State;
use fleet::restored::Doubt;
use otelconfig::family::stop_delivery;
use proto::opamp::AgentCapabilities;
use proto::store::{Link, Match};

use crate::drift::{Norms, Seen};
use crate::inventory::{Columns, Row};
use crate::partition::{
    StateContext, assignment_of, desired_of, excluded_condition, is_quiet, other_claims, state_of,
};

#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Status {
    pub link: Link,
    /// By its last report.
    pub healthy: bool,
    /// Its delivery state if it was heard lately, and if it was not.
    #[serde(with = "crate::wire")]
    pub(super) states: [AgentState; 2],
    /// It sends no heartbeats, so an open connection counts as being heard.
    pub(super) quiet: bool,
    /// Names of its conditions, each once.
    #[serde(with = "crate::wire")]
    pub conditions: Vec<&'static str>,
    /// Kinds of drift apart from `version`, which depends on the rest of its family.
    #[serde(with = "crate::wire")]
    drift: Vec<DriftKind>,
    #[serde(with = "crate::wire")]
    pub version: Arc<str>,
    pub owner: Option<Owner>,
    #[serde(with = "crate::wire")]
    pub error: Arc<str>,
    #[serde(with = "crate::wire")]
    pub(super) config_error: Arc<str>,
    #[serde(with = "crate::wire")]
    pub(super) health_error: Arc<str>,
}

/// The source of an agent's last authorised offer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Owner {
    #[serde(with = "crate::wire")]
    pub family: Arc<str>,
    #[serde(with = "crate::wire")]
    pub role: Arc<str>,
    /// 0: a baseline, or the order to stop.
    pub revision: u64,
    pub stopped: bool,
}

impl Status {
    pub(crate) fn of(row: &Row, columns: &Columns, snapshot: &Snapshot, now_ms: u64) -> Self {
        let assignment = assignment_of(columns, snapshot, row.uid, row.ownership());
        let desired = desired_of(row, assignment, snapshot);
        let beside = StateContext::of(
            columns,
            snapshot,
            row.uid,
            assignment.as_ref(),
            false,
            now_ms,
        );
        let claims = competing_claims(row, snapshot, assignment, &desired);
        let decided = desired
            .conditions
            .iter()
            .chain(&claims)
            .map(Condition::name);
        let mut conditions: Vec<_> = decided
            .chain(flags(row, snapshot, assignment, &desired, now_ms))
            .collect();
        conditions.sort_unstable();
        conditions.dedup();
        let drift = fleet::drift::drift(&Seen::of(row).subject(&desired));
        Status {
            link: row.link,
            healthy: row.healthy,
            states: [false, true]
                .map(|silent| state_of(row, &desired, StateContext { silent, ..beside })),
            quiet: is_quiet(row),
            conditions,
            drift: drift.iter().map(|drift| drift.kind()).collect(),
            version: row.copied("service.version").unwrap_or_default(),
            owner: row.delivery.as_ref().map(|delivery| Owner {
                family: delivery.family.clone(),
                role: delivery.role.clone(),
                revision: delivery.revision,
                stopped: delivery.revision == 0 && delivery.hash == stop_delivery(),
            }),
            error: row.error().clone(),
            config_error: row.config_error.clone(),
            health_error: row.health_error.clone(),
        }
    }

    /// The next time at which this row's status can change by itself.
    pub(super) fn expires_ms(row: &Row, now_ms: u64) -> Option<u64> {
        let fails = (!row.healthy).then(|| row.health_since_ms.saturating_add(UNHEALTHY_AFTER_MS));
        let calms = row
            .delivery
            .as_ref()
            .map(|delivery| delivery.loops_until_ms);
        fails
            .into_iter()
            .chain(calms)
            .filter(|at| *at > now_ms)
            .min()
    }

    /// The family that owns it; empty: none.
    pub fn family(&self) -> &str {
        self.owner.as_ref().map_or("", |owner| &owner.family)
    }

    /// Connected and healthy. The last report of an absent agent says nothing about the present.
    pub fn counts_as_healthy(&self) -> bool {
        self.healthy && self.link == Link::Connected
    }

    /// A Supervisor reports itself unhealthy as it shuts down, which does not count.
    pub fn counts_as_unhealthy(&self) -> bool {
        !self.healthy && self.link != Link::Left
    }

    /// Its kinds of drift, as [`Norms::drift`] finds them.
    pub fn drift(&self, norms: &Norms) -> impl Iterator<Item = DriftKind> {
        let outside = !self.drift.contains(&DriftKind::Identity)
            && norms.is_outside(self.family(), &self.version);
        self.drift
            .iter()
            .copied()
            .chain(outside.then_some(DriftKind::Version))
    }
}

/// The conditions that are not among [`Condition::NAMES`].
pub const FLAGS: [&str; 11] = [
    "conflict",
    "duplicate uid",
    "unverifiable",
    "many collectors",
    "restart loop",
    "local config",
    "restored",
    "excluded",
    "config withheld",
    "too many attributes",
    "exports nothing",
];

fn flags(
    row: &Row,
    snapshot: &Snapshot,
    assignment: Option<Assignment<'_>>,
    desired: &Desired,
    now_ms: u64,
) -> impl Iterator<Item = &'static str> + use<> {
    let delivery = row.delivery.as_deref();
    let runs_more =
        delivery.is_some_and(|d| d.state == State::Applied && d.effective == Match::More);
    let is_new = desired.delivery != delivery.map(|last| last.hash);
    let set = [
        row.last_full_report().conflict.is_some(),
        row.duplicate,
        row.can(AgentCapabilities::AcceptsRemoteConfig)
            && !row.can(AgentCapabilities::ReportsRemoteConfig),
        row.many_collectors(),
        row.in_restart_loop(now_ms),
        runs_more && !row.many_collectors(),
        matches!(
            row.last_full_report().doubt(snapshot.epoch.incarnation()),
            Doubt::Unheard
        ),
        assignment.is_some_and(|assignment| {
            excluded_condition(row, snapshot, &assignment, desired).is_some()
        }),
        is_new && crate::bridge::withheld(row, snapshot, desired).is_some(),
        row.dropped_attributes(),
        row.exports_nothing(),
    ];
    FLAGS
        .into_iter()
        .zip(set)
        .filter_map(|(flag, set)| set.then_some(flag))
}

/// Other families that claim an agent for which a rollout's member list decides.
pub fn competing_claims(
    row: &Row,
    snapshot: &Snapshot,
    assignment: Option<Assignment<'_>>,
    desired: &Desired,
) -> Vec<Condition> {
    match desired.reason {
        Reason::Wave { .. } | Reason::Waiting { .. } | Reason::RolledBack { .. } => {
            other_claims(row, assignment, snapshot)
        }
        _ => vec![],
    }
}
