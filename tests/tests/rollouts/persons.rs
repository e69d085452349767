//! A person steps in.

use std::collections::BTreeSet;

use proto::api::RolloutVerb;
use system_tests::scene::Scene;
use system_tests::states::StateName;

#[tokio::test(flavor = "multi_thread")]
async fn nobody_is_offered_anything_between_a_pause_and_its_resume() {
    let scene = Scene::of(12).await;
    let hash = scene.store("one").await;
    let id = scene.start("pausing").await;
    scene.until_offered(&hash, 1).await;
    scene
        .cli
        .ok(&["rollout", "pause", &id, "--reason", "lunch"]);
    scene.nobody_is_offered_anything().await;
    let rollout = scene.state(&id, "paused").await;
    assert!(rollout.cause.contains("lunch"), "{}", rollout.cause);
    scene.cli.ok(&["rollout", "resume", &id]);
    scene.state(&id, "completed").await;
    scene.assert_nobody_was_offered_twice();
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_is_offered_anything_after_a_halt_has_returned() {
    let scene = Scene::of(40).await;
    let hash = scene.store("one").await;
    let id = scene.start("holding").await;
    // In the middle of the second wave, while offers are being written.
    scene.until_offered(&hash, 3).await;
    scene.cli.ok(&["rollout", "halt", &id]);
    scene.nobody_is_offered_anything().await;
    scene.state(&id, "halted").await;
    let some = scene.offered(&hash).len();
    scene.cli.ok(&["rollout", "resume", &id]);
    scene.state(&id, "completed").await;
    assert_eq!(scene.offered(&hash).len(), 40, "{some} before the halt");
    scene.assert_nobody_was_offered_twice();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_returns_exactly_those_that_were_touched() {
    let scene = Scene::of(12).await;
    let old = scene.stable("old").await;
    let new = scene.store("new").await;
    let id = scene.start("half").await;
    let touched = scene.until_offered(&new, 6).await;
    scene
        .until(&id, "the second wave to soak", |rollout| {
            rollout.total.as_ref().unwrap().converged == 6
        })
        .await;
    scene
        .cli
        .ok(&["rollout", "rollback", &id, "--reason", "wrong week"]);
    let rollout = scene.state(&id, "rolled back").await;
    let total = rollout.total.unwrap();
    assert_eq!((total.returned, total.waiting), (6, 6), "{total:?}");
    assert_eq!(
        scene.offered(&new).into_iter().collect::<BTreeSet<_>>(),
        touched
    );
    for agent in scene.fleet.agents() {
        let expected = if touched.contains(&agent.index()) {
            2
        } else {
            1
        };
        assert_eq!(
            agent
                .offers()
                .iter()
                .filter(|offer| offer.hash == old)
                .count(),
            expected
        );
        assert!(agent.state().applied(&old));
    }
    scene.nobody_is_offered_anything().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rollback_of_a_first_rollout_delivers_the_baseline_and_never_an_empty_map() {
    let scene = Scene::of(6).await;
    let hash = scene.store("one").await;
    let id = scene.start("half").await;
    let touched = scene.until_offered(&hash, 3).await;
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    for agent in scene.fleet.agents() {
        let offers = agent.offers();
        let config = agent.effective_config();
        if touched.contains(&agent.index()) {
            assert_eq!(offers.len(), 2);
            assert_ne!(offers[1].hash, hash);
            assert!(!config.contains("debug/one"), "{config}");
        } else {
            assert_eq!(offers.len(), 0);
        }
        assert!(
            config.contains("nop"),
            "an empty map would have stopped the collector: {config}"
        );
        assert!(agent.state().healthy);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_that_is_repeated_under_its_key_is_answered_again_and_spares_the_next_rollout() {
    let scene = Scene::of(4).await;
    scene.stable("old").await;
    let bad = scene.store("bad").await;
    let first = scene.start("canary").await;
    scene.until_offered(&bad, 1).await;
    let roll_back = async || {
        let order = RolloutVerb {
            id: "edge".to_owned(),
            idempotency_key: "once".to_owned(),
            ..RolloutVerb::default()
        };
        let answer = scene.api.rollouts.clone().rollback_rollout(order).await;
        answer.unwrap().into_inner().id
    };
    assert_eq!(roll_back().await, first);
    scene.state(&first, "rolled back").await;
    assert_eq!(roll_back().await, first);

    scene.store("fix").await;
    let next = scene.start("canary").await;
    scene.state(&next, "running").await;
    assert_eq!(roll_back().await, first);
    assert_eq!(scene.api.rollout(&next).await.state_name(), "running");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resume_that_had_nothing_to_do_undoes_no_halt_when_it_is_repeated() {
    let scene = Scene::of(4).await;
    scene.store("one").await;
    let id = scene.start("canary").await;
    scene.state(&id, "running").await;
    let order = RolloutVerb {
        id: id.clone(),
        idempotency_key: "once".to_owned(),
        ..RolloutVerb::default()
    };
    let mut rollouts = scene.api.rollouts.clone();
    rollouts.resume_rollout(order.clone()).await.unwrap();
    scene.cli.ok(&["rollout", "halt", &id]);
    let again = rollouts.resume_rollout(order).await.unwrap();
    assert_eq!(again.into_inner().state_name(), "halted");
}
