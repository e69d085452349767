//! What a cluster says about its own settings and quorum.

use std::time::Duration;

use system_tests::by_hand::{ByHand, node};
use system_tests::crowd::PATIENCE;
use system_tests::metrics::Exposed;
use system_tests::server::{binary, get};
use system_tests::wait::{eventually_blocking, holds};

fn status_with(cluster: &ByHand, text: &str) -> String {
    eventually_blocking(PATIENCE, text, || {
        let output = cluster.cli().run(&["cluster", "status", "-o", "wide"]);
        holds(output.stdout.contains(text), &output).map(|()| output.stdout.clone())
    })
}

#[test]
fn a_node_that_is_down_keeps_the_format_and_its_flag_is_named() {
    let (mut cluster, program) = (ByHand::new("flags"), binary());
    cluster.with(&node(3), &[("MUSTER_KEEP_STORAGE_FORMAT", "true".as_ref())]);
    cluster.found(&program, 3);
    cluster.start_gateways(&program, 1);
    cluster.is_ready_as_a_whole();
    let warning = "warning: --keep-storage-format differs: set on node 3; unset on nodes 1, 2.";
    status_with(&cluster, warning);

    cluster.stop(&node(3));
    eventually_blocking(PATIENCE, "the metric", || {
        let differing = Exposed::at(cluster.first()).series("muster_setting_differs");
        holds(differing == 1, differing)
    });
    // This needs a control leader, which then gets five chances to switch.
    cluster.cli().ok(&["families", "list"]);
    std::thread::sleep(Duration::from_secs(1));
    assert!(status_with(&cluster, warning).contains("Storage format: 1"));

    cluster.with(&node(3), &[]);
    cluster.again(&node(3), &program);
    let status = status_with(&cluster, "Storage format: 2");
    assert!(!status.contains("warning: --"), "{status}");
    let audit = cluster.cli().ok(&["audit", "list"]);
    assert_eq!(audit.matches("node.configure").count(), 1, "{audit}");
}

#[test]
fn slow_without_quorum_only_the_api_is_ready() {
    let (mut cluster, program) = (ByHand::new("probes"), binary());
    cluster.found(&program, 3);
    cluster.start_gateways(&program, 1);
    cluster.is_ready_as_a_whole();
    let becomes_unready = |address: std::net::SocketAddr| {
        eventually_blocking(PATIENCE, "the port to be unready", || {
            let ready = get(address, "/readyz");
            holds(matches!(ready, Ok((503, _))), ready)
        });
    };

    cluster.kill(&node(2));
    cluster.kill(&node(3));
    becomes_unready(cluster.opamp());
    assert_eq!(get(cluster.api(), "/readyz").unwrap().0, 200);
    status_with(&cluster, "control to regain its quorum");

    cluster.kill(&node(1));
    becomes_unready(cluster.api());
}
