//! Lets a rollout proceed without a region that is unavailable.

use control::regions;
use fleet::governance::actor::Role;
use partition::control::rollout_state;
use partition::ledger::{act, entry, put, table};
use proto::{api, store};
use state::layout::Region;
use tonic::Status;

use super::unknown;
use crate::{Actor, Api, details, heavy, short};

impl Api {
    /// Those of the `named` regions that are `unavailable`. A region that has returned meanwhile is simply not skipped.
    fn to_skip(
        &self,
        named: &[String],
        unavailable: &[Region],
        reason: &str,
        caller: &Actor,
    ) -> Result<Vec<store::SkippedRegion>, Status> {
        if named.is_empty() {
            return Ok(vec![]);
        }
        if caller.role != Role::Admin {
            return Err(Status::permission_denied(format!(
                "{} may not proceed without a region: ask an admin",
                caller.name
            )));
        }
        short("reason", reason)?;
        if reason.trim().is_empty() {
            return Err(Status::invalid_argument(
                "proceeding without a region needs a reason: add --reason",
            ));
        }
        let layout = self.node.layout();
        let is_known = |name: &&String| layout.regions().iter().any(|it| it.name == **name);
        if let Some(name) = named.iter().find(|name| !is_known(name)) {
            short("region", name)?;
            return Err(Status::not_found(format!(
                "there is no region `{name}`: list them with `muster cluster status`"
            )));
        }
        let skipped = unavailable.iter().filter(|it| named.contains(&it.name));
        let skipped = skipped.map(|region| store::SkippedRegion {
            region: region.name.clone(),
            by: caller.name.clone(),
            reason: reason.to_owned(),
        });
        Ok(skipped.collect())
    }

    /// The regions that a start proceeds without. It must name every region that its preview lacks.
    pub(crate) fn skipped_at_start(
        &self,
        request: &api::StartRolloutRequest,
        preview: &api::PreviewResponse,
        caller: &Actor,
    ) -> Result<Vec<store::SkippedRegion>, Status> {
        let (missing, named) = (self.missing_regions(preview), &request.without_regions);
        let reason = match request.reason.as_str() {
            "" => &request.break_glass,
            reason => reason,
        };
        let skipped = self.to_skip(named, &missing, reason, caller)?;
        if skipped.len() == missing.len() {
            return Ok(skipped);
        }
        let refused = Status::unavailable(regions::advice(&missing, &start_command(preview)));
        Err(details::with_reason(refused, "PARTITION_UNAVAILABLE", &[]))
    }

    /// What a preview says if it lacks regions.
    pub(crate) fn regions_required(&self, preview: &api::PreviewResponse) -> Option<String> {
        let missing = self.missing_regions(preview);
        (!missing.is_empty()).then(|| {
            let advice = regions::advice(&missing, &start_command(preview));
            format!("this preview lacks some agents, because {advice}")
        })
    }

    fn missing_regions(&self, preview: &api::PreviewResponse) -> Vec<Region> {
        let mut regions = self.node.layout().regions().to_vec();
        regions.retain(|region| preview.missing_regions.contains(&region.name));
        regions
    }

    /// The unavailable regions that an open rollout waits for.
    pub(super) fn awaited_regions(
        &self,
        stored: &store::Rollout,
        shown: &api::Rollout,
    ) -> Vec<String> {
        let unreadable: Vec<String> = shown.unreadable.iter().map(|it| it.name.clone()).collect();
        let mut unavailable = regions::of_partitions(&self.node, &unreadable);
        let is_open = !rollout_state(stored.state()).is_final();
        unavailable.retain(|region| is_open && regions::needs(&self.node, stored, region));
        unavailable.into_iter().map(|region| region.name).collect()
    }

    /// Records that an open rollout proceeds without the regions that the request names.
    pub(super) async fn skip_regions(
        &self,
        request: &api::RolloutVerb,
        caller: &Actor,
    ) -> Result<(), Status> {
        if request.without_regions.is_empty() {
            return Ok(());
        }
        let unavailable = heavy::run(|| regions::unavailable(&self.node));
        let named = &request.without_regions;
        let skipped = self.to_skip(named, &unavailable, &request.reason, caller)?;
        if skipped.is_empty() && !unavailable.is_empty() {
            let names: Vec<&str> = unavailable.iter().map(|it| it.name.as_str()).collect();
            return Err(Status::failed_precondition(format!(
                "--without-region names only regions that are available. Unavailable: {}",
                names.join(", ")
            )));
        }
        self.decide("", |documents| {
            let found = documents.find_rollout(&request.id);
            let found = found.ok_or_else(|| unknown(&request.id))?;
            let mut new = skipped.clone();
            new.retain(|it| !regions::is_skipped(&found.value, &it.region));
            if new.is_empty() || rollout_state(found.value.state()).is_final() {
                return Ok((None, ()));
            }
            let mut next = store::Rollout::clone(&found.value);
            let acts = audit_events(&next.id, &new);
            next.skipped_regions.extend(new);
            let write = put(table::ROLLOUT, next.id.as_str(), found.version, &next);
            Ok((Some(entry(vec![write], acts)), ()))
        })
        .await
    }
}

pub(crate) fn audit_events(rollout: &str, skipped: &[store::SkippedRegion]) -> Vec<store::Act> {
    let event = |skipped: &store::SkippedRegion| {
        let detail = format!("region {}: {}", skipped.region, skipped.reason);
        act(
            &skipped.by,
            "rollout.skip-region",
            format!("rollout/{rollout}"),
            detail,
        )
    };
    skipped.iter().map(event).collect()
}

fn start_command(preview: &api::PreviewResponse) -> String {
    match preview.request.as_ref().is_some_and(|request| request.back) {
        true => format!("back {} {} …", preview.family, preview.revision),
        false => format!("start {} …", preview.family),
    }
}
