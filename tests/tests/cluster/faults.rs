//! Words that do not arrive and disks that fail, while a rollout runs and agents poll.

use std::time::{Duration, Instant};

use proto::api::{ApplyRequest, Manifest};
use system_tests::apart::{Apart, GATEWAYS, NODES};
use system_tests::crowd::{LOST_AFTER, PATIENCE, deposed};
use system_tests::disk::Disk;
use system_tests::manifest::{config, family, role};
use system_tests::network::{Cable, Network, in_own_network};
use system_tests::wait::{eventually, eventually_blocking, holds};

#[test]
fn a_rollout_goes_on_without_the_node_that_moved_it_while_that_is_cut_off_and_after() {
    in_own_network(async {
        let scene = Apart::of(24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.converge(&id, 2).await;
        let cut_off = scene.leader("control").await;
        scene.network.plug(cut_off, "down");
        scene.completes(&id).await;
        scene.network.plug(cut_off, "up");
        scene.ends_well(&hash).await;
    });
}

#[test]
fn a_control_leader_without_partitions_loses_a_partition_leader_and_is_then_cut_off_itself() {
    in_own_network(async {
        let scene = Apart::with_dedicated_control(24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.converge(&id, 2).await;
        let control = scene.dedicated_leader().await;
        let partition = scene.leader("inventory-0").await;
        scene.network.plug(partition, "down");
        scene.is_led_without(&[partition.into()], |_| true).await;
        scene.network.plug(control, "down");
        scene.completes(&id).await;
        scene.network.plug(control, "up");
        scene.network.plug(partition, "up");
        scene.ends_well(&hash).await;
    });
}

#[test]
fn a_leader_that_is_heard_by_everybody_and_hears_nobody_leads_no_more() {
    in_own_network(async {
        let scene = Apart::of(24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.converge(&id, 2).await;
        let deaf = scene.leader("control").await;
        // It goes on saying that it leads, and no answer comes back: whoever believes it elects nobody.
        for other in scene.others(deaf).chain(GATEWAYS) {
            scene.network.cut(other, deaf);
        }
        scene.completes(&id).await;
        for other in scene.others(deaf).chain(GATEWAYS) {
            scene.network.heal(other, deaf);
        }
        scene.ends_well(&hash).await;
    });
}

/// A leader that one voter hears keeps that voter from voting for another one, if it goes on speaking without a majority
/// (openraft issue 2080).
#[test]
fn a_leader_that_is_heard_by_one_of_four_does_not_keep_a_majority_without_it_from_going_on() {
    in_own_network(async {
        let scene = Apart::with_five_voters(24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.converge(&id, 2).await;
        let leader = scene.leader("control").await;
        let others: Vec<u8> = scene.others(leader).collect();
        // The first is the bridge: it hears the leader and the two in the middle. The last one hears nobody.
        let [_bridge, one, two, alone] = others[..] else {
            panic!("{others:?}");
        };
        for far in [one, two] {
            scene.network.cut(leader, far);
            scene.network.cut(far, leader);
        }
        scene.network.plug(alone, "down");
        scene.completes(&id).await;
        for far in [one, two] {
            scene.network.heal(leader, far);
            scene.network.heal(far, leader);
        }
        scene.network.plug(alone, "up");
        scene.ends_well(&hash).await;
    });
}

#[test]
fn two_nodes_that_cannot_reach_each_other_do_not_stop_a_rollout_that_the_third_one_sees() {
    in_own_network(async {
        let scene = Apart::of(24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.converge(&id, 2).await;
        // Who moves the rollout, and whose agents are in it.
        let (one, other) = scene.two_leaders().await;
        scene.network.cut(one, other);
        scene.network.cut(other, one);
        scene.completes(&id).await;
        scene.network.heal(one, other);
        scene.network.heal(other, one);
        scene.ends_well(&hash).await;
    });
}

#[test]
fn a_gateway_that_does_not_reach_two_of_three_nodes_goes_through_the_third_and_no_agent_notices() {
    in_own_network(async {
        let scene = Apart::of(24).await;
        let hash = scene.store("one").await;
        let (control, other) = scene.two_leaders().await;
        // Half of the agents speak with it, and the operator does.
        let gateway = GATEWAYS[0];
        for far in [control, other] {
            scene.network.cut(gateway, far);
            scene.network.cut(far, gateway);
        }
        let lost_by = Instant::now() + deposed() + LOST_AFTER + Duration::from_secs(10);
        eventually(PATIENCE, "both ways round to be named", async || {
            let view = scene.api.cluster().await;
            let view = view.map_err(|status| status.to_string())?;
            let round = view.waits_for.iter();
            let round = round.filter(|why| why.contains("instead of through node"));
            holds(round.count() == 2, &view.waits_for)
        })
        .await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.completes(&id).await;
        tokio::time::sleep_until(lost_by.into()).await;
        scene.assert_nobody_was_lost().await;
        for far in [control, other] {
            scene.network.heal(gateway, far);
            scene.network.heal(far, gateway);
        }
        scene.ends_well(&hash).await;
    });
}

#[test]
fn a_rollout_runs_through_packets_that_are_lost_come_twice_and_overtake_each_other() {
    in_own_network(async {
        let cable = Cable {
            lost: 3,
            repeated: 10,
            late_ms: 15,
        };
        let network = Network::with_cables(cable);
        let scene = Apart::on(network, &NODES, 24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.completes(&id).await;
        scene.ends_well(&hash).await;
    });
}

#[test]
fn a_rollout_outlasts_a_cable_that_loses_every_second_packet_of_the_node_that_moves_it() {
    in_own_network(async {
        let network = Network::with_cables(Cable::default());
        let scene = Apart::on(network, &NODES, 24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.converge(&id, 2).await;
        let leader = scene.leader("control").await;
        let half = Cable {
            lost: 50,
            ..Cable::default()
        };
        scene.network.change_cable(leader, half);
        scene.completes(&id).await;
        scene.network.change_cable(leader, Cable::default());
        scene.ends_well(&hash).await;
    });
}

/// A rollout, and a disk that comes to be like this under the node that moves it.
async fn a_rollout_with_a_disk(trouble: &str) -> (Apart, Vec<u8>, u8) {
    let scene = Apart::of(24).await;
    let hash = scene.store("one").await;
    let id = scene.api.start("edge", "pausing").await.unwrap().id;
    scene.converge(&id, 2).await;
    let node = scene.leader("control").await;
    scene.disk(node).is(trouble);
    scene.completes(&id).await;
    (scene, hash, node)
}

/// As [`a_rollout_with_a_disk`]; the node ends, as it must, and comes back on a sound disk.
async fn a_rollout_with_a_dying_disk(trouble: &str) {
    let (scene, hash, node) = a_rollout_with_a_disk(trouble).await;
    eventually_blocking(PATIENCE, "the node on the dying disk to end", || {
        holds(scene.network.has_ended(node), "it runs")
    });
    scene.disk(node).is_sound();
    scene.network.kill(node);
    scene.start_node(node);
    scene.ends_well(&hash).await;
}

#[test]
fn a_node_whose_disk_dies_ends_and_the_others_go_on() {
    in_own_network(async { a_rollout_with_a_dying_disk("eio 0").await });
}

#[test]
fn a_node_whose_disk_is_full_ends_and_the_others_go_on() {
    in_own_network(async { a_rollout_with_a_dying_disk("enospc 0").await });
}

#[test]
fn a_slow_disk_under_the_node_that_moves_a_rollout_slows_it_and_loses_nothing() {
    in_own_network(async {
        let (scene, hash, node) = a_rollout_with_a_disk("slow 150").await;
        scene.disk(node).is_sound();
        scene.ends_well(&hash).await;
    });
}

/// All at once lose power while a rollout runs, and each disk this.
async fn a_power_cut(lose: fn(&Disk) -> u64) {
    let scene = Apart::of(24).await;
    let hash = scene.store("one").await;
    let id = scene.api.start("edge", "pausing").await.unwrap().id;
    scene.converge(&id, 2).await;
    // Something is being written when the power goes: it is in the logs, and not on the disks.
    for node in NODES {
        scene.disk(node).is("slow 2000");
    }
    let manifest = Manifest {
        path: "other.yaml".to_owned(),
        yaml: family(
            "other",
            99,
            &[role("agent", "role = nobody", &config("late"))],
        ),
        ..Manifest::default()
    };
    let request = ApplyRequest {
        manifests: vec![manifest],
        ..ApplyRequest::default()
    };
    let mut families = scene.api.families.clone();
    let written = tokio::time::timeout(Duration::from_millis(500), families.apply(request)).await;
    assert!(written.is_err(), "no disk has it yet: {written:?}");
    for node in NODES {
        scene.network.kill(node);
    }
    let mut lost = 0;
    for node in NODES {
        lost += lose(scene.disk(node));
        scene.disk(node).is_sound();
        scene.start_node(node);
    }
    assert!(lost > 0, "nothing was cut");
    scene.completes(&id).await;
    scene.ends_well(&hash).await;
}

#[test]
fn a_power_cut_of_every_node_at_once_loses_nothing_that_was_said_to_be_done() {
    in_own_network(async { a_power_cut(Disk::loses_what_is_not_synced).await });
}

#[test]
fn nor_does_one_that_tears_the_last_record_of_every_log() {
    in_own_network(async { a_power_cut(Disk::tears_what_is_not_synced).await });
}
