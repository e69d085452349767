//! Disks that take their time, and what happens meanwhile.

use std::time::{Duration, Instant};

use prost::Message;
use proto::api::ApplyPlanRequest;
use system_tests::by_hand::{ByHand, node};
use system_tests::crowd::{Crowd, PATIENCE};
use system_tests::disk::Disk;
use system_tests::metrics::Exposed;
use system_tests::raw::{Http, Script, offer};
use system_tests::server::binary;
use system_tests::wait::{SOON, eventually, holds};
use tonic::Code;

use super::{AGENTS, Disks, NODES, Under};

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
