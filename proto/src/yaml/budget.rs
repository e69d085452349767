//! The limits for new input, which count what a text becomes once its aliases and `a::b` keys are expanded.
//!
//! They can change between releases, so stored text is read with [`super::parse`] instead.

use otelconfig::value::{Map, Value};

use super::{DEPTH_MAX, Error, Limits, REPLAYED_MAX, documents, single};

/// Keys and values in one text.
pub(super) const NODES_MAX: usize = 100_000;
/// The weight of one text, and of the texts of one family together.
const WEIGHT_MAX: usize = 16 << 20;
/// Typical YAML weighs 16 times its text, and compact flow style 60 times. Weight beyond this ratio is excess.
const WEIGHT_PER_BYTE: usize = 128;
/// The excess of all texts together. It stops many small texts that each stay within their own limit.
const EXCESS_MAX: usize = 16 << 20;
/// The excess of a text whose aliases repeat more values than it has bytes. Merge keys or a syntax error can leave no tree to weigh.
const REPLAY_EXCESS: usize = 1 << 20;

const VALUE_BYTES: usize = 192;
/// One node of a B-tree, which even a map with one entry takes.
const MAP_BYTES: usize = 640;
/// What each step of a path takes, beyond those that [`VALUE_BYTES`] covers.
const STEP_BYTES: usize = 64;
const STEPS_COVERED: usize = 16;

/// Reads the texts of one request, file or report.
#[derive(Debug)]
pub struct Budget {
    nodes_max: usize,
    weight_max: usize,
    excess: usize,
}

/// Of one or more texts, after expansion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    pub values: usize,
    /// Of all strings.
    pub text_bytes: usize,
    /// Estimated bytes of the tree, and of one message with the path of each value.
    pub weight: usize,
    keys: usize,
    excess: usize,
}

/// Where a value is.
#[derive(Clone, Copy, Default)]
struct Place {
    depth: usize,
    /// Of its path and the names on it.
    bytes: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Budget {
            nodes_max: NODES_MAX,
            weight_max: WEIGHT_MAX,
            excess: 0,
        }
    }
}

impl Budget {
    /// An agent reports its family's config together with overlays, local files and defaults.
    pub fn for_report() -> Self {
        Budget {
            nodes_max: 2 * NODES_MAX,
            weight_max: 2 * WEIGHT_MAX,
            excess: 0,
        }
    }

    /// Reads one document, like [`super::parse`].
    pub fn read(&mut self, text: &str) -> Result<(Value, Size), Error> {
        let (documents, size) = self.read_all(text)?;
        Ok((single(documents)?, size))
    }

    /// Reads all documents, in order. Empty ones are left out.
    pub fn read_all(&mut self, text: &str) -> Result<(Vec<Value>, Size), Error> {
        self.spend(0)?;
        let nodes = self.nodes_max;
        let parse = |replayed| documents(text, Limits { nodes, replayed });
        let documents = match parse(text.len().min(REPLAYED_MAX)) {
            Err(Error::Aliases) => self.spend(REPLAY_EXCESS).and_then(|()| parse(REPLAYED_MAX)),
            parsed => parsed,
        }?;
        let mut size = Size::default();
        for document in &documents {
            size.add_value(document, Place::default())?;
        }
        size.excess = size.weight.saturating_sub(WEIGHT_PER_BYTE * text.len());
        let spent = self.spend(size.excess);
        if size.keys + size.values > nodes {
            return Err(Error::TooManyNodes { limit: nodes });
        }
        self.check(size).and(spent)?;
        Ok((documents, size))
    }

    /// Checks the sum of texts that are in memory together.
    pub fn check(&self, size: Size) -> Result<(), Error> {
        match size.weight <= self.weight_max {
            true => Ok(()),
            false => Err(Error::TooHeavy),
        }
    }

    /// Counts further copies of texts that were read, such as one for each row of variables.
    pub fn repeat(&mut self, size: Size, copies: usize) -> Result<(), Error> {
        self.spend(size.excess.saturating_mul(copies))
    }

    fn spend(&mut self, excess: usize) -> Result<(), Error> {
        self.excess = self.excess.saturating_add(excess);
        match self.excess <= EXCESS_MAX {
            true => Ok(()),
            false => Err(Error::Excess),
        }
    }
}

impl Size {
    /// If the message about each value also has this many bytes, such as a file name.
    #[must_use]
    pub fn quoting(self, bytes: usize) -> Self {
        Size {
            weight: self.weight + self.values * bytes,
            ..self
        }
    }

    fn add_value(&mut self, value: &Value, place: Place) -> Result<(), Error> {
        self.add_node(place);
        match value {
            Value::String(text) => {
                self.text_bytes += text.len();
                // Each reference is listed with its path.
                let references = text.matches("${").count().saturating_sub(1);
                self.weight += text.len() + references * (place.bytes + place.depth * STEP_BYTES);
                Ok(())
            }
            Value::List(list) => list
                .iter()
                .try_for_each(|it| self.add_value(it, place.below("")?)),
            Value::Map(map) => self.add_entries(map, place),
            _ => Ok(()),
        }
    }

    /// Keys are split inside lists too, because a list of Kubernetes objects can hold a config.
    fn add_entries(&mut self, map: &Map, mut place: Place) -> Result<(), Error> {
        self.weight += MAP_BYTES;
        place.bytes += map.get("name").and_then(Value::as_str).map_or(0, str::len);
        let mut previous = "";
        for (key, value) in map {
            let (mut place, mut start) = (place, 0);
            for (end, separator) in key.match_indices("::") {
                place = place.below(&key[start..end])?;
                start = end + separator.len();
                // Keys are sorted, so those that share a map are adjacent.
                if !previous.starts_with(&key[..start]) {
                    self.add_node(place);
                    self.weight += MAP_BYTES;
                    self.keys += 1;
                }
            }
            self.add_value(value, place.below(&key[start..])?)?;
            self.keys += 1;
            previous = key;
        }
        Ok(())
    }

    fn add_node(&mut self, place: Place) {
        self.values += 1;
        self.weight +=
            VALUE_BYTES + place.bytes + place.depth.saturating_sub(STEPS_COVERED) * STEP_BYTES;
    }
}

impl std::ops::AddAssign for Size {
    fn add_assign(&mut self, other: Size) {
        self.values += other.values;
        self.text_bytes += other.text_bytes;
        self.weight += other.weight;
        self.keys += other.keys;
        self.excess += other.excess;
    }
}

impl Place {
    fn below(self, key: &str) -> Result<Place, Error> {
        match self.depth < DEPTH_MAX {
            true => Ok(Place {
                depth: self.depth + 1,
                bytes: self.bytes + key.len(),
            }),
            false => Err(Error::TooDeep),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::yaml::parse;

    fn size(text: &str) -> Result<Size, Error> {
        Budget::default().read(text).map(|(_, size)| size)
    }

    fn keys(count: usize, rest: &str) -> String {
        (0..count).map(|n| format!("k{n}{rest}\n")).collect()
    }

    #[test]
    fn every_spelling_of_a_tree_has_the_same_size() {
        let [nested, joined, aliased] = [
            "{a: {b: {c: x, d: x}}, e: {c: x, d: x}}",
            "{a::b::c: x, a::b::d: x, e::c: x, e::d: x}",
            "{a::b: &m {c: x, d: x}, e: {<<: *m}}",
        ]
        .map(|it| size(it).unwrap());
        assert_eq!((nested.keys, nested.values, nested.text_bytes), (7, 8, 4));
        assert_eq!([joined, aliased], [nested; 2]);
    }

    #[test]
    fn what_expands_too_far_is_refused_as_input_and_stays_readable_as_stored_text() {
        let nodes = || Error::TooManyNodes { limit: 100_000 };
        let joined = |levels| "::a".repeat(levels) + ": 1";
        let nested = |inner: &str| format!(": {}{inner}{}", "{a: ".repeat(50), "}".repeat(50));
        for (text, expected) in [
            (keys(5_000, &joined(55)), nodes()),
            (keys(500, &joined(55)), Error::TooHeavy),
            (keys(3_500, &nested("1")), nodes()),
            (
                keys(1, &nested(&format!("[{}]", "1,".repeat(10_000)))),
                Error::TooHeavy,
            ),
            (
                format!("m: &m [{{k{}}}]\n{}", joined(55), keys(5_000, ": *m")),
                nodes(),
            ),
            (keys(1, &joined(64)), Error::TooDeep),
            (
                keys(1, &nested(&format!("{{k{}}}", joined(20)))),
                Error::TooDeep,
            ),
            (
                format!("? {}\n: {}", "k".repeat(9_000), "${var:a}".repeat(9_000)),
                Error::TooHeavy,
            ),
        ] {
            assert_eq!(size(&text), Err(expected), "{text:.80}");
            assert!(parse(&text).is_ok());
        }
        assert!(size(&keys(1, &joined(63))).is_ok());
    }

    #[test]
    fn small_texts_share_a_limit_for_what_expansion_adds() {
        let admitted = |text: &str| {
            let mut budget = Budget::default();
            (0..100)
                .take_while(|_| budget.read(text) != Err(Error::Excess))
                .count()
        };
        assert_eq!(admitted(&keys(100, &("::a".repeat(55) + ": 1"))), 2);
        let broken = format!(
            "a: &a [{}]\nb: [{}]\nc: }}",
            "1,".repeat(50),
            "*a,".repeat(50)
        );
        assert_eq!(admitted(&broken), 16);
        assert_eq!(admitted(&keys(200, ": {tls: {insecure: true}}")), 100);
    }

    #[test]
    fn a_large_ordinary_config_is_accepted() {
        let receiver = ":\n  endpoint: localhost:4317\n  interval: 30s\n  tls:\n    insecure: true";
        assert_eq!(size(&keys(7_000, receiver)).unwrap().values, 35_001);
    }
}
