//! What the other sampled agents show about a member's difference.

use crate::evidence::{Agent, Difference, DifferenceKind, Wave};
use crate::usage::balance::{Balance, Traffic};

/// The traffic of the source or destination that a difference is about.
fn traffic<'a>(balance: &'a Option<Balance>, difference: &Difference) -> Option<&'a Traffic> {
    let balance = balance.as_ref()?.signal(difference.signal)?;
    match difference.kind {
        DifferenceKind::Source => balance.inflow(&difference.name),
        DifferenceKind::Destination => Some(&balance.destination(&difference.name)?.traffic),
        _ => None,
    }
}

/// Whether an agent that runs the revision has or had records for the component. Only some have the source of an add-on.
pub(super) fn could_have(agent: &Agent, difference: &Difference) -> bool {
    let has_records = |it: &Traffic| it.records > 0.0;
    let Some(now) = agent
        .balance
        .as_ref()
        .and_then(|it| it.signal(difference.signal))
    else {
        return false;
    };

    match difference.kind {
        DifferenceKind::Source | DifferenceKind::Destination => {
            traffic(&agent.balance_before, difference).is_some_and(Traffic::is_active)
                || traffic(&agent.balance, difference).is_some_and(has_records)
        }
        DifferenceKind::Filter => now
            .filter(&difference.name)
            .is_some_and(|it| it.records > 0.0),
        _ if difference.name.is_empty() => now.input() > 0.0,
        _ => now
            .source(&difference.name)
            .is_some_and(|it| has_records(&it.traffic)),
    }
}

/// Whether the same has happened to an agent of the control group. `None` if it cannot tell.
pub(super) fn shares(peer: &Agent, difference: &Difference) -> Option<bool> {
    peer.current().last()?;
    let now = peer.balance.as_ref()?.signal(difference.signal)?;

    let is_unedited_filter =
        difference.kind == DifferenceKind::Filter && difference.destination.is_empty();
    if is_unedited_filter {
        let before = peer.balance_before.as_ref()?.signal(difference.signal)?;
        let before = before
            .filter(&difference.name)
            .filter(|it| it.input > 0.0)?
            .kept;
        return Some(
            now.filter(&difference.name)?.latest_kept < before.floor.min(0.9 * before.mean),
        );
    }
    if !matches!(
        difference.kind,
        DifferenceKind::Source | DifferenceKind::Destination
    ) {
        // The edit alone causes these.
        return Some(false);
    }

    let before = traffic(&peer.balance_before, difference).filter(|it| it.is_active())?;
    let now = traffic(&peer.balance, difference)?;
    Some(match difference.after == Some(0.0) {
        true => now.silent_seconds >= 1.5 * before.pause_seconds,
        false => now.latest_rate < before.rate.mean / 2.0,
    })
}

/// Whether the other agents have gained what a source has lost, as when a load balancer's clients stay where they went.
pub(super) fn has_moved(wave: &Wave, difference: &Difference) -> bool {
    let mut members = wave.members.iter().filter_map(|it| {
        it.balance
            .as_ref()?
            .signal(difference.signal)?
            .source(&difference.name)
    });
    if difference.kind != DifferenceKind::Source || members.any(|it| it.reads_files) {
        return false;
    }

    let gain = |peer: &Agent| {
        let (before, now) =
            traffic(&peer.balance_before, difference).zip(traffic(&peer.balance, difference))?;
        Some(f64::from(now.latest_rate - before.rate.mean))
    };
    let gained: f64 = wave.control.iter().filter_map(gain).sum();
    gained >= difference.missing() / 4.0
}
