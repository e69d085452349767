//! Config search: which configs use a component, let data past a processor, or send to a destination.

mod allowlist;
pub(crate) mod destinations;
mod routes;
#[cfg(test)]
mod tests;
mod topology;

use crate::add::sensitive::masks;
use crate::read::model::{Kind, SIGNALS, canonical_type, type_of};
use primitives::selector::Pattern;

pub use allowlist::{Allowlist, Stray};
pub use destinations::AGENT_SPECIFIC;
pub use routes::{Peer, Route, Routes};
pub use topology::Topology;

/// Of all kinds together. Each term is evaluated for every distinct config.
const TERMS_MAX: usize = 16;
const TERM_BYTES_MAX: usize = 256;

/// A config matches if it satisfies every term.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Search {
    has: Vec<Component>,
    lacks: Vec<Component>,
    /// Limits the terms to data of one signal. Empty for all.
    signal: String,
    sends_to: Vec<Pattern>,
}

/// A component in a config, or a term that names some.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
struct Component {
    kind: Kind,
    /// The same for a type's current and deprecated names.
    canonical_type: String,
    /// What follows the slash in its ID. A term without one matches every instance of the type.
    name: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "`{0}` is not a component: write KIND:ID, such as processor:batch or exporter:otlp/backend. KIND is receiver, processor, exporter, connector or extension. For masking, write mask:PATTERN, such as mask:email"
    )]
    Component(String),
    #[error("there is no signal `{0}`: use logs, metrics, traces or profiles")]
    Signal(String),
    #[error(
        "`{0}` is not a destination: give a host, an address or a URL, with * and ? as wildcards"
    )]
    Destination(String),
    #[error(
        "the config search is too large: use at most {TERMS_MAX} terms of {TERM_BYTES_MAX} bytes"
    )]
    TooLarge,
}

impl Search {
    pub fn parse(
        has: &[String],
        lacks: &[String],
        signal: &str,
        sends_to: &[String],
    ) -> Result<Self, Error> {
        let terms = || has.iter().chain(lacks).chain(sends_to).map(String::as_str);
        if terms().count() > TERMS_MAX
            || terms()
                .chain([signal])
                .any(|term| term.len() > TERM_BYTES_MAX)
        {
            return Err(Error::TooLarge);
        }
        if !signal.is_empty() && !SIGNALS.contains(&signal) {
            return Err(Error::Signal(signal.to_owned()));
        }
        let components = |terms: &[String]| {
            terms
                .iter()
                .map(|term| Component::parse(term))
                .collect::<Result<_, _>>()
        };
        let glob = |text: &String| {
            let glob = Some(text.trim().to_lowercase()).filter(|glob| !glob.is_empty());
            glob.and_then(Pattern::glob)
                .ok_or_else(|| Error::Destination(text.clone()))
        };
        Ok(Search {
            has: components(has)?,
            lacks: components(lacks)?,
            signal: signal.to_owned(),
            sends_to: sends_to.iter().map(glob).collect::<Result<_, _>>()?,
        })
    }

    /// `None` if the answer depends on a destination that only the agent knows.
    pub fn matches(&self, config: &Topology) -> Option<bool> {
        let signal = self.signal.as_str();
        let lacks = |term: &Component| match term.kind {
            Kind::Processor => config.exports(signal, Some(term)),
            _ => !config.uses(signal, term),
        };
        let is_match = (signal.is_empty() || config.exports(signal, None))
            && self.has.iter().all(|term| config.uses(signal, term))
            && self.lacks.iter().all(lacks);
        if !is_match {
            return Some(false);
        }
        let mut answer = Some(true);
        for glob in &self.sends_to {
            match config.sends_to(signal, glob) {
                Some(true) => {}
                Some(false) => return Some(false),
                None => answer = None,
            }
        }
        answer
    }
}

impl Component {
    fn new(kind: Kind, id: &str) -> Self {
        Component {
            kind,
            canonical_type: canonical_type(kind, type_of(id)).into_owned(),
            name: id.split_once('/').map(|(_, name)| name.trim().to_owned()),
        }
    }

    /// Stands for any processor that masks this pattern.
    fn mask(pattern: &str) -> Self {
        Component {
            kind: Kind::Processor,
            canonical_type: masks::PREFIX.to_owned(),
            name: (pattern != masks::ANY).then(|| pattern.to_owned()),
        }
    }

    fn parse(term: &str) -> Result<Self, Error> {
        let pattern = term.trim().strip_prefix(masks::PREFIX);
        if let Some(pattern) = pattern.filter(|it| masks::is_pattern(it)) {
            return Ok(Component::mask(pattern));
        }
        let (kind, id) = term.trim().split_once(':').unwrap_or_default();
        let kind = Kind::of_section(kind).or_else(|| Kind::of_section(&format!("{kind}s")));
        // A list or a glob would match no component, and `--lacks` would then match every config.
        let is_type = |text: &str| {
            !text.is_empty()
                && text
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        let is_id = is_type(type_of(id)) && !id.contains([',', '*']) && !id.ends_with('/');
        kind.filter(|_| is_id)
            .map(|kind| Component::new(kind, id))
            .ok_or_else(|| Error::Component(term.to_owned()))
    }

    fn is_named_by(&self, term: &Component) -> bool {
        self.kind == term.kind
            && self.canonical_type == term.canonical_type
            && (term.name.is_none() || term.name == self.name)
    }
}
