//! Gates tell a bad revision from an outage.

mod overload;
mod regions;

use std::time::Duration;

use proto::api::{ReasonKind, Rollout};
use proto::opamp::{AgentCapabilities, ComponentHealth, RemoteConfigStatuses};
use system_tests::api::{cause, waiting};
use system_tests::manifest::plan;
use system_tests::raw::{self, Http, Script};
use system_tests::scene::{BROKEN, Scene, rejects};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

const LONG: Duration = Duration::from_secs(600);

fn converged(members: u64) -> impl Fn(&Rollout) -> bool {
    move |rollout| rollout.total.is_some_and(|it| it.converged == members)
}

fn waits_for(rollout: &Rollout, kind: ReasonKind) -> bool {
    assert_eq!(rollout.state_name(), "running", "{}", rollout.cause);
    waiting(rollout, kind).is_some()
}

/// Cuts all 20 agents off while `updated` of them soak, for longer than it takes to lose them.
async fn rides_out_an_outage(waves: &[&str], updated: u64) {
    let scene = Scene::of(20).await;
    scene.stable("one").await;
    scene.apply(&plan("soaking", waves, ""));
    let hash = scene.store("two").await;
    let id = scene.start("soaking").await;
    scene.until(&id, "the soak", converged(updated)).await;
    for agent in scene.fleet.agents() {
        agent.sleep(Duration::from_secs(10)).await;
    }
    let held = scene.until(&id, "an outage", |it| waits_for(it, ReasonKind::Outage));
    let waves = held.await.roles.remove(0).waves;
    assert!(waves.iter().all(|wave| {
        wave.result
            .iter()
            .all(|it| it.outcome() != proto::api::Outcome::Fail)
    }));
    let done = scene.state(&id, "completed").await;
    assert_eq!(done.total.unwrap().converged, 20);
    assert_eq!(scene.offered(&hash).len(), 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_during_the_canaries_soak_is_not_blamed_on_the_revision() {
    rides_out_an_outage(&["size: 5, soak: 8s", "size: 100%"], 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_during_the_last_wave_is_not_blamed_on_the_revision() {
    rides_out_an_outage(&["size: 5", "size: 100%, soak: 8s"], 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_canaries_among_talking_peers_still_stop_the_rollout() {
    let scene = Scene::of(20).await;
    scene.apply(&plan("five", &["size: 5, soak: 1h", "size: 100%"], "hold"));
    let hash = scene.store("one").await;
    let id = scene.start("five").await;
    scene.until(&id, "the soak", converged(5)).await;
    for canary in scene.offered(&hash) {
        scene.fleet.agent(canary).sleep(LONG).await;
    }
    let halted = scene.state(&id, "halted").await;
    let departures = [
        ReasonKind::ExcessDepartures,
        ReasonKind::RepeatedDepartures,
        ReasonKind::NotReplaced,
    ];
    assert!(
        departures.contains(&cause(&halted).kind()),
        "{}",
        halted.cause
    );
}

/// A polling agent converges as the canary, and then reports bad health without an error. Returns the rollout's ID.
async fn turns_unhealthy(scene: &Scene, agent: &mut Script, http: &mut Http) -> String {
    let waves = ["size: 1, selector: 'canary = yes'", "size: 100%, soak: 1h"];
    scene.apply(&plan("watching-all", &waves, "hold"));
    let hash = scene.store("one").await;
    http.ask(&agent.full()).await;
    let id = scene.start("watching-all").await;
    let members = scene.fleet.len() as u64 + 1;
    while !converged(members)(&scene.api.rollout(&id).await) {
        if raw::offer(&http.ask(&agent.bare()).await).is_some() {
            let applied = agent.status(&hash, RemoteConfigStatuses::Applied, "");
            http.ask(&applied).await;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let mut last = agent.bare();
    last.health = Some(ComponentHealth::default());
    http.ask(&last).await;
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_health_without_an_error_is_a_departure_unless_the_agent_checks_in_again() {
    let verdict = async |checks_in: bool| {
        // As by default, an agent is lost later than bad health fails it.
        let scene = Scene::with_timing(3, "2s", "18").await;
        let mut http = Http::connect(scene.server.opamp).await;
        let mut agent = Script::new("polling")
            .with("role", "agent")
            .with("canary", "yes")
            .capable(raw::managed_without(
                AgentCapabilities::ReportsEffectiveConfig,
            ));
        let id = turns_unhealthy(&scene, &mut agent, &mut http).await;
        loop {
            let rollout = scene.api.rollout(&id).await;
            if rollout.state_name() != "running" || rollout.total.unwrap().left == 1 {
                return (rollout.state_name(), rollout.cause);
            }
            if checks_in {
                http.ask(&agent.bare()).await;
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    let both = Box::pin(async { tokio::join!(verdict(false), verdict(true)) });
    let (stopped, unhealthy) = tokio::time::timeout(3 * SOON, both).await.unwrap();
    assert_eq!(stopped.0, "running", "{stopped:?}");
    assert_eq!(
        unhealthy.1,
        "agent wave 1: 1 agent became unhealthy with the new config"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_sdk_is_left_out_and_is_sent_nothing() {
    let scene = Scene::of(2).await;
    let mut http = Http::connect(scene.server.opamp).await;
    let mut app = Script::new("checkout")
        .with("role", "agent")
        .with("service.name", "checkout")
        .with("telemetry.sdk.language", "python")
        .capable(raw::managed_without(
            AgentCapabilities::ReportsAvailableComponents,
        ));
    http.ask(&app.full()).await;
    scene.store("one").await;
    let preview = scene.cli.json(&["preview", "edge"]);
    assert_eq!(preview["members"], 2, "{preview}");
    let why = preview["left_out"][0]["why"].as_str().unwrap();
    assert!(why.contains("SDK"), "{why}");
    scene.complete("edge").await;
    assert_eq!(raw::offer(&http.ask(&app.full()).await), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_lists_an_owned_agent_that_no_role_selects() {
    let scene = Scene::of(3).await;
    scene.stable("one").await;
    let uid = scene.fleet.agent(0).uid().to_string();
    scene.cli.ok(&["agents", "label", &uid, "role=lab"]);
    scene.stable("two").await;
    let certificate = scene.cli.json(&["rollout", "certificate", "edge"]);
    assert_eq!(certificate["statement"]["left_out"], 1, "{certificate}");
    let line = &certificate["agents"][0];
    assert_eq!([&line["uid"], &line["status"]], [&uid, "not selected"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_names_who_resumed_past_a_failure() {
    let scene = Scene::of(4).await;
    let waves = ["size: 2, soak: 3s", "size: 100%"];
    scene.apply(&plan("two-canaries", &waves, "hold"));
    let hash = scene.store("one").await;
    let id = scene.start("two-canaries").await;
    scene.until(&id, "the soak", converged(2)).await;
    scene.cli.ok(&["rollout", "halt", &id]);
    let canary = scene.offered(&hash)[0];
    scene.sleeps(canary, LONG).await;
    let resume = ["rollout", "resume", &id, "--reason", "that host is retired"];
    scene.cli.as_user("ana").ok(&resume);
    scene.state(&id, "completed").await;
    let certificate = scene.cli.json(&["rollout", "certificate", &id]);
    let caveat = &certificate["statement"]["caveats"][0];
    assert_eq!(caveat["kind"], "overridden", "{certificate}");
    assert_eq!(caveat["detail"], "that host is retired");
    assert!(caveat["by"].as_str().unwrap().ends_with("ana"));
    let shown = scene.cli.ok(&["rollout", "certificate", &id]);
    assert!(shown.contains("that host is retired"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_counts_the_failure_that_rolled_a_rollout_back() {
    let scene = Scene::disliking(3, &[rejects()]).await;
    scene.stable("one").await;
    scene.store(BROKEN).await;
    let id = scene.start("quick").await;
    assert_eq!(scene.state(&id, "rolled back").await.failed, 1);
    eventually(SOON, "the list to show it", async || {
        let list = scene.cli.ok(&["rollout", "list"]);
        let row = list.lines().find(|row| row.contains("rolled back"));
        let cells: Vec<&str> = row.unwrap_or_default().split_whitespace().collect();
        // Members, converged and failed.
        holds(cells.windows(3).any(|it| it == ["3", "0", "1"]), &list)
    })
    .await;
}
