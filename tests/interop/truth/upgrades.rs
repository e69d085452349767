//! Upgrades of real collectors by `muster-updater`, under the stock Supervisor.

mod hosts;
mod mirror;
mod pairs;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use system_tests::wait::{eventually_blocking, holds};

use super::backend::Fault;
use crate::fleet::{CANDIDATE, COLLECTOR, FAMILY, ROLLOUT, history, kinds};
use crate::peers::{Home, programs};
use hosts::{Hosts, NEWEST, binary};
use mirror::archive;

/// A config that the older collector refuses.
const ONLY_NEWER: &str =
    "processors: {tail_sampling: {policies: [{name: all, type: always_sample}]}}";

fn until_half_downloaded(hosts: &Hosts) {
    eventually_blocking(ROLLOUT, "the canary's download", || {
        let shown = hosts.cli.ok(&["rollout", "get", FAMILY]);
        holds(shown.contains("packages: 1 downloading (50%)"), shown)
    });
}

/// Lets a host swap to `version` with a backlog on disk, which the other version wrote.
fn swap_with_backlog(hosts: &Hosts, version: &str, begin: impl FnOnce()) {
    let pause = hosts.mirror.pause.write().unwrap();
    let downloads = hosts.mirror.requested().len();
    begin();
    eventually_blocking(ROLLOUT, "a download", || {
        holds(hosts.mirror.requested().len() > downloads, "none")
    });
    hosts.backend.set(Some(Fault::Unavailable));
    eventually_blocking(ROLLOUT, "a backlog", || {
        let streams = hosts.ledger.streams();
        let waiting = streams.iter().map(|it| {
            it.records
                .iter()
                .filter(|it| it.accepted.is_some() && it.arrivals.is_empty())
                .count()
        });
        let least = waiting.min();
        holds(least >= Some(150), least)
    });
    let wanted = binary(version).canonicalize().unwrap();
    drop(pause);
    eventually_blocking(ROLLOUT, "the swap", || {
        let running = ["canary", "second"].map(|it| hosts.collectors(it)).concat();
        holds(running.contains(&wanted), running)
    });
    hosts.backend.set(None);
    hosts.ends("completed");
    hosts.all_run(version);
}

fn upgrade_and_undo(scheme: &str, transport: &str) {
    let mut hosts = Hosts::start(scheme, &[]);
    assert_eq!(
        hosts.cli.json(&["agents", "get", "canary"])["agent"]["transport"],
        transport
    );
    swap_with_backlog(&hosts, NEWEST, || {
        hosts.begin(&hosts.newest("/trusted/moved/trusted/new", ""));
        until_half_downloaded(&hosts);
    });
    let events = history(&hosts.cli, "canary");
    let mut steps = kinds(&events);
    steps.retain(|kind| kind.starts_with("package"));
    steps.sort_unstable();
    assert_eq!(steps, ["package installed", "package offered"]);

    swap_with_backlog(&hosts, COLLECTOR, || {
        hosts.cli.ok(&["rollout", "undo", FAMILY, "--yes"]);
    });
    hosts.lose_nothing();
}

#[test]
fn an_upgrade_and_its_undo_lose_nothing_over_websocket() {
    upgrade_and_undo("wss", "websocket");
}

#[test]
fn an_upgrade_and_its_undo_lose_nothing_while_polling() {
    upgrade_and_undo("https", "http");
}

#[test]
fn a_revision_that_needs_the_newer_collector_rolls_back_to_the_older_package_and_config() {
    let mut hosts = Hosts::start("wss", &[]);
    hosts.begin_with(&hosts.newest("/trusted/new", ""), ONLY_NEWER);
    hosts.ends("completed");
    hosts.all_run(NEWEST);
    hosts.cli.ok(&["rollout", "back", FAMILY, "--yes"]);
    hosts.all_run(COLLECTOR);
    hosts.ends("completed");
    hosts.lose_nothing();
}

#[test]
fn a_broken_download_from_a_mirror_with_a_login_is_retried() {
    let (home, password) = (Home::new(), uuid::Uuid::now_v7());
    let netrc = home.path().join("netrc");
    let logins =
        format!("# The mirror\r\nmachine 127.0.0.1\r\n  login hosts\r\n  password {password}\r\n");
    std::fs::write(&netrc, logins).unwrap();
    let mut hosts = Hosts::start("wss", &[("MUSTER_UPDATER_NETRC", netrc.to_str().unwrap())]);
    *hosts.mirror.required.lock().unwrap() = STANDARD.encode(format!("hosts:{password}"));
    *hosts.mirror.breaks.lock().unwrap() = 5;

    hosts.begin(&hosts.newest("/trusted/new", ""));
    eventually_blocking(ROLLOUT, "the download's error", || {
        let error = hosts.cli.json(&["agents", "get", "canary"])["agent"]["error"].to_string();
        holds(error.contains("cannot download"), error)
    });
    hosts.ends("completed");
    hosts.all_run(NEWEST);

    assert_eq!(hosts.mirror.requested(), ["/trusted/new"; 7]);
    assert!(kinds(&history(&hosts.cli, "canary")).contains(&"download failed"));
    hosts.lose_nothing();
}

#[test]
fn a_new_host_on_an_old_image_is_masked_before_its_download_ends() {
    let mut hosts = Hosts::start("wss", &[]);
    let overlay = "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: pii}\nspec: {sensitive: {action: mask, patterns: [email]}}";
    hosts
        .cli
        .apply(&hosts.server.write("overlay.yaml", overlay));
    hosts.cli.ok(&[
        "rollout",
        "start",
        "overlay/pii",
        "--plan=canary",
        "--yes",
        "--wait",
    ]);
    hosts.begin(&hosts.newest("/trusted/new", ""));
    hosts.ends("completed");

    let mirror = hosts.mirror.clone();
    let pause = mirror.pause.write().unwrap();
    hosts.add("late", "wss", &[]);
    eventually_blocking(ROLLOUT, "its download", || {
        holds(mirror.requested().len() == 3, mirror.requested())
    });
    hosts.send_to(2);
    eventually_blocking(ROLLOUT, "its records", || {
        let streams = hosts.ledger.streams();
        let arrived = streams[2]
            .records
            .iter()
            .filter(|it| !it.arrivals.is_empty());
        let arrived = arrived.count();
        holds(arrived >= 500, arrived)
    });
    hosts.runs(2, COLLECTOR);
    println!("{}", hosts.cli.run(&["leaks"]).stdout);

    drop(pause);
    hosts.all_run(NEWEST);
    hosts.lose_nothing();
    let streams = hosts.ledger.streams();
    assert!(
        streams[0].records.iter().any(|it| it.exposed),
        "before the overlay"
    );
    assert_eq!(streams[2].records.iter().filter(|it| it.exposed).count(), 0);
}

#[test]
fn collectors_report_again_after_the_servers_ca_has_changed() {
    for scheme in ["wss", "https"] {
        let mut hosts = Hosts::start(scheme, &[]);
        hosts.server.kill();
        hosts::write_certificate(&hosts.home);
        hosts.server.again();

        // The server has forgotten all rates, so each host must export its metrics again.
        hosts.all_run(COLLECTOR);
        hosts.lose_nothing();
    }
}

#[test]
fn a_package_that_is_undone_during_its_download_is_not_installed() {
    for scheme in ["wss", "https"] {
        let mut hosts = Hosts::start(scheme, &[]);
        let (mirror, process) = (hosts.mirror.clone(), hosts.agents[0].collector());
        let newest = hosts.newest("/trusted/new", "");
        let pause = mirror.pause.write().unwrap();
        hosts.begin(&newest);
        until_half_downloaded(&hosts);
        hosts.cli.ok(&["rollout", "undo", FAMILY, "--yes"]);
        hosts.ends("rolled back");
        drop(pause);
        hosts.all_run(COLLECTOR);
        assert_eq!(hosts.agents[0].collector(), process);
        assert_eq!(mirror.requested(), ["/trusted/new"]);

        // The package has not failed, as it would after a download that timed out, so it needs no retry.
        hosts.begin(&newest);
        hosts.ends("completed");
        hosts.all_run(NEWEST);
        hosts.lose_nothing();
    }
}

#[test]
fn the_first_upgrade_is_undone_while_the_mirror_is_down() {
    let mut hosts = Hosts::start("wss", &[]);
    hosts.begin(&hosts.newest("/trusted/new", ""));
    hosts.ends("completed");
    hosts.mirror.fail();
    hosts
        .cli
        .ok(&["rollout", "undo", FAMILY, "--plan=canary", "--yes"]);
    hosts.ends("completed");
    assert_eq!(
        hosts.mirror.requested()[2..],
        ["/trusted/old"; 8],
        "each host tries four times"
    );
    kill_and_restart(&mut hosts, |it| it.kill_updater(), COLLECTOR);
    hosts.all_run(COLLECTOR);
    hosts.lose_nothing();
}

#[test]
fn each_bad_package_stops_at_the_canary_and_a_corrected_one_completes() {
    let mut hosts = Hosts::start("wss", &[]);
    let mirror = hosts.mirror.clone();
    let good = hosts.newest("/trusted/new", "");
    let mut wrong_hash = good.clone();
    wrong_hash["packages"][0]["sha256"] = "ab".repeat(32).into();
    let mut truncated = archive(&binary(NEWEST), "");
    truncated.truncate(truncated.len() / 2);
    let slim = archive(&programs().join("otelcol-candidate"), "");
    for (collector, cause) in [
        (wrong_hash, "has another SHA-256"),
        (hosts.newest("/other/a", ""), "does not trust"),
        (hosts.newest("/trusted/moved/other/b", ""), "does not trust"),
        (
            mirror.publish(NEWEST, "/trusted/truncated", truncated),
            "cannot unpack",
        ),
        (
            mirror.publish(NEWEST, "/trusted/mislabelled", slim.clone()),
            "the package has version",
        ),
        (
            mirror.publish(CANDIDATE, "/trusted/slim", slim),
            "unknown type",
        ),
    ] {
        hosts.stops_at_the_canary(&collector, cause);
    }
    let requested = mirror.requested();
    assert!(
        requested.iter().all(|it| it.starts_with("/trusted/")),
        "{requested:?}"
    );
    hosts.begin(&good);
    hosts.ends("completed");
    hosts.all_run(NEWEST);
    hosts.lose_nothing();
}

/// tests/kubernetes/systemd-host repeats this on a file system that is really too small.
#[test]
fn a_full_disk_stops_at_the_canary() {
    let mut hosts = Hosts::start("wss", &[("MUSTER_UPDATER_KEEP_FREE", "4000000000")]);
    hosts.stops_at_the_canary(&hosts.newest("/trusted/new", ""), "the disk is too full");
    hosts.lose_nothing();
}

#[test]
fn a_build_that_crashes_is_replaced_by_the_host_itself() {
    let mut hosts = Hosts::start("wss", &[]);
    hosts.stops_at_the_canary(
        &hosts.newest("/trusted/new", "exit 3"),
        "exited unexpectedly",
    );
    let dies_at_once = mirror::archive_with(&binary(NEWEST), "[[ $1 != --config ]] || exit 3", "");
    hosts.stops_at_the_canary(
        &hosts.mirror.publish(NEWEST, "/trusted/dead", dies_at_once),
        "it ended while the Supervisor was starting",
    );
    assert_eq!(hosts.mirror.requested(), ["/trusted/new", "/trusted/dead"]);
    hosts.lose_nothing();
}

#[test]
fn a_build_that_loses_data_is_replaced_by_the_earlier_collector() {
    let hosts = Hosts::start("wss", &[]);
    let refused = r#"set -- "$@" --set=exporters.otlp_http.headers.x-vendor-key=wrong"#;
    hosts.stops_at_the_canary(
        &hosts.newest("/trusted/new", refused),
        "REASON_KIND_FLOW_REGRESSION",
    );

    // If the gate fails before the swap has settled, the updater returns by itself and needs no download.
    let requested = hosts.mirror.requested();
    assert!(
        requested == ["/trusted/new"] || requested == ["/trusted/new", "/trusted/old"],
        "{requested:?}"
    );
}

/// Muster is down meanwhile, so the host has only its own files to go by.
fn kill_and_restart(hosts: &mut Hosts, kill: fn(&mut crate::peers::Supervisor), version: &str) {
    kill(&mut hosts.agents[0]);
    hosts.server.kill();
    hosts.agents[0].again();
    eventually_blocking(ROLLOUT, "a collector of the new updater", || {
        holds(hosts.agents[0].collector().is_some(), "none")
    });
    hosts.runs(0, version);
    hosts.server.again();
}

/// Kills the updater when the new binary is called in the way that the shell condition `step` names.
fn survives_a_kill_at(step: &str) {
    let mut hosts = Hosts::start("wss", &[]);
    let mark = hosts.home.path().join("reached");
    let wait = format!("if {step} && mkdir {mark:?} 2>/dev/null; then sleep 5; fi");
    let package = mirror::archive_with(&binary(NEWEST), &wait, "");
    hosts.begin(&hosts.mirror.publish(NEWEST, "/trusted/new", package));
    eventually_blocking(ROLLOUT, step, || holds(mark.exists(), "not yet"));
    kill_and_restart(&mut hosts, |it| it.kill_updater(), COLLECTOR);
    hosts.ends("completed");
    hosts.all_run(NEWEST);
    hosts.lose_nothing();
}

#[test]
fn a_kill_during_validation_leaves_one_collector() {
    survives_a_kill_at("[[ $1 == validate ]]");
}

#[test]
fn a_kill_between_the_two_collectors_leaves_one() {
    survives_a_kill_at("[[ $1 == --config ]]");
}

#[test]
fn a_kill_before_the_new_collector_has_settled_leaves_one() {
    survives_a_kill_at(r#"[[ $1 == --config ]] && grep -qs METRICS_PORT "$2""#);
}

#[test]
fn a_kill_during_the_download_or_after_the_install_leaves_one_collector() {
    let mut hosts = Hosts::start("wss", &[]);
    let mirror = hosts.mirror.clone();
    let pause = mirror.pause.write().unwrap();
    hosts.begin(&hosts.newest("/trusted/new", ""));
    until_half_downloaded(&hosts);
    kill_and_restart(&mut hosts, |it| it.kill_updater(), COLLECTOR);
    drop(pause);
    hosts.ends("completed");
    kill_and_restart(&mut hosts, |it| it.kill(), NEWEST);
    hosts.all_run(NEWEST);
    hosts.lose_nothing();
}
