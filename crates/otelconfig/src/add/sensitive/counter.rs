//! Writes the components and pipelines that count matches.
//!
//! For each signal, one pipeline gets a copy of every exported record, and drops the copies that match nothing. It feeds
//! one more pipeline for each pattern, which drops the copies that do not match that one. The collector's own metrics tell
//! how many records each of these filters passed on.
//!
//! The filters keep the matches because a match must be one counter. A collector reads its counters one after another, so
//! the difference between two of them can be above zero although nothing was dropped.

use super::Sensitive;
use super::branch::{self, Id, UNREADABLE};
use super::statements::{self, MATCHES};
use crate::read::model::{NOP, write};
use crate::value::build::map;
use crate::value::{Map, Value};

/// Each signal with its setting in the `filter` processor, and the OTTL context of its records.
const SIGNALS: [(&str, &str, &str); 3] = [
    ("logs", "log_conditions", "log"),
    ("traces", "trace_conditions", "span"),
    ("metrics", "metric_conditions", "datapoint"),
];

/// A config with the branches of all three signals.
pub(super) fn components(
    overlay: &str,
    counter: u32,
    sensitive: &Sensitive,
    oldest: (u64, u64),
) -> Map {
    let id = |kind: &str, suffix: &str| format!("{kind}/{}{suffix}", branch::name(counter));
    let filter_id = |pattern, label: &str| Id { counter, pattern }.filter(label);
    let (entry, matches) = (branch::entry(counter), id("forward", ".matches"));
    let end = id(NOP, "");

    let sampler = sampler(sensitive.sample_percent).map(|it| (id("filter", ""), it));
    let marking = statements::marking(sensitive, oldest);
    let matches_none = |[own, scope]: [String; 2]| format!("{own} == nil and {scope} == nil");
    let mut first = Vec::from_iter(sampler);
    first.push((id("transform", ""), marking));
    first.push((filter_id(Some(UNREADABLE), "unreadable"), unreadable()));
    first.push((filter_id(None, overlay), filter(matches_none)));
    let ids: Vec<&str> = first.iter().map(|it| it.0.as_str()).collect();
    let mut pipelines = vec![(
        String::new(),
        write::pipeline([&[&*entry], &ids, &[&*matches]]),
    )];
    let mut processors = Map::from_iter(first);

    for (index, name) in (0..).zip(sensitive.names()) {
        let (own, suffix) = (filter_id(Some(index), name), format!(".{name}"));
        pipelines.push((suffix, write::pipeline([&[&matches], &[&own], &[&end]])));
        let label = statements::label(index.into());
        let lacks = |[own, scope]: [String; 2]| {
            format!(r#"not IsMatch(Concat([{own}, {scope}], ""), "{label}")"#)
        };
        processors.insert(own, filter(lacks));
    }
    let of_signals = |(suffix, stages): (String, Value)| {
        SIGNALS.map(|(signal, ..)| (id(signal, &suffix), stages.clone()))
    };
    let pipelines = pipelines.into_iter().flat_map(of_signals);
    let without_settings = |id| (id, Value::Map(Map::new()));
    let sections = [
        ("connectors", map([&*entry, &matches].map(without_settings))),
        ("processors", Value::Map(processors)),
        ("exporters", map([without_settings(&end)])),
        ("service", write::service(pipelines)),
    ];
    sections.map(|(key, value)| (key.to_owned(), value)).into()
}

/// `drops` gets the paths of the record's matches and of its scope's, and returns a condition.
fn filter(drops: impl Fn([String; 2]) -> String) -> Value {
    filter_settings(|record| {
        let paths = [record, "scope"].map(|it| format!("{it}.attributes[{MATCHES}]"));
        (record, drops(paths))
    })
}

/// Drops the log records that have a bytes body and no match elsewhere. Its own count of drops tells how many.
fn unreadable() -> Value {
    let condition = format!(
        r#"not IsString(log.body) and Format("%T", [log.body]) == "[]uint8" and log.attributes[{MATCHES}] == nil and scope.attributes[{MATCHES}] == nil"#
    );
    let group = map([
        ("context", "log".into()),
        ("conditions", Value::List(vec![condition.into()])),
    ]);
    map([
        ("error_mode", "silent".into()),
        ("log_conditions", Value::List(vec![group])),
    ])
}

/// Keeps whole resources at random. A UUID begins with four random hex digits.
fn sampler(percent: u32) -> Option<Value> {
    let condition = format!(r#"UUID() >= "{:04x}""#, (percent << 16) / 100);
    (percent < 100).then(|| filter_settings(|_| ("resource", condition.clone())))
}

/// `drops` gets the context of a signal's records, and returns a context and a condition.
fn filter_settings(drops: impl Fn(&'static str) -> (&'static str, String)) -> Value {
    let setting = |(_, key, record): (&str, &str, &'static str)| {
        let (context, condition) = drops(record);
        let conditions = Value::List(vec![condition.into()]);
        let group = map([("context", context.into()), ("conditions", conditions)]);
        (key.to_owned(), Value::List(vec![group]))
    };
    let mut settings = Map::from(SIGNALS.map(setting));
    settings.insert("error_mode".to_owned(), "silent".into());
    Value::Map(settings)
}
