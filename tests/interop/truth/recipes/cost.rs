//! The CPU time that a collector spends on one line, from the file to the exporter.

use serde_json::json;
use system_tests::wait::{eventually_blocking, holds};

use super::append;
use super::hosts::Hosts;
use super::sink::service;
use crate::fleet::ARRIVAL;

const LINES: usize = 20_000;
/// Linux counts a process's time in hundredths of a second.
const MICROS_PER_TICK: usize = 10_000;

const BARE: &str = r#"
id: bare
title: No operators
name: bare
config: |
  receivers: {file_log/bare: {include: ["${env:VOLUME}/source/bare"], resource: {service.name: bare}}}
  service: {pipelines: {logs/bare: {receivers: [file_log/bare]}}}
"#;

fn ticks(process: u32) -> usize {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let user_and_system = stat
        .rsplit(") ")
        .next()
        .unwrap()
        .split(' ')
        .skip(11)
        .take(2);
    user_and_system.map(|it| it.parse::<usize>().unwrap()).sum()
}

#[test]
fn a_burst_arrives_as_one_record_for_each_line() {
    let hosts = Hosts::start(&["web"]);
    hosts.add_to_manifest(&hosts.site.file("bare.yaml", BARE), &[]);
    for recipe in [
        "log-file",
        "multiline-log-file",
        "json-log-file",
        "postgresql-logs",
    ] {
        let path = format!("--set=path=${{env:VOLUME}}/source/{recipe}");
        hosts.add_to_manifest(recipe, &["--name", recipe, &path]);
    }
    hosts.add_to_manifest(
        "kubernetes-logs",
        &["--set=directory=${env:VOLUME}/source/pods"],
    );
    hosts.roll_out_manifest();

    let message = "order 4711 placed by customer 12 with 3 items, to be shipped from warehouse east in two days";
    let text = format!("2026-03-05 06:07:08,120 [main] INFO com.example.Shop - {message}");
    let collector = hosts.pods[0].supervisor.collector().unwrap();
    for (file, line) in [
        ("bare", text.clone()),
        ("log-file", text.clone()),
        ("multiline-log-file", text.clone()),
        (
            "json-log-file",
            json!({"time": "2026-03-05T06:07:08.120Z", "level": "info", "msg": message})
                .to_string(),
        ),
        (
            "postgresql-logs",
            format!("2026-03-05 06:07:08.120 UTC [7] shop@shop LOG:  {message}"),
        ),
        (
            "pods/shop_cart-0_0a1b/kubernetes-logs/0.log",
            format!("2026-03-05T06:07:08.120Z stdout F {text}"),
        ),
    ] {
        let recipe = file.split('/').nth(2).unwrap_or(file);
        hosts.sink.requests.lock().unwrap().clear();
        let before = ticks(collector);
        append(&hosts.directory().join(file), &(line + "\n").repeat(LINES));

        eventually_blocking(ARRIVAL, recipe, || {
            let records = hosts.sink.records();
            let arrived = records.iter().filter(|it| service(it) == recipe).count();
            holds(arrived == LINES, arrived)
        });
        let micros = (ticks(collector) - before) * MICROS_PER_TICK / LINES;
        println!("{recipe}: {micros} µs a line");
    }
}
