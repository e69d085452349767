//! `muster rollout undo`, and what going back from a first rollout leaves behind.

use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::{PATIENCE, Scene};
use system_tests::wait::{eventually, holds};

/// Returns what the command printed to stderr.
fn finish(scene: &Scene, verb: &str, id: &str) -> String {
    let output = scene
        .cli
        .run(&["rollout", verb, id, "--plan=quick", "--yes", "--wait"]);
    assert_eq!(output.code, 0, "{output:#?}");
    output.stderr
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_that_a_first_rollout_took_return_to_their_family() {
    let scene = Scene::of(3).await;
    scene.stable("base").await;
    let uids = [0, 1].map(|at| scene.fleet.agent(at).uid().to_string());
    for uid in &uids {
        scene.cli.ok(&["agents", "label", uid, "app=web"]);
    }
    scene.apply(&family(
        "web",
        20,
        &[role("nginx", "app = web", &config("web"))],
    ));
    for verb in ["back", "undo"] {
        scene.cli.ok(&[
            "rollout",
            "start",
            "web",
            "--plan=quick",
            "--reach=2",
            "--yes",
            "--wait",
        ]);
        let said = finish(&scene, verb, "web");
        assert!(said.contains("2 agents to family edge"), "{said}");
        assert!(!said.contains("stops every pipeline"), "{said}");
        let done = scene.state("web", "completed").await;
        assert_eq!(done.total.unwrap().converged, 2);
        for uid in &uids {
            let agent = scene.api.agent(uid).await.agent.unwrap();
            assert_eq!((agent.family.as_str(), agent.revision), ("edge", 1));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retried_job_undoes_nothing_else() {
    let scene = Scene::of(2).await;
    scene.stable("one").await;
    scene.stable("two").await;
    let change = scene.api.rollout("edge").await.id;
    finish(&scene, "undo", &change);
    let undo = scene.api.rollout("edge").await;
    assert_eq!((undo.from, undo.to), (2, 1));
    for id in ["edge", change.as_str()] {
        assert!(finish(&scene, "undo", id).contains("already undone"));
        assert_eq!(scene.api.rollout("edge").await.id, undo.id);
    }
    scene.stable("three").await;
    let said = scene.refused(&["rollout", "undo", &change, "--yes"]);
    assert!(said.contains("is not the last change of edge"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_on_the_default_baseline_are_named_until_they_export_again() {
    let scene = Scene::of(2).await;
    scene.stable("one").await;
    let warnings = || scene.cli.run(&["agents", "list"]).stderr;
    assert!(!warnings().contains("nothing is exported"));
    finish(&scene, "undo", "edge");
    eventually(PATIENCE, "the warning", async || {
        let said = warnings();
        holds(said.contains("exported by 2 managed agents"), said)
    })
    .await;
    scene.stable("two").await;
    assert!(!warnings().contains("nothing is exported"));
}

#[tokio::test(flavor = "multi_thread")]
async fn undoing_an_open_undo_names_a_command_that_works() {
    let scene = Scene::of(2).await;
    scene.stable("one").await;
    scene.stable("two").await;
    scene.apply(&plan("long", &["size: 1, soak: 1h", "size: 100%"], ""));
    scene
        .cli
        .ok(&["rollout", "undo", "edge", "--plan=long", "--yes"]);
    let id = scene.state("edge", "running").await.id;
    let said = scene.refused(&["rollout", "undo", &id, "--yes"]);
    assert!(said.contains(&format!("rollout rollback {id}")), "{said}");
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
}
