//! Compares what two configs have exported of the same records, and words the differences.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use otelconfig::judge::leak_test::Signal;
use otelconfig::read::redact::{redact, redact_text};
use otelconfig::value;
use primitives::wording::{plural, thousands};
use proto::api::{RecordChange, RecordChangeKind as Kind};
use serde_json::Value;

use super::delivery::{Delivered, Fields, RecordId};

/// Of one value in an example.
const VALUE_CHARS_MAX: usize = 100;
/// Of the text that two long values share before they differ.
const CONTEXT_CHARS: usize = 30;

type Copies = [(String, Fields)];

pub struct Comparison {
    /// The records of the input.
    pub totals: BTreeMap<Signal, u64>,
    /// Those that the config has after the edit.
    pub exporters: BTreeSet<String>,
    /// The fields that differ between two runs of one config.
    pub volatile: BTreeSet<(Signal, String)>,
    pub may_join: bool,
    pub shows_values: bool,
    pub shows_errors: bool,
}

/// One way in which one record differs.
struct Found<'a> {
    kind: Kind,
    subject: &'a str,
    example: Example<'a>,
}

enum Example<'a> {
    Value(Option<&'a Value>),
    Values(&'a Value, &'a Value),
    NewName(&'a str),
    Error(&'a str),
}

impl Comparison {
    /// The most serious first.
    pub fn changes(&self, before: &Delivered, after: &Delivered) -> Vec<RecordChange> {
        let mut all: BTreeMap<(Kind, Signal, &str), (u64, Example<'_>)> = BTreeMap::new();
        for id in before.copies.keys().merge(after.copies.keys()).dedup() {
            let [old, new] =
                [before, after].map(|it| it.copies.get(id).map_or(&[][..], Vec::as_slice));
            let (found, records) = match id.1 {
                0 => of_made_records(old, new),
                _ => (self.of_record(*id, old, new, after.errors.get(id)), 1),
            };
            for it in found.into_iter().unique_by(|it| (it.kind, it.subject)) {
                all.entry((it.kind, id.0, it.subject))
                    .or_insert((0, it.example))
                    .0 += records;
            }
        }

        let changes = all
            .into_iter()
            .map(|(key, (records, example))| self.change(key, records, &example));
        changes
            .sorted_by_key(|it| (it.kind, std::cmp::Reverse(it.records)))
            .collect()
    }

    fn of_record<'a>(
        &self,
        id: RecordId,
        old: &'a Copies,
        new: &'a Copies,
        error: Option<&'a String>,
    ) -> Vec<Found<'a>> {
        let whole = |kind, subject, copies: &'a Copies| Found {
            kind,
            subject,
            example: Example::Value(title(copies)),
        };
        match error {
            _ if old.is_empty() => return vec![whole(Kind::New, "", new)],
            Some(error) if new.is_empty() => {
                return vec![Found {
                    kind: Kind::Rejected,
                    subject: "",
                    example: Example::Error(error),
                }];
            }
            _ if new.is_empty() => return vec![whole(Kind::Dropped, "", old)],
            _ => {}
        }

        let mut found = Vec::new();
        let count = |copies: &Copies, exporter: &String| {
            copies.iter().filter(|it| it.0 == *exporter).count()
        };
        for (exporter, _) in old.iter().chain(new) {
            match (count(old, exporter), count(new, exporter)) {
                (_, 0) if self.exporters.contains(exporter) => {
                    found.push(whole(Kind::Diverted, exporter, old))
                }
                (before, after) if after > before.max(1) => {
                    found.push(whole(Kind::Repeated, exporter, old))
                }
                _ => {}
            }
        }

        let fields = pairs(old, new)
            .into_iter()
            .flat_map(|(old, new)| of_fields(old, new));
        found.extend(fields.filter(|it| !self.volatile.contains(&(id.0, it.subject.to_owned()))));
        found
    }

    fn change(
        &self,
        (kind, signal, subject): (Kind, Signal, &str),
        records: u64,
        example: &Example<'_>,
    ) -> RecordChange {
        let of_records = self.totals.get(&signal).copied().unwrap_or(0).max(records);
        let noun = match signal {
            Signal::Logs => "log",
            Signal::Traces => "span",
            Signal::Metrics => "metric point",
        };
        let share = format!("{} of {}", thousands(records), plural(of_records, noun));
        let (is_secret, subject) = (names_a_secret(subject), cut(subject, 0));

        let may_merge = signal == Signal::Metrics || signal == Signal::Logs && self.may_join;
        let summary = match (kind, example) {
            (Kind::Rejected, _) => format!("a processor returns an error for {share}"),
            (Kind::Dropped, _) if may_merge => format!("drops or merges {share}"),
            (Kind::Dropped, _) => format!("drops {share}"),
            (Kind::Diverted, _) => format!("{subject} no longer gets {share}"),
            (Kind::Repeated, _) => format!("{subject} gets {share} more than once"),
            (Kind::FieldLost, _) => format!("{subject} is lost in {share}"),
            (Kind::FieldChanged, _) => format!("{subject} differs in {share}"),
            (_, Example::NewName(name)) => format!("{subject} becomes {} in {share}", cut(name, 0)),
            (Kind::FieldAdded, _) => format!("{subject} is new in {share}"),
            _ => format!("newly exports {share}"),
        };
        RecordChange {
            kind: kind.into(),
            signal: signal.name().to_owned(),
            subject,
            records,
            of_records,
            summary,
            example: if is_secret {
                String::new()
            } else {
                self.example(example)
            },
        }
    }

    fn example(&self, example: &Example<'_>) -> String {
        let text = |value: &Value| match value {
            Value::String(text) => Value::from(redact_text(text)).to_string(),
            other => redact_text(&other.to_string()),
        };
        match example {
            Example::Error(error) if self.shows_errors => (*error).to_owned(),
            Example::Value(Some(value)) if self.shows_values => cut(&text(value), 0),
            Example::Values(old, new) if self.shows_values => {
                let (old, new) = (text(old), text(new));
                let shared = old
                    .chars()
                    .zip(new.chars())
                    .take_while(|(a, b)| a == b)
                    .count();
                let is_long = old.chars().count().max(new.chars().count()) > VALUE_CHARS_MAX;
                let skipped = if is_long {
                    shared.saturating_sub(CONTEXT_CHARS)
                } else {
                    0
                };
                format!("{} → {}", cut(&old, skipped), cut(&new, skipped))
            }
            _ => String::new(),
        }
    }
}

/// Records that a processor has made have no numbers, so only their count is compared.
fn of_made_records<'a>(old: &'a Copies, new: &'a Copies) -> (Vec<Found<'a>>, u64) {
    let most = |copies: &Copies| {
        copies
            .iter()
            .counts_by(|it| &it.0)
            .into_values()
            .max()
            .unwrap_or(0)
    };
    let (kind, copies) = if most(new) > most(old) {
        (Kind::New, new)
    } else {
        (Kind::Dropped, old)
    };

    let records = most(old).abs_diff(most(new));
    let found = (records > 0).then(|| Found {
        kind,
        subject: "",
        example: Example::Value(title(copies)),
    });
    (Vec::from_iter(found), records as u64)
}

/// For a field such as `attribute password`, by the rule that hides a config's secrets.
fn names_a_secret(field: &str) -> bool {
    let key = field.rsplit(' ').next().unwrap_or(field);
    let probe = value::Value::Map([(key.to_owned(), "probe".into())].into());
    redact(&probe) != probe
}

/// What tells a record from others.
fn title(copies: &Copies) -> Option<&Value> {
    let fields = &copies.first()?.1;
    let in_body = || {
        fields
            .iter()
            .find(|it| it.0.starts_with("body") && !names_a_secret(it.0))
            .map(|it| it.1)
    };
    fields.get("name").or_else(in_body)
}

/// The copies that the same exporter gets before and after. If there are none, as after a rename, the first of each.
fn pairs<'a>(old: &'a Copies, new: &'a Copies) -> Vec<(&'a Fields, &'a Fields)> {
    let of = |copies: &'a Copies, exporter: &'a String| {
        copies
            .iter()
            .filter(move |it| it.0 == *exporter)
            .map(|it| &it.1)
    };
    let exporters = old.iter().map(|it| &it.0).unique();
    match Vec::from_iter(exporters.flat_map(|it| of(old, it).zip(of(new, it)))) {
        none if none.is_empty() => Vec::from_iter(
            old.first()
                .zip(new.first())
                .map(|(old, new)| (&old.1, &new.1)),
        ),
        same => same,
    }
}

fn of_fields<'a>(old: &'a Fields, new: &'a Fields) -> Vec<Found<'a>> {
    let mut added = Vec::from_iter(new.iter().filter(|it| !old.contains_key(it.0)));
    let mut found = Vec::new();
    for (subject, before) in old {
        let (kind, example) = match (new.get(subject), added.iter().position(|it| it.1 == before)) {
            (Some(after), _) if after == before => continue,
            (Some(after), _) => (Kind::FieldChanged, Example::Values(before, after)),
            (None, Some(at)) => (Kind::FieldRenamed, Example::NewName(added.remove(at).0)),
            (None, None) => (Kind::FieldLost, Example::Value(Some(before))),
        };
        found.push(Found {
            kind,
            subject,
            example,
        });
    }

    found.extend(added.into_iter().map(|(subject, value)| Found {
        kind: Kind::FieldAdded,
        subject,
        example: Example::Value(Some(value)),
    }));
    found
}

pub fn differing_fields(one: &Delivered, other: &Delivered) -> BTreeSet<(Signal, String)> {
    let mut all = BTreeSet::new();
    for (id, copies) in &one.copies {
        let pairs = pairs(copies, other.copies.get(id).map_or(&[][..], Vec::as_slice));
        let found = pairs
            .into_iter()
            .flat_map(|(one, other)| of_fields(one, other));
        all.extend(found.map(|it| (id.0, it.subject.to_owned())));
    }
    all
}

/// The text after its first `skipped` characters, within the limit.
fn cut(text: &str, skipped: usize) -> String {
    let mut rest = text.chars().skip(skipped);
    let shown = String::from_iter(rest.by_ref().take(VALUE_CHARS_MAX));
    let dots = |is_cut: bool| if is_cut { "…" } else { "" };
    format!(
        "{}{shown}{}",
        dots(skipped > 0),
        dots(rest.next().is_some())
    )
}
