//! A gate's reaction to a crashed canary of the first family.

use std::time::Duration;

use anyhow::Context;
use muster_loadtest::Script;
use proto::api::RolloutState;
use serde::Serialize;

use super::api::Api;
use super::cluster::NAMES;
use super::families::Families;
use super::progress::Progress;

const CRASH_AFTER: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_secs(2);

#[derive(Serialize)]
pub struct Reaction {
    /// The canary's.
    region: &'static str,
    /// From the crash until the canary is offered its previous config.
    reaction_s: f64,
    /// From the rollout's creation to the end of its rollback.
    rolled_back_s: f64,
}

pub async fn measure(
    api: &Api,
    families: &Families,
    progress: &Progress,
) -> anyhow::Result<Reaction> {
    // The server remembers a config's failure, so each crash needs a new one.
    let variant = format!("crash{}", rand::random::<u32>());
    let mut agents = Vec::new();
    for (region, fleet) in NAMES.into_iter().zip(&families.fleets) {
        let agent = fleet.agent(0);
        agent.follow(Script::crashing(&variant, CRASH_AFTER)).await;
        agents.push((region, agent.offers().len(), agent));
    }
    let ids = families
        .roll_out(api, 0..1, &variant, "default", progress)
        .await?;
    let rollout = api.ended(&ids[0], RolloutState::RolledBack, POLL).await?;
    let canary = agents.iter().find_map(|(region, earlier, agent)| {
        let mut offers = agent.offers().into_iter().skip(*earlier);
        let bad = offers.next()?;
        let back = offers.find(|offer| offer.hash != bad.hash)?;
        Some((*region, back.at.saturating_sub(bad.at + CRASH_AFTER)))
    });
    let (region, reaction) = canary.context("no canary was offered its previous config")?;
    progress.note(format!("reacted in {reaction:.1?}"));
    Ok(Reaction {
        region,
        reaction_s: reaction.as_secs_f64(),
        rolled_back_s: rollout.ended_ms.saturating_sub(rollout.created_ms) as f64 / 1e3,
    })
}
