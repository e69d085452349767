//! How long a healthy rollout takes.

use std::collections::BTreeMap;

use super::{Check, RUNNING_SOAK_MS, Role, Rollout, WaveSpec, schedule};

/// A Supervisor watches a new config for its apply timeout before it reports success. Agents do not report that setting,
/// so this is the default of `muster supervisor-config`.
const APPLY_MS: u64 = 30_000;

/// From an offer until the collector runs it. Stock masking needs most of this.
const RESTART_MS: u64 = 4_000;

/// The longest chain of waves that wait for each other, in a rollout that has not started. `interval_ms` is how often the
/// updated collectors send metrics. Waits for operators, freezes, the budget and backlogs are not included.
pub fn expected_duration_ms(rollout: &Rollout, interval_ms: Option<u64>) -> u64 {
    // By role, when each of its waves passes.
    let mut passes: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    let mut completes_ms = 0;
    for entry in schedule(rollout).entries {
        let Some(role) = rollout.roles.iter().find(|it| it.name == entry.role) else {
            continue;
        };
        let wave = entry.opens.end - 1;
        let passed = |(role, waves): (&Role, usize)| {
            passes.get(&*role.name)?.iter().take(waves).max().copied()
        };
        let opens_ms = awaited(rollout, role, wave).filter_map(passed).max();

        // Each batch keeps its places until APPLIED, and so does the rollout's completion.
        let spec = rollout.wave(role, wave);
        let batches_ms = (batches(&spec, entry.agents) - 1) * APPLY_MS;
        let last_offer_ms = opens_ms.unwrap_or(0).saturating_add(batches_ms);
        let ends_ms = last_offer_ms.saturating_add(gate_ms(&spec, interval_ms));
        completes_ms = ends_ms
            .max(last_offer_ms.saturating_add(APPLY_MS))
            .max(completes_ms);
        passes
            .entry(&role.name)
            .or_default()
            .extend(entry.opens.map(|_| ends_ms));
    }
    completes_ms
}

/// Until the first wave of any role has passed.
pub fn expected_canary_ms(rollout: &Rollout, interval_ms: Option<u64>) -> u64 {
    let with_waves = rollout.roles.iter().filter(|it| !it.wave_ends.is_empty());
    let gates_ms = with_waves.map(|role| gate_ms(&rollout.wave(role, 0), interval_ms));
    gates_ms.min().unwrap_or(0)
}

/// The roles that a wave waits for, each with the number of its waves that must pass.
fn awaited<'a>(
    rollout: &'a Rollout,
    role: &'a Role,
    wave: u32,
) -> impl Iterator<Item = (&'a Role, usize)> {
    let earlier = rollout.before(role).into_iter();
    let earlier = earlier.map(move |before| match rollout.plan.interleave {
        true => (before, rollout.waves_before(role, wave, before)),
        false => (before, before.wave_ends.len()),
    });
    let canaries = rollout.awaited_canaries(role).into_iter();
    let canaries = canaries.filter(move |_| !rollout.is_canary(role, wave));
    earlier
        .chain(canaries.map(|it| (it, 1)))
        .chain([(role, wave as usize)])
}

fn batches(spec: &WaveSpec, agents: u64) -> u64 {
    match spec.max_in_flight {
        0 => 1,
        limit => agents.div_ceil(limit.into()).max(1),
    }
}

/// From a wave's last offer until it passes.
fn gate_ms(spec: &WaveSpec, interval_ms: Option<u64>) -> u64 {
    let enforced = spec.gate.checks.iter().filter(|it| !it.observe);
    let exports = enforced.map(|it| match &it.check {
        // It skips the interval in which the collector started.
        Check::Resources => 2,
        check => u64::from(check.uses_own_metrics()),
    });

    // The first interval and the soak both start with the collector.
    let metrics_ms = exports.max().unwrap_or(0) * interval_ms.unwrap_or(0);
    let watched_ms = spec.soak_ms.max(RUNNING_SOAK_MS).max(metrics_ms);
    watched_ms.saturating_add(RESTART_MS)
}
