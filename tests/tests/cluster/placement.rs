//! Where replicas are stored: partition counts, zones, and replicas that move.

use std::collections::BTreeSet;

use system_tests::api::voters;
use system_tests::by_hand::{ByHand, arrange, node};
use system_tests::crowd::{Crowd, PATIENCE};
use system_tests::metrics::Exposed;
use system_tests::server::{binary, free_address};
use system_tests::wait::{eventually, holds};

/// Waits until each node runs as many groups as the cluster says that it has replicas of.
async fn runs_only_its_replicas(crowd: &Crowd) {
    eventually(PATIENCE, "nodes to run only their replicas", async || {
        let view = crowd.api.cluster().await;
        for member in view.map_err(|status| status.to_string())?.nodes {
            let metrics = Exposed::at(member.address.parse().unwrap());
            let running = metrics.series("muster_group_term");
            holds(running == member.replicas as usize, (running, member))?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_are_spread_over_zones_and_a_replica_that_moved_is_erased() {
    let (mut cluster, program) = (ByHand::new("zones"), binary());
    let listen = [(); 3].map(|()| free_address());
    cluster.found_behind(&program, &listen, &listen, &["--partitions=5", "--zone=a"]);
    cluster.start_gateways(&program, 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(20, cluster.urls(), cluster.api()).await;

    for (id, zone) in [(4, "b"), (5, "c")] {
        let options = [format!("--join={}", listen[0]), format!("--zone={zone}")];
        cluster.start_node(&node(id), &program, free_address(), &options);
        crowd.has_nodes(&(1..=id).collect::<Vec<_>>()).await;
    }
    arrange(&crowd.cli);
    let view = crowd.api.cluster().await.unwrap();
    assert_eq!(view.groups.len(), 6);
    for group in &view.groups[1..] {
        assert_eq!(group.replicas.len(), 3, "{group:?}");
        assert!(
            voters(group).is_superset(&BTreeSet::from([4, 5])),
            "{group:?}"
        );
    }
    runs_only_its_replicas(&crowd).await;
    cluster.has_logged(&node(1), PATIENCE, &["erased a replica"]);

    // An initial voter does not bootstrap its former partitions again.
    cluster.kill(&node(1));
    cluster.again(&node(1), &program);
    cluster.is_ready(&node(1));
    runs_only_its_replicas(&crowd).await;

    // Replicas return to nodes that have erased them.
    crowd
        .cli
        .ok(&["cluster", "remove", "5", "--reason=test", "--yes"]);
    arrange(&crowd.cli);
    cluster.stop(&node(5));
    let hash = crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    crowd.assert_offered_once_to_everybody(&hash);
    crowd.assert_nobody_was_lost().await;
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}
