//! Upgrades whose config only the newer collector accepts, so that the binary and the config must move together.

use std::path::PathBuf;
use std::time::Instant;

use serde_json::Value;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

use super::hosts::{Hosts, NEWEST, binary};
use super::{ONLY_NEWER, kill_and_restart, mirror};
use crate::fleet::{COLLECTOR, FAMILY, ROLLOUT, history, kinds};

/// The newer collector, and a file whose existence makes every call of it fail.
fn breakable(hosts: &Hosts) -> (Value, PathBuf) {
    let mark = hosts.home.path().join("broken");
    let package = mirror::archive_with(
        &binary(NEWEST),
        &format!("[[ ! -e {mark:?} ]] || exit 3"),
        "",
    );
    (hosts.mirror.publish(NEWEST, "/trusted/new", package), mark)
}

fn until_canary_converges(hosts: &Hosts) {
    eventually_blocking(ROLLOUT, "the canary's soak", || {
        let agent = hosts.cli.json(&["agents", "get", "canary"])["agent"].take();
        holds(
            agent["version"] == NEWEST && agent.state_name() == "converged",
            agent,
        )
    });
}

#[test]
fn an_upgrade_that_needs_a_new_component_and_then_crashes_ends_on_the_old_pair() {
    let mut hosts = Hosts::start("wss", &[]);
    let (collector, mark) = breakable(&hosts);
    hosts.soak("5m");
    hosts.begin_with(&collector, ONLY_NEWER);
    until_canary_converges(&hosts);

    std::fs::write(mark, "").unwrap();
    hosts.agents[0].kill_collector();
    let crashed = Instant::now();

    hosts.runs(0, COLLECTOR);
    println!("the old pair runs {:?} after the crash", crashed.elapsed());
    hosts.ends("rolled back");
    hosts.all_run(COLLECTOR);
    assert_eq!(hosts.mirror.requested(), ["/trusted/new", "/trusted/old"]);
    hosts.lose_nothing();
}

#[test]
fn a_host_that_restarts_on_a_dead_build_can_still_be_taken_back() {
    let mut hosts = Hosts::start("wss", &[]);
    let (collector, mark) = breakable(&hosts);
    hosts.begin_with(&collector, ONLY_NEWER);
    hosts.ends("completed");

    std::fs::write(mark, "").unwrap();
    hosts.agents[0].kill();
    hosts.agents[0].again();
    hosts.agents[1].kill_collector();
    eventually_blocking(ROLLOUT, "the canary's return", || {
        let agent = hosts.cli.json(&["agents", "get", "canary"])["agent"].take();
        holds(agent["version"] == COLLECTOR, agent)
    });

    hosts
        .cli
        .ok(&["rollout", "undo", FAMILY, "--plan=canary", "--yes"]);
    hosts.ends("completed");
    hosts.all_run(COLLECTOR);
    hosts.lose_nothing();
}

#[test]
fn a_kill_during_the_swap_restores_the_config_with_the_binary() {
    let mut hosts = Hosts::start("wss", &[]);
    let mark = hosts.home.path().join("reached");
    let wait = format!("if mkdir {mark:?} 2>/dev/null; then sleep 5; fi");
    hosts.begin_with(&hosts.newest("/trusted/new", &wait), ONLY_NEWER);
    eventually_blocking(ROLLOUT, "the new pair", || holds(mark.exists(), "not yet"));

    kill_and_restart(&mut hosts, |it| it.kill_updater(), COLLECTOR);

    hosts.ends("completed");
    hosts.all_run(NEWEST);
    hosts.lose_nothing();
}

#[test]
fn a_config_that_the_new_collector_refuses_does_not_count_against_its_package() {
    let mut hosts = Hosts::start("wss", &[]);
    let (collector, process) = (
        hosts.newest("/trusted/new", ""),
        hosts.agents[0].collector(),
    );

    hosts.begin_with(&collector, "processors: {tail_sampling: {polices: []}}");
    let rollout = hosts.ends("rolled back");
    assert!(
        rollout["errors"].to_string().contains("polices"),
        "{rollout:#}"
    );
    assert_eq!(hosts.agents[0].collector(), process);

    hosts.begin_with(&collector, ONLY_NEWER);
    hosts.ends("completed");
    hosts.all_run(NEWEST);
    hosts.lose_nothing();
}

#[test]
fn a_new_host_whose_build_lacks_a_component_gets_only_the_pair() {
    let mut hosts = Hosts::start("wss", &[]);
    hosts.begin_with(&hosts.newest("/trusted/new", ""), ONLY_NEWER);
    hosts.ends("completed");

    // No agent has the older build any more, so Muster has to ask for its components.
    hosts.add("late", "https", &[]);
    hosts.runs(2, NEWEST);

    let events = history(&hosts.cli, "late");
    let offers = kinds(&events).into_iter().filter(|it| *it == "offered");
    assert_eq!(offers.count(), 1, "{events:#?}");
}
