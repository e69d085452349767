//! Parsed effective configs, for searches, compliance, previews and the editor.

use std::sync::Arc;

use otelconfig::value::Value;
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::store::{self, EffectiveFile};
use proto::uid::Uid;
use state::inventory::effective_key;

use super::Query;
use super::agents::{GetBody, GetRecord, searchable_config};
use crate::Partition;

/// The size of the cached configs, as they were reported. Parsed, they are several times as large.
const BYTES_MAX: usize = 8 << 20;

/// What a small config counts as, so that the number of entries is limited too.
const ENTRY_BYTES_MIN: usize = 8 << 10;

/// Keyed by content, so every partition of a process can share it.
static CACHE: Memo<Parsed> = Memo::new(BYTES_MAX);

#[derive(Clone)]
pub struct Parsed {
    /// The same for all agents that share it, and without secrets. `None` if it cannot be read.
    pub config: Option<Arc<Value>>,
}

/// The key under which a [`Memo`] holds a result for the effective config with this `key`.
pub fn digest(key: &str) -> Digest {
    Digest::of("muster.effective-key.v1", &[key.as_bytes()])
}

/// The config with this `key`, from the record of an agent that had it. `None` if that agent has another by now, or if the
/// store did not return a body. Neither is remembered.
///
/// Hold no lock, since this can parse a config.
pub fn parsed(partition: &Partition, key: &Arc<str>, example: Uid) -> Option<Parsed> {
    if let Some(cached) = CACHE.get(&digest(key)) {
        return Some(cached);
    }
    let (_, agent) = GetRecord(example).run(partition).ok()??;
    if *effective_key(&agent) != **key {
        return None;
    }
    of_record(partition, &agent)
}

/// As [`parsed`], for a caller that has the agent's record.
pub(crate) fn of_record(partition: &Partition, agent: &store::Agent) -> Option<Parsed> {
    let key = digest(&effective_key(agent));
    if let Some(cached) = CACHE.get(&key) {
        return Some(cached);
    }

    let files = agent.effective.iter().flat_map(|it| &it.files);
    let parsed = Parsed {
        config: searchable_config(partition, agent).map(Arc::new),
    };
    let is_missing = |file: &EffectiveFile| {
        !file.body.is_empty() && !matches!(GetBody(file.body.clone()).run(partition), Ok(Some(_)))
    };
    if parsed.config.is_none() && files.clone().any(is_missing) {
        return None;
    }

    let bytes = ENTRY_BYTES_MIN.max(files.map(|it| it.size as usize).sum());
    CACHE.insert(key, bytes, parsed.clone());
    Some(parsed)
}
