//! `muster flows`: where the fleet's data comes from and goes.

use std::time::Duration;

use clap::Args;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, Usage};
use crate::output::{Output, notice, warn_unreadable};
use crate::render::{flows as render, throughput, volume};

const EXAMPLES: &str = "\
Rates are records per second. `?` is an unknown rate, and
`+` marks one that lacks some agents. BYTES/S needs `telemetry: {bytes: true}`.

Examples:
  muster flows
  muster flows --family checkout -l 'env = prod'
  muster flows --history 2h --family checkout    # when did it fall, and after which rollout?
  muster flows --by team --since 30d             # who sends more than in the month before?
  muster agents list --family checkout/gateway --sends-to otlp.example.com    # the agents of one row";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct FlowsArgs {
    /// Only agents that match this selector
    #[arg(short = 'l', long, default_value = "", hide_default_value = true)]
    selector: String,
    /// Only agents of this family, or of FAMILY/ROLE
    #[arg(long, default_value = "", hide_default_value = true)]
    family: String,
    /// Sources, roles and destinations to show, each; the last stands for the rest. 0 shows up to 1,000
    #[arg(long, default_value_t = 10)]
    limit: u32,
    /// Show the throughput of this period instead, with the rollouts that started in it; at most 1d
    #[arg(long, value_name = "PERIOD", value_parser = humantime::parse_duration, conflicts_with_all = ["selector", "limit"])]
    history: Option<Duration>,
    /// With --history: only what was sent to this destination, as `muster flows` names it
    #[arg(long, requires = "history")]
    destination: Option<String>,
    /// Show the stored volume of each team, source or destination instead, compared with the period before
    #[arg(long, value_enum, conflicts_with_all = ["selector", "history"])]
    by: Option<By>,
    /// With --by: the period, rounded up to whole days (UTC), of which the last is today [default: 7d]
    #[arg(long, value_name = "PERIOD", value_parser = humantime::parse_duration, requires = "by")]
    since: Option<Duration>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum By {
    Team,
    Source,
    Destination,
}

async fn volume(by: By, args: FlowsArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let by = match by {
        By::Team => api::VolumeBy::Team,
        By::Source => api::VolumeBy::Source,
        By::Destination => api::VolumeBy::Destination,
    };
    let days = args.since.map(|it| it.as_secs().div_ceil(86_400).max(1));
    let request = api::GetVolumeRequest {
        by: by.into(),
        days: days.map_or(0, |it| u32::try_from(it).unwrap_or(u32::MAX)),
        family: args.family,
    };

    let volume = client
        .call("read the volume", Usage::get_volume, &request)
        .await?;
    warn_unreadable(&volume.unreadable);
    let limit = if args.limit == 0 {
        usize::MAX
    } else {
        args.limit as usize
    };
    out.show(&volume, |it, _| volume::report(it, by, limit))
}

pub async fn run(args: FlowsArgs, client: &Client, out: Output) -> Result<(), Failure> {
    if let Some(by) = args.by {
        return volume(by, args, client, out).await;
    }
    if let Some(period) = args.history {
        let request = api::GetThroughputRequest {
            family: args.family,
            destination: args.destination.unwrap_or_default(),
            period_ms: u64::try_from(period.as_millis()).unwrap_or(u64::MAX),
        };
        let call = client.call("read the throughput", Usage::get_throughput, &request);
        let is_destination = !request.destination.is_empty();
        return out.show(&call.await?, |it, style| {
            throughput::history(it, is_destination, style)
        });
    }

    let request = api::GetFlowsRequest {
        selector: args.selector,
        family: args.family,
        limit: if args.limit == 0 {
            u32::MAX
        } else {
            args.limit
        },
    };
    let map = client
        .call("read the flows", Usage::get_flows, &request)
        .await?;
    warn_unreadable(&map.unreadable);
    out.show(&map, render::map)?;
    render::omissions(&map).for_each(notice);
    Ok(())
}
