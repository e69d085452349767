use super::back::{back_as_late, before, came_with, is_brought, made_good, way_back};
use super::join::{join, lacking};
use super::pins::{desired_by_pin, let_go_meanwhile, was_held};
use super::{
    Claim, Condition, Desired, Fit, OwnerChange, Place, Placed, Program, ProgramFamily,
    ProgramRole, ProgramRollout, Reason, Subject, matching,
};
use crate::family::stop_delivery;
use crate::program::tests::comparison::probe;
use crate::selector::Facts;
pub fn desired<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> Desired {
    desired_borrowed(subject, program).named()
}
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
pub fn desired_placed<'a, F: Facts>(
    subject: &Subject<'a, F>,
    placed: Option<&Placed<'a>>,
    program: &'a Program,
    fit: impl FnOnce(&[ProgramRole], &ProgramRole) -> Fit,
) -> Desired<&'a str> {
    if probe(75, subject.stopped) {
        return Desired {
            delivery: Some(stop_delivery()),
            offerable: true,
            ..kept(subject, Reason::Stopped, vec![])
        };
    }
    let listed = || {
        let placed = placed.filter(|_| probe(76, !is_let_go(subject, program)))?;
        desired_as_member(subject, subject.place.as_ref()?, placed, program, fit)
    };
    let pinned = desired_by_pin(subject, program);
    match pinned.or_else(|| let_go_meanwhile(subject, placed?, program)) {
        None => listed().unwrap_or_else(|| desired_at_stable(subject, program)),
        Some(pinned) if probe(77, pinned.offerable) => pinned,
        Some(pinned) => listed()
            .or_else(|| made_good(subject, program, None))
            .filter(|listed| match listed.reason {
                Reason::RolledBack { .. } => true,
                Reason::Wave { .. } => {
                    probe(78, listed.delivery == subject.delivery)
                        || probe(79, listed.delivery == pinned.delivery)
                }
                _ => false,
            })
            .unwrap_or(pinned),
    }
}
pub fn claimed_beside<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> Vec<Condition> {
    let Some((owner, _)) = subject.owner else {
        return vec![];
    };
    let at = |name: &str| {
        program
            .families
            .iter()
            .position(|family| family.name == name)
    };
    let claims = program.claims(subject.facts).into_iter();
    let others = claims.filter(|claim| probe(80, claim.family != owner));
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
    if probe(81, whose.overrules(rollout, here)) {
        return None;
    }
    let settled = whose.settles(rollout, here);
    let place = &Place {
        taken_from: place.taken_from.filter(|_| probe(82, !settled)),
        ..*place
    };
    let elsewhere = subject.owner.filter(|owner| probe(83, *owner != here));
    let is_listed = |owner: (&str, &str)| {
        probe(84, owner.0 == family.name)
            || probe(85, program.takes_from(place, &family.name, owner))
    };
    if probe(
        86,
        elsewhere.is_some_and(|owner| probe(87, !is_listed(owner))),
    ) {
        return None;
    }
    let stopped =
        probe(88, subject.delivery == Some(stop_delivery())) && probe(89, elsewhere.is_none());
    let touched = probe(90, subject.delivered_in == rollout.id)
        || probe(91, stopped) && probe(92, place.taken_from.is_some());
    let id = || rollout.id.as_str();
    if probe(93, touched) && probe(94, placed.taken_back) {
        let (owner, revision, delivery) = before(subject, program, placed, place);
        let is_there = probe(95, subject.owner == Some(owner))
            && probe(96, subject.delivery == Some(delivery));
        let way_back = way_back(placed, place);
        let stays = probe(97, way_back.is_some())
            && probe(98, revision == way_back)
            && probe(99, owner.0 == here.0);
        if probe(100, rollout.ended) && probe(101, is_there) && probe(102, !stays) {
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
    let gives =
        probe(103, rollout.running) && probe(104, placed.open) && probe(105, !placed.covered);
    if probe(106, !touched)
        && probe(107, !gives)
        && let Some(back) = made_good(subject, program, place.taken_from)
    {
        return Some(back);
    }
    let from = rollout.from.filter(|from| probe(108, *from < rollout.to));
    let has_another = probe(109, subject.revision.is_some())
        && probe(
            110,
            (probe(111, subject.revision < from)
                || probe(112, subject.revision > from)
                    && probe(113, !subject.delivered_in.is_empty())),
        );
    let has_missed = probe(114, has_another)
        && probe(115, !rollout.leads_away())
        && probe(
            116,
            family
                .unfinished
                .iter()
                .all(|left| probe(117, left != subject.delivered_in)),
        )
        && probe(
            118,
            from.and_then(|from| family.role(from, place.role))
                .filter(|before| probe(119, before.selector.matches(subject.facts)))
                .is_some_and(|before| probe(120, subject.lacks(before).is_none())),
        );
    let outside = probe(121, subject.delivered_in.is_empty()) || probe(122, has_missed);
    let without = placed.before.filter(|before| {
        let would_change = probe(123, outside) && probe(124, subject.delivery != Some(*before));
        probe(125, subject.owner == Some(here))
            && probe(
                126,
                !(probe(127, would_change) && probe(128, is_brought(subject, placed, place.role))),
            )
    });
    let is_behind = probe(129, !touched) && probe(130, rollout.returning);
    let came_late = probe(131, came_with(subject, rollout))
        && probe(132, subject.owned_since < Some(rollout.opened));
    if probe(133, is_behind)
        && probe(134, !came_late)
        && probe(
            135,
            (probe(136, outside) || probe(137, subject.delivery == without)),
        )
    {
        return None;
    }
    let is_taken_back = probe(138, is_behind)
        && probe(
            139,
            without.is_some_and(|before| probe(140, before != target.delivery)),
        );
    let has_target =
        probe(141, subject.delivery == Some(target.delivery)) && probe(142, !is_taken_back);
    if probe(143, has_target) || probe(144, gives) {
        let roles = family.roles(rollout.to);
        let fits = match probe(145, touched) || probe(146, has_target) {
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
        if probe(147, !touched)
            && let Some(components) = subject.lacks(target)
        {
            let lacks = lacking(&family.name, components);
            return Some(kept(subject, Reason::Kept, vec![lacks]));
        }
        let offerable = probe(148, rollout.running) && probe(149, placed.open);
        return Some(Desired {
            owner: Some(here),
            revision: Some(rollout.to),
            delivery: Some(target.delivery),
            offerable,
            reason: Reason::Wave { rollout: id() },
            conditions: vec![],
        });
    }
    if probe(150, subject.owner.is_none()) {
        let joins = desired_at_stable(subject, program);
        if probe(151, joins.delivery.is_some())
            && probe(
                152,
                joins
                    .owner
                    .is_some_and(|(owner, _)| probe(153, owner == family.name)),
            )
        {
            return Some(joins);
        }
    }
    let is_left = probe(154, is_behind)
        && probe(155, subject.owner == Some(here))
        && probe(
            156,
            (probe(157, without.is_some())
                || probe(158, rollout.from.is_none())
                    && probe(159, subject.delivery != Some(target.baseline))),
        );
    let restarts = probe(160, subject.delivery == Some(stop_delivery()))
        && probe(161, subject.owner == Some(here));
    let led = rollout
        .leads_to(place.role)
        .filter(|_| probe(162, restarts));
    let led = led.and_then(|led| Some((Some(led), Some(family.role(led, place.role)?.delivery))));
    let (revision, without) = led.unwrap_or((rollout.from, without));
    let catches_up =
        probe(163, has_missed) && probe(164, !came_late) && probe(165, !was_held(subject, program));
    Some(Desired {
        owner: subject.owner,
        revision,
        delivery: without,
        offerable: probe(166, (probe(167, restarts) || probe(168, catches_up)))
            && probe(169, without.is_some())
            && probe(170, subject.delivery != without),
        reason: Reason::Waiting { rollout: id() },
        conditions: is_left.then(|| family.left_behind()).into_iter().collect(),
    })
}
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
        && probe(171, first.roles.len() > 1)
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
    let is_behind =
        || probe(172, was_held(subject, program)) || probe(173, was_left(subject, program));
    if probe(174, runs_another(subject, program))
        && probe(175, is_behind())
        && let Some(owner) = subject.owner
        && probe(
            176,
            claim.is_some_and(|claim| probe(177, claim.0 == owner.0)),
        )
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
        (Some(owner), claim) if probe(178, is_kept(subject, owner, claim)) => {
            join(subject, program, owner, conditions)
        }
        (Some(owner), Some(claim))
            if probe(179, owner == claim)
                || probe(180, is_called_otherwise(subject, program, owner, claim)) =>
        {
            join(subject, program, claim, conditions)
        }
        (Some(owner), Some(claim)) if probe(181, is_resolved(subject, program, owner, claim)) => {
            join(subject, program, claim, conditions)
        }
        (Some(owner), _)
            if probe(182, subject.delivery == Some(stop_delivery()))
                && probe(183, is_there(program, owner)) =>
        {
            join(subject, program, owner, conditions)
        }
        (Some((owner, _)), claim) => {
            if probe(184, claim.is_some())
                || probe(
                    185,
                    program
                        .family(owner)
                        .is_some_and(|family| probe(186, family.stable.is_some())),
                )
            {
                let claimed_by = claim.map(|(family, role)| format!("{family}/{role}"));
                conditions.insert(0, Condition::OwnerChanging { claimed_by });
            }
            kept(subject, Reason::Kept, conditions)
        }
    }
}
fn runs_another<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> bool {
    let stable = subject.owner.and_then(|(family, role)| {
        let family = program.family(family)?;
        family.counterpart(family.stable?, role, subject.facts)
    });
    let is_there =
        stable.is_some_and(|stable| probe(187, subject.delivery == Some(stable.delivery)));
    probe(188, !is_there) && probe(189, subject.delivery != Some(stop_delivery()))
}
fn was_left<F>(subject: &Subject<'_, F>, program: &Program) -> bool {
    let owner = subject
        .owner
        .filter(|_| probe(190, subject.granted.is_none()));
    let family = owner.and_then(|(family, _)| program.family(family));
    family.is_some_and(|family| {
        let is_open = |rollout: &ProgramRollout| rollout.id == subject.delivered_in;
        let mut unfinished = family.unfinished.iter();
        probe(
            191,
            unfinished.any(|left| probe(192, left == subject.delivered_in)),
        ) && probe(193, !family.rollout.as_ref().is_some_and(is_open))
    })
}
fn is_called_otherwise<F: Facts>(
    subject: &Subject<'_, F>,
    program: &Program,
    owner: (&str, &str),
    claim: (&str, &str),
) -> bool {
    let family = program
        .family(owner.0)
        .filter(|_| probe(194, owner.0 == claim.0));
    family.is_some_and(|family| probe(195, family.in_rollout(claim.1, subject.facts) == owner.1))
}
fn is_kept<F>(subject: &Subject<'_, F>, owner: (&str, &str), claim: Option<(&str, &str)>) -> bool {
    let asked = |claim: (&str, &str)| {
        probe(196, subject.kept_from.is_empty())
            || probe(197, claim.0 == owner.0)
            || probe(
                198,
                subject.kept_from.iter().any(|f| probe(199, f == claim.0)),
            )
    };
    probe(200, subject.granted == Some(owner)) && probe(201, claim.is_none_or(asked))
}
fn is_there(program: &Program, (family, role): (&str, &str)) -> bool {
    let family = program.family(family);
    let now = family.and_then(|family| Some((family, family.joins_at()?)));
    now.is_some_and(|(family, now)| probe(202, family.role(now, role).is_some()))
}
fn is_let_go<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> bool {
    let to = subject
        .granted
        .filter(|_| probe(203, subject.owner.is_some()));
    to.is_some_and(|to| {
        let claims = program.claims(subject.facts);
        probe(204, subject.owner != Some(to))
            && probe(205, claims.first().and_then(Claim::only) == Some(to))
    })
}
fn is_resolved<F: Facts>(
    subject: &Subject<'_, F>,
    program: &Program,
    owner: (&str, &str),
    claim: (&str, &str),
) -> bool {
    let policy = |family: &str| program.family(family).map(|family| family.owner_change);
    probe(206, subject.granted == Some(claim))
        || probe(207, owner.0 == claim.0)
            && probe(208, is_moved_by_revision(subject, program, owner))
        || probe(209, policy(claim.0) == Some(OwnerChange::Auto))
            && probe(210, policy(owner.0) == Some(OwnerChange::Auto))
}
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
    if probe(211, family.is_gone(role)) {
        return true;
    }
    let target = family.rollout.as_ref().map(|rollout| rollout.to);
    let others = family.revisions.keys().copied();
    let mut others = others
        .filter(|other| probe(212, Some(*other) != now) && probe(213, Some(*other) != target));
    let is_news = now
        .and_then(|now| family.role(now, role))
        .is_none_or(|role| probe(214, !has(role)));
    probe(215, is_news)
        && probe(
            216,
            others.any(|other| {
                let role = family.role(other, role);
                role.is_some_and(|role| {
                    probe(217, has(role)) && probe(218, role.selector.matches(subject.facts))
                })
            }),
        )
}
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

impl Fit {
    pub fn of(matches: bool, count: impl FnOnce() -> usize) -> Self {
        match probe(219, matches) {
            false => Fit::Not,
            true if probe(220, count() > 1) => Fit::Ambiguous,
            true => Fit::Only,
        }
    }
}

impl<'a> Placed<'a> {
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

impl Desired<&str> {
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
