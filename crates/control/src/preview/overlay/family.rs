//! Composes and judges one family for the preview of an overlay.

use fleet::rollout::{PlanSpec, Rollout, expected_canary_ms, expected_duration_ms};
use otelconfig::add::overlay::{Overlay, stages};
use otelconfig::add::sensitive::branch;
use otelconfig::judge::exception::{self, Exception};
use otelconfig::value::Value;
use partition::control::{Documents, config_map, metrics_interval_ms, variables};
use partition::ledger::now_ms;
use partition::merged_config;
use proto::api::{self, FamilyPreview, FindingKind};
use proto::store::{self, OverlayFamily};

use super::fit;
use crate::context::Context;
use crate::preview::{from_counts, with_implied_checks};
use crate::revisions::checks;
use crate::revisions::compose::{roles, with_version};
use crate::revisions::overlay_progress::{Base, ParentProgress};
use crate::{survey, typed};

/// One family while the preview is computed.
pub(super) struct PreviewedFamily {
    pub stored: OverlayFamily,
    pub shown: FamilyPreview,
    /// `None` if it cannot be composed, or if the family's first rollout is still open.
    pub revision: Option<store::Revision>,
    /// The composed target of the open rollout that the overlay would run beside.
    pub open_target: Option<store::Revision>,
    /// Its waves, if its agents had to be read to check the plan.
    pub rollout: Option<Rollout>,
}

impl PreviewedFamily {
    pub fn new(progress: &ParentProgress<'_>, stored: OverlayFamily, overlay: &Overlay) -> Self {
        let (documents, name) = (progress.documents, &stored.family);
        let mut shown = FamilyPreview {
            family: name.clone(),
            owner: documents
                .families
                .get(name)
                .map(|it| it.value.owner.clone())
                .unwrap_or_default(),
            exception: exception::of_family(&overlay.exceptions, name, now_ms())
                .map(Exception::terms)
                .unwrap_or_default(),
            ..FamilyPreview::default()
        };

        let mut revision = None;
        if let Some(stable) = documents.stable_revision(name) {
            shown.revision = stable.number;
            let wanted = progress.wanted(&stored);
            match with_version(
                documents,
                stable,
                &overlay.name,
                (wanted != 0).then_some((wanted, overlay)),
            ) {
                Ok(composed) => {
                    shown.blocked =
                        fit::too_large(documents, stable, &composed).unwrap_or_default();
                    shown.roles = role_changes(stable, &composed);
                    revision = Some(composed);
                }
                Err(error) => shown.blocked = error.to_string(),
            }
        }

        let mut open_target = None;
        if let Some(target) = progress.revision(&stored, Base::Target) {
            match composed(progress, &stored, target) {
                Ok(composed) => open_target = Some(composed),
                Err(why) if shown.blocked.is_empty() => {
                    shown.blocked =
                        format!("{why} (in r{}, which is being rolled out)", target.number);
                }
                Err(_) => {}
            }
        }

        PreviewedFamily {
            open_target,
            stored,
            shown,
            revision,
            rollout: None,
        }
    }

    pub fn composed(&self) -> Option<(String, store::Revision)> {
        Some((self.stored.family.clone(), self.revision.clone()?))
    }

    pub fn count(&mut self, progress: &ParentProgress<'_>, reach: &survey::Reach) {
        let (documents, back) = (progress.documents, progress.parent.back);
        let name = &self.stored.family;
        let (Some(counts), Some(revision)) = (reach.families.get(name), &self.revision) else {
            return;
        };
        (self.shown.agents, self.shown.changed) = (counts.agents, counts.changed);
        self.stored.agents = counts.agents;
        self.stored.changes = counts.changed > 0
            && counts.agents > counts.lacking
            && (!self.shown.roles.is_empty() || progress.is_restart());
        if !back && !self.shown.roles.is_empty() && self.shown.blocked.is_empty() {
            self.shown.blocked = fit::obstacle(documents, revision, counts).unwrap_or_default();
        }
    }

    /// See [`Rollout::before_canary`].
    pub fn before_canary(&self) -> Vec<(String, u64)> {
        let named = |(role, agents)| (format!("{}/{role}", self.stored.family), agents);
        let roles = self.rollout.iter().flat_map(Rollout::before_canary);
        roles.map(named).collect()
    }

    /// `None` if the family is blocked, or does not change.
    pub fn duration(
        &self,
        documents: &Documents,
        reach: &survey::Reach,
        plan: &PlanSpec,
        request: &api::PreviewRequest,
    ) -> Option<stages::FamilyDuration> {
        let revision = self.revision.as_ref().filter(|_| self.will_run())?;
        let changed = &reach.families.get(&revision.family)?.changed_by_role;
        let counted = || from_counts(revision, plan, changed, request.back);
        let mut rollout = self.rollout.clone().unwrap_or_else(counted);
        rollout.plan = with_implied_checks(documents, revision, rollout.plan, request);

        let interval_ms = metrics_interval_ms(revision);
        Some(stages::FamilyDuration {
            canary_ms: expected_canary_ms(&rollout, interval_ms),
            total_ms: expected_duration_ms(&rollout, interval_ms),
        })
    }

    pub fn will_run(&self) -> bool {
        self.stored.changes && self.shown.blocked.is_empty()
    }

    /// An overlay may fix one violation and leave another, so only violations that it causes block it.
    pub fn check_policies(
        &mut self,
        cx: &Context,
        documents: &Documents,
        back: bool,
    ) -> Vec<api::Finding> {
        let name = &self.stored.family;
        let (Some(stable), Some(revision)) = (documents.stable_revision(name), &self.revision)
        else {
            return vec![];
        };

        let check = |it| {
            checks::fleet_policies(cx, documents, name, &roles(it), variables::of(it).as_ref())
        };
        let mut found = check(revision);
        if !found.is_empty() {
            let before = check(stable);
            found.retain(|it| !before.contains(it));
        }

        let errors = checks::errors(name, &found);
        if !errors.is_empty() && !back {
            self.shown.blocked = checks::summed(&errors);
        }

        let warning = |it: &api::Finding| {
            checks::warning(
                FindingKind::Policy,
                "",
                format!("family {name}, role {}: {}", it.role, it.message),
            )
        };

        found
            .iter()
            .filter(|it| !checks::is_error(it))
            .map(warning)
            .collect()
    }
}

/// One of a family's revisions with the version of the overlay that the family is to get. The error is for display.
pub(crate) fn composed(
    progress: &ParentProgress<'_>,
    family: &OverlayFamily,
    from: &store::Revision,
) -> Result<store::Revision, String> {
    let (documents, name, wanted) = (
        progress.documents,
        &progress.parent.family,
        progress.wanted(family),
    );
    let overlay = documents.overlay(name, wanted);
    let revision = with_version(
        documents,
        from,
        name,
        overlay.as_ref().map(|it| (wanted, it)),
    );
    let revision = revision.map_err(|it| it.to_string())?;
    fit::too_large(documents, from, &revision).map_or(Ok(revision), Err)
}

pub(super) fn merged(role: &store::Role) -> Value {
    merged_config(&config_map(&role.config)).unwrap_or_default()
}

/// The changes to each role's own pipelines. The components' settings are the same everywhere, and the manifest shows them.
fn role_changes(stable: &store::Revision, composed: &store::Revision) -> Vec<api::RoleChanges> {
    let service = |role: &store::Role| {
        let mut service = branch::without(&merged(role))
            .at(&["service"])
            .cloned()
            .unwrap_or_default();
        if let Value::Map(service) = &mut service {
            // The preview has a sentence for a counter's reader.
            service.remove("telemetry");
        }
        Value::Map([("service".to_owned(), service)].into())
    };

    let changed = stable
        .roles
        .iter()
        .zip(&composed.roles)
        .filter(|(old, new)| old.config != new.config);
    let changes = |(old, new): (&store::Role, &store::Role)| api::RoleChanges {
        role: new.name.clone(),
        changes: otelconfig::judge::diff::diff(&service(old), &service(new))
            .changes()
            .iter()
            .map(typed::change)
            .collect(),
    };
    changed.map(changes).collect()
}
