//! The command line of `regions`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use muster_loadtest::fleet::Transport;

use super::scenario::time;

pub const HELP: &str = "\
Example:
  muster-loadtest regions --families 100 --measure mask

It starts its own cluster on loopback addresses, and needs Linux. Progress goes to stderr.
After a timeout or a failure it prints the finished measurements, and exits with 1.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Measurement {
    /// The time until every agent runs the shipped overlay, with the urgent plan.
    Mask,
    /// The time to roll back a crashed canary, alone and with a rollout open in every family.
    Gate,
    /// The latency of `agents list`, alone and beside clients and consoles.
    Api,
}

#[derive(Debug, Args)]
pub struct Options {
    /// The server binary to measure.
    #[arg(long, value_name = "FILE", default_value = "muster")]
    pub muster: PathBuf,
    /// Comma-separated measurements to take.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "mask,gate,api"
    )]
    pub measure: Vec<Measurement>,
    /// Number of families, each with one agent in each region.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(2..))]
    pub families: u16,
    /// Round-trip time between two regions.
    #[arg(long, value_parser = time, default_value = "150ms")]
    pub round_trip: Duration,
    /// Put all three agents of each family into one region that does not lead the control group.
    #[arg(long)]
    pub far: bool,
    /// How often collectors export their own metrics. The shipped files have 10s, which needs release 0.6.0.
    #[arg(long, value_parser = time, default_value = "60s")]
    pub export_interval: Duration,
    /// Leave `telemetry` out of the families, so that only the overlay turns metrics on.
    #[arg(long)]
    pub without_telemetry: bool,
    /// The agents' config_apply_timeout. `muster supervisor-config` sets 30s.
    #[arg(long, value_parser = time, default_value = "5s")]
    pub apply_timeout: Duration,
    /// Partitions of each region.
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub partitions: u16,
    /// OpAMP transport that the agents use.
    #[arg(long, value_enum, default_value = "ws")]
    pub transport: Transport,
    /// Wait before the first measurement, so that gates have metrics to compare with.
    #[arg(long, value_parser = time, default_value = "130s")]
    pub warm_up: Duration,
    /// Number of crashed canaries in each half of `gate`.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    pub crashes: u16,
    /// Number of gRPC clients that watch and list, in `api`.
    #[arg(long, value_name = "N", default_value_t = 200)]
    pub clients: u16,
    /// Number of consoles that show the overview, in `api`.
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub consoles: u16,
    /// Duration of each half of `api`.
    #[arg(long, value_parser = time, default_value = "60s")]
    pub duration: Duration,
    /// Time limit of the setup, and of each rollout that is measured.
    #[arg(long, value_parser = time, default_value = "30m")]
    pub timeout: Duration,
    /// Keep the cluster's data and logs in this new directory [default: a temporary one].
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}
