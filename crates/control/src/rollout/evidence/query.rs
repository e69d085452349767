//! The two reads behind gate evidence: choosing a sample, and reading its agents.

use std::ops::Range;

use fleet::bucket::Bucket;
use fleet::evidence::{Agent, Baseline, Mean, Progress, known_losses, running_since};
use fleet::flows::address::{ADDRESSES, declared};
use fleet::usage::components::COMPONENTS_MAX;
use fleet::usage::series::Series;
use itertools::Itertools;
use primitives::selector::Facts;
use proto::store::{self, Link};
use proto::uid::Uid;
use state::partition::status::StatusScan;

use partition::Partition;
use partition::client::Query;
use partition::ledger::now_ms;
use state::inventory::Row;

use super::balance;

/// Up to `limit` connected members of these waves, with their baselines. It walks the member list once.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct ChooseSample {
    pub rollout: String,
    pub role: u32,
    pub waves: Range<u32>,
    pub limit: usize,
    pub now_ms: u64,
    /// An agent whose last offer came from one of these rollouts gets no baseline.
    pub regressed: Vec<String>,
}

/// The progress and recent usage of those of these agents that a partition has.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct ReadSample {
    pub rollout: store::Rollout,
    pub agents: Vec<store::SampledAgent>,
    /// The wave that they are members of. None for a control group.
    pub wave: Option<u32>,
}

/// A fixed shuffle. Uids sort by age, so the first of a list would be the oldest agents.
fn rank(uid: &[u8]) -> u64 {
    let mix = |hash: u64, byte: &u8| {
        (hash.rotate_left(23) ^ u64::from(*byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    };
    uid.iter().fold(0, mix)
}

/// When the agent was offered what it runs. 0 if it ran that already, so that its collector did not restart.
pub(super) fn offered_ms(row: &Row) -> u64 {
    let delivery = row.delivery.as_deref();
    let restarted = delivery.filter(|d| d.converged_ms == 0 || d.converged_ms > d.offered_ms);
    restarted.map_or(0, |delivery| delivery.offered_ms)
}

pub(super) fn converged_ms(row: &Row) -> u64 {
    row.delivery
        .as_ref()
        .map_or(0, |delivery| delivery.converged_ms)
}

/// What a sample needs of a member's row, so that the rows can be unlocked before its usage is read.
#[derive(Clone, Copy)]
struct ChosenMember {
    uid: Uid,
    offered_ms: u64,
    converged_ms: u64,
    has_regressed: bool,
}

impl ChooseSample {
    fn sampled(&self, partition: &Partition, member: ChosenMember) -> store::SampledAgent {
        let uid = member.uid;
        let usage = partition.usage(uid);
        let since_ms = running_since(&usage, member.offered_ms, member.converged_ms);
        let baseline = Baseline::of(&usage, since_ms, self.now_ms);
        let baseline = baseline.filter(|_| !member.has_regressed);
        let known = baseline.map(|_| known_losses(&partition.episodes(uid).current));
        let balance = baseline.and_then(|_| partition.balance(uid));
        store::SampledAgent {
            known_losses: known.unwrap_or_default(),
            balance: balance.map(balance::to_store),
            baseline: baseline.map(baseline_to_store),
            ..described(partition, uid)
        }
    }

    /// Combines the partitions' replies, preferring agents that have a baseline.
    pub fn merge(replies: Vec<Vec<store::SampledAgent>>, limit: usize) -> Vec<store::SampledAgent> {
        let mut agents: Vec<_> = replies.concat();
        agents.sort_by_key(|agent| (agent.baseline.is_none(), rank(&agent.uid)));
        agents.truncate(limit);
        agents
    }
}

partition::client::register!(ChooseSample, "choose_sample");

impl Query for ChooseSample {
    type Reply = Vec<store::SampledAgent>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let has_regressed = |row: &Row| {
            let last = row.delivery.as_deref();
            last.is_some_and(|last| self.regressed.iter().any(|id| **id == *last.rollout))
        };
        let chosen: Vec<ChosenMember> = {
            let columns = partition.index().read();
            let mut ranked: Vec<(u64, Uid)> = columns
                .members(&self.rollout)
                .filter(|(_, member)| {
                    member.role == self.role
                        && self.waves.contains(&member.wave)
                        && !member.unchanged
                })
                .map(|(uid, _)| (rank(uid.as_bytes()), *uid))
                .collect();
            // Some members are not connected, so consider more than are needed.
            let candidates = 8 * self.limit;
            if ranked.len() > candidates {
                ranked.select_nth_unstable(candidates);
                ranked.truncate(candidates);
            }
            ranked.sort_unstable();
            let rows = ranked.iter().filter_map(|(_, uid)| columns.row(uid));
            let connected = rows.filter(|row| row.link == Link::Connected);
            connected
                .take(self.limit)
                .map(|row| ChosenMember {
                    uid: row.uid,
                    offered_ms: offered_ms(row),
                    converged_ms: converged_ms(row),
                    has_regressed: has_regressed(row),
                })
                .collect()
        };

        chosen
            .into_iter()
            .map(|it| self.sampled(partition, it))
            .collect()
    }
}

partition::client::register!(ReadSample, "read_sample");

impl Query for ReadSample {
    type Reply = Vec<Agent>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let snapshot = partition.snapshot();
        let mut scan = StatusScan::of(
            &self.rollout,
            &snapshot,
            now_ms(),
            partition.silent_after_ms(),
        );

        let found: Vec<_> = {
            let columns = partition.index().read();
            let list = columns.lists.get(&self.rollout.id);
            let find = |agent: &store::SampledAgent| {
                let uid = Uid::from_wire(&agent.uid).ok()?;
                let member = list?.get(&uid)?;
                let row = columns.row(&uid);
                let progress = row.map_or(Progress::Gone, |row| {
                    let running_from = |applied_ms| Progress::Running {
                        offered_ms: running_since(
                            &partition.usage(uid),
                            offered_ms(row),
                            converged_ms(row),
                        ),
                        applied_ms,
                    };

                    let running = || running_from(row.applied_ms());
                    match (self.wave, scan.bucket(row, member, true)) {
                        (None, _) => running(),
                        (Some(wave), _) if wave != member.wave => Progress::Gone,
                        (_, Bucket::Converged | Bucket::Soaking) => running(),
                        // Its samples count already, and the wait for them starts only with APPLIED.
                        (_, Bucket::Applying) if scan.is_running(row, member) => {
                            running_from(now_ms())
                        }
                        (_, Bucket::Drifted) if row.runs_other_version() => running(),
                        (_, Bucket::Waiting | Bucket::PendingPickup | Bucket::Applying) => {
                            Progress::Pending
                        }
                        _ => Progress::Gone,
                    }
                });
                Some((uid, agent.clone(), progress))
            };
            self.agents.iter().filter_map(find).collect()
        };

        let agent = |(uid, sampled, progress): (Uid, store::SampledAgent, _)| Agent {
            uid: *uid.as_bytes(),
            baseline: sampled.baseline.as_ref().map(baseline),
            known_losses: sampled.known_losses,
            balance_before: sampled.balance.map(balance::from_store),
            exporters: sampled.exporters,
            // No check reads it yet, and its wiring would be worked out for a pair of configs that lasts seconds.
            balance: match progress {
                Progress::Pending => None,
                _ => partition.balance(uid),
            },
            episodes: partition.episodes(uid),
            progress,
            usage: partition.usage(uid),
            tenants: partition
                .usages()
                .series(uid)
                .map(Series::tenant_totals)
                .unwrap_or_default(),
        };
        found.into_iter().map(agent).collect()
    }
}

fn baseline(stored: &store::Baseline) -> Baseline {
    let store::Baseline {
        started_ms,
        cpu_cores,
        rss_bytes,
        accepted,
        sent,
        failed,
        queue_fill,
        items,
        lag,
        steady,
        stalled: _,
    } = *stored;

    let mean = Mean {
        cpu_cores,
        rss_bytes,
        accepted,
        sent,
        failed,
        queue_fill,
    };

    Baseline {
        started_ms,
        mean,
        items,
        lag,
        steady,
    }
}

fn baseline_to_store(baseline: Baseline) -> store::Baseline {
    let Baseline {
        started_ms,
        mean,
        items,
        lag,
        steady,
    } = baseline;

    let Mean {
        cpu_cores,
        rss_bytes,
        accepted,
        sent,
        failed,
        queue_fill,
    } = mean;

    store::Baseline {
        started_ms,
        cpu_cores,
        rss_bytes,
        accepted,
        sent,
        failed,
        queue_fill,
        items,
        lag,
        steady,
        stalled: 0,
    }
}

/// An agent with its exporters, and where senders reach it.
fn described(partition: &Partition, uid: Uid) -> store::SampledAgent {
    let running = partition
        .configs(uid)
        .map(|it| it.running)
        .unwrap_or_default();

    let exporters = running.ends.exporters.iter().take(COMPONENTS_MAX);
    let exporters = exporters.map(|it| it.0.id.clone()).dedup().collect();
    let columns = partition.index().read();
    let fact = |key: &str| columns.row(&uid)?.get(key);
    store::SampledAgent {
        uid: uid.as_bytes().to_vec(),
        exporters,
        receives_otlp: running.ends.receives_otlp,
        addresses: fact(ADDRESSES).map(declared).unwrap_or_default(),
        host: fact("host.name").unwrap_or_default().to_lowercase(),
        ..store::SampledAgent::default()
    }
}
