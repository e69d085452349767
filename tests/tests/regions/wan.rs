//! Three regions with 150 ms round trips: rollouts, a WAN outage, and the loss of a region.

use std::time::Duration;

use muster_loadtest::Fleet;
use muster_loadtest::script::Script;
use prost::Message;
use system_tests::api::Api;
use system_tests::crowd::{LOST_AFTER, PATIENCE};
use system_tests::manifest::{config, family, plan, role};
use system_tests::network::in_own_network;
use system_tests::raw::{self, Http};
use system_tests::regions::{NAMES, PARTITIONS, Regions};
use system_tests::states::StateName;
use system_tests::wait::{eventually, holds};

const EU: usize = 0;
const US: usize = 1;
const AP: usize = 2;
const AGENTS: usize = 6;

#[test]
fn regions_of_one_node_ride_out_a_wan_outage_and_the_loss_of_a_region() {
    in_own_network(async { outages(1, LOST_AFTER + Duration::from_secs(5)).await });
}

#[test]
fn slow_regions_of_three_nodes_ride_out_five_minutes_without_wan_and_the_loss_of_a_region() {
    in_own_network(async { outages(3, Duration::from_secs(300)).await });
}

#[test]
fn an_agent_that_is_known_in_two_regions_is_not_taken_for_its_other_record() {
    in_own_network(async {
        let regions = Regions::start(1).await;
        let cli = regions.cli(US);
        let connect = async |region, name: &str| {
            let token = cli.ok(&["tokens", "create", name]);
            Http::connect_with_token(regions.opamp(region), token.trim()).await
        };
        let (mut eu, mut us) = (connect(EU, "eu").await, connect(US, "us").await);
        let mut ap = connect(AP, "ap").await;
        let register = async |http: &mut Http, agent: &mut raw::Script| {
            let message = agent.full().encode_to_vec();
            eventually(PATIENCE, "the token to arrive", async || {
                let status = http.post(&message).await.status;
                holds(status == 200, status)
            })
            .await;
        };
        let agent = |name| raw::Script::new(name).with("role", "agent");
        let mut mover = agent("mover");
        register(&mut us, &mut mover.clone()).await;
        register(&mut eu, &mut mover).await;
        let refused = cli.run(&["agents", "label", &mover.uid(), "a=b"]);
        assert!(refused.stderr.contains("several regions"), "{refused:?}");

        let mut goodbye = mover.bare();
        goodbye.agent_disconnect = Some(Default::default());
        eu.ask(&goodbye).await;
        register(&mut eu, &mut agent("canary")).await;
        register(&mut eu, &mut agent("second")).await;
        register(&mut ap, &mut agent("last")).await;
        store(&regions, "first", "1s").await;
        let preview = cli.ok(&["preview", "edge", "--plan", "by-region", "-o", "wide"]);
        assert!(
            preview.contains("wave 3: 1 agent (100% where `label:muster.region = us`), e.g. mover"),
            "{preview}"
        );
    });
}

async fn outages(nodes_each: u8, outage: Duration) {
    let regions = Regions::start(nodes_each).await;
    let api = regions.api(US);
    let mut fleets = Vec::new();
    for region in [EU, US, AP] {
        fleets.push(regions.fleet(region, AGENTS).await);
    }
    assert_stored_in_their_regions(&api, &fleets).await;

    // A rollout goes region by region.
    let first = store(&regions, "first", "1s").await;
    let id = api.start("edge", "by-region").await.unwrap().id;
    eventually(PATIENCE, "the rollout to complete", async || {
        // The later region first, because offers continue while they are counted.
        let [ap, us, eu] = [AP, US, EU].map(|region| offered(&fleets[region], &first));
        assert!(
            (us == 0 || eu == AGENTS) && (ap == 0 || us == AGENTS),
            "{eu} {us} {ap}"
        );
        is_completed(&api, &id).await
    })
    .await;

    // The next one has reached the first region when the last is cut off.
    let second = store(&regions, "second", "10s").await;
    let id = api.start("edge", "by-region").await.unwrap().id;
    fleets[EU].converged(&second, PATIENCE).await.unwrap();
    regions.cut(AP);
    let healed_at = tokio::time::Instant::now() + outage;
    // One new agent of each transport.
    for _ in 0..2 {
        fleets[AP].spawn("agent", Script::default());
    }
    fleets[AP].converged(&first, PATIENCE).await.unwrap();
    eventually(PATIENCE, "the region to list its own agents", async || {
        let listed = regions.api(AP).try_list("").await;
        let listed = listed.map_err(|status| status.to_string())?;
        let healthy = listed.iter().filter(|agent| agent.healthy).count();
        holds((listed.len(), healthy) == (AGENTS + 2, AGENTS + 2), listed)
    })
    .await;
    // The length of the outage is what is tested.
    tokio::time::sleep_until(healed_at).await;
    assert_eq!(
        [US, AP].map(|region| offered(&fleets[region], &second)),
        [0, 0]
    );
    assert_eq!(api.rollout(&id).await.state_name(), "running");
    regions.heal(AP);
    eventually(2 * PATIENCE, "the rollout to complete", async || {
        is_completed(&api, &id).await
    })
    .await;
    fleets[AP].converged(&second, PATIENCE).await.unwrap();

    // The first region is lost. The others go on, and accept changes.
    regions.kill(EU);
    eventually(PATIENCE, "the other regions' agents", async || {
        let listed = api.try_list("").await;
        let listed = listed.map_err(|status| status.to_string())?;
        holds(listed.len() == 2 * AGENTS + 2, listed.len())
    })
    .await;
    // Only the last region has this name, but the lost one might have it too.
    let (cli, name) = (regions.cli(US), "agent-000007");
    cli.ok(&["agents", "get", name]);
    let refused = cli.run(&["agents", "label", name, "a=b"]);
    assert!(
        refused.code != 0 && refused.stderr.contains("partition"),
        "{refused:?}"
    );
    regions.apply(US, &plan("meanwhile", &["size: 1", "size: 100%"], ""));
    assert!(api.start("edge", "meanwhile").await.is_err());
    regions.run(EU);
    regions.until_ready(EU).await;

    assert_stored_in_their_regions(&api, &fleets).await;
    for agent in api.list("").await {
        let history = api.agent(&agent.uid).await.history;
        assert!(history.iter().all(|was| was.kind != "lost"), "{history:#?}");
        assert_eq!(agent.revision, 2, "{agent:?}");
    }
    regions.cli(EU).ok(&["plans", "get", "meanwhile"]);
    regions.cli(EU).ok(&["audit", "verify"]);
    for fleet in fleets {
        assert_eq!(fleet.record().repeated_offers(), []);
        fleet.stop().await;
    }
}

/// Stores a revision, and a plan with a canary and a wave for each region. Returns the delivery hash.
async fn store(regions: &Regions, marker: &str, soak: &str) -> Vec<u8> {
    let wave = |region, size, soak| {
        format!("selector: 'label:muster.region = {region}', size: {size}, soak: {soak}")
    };
    let waves = [
        wave("eu", "1", "1s"),
        wave("eu", "100%", soak),
        wave("us", "100%", "1s"),
        wave("ap", "100%", "1s"),
    ];
    let manifests = [
        family(
            "edge",
            10,
            &[role("agent", "role = agent", &config(marker))],
        ),
        plan("by-region", &waves.each_ref().map(String::as_str), ""),
    ];
    regions.apply(US, &manifests.join("---\n"));
    regions.api(US).delivery_hash("edge", "agent").await
}

fn offered(fleet: &Fleet, hash: &[u8]) -> usize {
    let offers = fleet.offers();
    offers.iter().filter(|offer| offer.hash == hash).count()
}

async fn is_completed(api: &Api, id: &str) -> Result<(), String> {
    let rollout = api.try_rollout(id).await;
    let rollout = rollout.map_err(|status| status.to_string())?;
    let state = rollout.state_name();
    assert_ne!(state, "halted", "{}", rollout.cause);
    holds(state == "completed", (state, rollout.waiting_reasons))
}

async fn assert_stored_in_their_regions(api: &Api, fleets: &[Fleet]) {
    for (name, fleet) in NAMES.iter().zip(fleets) {
        let mut expected: Vec<String> = fleet.uids().iter().map(ToString::to_string).collect();
        expected.sort();
        eventually(PATIENCE, "a region's agents", async || {
            let listed = api.try_list(&format!("label:muster.region = {name}")).await;
            let listed = listed.map_err(|status| status.to_string())?;
            let mut uids: Vec<String> = listed.into_iter().map(|agent| agent.uid).collect();
            uids.sort();
            holds(uids == expected, uids)
        })
        .await;
    }
    let view = api.cluster().await.unwrap();
    assert_eq!(view.groups.len(), 1 + NAMES.len() * PARTITIONS as usize);
    for group in &view.groups[1..] {
        for replica in &group.replicas {
            let node = view.nodes.iter().find(|node| node.id == replica.node);
            assert_eq!(node.unwrap().region, group.region, "{group:?}");
        }
    }
}
