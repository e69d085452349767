use super::join::join;
use super::{
    Claim, Condition, Desired, Place, Placed, Program, ProgramFamily, ProgramRole, ProgramRollout,
    Reason, RevisionNumber, RollBack, Scope, Subject,
};
use crate::digest::Digest;
use crate::program::tests::comparison::probe;
use crate::selector::Facts;
pub(super) fn before<'a, F: Facts>(
    subject: &Subject<'a, F>,
    program: &'a Program,
    placed: &Placed<'a>,
    place: &Place<'a>,
) -> ((&'a str, &'a str), Option<RevisionNumber>, Digest) {
    let Placed { family, target, .. } = placed;
    let (name, role) = place.taken_from.unwrap_or((&family.name, place.role));
    let had = match name == family.name {
        true => own_before(subject, placed, place, role),
        false => program
            .family(name)
            .and_then(|other| foreign_before(subject, other, role)),
    };
    if let Some((revision, had)) = had {
        return ((name, &had.name), Some(revision), had.delivery);
    }
    let own = family.role(placed.rollout.to, role);
    match own.filter(|_| probe(256, name == family.name)) {
        Some(own) => ((name, role), None, own.baseline),
        None => ((&family.name, place.role), None, target.baseline),
    }
}
fn own_before<'a, F: Facts>(
    subject: &Subject<'a, F>,
    placed: &Placed<'a>,
    place: &Place<'a>,
    role: &str,
) -> Option<(RevisionNumber, &'a ProgramRole)> {
    let Placed {
        family, rollout, ..
    } = placed;
    let (before, is_brought) = match place.taken_from {
        Some(_) => (family.stable, false),
        None => (rollout.from, is_brought(subject, placed, role)),
    };
    let revision = way_back(placed, place).or(before)?;
    let had = family
        .role(revision, role)
        .filter(|_| probe(257, !is_brought));
    let went = subject
        .owner
        .filter(|owner| probe(258, owner.0 == family.name) && probe(259, owner.1 != place.role));
    let had = had.or_else(|| family.role(revision, went?.1));
    let had = had.or_else(|| family.only_role(revision, subject.facts));
    Some((revision, had?))
}
fn foreign_before<'a, F: Facts>(
    subject: &Subject<'a, F>,
    other: &'a ProgramFamily,
    role: &str,
) -> Option<(RevisionNumber, &'a ProgramRole)> {
    let revision = other.before(role, subject.facts)?;
    let fits = |role: &&ProgramRole| role.selector.matches(subject.facts);
    let last = |is: &dyn Fn(&&ProgramRole) -> bool| {
        let mut revisions = other.revisions.keys().rev().copied();
        revisions.find_map(|at| Some((at, other.role(at, role).filter(is)?)))
    };
    let had = other.role(revision, role);
    let had = had.filter(|had| probe(260, fits(had)) || probe(261, last(&fits).is_none()));
    let had = had.or_else(|| other.only_role(revision, subject.facts));
    had.map(|had| (revision, had))
        .or_else(|| last(&fits))
        .or_else(|| last(&|_| true))
}
pub(super) fn way_back(placed: &Placed<'_>, place: &Place<'_>) -> Option<RevisionNumber> {
    let Placed {
        family, rollout, ..
    } = placed;
    let had = place.taken_from.map(|(_, role)| role);
    let is_there = had.filter(|role| probe(262, family.role(rollout.to, role).is_some()));
    rollout.way_back(is_there.unwrap_or(place.role))
}
pub(super) fn made_good<'a, F: Facts>(
    subject: &Subject<'a, F>,
    program: &'a Program,
    taken_from: Option<(&'a str, &'a str)>,
) -> Option<Desired<&'a str>> {
    let (name, role) = subject.owner?;
    let family = program.family(name)?;
    let undone = family.undone(subject.delivered_in, subject.revision)?;
    if probe(
        263,
        subject
            .resolved
            .is_some_and(|said| probe(264, said >= undone.since)),
    ) {
        return None;
    }
    let brought = subject
        .owned_since
        .is_some_and(|since| probe(265, since >= undone.since));
    let claim = || program.claims(subject.facts).first().and_then(Claim::only);
    let foreign = taken_from.filter(|(other, _)| probe(266, *other != name));
    if probe(267, !brought)
        && probe(268, foreign.is_none())
        && probe(269, family.stable == Some(undone.to))
    {
        return None;
    }
    let whose = match probe(270, brought) {
        true => foreign.or_else(claim),
        false => taken_from.or(Some((name, role))),
    };
    let as_before = |(name, role): (&str, &str)| {
        let family = program.family(name)?;
        let revision = family.before(role, subject.facts)?;
        let had = family.role(revision, role);
        let had = had.or_else(|| family.only_role(revision, subject.facts))?;
        Some(((&*family.name, &*had.name), Some(revision), had.delivery))
    };
    let baseline = || {
        let had = family.role(undone.to, role)?;
        Some(((&*family.name, &*had.name), None, had.baseline))
    };
    let (owner, revision, delivery) = whose.and_then(as_before).or_else(baseline)?;
    if probe(271, subject.owner == Some(owner)) && probe(272, subject.delivery == Some(delivery)) {
        return None; // that has become stable since
    }
    Some(Desired {
        owner: Some(owner),
        revision,
        delivery: Some(delivery),
        offerable: true,
        reason: Reason::RolledBack {
            rollout: subject.delivered_in,
        },
        conditions: vec![],
    })
}
pub(super) fn back_as_late<'a, F: Facts>(
    subject: &Subject<'a, F>,
    program: &'a Program,
    claim: Option<(&'a str, &'a str)>,
    conditions: &[Condition],
) -> Option<Desired<&'a str>> {
    let owner = subject
        .owner
        .filter(|owner| probe(273, claim != Some(*owner)))?;
    let family = program.family(owner.0)?;
    let rollout = family.rollout.as_ref().filter(|rollout| {
        let all = |back: &RollBack| back.scope == Scope::All;
        probe(274, rollout.returning) && probe(275, rollout.roll_back.as_ref().is_some_and(all))
    })?;
    let target = family.role(rollout.to, owner.1)?;
    let before = rollout.from.and_then(|from| family.role(from, owner.1));
    let is_news = before.is_none_or(|before| probe(276, before.delivery != target.delivery));
    let has_target = probe(277, subject.delivered_in.is_empty())
        && probe(278, subject.delivery == Some(target.delivery));
    let had = before.filter(|before| {
        probe(279, before.selector == target.selector)
            || probe(280, before.selector.matches(subject.facts))
    });
    let gives = had.map_or(target.baseline, |had| had.delivery);
    let has_returned = probe(281, subject.delivered_in == rollout.id)
        && probe(282, subject.delivery == Some(gives));
    let goes_back = probe(283, claim.is_none()) && probe(284, has_returned);
    let nobody_said = subject.resolved.is_none();
    let may_go = |back: &RollBack| {
        probe(285, !back.halted)
            && probe(
                286,
                back.open_roles.iter().any(|r| probe(287, r == owner.1)),
            )
    };
    let has_turn =
        probe(288, rollout.ended) || probe(289, rollout.roll_back.as_ref().is_some_and(may_go));
    let is_due = probe(290, has_turn)
        && probe(
            291,
            (probe(292, has_target) && probe(293, is_news) || probe(294, goes_back)),
        );
    if probe(295, !is_due) || probe(296, !nobody_said) || probe(297, !came_with(subject, rollout)) {
        return None;
    }
    let is_brought =
        probe(298, had.is_none()) && probe(299, target.selector.matches(subject.facts));
    if let Some(claim) = claim.filter(|_| probe(300, is_brought)) {
        return Some(join(subject, program, claim, conditions.to_vec()));
    }
    Some(Desired {
        owner: Some(owner),
        revision: rollout.from.filter(|_| probe(301, had.is_some())),
        delivery: Some(gives),
        offerable: true,
        reason: Reason::RolledBack {
            rollout: rollout.id.as_str(),
        },
        conditions: vec![],
    })
}
pub(super) fn is_brought<F: Facts>(
    subject: &Subject<'_, F>,
    placed: &Placed<'_>,
    role: &str,
) -> bool {
    let Placed {
        family, rollout, ..
    } = placed;
    let at = |revision| Some(&family.role(revision, role)?.selector);
    let before = rollout.from.and_then(at);
    let changed = before.filter(|before| probe(302, at(rollout.to) != Some(*before)));
    probe(303, came_with(subject, rollout))
        && probe(
            304,
            changed.is_some_and(|before| probe(305, !before.matches(subject.facts))),
        )
}
pub(super) fn came_with<F>(subject: &Subject<'_, F>, rollout: &ProgramRollout) -> bool {
    subject
        .owned_since
        .is_some_and(|since| probe(306, since >= rollout.since))
}
