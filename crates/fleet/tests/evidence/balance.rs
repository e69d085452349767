//! What the flow check makes of each kind of edit. Every case runs at export intervals of 5 and 60 s, with a scrape every
//! minute, and with and without a `batch` timeout of 30 s. All four must agree.

use std::collections::BTreeMap;

use fleet::evidence::{Declared, DifferenceResult, Report, Wave, flow};
use fleet::rollout::CheckResult;
use fleet::usage::components::Key;
use fleet::usage::components::Signal::{Logs, Metrics};
use serde_json::{Value, json};

use super::collector::{Reporter, exporter};
use crate::random::Random;

/// What a host does each second. Its load wanders by 30%.
#[derive(Clone)]
struct Host {
    config: Value,
    /// What its effective config has beyond that.
    reported: Value,
    /// Logs by receiver.
    sources: Vec<(&'static str, u64)>,
    /// Of each scrape, and the seconds between two.
    points: [u64; 2],
    /// The percentage of all logs that each keeps.
    filters: Vec<(&'static str, u64)>,
    /// The percentage of the rest that each gets.
    exporters: Vec<(&'static str, u64)>,
    /// Logs that `file_log/audit` reads at the start.
    backlog: u64,
    /// The percentage of those logs that `filter/overlay` keeps in a pipeline of their own, which ends in the archive.
    archived: Option<u64>,
}

fn host() -> Host {
    Host {
        config: json!({
            "receivers": {
                "otlp": {},
                "file_log/app": {"include": ["/var/log/app.log"]},
                "file_log/audit": {"include": ["/var/log/audit.log"]},
                "host_metrics": {"collection_interval": "60s", "scrapers": {"cpu": {}, "load": {}}},
            },
            "processors": {"filter/debug": {"log_conditions": ["debug"]}},
            "exporters": {
                "otlp_http": {"endpoint": "https://vendor.example"},
                "otlp_http/archive": {"endpoint": "https://archive.example"},
            },
            "service": {"pipelines": {
                "logs": {
                    "receivers": ["otlp", "file_log/app", "file_log/audit"],
                    "processors": ["filter/debug", "batch"],
                    "exporters": ["otlp_http"],
                },
                "metrics": {"receivers": ["host_metrics"], "processors": ["batch"], "exporters": ["otlp_http"]},
            }},
        }),
        reported: json!({}),
        sources: vec![("otlp", 100), ("file_log/app", 850), ("file_log/audit", 50)],
        points: [76, 60],
        filters: vec![("filter/debug", 80)],
        exporters: vec![("otlp_http", 100)],
        backlog: 0,
        archived: None,
    }
}

impl Host {
    /// Maps merge, and anything else replaces.
    fn with(mut self, patch: Value) -> Host {
        fn merge(into: &mut Value, patch: Value) {
            match patch {
                Value::Object(entries) => entries
                    .into_iter()
                    .for_each(|(key, it)| merge(&mut into[key], it)),
                other => *into = other,
            }
        }
        merge(&mut self.config, patch);
        self
    }

    fn with_logs(self, pipeline: Value) -> Host {
        self.with(json!({"service": {"pipelines": {"logs": pipeline}}}))
    }

    fn with_source(mut self, id: &str, rate: u64) -> Host {
        self.sources
            .iter_mut()
            .filter(|it| it.0 == id)
            .for_each(|it| it.1 = rate);
        self
    }

    fn with_filter(mut self, id: &'static str, kept: u64) -> Host {
        self.filters.push((id, kept));
        self.with_logs(json!({"processors": ["filter/debug", id, "batch"]}))
    }

    fn with_router(mut self, exporters: &[(&'static str, u64)]) -> Host {
        self.exporters = exporters.to_vec();
        let table = json!([{"pipelines": ["logs/archive"]}, {"pipelines": ["logs/vendor"]}]);
        self.with(json!({
            "connectors": {"routing": {"table": table}},
            "service": {"pipelines": {
                "logs": {"exporters": ["routing"]},
                "logs/archive": {"receivers": ["routing"], "exporters": ["otlp_http/archive"]},
                "logs/vendor": {"receivers": ["routing"], "exporters": ["otlp_http"]},
            }},
        }))
    }
}

struct Process {
    host: Host,
    random: Random,
    load: u64,
    age: u64,
    batched: BTreeMap<Key, u64>,
}

#[derive(Clone, Copy, Debug)]
struct Timing {
    interval: u64,
    batch: u64,
}

impl Process {
    fn start(collector: &mut Reporter, host: &Host, timing: Timing, seed: u64) -> Process {
        let host = host
            .clone()
            .with(json!({"processors": {"batch": {"timeout": format!("{}s", timing.batch)}}}));
        collector.start(collector.totals.time_ms + 1_000, &host.config);
        let running = host.clone().with(host.reported.clone());
        collector.configure_on_host(&running.config, &host.config);
        Process {
            host,
            random: Random::new(seed),
            load: 100,
            age: 0,
            batched: BTreeMap::new(),
        }
    }

    fn second(&mut self, collector: &mut Reporter, timing: Timing) {
        self.age += 1;
        if self.age % 20 == 1 {
            self.load = 70 + self.random.below(60);
        }

        let mut logs = 0;
        for (id, rate) in &self.host.sources {
            let is_audit = *id == "file_log/audit";
            let backlog = u64::from(is_audit && self.age == 1) * self.host.backlog;
            let records = rate * self.load / 100 + backlog;
            collector.accept(id, Logs, records);

            let Some(kept) = self.host.archived.filter(|_| is_audit) else {
                logs += records;
                continue;
            };
            if self.host.filters.iter().any(|it| it.0 == "filter/overlay") {
                collector.process("filter/overlay", Logs, records, records * kept / 100);
            }
            let archive = exporter("otlp_http/archive", Logs);
            *self.batched.entry(archive).or_default() += records * kept / 100;
        }
        for (id, kept) in &self.host.filters {
            collector.process(id, Logs, logs, logs * kept / 100);
            logs = logs * kept / 100;
        }
        for (id, share) in &self.host.exporters {
            *self.batched.entry(exporter(id, Logs)).or_default() += logs * share / 100;
        }

        let [points, period] = self.host.points;
        if self.age % period == 2 {
            collector.accept("host_metrics", Metrics, points);
            *self
                .batched
                .entry(exporter("otlp_http", Metrics))
                .or_default() += points;
        }

        // A batch leaves just after an export, so that it is as full as it can be when it is counted.
        if self.age.is_multiple_of(timing.interval) {
            collector.export(timing.interval * 1000);
        }
        if self.age.is_multiple_of(timing.batch) {
            for (key, records) in std::mem::take(&mut self.batched)
                .into_iter()
                .filter(|it| it.1 > 0)
            {
                collector.send(key, records, 0, 0.0);
            }
        }
    }
}

/// A canary beside one agent of the control group.
struct Case {
    before: Host,
    after: Host,
    peer: Host,
    wave: Wave,
    has_baseline: bool,
    version: &'static str,
}

fn edit(after: Host) -> Case {
    Case {
        before: host(),
        after,
        peer: host(),
        wave: Wave {
            may_ask: true,
            ..Wave::default()
        },
        has_baseline: true,
        version: "",
    }
}

impl Case {
    fn of(mut self, before: Host) -> Case {
        self.peer = before.clone();
        self.before = before;
        self
    }

    fn declaring(mut self, signals: f64, components: &[(&str, f64)]) -> Case {
        self.wave.declared = Declared {
            signals: [0.0, 0.0, signals],
            components: components
                .iter()
                .map(|(id, it)| ((*id).to_owned(), *it))
                .collect(),
            ..Declared::default()
        };
        self
    }

    /// The report that fails, asks, or passes after a soak of a minute.
    fn run(&self, timing: Timing) -> Report {
        let mut collectors = [Reporter::default(), Reporter::default()];
        let mut processes =
            [0, 1].map(|at| Process::start(&mut collectors[at], &self.before, timing, at as u64));
        for _ in 0..600 {
            (0..2).for_each(|at| processes[at].second(&mut collectors[at], timing));
        }

        let [member, peer] = collectors.each_ref().map(|it| it.sample(it.totals.time_ms));
        let mut wave = Wave {
            members: vec![if self.has_baseline {
                member
            } else {
                Default::default()
            }],
            control: vec![peer],
            interval_ms: Some(timing.interval * 1000),
            ..self.wave.clone()
        };
        processes[0] = Process::start(&mut collectors[0], &self.after, timing, 2);
        processes[1].host.sources.clone_from(&self.peer.sources);
        collectors[0].version = self.version;

        for second in 1..900_u64 {
            (0..2).for_each(|at| processes[at].second(&mut collectors[at], timing));
            if !second.is_multiple_of(timing.interval) {
                continue;
            }
            collectors[0].read(&mut wave.members[0]);
            collectors[1].read(&mut wave.control[0]);
            wave.now_ms = collectors[0].totals.time_ms;

            let report = flow(&wave);
            match report.answer {
                CheckResult::Pass if second < 60 => {}
                CheckResult::Inconclusive(_) if !report.asks => {}
                _ => return report,
            }
        }
        panic!("undecided after 15 minutes, {timing:?}: {:#?}", flow(&wave));
    }

    /// `expected` has the beginning of a sentence for each difference that must be shown.
    #[track_caller]
    fn is(&self, result: DifferenceResult, expected: &[&str]) {
        for (interval, batch) in [(5, 1), (60, 1), (5, 30), (60, 30)] {
            let timing = Timing { interval, batch };
            let report = self.run(timing);
            let found = match report.answer {
                CheckResult::Fail(_) => DifferenceResult::Fails,
                CheckResult::Inconclusive(_) => DifferenceResult::Asks,
                CheckResult::Pass => DifferenceResult::Stated,
            };
            let shown = Vec::from_iter(report.differences.iter().map(ToString::to_string));
            assert_eq!(found, result, "{timing:?}: {}, {shown:#?}", report.summary);
            assert_eq!(
                shown.is_empty(),
                expected.is_empty(),
                "{timing:?}: {shown:#?}"
            );
            for pattern in expected {
                let pattern = regex::Regex::new(&format!("^{pattern}")).expect("a pattern");
                assert!(
                    shown.iter().any(|it| pattern.is_match(it)),
                    "{timing:?}: no {pattern} in {shown:#?}"
                );
            }
        }
    }
}

use DifferenceResult::{Asks, Fails, Stated};

#[test]
fn a_value_that_only_the_effective_config_has_is_no_edit() {
    let mut after = host().with_source("otlp", 20);
    after.reported = json!({
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": "10.0.0.7:4318"}}}},
        "exporters": {"otlp_http": {"endpoint": "https://agent-specific-text"}},
    });
    edit(after).is(Stated, &[]);
}

fn misspelt_glob() -> Host {
    let patch = json!({"receivers": {"file_log/audit": {"include": ["/var/log/audti.log"]}}});
    host().with(patch).with_source("file_log/audit", 0)
}

#[test]
fn an_edit_that_moves_no_record_states_nothing() {
    edit(host().with(json!({"exporters": {"otlp_http": {"compression": "zstd"}}}))).is(Stated, &[]);
    edit(host().with_filter("transform", 100)).is(Stated, &[]);

    let mut renamed = host()
        .with(json!({"exporters": {"otlp_http/logs": {"endpoint": "https://vendor.example"}}}));
    renamed.exporters = vec![("otlp_http/logs", 100)];
    edit(renamed.with_logs(json!({"exporters": ["otlp_http/logs"]}))).is(Stated, &[]);
}

#[test]
fn a_small_source_that_the_edit_silences_fails() {
    edit(misspelt_glob()).is(Fails, &[r"source file_log/audit: \d+ → 0 logs/s"]);
}

#[test]
fn silence_that_the_peers_share_or_that_is_declared_is_only_stated() {
    let peer = host().with_source("file_log/audit", 0);
    Case {
        peer,
        ..edit(misspelt_glob())
    }
    .is(Stated, &["source file_log/audit"]);
    edit(misspelt_glob())
        .declaring(1.0, &[])
        .is(Stated, &["source file_log/audit"]);
    edit(misspelt_glob())
        .declaring(0.0, &[("file_log/audit", 1.0)])
        .is(Stated, &["source file_log/audit"]);
    edit(misspelt_glob())
        .declaring(0.9, &[("file_log/app", 1.0)])
        .is(Fails, &["source file_log/audit"]);
}

#[test]
fn a_silent_listener_is_blamed_only_on_an_edit_or_an_upgrade() {
    let silent = || host().with_source("otlp", 0);
    let edited = || silent().with(json!({"receivers": {"otlp": {"port": 1}}}));
    edit(silent()).is(Stated, &["source otlp"]);
    edit(edited()).is(Fails, &["source otlp"]);
    Case {
        version: "new",
        ..edit(silent())
    }
    .is(Fails, &["source otlp"]);

    let peer = host().with_source("otlp", 200);
    Case {
        peer,
        ..edit(edited())
    }
    .is(Asks, &["source otlp"]);
}

#[test]
fn a_source_that_loses_most_of_its_volume_asks_unless_its_interval_explains_that() {
    let mut fewer =
        host().with(json!({"receivers": {"host_metrics": {"scrapers": {"cpu": null}}}}));
    fewer.points = [6, 60];
    edit(fewer).is(Asks, &["source host_metrics: 1.3 → 0.1 metric points/s"]);

    let mut slower =
        host().with(json!({"receivers": {"host_metrics": {"collection_interval": "3m"}}}));
    slower.points = [76, 180];
    edit(slower).is(Stated, &["source host_metrics: 1.3 → 0.4 metric points/s"]);
}

#[test]
fn a_removed_source_is_stated() {
    let fewer = host().with_logs(json!({"receivers": ["otlp", "file_log/audit"]}));
    edit(fewer.with_source("file_log/app", 0))
        .is(Stated, &[r"source file_log/app is removed: \d+ → 0 logs/s"]);
}

#[test]
fn a_new_filter_is_stated_and_needs_a_declaration_for_more_than_half() {
    let small = r"processor filter/quiet removes \d+ of \d+ logs/s \(2\.\d%\)";
    edit(host().with_filter("filter/quiet", 98)).is(Stated, &[small]);

    let large = || edit(host().with_filter("filter/quiet", 20));
    let shown = [r"processor filter/quiet removes \d+ of \d+ logs/s \(80%\)"];
    large().is(Fails, &shown);
    large().declaring(0.9, &[]).is(Stated, &shown);
    large()
        .declaring(0.0, &[("filter/quiet", 0.8)])
        .is(Stated, &shown);
    large()
        .declaring(0.0, &[("filter/quiet", 0.2)])
        .is(Fails, &shown);
    large()
        .declaring(0.0, &[("filter/debug", 0.9)])
        .is(Fails, &shown);
    Case {
        has_baseline: false,
        ..large()
    }
    .is(Fails, &shown);
}

#[test]
fn a_share_for_the_signal_is_one_of_the_roles_input() {
    // With the first filter, 4% of the input is left, and 90% declared needs 5%.
    edit(host().with_filter("filter/quiet", 5))
        .declaring(0.9, &[])
        .is(Fails, &["processor filter/quiet"]);
}

#[test]
fn an_old_filter_that_removes_more_after_another_edit_asks() {
    let mut after = host().with_logs(json!({"processors": ["transform", "filter/debug", "batch"]}));
    after.filters = vec![("transform", 100), ("filter/debug", 50)];
    edit(after).is(
        Asks,
        &[r"processor filter/debug removes \d+ of [\d,]+ logs/s \(50%, 20% before\)"],
    );
}

#[test]
fn a_route_to_another_exporter_is_stated_and_one_to_nowhere_asks() {
    let routed = host().with_router(&[("otlp_http", 40), ("otlp_http/archive", 60)]);
    edit(routed).is(Stated, &["logs to archive.example: 0 → "]);

    let leaking = || edit(host().with_router(&[("otlp_http", 40), ("otlp_http/archive", 35)]));
    let shown = [r"\d+ of [\d,]+ logs/s reach no exporter"];
    leaking().is(Asks, &shown);

    let mut urgent = leaking();
    urgent.wave.may_ask = false;
    urgent.is(Stated, &["logs to vendor.example"]);

    let mut promoted = leaking();
    promoted
        .wave
        .accepted
        .insert("undelivered logs ".to_owned());
    promoted.is(Stated, &shown);
}

#[test]
fn a_signal_that_reaches_no_exporter_fails() {
    let mut after = host().with_logs(json!({"exporters": ["debug"]}));
    after.exporters = vec![("debug", 100)];
    edit(after).is(Fails, &["the logs from otlp reach no exporter"]);
}

#[test]
fn a_destination_that_gets_a_source_twice_asks() {
    let again = json!({"receivers": ["file_log/audit"], "processors": ["batch"], "exporters": ["otlp_http"]});
    let mut twice = host().with(json!({"service": {"pipelines": {"logs/new": again}}}));
    twice.exporters = vec![("otlp_http", 106)];
    let shown = ["vendor.example gets the logs from file_log/audit more than once"];
    edit(twice).is(Asks, &shown);

    let mut twin = host()
        .with(json!({"receivers": {"file_log/copy": {"include": ["/var/log/audit.log"], "start_at": "end"}}}))
        .with_logs(json!({"receivers": ["otlp", "file_log/app", "file_log/audit", "file_log/copy"]}));
    twin.sources.push(("file_log/copy", 50));
    edit(twin).is(Asks, &shown);
}

#[test]
fn a_second_exporter_repeats_records_also_if_the_first_has_its_address_from_the_environment() {
    let endpoint = |it: &str| json!({"exporters": {"otlp_http": {"endpoint": it}}});
    let mut before = host().with(endpoint("${env:BACKEND}"));
    before.reported = endpoint("https://vendor.example");

    let mut after = before
        .clone()
        .with(json!({"exporters": {"otlp_http/new": {"endpoint": "https://vendor.example"}}}))
        .with_logs(json!({"exporters": ["otlp_http", "otlp_http/new"]}));
    after.exporters.push(("otlp_http/new", 100));
    edit(after.clone())
        .of(before.clone())
        .is(Asks, &[".* gets the logs from otlp more than once"]);

    // Two secrets look the same in an effective config.
    let keys = |one: &str, other: &str| json!({"exporters": {"otlp_http": {"key": one}, "otlp_http/new": {"key": other}}});
    let mut tenants = after.with(keys("${env:ONE}", "${env:OTHER}"));
    tenants.reported = keys("[REDACTED]", "[REDACTED]");
    tenants.reported["exporters"]["otlp_http"]["endpoint"] = "https://vendor.example".into();
    edit(tenants)
        .of(before)
        .is(Stated, &["logs to vendor.example: 0 → "]);
}

#[test]
fn accepting_a_fall_does_not_accept_silence() {
    let accepting = |mut case: Case, id: &str| {
        case.wave.accepted.insert(id.to_owned());
        case
    };
    let fallen = || edit(misspelt_glob().with_source("file_log/audit", 10));
    let (fall, silence) = (
        "source logs file_log/audit",
        "silent source logs file_log/audit",
    );
    let timing = Timing {
        interval: 60,
        batch: 1,
    };
    assert_eq!(fallen().run(timing).differences[0].id(), fall);
    assert_eq!(
        edit(misspelt_glob()).run(timing).differences[0].id(),
        silence
    );

    let shown = ["source file_log/audit"];
    accepting(fallen(), fall).is(Stated, &shown);
    accepting(edit(misspelt_glob()), fall).is(Fails, &shown);
    accepting(edit(misspelt_glob()), silence).is(Stated, &shown);
    accepting(fallen(), silence).is(Stated, &shown);
}

#[test]
fn a_filter_in_two_pipelines_is_judged_for_each_destination() {
    let audit = |processors: Value| {
        let pipeline = json!({"receivers": ["file_log/audit"], "processors": processors, "exporters": ["otlp_http/archive"]});
        json!({"service": {"pipelines": {"logs/audit": pipeline}}})
    };
    let mut before = host()
        .with_logs(json!({"receivers": ["otlp", "file_log/app"]}))
        .with(audit(json!(["batch"])));
    before.archived = Some(100);

    let keeping = |percent: u64| {
        let after = before.clone().with_filter("filter/overlay", 100);
        let mut after = after.with(audit(json!(["filter/overlay", "batch"])));
        after.archived = Some(percent);
        edit(after).of(before.clone())
    };
    let shown = ["processor filter/overlay removes .* on their way to otlp_http/archive"];
    keeping(0).is(Fails, &shown);
    keeping(20).is(Fails, &shown);
    keeping(80).is(Stated, &["processor filter/overlay removes"]);
    keeping(0)
        .declaring(0.0, &[("filter/overlay", 0.1)])
        .is(Stated, &["logs to archive.example"]);
}

#[test]
fn a_silent_source_that_replaces_a_steady_one_asks() {
    let replaced = |rate: u64| {
        let mut after = host()
            .with(json!({"receivers": {"file_log/security": {"include": ["/var/log/audti.log"]}}}))
            .with_logs(json!({"receivers": ["otlp", "file_log/app", "file_log/security"]}))
            .with_source("file_log/audit", 0);
        after.sources.push(("file_log/security", rate));
        edit(after)
    };
    replaced(0).is(Asks, &[r"source file_log/security: \d+ → 0 logs/s"]);
    replaced(10).is(
        Stated,
        &[
            "source file_log/security is new",
            "source file_log/audit is removed",
        ],
    );
}

#[test]
fn a_local_source_that_disappears_asks() {
    let written = || host().with_logs(json!({"receivers": ["otlp", "file_log/app"]}));
    let local = json!({"receivers": ["file_log/audit"], "processors": ["batch"], "exporters": ["otlp_http"]});
    let mut before = written();
    before.reported = json!({"service": {"pipelines": {"logs/local": local}}});

    edit(written().with_source("file_log/audit", 0))
        .of(before)
        .is(Asks, &["source file_log/audit is removed"]);
}

#[test]
fn a_source_that_loses_its_position_asks_and_one_that_never_had_any_is_stated() {
    let reading = |directory: Option<&str>, backlog: u64| {
        let storage = directory.map(|_| "file_storage");
        let mut host = host().with(json!({
            "extensions": {"file_storage": {"directory": directory}},
            "receivers": {"file_log/audit": {"start_at": "beginning", "storage": storage}},
        }));
        host.backlog = backlog;
        host
    };
    let stored = || reading(Some("/a"), 0);
    let shown = [
        r"source file_log/audit has read its files again from the beginning: about (29|30|31),\d+ logs",
    ];

    edit(reading(Some("/b"), 30_000))
        .of(stored())
        .is(Asks, &shown);
    edit(reading(None, 30_000)).of(stored()).is(Asks, &shown);
    edit(reading(None, 30_000)).is(Asks, &shown);
    edit(reading(Some("/a"), 30_000))
        .of(reading(None, 0))
        .is(Stated, &shown);

    // It catches up from its position.
    edit(reading(Some("/a"), 30_000))
        .of(stored())
        .is(Stated, &[]);
}
