//! Hints for a selector that matched no agent.

use fleet::selector::{Selector, Test};

use crate::output::notice;

/// Explains two common mistakes: using a table column as a key, and quoting a wildcard.
pub fn no_match(selector: &str) {
    let Ok(selector) = Selector::parse(selector) else {
        return;
    };
    for term in selector.terms() {
        let key = term.key();
        let instead = match (key, term.test()) {
            ("link" | "state" | "status" | "health", _) => "--state, as in `--state connected`",
            ("version", _) => "`service.version`",
            ("name", _) => "`host.name` or --text",
            ("family" | "revision", _) => "`muster agents list --rollout FAMILY`",
            (_, Test::Equal(value)) if value.contains('*') => {
                notice(format_args!(
                    "hint: a quoted value of `{key}` is literal; remove the quotes to use * as a wildcard"
                ));
                continue;
            }
            _ => continue,
        };
        notice(format_args!(
            "hint: selectors match attributes and labels, not columns; instead of `{key}`, use {instead}"
        ));
    }
}
