//! Finds the last change among a family's rollouts, and how to undo it.
//!
//! An undo is never a change itself, so a job that runs twice neither redoes the change nor goes further back.

use partition::ledger::once;
use proto::api::UndoAction;
use proto::store::{Rollout, RolloutState};

use crate::documents::lookup::is_open;

/// Begins the idempotency key of a rollout that an undo starts. An overlay's removal has no other mark, since it goes forward.
pub(super) const KEY_PREFIX: &str = "undo/";

#[derive(Clone, Debug)]
pub(super) struct Choice {
    pub action: UndoAction,
    pub change: Rollout,
    /// The later rollout that has undone it, or is doing so.
    pub undone_by: Option<Rollout>,
}

pub(super) fn is_undo(rollout: &Rollout) -> bool {
    rollout.back
        || rollout
            .start_key
            .starts_with(&once("rollout.start", &rollout.family, KEY_PREFIX))
}

/// `rollouts` has the open ones first, and is otherwise newest first. `rank` is a revision's place in its family's order.
pub(super) fn choose<'r>(
    rollouts: impl Iterator<Item = &'r Rollout>,
    rank: impl Fn(u64) -> u64,
) -> Option<Choice> {
    use RolloutState::{Aborted, Completed, RolledBack, RollingBack, Superseded};
    let mut undone_by: Option<&Rollout> = None;
    for rollout in rollouts {
        let state = rollout.state();
        // Such a rollout only updates agents that were left behind.
        let is_repeat = state == Completed && rank(rollout.from) == rank(rollout.to);
        if is_undo(rollout) {
            let has_effect = is_open(rollout)
                || state == Completed && !(is_repeat && rollout.supersedes.is_empty());
            undone_by = undone_by.or(has_effect.then_some(rollout));
            continue;
        }
        let action = match state {
            _ if undone_by.is_some() => UndoAction::AlreadyUndone,
            _ if is_repeat => continue,
            RollingBack | RolledBack | Aborted => UndoAction::AlreadyUndone,
            Superseded => return None,
            Completed if rollout.overlay.is_some() && rollout.from == 0 => {
                UndoAction::RemoveOverlay
            }
            Completed => UndoAction::GoBack,
            _ => UndoAction::RollBack,
        };
        return Some(Choice {
            action,
            change: rollout.clone(),
            undone_by: undone_by.cloned(),
        });
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use RolloutState::{Aborted, AwaitingApproval, Completed, Halted, RolledBack, Running};
    use UndoAction::{AlreadyUndone, GoBack, RollBack};

    /// The action and the revision that it undoes. `later` follows a completed first rollout, oldest first.
    fn after(later: &[(u64, u64, RolloutState)]) -> (UndoAction, u64) {
        let rollout = |&(from, to, state): &(u64, u64, RolloutState)| Rollout {
            from,
            to,
            back: to < from,
            state: state.into(),
            ..Rollout::default()
        };
        let all: Vec<_> = [(0, 1, Completed)]
            .iter()
            .chain(later)
            .map(rollout)
            .collect();
        let choice = choose(all.iter().rev(), |number| number).unwrap();
        (choice.action, choice.change.to)
    }

    #[test]
    fn an_open_change_is_rolled_back_and_a_completed_one_goes_back() {
        assert_eq!(after(&[]), (GoBack, 1));
        assert_eq!(after(&[(1, 2, Completed), (2, 2, Completed)]), (GoBack, 2));
        for state in [AwaitingApproval, Running, Halted] {
            assert_eq!(after(&[(1, 2, state)]), (RollBack, 2));
        }
    }

    #[test]
    fn a_second_undo_goes_no_further_back() {
        for state in [RolledBack, Aborted] {
            assert_eq!(after(&[(1, 2, state)]), (AlreadyUndone, 2));
        }
        for state in [Running, Halted, Completed] {
            assert_eq!(
                after(&[(1, 2, Completed), (2, 1, state)]),
                (AlreadyUndone, 2)
            );
        }
    }

    #[test]
    fn an_undo_that_failed_is_tried_again() {
        assert_eq!(after(&[(1, 2, Completed), (2, 1, RolledBack)]), (GoBack, 2));
    }
}
