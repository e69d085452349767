//! Generates the overlay that masks sensitive data from a list of patterns.

mod built_in;
mod statements;
#[cfg(test)]
mod tests;

use crate::components::Kind;
use crate::leak_test::{LeakTest, Signal};
use crate::overlay::Insertion;
use crate::selector::Version;
use crate::value::{Map, Value};

/// The first collector release whose OTTL takes a regex that is computed at run time.
pub const FIRST_RELEASE: (u64, u64) = (0, 140);

/// The first release with `stringify_all`.
const FIRST_WITH_STRINGIFY: (u64, u64) = (0, 155);

/// The first release in which `transform` reaches exemplars. Changing this default changes the overlays that rely on it.
pub const DEFAULT_RELEASE: (u64, u64) = (0, 156);

/// Each one is tried on every record.
pub const PATTERNS_MAX: usize = 12;

/// What replaces a match.
pub const MASK: &str = "****";

/// `spec.sensitive` of an overlay.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Sensitive {
    pub patterns: Vec<Pattern>,
    /// The overlay's first tests are generated, and the others are its author's.
    pub generated_tests: usize,
}

/// One kind of data.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Pattern {
    pub name: String,
    /// In RE2 syntax. Empty for a built-in pattern.
    pub regex: String,
    pub examples: Vec<String>,
}

/// The parts of an overlay that follow from its patterns.
pub struct Generated {
    pub components: Value,
    pub insert: Vec<Insertion>,
    pub tests: Vec<LeakTest>,
}

impl Pattern {
    fn examples(&self) -> Vec<&str> {
        match built_in::named(&self.name) {
            Some(built_in) => built_in.examples.to_vec(),
            None => self.examples.iter().map(String::as_str).collect(),
        }
    }
}

pub fn built_in_names() -> [&'static str; 3] {
    built_in::ALL.map(|it| it.name)
}

/// `patterns` are valid, and `oldest` is at least [`FIRST_RELEASE`].
pub fn generate(overlay: &str, patterns: &[Pattern], oldest: &Version) -> Generated {
    let id = format!("transform/{overlay}");
    let settings = statements::transform(patterns, oldest.release());
    let section = Value::Map(Map::from([(id.clone(), settings)]));
    let test = |example: &str| LeakTest {
        value: example.to_owned(),
        except: unreachable(oldest).into_iter().map(str::to_owned).collect(),
        keeps: false,
    };
    Generated {
        components: Value::Map(Map::from([("processors".to_owned(), section)])),
        insert: vec![Insertion {
            kind: Kind::Processor,
            id,
            pipelines: Signal::ALL.map(|it| it.name().to_owned()).into(),
            first: false,
        }],
        tests: patterns
            .iter()
            .flat_map(Pattern::examples)
            .map(test)
            .collect(),
    }
}

/// The fields that no stock processor of this version can edit, as a leak test names them.
fn unreachable(oldest: &Version) -> Vec<&'static str> {
    let exemplars = (oldest.release() < DEFAULT_RELEASE).then_some("metric.exemplar");
    ["span.link"].into_iter().chain(exemplars).collect()
}

/// What stays unmasked in every config, as a sentence for previews and certificates.
pub fn unmasked(oldest: &Version) -> String {
    let mut all = vec!["span links", "bytes values", "profiles"];
    if oldest.release() < DEFAULT_RELEASE {
        all.push("exemplars");
    }
    if oldest.release() < FIRST_WITH_STRINGIFY {
        all.push("the third and later matching numbers of one set of attributes");
    }
    format!(
        "not masked on collector {oldest} and newer: {}, and spellings that the patterns do not find",
        all.join(", ")
    )
}
