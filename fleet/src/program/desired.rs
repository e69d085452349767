//! Desired state: one pure function from what an agent is and the published program to what it should run.

use super::back::{back_as_late, before, came_with, is_brought, made_good, way_back};
use super::join::{join, lacking};
use super::pins::{desired_by_pin, let_go_meanwhile, was_held};
use super::{
    Claim, Condition, Desired, Fit, OwnerChange, Place, Placed, Program, ProgramFamily,
    ProgramRole, ProgramRollout, Reason, Subject, matching,
};
use crate::family::stop_delivery;
use crate::selector::Facts;

/// What the agent should run under this program.
///
/// An order to stop goes first, then a pin, then the list of an open rollout, then who owns or claims it.
pub fn desired<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> Desired {
    desired_borrowed(subject, program).named()
}

/// As [`desired`], with names that are borrowed.
pub fn desired_borrowed<'a, F: Facts>(
    subject: &Subject<'a, F>,
    program: &'a Program,
) -> Desired<&'a str> {
    let placed = subject.place.and_then(|place| Placed::of(program, &place));
    let fit = |roles: &[ProgramRole], target: &ProgramRole| {
        Fit::of(target.selector.matches(subject.facts), || {
            matching(roles, subject.facts).len()
        })
    };
    desired_placed(subject, placed.as_ref(), program, fit)
}

/// As [`desired_borrowed`], for who asks it of every member of a large rollout: with the subject's place looked up before,
/// and with what the selectors of its rollout's target, and of its role among them, say of the subject, which is only asked
/// for where it counts.
pub fn desired_placed<'a, F: Facts>(
    subject: &Subject<'a, F>,
    placed: Option<&Placed<'a>>,
    program: &'a Program,
    fit: impl FnOnce(&[ProgramRole], &ProgramRole) -> Fit,
) -> Desired<&'a str> {
    if subject.stopped {
        return Desired {
            delivery: Some(stop_delivery()),
            offerable: true,
            ..kept(subject, Reason::Stopped, vec![])
        };
    }
    // A person's word goes before the list of the family that it leaves.
    let listed = || {
        let placed = placed.filter(|_| !is_let_go(subject, program))?;
        desired_as_member(subject, subject.place.as_ref()?, placed, program, fit)
    };
    let pinned = desired_by_pin(subject, program);
    match pinned.or_else(|| let_go_meanwhile(subject, placed?, program)) {
        None => listed().unwrap_or_else(|| desired_at_stable(subject, program)),
        Some(pinned) if pinned.offerable => pinned,
        Some(pinned) => listed()
            .or_else(|| made_good(subject, program, None))
            .filter(|listed| match listed.reason {
                // Who is only held must not be held at what is taken back.
                Reason::RolledBack { .. } => true,
                // What the rollout has brought it before, it answers for. It may also lead to where the pin would have it.
                Reason::Wave { .. } => {
                    listed.delivery == subject.delivery || listed.delivery == pinned.delivery
                }
                _ => false,
            })
            .unwrap_or(pinned),
    }
}

/// Who claims an agent beside its owner, where a rollout's list decides for it: [`desired`], which is asked for a million
/// members at a time, leaves that out.
pub fn claimed_beside<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> Vec<Condition> {
    let Some((owner, _)) = subject.owner else {
        return vec![];
    };
    // Highest precedence first.
    let at = |name: &str| {
        program
            .families
            .iter()
            .position(|family| family.name == name)
    };
    let claims = program.claims(subject.facts).into_iter();
    let others = claims.filter(|claim| claim.family != owner);
    let condition = |claim: Claim<'_>| match at(claim.family) < at(owner) {
        true => Condition::OwnerChanging {
            claimed_by: Some(claim.family.to_owned()),
        },
        false => Condition::Shadowed {
            family: claim.family.to_owned(),
        },
    };
    others.map(condition).collect()
}

/// As a member of an open rollout; none when the list no longer decides for it (it went to another family or role).
fn desired_as_member<'a, F: Facts>(
    subject: &Subject<'a, F>,
    place: &Place<'a>,
    placed: &Placed<'a>,
    program: &'a Program,
    fit: impl FnOnce(&[ProgramRole], &ProgramRole) -> Fit,
) -> Option<Desired<&'a str>> {
    let Placed {
        family,
        rollout,
        target,
        ..
    } = placed;
    let here = (family.name.as_str(), place.role);
    let whose = subject.whose();
    if whose.overrules(rollout, here) {
        return None;
    }
    // Who has come to stay is its own, as if it had been taken from nobody.
    let settled = whose.settles(rollout, here);
    let place = &Place {
        taken_from: place.taken_from.filter(|_| !settled),
        ..*place
    };
    let elsewhere = subject.owner.filter(|owner| *owner != here);
    // Whatever role of the family it has until its wave, and whatever that was when the list was made.
    let is_listed = |owner: (&str, &str)| {
        owner.0 == family.name || program.takes_from(place, &family.name, owner)
    };
    if elsewhere.is_some_and(|owner| !is_listed(owner)) {
        return None;
    }
    // Who was taken over and then stopped by order has still come here by this list only.
    let stopped = subject.delivery == Some(stop_delivery()) && elsewhere.is_none();
    let touched = subject.delivered_in == rollout.id || stopped && place.taken_from.is_some();
    let id = || rollout.id.as_str();
    if touched && placed.taken_back {
        let (owner, revision, delivery) = before(subject, program, placed, place);
        let is_there = subject.owner == Some(owner) && subject.delivery == Some(delivery);
        // What is stable is not for who was to be led away from it.
        let way_back = way_back(placed, place);
        let stays = way_back.is_some() && revision == way_back && owner.0 == here.0;
        if rollout.ended && is_there && !stays {
            return None;
        }
        return Some(Desired {
            owner: Some(owner),
            revision,
            delivery: Some(delivery),
            offerable: true,
            reason: Reason::RolledBack { rollout: id() },
            conditions: stays.then(|| family.left_behind()).into_iter().collect(),
        });
    }
    let gives = rollout.running && placed.open && !placed.covered;
    if !touched
        && !gives
        && let Some(back) = made_good(subject, program, place.taken_from)
    {
        return Some(back);
    }
    // It was away when what is stable now was brought to all others, or when they went back to it. What a way back leads away
    // from is given to nobody. Who has something newer outside of any rollout may have come late to one that was replaced.
    let from = rollout.from.filter(|from| *from < rollout.to);
    let has_another = subject.revision.is_some()
        && (subject.revision < from || subject.revision > from && !subject.delivered_in.is_empty());
    let has_missed = has_another
        && !rollout.leads_away()
        && family
            .unfinished
            .iter()
            .all(|left| left != subject.delivered_in)
        && from
            .and_then(|from| family.role(from, place.role))
            .filter(|before| before.selector.matches(subject.facts))
            .is_some_and(|before| subject.lacks(before).is_none());
    // Delivered outside of any rollout: at stable, or by a pin.
    let outside = subject.delivered_in.is_empty() || has_missed;
    // What it would have without this rollout.
    let without = placed.before.filter(|before| {
        let would_change = outside && subject.delivery != Some(*before);
        subject.owner == Some(here) && !(would_change && is_brought(subject, placed, place.role))
    });
    // Who was not touched by a rollout that goes back, or has gone back, is governed by it no more. What another rollout
    // has left there is not swept away all at once: that is the next rollout's work.
    let is_behind = !touched && rollout.returning;
    // Late to the rollout that this one replaces: it keeps what that has brought until this one, or the next, comes to it.
    let came_late = came_with(subject, rollout) && subject.owned_since < Some(rollout.opened);
    if is_behind && !came_late && (outside || subject.delivery == without) {
        return None;
    }
    // What a rollout has left there that this one has replaced is behind, too, where this one would not have changed it.
    let is_taken_back = is_behind && without.is_some_and(|before| before != target.delivery);
    let has_target = subject.delivery == Some(target.delivery) && !is_taken_back;
    if has_target || gives {
        let roles = family.roles(rollout.to);
        let fits = match touched || has_target {
            true => Fit::Only,
            false => fit(roles, target),
        };
        let keeps = match fits {
            Fit::Only => None,
            Fit::Not => Some(Condition::Relabelled {
                rollout: id().to_owned(),
            }),
            Fit::Ambiguous => {
                let roles = matching(roles, subject.facts).into_iter();
                Some(Condition::AmbiguousRole {
                    family: family.name.clone(),
                    roles: roles.map(str::to_owned).collect(),
                })
            }
        };
        if let Some(condition) = keeps {
            return Some(kept(subject, Reason::Kept, vec![condition]));
        }
        if !touched && let Some(components) = subject.lacks(target) {
            let lacks = lacking(&family.name, components);
            return Some(kept(subject, Reason::Kept, vec![lacks]));
        }
        let offerable = rollout.running && placed.open;
        return Some(Desired {
            owner: Some(here),
            revision: Some(rollout.to),
            delivery: Some(target.delivery),
            offerable,
            reason: Reason::Wave { rollout: id() },
            conditions: vec![],
        });
    }
    // Nobody's is not left without a config until its wave begins.
    if subject.owner.is_none() {
        let joins = desired_at_stable(subject, program);
        if joins.delivery.is_some() && joins.owner.is_some_and(|(owner, _)| owner == family.name) {
            return Some(joins);
        }
    }
    // Who had no role here before it, or the baseline, has what it should have.
    let is_left = is_behind
        && subject.owner == Some(here)
        && (without.is_some()
            || rollout.from.is_none() && subject.delivery != Some(target.baseline));
    let restarts = subject.delivery == Some(stop_delivery()) && subject.owner == Some(here);
    let led = rollout.leads_to(place.role).filter(|_| restarts);
    let led = led.and_then(|led| Some((Some(led), Some(family.role(led, place.role)?.delivery))));
    let (revision, without) = led.unwrap_or((rollout.from, without));
    let catches_up = has_missed && !came_late && !was_held(subject, program);
    Some(Desired {
        owner: subject.owner,
        revision,
        delivery: without,
        offerable: (restarts || catches_up) && without.is_some() && subject.delivery != without,
        reason: Reason::Waiting { rollout: id() },
        conditions: is_left.then(|| family.left_behind()).into_iter().collect(),
    })
}

/// Outside of any rollout: an unowned agent joins, an owned one stays with its owner.
fn desired_at_stable<'a, F: Facts>(
    subject: &Subject<'a, F>,
    program: &'a Program,
) -> Desired<&'a str> {
    if let Some(back) = made_good(subject, program, None) {
        return back;
    }
    let mut claims = program.claims(subject.facts);
    program.prefer_approved(&mut claims, subject.whose());
    let mut conditions: Vec<Condition> = claims
        .iter()
        .skip(1)
        .map(|claim| Condition::Shadowed {
            family: claim.family.to_owned(),
        })
        .collect();
    if let Some(first) = claims.first()
        && first.roles.len() > 1
    {
        let roles = first.roles.iter().map(|role| (*role).to_owned()).collect();
        conditions.insert(
            0,
            Condition::AmbiguousRole {
                family: first.family.to_owned(),
                roles,
            },
        );
        return kept(subject, Reason::Kept, conditions);
    }
    let claim = claims.first().and_then(Claim::only);
    if let Some(back) = back_as_late(subject, program, claim, &conditions) {
        return back;
    }
    let is_behind = || was_held(subject, program) || was_left(subject, program);
    if runs_another(subject, program)
        && is_behind()
        && let Some(owner) = subject.owner
        && claim.is_some_and(|claim| claim.0 == owner.0)
    {
        let should = join(subject, program, owner, vec![]);
        conditions.extend(program.family(owner.0).map(ProgramFamily::left_behind));
        return Desired {
            offerable: false,
            conditions,
            ..should
        };
    }
    match (subject.owner, claim) {
        (None, None) => kept(subject, Reason::Unassigned, conditions),
        (None, Some(claim)) => join(subject, program, claim, conditions),
        (Some(owner), claim) if is_kept(subject, owner, claim) => {
            join(subject, program, owner, conditions)
        }
        (Some(owner), Some(claim))
            if owner == claim || is_called_otherwise(subject, program, owner, claim) =>
        {
            join(subject, program, claim, conditions)
        }
        (Some(owner), Some(claim)) if is_resolved(subject, program, owner, claim) => {
            join(subject, program, claim, conditions)
        }
        // What it keeps is what it had before it was stopped, if there is still such a role.
        (Some(owner), _)
            if subject.delivery == Some(stop_delivery()) && is_there(program, owner) =>
        {
            join(subject, program, owner, conditions)
        }
        (Some((owner, _)), claim) => {
            // A family without a stable revision claims nobody; its agents keep what its rollouts left them.
            if claim.is_some()
                || program
                    .family(owner)
                    .is_some_and(|family| family.stable.is_some())
            {
                let claimed_by = claim.map(|(family, role)| format!("{family}/{role}"));
                conditions.insert(0, Condition::OwnerChanging { claimed_by });
            }
            kept(subject, Reason::Kept, conditions)
        }
    }
}

/// Does it run anything else than what is stable for it? Who is stopped runs nothing.
fn runs_another<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> bool {
    let stable = subject.owner.and_then(|(family, role)| {
        let family = program.family(family)?;
        family.counterpart(family.stable?, role, subject.facts)
    });
    let is_there = stable.is_some_and(|stable| subject.delivery == Some(stable.delivery));
    !is_there && subject.delivery != Some(stop_delivery())
}

/// Has a rollout left it what it runs, and another one, which leaves it out, replaced that?
fn was_left<F>(subject: &Subject<'_, F>, program: &Program) -> bool {
    // Where a person has said that it goes, it does.
    let owner = subject.owner.filter(|_| subject.granted.is_none());
    let family = owner.and_then(|(family, _)| program.family(family));
    family.is_some_and(|family| {
        let is_open = |rollout: &ProgramRollout| rollout.id == subject.delivered_in;
        let mut unfinished = family.unfinished.iter();
        unfinished.any(|left| left == subject.delivered_in)
            && !family.rollout.as_ref().is_some_and(is_open)
    })
}

/// Is it in the role that claims it, which the rollout of its family calls otherwise?
fn is_called_otherwise<F: Facts>(
    subject: &Subject<'_, F>,
    program: &Program,
    owner: (&str, &str),
    claim: (&str, &str),
) -> bool {
    let family = program.family(owner.0).filter(|_| owner.0 == claim.0);
    family.is_some_and(|family| family.in_rollout(claim.1, subject.facts) == owner.1)
}

/// Has a person said that it stays with its owner, and knew of the family that claims it now? Where that was not noted, he did.
/// Another role of its own family is nobody new.
fn is_kept<F>(subject: &Subject<'_, F>, owner: (&str, &str), claim: Option<(&str, &str)>) -> bool {
    let asked = |claim: (&str, &str)| {
        subject.kept_from.is_empty()
            || claim.0 == owner.0
            || subject.kept_from.iter().any(|f| f == claim.0)
    };
    subject.granted == Some(owner) && claim.is_none_or(asked)
}

/// Does the revision that new agents of this family get have this role?
fn is_there(program: &Program, (family, role): (&str, &str)) -> bool {
    let family = program.family(family);
    let now = family.and_then(|family| Some((family, family.joins_at()?)));
    now.is_some_and(|(family, now)| family.role(now, role).is_some())
}

/// Has a person said that it goes from who owns it to who claims it?
fn is_let_go<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> bool {
    let to = subject.granted.filter(|_| subject.owner.is_some());
    to.is_some_and(|to| {
        let claims = program.claims(subject.facts);
        subject.owner != Some(to) && claims.first().and_then(Claim::only) == Some(to)
    })
}

/// May the agent go to who claims it: has a person said so, or do both families let their agents go?
fn is_resolved<F: Facts>(
    subject: &Subject<'_, F>,
    program: &Program,
    owner: (&str, &str),
    claim: (&str, &str),
) -> bool {
    let policy = |family: &str| program.family(family).map(|family| family.owner_change);
    subject.granted == Some(claim)
        || owner.0 == claim.0 && is_moved_by_revision(subject, program, owner)
        || policy(claim.0) == Some(OwnerChange::Auto) && policy(owner.0) == Some(OwnerChange::Auto)
}

/// Is it in another role of its family only because the revision has changed? Then its role is gone, or what it runs is of
/// another revision, in which its role matches it as it is now. Who was relabelled has left a role that did not change.
fn is_moved_by_revision<F: Facts>(
    subject: &Subject<'_, F>,
    program: &Program,
    (family, role): (&str, &str),
) -> bool {
    let Some(family) = program.family(family) else {
        return false;
    };
    let has = |role: &ProgramRole| subject.delivery == Some(role.delivery);
    let now = family.joins_at();
    if family.is_gone(role) {
        return true;
    }
    let target = family.rollout.as_ref().map(|rollout| rollout.to);
    let others = family.revisions.keys().copied();
    let mut others = others.filter(|other| Some(*other) != now && Some(*other) != target);
    let is_news = now
        .and_then(|now| family.role(now, role))
        .is_none_or(|role| !has(role));
    is_news
        && others.any(|other| {
            let role = family.role(other, role);
            role.is_some_and(|role| has(role) && role.selector.matches(subject.facts))
        })
}

/// It keeps what it has.
pub(super) fn kept<'a, F>(
    subject: &Subject<'a, F>,
    reason: Reason<&'a str>,
    conditions: Vec<Condition>,
) -> Desired<&'a str> {
    Desired {
        owner: subject.owner,
        revision: None,
        delivery: None,
        offerable: false,
        reason,
        conditions,
    }
}

// === impl Fit ===

impl Fit {
    /// Of whom its role matches or not; `count` says how many roles do.
    pub fn of(matches: bool, count: impl FnOnce() -> usize) -> Self {
        match matches {
            false => Fit::Not,
            true if count() > 1 => Fit::Ambiguous,
            true => Fit::Only,
        }
    }
}

// === impl Placed ===

impl<'a> Placed<'a> {
    /// Looks a place up; none: the program does not name its rollout, or the rollout's target has no such role.
    pub fn of(program: &'a Program, place: &Place<'_>) -> Option<Self> {
        let (family, rollout) = program.rollout(place.rollout)?;
        let role = |revision| family.role(revision, place.role);
        Some(Placed {
            target: role(rollout.to)?,
            before: rollout.from.and_then(role).map(|role| role.delivery),
            open: rollout.is_open(place),
            covered: rollout.covers(place),
            taken_back: rollout.takes_back(place),
            family,
            rollout,
        })
    }
}

// === impl Desired ===

impl Desired<&str> {
    /// With names of its own.
    pub fn named(&self) -> Desired {
        let Desired {
            owner,
            revision,
            delivery,
            offerable,
            reason,
            conditions,
        } = self.clone();
        let reason = match reason {
            Reason::Unassigned => Reason::Unassigned,
            Reason::Stable => Reason::Stable,
            Reason::Wave { rollout: id } => Reason::Wave {
                rollout: id.to_owned(),
            },
            Reason::Waiting { rollout: id } => Reason::Waiting {
                rollout: id.to_owned(),
            },
            Reason::RolledBack { rollout: id } => Reason::RolledBack {
                rollout: id.to_owned(),
            },
            Reason::Pinned => Reason::Pinned,
            Reason::Stopped => Reason::Stopped,
            Reason::Kept => Reason::Kept,
        };
        Desired {
            owner: owner.map(|(family, role)| (family.to_owned(), role.to_owned())),
            revision,
            delivery,
            offerable,
            reason,
            conditions,
        }
    }
}
