//! What an agent should run by its row, and what follows at its next message: who is told of it beforehand.

use std::collections::BTreeSet;

use fleet::bucket::UNHEALTHY_AFTER_MS;
use fleet::desired_state::{
    Assignment, Condition, Desired, Epoch, Reason, RevisionNumber, Snapshot, SnapshotFamily,
    SnapshotRole, Subject, desired, desired_borrowed, key,
};
use fleet::family::stop_delivery;
use fleet::offer::{Decision, Reported, Situation, State, Why, decide};
use fleet::restored::Doubt;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;

use super::assignment_of;
use super::evaluate::changes_owner;
use crate::inventory::{Columns, Row};
use crate::{bridge, drift};

/// Would this row be sent something, be asked what it runs, or have its key stored, at its next message?
pub fn is_due(
    columns: &Columns,
    snapshot: &Snapshot,
    re_offering: &BTreeSet<String>,
    row: &Row,
) -> bool {
    if row.alias {
        return false;
    }
    let doubt = row.word().doubt(snapshot.epoch.incarnation());
    if row.restart_pending || doubt == Doubt::Unheard || has_lost_config(row) {
        return true;
    }
    let assignment = assignment_of(columns, snapshot, row.uid, row.ownership());
    let desired = desired_borrowed(&subject_of(row, assignment), snapshot);
    let decision = next_for(row, &desired, snapshot, re_offering);
    matches!(decision, Decision::Offer(_) | Decision::Adopt(_)) || has_key_to_store(row, snapshot)
}

/// Its key has changed within its row. Unless that is stored now, a later row for the new key would need a decision.
fn has_key_to_store(row: &Row, snapshot: &Snapshot) -> bool {
    row.old_key().is_some_and(|(by, old)| {
        let family = row.owner().and_then(|(name, _)| snapshot.family(name));
        family.is_some_and(|family| family.is_same_row(by, old, key(by, row)))
    })
}

/// The agent applied a config and now names none: it lost its storage.
fn has_lost_config(row: &Row) -> bool {
    row.reported.is_none()
        && row.can(AgentCapabilities::ReportsRemoteConfig)
        && row
            .delivery
            .as_ref()
            .is_some_and(|d| d.state == State::Applied)
}

/// What follows for a row at its next message, if that says nothing new: also what it has drifted from, once more.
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

/// A row's situation at its next message, if that says nothing new. Room is asked for when it is offered something.
fn situation<'r>(row: &'r Row, desired: &Desired<&str>, snapshot: &Snapshot) -> Situation<'r> {
    Situation {
        desired: desired.delivery,
        offerable: desired.offerable,
        // Its age decides nothing here, and the clock need not be asked.
        last: row.offer(0),
        reported: row.reported,
        refused: &row.refused,
        accepts: row.can(AgentCapabilities::AcceptsRemoteConfig),
        many_collectors: bridge::withheld(row, snapshot, desired).is_some(),
        duplicate: row.duplicate,
        doubt: row.word().doubt(snapshot.epoch.incarnation()),
        changes_owner: changes_owner(row.owner(), desired),
        has_room: true,
        proves_not_received: false,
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
    let open = family.rollout.as_ref().filter(|it| !it.returning);
    let mut current = family.stable.into_iter().chain(open.map(|it| it.to));
    let is_current = current.any(|revision| {
        let mut roles = family.roles(revision).iter();
        roles.any(|role| role.delivers(delivery.hash))
    });
    family.stable.filter(|_| !is_current)
}

/// Whether a rollout to `target` leaves the agent out because its key has changed.
pub fn keeps_row_in_rollout(row: &Row, family: &SnapshotFamily, target: &SnapshotRole) -> bool {
    subject_of(row, None).awaits_key_decision(family, target)
}

/// Who claims it beside its owner: see [`fleet::desired_state::other_claims`].
pub fn other_claims(
    row: &Row,
    assignment: Option<Assignment<'_>>,
    snapshot: &Snapshot,
) -> Vec<Condition> {
    fleet::desired_state::other_claims(&subject_of(row, assignment), snapshot)
}

/// A row as the domain decides about it.
pub(super) fn subject_of<'a>(row: &'a Row, assignment: Option<Assignment<'a>>) -> Subject<'a, Row> {
    let ownership = row.ownership();
    Subject {
        uid: *row.uid.as_bytes(),
        owned_since: row.delivery.as_ref().map(|d| Epoch(d.owned_since)),
        granted: ownership.granted,
        resolved: ownership.resolved,
        kept_from: row.kept_from(),
        old_key: row.old_key(),
        stopped: row.stopped,
        components: row.build.as_ref().and_then(|build| build.available()),
        accepts_packages: row.accepts_packages(),
        facts: row,
        owner: ownership.owner,
        delivery: row.delivery.as_ref().map(|d| d.hash),
        revision: row
            .delivery
            .as_ref()
            .and_then(|d| RevisionNumber::stored(d.revision)),
        offered_by: row.delivery.as_ref().map_or("", |d| &d.rollout),
        assignment,
    }
}

/// What the state of an agent depends on beside its row.
#[derive(Clone, Copy, Debug, Default)]
pub struct Beside {
    /// An open rollout lists it, and does not change its delivery.
    pub unchanged: bool,
    /// It was not heard for two intervals: what it has said proves nothing of now.
    pub silent: bool,
    /// When it is looked at, unix.
    pub now_ms: u64,
}

impl Beside {
    /// Of an agent with its place, where whoever was `silent` is known.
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
        Beside {
            unchanged: member.is_some_and(|member| member.unchanged)
                && assignment.is_some_and(is_open),
            silent,
            now_ms,
        }
    }
}

/// The delivery of a row by a person's words: what an agent's state is called everywhere.
pub fn state_of(row: &Row, desired: &Desired, beside: Beside) -> &'static str {
    let pinned = desired.reason == Reason::Pinned;
    let due = match row.link {
        Link::Connected => "pending pickup",
        Link::Lost | Link::Left | Link::Unspecified => "not reached",
    };
    let Some(delivery) = &row.delivery else {
        return match desired.reason {
            Reason::Unassigned => "unassigned",
            // It came from another region, whose record of it has not been read.
            Reason::Stopped => "stopped",
            // Inherited from its predecessor.
            _ if desired
                .delivery
                .is_some_and(|hash| row.refused.contains(&hash)) =>
            {
                "refused"
            }
            _ if desired.offerable => due,
            _ => "unassigned",
        };
    };
    if desired.delivery.is_some_and(|hash| hash != delivery.hash) {
        let refused = desired
            .delivery
            .is_some_and(|hash| row.refused.contains(&hash));
        return match (refused, desired.offerable) {
            (true, _) => "refused",
            (false, true) => due,
            (false, false) if pinned => "pinned",
            (false, false) => "drifted",
        };
    }
    let runs_another = row
        .reported
        .is_some_and(|(hash, status)| status == Reported::Applied && hash != delivery.hash);
    // Who reports no config statuses proves by its effective config what it cannot say, as in a rollout.
    let proves = !row.can(AgentCapabilities::ReportsRemoteConfig)
        && matches!(delivery.effective, store::Match::Yes | store::Match::More);
    let state = match delivery.state {
        State::Offered | State::NoAnswer if proves => State::Applied,
        state => state,
    };
    let unhealthy_ms = beside.now_ms.saturating_sub(row.health_since_ms);
    match state {
        State::Offered | State::Withdrawn => "pending pickup",
        State::Applying => "applying",
        State::Failed => "failed",
        State::RolledBackByAgent => "rolled back",
        State::NoAnswer => "no answer",
        State::Applied if delivery.effective == store::Match::No => "drifted",
        State::Applied if runs_another || row.runs_other_version() => "drifted",
        State::Applied if is_kept_behind(desired) => "drifted",
        // Also who is to start again, and has nothing to run.
        State::Applied if delivery.hash == stop_delivery() => "stopped",
        State::Applied if pinned && row.healthy => "pinned",
        // What was so when it was heard last is no evidence of now.
        State::Applied if row.healthy && row.link != Link::Connected => "not reached",
        // A Supervisor reports itself unhealthy as it shuts down.
        State::Applied if row.link == Link::Left => "not reached",
        State::Applied if row.healthy && beside.silent => "soaking",
        State::Applied if row.healthy && beside.unchanged => "unchanged",
        State::Applied if row.healthy => "converged",
        // As a rollout judges it.
        State::Applied if delivery.was_healthy && unhealthy_ms >= UNHEALTHY_AFTER_MS => "failed",
        State::Applied => "soaking",
    }
}

/// Whether this result of [`desired_of`] keeps the agent on another revision than its family's, which it then names.
pub fn is_kept_behind(desired: &Desired) -> bool {
    desired.reason == Reason::Kept && desired.revision.is_some()
}

/// Whether this result of [`state_of`] means that the agent's config did not take.
pub fn is_failing(state: &str) -> bool {
    matches!(state, "failed" | "rolled back" | "no answer" | "refused")
}

#[cfg(test)]
mod tests {
    use fleet::digest::Digest;

    use super::*;
    use crate::inventory::Interner;

    fn hash(of: &str) -> Digest {
        Digest::of("test", &[of.as_bytes()])
    }

    /// An agent that runs `a` by its own word. It does not report health, and counts as healthy.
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
    fn who_cannot_say_what_it_runs_converges_by_its_effective_config() {
        let mut row = runs_a(Link::Connected);
        row.delivery.as_mut().unwrap().state = State::NoAnswer;
        let word = |row: &Row| state_of(row, &should_run("a"), Beside::default());
        assert_eq!(word(&row), "no answer");
        row.delivery.as_mut().unwrap().effective = store::Match::Yes;
        assert_eq!(word(&row), "converged");
        // One that could say so and does not has not.
        row.capabilities |= AgentCapabilities::ReportsRemoteConfig as u64;
        assert_eq!(word(&row), "no answer");
    }

    #[test]
    fn who_is_due_and_silent_is_not_reached() {
        let word = |link| state_of(&runs_a(link), &should_run("b"), Beside::default());
        assert_eq!(word(Link::Connected), "pending pickup");
        assert_eq!([Link::Lost, Link::Left].map(word), ["not reached"; 2]);
    }

    #[test]
    fn who_is_silent_or_gone_is_not_called_converged() {
        let word = |link| state_of(&runs_a(link), &should_run("a"), Beside::default());
        assert_eq!(word(Link::Connected), "converged");
        assert_eq!([Link::Lost, Link::Left].map(word), ["not reached"; 2]);
    }

    #[test]
    fn who_is_listed_without_a_change_is_unchanged_and_converged_at_other_times() {
        let row = runs_a(Link::Connected);
        let word = |unchanged| {
            let beside = Beside {
                unchanged,
                ..Beside::default()
            };
            state_of(&row, &should_run("a"), beside)
        };
        assert_eq!((word(true), word(false)), ("unchanged", "converged"));
    }

    #[test]
    fn who_was_not_heard_for_two_intervals_is_not_called_converged_though_it_counts_as_connected() {
        let word = |unchanged| {
            let beside = Beside {
                unchanged,
                silent: true,
                ..Beside::default()
            };
            state_of(&runs_a(Link::Connected), &should_run("a"), beside)
        };
        assert_eq!([true, false].map(word), ["soaking"; 2]);
    }

    #[test]
    fn who_was_healthy_before_its_config_and_is_not_any_more_has_failed_as_in_a_rollout() {
        let mut row = runs_a(Link::Connected);
        (row.healthy, row.health_since_ms) = (false, 1_000);
        let word = |row: &Row, for_ms| {
            let beside = Beside {
                now_ms: 1_000 + for_ms,
                ..Beside::default()
            };
            state_of(row, &should_run("a"), beside)
        };
        assert_eq!(
            word(&row, UNHEALTHY_AFTER_MS),
            "soaking",
            "it was ill before"
        );
        row.delivery.as_mut().unwrap().was_healthy = true;
        let words = [UNHEALTHY_AFTER_MS - 1, UNHEALTHY_AFTER_MS].map(|ms| word(&row, ms));
        assert_eq!(words, ["soaking", "failed"]);
    }
}
