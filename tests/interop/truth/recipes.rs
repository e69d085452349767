//! Each recipe runs in `otelcol-muster`, against the program that it is written for.

mod cost;
mod every_log;
mod formats;
mod hosts;
mod shares;
mod sink;

use std::fs::File;
use std::io::Write;
use std::path::Path;

use serde_json::json;
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};

use super::configs::{OVERLAY, manifest};
use super::operator;
use crate::fleet::ARRIVAL;
use hosts::Hosts;
use sink::{Sink, attribute, body, is_recent, service};

/// OTLP's severity numbers.
const INFO: u8 = 9;
const WARN: u8 = 13;
const ERROR: u8 = 17;

const APP_LOG: &str = "path=${env:VOLUME}/source/app.log";
/// The client that the script `source` makes nginx log.
const CLIENT: &str = "203.0.113.7";

fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    name.trim().to_owned()
}

fn append(path: &Path, text: &str) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let mut file = File::options()
        .create(true)
        .append(true)
        .open(path)
        .unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

fn collect(source: &str, recipe: &str, answer: &str) -> Hosts {
    let mut hosts = Hosts::start(&["web"]);
    hosts.run(source, None);
    assert!(
        hosts
            .add(recipe, &[answer])
            .contains("records a second from 1 of 1 agent")
    );
    hosts
}

#[test]
fn nginx_logs_arrive_masked_from_two_of_three_hosts_and_one_undo_loses_nothing() {
    let mut hosts = Hosts::start(&["web-1", "web-2", "db-1"]);
    let address = json!({"name": "address", "regex": r"\b\d{1,3}(?:\.\d{1,3}){3}\b", "examples": ["192.0.2.1"]});
    let spec = json!({"sensitive": {"action": "mask", "patterns": [address]}});
    operator::apply(&hosts.site, &manifest("Overlay", "mask", spec));
    hosts.roll_out(OVERLAY);
    hosts.run("nginx", None);
    let (before, third) = (
        hosts.hashes(),
        hosts.pods[2].supervisor.collector().unwrap(),
    );

    let answers = [
        "access_log=${env:VOLUME}/source/access.log",
        "error_log=${env:VOLUME}/source/error.log",
    ];
    let printed = hosts.add("nginx-logs", &answers);
    let result = printed.lines().last().unwrap();
    assert!(
        result.starts_with("nginx: ") && result.ends_with(" records a second from 2 of 2 agents")
    );
    let request = hosts.sink.find(r#"\" 404 "#);
    assert_eq!(attribute(&request, "path"), "/missing");
    assert_eq!(attribute(&request, "remote_addr"), "****");
    assert_eq!(request["severityNumber"], WARN);
    let error = hosts.sink.find("[error]");
    assert_eq!(error["severityNumber"], ERROR);
    assert!(
        is_recent(&request) && is_recent(&error),
        "{request} {error}"
    );
    let after = hosts.hashes();
    assert_eq!(
        [0, 1, 2].map(|at| before[at] == after[at]),
        [false, false, true]
    );
    assert_eq!(
        hosts.add("nginx-logs", &answers),
        "",
        "a retry starts nothing"
    );

    hosts.site.cli.ok(&[
        "rollout",
        "undo",
        "hosts",
        "--plan=canary",
        "--yes",
        "--wait",
    ]);
    assert_eq!(hosts.hashes(), before);
    assert_eq!(hosts.pods[2].supervisor.collector(), Some(third));
    hosts.settle(|_| true);
    assert!(!json!(hosts.sink.records()).to_string().contains(CLIENT));
}

#[test]
fn a_source_follows_an_edit_of_its_pipeline_until_it_is_removed() {
    let (new, mut hosts) = (Sink::start(), Hosts::start(&["web"]));
    let nginx = |sink: &Sink| {
        Vec::from_iter(
            sink.records()
                .into_iter()
                .filter(|it| service(it) == "nginx"),
        )
    };
    hosts.run("nginx", None);
    hosts.add_to_manifest(
        "nginx-logs",
        &["--set=access_log=${env:VOLUME}/source/access.log"],
    );
    hosts.roll_out_manifest();
    assert!(body(&hosts.sink.find("GET /cart")).contains(CLIENT));

    let scrubber = r#"processors: {transform/scrub: {log_statements: ['replace_pattern(log.body, "^[0-9.]+ ", "scrubbed ")']}}"#;
    let exporter = format!(
        "otlp_http/new: {{endpoint: 'http://{}', encoding: json, compression: none}}",
        new.address
    );
    let manifest = std::fs::read_to_string(&hosts.manifest).unwrap();
    let edited = manifest
        .replacen(
            "exporters:\n",
            &format!("{scrubber}\n        exporters:\n          {exporter}\n"),
            1,
        )
        .replacen(
            "exporters: [otlp_http]}",
            "processors: [transform/scrub], exporters: [otlp_http/new]}",
            1,
        );
    std::fs::write(&hosts.manifest, edited).unwrap();
    hosts.roll_out_manifest();

    let (at_old, at_new) = (nginx(&hosts.sink).len(), nginx(&new).len());
    eventually_blocking(ARRIVAL, "20 more requests at the new backend", || {
        let arrived = nginx(&new).len();
        holds(arrived >= at_new + 20, arrived)
    });
    assert!(
        nginx(&new)
            .iter()
            .all(|it| body(it).starts_with("scrubbed - "))
    );
    assert_eq!(nginx(&hosts.sink).len(), at_old);

    hosts.site.cli.ok(&[
        "remove",
        "nginx",
        "--family=hosts",
        "--plan=canary",
        "--yes",
    ]);
    let (at_new, all) = (nginx(&new).len(), new.records().len());
    eventually_blocking(ARRIVAL, "five seconds of the application's lines", || {
        let arrived = new.records().len();
        holds(arrived >= all + 200, arrived)
    });
    assert_eq!(nginx(&new).len(), at_new);
}

#[test]
fn a_new_host_without_journalctl_names_the_add_on_and_the_remedy() {
    let mut hosts = Hosts::start(&["web"]);
    hosts.run("journald", None);
    hosts.add("journald", &["directory=${env:VOLUME}/source/journal"]);

    hosts.join_bare("web-new");
    eventually_blocking(ARRIVAL, "the cause and the remedy", || {
        let shown = hosts.site.cli.run(&["agents", "get", "web-new"]).stdout;
        let expected = ["journalctl", "add-on journal", "muster remove"];
        holds(expected.iter().all(|it| shown.contains(it)), shown)
    });
}

#[test]
fn the_filter_cuts_seven_in_ten_logs_at_once_and_states_the_saving() {
    let mut hosts = Hosts::start(&["web"]);
    let printed = hosts.add("drop-logs", &[]);
    assert!(printed.contains("(70%) on 1 of 1 agent, which saves about"));
    let result = hosts.site.cli.json(&["rollout", "result", "hosts"])["additions"][0].take();
    let [records, bytes] =
        ["records_per_second", "bytes_per_second"].map(|it| result[it].as_f64().unwrap());
    // A line has about 35 bytes, and a record adds a time, a severity and two attributes.
    assert!(
        (20.0..36.0).contains(&records) && (50.0..250.0).contains(&(bytes / records)),
        "{result}"
    );
    assert!(hosts.settle(|it| !it.starts_with("DEBUG")).len() > 100);
}

#[test]
fn a_text_with_quotes_is_dropped_except_in_errors() {
    let mut hosts = Hosts::start(&["web"]);
    assert!(
        hosts
            .add("drop-text", &[r#"text="$5" (net)"#])
            .contains("(90%)")
    );
    let dropped = hosts.settle(|it| it.starts_with("ERROR"));
    for level in ["INFO", "PLAIN"] {
        assert!(dropped.iter().any(|it| it.starts_with(level)), "{level}");
    }
}

#[test]
fn a_missing_file_is_reported_and_read_once_it_exists() {
    let mut hosts = Hosts::start(&["web"]);
    assert!(
        hosts
            .add("log-file", &[APP_LOG])
            .contains("app: nothing has arrived from 1 of 1 agent. ")
    );
    hosts.run("multiline", None);
    assert_eq!(
        attribute(
            &hosts.sink.find("payment failed")["resource"],
            "service.name"
        ),
        "app"
    );
}

#[test]
fn json_is_parsed_and_other_lines_still_arrive() {
    let hosts = collect("json", "json-log-file", APP_LOG);
    let record = hosts.sink.find("A-17");
    assert_eq!(attribute(&record, "order"), "A-17");
    assert_eq!(record["severityNumber"], WARN);
    assert!(hosts.sink.find("not JSON")["severityNumber"].is_null());
}

#[test]
fn a_stack_trace_is_one_record() {
    let record = collect("multiline", "multiline-log-file", APP_LOG)
        .sink
        .find("payment failed");
    assert_eq!(
        record["body"]["stringValue"],
        "2027-01-31 payment failed\n  at charge()"
    );
}

#[test]
fn postgresql_errors_have_their_user_and_statement() {
    let hosts = collect(
        "postgresql",
        "postgresql-logs",
        "path=${env:VOLUME}/source/*.log",
    );
    let error = hosts.sink.find("does not exist");
    assert_eq!(attribute(&error, "user"), "shop");
    assert_eq!(error["severityNumber"], ERROR);
    assert_eq!(
        attribute(&hosts.sink.find("FROM missing"), "level"),
        "STATEMENT"
    );
}

#[test]
fn journal_entries_have_their_priority_and_their_text() {
    let hosts = collect(
        "journald",
        "journald",
        "directory=${env:VOLUME}/source/journal",
    );
    for text in ["nearly full", "in colour", "long line"] {
        assert_eq!(hosts.sink.find(text)["severityNumber"], WARN);
    }
}

#[test]
fn pod_logs_have_their_pod() {
    let hosts = collect(
        "pod",
        "kubernetes-logs",
        "directory=${env:VOLUME}/source/pods",
    );
    let record = hosts.sink.find("order placed");
    assert_eq!(record["body"]["stringValue"], "order placed");
    assert_eq!(attribute(&record["resource"], "k8s.pod.name"), "cart-0");
}

#[test]
fn syslog_is_parsed_in_both_formats() {
    for (source, answers) in [
        ("syslog-udp", ["transport=udp", "format=rfc5424"]),
        ("syslog-tcp", ["transport=tcp", "format=rfc3164"]),
    ] {
        let (mut hosts, port) = (Hosts::start(&["web"]), free_address().port());
        hosts.add(
            "syslog",
            &[answers[0], answers[1], &format!("listen=127.0.0.1:{port}")],
        );
        hosts.run(source, Some(port));
        let record = hosts.sink.find("nearly full");
        assert_eq!(attribute(&record, "appname"), "shop");
        assert_eq!(record["severityNumber"], WARN);
    }
}

#[test]
fn host_metrics_and_a_scrape_reach_the_backend_of_the_logs() {
    let hosts = Hosts::start(&["web"]);
    hosts.add("host-metrics", &["interval=1s"]);
    let memory = hosts.sink.find("system.memory.usage");
    assert_eq!(memory["unit"], "By");
    assert_eq!(attribute(&memory["resource"], "host.name"), &host_name());

    // The collector's own metrics name their host, and a target that is down does not.
    for (name, port) in [
        ("own", "${env:METRICS_PORT}".to_owned()),
        ("down", free_address().port().to_string()),
    ] {
        let target = format!("--set=target=127.0.0.1:{port}");
        hosts.add_to_manifest(
            "prometheus-scrape",
            &["--name", name, "--set=interval=1s", &target],
        );
    }
    hosts.roll_out_manifest();

    let uptime = hosts.sink.find("otelcol_process_uptime");
    assert!(uptime["sum"].is_object());
    assert_eq!(attribute(&uptime["resource"], "host.name"), "web");
    let down = hosts.sink.find(r#"{"stringValue":"down"}"#);
    assert_eq!(attribute(&down["resource"], "host.name"), &host_name());
}

#[test]
fn only_the_second_backend_gets_its_key() {
    let (second, mut hosts) = (Sink::start(), Hosts::start(&["web"]));
    let printed = hosts.add(
        "otlp-backend",
        &[
            &format!("endpoint=http://{}", second.address),
            "key_env=SECOND_KEY",
        ],
    );
    assert!(
        printed.contains("otlp_http/second: ") && printed.contains("a second from 1 of 1 agent")
    );
    hosts.settle(|_| true);
    let has_key = |sink: &Sink| {
        let requests = sink.requests.lock().unwrap();
        requests.iter().any(|(headers, _)| {
            headers
                .get("authorization")
                .is_some_and(|it| it == hosts.key.as_str())
        })
    };
    assert!(has_key(&second) && !has_key(&hosts.sink));
}

#[test]
fn the_debug_log_is_added_in_git_for_one_host() {
    let hosts = Hosts::start(&["web", "db"]);
    let (cli, read) = (&hosts.site.cli, || {
        std::fs::read_to_string(&hosts.manifest).unwrap()
    });
    let before = read();
    cli.ok(&["add", "debug-log", "-l", "app = web", "-f", &hosts.manifest]);
    assert!(read().starts_with(&before));
    assert_eq!(
        cli.json(&["families", "get", "hosts"])["family"]["latest"],
        1
    );
    cli.ok(&["apply", "-f", &hosts.manifest]);
    hosts.roll_out("hosts");
    eventually_blocking(ARRIVAL, "the level in the effective config", || {
        let levels = ["web", "db"].map(|it| {
            cli.ok(&["agents", "get", it, "--effective"])
                .contains("level: debug")
        });
        holds(levels == [true, false], levels)
    });
}
