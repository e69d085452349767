//! Rollouts while one of three regions is down.

use std::time::{Duration, Instant};

use muster_loadtest::Fleet;
use muster_loadtest::script::Script;
use proto::api::Rollout;
use system_tests::crowd::PATIENCE;
use system_tests::manifest::{config, family, plan, role};
use system_tests::network::in_own_network;
use system_tests::regions::Regions;
use system_tests::scene::{BROKEN, rejects};
use system_tests::states::StateName;
use system_tests::wait::{eventually, holds};

const EU: usize = 0;
const US: usize = 1;
const AP: usize = 2;
const AGENTS: usize = 4;

struct World {
    regions: Regions,
    fleets: Vec<Fleet>,
}

impl World {
    async fn start(nodes_each: u8) -> Self {
        let regions = Regions::start(nodes_each).await;
        let mut fleets = Vec::new();
        for region in [EU, US, AP] {
            fleets.push(regions.fleet(region, AGENTS).await);
        }
        let canaries = "selector: 'label:muster.region = eu', size: 3, soak: 1s";
        let plans = [
            plan("eu-first", &[canaries, "size: 100%, soak: 1s"], ""),
            plan("quick", &["size: 1, soak: 1s", "size: 100%, soak: 1s"], ""),
            plan("now", &["size: 1, soak: 1s", "size: 100%"], "") + "  urgent: true\n",
        ];
        regions.apply(US, &plans.join("---\n"));
        World { regions, fleets }
    }

    async fn store(&self, selector: &str, marker: &str) -> Vec<u8> {
        let manifest = family("edge", 10, &[role("agent", selector, &config(marker))]);
        self.regions.apply(US, &manifest);
        self.regions.api(US).delivery_hash("edge", "agent").await
    }

    fn roll_out(&self, plan: &str, options: &[&str]) -> String {
        let start = ["rollout", "start", "edge", "--yes", "--plan", plan];
        let started = self.regions.cli(US).json(&[&start, options].concat());
        started["id"].as_str().unwrap().to_owned()
    }

    async fn until(&self, id: &str, what: &str, reached: impl Fn(&Rollout) -> bool) -> Rollout {
        eventually(PATIENCE, what, async || {
            let rollout = self.regions.api(US).try_rollout(id).await;
            let rollout = rollout.map_err(|status| status.to_string())?;
            let seen = (
                &rollout.state_name(),
                &rollout.cause,
                &rollout.waiting_reasons,
                rollout.total,
            );
            holds(reached(&rollout), seen).map(|()| rollout)
        })
        .await
    }

    async fn reaches(&self, id: &str, state: &str) -> Rollout {
        self.until(id, state, |it| it.state_name() == state).await
    }
}

#[test]
fn regions_of_one_node_carry_on_without_the_third() {
    in_own_network(async { carry_on(1).await });
}

#[test]
fn slow_regions_of_three_nodes_carry_on_without_the_third() {
    in_own_network(async { carry_on(3).await });
}

async fn carry_on(nodes_each: u8) {
    let world = World::start(nodes_each).await;
    let cli = world.regions.cli(US);
    world.store("role = agent", "first").await;
    world
        .reaches(&world.roll_out("quick", &[]), "completed")
        .await;

    // The canaries pick the broken revision up only once the third region is gone.
    for agent in world.fleets[EU].agents() {
        let script = Script {
            does: vec![rejects()],
            bad_when: Some(BROKEN.to_owned()),
        };
        agent.follow(script).await;
        agent.sleep(Duration::from_secs(20)).await;
    }
    world.store("role = agent", BROKEN).await;
    let bad = world.roll_out("eu-first", &[]);
    let opened = |it: &Rollout| it.total.is_some_and(|total| total.pending_pickup == 3);
    world.until(&bad, "the first wave", opened).await;
    world.regions.kill(AP);
    let stopped = world.reaches(&bad, "rolling back").await;
    assert!(stopped.cause.contains("rejected"), "{}", stopped.cause);
    assert_eq!(stopped.awaited_regions, ["ap"]);
    // The controller now waits out the lost region's leases. The other regions stay available throughout.
    let fencing = Instant::now();
    while fencing.elapsed() < Duration::from_secs(7) {
        let rollout = world.regions.api(US).rollout(&bad).await;
        assert_eq!(rollout.awaited_regions, ["ap"], "{:?}", rollout.unreadable);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let mistaken = ["--without-region", "us", "--reason", "typo"];
    let refused = cli.run(&[&["rollout", "rollback", &bad], &mistaken[..]].concat());
    // Another region is listed too while one of its partitions has no confirmed leader.
    let (_, unavailable) = refused.stderr.split_once("Unavailable: ").unwrap();
    assert!(
        refused.code == 4 && unavailable.contains("ap"),
        "{refused:?}"
    );
    let without = ["--without-region", "ap", "--reason", "ap is on fire"];
    cli.ok(&[&["rollout", "rollback", &bad], &without[..]].concat());
    world.reaches(&bad, "rolled back").await;

    let fix = world.store("role = agent", "fix").await;
    let preview = cli.json(&["preview", "edge", "--plan", "now"]);
    assert_eq!(preview["missing_regions"][0], "ap", "{preview}");
    let start = ["rollout", "start", "edge", "--yes", "--plan", "now"];
    let refused = cli.run(&start);
    assert_eq!(refused.code, 5, "{refused:?}");
    assert!(refused.stderr.contains("--without-region"), "{refused:?}");
    let unexplained = cli.run(&[&start[..], &without[..2]].concat());
    assert!(unexplained.stderr.contains("--reason"), "{unexplained:?}");
    let urgent = world.roll_out("now", &without);
    let done = world.reaches(&urgent, "completed").await;
    assert_eq!(done.total.unwrap().converged, 2 * AGENTS as u64);
    let certificate = cli.json(&["rollout", "certificate", &urgent]);
    let caveat = &certificate["statement"]["caveats"][0];
    assert_eq!(
        [&caveat["subject"], &caveat["detail"]],
        ["region ap", "ap is on fire"]
    );

    // A family that can have no members there needs no admin.
    let selector = "role = agent, label:muster.region = us";
    let local = family("local", 20, &[role("agent", selector, &config("local"))]);
    world.regions.apply(US, &local);
    let start = [
        "rollout",
        "start",
        "local",
        "--plan=quick",
        "--reach=4",
        "--yes",
    ];
    let id = cli.json(&start)["id"].as_str().unwrap().to_owned();
    world.reaches(&id, "completed").await;

    world.regions.run(AP);
    world.regions.until_ready(AP).await;
    world.fleets[AP].converged(&fix, PATIENCE).await.unwrap();
    let audit = world.regions.api(US).audit("rollout/").await;
    let skips = audit.iter().filter(|it| it.action == "rollout.skip-region");
    assert_eq!(skips.count(), 2);
}
