//! Each recipe runs in `otelcol-muster`, against the program that it is written for.

mod hosts;
mod sink;

use serde_json::json;
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};

use super::configs::{OVERLAY, manifest};
use super::operator;
use crate::fleet::ARRIVAL;
use hosts::Hosts;
use sink::{Sink, attribute};

/// OTLP's severity numbers.
const WARN: u8 = 13;
const ERROR: u8 = 17;

const APP_LOG: &str = "path=${env:VOLUME}/source/app.log";
/// The client that the script `source` makes nginx log.
const CLIENT: &str = "203.0.113.7";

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
    assert_eq!(hosts.sink.find("[error]")["severityNumber"], ERROR);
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
fn a_text_with_quotes_is_dropped_except_in_errors_and_without_a_severity() {
    let mut hosts = Hosts::start(&["web"]);
    assert!(
        hosts
            .add("drop-text", &[r#"text="$5" (net)"#])
            .contains("(80%)")
    );
    let dropped = hosts.settle(|it| it.starts_with("ERROR") || it.starts_with("PLAIN"));
    assert!(dropped.iter().any(|it| it.starts_with("INFO")));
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
    assert_eq!(hosts.sink.find("system.memory.usage")["unit"], "By");
    hosts.add(
        "prometheus-scrape",
        &["interval=1s", "target=127.0.0.1:${env:METRICS_PORT}"],
    );
    assert!(hosts.sink.find("otelcol_process_uptime")["sum"].is_object());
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

#[test]
fn a_refusal_says_what_to_pass() {
    let hosts = Hosts::start(&["web", "db"]);
    let refuses = |recipe: &str, selector: &str, expected: &str| {
        let output = hosts
            .site
            .cli
            .run(&["add", recipe, "-l", selector, "--yes"]);
        assert!(
            output.code != 0 && output.stderr.contains(expected),
            "{output:#?}"
        );
    };
    let own = hosts.site.file(
        "own.yaml",
        "{id: own, title: Own, name: own, config: 'receivers: {redis: {}}'}",
    );
    refuses(
        &own,
        "app = web",
        "the receiver redis is missing on 1 of 1 agent",
    );
    refuses("nginx-logs", "app = wbe", "no agent matches");
    refuses("nginx-logs", "", "no agents are selected");
    refuses(
        "drop-logs",
        "app = web",
        "`--family hosts/agent` without a selector",
    );
}
