//! Lines in the formats of common logging libraries, and the layouts of pod logs.

use serde_json::json;
use system_tests::wait::{eventually_blocking, holds};

use super::hosts::{Hosts, OWN_POD};
use super::sink::{attribute, body, millis, service, severity};
use super::{ERROR, WARN, append};
use crate::fleet::ARRIVAL;

/// The time that the lines state, 2026-03-05T06:07:08Z.
const TIME_MS: u64 = 1_772_690_828_000;

struct Line {
    severity: u8,
    time: &'static str,
    text: &'static str,
}

fn lines() -> Vec<Line> {
    let rows = include_str!("formats.tsv")
        .lines()
        .filter(|it| !it.starts_with('#'));
    let lines = rows.map(|row| {
        let [severity, time, text] = Vec::from_iter(row.splitn(3, '\t'))[..] else {
            panic!("{row}");
        };
        Line {
            severity: severity.parse().unwrap(),
            time,
            text,
        }
    });
    lines.collect()
}

#[test]
fn a_line_has_the_time_and_severity_that_it_states_and_no_other() {
    let hosts = Hosts::start(&["web"]);
    let recipes = ["log-file", "multiline-log-file", "json-log-file"];
    for recipe in recipes {
        let path = format!("--set=path=${{env:VOLUME}}/source/{recipe}");
        hosts.add_to_manifest(
            recipe,
            &["--name", recipe, &path, "--set=timezone=Asia/Tokyo"],
        );
    }
    hosts.roll_out_manifest();

    let lines = lines();
    let text = String::from_iter(lines.iter().map(|it| format!("\x1b[0m{}\r\n", it.text)));
    for recipe in recipes {
        append(&hosts.directory().join(recipe), &text);
    }

    for recipe in recipes {
        let records = eventually_blocking(ARRIVAL, recipe, || {
            let mut records = hosts.sink.records();
            records.retain(|it| service(it) == recipe);
            holds(records.len() == lines.len(), records.len()).map(|()| records)
        });
        for line in &lines {
            let record = records
                .iter()
                .find(|it| body(it) == line.text)
                .expect(line.text);
            let time = millis(record, "timeUnixNano");
            let is_right = match line.time {
                "-" => time == 0,
                // The year is the collector's guess.
                "day" => time % 86_400_000 == TIME_MS % 86_400_000,
                offset => time == TIME_MS + offset.parse::<u64>().unwrap(),
            };
            assert!(
                is_right && severity(record) == line.severity,
                "{recipe}: {record}"
            );
            assert!(
                !record["attributes"].to_string().contains("_line"),
                "{record}"
            );
        }
    }
    assert_eq!(hosts.complaints(), [""; 0]);
}

#[test]
fn pod_logs_skip_only_the_collectors_pod_and_keep_streams_apart() {
    let hosts = Hosts::start(&["web"]);
    let answers = [
        "directory=${env:VOLUME}/source/pods",
        "skip_container=*-proxy",
    ];
    hosts.add("kubernetes-logs", &answers);
    let write = |pod: &str, container: &str, lines: &[String]| {
        let path = format!("pods/shop_{pod}_0a1b/{container}/0.log");
        append(&hosts.directory().join(path), &(lines.join("\n") + "\n"));
    };
    let cri = |stream: &str, text: &str| format!("2026-03-05T06:07:08Z {stream} F {text}");
    let docker = |text: &str| {
        json!({"log": text, "stream": "stdout", "time": "2026-03-05T06:07:08Z"}).to_string()
    };

    write(
        OWN_POD,
        "otc-container",
        &[cri("stderr", "skipped: own pod")],
    );
    write("pay-0", "istio-proxy", &[cri("stderr", "skipped: proxy")]);
    let long = "x".repeat(16 << 10);
    write(
        "old-0",
        "docker",
        &[
            docker(&long),
            docker(" cut\n"),
            docker("WARN from Docker\r\n"),
        ],
    );
    let mixed = [
        cri("stderr", "ERROR payment failed"),
        cri("stdout", "other stream"),
        cri("stderr", "\tat Shop.charge(Shop.java:7)"),
        "not from a runtime".to_owned(),
    ];
    write("pay-0", "payment-collector", &mixed);

    let trace = hosts.sink.find("payment failed");
    assert_eq!(
        body(&trace),
        "ERROR payment failed\n\tat Shop.charge(Shop.java:7)"
    );
    assert_eq!(
        (service(&trace), severity(&trace)),
        ("payment-collector", ERROR)
    );
    for text in ["other stream", "not from a runtime"] {
        let record = hosts.sink.find(text);
        assert_eq!(body(&record), text);
        assert_eq!(attribute(&record["resource"], "k8s.pod.name"), "pay-0");
    }

    let warning = hosts.sink.find("from Docker");
    assert_eq!(
        (body(&warning), severity(&warning)),
        ("WARN from Docker", WARN)
    );
    assert_eq!(body(&hosts.sink.find("x cut")), long + " cut");
    assert!(
        !json!(hosts.sink.records())
            .to_string()
            .contains("skipped: ")
    );
    assert_eq!(hosts.complaints(), [""; 0]);
}
