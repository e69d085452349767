//! One rollout per family. A newer revision replaces an open one only when that is said, and how.

use std::collections::{BTreeMap, BTreeSet};

use crate::desired_state::{Epoch, RevisionNumber};
use crate::rollout::{Direction, Role, Rollout, State};

/// How a newer revision takes an open rollout's place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum How {
    /// From wave 1: what is new is proven from the start.
    #[default]
    Restart,
    /// After its canary, the waves that the old rollout has passed open at once; the newest one begins behind their gate.
    Continue,
}

/// A family's last rollout, as far as the next one's way back depends on it.
#[derive(Clone, Copy, Debug)]
pub struct Last {
    /// Where it is.
    pub state: State,
    /// To an earlier revision.
    pub back: bool,
    /// Where its members go.
    pub to: RevisionNumber,
    /// What [`rollback_target`] has said of it.
    pub rollback_target: Option<RevisionNumber>,
}

/// Why a start is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Another one is open, and nothing was said about it.
    #[error(
        "rollout {rollout} of family {family} is {state}: finish it, roll it back with `muster rollout rollback {rollout}`, or replace it with --supersede restart or --supersede continue"
    )]
    Open {
        /// Family.
        family: String,
        /// Which.
        rollout: String,
        /// Where it is.
        state: &'static str,
    },
    /// It cannot be replaced where it is.
    #[error("rollout {rollout} of family {family} is {state} and cannot be replaced: {way_out}")]
    NotNow {
        /// Family.
        family: String,
        /// Which.
        rollout: String,
        /// Where it is.
        state: &'static str,
        /// What to do.
        way_out: &'static str,
    },
}

/// May a new rollout of this family begin while `open` is the newest one? `Some` state: the old one has to move there.
/// `has_begun`: its lists are made.
pub fn check(
    family: &str,
    rollout: &str,
    (open, has_begun): (State, bool),
    how: Option<How>,
) -> Result<Option<State>, Refused> {
    let (family, rollout, state) = (family.to_owned(), rollout.to_owned(), open.name());
    if open.is_final() {
        return Ok(None);
    }
    if has_begun && !open.can_move_to(State::Superseded) {
        return Err(Refused::NotNow {
            family,
            rollout,
            state,
            way_out: "wait until it is rolled back",
        });
    }
    match how {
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

/// From which program on a failure counts in a rollout that this one has opened: see [`crate::bucket::Sighting::since`].
/// `replaced`: the same of the open rollout whose place it takes; none: it takes nobody's.
///
/// Otherwise a bad config could be brought once more by a rollout that replaces the one in which it failed, and pass a
/// wave over those that it has broken.
pub fn since(opened: Epoch, replaced: Option<Epoch>) -> Epoch {
    replaced.map_or(opened, |before| before.min(opened))
}

/// Where members go when a rollout to `to` is taken back, other than to what is stable. `last`: the family's rollout before.
///
/// Who has sent a family back to an earlier revision has called the stable one bad. Nobody is given that again because
/// something newer has replaced the way back, and failed.
pub fn rollback_target(last: &Last, to: RevisionNumber) -> Option<RevisionNumber> {
    let goes_on = last.back && !last.state.is_final();
    let rollback_target = match last.state {
        State::Completed => None,
        _ if goes_on => Some(last.to),
        _ => last.rollback_target,
    };
    rollback_target.filter(|rollback_target| *rollback_target != to)
}

/// By role, what its members go back to from the rollout after `last`, if not to what is stable: what `last` has brought to
/// a whole role that others rely on, or had not yet taken from it on the way back. Those would send what nobody takes any more.
/// `last` goes `from` and `to` these; `before`: the same of its own members; `names`: what its roles are called in the next
/// rollout, see [`crate::roles::renamed`].
pub fn kept(
    last: &Rollout,
    (from, to): (Option<RevisionNumber>, RevisionNumber),
    before: &BTreeMap<String, RevisionNumber>,
    names: &BTreeSet<(&str, &str)>,
) -> BTreeMap<String, RevisionNumber> {
    let of = |role: &Role| {
        let had = before.get(&role.name).copied();
        match (last.lasting_state(), last.direction) {
            (State::Completed, _) => None,
            (State::RollingBack | State::RolledBack, _) => had,
            (_, Direction::Back) if role.open_waves > 0 || role.done => None,
            (_, Direction::Back) if last.is_followed(role) => had.or(from),
            (_, Direction::Back) => had,
            _ if last.is_in_use(role) => Some(to),
            _ => had,
        }
    };
    let roles = last.roles.iter();
    let kept = roles.filter_map(|role| Some((role, of(role)?)));
    let called = kept.flat_map(|(role, kept)| {
        let names = names.iter().filter(|(old, _)| *old == role.name);
        names.map(move |(_, new)| ((*new).to_owned(), kept))
    });
    called.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_rollout_of_a_family_says_what_becomes_of_the_first() {
        assert_eq!(
            check("web", "ro-1", (State::Running, true), None)
                .unwrap_err()
                .to_string(),
            "rollout ro-1 of family web is running: finish it, roll it back with `muster rollout rollback ro-1`, or replace it with --supersede restart or --supersede continue"
        );
        for how in [None, Some(How::Restart)] {
            let refusal = check("web", "ro-1", (State::RollingBack, true), how).unwrap_err();
            assert_eq!(
                refusal.to_string(),
                "rollout ro-1 of family web is rolling back and cannot be replaced: wait until it is rolled back"
            );
        }
        let replaced = check("web", "ro-1", (State::Halted, true), Some(How::Continue));
        assert_eq!(replaced, Ok(Some(State::Superseded)));
        // Also one that a restore halted before it had begun.
        for state in [State::Planned, State::AwaitingApproval, State::Halted] {
            let planned = check("web", "ro-1", (state, false), Some(How::Restart));
            assert_eq!(planned, Ok(Some(State::Aborted)));
        }
        assert_eq!(
            check("web", "ro-1", (State::Completed, true), None),
            Ok(None)
        );
    }

    #[test]
    fn failures_count_from_the_first_rollout_on_that_was_replaced_without_a_gap() {
        let first = since(Epoch(3), None);
        let second = since(Epoch(7), Some(first));
        assert_eq!(since(Epoch(9), Some(second)), Epoch(3));
        assert_eq!(since(Epoch(12), None), Epoch(12));
    }

    #[test]
    fn nobody_is_given_back_what_a_person_has_sent_the_family_away_from() {
        let last = |state, back, rollback_target: Option<u64>| Last {
            state,
            back,
            to: RevisionNumber(1),
            rollback_target: rollback_target.map(RevisionNumber),
        };
        let next =
            |last: &Last| rollback_target(last, RevisionNumber(4)).map(|revision| revision.0);
        let replaced = last(State::Running, true, None);
        assert_eq!(next(&replaced), Some(1));
        assert_eq!(
            rollback_target(&replaced, RevisionNumber(1)),
            None,
            "it goes there itself"
        );
        assert_eq!(next(&last(State::Running, false, None)), None);
        // Until something is stable again, it holds for whatever follows.
        assert_eq!(next(&last(State::RolledBack, false, Some(1))), Some(1));
        assert_eq!(next(&last(State::Running, false, Some(1))), Some(1));
        assert_eq!(next(&last(State::Completed, false, Some(1))), None);
        // A person, or a gate, has changed their mind.
        assert_eq!(next(&last(State::RolledBack, true, None)), None);
    }
}
