//! The tree of a YAML or JSON document.
//!
//! What it is not: a parser (that is `proto::yaml`), nor a faithful copy of the text: comments, anchors, key order and
//! the spelling of scalars are gone.
//!
//! Invariants: equality is total and agrees with the order; floats compare by their bits, so a NaN equals itself and
//! `-0.0` is not `0.0`; `1` and `1.0` are different values. Functions that walk a tree recurse: the parser bounds the
//! depth (64).

use std::collections::BTreeMap;
use std::fmt;

use derive_more::From;
use serde::{Deserialize, Serialize};

pub use path::{Path, Segment};

pub mod build;
mod canonical;
mod path;
mod text;

/// The map of a document, ordered by key.
pub type Map = BTreeMap<String, Value>;

/// One node of a document.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize, From)]
pub enum Value {
    #[default]
    Null,
    Bool(bool),
    Int(i64),
    Float(Float),
    #[from(String, &str)]
    String(String),
    List(Vec<Value>),
    Map(Map),
}

/// A float with a total order (IEEE 754 `totalOrder`).
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Float(f64);

// === impl Float ===

impl Float {
    pub const fn new(value: f64) -> Self {
        Self(value)
    }

    pub const fn get(self) -> f64 {
        self.0
    }
}

impl PartialEq for Float {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Float {}

impl PartialOrd for Float {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Float {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.0.total_cmp(&other.0)
    }
}

// === impl Value ===

impl Value {
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self {
            Some(text)
        } else {
            None
        }
    }

    pub fn as_map(&self) -> Option<&Map> {
        if let Self::Map(map) = self {
            Some(map)
        } else {
            None
        }
    }

    pub fn as_list(&self) -> Option<&[Value]> {
        if let Self::List(list) = self {
            Some(list)
        } else {
            None
        }
    }

    pub fn is_null(&self) -> bool {
        *self == Self::Null
    }

    /// Null, or a map or list without entries. An empty string is a value.
    pub fn is_blank(&self) -> bool {
        match self {
            Self::Map(map) => map.is_empty(),
            Self::List(list) => list.is_empty(),
            other => other.is_null(),
        }
    }

    /// True for a list or a map.
    pub fn is_container(&self) -> bool {
        matches!(self, Self::List(_) | Self::Map(_))
    }

    /// What kind of node this is, for messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Null => "nothing",
            Self::Bool(_) => "a boolean",
            Self::Int(_) | Self::Float(_) => "a number",
            Self::String(_) => "a string",
            Self::List(_) => "a list",
            Self::Map(_) => "a map",
        }
    }

    /// The node under `keys`, from map to map; `None` where a key is missing or a node on the way is no map.
    pub fn at(&self, keys: &[&str]) -> Option<&Value> {
        keys.iter()
            .try_fold(self, |node, key| node.as_map()?.get(*key))
    }

    /// The items of the list at these keys, or none if no list is there.
    pub fn list_at(&self, keys: &[&str]) -> &[Value] {
        self.at(keys).and_then(Value::as_list).unwrap_or_default()
    }

    /// The node at `path`, through maps and lists.
    pub fn get(&self, path: &Path) -> Option<&Value> {
        path.segments()
            .iter()
            .try_fold(self, |node, segment| match segment {
                Segment::Key(key) => node.as_map()?.get(key),
                Segment::Index(index) => node.as_list()?.get(*index),
            })
    }

    pub fn at_mut(&mut self, keys: &[&str]) -> Option<&mut Value> {
        self.get_mut(&Path::of(keys.iter().copied()))
    }

    pub fn get_mut(&mut self, path: &Path) -> Option<&mut Value> {
        self.node_mut(path.segments())
    }

    pub(crate) fn node_mut(&mut self, path: &[Segment]) -> Option<&mut Value> {
        path.iter()
            .try_fold(self, |node, segment| match (node, segment) {
                (Value::Map(map), Segment::Key(key)) => map.get_mut(key),
                (Value::List(items), Segment::Index(index)) => items.get_mut(*index),
                _ => None,
            })
    }

    /// Every leaf with its path, in document order. A scalar is a leaf, and so is an empty list or map.
    pub fn leaves(&self) -> Vec<(Path, &Value)> {
        let mut found = Vec::new();
        collect(self, Path::root(), &mut found);
        found
    }

    /// Every string, in document order. Unlike [`Value::leaves`], this builds no paths.
    pub fn strings(&self) -> Vec<&str> {
        let (mut found, mut pending) = (Vec::new(), vec![self]);
        while let Some(node) = pending.pop() {
            match node {
                Self::List(list) => pending.extend(list.iter().rev()),
                Self::Map(map) => pending.extend(map.values().rev()),
                scalar => found.extend(scalar.as_str()),
            }
        }
        found
    }

    /// Nesting: 0 for a scalar, 1 for an empty or flat list or map.
    pub fn depth(&self) -> usize {
        match self {
            Self::List(list) => 1 + list.iter().map(Self::depth).max().unwrap_or(0),
            Self::Map(map) => 1 + map.values().map(Self::depth).max().unwrap_or(0),
            _ => 0,
        }
    }

    /// Appends what [`fmt::Display`] writes, without its dynamic call for each escape.
    pub fn push_to(&self, out: &mut String) {
        let _ = text::write(self, out); // writing to a string cannot fail
    }

    /// Bytes that are equal exactly if the values are: a tag and a length before everything of variable size.
    /// Made for hashing; the form is frozen by a test.
    pub fn canonical_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        canonical::encode(self, &mut out);
        out
    }

    /// Only for bytes that [`Value::canonical_bytes`] made, since it does not limit their depth.
    pub fn from_canonical_bytes(mut bytes: &[u8]) -> Option<Value> {
        canonical::decode(&mut bytes)
    }
}

impl fmt::Display for Value {
    /// One line of flow YAML (`{a: 1, b: [x, "y z"]}`), for messages and diffs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        text::write(self, f)
    }
}

fn collect<'a>(node: &'a Value, path: Path, found: &mut Vec<(Path, &'a Value)>) {
    match node {
        Value::List(list) if !list.is_empty() => {
            for (index, item) in list.iter().enumerate() {
                collect(item, path.index(index), found);
            }
        }
        Value::Map(map) if !map.is_empty() => {
            for (key, item) in map {
                collect(item, path.key(key), found);
            }
        }
        leaf => found.push((path, leaf)),
    }
}

#[cfg(test)]
mod builders;
#[cfg(test)]
pub(crate) mod testing;

#[cfg(test)]
mod tests;
