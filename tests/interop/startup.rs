//! A Supervisor that connects before it has composed its initial config.

use std::fs::File;
use std::io::Write;
use std::process::Command;
use std::time::Duration;

use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ARRIVAL, watch};
use crate::logs::listens;
use crate::peers::{QUICK, Supervisor};
use crate::site::{BASE, Site};

/// Long enough for the Supervisor to act on the server's first response.
const STALL: Duration = Duration::from_secs(2);

/// Starts a stopped Supervisor, and stalls its first read of the config file `local` until it has connected.
fn start_slowly(site: &Site, agent: &mut Supervisor, local: &str) {
    std::fs::remove_file(local).unwrap();
    let created = Command::new("mkfifo").arg(local).status().unwrap();
    assert!(created.success());
    let peer = || site.agent("web")["peer"].take();
    let old_peer = peer();
    agent.again();

    // This returns once the Supervisor has opened the pipe. Its later reads find a plain file.
    let mut pipe = File::options().write(true).open(local).unwrap();
    std::fs::rename(site.file("plain.yaml", "{}"), local).unwrap();
    eventually_blocking(ARRIVAL, "a new connection", || {
        holds(peer() != old_peer, &old_peer)
    });
    std::thread::sleep(STALL);
    pipe.write_all(b"{}").unwrap();
}

#[test]
fn a_slow_supervisor_without_storage_runs_its_config() {
    let site = Site::start();
    let local = site.file("local.yaml", "{}");
    let mut agent = site.connect("web", &[QUICK, "--config-file", &local]);
    site.deliver("web", &[BASE]);
    agent.stop();
    agent.lose_storage(site.agent("web")["agent"]["uid"].as_str().unwrap());

    start_slowly(&site, &mut agent, &local);
    eventually_blocking(ARRIVAL, "the OTLP port", || {
        holds(listens(agent.otlp), "closed")
    });
    site.until("web", "converged");
}

#[test]
fn a_slow_supervisor_runs_the_revision_that_it_missed() {
    let site = Site::start();
    let local = site.file("local.yaml", "{}");
    let mut agent = site.connect("web", &[QUICK, "--config-file", &local]);
    let other_port = BASE.replace("${env:AGENT_OTLP_ENDPOINT}", "127.0.0.1:0");
    site.deliver("web", &[&other_port]);
    agent.kill();
    assert_eq!(site.apply("web", 1, &[BASE]).code, 0);
    let rollout = site.roll_out("web");

    start_slowly(&site, &mut agent, &local);
    eventually_blocking(ARRIVAL, "the OTLP port", || {
        holds(listens(agent.otlp), "closed")
    });
    watch(&site.cli, &rollout).completed();
}
