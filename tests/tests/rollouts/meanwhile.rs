//! What may happen to servers and members meanwhile.

use std::collections::BTreeSet;

use proto::api::Rollout;
use system_tests::scene::Scene;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_is_killed_in_the_second_wave_goes_on_where_it_was() {
    let mut scene = Scene::of(12).await;
    let hash = scene.store("one").await;
    let id = scene.start("pausing").await;
    scene
        .until(&id, "the second wave to soak", |rollout| {
            rollout.total.as_ref().unwrap().converged == 6
        })
        .await;
    let members = async |scene: &Scene| -> Vec<u64> {
        let rollout = scene.api.rollout(&id).await;
        rollout.roles[0]
            .waves
            .iter()
            .map(|wave| wave.agents)
            .collect()
    };
    let (before, touched) = (
        members(&scene).await,
        scene.offered(&hash).into_iter().collect::<BTreeSet<_>>(),
    );
    assert_eq!(touched.len(), 6, "it soaks");
    scene.server.kill_and_restart();
    let rollout = scene.api.rollout(&id).await;
    assert_eq!(rollout.state_name(), "running");
    assert_eq!(members(&scene).await, before);
    assert_eq!(
        scene.offered(&hash).into_iter().collect::<BTreeSet<_>>(),
        touched
    );
    scene.state(&id, "completed").await;
    scene.assert_nobody_was_offered_twice();
    assert_eq!(scene.offered(&hash).len(), 12);
    assert_eq!(scene.cli.run(&["audit", "verify"]).code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn figures_add_up_when_members_are_relabelled_forgotten_and_cloned() {
    let scene = Scene::of(12).await;
    let hash = scene.store("one").await;
    let id = scene.start("half").await;
    let touched = scene.until_offered(&hash, 6).await;
    scene
        .until(&id, "the second wave to soak", |rollout| {
            rollout.total.as_ref().unwrap().converged == 6
        })
        .await;
    let untouched: Vec<usize> = (0..12).filter(|agent| !touched.contains(agent)).collect();
    let members = |rollout: &Rollout| rollout.total.as_ref().map(|total| total.members);

    let uid = |index: usize| scene.fleet.agent(index).uid().to_string();
    scene
        .fleet
        .agent(untouched[0])
        .relabel("role", "retired")
        .await;
    let rollout = scene.until(&id, "the figures", |_| true).await;
    assert_eq!(members(&rollout), Some(12));

    scene.fleet.agent(untouched[1]).kill().await;
    scene.cli.ok(&["agents", "forget", &uid(untouched[1])]);
    let rollout = scene.until(&id, "the figures", |_| true).await;
    assert_eq!(members(&rollout), Some(12));

    let clone = scene.fleet.clone_agent(untouched[2]);
    eventually(SOON, "the clone to be noticed", async || {
        let agents = scene.api.list("").await;
        let marked = agents
            .iter()
            .any(|agent| agent.conditions.iter().any(|c| c.contains("duplicate uid")));
        holds(
            marked || scene.fleet.agent(clone).uid() != scene.fleet.agent(untouched[2]).uid(),
            agents.len(),
        )
    })
    .await;
    let rollout = scene.until(&id, "the figures", |_| true).await;
    assert_eq!(members(&rollout), Some(12));

    // The rest of the rollout is not worth an hour of soak: take it back and look at the sums on the way.
    scene.cli.ok(&["rollout", "rollback", &id]);
    let rollout = scene.state(&id, "rolled back").await;
    assert_eq!(members(&rollout), Some(12));
    assert_eq!(rollout.total.unwrap().returned, 6);
    assert_eq!(
        scene.offered(&hash).into_iter().collect::<BTreeSet<_>>(),
        touched
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_went_away_are_named_and_do_not_hold_up_the_end() {
    let scene = Scene::of(12).await;
    let hash = scene.store("one").await;
    let id = scene.start("pausing").await;
    let touched = scene.until_offered(&hash, 6).await;
    let untouched: Vec<usize> = (0..12).filter(|agent| !touched.contains(agent)).collect();
    scene
        .fleet
        .agent(untouched[0])
        .relabel("role", "retired")
        .await;
    scene.fleet.agent(untouched[1]).kill().await;
    scene.cli.ok(&[
        "agents",
        "forget",
        &scene.fleet.agent(untouched[1]).uid().to_string(),
    ]);
    let rollout = scene.state(&id, "completed").await;
    let window = rollout.window.unwrap();
    // Who is gone is nobody to wait for; who was relabelled is still there.
    assert_eq!((window.converged, window.open), (10, 1), "{window:?}");
    let total = rollout.total.unwrap();
    assert_eq!(
        (total.converged, total.excluded, total.deleted),
        (10, 1, 1),
        "{total:?}"
    );
    assert!(
        !scene.offered(&hash).contains(&untouched[0]),
        "it is no longer of the role"
    );
    // Each figure is as many as are listed.
    let listed = |id: &str, bucket| {
        let args = ["agents", "list", "--rollout", id, "--bucket", bucket];
        scene.cli.json(&args)
    };
    for (bucket, members) in [("converged", 10), ("excluded", 1), ("deleted", 1)] {
        let found = listed(&id, bucket);
        assert_eq!(found["total"], members, "{bucket}: {found:#}");
        assert_eq!(found["agents"].as_array().unwrap().len(), members);
    }
    scene.store("two").await;
    let next = scene.start("quick").await;
    scene.state(&next, "completed").await;
    let said = scene.refused(&["agents", "list", "--rollout", &id]);
    assert!(
        said.contains("was discarded when family edge had its next rollout"),
        "{said}"
    );
}
