//! The families and their agents. Agent `i` of each fleet belongs to family `i`.

use std::ops::Range;
use std::time::Duration;

use futures::{StreamExt, stream};
use muster_loadtest::fleet::Numbering;
use muster_loadtest::pod::Pods;
use muster_loadtest::{AgentHandle, Fleet, FleetConfig};
use proto::api::{ListAgentsResponse, ListRolloutsResponse, StartRolloutRequest};
use proto::opamp::RemoteConfigStatuses;
use tokio::time::sleep;

use super::api::{Api, open_rollouts};
use super::cluster::{Cluster, NAMES};
use super::progress::Progress;
use crate::cli::regions::Options;

const FAMILIES_PER_APPLY: usize = 100;
const CONCURRENT_STARTS: usize = 8;
const RAMP_PER_AGENT: Duration = Duration::from_millis(20);
const POLL: Duration = Duration::from_millis(500);

/// The hash of the config that an agent reports as applied.
type Applied = Option<Vec<u8>>;

pub struct Families {
    count: usize,
    /// The value of each family's `telemetry`.
    telemetry: String,
    /// One for each region, unless all are in a far one.
    pub fleets: Vec<Fleet>,
}

impl Families {
    /// A rollout needs members, so the first region's agents make each family stable. The others join afterwards.
    pub async fn stabilise(
        options: &Options,
        cluster: &Cluster,
        api: &Api,
        progress: &Progress,
    ) -> anyhow::Result<Self> {
        let count = usize::from(options.families);
        let far = (cluster.leading_region().await? + 1) % NAMES.len();
        let start = |part| fleet(options, cluster, part, if options.far { far } else { part });
        let mut families = Families {
            count,
            telemetry: telemetry(options),
            fleets: vec![start(0)?],
        };

        loop {
            let listed: ListAgentsResponse = api.retry("AgentService/ListAgents", ()).await?;
            progress.note(format!("{} of {count} agents registered", listed.total));
            if listed.total >= count as u64 {
                break;
            }
            sleep(POLL).await;
        }
        api.apply(include_str!("plans.yaml").to_owned()).await?;
        families
            .roll_out(api, 0..count, "first", "setup", progress)
            .await?;
        loop {
            let open: ListRolloutsResponse = api
                .retry("RolloutService/ListRollouts", open_rollouts(1))
                .await?;
            let Some(rollout) = open.rollouts.first() else {
                break;
            };
            let applied = families.fleets[0].stats().statuses_applied;
            progress.note(format!(
                "{applied} configs applied, {} is {}",
                rollout.family,
                proto::enums::words(rollout.rollout_state())
            ));
            sleep(POLL).await;
        }

        for part in 1..NAMES.len() {
            families.fleets.push(start(part)?);
        }
        let nothing: Vec<Applied> = vec![None; count * NAMES.len()];
        families.updated(&nothing, nothing.len(), progress).await;
        Ok(families)
    }

    /// Leaves a canary soaking in every family but the first. Returns the rollouts' IDs.
    pub async fn open_rollouts(
        &self,
        api: &Api,
        progress: &Progress,
    ) -> anyhow::Result<Vec<String>> {
        let before = self.applied();
        let ids = self
            .roll_out(api, 1..self.count, "second", "hold", progress)
            .await?;
        self.updated(&before, ids.len(), progress).await;
        Ok(ids)
    }

    /// Starts a revision of each family whose config has the processor `batch/VARIANT`. Returns the rollouts' IDs.
    pub async fn roll_out(
        &self,
        api: &Api,
        families: Range<usize>,
        variant: &str,
        plan: &str,
        progress: &Progress,
    ) -> anyhow::Result<Vec<String>> {
        let manifests: Vec<String> = families
            .clone()
            .map(|it| manifest(it, variant, &self.telemetry))
            .collect();
        let count = manifests.len();
        for (index, chunk) in manifests.chunks(FAMILIES_PER_APPLY).enumerate() {
            progress.note(format!(
                "{} of {count} families applied",
                index * FAMILIES_PER_APPLY
            ));
            api.apply(chunk.concat()).await?;
        }
        let starts = families.map(|family| {
            api.start(StartRolloutRequest {
                family: name(family),
                plan: plan.to_owned(),
                ..Default::default()
            })
        });
        let mut starts = stream::iter(starts).buffer_unordered(CONCURRENT_STARTS);
        let mut ids = Vec::new();
        while let Some(id) = starts.next().await {
            ids.push(id?);
            progress.note(format!("{} of {count} rollouts started", ids.len()));
        }
        Ok(ids)
    }

    pub fn applied(&self) -> Vec<Applied> {
        let applied = |agent: AgentHandle| {
            let status = agent.state().status?;
            (status.status == RemoteConfigStatuses::Applied).then_some(status.hash)
        };
        self.fleets
            .iter()
            .flat_map(Fleet::agents)
            .map(applied)
            .collect()
    }

    /// Waits until `wanted` agents have applied another config than `before`.
    pub async fn updated(&self, before: &[Applied], wanted: usize, progress: &Progress) {
        loop {
            let updated = count_updated(before, &self.applied());
            progress.note(format!("{updated} of {wanted} agents updated"));
            if updated >= wanted {
                return;
            }
            sleep(POLL).await;
        }
    }
}

fn count_updated(before: &[Applied], now: &[Applied]) -> usize {
    let pairs = before.iter().zip(now);
    pairs
        .filter(|(before, now)| now.is_some() && before != now)
        .count()
}

fn name(family: usize) -> String {
    format!("family-{family}")
}

fn telemetry(options: &Options) -> String {
    if options.without_telemetry {
        return "false".to_owned();
    }
    format!("{{interval: {}ms}}", options.export_interval.as_millis())
}

fn manifest(family: usize, variant: &str, telemetry: &str) -> String {
    include_str!("family.yaml")
        .replace("NAME", &name(family))
        .replace("PRECEDENCE", &(family + 1).to_string())
        .replace("VARIANT", variant)
        .replace("TELEMETRY", telemetry)
}

fn fleet(
    options: &Options,
    cluster: &Cluster,
    part: usize,
    region: usize,
) -> anyhow::Result<Fleet> {
    Ok(Fleet::start(FleetConfig {
        transport: options.transport,
        roles: (0..usize::from(options.families))
            .map(|it| (name(it), 1))
            .collect(),
        pods: Pods::Varied,
        options: muster_loadtest::agent::Options {
            apply_timeout: options.apply_timeout,
            ..Default::default()
        },
        numbering: Numbering::WHOLE.part(part, NAMES.len()),
        ramp: RAMP_PER_AGENT * u32::from(options.families),
        ..FleetConfig::new(format!("http://{}", cluster.regions[region].opamp), 0)
    })?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_is_updated_once_it_has_applied_another_config() {
        let (old, new) = (|| Some(vec![1_u8]), || Some(vec![2_u8]));
        assert_eq!(
            count_updated(&[old(), old(), None], &[old(), None, None]),
            0
        );
        assert_eq!(count_updated(&[old(), None], &[new(), new()]), 2);
    }
}
