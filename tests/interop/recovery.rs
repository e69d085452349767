//! Recovery from a dead backend, lost storage and an interrupted apply.

use std::net::TcpListener;

use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ARRIVAL, watch};
use crate::logs::{listens, send};
use crate::peers::QUICK;
use crate::site::{BASE, Site};

#[test]
fn the_default_apply_timeout_outlasts_a_collector_that_is_stuck_on_its_backend() {
    let site = Site::start();
    let backend = TcpListener::bind("127.0.0.1:0").unwrap();
    backend.set_nonblocking(true).unwrap();
    let exporter = format!(
        "otlp_http: {{endpoint: 'http://{}', timeout: 5m}}",
        backend.local_addr().unwrap()
    );
    let stuck = BASE
        .replace("debug: {}", &exporter)
        .replace("[debug]", "[otlp_http]");
    let agent = site.connect("web", &["--config-file", &site.file("local.yaml", &stuck)]);
    send(agent.otlp, "unanswered");
    let _held = eventually_blocking(ARRIVAL, "an export", || {
        backend.accept().map_err(|error| error.to_string())
    });
    site.deliver("web", &[BASE]);
}

#[test]
fn a_supervisor_that_lost_its_storage_gets_its_config_every_time() {
    let site = Site::start();
    let mut agent = site.connect("web", &[QUICK]);
    site.deliver("web", &[BASE]);
    let uid = site.agent("web")["agent"]["uid"].take();
    for round in 0..3 {
        if round == 2 {
            site.cli.ok(&["families", "deactivate", "web", "--yes"]);
        }
        agent.stop();
        agent.lose_storage(uid.as_str().unwrap());
        agent.again();
        eventually_blocking(ARRIVAL, "the OTLP port", || {
            holds(listens(agent.otlp), round)
        });
    }
    site.until("web", "converged");
    assert_eq!(site.cli.json(&["agents", "list"])["total"], 1);
}

#[test]
fn a_supervisor_that_restarts_while_applying_converges() {
    let site = Site::start();
    let mut agent = site.connect("web", &[]);
    assert_eq!(site.apply("web", 1, &[BASE]).code, 0);
    let rollout = site.roll_out("web");
    site.until("web", "applying");
    agent.kill();
    agent.again();
    watch(&site.cli, &rollout).completed();
    site.until("web", "converged");
}
