//! Whether an effective config agrees with the delivered one, as far as redaction lets one tell.

mod content;
mod unstable;

pub use content::{Content, Difference, Layer, Origin, Sort, content, essentials};
pub use unstable::unstable_keys;

use crate::value::Value;

/// The answer for one pair of configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// Everything that was sent and can be compared is there.
    Agrees,
    /// At least one thing that was sent is missing or different.
    Contradicts,
    /// Nothing could be compared.
    Unknown,
}

/// Looks for each leaf of `sent` in `effective`, both merged documents. [`content`] has the rules.
pub fn compare(sent: &Value, effective: &Value) -> Consistency {
    essentials(sent, effective).consistency()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, Value)]) -> Value {
        Value::Map(
            pairs
                .iter()
                .map(|(k, v)| ((*k).to_owned(), v.clone()))
                .collect(),
        )
    }

    fn text(s: &str) -> Value {
        Value::String(s.to_owned())
    }

    #[test]
    fn additions_of_the_supervisor_are_no_contradiction() {
        let sent = map(&[("receivers", map(&[("nop", Value::Null)]))]);
        let found = map(&[
            ("receivers", map(&[("nop", map(&[]))])),
            ("extensions", map(&[("opamp", Value::Null)])),
        ]);
        assert_eq!(compare(&sent, &found), Consistency::Agrees);
    }

    #[test]
    fn a_missing_or_different_value_contradicts() {
        let sent = map(&[("a", text("1")), ("b", text("x"))]);
        assert_eq!(
            compare(&sent, &map(&[("a", text("1"))])),
            Consistency::Contradicts
        );
        assert_eq!(
            compare(&sent, &map(&[("a", text("2")), ("b", text("x"))])),
            Consistency::Contradicts
        );
    }

    #[test]
    fn what_a_component_decodes_in_its_own_way_is_no_contradiction() {
        let component = |pairs: &[(&str, Value)]| map(&[("receivers", map(&[("x", map(pairs))]))]);
        let sent = component(&[
            ("scrapers", map(&[("load", Value::Null)])),
            ("log_statements", Value::List(vec![text("a"), text("b")])),
            ("interval", text("1m")),
            ("verbosity", text("detailed")),
            ("factor", text("2.0")),
            ("max_log_size", text("4MiB")),
            ("buffer", text("1kb")),
            (
                "statement",
                text("replace_pattern(body, \"a(.*)\", \"$$1\")"),
            ),
        ]);
        let found = component(&[
            (
                "log_statements",
                Value::List(vec![map(&[("context", text("log"))])]),
            ),
            ("interval", text("1m0s")),
            ("verbosity", text("Detailed")),
            ("factor", Value::Int(2)),
            ("max_log_size", Value::Int(4_194_304)),
            ("buffer", Value::Int(1_000)),
            (
                "statement",
                text("replace_pattern(body, \"a(.*)\", \"$1\")"),
            ),
        ]);
        assert_eq!(compare(&sent, &found), Consistency::Agrees);
        assert_eq!(
            compare(&sent, &component(&[("interval", text("2m"))])),
            Consistency::Contradicts
        );
        assert_eq!(
            compare(&sent, &map(&[("receivers", map(&[]))])),
            Consistency::Contradicts
        );
        let statements =
            |statement| component(&[("statements", Value::List(vec![text(statement)]))]);
        assert_eq!(
            compare(&statements("a"), &statements("b")),
            Consistency::Contradicts
        );
    }

    #[test]
    fn settings_in_a_list_are_compared_one_by_one() {
        let actions = |action: &str| {
            let of = |key: &str| map(&[("key", text(key)), ("action", text(action))]);
            let actions = Value::List(vec![of("card"), of("name")]);
            let attributes = map(&[("attributes/pii", map(&[("actions", actions)]))]);
            map(&[("processors", attributes)])
        };
        let sent = actions("delete");
        assert_eq!(compare(&sent, &actions("DELETE")), Consistency::Agrees);
        assert_eq!(compare(&sent, &actions("insert")), Consistency::Contradicts);
    }

    #[test]
    fn redacted_and_resolved_values_are_passed_over() {
        let sent = map(&[("key", text("secret")), ("url", text("${env:URL}"))]);
        let found = map(&[("key", text("[REDACTED]")), ("url", text("http://x"))]);
        assert_eq!(compare(&sent, &found), Consistency::Unknown);
    }
}
