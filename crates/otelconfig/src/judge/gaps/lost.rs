//! Finds the statements and patterns that a processor has lost. A later file replaces a list whole, and a comparison of
//! content cannot tell that from a collector's own way of writing the list.

use crate::add::overlay::signals;
use crate::add::sensitive::branch::NATIVE;
use crate::read::model::type_of;
use crate::read::redact::is_marked;
use crate::read::spelling::{has_reference, is_unresolved};
use crate::value::Value;

/// A statement, and the conditions of its group.
type Step<'v> = (&'v Value, &'v [Value]);

pub(super) struct Loss {
    /// Set if it is about the statements of one signal.
    pub signal: Option<&'static str>,
    /// It has no statement for that signal.
    pub is_total: bool,
    pub sentence: String,
}

/// What the processor `id` of `config` lacks of its definition in `components`.
pub(super) fn losses(config: &Value, components: &Value, id: &str) -> Vec<Loss> {
    let [Some(wanted), Some(found)] = [components, config].map(|it| it.at(&["processors", id]))
    else {
        return vec![];
    };
    if wanted == found {
        return vec![];
    }
    let of_signal = |(signal, _): &(&'static str, _)| {
        let (wanted, found) = (steps(wanted, signal), steps(found, signal));
        let mut rest = found.iter();
        let is_kept = wanted
            .iter()
            .all(|own| rest.any(|it| is_same_step(own, it)));
        (!is_kept && signals::handles(config, id, signal)).then(|| Loss {
            signal: Some(signal),
            is_total: found.is_empty(),
            sentence: format!("processor {id} lacks the overlay's statements for {signal}"),
        })
    };
    let of_key = |key: &&str| {
        (!includes(wanted.at(&[key])?, found.at(&[key]).unwrap_or(&Value::Null))).then(|| Loss {
            signal: None,
            is_total: false,
            sentence: format!("processor {id} lacks the overlay's {key}"),
        })
    };
    match type_of(id) {
        "transform" => signals::KEYS.iter().filter_map(of_signal).collect(),
        NATIVE => {
            let keys = ["action", "patterns", "custom_patterns", "keys"];
            keys.iter().filter_map(of_key).collect()
        }
        _ => vec![],
    }
}

/// A collector reports bare statements as a group.
fn steps<'v>(settings: &'v Value, signal: &str) -> Vec<Step<'v>> {
    let list = |group: &'v Value, key| group.list_at(&[key]);
    let of_entry = |entry: &'v Value| {
        let statements = match entry {
            Value::Map(_) => list(entry, "statements"),
            bare => std::slice::from_ref(bare),
        };
        statements
            .iter()
            .map(move |it| (it, list(entry, "conditions")))
    };
    signals::statements(settings, signal)
        .iter()
        .flat_map(of_entry)
        .collect()
}

fn is_same_step((wanted, own): &Step<'_>, (found, other): &Step<'_>) -> bool {
    includes(wanted, found)
        && own.len() == other.len()
        && own
            .iter()
            .zip(*other)
            .all(|(own, other)| includes(own, other))
}

/// What redaction, a host's own name or a reference hides is not known to be lost.
fn includes(wanted: &Value, found: &Value) -> bool {
    match (wanted, found) {
        (Value::String(own), Value::String(other)) => {
            own == other
                || is_marked(other)
                || other.contains(crate::read::sharing::OWN)
                || has_reference(own)
                || own.replace("$$", "$") == *other
        }
        (Value::List(own), Value::List(other)) => own
            .iter()
            .all(|own| other.iter().any(|it| includes(own, it))),
        (Value::List(own), Value::Null) => own.is_empty(),
        (Value::Map(own), _) => own
            .iter()
            .all(|(key, own)| found.at(&[key]).is_some_and(|it| includes(own, it))),
        _ => wanted == found || is_unresolved(wanted),
    }
}
