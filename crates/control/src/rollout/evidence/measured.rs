//! Reads one wave's sample, and judges it.

use std::borrow::Cow;
use std::collections::BTreeSet;

use fleet::evidence::leaks::Leaks;
use fleet::evidence::{self, Agent, MEMBERS_MAX, Progress, Report, Senders};
use fleet::rollout::{Check, Gate};
use otelconfig::add::telemetry::DEFAULT_INTERVAL_MS;
use partition::client::Batch;
use partition::client::rollouts::outline;
use proto::store::SampledAgent;
use proto::{api, store};

use super::leaks::CountMemberLeaks;
use super::query::{ChooseSample, ReadSample};
use super::sample::SampleSettings;
use super::{comparison, find, passed, recorded, view};
use crate::context::Context;
use crate::context::evidence::{WaveKey, WaveMeasurement};

/// How often a wave's sample is read.
const PASS_MS: u64 = 1_000;
/// How often a wave whose sampled members departed is searched for others.
const TOP_UP_MS: u64 = 10_000;

/// What the partitions have replied about one wave.
pub(super) struct WaveReplies<'a> {
    sample: Cow<'a, store::WaveSample>,
    checks: Vec<Check>,
    /// See [`evidence::Wave`] for these six.
    accepted: BTreeSet<String>,
    may_ask: bool,
    is_return: bool,
    needs_metrics: bool,
    untested_key: Option<Vec<String>>,
    tenants: evidence::tenants::Rules,
    members: Vec<Agent>,
    extra: Vec<Agent>,
    control: Vec<Agent>,
    stand_ins: Option<Vec<SampledAgent>>,
    leaks: Option<Leaks>,
}

impl WaveMeasurement {
    /// Starts from the evidence that the rollout has recorded.
    pub(super) fn resume(sample: Option<&store::WaveSample>, now_ms: u64) -> Self {
        WaveMeasurement {
            watched_ms: now_ms,
            shown: sample.and_then(recorded).unwrap_or_default(),
            ..WaveMeasurement::default()
        }
    }

    /// If so, the wave counts as read now.
    pub(super) fn is_due(
        &mut self,
        now_ms: u64,
        is_running: bool,
        decides: bool,
        has_turn: bool,
    ) -> bool {
        // A pass can run while a resume is being committed. Its verdicts then lack what the operator has accepted.
        let is_resumed = !std::mem::replace(&mut self.was_running, is_running) && is_running;
        let is_due = is_resumed
            || has_turn && now_ms >= self.at_ms + if decides { PASS_MS } else { passed::PASS_MS };
        if is_due {
            self.at_ms = now_ms;
        }
        is_due
    }

    pub(super) fn ask<'a>(
        &self,
        cx: &'a Context,
        batch: &'a Batch,
        stored: &'a store::Rollout,
        setup: &SampleSettings,
        (role, wave): &WaveKey,
        gate: Gate,
    ) -> impl FnOnce() -> WaveReplies<'a> + use<'a> {
        // A wave that an older release opened has no sample.
        let none = || {
            Cow::Owned(store::WaveSample {
                role: role.clone(),
                wave: *wave,
                ..Default::default()
            })
        };

        let sample = find(stored, role, *wave).map_or_else(none, Cow::Borrowed);
        let is_urgent = stored.plan.as_ref().is_some_and(|it| it.urgent);
        let is_enforced = gate
            .checks
            .iter()
            .any(|it| it.check == Check::Flow && !it.observe);
        // No operator watches a rollout for tenants, so a question would only hold up every team.
        let may_ask = is_enforced && !is_urgent && !stored.back && stored.train.is_none();
        let is_return = is_enforced && stored.back && stored.parent.is_empty();

        let needs_metrics = setup.needs_metrics(cx, stored, role, *wave);
        let untested_key = is_enforced
            .then(|| setup.untested_key(cx, stored, role))
            .flatten();
        let tenants = setup.tenant_rules(stored, role, untested_key.as_deref().unwrap_or_default());

        let checks = Vec::from_iter(gate.checks.into_iter().map(|it| it.check));
        let of_role = stored.samples.iter().filter(|it| it.role == *role);
        let accepted = of_role
            .flat_map(|it| it.accepted_differences.clone())
            .collect();

        let groups = [
            (&sample.members, Some(*wave)),
            (&self.extra, Some(*wave)),
            (&sample.control, None),
        ];
        let groups = groups.map(|(agents, wave)| {
            let read = || ReadSample {
                rollout: outline(stored),
                agents: agents.clone(),
                wave,
            };
            (!agents.is_empty()).then(|| batch.of_members(cx, stored, read()))
        });

        let tops_up = self.vacancies > 0
            && (self.extra.is_empty() || self.at_ms >= self.topped_up_ms + TOP_UP_MS);
        let limit = self.vacancies;
        let stand_ins = tops_up.then(|| {
            batch.of_members(
                cx,
                stored,
                setup.choose(stored, role, *wave..wave + 1, limit),
            )
        });

        let leaks = checks
            .contains(&Check::Leaks)
            .then(|| batch.of_members(cx, stored, self.count_leaks(cx, stored, setup, &sample)));
        move || {
            let [members, extra, control] =
                groups.map(|it| it.into_iter().flat_map(|it| it()).flatten().collect());
            WaveReplies {
                sample,
                checks,
                accepted,
                may_ask,
                is_return,
                needs_metrics,
                untested_key,
                tenants,
                members,
                extra,
                control,
                stand_ins: stand_ins.map(|it| ChooseSample::merge(it(), limit)),
                leaks: leaks.map(|it| it().into_iter().fold(Leaks::default(), Leaks::merge)),
            }
        }
    }

    fn count_leaks(
        &self,
        cx: &Context,
        stored: &store::Rollout,
        setup: &SampleSettings,
        sample: &store::WaveSample,
    ) -> CountMemberLeaks {
        let store::WaveSample { role, wave, .. } = sample;
        CountMemberLeaks {
            rollout: outline(stored),
            role: (setup.index(role), role.clone()),
            wave: *wave,
            gated: setup.gated(cx, stored),
            interval_ms: setup.interval_ms(role).unwrap_or(DEFAULT_INTERVAL_MS),
            watched_ms: self.watched_ms,
            now_ms: self.at_ms,
        }
    }

    /// The sampled members and, if half of them have departed, their stand-ins. Those count as pending until they are read.
    fn with_stand_ins(&mut self, replies: &mut WaveReplies<'_>) -> Vec<Agent> {
        let sampled = &replies.sample.members;
        let mut members = std::mem::take(&mut replies.members);
        let present = members
            .iter()
            .filter(|it| it.progress != Progress::Gone)
            .count();
        if present * 2 > sampled.len() {
            self.extra.clear();
            self.vacancies = 0;
            return members;
        }

        let has_searched = std::mem::replace(&mut self.vacancies, MEMBERS_MAX - present) > 0;
        if let Some(mut chosen) = replies.stand_ins.take() {
            chosen.retain(|agent| sampled.iter().all(|known| known.uid != agent.uid));
            // They may already run the revision, so their usage is no baseline.
            for agent in &mut chosen {
                agent.baseline = None;
                agent.balance = None;
            }
            self.extra = chosen;
            self.topped_up_ms = self.at_ms;
        }

        let awaits_stand_ins = !has_searched || replies.extra.is_empty() && !self.extra.is_empty();
        if awaits_stand_ins {
            // The next pass reads the wave again. Until then, one pending placeholder keeps its checks undecided.
            self.at_ms = 0;
            return vec![Agent::default()];
        }

        members.append(&mut replies.extra);
        members
    }

    pub(super) fn judge(
        &mut self,
        cx: &Context,
        setup: &SampleSettings,
        mut replies: WaveReplies<'_>,
        senders: Option<&Senders>,
    ) -> api::WaveEvidence {
        let now_ms = self.at_ms;
        let members = self.with_stand_ins(&mut replies);
        let WaveReplies {
            sample,
            checks,
            accepted,
            may_ask,
            is_return,
            needs_metrics,
            untested_key,
            tenants,
            control,
            leaks,
            ..
        } = replies;

        let mut declared = setup.declared(cx, &sample.role);
        if sample.drops_accepted {
            declared.signals = [1.0; 3];
        }

        let wave = evidence::Wave {
            members,
            control,
            control_updated: sample.control_updated,
            interval_ms: setup.interval_ms(&sample.role),
            declared,
            accepted,
            may_ask,
            is_return,
            needs_metrics,
            untested_key,
            tenants,
            senders: senders.cloned().unwrap_or_default(),
            has_passed: sample.passed,
            watched_ms: self.watched_ms,
            now_ms,
        };

        // Without a source, report nothing. A check in the plan would otherwise pass although it can never be evaluated.
        let has_source =
            setup.is_configured() || sample.members.iter().any(|agent| agent.baseline.is_some());
        let judge = |check, judge: fn(&evidence::Wave) -> Report| {
            (has_source && checks.contains(&check)).then(|| judge(&wave))
        };
        let flow = judge(Check::Flow, evidence::flow);
        let resources = judge(Check::Resources, evidence::resources);

        api::WaveEvidence {
            comparison: flow
                .as_ref()
                .and_then(|it| comparison::of_wave(it, &sample.role, sample.flow_accepted)),
            volumes: flow.as_ref().map(comparison::volumes).unwrap_or_default(),
            flow: flow.map(|it| view::check(it, sample.flow_accepted)),
            resources: resources.map(|it| view::check(it, sample.resources_accepted)),
            cost: view::cost(wave.cost()),
            leaks: leaks.map(|it| view::check(it.report(), sample.leaks_accepted)),
        }
    }
}
