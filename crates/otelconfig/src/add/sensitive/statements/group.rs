//! A group of OTTL statements, and the fields that it can reach.

use crate::add::sensitive::Sensitive;
use crate::add::sensitive::escape_references;
use crate::value::{Map, Value};

/// The fields that one OTTL context edits.
pub(super) struct Level {
    pub context: &'static str,
    pub texts: &'static [&'static str],
    /// The first one carries the mark.
    pub maps: &'static [&'static str],
}

pub(super) const SCOPE: Level = Level {
    context: "scope",
    texts: &[
        "scope.name",
        "scope.version",
        "scope.schema_url",
        "resource.schema_url",
    ],
    maps: &["scope.attributes", "resource.attributes"],
};
/// Without the body, which can have any type.
pub(super) const LOG: Level = Level {
    context: "log",
    texts: &["log.severity_text", "log.event_name"],
    maps: &["log.attributes"],
};
pub(super) const SPAN: Level = Level {
    context: "span",
    texts: &["span.name", "span.status.message", "span.trace_state"],
    maps: &["span.attributes"],
};
pub(super) const SPAN_EVENT: Level = Level {
    context: "spanevent",
    texts: &["spanevent.name"],
    maps: &["spanevent.attributes"],
};
pub(super) const DATA_POINT: Level = Level {
    context: "datapoint",
    texts: &["metric.name", "metric.description", "metric.unit"],
    maps: &["datapoint.attributes", "metric.metadata"],
};
pub(super) const EXEMPLAR: Level = Level {
    context: "exemplar",
    texts: &[],
    maps: &["exemplar.filtered_attributes"],
};

/// Statements that run on each record of one level.
pub(super) struct Group<'a> {
    pub level: &'static Level,
    pub sensitive: &'a Sensitive,
    /// The oldest collector release that must run it.
    pub oldest: (u64, u64),
    pub condition: Option<String>,
    pub statements: Vec<String>,
}

impl Group<'_> {
    pub(super) fn cache(&self) -> String {
        format!("{}.cache", self.level.context)
    }

    /// It lasts for one record. A statement that reads an unset variable does nothing.
    pub(super) fn variable(&self, name: &str) -> String {
        format!("{}[\"{name}\"]", self.cache())
    }

    pub(super) fn add(&mut self, statement: String) {
        self.statements.push(statement);
    }

    pub(super) fn replace(&mut self, text: &str, regex: &str, with: &str) {
        self.add(format!(
            "replace_pattern({text}, {}, \"{with}\")",
            quoted(regex)
        ));
    }

    pub(super) fn finish(self) -> Value {
        let list = |all: &[String]| {
            Value::List(
                all.iter()
                    .map(|it| escape_references(&compact(it)))
                    .collect(),
            )
        };
        let mut group = Map::from([
            ("context".to_owned(), self.level.context.into()),
            ("statements".to_owned(), list(&self.statements)),
        ]);
        group.extend(
            self.condition
                .map(|it| ("conditions".to_owned(), list(&[it]))),
        );
        Value::Map(group)
    }
}

/// Removes the spaces after commas and around comparisons. The collector lexes a statement four times when it starts, and a
/// space is its slowest token.
fn compact(statement: &str) -> String {
    let (mut kept, mut is_quoted, mut is_escaped) = (String::new(), false, false);
    for (at, character) in statement.char_indices() {
        let is_optional = character == ' '
            && !is_quoted
            && (kept.ends_with([',', '=']) || statement[at + 1..].starts_with(['=', '!']));
        kept.extend((!is_optional).then_some(character));
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
    }
    kept
}

/// An OTTL string.
pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}

/// The collector's parser tries a comparison first, so it would read a bare call twice.
pub(super) fn is_match(text: &str, regex: &str) -> String {
    format!("IsMatch({text}, {}) == true", quoted(regex))
}

/// A map as text. Unlike its JSON, this also works with a NaN among the values. Form feeds are white space to a pattern.
pub(super) fn pairs(map: &str) -> String {
    format!(r#"ToKeyValueString({map}, "\f", "\f\f")"#)
}
