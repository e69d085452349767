//! Disks that fail under a node in every way that a disk has, while a rollout runs and agents poll. The node ends at once, the
//! others go on, and nothing that was acknowledged is lost.
#![allow(clippy::unwrap_used, reason = "the helpers of a test may fail it, too")]

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use prost::Message;
use proto::api::{ApplyPlanRequest, ApplyRequest, Manifest};
use system_tests::by_hand::{ByHand, arrange, node};
use system_tests::crowd::{Crowd, PATIENCE};
use system_tests::disk::Disk;
use system_tests::manifest::{config, family, role};
use system_tests::metrics::Exposed;
use system_tests::raw::{Http, Script, offer};
use system_tests::server::{binary, free_address};
use system_tests::wait::{SOON, eventually, holds};
use tonic::{Code, Status};

const AGENTS: usize = 24;
const NODES: u64 = 3;

/// Logs so short that snapshots are taken all the time.
const SHORT_LOG: &str = "--keep-log=100";

/// As it leads the control group, or does not.
#[derive(Clone, Copy, Debug)]
enum Under {
    TheLeader,
    AFollower,
}

/// Three nodes, each on a disk of its own, and two gateways.
struct Disks {
    crowd: Crowd,
    disks: Vec<Disk>,
    cluster: ByHand,
    stored: usize,
}

// === impl Disks ===

impl Disks {
    /// With these options of nodes.
    async fn under(options: &[&str]) -> Self {
        let mut cluster = ByHand::new("disks");
        // And one for a node that joins.
        let disks = Disk::several(&cluster.path(""), 4);
        for (id, disk) in (1..).zip(&disks) {
            cluster.with(&node(id), &disk.variables());
        }
        let listen: Vec<SocketAddr> = (0..NODES).map(|_| free_address()).collect();
        cluster.found_behind(&binary(), &listen, &listen, options);
        cluster.start_gateways(&binary(), 2);
        cluster.is_ready_as_a_whole();
        let crowd = Crowd::of(AGENTS, cluster.urls(), cluster.api()).await;
        crowd.cluster_is_whole().await;
        Disks {
            crowd,
            disks,
            cluster,
            stored: 0,
        }
    }

    async fn one(&self, under: Under) -> u64 {
        let leader = self.crowd.api.leader("control", PATIENCE).await;
        match under {
            Under::TheLeader => leader,
            Under::AFollower => leader % NODES + 1,
        }
    }

    fn disk(&self, id: u64) -> &Disk {
        &self.disks[usize::try_from(id).unwrap() - 1]
    }

    /// Stores the next revision. Answers its delivery hash.
    async fn store(&mut self) -> Vec<u8> {
        self.stored += 1;
        let file = self.cluster.path("edge.yaml");
        self.crowd.store(&file, &format!("n{}", self.stored)).await
    }

    /// Delivery hash and id of a rollout whose first members have converged.
    async fn begin(&mut self) -> (Vec<u8>, String) {
        let hash = self.store().await;
        let id = self.crowd.api.start("edge", "pausing").await.unwrap().id;
        self.crowd.converge(&id, 2).await;
        (hash, id)
    }

    /// A rollout that runs while the disk under one node comes to be like this. The node ends, and comes back on a sound one.
    async fn outlives(&mut self, trouble: &str, under: Under) {
        let (hash, id) = self.begin().await;
        let failing = self.one(under).await;
        self.disk(failing).is(trouble);
        self.crowd.completes(&id).await;
        self.comes_back(failing).await;
        self.crowd.assert_offered_once_to_everybody(&hash);
    }

    /// A node ends by itself. What the others acknowledge meanwhile is there when it has come back on a sound disk.
    async fn comes_back(&mut self, failing: u64) {
        self.cluster.fails(&node(failing));
        let kept = self.store().await;
        self.disk(failing).is_sound();
        self.cluster.again(&node(failing), &binary());
        self.cluster.is_ready(&node(failing));
        self.crowd.cluster_is_whole().await;
        let found = self.crowd.api.delivery_hash("edge", "agent").await;
        assert_eq!(found, kept);
    }

    /// So many entries more in the control group, each of them acknowledged before the next.
    async fn write(&mut self, entries: usize) {
        for _ in 0..entries {
            self.stored += 1;
            eventually(PATIENCE, "a write to be acknowledged", async || {
                let applied = self.apply(self.stored).await;
                applied.map_err(|status| status.to_string())
            })
            .await;
        }
    }

    /// Families of their own, which claim nobody.
    async fn apply(&self, number: usize) -> Result<(), Status> {
        let (name, marker) = (format!("other-{}", number % 8), format!("w{number}"));
        let config = config(&marker);
        let role = role("agent", "role = nobody", &config);
        let precedence = 100 + i64::try_from(number % 8).unwrap();
        let manifest = Manifest {
            path: "other.yaml".to_owned(),
            yaml: family(&name, precedence, &[role]),
            ..Manifest::default()
        };
        let request = ApplyRequest {
            manifests: vec![manifest],
            idempotency_key: marker,
            ..ApplyRequest::default()
        };
        let mut families = self.crowd.api.families.clone();
        families.apply(request).await.map(|_| ())
    }

    async fn ends_well(self) {
        self.crowd.cluster_is_whole().await;
        self.crowd.assert_nobody_was_lost().await;
        self.crowd.assert_audit_verifies();
        self.crowd.fleet.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_disk_fails_or_is_full_ends_and_the_others_go_on() {
    let mut scene = Disks::under(&[]).await;
    let troubles = ["eio 0", "eio-once 0", "eio-write 0", "eio-write-once 0"];
    for trouble in troubles.into_iter().chain(["enospc 0"]) {
        scene.outlives(trouble, Under::AFollower).await;
    }
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_disk_fails_writes_or_fails_once_ends_and_the_others_go_on() {
    let mut scene = Disks::under(&[]).await;
    for trouble in ["eio-once 0", "eio-write 0", "eio-write-once 0"] {
        scene.outlives(trouble, Under::TheLeader).await;
    }
    scene.ends_well().await;
}

/// Each sync takes longer than lease and election together. Of so many nodes, from this one on.
async fn a_rollout_with_disks_of_three_seconds(under: Under, nodes: u64) {
    let mut scene = Disks::under(&[]).await;
    let (hash, id) = scene.begin().await;
    let first = scene.one(under).await;
    let slow = (0..nodes).map(|next| (first + next - 1) % NODES + 1);
    for node in slow.clone() {
        scene.disk(node).is("slow 3000");
    }
    if nodes == 1 {
        scene.crowd.completes(&id).await;
        scene.crowd.is_led_without(&[first], |_| true).await;
    } else {
        // There is nobody to hand over to, and what is known of members comes too late to decide anything.
        tokio::time::sleep(Duration::from_secs(20)).await;
    }
    for node in slow {
        scene.disk(node).is_sound();
    }
    scene.crowd.completes(&id).await;
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_of_three_seconds_under_a_follower_loses_nothing_and_stops_no_rollout() {
    a_rollout_with_disks_of_three_seconds(Under::AFollower, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_of_three_seconds_under_the_leader_loses_nothing_and_stops_no_rollout() {
    a_rollout_with_disks_of_three_seconds(Under::TheLeader, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_hangs_under_the_leader_stops_no_rollout() {
    let mut scene = Disks::under(&[]).await;
    let (hash, id) = scene.begin().await;
    let leader = scene.one(Under::TheLeader).await;
    let hangs = Duration::from_secs(45);
    let began = Instant::now();
    scene
        .disk(leader)
        .is(&format!("slow {}", hangs.as_millis()));
    scene.crowd.is_led_without(&[leader], |_| true).await;
    assert!(began.elapsed() < hangs, "it has ended");
    scene.disk(leader).is_sound();
    scene.crowd.completes(&id).await;
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disks_of_three_seconds_under_a_majority_hold_everything_up_and_lose_nothing() {
    a_rollout_with_disks_of_three_seconds(Under::TheLeader, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_that_die_while_offers_are_being_stored_cost_no_agent_its_offer_and_give_none_two()
{
    let mut scene = Disks::under(&[]).await;
    let hash = scene.store().await;
    let id = scene.crowd.api.start("edge", "pausing").await.unwrap().id;
    // Until the last wave opens nobody has anything to say, and then offers are all that is asked for.
    scene.crowd.converge(&id, AGENTS as u64 / 2).await;
    scene.disks.iter().for_each(|disk| disk.is("slow 600"));
    let gateways = ["gateway-1", "gateway-2"];
    eventually(PATIENCE, "several reports to be under way", async || {
        let exposed = gateways.map(|name| Exposed::at(scene.cluster.address(name)));
        let asked = exposed.map(|one| one.total("muster_gateway_line_unanswered_reports"));
        holds(asked.iter().sum::<f64>() >= 3.0, asked)
    })
    .await;
    for name in gateways {
        scene.cluster.kill(name);
    }
    scene.disks.iter().for_each(Disk::is_sound);
    for name in gateways {
        scene.cluster.again(name, &binary());
    }
    scene.crowd.completes(&id).await;
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_that_waits_for_a_disk_keeps_a_second_one_out_also_when_another_node_leads_by_then()
{
    let mut scene = Disks::under(&[]).await;
    scene.cluster.join(&node(4), &binary());
    scene.crowd.has_nodes(&[1, 2, 3, 4]).await;
    scene.disk(4).is("slow 200000");
    let clusters = scene.crowd.api.clusters.clone();
    let apply = async |plan: &str| {
        let plan = plan.to_owned();
        clusters.clone().apply_plan(ApplyPlanRequest { plan }).await
    };
    let first = eventually(PATIENCE, "a plan to wait for the new node", async || {
        let mut steps = apply("")
            .await
            .map_err(|status| status.to_string())?
            .into_inner();
        while let Ok(Some(told)) = steps.message().await {
            if told.step.contains("has caught up") {
                return Ok(steps);
            }
        }
        Err("an election has ended it".to_owned())
    })
    .await;

    let leader = scene.one(Under::TheLeader).await;
    scene.disk(leader).is("slow 1500");
    scene.write(5).await;
    scene
        .crowd
        .is_led_without(&[leader], |group| group == "control")
        .await;
    scene.disk(leader).is_sound();
    let is_refused = async |code: Code| {
        let refused = apply("never shown").await.unwrap_err();
        holds(refused.code() == code, refused)
    };
    eventually(SOON, "one at a time", async || {
        is_refused(Code::ResourceExhausted).await
    })
    .await;
    drop(first);
    eventually(SOON, "only the plan that was shown", async || {
        is_refused(Code::FailedPrecondition).await
    })
    .await;
    scene.crowd.fleet.stop().await;
}

/// A lone voter renews its lease without its disk: it has one all the time, only not the one that it has decided by.
#[tokio::test(flavor = "multi_thread")]
async fn an_offer_whose_lease_runs_out_while_it_is_stored_is_withdrawn_and_made_again() {
    let mut cluster = ByHand::new("lease");
    let disk = Disk::several(&cluster.path(""), 1).remove(0);
    cluster.with(&node(1), &disk.variables());
    cluster.found(&binary(), 1);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(1, cluster.urls(), cluster.api()).await;
    let hash = crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;

    let mut newcomer = Script::new("late").with("role", "agent");
    let mut http = Http::connect(cluster.opamp()).await;
    disk.is("slow 3200");
    let answer = http.post(&newcomer.full().encode_to_vec()).await;
    disk.is_sound();
    // Other writes may have been before it, and taken the gateway's patience.
    assert!(answer.status == 503 || offer(&answer.message()).is_none());
    eventually(SOON, "the offer to be withdrawn", async || {
        let acts = crowd.api.audit(&format!("agent/{}", newcomer.uid())).await;
        let mut details = acts.iter().map(|act| act.detail.as_str());
        holds(details.any(|why| why == "the program lease ran out"), &acts)
    })
    .await;
    let (offered, _) = eventually(SOON, "the offer to be made again", async || {
        offer(&http.ask(&newcomer.bare()).await).ok_or_else(|| "none".to_owned())
    })
    .await;
    assert_eq!(offered, hash);
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_disk_fails_under_a_snapshot_that_it_builds_ends_and_the_others_go_on() {
    let mut scene = Disks::under(&[SHORT_LOG]).await;
    let (hash, id) = scene.begin().await;
    let failing = scene.one(Under::AFollower).await;
    scene.disk(failing).is("eio-snapshot 0");
    // As many as are kept, and as many more: by then everybody takes one.
    scene.write(250).await;
    scene.crowd.completes(&id).await;
    scene.comes_back(failing).await;
    let said = ["the node stops", "snapshot"];
    scene.cluster.has_logged(&node(failing), SOON, &said);
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_disk_is_full_under_a_snapshot_that_it_gets_ends_and_gets_it_again() {
    let mut scene = Disks::under(&[SHORT_LOG]).await;
    let (hash, id) = scene.begin().await;
    let behind = scene.one(Under::AFollower).await;
    scene.cluster.kill(&node(behind));
    // More than the others keep for it.
    scene.write(400).await;
    scene.disk(behind).is("enospc-snapshot 0");
    scene.cluster.again(&node(behind), &binary());
    scene.crowd.completes(&id).await;
    scene.comes_back(behind).await;
    let said = ["the node stops", "snapshot"];
    scene.cluster.has_logged(&node(behind), SOON, &said);
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_finds_no_room_on_its_way_in_is_said_by_who_sends_it_and_sent_again() {
    let mut scene = Disks::under(&[SHORT_LOG]).await;
    let (hash, id) = scene.begin().await;
    let behind = scene.one(Under::AFollower).await;
    scene.cluster.kill(&node(behind));
    // More than the others keep for it.
    scene.write(400).await;
    scene.disk(behind).is("enospc-incoming 0");
    scene.cluster.again(&node(behind), &binary());
    scene.crowd.completes(&id).await;
    eventually(PATIENCE, "whoever sends it to say why", async || {
        let logs = (1..=NODES).map(|id| scene.cluster.log(&node(id)));
        let logs: Vec<String> = logs.collect();
        let mut lines = logs.iter().flat_map(|log| log.lines());
        let said = ["does not take a snapshot", "cannot be stored"];
        let line = lines.find(|line| said.iter().all(|part| line.contains(part)));
        holds(line.is_some(), &logs)
    })
    .await;
    scene.disk(behind).is_sound();
    scene.crowd.cluster_is_whole().await;
    scene.crowd.assert_offered_once_to_everybody(&hash);
    scene.ends_well().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_killed_in_any_step_of_a_snapshot_takes_it_again() {
    let mut scene = Disks::under(&[SHORT_LOG]).await;
    // It stays open all the time.
    let hash = scene.store().await;
    let id = scene.crowd.api.start("edge", "half").await.unwrap().id;
    scene.crowd.converge(&id, 2).await;
    let behind = scene.one(Under::AFollower).await;
    for step in [
        "kill-receive 1",
        "kill-install 3",
        "kill-write 1",
        "kill-sync 1",
        "kill-rename 1",
    ] {
        scene.cluster.kill(&node(behind));
        // More than the others keep for it.
        scene.write(400).await;
        scene.disk(behind).is(step);
        scene.cluster.again(&node(behind), &binary());
        scene.comes_back(behind).await;
        let open = scene.crowd.api.rollout(&id).await;
        assert_eq!(open.state, "running", "{step}: {}", open.cause);
    }
    assert_eq!(scene.crowd.fleet.record().repeated_offers(), []);
    let newest = scene.crowd.api.delivery_hash("edge", "agent").await;
    assert_ne!(newest, hash);
    let replace = ["rollout", "start", "edge", "--plan", "quick", "--supersede"];
    let replace = [&replace[..], &["continue", "--yes"]].concat();
    scene.crowd.cli.ok(&replace);
    scene.crowd.completes("edge").await;
    scene.crowd.assert_offered_once_to_everybody(&newest);
    scene.ends_well().await;
}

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
async fn a_node_that_has_lost_its_disk_does_not_start_and_is_replaced_while_a_rollout_runs() {
    let wipes = |cluster: &mut ByHand, node: &str| {
        std::fs::remove_dir_all(cluster.path(node)).unwrap();
    };
    a_rollout_with_a_node_that_is_replaced(wipes, "has had another data directory").await;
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
    let is_named = async |crowd: &Crowd| {
        eventually(PATIENCE, "the node to be named", async || {
            let status = crowd.cli.run(&["cluster", "status"]);
            holds(status.stdout.contains("node 3 to be replaced"), &status)
        })
        .await;
    };
    is_named(&scene.crowd).await;
    // Leaders are spread as far as they may be.
    arrange(&scene.crowd.cli);
    scene.crowd.is_led_without(&[NODES], |_| true).await;

    // Nobody can find it anew, and nobody who has found it runs any more.
    (1..=NODES).for_each(|id| scene.cluster.kill(&node(id)));
    (1..NODES).for_each(|id| scene.cluster.again(&node(id), &binary()));
    is_named(&scene.crowd).await;
    scene.crowd.is_led_without(&[NODES], |_| true).await;
    let hash = scene.store().await;
    let id = scene.crowd.api.start("edge", "quick").await.unwrap().id;
    is_replaced(scene, NODES, &hash, &id).await;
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
