//! What agents' configs say about their exporters and receivers. Each config is parsed once. Hold no lock when calling these.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::desired_state::Desired;
use fleet::queues::Exporters;
use fleet::usage::balance::{self, Balance};
use fleet::usage::ends::Ends;
use fleet::usage::episodes::Episodes;
use fleet::usage::wiring::Wiring;
use otelconfig::judge::restart::abandoned_queues;
use otelconfig::value::Value;
use parking_lot::MutexGuard;
use primitives::digest::Digest;
use primitives::selector::Facts;
use proto::store;
use proto::uid::Uid;
use state::inventory::effective_key;
use state::partition::Delivered;

use super::{Partition, desired_config};
use crate::client::configs;

/// The cache starts again at this size. It is enough for two revisions with the most rows of variables.
const CACHED_MAX: usize = 4_096;

#[derive(Default)]
pub(super) struct Cache {
    /// By delivery hash, or by the key of an effective config.
    configs: BTreeMap<Vec<u8>, Arc<Parsed>>,
    /// By the old and the new delivery hash.
    abandoned: BTreeMap<Vec<u8>, Vec<String>>,
    /// By the key of an effective config and the delivery hash. Only sampled agents need these.
    wirings: BTreeMap<(Arc<str>, Option<Digest>), Arc<Wiring>>,
}

#[derive(Default)]
pub struct Parsed {
    pub exporters: Exporters,
    pub ends: Ends,
}

/// Of one agent.
pub struct Configs {
    /// From its effective config, which includes local files. Without one, the same as `written`.
    pub running: Arc<Parsed>,
    /// From its last delivery.
    pub(super) written: Arc<Parsed>,
}

impl Partition {
    pub fn exporters_of(&self, agent: &store::Agent) -> Configs {
        let written = agent
            .delivery
            .as_ref()
            .map(|it| self.delivered(&it.hash, || self.config_of(it)))
            .unwrap_or_default();
        let running = self.cached(effective_key(agent).as_bytes(), || {
            configs::of_record(self, agent)?.config
        });
        Configs {
            running: running.unwrap_or_else(|| written.clone()),
            written,
        }
    }

    /// As [`Partition::exporters_of`]. It reads the agent's record only if a config is not cached.
    pub fn configs(&self, uid: Uid) -> Option<Configs> {
        let (effective, hash) = self.config_keys(uid)?;
        let cached = |key: &[u8]| self.cached(key, || None);
        let written = hash.map_or_else(|| Some(Arc::default()), |it| cached(it.as_bytes()));
        match cached(effective.as_bytes()).zip(written) {
            Some((running, written)) => Some(Configs { running, written }),
            None => Some(self.exporters_of(&self.agent(uid).ok()??.1)),
        }
    }

    /// The key of an agent's effective config, and the hash of its last delivery.
    fn config_keys(&self, uid: Uid) -> Option<(Arc<str>, Option<Digest>)> {
        let columns = self.index.read();
        let row = columns.row(&uid)?;
        let hash = row.delivery.as_ref().map(|it| it.hash);
        Some((row.effective.clone(), hash))
    }

    fn wiring(&self, uid: Uid) -> Option<Arc<Wiring>> {
        let key = self.config_keys(uid)?;
        if let Some(cached) = self.exporters_cache().wirings.get(&key) {
            return Some(cached.clone());
        }

        let (_, agent) = self.agent(uid).ok()??;
        let delivered = agent.delivery.as_ref();
        let written = delivered.and_then(|it| self.config_of(it)?.merged());
        let running = configs::of_record(self, &agent).and_then(|it| it.config);
        let wiring = Arc::new(Wiring::on_host(
            running
                .as_deref()
                .filter(|it| !it.is_null())
                .or(written.as_deref())?,
            written.as_deref().unwrap_or(&Value::Null),
        ));

        // The record may be ahead of the row, and a config may not be readable yet.
        let is_current = *key.0 == effective_key(&agent)
            && key.1.as_ref().map(|it| &it.as_bytes()[..]) == delivered.map(|it| &it.hash[..]);
        if is_current && written.is_some() == delivered.is_some() {
            self.exporters_cache().wirings.insert(key, wiring.clone());
        }
        Some(wiring)
    }

    /// `None` if the agent sends no metrics, or has too many components.
    pub fn balance(&self, uid: Uid) -> Option<Balance> {
        self.usages().series(uid)?;
        let Configs { running, written } = self.configs(uid)?;
        let version = self
            .index
            .read()
            .row(&uid)?
            .get("service.version")
            .unwrap_or_default()
            .to_owned();
        let wiring = self.wiring(uid)?;
        let configs = balance::Configs {
            wiring: &wiring,
            running: &running.ends,
            written: &written.ends,
            version: &version,
        };
        Balance::of(self.usages().series(uid)?, configs)
    }

    /// When an agent's receivers and exporters have failed, by its counters and by its log.
    pub fn episodes(&self, uid: Uid) -> Episodes {
        let has_log = self.usages().logs().contains_key(&uid);
        let wiring = has_log.then(|| self.wiring(uid)).flatten();

        let usages = self.usages();
        let mut episodes = usages
            .series(uid)
            .map(|it| it.episodes().clone())
            .unwrap_or_default();
        if let Some((log, wiring)) = usages.logs().get(&uid).zip(wiring) {
            episodes.add_logged_waits(log, &wiring, crate::ledger::now_ms());
        }
        episodes
    }

    /// The IDs of the exporters whose disk queue the `next` config does not open.
    pub(super) fn abandoned(
        &self,
        agent: &store::Agent,
        configs: &Configs,
        next: &Desired,
    ) -> Option<Vec<String>> {
        configs.written.exporters.persistent().next()?;
        let last = agent.delivery.as_ref()?;
        let key = [&last.hash[..], next.delivery?.as_bytes()].concat();
        if let Some(cached) = self.exporters_cache().abandoned.get(&key) {
            return Some(cached.clone());
        }
        let new = desired_config(&self.control.read(), next)?;
        let (old, new) = (self.config_of(last)?.merged()?, new.merged()?);
        let found = abandoned_queues(&old, &new);
        self.exporters_cache().abandoned.insert(key, found.clone());
        Some(found)
    }

    pub(super) fn delivered(
        &self,
        hash: &[u8],
        config: impl FnOnce() -> Option<Arc<Delivered>>,
    ) -> Arc<Parsed> {
        self.cached(hash, || config()?.merged()).unwrap_or_default()
    }

    fn cached(
        &self,
        key: &[u8],
        parse: impl FnOnce() -> Option<Arc<Value>>,
    ) -> Option<Arc<Parsed>> {
        if let Some(cached) = self.exporters_cache().configs.get(key) {
            return Some(cached.clone());
        }
        let config = parse().filter(|it| !it.is_null())?;
        let parsed = Arc::new(Parsed {
            exporters: Exporters::of(&config),
            ends: Ends::of(&config),
        });
        self.exporters_cache()
            .configs
            .insert(key.to_vec(), parsed.clone());
        Some(parsed)
    }

    fn exporters_cache(&self) -> MutexGuard<'_, Cache> {
        let mut cache = self.exporters.lock();
        let sizes = [
            cache.configs.len(),
            cache.abandoned.len(),
            cache.wirings.len(),
        ];
        if sizes.iter().any(|it| *it > CACHED_MAX) {
            *cache = Cache::default();
        }
        cache
    }
}
