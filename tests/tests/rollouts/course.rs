//! The way it should go.

use std::time::Duration;

use system_tests::manifest::{Role, config, role};
use system_tests::scene::{Scene, assert_adds_up};
use system_tests::states::StateName;
use system_tests::wait::SOON;

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_says_why_a_role_matches_it_or_not() {
    let scene = Scene::of(1).await;
    scene.store("one").await;
    let uid = scene.fleet.agent(0).uid().to_string();
    let why = ["agents", "get", &uid, "--why", "edge"];
    let said = scene.cli.ok(&why);
    assert_eq!(
        said,
        "agent: matched because role is agent (`role = agent`)\n"
    );
    scene.cli.ok(&["agents", "label", &uid, "role=other"]);
    let said = scene.cli.json(&why);
    let role = &said["why"][0];
    assert_eq!(role["matched"], false, "{said:#}");
    assert_eq!(
        role["why"],
        "not matched because role is other (`role = agent`)"
    );
    let unknown = scene.refused(&["agents", "get", &uid, "--why", "nosuch"]);
    assert!(unknown.contains("there is no family `nosuch`"), "{unknown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_goes_from_file_to_fleet_and_is_written_down() {
    let scene = Scene::of(12).await;
    let hash = scene.store("one").await;
    let preview = scene.cli.json(&["preview", "edge", "--plan", "quick"]);
    assert_eq!(preview["members"], 12, "{preview}");
    scene.nobody_is_offered_anything().await;
    let id = preview["id"].as_str().unwrap();
    scene.cli.ok(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "quick",
        "--preview",
        id,
        "--wait",
        "--timeout",
        "60s",
    ]);

    scene.fleet.converged(&hash, SOON).await.unwrap();
    scene.assert_nobody_was_offered_twice();
    assert_eq!(scene.offered(&hash).len(), 12);
    let rollout = scene.api.rollout("edge").await;
    assert_adds_up(&rollout);
    assert_eq!(
        (
            rollout.state_name().as_str(),
            rollout.total.unwrap().converged
        ),
        ("completed", 12)
    );
    let waves: Vec<u64> = rollout.roles[0]
        .waves
        .iter()
        .map(|wave| wave.agents)
        .collect();
    assert_eq!(waves, [1, 5, 6]);

    let audit = scene.api.audit(&format!("rollout/{}", rollout.id)).await;
    for action in ["rollout.start", "rollout.open", "rollout.complete"] {
        let entry = audit.iter().find(|entry| entry.action == action);
        assert!(
            !entry
                .unwrap_or_else(|| panic!("{action}: {audit:?}"))
                .actor
                .is_empty()
        );
    }
    let person = &audit
        .iter()
        .find(|entry| entry.action == "rollout.start")
        .unwrap()
        .actor;
    assert_eq!(*person, rollout.actor);
    assert_ne!(person, "controller");
    let agent = scene.fleet.agent(0).uid();
    let offers = scene.api.audit(&format!("agent/{agent}")).await;
    assert_eq!(
        offers
            .iter()
            .filter(|entry| entry.action == "offer.grant")
            .count(),
        1
    );
    let verified = scene.cli.run(&["audit", "verify"]);
    assert_eq!(verified.code, 0, "{verified:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_go_in_their_order_and_back_against_it() {
    let scene = Scene::with(
        vec![("gateway".to_owned(), 4), ("agent".to_owned(), 6)],
        &[],
    )
    .await;
    let (gateways, agents) = (config("gateway-one"), config("agent-one"));
    let roles = [
        Role {
            name: "agent",
            selector: "role = agent",
            after: &["gateway"],
            config: &agents,
        },
        role("gateway", "role = gateway", &gateways),
    ];
    scene.store_roles(&roles);
    let id = scene.start("quick").await;
    scene.state(&id, "completed").await;
    let at = |role: &str, hash: &[u8]| -> Vec<Duration> {
        let offers = scene.fleet.offers();
        let of_role = |agent: usize| scene.fleet.agent(agent).role() == role;
        offers
            .iter()
            .filter(|offer| offer.hash == hash && of_role(offer.agent))
            .map(|offer| offer.at)
            .collect()
    };
    let gateway_hash = scene.api.delivery_hash("edge", "gateway").await;
    let agent_hash = scene.api.delivery_hash("edge", "agent").await;
    assert_eq!(
        (
            at("gateway", &gateway_hash).len(),
            at("agent", &agent_hash).len()
        ),
        (4, 6)
    );
    let applied = scene.fleet.reports();
    let gateways_done = applied
        .iter()
        .filter(|report| report.hash == gateway_hash)
        .map(|report| report.at)
        .max()
        .unwrap();
    assert!(
        at("agent", &agent_hash)
            .iter()
            .all(|at| *at > gateways_done),
        "no agent before the last gateway"
    );

    let (gateways, agents) = (config("gateway-two"), config("agent-two"));
    let roles = [
        Role {
            name: "agent",
            selector: "role = agent",
            after: &["gateway"],
            config: &agents,
        },
        role("gateway", "role = gateway", &gateways),
    ];
    scene.store_roles(&roles);
    let id = scene.start("half").await;
    let newer = scene.api.delivery_hash("edge", "agent").await;
    // The gateways soak for an hour in their second wave: no agent is touched. Halt, and go through with another plan.
    let newer_gateway = scene.api.delivery_hash("edge", "gateway").await;
    scene.until_offered(&newer_gateway, 2).await;
    scene.several_polls().await;
    assert_eq!(scene.offered(&newer), Vec::<usize>::new());
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    let id = scene.start("pausing").await;
    scene.until_offered(&newer, 3).await;
    scene.cli.ok(&["rollout", "rollback", &id]);
    scene.state(&id, "rolled back").await;
    let last_agent = at("agent", &agent_hash).into_iter().max().unwrap();
    let gateways_back: Vec<Duration> = at("gateway", &gateway_hash)
        .into_iter()
        .rev()
        .take(4)
        .collect();
    assert!(
        gateways_back.iter().all(|at| *at > last_agent),
        "gateways go back when the last agent has: {gateways_back:?} {last_agent:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_that_are_asleep_are_named_and_hold_nothing_up() {
    let scene = Scene::of(20).await;
    let asleep = scene.fleet.agent(7);
    scene.sleeps(7, Duration::from_secs(600)).await;
    scene.store("one").await;
    let id = scene.start("quick").await;
    let rollout = scene.state(&id, "completed").await;
    let total = rollout.total.unwrap();
    assert_eq!((total.converged, rollout.absent), (19, 1), "{total:?}");
    let named = scene
        .cli
        .json(&["agents", "list", "--rollout", &id, "--bucket", "absent"]);
    assert!(
        named.to_string().contains(&asleep.uid().to_string()),
        "{named}"
    );
}
