//! A revision's life, and the way back to an earlier one.

use crate::desired_state::RevisionNumber;
use crate::rollout::{Direction, PlanSpec, rollback_plan};

/// Where a revision is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Life {
    /// Written.
    Draft,
    /// Every check passed.
    Validated,
    /// By as many as the family asks for.
    Approved,
    /// The one that new members get, for which a rollout is complete.
    Active,
    /// Was active.
    Superseded,
    /// Not wanted.
    Rejected,
}

/// A way back that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollbackTarget {
    /// Where to.
    pub to: RevisionNumber,
    /// Roles go against their order.
    pub direction: Direction,
    /// One canary, then everything: it has run before.
    pub plan: PlanSpec,
}

/// Why there is no way back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRollbackTarget {
    /// No such revision.
    #[error("family {family} has no revision {to}: list them with `muster families get {family}`")]
    Unknown {
        /// Family.
        family: String,
        /// As given.
        to: u64,
    },
    /// It is where it is, with everybody.
    #[error("family {family} is at revision {to} already: name an earlier one")]
    IsStable {
        /// Family.
        family: String,
        /// As given.
        to: u64,
    },
    /// Some are further back already.
    #[error(
        "rollout {rollout} is already returning family {family} to the older revision {open}: undo it first with `muster rollout rollback {rollout}`"
    )]
    Further {
        /// Family.
        family: String,
        /// That is open.
        rollout: String,
        /// Where it goes.
        open: u64,
    },
    /// A person has led them further back, and that did not complete.
    #[error(
        "family {family} went back to revision {led}, so revision {to} is not an earlier one: apply its content again and start the new revision"
    )]
    Forward {
        /// Family.
        family: String,
        /// As given.
        to: u64,
        /// Where they are.
        led: u64,
    },
    /// It is a way forward.
    #[error(
        "revision {to} of family {family} is newer than the stable one: start a rollout with `muster rollout start`"
    )]
    Newer {
        /// Family.
        family: String,
        /// As given.
        to: u64,
    },
    /// It never was active.
    #[error(
        "revision {to} of family {family} is {state} and never ran: choose a revision that was active"
    )]
    NeverRan {
        /// Family.
        family: String,
        /// As given.
        to: u64,
        /// Where it is.
        state: &'static str,
    },
    /// Nothing to go back from, and this never was active.
    #[error(
        "family {family} has no stable revision, and revision {to} never ran: start a rollout with `muster rollout start`, or roll an open one back with `muster rollout rollback {family}`"
    )]
    NothingStable {
        /// Family.
        family: String,
        /// As given.
        to: u64,
    },
}

/// Why a rollout does not go forward to a revision.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotForward {
    /// Something newer is stable or on its way, and this was stable before that.
    #[error(
        "revision {to} of family {family} is older than revision {newer}, which is {what}: go back to it with `muster rollout back {family} {to}`"
    )]
    Back {
        /// Family.
        family: String,
        /// As given.
        to: u64,
        /// What there is.
        newer: u64,
        /// Stable, or on its way by this rollout.
        what: String,
    },
    /// Something newer is stable or on its way, and this never was stable.
    #[error(
        "revision {to} of family {family} is older than revision {newer}, which is {what}: apply its content again, which makes it the newest"
    )]
    Older {
        /// Family.
        family: String,
        /// As given.
        to: u64,
        /// What there is.
        newer: u64,
        /// Stable, or on its way by this rollout.
        what: String,
    },
}

impl Life {
    /// The whole life cycle.
    pub fn can_move_to(self, next: Life) -> bool {
        use Life::{Active, Approved, Draft, Rejected, Superseded, Validated};
        match self {
            Draft => matches!(next, Validated | Rejected),
            // An edit makes a new draft; families without approvals go on at once.
            Validated => matches!(next, Approved | Active | Rejected | Draft),
            Approved => matches!(next, Active | Rejected | Draft),
            Active => next == Superseded,
            // By going back to it.
            Superseded => next == Active,
            Rejected => false,
        }
    }

    /// The word people see.
    pub fn name(self) -> &'static str {
        match self {
            Life::Draft => "draft",
            Life::Validated => "validated",
            Life::Approved => "approved",
            Life::Active => "active",
            Life::Superseded => "superseded",
            Life::Rejected => "rejected",
        }
    }
}

/// The way from the stable revision back to an earlier one. Takes its selectors back, too; allowed in a freeze; needs no
/// approval, since that revision had it. `last`: what the family has brought its agents to; of one that was deactivated,
/// so that it has no stable revision, what was stable then. It goes back to that, too, but not beyond.
pub fn rollback_target(
    family: &str,
    stable: Option<RevisionNumber>,
    last: Option<RevisionNumber>,
    to: RevisionNumber,
    life: Option<Life>,
) -> Result<RollbackTarget, NoRollbackTarget> {
    let family = || family.to_owned();
    match life {
        None => Err(NoRollbackTarget::Unknown {
            family: family(),
            to: to.0,
        }),
        _ if last.is_some_and(|last| to > last) => Err(NoRollbackTarget::Newer {
            family: family(),
            to: to.0,
        }),
        // To the stable one, too: a rollout that was replaced may have left agents elsewhere. See [`check_moves`].
        Some(Life::Superseded | Life::Active) => Ok(RollbackTarget {
            to,
            direction: Direction::Back,
            plan: rollback_plan(),
        }),
        Some(_) if stable.is_none() => Err(NoRollbackTarget::NothingStable {
            family: family(),
            to: to.0,
        }),
        Some(life) => Err(NoRollbackTarget::NeverRan {
            family: family(),
            to: to.0,
            state: life.name(),
        }),
    }
}

/// Would another way back lead forward, for those whom an open one has brought further back? Roles that go first back go
/// last forward. `led`: where a person has led the family, if that has not become stable; `open`: the rollout that does so now.
///
/// # Errors
///
/// What to say instead.
pub fn check_further(
    family: &str,
    led: Option<RevisionNumber>,
    open: Option<&str>,
    to: RevisionNumber,
) -> Result<(), NoRollbackTarget> {
    let family = family.to_owned();
    match (led.filter(|led| *led < to), open) {
        (None, _) => Ok(()),
        (Some(led), Some(rollout)) => Err(NoRollbackTarget::Further {
            family,
            rollout: rollout.to_owned(),
            open: led.0,
        }),
        (Some(led), None) => Err(NoRollbackTarget::Forward {
            family,
            to: to.0,
            led: led.0,
        }),
    }
}

/// Does a rollout to this revision go forward? Two that start what they have just stored may come in the wrong order.
/// `open`: the rollout that it would replace, and where that goes.
pub fn check_forward(
    family: &str,
    stable: Option<RevisionNumber>,
    open: Option<(&str, RevisionNumber)>,
    (to, life): (RevisionNumber, Life),
) -> Result<(), NotForward> {
    let open = open.filter(|(_, open)| *open > to);
    let open = open.map(|(id, open)| (open.0, format!("being delivered by rollout {id}")));
    let stable = stable.filter(|stable| *stable > to);
    let stable = stable.map(|stable| (stable.0, "stable".to_owned()));
    let Some((newer, what)) = open.or(stable) else {
        return Ok(());
    };
    let (family, to) = (family.to_owned(), to.0);
    Err(match life {
        Life::Active | Life::Superseded => NotForward::Back {
            family,
            to,
            newer,
            what,
        },
        _ => NotForward::Older {
            family,
            to,
            newer,
            what,
        },
    })
}

/// Is there anybody for whom the way back changes something? It may be that all are there.
pub fn check_moves(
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
        assert!(!Life::Draft.can_move_to(Life::Active));
        assert!(Life::Validated.can_move_to(Life::Active));
        assert!(Life::Approved.can_move_to(Life::Draft), "any edit voids it");
        assert!(Life::Active.can_move_to(Life::Superseded));
        assert!(Life::Superseded.can_move_to(Life::Active));
        assert!(!Life::Rejected.can_move_to(Life::Active));
    }

    #[test]
    fn the_way_back_goes_to_any_earlier_revision_that_ran() {
        let to = |n, life| {
            let stable = Some(RevisionNumber(5));
            rollback_target("web", stable, stable, RevisionNumber(n), life)
        };
        let back = to(2, Some(Life::Superseded)).unwrap();
        assert_eq!(
            (back.to, back.direction),
            (RevisionNumber(2), Direction::Back)
        );
        let said = |n, life| to(n, life).unwrap_err().to_string();
        assert_eq!(
            said(9, None),
            "family web has no revision 9: list them with `muster families get web`"
        );
        let stays = |changed| {
            let stable = RevisionNumber(5);
            to(5, Some(Life::Active))
                .and_then(|_| check_moves("web", Some(stable), stable, changed))
        };
        assert_eq!(stays(3), Ok(()), "a replaced rollout has left some behind");
        assert_eq!(
            stays(0).unwrap_err().to_string(),
            "family web is at revision 5 already: name an earlier one"
        );
        let led = Some(RevisionNumber(3));
        let further = |open, to| check_further("web", led, open, RevisionNumber(to));
        assert_eq!((further(None, 3), further(None, 1)), (Ok(()), Ok(())));
        assert_eq!(
            further(None, 5).unwrap_err().to_string(),
            "family web went back to revision 3, so revision 5 is not an earlier one: apply its content again and start the new revision"
        );
        assert_eq!(
            further(Some("ro-2"), 5).unwrap_err().to_string(),
            "rollout ro-2 is already returning family web to the older revision 3: undo it first with `muster rollout rollback ro-2`"
        );
        assert_eq!(
            said(6, Some(Life::Validated)),
            "revision 6 of family web is newer than the stable one: start a rollout with `muster rollout start`"
        );
        for life in [Life::Draft, Life::Approved, Life::Rejected] {
            let expected = format!(
                "revision 4 of family web is {} and never ran: choose a revision that was active",
                life.name()
            );
            assert_eq!(said(4, Some(life)), expected);
        }
        let none = rollback_target("web", None, None, RevisionNumber(1), Some(Life::Draft));
        assert_eq!(
            none.unwrap_err().to_string(),
            "family web has no stable revision, and revision 1 never ran: start a rollout with `muster rollout start`, or roll an open one back with `muster rollout rollback web`"
        );
    }

    #[test]
    fn a_family_that_was_deactivated_goes_back_to_what_it_had_and_not_forward() {
        let last = Some(RevisionNumber(5));
        let to = |n, life| rollback_target("web", None, last, RevisionNumber(n), life);
        for n in [4, 5] {
            let back = to(n, Some(Life::Superseded));
            assert_eq!(back.unwrap().to, RevisionNumber(n));
        }
        // It had been active before the family went back to 5: forward is a rollout as any.
        let newer = to(6, Some(Life::Superseded)).unwrap_err();
        assert!(matches!(newer, NoRollbackTarget::Newer { .. }), "{newer}");
        let unknown = to(9, None).unwrap_err();
        assert!(
            unknown.to_string().contains("has no revision 9"),
            "{unknown}"
        );
    }

    #[test]
    fn a_rollout_goes_forward_only_and_names_the_way_back() {
        let start = |stable: u64, open: Option<u64>, to, life| {
            let stable = RevisionNumber::stored(stable);
            let open = open.map(|open| ("ro-1", RevisionNumber(open)));
            let checked = check_forward("web", stable, open, (RevisionNumber(to), life));
            checked.map_err(|refused| refused.to_string())
        };
        assert_eq!(start(3, Some(3), 4, Life::Validated), Ok(()));
        assert_eq!(
            start(3, None, 3, Life::Active),
            Ok(()),
            "some may lag behind"
        );
        assert_eq!(
            start(0, None, 1, Life::Superseded),
            Ok(()),
            "it was deactivated"
        );
        assert_eq!(
            start(3, None, 1, Life::Superseded).unwrap_err(),
            "revision 1 of family web is older than revision 3, which is stable: go back to it with `muster rollout back web 1`"
        );
        // Two syncs at a time: the older one comes last.
        assert_eq!(
            start(3, Some(5), 4, Life::Validated).unwrap_err(),
            "revision 4 of family web is older than revision 5, which is being delivered by rollout ro-1: apply its content again, which makes it the newest"
        );
    }
}
