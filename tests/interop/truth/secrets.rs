//! A key is replaced under load, with families that set nothing optional and a backend that checks keys.

use std::thread::sleep;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::{Value, json};
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

use super::backend::Fault;
use super::defaults::company::{Company, STOCK, Setup};
use super::sources::{Input, Traffic};
use crate::fleet::{ARRIVAL, ended, watch};

const SECRET: &str = "secret/vendor";

fn new_key() -> String {
    uuid::Uuid::new_v4().to_string()
}

fn set(company: &Company, value: &str) {
    let file = company.site.file("key", value);
    company.site.cli.ok(&[
        "secrets",
        "set",
        "vendor",
        "--for=127.0.0.1",
        "--from-file",
        &file,
    ]);
}

/// Each host is in the family that its first letter names. `key` is what their configs have for the first of two keys.
fn company(hosts: &[&str], key: impl FnOnce(&Company, &str) -> String) -> (Company, [String; 2]) {
    let keys = [new_key(), new_key()];
    let mut company = Company::with_keys(keys.to_vec());
    company.config["exporters"]["otlp_http"]["headers"]["x-vendor-key"] =
        key(&company, &keys[0]).into();
    for name in hosts {
        company.connect(name, STOCK);
    }

    let mut families = Vec::from_iter(hosts.iter().map(|it| &it[..1]));
    families.dedup();
    let start = |name: &&str| {
        company.family["metadata"]["name"] = (*name).into();
        company.family["spec"]["roles"][0]["selector"] = format!("host.name = {name}*").into();
        company.apply();
        company
            .site
            .cli
            .json(&["rollout", "start", name, "--plan=canary", "--yes"])["id"]
            .take()
    };
    for id in Vec::from_iter(families.iter().map(start)) {
        watch(&company.site.cli, id.as_str().unwrap()).completed();
    }
    (company, keys)
}

fn stored(company: &Company, key: &str) -> String {
    set(company, key);
    "${secret:vendor}".to_owned()
}

fn under_load(company: &mut Company) {
    company.start_sources(true);
    company.until_delivered(500);
}

/// The hosts of which the backend has refused records. Each has two streams.
fn refused_hosts(company: &Company) -> usize {
    let streams = company.ledger.streams();
    let hosts = streams.chunks(2);
    hosts
        .filter(|it| {
            it.iter()
                .flat_map(|it| &it.records)
                .any(|it| it.refusal.is_some())
        })
        .count()
}

#[test]
fn a_rotation_across_three_families_loses_nothing_and_names_the_host_that_was_away() {
    let (mut company, [old, new]) = company(&["a-0", "a-1", "b-0", "c-0", "c-away"], stored);
    let mut away = company.hosts.pop().unwrap();
    away.supervisor.stop();
    under_load(&mut company);

    set(&company, &new);
    let started = company.ledger.now();
    company
        .rollout(&["start", SECRET, "--plan=canary"])
        .completed();
    let ended = company.ledger.now();
    company.backend.revoke(&old);
    sleep(Duration::from_secs(10));

    let last = company.backend.last_saw(&old).unwrap();
    println!(
        "| rotated in {:.0?}; the old key was last seen {:.0?} before the end",
        ended - started,
        ended.saturating_sub(last)
    );
    assert!(last < ended && company.backend.last_saw(&new) > Some(ended));
    company.assert_nothing_is_lost();
    assert_eq!(refused_hosts(&company), 0);
    let caveats =
        company.site.cli.json(&["rollout", "certificate", SECRET])["statement"]["caveats"].take();
    let names_it = |it: &Value| {
        it.to_string().contains("away without this version") && it.to_string().contains("c-away")
    };
    assert!(
        caveats.as_array().unwrap().iter().any(names_it),
        "{caveats}"
    );

    away.resume();
    eventually_blocking(ARRIVAL, "the returned host to hold the new key", || {
        let shown = company.site.cli.json(&["secrets", "get", "vendor"]);
        holds(shown["behind_total"] == 0, shown)
    });
    let arrived = company.count(|it| !it.arrivals.is_empty());
    let _source = company.source(Input::HttpLogs(away.supervisor.otlp), Traffic::steady(50));
    company.until_delivered(arrived + 50);
}

#[test]
fn a_wrong_key_stops_at_one_canary() {
    let (mut company, [old, _]) = company(&["a-0", "a-1", "b-0", "b-1"], stored);
    under_load(&mut company);

    set(&company, &new_key());
    let end = company.rollout(&["start", SECRET, "--plan=canary"]);

    assert!(
        end.output.code != 0 && end.rollout.state_name() != "completed",
        "{end:#?}"
    );
    eventually_blocking(ARRIVAL, "the old key on every host", || {
        holds(
            company.hosts.iter().all(|it| it.config().contains(&old)),
            "one lacks it",
        )
    });
    company.assert_nothing_is_lost();
    assert_eq!(refused_hosts(&company), 1);
}

#[test]
fn a_key_in_a_file_is_tried_on_one_canary_and_then_rotated() {
    let in_file =
        |company: &Company, key: &str| format!("${{file:{}}}", company.site.file("mounted", key));
    let (mut company, [old, new]) = company(&["a-0", "a-1", "a-2"], in_file);
    under_load(&mut company);
    let restart = |key: &str| {
        company.site.file("mounted", key);
        ended(
            &company.site.cli,
            &[
                "agents",
                "restart",
                "-lrole=agent",
                "--plan=canary",
                "--yes",
                "--wait",
            ],
        )
    };

    assert_eq!(restart(&new_key()).rollout.state_name(), "halted");
    assert_eq!(refused_hosts(&company), 1);
    restart(&new).completed();

    let ended = company.ledger.now();
    sleep(Duration::from_secs(5));
    assert!(company.backend.last_saw(&old) < Some(ended));
    company.assert_nothing_is_lost();
    assert_eq!(refused_hosts(&company), 1);
}

#[test]
fn a_value_arrives_exactly() {
    let value = format!(
        "{} \"a\" 'b' $c $$d \\ #é: [\n${{env:HOME}} ${{secret:vendor}} ${{var:x}}\n",
        new_key()
    );
    let mut company = Company::new();
    company.connect(
        "host",
        Setup {
            collector: "otelcol-test",
            ..STOCK
        },
    );
    set(&company, &value);

    // Only a binary gRPC header can carry a line break. The backend notes it, although it does not speak gRPC.
    let exporter = json!({"endpoint": company.backend.address, "tls": {"insecure": true}, "headers": {"x-key-bin": "${secret:vendor}"}});
    company.config["exporters"] = json!({"otlp_grpc": exporter});
    company.config["service"]["pipelines"]["logs"]["exporters"] = json!(["otlp_grpc"]);
    company.roll_out().completed();
    company.start_sources(false);

    eventually_blocking(ARRIVAL, "the value at the backend", || {
        holds(
            company.backend.has_seen(&STANDARD_NO_PAD.encode(&value)),
            company.hosts[0].config(),
        )
    });
}

/// A wrong key is rolled out under an urgent plan while the canary cannot show that it is worse.
fn assert_reaches_one_host(company: &Company, old: &str) {
    set(company, &new_key());
    let end = company.rollout(&["start", SECRET, "--plan=urgent"]);

    assert_ne!(end.rollout.state_name(), "completed");
    assert!(
        company
            .hosts
            .iter()
            .filter(|it| !it.config().contains(old))
            .count()
            <= 1
    );
}

#[test]
fn a_wrong_key_does_not_pass_idle_collectors() {
    let (company, [old, _]) = company(&["a-0", "a-1", "b-0"], stored);
    assert_reaches_one_host(&company, &old);
}

#[test]
fn a_wrong_key_does_not_pass_during_an_outage() {
    let (mut company, [old, _]) = company(&["a-0", "a-1"], stored);
    under_load(&mut company);
    company.backend.set(Some(Fault::Unavailable));
    sleep(Duration::from_secs(25));
    assert_reaches_one_host(&company, &old);
}

#[test]
fn after_the_old_key_is_revoked_only_a_right_one_passes() {
    let (mut company, [old, new]) = company(&["a-0", "a-1"], stored);
    under_load(&mut company);
    company.backend.revoke(&old);
    sleep(Duration::from_secs(25));
    assert_reaches_one_host(&company, &old);

    set(&company, &new);
    company
        .rollout(&["start", SECRET, "--plan=urgent", "--supersede=restart"])
        .completed();
    assert!(company.hosts.iter().all(|it| it.config().contains(&new)));
}
