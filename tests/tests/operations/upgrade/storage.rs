//! The switch to storage format 2, and the migration of revisions.

use std::time::{Duration, Instant};

use serde_json::Value;
use system_tests::cli::Cli;
use system_tests::manifest::{config, family, role};

use super::*;

pub const CONVERTED: &str = "converted revisions to storage format 2";

/// The hash and the files of every revision.
pub fn revisions(cli: &Cli) -> Vec<Value> {
    let mut all = vec![];
    for family in cli.json(&["families", "list"])["families"]
        .as_array()
        .unwrap()
    {
        let show = ["families", "get", family["name"].as_str().unwrap()];
        for listed in cli.json(&show)["revisions"].as_array().unwrap() {
            let number = format!("--revision={}", listed["number"]);
            let shown = cli.json(&[&show[..], &[&number]].concat());
            all.push(listed["hash"].clone());
            all.extend(
                shown["revision"]["roles"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|it| it["config"].clone()),
            );
        }
    }
    assert!(!all.contains(&Value::Null));
    all
}

fn poll<T>(mut found: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(began.elapsed() < PATIENCE, "the migration made no progress");
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub fn await_migration(log: impl Fn() -> String) {
    poll(|| log().contains("left=0").then_some(()));
}

async fn kill_the_leader_during_the_migration(program: &Path) -> ByHand {
    let (mut cluster, names) = (
        keeping_format_1("storage"),
        Vec::from_iter((1..=NODES).map(node)),
    );
    cluster.found(program, NODES);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(4, cluster.urls(), cluster.api()).await;
    // Each revision fills one entry of the migration.
    for number in 0..12 {
        let padded = config("one") + &format!("# {number:0>300}\n").repeat(1_000);
        let file = cluster.path("large.yaml");
        std::fs::write(
            &file,
            family("large", 7, &[role("agent", "role = none", &padded)]),
        )
        .unwrap();
        crowd.cli.apply(&file);
    }
    let before = revisions(&crowd.cli);

    // The leader switches once the last node has started without the flag.
    crowd.cluster_is_whole().await;
    names.iter().for_each(|name| cluster.stop(name));
    for name in &names {
        cluster.with(name, &[]);
        cluster.again(name, &binary());
    }
    let leader = poll(|| names.iter().find(|it| cluster.log(it).contains(CONVERTED)));
    cluster.kill(leader);
    assert!(!cluster.log(leader).contains("left=0"));
    await_migration(|| names.iter().map(|it| cluster.log(it)).collect());
    cluster.again(leader, &binary());
    crowd.cluster_is_whole().await;

    assert!(revisions(&crowd.cli) == before);
    let audit = crowd.cli.ok(&["audit", "list", "--limit=500"]);
    assert_eq!(audit.matches("storage.upgrade").count(), 1, "{audit}");
    crowd.cli.ok(&["audit", "verify"]);
    crowd.fleet.stop().await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_finishes_the_migration() {
    kill_the_leader_during_the_migration(&binary()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_revisions_of_an_older_cluster_are_migrated_and_its_program_still_runs() {
    let mut cluster = kill_the_leader_during_the_migration(&older()).await;
    cluster.stop(&node(1));
    cluster.again(&node(1), &older());
    cluster.is_ready(&node(1));
}
