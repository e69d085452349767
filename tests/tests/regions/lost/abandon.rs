//! Abandoning a region, and what works afterwards.

use muster_loadtest::script::Script;
use system_tests::raw::{self, Http};
use system_tests::states::StateName;

use super::*;

const ABANDON: [&str; 6] = [
    "cluster",
    "abandon-region",
    "ap",
    "--reason",
    "fire",
    "--yes",
];

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_region_of_one_node_is_abandoned_and_created_again() {
    abandon(1, &[2]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_lost_region_of_three_nodes_is_abandoned_and_created_again() {
    abandon(3, &[2, 5, 8]).await;
}

#[expect(clippy::too_many_lines, reason = "one scenario")]
async fn abandon(nodes_each: u64, lost: &[u64]) {
    let mut regions = Regions::start(nodes_each).await;
    let (cli, fleets) = (regions.cli.clone(), regions.fleets().await);
    let export = regions.file("audit.jsonl");
    std::fs::write(&export, cli.ok(&["audit", "export"])).unwrap();
    assert_fails(&cli.run(&ABANDON), 4, "region ap is not lost");
    assert_fails(
        &cli.run(&["cluster", "abandon-region", "", "--yes"]),
        3,
        "there is no region",
    );

    // One open rollout has its canary in eu, and the other in ap.
    let canary_in = |region: &str, soak: &str| {
        let canary = format!("selector: 'label:muster.region = {region}', size: 1, soak: {soak}");
        plan(region, &[&canary, "size: 100%, soak: 1s"], "")
    };
    regions.apply(&[canary_in("eu", "5s"), canary_in("ap", "1h")].join("---\n"));
    for fleet in &fleets[..2] {
        fleet.spawn("gateway", Script::default());
    }
    regions.has_agents(8).await;
    regions.apply(&family(
        "hub",
        20,
        &[role("gateway", "role = gateway", &config("hub"))],
    ));
    let untested = regions.api.start("hub", "ap").await.unwrap().id;
    regions.reaches(&untested, "running").await;
    let second = regions.store("second").await;
    let open = regions.api.start("edge", "eu").await.unwrap().id;
    regions.reaches(&open, "running").await;
    cli.ok(&["rollout", "pause", &open]);

    regions.kill(lost).await;
    let status = cli.run(&["cluster", "status", "--check"]);
    assert_fails(&status, 4, "not healthy");
    assert!(
        status.stdout.contains("`muster cluster abandon-region ap`"),
        "{status:?}"
    );
    assert!(!status.stdout.contains("elect"), "{status:?}");
    assert_fails(&cli.run(&ABANDON[..5]), 2, "needs confirmation");
    let abandoned = cli.json(&ABANDON);
    assert_eq!(
        abandoned["partitions"],
        serde_json::json!(["inventory-2", "inventory-3"])
    );
    assert_eq!(abandoned["removed_nodes"], serde_json::json!(lost));
    assert_eq!(abandoned["halted_rollouts"], serde_json::json!([untested]));
    assert!(cli.ok(&ABANDON).contains("abandoned already"));
    regions.becomes_healthy();
    regions.has_agents(5).await;

    // A newcomer makes the controller amend member lists on both sides of the gap.
    fleets[2].agent(0).stop().await;
    fleets[2].spawn_pod("agent", Some(0));
    cli.ok(&["rollout", "resume", &open]);
    regions.reaches(&open, "completed").await;
    assert!(fleets[2].agent(1).state().applied(&second));
    let caveat = &cli.json(&["rollout", "certificate", &open])["statement"]["caveats"][0];
    assert_eq!(caveat["kind"], "missing region", "{caveat}");
    assert_eq!(regions.api.rollout(&untested).await.state_name(), "halted");
    cli.ok(&["audit", "verify", "--exports", &export]);
    let events = regions.api.audit("region/ap").await;
    assert_eq!(
        (&*events[0].action, events[0].detail.ends_with("fire")),
        ("region.abandon", true)
    );
    let backup = regions.file("without-ap.bak");
    cli.ok(&["backup", &backup]);
    let restored = cli.run(&["restore", &backup, "--data-dir", &regions.file("restored")]);
    assert_fails(&restored, 0, "5 groups and 6 agents");

    // The old nodes return with their disks, and the region gets new ones behind its old gateway.
    for id in lost {
        regions.cluster.again(&node(*id), &binary());
        regions
            .cluster
            .has_logged(&node(*id), PATIENCE, &["the node runs"]);
    }
    for _ in lost {
        regions.join("ap").await;
    }
    regions.becomes_healthy();
    let mut expected: Vec<String> = fleets[AP].uids().iter().map(ToString::to_string).collect();
    expected.sort();
    eventually(
        PATIENCE,
        "the region's agents to register again",
        async || {
            let agents = regions.api.list("label:muster.region = ap").await;
            let mut uids: Vec<String> = agents.into_iter().map(|agent| agent.uid).collect();
            uids.sort();
            holds(uids == expected, uids)
        },
    )
    .await;
    let third = regions.roll_out("third").await;
    assert!(fleets[AP].agent(0).state().applied(&third));
    let view = regions.api.cluster().await.unwrap();
    let names: Vec<&str> = view
        .groups
        .iter()
        .map(|group| group.name.trim_start_matches("inventory-"))
        .collect();
    assert_eq!(names, ["control", "0", "1", "4", "5", "6", "7"]);
    assert!(
        view.nodes.iter().all(|node| !lost.contains(&node.id)),
        "{view:?}"
    );
    cli.ok(&["audit", "verify", "--exports", &export]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_region_is_created_again_on_its_surviving_nodes() {
    let mut cluster = ByHand::new("prod");
    let founders = [(); 5].map(|()| free_address());
    cluster.found_behind(&binary(), &founders, &founders, &["--partitions=2"]);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let (api, cli) = (Api::new(cluster.api()), cluster.cli());
    let mut agent = raw::Script::new("web-1");
    Http::connect(cluster.opamp())
        .await
        .ask(&agent.full())
        .await;
    let view = api.cluster().await.unwrap();
    for replica in &view.groups[1].replicas[..2] {
        cluster.kill(&node(replica.node));
    }
    eventually_blocking(PATIENCE, "the region to be abandoned", || {
        let abandoned = cli.run(&["cluster", "abandon-region", "default", "--yes"]);
        holds(abandoned.code == 0, abandoned)
    });
    arrange(&cli);
    cli.ok(&["cluster", "status", "--wait", "60s"]);
    let survivor = node(view.groups[1].replicas[2].node);
    cluster.has_logged(
        &survivor,
        PATIENCE,
        &["erased a replica of an abandoned region"],
    );
    assert_eq!(api.list("").await, []);
    // The gateway still has its session, and the agent has nothing new to say.
    let mut http = Http::connect(cluster.opamp()).await;
    eventually(PATIENCE, "a request for the full state", async || {
        let reply = http.ask(&agent.bare()).await;
        holds(reply.flags != 0, reply)
    })
    .await;
    http.ask(&agent.full()).await;
    assert_eq!(api.list("").await.len(), 1);
}
