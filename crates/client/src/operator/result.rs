//! `muster rollout result`: whether records pass what a rollout has added.

use std::collections::BTreeSet;
use std::time::Duration;

use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Authoring, Client};
use crate::operator::watch::Notes;
use crate::output::{Output, notice, warn_unreadable};
use crate::render::recipes;
use crate::render::text::clean;

/// The server scans the family's agents for each read, so the pause between two grows to this.
const PAUSE_MAX: Duration = Duration::from_secs(15);
const PAUSE_MIN: Duration = Duration::from_secs(1);

pub async fn run(rollout: &str, client: &Client, out: Output) -> Result<(), Failure> {
    let response = read(rollout, client).await?;
    if response.additions.is_empty() {
        notice("no source, filter or backend that this rollout added is in use");
    }
    out.show(&response, recipes::result)
}

/// Prints each addition once, as soon as an updated agent has records for it.
pub(super) async fn print_first_rates(rollout: &str, client: &Client, notes: Notes) {
    let (mut printed, mut pause) = (BTreeSet::new(), PAUSE_MIN);
    loop {
        tokio::time::sleep(pause).await;
        pause = pause.mul_f64(1.1).min(PAUSE_MAX);

        // The watch reports a server that cannot be reached.
        let Ok(response) = fetch(rollout, client).await else {
            continue;
        };
        for addition in &response.additions {
            let key = (addition.role.clone(), addition.name.clone());
            if addition.active > 0 && printed.insert(key) {
                notes.print(&format!("so far, {}", clean(&addition.summary)));
            }
        }
        if printed.len() >= response.additions.len() {
            return;
        }
    }
}

pub(super) async fn read(
    rollout: &str,
    client: &Client,
) -> Result<api::GetRolloutResultResponse, Failure> {
    let response = fetch(rollout, client).await?;
    warn_unreadable(&response.unreadable);
    Ok(response)
}

async fn fetch(rollout: &str, client: &Client) -> Result<api::GetRolloutResultResponse, Failure> {
    let request = api::GetRolloutResultRequest {
        id: rollout.to_owned(),
    };
    let action = format!("read the result of rollout {rollout}");
    client
        .call(&action, Authoring::get_rollout_result, &request)
        .await
}
