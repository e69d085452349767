//! Generates the overlay that counts and masks sensitive data from a list of patterns.

pub mod branch;
mod built_in;
mod counter;
mod finder;
mod statements;
pub mod status;
#[cfg(test)]
mod tests;

pub use finder::Finder;

use crate::components::Kind;
use crate::digest::Digest;
use crate::leak_test::{LeakTest, Signal};
use crate::overlay::Insertion;
use crate::selector::Version;
use crate::value::{Map, Value};

/// The first collector release whose `filter` processor takes `log_conditions`.
pub const FIRST_RELEASE: (u64, u64) = (0, 146);

/// The first release with `stringify_all`.
const FIRST_WITH_STRINGIFY: (u64, u64) = (0, 155);

/// The first release in which `transform` reaches exemplars. Changing this default changes the overlays that rely on it.
pub const DEFAULT_RELEASE: (u64, u64) = (0, 156);

/// Each one is tried on every record.
pub const PATTERNS_MAX: usize = 12;

/// What replaces a match.
pub const MASK: &str = "****";

/// `spec.sensitive` of an overlay.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Sensitive {
    pub patterns: Vec<Pattern>,
    /// Otherwise it only counts.
    pub masks: bool,
    /// The share of the records that are counted, from 1 to 100.
    pub sample_percent: u32,
    /// Identifies the generated components in a collector's own metrics. It changes whenever they do, so counts from
    /// different patterns or actions are never added up.
    pub counter: u32,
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
    pub counter: u32,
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

impl Sensitive {
    /// The value of `action`.
    pub fn action(&self) -> &'static str {
        if self.masks { "mask" } else { "count" }
    }

    /// What its author wrote, without what was generated.
    pub fn written(&self) -> (&[Pattern], bool, u32) {
        (&self.patterns, self.masks, self.sample_percent)
    }
}

/// The patterns are valid, and `oldest` is at least [`FIRST_RELEASE`].
pub fn generate(overlay: &str, sensitive: &Sensitive, oldest: &Version) -> Generated {
    let (patterns, release) = (&sensitive.patterns, oldest.release());
    let id = format!("transform/{overlay}");
    let masking = sensitive.masks.then(|| {
        let section = Map::from([(id.clone(), statements::masking(patterns, release))]);
        Map::from([("processors".to_owned(), Value::Map(section))])
    });
    let components = |counter| {
        let counting = counter::components(overlay, counter, sensitive, release);
        Value::Map(crate::merge::over(
            counting,
            &masking.clone().unwrap_or_default(),
        ))
    };
    let digest = Digest::of("muster.counter.v1", &[&components(0).canonical_bytes()]);
    let counter = u32::from_be_bytes(std::array::from_fn(|at| digest.as_bytes()[at]));
    let test = |example: &str| LeakTest {
        value: example.to_owned(),
        except: unreachable(oldest).into_iter().map(str::to_owned).collect(),
        keeps: false,
    };
    let masked = patterns.iter().filter(|_| sensitive.masks);
    Generated {
        counter,
        components: components(counter),
        insert: Vec::from_iter(sensitive.masks.then(|| Insertion {
            kind: Kind::Processor,
            id,
            pipelines: Signal::ALL.map(|it| it.name().to_owned()).into(),
            first: false,
        })),
        tests: masked.flat_map(Pattern::examples).map(test).collect(),
    }
}

/// The fields that no stock processor of this version can edit, as a leak test names them.
fn unreachable(oldest: &Version) -> Vec<&'static str> {
    let exemplars = (oldest.release() < DEFAULT_RELEASE).then_some("metric.exemplar");
    ["span.link"].into_iter().chain(exemplars).collect()
}

/// What the overlay does not reach in any config, as a sentence for previews, reports and certificates.
pub fn limits(sensitive: &Sensitive, oldest: &Version) -> String {
    let mut all = vec!["span links", "bytes values", "profiles"];
    if oldest.release() < DEFAULT_RELEASE {
        all.push("exemplars");
    }
    let verb = match sensitive.masks {
        true => "neither masked nor counted",
        false => "not counted",
    };
    let mut sentence = format!(
        "{}, and spellings that the patterns do not find are {verb}",
        all.join(", ")
    );
    if sensitive.masks && oldest.release() < FIRST_WITH_STRINGIFY {
        sentence += "; counted but not masked: the third and later matching numbers of one set of attributes";
    }
    sentence
}
