//! Reads and prints one rollout, for the commands that start, watch and control it.

use std::time::Duration;

use clap::Args;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, Rollouts};
use crate::operator::names;
use crate::output::Output;
use crate::render::{frame, rollout as render};

// When a watch ends.
#[derive(Args, Clone, Copy)]
pub struct Until {
    /// Stop waiting and exit with 7 after this long, e.g. 90s or 2h; the rollout continues
    #[arg(long, value_name = "DURATION", value_parser = proto::duration::parse)]
    pub timeout: Option<Duration>,
    /// Keep watching if the rollout halts, or pauses for a difference
    #[arg(long)]
    pub follow: bool,
}

pub async fn show(rollout: &api::Rollout, client: &Client, out: Output) -> Result<(), Failure> {
    let names = names::lookup(render::examples(rollout), client, out).await;
    out.show_named(rollout, names, frame::detail)
}

/// `id` may also be a family name, which selects its active or else its newest rollout.
pub async fn read(client: &Client, id: &str) -> Result<api::Rollout, Failure> {
    let request = api::GetRolloutRequest { id: id.to_owned() };
    let action = format!("read rollout {id}");
    client.call(&action, Rollouts::get_rollout, &request).await
}
