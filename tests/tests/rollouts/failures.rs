//! What goes wrong, and how far it gets.

use std::collections::BTreeSet;
use std::time::Duration;

use muster_loadtest::{Behaviour, Script};
use proto::api::MemberStatus;
use system_tests::api::cause;
use system_tests::scene::{BROKEN, Scene, rejects};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

#[tokio::test(flavor = "multi_thread")]
async fn a_config_that_the_canary_rejects_touches_one_agent_and_is_taken_back() {
    let scene = Scene::disliking(12, &[rejects()]).await;
    let good = scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    let started = scene.cli.run(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "quick",
        "--yes",
        "--wait",
        "--timeout",
        "60s",
    ]);
    assert_eq!(started.code, 7, "{started:?}");
    let rollout = scene.state("edge", "rolled back").await;
    scene.nobody_is_offered_anything().await;

    let canary = match scene.offered(&bad)[..] {
        [canary] => canary,
        ref offered => panic!("offered to {offered:?}"),
    };
    for agent in scene.fleet.agents() {
        let expected = if agent.index() == canary { 2 } else { 1 };
        assert_eq!(
            agent
                .offers()
                .iter()
                .filter(|offer| offer.hash == good)
                .count(),
            expected,
            "agent {}",
            agent.index()
        );
        assert!(agent.state().applied(&good), "agent {}", agent.index());
    }
    let total = rollout.total.unwrap();
    assert_eq!(
        (total.members, total.returned, total.waiting),
        (12, 1, 11),
        "{total:?}"
    );
    let errors: Vec<_> = rollout
        .errors
        .iter()
        .filter(|group| group.error.contains("redactoin"))
        .collect();
    assert_eq!(errors.len(), 1, "{:?}", rollout.errors);
    assert_eq!(errors[0].agents, 1);
    let family = scene.cli.json(&["families", "get", "edge"]);
    assert_eq!(family["family"]["stable"], 1, "{family}");
}

#[tokio::test(flavor = "multi_thread")]
async fn collectors_that_crash_in_a_later_wave_roll_everything_back() {
    let scene = Scene::of(12).await;
    let good = scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    let id = scene.start("pausing").await;
    let canary = scene.until_offered(&bad, 1).await;
    for agent in scene
        .fleet
        .agents()
        .iter()
        .filter(|agent| !canary.contains(&agent.index()))
    {
        agent
            .follow(Script::crashing(BROKEN, Duration::from_millis(30)))
            .await;
    }
    let rollout = scene.state(&id, "rolled back").await;
    let touched: BTreeSet<usize> = scene.offered(&bad).into_iter().collect();
    assert_eq!(touched.len(), 6, "the canary and its wave: {touched:?}");
    assert_eq!(rollout.total.unwrap().returned, 6);
    assert!(rollout.cause.contains("crash"), "{}", rollout.cause);
    eventually(SOON, "everybody to run the good config", async || {
        let away: Vec<_> = scene
            .fleet
            .agents()
            .iter()
            .filter(|agent| !agent.state().applied(&good))
            .map(|a| a.index())
            .collect();
        holds(away.is_empty(), away)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_wave_that_fails_goes_back_alone_where_the_plan_says_so() {
    let scene = Scene::of(12).await;
    let good = scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    let id = scene.start("by-wave").await;
    let canary = *scene.until_offered(&bad, 1).await.first().unwrap();
    for agent in scene.fleet.agents() {
        if agent.index() != canary {
            agent.follow(Script::rejecting(BROKEN, "no")).await;
        }
    }
    let rollout = scene.state(&id, "halted").await;
    scene.nobody_is_offered_anything().await;

    let touched: BTreeSet<usize> = scene.offered(&bad).into_iter().collect();
    let second = touched.len() - 1;
    assert!((1..=5).contains(&second), "{touched:?}");
    let total = rollout.total.unwrap();
    assert_eq!(
        (total.converged, total.returned, total.waiting),
        (1, second as u64, 11 - second as u64),
        "{total:?}"
    );
    for agent in scene.fleet.agents() {
        let is_back = touched.contains(&agent.index()) && agent.index() != canary;
        let of_good = agent.offers().iter().filter(|o| o.hash == good).count();
        assert_eq!(of_good, if is_back { 2 } else { 1 }, "{}", agent.index());
        let runs = if agent.index() == canary { &bad } else { &good };
        assert!(agent.state().applied(runs), "{}", agent.index());
    }
    // The rest is for a person to say.
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    assert!(scene.fleet.agent(canary).state().applied(&good));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_that_gets_unhealthy_and_stays_so_stops_the_rollout() {
    let does = [Behaviour::UnhealthyAfter {
        after: Duration::from_millis(500),
    }];
    let scene = Scene::disliking(4, &does).await;
    scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    let id = scene.start("watching").await;
    let canary = *scene.until_offered(&bad, 1).await.first().unwrap();
    let rollout = scene.state(&id, "halted").await;
    let total = rollout.total.unwrap();
    assert_eq!((total.unhealthy, total.waiting), (1, 3), "{total:?}");
    assert_eq!(
        cause(&rollout).status(),
        MemberStatus::Unhealthy,
        "{}",
        rollout.cause
    );
    // It has applied what it was sent; that alone proves nothing.
    assert!(scene.fleet.agent(canary).state().applied(&bad));
    assert_eq!(scene.offered(&bad), [canary]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_that_falls_silent_after_its_offer_has_vanished_and_stops_the_rollout() {
    let scene = Scene::slow(4, Duration::from_secs(2)).await;
    scene.stable("good").await;
    let bad = scene.store("deaf").await;
    let id = scene.start("watching").await;
    let canary = *scene.until_offered(&bad, 1).await.first().unwrap();
    scene
        .fleet
        .agent(canary)
        .sleep(Duration::from_secs(600))
        .await;
    let rollout = scene.state(&id, "halted").await;
    let total = rollout.total.unwrap();
    assert_eq!((total.vanished, total.waiting), (1, 3), "{total:?}");
    assert_eq!(
        cause(&rollout).status(),
        MemberStatus::Vanished,
        "{}",
        rollout.cause
    );
    let named = scene
        .cli
        .json(&["agents", "list", "--rollout", &id, "--bucket", "vanished"]);
    let uid = scene.fleet.agent(canary).uid().to_string();
    assert!(named.to_string().contains(&uid), "{named}");
    assert_eq!(scene.offered(&bad), [canary]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_that_crashes_again_and_again_after_it_has_applied_is_taken_back() {
    let does = [Behaviour::CrashesAfter {
        after: Duration::from_secs(2),
    }];
    let scene = Scene::disliking(4, &does).await;
    let good = scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    let id = scene.start("canary").await;
    let canary = *scene.until_offered(&bad, 1).await.first().unwrap();
    let agent = scene.fleet.agent(canary);
    eventually(SOON, "the canary to apply it", async || {
        holds(agent.state().applied(&bad), agent.state())
    })
    .await;
    let rollout = scene.state(&id, "rolled back").await;
    assert!(
        rollout.cause.contains("1 agent crashed"),
        "{}",
        rollout.cause
    );
    let total = rollout.total.unwrap();
    assert_eq!((total.returned, total.waiting), (1, 3), "{total:?}");
    assert!(agent.state().applied(&good));
    assert_eq!(scene.offered(&bad), [canary]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_supervisor_that_rolled_back_by_itself_is_left_alone_and_shown() {
    let does = [
        Behaviour::Rollback,
        Behaviour::CrashesAfter {
            after: Duration::from_millis(30),
        },
    ];
    let scene = Scene::disliking(6, &does).await;
    let good = scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    let id = scene.start("holding").await;
    let rollout = scene
        .until(&id, "a stop", |rollout| rollout.state_name() == "halted")
        .await;
    let canary = *scene.until_offered(&bad, 1).await.first().unwrap();
    let agent = scene.fleet.agent(canary);
    eventually(SOON, "the supervisor to be back", async || {
        holds(agent.state().applied(&good), agent.state())
    })
    .await;
    eventually(SOON, "it to be shown", async || {
        let shown = scene
            .api
            .agent(&agent.uid().to_string())
            .await
            .agent
            .unwrap();
        holds(shown.state_name() == "rolled back", shown)
    })
    .await;
    scene.nobody_is_offered_anything().await;
    assert_eq!(scene.offered(&bad).len(), 1);
    scene
        .until(&rollout.id, "the kind of failure", |rollout| {
            rollout.total.as_ref().unwrap().rolled_back_by_agent == 1
        })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_is_offered_again_when_a_person_says_so() {
    let scene = Scene::disliking(4, &[rejects()]).await;
    scene.stable("good").await;
    let bad = scene.store(BROKEN).await;
    let id = scene.start("holding").await;
    scene.state(&id, "halted").await;
    let canary = *scene.until_offered(&bad, 1).await.first().unwrap();
    for agent in scene.fleet.agents() {
        agent.follow(Script::default()).await;
    }
    scene.nobody_is_offered_anything().await;
    let uid = scene.fleet.agent(canary).uid().to_string();
    scene.cli.ok(&["agents", "retry", &uid, "--yes"]);
    scene.cli.ok(&["rollout", "resume", &id]);
    scene.state(&id, "completed").await;
    assert!(
        scene
            .fleet
            .agents()
            .iter()
            .all(|agent| agent.state().applied(&bad))
    );
    assert_eq!(
        scene
            .offered(&bad)
            .iter()
            .filter(|agent| **agent == canary)
            .count(),
        2
    );
}
