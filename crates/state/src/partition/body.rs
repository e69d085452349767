//! Content-addressed, compressed bodies that agents share.
//!
//! A config's body has numbered placeholders for the values that its agent's record keeps: see [`super::effective`].

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use primitives::digest::Digest;
use prost::Message;
use proto::opamp::AgentToServer;
use proto::store::{self, Write};

pub use super::effective::Learned;
use crate::ledger::table;

/// A larger body is dropped and only its name is kept. The status in the same report still counts.
pub const KEPT_BYTES_MAX: usize = 1 << 20;

/// Format 1 is zstd.
const FORMAT: u32 = 1;

/// Starts a placeholder.
pub(super) const PLACEHOLDER: &str = "{{muster:";

/// Placeholders in one body.
pub const VALUES_MAX: usize = 48;

/// Level at which a config compresses to about a tenth in well under a millisecond.
const ZSTD_LEVEL: i32 = 3;

/// Most fleets have far fewer distinct bodies. A full cache is cleared.
const CACHE_ENTRIES_MAX: usize = 16_384;

/// A leader's cache of stored bodies, so that a config shared by many agents is parsed, redacted and logged only once. It
/// may be cleared at any time.
#[derive(Default)]
pub struct BodyCache {
    bodies: Mutex<Bodies>,
    pub learned: Arc<Learned>,
}

#[derive(Default)]
struct Bodies {
    stored: HashSet<Digest>,
    redacted: HashMap<Digest, Redacted>,
}

/// The result of redacting a reported text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redacted {
    pub(super) address: Digest,
    /// Indexes of the own texts that were replaced, in placeholder order. Empty for a template's body.
    pub(super) own: Vec<usize>,
    pub(super) size: proto::yaml::Size,
}

impl BodyCache {
    pub fn sharing(learned: Arc<Learned>) -> Self {
        BodyCache {
            bodies: Mutex::default(),
            learned,
        }
    }

    /// Call only after these bodies are committed.
    pub fn stored(
        &self,
        kept: impl IntoIterator<Item = Digest>,
        cache_entries: &[(Digest, Redacted)],
    ) {
        let mut bodies = self.bodies.lock();
        if bodies.stored.len().max(bodies.redacted.len()) >= CACHE_ENTRIES_MAX {
            *bodies = Bodies::default();
        }
        bodies.stored.extend(kept);
        bodies.redacted.extend(cache_entries.iter().cloned());
    }

    /// A body's address, and the write that stores it unless it is known to be stored.
    pub fn keep(&self, bytes: &[u8]) -> (Digest, Option<Write>) {
        let address = address(bytes);
        (address, (!self.is_stored(&address)).then(|| write(bytes)))
    }

    pub(super) fn is_stored(&self, address: &Digest) -> bool {
        self.bodies.lock().stored.contains(address)
    }

    pub(super) fn redacted(&self, reported: &Digest) -> Option<Redacted> {
        let bodies = self.bodies.lock();
        let redacted = bodies.redacted.get(reported)?;
        bodies
            .stored
            .contains(&redacted.address)
            .then(|| redacted.clone())
    }
}

/// The addresses of the bodies that these writes store.
pub fn kept_by(writes: &[Write]) -> impl Iterator<Item = Digest> {
    let bodies = writes
        .iter()
        .filter(|write| write.table == u32::from(table::BODY));
    bodies.filter_map(|write| Digest::from_slice(&write.key))
}

pub fn address(bytes: &[u8]) -> Digest {
    Digest::of("muster.body.v1", &[bytes])
}

/// The addresses of the bodies that a record refers to. Any body that this omits is garbage-collected.
pub fn referenced_by(agent: &store::Agent) -> impl Iterator<Item = &[u8]> {
    let files = agent.effective.iter().flat_map(|config| &config.files);
    let configs = files.map(|file| file.body.as_slice());
    let tree = agent.health.iter().map(|health| health.tree.as_slice());
    let components = agent.components.iter().map(|list| list.body.as_slice());
    configs.chain(tree).chain(components)
}

/// Whether this message can make a record refer to another body.
pub fn is_carried_by(message: &AgentToServer) -> bool {
    let health = message.health.as_ref();
    message.effective_config.is_some()
        || message.available_components.is_some()
        || health.is_some_and(|health| !health.component_health_map.is_empty())
}

/// Stores the body even if it exists: its new version stops a garbage collection that has found it unreferenced.
pub(super) fn write(bytes: &[u8]) -> Write {
    let zstd = zstd::bulk::compress(bytes, ZSTD_LEVEL).unwrap_or_default();
    let body = store::Body {
        format: FORMAT,
        zstd,
        size: bytes.len() as u64,
    };
    Write {
        table: table::BODY.into(),
        key: address(bytes).as_bytes().to_vec(),
        any_version: true,
        value: body.encode_to_vec(),
        ..Write::default()
    }
}

/// Decompresses a stored body. `None` if it is corrupt or its format is unknown.
pub fn open(body: &store::Body) -> Option<Vec<u8>> {
    if body.format != FORMAT {
        return None;
    }
    let size = usize::try_from(body.size)
        .ok()
        .filter(|size| *size <= 4 * KEPT_BYTES_MAX)?;
    zstd::bulk::decompress(&body.zstd, size).ok()
}

pub(super) fn placeholder(index: usize) -> String {
    format!("{PLACEHOLDER}{index}}}}}")
}

/// Shows each placeholder as `(own)`, to display a body that is not tied to one agent.
pub fn anonymous(shared: String) -> String {
    let count = shared.matches(PLACEHOLDER).count().min(VALUES_MAX);
    restore(
        shared,
        &vec![otelconfig::read::sharing::OWN.to_owned(); count],
    )
}

/// Puts an agent's values back.
pub fn restore(shared: String, substitutions: &[String]) -> String {
    let mut restored = String::new();
    let mut copied = 0;
    for start in memchr::memmem::find_iter(shared.as_bytes(), PLACEHOLDER) {
        let mut candidates = substitutions.iter().enumerate();
        if let Some((index, own)) =
            candidates.find(|(index, _)| shared[start..].starts_with(&placeholder(*index)))
        {
            restored.push_str(&shared[copied..start]);
            restored.push_str(own);
            copied = start + placeholder(index).len();
        }
    }

    if copied == 0 {
        return shared;
    }
    restored + &shared[copied..]
}

/// A stored effective config as one document. `read` returns the body with an address.
pub fn merged(
    config: &proto::store::EffectiveConfig,
    read: impl Fn(&[u8]) -> Option<Vec<u8>>,
) -> Option<otelconfig::value::Value> {
    let files = otelconfig::read::merge::in_effect(&config.files, |file| &file.name).map(|file| {
        let text = restore(
            String::from_utf8(read(&file.body)?).ok()?,
            &file.substitutions,
        );
        Some((file.name.clone(), proto::yaml::parse(&text).ok()?))
    });
    otelconfig::read::merge::into_merged(files.collect::<Option<_>>()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_round_trips() {
        let write = write(b"receivers: {}");
        let body = store::Body::decode(write.value.as_slice()).unwrap();
        assert_eq!(open(&body).unwrap(), b"receivers: {}");
    }

    /// zstd's output may change between versions, but stored bodies must stay readable.
    #[test]
    fn a_body_of_format_1_is_opened_and_its_address_is_frozen() {
        let stored = "0801121728b52ffd200e7100007265636569766572733a207b7d0a180e";
        let stored = hex::decode(stored).unwrap();
        let body = store::Body::decode(stored.as_slice()).unwrap();
        let text = b"receivers: {}\n";
        assert_eq!(open(&body).unwrap(), text);
        let of_format_2 = store::Body { format: 2, ..body };
        assert_eq!(open(&of_format_2), None);
        assert_eq!(
            address(text).to_hex(),
            "56ef1ed7de37cb15891ea6e8c959943c1fc7577807340448e24fe1b5e6c72591"
        );
    }
}
