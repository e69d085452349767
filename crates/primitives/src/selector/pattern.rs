//! Globs and regular expressions in selectors. Both match the whole value, in linear time.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use regex::bytes::{Regex, RegexBuilder};

use super::term::{Quoted, Shown};
use derive_more::Display;
use serde::{Deserialize, Serialize};

/// Memory limit of one compiled pattern. Never lower it: stored selectors must keep compiling.
const COMPILED_BYTES_MAX: usize = 256 << 10;

/// A compiled pattern. Two patterns are equal if they were written the same way.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Source", into = "Source")]
pub struct Pattern {
    source: Source,
    compiled: Arc<Regex>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Source {
    Regex(String),
    AnyOf(BTreeSet<Operand>),
}

/// A value after `=`, `!=`, `in` or `notin`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
pub(super) enum Operand {
    #[display("{}", Shown(_0))]
    Literal(String),
    /// Unquoted, with `*` or `?` in it.
    #[display("{_0}")]
    Glob(String),
}

impl From<Pattern> for Source {
    fn from(pattern: Pattern) -> Self {
        pattern.source
    }
}

impl TryFrom<Source> for Pattern {
    type Error = String;

    fn try_from(source: Source) -> Result<Self, String> {
        match source {
            Source::Regex(text) => Pattern::regex(text),
            Source::AnyOf(operands) => Pattern::any_of(operands),
        }
    }
}

impl Pattern {
    pub(super) fn regex(text: String) -> Result<Self, String> {
        // Compiled unanchored first, because `a)|(b` is only valid once it has escaped the anchors.
        compile(&text)?;
        Self::anchored(&text.clone(), Source::Regex(text))
    }

    pub(super) fn any_of(operands: BTreeSet<Operand>) -> Result<Self, String> {
        let alternatives: Vec<String> = operands.iter().map(Operand::to_regex).collect();
        Self::anchored(&alternatives.join("|"), Source::AnyOf(operands))
    }

    /// `None` if it is too complex.
    pub fn glob(text: String) -> Option<Self> {
        Self::any_of(BTreeSet::from([Operand::Glob(text)])).ok()
    }

    /// The same list with each operand replaced by its `spellings`. A regular expression stays as it is.
    pub(super) fn respelled(&self, spellings: impl Fn(&Operand) -> Vec<Operand>) -> Self {
        match &self.source {
            Source::AnyOf(operands) => Self::any_of(operands.iter().flat_map(spellings).collect())
                .unwrap_or_else(|_| self.clone()),
            Source::Regex(_) => self.clone(),
        }
    }

    fn anchored(regex: &str, source: Source) -> Result<Self, String> {
        let compiled = Arc::new(compile(&format!("^(?:{regex})$"))?);
        Ok(Pattern { source, compiled })
    }

    /// Roughly the memory that it takes. The regex crate tells only whether a pattern fits a limit.
    pub fn compiled_bytes(&self) -> usize {
        let fits = |limit: &usize| compile_within(self.compiled.as_str(), *limit).is_ok();
        let limit = [2 << 10, 8 << 10, 32 << 10].into_iter().find(fits);
        // One automaton for each direction, and a table for capture groups.
        3 * limit.unwrap_or(COMPILED_BYTES_MAX)
    }

    pub fn matches(&self, value: &str) -> bool {
        self.compiled.is_match(value.as_bytes())
    }

    /// The operator and the pattern in canonical form.
    pub(super) fn text(&self, negated: bool) -> String {
        let operator = |plain, negation| if negated { negation } else { plain };
        match &self.source {
            Source::Regex(text) => format!("{} {}", operator("=~", "!~"), Quoted(text)),
            Source::AnyOf(operands) => {
                let operands: Vec<String> = operands.iter().map(Operand::to_string).collect();
                match operands.as_slice() {
                    [one] => format!("{} {one}", operator("=", "!=")),
                    all => format!("{} ({})", operator("in", "notin"), all.join(", ")),
                }
            }
        }
    }
}

fn compile(regex: &str) -> Result<Regex, String> {
    compile_within(regex, COMPILED_BYTES_MAX)
}

/// Without Unicode classes `\w` and `\d` are ASCII, as in PromQL, and compile to a few states.
fn compile_within(regex: &str, bytes_max: usize) -> Result<Regex, String> {
    let compiled = RegexBuilder::new(regex)
        .unicode(false)
        .dot_matches_new_line(true)
        .size_limit(bytes_max)
        .dfa_size_limit(COMPILED_BYTES_MAX)
        .build();
    compiled.map_err(|error| match error {
        regex::Error::Syntax(report) => {
            let cause = report.lines().last().unwrap_or_default();
            format!(
                "invalid regular expression: {}",
                cause.trim_start_matches("error: ")
            )
        }
        _ => "the pattern is too complex; use fewer or smaller repetitions".to_owned(),
    })
}

impl Operand {
    pub(super) fn literal(&self) -> Option<String> {
        match self {
            Operand::Literal(text) => Some(text.clone()),
            Operand::Glob(_) => None,
        }
    }

    fn to_regex(&self) -> String {
        match self {
            Operand::Literal(text) => regex::escape(text),
            Operand::Glob(glob) => regex::escape(glob)
                .replace(r"\*", ".*")
                .replace(r"\?", "(?u:.)"),
        }
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Eq for Pattern {}

impl Ord for Pattern {
    fn cmp(&self, other: &Self) -> Ordering {
        self.source.cmp(&other.source)
    }
}

impl PartialOrd for Pattern {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Pattern {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.source.hash(state);
    }
}
