//! What a change removes from a config, and a host's local file can bring back.
//!
//! The preview names these removals, and the canary looks for the same ones in its effective config.

use std::fmt;

use super::{LocalConfig, Overlap};
use crate::read::model::{Config, EXTENSIONS, Ids, Kind};
use crate::read::redact::redact_path;
use crate::value::{Path, Segment, Value};
use primitives::wording::first_few;

/// A sentence names this many, and counts the others.
const NAMED_MAX: usize = 3;

/// It displays no setting's value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Removal {
    what: What,
    path: Path,
}

/// Most important first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum What {
    Pipeline(String),
    /// An ID in the list at the path.
    Entry(Kind, String),
    /// A name among the headers at the path.
    Header(String),
    /// A protocol or an authenticator, which is off unless a file names it.
    Feature,
    /// Any other setting.
    Setting,
}

/// The removals from `old` to `new` that a local file can undo, if `new` is delivered in this `mode`.
pub fn removals(old: &Value, new: &Value, mode: LocalConfig) -> Vec<Removal> {
    let (old, new) = (Config::of(old), Config::of(new));
    let mut all = vec![];
    if mode == LocalConfig::Merge && !new.hides_pipelines() {
        of_pipelines(old, new, &mut all);
    }
    // The Supervisor joins the files' lists of extensions, and adds its own.
    if let Some(kept) = new.extensions().known() {
        let stopped = old
            .extensions()
            .visible()
            .filter(|id| *id != "opamp" && !kept.contains(id));
        all.extend(stopped.map(|id| {
            Removal::new(
                What::Entry(Kind::Extension, id.to_owned()),
                Path::of(EXTENSIONS),
            )
        }));
    }
    for component in new.in_use().iter().filter(|it| !mode.clears(it.kind)) {
        if let Some(before) = old.settings(component.kind, component.id) {
            of_settings(
                before,
                component.settings,
                &component.path(&Path::root()),
                "",
                &mut all,
            );
        }
    }
    all.sort();
    all
}

/// What only the local files of a host have, and `localConfig: replace` would clear if `next` followed `delivered`.
pub fn cleared(effective: &Value, delivered: &Value, next: &Value) -> Vec<Removal> {
    let [delivered, next] = [delivered, next].map(|it| it.as_map().cloned().unwrap_or_default());
    let sent = Value::Map(crate::read::merge::over(delivered, &next));
    let mut local = super::authored(effective);
    super::remove_start_queues(&mut local);
    let mut all = removals(&local, &sent, LocalConfig::Merge);
    all.retain(|it| !it.is_of_extension() && it.remains_in(effective));
    all
}

/// The warning for the results of [`cleared`]. `None` if there are none.
pub fn describe_cleared<'a>(all: impl IntoIterator<Item = &'a Removal>) -> Option<String> {
    let (names, _) = Removal::describe(all)?;
    Some(format!(
        "`localConfig: replace` clears {names}, which only local config files have: copy into the family what the agents still need"
    ))
}

fn of_pipelines(old: Config<'_>, new: Config<'_>, all: &mut Vec<Removal>) {
    for pipeline in old.pipelines().filter(|it| !it.is_inert(Kind::Receiver)) {
        let Some(next) = new.pipeline(pipeline.id) else {
            all.push(Removal::new(
                What::Pipeline(pipeline.id.to_owned()),
                pipeline.path(),
            ));
            continue;
        };
        // A list that is set replaces the local one. A pipeline without receivers or exporters relies on the local ones.
        let stage = Kind::Processor;
        if !next.stage(stage).is_set() {
            let path = pipeline.path().key(stage.section());
            all.extend(
                pipeline
                    .stage(stage)
                    .visible()
                    .map(|id| Removal::new(What::Entry(stage, id.to_owned()), path.clone())),
            );
        }
    }
}

/// Only maps are merged. Any other new value replaces the local one. `parent` is the last key of `path`.
fn of_settings(old: &Value, new: &Value, path: &Path, parent: &str, all: &mut Vec<Removal>) {
    let (Value::Map(old), Value::Map(new)) = (old, new) else {
        return;
    };
    for (key, before) in old {
        let path = path.key(key);
        match (key.as_str(), new.get(key)) {
            ("headers", after @ (None | Some(Value::Map(_)))) => {
                let removed = header_names(before)
                    .filter(|name| after.is_none_or(|it| it.at(&[name]).is_none()));
                all.extend(
                    removed.map(|name| Removal::new(What::Header(name.to_owned()), path.clone())),
                );
            }
            (_, Some(after)) => of_settings(before, after, &path, key, all),
            (_, None) if parent == "protocols" || before.at(&["authenticator"]).is_some() => {
                all.push(Removal::new(What::Feature, path))
            }
            (_, None) => all.push(Removal::new(What::Setting, path)),
        }
    }
}

/// Headers are a map, or a list of names and values. Newer collectors report the list.
fn header_names(headers: &Value) -> impl Iterator<Item = &str> {
    let listed = headers
        .as_list()
        .unwrap_or_default()
        .iter()
        .filter_map(|it| it.at(&["name"])?.as_str());
    let keys = headers.as_map().into_iter().flatten();
    keys.map(|(name, _)| name.as_str()).chain(listed)
}

/// A collector reports its defaults like the settings of a file, so only these show that a file has set them.
fn is_never_default(path: &Path, value: &Value) -> bool {
    let [Segment::Key(section), .., Segment::Key(key)] = path.segments() else {
        return false;
    };
    let is_exporter = section == Kind::Exporter.section();
    let is_set = value.as_str().is_some_and(|it| !it.is_empty());
    match key.as_str() {
        "insecure" | "insecure_skip_verify" => is_exporter && *value == Value::Bool(true),
        "logs_endpoint" | "metrics_endpoint" | "traces_endpoint" | "proxy_url" => {
            is_exporter && is_set
        }
        "ca_file" | "cert_file" | "key_file" | "client_ca_file" | "storage" => is_set,
        _ => false,
    }
}

impl Removal {
    fn new(what: What, path: Path) -> Self {
        Removal { what, path }
    }

    /// Whether a preview names it for such a host.
    pub fn is_at_risk(&self, overlap: Overlap) -> bool {
        match overlap {
            Overlap::Nothing => false,

            Overlap::Extensions => self.is_of_extension(),
            Overlap::Components => !matches!(
                self.what,
                What::Pipeline(_) | What::Entry(Kind::Processor, _)
            ),
            Overlap::Unknown | Overlap::Pipelines => true,
        }
    }

    pub fn remains_in(&self, effective: &Value) -> bool {
        effective
            .get(&self.path)
            .is_some_and(|found| match &self.what {
                What::Pipeline(_) | What::Feature => {
                    found.as_map().is_some_and(|it| !it.is_empty())
                }
                What::Entry(_, id) => Ids::of(Some(found)).contains(id),
                What::Header(name) => header_names(found).any(|it| it == name),
                What::Setting => found
                    .leaves()
                    .iter()
                    .any(|(below, value)| is_never_default(&self.path.join(below), value)),
            })
    }

    /// Names the first few, and says what makes their removal take effect. `None` if there are none.
    pub fn describe<'a>(
        all: impl IntoIterator<Item = &'a Removal>,
    ) -> Option<(String, &'static str)> {
        let all = Vec::from_iter(all);
        let names = first_few(&all, NAMED_MAX);
        let remedy = match all.iter().filter(|it| it.is_of_extension()).count() {
            0 => "set `localConfig: replace` on the role, or edit that file",
            count if count == all.len() => {
                "edit that file, because no delivered config can clear an extension"
            }
            _ => "set `localConfig: replace` on the role, and edit the extensions in that file",
        };
        (!all.is_empty()).then_some((names, remedy))
    }

    fn is_of_extension(&self) -> bool {
        matches!(self.what, What::Entry(Kind::Extension, _))
            || self
                .path
                .segments()
                .starts_with(Path::of([Kind::Extension.section()]).segments())
    }
}

impl fmt::Display for Removal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.what {
            What::Pipeline(id) => write!(f, "pipeline {id}"),
            What::Entry(kind, id) => write!(f, "{kind} {id}"),
            What::Header(name) => redact_path(&self.path.key(name)).fmt(f),
            What::Feature | What::Setting => redact_path(&self.path).fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    const LOCAL: &str = "{extensions: {pprof: {}}, receivers: {otlp: {protocols: {grpc: {endpoint: a}, http: {endpoint: b}}}},
        exporters: {otlp: {endpoint: old, headers: {old-key: k}, tls: {insecure: true}}},
        service: {extensions: [pprof], pipelines: {logs: {receivers: [otlp], processors: [filter], exporters: [otlp]},
            logs/old: {receivers: [otlp], exporters: [otlp]}}}}";

    fn remaining(new: &Value, mode: LocalConfig, effective: &Value) -> Vec<String> {
        let all = removals(&flow(LOCAL), new, mode).into_iter();
        all.filter(|it| it.remains_in(effective))
            .map(|it| it.to_string())
            .collect()
    }

    #[test]
    fn a_deleted_default_is_no_leftover() {
        let old = flow(&LOCAL.replace(
            "endpoint: old",
            "endpoint: old, compression: gzip, retry_on_failure: {enabled: true}",
        ));
        let all = removals(&old, &flow(LOCAL), LocalConfig::Merge);
        assert_eq!(all.len(), 2);
        assert!(all.iter().all(|it| !it.remains_in(&old)));
    }

    #[test]
    fn replacing_clears_what_only_the_host_has() {
        let (host, stale) = (
            flow(LOCAL),
            flow(&LOCAL.replace("headers: {old-key: k}, tls: {insecure: true}", "")),
        );
        let (names, _) = Removal::describe(&cleared(&host, &Value::Null, &stale)).unwrap();
        assert_eq!(names, "exporters.otlp.headers.old-key, exporters.otlp.tls");
        assert_eq!(cleared(&host, &host, &stale), []);
        assert_eq!(cleared(&host, &Value::Null, &host), []);
    }

    #[test]
    fn a_removal_remains_only_over_a_local_file() {
        for (old, new, expected) in [
            ("logs/old", "logs/new", "pipeline logs/old"),
            ("old-key", "new-key", "exporters.otlp.headers.old-key"),
            (
                "headers: {old-key: k},",
                "",
                "exporters.otlp.headers.old-key",
            ),
            ("tls: {insecure: true}", "", "exporters.otlp.tls"),
            ("http: {endpoint: b}", "", "receivers.otlp.protocols.http"),
            ("processors: [filter],", "", "processor filter"),
            ("[pprof]", "[]", "extension pprof"),
        ] {
            let new = flow(&LOCAL.replace(old, new));
            let merged = Value::Map(crate::read::merge::over(
                flow(LOCAL).as_map().unwrap().clone(),
                new.as_map().unwrap(),
            ));
            assert_eq!(remaining(&new, LocalConfig::Merge, &merged), [expected]);
            assert_eq!(remaining(&new, LocalConfig::Merge, &new), [""; 0]);
            assert_eq!(
                removals(&flow(LOCAL), &new, LocalConfig::Replace).len(),
                usize::from(expected == "extension pprof")
            );
        }
    }

    #[test]
    fn a_new_value_or_list_removes_nothing() {
        for (old, new) in [
            ("endpoint: old", "endpoint: new"),
            ("[filter]", "[]"),
            ("{old-key: k}", "null"),
        ] {
            assert_eq!(
                removals(
                    &flow(LOCAL),
                    &flow(&LOCAL.replace(old, new)),
                    LocalConfig::Merge
                ),
                []
            );
        }
    }

    #[test]
    fn a_collectors_report_has_defaults_and_a_list_of_headers() {
        let new = flow(&LOCAL.replace("headers: {old-key: k}, tls: {insecure: true}", ""));
        let reported = flow(
            r#"{exporters: {otlp: {headers: [{name: old-key, value: "[REDACTED]"}], tls: {insecure: false}}}}"#,
        );
        assert_eq!(
            remaining(&new, LocalConfig::Merge, &reported),
            ["exporters.otlp.headers.old-key"]
        );
    }
}
