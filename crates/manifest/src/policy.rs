//! `kind: Policy`.

use otelconfig::family::check_name;
use otelconfig::judge::policy::{FleetPolicy, Omitted};
use otelconfig::read::search::Search;
use otelconfig::value::{Map, Value};

use super::fields::{map, text, texts};
use super::reader::Reader;
use super::write;
use super::{exceptions, leak_tests, rules};

/// Of rules, and of destinations. Each is evaluated for every distinct config.
const ENTRIES_MAX: usize = 256;

pub(super) fn read(document: &Map, reader: &mut Reader) -> Option<FleetPolicy> {
    let keys = [
        "mode",
        "rules",
        "destinations",
        "unknownDestinations",
        "tests",
        "exceptions",
    ];
    let (metadata, spec) = reader.sections(document, &["name", "owner"], &keys)?;
    let mode = reader.either(spec, "spec", "mode", ["warn", "enforce"]);
    let rules = reader.list(spec, "spec", "rules").iter().enumerate();
    let rules =
        rules.filter_map(|(at, it)| rules::policy(it, &format!("spec.rules[{at}]"), reader));
    let policy = FleetPolicy {
        rules: rules.collect(),
        enforced: mode.as_deref() != Some("warn"),
        omitted: Omitted {
            mode: mode.is_none(),
            unknown_destinations: spec.contains_key("destinations")
                && !spec.contains_key("unknownDestinations"),
        },
        destinations: reader.words(spec, "spec", "destinations"),
        refuses_unknown: refuses_unknown(spec, reader),
        tests: leak_tests::read(spec, reader),
        exceptions: exceptions::read(spec, reader),
        owner: reader
            .optional(metadata, "metadata", "owner")
            .unwrap_or_default(),
        name: reader.text(metadata, "metadata", "name")?,
    };
    if let Err(error) = check_name("policy", &policy.name) {
        reader.mistake_in("metadata.name", error.to_string());
    }
    if policy.rules.len().max(policy.destinations.len()) > ENTRIES_MAX {
        reader.mistake(
            "spec",
            format!("has more than {ENTRIES_MAX} rules or destinations: use globs, or fewer rules"),
        );
    }
    if spec.contains_key("destinations") && policy.destinations.is_empty() {
        reader.mistake(
            "spec.destinations",
            "is empty: list the allowed ones, or leave it out to allow any",
        );
    }
    for glob in policy.destinations.chunks(1) {
        if let Err(error) = Search::parse(&[], &[], "", glob) {
            reader.mistake("spec.destinations", format!(": {error}"));
        }
    }
    if reader.mistakes.is_empty()
        && policy.rules.len() + policy.destinations.len() + policy.tests.len() == 0
    {
        reader.mistake(
            "spec",
            "demands nothing: give `rules`, `destinations` or `tests`",
        );
    }
    Some(policy)
}

fn refuses_unknown(spec: &Map, reader: &mut Reader) -> bool {
    let choice = reader.either(spec, "spec", "unknownDestinations", ["warn", "refuse"]);
    if matches!(choice.as_deref(), Some("warn" | "refuse")) && !spec.contains_key("destinations") {
        reader.mistake(
            "spec.unknownDestinations",
            "has no effect without spec.destinations",
        );
    }
    spec.contains_key("destinations") && choice.as_deref() != Some("warn")
}

/// The fields of `spec`.
pub(super) fn write(policy: &FleetPolicy) -> Map {
    let mode = if policy.enforced { "enforce" } else { "warn" };
    let mut fields = map([("mode", text(mode))]);
    let rules = Value::List(policy.rules.iter().map(write::policy).collect());
    fields.extend((!policy.rules.is_empty()).then(|| ("rules".to_owned(), rules)));
    fields.extend(texts("destinations", &policy.destinations));
    if !policy.destinations.is_empty() {
        let choice = if policy.refuses_unknown {
            "refuse"
        } else {
            "warn"
        };
        fields.insert("unknownDestinations".to_owned(), text(choice));
    }
    fields.extend(leak_tests::write(&policy.tests));
    fields.extend(exceptions::write(&policy.exceptions));
    fields
}
