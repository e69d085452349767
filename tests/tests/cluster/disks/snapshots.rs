//! Disks that fail, and nodes that die, under a snapshot.

use system_tests::by_hand::node;
use system_tests::crowd::PATIENCE;
use system_tests::server::binary;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

use super::{Disks, NODES, Under};

/// Logs so short that snapshots are taken all the time.
const SHORT_LOG: &str = "--keep-log=100";

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_disk_fails_under_a_snapshot_that_it_builds_ends_and_the_others_go_on() {
    let mut scene = Disks::under(&[SHORT_LOG]).await;
    let (hash, id) = scene.begin().await;
    let failing = scene.one(Under::AFollower).await;
    scene.disk(failing).is("eio-snapshot 0");
    // As many as are kept, and as many more: by then everybody takes one.
    scene.write(250).await;
    scene.crowd.completes(&id).await;
    scene.comes_back(failing).await;
    let said = ["the node stops", "snapshot"];
    scene.cluster.has_logged(&node(failing), SOON, &said);
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_disk_is_full_under_a_snapshot_that_it_gets_ends_and_gets_it_again() {
    let mut scene = Disks::under(&[SHORT_LOG]).await;
    let (hash, id) = scene.begin().await;
    let behind = scene.one(Under::AFollower).await;
    scene.cluster.kill(&node(behind));
    // More than the others keep for it.
    scene.write(400).await;
    scene.disk(behind).is("enospc-snapshot 0");
    scene.cluster.again(&node(behind), &binary());
    scene.crowd.completes(&id).await;
    scene.comes_back(behind).await;
    let said = ["the node stops", "snapshot"];
    scene.cluster.has_logged(&node(behind), SOON, &said);
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_finds_no_room_on_its_way_in_is_said_by_who_sends_it_and_sent_again() {
    let mut scene = Disks::under(&[SHORT_LOG]).await;
    let (hash, id) = scene.begin().await;
    let behind = scene.one(Under::AFollower).await;
    scene.cluster.kill(&node(behind));
    // More than the others keep for it.
    scene.write(400).await;
    scene.disk(behind).is("enospc-incoming 0");
    scene.cluster.again(&node(behind), &binary());
    scene.crowd.completes(&id).await;
    eventually(PATIENCE, "whoever sends it to say why", async || {
        let logs = (1..=NODES).map(|id| scene.cluster.log(&node(id)));
        let logs: Vec<String> = logs.collect();
        let mut lines = logs.iter().flat_map(|log| log.lines());
        let said = ["rejected a snapshot", "cannot be stored"];
        let line = lines.find(|line| said.iter().all(|part| line.contains(part)));
        holds(line.is_some(), &logs)
    })
    .await;
    scene.disk(behind).is_sound();
    scene.crowd.cluster_is_whole().await;
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_killed_in_any_step_of_a_snapshot_takes_it_again() {
    let mut scene = Disks::under(&[SHORT_LOG]).await;
    // It stays open all the time.
    let hash = scene.store().await;
    let id = scene.crowd.api.start("edge", "half").await.unwrap().id;
    scene.crowd.converge(&id, 2).await;
    let behind = scene.one(Under::AFollower).await;
    for step in [
        "kill-receive 1",
        "kill-install 3",
        "kill-write 1",
        "kill-sync 1",
        "kill-rename 1",
    ] {
        scene.cluster.kill(&node(behind));
        // More than the others keep for it.
        scene.write(400).await;
        scene.disk(behind).is(step);
        scene.cluster.again(&node(behind), &binary());
        scene.comes_back(behind).await;
        let open = scene.crowd.api.rollout(&id).await;
        assert_eq!(open.state_name(), "running", "{step}: {}", open.cause);
    }
    assert_eq!(scene.crowd.fleet.record().repeated_offers(), []);
    let newest = scene.crowd.api.delivery_hash("edge", "agent").await;
    assert_ne!(newest, hash);
    let replace = ["rollout", "start", "edge", "--plan", "quick", "--supersede"];
    let replace = [&replace[..], &["continue", "--yes"]].concat();
    scene.crowd.cli.ok(&replace);
    scene.crowd.completes("edge").await;
    scene.crowd.assert_offered_once_to_everybody(&newest);
    scene.ends_well().await;
}
