//! Lets an admin proceed with a rollout without a region that is unavailable.

use fleet::governance::actor::Role;
use partition::runtime::block_in_place;
use proto::api::{PreviewResponse, RolloutVerb, StartRolloutRequest};
use proto::store::SkippedRegion;
use state::layout::Region;

use super::Caller;
use super::error::{Error, Result};
use super::transaction::{Transaction, commit};
use crate::context::Context;
use crate::documents::lookup;
use crate::documents::refusals::{Denied, Invalid, NotFound, Refused};
use crate::regions;
use crate::revisions::overlay_progress::open_children;

/// A start must name every region that its preview could not read.
pub(super) fn skipped_at_start(
    cx: &Context,
    request: &StartRolloutRequest,
    preview: &PreviewResponse,
    caller: &dyn Caller,
) -> Result<Vec<SkippedRegion>> {
    let missing = missing_from(cx, preview);
    let reason = match request.reason.as_str() {
        "" => &request.break_glass,
        reason => reason,
    };
    let skipped = to_skip(cx, &request.without_regions, &missing, reason, caller)?;
    match skipped.len() == missing.len() {
        true => Ok(skipped),
        false => Err(Error::RegionsUnavailable(missing, start_command(preview))),
    }
}

/// What a preview says if it could not read some regions.
pub(super) fn requirement(cx: &Context, preview: &PreviewResponse) -> Option<String> {
    let missing = missing_from(cx, preview);
    (!missing.is_empty()).then(|| {
        let advice = regions::advice(&missing, &start_command(preview));
        format!("this preview lacks some agents, because {advice}")
    })
}

/// Records that an open rollout proceeds without the regions that the request names.
pub(super) async fn skip(cx: &Context, request: &RolloutVerb, caller: &dyn Caller) -> Result<()> {
    if request.without_regions.is_empty() {
        return Ok(());
    }
    let unavailable = block_in_place(|| regions::unavailable(cx));
    let skipped = to_skip(
        cx,
        &request.without_regions,
        &unavailable,
        &request.reason,
        caller,
    )?;
    if skipped.is_empty() && !unavailable.is_empty() {
        let names = unavailable.into_iter().map(|region| region.name);
        return Err(Refused::RegionsAvailable(names.collect()).into());
    }
    commit(cx, caller.name(), "", |tx| {
        let named = lookup::rollout(tx.documents, &request.id)?;
        let children = open_children(tx.documents, named).map(|doc| &*doc.value);
        for mut rollout in [named].into_iter().chain(children).cloned() {
            let mut new = skipped.clone();
            new.retain(|it| !regions::is_skipped(&rollout, &it.region));
            if !new.is_empty() && lookup::is_open(&rollout) {
                audit(tx, &rollout.id, &new);
                rollout.skipped_regions.extend(new);
                tx.put(&rollout);
            }
        }
        Ok(())
    })
    .await
}

pub(super) fn audit(tx: &mut Transaction<'_>, rollout: &str, skipped: &[SkippedRegion]) {
    for SkippedRegion { region, reason, .. } in skipped {
        tx.audit(
            "rollout.skip-region",
            format!("rollout/{rollout}"),
            format!("region {region}: {reason}"),
        );
    }
}

/// The `named` regions that are `unavailable`. One that has come back in the meantime is not skipped.
fn to_skip(
    cx: &Context,
    named: &[String],
    unavailable: &[Region],
    reason: &str,
    caller: &dyn Caller,
) -> Result<Vec<SkippedRegion>> {
    if named.is_empty() {
        return Ok(vec![]);
    }
    if caller.role() != Role::Admin {
        return Err(Denied::SkipRegion(caller.name().to_owned()).into());
    }
    Invalid::check_reason("proceeding without a region", reason)?;
    let layout = cx.layout();
    let exists = |name: &String| layout.regions().iter().any(|it| it.name == *name);
    if let Some(name) = named.iter().find(|name| !exists(name)) {
        Invalid::check_length("region", name)?;
        return Err(NotFound::Region(name.clone()).into());
    }
    let skipped = unavailable.iter().filter(|it| named.contains(&it.name));
    let skipped = skipped.map(|region| SkippedRegion {
        region: region.name.clone(),
        by: caller.name().to_owned(),
        reason: reason.to_owned(),
    });
    Ok(skipped.collect())
}

fn missing_from(cx: &Context, preview: &PreviewResponse) -> Vec<Region> {
    let mut regions = cx.layout().regions().to_vec();
    regions.retain(|region| preview.missing_regions.contains(&region.name));
    regions
}

fn start_command(preview: &PreviewResponse) -> String {
    match preview.request.as_ref().is_some_and(|request| request.back) {
        true => format!("back {} {} …", preview.family, preview.revision),
        false => format!("start {} …", preview.family),
    }
}
