//! Reads an agent's configs and own metrics for what they show about its exporters' queues.

use fleet::desired_state::{Desired, Reason};
use fleet::queues::{Backlog, Queue};
use fleet::usage::account::{Exit, Loss};
use fleet::usage::components::Key;
use fleet::usage::series::Series;
use proto::store;
use proto::uid::Uid;
use state::inventory::Row;
use state::partition::evaluate::{Exposure, Hold, Queues};

use super::{Configs, Partition, desired_config};
use crate::control::plan_spec;
use crate::ledger::now_ms;

/// Added to the export interval, for an export that is late.
const LATE_MS: u64 = 5_000;

impl Configs {
    /// Whether no earlier agent can have used its persistent queues.
    pub fn stores_queues_with_uid(&self) -> bool {
        let written = &self.written.exporters;
        self.running.exporters.is_stored_with_uid(written)
    }
}

impl Partition {
    /// The IDs of the agent's exporters that have a backlog in memory.
    pub fn backlogs(&self, uid: Uid, configs: &Configs) -> Vec<String> {
        self.queues_with(uid, |it| {
            configs
                .running
                .exporters
                .has_backlog(&configs.written.exporters, it)
        })
    }

    /// What a restart of the agent's collector would drop. Hold no lock, since this can parse configs.
    pub fn backlog(&self, uid: Uid) -> Option<Backlog> {
        let exporters =
            Some(self.backlogs(uid, &self.configs(uid)?)).filter(|it| !it.is_empty())?;
        let records = self
            .usages()
            .series(uid)?
            .queued_records()
            .filter(|(key, _)| exporters.contains(&key.id))
            .fold(0, |sum, it| it.1.saturating_add(sum));
        Some(Backlog { exporters, records })
    }

    /// The IDs of the agent's exporters that have a backlog in a persistent queue.
    pub fn backlogs_on_disk(&self, uid: Uid, configs: &Configs) -> Vec<String> {
        self.queues_with(uid, |it| {
            configs
                .running
                .exporters
                .may_repeat(&configs.written.exporters, it)
        })
    }

    fn queues_with(&self, uid: Uid, test: impl Fn(&Queue) -> bool) -> Vec<String> {
        let usages = self.usages();
        let queues = usages.series(uid).map_or(&[][..], |it| it.queues(now_ms()));
        let mut exporters = Vec::from_iter(
            queues
                .iter()
                .filter(|it| test(it))
                .map(|it| it.exporter.clone()),
        );
        exporters.dedup();
        exporters
    }

    /// The agents whose wait for a backlog has timed out, and those whose restart is not accounted for yet.
    pub(super) fn overdue_queues(&self) -> (Vec<Uid>, Vec<Uid>) {
        let (columns, now_ms) = (self.index.read(), now_ms());
        let has_timed_out = |uid: &Uid| {
            let draining = columns.row(uid).and_then(Row::draining);
            draining.is_some_and(|(_, until_ms)| now_ms >= until_ms)
        };
        let watched = &columns.watched;
        let drained = watched.draining.iter().copied().filter(has_timed_out);
        (
            drained.collect(),
            watched.unaccounted.iter().copied().collect(),
        )
    }

    /// Metrics are kept in memory, so a node that has just started sees no backlog. Returns when it should have enough
    /// of this agent's, unless it has them.
    fn blind_until_ms(&self, uid: Uid, agent: &store::Agent, configs: &Configs) -> Option<u64> {
        let (since_ms, running) = (self.usage_since_ms(), &configs.running.exporters);
        let was_sending = agent.delivery.as_ref()?.offered_ms < since_ms;
        let interval_ms = running.interval_ms;
        let interval_ms = interval_ms.filter(|_| was_sending && running.has_memory_queue())?;
        let exports = match self.usage(uid)[..] {
            [] => 1,
            // The first is a mean since the collector started, which hides a stall.
            [first] if first.queue_fill > 0.0 => 2,
            _ => return None,
        };
        // `since_ms` varies by a millisecond, and each new value would be written to the agent's record.
        let since_ms = since_ms.next_multiple_of(1_000) + LATE_MS;
        Some(since_ms.saturating_add(interval_ms.saturating_mul(exports)))
    }
}

impl Queues for Partition {
    fn hold(&self, uid: Uid, agent: &store::Agent, desired: &Desired) -> Option<Hold> {
        let Reason::Wave { rollout } = &desired.reason else {
            return None;
        };
        let configs = self.exporters_of(agent);
        let mut backlogs = self.backlogs_on_disk(uid, &configs);
        backlogs.retain(|id| {
            self.abandoned(agent, &configs, desired)
                .is_some_and(|it| it.contains(id))
        });
        backlogs.extend(self.backlogs(uid, &configs));
        let until_ms = match backlogs.is_empty() {
            true => Some(self.blind_until_ms(uid, agent, &configs)?),
            false => None,
        };
        let config = || desired_config(&self.control.read(), desired);
        let next = self.delivered(desired.delivery?.as_bytes(), config);
        let is_repair = (backlogs.iter())
            .any(|id| configs.written.exporters.is_changed_in(&next.exporters, id));
        let stored = self.control.read().rollouts.get(rollout)?.value.clone();
        let plan = stored
            .plan
            .as_ref()
            .filter(|_| !stored.back && !is_repair)?;
        Some(Hold {
            rollout: rollout.clone(),
            timeout_ms: plan_spec(plan).drain_ms(),
            until_ms,
        })
    }

    fn exposure(&self, uid: Uid, agent: &store::Agent, next: Option<&Desired>) -> Exposure {
        let configs = self.exporters_of(agent);
        let running = &configs.running.exporters;
        if running.is_empty() {
            return Exposure::default();
        }
        let is_full = !self
            .queues_with(uid, |it| running.is_full_on_disk(it))
            .is_empty();
        Exposure {
            is_unmeasured: is_full || running.interval_ms.is_none(),
            stop: running.interval_ms.map(|_| store::Stop {
                persistent: running.persistent().map(str::to_owned).collect(),
                abandoned: next
                    .and_then(|it| self.abandoned(agent, &configs, it))
                    .unwrap_or_default(),
                backlogged: self.backlogs_on_disk(uid, &configs),
                ..store::Stop::default()
            }),
        }
    }

    fn losses(&self, uid: Uid) -> Vec<Loss> {
        self.usages()
            .series(uid)
            .map_or_else(Vec::new, |it| it.account().losses().to_vec())
    }

    fn left_on_disk(&self, uid: Uid, agent: &store::Agent) -> Vec<(Key, u64)> {
        let backlog = self.usages().series(uid).map(Series::last_backlog);
        let mut backlog = backlog.unwrap_or_default();
        if !backlog.is_empty() {
            let running = &self.exporters_of(agent).running.exporters;
            backlog.retain(|(key, _)| running.persistent().any(|id| id == key.id));
        }
        backlog
    }

    fn exit(&self, uid: Uid, at_ms: u64) -> Option<Exit> {
        self.usages()
            .series(uid)?
            .account()
            .exit_after(at_ms)
            .cloned()
    }
}
