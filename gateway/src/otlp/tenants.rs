//! Keeps the counters of tenants' steps apart from a collector's own, so that a team's dead backend is not its trouble.

use std::collections::BTreeMap;

use proto::edge::ComponentSample;
use proto::tenant::{FOLDED, team_of};

/// A value of `ComponentSample.kind`.
const PROCESSOR: u32 = 1;

/// For each signal, one processor that has removed what the steps of all tenants have. The role's balance needs that.
pub(super) fn folded(tenants: &[ComponentSample]) -> impl Iterator<Item = ComponentSample> + use<> {
    // A team's first step gets all its records, so it has the largest count.
    let mut by_team: BTreeMap<_, (u64, u64)> = BTreeMap::new();
    for step in tenants.iter().filter(|it| it.kind == PROCESSOR) {
        let (received, dropped) = by_team.entry((step.signal, team_of(&step.id))).or_default();
        *received = step.other.max(*received);
        *dropped = dropped.saturating_add(step.other.saturating_sub(step.passed));
    }

    let mut by_signal = BTreeMap::new();
    for ((signal, _), (received, dropped)) in by_team {
        let sum = by_signal.entry(signal).or_insert_with(|| ComponentSample {
            kind: PROCESSOR,
            id: FOLDED.to_owned(),
            signal,
            ..ComponentSample::default()
        });
        sum.other = sum.other.saturating_add(received);
        sum.passed = sum.passed.saturating_add(received.saturating_sub(dropped));
    }
    by_signal.into_values()
}
