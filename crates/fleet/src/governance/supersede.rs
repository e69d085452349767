//! A family has one open rollout at a time. A new rollout supersedes it only on explicit request.

use std::collections::{BTreeMap, BTreeSet};

use crate::desired_state::{Epoch, RevisionNumber};
use crate::rollout::{Direction, Role, Rollout, State};

/// How a new rollout supersedes an open one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SupersedeMode {
    /// Starts from the first wave.
    #[default]
    Restart,
    /// After the canary, opens all waves that the old rollout had passed at once. Later waves wait for their gates.
    Continue,
}

/// The parts of a family's previous rollout that determine the next one's rollback target.
#[derive(Clone, Copy, Debug)]
pub struct PreviousRollout {
    pub state: State,
    /// It leads to an earlier revision.
    pub back: bool,
    pub to: RevisionNumber,
    /// The result of [`rollback_target`] when it opened.
    pub rollback_target: Option<RevisionNumber>,
}

/// Why a start is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Another rollout is open, and the request does not ask to supersede it.
    #[error(
        "rollout {rollout} of family {family} is {state}: finish it, roll it back with `muster rollout undo {rollout}`, or replace it with --supersede restart or --supersede continue"
    )]
    Open {
        family: String,
        rollout: String,
        state: &'static str,
    },
    #[error("rollout {rollout} of family {family} is {state} and cannot be replaced: {remedy}")]
    NotReplaceable {
        family: String,
        rollout: String,
        state: &'static str,
        remedy: &'static str,
    },
}

/// Checks that a new rollout may start while the family's newest one is in state `open`. Returns the state to which
/// that one must move, if any. `has_begun` is whether its member lists have been built.
pub fn check(
    family: &str,
    rollout: &str,
    (open, has_begun): (State, bool),
    mode: Option<SupersedeMode>,
) -> Result<Option<State>, Refused> {
    let (family, rollout, state) = (family.to_owned(), rollout.to_owned(), open.name());
    if open.is_final() {
        return Ok(None);
    }
    if has_begun && !open.can_move_to(State::Superseded) {
        return Err(Refused::NotReplaceable {
            family,
            rollout,
            state,
            remedy: "wait until it is rolled back",
        });
    }
    match mode {
        None => Err(Refused::Open {
            family,
            rollout,
            state,
        }),
        Some(_) if has_begun => Ok(Some(State::Superseded)),
        // No agent was offered its revision, so there is nothing to continue from.
        Some(_) => Ok(Some(State::Aborted)),
    }
}

/// The epoch from which failures count in a rollout that opens in epoch `opened`: see
/// [`crate::bucket::Member::failures_since`]. `replaced` is that epoch for the open rollout that it supersedes, if any.
///
/// The epoch is inherited because a superseding rollout could otherwise deliver a failed config again, and pass a wave
/// despite the agents that the config has already broken.
pub fn failures_since(opened: Epoch, replaced: Option<Epoch>) -> Epoch {
    replaced.map_or(opened, |before| before.min(opened))
}

/// The rollback target of a rollout to `to` that follows `last`; `None` means the stable revision.
///
/// An operator who returns a family to an earlier revision has declared the stable one bad. Agents must not get it
/// again just because a newer rollout superseded that return and then failed.
pub fn rollback_target(last: &PreviousRollout, to: RevisionNumber) -> Option<RevisionNumber> {
    let is_returning = last.back && !last.state.is_final();
    let rollback_target = match last.state {
        State::Completed => None,
        _ if is_returning => Some(last.to),
        _ => last.rollback_target,
    };
    rollback_target.filter(|rollback_target| *rollback_target != to)
}

/// The rollback targets of single roles in the rollout that follows `last`, where they differ from the stable revision.
///
/// A role that others depend on keeps the revision that `last` gave it or, if `last` leads back to an earlier revision,
/// has not yet removed from it. Otherwise its dependents would send data that it no longer accepts.
///
/// `from` and `to` are the revisions of `last`, and `before` is this function's result for `last`. `names` maps its
/// role names to those in the next rollout: see [`crate::roles::renamed`].
pub fn role_rollback_targets(
    last: &Rollout,
    (from, to): (Option<RevisionNumber>, RevisionNumber),
    before: &BTreeMap<String, RevisionNumber>,
    names: &BTreeSet<(&str, &str)>,
) -> BTreeMap<String, RevisionNumber> {
    let of = |role: &Role| {
        let had = before.get(&role.name).copied();
        match (last.state_for_successor(), last.direction) {
            (State::Completed, _) => None,
            (State::RollingBack | State::RolledBack, _) => had,
            (_, Direction::Back) if role.open_waves > 0 || role.done => None,
            (_, Direction::Back) if last.has_dependents(role) => had.or(from),
            (_, Direction::Back) => had,
            _ if last.is_in_use(role) => Some(to),
            _ => had,
        }
    };
    let roles = last.roles.iter();
    let targets = roles.filter_map(|role| Some((role, of(role)?)));
    let renamed = targets.flat_map(|(role, target)| {
        let names = names.iter().filter(|(old, _)| *old == role.name);
        names.map(move |(_, new)| ((*new).to_owned(), target))
    });
    renamed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_rollout_must_supersede_the_open_one() {
        assert_eq!(
            check("web", "ro-1", (State::Running, true), None)
                .unwrap_err()
                .to_string(),
            "rollout ro-1 of family web is running: finish it, roll it back with `muster rollout undo ro-1`, or replace it with --supersede restart or --supersede continue"
        );
        for mode in [None, Some(SupersedeMode::Restart)] {
            let refusal = check("web", "ro-1", (State::RollingBack, true), mode).unwrap_err();
            assert_eq!(
                refusal.to_string(),
                "rollout ro-1 of family web is rolling back and cannot be replaced: wait until it is rolled back"
            );
        }
        let replaced = check(
            "web",
            "ro-1",
            (State::Halted, true),
            Some(SupersedeMode::Continue),
        );
        assert_eq!(replaced, Ok(Some(State::Superseded)));
        // This includes a rollout that a restore halted before it started.
        for state in [State::Planned, State::AwaitingApproval, State::Halted] {
            let planned = check("web", "ro-1", (state, false), Some(SupersedeMode::Restart));
            assert_eq!(planned, Ok(Some(State::Aborted)));
        }
        assert_eq!(
            check("web", "ro-1", (State::Completed, true), None),
            Ok(None)
        );
    }

    #[test]
    fn failures_count_from_the_start_of_a_chain_of_superseded_rollouts() {
        let first = failures_since(Epoch(3), None);
        let second = failures_since(Epoch(7), Some(first));
        assert_eq!(failures_since(Epoch(9), Some(second)), Epoch(3));
        assert_eq!(failures_since(Epoch(12), None), Epoch(12));
    }

    #[test]
    fn a_rollback_never_restores_a_revision_that_an_operator_abandoned() {
        let last = |state, back, rollback_target: Option<u64>| PreviousRollout {
            state,
            back,
            to: RevisionNumber(1),
            rollback_target: rollback_target.map(RevisionNumber),
        };
        let next = |last: &PreviousRollout| {
            rollback_target(last, RevisionNumber(4)).map(|revision| revision.0)
        };
        let replaced = last(State::Running, true, None);
        assert_eq!(next(&replaced), Some(1));
        assert_eq!(
            rollback_target(&replaced, RevisionNumber(1)),
            None,
            "it goes there itself"
        );
        assert_eq!(next(&last(State::Running, false, None)), None);
        // The target is inherited until a rollout completes.
        assert_eq!(next(&last(State::RolledBack, false, Some(1))), Some(1));
        assert_eq!(next(&last(State::Running, false, Some(1))), Some(1));
        assert_eq!(next(&last(State::Completed, false, Some(1))), None);
        // The return to the earlier revision was itself rolled back.
        assert_eq!(next(&last(State::RolledBack, true, None)), None);
    }
}
