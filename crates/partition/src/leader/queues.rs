//! Reads an agent's configs and own metrics for what they show about its exporters' queues.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use fleet::desired_state::{Desired, Reason};
use fleet::queues::Exporters;
use fleet::usage::exits::Failed;
use fleet::usage::series::Series;
use otelconfig::family::ConfigMap;
use otelconfig::value::Value;
use proto::store;
use proto::uid::Uid;
use state::inventory::{Row, effective_key};
use state::partition::evaluate::{Exposure, Hold, Queues};

use super::{Partition, desired_config, merged_config};
use crate::client::agents::searchable_config;
use crate::control::plan_spec;
use crate::ledger::now_ms;

/// The cache starts again at this size. It is enough for two revisions with the most rows of variables.
const CACHED_MAX: usize = 4_096;

/// Added to the export interval, for an export that is late.
const LATE_MS: u64 = 5_000;

/// By delivery hash, or by the key of an effective config.
pub(super) type Cache = BTreeMap<Vec<u8>, Arc<Exporters>>;

/// The exporters of one agent.
pub struct Configs {
    /// From its effective config, which includes local files. Without one, the same as `written`.
    pub running: Arc<Exporters>,
    /// From its last delivery.
    written: Arc<Exporters>,
}

impl Partition {
    /// Hold no lock, since this can parse configs.
    pub fn exporters_of(&self, agent: &store::Agent) -> Configs {
        let delivery = agent.delivery.as_ref();
        let written = delivery.map(|it| self.delivered(&it.hash, || self.config_of(it)));
        let (written, key) = (written.unwrap_or_default(), effective_key(agent));
        let running = self.cached(key.as_bytes(), || searchable_config(self, agent));
        Configs {
            running: running.unwrap_or_else(|| written.clone()),
            written,
        }
    }

    /// The IDs of the agent's exporters that have a backlog in memory.
    pub fn backlogs(&self, uid: Uid, configs: &Configs) -> Vec<String> {
        let usages = self.usages();
        let queues = usages.series(uid).map_or(&[][..], |it| it.queues(now_ms()));
        let backlogs =
            (queues.iter()).filter(|it| configs.running.has_backlog(&configs.written, it));
        backlogs.map(|it| it.exporter.clone()).collect()
    }

    pub fn has_backlog_on_disk(&self, uid: Uid, configs: &Configs) -> bool {
        let usages = self.usages();
        let queues = usages.series(uid).map_or(&[][..], |it| it.queues(now_ms()));
        queues.iter().any(|it| configs.running.may_repeat(it))
    }

    /// The agents whose wait for a backlog has timed out, and those whose restart is not accounted for yet.
    pub(super) fn overdue_queues(&self) -> (Vec<Uid>, Vec<Uid>) {
        let (columns, now_ms) = (self.index.read(), now_ms());
        let has_timed_out = |uid: &Uid| {
            let draining = columns.rows.get(uid).and_then(Row::draining);
            draining.is_some_and(|(_, until_ms)| now_ms >= until_ms)
        };
        let watched = &columns.watched;
        let drained = watched.draining.iter().copied().filter(has_timed_out);
        (
            drained.collect(),
            watched.unaccounted.iter().copied().collect(),
        )
    }

    fn delivered(&self, hash: &[u8], config: impl FnOnce() -> Option<ConfigMap>) -> Arc<Exporters> {
        (self.cached(hash, || merged_config(&config()?))).unwrap_or_default()
    }

    fn cached(&self, key: &[u8], parse: impl FnOnce() -> Option<Value>) -> Option<Arc<Exporters>> {
        let cache = || (self.exporters.lock()).unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = cache().get(key) {
            return Some(cached.clone());
        }
        let exporters = Arc::new(Exporters::of(&parse().filter(|it| !it.is_null())?));
        let mut cache = cache();
        if cache.len() >= CACHED_MAX {
            cache.clear();
        }
        cache.insert(key.to_vec(), exporters.clone());
        Some(exporters)
    }

    /// Metrics are kept in memory, so a node that has just started sees no backlog. Returns when it should have enough
    /// of this agent's, unless it has them.
    fn blind_until_ms(&self, uid: Uid, agent: &store::Agent, configs: &Configs) -> Option<u64> {
        let (since_ms, running) = (self.usage_since_ms(), &configs.running);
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

/// Until a new collector exports, the latest figures are those with which the old one stopped. They count the interrupted
/// requests of `persistent` exporters, which are still on disk.
fn dropped_so_far(series: &Series, persistent: &[String]) -> Failed {
    let mut failed = series.failed();
    let exit = series
        .latest()
        .and_then(|it| series.exits().after(it.to_ms));
    if exit.is_some_and(|it| it.process == failed.process) {
        failed.total = failed.from_memory(persistent);
        failed.by_exporter.retain(|it| !persistent.contains(&it.0));
    }
    failed
}

impl Queues for Partition {
    fn hold(&self, uid: Uid, agent: &store::Agent, desired: &Desired) -> Option<Hold> {
        let Reason::Wave { rollout } = &desired.reason else {
            return None;
        };
        let configs = self.exporters_of(agent);
        let backlogs = self.backlogs(uid, &configs);
        let until_ms = match backlogs.is_empty() {
            true => Some(self.blind_until_ms(uid, agent, &configs)?),
            false => None,
        };
        let config = || desired_config(&self.control.read(), desired);
        let next = self.delivered(desired.delivery?.as_bytes(), config);
        let is_repair = (backlogs.iter()).any(|id| configs.written.is_changed_in(&next, id));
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

    fn exposure(&self, uid: Uid, agent: &store::Agent) -> Exposure {
        let running = self.exporters_of(agent).running;
        let usages = self.usages();
        let queues = usages.series(uid).map_or(&[][..], |it| it.queues(now_ms()));
        if queues.iter().any(|it| running.is_full_on_disk(it)) {
            return Exposure::Unmeasured;
        }
        let persistent: Vec<_> = running.persistent().map(str::to_owned).collect();
        let so_far = usages.series(uid).map(|it| dropped_so_far(it, &persistent));
        let so_far = so_far.unwrap_or_default();
        if !running.has_memory_queue() && so_far.total == 0 {
            return Exposure::Nothing;
        }
        if running.interval_ms.is_none() {
            return Exposure::Unmeasured;
        }
        Exposure::Measured { so_far, persistent }
    }

    fn may_repeat(&self, uid: Uid, agent: &store::Agent) -> bool {
        self.has_backlog_on_disk(uid, &self.exporters_of(agent))
    }

    fn exit(&self, uid: Uid, at_ms: u64) -> Option<Failed> {
        self.usages().series(uid)?.exits().after(at_ms).cloned()
    }
}
