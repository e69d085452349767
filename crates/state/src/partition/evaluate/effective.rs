//! Compares a reported effective config with the last delivery, once for all agents that report the same.

use std::collections::BTreeMap;

use memchr::memmem;
use otelconfig::judge::consistency::{Consistency, essentials};
use otelconfig::value::Value;
use proto::opamp::AgentConfigMap;
use proto::store::{self, Match};

use super::Evaluator;
use crate::partition::Delivered;
use crate::partition::config::unstable_keys;
use crate::partition::effective::{Fingerprint, ReportReader};

impl Evaluator<'_> {
    pub(super) fn match_of(&self, delivery: &store::Delivery, fingerprint: &Fingerprint) -> Match {
        let message = self.report.message.as_deref();
        let reported = message.and_then(|it| it.effective_config.as_ref()?.config_map.as_ref());
        let (Some(sent), Some(reported)) = ((self.ctx.config)(delivery), reported) else {
            return Match::Unknown;
        };
        // A config that spells out one agent's host name agrees with that agent's report, and not with a similar one.
        let is_sent = |own: &String| {
            let mut bodies = sent.files.values().map(|file| file.body.as_bytes());
            bodies.any(|body| memmem::find(body, own.as_bytes()).is_some())
        };
        let effective = || match &fingerprint.parsed {
            Some(files) => Some(otelconfig::read::merge::merge(files).unwrap_or_default()),
            None => document(reported),
        };
        match fingerprint.digest {
            Some(digest) if !fingerprint.own.iter().any(is_sent) => {
                let learned = &self.ctx.body_cache.learned;
                learned.comparison(sent.hash, digest, || compare(&sent, effective()))
            }
            _ => compare(&sent, effective()),
        }
    }
}

fn compare(sent: &Delivered, effective: Option<Value>) -> Match {
    let Some((delivered, effective)) = sent.merged().zip(effective) else {
        return Match::Unknown;
    };
    let content = essentials(&delivered, &effective).ignoring(|| unstable_keys(&sent.files));
    match content.consistency() {
        Consistency::Agrees if content.additions().next().is_some() => Match::More,
        Consistency::Agrees => Match::Yes,
        Consistency::Contradicts => Match::No,
        Consistency::Unknown => Match::Unknown,
    }
}

/// The merged document, unredacted. `None` if it is too large.
pub(super) fn document(map: &AgentConfigMap) -> Option<Value> {
    let entries = otelconfig::read::merge::in_effect(&map.config_map, |entry| entry.0);
    let (mut reader, mut parsed) = (ReportReader::default(), BTreeMap::new());
    for (name, object) in entries {
        if let Ok(text) = std::str::from_utf8(&object.body)
            && let Some((body, size)) = reader.read(text).ok()?
        {
            reader.count(size).ok()?;
            parsed.insert(name.clone(), body);
        }
    }
    Some(otelconfig::read::merge::into_merged(parsed).unwrap_or_default())
}
