//! Who may decide: nothing moves, and nobody is offered anything, by the word of a node that has lost those who vote with it,
//! or that has not heard what was decided elsewhere.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use prost::Message;
use proto::api::ClusterGroup;
use proto::api::ReasonKind;
use system_tests::apart::{Apart, FIVE_NODES, GATEWAYS};
use system_tests::api;
use system_tests::api::waiting;
use system_tests::by_hand::arrange;
use system_tests::crowd::{LOST_AFTER, PATIENCE, deposed};
use system_tests::manifest::{config, family, plan, role};
use system_tests::network::in_own_network;
use system_tests::raw::{Http, Script, offer};
use system_tests::states::StateName;
use system_tests::wait::{eventually, holds};

/// Longer than a lease with the life of its grants.
const WHILE: Duration = Duration::from_secs(6);

/// Longer than plan `slow` soaks.
const SOAK: Duration = Duration::from_secs(22);

fn voters(group: &ClusterGroup) -> BTreeSet<u8> {
    let voters = api::voters(group).into_iter();
    voters.map(|node| u8::try_from(node).unwrap()).collect()
}

/// All links between these nodes and those.
struct Between<'a> {
    scene: &'a Apart,
    some: BTreeSet<u8>,
    others: BTreeSet<u8>,
}

impl Between<'_> {
    fn cut(&self) {
        self.each(|from, to| self.scene.network.cut(from, to));
    }

    fn heal(&self) {
        self.each(|from, to| self.scene.network.heal(from, to));
    }

    fn each(&self, change: impl Fn(u8, u8)) {
        for one in &self.some {
            for other in &self.others {
                change(*one, *other);
                change(*other, *one);
            }
        }
    }
}

/// Who votes, beside the node that moves rollouts, in a partition that this one leads, too.
async fn who_votes_with_the_controller(scene: &Apart) -> BTreeSet<u8> {
    eventually(
        PATIENCE,
        "who moves rollouts to lead a partition",
        async || {
            let view = scene.api.cluster().await;
            let view = view.map_err(|status| status.to_string())?;
            let control = view.groups.iter().find(|group| group.name == "control");
            let leader = control.map_or(0, |control| control.leader);
            let leader = u8::try_from(leader).unwrap();
            let partitions = view.groups.iter().filter(|group| group.name != "control");
            let mut led = partitions.filter(|group| group.leader == u64::from(leader));
            if let Some(found) = led.find(|group| leader != 0 && voters(group).len() == 3) {
                let mut others = voters(found);
                others.remove(&leader);
                return Ok(others);
            }
            // Somebody else gets the documents, and perhaps has one.
            if leader != 0 {
                scene.network.plug(leader, "down");
                tokio::time::sleep(WHILE).await;
                scene.network.plug(leader, "up");
            }
            Err(format!("{:?}", view.groups))
        },
    )
    .await
}

#[test]
fn no_gate_passes_by_what_a_leader_knows_whose_voters_have_elected_another_one() {
    in_own_network(async {
        let scene = Apart::with(&FIVE_NODES, 24).await;
        arrange(&scene.cli);
        scene.cluster_is_whole().await;
        let hash = scene.store("one").await;
        let voters = who_votes_with_the_controller(&scene).await;
        // What was known before the cut may count for some seconds, and must not be enough for the soak.
        let id = scene.api.start("edge", "slow").await.unwrap().id;
        // The whole second wave, or its remaining offers would look like a third one.
        scene.converge(&id, 12).await;
        // Three of five go on moving rollouts; what one of them leads, the two others lead now.
        let with_it = FIVE_NODES.into_iter().filter(|id| !voters.contains(id));
        let cut = Between {
            scene: &scene,
            others: with_it.collect(),
            some: voters,
        };
        cut.cut();
        eventually(PATIENCE, "the gate to miss evidence", async || {
            let rollout = scene.api.try_rollout(&id).await;
            let rollout = rollout.map_err(|status| status.to_string())?;
            let waits = waiting(&rollout, ReasonKind::StatusUnavailable);
            holds(
                waits.is_some(),
                (&rollout.state_name(), &rollout.waiting_reasons),
            )
        })
        .await;
        tokio::time::sleep(SOAK).await; // the claim is about this time
        assert_eq!(scene.offers(&hash), 12, "another wave has begun");
        cut.heal();
        scene.completes(&id).await;
        scene.ends_well(&hash).await;
    });
}

#[test]
fn a_leader_that_was_alone_for_long_holds_nobody_for_lost_and_no_wave_for_failed() {
    in_own_network(async {
        let scene = Apart::of(24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "slow").await.unwrap().id;
        scene.converge(&id, 2).await;
        let alone = scene.leader("control").await;
        let others: Vec<u8> = scene.others(alone).collect();
        for other in &others {
            scene.network.plug(*other, "down");
        }
        tokio::time::sleep(deposed() + LOST_AFTER + WHILE).await;
        // With the first of them it has a majority again, and leads on.
        scene.network.plug(others[0], "up");
        scene.completes(&id).await;
        scene.network.plug(others[1], "up");
        scene.cluster_is_whole().await;
        scene.assert_nobody_was_lost().await;
        scene.ends_well(&hash).await;
    });
}

#[test]
fn while_no_majority_is_left_no_order_is_taken_and_nobody_is_offered_anything() {
    in_own_network(async {
        let scene = Apart::of(24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "half").await.unwrap().id;
        scene.converge(&id, 2).await;
        let alone = scene.leader("control").await;
        let others: Vec<u8> = scene.others(alone).collect();
        for other in &others {
            scene.network.plug(*other, "down");
        }
        tokio::time::sleep(WHILE).await; // by then its leases are over
        let before = scene.offers(&hash);
        let halted = scene.cli.run(&["rollout", "halt", &id, "--reason", "test"]);
        assert_ne!(halted.code, 0, "{halted:?}");
        assert_eq!(scene.offers(&hash), before);
        for other in &others {
            scene.network.plug(*other, "up");
        }
        scene.cluster_is_whole().await;
        // What became of the order nobody could say. Said once more it holds.
        scene
            .cli
            .ok(&["rollout", "halt", &id, "--reason", "test again"]);
        assert_eq!(scene.api.rollout(&id).await.state_name(), "halted");
        assert_eq!(scene.fleet.record().repeated_offers(), []);
        scene.assert_nobody_was_lost().await;
        scene.assert_audit_verifies();
        scene.stop().await;
    });
}

/// Agents that a rollout has something for and that have not spoken since it began: of partitions that this node leads.
struct Quiet {
    led: BTreeSet<String>,
    agents: Vec<Script>,
    http: Http,
}

impl Quiet {
    async fn of(scene: &Apart, leader: u8) -> Self {
        let led = scene.led_by(leader).await;
        let is_led = |agent: &Script| led.contains(&api::kept_by(agent));
        let all = (0..).map(|number| Script::new(&format!("quiet-{number}")));
        let mut quiet = Quiet {
            agents: all.filter(is_led).take(8).collect(),
            led,
            http: Http::connect(Apart::opamp(GATEWAYS[0])).await,
        };
        for agent in &mut quiet.agents {
            quiet.http.ask(&agent.full()).await;
        }
        quiet
    }

    /// Each says that it is there. Answers how many are offered something.
    async fn ask(&mut self) -> usize {
        let mut offered = 0;
        for agent in &mut self.agents {
            let reply = self.http.ask(&agent.bare()).await;
            offered += usize::from(offer(&reply).is_some());
        }
        offered
    }
}

/// Whom the leader of some partitions does not reach.
enum CutOff {
    /// The third node hears both: it votes for the documents there, and for agents' records here.
    FromTheController,
    FromAllNodes,
}

/// A halt while agents have an offer due at a leader that cannot hear of it, and that their gateway reaches.
async fn a_halt_returns_and_holds(cut_off: CutOff) {
    let scene = Apart::of(6).await;
    // Whoever leads goes on leading.
    arrange(&scene.cli);
    scene.cluster_is_whole().await;
    let most = plan("most", &["size: 60%", "size: 100%"], "hold");
    let manifests = [
        family("raw", 10, &[role("agent", "role = raw", &config("one"))]),
        most,
    ];
    scene.apply(&manifests.join("---\n"));
    let (control, deaf) = scene.two_leaders().await;
    // They say nothing from here to the cut, and are taken for lost after ten seconds.
    let mut quiet = Quiet::of(&scene, deaf).await;
    let id = scene.api.start("raw", "most").await.unwrap().id;
    eventually(PATIENCE, "offers to be due", async || {
        let rollout = scene.api.try_rollout(&id).await;
        let rollout = rollout.map_err(|status| status.to_string())?;
        let due = rollout
            .total
            .as_ref()
            .map_or(0, |total| total.pending_pickup);
        holds(due >= 5, rollout.total)
    })
    .await;
    let cut = Between {
        scene: &scene,
        some: match cut_off {
            CutOff::FromTheController => BTreeSet::from([control]),
            CutOff::FromAllNodes => scene.others(deaf).collect(),
        },
        others: BTreeSet::from([deaf]),
    };
    let led = scene.led_by(deaf).await;
    assert!(quiet.led.is_subset(&led), "{led:?}");
    cut.cut();
    scene.cli.ok(&["rollout", "halt", &id, "--reason", "test"]);
    assert_eq!(scene.api.rollout(&id).await.state_name(), "halted");
    let until = Instant::now() + WHILE;
    while Instant::now() < until {
        assert_eq!(quiet.ask().await, 0, "after the halt was acknowledged");
    }
    cut.heal();
    scene.cluster_is_whole().await;
    assert_eq!(quiet.ask().await, 0);
    // They had something to be offered all the time.
    scene.cli.ok(&["rollout", "resume", &id]);
    eventually(PATIENCE, "who was due to be offered it", async || {
        let offered = quiet.ask().await;
        holds(offered > 0, offered)
    })
    .await;
    scene.assert_audit_verifies();
    scene.stop().await;
}

#[test]
fn a_halt_holds_where_a_partition_with_a_majority_cannot_hear_of_it() {
    in_own_network(async { a_halt_returns_and_holds(CutOff::FromTheController).await });
}

#[test]
fn halt_returns_in_bounded_time_and_holds_where_a_node_is_cut_off_from_the_others_but_not_from_gateways()
 {
    in_own_network(async { a_halt_returns_and_holds(CutOff::FromAllNodes).await });
}

#[test]
fn a_cluster_is_not_healthy_while_two_nodes_that_answer_do_not_hear_each_other() {
    in_own_network(async {
        let scene = Apart::of(2).await;
        arrange(&scene.cli);
        scene.cluster_is_whole().await;
        let others: Vec<u8> = scene.others(scene.leader("control").await).collect();
        let cut = Between {
            scene: &scene,
            some: BTreeSet::from([others[0]]),
            others: BTreeSet::from([others[1]]),
        };
        cut.cut();
        let named = format!("nodes {} and {} to reach each other", others[0], others[1]);
        eventually(PATIENCE, "both to be named", async || {
            let status = scene.cli.run(&["cluster", "status", "--check"]);
            holds(status.code == 4 && status.stdout.contains(&named), &status)
        })
        .await;
        cut.heal();
        scene.cluster_is_whole().await;
        scene.stop().await;
    });
}

#[test]
fn a_gateway_beside_a_leader_that_is_cut_off_does_not_go_on_answering_from_memory() {
    in_own_network(async {
        let scene = Apart::of(6).await;
        let mut agent = Script::new("beside");
        let mut http = Http::connect(Apart::opamp(GATEWAYS[0])).await;
        http.ask(&agent.full()).await;
        let leader = scene.leader(&api::kept_by(&agent)).await;
        let cut = Between {
            scene: &scene,
            some: BTreeSet::from([leader, GATEWAYS[0]]),
            others: scene.others(leader).collect(),
        };
        cut.cut();
        eventually(
            PATIENCE,
            "the gateway to say that it cannot tell",
            async || {
                let answer = http.post(&agent.bare().encode_to_vec()).await;
                holds(answer.status == 503, answer.head)
            },
        )
        .await;
        cut.heal();
        scene.cluster_is_whole().await;
        eventually(PATIENCE, "the agent to be answered again", async || {
            let answer = http.post(&agent.bare().encode_to_vec()).await;
            holds(answer.status == 200, answer.head)
        })
        .await;
        scene.assert_audit_verifies();
        scene.stop().await;
    });
}

#[test]
fn who_is_left_of_a_cluster_says_what_it_waits_for() {
    in_own_network(async {
        let scene = Apart::of(6).await;
        let leader = scene.leader("control").await;
        let gone = [leader, scene.others(leader).next().unwrap()];
        for node in gone {
            scene.network.plug(node, "down");
        }
        eventually(PATIENCE, "the last one to be asked", async || {
            let status = scene.cli.run(&["cluster", "status"]);
            let text = &status.stdout;
            let lacks = "control to regain its quorum: 1 of 3 voters reachable, 2 needed";
            let names = |node: &u8| text.contains(&format!("node {node} at"));
            holds(text.contains(lacks) && gone.iter().all(names), &status)
        })
        .await;
        for node in gone {
            scene.network.plug(node, "up");
        }
        scene.cluster_is_whole().await;
        scene.stop().await;
    });
}

#[test]
fn a_node_that_is_cut_off_is_replaced_while_a_rollout_runs_and_is_not_heard_when_it_is_back() {
    in_own_network(async {
        let scene = Apart::with(&FIVE_NODES, 24).await;
        let hash = scene.store("one").await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.converge(&id, 2).await;
        let control = scene.leader("control").await;
        let gone = scene.others(control).last().unwrap();
        scene.network.plug(gone, "down");
        scene.join_node(6, control);
        let staying: Vec<u64> = scene.others(gone).chain([6]).map(u64::from).collect();
        scene.has_nodes(&staying).await;
        let number = gone.to_string();
        let why = ["--reason", "its rack is dark", "--yes"];
        scene
            .cli
            .ok(&[&["cluster", "remove", &number][..], &why].concat());
        arrange(&scene.cli);
        scene.completes(&id).await;
        scene.network.plug(gone, "up");
        tokio::time::sleep(WHILE).await; // it says what it knew
        let view = scene.api.cluster().await.unwrap();
        for group in &view.groups {
            assert!(!voters(group).contains(&gone), "{group:?}");
        }
        assert!(view.groups.iter().any(|group| voters(group).contains(&6)));
        eventually(PATIENCE, "a gateway to refuse it", async || {
            let log = scene.file(&format!("host-{}.log", GATEWAYS[0]));
            let log = std::fs::read_to_string(log).unwrap();
            holds(log.contains(&format!("node {gone} was removed")), log)
        })
        .await;
        scene.ends_well(&hash).await;
    });
}
