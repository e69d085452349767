//! Disks that do not hold what was written to them.

use std::path::{Path, PathBuf};
use std::process::Command;

use system_tests::by_hand::{ByHand, arrange, node};
use system_tests::crowd::{Crowd, PATIENCE};
use system_tests::server::binary;
use system_tests::wait::{SOON, eventually, holds};

use super::{Disks, NODES, Under};

/// A node loses what it has. It does not start again, and another one takes its place while a rollout runs.
async fn a_rollout_with_a_node_that_is_replaced(loses: impl Fn(&mut ByHand, &str), says: &str) {
    let mut scene = Disks::under(&[]).await;
    let (hash, id) = scene.begin().await;
    let damaged = scene.one(Under::AFollower).await;
    // Not the first: that is whom the new one asks for its number.
    let damaged = if damaged == 1 { NODES } else { damaged };
    scene.cluster.kill(&node(damaged));
    loses(&mut scene.cluster, &node(damaged));
    scene.cluster.again(&node(damaged), &binary());
    scene.cluster.fails(&node(damaged));
    scene.cluster.has_logged(&node(damaged), SOON, &[says]);
    is_replaced(scene, damaged, &hash, &id).await;
}

/// Another node takes the place of this one, and the rollout completes.
async fn is_replaced(mut scene: Disks, damaged: u64, hash: &[u8], id: &str) {
    scene.cluster.join("fresh", &binary());
    let left = (1..=NODES).filter(|id| *id != damaged);
    let nodes: Vec<u64> = left.chain([NODES + 1]).collect();
    scene.crowd.has_nodes(&nodes).await;
    let (number, why) = (damaged.to_string(), ["--reason", "its disk", "--yes"]);
    let remove = [&["cluster", "remove", &number][..], &why].concat();
    scene.crowd.cli.ok(&remove);
    arrange(&scene.crowd.cli);
    scene.crowd.completes(id).await;
    scene.crowd.assert_offered_once_to_everybody(hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_log_is_damaged_does_not_start_and_is_replaced_while_a_rollout_runs() {
    let flips = |cluster: &mut ByHand, node: &str| {
        let logs = files(&cluster.path(node), "log");
        flip_a_bit(logs.iter().max().unwrap());
    };
    a_rollout_with_a_node_that_is_replaced(flips, "cannot be opened").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_tables_are_damaged_does_not_start_and_is_replaced_while_a_rollout_runs() {
    let flips = |cluster: &mut ByHand, node: &str| {
        // A start after a crash makes tables of its log.
        cluster.again(node, &binary());
        cluster.is_ready(node);
        cluster.kill(node);
        let tables = files(&cluster.path(node), "sst");
        assert!(!tables.is_empty());
        tables.iter().for_each(|table| flip_a_bit(table));
    };
    a_rollout_with_a_node_that_is_replaced(flips, "checksum").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_lost_its_disk_joins_again_while_a_rollout_runs() {
    let mut scene = Disks::under(&[]).await;
    let (hash, id) = scene.begin().await;
    scene.cluster.kill(&node(1));
    std::fs::remove_dir_all(scene.cluster.path(&node(1))).unwrap();
    scene.cluster.again(&node(1), &binary());

    scene.crowd.is_voted_by(&[2, 3, 101]).await;
    scene.crowd.completes(&id).await;
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_started_from_an_older_copy_of_its_disk_stops_for_good_and_is_replaced() {
    let mut scene = Disks::under(&[]).await;
    let name = node(NODES);
    let (data, copy) = (scene.cluster.path(&name), scene.cluster.path("copy"));
    scene.cluster.kill(&name);
    let copied = Command::new("cp").arg("-a").args([&data, &copy]).status();
    assert!(copied.unwrap().success());
    scene.cluster.again(&name, &binary());
    scene.cluster.is_ready(&name);
    scene.crowd.cluster_is_whole().await;
    // Others lead something, and outlive it.
    arrange(&scene.crowd.cli);
    let (hash, id) = scene.begin().await;

    scene.cluster.kill(&name);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    // First a leader tells it; from then on it knows by itself.
    for says in ["is an older copy", "behind its durable mark"] {
        scene.cluster.again(&name, &binary());
        scene.cluster.fails(&name);
        scene.cluster.has_logged(&name, SOON, &[says]);
    }
    is_replaced(scene, NODES, &hash, &id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_differs_silently_leads_nothing_and_is_named_until_it_is_replaced() {
    let mut scene = Disks::under(&["--compare-every=2s"]).await;
    let name = node(NODES);
    scene.cluster.stop(&name);
    add_a_row(&scene.cluster.path(&name));
    scene.cluster.again(&name, &binary());
    status_with(&scene.crowd, "node 3 to be replaced").await;
    // Leaders are spread as far as they may be.
    arrange(&scene.crowd.cli);
    scene.crowd.is_led_without(&[NODES], |_| true).await;

    // Nobody can find it anew, and nobody who has found it runs any more.
    (1..=NODES).for_each(|id| scene.cluster.kill(&node(id)));
    (1..NODES).for_each(|id| scene.cluster.again(&node(id), &binary()));
    status_with(&scene.crowd, "node 3 to be replaced").await;
    scene.crowd.is_led_without(&[NODES], |_| true).await;
    let hash = scene.store().await;
    let id = scene.crowd.api.start("edge", "quick").await.unwrap().id;
    is_replaced(scene, NODES, &hash, &id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_replicas_that_differ_are_an_alarm_that_blames_nobody_until_the_third_is_back() {
    let mut scene = Disks::under(&["--compare-every=2s"]).await;
    scene.cluster.stop(&node(3));
    scene.cluster.kill(&node(2));
    add_a_row(&scene.cluster.path(&node(3)));
    scene.cluster.again(&node(3), &binary());
    let status = status_with(&scene.crowd, "control is right (in doubt: node 1, 3)").await;
    assert!(!status.contains("node 3 to be replaced"), "{status}");

    scene.cluster.again(&node(2), &binary());
    let status = status_with(&scene.crowd, "node 3 to be replaced").await;
    assert!(!status.contains("in doubt"), "{status}");
    scene.crowd.fleet.stop().await;
}

/// What `muster cluster status` prints, once these words are in it.
async fn status_with(crowd: &Crowd, words: &str) -> String {
    eventually(PATIENCE, words, async || {
        let status = crowd.cli.run(&["cluster", "status"]);
        holds(status.stdout.contains(words), &status).map(|()| status.stdout)
    })
    .await
}

/// One that nobody reads, with a good checksum, to the state of the control group.
fn add_a_row(data: &Path) {
    let (options, path) = (rocksdb::Options::default(), data.join("db"));
    let families = rocksdb::DB::list_cf(&options, &path).unwrap();
    let database = rocksdb::DB::open_cf(&options, &path, families).unwrap();
    let state = database.cf_handle("state").unwrap();
    let first = database
        .iterator_cf(state, rocksdb::IteratorMode::Start)
        .next();
    let (key, value) = first.unwrap().unwrap();
    database
        .put_cf(state, [&key, b"!".as_slice()].concat(), value)
        .unwrap();
}

/// Those of the database in this data directory whose names end so.
fn files(data: &Path, end: &str) -> Vec<PathBuf> {
    let files = std::fs::read_dir(data.join("db")).unwrap();
    let files = files.map(|file| file.unwrap().path());
    let named = files.filter(|path| path.extension().is_some_and(|found| found == end));
    named.collect()
}

fn flip_a_bit(file: &Path) {
    let mut bytes = std::fs::read(file).unwrap();
    let third = bytes.len() / 3;
    bytes[third] ^= 1;
    std::fs::write(file, bytes).unwrap();
}
