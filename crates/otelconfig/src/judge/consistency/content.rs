//! Content drift: the effective config against the delivered one, key by key, each with its origin.
//!
//! A collector reports what it decoded, not what it read: it resolves references, redacts secrets, expands shorthands and
//! omits some keys (`hostmetrics.scrapers`). Such values *cannot be compared*: they are neither equal nor different.
//!
//! Only a delivered key that is missing or changed is drift. The Supervisor, component defaults and the host's local
//! files all add keys; these are listed with their origin.

use std::collections::BTreeSet;
use std::fmt;

use crate::judge::consistency::Consistency;
use crate::read::model::{EXTENSIONS, Kind, PIPELINES};
use crate::read::redact::{is_marked, may_agree};
use crate::read::spelling::{is_quantity, is_unresolved, same_value, scalar};
use crate::value::{Map, Path, Segment, Value};

/// A config that was not delivered, and that differences may come from: another revision, for one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layer {
    /// What people call it.
    pub name: String,
    /// Its document.
    pub document: Value,
}

/// Where a key of the effective config comes from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Origin {
    /// What was delivered.
    #[display("what was delivered")]
    Delivered,
    /// The supervisor adds it to every config.
    #[display("the supervisor")]
    Supervisor,
    /// A component shows settings that it was not given: its defaults.
    #[display("the component's defaults")]
    Default,
    /// A config that is known.
    #[display("{_0}")]
    Layer(String),
    /// Nobody knows: edited by hand, or a local file.
    #[display("an unknown origin")]
    Unknown,
}

/// How a key differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sort {
    /// Delivered, and not there.
    Missing,
    /// There with another value.
    Changed,
    /// There, and not delivered.
    Extra,
    /// Redacted, resolved by the collector, or written in the component's own way: cannot be compared.
    NotComparable,
}

/// One key that is not as delivered.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Difference {
    /// Which.
    pub path: Path,
    /// How.
    pub sort: Sort,
    /// Where what is there comes from; for what is missing, that it was delivered.
    pub origin: Origin,
    /// As delivered.
    pub delivered: Option<Value>,
    /// As it runs.
    pub effective: Option<Value>,
}

/// Everything that is not as delivered, ordered by path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    found: Vec<Difference>,
    /// At least one delivered key was found unchanged.
    confirmed: bool,
}

/// Compares the merged delivered config with the effective one. `layers` are what else is known to be merged under it.
pub fn content(delivered: &Value, effective: &Value, layers: &[Layer]) -> Content {
    compare(delivered, effective, layers, false)
}

/// Finds the same drift and additions as [`content`], but may omit what cannot be compared. Much faster with generated masking.
pub fn essentials(delivered: &Value, effective: &Value) -> Content {
    compare(delivered, effective, &[], true)
}

fn compare(delivered: &Value, effective: &Value, layers: &[Layer], skips_equal: bool) -> Content {
    let mut compare = Compare {
        skips_equal,
        layers,
        found: Vec::new(),
        confirmed: false,
    };
    // A Supervisor reports an empty config until it has composed one.
    if !effective.is_blank() {
        compare.node(Some(delivered), Some(effective), &Path::root());
    }
    compare.found.sort();
    Content {
        found: compare.found,
        confirmed: compare.confirmed,
    }
}

struct Compare<'a> {
    skips_equal: bool,
    layers: &'a [Layer],
    found: Vec<Difference>,
    /// At least one delivered key was found unchanged.
    confirmed: bool,
}

impl Compare<'_> {
    fn node(&mut self, delivered: Option<&Value>, effective: Option<&Value>, path: &Path) {
        if self.skips_equal && self.confirmed && delivered == effective {
            return;
        }
        if is_injected(path) {
            if let Some(there) = effective {
                self.push(path, Sort::Extra, Origin::Supervisor, None, Some(there));
            }
            return;
        }
        if is_workload_setting(path) {
            if delivered.is_some() && delivered != effective {
                self.push(
                    path,
                    Sort::NotComparable,
                    Origin::Delivered,
                    delivered,
                    effective,
                );
            }
            return;
        }
        match (delivered, effective) {
            (Some(sent), there) if is_unresolved(sent) && (there.is_some() || !is_entry(path)) => {
                self.push(
                    path,
                    Sort::NotComparable,
                    Origin::Delivered,
                    Some(sent),
                    there,
                );
            }
            (Some(sent), Some(there)) if sent.is_blank() && there.is_blank() => {
                self.confirmed = true
            }
            (Some(Value::Null), Some(there)) => self.unset(there, path),
            (Some(Value::Map(sent)), Some(Value::Map(there))) => {
                self.confirmed |= is_entry(path);
                let keys: BTreeSet<&String> = sent.keys().chain(there.keys()).collect();
                for key in keys {
                    self.node(sent.get(key), there.get(key), &path.key(key));
                }
            }
            (Some(Value::Map(_)), Some(Value::Null)) => {
                self.node(delivered, Some(&Value::Map(Map::new())), path);
            }
            (Some(Value::List(sent)), Some(Value::List(there))) => self.list(sent, there, path),
            (Some(sent), Some(there)) => self.leaf(sent, there, path),
            (Some(sent), None) => {
                // Inside of a component a key may be decoded away (`scrapers`); a section or component may not.
                let sort = match within_component(path) {
                    true => Sort::NotComparable,
                    false => Sort::Missing,
                };
                if !sent.is_blank() || is_entry(path) {
                    self.push(path, sort, Origin::Delivered, Some(sent), None);
                }
            }
            (None, Some(there)) => self.extra(there, path),
            (None, None) => {}
        }
    }

    /// A bare key is an empty list or map, or asks for a component's default.
    fn unset(&mut self, there: &Value, path: &Path) {
        self.confirmed = true;
        match there {
            _ if within_component(path) => {}
            Value::List(there) => self.list(&[], there, path),
            _ => self.node(Some(&Value::Map(Map::new())), Some(there), path),
        }
    }

    fn list(&mut self, sent: &[Value], there: &[Value], path: &Path) {
        if *path == Path::of(EXTENSIONS) {
            self.extensions(sent, there, path);
            return;
        }
        let plain = sent.iter().chain(there).all(|item| scalar(item).is_some());
        let maps = sent
            .iter()
            .chain(there)
            .all(|item| item.as_map().is_some() || is_unresolved(item));
        // A component may replace an empty list with its default.
        let comparable = plain && !sent.is_empty() || !within_component(path);
        if (plain || maps) && sent.len() == there.len() {
            for (at, (sent, there)) in sent.iter().zip(there).enumerate() {
                self.node(Some(sent), Some(there), &path.index(at));
            }
        } else if sent != there {
            let (sent, there) = (Value::List(sent.into()), Value::List(there.into()));
            let (sort, origin) = match comparable {
                true => (Sort::Changed, self.origin(path, &there)),
                false => (Sort::NotComparable, Origin::Delivered),
            };
            self.push(path, sort, origin, Some(&sent), Some(&there));
        }
    }

    /// The supervisor joins this list with its own extension.
    fn extensions(&mut self, sent: &[Value], there: &[Value], path: &Path) {
        for item in sent.iter().filter(|item| !there.contains(item)) {
            let sort = if is_unresolved(item) {
                Sort::NotComparable
            } else {
                Sort::Missing
            };
            self.push(path, sort, Origin::Delivered, Some(item), None);
        }
        for item in there.iter().filter(|item| !sent.contains(item)) {
            let own = item.as_str() == Some("opamp");
            let origin = match own {
                true => Origin::Supervisor,
                false if sent.iter().any(is_unresolved) => Origin::Delivered,
                false => self.origin(path, item),
            };
            self.push(path, Sort::Extra, origin, None, Some(item));
        }
    }

    fn leaf(&mut self, sent: &Value, there: &Value, path: &Path) {
        let (Some(sent_text), Some(there_text)) = (scalar(sent), scalar(there)) else {
            if !within_component(path) && sent != there {
                let origin = self.origin(path, there);
                self.push(path, Sort::Changed, origin, Some(sent), Some(there));
            }
            return;
        };
        let read = sent_text.replace("$$", "$");
        let hidden = is_marked(&read) || is_marked(&there_text);
        let decoded = within_component(path);
        // Receivers add the leading slash to a URL path, and drop its query and fragment.
        let url_path = read.split(['?', '#']).next().unwrap_or_default();
        let rooted = (there_text == url_path || there_text.strip_prefix('/') == Some(url_path))
            && keys(path)
                .last()
                .is_some_and(|key| key.ends_with("url_path"));
        // The Supervisor's own report still has the escapes.
        let equal = sent_text == there_text
            || read == there_text
            || decoded && (rooted || same_value(&read, &there_text));
        let unknown = match hidden {
            true => may_agree(&read, &there_text) || may_agree(&sent_text, &there_text),
            false => !equal && decoded && is_recoded(sent, there),
        };
        if unknown {
            self.push(
                path,
                Sort::NotComparable,
                Origin::Delivered,
                Some(sent),
                Some(there),
            );
        } else if equal {
            self.confirmed = true;
        } else {
            let origin = self.origin(path, there);
            self.push(path, Sort::Changed, origin, Some(sent), Some(there));
        }
    }

    fn extra(&mut self, there: &Value, path: &Path) {
        if let Value::Map(map) = there
            && !map.is_empty()
            && (path.segments().len() < 2 || keys(path) == PIPELINES)
        {
            for (key, value) in map {
                self.node(None, Some(value), &path.key(key));
            }
            return;
        }
        if let Value::List(list) = there
            && *path == Path::of(EXTENSIONS)
        {
            self.extensions(&[], list, path);
            return;
        }
        if there.is_blank() && !is_entry(path) {
            return;
        }
        let origin = match within_component(path) {
            true => Origin::Default,
            false => self.origin(path, there),
        };
        self.push(path, Sort::Extra, origin, None, Some(there));
    }

    /// The last layer that says so.
    fn origin(&self, path: &Path, there: &Value) -> Origin {
        let says = |layer: &&Layer| {
            let found = layer.document.get(path);
            found == Some(there)
                || found
                    .and_then(Value::as_list)
                    .is_some_and(|l| l.contains(there))
        };
        let layer = self.layers.iter().rev().find(says);
        layer.map_or(Origin::Unknown, |layer| Origin::Layer(layer.name.clone()))
    }

    fn push(
        &mut self,
        path: &Path,
        sort: Sort,
        origin: Origin,
        delivered: Option<&Value>,
        effective: Option<&Value>,
    ) {
        self.found.push(Difference {
            path: path.clone(),
            sort,
            origin,
            delivered: delivered.cloned(),
            effective: effective.cloned(),
        });
    }
}

/// Components replace an empty string with their default, and print some enums as numbers.
fn is_recoded(sent: &Value, there: &Value) -> bool {
    sent.as_str()
        .is_some_and(|text| text.is_empty() || matches!(there, Value::Int(_)) && !is_quantity(text))
}

/// What the supervisor puts into every config: its own extension, and everything about the collector's own telemetry.
fn is_injected(path: &Path) -> bool {
    let keys = keys(path);
    matches!(keys[..], ["service", "telemetry"]) || matches!(keys[..], ["extensions", "opamp"])
}

/// A field of a bridged resource's spec other than its config. Kubernetes defaults, normalises and scales these.
fn is_workload_setting(path: &Path) -> bool {
    matches!(path.segments(), [Segment::Key(resource), Segment::Key(field)]
        if crate::read::bridge::is_key(resource) && field != "config")
}

/// The path of a whole component or pipeline.
fn is_entry(path: &Path) -> bool {
    match keys(path)[..] {
        [section, _] => Kind::of_section(section).is_some(),
        [service, section, _] => [service, section] == PIPELINES,
        _ => false,
    }
}

/// Inside of one component's settings.
fn within_component(path: &Path) -> bool {
    let keys = keys(path);
    keys.len() > 2 && Kind::of_section(keys[0]).is_some()
}

/// The keys within a collector's config, which a bridged resource has under `config`.
fn keys(path: &Path) -> Vec<&str> {
    fn key(segment: &Segment) -> &str {
        match segment {
            Segment::Key(key) => key,
            Segment::Index(_) => "",
        }
    }
    let segments = match path.segments() {
        [resource, _, config @ ..] if crate::read::bridge::is_key(key(resource)) => config,
        config => config,
    };
    segments.iter().map(key).collect()
}

// === impl Content ===

impl Content {
    /// Counts differences in these [unstable keys](super::unstable_keys) as not comparable. `keys` runs only on drift.
    #[must_use]
    pub fn ignoring(mut self, keys: impl FnOnce() -> BTreeSet<Path>) -> Self {
        if !self.is_drift() {
            return self;
        }
        let keys = keys();
        let keys: BTreeSet<&[Segment]> = keys.iter().map(Path::segments).collect();
        for found in self.found.iter_mut().filter(|found| found.is_drift()) {
            let is_unstable = |(leaf, _): &(Path, &Value)| {
                let path = [found.path.segments(), leaf.segments()].concat();
                (1..=path.len()).any(|end| keys.contains(&path[..end]))
            };
            if found
                .delivered
                .as_ref()
                .is_some_and(|sent| sent.leaves().iter().all(is_unstable))
            {
                (found.sort, found.origin) = (Sort::NotComparable, Origin::Delivered);
            }
        }
        self
    }

    /// Everything that is not as delivered, also what is nobody's fault.
    pub fn all(&self) -> &[Difference] {
        &self.found
    }

    /// What is drift: not what cannot be compared, nor what was added.
    pub fn differences(&self) -> impl Iterator<Item = &Difference> {
        self.found.iter().filter(|difference| difference.is_drift())
    }

    /// Components and pipelines that the host adds, usually from a local file.
    pub fn additions(&self) -> impl Iterator<Item = &Difference> {
        self.found.iter().filter(|found| {
            found.sort == Sort::Extra && matches!(found.origin, Origin::Unknown | Origin::Layer(_))
        })
    }

    /// The overall result.
    pub fn consistency(&self) -> Consistency {
        match (self.is_drift(), self.confirmed) {
            (true, _) => Consistency::Contradicts,
            (false, true) => Consistency::Agrees,
            (false, false) => Consistency::Unknown,
        }
    }

    /// Is there any drift?
    pub fn is_drift(&self) -> bool {
        self.differences().next().is_some()
    }
}

// === impl Difference ===

impl Difference {
    /// Is it drift?
    pub fn is_drift(&self) -> bool {
        matches!(self.sort, Sort::Missing | Sort::Changed)
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Difference {
            path,
            sort,
            origin,
            delivered,
            effective,
        } = self;
        match (sort, delivered, effective) {
            (Sort::NotComparable, ..) => write!(f, "{path} cannot be compared"),
            (Sort::Changed, Some(sent), Some(there)) => {
                write!(f, "{path} is {there} instead of {sent}, from {origin}")
            }
            (Sort::Extra, ..) => write!(f, "{path} was not delivered, from {origin}"),
            _ => write!(f, "{path} was delivered and is missing"),
        }
    }
}
