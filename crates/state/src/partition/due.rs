//! Derives from an agent's row what it should run, whether work is pending for it, and its displayed state.

use std::collections::BTreeSet;

use fleet::bucket::UNHEALTHY_AFTER_MS;
use fleet::desired_state::{
    Assignment, Condition, Desired, Epoch, Reason, RevisionNumber, Snapshot, Subject, desired,
    desired_borrowed, key,
};
use fleet::offer::AgentState;
use fleet::offer::{Decision, Reported, Situation, State, Why, decide};
use fleet::restored::Doubt;
use otelconfig::collector::INSTALL_ERROR;
use otelconfig::family::stop_delivery;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;

use super::assignment_of;
use super::evaluate::changes_owner;
use crate::inventory::{Columns, Delivery, Row};
use crate::{bridge, drift};

/// Whether the agent's next message would get an offer, a command or a full-state request, or change its record.
pub fn is_due(
    columns: &Columns,
    snapshot: &Snapshot,
    re_offering: &BTreeSet<String>,
    row: &Row,
) -> bool {
    if row.alias {
        return false;
    }
    let doubt = row.last_full_report().doubt(snapshot.epoch.incarnation());
    if row.restart_pending || doubt == Doubt::Unheard || has_lost_config(row) {
        return true;
    }
    let assignment = assignment_of(columns, snapshot, row.uid, row.ownership());
    let desired = desired_borrowed(&subject_of(row, assignment), snapshot);
    let decision = next_for(row, &desired, snapshot, re_offering);
    matches!(decision, Decision::Offer(_) | Decision::Adopt(_))
        || has_key_to_store(row, snapshot)
        || decision == Decision::Nothing(Why::Refused)
            && has_refusal_to_lift(row, &desired, snapshot)
}

/// Its config is refused only because of a package that has since become the stable one.
fn has_refusal_to_lift(row: &Row, desired: &Desired<&str>, snapshot: &Snapshot) -> bool {
    let Some((owner, hash)) = desired.owner.zip(desired.delivery) else {
        return false;
    };
    let is_of_package = match row.delivery.as_deref().filter(|it| it.hash == hash) {
        Some(last) => last.error.starts_with(INSTALL_ERROR),
        // A row has no text for an inherited refusal, which is a copy of the package's.
        None => row
            .refused
            .iter()
            .any(|it| *it != hash && row.refusal(*it) == row.refusal(hash)),
    };
    is_of_package
        && !matches!(desired.reason, Reason::RolledBack { .. })
        && subject_of(row, None).forgoes_package_of(snapshot, owner, desired.revision)
}

/// Its key has changed within its row. Unless that is stored now, a later row for the new key would need a decision.
fn has_key_to_store(row: &Row, snapshot: &Snapshot) -> bool {
    row.old_key().is_some_and(|(by, old)| {
        let family = row.owner().and_then(|(name, _)| snapshot.family(name));
        family.is_some_and(|family| family.is_same_row(by, old, key(by, row)))
    })
}

/// The agent applied a config and now names none, or an earlier one: its storage was lost or restored.
fn has_lost_config(row: &Row) -> bool {
    (row.reported.is_none() || row.reverted && !row.duplicate)
        && row.can(AgentCapabilities::ReportsRemoteConfig)
        && row
            .delivery
            .as_ref()
            .is_some_and(|d| d.state == State::Applied)
}

/// The decision at the agent's next message if that reports nothing new, including a re-offer after drift.
pub fn next_for(
    row: &Row,
    desired: &Desired<&str>,
    snapshot: &Snapshot,
    re_offering: &BTreeSet<String>,
) -> Decision {
    let decision = decide(&situation(row, desired, snapshot));
    let policy = row
        .owner()
        .is_some_and(|(family, _)| re_offering.contains(family));
    let settled = policy && desired.offerable && decision == Decision::Nothing(Why::Settled);
    match desired.delivery {
        Some(hash) if settled && drift::heals(&drift::Seen::of(row), &desired.named()) => {
            Decision::Offer(hash)
        }
        _ => decision,
    }
}

/// Assumes that quota is available, since it is reserved only when the offer is made.
fn situation<'r>(row: &'r Row, desired: &Desired<&str>, snapshot: &Snapshot) -> Situation<'r> {
    Situation {
        desired: desired.delivery,
        offerable: desired.offerable,
        // The offer's age does not affect the decision, so no clock is needed.
        last: row.offer(0),
        reported: row.reported,
        refused: &row.refused,
        accepts: row.can(AgentCapabilities::AcceptsRemoteConfig),
        many_collectors: bridge::withheld(row, snapshot, desired).is_some(),
        duplicate: row.duplicate,
        doubt: row.last_full_report().doubt(snapshot.epoch.incarnation()),
        changes_owner: changes_owner(row.owner(), desired),
        has_quota: true,
        proves_not_received: false,
        is_restart: (row.delivery.as_ref())
            .is_some_and(|it| desired.is_restart(snapshot, &it.rollout)),
    }
}

/// What a row should run.
pub fn desired_of(row: &Row, assignment: Option<Assignment<'_>>, snapshot: &Snapshot) -> Desired {
    let mut desired = desired(&subject_of(row, assignment), snapshot);
    let is_withheld = bridge::withheld(row, snapshot, &desired).is_some();
    desired.offerable &= !is_withheld;
    // An agent that cannot be configured is on no member list, and would otherwise be late to every rollout.
    if !row.can(AgentCapabilities::AcceptsRemoteConfig) || is_withheld {
        desired
            .conditions
            .retain(|condition| !matches!(condition, Condition::Late { .. }));
    }
    if desired.reason == Reason::Kept {
        desired.revision = missed_revision(row, snapshot);
    }
    desired
}

/// The stable revision of the agent's family, if the agent runs an earlier or withdrawn config of that family instead.
fn missed_revision(row: &Row, snapshot: &Snapshot) -> Option<RevisionNumber> {
    let delivery = row.delivery.as_deref().filter(|it| it.revision != 0)?;
    let family = snapshot.family(&delivery.family)?;
    let open = family.rollouts().filter(|it| !it.rolls_back);
    let mut current = family.stable.into_iter().chain(open.map(|it| it.to));
    let is_current = current.any(|revision| {
        let mut roles = family.roles(revision).iter();
        roles.any(|role| role.delivers(delivery.hash))
    });
    family.stable.filter(|_| !is_current)
}

/// Claims on the agent by families other than its owner: see [`fleet::desired_state::other_claims`].
pub fn other_claims(
    row: &Row,
    assignment: Option<Assignment<'_>>,
    snapshot: &Snapshot,
) -> Vec<Condition> {
    fleet::desired_state::other_claims(&subject_of(row, assignment), snapshot)
}

/// A row as the input of the desired-state rules.
pub fn subject_of<'a>(row: &'a Row, assignment: Option<Assignment<'a>>) -> Subject<'a, Row> {
    let ownership = row.ownership();
    Subject {
        uid: *row.uid.as_bytes(),
        owned_since: row.delivery.as_ref().map(|d| Epoch(d.owned_since)),
        granted: ownership.granted,
        resolved: ownership.resolved,
        kept_from: row.kept_from(),
        old_key: row.old_key(),
        old_facts: row.old_facts(),
        refused: &row.refused,
        stopped: row.stopped,
        components: row.build.as_ref().and_then(|build| build.available()),
        accepts_packages: row.accepts_packages(),
        installed: row.installed,
        facts: row,
        token: fleet::desired_state::token_name(&row.token),
        owner: ownership.owner,
        delivery: row.delivery.as_ref().map(|d| d.hash),
        revision: row
            .delivery
            .as_ref()
            .and_then(|d| RevisionNumber::stored(d.revision)),
        offered_by: row.delivery.as_ref().map_or("", |d| &d.rollout),
        previous_owner: row.previous_owner(),
        assignment,
    }
}

/// The inputs of an agent's displayed state besides its row.
#[derive(Clone, Copy, Debug, Default)]
pub struct StateContext {
    /// The agent is a member of an open rollout that does not change its delivery.
    pub unchanged: bool,
    /// The agent has not been seen for two intervals, so its last report is stale.
    pub silent: bool,
    /// Unix time.
    pub now_ms: u64,
}

impl StateContext {
    pub fn of(
        columns: &Columns,
        snapshot: &Snapshot,
        uid: Uid,
        assignment: Option<&Assignment<'_>>,
        silent: bool,
        now_ms: u64,
    ) -> Self {
        let list = assignment.and_then(|assignment| columns.lists.get(assignment.rollout));
        let member = list.and_then(|list| list.get(&uid));
        let is_open = |assignment: &Assignment<'_>| {
            let rollout = snapshot.rollout(assignment.rollout);
            rollout.is_some_and(|(_, rollout)| !rollout.ended)
        };
        StateContext {
            unchanged: member.is_some_and(|member| member.unchanged)
                && assignment.is_some_and(is_open),
            silent,
            now_ms,
        }
    }
}

/// An agent's state, as the API and the CLI show it.
pub fn state_of(row: &Row, desired: &Desired, context: StateContext) -> AgentState {
    let pinned = desired.reason == Reason::Pinned;
    let due = match row.link {
        Link::Connected => AgentState::PendingPickup,
        Link::Lost | Link::Left | Link::Unspecified => AgentState::NotReached,
    };
    let Some(delivery) = &row.delivery else {
        return match desired.reason {
            _ if row.is_report_only() => AgentState::ReportOnly,
            Reason::Unassigned => AgentState::Unassigned,
            // It came from another region, whose record of it has not been read.
            Reason::Stopped => AgentState::Stopped,
            // Inherited from its predecessor.
            _ if desired
                .delivery
                .is_some_and(|hash| row.refused.contains(&hash)) =>
            {
                AgentState::Refused
            }
            _ if desired.offerable => due,
            _ => AgentState::Unassigned,
        };
    };
    if desired.delivery.is_some_and(|hash| hash != delivery.hash) {
        let refused = desired
            .delivery
            .is_some_and(|hash| row.refused.contains(&hash));
        return match (refused, desired.offerable) {
            (true, _) => AgentState::Refused,
            (false, true) => due,
            (false, false) if pinned => AgentState::Pinned,
            (false, false) => AgentState::Drifted,
        };
    }
    // As in a rollout, the effective config is proof enough for an agent that reports no config statuses.
    let proves = !row.can(AgentCapabilities::ReportsRemoteConfig) && delivery.is_effective();
    let state = match delivery.state {
        State::Offered | State::NoAnswer if proves => State::Applied,
        state => state,
    };
    match state {
        State::Offered | State::Withdrawn => AgentState::PendingPickup,
        State::Applying => AgentState::Applying,
        State::Failed => AgentState::Failed,
        State::RolledBackByAgent => AgentState::RolledBack,
        State::NoAnswer => AgentState::NoAnswer,
        State::Applied => applied_state(row, delivery, desired, context),
    }
}

/// The state of an agent that has applied its last offer.
fn applied_state(
    row: &Row,
    delivery: &Delivery,
    desired: &Desired,
    context: StateContext,
) -> AgentState {
    let runs_another = row
        .reported
        .is_some_and(|(hash, status)| status == Reported::Applied && hash != delivery.hash);
    let unhealthy_ms = context.now_ms.saturating_sub(row.health_since_ms);
    match row.healthy {
        _ if delivery.effective == store::Match::No => AgentState::Drifted,
        _ if runs_another || row.runs_other_version() => AgentState::Drifted,
        _ if is_kept_behind(desired) => AgentState::Drifted,
        // Includes an agent that was started again but has no config to run.
        _ if delivery.hash == stop_delivery() => AgentState::Stopped,
        true if desired.reason == Reason::Pinned => AgentState::Pinned,
        // The last report of a disconnected agent is stale.
        true if row.link != Link::Connected => AgentState::NotReached,
        // A Supervisor reports itself unhealthy as it shuts down.
        _ if row.link == Link::Left => AgentState::NotReached,
        _ if row.has_reported_stop() && (context.silent || row.link == Link::Lost) => {
            AgentState::NotReached
        }
        _ if row.has_reported_stop() => AgentState::Soaking,
        true if context.silent => AgentState::Soaking,
        true if context.unchanged => AgentState::Unchanged,
        true => AgentState::Converged,
        // The same rule as in a rollout.
        false if delivery.was_healthy && unhealthy_ms >= UNHEALTHY_AFTER_MS => AgentState::Failed,
        false => AgentState::Soaking,
    }
}

/// Whether this result of [`desired_of`] keeps the agent on another revision than its family's, which it then names.
pub fn is_kept_behind(desired: &Desired) -> bool {
    desired.reason == Reason::Kept && desired.revision.is_some()
}

#[cfg(test)]
mod tests {
    use primitives::digest::Digest;

    use super::*;
    use crate::inventory::Interner;

    fn hash(of: &str) -> Digest {
        Digest::of("test", &[of.as_bytes()])
    }

    /// An agent that has applied `a`. It does not report health, and counts as healthy.
    fn runs_a(link: Link) -> Row {
        let agent = store::Agent {
            link: link.into(),
            delivery: Some(store::Delivery {
                hash: hash("a").as_bytes().to_vec(),
                state: store::DeliveryState::Applied.into(),
                ..store::Delivery::default()
            }),
            ..store::Agent::default()
        };
        let uid = Uid::from_wire(&[7; 16]).unwrap();
        Row::new(uid, 1, &agent, &mut Interner::default())
    }

    fn should_run(what: &str) -> Desired {
        Desired {
            owner: Some(("web".into(), "agent".into())),
            revision: Some(RevisionNumber(1)),
            delivery: Some(hash(what)),
            offerable: true,
            reason: Reason::Stable,
            conditions: vec![],
        }
    }

    #[test]
    fn an_agent_without_config_statuses_converges_by_its_effective_config() {
        let mut row = runs_a(Link::Connected);
        row.delivery.as_mut().unwrap().state = State::NoAnswer;
        let state = |row: &Row| state_of(row, &should_run("a"), StateContext::default());
        assert_eq!(state(&row), AgentState::NoAnswer);
        row.delivery.as_mut().unwrap().effective = store::Match::Yes;
        assert_eq!(state(&row), AgentState::Converged);
        // An agent that can report a status has to.
        row.capabilities |= AgentCapabilities::ReportsRemoteConfig as u64;
        assert_eq!(state(&row), AgentState::NoAnswer);
    }

    #[test]
    fn a_disconnected_agent_with_a_due_offer_is_not_reached() {
        let state = |link| state_of(&runs_a(link), &should_run("b"), StateContext::default());
        assert_eq!(state(Link::Connected), AgentState::PendingPickup);
        assert_eq!(
            [Link::Lost, Link::Left].map(state),
            [AgentState::NotReached; 2]
        );
    }

    #[test]
    fn a_disconnected_agent_is_not_converged() {
        let state = |link| state_of(&runs_a(link), &should_run("a"), StateContext::default());
        assert_eq!(state(Link::Connected), AgentState::Converged);
        assert_eq!(
            [Link::Lost, Link::Left].map(state),
            [AgentState::NotReached; 2]
        );
    }

    #[test]
    fn a_member_whose_delivery_does_not_change_is_unchanged() {
        let row = runs_a(Link::Connected);
        let state = |unchanged| {
            let context = StateContext {
                unchanged,
                ..StateContext::default()
            };
            state_of(&row, &should_run("a"), context)
        };
        assert_eq!(
            (state(true), state(false)),
            (AgentState::Unchanged, AgentState::Converged)
        );
    }

    #[test]
    fn a_connected_agent_that_missed_two_intervals_is_not_converged() {
        let state = |unchanged| {
            let context = StateContext {
                unchanged,
                silent: true,
                ..StateContext::default()
            };
            state_of(&runs_a(Link::Connected), &should_run("a"), context)
        };
        assert_eq!([true, false].map(state), [AgentState::Soaking; 2]);
    }

    #[test]
    fn an_agent_that_became_unhealthy_after_its_config_has_failed() {
        let mut row = runs_a(Link::Connected);
        (row.healthy, row.health_since_ms) = (false, 1_000);
        let state = |row: &Row, for_ms| {
            let context = StateContext {
                now_ms: 1_000 + for_ms,
                ..StateContext::default()
            };
            state_of(row, &should_run("a"), context)
        };
        assert_eq!(
            state(&row, UNHEALTHY_AFTER_MS),
            AgentState::Soaking,
            "it was ill before"
        );
        row.delivery.as_mut().unwrap().was_healthy = true;
        let states = [UNHEALTHY_AFTER_MS - 1, UNHEALTHY_AFTER_MS].map(|ms| state(&row, ms));
        assert_eq!(states, [AgentState::Soaking, AgentState::Failed]);
    }

    #[test]
    fn a_polling_supervisor_that_was_stopped_has_not_failed() {
        let state = |link, silent| {
            let mut row = runs_a(link);
            row.healthy = false;
            row.delivery.as_mut().unwrap().was_healthy = true;
            row.health_status = "StatusStopped".into();
            let context = StateContext {
                now_ms: 10 * UNHEALTHY_AFTER_MS,
                silent,
                ..StateContext::default()
            };
            state_of(&row, &should_run("a"), context)
        };
        assert_eq!(state(Link::Connected, false), AgentState::Soaking);
        assert_eq!(state(Link::Connected, true), AgentState::NotReached);
        assert_eq!(state(Link::Lost, false), AgentState::NotReached);
    }
}
