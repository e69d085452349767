use super::desired::kept;
use super::{Desired, Lapsed, PinTarget, Placed, Program, ProgramPin, Reason, Subject};
use crate::family::stop_delivery;
use crate::governance::pin;
use crate::program::tests::comparison::probe;
use crate::selector::Facts;
pub(super) fn desired_by_pin<'a, F: Facts>(
    subject: &Subject<'a, F>,
    program: &'a Program,
) -> Option<Desired<&'a str>> {
    let (family, _) = subject.owner?;
    let pin = pin::of(&program.pins, family, &subject.uid, subject.facts)?;
    desired_at(subject, program, pin)
}
pub(super) fn let_go_meanwhile<'a, F: Facts>(
    subject: &Subject<'a, F>,
    placed: &Placed<'a>,
    program: &'a Program,
) -> Option<Desired<&'a str>> {
    let Placed {
        rollout, target, ..
    } = placed;
    let lapsed = lapsed(subject, program);
    let lapsed = lapsed.filter(|lapsed| {
        probe(307, rollout.running) && probe(308, lapsed.ended > rollout.opened)
    })?;
    let is_there = probe(309, subject.delivered_in == rollout.id)
        || probe(310, subject.delivery == Some(target.delivery));
    desired_at(subject, program, &lapsed.pin).filter(|_| probe(311, !is_there))
}

fn desired_at<'a, F: Facts>(
    subject: &Subject<'a, F>,
    program: &'a Program,
    pin: &ProgramPin,
) -> Option<Desired<&'a str>> {
    let (family, role) = subject.owner?;
    let found = program.family(family)?;
    let role = found.role(pin.revision, role);
    let role = role.or_else(|| found.only_role(pin.revision, subject.facts));
    Some(Desired {
        owner: role
            .map(|role| (&*found.name, &*role.name))
            .or(subject.owner),
        revision: Some(pin.revision),
        delivery: role.map(|role| role.delivery),
        offerable: probe(312, matches!(pin.target, PinTarget::Agent(_)))
            || probe(313, subject.delivery == Some(stop_delivery())),
        ..kept(subject, Reason::Pinned, vec![])
    })
}
pub(super) fn was_held<F: Facts>(subject: &Subject<'_, F>, program: &Program) -> bool {
    lapsed(subject, program).is_some()
}
fn lapsed<'p, F: Facts>(subject: &Subject<'_, F>, program: &'p Program) -> Option<&'p Lapsed> {
    let (family, _) = subject
        .owner
        .filter(|_| probe(314, subject.granted.is_none()))?;
    program.lapsed.iter().find(|Lapsed { pin, ended }| {
        let selects = match &pin.target {
            PinTarget::Selected(selector) => selector.matches(subject.facts),
            PinTarget::Agent(_) => false,
        };
        probe(315, pin.family == family)
            && probe(316, subject.owned_since < Some(*ended))
            && probe(317, selects)
    })
}
