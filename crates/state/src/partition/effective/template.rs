//! A reported config with holes where two reports have had different words.
//!
//! A report that equals a template outside its holes has the same structure, so only the scalars with holes have to be
//! read. Each of them is redacted as it would be in the whole document, before any part of it is kept.

use std::ops::Range;
use std::sync::Arc;

use otelconfig::read::redact::ScalarRule;
use otelconfig::read::sharing::{Scalar, names_the_host};
use otelconfig::value::{Path, Segment, Value};
use primitives::digest::Digest;

use super::compressed::Compressed;
use super::{Reporter, words};
use crate::partition::body::{self, PLACEHOLDER};

pub(super) const HOLES_MAX: usize = 64;

/// With a number and a `z`, a word by which a place in a text is found again after parsing or printing.
const MARKER: &str = "zqhole";

pub(super) struct Template {
    /// Covers the text outside the holes.
    pub id: Digest,
    /// One report, with its secrets. It never leaves memory.
    report: Compressed,
    /// In order.
    holes: Vec<Range<usize>>,
    scalars: Vec<Pattern>,
}

/// A scalar that contains holes.
struct Pattern {
    path: Path,
    rule: ScalarRule,
    names_the_host: bool,
    /// Each hole's index with the text before it.
    parts: Vec<(String, usize)>,
    end: String,
}

/// One report's scalars with holes, in the order of the template's.
pub(super) struct Filled {
    /// Reports with the same key have the same body, and compare with the agent's delivery alike.
    pub key: Digest,
    /// What the placeholders stand for.
    pub values: Vec<String>,
    redacted: Vec<Value>,
    /// As the body has them.
    shared: Vec<String>,
}

impl Template {
    /// A template without holes, from which others can be made.
    pub fn of(text: &str, id: Digest) -> Option<Self> {
        if text.contains(MARKER) {
            return None;
        }

        Some(Template {
            id,
            report: Compressed::of(text)?,
            holes: vec![],
            scalars: vec![],
        })
    }

    pub fn bytes(&self) -> usize {
        self.report.bytes()
    }

    pub fn holes(&self) -> usize {
        self.holes.len()
    }

    /// The holes that this template needs to match `text` too. `None` if it has all of them, or cannot have them.
    pub fn holes_for(&self, text: &str) -> Option<Vec<Range<usize>>> {
        let mut holes = words::differences(&self.report.text()?, text, HOLES_MAX)?;
        holes.extend(self.holes.iter().cloned());
        holes.sort_by_key(|it| (it.start, it.end));
        holes.dedup();
        let are_apart = holes.windows(2).all(|it| it[0].end < it[1].start);
        (are_apart && (self.holes.len() + 1..=HOLES_MAX).contains(&holes.len())).then_some(holes)
    }

    /// Parses the text with a marker in each hole. `None` unless all of them end up in settings that can be read alone.
    pub fn with_holes(&self, holes: Vec<Range<usize>>) -> Option<Self> {
        let (mut marked, report) = (String::new(), self.report.text()?);
        for (at, piece) in pieces(&report, &holes).enumerate() {
            marked.extend([piece, &marker(at)]);
        }
        marked.truncate(marked.len() - marker(holes.len()).len());
        let document = proto::yaml::parse(&marked).ok()?;
        let mut scalars = Vec::new();
        for (path, leaf) in document.leaves() {
            let is_marked = |it: &Segment| matches!(it, Segment::Key(key) if key.contains(MARKER));
            if path.segments().iter().any(is_marked) {
                return None;
            }
            if let Some(text) = leaf.as_str().filter(|it| it.contains(MARKER)) {
                Scalar::at(&path, &Value::Null)?;
                scalars.push(Pattern::of(&document, path, text, holes.len())?);
            }
        }
        let is_found = |hole| scalars.iter().any(|it| it.holes().any(|it| it == hole));
        // Aliases can repeat a hole.
        let count: usize = scalars.iter().map(|it| it.parts.len()).sum();
        ((0..holes.len()).all(is_found) && count <= 2 * HOLES_MAX).then(|| Template {
            id: Digest::of("muster.template.v1", &[marked.as_bytes()]),
            report: self.report.clone(),
            holes,
            scalars,
        })
    }

    /// The words in the holes. `None` if there are none, or if the text differs anywhere else.
    pub fn words<'t>(&self, text: &'t str) -> Option<Vec<&'t str>> {
        if self.holes.is_empty() {
            return None;
        }

        let (mut rest, mut found) = (text, Vec::with_capacity(self.holes.len()));
        let report = self.report.text()?;
        for piece in pieces(&report, &self.holes) {
            rest = rest.strip_prefix(piece)?;
            if found.len() < self.holes.len() {
                let word = words::first(rest.as_bytes())?;
                rest = &rest[word.len()..];
                found.push(word);
            }
        }
        rest.is_empty().then_some(found)
    }

    /// What each scalar with holes is to an agent that was sent `delivered`.
    pub fn classify(&self, delivered: &Value) -> Option<Arc<[Scalar]>> {
        let scalars = self.scalars.iter();
        scalars.map(|it| Scalar::at(&it.path, delivered)).collect()
    }

    /// `None` if the text does not match, or if a word may change its scalar's type.
    pub fn fill(&self, text: &str, classes: &[Scalar], agent: &Reporter<'_>) -> Option<Filled> {
        let words = self.words(text)?;
        let (mut values, mut redacted, mut shared) = (Vec::new(), Vec::new(), Vec::new());
        let mut key = [self.id.as_bytes(), &[agent.mask.cache_key()][..]].concat();
        for (pattern, class) in self.scalars.iter().zip(classes) {
            let reported = self.scalar(pattern, &words)?;
            let mut scalar = reported.clone();
            agent.mask.hide_in_value(&mut scalar);
            let scalar = pattern.rule.redact(&scalar);
            let is_kept = |word: &str| {
                pattern.holes().any(|hole| words[hole] == word)
                    && class.is_kept_with_agent(
                        word,
                        pattern.names_the_host || agent.own.contains(&word),
                    )
            };
            let printed = share(&scalar.to_string(), is_kept, &mut values, agent.values_max)?;
            // A printed scalar has no line break.
            key.extend([printed.as_bytes(), b"\n"].concat());
            if *class == Scalar::Delivered {
                // Two secrets look alike once they are redacted, but only one may be what was delivered.
                key.extend(reported.to_string().bytes());
            }
            key.push(b'\n');
            redacted.push(scalar);
            shared.push(printed);
        }
        Some(Filled {
            key: Digest::of("muster.filled.v1", &[&key]),
            values,
            redacted,
            shared,
        })
    }

    /// The body for a report, given the redacted result of its full parse. `None` if that disagrees with `filled`.
    pub fn body(&self, mut config: Value, filled: &Filled) -> Option<String> {
        for (at, (pattern, expected)) in self.scalars.iter().zip(&filled.redacted).enumerate() {
            let leaf = leaf_mut(&mut config, pattern.path.segments())?;
            if std::mem::replace(leaf, marker(at).into()) != *expected {
                return None;
            }
        }
        let printed = proto::yaml::to_yaml(&config);
        let (parts, end) = split(&printed, filled.shared.len())?;
        let parts = parts
            .iter()
            .flat_map(|(before, at)| [before.as_str(), &filled.shared[*at]]);
        Some(parts.chain([end.as_str()]).collect())
    }

    /// What a parser would read with these words in the holes.
    fn scalar(&self, pattern: &Pattern, words: &[&str]) -> Option<Value> {
        let parts = pattern.parts.iter();
        let parts = parts.flat_map(|(before, hole)| [before.as_str(), words[*hole]]);
        let text: String = parts.chain([pattern.end.as_str()]).collect();
        if words::is_plain_string(&text) {
            return Some(text.into());
        }
        let hole = pattern.holes().next().filter(|it| words[*it] == text)?;
        let report = self.report.text()?;
        let before = &report[..self.holes[hole].start];
        if [": \"", ": '", "- \"", "- '"]
            .iter()
            .any(|it| before.ends_with(it))
        {
            return Some(text.into());
        }
        let is_bare = before.ends_with(": ") || before.ends_with("- ");
        let number = text
            .parse()
            .ok()
            .filter(|_| is_bare && !text.starts_with('0'));
        number.map(Value::Int)
    }
}

impl Pattern {
    fn of(document: &Value, path: Path, marked: &str, holes: usize) -> Option<Self> {
        let (parts, end) = split(marked, holes)?;
        Some(Pattern {
            rule: ScalarRule::at(document, &path)?,
            names_the_host: names_the_host(document, &path),
            path,
            parts,
            end,
        })
    }

    fn holes(&self) -> impl Iterator<Item = usize> {
        self.parts.iter().map(|(_, hole)| *hole)
    }
}

fn marker(number: usize) -> String {
    format!("{MARKER}{number}z")
}

/// Each marker's number with the text before it, and the text after the last. Escapes can spell a marker that is not ours.
fn split(marked: &str, markers: usize) -> Option<(Vec<(String, usize)>, String)> {
    let (mut parts, mut rest) = (Vec::new(), marked);
    while let Some((before, after)) = rest.split_once(MARKER) {
        let (number, after) = after.split_once('z')?;
        let number = number.parse().ok().filter(|it| *it < markers)?;
        parts.push((before.to_owned(), number));
        rest = after;
    }
    Some((parts, rest.to_owned()))
}

/// The texts before, between and after the holes.
fn pieces<'t>(text: &'t str, holes: &'t [Range<usize>]) -> impl Iterator<Item = &'t str> {
    let starts = [0].into_iter().chain(holes.iter().map(|it| it.end));
    let ends = holes.iter().map(|it| it.start).chain([text.len()]);
    starts.zip(ends).map(|(start, end)| &text[start..end])
}

/// A printed scalar with placeholders for the words that `is_kept` selects, which are added to `values`.
fn share(
    printed: &str,
    is_kept: impl Fn(&str) -> bool,
    values: &mut Vec<String>,
    values_max: usize,
) -> Option<String> {
    if printed.contains(PLACEHOLDER) {
        return None;
    }
    let mut replace = |value: &str| match values.iter().position(|it| it == value) {
        Some(at) => body::placeholder(at),
        None if values.len() >= values_max => value.to_owned(),
        None => {
            values.push(value.to_owned());
            body::placeholder(values.len() - 1)
        }
    };
    // Whether a word needs quotes depends on its first character, so they belong to the value.
    if is_kept(printed.trim_matches('"')) {
        return Some(replace(printed));
    }
    let (mut shared, mut rest) = (String::new(), printed);
    while let Some(next) = rest.chars().next() {
        let word = words::first(rest.as_bytes());
        let length = word.map_or(next.len_utf8(), str::len);
        match word.filter(|it| is_kept(it)) {
            Some(word) => shared += &replace(word),
            None => shared += &rest[..length],
        }
        rest = &rest[length..];
    }
    Some(shared)
}

fn leaf_mut<'v>(document: &'v mut Value, path: &[Segment]) -> Option<&'v mut Value> {
    path.iter()
        .try_fold(document, |node, segment| match (node, segment) {
            (Value::Map(map), Segment::Key(key)) => map.get_mut(key),
            (Value::List(list), Segment::Index(at)) => list.get_mut(*at),
            _ => None,
        })
}
