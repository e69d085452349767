//! Break-glass: an admin starts an urgent rollout without its approvals or during a freeze. Gates stay.

use super::actor::{self, Act, Role};
use super::approval;
use super::grants::is_same_person;
use crate::rollout::PlanSpec;

/// A start as it was asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start<'a> {
    /// Who.
    pub actor: &'a str,
    /// As what.
    pub role: Role,
    /// With which plan.
    pub plan: &'a PlanSpec,
    /// Skip approvals and freezes, for this reason.
    pub break_glass: Option<&'a str>,
    /// Do the approvals suffice?
    pub approved: Result<(), approval::Refused>,
    /// The name of a freeze that it would wait for.
    pub freeze: Option<String>,
}

/// What a start is, once it is allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Allowed {
    /// In the ordinary way.
    Approved,
    /// Has to wait for approvals, which it says.
    Awaiting(approval::Refused),
    /// Without them: somebody has to review it afterwards.
    GlassBroken(Debt),
}

/// A review that is owed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Debt {
    /// Who broke the glass.
    pub actor: String,
    /// Why.
    pub reason: String,
    /// What was missing.
    pub missing: String,
}

/// Why a start is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Not allowed to.
    #[error(transparent)]
    Actor(#[from] actor::Refused),
    /// Breaking the glass is for urgent plans.
    #[error("only an urgent plan can skip approvals or pass a freeze: use plan `urgent`")]
    NotUrgent,
    /// Nobody will know why.
    #[error(
        "break-glass needs a reason: pass --break-glass REASON; another operator reviews it afterwards"
    )]
    NoReason,
}

/// May this rollout start, and as what?
pub fn check(start: Start<'_>) -> Result<Allowed, Refused> {
    actor::check(start.actor, start.role, Act::MoveRollout)?;
    let approvals = start.approved.as_ref().err().map(ToString::to_string);
    let freeze = start.freeze.map(|name| format!("during freeze {name}"));
    let missing = Vec::from_iter(approvals.into_iter().chain(freeze));
    let Some(reason) = start.break_glass.filter(|_| !missing.is_empty()) else {
        return Ok(start
            .approved
            .map_or_else(Allowed::Awaiting, |()| Allowed::Approved));
    };

    actor::check(start.actor, start.role, Act::BreakGlass)?;
    if !start.plan.urgent {
        return Err(Refused::NotUrgent);
    }
    if reason.trim().is_empty() {
        return Err(Refused::NoReason);
    }
    Ok(Allowed::GlassBroken(Debt {
        actor: start.actor.to_owned(),
        reason: reason.to_owned(),
        missing: missing.join("; "),
    }))
}

impl Debt {
    /// Pays it: by somebody else than who made it, and than the author of what went without approvals.
    pub fn review(&self, by: &str, author: &str, what: &str) -> Result<(), approval::Refused> {
        match is_same_person(by, &self.actor) || is_same_person(by, author) {
            true => Err(approval::Refused::OwnWork {
                by: by.to_owned(),
                what: what.to_owned(),
            }),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rollout::{default_plan, urgent_plan};

    fn missing() -> approval::Refused {
        approval::Refused::Missing {
            what: "pii revision 7".into(),
            found: 0,
            needed: 1,
            void: 0,
        }
    }

    fn start(plan: &PlanSpec) -> Start<'_> {
        Start {
            actor: "anna",
            role: Role::Admin,
            plan,
            break_glass: Some("leaking card numbers"),
            approved: Err(missing()),
            freeze: None,
        }
    }

    #[test]
    fn breaking_the_glass_leaves_a_debt_that_another_person_pays() {
        let plan = urgent_plan();
        let Ok(Allowed::GlassBroken(debt)) = check(start(&plan)) else {
            panic!("an admin may");
        };
        assert_eq!(debt.reason, "leaking card numbers");
        assert!(debt.missing.contains("0 of 1 approvals"));
        assert_eq!(
            debt.review("anna", "carl", "rollout ro-1")
                .unwrap_err()
                .to_string(),
            "anna wrote rollout ro-1 and cannot approve it: another operator must approve it"
        );
        assert_eq!(debt.review("bob", "carl", "rollout ro-1"), Ok(()));
        let author = debt.review("carl", "carl", "rollout ro-1");
        assert!(author.is_err(), "he wrote what it brings");
    }

    #[test]
    fn the_glass_is_for_urgent_plans_admins_and_reasons() {
        let (urgent, careful) = (urgent_plan(), default_plan());
        let said = |start| check(start).unwrap_err().to_string();
        assert_eq!(
            said(start(&careful)),
            "only an urgent plan can skip approvals or pass a freeze: use plan `urgent`"
        );
        let editor = Start {
            role: Role::Editor,
            ..start(&urgent)
        };
        assert_eq!(
            said(editor),
            "anna has the editor role and may not skip a rollout's approvals or freezes: ask an admin"
        );
        let mute = Start {
            break_glass: Some(""),
            ..start(&urgent)
        };
        assert_eq!(
            said(mute),
            "break-glass needs a reason: pass --break-glass REASON; another operator reviews it afterwards"
        );
    }

    #[test]
    fn passing_a_freeze_needs_an_admin_and_a_review() {
        let plan = urgent_plan();
        let frozen = |role| Start {
            role,
            approved: Ok(()),
            freeze: Some("sale".into()),
            ..start(&plan)
        };
        assert!(matches!(
            check(frozen(Role::Editor)),
            Err(Refused::Actor(_))
        ));
        let Ok(Allowed::GlassBroken(debt)) = check(frozen(Role::Admin)) else {
            panic!("an admin may");
        };
        assert_eq!(debt.missing, "during freeze sale");
    }

    #[test]
    fn without_it_a_start_waits_for_its_approvals() {
        let plan = default_plan();
        let waits = Start {
            break_glass: None,
            ..start(&plan)
        };
        assert_eq!(check(waits.clone()), Ok(Allowed::Awaiting(missing())));
        let approved = Start {
            approved: Ok(()),
            ..waits
        };
        assert_eq!(check(approved), Ok(Allowed::Approved));
    }
}
