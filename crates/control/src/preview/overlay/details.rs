//! The parts of an overlay's preview that inform its reader, and that no start depends on.

use std::collections::BTreeMap;

use fleet::rollout::PlanSpec;
use otelconfig::add::overlay::Overlay;
use partition::control::Documents;
use proto::api::{FamilyPreview, PreviewResponse};
use proto::store::Revision;

use super::family::merged;
use super::fit;
use crate::context::Context;
use crate::preview::{Error, backlog, restarts};
use crate::survey::Reach;
use crate::typed;

/// The composed revisions, by family.
type Revisions = BTreeMap<String, Revision>;

/// What the preview has found out about the overlay's families.
pub(super) struct ComposedFamilies<'a> {
    pub revisions: &'a Revisions,
    pub reach: &'a Reach,
    pub previews: &'a [FamilyPreview],
}

pub(super) fn add(
    cx: &Context,
    documents: &Documents,
    overlay: &Overlay,
    plan: &PlanSpec,
    ComposedFamilies {
        revisions,
        reach,
        previews,
    }: ComposedFamilies<'_>,
    shown: &mut PreviewResponse,
) -> Result<(), Error> {
    let back = shown.request.as_ref().is_some_and(|it| it.back);

    let mut findings = fit::warnings(cx, overlay, plan, revisions, reach);
    findings.extend(fit::unmasked(cx, documents, overlay, revisions));
    findings.append(&mut shown.findings);
    findings.extend(backlog::of_families(cx, previews, plan, back));
    shown.findings = findings;
    shown.effects = effects(documents, revisions, reach).finish();
    let all = reach.restarts.iter().filter_map(|((family, role), hosts)| {
        Some(restarts::Restart {
            role,
            hosts,
            revisions: [documents.stable_revision(family)?, revisions.get(family)?],
        })
    });
    shown.restart_risks = restarts::of_hosts(cx, &Vec::from_iter(all))?.into_api();
    Ok(())
}

/// Agents are counted by family, so an effect on one role counts all of the family's changed agents.
fn effects(documents: &Documents, revisions: &Revisions, reach: &Reach) -> typed::Effects {
    let mut all = typed::Effects::default();
    for (family, composed) in revisions {
        let changed = reach.families.get(family).map_or(0, |it| it.changed);
        if let (Some(stable), 1..) = (documents.stable_revision(family), changed) {
            let roles = stable.roles.iter().zip(&composed.roles);
            let found = roles.flat_map(|(old, new)| {
                otelconfig::judge::diff::effects(&merged(old), &merged(new))
            });
            all.add("", &Vec::from_iter(found), changed);
        }
    }
    all
}
