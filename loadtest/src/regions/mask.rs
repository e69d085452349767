//! The time to mask the fleet with the shipped overlay.

use std::time::{Duration, Instant};

use proto::api::{PreviewRequest, PreviewResponse, RolloutState, StartRolloutRequest};
use serde::Serialize;

use super::api::Api;
use super::families::Families;
use super::progress::Progress;
use crate::cli::regions::Options;

const OVERLAY: &str = include_str!("../../../deploy/overlays/personal-data.yaml");
/// Long, because reading an overlay's rollout is itself a load.
const POLL: Duration = Duration::from_secs(10);

/// Times since the overlay's `apply`.
#[derive(Serialize)]
pub struct Masking {
    started_s: f64,
    masked_s: f64,
    completed_s: f64,
}

/// The shipped overlay with this interval, in a form that earlier releases accept if that is the default.
fn overlay(interval: Duration) -> String {
    let line = match interval.as_millis() {
        60_000 => String::new(),
        ms => format!("interval: {ms}ms"),
    };
    // Release 0.4.0 does not know `tolerance`, which changes no config.
    OVERLAY
        .replace("interval: 10s", &line)
        .replace("  tolerance:", "  # tolerance:")
}

pub async fn measure(
    options: &Options,
    api: &Api,
    families: &Families,
    progress: &Progress,
) -> anyhow::Result<Masking> {
    let (before, start) = (families.applied(), Instant::now());
    let (family, plan) = ("overlay/personal-data".to_owned(), "urgent".to_owned());
    api.apply(overlay(options.export_interval)).await?;
    progress.note("previewing".to_owned());
    let request = PreviewRequest {
        family: family.clone(),
        plan: plan.clone(),
        ..Default::default()
    };
    let preview: PreviewResponse = api.retry("FamilyService/Preview", request).await?;
    progress.note("starting".to_owned());
    let request = StartRolloutRequest {
        family,
        plan,
        preview: preview.id,
        reach: preview.members,
        ..Default::default()
    };
    let id = api.start(request).await?;
    let started_s = start.elapsed().as_secs_f64();
    let masked = async {
        families.updated(&before, before.len(), progress).await;
        let masked_s = start.elapsed().as_secs_f64();
        progress.note(format!("all agents masked after {masked_s:.1} s"));
        anyhow::Ok(masked_s)
    };
    let (masked_s, _) = tokio::try_join!(masked, api.ended(&id, RolloutState::Completed, POLL))?;
    Ok(Masking {
        started_s,
        masked_s,
        completed_s: start.elapsed().as_secs_f64(),
    })
}
