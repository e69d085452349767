//! Writes the OTTL of the two `transform` processors: one masks matches, and one marks copies of records for counting.
//!
//! Each kind of record has two groups of statements. The first runs on every record: it joins the record's text, and tries
//! each pattern's cheap screen. The second runs if a screen passed, and applies that pattern in full.
//!
//! To mask, it builds one regex of the matches as literals, and replaces that in each field. A large pattern is thus written
//! once for each kind of record, and not once for each field.

mod group;
mod mask;
mod read;
mod search;

use super::{DEFAULT_RELEASE, MASK, Sensitive};
use crate::value::Value;
use group::{DATA_POINT, EXEMPLAR, Group, LOG, Level, SCOPE, SPAN, SPAN_EVENT};
pub(super) use read::masked;

/// The attribute in which a copy lists the patterns that it matches, each as [`label`] writes it.
pub(super) const MATCHES: &str = r#""muster.matches""#;

/// The settings of the masking processor, for collectors from release `oldest` on.
pub(super) fn masking(sensitive: &Sensitive, oldest: (u64, u64)) -> Value {
    settings(sensitive, oldest, |group, _| group.mask())
}

/// The settings of the processor that sets [`MATCHES`] on scopes, log records, spans and data points.
pub(super) fn marking(sensitive: &Sensitive, oldest: (u64, u64)) -> Value {
    settings(sensitive, oldest, |group, whole| group.mark_matches(whole))
}

/// Whether some release has written these settings, for either processor.
pub(super) fn is_generated(settings: &Value) -> bool {
    mentions(settings, search::SCREENED)
}

/// Whether one signal's groups in `masking` were written together with those in `marking`. In every release they have the
/// same screens, and so the same patterns.
pub(super) fn masks_what_is_marked(masking: &[Value], marking: &[Value]) -> bool {
    let mut levels = masking.chunks_exact(2).zip(marking.chunks_exact(2));
    masking.len() >= 2
        && masking.len() == marking.len()
        && levels
            .all(|(own, other)| own[0] == other[0] && own[1] != other[1] && mentions(&own[1], MASK))
}

fn mentions(value: &Value, text: &str) -> bool {
    match value {
        Value::Map(map) => map.values().any(|it| mentions(it, text)),
        Value::List(list) => list.iter().any(|it| mentions(it, text)),
        other => other.as_str().is_some_and(|it| it.contains(text)),
    }
}

/// Stands for the pattern at this index in [`MATCHES`].
pub(super) fn label(index: usize) -> String {
    format!("<{index}>")
}

/// `fill` writes the second group of a level. It also gets the record that the level is a part of, or else the level itself.
fn settings(sensitive: &Sensitive, oldest: (u64, u64), fill: fn(&mut Group<'_>, &Level)) -> Value {
    let of_level = |(level, whole)| {
        let new = || Group {
            level,
            sensitive,
            oldest,
            condition: None,
            statements: vec![],
        };
        let (mut first, mut second) = (new(), new());
        first.screen();
        second.take_screened();
        fill(&mut second, whole);
        [first.finish(), second.finish()]
    };
    let groups = |record, part: Option<&'static Level>| {
        let levels = [(&SCOPE, &SCOPE), (record, record)].into_iter();
        let levels = levels.chain(part.map(|it| (it, record)));
        Value::List(levels.flat_map(of_level).collect())
    };
    let exemplars = (oldest >= DEFAULT_RELEASE).then_some(&EXEMPLAR);
    let settings = [
        // A statement that does not apply to a record fails, and an error message could quote the record.
        ("error_mode", "silent".into()),
        ("log_statements", groups(&LOG, None)),
        ("trace_statements", groups(&SPAN, Some(&SPAN_EVENT))),
        ("metric_statements", groups(&DATA_POINT, exemplars)),
    ];
    Value::Map(settings.map(|(key, value)| (key.to_owned(), value)).into())
}
