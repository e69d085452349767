//! A polling Supervisor that is stopped in good order has left, and has not failed.

use std::time::Duration;

use muster_loadtest::{Fleet, FleetConfig};
use system_tests::manifest::{family, plan, role};
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ROLLOUT, arrives};
use crate::peers::{Home, Setup, Supervisor, programs};

const CONFIG: &str =
    "receivers: {otlp: {protocols: {http: {endpoint: '${env:AGENT_OTLP_ENDPOINT}'}}}}
exporters: {debug: {}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [debug]}}}
";

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_during_a_soak_does_not_halt_the_rollout() {
    let (server, home) = (Server::start(&[]), Home::new());
    let cli = server.cli();
    let mut others = FleetConfig::fast(server.http_url(), 0);
    others.roles = vec![("agent".to_owned(), 4)];
    others.options.interval = Duration::from_secs(1);
    let others = Fleet::start(others).unwrap();
    others.connected(ROLLOUT).await.unwrap();
    let setup = Setup {
        name: "canary",
        role: "agent",
        programs: programs(),
        endpoint: &server.http_url(),
        token: None,
        authority: None,
        env: vec![],
        options: &["--apply-timeout=5s"],
    };
    let mut canary = Supervisor::start(setup, &home);
    arrives(&cli, "canary");
    let waves = [
        "size: 1, selector: 'host.name = canary'",
        "size: 100%, soak: 1h",
    ];
    let manifests = [
        family("logs", 1, &[role("agent", "role = agent", CONFIG)]),
        plan("soaking", &waves, ""),
    ];
    cli.apply(&server.write("logs.yaml", &manifests.join("---\n")));
    cli.ok(&["rollout", "start", "logs", "--plan=soaking", "--yes"]);
    let until = |what: &str, bucket: &str, members: u64| {
        eventually_blocking(ROLLOUT, what, || {
            let rollout = cli.json(&["rollout", "get", "logs"]);
            let state = &*rollout.state_name();
            assert!(["planned", "running"].contains(&state), "{rollout:#}");
            holds(rollout["total"][bucket] == members, &rollout["total"])
        });
    };
    until("the last wave to soak", "converged", 5);
    canary.terminate();
    until("the canary to have left", "left", 1);
}
