//! `muster agents restart`: restarts collectors, with one rollout for each family.

use proto::api;

use super::actions::{Effect, changed, select};
use super::args::RestartArgs;
use crate::exit::Failure;
use crate::operator::client::{Agents, Client, idempotency_key};
use crate::operator::rollout;
use crate::operator::watch;
use crate::output::{Output, notice};
use crate::render::text::clean;

pub async fn run(args: RestartArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let (uids, selector) = select(
        args.selection,
        "Restart the collectors of",
        Effect::Restart,
        client,
    )
    .await?;
    let request = api::RestartAgentsRequest {
        uids,
        selector,
        plan: args.plan,
        now: args.now,
        idempotency_key: idempotency_key(),
    };
    let response = client
        .call("restart agents", Agents::restart_agents, &request)
        .await?;
    let mut result = changed(&response, "restart requested:", out);

    if let Some(first) = response.rollouts.first().filter(|_| !args.wait) {
        notice(format_args!("next: muster rollout watch {}", clean(first)));
    }
    // The rollouts run side by side, so one that stops does not end the wait for the others.
    for id in response.rollouts.iter().filter(|_| args.wait) {
        let watched = watch::run(rollout::read(client, id).await?, args.until, client, out).await;
        result = result.and(watched);
    }
    result
}
