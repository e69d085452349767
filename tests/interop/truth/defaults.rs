//! With nothing optional set, no accepted record is lost, none arrives unmasked, and a broken edit stops at its canary.

pub mod company;

use std::process::Command;

use serde_json::{Value, json};
use system_tests::network::in_own_network;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

use self::company::{Company, FAMILY, STOCK, Setup};
use super::backend::{FORBIDDEN, Fault};
use super::sources::{Input, Traffic};
use crate::fleet::ROLLOUT;

/// An edit and its undo under masking, first with a slow backend and then with a dead one.
fn edits_lose_nothing(mut company: Company) {
    company.roll_out().completed();
    company.mask("canary").completed();
    company.start_sources(true);
    company.until_delivery("FLOWING");

    for (fault, attribute) in [(Fault::Slow, "team"), (Fault::Unavailable, "tier")] {
        company.backend.set(Some(fault));
        if fault == Fault::Unavailable {
            company.until_delivery("BACKLOG");
        }
        company.set_attribute(attribute);
        company.roll_out().completed();
        company
            .rollout(&["undo", FAMILY, "--plan=canary"])
            .completed();
    }

    company.assert_nothing_is_lost();
    assert_eq!(company.count(|it| it.exposed || it.refusal.is_some()), 0);
}

#[test]
fn a_hand_written_family_loses_nothing() {
    let mut company = Company::new();
    company.connect("host", STOCK);
    edits_lose_nothing(company);
}

#[test]
fn an_imported_family_loses_nothing() {
    let mut company = Company::new();
    company.import();
    edits_lose_nothing(company);
}

#[test]
fn the_consoles_template_loses_nothing() {
    let mut company = Company::new();
    company.use_template();
    company.connect("host", STOCK);
    edits_lose_nothing(company);
}

fn stops_at_the_canary(edit: impl FnOnce(&mut Company)) {
    let mut company = Company::new();
    company.connect("host-0", STOCK);
    company.connect("host-1", STOCK);
    company.roll_out().completed();
    company.start_sources(true);
    company.until_delivery("FLOWING");

    let collectors =
        |it: &Company| Vec::from_iter(it.hosts.iter().map(|it| it.supervisor.collector()));
    let before = collectors(&company);
    edit(&mut company);
    let end = company.roll_out();

    assert_eq!(
        (end.output.code, &*end.rollout.state_name()),
        (7, "rolled back"),
        "{end:#?}"
    );
    let restarted = before
        .iter()
        .zip(collectors(&company))
        .filter(|(old, new)| *old != new);
    assert_eq!(restarted.count(), 1);
    company.assert_nothing_is_lost();
}

#[test]
fn a_key_that_gets_401_stops_at_the_canary() {
    stops_at_the_canary(|it| {
        it.config["exporters"]["otlp_http"]["headers"]["x-vendor-key"] = "${env:LOG_FILE}".into()
    });
}

#[test]
fn a_closed_port_stops_at_the_canary() {
    stops_at_the_canary(|it| {
        it.config["exporters"]["otlp_http"]["endpoint"] = "http://127.0.0.1:1".into()
    });
}

#[test]
fn records_that_are_rejected_in_partial_successes_stop_at_the_canary() {
    stops_at_the_canary(|it| it.set_attribute(FORBIDDEN));
}

#[test]
fn each_agent_of_a_role_gets_every_protection_that_it_can_run() {
    let with = |collector| Setup { collector, ..STOCK };
    let unprepared = Setup {
        has_variables: false,
        ..STOCK
    };
    // Own metrics and errors, durability, and the native engine.
    let hosts = [
        ("native", with("otelcol-test"), [true, true, true]),
        ("stock", STOCK, [true, true, false]),
        ("stateless", with("otelcol-stateless"), [true, false, false]),
        ("unprepared", unprepared, [false, false, false]),
    ];
    let mut company = Company::new();
    for (name, setup, _) in hosts {
        company.connect(name, setup);
    }

    company.apply();
    let warnings = company.site.cli.json(&["preview", FAMILY])["findings"].to_string();
    for named in [
        "(stateless) will run without durability",
        "(unprepared) will run without own metrics and durability",
    ] {
        assert!(warnings.contains(named), "{warnings}");
    }
    company.roll_out().completed();
    company.mask("canary").completed();
    company.start_sources(true);
    company.until_delivered(1_500);
    company.assert_nothing_is_lost();

    assert_eq!(company.count(|it| it.exposed), 0);
    for (host, (name, _, expected)) in company.hosts.iter().zip(hosts) {
        let config = host.config();
        let has = [
            "disable_stacktrace",
            "storage: file_storage/muster",
            "sensitive_data/",
        ]
        .map(|it| config.contains(it));
        assert_eq!(has, expected, "{name}: {config}");
    }

    // They are named once.
    company.set_attribute("team");
    company.apply();
    let warnings = company.site.cli.json(&["preview", FAMILY])["findings"].to_string();
    assert!(!warnings.contains("will run without"), "{warnings}");
}

#[test]
fn a_gate_that_hears_from_no_agent_asks() {
    let mut company = Company::new();
    company.connect(
        "unprepared",
        Setup {
            has_variables: false,
            ..STOCK
        },
    );

    let end = company.roll_out();
    assert_eq!(
        (end.output.code, &*end.rollout.state_name()),
        (7, "paused"),
        "{end:#?}"
    );
    assert!(
        end.rollout
            .to_string()
            .contains("No metrics arrive from 1 updated agent"),
        "{end:#?}"
    );

    company.site.cli.ok(&["rollout", "promote", FAMILY]);
    crate::fleet::watch(&company.site.cli, FAMILY).completed();
}

#[test]
fn a_long_outage_leaves_room_on_a_small_volume_for_urgent_masking() {
    crate::peers::programs();
    in_own_network(async {
        std::thread::spawn(outage_on_a_small_volume).join().unwrap();
    });
}

fn outage_on_a_small_volume() {
    const VOLUME_BYTES: u64 = 6 << 20;
    let mut company = Company::new();
    let volume = company.site.home.directory("host/storage");
    let mut mount = Command::new("mount");
    mount.args([
        "-t",
        "tmpfs",
        "-o",
        &format!("size={VOLUME_BYTES}"),
        "tmpfs",
    ]);
    assert!(mount.arg(&volume).status().unwrap().success());

    company.connect("host", STOCK);
    company.roll_out().completed();
    company.start_sources(false);
    company.until_delivery("FLOWING");

    // The applications offer more than the volume holds, until the queue turns them away.
    company.backend.set(Some(Fault::Unavailable));
    let traffic = Traffic {
        padding: 1_000,
        ..Traffic::steady(500)
    };
    let flood = company.source(Input::HttpLogs(company.hosts[0].supervisor.otlp), traffic);
    eventually_blocking(ROLLOUT, "twice the volume to be offered", || {
        let offered = company.count(|it| it.padding > 0) as u64 * 1_000;
        holds(offered > 2 * VOLUME_BYTES, offered)
    });
    drop(flood);

    let masking = company.mask("urgent");
    assert_eq!(masking.rollout.state_name(), "completed", "{masking:#?}");
    let space = rustix::fs::statvfs(&volume).unwrap();
    let free = space.f_bavail * space.f_frsize;
    println!("| {free} of {VOLUME_BYTES} bytes are free");
    assert!(free > VOLUME_BYTES / 4, "{free}");

    company.assert_nothing_is_lost();
    company.hosts.clear();
    assert!(
        Command::new("umount")
            .arg("--lazy")
            .arg(&volume)
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn a_canary_that_a_default_crashes_returns_to_exactly_what_it_ran() {
    let mut company = Company::new();
    company.connect("host", STOCK);
    company.family["spec"]["durability"] = json!(false);
    company.roll_out().completed();
    company.mask("canary").completed();
    let delivered =
        |it: &Company| -> Value { it.site.agent("host")["agent"]["delivery_hash"].take() };
    let before = delivered(&company);

    // The collector cannot create its directory where a file is.
    std::fs::write(company.site.home.path().join("host/storage/queues"), "").unwrap();
    company.family["spec"]
        .as_object_mut()
        .unwrap()
        .remove("durability");
    let end = company.roll_out();

    assert_eq!(
        (end.output.code, &*end.rollout.state_name()),
        (7, "rolled back"),
        "{end:#?}"
    );
    assert_eq!(delivered(&company), before);
    company.start_sources(true);
    company.until_delivered(1_500);
    company.assert_nothing_is_lost();
    assert_eq!(company.count(|it| it.exposed), 0);
}
