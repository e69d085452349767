//! Supplies the `flow`, `resource regression` and `leaks` checks with the collectors' own metrics.
//!
//! A wave's sample and its baselines are stored in the rollout by the entry that opens the wave, so they survive a
//! failover. Each pass then reads only those agents, whatever the size of the rollout. Only `leaks` reads the whole wave.

mod balance;
mod comparison;
mod exposure;
mod leaks;
mod measured;
mod passed;
mod query;
mod sample;
mod tenants;
mod view;

use std::collections::{BTreeMap, BTreeSet};

use fleet::evidence::{NEW_LOSS, Senders, WITHOUT_METRICS};
use fleet::rollout::{Check, Finding, Rollout, State};
use prost::Message;
use proto::{api, store};

use crate::context::Context;
use crate::context::evidence::{WaveKey, WaveMeasurement};
pub(crate) use comparison::{total_comparison, total_volumes};
pub(crate) use leaks::checks_leaks;
use partition::client::Batch;
use partition::ledger::now_ms;
use sample::SampleSettings;
pub(crate) use sample::resample;
pub(crate) use view::stop_waiting;
pub use view::total_cost;

/// Accepts the failures that are on record, as an operator does by resuming.
pub(crate) fn accept_failures(stored: &mut store::Rollout) {
    for sample in &mut stored.samples {
        let shown = recorded(sample).unwrap_or_default();
        sample.flow_accepted |= shown.flow.as_ref().is_some_and(view::holds_for_loss);
        // A difference is accepted by itself, so the check goes on judging all else.
        let has_difference = has_stopping_difference(&shown);
        sample.flow_accepted |= has_failed(shown.flow) && !has_difference;
        sample.resources_accepted |= has_failed(shown.resources);
        sample.leaks_accepted |= has_failed(shown.leaks);
    }
}

/// Accepts the differences that have stopped the rollout, also for later waves and when a wave is tried again. A config
/// has them every time.
pub(crate) fn accept_differences(stored: &mut store::Rollout) {
    for sample in &mut stored.samples {
        sample.drops_accepted |= has_failed_for_drops(sample);
        sample.accepted_differences = accepted_or_stopping(sample).collect();
    }
}

/// The IDs of the differences that are accepted in this wave, or that have stopped it.
fn accepted_or_stopping(sample: &store::WaveSample) -> impl Iterator<Item = String> + use<> {
    let shown = recorded(sample).unwrap_or_default();
    let mut ids = BTreeSet::from_iter(shown.comparison.iter().flat_map(comparison::stopping));
    if let Some(flow) = shown.flow.filter(|it| it.asks && ids.is_empty()) {
        let question = if flow.failed > 0 {
            NEW_LOSS
        } else {
            WITHOUT_METRICS
        };
        ids.insert(question.to_owned());
    }

    ids.extend(sample.accepted_differences.iter().cloned());
    ids.into_iter()
}

/// Whether it has failed because its members' totals fell, which is all that is known of some collectors.
fn has_failed_for_drops(sample: &store::WaveSample) -> bool {
    let shown = recorded(sample).filter(|it| !has_stopping_difference(it));
    let flow = shown.and_then(|it| it.flow);
    let first = flow
        .iter()
        .flat_map(|it| &it.examples)
        .next()
        .map(api::AgentEvidence::symptom);
    matches!(first, Some(api::Symptom::Dropping | api::Symptom::NoInput)) && has_failed(flow)
}

fn has_stopping_difference(evidence: &api::WaveEvidence) -> bool {
    let mut stopping = evidence.comparison.iter().flat_map(comparison::stopping);
    stopping.next().is_some()
}

/// Whether the `leaks` check of some wave has failed, and no operator has accepted that.
pub(crate) fn has_open_leak(cx: &Context, stored: &store::Rollout) -> bool {
    shown(cx, stored).into_iter().any(|((role, wave), it)| {
        has_failed(it.leaks) && !find(stored, &role, wave).is_some_and(|it| it.leaks_accepted)
    })
}

fn has_failed(check: Option<api::CheckEvidence>) -> bool {
    check.is_some_and(|check| check.outcome() == api::Outcome::Fail)
}

/// The roles in which a comparison with the agents' own baselines has failed, and no operator has accepted that.
pub(crate) fn regressed_roles(stored: &store::Rollout) -> impl Iterator<Item = &str> {
    let has_regressed = |sample: &&store::WaveSample| {
        let shown = recorded(sample).unwrap_or_default();
        let has_no_difference = sample
            .accepted_differences
            .iter()
            .all(|it| it == WITHOUT_METRICS);
        !sample.flow_accepted && has_no_difference && has_failed(shown.flow)
            || !sample.resources_accepted && has_failed(shown.resources)
            || !sample.leaks_accepted && has_failed(shown.leaks)
    };
    let samples = stored.samples.iter().filter(has_regressed);
    samples.map(|sample| sample.role.as_str())
}

/// The findings that this evidence amounts to.
pub fn add_findings(
    evidence: &BTreeMap<WaveKey, api::WaveEvidence>,
    findings: &mut BTreeMap<WaveKey, Vec<Finding>>,
) {
    for (wave, evidence) in evidence {
        for (check, evidence) in [
            (Check::Flow, &evidence.flow),
            (Check::Resources, &evidence.resources),
            (Check::Leaks, &evidence.leaks),
        ] {
            let Some(evidence) = evidence else { continue };
            let verdict = view::verdict(&check, evidence);
            findings.entry(wave.clone()).or_default().push(Finding {
                check,
                verdict,
                age_ms: 0,
            });
        }
    }
}

/// Reads the waves that are due as part of a batch. The result judges them with their role's senders, and returns the
/// evidence of every wave that has opened.
///
/// A rollout that rolls back has none. Unless it `has_turn`, only new and resumed waves are read.
pub(crate) fn ask<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    stored: &'a store::Rollout,
    rollout: &'a Rollout,
    has_turn: bool,
) -> impl FnOnce(&BTreeMap<String, Senders>) -> BTreeMap<WaveKey, api::WaveEvidence> {
    let setup =
        SampleSettings::of(cx, stored).filter(|it| is_measured(stored) && it.is_needed(rollout));
    let is_running = rollout.state == State::Running;
    let now = now_ms();

    let mut earlier = cx.evidence.measurements(&stored.id);
    let mut asked = Vec::new();
    for role in &rollout.roles {
        let Some(setup) = &setup else { break };
        for wave in 0..role.open_waves {
            let key = (role.name.clone(), wave);
            let resumed = || WaveMeasurement::resume(find(stored, &role.name, wave), now);
            let mut measurement = earlier.remove(&key).unwrap_or_else(resumed);

            let decides = is_running && role.judged().contains(&wave);
            let mut replies = None;
            if measurement.is_due(now, is_running, decides, has_turn) {
                let gate = rollout.wave(role, wave).gate;
                replies = Some(measurement.ask(cx, batch, stored, setup, &key, gate));
            }

            asked.push(AskedWave {
                key,
                measurement,
                replies,
                decides,
                is_newest: wave + 1 == role.open_waves,
            });
        }
    }

    move |senders| {
        let mut waves = BTreeMap::new();
        let mut shown = BTreeMap::new();
        for wave in asked {
            let mut measurement = wave.measurement;
            if let Some((replies, setup)) = wave.replies.zip(setup.as_ref()) {
                // Senders cannot tell a role's waves apart, so they count against its newest.
                let senders = senders.get(&wave.key.0).filter(|_| wave.is_newest);
                let new = measurement.judge(cx, setup, replies(), senders);
                measurement.shown = if wave.decides {
                    new
                } else {
                    passed::revise(measurement.shown, new, is_running)
                };
            }

            shown.insert(wave.key.clone(), measurement.shown.clone());
            waves.insert(wave.key, measurement);
        }

        cx.evidence.insert(&stored.id, waves);
        shown
    }
}

/// A wave between its queries and their replies.
struct AskedWave<F> {
    key: WaveKey,
    measurement: WaveMeasurement,
    /// `None` if it is not due.
    replies: Option<F>,
    /// Its gate decides the rollout's next step.
    decides: bool,
    /// Among the open waves of its role.
    is_newest: bool,
}

/// Each wave's latest evidence, for display. What the rollout has recorded fills in for the rest.
pub fn shown(cx: &Context, stored: &store::Rollout) -> BTreeMap<WaveKey, api::WaveEvidence> {
    let samples = stored.samples.iter();
    let mut waves = BTreeMap::from_iter(samples.filter_map(|it| Some((key(it), recorded(it)?))));
    if is_measured(stored) {
        waves.extend(cx.evidence.latest(&stored.id));
    }

    if stored.ended_ms != 0 {
        waves.values_mut().for_each(stop_waiting);
    }
    waves
}

/// Copies the latest evidence into a rollout that is about to be written.
pub(crate) fn record(cx: &Context, stored: &mut store::Rollout) {
    let latest = cx.evidence.latest(&stored.id);
    for sample in &mut stored.samples {
        if let Some(evidence) = latest.get(&key(sample)) {
            sample.evidence = evidence.encode_to_vec();
        }
    }
}

fn is_measured(stored: &store::Rollout) -> bool {
    use store::RolloutState::{Halted, Paused, Running};
    matches!(stored.state(), Running | Paused | Halted) && stored.roll_back.is_none()
}

fn key(sample: &store::WaveSample) -> WaveKey {
    (sample.role.clone(), sample.wave)
}

fn find<'a>(stored: &'a store::Rollout, role: &str, wave: u32) -> Option<&'a store::WaveSample> {
    stored
        .samples
        .iter()
        .find(|sample| sample.role == role && sample.wave == wave)
}

fn recorded(sample: &store::WaveSample) -> Option<api::WaveEvidence> {
    let bytes = Some(sample.evidence.as_slice()).filter(|bytes| !bytes.is_empty())?;
    api::WaveEvidence::decode(bytes).ok()
}
