//! Waiting, skipping, halting and rolling back across families.

use muster_loadtest::Script;
use proto::api::FamilyStatus::{Busy, Done, Skipped};
use system_tests::scene::BROKEN;
use system_tests::states::StateName;

use super::*;

/// Opens a rollout of `db` that does not end by itself, and starts the overlay. Returns both IDs once only `db` is left.
async fn with_db_busy(scene: &Scene) -> (String, String) {
    scene.apply(&team("db", &config("second")));
    let own = start(scene, "db", "--plan held");
    scene.apply(&overlay(PATTERN, ""));
    let id = start(scene, OVERLAY, "");
    let others_done = |it: &Rollout| statuses(it) == [Done, Busy, Done];
    scene.until(&id, "the other families", others_done).await;
    assert_eq!(running(scene, PATTERN), ["api", "web"]);
    (own, id)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_family_waits_and_holds_no_other_up() {
    let scene = three_families().await;
    let (own, id) = with_db_busy(&scene).await;
    let shown = scene.cli.ok(&["rollout", "get", OVERLAY]);
    assert!(
        shown.contains(&format!("muster rollout skip {id} db")),
        "{shown}"
    );

    scene.cli.ok(&["rollout", "rollback", &own]);
    scene.state(&id, "completed").await;
    assert_eq!(running(&scene, PATTERN), FAMILIES);
    assert_eq!(running(&scene, "debug/first"), FAMILIES);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_familys_preview_keeps_the_overlay_that_it_is_receiving() {
    let scene = three_families().await;
    scene.apply(&overlay(PATTERN, ""));
    let id = start(&scene, OVERLAY, "--plan held");
    let has_child = |it: &Rollout| statuses(it).contains(&FamilyStatus::Running);
    let parent = scene.until(&id, "the first family", has_child).await;
    let first = &parent.overlay.unwrap().families[0].family;

    scene.apply(&team(first, &config("second")));
    let preview = json(&scene, &format!("preview {first}"));
    assert_eq!(preview["overlays"][0]["name"], "mask", "{preview}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_skipped_family_is_a_named_exception() {
    let scene = three_families().await;
    let (_, id) = with_db_busy(&scene).await;
    scene
        .cli
        .ok(&words("rollout skip overlay/mask db --reason migration"));
    let done = scene.state(&id, "completed").await;
    assert_eq!(statuses(&done), [Done, Skipped, Done]);

    let certificate = scene.cli.ok(&["rollout", "certificate", OVERLAY]);
    assert!(
        certificate.contains("(skipped by ") && certificate.contains("migration"),
        "{certificate}"
    );
    let compliance = scene.cli.run(&words("compliance -l role=db"));
    assert_eq!(compliance.code, 9, "{compliance:#?}");
    assert!(
        compliance.stdout.contains("2   skipped   db"),
        "{compliance:#?}"
    );
    scene.cli.ok(&words("compliance -l role=web"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_gate_halts_every_family_and_a_rollback_returns_them_all() {
    let scene = masked_families().await;
    // The canary family accepts the second version, and one of the others does not.
    scene.apply(&overlay(BROKEN, ""));
    let preview = json(&scene, "preview overlay/mask");
    let victim = preview["overlay"]["families"][2]["family"]
        .as_str()
        .unwrap();
    for agent in scene.fleet.agents().iter().filter(|it| it.role() == victim) {
        agent
            .follow(Script::rejecting(BROKEN, "invalid pattern"))
            .await;
    }
    let id = start(&scene, OVERLAY, "");
    let halted = scene.state(&id, "halted").await;
    assert!(halted.cause.contains(victim), "{halted:?}");
    assert!(statuses(&halted).contains(&Done), "{halted:?}");
    for family in &halted.overlay.as_ref().unwrap().families {
        let child = scene.api.rollout(&family.rollout).await;
        assert!(
            ["completed", "halted"].contains(&&*child.state_name()),
            "{child:?}"
        );
    }

    scene.cli.ok(&["rollout", "rollback", OVERLAY]);
    let returned = scene.state(&id, "rolled back").await;
    assert_eq!(statuses(&returned), [FamilyStatus::RolledBack; 3]);
    assert_eq!(running(&scene, BROKEN), [""; 0]);
    assert_eq!(running(&scene, PATTERN), FAMILIES);
    assert_eq!(json(&scene, "overlays list")["overlays"][0]["stable"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_family_must_be_skipped_at_the_start() {
    let scene = three_families().await;
    scene.apply(&overlay(PATTERN, ""));
    scene.apply(&team("db", &with_same_id()));
    complete(&scene, "db").await;

    let error = scene.refused(&words("rollout start overlay/mask --plan fast --yes"));
    assert!(error.contains("Blocked families db: "), "{error}");
    let (_, suggested) = error.rsplit_once("muster ").unwrap();
    assert!(suggested.contains("--skip db --reason TEXT"), "{error}");
    scene.cli.ok(&words(suggested));
    let done = scene.state(OVERLAY, "completed").await;
    assert_eq!(statuses(&done), [Done, Skipped, Done]);
    assert_eq!(running(&scene, PATTERN), ["api", "web"]);
}
