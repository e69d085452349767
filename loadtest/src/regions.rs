//! `muster-loadtest regions`: many families on a local cluster of three regions, with a delay between them.

mod api;
mod cluster;
mod families;
mod gate;
mod mask;
mod progress;
mod readers;
mod wan;

use anyhow::anyhow;
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::regions::{Measurement, Options};
use cluster::Cluster;
use families::Families;
use progress::Progress;

/// What was not measured is null or empty.
#[derive(Default, Serialize)]
struct Results {
    families: u16,
    round_trip_ms: u64,
    mask: Option<mask::Masking>,
    gate_alone: Vec<gate::Reaction>,
    gate_loaded: Vec<gate::Reaction>,
    api_alone: Option<readers::Latencies>,
    api_loaded: Option<readers::Latencies>,
}

pub async fn run(options: &Options) -> anyhow::Result<()> {
    crate::launch::raise_file_limit();
    let mut sigint = signal(SignalKind::interrupt())?;
    let mut sigterm = signal(SignalKind::terminate())?;
    let cluster = Cluster::start(options)?;
    let progress = Progress::new(options.timeout);
    let mut results = Results {
        families: options.families,
        round_trip_ms: options.round_trip.as_millis() as u64,
        ..Results::default()
    };
    let outcome = tokio::select! {
        outcome = Box::pin(measure(options, &cluster, &progress, &mut results)) => outcome,
        outcome = Box::pin(progress.watch(&cluster)) => outcome,
        _ = sigint.recv() => Err(anyhow!("interrupted")),
        _ = sigterm.recv() => Err(anyhow!("interrupted")),
    };
    println!("{}", serde_json::to_string_pretty(&results)?);
    outcome
}

async fn measure(
    options: &Options,
    cluster: &Cluster,
    progress: &Progress,
    results: &mut Results,
) -> anyhow::Result<()> {
    let wants = |it: Measurement| options.measure.contains(&it);
    let api = progress
        .phase("cluster", cluster.form(options, progress))
        .await?;
    let setup = Families::stabilise(options, cluster, &api, progress);
    let families = progress.phase("setup", setup).await?;
    cluster.wan.set_round_trip(options.round_trip);
    progress.begin("warm-up");
    tokio::time::sleep(options.warm_up).await;

    if wants(Measurement::Mask) {
        let masking = mask::measure(options, &api, &families, progress);
        results.mask = Some(progress.phase("mask", masking).await?);
    }
    if !wants(Measurement::Gate) && !wants(Measurement::Api) {
        return Ok(());
    }
    let crashes = if wants(Measurement::Gate) {
        options.crashes
    } else {
        0
    };
    for _ in 0..crashes {
        let crash = gate::measure(&api, &families, progress);
        results
            .gate_alone
            .push(progress.phase("gate alone", crash).await?);
    }
    cluster.wan.set_round_trip(std::time::Duration::ZERO);
    let open = progress
        .phase("open rollouts", families.open_rollouts(&api, progress))
        .await?;
    cluster.wan.set_round_trip(options.round_trip);
    for _ in 0..crashes {
        let crash = gate::measure(&api, &families, progress);
        results
            .gate_loaded
            .push(progress.phase("gate loaded", crash).await?);
    }
    if wants(Measurement::Api) {
        progress.begin("api alone");
        results.api_alone = Some(readers::alone(cluster, options).await?);
        progress.begin("api loaded");
        results.api_loaded = Some(readers::loaded(cluster, options, &open).await?);
    }
    Ok(())
}
