//! A revision's life cycle, and the checks for moving a family to a newer or an earlier revision.

use crate::desired_state::RevisionNumber;
use crate::rollout::{Direction, PlanSpec, rollback_plan};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Lifecycle {
    Draft,
    /// Every check passed.
    Validated,
    /// It has as many approvals as the family requires.
    Approved,
    /// Its rollout has completed, and new members get it.
    Active,
    /// It was active before.
    Superseded,
    Rejected,
}

/// A validated return to an earlier revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollbackTarget {
    pub to: RevisionNumber,
    /// Always [`Direction::Back`].
    pub direction: Direction,
    /// See [`rollback_plan`].
    pub plan: PlanSpec,
}

/// The baseline is ordered as revision 0.
fn target_name(number: u64, noun: &str) -> String {
    match number {
        0 => "the baseline".to_owned(),
        _ => format!("{noun} {number}"),
    }
}

/// Why a family cannot return to the requested revision `to`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRollbackTarget {
    #[error("family {family} has no revision {to}: list them with `muster families get {family}`")]
    Unknown { family: String, to: u64 },
    /// The revision is stable and no agent would change.
    #[error("family {family} is at revision {to} already: name an earlier one")]
    IsStable { family: String, to: u64 },
    /// An open rollout is returning the family to an even older revision.
    #[error(
        "rollout {rollout} is already returning family {family} to {}: undo it first with `muster rollout rollback {rollout}`",
        target_name(*.open, "the older revision")
    )]
    ReturningToOlder {
        family: String,
        rollout: String,
        open: u64,
    },
    /// An operator returned the family to an even older revision, and that rollout did not complete.
    #[error(
        "family {family} went back to {}, so revision {to} is not an earlier one: apply its content again and start the new revision",
        target_name(*.returned_to, "revision")
    )]
    ReturnedToOlder {
        family: String,
        to: u64,
        returned_to: u64,
    },
    #[error(
        "revision {to} of family {family} is newer than the stable one: start a rollout with `muster rollout start`"
    )]
    Newer { family: String, to: u64 },
    #[error(
        "revision {to} of family {family} is {state} and never ran: choose a revision that was active"
    )]
    NeverRan {
        family: String,
        to: u64,
        state: &'static str,
    },
    #[error(
        "family {family} has no stable revision, and revision {to} never ran: start a rollout with `muster rollout start`, or roll an open one back with `muster rollout undo {family}`"
    )]
    NothingStable { family: String, to: u64 },
}

/// Why a forward rollout to revision `to` is refused: revision `newer` is stable or is being rolled out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotForward {
    /// `to` has been stable before.
    #[error(
        "revision {to} of family {family} is older than revision {newer}, which is {what}: go back to it with `muster rollout back {family} {to}`"
    )]
    WasStable {
        family: String,
        to: u64,
        newer: u64,
        /// Describes `newer`, for the message.
        what: String,
    },
    /// `to` has never been stable.
    #[error(
        "revision {to} of family {family} is older than revision {newer}, which is {what}: apply its content again, which makes it the newest"
    )]
    NeverStable {
        family: String,
        to: u64,
        newer: u64,
        /// Describes `newer`, for the message.
        what: String,
    },
}

impl Lifecycle {
    pub fn can_move_to(self, next: Lifecycle) -> bool {
        use Lifecycle::{Active, Approved, Draft, Rejected, Superseded, Validated};
        match self {
            Draft => matches!(next, Validated | Rejected),
            // An edit makes it a draft again. A family that requires no approvals skips `Approved`.
            Validated => matches!(next, Approved | Active | Rejected | Draft),
            Approved => matches!(next, Active | Rejected | Draft),
            Active => next == Superseded,
            // When the family returns to it.
            Superseded => next == Active,
            Rejected => false,
        }
    }

    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Validates a return from the stable revision to an earlier one. The return also restores that revision's selectors,
/// is allowed during a freeze, and needs no approval because the revision already had it.
///
/// `last` is the stable revision or, for a deactivated family, the one that was stable before. `to` must not be newer.
pub fn rollback_target(
    family: &str,
    stable: Option<RevisionNumber>,
    last: Option<RevisionNumber>,
    to: RevisionNumber,
    lifecycle: Option<Lifecycle>,
) -> Result<RollbackTarget, NoRollbackTarget> {
    let family = || family.to_owned();
    match lifecycle {
        None => Err(NoRollbackTarget::Unknown {
            family: family(),
            to: to.0,
        }),
        _ if last.is_some_and(|last| to > last) => Err(NoRollbackTarget::Newer {
            family: family(),
            to: to.0,
        }),
        // The stable revision is a valid target, because a superseded rollout may have left agents on another one. See
        // [`check_has_effect`].
        Some(Lifecycle::Superseded | Lifecycle::Active) => Ok(RollbackTarget {
            to,
            direction: Direction::Back,
            plan: rollback_plan(),
        }),
        Some(_) if stable.is_none() => Err(NoRollbackTarget::NothingStable {
            family: family(),
            to: to.0,
        }),
        Some(lifecycle) => Err(NoRollbackTarget::NeverRan {
            family: family(),
            to: to.0,
            state: lifecycle.name(),
        }),
    }
}

/// Refuses a return to a revision that is newer than the one to which the family has already returned. That would move
/// agents forward, which needs the opposite role order.
///
/// `returned_to` is the target of the earlier return, unless it has become stable. `open` is its rollout, if still
/// open.
pub fn check_no_older_return(
    family: &str,
    returned_to: Option<RevisionNumber>,
    open: Option<&str>,
    to: RevisionNumber,
) -> Result<(), NoRollbackTarget> {
    let family = family.to_owned();
    match (returned_to.filter(|returned_to| *returned_to < to), open) {
        (None, _) => Ok(()),
        (Some(returned_to), Some(rollout)) => Err(NoRollbackTarget::ReturningToOlder {
            family,
            rollout: rollout.to_owned(),
            open: returned_to.0,
        }),
        (Some(returned_to), None) => Err(NoRollbackTarget::ReturnedToOlder {
            family,
            to: to.0,
            returned_to: returned_to.0,
        }),
    }
}

/// Refuses a forward rollout to an older revision. That can happen when two clients each store a revision and then
/// start them in the wrong order. `open` is the rollout that would be superseded, with its target.
pub fn check_forward(
    family: &str,
    stable: Option<RevisionNumber>,
    open: Option<(&str, RevisionNumber)>,
    (to, lifecycle): (RevisionNumber, Lifecycle),
) -> Result<(), NotForward> {
    let open = open.filter(|(_, open)| *open > to);
    let open = open.map(|(id, open)| (open.0, format!("being delivered by rollout {id}")));
    let stable = stable.filter(|stable| *stable > to);
    let stable = stable.map(|stable| (stable.0, "stable".to_owned()));
    let Some((newer, what)) = open.or(stable) else {
        return Ok(());
    };
    let (family, to) = (family.to_owned(), to.0);
    Err(match lifecycle {
        Lifecycle::Active | Lifecycle::Superseded => NotForward::WasStable {
            family,
            to,
            newer,
            what,
        },
        _ => NotForward::NeverStable {
            family,
            to,
            newer,
            what,
        },
    })
}

/// Refuses a return to the stable revision that would change no agent.
pub fn check_has_effect(
    family: &str,
    stable: Option<RevisionNumber>,
    to: RevisionNumber,
    changed: u64,
) -> Result<(), NoRollbackTarget> {
    match stable == Some(to) && changed == 0 {
        true => Err(NoRollbackTarget::IsStable {
            family: family.to_owned(),
            to: to.0,
        }),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_is_active_only_after_validation_and_never_after_rejection() {
        assert!(!Lifecycle::Draft.can_move_to(Lifecycle::Active));
        assert!(Lifecycle::Validated.can_move_to(Lifecycle::Active));
        assert!(
            Lifecycle::Approved.can_move_to(Lifecycle::Draft),
            "any edit voids it"
        );
        assert!(Lifecycle::Active.can_move_to(Lifecycle::Superseded));
        assert!(Lifecycle::Superseded.can_move_to(Lifecycle::Active));
        assert!(!Lifecycle::Rejected.can_move_to(Lifecycle::Active));
    }

    #[test]
    fn a_family_can_return_to_any_earlier_revision_that_ran() {
        let to = |n, lifecycle| {
            let stable = Some(RevisionNumber(5));
            rollback_target("web", stable, stable, RevisionNumber(n), lifecycle)
        };
        let back = to(2, Some(Lifecycle::Superseded)).unwrap();
        assert_eq!(
            (back.to, back.direction),
            (RevisionNumber(2), Direction::Back)
        );
        let message = |n, lifecycle| to(n, lifecycle).unwrap_err().to_string();
        assert_eq!(
            message(9, None),
            "family web has no revision 9: list them with `muster families get web`"
        );
        let stays = |changed| {
            let stable = RevisionNumber(5);
            to(5, Some(Lifecycle::Active))
                .and_then(|_| check_has_effect("web", Some(stable), stable, changed))
        };
        assert_eq!(stays(3), Ok(()), "a replaced rollout has left some behind");
        assert_eq!(
            stays(0).unwrap_err().to_string(),
            "family web is at revision 5 already: name an earlier one"
        );
        let returned_to = Some(RevisionNumber(3));
        let check = |open, to| check_no_older_return("web", returned_to, open, RevisionNumber(to));
        assert_eq!((check(None, 3), check(None, 1)), (Ok(()), Ok(())));
        assert_eq!(
            check(None, 5).unwrap_err().to_string(),
            "family web went back to revision 3, so revision 5 is not an earlier one: apply its content again and start the new revision"
        );
        assert_eq!(
            check(Some("ro-2"), 5).unwrap_err().to_string(),
            "rollout ro-2 is already returning family web to the older revision 3: undo it first with `muster rollout rollback ro-2`"
        );
        assert_eq!(
            message(6, Some(Lifecycle::Validated)),
            "revision 6 of family web is newer than the stable one: start a rollout with `muster rollout start`"
        );
        for lifecycle in [Lifecycle::Draft, Lifecycle::Approved, Lifecycle::Rejected] {
            let expected = format!(
                "revision 4 of family web is {} and never ran: choose a revision that was active",
                lifecycle.name()
            );
            assert_eq!(message(4, Some(lifecycle)), expected);
        }
        let none = rollback_target("web", None, None, RevisionNumber(1), Some(Lifecycle::Draft));
        assert_eq!(
            none.unwrap_err().to_string(),
            "family web has no stable revision, and revision 1 never ran: start a rollout with `muster rollout start`, or roll an open one back with `muster rollout undo web`"
        );
    }

    #[test]
    fn a_deactivated_family_cannot_return_past_its_last_stable_revision() {
        let last = Some(RevisionNumber(5));
        let to = |n, lifecycle| rollback_target("web", None, last, RevisionNumber(n), lifecycle);
        for n in [4, 5] {
            let back = to(n, Some(Lifecycle::Superseded));
            assert_eq!(back.unwrap().to, RevisionNumber(n));
        }
        // Revision 6 was active before the family returned to 5. Moving to it again takes an ordinary rollout.
        let newer = to(6, Some(Lifecycle::Superseded)).unwrap_err();
        assert!(matches!(newer, NoRollbackTarget::Newer { .. }), "{newer}");
        let unknown = to(9, None).unwrap_err();
        assert!(
            unknown.to_string().contains("has no revision 9"),
            "{unknown}"
        );
    }

    #[test]
    fn a_rollout_to_an_older_revision_is_refused_with_the_alternative() {
        let start = |stable: u64, open: Option<u64>, to, lifecycle| {
            let stable = RevisionNumber::stored(stable);
            let open = open.map(|open| ("ro-1", RevisionNumber(open)));
            let checked = check_forward("web", stable, open, (RevisionNumber(to), lifecycle));
            checked.map_err(|refused| refused.to_string())
        };
        assert_eq!(start(3, Some(3), 4, Lifecycle::Validated), Ok(()));
        assert_eq!(
            start(3, None, 3, Lifecycle::Active),
            Ok(()),
            "some may lag behind"
        );
        assert_eq!(
            start(0, None, 1, Lifecycle::Superseded),
            Ok(()),
            "it was deactivated"
        );
        assert_eq!(
            start(3, None, 1, Lifecycle::Superseded).unwrap_err(),
            "revision 1 of family web is older than revision 3, which is stable: go back to it with `muster rollout back web 1`"
        );
        // Two concurrent syncs, of which the older one starts last.
        assert_eq!(
            start(3, Some(5), 4, Lifecycle::Validated).unwrap_err(),
            "revision 4 of family web is older than revision 5, which is being delivered by rollout ro-1: apply its content again, which makes it the newest"
        );
    }
}
