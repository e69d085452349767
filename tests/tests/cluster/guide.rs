//! Runs the cluster guide. The quickstart is among the interop tests.

use system_tests::manual::follow;
use system_tests::network::in_own_network;

#[test]
fn the_cluster_guide_works_as_printed() {
    in_own_network(async {
        let output = follow("operate/cluster.md", &[], &[]);
        assert!(
            output.contains("inventory-7"),
            "no cluster status: {output}"
        );
    });
}
