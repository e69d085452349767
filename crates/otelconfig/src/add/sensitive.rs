//! Generates the overlay that counts and masks sensitive data from a list of patterns.

mod allowed;
pub mod branch;
mod built_in;
mod counter;
mod credentials;
pub mod definitions;
mod engine;
pub mod exits;
mod finder;
pub mod gap;
pub mod keys;
pub mod masks;
mod native;
mod parameters;
pub mod sources;
mod statements;
pub mod status;
#[cfg(test)]
mod tests;

pub use allowed::allowed_names;
pub use engine::{Engines, NO_FAMILY};
pub use finder::{Finder, compile_re2};
pub use native::MATCHERS;

use crate::add::overlay::Insertion;
use crate::judge::leak_test::{LeakTest, Signal};
use crate::read::model::Kind;
use crate::value::Value;
use primitives::digest::Digest;
use primitives::selector::Version;

/// The first collector release whose `filter` processor takes `log_conditions`.
pub const FIRST_RELEASE: (u64, u64) = (0, 146);

/// The first release with `stringify_all`.
const FIRST_WITH_STRINGIFY: (u64, u64) = (0, 155);

/// The first release in which `transform` reaches exemplars. Changing this default changes the overlays that rely on it.
pub const DEFAULT_RELEASE: (u64, u64) = (0, 156);

/// With `keys`, which counts as one.
pub const PATTERNS_MAX: usize = 32;

/// The name under which matches of `keys` are counted.
pub const KEYS: &str = "keys";

/// What replaces a match.
pub const MASK: &str = "****";

/// `spec.sensitive` of an overlay.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Sensitive {
    pub patterns: Vec<Pattern>,
    /// Otherwise it only counts.
    pub masks: bool,
    /// The share of the records that are counted, from 1 to 100.
    pub sample_percent: u32,
    /// Identifies the generated components in a collector's own metrics. It changes whenever they do, so it tells
    /// which patterns and action a count is from.
    pub counter: u32,
    /// The overlay's first tests are generated, and the others are its author's.
    pub generated_tests: usize,
    pub rules: Rules,
    /// The native engine's components, as YAML. Empty if no agent can get it.
    pub native_config: String,
    /// The oldest version of the native engine's matchers that satisfies it. 0 if an earlier release generated it.
    #[serde(default)]
    pub oldest_matchers: u32,
    /// How often collectors send their counts in a family without `telemetry`. `None` for the default.
    pub interval_ms: Option<u64>,
}

/// `native`, `keys`, `allow` and `hash`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Rules {
    /// Globs of the families that get the native engine, while the others get the stock engine. If there are none, each
    /// agent's build decides.
    pub native: Vec<String>,
    pub keys: Vec<String>,
    pub allowed_keys: Vec<String>,
    /// Regexes that must fit a whole match.
    pub allowed_values: Vec<String>,
    /// Names of patterns.
    pub hashed: Vec<String>,
    /// A reference to an environment variable, never the key itself.
    pub hash_key: String,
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
    /// The components of each engine, if a family can get it.
    pub stock: Option<Value>,
    pub native: Option<Value>,
    pub insert: Vec<Insertion>,
    pub tests: Vec<LeakTest>,
}

impl Pattern {
    /// Its definition in the stock engine. A custom pattern can have the name of a later built-in one.
    fn built_in(&self) -> Option<&'static built_in::BuiltIn> {
        built_in::named(&self.name).filter(|_| self.regex.is_empty())
    }

    /// Both engines have this pattern, but the stock engine masks it by its context, as it does `keys`.
    fn is_credentials(&self) -> bool {
        self.name == credentials::NAME && self.regex.is_empty()
    }

    fn examples(&self) -> Vec<&str> {
        if self.is_credentials() {
            return vec![credentials::EXAMPLE];
        }
        let native = native::PATTERNS.iter().filter(|it| it.0 == self.name);
        match self.built_in() {
            Some(built_in) => built_in.examples.to_vec(),
            None if self.regex.is_empty() => native.map(|it| it.1).collect(),
            None => self.examples.iter().map(String::as_str).collect(),
        }
    }
}

pub fn built_in_names() -> Vec<&'static str> {
    let stock = built_in::ALL.iter().map(|it| it.name);
    let stock = stock.chain([credentials::NAME]);
    stock.chain(native::PATTERNS.map(|it| it.0)).collect()
}

impl Sensitive {
    /// The value of `action`.
    pub fn action(&self) -> &'static str {
        if self.masks { "mask" } else { "count" }
    }

    /// What its author wrote and the components are generated from.
    pub fn written(&self) -> (&[Pattern], bool, u32, &Rules) {
        (&self.patterns, self.masks, self.sample_percent, &self.rules)
    }

    /// The patterns, in the order of their indexes in counts.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let keys = (!self.rules.keys.is_empty()).then_some(KEYS);
        self.patterns.iter().map(|it| &*it.name).chain(keys)
    }

    /// The names whose values it masks: those of `keys` and of `credentials`. `None` if there are none.
    fn masked_names(&self) -> Option<keys::Names<'_>> {
        let names = keys::Names {
            globs: &self.rules.keys,
            has_credentials: self.has_built_in(credentials::NAME),
        };
        (names.has_credentials || !names.globs.is_empty()).then_some(names)
    }

    /// Whether it finds everything that `other` does.
    pub fn finds_all_of(&self, other: &Sensitive) -> bool {
        let within = |some: &[String], all: &[String]| some.iter().all(|it| all.contains(it));
        let has = |wanted: &Pattern| {
            (self.patterns.iter()).any(|it| (&it.name, &it.regex) == (&wanted.name, &wanted.regex))
        };
        other.patterns.iter().all(has)
            && (self.has_wide_ip() || !other.has_wide_ip())
            && within(&other.rules.keys, &self.rules.keys)
            && within(&self.rules.allowed_keys, &other.rules.allowed_keys)
            && within(&self.rules.allowed_values, &other.rules.allowed_values)
    }

    /// The values of the generated leak tests. An allowed value would fail its test.
    fn examples(&self) -> Vec<String> {
        let rules = &self.rules;
        let whole = |regex: &String| compile_re2(&format!("(?:^|[ =])(?:{regex})$")).ok();
        let allowed = Vec::from_iter(rules.allowed_values.iter().filter_map(whole));
        let is_allowed = |value: &str| {
            allowed
                .iter()
                .any(|it| it.is_match(value) || it.is_match(&value.replace("%40", "@")))
        };
        let allowed_key = compile_re2(&keys::Names::of(&rules.allowed_keys).whole());
        let mut names = rules.keys.iter().map(|it| it.replace('*', ""));
        let key = names.find(|name| {
            name.bytes()
                .all(|it| it.is_ascii_alphanumeric() || b"_.".contains(&it))
                && !allowed_key.as_ref().is_ok_and(|it| it.is_match(name))
        });
        let all = self
            .patterns
            .iter()
            .flat_map(Pattern::examples)
            .map(str::to_owned);
        let all = all.chain(key.map(|name| format!("{name}=example")));
        let all = all.map(|it| {
            if is_allowed(&it) {
                it.replace("example.com", "example.net")
            } else {
                it
            }
        });
        all.filter(|it| self.masks && !is_allowed(it)).collect()
    }
}

/// The patterns are valid, and `oldest` is at least [`FIRST_RELEASE`].
pub fn generate(overlay: &str, sensitive: &Sensitive, oldest: &Version) -> Generated {
    let (id, release) = (format!("transform/{overlay}"), oldest.release());
    let stock = |counter| {
        let mut all = counter::components(overlay, counter, sensitive, release);
        if let Some(Value::Map(processors)) = all.get_mut("processors").filter(|_| sensitive.masks)
        {
            processors.insert(id.clone(), statements::masking(sensitive, release));
        }
        Value::Map(all)
    };
    let native = |counter| native::components(overlay, counter, sensitive);
    // Both engines share the counter, so that moving one family to another engine changes no other family's config.
    let fits_stock = sensitive.needs_native(oldest).is_none();
    let both = Value::List(
        [native(0)]
            .into_iter()
            .chain(fits_stock.then(|| stock(0)))
            .collect(),
    );
    let digest = Digest::of("muster.counter.v1", &[&both.canonical_bytes()]);
    let counter = u32::from_be_bytes(std::array::from_fn(|at| digest.as_bytes()[at]));
    let test = |value| LeakTest {
        value,
        except: unreachable(oldest).into_iter().map(str::to_owned).collect(),
        keeps: false,
    };
    Generated {
        counter,
        stock: (fits_stock && !sensitive.is_native()).then(|| stock(counter)),
        native: (!sensitive.is_stock()).then(|| native(counter)),
        insert: Vec::from_iter(sensitive.masks.then(|| Insertion {
            kind: Kind::Processor,
            id,
            pipelines: Signal::ALL.map(|it| it.name().to_owned()).into(),
            first: false,
        })),
        tests: sensitive.examples().into_iter().map(test).collect(),
    }
}

/// The fields that no stock processor of this version can edit, as a leak test names them.
fn unreachable(oldest: &Version) -> Vec<&'static str> {
    let exemplars = (oldest.release() < DEFAULT_RELEASE).then_some("metric.exemplar");
    ["span.link"].into_iter().chain(exemplars).collect()
}

/// The collector reads `$$` as `$`, and would take a user's `${…}` for a reference.
fn escape_references(text: &str) -> Value {
    text.replace('$', "$$").into()
}
