//! How many agents change at one time: budgets of domains, and what a wave allows.

use std::time::Duration;

use system_tests::manifest::plan;
use system_tests::scene::{Scene, most_in_flight};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

#[tokio::test(flavor = "multi_thread")]
async fn no_more_agents_are_in_flight_than_the_budget_of_their_domain_allows() {
    let scene = Scene::slow(12, Duration::from_millis(400)).await;
    scene.apply("apiVersion: muster/v1\nkind: Budget\nmetadata: {name: fleet}\nspec: {label: role, size: 25%}\n");
    let hash = scene.store("one").await;
    let id = scene.start("quick").await;
    scene.state(&id, "completed").await;
    assert_eq!(scene.offered(&hash).len(), 12);
    let most = most_in_flight(&scene.fleet, &hash);
    assert!(most <= 3, "{most} of 12 at once, 25 % are 3");
    assert!(most >= 2, "and no slower than it has to be: {most}");
}

#[tokio::test(flavor = "multi_thread")]
async fn urgent_plans_have_a_larger_share_of_the_budget_and_a_way_back_waits_for_none() {
    let scene = Scene::of(8).await;
    scene.stable("one").await;
    let urgent = plan("now", &["size: 1, soak: 500ms", "size: 100%"], "");
    let urgent = urgent.replace("spec:\n", "spec:\n  urgent: true\n");
    let budget = |urgent: &str| {
        format!(
            "apiVersion: muster/v1\nkind: Budget\nmetadata: {{name: fleet}}\nspec: {{label: role, size: 25%, urgent: {urgent}}}\n"
        )
    };
    scene.apply(&[urgent, budget("50%")].join("---\n"));
    // As many as may be in work.
    for agent in 0..2 {
        scene.fleet.agent(agent).fail("disk is full").await;
    }
    let fix = scene.store("fix").await;
    scene.start("quick").await;
    scene.several_polls().await;
    assert_eq!(scene.offered(&fix), Vec::<usize>::new());
    let urgent = ["--plan", "now", "--yes"];
    let replaces = ["rollout", "start", "edge", "--supersede", "restart"];
    scene.cli.ok(&[&replaces[..], &urgent].concat());
    scene.state("edge", "completed").await;
    assert_eq!(scene.offered(&fix).len(), 8);
    // Nobody has any room now, not even who is in a hurry.
    scene.apply(&budget("25%"));
    let back = ["rollout", "back", "edge", "1"];
    scene.cli.ok(&[&back[..], &urgent].concat());
    scene.state("edge", "completed").await;
    let agents = scene.api.list("").await;
    assert!(agents.iter().all(|agent| agent.revision == 1), "{agents:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wave_keeps_to_its_max_in_flight() {
    let scene = Scene::slow(10, Duration::from_millis(400)).await;
    let hash = scene.store("one").await;
    scene.apply(&plan(
        "narrow",
        &["size: 1, soak: 200ms", "size: 100%, maxInFlight: 2"],
        "",
    ));
    let id = scene.start("narrow").await;
    scene.state(&id, "completed").await;
    assert_eq!(scene.offered(&hash).len(), 10);
    assert!(most_in_flight(&scene.fleet, &hash) <= 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_that_are_silent_take_no_room_from_those_that_are_there() {
    let scene = Scene::of(8).await;
    scene.apply("apiVersion: muster/v1\nkind: Budget\nmetadata: {name: fleet}\nspec: {label: role, size: 1}\n");
    for agent in 0..2 {
        let agent = scene.fleet.agent(agent);
        agent.sleep(Duration::from_secs(600)).await;
    }
    eventually(SOON, "the sleepers to be lost", async || {
        let lost = scene.api.list("").await;
        let lost = lost
            .iter()
            .filter(|agent| agent.connection() == proto::api::Connection::Lost)
            .count();
        holds(lost == 2, lost)
    })
    .await;
    scene.store("one").await;
    let id = scene.start("quick").await;
    let done = scene.state(&id, "completed").await;
    let total = done.total.unwrap();
    assert_eq!((total.converged, done.absent), (6, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_that_are_sick_already_use_the_budget_up() {
    let scene = Scene::of(8).await;
    scene.apply("apiVersion: muster/v1\nkind: Budget\nmetadata: {name: fleet}\nspec: {label: role, size: 25%}\n");
    for agent in 0..2 {
        scene.fleet.agent(agent).fail("disk is full").await;
    }
    let hash = scene.store("one").await;
    let id = scene.start("quick").await;
    scene.several_polls().await;
    assert_eq!(scene.offered(&hash), Vec::<usize>::new(), "2 of 8 are 25 %");
    for agent in 0..2 {
        scene.fleet.agent(agent).recover().await;
    }
    scene.state(&id, "completed").await;
}

#[tokio::test]
async fn a_budget_and_a_plan_are_shown_and_deleted_unless_a_source_needs_them() {
    let server = Server::start(&[]);
    let cli = server.cli();
    let budget = "apiVersion: muster/v1\nkind: Budget\nmetadata: {name: fleet}\nspec: {label: zone, size: 3}\n";
    let careful = plan("careful", &["size: 1, soak: 1m", "size: 100%"], "");
    cli.apply(&server.write("rules.yaml", &[budget, &careful].join("---\n")));
    assert!(
        cli.ok(&["budget", "get"])
            .contains("`zone`, 3 of the agents may be updating")
    );
    cli.ok(&["sources", "set", "git", "--plan", "careful"]);
    let needed = cli.run(&["plans", "delete", "careful", "--yes"]);
    assert!(
        needed
            .stderr
            .contains("source git activates with plan careful"),
        "{needed:?}"
    );
    cli.ok(&["sources", "set", "git", "--drafts-only"]);
    cli.ok(&["adopt", "budget/fleet", "--source", "git"]);
    let owned = cli.run(&["budget", "delete", "--yes"]);
    assert!(owned.stderr.contains("owned by source git"), "{owned:?}");
    cli.ok(&["adopt", "budget/fleet", "--to-api"]);
    for delete in [
        ["budget", "delete"].as_slice(),
        &["plans", "delete", "careful"],
    ] {
        cli.ok(&[delete, &["--yes", "--reason", "tidy"]].concat());
    }
    assert!(cli.ok(&["budget", "get"]).starts_with("no budget"));
    assert!(!cli.ok(&["plans", "list"]).contains("careful"));
    let log = cli.ok(&["audit", "list"]);
    assert!(
        log.contains("budget.delete") && log.contains("plan.delete"),
        "{log}"
    );
}
