//! Families in which an overlay's rollout can update no agent.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_family_neither_halts_the_others_nor_counts_as_their_canary() {
    let scene = three_families().await;
    scene.apply(&overlay(PATTERN, ""));
    // The rollout has chosen `api` as its canary before the pin exists.
    scene
        .cli
        .ok(&words("freeze set wait --for 1h --reason test"));
    let id = start(&scene, OVERLAY, "");
    scene.cli.ok(&words(
        "pin set all --family api -l role=api --for 1h --reason test",
    ));
    scene.cli.ok(&words("freeze end wait"));

    let done = scene.state(&id, "completed").await;
    assert_eq!(FAMILIES.map(|it| progress(&done, it).stage), [1, 1, 2]);
    assert_eq!(running(&scene, PATTERN), ["db", "web"]);
    let compliance = scene.cli.run(&words("compliance -l role=api"));
    assert!(
        compliance.code == 9 && compliance.stdout.contains("pinned"),
        "{compliance:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_family_that_is_deleted_meanwhile_is_not_shown_as_done() {
    let scene = three_families().await;
    scene.apply(&overlay(PATTERN, "families: [api, db]"));
    scene
        .cli
        .ok(&words("freeze set wait --for 1h --reason test"));
    let id = start(&scene, OVERLAY, "");
    scene.cli.ok(&words("families delete db --yes"));
    scene.cli.ok(&words("freeze end wait"));

    let done = scene.state(&id, "completed").await;
    assert_eq!(done.overlay.as_ref().unwrap().families.len(), 1);
    assert_eq!(progress(&done, "api").status(), FamilyStatus::Done);
    // Only the agents that the overlay covers are counted.
    assert_eq!(json(&scene, "compliance --rule overlay/mask")["agents"], 2);
}
