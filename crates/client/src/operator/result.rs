//! `muster rollout result`: whether records pass what a rollout has added.

use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Authoring, Client};
use crate::output::{Output, notice, warn_unreadable};
use crate::render::recipes;

pub async fn run(rollout: &str, client: &Client, out: Output) -> Result<(), Failure> {
    let response = read(rollout, client).await?;
    if response.additions.is_empty() {
        notice("no source, filter or backend that this rollout added is in use");
    }
    out.show(&response, recipes::result)
}

pub(super) async fn read(
    rollout: &str,
    client: &Client,
) -> Result<api::GetRolloutResultResponse, Failure> {
    let request = api::GetRolloutResultRequest {
        id: rollout.to_owned(),
    };
    let action = format!("read the result of rollout {rollout}");
    let response = client
        .call(&action, Authoring::get_rollout_result, &request)
        .await?;
    warn_unreadable(&response.unreadable);
    Ok(response)
}
