//! Parsed effective configs, for searches, compliance, previews and the editor.

use std::collections::BTreeMap;
use std::sync::Arc;

use otelconfig::value::Value;
use parking_lot::Mutex;
use proto::store::{self, EffectiveFile};
use proto::uid::Uid;
use state::inventory::effective_key;

use super::Query;
use super::agents::{GetBody, GetRecord, searchable_config};
use crate::Partition;

/// The cache starts again when its configs, as they were reported, exceed this. Parsed, they are several times as large.
const BYTES_MAX: u64 = 8 << 20;

/// What a small config counts as, so that the number of entries is limited too.
const ENTRY_BYTES_MIN: u64 = 8 << 10;

/// Keyed by content, so every partition of a process can share it.
static CACHE: Mutex<(BTreeMap<Arc<str>, Parsed>, u64)> = Mutex::new((BTreeMap::new(), 0));

#[derive(Clone)]
pub struct Parsed {
    /// The same for all agents that share it, and without secrets. `None` if it cannot be read.
    pub config: Option<Arc<Value>>,
    /// What it counts as in a cache.
    pub bytes: u64,
}

/// The config with this `key`, from the record of an agent that had it. `None` if that agent has another by now, or if the
/// store did not return a body. Neither is remembered.
///
/// Hold no lock, since this can parse a config.
pub fn parsed(partition: &Partition, key: &Arc<str>, example: Uid) -> Option<Parsed> {
    if let Some(cached) = CACHE.lock().0.get(key) {
        return Some(cached.clone());
    }
    let (_, agent) = GetRecord(example).run(partition).ok()??;
    if *effective_key(&agent) != **key {
        return None;
    }
    of_record(partition, &agent)
}

/// As [`parsed`], for a caller that has the agent's record.
pub(crate) fn of_record(partition: &Partition, agent: &store::Agent) -> Option<Parsed> {
    let key: Arc<str> = effective_key(agent).into();
    if let Some(cached) = CACHE.lock().0.get(&key) {
        return Some(cached.clone());
    }

    let files = agent.effective.iter().flat_map(|it| &it.files);
    let parsed = Parsed {
        config: searchable_config(partition, agent).map(Arc::new),
        bytes: (files.clone().map(|it| it.size).sum::<u64>()).max(ENTRY_BYTES_MIN),
    };
    let is_missing = |file: &EffectiveFile| {
        !file.body.is_empty() && !matches!(GetBody(file.body.clone()).run(partition), Ok(Some(_)))
    };
    if parsed.config.is_none() && files.clone().any(is_missing) {
        return None;
    }

    let (configs, bytes) = &mut *CACHE.lock();
    if *bytes + parsed.bytes > BYTES_MAX {
        (*configs, *bytes) = Default::default();
    }
    *bytes += parsed.bytes;
    configs.insert(key, parsed.clone());
    Some(parsed)
}
