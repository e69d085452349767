//! What an edit does to the records that no sample stands for, such as a scraper's, as far as the settings alone tell.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use otelconfig::judge::leak_test::Signal;
use otelconfig::read::model::{Config, Kind, Trait, is_same_type, type_of};
use otelconfig::value::Value;
use proto::api::{RecordChange, RecordChangeKind as Change};

use crate::rig::Rig;

/// The default of `host_metrics` and `span_metrics`. Other types have other defaults.
const INTERVAL_DEFAULT: Duration = Duration::from_secs(60);
const NAMESPACE_DEFAULT: &str = "traces.span.metrics";

/// By ID and signal, the receivers and the connectors that make new records, if those reach a backend.
pub struct Sources(BTreeMap<(String, Signal), Source>);

#[derive(PartialEq)]
struct Source {
    kind: Kind,
    settings: Value,
    /// The pipelines that feed a connector.
    inputs: BTreeSet<String>,
    backends: BTreeSet<String>,
}

impl Sources {
    pub fn of(rig: &Rig, config: Config<'_>) -> Sources {
        let source = |(id, signal): (&str, Signal)| {
            let inputs = rig.inputs_of(id);
            let kind = if inputs.is_empty() {
                Kind::Receiver
            } else {
                Kind::Connector
            };
            let source = Source {
                kind,
                settings: config.settings(kind, id).cloned().unwrap_or_default(),
                inputs,
                backends: rig.backends_of(id, signal),
            };
            (!source.backends.is_empty()).then(|| ((id.to_owned(), signal), source))
        };
        Sources(rig.sources().filter_map(source).collect())
    }

    /// Leaves out the sources in `fed`, whose samples show what happens. No change has a number of records.
    pub fn changes(&self, after: &Sources, fed: &BTreeSet<(&str, Signal)>) -> Vec<RecordChange> {
        let added = Vec::from_iter(after.0.iter().filter(|it| !self.0.contains_key(it.0)));
        let mut changes = Vec::new();
        for (key @ (id, signal), old) in self
            .0
            .iter()
            .filter(|(it, _)| !fed.contains(&(it.0.as_str(), it.1)))
        {
            let records = format!("{} from {id}", signal.name());
            let mut alike = added
                .iter()
                .filter(|((other, own), _)| own == signal && old.is(id, type_of(other)));

            let found = match after.0.get(key) {
                // A new source of its type may be the same under another name.
                None if alike.next().is_some() => vec![],
                None => vec![(Change::Dropped, format!("drops all {records}"))],
                Some(new) => {
                    let twin = alike.find(|it| it.1 == new && !new.kind.has(id, Trait::Listens));
                    let repeats = twin.map(|(key, _)| {
                        (Change::Repeated, format!("{} repeats the {records}", key.0))
                    });
                    repeats
                        .into_iter()
                        .chain(old.edits(new, id, &records))
                        .collect()
                }
            };
            changes.extend(found.into_iter().map(|(kind, summary)| RecordChange {
                kind: kind.into(),
                signal: signal.name().to_owned(),
                subject: id.clone(),
                summary,
                ..RecordChange::default()
            }));
        }
        changes
    }
}

impl Source {
    fn is(&self, id: &str, type_name: &str) -> bool {
        is_same_type(self.kind, type_name, type_of(id))
    }

    fn edits(&self, new: &Source, id: &str, records: &str) -> Vec<(Change, String)> {
        let mut found = Vec::new();
        if let Some((before, after)) = self
            .interval(id)
            .zip(new.interval(id))
            .filter(|it| it.0 != it.1)
        {
            let kind = if after > before {
                Change::Dropped
            } else {
                Change::New
            };
            let [before, after] = [before, after].map(humantime::format_duration);
            found.push((
                kind,
                format!("{records} come every {after}, not every {before}"),
            ));
        }

        if self.is(id, "host_metrics") {
            let lost = &self.scrapers() - &new.scrapers();
            found.extend(
                lost.iter()
                    .map(|it| (Change::Dropped, format!("drops the {it} {records}"))),
            );
        }

        if self.is(id, "span_metrics") {
            let (before, after) = (self.namespace(), new.namespace());
            if before != after {
                found.push((
                    Change::FieldChanged,
                    format!("{records} are named {after}.*, not {before}.*"),
                ));
            }

            let (before, after) = (self.dimensions(), new.dimensions());
            let (lost, added) = (before.difference(&after), after.difference(&before));
            found.extend(lost.map(|it| {
                (
                    Change::FieldLost,
                    format!("attribute {it} is lost in {records}"),
                )
            }));
            found.extend(added.map(|it| {
                (
                    Change::FieldAdded,
                    format!("attribute {it} is new in {records}"),
                )
            }));
        }
        found
    }

    /// The time between two scrapes or flushes. `None` if it has none, or an unknown one.
    fn interval(&self, id: &str) -> Option<Duration> {
        let keys = ["collection_interval", "metrics_flush_interval"];
        match keys.iter().find_map(|key| self.settings.at(&[key])) {
            Some(written) => humantime::parse_duration(written.as_str()?).ok(),
            None => (self.is(id, "host_metrics") || self.is(id, "span_metrics"))
                .then_some(INTERVAL_DEFAULT),
        }
    }

    fn scrapers(&self) -> BTreeSet<&String> {
        let all = self.settings.at(&["scrapers"]).and_then(Value::as_map);
        all.into_iter().flat_map(|it| it.keys()).collect()
    }

    fn namespace(&self) -> &str {
        self.settings
            .at(&["namespace"])
            .and_then(Value::as_str)
            .unwrap_or(NAMESPACE_DEFAULT)
    }

    fn dimensions(&self) -> BTreeSet<&str> {
        let all = self.settings.list_at(&["dimensions"]).iter();
        all.filter_map(|it| it.at(&["name"])?.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use proto::api::{ConfigFile, RoleConfigs};

    use crate::Review;

    const CONFIG: &str = "
receivers: {otlp: , host_metrics: {collection_interval: 10s, scrapers: {cpu: , load: }}}
connectors: {spanmetrics: {dimensions: [{name: route}]}}
exporters: {otlp_http: }
service:
  pipelines:
    traces: {receivers: [otlp], exporters: [spanmetrics]}
    metrics: {receivers: [host_metrics, spanmetrics], exporters: [otlp_http]}
";

    fn summaries(edits: &[(&str, &str)]) -> Vec<String> {
        let files = |body: &str| {
            vec![ConfigFile {
                body: body.to_owned(),
                ..ConfigFile::default()
            }]
        };
        let edited = edits
            .iter()
            .fold(CONFIG.to_owned(), |text, (old, new)| text.replace(old, new));
        let role = RoleConfigs {
            before: files(CONFIG),
            after: files(&edited),
            ..RoleConfigs::default()
        };

        let roles = Review::new(&[role], vec![]).unwrap().skip("").roles;
        roles
            .into_iter()
            .flat_map(|it| it.changes)
            .map(|it| it.summary)
            .collect()
    }

    #[test]
    fn what_the_settings_tell_is_shown_without_a_collector() {
        for (old, new, expected) in [
            (
                "[host_metrics, ",
                "[",
                "drops all metrics from host_metrics",
            ),
            (
                "collection_interval: 10s, ",
                "",
                "metrics from host_metrics come every 1m, not every 10s",
            ),
            ("cpu: , ", "", "drops the cpu metrics from host_metrics"),
            (
                "[{name: route}]",
                "[]",
                "attribute route is lost in metrics from spanmetrics",
            ),
            (
                "{dimensions",
                "{namespace: s, dimensions",
                "metrics from spanmetrics are named s.*, not traces.span.metrics.*",
            ),
        ] {
            assert_eq!(summaries(&[(old, new)]), [expected]);
        }

        let twin = [
            (
                "connectors: {",
                "connectors: {spanmetrics/2: {dimensions: [{name: route}]}, ",
            ),
            ("spanmetrics]", "spanmetrics, spanmetrics/2]"),
        ];
        assert_eq!(
            summaries(&twin),
            ["spanmetrics/2 repeats the metrics from spanmetrics"]
        );
    }

    #[test]
    fn a_new_name_or_another_spelling_is_no_change() {
        for edit in [("host_metrics", "hostmetrics/own"), ("10s", "10000ms")] {
            assert_eq!(summaries(&[edit]), [""; 0]);
        }
    }
}
