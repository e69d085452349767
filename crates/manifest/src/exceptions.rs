//! `spec.exceptions` of an overlay or a policy.

use otelconfig::family::check_name;
use otelconfig::judge::exception::{Exception, parse_day};
use otelconfig::value::{Map, Value};
use primitives::selector::Selector;

use super::fields::{given, list, shown, text};
use super::reader::Reader;

/// Each is tried on every agent that breaks the rule.
const EXCEPTIONS_MAX: usize = 200;
const REASON_BYTES_MAX: usize = 200;

pub(super) fn read(spec: &Map, reader: &mut Reader) -> Vec<Exception> {
    let written = reader.list(spec, "spec", "exceptions");
    if written.len() > EXCEPTIONS_MAX {
        reader.mistake(
            "spec.exceptions",
            format!("has more than {EXCEPTIONS_MAX} entries: remove those that have ended"),
        );
        return vec![];
    }
    let entries = written.iter().enumerate();
    entries
        .filter_map(|(at, it)| exception(it, &format!("spec.exceptions[{at}]"), reader))
        .collect()
}

fn exception(value: &Value, at: &str, reader: &mut Reader) -> Option<Exception> {
    let fields = reader.map(value, at)?;
    reader.known(fields, at, &["family", "selector", "reason", "until"]);
    let family = reader.optional(fields, at, "family");
    if let Some(Err(error)) = family.as_ref().map(|it| check_name("family", it)) {
        reader.mistake(at, format!(": {error}"));
    }
    let selector = reader.optional(fields, at, "selector");
    let selector = selector.filter(|it| !it.trim().is_empty());
    if family.is_none() && selector.is_none() {
        reader.mistake(at, "covers no agents: give `family`, `selector` or both");
    }
    let selector = selector.map(|it| Selector::parse(&it)).transpose();
    let selector =
        selector.map_err(|error| reader.mistake(format!("{at}.selector"), format!(": {error}")));
    let reason = reader.text(fields, at, "reason");
    if reason
        .as_ref()
        .is_some_and(|it| !(1..=REASON_BYTES_MAX).contains(&it.trim().len()))
    {
        reader.mistake(
            format!("{at}.reason"),
            format!("must have 1 to {REASON_BYTES_MAX} bytes"),
        );
    }
    let until = reader.text(fields, at, "until")?;
    let until_ms = parse_day(&until);
    if until_ms.is_none() {
        reader.mistake(
            format!("{at}.until"),
            format!("is `{until}`: use a date, such as 2027-06-01"),
        );
    }
    Some(Exception {
        family: family.unwrap_or_default(),
        selector: selector.ok()?,
        reason: reason?,
        until_ms: until_ms?,
    })
}

/// The field of `spec`, if there is an exception.
pub(super) fn write(exceptions: &[Exception]) -> Option<(String, Value)> {
    let exception = |it: &Exception| {
        Value::Map(given([
            ("reason", Some(text(&it.reason))),
            ("until", Some(text(&it.until()))),
            ("family", (!it.family.is_empty()).then(|| text(&it.family))),
            ("selector", it.selector.as_ref().map(shown)),
        ]))
    };
    let all = list(exceptions.iter().map(exception))?;
    Some(("exceptions".to_owned(), all))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::Manifest;

    fn policy(exception: &str) -> Result<Manifest, String> {
        let yaml = format!(
            "apiVersion: muster/v1\nkind: Policy\nmetadata: {{name: p}}\nspec: {{destinations: [a], exceptions: [{{{exception}}}]}}"
        );
        let parsed = crate::parse("", &yaml, &BTreeMap::new());
        parsed
            .map(|mut it| it.remove(0))
            .map_err(|it| it[0].message.clone())
    }

    #[test]
    fn an_exception_needs_agents_a_reason_and_a_real_date() {
        let whole = "family: legacy, selector: env = lab, reason: retired, until: 2027-06-01";
        let read = policy(whole).unwrap();
        let exported = crate::inline(&read);
        assert_eq!(
            crate::parse("", &exported, &BTreeMap::new()).unwrap(),
            [read]
        );
        for (from, to, error) in [
            (
                "family: legacy, selector: env = lab, ",
                "",
                "covers no agents",
            ),
            ("reason: retired, ", "", "reason"),
            ("retired", "' '", "reason"),
            (", until: 2027-06-01", "", "until"),
            ("06-01", "02-30", "use a date"),
            ("env = lab", "env =~", "selector"),
        ] {
            let found = policy(&whole.replace(from, to)).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }
}
