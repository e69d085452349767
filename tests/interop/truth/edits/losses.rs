//! A rollout states a number, an estimate or "unknown", and zero only where it was measured.

use std::os::unix::fs::PermissionsExt;
use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Pid, Resource, getrlimit, prlimit};
use serde_json::json;
use system_tests::wait::{eventually_blocking, holds};

use super::change::wait_at_most;
use super::deployment::{Deployment, Layout, RECORD_BYTES};
use super::family::from_yaml;
use super::harm::{Harm, of_records, refusals};
use super::table::{Outage, Table};
use super::verdict::Outcome;
use crate::fleet::ARRIVAL;
use crate::peers::{Home, programs};
use crate::truth::backend::{FORBIDDEN, Fault};
use crate::truth::configs::{FAMILY, Shape};
use crate::truth::ledger::Time;
use crate::truth::operator;
use crate::truth::said::count;
use crate::truth::sources::Input;

const DURABLE: &str = r#"spec: {durability: {directory: "${env:VOLUME}"}}"#;
const WRONG_KEY: &str =
    r#"config: {exporters: {otlp_http: {headers: {x-vendor-key: "${env:REVOKED_KEY}"}}}}"#;
const HARMLESS: &str = "config: {processors: {batch: {timeout: 300ms}}}";

fn host(given: &str) -> Deployment {
    Deployment::stable(Layout::Managed, given, &[])
}

fn printed(host: &Deployment, outcome: &Outcome) -> String {
    host.site.cli.ok(&["rollout", "get", &outcome.id])
}

/// Fails unless the certificate has the rollout's figures, and a caveat.
fn is_certified(host: &Deployment, outcome: &Outcome) {
    let mut certified = operator::certificate(&host.site, &outcome.id);
    // The caveat of an estimate has no number of agents.
    certified.unknown_agents = certified.unknown_agents.max(certified.estimated.min(1));
    assert_eq!(certified, outcome.stated);
    let is_caveat = |it: &String| it.contains("data lost") || it.contains("not verified");
    assert!(outcome.warnings.iter().any(is_caveat));
    assert!(!printed(host, outcome).contains("no data lost"));
}

#[test]
fn zero_is_stated_with_the_records_that_were_measured() {
    let mut host = host("{}");
    let outcome = host.patch(HARMLESS);
    assert_eq!(outcome.violations(true), [].into());
    let rollout = operator::rollout(&host.site, &outcome.id);
    let period = count(&rollout["startedMs"])..count(&rollout["endedMs"]);
    let is_during = |at: &&Time| period.contains(&(host.ledger.unix_ms(**at) as usize));
    let streams = host.ledger.streams().clone();
    let records = streams.iter().flat_map(|it| &it.records);
    let arrived = records
        .flat_map(|it| &it.arrivals)
        .filter(is_during)
        .count();
    let total = count(&rollout["queueLoss"]["totalRecords"]);
    println!("| 0 of {total} stated, {arrived} arrived");
    // Each end of the period falls into an export interval.
    assert!(total.abs_diff(arrived) <= 2 * streams.len() * outcome.one_interval);
    assert!(printed(&host, &outcome).contains("0 of "));
    assert_eq!(rollout["volumeChanges"], json!([]));
}

#[test]
fn without_metrics_the_loss_is_unknown_even_with_durability() {
    let mut host = host(r#"spec: {telemetry: false, durability: {directory: "${env:VOLUME}"}}"#);
    let outcome = host.patch(HARMLESS);
    assert_eq!(
        (outcome.stated.records, outcome.stated.unknown_agents),
        (0, 1)
    );
    is_certified(&host, &outcome);
}

#[test]
fn a_fix_states_the_loss_of_the_rollout_that_it_supersedes() {
    let mut host = host(DURABLE);
    let holding = Shape {
        hold: true,
        soak: 4,
        ..Shape::ONE_POD
    };
    operator::apply(&host.site, &holding.plan());
    host.apply(&host.family.with(&from_yaml(WRONG_KEY)));
    host.until(&host.begin(&["start", FAMILY]), "halted");
    // The loss goes on while the rollout is held.
    sleep(Duration::from_secs(10));
    let fixed = host.family.with(&from_yaml(HARMLESS));
    host.apply(&fixed);
    let id = host.begin(&["start", FAMILY, "--supersede=restart"]);
    host.until(&id, "completed");
    let outcome = host.conclude(&id, fixed, None);
    outcome.is_accounted_for();
    is_certified(&host, &outcome);
}

/// Rolls back a wrong key before the collector's first periodic export.
fn early_rollback(host: &mut Deployment) -> Outcome {
    let seldom = from_yaml("spec: {telemetry: {interval: 60s}}");
    let next = host.family.with(&from_yaml(WRONG_KEY)).with(&seldom);
    host.apply(&next);
    let id = host.begin(&["start", FAMILY]);
    eventually_blocking(ARRIVAL, "refused records", || {
        let (refused, _) = refusals(&host.ledger.streams(), &(Time::ZERO..Time::MAX));
        holds(refused >= 600, refused)
    });
    operator::roll_back(&host.site, &id);
    host.until(&id, "rolled back");
    host.conclude(&id, next, None)
}

#[test]
fn an_early_rollback_states_the_loss() {
    early_rollback(&mut host("{}")).is_accounted_for();
}

#[test]
fn an_early_rollback_with_durability_calls_the_loss_unknown() {
    let mut host = host(DURABLE);
    let mut outcome = early_rollback(&mut host);
    // The only export has one count for refused requests and for interrupted ones, which stay on the disk.
    outcome.uncounted = true;
    outcome.is_accounted_for();
    let in_doubt = operator::losses(&host.site, "host", "UNKNOWN");
    let records: usize = in_doubt.iter().map(|it| count(&it["records"])).sum();
    assert!(records.abs_diff(outcome.refused) <= outcome.one_interval);
}

#[test]
fn what_a_filter_took_is_estimated() {
    let mut host = host(DURABLE);
    let mut outcome = host.patch(
        "config:
           processors: {filter: {log_conditions: [log.body != nil], metric_conditions: ['metric.name != \"\"'], trace_conditions: ['span.name != \"\"']}}
           service: {pipelines: {logs: &all {processors: [filter, resource, batch]}, metrics: *all, traces: *all}}",
    );
    outcome.uncounted = true;
    outcome.is_accounted_for();
    assert!(!outcome.completed && outcome.stated.estimated > 0);
}

fn strands_its_queue(patch: &str) {
    let mut host = host(DURABLE);
    let mut outcome = host.edit(
        host.family.with(&from_yaml(patch)),
        Some(Outage::UntilRestart),
    );
    outcome.uncounted = true;
    outcome.is_accounted_for();
    assert!(outcome.waited && outcome.stated.estimated > 0);
    let warnings = outcome.warnings.concat();
    assert!(warnings.contains("backlog") && !warnings.contains("keeps what is queued"));
    let stranded = operator::losses(&host.site, "host", "STRANDED");
    assert_eq!(stranded[0]["exporter"], "otlp_http");
    is_certified(&host, &outcome);
}

#[test]
fn renaming_an_exporter_waits_for_its_disk_queue_and_estimates_it() {
    strands_its_queue("rename: {otlp_http: otlp_http/vendor}");
}

#[test]
fn turning_durability_off_waits_for_the_disk_queue_and_estimates_it() {
    strands_its_queue("spec: {durability: null}");
}

#[test]
fn a_restart_with_a_full_disk_does_not_state_zero() {
    // A limit of 1 MiB for each file fails the queue's writes as a full disk does, and needs no mount.
    let home = Home::new();
    let (wrapper, collector) = (
        home.path().join("collector"),
        programs().join("otelcol-test"),
    );
    let script = format!("#!/bin/bash\nulimit -S -f 1024\nexec {collector:?} \"$@\"\n");
    std::fs::write(&wrapper, script).unwrap();
    std::fs::set_permissions(&wrapper, PermissionsExt::from_mode(0o755)).unwrap();
    let tailing = r#"config:
      receivers: {file_log: {include: ["${env:LOG_FILE}"]}}
      service: {pipelines: {logs: {receivers: [otlp, file_log]}}}"#;
    let options = ["--executable", wrapper.to_str().unwrap()];
    let mut host = Deployment::stable(Layout::Managed, &format!("{DURABLE}\n{tailing}"), &options);
    let pod = &host.pods[0];
    let file = host.source(pod, Input::File(pod.log_file.clone()));
    host.backends[0].set(Some(Fault::Unavailable));
    file.send(&[RECORD_BYTES; 1500]);
    let outcome = host.edit(
        host.family.with(&from_yaml(HARMLESS)),
        Some(Outage::UntilRestart),
    );
    // Once there is room, the lines that only waited in the file arrive.
    let process = Pid::from_raw(host.pods[0].supervisor.collector().unwrap() as i32);
    prlimit(process, Resource::Fsize, getrlimit(Resource::Fsize)).unwrap();
    let ended_ms = count(&operator::rollout(&host.site, &outcome.id)["endedMs"]) as u64;
    let period = Time::ZERO..Time::from_millis(ended_ms - host.ledger.unix_ms(Time::ZERO));
    let lost = || {
        of_records(&host.ledger.streams(), &period, &[&host.family.routes])
            .remove(&Harm::Loss)
            .unwrap_or(0)
    };
    wait_at_most(ARRIVAL, || lost() == 0);
    println!("| {} never arrived", lost());
    // The collector counts each refused attempt of a sender as a drop, but not the stored requests that it discards.
    assert_eq!(outcome.stated.unknown_agents, 1);
    assert!(!printed(&host, &outcome).contains("no data lost"));
}

#[test]
fn a_change_whose_records_the_backend_rejects_with_200_is_stopped() {
    let mut host = host("spec: {telemetry: {errors: true}}");
    let soaking = Shape {
        soak: 30,
        ..Shape::ONE_POD
    };
    operator::apply(&host.site, &soaking.plan());
    let resource = json!({"attributes": [{"key": FORBIDDEN, "value": 1, "action": "upsert"}]});
    let mut outcome =
        host.patch(&json!({"config": {"processors": {"resource": resource}}}).to_string());
    outcome.uncounted = true;
    outcome.is_accounted_for();
    assert!(!outcome.completed && outcome.stated.unknown_agents == 1);
    // Collectors sample their log, so this is a lower bound.
    let rejected = operator::losses(&host.site, "host", "REJECTED");
    let records: usize = rejected.iter().map(|it| count(&it["records"])).sum();
    assert!((1..=outcome.refused).contains(&records), "{rejected:?}");
}

fn without_its_key(host: &mut Deployment) -> String {
    let edit = &Table::read().harmful["add_exporter_without_its_key"].edit;
    let outcome = host.edit(host.family.with(edit), None);
    assert!(!outcome.completed);
    printed(host, &outcome)
}

#[test]
fn an_imported_family_shows_the_401_of_a_missing_key() {
    let printed = without_its_key(&mut Deployment::stable(Layout::Adopted, "{}", &[]));
    assert!(printed.contains("HTTP 401"), "{printed}");
}
