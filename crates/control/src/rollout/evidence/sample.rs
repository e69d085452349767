//! Chooses the agents that a wave is judged by, and reads the settings that it is judged with.

use std::sync::Arc;

use fleet::evidence::{CONTROL_MAX, Declared, MEMBERS_MAX, WITHOUT_METRICS, tenants};
use fleet::rollout::{Rollout, State};
use fleet::usage::components::Signal;
use otelconfig::add::telemetry::DEFAULT_INTERVAL_MS;
use otelconfig::add::{secret, tenant};
use partition::client::Batch;
use partition::control::settings;
use partition::ledger::now_ms;
use proto::store::{self, SampledAgent};
use state::control::config_map;
use state::control::{metrics_interval_ms, role_metrics_interval_ms};
use state::partition::merged_config;

use super::leaks::{self, GatedCounter};
use super::query::ChooseSample;
use super::{accepted_or_stopping, balance, find, has_failed_for_drops, passed, regressed_roles};
use crate::context::Context;
use crate::revisions::drops::newly_declared;
use crate::revisions::overlay_progress::newest_children;

/// The revisions' settings that matter here.
pub(super) struct SampleSettings {
    from: Option<Arc<store::Revision>>,
    to: Arc<store::Revision>,
    /// The rollouts that this one has superseded, oldest first.
    replaced: Vec<Arc<store::Rollout>>,
}

impl SampleSettings {
    /// `None` if its target is missing.
    pub fn of(cx: &Context, stored: &store::Rollout) -> Option<SampleSettings> {
        let documents = cx.control.read();
        let revision = |number| {
            documents
                .revision(&stored.family, number)
                .filter(|_| number != 0)
                .map(|it| it.value.clone())
        };

        let to = revision(stored.to)?;
        Some(SampleSettings {
            from: revision(stored.from),
            to,
            replaced: stored
                .replaced
                .iter()
                .rev()
                .filter_map(|it| Some(documents.rollouts.get(&it.id)?.value.clone()))
                .collect(),
        })
    }

    /// Whether the rollout has a use for own metrics.
    pub fn is_needed(&self, rollout: &Rollout) -> bool {
        let mut checks = rollout.plan.waves.iter().flat_map(|wave| &wave.gate.checks);
        checks.any(|spec| spec.check.uses_own_metrics()) || self.is_configured()
    }

    /// The role's index in member lists.
    pub fn index(&self, role: &str) -> u32 {
        (0..)
            .zip(&self.to.roles)
            .find(|(_, it)| it.name == role)
            .map_or(u32::MAX, |it| it.0)
    }

    /// What the family has declared in `mayDrop`, and the overlays that this rollout adds or changes.
    pub fn declared(&self, cx: &Context, role: &str) -> Declared {
        let documents = cx.control.read();
        let shares = settings(self.to.settings.as_ref()).shares();
        let from = self.from.as_deref();

        // Each tenant is judged by the shares of its own steps.
        let has_tenants = self
            .to
            .roles
            .iter()
            .any(|it| it.name == role && it.tenants.is_some());
        let of_tenants = has_tenants.then(|| (tenant::FOLDED.to_owned(), 1.0));
        Declared {
            signals: Signal::ALL.map(|it| shares.of_signal(role, it.name())),
            overlays: Signal::ALL
                .map(|it| newly_declared(&documents, from, &self.to, role, it.name())),
            components: shares
                .of_components(role)
                .into_iter()
                .chain(of_tenants)
                .collect(),
        }
    }

    /// `new_keys` are those of [`Self::untested_key`].
    pub fn tenant_rules(
        &self,
        stored: &store::Rollout,
        role: &str,
        new_keys: &[String],
    ) -> tenants::Rules {
        super::tenants::rules(
            self.from.as_deref(),
            &self.to,
            role,
            stored.train.is_some(),
            new_keys,
        )
    }

    /// Whether either revision makes collectors send metrics.
    pub fn is_configured(&self) -> bool {
        self.from
            .iter()
            .chain([&self.to])
            .any(|it| metrics_interval_ms(it).is_some())
    }

    /// If neither revision has Muster's reader, samples can only come from one that the author or the host has.
    pub fn interval_ms(&self, role: &str) -> Option<u64> {
        role_metrics_interval_ms(&self.to, role)
            .or((!self.is_configured()).then_some(DEFAULT_INTERVAL_MS))
    }

    /// Whether a wave asks if none of its members sends metrics. Masking must not wait for that, a secret has
    /// [`Self::untested_key`], and a role whose earlier waves were measured has shown that the change works.
    pub fn needs_metrics(
        &self,
        cx: &Context,
        stored: &store::Rollout,
        role: &str,
        wave: u32,
    ) -> bool {
        let was_measured = |sample: &store::WaveSample| {
            let flow = super::recorded(sample).and_then(|it| it.flow);
            flow.is_some_and(|it| it.passed + it.failed + it.idle + it.no_baseline > 0)
        };
        let mut earlier = stored
            .samples
            .iter()
            .filter(|it| it.role == role && it.wave < wave);
        if !partition::control::expects_metrics(&self.to, role) || earlier.any(was_measured) {
            return false;
        }

        let documents = cx.control.read();
        let parent = documents
            .rollouts
            .get(&stored.parent)
            .map(|it| &it.value.family);
        let mut masking = documents.masking(&self.to).into_iter();
        !parent.is_some_and(|it| secret::is_qualified(it))
            && !masking
                .any(|(used, _)| Some(&otelconfig::add::overlay::qualified(&used.name)) == parent)
    }

    /// The role's exporters that send the secret of this rollout's parent, until a wave of any family has tested the new version.
    pub fn untested_key(
        &self,
        cx: &Context,
        stored: &store::Rollout,
        role: &str,
    ) -> Option<Vec<String>> {
        let documents = cx.control.read();
        let parent = &documents.rollouts.get(&stored.parent)?.value;
        let is_new_key = secret::is_qualified(&parent.family)
            && !parent.back
            && parent.roll_back.is_none()
            && parent.from != parent.to;
        if !is_new_key || !partition::control::expects_metrics(&self.to, role) {
            return None;
        }

        let has_tested = |sample: &store::WaveSample| {
            let has_delivered = || {
                super::recorded(sample)
                    .and_then(|it| it.flow)
                    .is_some_and(|it| it.passed > 0)
            };
            sample
                .accepted_differences
                .iter()
                .any(|it| it == WITHOUT_METRICS)
                || sample.passed && has_delivered()
        };
        let children = newest_children(&documents, parent).map(|it| &*it.value);
        if [stored]
            .into_iter()
            .chain(children)
            .flat_map(|it| &it.samples)
            .any(has_tested)
        {
            return None;
        }

        let files = self.to.roles.iter().find(|it| it.name == role)?;
        let config = merged_config(&config_map(&files.config)).unwrap_or_default();
        Some(secret::senders(
            &config,
            secret::unqualified(&parent.family),
        ))
    }

    pub fn gated(&self, cx: &Context, stored: &store::Rollout) -> Vec<GatedCounter> {
        let documents = cx.control.read();
        leaks::gated(
            &documents,
            &self.to,
            documents
                .rollouts
                .get(&stored.parent)
                .map_or("", |it| &it.value.family),
        )
    }

    pub fn choose(
        &self,
        stored: &store::Rollout,
        role: &str,
        waves: std::ops::Range<u32>,
        limit: usize,
    ) -> ChooseSample {
        ChooseSample {
            rollout: stored.id.clone(),
            role: self.index(role),
            waves,
            limit,
            now_ms: now_ms(),
            regressed: self.regressed().collect(),
        }
    }

    /// The superseded rollouts whose configs make no baseline, because they failed a check.
    fn regressed(&self) -> impl Iterator<Item = String> {
        let failed = self.replaced.iter();
        let failed = failed.filter(|it| regressed_roles(it).next().is_some());
        failed.map(|it| it.id.clone())
    }

    /// Gives members the baselines from before a superseded rollout updated them, unless its wave passed or was accepted.
    fn inherit_baselines(&self, members: &mut [SampledAgent]) {
        let samples = self.replaced.iter().flat_map(|it| &it.samples);
        let is_accepted = |it: &store::WaveSample| {
            it.flow_accepted || it.resources_accepted || !it.accepted_differences.is_empty()
        };
        let unproven = samples.filter(|it| !it.passed && !is_accepted(it));
        let earlier: Vec<_> = unproven.flat_map(|it| &it.members).collect();
        for member in members {
            if let Some(found) = earlier.iter().find(|it| it.uid == member.uid) {
                member.clone_from(found);
            }
        }
    }
}

/// Samples the waves that `stored` has just opened, and drops the baselines that no gate needs any more.
pub(crate) fn resample(cx: &Context, stored: &mut store::Rollout) {
    let rollout = cx.control.read().domain(stored);
    passed::reduce_samples(stored, &rollout);
    let Some(setup) = SampleSettings::of(cx, stored).filter(|_| rollout.state == State::Running)
    else {
        return;
    };

    for role in &rollout.roles {
        for wave in role.judged() {
            if find(stored, &role.name, wave).is_some() {
                continue;
            }
            let batch = Batch::default();
            let groups = [
                (wave..wave + 1, MEMBERS_MAX),
                (role.open_waves..u32::MAX, CONTROL_MAX),
                (0..role.judged().start, CONTROL_MAX),
            ];
            let [members, later, earlier] = groups.map(|(waves, limit)| {
                let replies =
                    batch.of_members(cx, stored, setup.choose(stored, &role.name, waves, limit));
                move || ChooseSample::merge(replies(), limit)
            });

            let members = members();
            // A reader in the author's config or on the host counts like Muster's own.
            let has_own_reader =
                !setup.is_configured() && members.iter().any(|it| it.baseline.is_some());
            if !has_own_reader && !setup.is_needed(&rollout) {
                continue;
            }

            let later = later();
            let mut sample = store::WaveSample {
                role: role.name.clone(),
                wave,
                members,
                opened_ms: now_ms(),
                control_updated: later.is_empty(),
                control: match later.is_empty() {
                    true => earlier(),
                    false => later,
                },
                ..store::WaveSample::default()
            };

            inherit_acceptance(cx, stored, &mut sample);
            setup.inherit_baselines(&mut sample.members);
            balance::limit_size(&mut sample);
            if setup.regressed().next().is_some() {
                sample.control.retain(|agent| agent.baseline.is_some());
            }
            stored.flow_by_default |= has_own_reader;
            stored.samples.push(sample);
        }
    }
}

/// Gives a new wave what an operator has accepted for its role: in an earlier wave, or in an overlay's last try of this family.
fn inherit_acceptance(cx: &Context, stored: &store::Rollout, sample: &mut store::WaveSample) {
    let documents = cx.control.read();
    let last = documents
        .rollouts
        .matching(&stored.family, |it| *it.id < *stored.id)
        .next_back();
    let retried = last.filter(|it| !stored.parent.is_empty() && it.value.parent == stored.parent);
    let tried = retried.iter().flat_map(|it| &it.value.samples);
    for earlier in tried.filter(|it| it.role == sample.role) {
        sample.drops_accepted |= earlier.drops_accepted || has_failed_for_drops(earlier);
        sample
            .accepted_differences
            .extend(accepted_or_stopping(earlier));
    }

    let mut earlier = stored.samples.iter().filter(|it| it.role == sample.role);
    sample.drops_accepted |= earlier.any(|it| it.drops_accepted);
}
