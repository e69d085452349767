//! Content-addressed, compressed bodies that agents share.
//!
//! An agent's *own texts*, such as its uid and host name, are replaced by placeholders so that equal configs match.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use fleet::digest::Digest;
use fleet::redact::redact_text;
use fleet::variables::Mask;
use memchr::memmem;
use prost::Message;
use proto::opamp::AgentToServer;
use proto::store::{self, EffectiveFile, Write};

use crate::ledger::table;

/// A larger body is dropped and only its name is kept. The status in the same report still counts.
pub const KEPT_BYTES_MAX: usize = 1 << 20;

/// Format 1 is zstd.
const FORMAT: u32 = 1;

/// Prefix of the placeholder for an own text.
const PLACEHOLDER: &str = "{{muster:";

/// The uid, instance ID and host name, and the Supervisor's process ID and endpoint.
const OWN_TEXTS_MAX: usize = 5;

/// A process ID is too short to be replaced wherever it occurs, so it is found by its key. The key stays in the body.
const PPID: &str = "ppid: ";

/// Texts shorter than this are too likely to mean something else.
const SUBSTITUTED_CHARS_MIN: usize = 8;

/// Level at which a config compresses to about a tenth in well under a millisecond.
const ZSTD_LEVEL: i32 = 3;

/// Most fleets have far fewer distinct bodies. A full cache is cleared.
const CACHE_ENTRIES_MAX: usize = 16_384;

/// A leader's cache of stored bodies, so that a config shared by many agents is parsed, redacted and logged only once. It
/// may be cleared at any time.
#[derive(Default)]
pub struct BodyCache(Mutex<Bodies>);

#[derive(Default)]
struct Bodies {
    stored: HashSet<Digest>,
    redacted: HashMap<Digest, Redacted>,
    matches: HashMap<(Digest, Digest), store::Match>,
}

/// The result of redacting a reported text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redacted {
    address: Digest,
    /// Indexes of the own texts that were replaced, in placeholder order.
    own: Vec<usize>,
}

/// A reported file, ready to be stored.
pub struct Effective {
    pub file: EffectiveFile,
    /// Stores the body. `None` if it is already stored or was dropped.
    pub write: Option<Write>,
    /// The cache entry to add once the write is committed.
    pub cache_entries: Option<(Digest, Redacted)>,
}

impl BodyCache {
    /// Call only after these bodies are committed.
    pub fn stored(
        &self,
        kept: impl IntoIterator<Item = Digest>,
        cache_entries: &[(Digest, Redacted)],
    ) {
        let mut bodies = self.lock();
        if bodies.stored.len().max(bodies.redacted.len()) >= CACHE_ENTRIES_MAX {
            *bodies = Bodies::default();
        }
        bodies.stored.extend(kept);
        bodies.redacted.extend(cache_entries.iter().cloned());
    }

    /// A body's address, and the write that stores it unless it is known to be stored.
    pub fn keep(&self, bytes: &[u8]) -> (Digest, Option<Write>) {
        let address = address(bytes);
        let is_stored = self.lock().stored.contains(&address);
        (address, (!is_stored).then(|| write(bytes)))
    }

    /// How a delivery compares with an effective config, given the digest that the config has without own texts.
    pub fn comparison(
        &self,
        delivery: Digest,
        reported: Digest,
        compare: impl FnOnce() -> store::Match,
    ) -> store::Match {
        let known = self.lock().matches.get(&(delivery, reported)).copied();
        known.unwrap_or_else(|| {
            let found = compare();
            let matches = &mut self.lock().matches;
            if matches.len() >= CACHE_ENTRIES_MAX {
                matches.clear();
            }
            matches.insert((delivery, reported), found);
            found
        })
    }

    fn redacted(&self, reported: &Digest) -> Option<Redacted> {
        let bodies = self.lock();
        let redacted = bodies.redacted.get(reported)?;
        bodies
            .stored
            .contains(&redacted.address)
            .then(|| redacted.clone())
    }

    fn lock(&self) -> MutexGuard<'_, Bodies> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
fn write(bytes: &[u8]) -> Write {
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

/// One entry of a reported effective config, redacted and made shareable.
///
/// `own` are the texts that only this agent has.
pub fn effective_file(
    name: &str,
    reported: &[u8],
    own: &[&str],
    body_cache: &BodyCache,
    mask: &Mask,
) -> Effective {
    let mut file = EffectiveFile {
        name: name.to_owned(),
        size: reported.len() as u64,
        ..EffectiveFile::default()
    };
    let dropped = |why: &str, mut file: EffectiveFile| {
        file.dropped = why.to_owned();
        Effective {
            file,
            write: None,
            cache_entries: None,
        }
    };
    if reported.len() > KEPT_BYTES_MAX {
        return dropped("too large to keep", file);
    }
    let Ok(text) = std::str::from_utf8(reported) else {
        return dropped("not text", file);
    };
    // A result without the mask must not be reused for an agent that has one.
    let masked = [u8::from(!mask.is_empty())];
    let reported = with_placeholders(text, own)
        .map(|text| Digest::of("muster.reported.v1", &[text.as_bytes(), &masked]));
    let known = reported.and_then(|reported| body_cache.redacted(&reported));
    let (redacted, write) = match known {
        Some(redacted) => (redacted, None),
        None => {
            let (shared, own) = substitute(without_secrets(text, mask), own);
            let (address, write) = body_cache.keep(shared.as_bytes());
            (Redacted { address, own }, write)
        }
    };
    file.body = redacted.address.as_bytes().to_vec();
    let value = |i: &usize| key_and_value(own[*i]).1.to_owned();
    file.substitutions = redacted.own.iter().map(value).collect();
    Effective {
        file,
        write,
        cache_entries: reported.map(|reported| (reported, redacted)),
    }
}

fn without_secrets(text: &str, mask: &Mask) -> String {
    let Ok(value) = proto::yaml::parse(text) else {
        let mut text = redact_text(text);
        mask.hide_in_text(&mut text);
        return text;
    };
    let mut value = fleet::redact::redact(&value);
    mask.hide_in_config(&mut value);
    proto::yaml::to_yaml(&value)
}

/// Replaces own texts with placeholders. `None` if the text already contains one, which would be ambiguous.
fn with_placeholders<'t>(text: &'t str, own: &[&str]) -> Option<Cow<'t, str>> {
    if memmem::find(text.as_bytes(), PLACEHOLDER.as_bytes()).is_some() {
        return None;
    }
    let long = own.iter().enumerate().filter(|(_, own)| is_own(own));
    Some(long.fold(Cow::Borrowed(text), |text, (i, own)| {
        match memmem::find(text.as_bytes(), own.as_bytes()) {
            Some(_) => replace(&text, own, &placeholder(own, i)).into(),
            None => text,
        }
    }))
}

/// As `str::replace`, whose searcher shows in the profile of a wave.
fn replace(text: &str, from: &str, to: &str) -> String {
    let (mut replaced, mut done) = (String::with_capacity(text.len()), 0);
    for at in memmem::find_iter(text.as_bytes(), from) {
        replaced.extend([&text[done..at], to]);
        done = at + from.len();
    }
    replaced + &text[done..]
}

fn substitute(mut text: String, own: &[&str]) -> (String, Vec<usize>) {
    let mut substituted = Vec::new();
    if text.contains(PLACEHOLDER) {
        return (text, substituted);
    }
    for (i, own) in own.iter().enumerate().filter(|(_, own)| is_own(own)) {
        if text.contains(own) {
            text = text.replace(own, &placeholder(own, substituted.len()));
            substituted.push(i);
        }
    }
    (text, substituted)
}

fn key_and_value(own: &str) -> (&str, &str) {
    own.strip_prefix(PPID).map_or(("", own), |id| (PPID, id))
}

fn placeholder(own: &str, index: usize) -> String {
    format!("{}{PLACEHOLDER}{index}}}}}", key_and_value(own).0)
}

/// The process ID and the random port that a Supervisor writes into its collector's config; empty if absent.
pub fn supervisor_texts(reported: &[u8]) -> [&str; 2] {
    let text = std::str::from_utf8(reported).unwrap_or_default();
    [PPID, "ws://127.0.0.1:"].map(|start| {
        let rest = memmem::find(text.as_bytes(), start.as_bytes()).map_or("", |at| &text[at..]);
        let digits = rest
            .bytes()
            .skip(start.len())
            .take_while(u8::is_ascii_digit);
        match digits.count() {
            0 => "",
            digits => &rest[..start.len() + digits],
        }
    })
}

/// Whether a text is long enough to be replaced by a placeholder.
pub fn is_own(text: &str) -> bool {
    text.len() >= SUBSTITUTED_CHARS_MIN
}

/// Shows each placeholder as `(own)`, to display a body that is not tied to one agent.
pub fn anonymous(mut shared: String) -> String {
    for i in 0..OWN_TEXTS_MAX {
        shared = shared.replace(&format!("{PLACEHOLDER}{i}}}}}"), "(own)");
    }
    shared
}

/// Puts an agent's own texts back.
pub fn restore(mut shared: String, substitutions: &[String]) -> String {
    for (i, own) in substitutions.iter().enumerate() {
        shared = shared.replace(&format!("{PLACEHOLDER}{i}}}}}"), own);
    }
    shared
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

    #[test]
    fn agents_share_a_body_and_get_their_own_texts_back() {
        let config = |uid: &str| format!("extensions:\n  opamp:\n    instance_uid: {uid}\n");
        let body_cache = BodyCache::default();
        let of = |uid: &str| {
            effective_file(
                "",
                config(uid).as_bytes(),
                &["x", uid],
                &body_cache,
                &Mask::default(),
            )
        };
        let first = of("0190-aaaa-bbbb");
        let stored = first.write.unwrap();
        body_cache.stored(
            kept_by(std::slice::from_ref(&stored)),
            first.cache_entries.as_slice(),
        );
        let second = of("0190-cccc-dddd");
        assert_eq!(first.file.body, second.file.body);
        assert_eq!(second.write, None, "what is stored is not written again");
        let body = store::Body::decode(stored.value.as_slice()).unwrap();
        let text = restore(
            String::from_utf8(open(&body).unwrap()).unwrap(),
            &second.file.substitutions,
        );
        assert!(text.contains("0190-cccc-dddd"), "{text}");
    }

    #[test]
    fn supervisors_share_a_body_despite_their_process_ids_and_ports() {
        let body_cache = BodyCache::default();
        let config = |ppid: u32, port: u16| {
            let text =
                format!("opamp: {{ppid: {ppid}, endpoint: 'ws://127.0.0.1:{port}/v1/opamp'}}");
            proto::yaml::to_yaml(&proto::yaml::parse(&text).unwrap())
        };
        let of = |text: &str| {
            let own = supervisor_texts(text.as_bytes());
            effective_file("", text.as_bytes(), &own, &body_cache, &Mask::default())
        };
        let (first, second) = (of(&config(812, 40_001)), of(&config(90_017, 33_456)));
        assert_eq!(first.file.body, second.file.body);
        let body = store::Body::decode(first.write.unwrap().value.as_slice()).unwrap();
        let shared = String::from_utf8(open(&body).unwrap()).unwrap();
        proto::yaml::parse(&anonymous(shared.clone())).unwrap();
        assert_eq!(
            restore(shared, &second.file.substitutions),
            config(90_017, 33_456)
        );
    }

    #[test]
    fn a_body_that_was_not_stored_is_written_again() {
        let body_cache = BodyCache::default();
        let first = effective_file("", b"receivers: {}", &[], &body_cache, &Mask::default());
        body_cache.stored([], first.cache_entries.as_slice());
        assert!(
            effective_file("", b"receivers: {}", &[], &body_cache, &Mask::default())
                .write
                .is_some()
        );
    }

    #[test]
    fn secrets_do_not_reach_a_body() {
        let reported = b"exporters:\n  otlp:\n    headers:\n      api-key: s3cr3t-value-42\n";
        let write =
            effective_file("", reported, &[], &BodyCache::default(), &Mask::default()).write;
        let body = store::Body::decode(write.unwrap().value.as_slice()).unwrap();
        assert!(
            !String::from_utf8(open(&body).unwrap())
                .unwrap()
                .contains("s3cr3t")
        );
    }

    #[test]
    fn an_oversized_body_is_dropped() {
        let reported = vec![b'a'; KEPT_BYTES_MAX + 1];
        let dropped = effective_file("", &reported, &[], &BodyCache::default(), &Mask::default());
        assert_eq!(dropped.file.dropped, "too large to keep");
        assert_eq!(dropped.write, None);
    }
}
