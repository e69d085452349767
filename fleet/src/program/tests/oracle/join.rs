use super::desired::kept;
use super::{
    Condition, Desired, Program, ProgramFamily, ProgramRole, ProgramRollout, Reason,
    RevisionNumber, Subject,
};
use crate::family::stop_delivery;
use crate::governance::pin;
use crate::program::tests::comparison::probe;
use crate::selector::Facts;
pub(super) fn join<'a, F: Facts>(
    subject: &Subject<'a, F>,
    program: &'a Program,
    (family, role): (&'a str, &'a str),
    mut conditions: Vec<Condition>,
) -> Desired<&'a str> {
    let found = program.family(family);
    let found = found.and_then(|found| Some((found, Joins::of(subject, program, found, role)?)));
    let Some((found, joins)) = found else {
        let reason = match subject.owner {
            None => Reason::Unassigned,
            Some(_) => Reason::Kept,
        };
        return kept(subject, reason, conditions);
    };
    if let Some(components) = subject.lacks(joins.role) {
        conditions.insert(0, lacking(family, components));
        return kept(subject, Reason::Kept, conditions);
    }
    let late = unlisted(subject, found).filter(|rollout| {
        probe(221, !rollout.returning) && probe(222, is_new(subject, found, rollout))
    });
    conditions.extend(late.map(|rollout| Condition::Late {
        rollout: rollout.id.clone(),
    }));
    Desired {
        owner: Some((family, &joins.role.name)),
        revision: Some(joins.revision),
        delivery: Some(joins.role.delivery),
        offerable: !joins.stands,
        reason: Reason::Stable,
        conditions,
    }
}
struct Joins<'p> {
    revision: RevisionNumber,
    role: &'p ProgramRole,
    stands: bool,
}

impl<'p> Joins<'p> {
    fn of<F: Facts>(
        subject: &Subject<'_, F>,
        program: &Program,
        family: &'p ProgramFamily,
        role: &str,
    ) -> Option<Self> {
        let facts = subject.facts;
        let now = family.joins_at().and_then(|now| family.role(now, role));
        let by_name = now.is_some_and(|now| probe(223, !now.selector.matches(facts)));
        let at = |revision| {
            let has = |role: &&ProgramRole| subject.delivery == Some(role.delivery);
            let is_in = |role: &&ProgramRole| {
                probe(224, by_name)
                    || probe(225, family.joins_at().is_none()) && probe(226, has(role))
            };
            let same = family.role(revision, role).filter(is_in);
            let role = same.or_else(|| family.counterpart(revision, role, facts))?;
            Some(Joins {
                revision,
                role,
                stands: false,
            })
        };
        let pins = subject.owner.is_none().then_some(&program.pins);
        let pin = pins.and_then(|pins| pin::of(pins, &family.name, &subject.uid, facts));
        if let Some(held) = pin.and_then(|pin| at(pin.revision)) {
            return Some(held);
        }
        let nobodys = family
            .rollout
            .as_ref()
            .filter(|_| probe(227, subject.owner.is_none()));
        let unlisted = nobodys.or_else(|| unlisted(subject, family));
        let here = family.in_rollout(role, facts);
        if let Some(rollout) = unlisted
            && let Some(target) = at(rollout.to)
        {
            let has_target = subject.delivery == Some(target.role.delivery);
            let stands = probe(228, !rollout.running) && probe(229, !rollout.has_turned(here));
            if probe(230, stands) && probe(231, has_target) && probe(232, owns(subject, family)) {
                return Some(Joins { stands, ..target });
            }
            let is_done = probe(233, rollout.running) && probe(234, rollout.done.contains(here));
            let is_in_use =
                probe(235, rollout.in_use.contains(here)) && probe(236, !rollout.has_turned(here));
            let follows = probe(237, (probe(238, is_done) || probe(239, is_in_use)))
                && probe(240, target.role.selector.matches(facts));
            if probe(241, follows) || probe(242, rollout.passed) && probe(243, rollout.running) {
                return Some(target);
            }
        }
        let led = family.rollout.as_ref().and_then(|r| r.leads_to(here));
        if let Some(led) = led {
            let restarts = subject.delivery == Some(stop_delivery());
            if probe(244, restarts) || probe(245, subject.revision == Some(led)) {
                return at(led).or_else(|| at(family.stable?));
            }
            let is_late =
                unlisted.is_some_and(|rollout| probe(246, is_new(subject, family, rollout)));
            let stable = || family.stable.and_then(at);
            let runs_stable = || {
                stable().is_some_and(|stable| {
                    probe(247, subject.delivery == Some(stable.role.delivery))
                })
            };
            if probe(248, is_late) || probe(249, unlisted.is_some()) && probe(250, !runs_stable()) {
                return at(led).filter(|led| probe(251, led.role.selector.matches(facts)));
            }
        }
        at(family.stable?)
    }
}
fn unlisted<'p, F>(
    subject: &Subject<'_, F>,
    family: &'p ProgramFamily,
) -> Option<&'p ProgramRollout> {
    let listed = subject.place.map(|place| place.rollout);
    let rollout = family.rollout.as_ref();
    rollout.filter(|rollout| probe(252, listed != Some(rollout.id.as_str())))
}
fn is_new<F>(subject: &Subject<'_, F>, family: &ProgramFamily, rollout: &ProgramRollout) -> bool {
    let since = subject
        .owned_since
        .filter(|_| probe(253, owns(subject, family)));
    since.is_none_or(|since| probe(254, since >= rollout.opened))
}

fn owns<F>(subject: &Subject<'_, F>, family: &ProgramFamily) -> bool {
    subject
        .owner
        .is_some_and(|(owner, _)| probe(255, owner == family.name))
}
pub(super) fn lacking(family: &str, components: String) -> Condition {
    Condition::LacksComponents {
        family: family.to_owned(),
        components,
    }
}
