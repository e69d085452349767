//! A cluster tells of a dead node and replaces it, unless an operator holds that off.

use std::time::Duration;

use system_tests::api::voters;
use system_tests::by_hand::{ByHand, node};
use system_tests::crowd::{Crowd, PATIENCE};
use system_tests::server::{Server, binary, free_address};
use system_tests::wait::{SOON, eventually, holds};

use crate::operations::notifications::Receiver;

/// Three voters and node 4 as a spare. A node is lost after five seconds.
pub(super) async fn with_a_spare(agents: usize, options: &[&str]) -> (ByHand, Crowd) {
    let mut cluster = ByHand::new("repairs");
    let options = [&["--repair-after=5s"], options].concat();
    let listen = [(); 3].map(|()| free_address());
    cluster.found_behind(&binary(), &listen, &listen, &options);
    cluster.start_gateways(&binary(), 2);
    cluster.is_ready_as_a_whole();

    let joins = format!("--join={}", cluster.first());
    let own = Vec::from_iter(options.iter().map(ToString::to_string).chain([joins]));
    cluster.start_node(&node(4), &binary(), free_address(), &own);
    let crowd = Crowd::of(agents, cluster.urls(), cluster.api()).await;
    crowd.has_nodes(&[1, 2, 3, 4]).await;
    crowd.is_voted_by(&[1, 2, 3]).await;
    (cluster, crowd)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_node_is_announced_and_keeps_its_votes_until_a_hold_ends() {
    let receiver = Receiver::start(200).await;
    let (mut cluster, crowd) = with_a_spare(4, &["--webhook-hosts", &receiver.host]).await;
    receiver.add(&crowd.cli, "pager", &["--events", "cluster.unhealthy"]);
    let hold = ["cluster", "hold-repair", "--for=1h", "--reason=new kernel"];
    crowd.cli.ok(&hold);
    cluster.kill(&node(3));

    let event = receiver.until("pager", 200, 1).await[0].json();
    assert_eq!(event["data"]["nodes"], serde_json::json!([3]), "{event}");
    let status = crowd.cli.run(&["status", "--check"]);
    assert!(
        status.code == 9
            && status.stdout.contains("node 3")
            && status.stdout.contains("resume-repair"),
        "{status:?}"
    );
    let view = crowd.api.cluster().await.unwrap();
    assert!(view.groups.iter().all(|it| voters(it).contains(&3)));
    assert_eq!(view.repair_hold.unwrap().reason, "new kernel");

    crowd.cli.ok(&["cluster", "resume-repair"]);
    crowd.is_voted_by(&[1, 2, 4]).await;
    let audit = crowd.cli.ok(&["audit", "list", "--limit", "1000"]);
    assert!(audit.contains("cluster.repair"), "{audit}");

    // It returns as a spare, and nothing moves back.
    cluster.again(&node(3), &binary());
    crowd.has_nodes(&[1, 2, 3, 4]).await;
    crowd.is_voted_by(&[1, 2, 4]).await;
    cluster.kill(&node(4));
    crowd.is_voted_by(&[1, 2, 3]).await;
    crowd.assert_nobody_was_lost().await;
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_lost_only_its_database_never_votes_under_its_old_id() {
    let mut cluster = ByHand::new("repairs");
    cluster.found(&binary(), 3);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(4, cluster.urls(), cluster.api()).await;
    crowd.is_voted_by(&[1, 2, 3]).await;

    for successor in [103, 203] {
        cluster.kill(&node(3));
        let directory = cluster.path(&node(3));
        let identity = std::fs::read(directory.join("node.json")).unwrap();
        std::fs::remove_dir_all(&directory).unwrap();
        std::fs::create_dir(&directory).unwrap();
        std::fs::write(directory.join("node.json"), identity).unwrap();
        cluster.again(&node(3), &binary());
        crowd.is_voted_by(&[1, 2, successor]).await;
    }

    let removed = crowd
        .cli
        .run(&["cluster", "remove", "3", "--reason=x", "--yes"]);
    assert!(
        removed.code == 4 && removed.stderr.contains("as node 203"),
        "{removed:?}"
    );

    // The command line still says --id 3.
    cluster.stop(&node(3));
    cluster.again(&node(3), &binary());
    crowd.has_nodes(&[1, 2, 203]).await;
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_was_only_unmounted_is_awaited_during_a_hold() {
    let (mut cluster, crowd) = with_a_spare(1, &[]).await;
    let hold = ["cluster", "hold-repair", "--for=1h", "--reason=new volumes"];
    crowd.cli.ok(&hold);
    let (mounted, unmounted) = (cluster.path(&node(2)), cluster.path("unmounted"));
    cluster.stop(&node(2));
    std::fs::rename(&mounted, &unmounted).unwrap();
    cluster.again(&node(2), &binary());
    cluster.has_logged(&node(2), PATIENCE, &["resume-repair"]);
    tokio::time::sleep(Duration::from_secs(6)).await; // longer than --repair-after

    cluster.kill(&node(2));
    std::fs::remove_dir_all(&mounted).unwrap();
    std::fs::rename(&unmounted, &mounted).unwrap();
    cluster.again(&node(2), &binary());
    crowd.is_voted_by(&[1, 2, 3]).await;
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_with_the_wrong_id_changes_nothing() {
    let mut server = Server::start(&[]);
    server.cli().ok(&["tokens", "create", "kept"]);
    server.stop();
    let (mut cluster, at) = (ByHand::new("grown"), free_address());
    std::os::unix::fs::symlink(&server.data, cluster.path("only")).unwrap();

    let own = ["--id=2".to_owned(), format!("--founders=2={at}")];
    cluster.start_node("only", &binary(), at, &own);
    cluster.fails("only");
    cluster.has_logged("only", SOON, &["--id 1"]);

    server.again();
    eventually(SOON, "the token to be listed", async || {
        let listed = server.cli().run(&["tokens", "list"]);
        holds(listed.stdout.contains("kept"), listed)
    })
    .await;
}
