//! Stores a reported effective config as a redacted body that similar agents share, and a few values in the agent's record.
//!
//! Parsing and redacting a config takes about a millisecond, so both are done once for each body. A report is recognised
//! without parsing if it differs from an earlier one only in its agent's [`own_texts`], or in the holes of a [`template`].
//!
//! The agent's uid, instance ID and host name and its Supervisor's process ID and port are always placeholders. Other
//! values are learned. When two agents of one role report texts that differ only in some words, the leader makes a
//! *template* with a hole for each. A word is an IPv6 address, or a run of letters, digits, `.`, `_` and `-`, so it
//! cannot change the structure. A later report is matched by comparing bytes, and only the scalars with holes are read
//! and redacted. Anything else gets the full parse.
//!
//! Pipelines, keys, masking rules and command lines have no holes. Templates are only in a node's memory, in eight shards:
//!
//! | Limit | Value |
//! |---|---|
//! | Templates of one shard | 8 MiB, compressed. Those that have matched no second agent can displace only half of the others |
//! | Templates for one role, set of sections and number of lines | 16 |
//! | Size of a template | 512 KiB |
//! | Holes in a template | 64 |
//! | Values from holes in an agent's record | 48 for a file and 96 in all, of up to 256 bytes each |
//! | Extra parses for templates that never match a second agent | After the first 64 of a shard, one for every 16 unmatched reports |
//!
//! For searches, each node parses a distinct body once, and remembers the pipelines of up to 32,768, in 256 MiB.

mod compressed;
mod learned;
mod own_texts;
mod reader;
mod template;
mod templates;
#[cfg(test)]
mod tests;
mod words;

use std::collections::BTreeMap;
use std::sync::Arc;

use otelconfig::add::variables::Mask;
use otelconfig::read::redact::redact_text;
use otelconfig::value::Value;
use primitives::digest::Digest;
use proto::opamp::{AgentConfigObject, AgentToServer};
use proto::store::{self, EffectiveFile, Write};
use proto::uid::Uid;
use proto::yaml::Size;

pub use learned::Learned;
use reader::OverBudget;
pub(crate) use reader::ReportReader;

use super::body::{self, BodyCache, KEPT_BYTES_MAX, Redacted};
use super::evaluate::Context;
use super::merge::{ATTRIBUTES_MAX, Merged, attribute, transition};
use crate::control::masks::Text;
use template::Template;
use templates::Origin;

const TOO_LARGE: &str = "too large to keep";

/// What an effective config has in common with those of similar agents.
pub struct Fingerprint {
    /// Covers all of its files that a comparison with the delivery depends on, except `own`. `None` if a file could not be read.
    pub digest: Option<Digest>,
    /// The texts that only this agent has.
    pub own: Vec<String>,
    /// Its only file by name, if that was parsed just now. It is not redacted.
    pub parsed: Option<BTreeMap<String, Value>>,
}

/// The agent that reports a config.
pub struct Reporter<'a> {
    pub uid: Uid,
    pub own: &'a [&'a str],
    /// The secrets that it may know.
    pub mask: &'a Mask,
    pub delivery: Option<&'a store::Delivery>,
    /// That delivery's merged config.
    pub delivered: &'a dyn Fn() -> Option<Arc<Value>>,
    pub values_max: usize,
}

/// A reported file, ready to be stored.
pub struct Effective {
    pub file: EffectiveFile,
    /// Stores the body. `None` if it is already stored or was dropped.
    pub write: Option<Write>,
    /// The cache entry to add once the write is committed.
    pub cache_entry: Option<(Digest, Redacted)>,
    size: Size,
}

pub(super) fn merge_effective(
    agent: &mut store::Agent,
    uid: Uid,
    message: &AgentToServer,
    ctx: &Context<'_>,
    merged: &mut Merged,
) {
    let effective = message.effective_config.as_ref();
    let Some(map) = effective.and_then(|it| Some(&it.config_map.as_ref()?.config_map)) else {
        return;
    };
    // A starting Supervisor can connect before it has composed its config.
    let is_blank = |file: &AgentConfigObject| file.body.trim_ascii().is_empty();
    if !map.is_empty() && map.values().all(is_blank) {
        return;
    }
    let uid_text = uid.to_string();
    let first = map.values().next().map_or(&[][..], |file| &file.body);
    let [ppid, endpoint] = own_texts::supervisor_texts(first);
    let [instance, host] = ["service.instance.id", "host.name"].map(|key| attribute(agent, key));
    let (mask, delivery) = ((ctx.secrets)(agent, Text::Config), agent.delivery.as_ref());
    let reporter = Reporter {
        uid,
        own: &[&uid_text, instance, host, ppid, endpoint],
        mask: &mask,
        delivery,
        delivered: &|| (ctx.config)(delivery?)?.merged(),
        // However many files it has, a record keeps at most the values of two.
        values_max: body::VALUES_MAX.min(2 * body::VALUES_MAX / map.len().max(1)),
    };
    let (mut files, mut parts) = (Vec::new(), Vec::new());
    let mut reader = ReportReader::default();
    for (name, object) in map.iter().take(ATTRIBUTES_MAX) {
        let effective = effective_file(name, &object.body, &reporter, ctx.body_cache, &mut reader);
        if let Some((reported, _)) = &effective.cache_entry {
            parts.push([reported.as_bytes(), name.as_bytes()].concat());
        }
        files.push(effective.file);
        merged.bodies.extend(effective.write);
        merged.cache_entries.extend(effective.cache_entry);
    }
    merged.effective = delivery.map(|_| {
        let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
        let own = reporter.own.iter().filter(|it| own_texts::is_own(it));
        let only = reader.parsed.filter(|_| map.len() == 1 && parts.len() == 1);
        Fingerprint {
            digest: (parts.len() == map.len()).then(|| Digest::of("muster.effective.v1", &parts)),
            own: own.map(|it| (*it).to_owned()).collect(),
            parsed: only.map(|it| map.keys().cloned().zip([it]).collect()),
        }
    });
    // A full report repeats the config, whose body is another one if a template has been learned or forgotten since.
    let is_full = message.agent_description.is_some();
    set_files(agent, files, ctx.now_ms, merged, |old| {
        let reported = map.get(&old.name).filter(|_| is_full);
        reported.is_some_and(|it| is_stored_as(old, &it.body, &mask, ctx))
    });
}

/// Notes a change in the history, unless each file `is_repeated` or has the same body and values as before.
fn set_files(
    agent: &mut store::Agent,
    files: Vec<EffectiveFile>,
    now_ms: u64,
    merged: &mut Merged,
    is_repeated: impl Fn(&EffectiveFile) -> bool,
) {
    let is_same = |(old, new): (&EffectiveFile, &EffectiveFile)| {
        let may_be = (&old.name, old.size) == (&new.name, new.size)
            && old.body != new.body
            && new.dropped.is_empty();
        old == new || may_be && is_repeated(old)
    };
    let before = agent.effective.as_ref();
    let before = before
        .filter(|it| it.files.len() == files.len() && it.files.iter().zip(&files).all(is_same));
    let at_ms = before.map_or(now_ms, |it| it.at_ms);
    if before.is_none() {
        let changed = transition(at_ms, "config changed", "", "", "effective config");
        merged.transitions.push(changed);
    }
    agent.effective = Some(store::EffectiveConfig { files, at_ms });
}

fn is_stored_as(file: &EffectiveFile, reported: &[u8], mask: &Mask, ctx: &Context<'_>) -> bool {
    let stored = (ctx.body)(&file.body).and_then(|it| String::from_utf8(it).ok());
    let texts = stored.zip(std::str::from_utf8(reported).ok());
    texts.is_some_and(|(stored, reported)| {
        let redacted = without_secrets(reported, mask, &mut ReportReader::default());
        redacted.is_ok_and(|(text, _)| text == body::restore(stored, &file.substitutions))
    })
}

/// One entry of a reported effective config, redacted and made shareable.
pub fn effective_file(
    name: &str,
    reported: &[u8],
    agent: &Reporter<'_>,
    cache: &BodyCache,
    reader: &mut ReportReader,
) -> Effective {
    let mut effective = match std::str::from_utf8(reported) {
        _ if reported.len() > KEPT_BYTES_MAX => Effective::dropped(TOO_LARGE),
        Err(_) => Effective::dropped("not text"),
        Ok(text) => shared(text, agent, cache, reader)
            .and_then(|it| reader.count(it.size).map(|()| it))
            .unwrap_or_else(|OverBudget| Effective::dropped(TOO_LARGE)),
    };
    name.clone_into(&mut effective.file.name);
    effective.file.size = reported.len() as u64;
    effective
}

fn shared(
    text: &str,
    agent: &Reporter<'_>,
    cache: &BodyCache,
    reader: &mut ReportReader,
) -> Result<Effective, OverBudget> {
    let origin = Origin::of(text, agent);
    let matching = cache.learned.templates(&origin).matching(text, &origin);
    if let Some(effective) =
        matching.and_then(|it| by_template(&it, &origin, text, agent, cache, reader))
    {
        return Ok(effective);
    }
    // A result without the mask must not be reused for an agent that has one.
    let masked = [agent.mask.cache_key()];
    let key = own_texts::with_placeholders(text, agent.own)
        .map(|text| Digest::of("muster.reported.v1", &[text.as_bytes(), &masked]));
    let (redacted, write) = match key.and_then(|key| cache.redacted(&key)) {
        Some(redacted) => (redacted, None),
        None => {
            // A template is parsed again later, so only a text within the budget may become one.
            let (redacted, size) = without_secrets(text, agent.mask, reader)?;
            let learned =
                key.and_then(|key| cache.learned.templates(&origin).learn(text, key, &origin));
            if let Some(effective) =
                learned.and_then(|it| by_template(&it, &origin, text, agent, cache, reader))
            {
                return Ok(effective);
            }
            let (shared, own) = own_texts::substitute(redacted, agent.own);
            let (address, write) = cache.keep(shared.as_bytes());
            (Redacted { address, own, size }, write)
        }
    };
    let value = |at: &usize| own_texts::key_and_value(agent.own[*at]).1.to_owned();
    let values = redacted.own.iter().map(value).collect();
    Ok(Effective::of(key, redacted, values, write))
}

/// `None` if a word in a hole needs the full parse.
fn by_template(
    template: &Arc<Template>,
    origin: &Origin,
    text: &str,
    agent: &Reporter<'_>,
    cache: &BodyCache,
    reader: &mut ReportReader,
) -> Option<Effective> {
    let scalars = cache.learned.templates(origin).scalars(template, agent)?;
    let filled = template.fill(text, &scalars, agent)?;
    let (redacted, write) = match cache.redacted(&filled.key) {
        Some(redacted) => (redacted, None),
        None => {
            let (redacted, write) = cache.learned.body(filled.key, || {
                let (config, size) = reader.read(text).ok()??;
                let shared = template.body(redacted_config(&config, agent.mask), &filled)?;
                let (address, own) = (body::address(shared.as_bytes()), vec![]);
                Some((
                    Redacted { address, own, size },
                    body::write(shared.as_bytes()),
                ))
            })?;
            let write = (!cache.is_stored(&redacted.address)).then_some(write);
            (redacted, write)
        }
    };
    Some(Effective::of(
        Some(filled.key),
        redacted,
        filled.values,
        write,
    ))
}

fn redacted_config(config: &Value, mask: &Mask) -> Value {
    // The mask goes first, because it would not know a value of which redaction has hidden a part.
    let mut config = std::borrow::Cow::Borrowed(config);
    if !mask.is_empty() {
        mask.hide_in_config(config.to_mut());
    }
    otelconfig::read::redact::redact(&config)
}

fn without_secrets(
    text: &str,
    mask: &Mask,
    reader: &mut ReportReader,
) -> Result<(String, Size), OverBudget> {
    if let Some((config, size)) = reader.read(text)? {
        let config = reader.parsed.insert(config);
        return Ok((proto::yaml::to_yaml(&redacted_config(config, mask)), size));
    }
    let mut text = text.to_owned();
    mask.hide_in_text(&mut text);
    let text = redact_text(&text);
    // Hiding a secret can remove the syntax error.
    let (_, size) = reader.read(&text)?.unwrap_or_default();
    Ok((text, size))
}

impl Effective {
    fn of(key: Option<Digest>, body: Redacted, values: Vec<String>, write: Option<Write>) -> Self {
        let file = EffectiveFile {
            body: body.address.as_bytes().to_vec(),
            substitutions: values,
            ..EffectiveFile::default()
        };
        Effective {
            file,
            write,
            size: body.size,
            cache_entry: key.map(|key| (key, body)),
        }
    }

    fn dropped(why: &str) -> Self {
        let file = EffectiveFile {
            dropped: why.to_owned(),
            ..EffectiveFile::default()
        };
        Effective {
            file,
            write: None,
            cache_entry: None,
            size: Size::default(),
        }
    }
}
