//! Disks that answer with errors.

use super::{Disks, Under};

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_disk_fails_or_is_full_ends_and_the_others_go_on() {
    let mut scene = Disks::under(&[]).await;
    let troubles = ["eio 0", "eio-once 0", "eio-write 0", "eio-write-once 0"];
    for trouble in troubles.into_iter().chain(["enospc 0"]) {
        scene.outlives(trouble, Under::AFollower).await;
    }
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_disk_fails_writes_or_fails_once_ends_and_the_others_go_on() {
    let mut scene = Disks::under(&[]).await;
    for trouble in ["eio-once 0", "eio-write 0", "eio-write-once 0"] {
        scene.outlives(trouble, Under::TheLeader).await;
    }
    scene.ends_well().await;
}
