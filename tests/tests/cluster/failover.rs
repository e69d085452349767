//! Many processes: nodes are killed, gateways are killed, and nothing is lost, offered twice or asked for again.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use prost::Message;
use proto::api::StartRolloutRequest;
use proto::cluster::HelloRequest;
use proto::cluster::peer_client::PeerClient;
use proto::edge::FOR_NODE_HEADER;
use proto::opamp::{AgentCapabilities, RemoteConfigStatuses, ServerToAgent};
use system_tests::api::Api;
use system_tests::by_hand::arrange;
use system_tests::cluster::Cluster;
use system_tests::crowd::{Crowd, LOST_AFTER, NODE, PATIENCE, deposed};
use system_tests::grants::{Act, Acts, unexplained};
use system_tests::manifest::{config, family, role};
use system_tests::metrics::Exposed;
use system_tests::otlp::Receiver;
use system_tests::process::{Signal, signal};
use system_tests::raw::{FULL_STATE, Http, Script, Ws, effective, managed_without, offer};
use system_tests::scene::{most_in_flight, plans};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};
use tonic::Code;
use tonic::transport::Endpoint;

/// From an order to its arrival at an agent that is connected: a few commits, on a loaded machine. Far below the 30 s after
/// which such an agent has something to say by itself.
const PUSHED: Duration = Duration::from_secs(8);

/// A cluster, and a fleet in front of it.
struct Scene {
    cluster: Cluster,
    crowd: Crowd,
}

impl Scene {
    async fn of(agents: usize) -> Self {
        let cluster = Cluster::start(&NODE, &[]);
        let api = cluster.described().gateways[0].api;
        let crowd = Crowd::of(agents, cluster.http_urls(), api).await;
        Scene { cluster, crowd }
    }

    async fn store(&self, marker: &str) -> Vec<u8> {
        let file = self.cluster.write("edge.yaml", "");
        self.crowd.store(&file, marker).await
    }

    /// The process id of the node that leads a group.
    async fn leader(&self, group: &str) -> u32 {
        self.cluster.leader(group, PATIENCE).await
    }
}

impl std::ops::Deref for Scene {
    type Target = Crowd;

    fn deref(&self) -> &Crowd {
        &self.crowd
    }
}

fn asks_full(reply: &ServerToAgent) -> bool {
    reply.flags & FULL_STATE != 0
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_survives_the_node_that_moves_it_and_nobody_is_offered_it_twice() {
    let scene = Scene::of(24).await;
    scene.cluster_is_whole().await;
    let seen = scene.api.cluster().await.unwrap();
    assert_eq!((seen.nodes.len(), seen.groups.len()), (3, 9));
    assert_eq!(seen.gateways.len(), 2);

    let hash = scene.store("one").await;
    let id = scene.api.start("edge", "pausing").await.unwrap().id;
    scene.converge(&id, 2).await;
    let leader = scene.leader("control").await;
    scene.cluster.kill(leader);
    scene.completes(&id).await;
    scene.assert_offered_once_to_everybody(&hash);
    scene.cluster_is_whole().await;
    scene.assert_audit_verifies();
    scene.crowd.fleet.stop().await;
    scene.cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_that_is_repeated_elsewhere_after_its_leader_has_died_happens_once() {
    let scene = Scene::of(4).await;
    scene.store("one").await;
    let other = Api::new(scene.cluster.described().gateways[1].api);
    let start = StartRolloutRequest {
        family: "edge".to_owned(),
        plan: "canary".to_owned(),
        idempotency_key: "once".to_owned(),
        ..StartRolloutRequest::default()
    };
    let first = scene
        .api
        .rollouts
        .clone()
        .start_rollout(start.clone())
        .await;
    let first = first.unwrap().into_inner().id;
    scene.cluster.kill(scene.leader("control").await);
    let again = eventually(PATIENCE, "the next leader to answer", async || {
        let again = other.rollouts.clone().start_rollout(start.clone()).await;
        again.map_err(|status| status.to_string())
    })
    .await;
    assert_eq!(again.into_inner().id, first);
    scene.cluster_is_whole().await;
    scene.assert_audit_verifies();
    scene.crowd.fleet.stop().await;
    scene.cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_of_a_cluster_show_its_leaders_lines_and_recalls() {
    let cluster = Cluster::start(&NODE, &[]);
    let described = cluster.described();
    let mut agent = Script::new("wanderer").with("role", "agent");
    let mut first = Http::connect(described.gateways[0].opamp).await;
    let mut other = Http::connect(described.gateways[1].opamp).await;
    first.ask(&agent.full()).await;
    first.ask(&agent.bare()).await;
    other.ask(&agent.bare()).await;
    eventually(SOON, "every process to show what it does", async || {
        let nodes = described.nodes.iter().map(|node| Exposed::at(node.addr));
        let nodes: Vec<Exposed> = nodes.collect();
        let gateways = described.gateways.iter().map(|g| Exposed::at(g.api));
        let gateways: Vec<Exposed> = gateways.collect();
        let unlisted = nodes.iter().chain(&gateways).map(Exposed::unlisted);
        assert_eq!(unlisted.flatten().collect::<BTreeSet<_>>(), BTreeSet::new());
        let sum = |of: &[Exposed], name: &str| of.iter().map(|e| e.total(name)).sum::<f64>();
        let seen = [
            sum(&nodes, "muster_group_leads"),
            sum(&nodes, "muster_edge_streams"),
            sum(&nodes, "muster_partition_recalls_total"),
            sum(&gateways, "muster_gateway_line_connected"),
            sum(&gateways, "muster_gateway_groups_unreached"),
        ];
        let followed = sum(&nodes, "muster_group_replica_silent_seconds") > 0.0;
        let [leads, streams, recalls, connected, unreached] = seen;
        let fine = (leads, streams, connected, unreached) == (9.0, 6.0, 6.0, 0.0);
        holds(fine && recalls >= 1.0 && followed, (seen, followed))
    })
    .await;
}

/// During an outage a gateway drops messages. If each gap then cost a wait for other gateways, an agent that sends faster
/// than that would never catch up, and its answer to an offer would come too late.
#[tokio::test(flavor = "multi_thread")]
async fn a_gap_within_one_websocket_is_not_looked_for_at_other_gateways() {
    let cluster = Cluster::start(&NODE, &[]);
    let described = cluster.described();
    let mut agent = Script::new("hasty");
    let mut socket = Ws::connect(described.gateways[0].opamp).await;
    socket.ask(&agent.full()).await;
    let _dropped = agent.bare();
    assert_ne!(socket.ask(&agent.bare()).await.flags & FULL_STATE, 0);

    // A real move is recalled, which shows that the metrics are current.
    let mut other = Http::connect(described.gateways[1].opamp).await;
    other.ask(&agent.full()).await;
    let unanswered = eventually(SOON, "the move to be counted", async || {
        let nodes = described.nodes.iter().map(|node| Exposed::at(node.addr));
        let nodes: Vec<Exposed> = nodes.collect();
        let sum = |name| nodes.iter().map(|node| node.total(name)).sum::<f64>();
        let recalls = sum("muster_partition_recalls_total");
        holds(recalls >= 1.0, recalls).map(|()| sum("muster_partition_recalls_unanswered_total"))
    })
    .await;
    assert_eq!(unanswered, 0.0);
    cluster.stop();
}

/// A gateway and a node have certificates that would open it for whoever they passed it on for.
#[tokio::test(flavor = "multi_thread")]
async fn what_nodes_say_to_each_other_nobody_can_say_through_a_gateway_or_another_node() {
    let cluster = Cluster::start(&NODE, &[]);
    let described = cluster.described();
    let ask = async |address: SocketAddr, node: &str| {
        let channel = Endpoint::from_shared(format!("http://{address}")).unwrap();
        let mut hello = tonic::Request::new(HelloRequest::default());
        hello
            .metadata_mut()
            .insert(FOR_NODE_HEADER, node.parse().unwrap());
        let answer = PeerClient::new(channel.connect_lazy()).hello(hello).await;
        answer.unwrap_err()
    };
    let operator = ask(described.gateways[0].api, "2").await;
    assert_eq!(operator.code(), Code::Unimplemented, "{operator:?}");
    let passed_on = ask(described.nodes[0].addr, "2").await;
    assert_eq!(passed_on.code(), Code::PermissionDenied, "{passed_on:?}");
    assert!(
        passed_on
            .message()
            .contains("only gateway requests are forwarded")
    );
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trace_leads_from_the_check_in_at_a_gateway_to_the_commit_at_a_node() {
    let receiver = Receiver::start().await;
    let endpoint = format!("--otlp-endpoint={}", receiver.endpoint);
    let endpoint = endpoint.as_str();
    let cluster = Cluster::start(&[&NODE[..], &[endpoint]].concat(), &[endpoint]);
    let gateway = cluster.described().gateways[0].opamp;
    Http::connect(gateway)
        .await
        .ask(&Script::new("a").full())
        .await;
    // A stop sends what has not been sent, of every process.
    cluster.stop();
    assert!(
        receiver.has_trace(&["check-in", "report", "commit"]),
        "{:?}",
        receiver.spans()
    );
    assert_eq!(
        receiver.senders_of_figures(),
        5,
        "each process has series of its own"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_changes_gateways_is_asked_for_nothing_and_offered_what_is_due() {
    let cluster = Cluster::start(&NODE, &[]);
    let gateways = cluster.described().gateways;
    let mut doors = Vec::new();
    for gateway in &gateways {
        doors.push(Http::connect(gateway.opamp).await);
    }
    let mut agent = Script::new("wanderer").with("role", "agent");
    assert!(!asks_full(&doors[0].ask(&agent.full()).await));
    // As a load balancer does it: sooner than a gateway tells leaders who spoke.
    for turn in 0..40 {
        let reply = doors[turn % 2].ask(&agent.bare()).await;
        assert!(!asks_full(&reply), "turn {turn}");
    }
    // Three at one, so that it answers from memory, then one at the other.
    for turn in 0..20 {
        for _ in 0..3 {
            assert!(
                !asks_full(&doors[turn % 2].ask(&agent.bare()).await),
                "turn {turn}"
            );
        }
    }
    // Decided through one gateway, told by the other at the next poll.
    order(&cluster, "half").await;
    let hash = Api::new(gateways[0].api)
        .delivery_hash("edge", "agent")
        .await;
    let offered = eventually(SOON, "an offer", async || {
        offer(&doors[1].ask(&agent.bare()).await)
            .map(|(hash, _)| hash)
            .ok_or_else(|| "nothing".to_owned())
    })
    .await;
    assert_eq!(offered, hash);
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_on_a_standing_connection_is_pushed_at_once_what_was_ordered_through_another_gateway()
 {
    // It is the only one that is meant, and says no word after its first: whatever it hears is pushed, and long before the
    // gateway would expect to hear of it.
    let cluster = Cluster::start(&["--agent-interval=30s"], &[]);
    let mut ws = Ws::connect(cluster.described().gateways[1].opamp).await;
    let mut standing = Script::new("standing").with("role", "agent");
    ws.ask(&standing.full()).await;
    let api = Api::new(cluster.described().gateways[0].api);
    eventually(SOON, "the agent to be listed", async || {
        let agents = api.list("role = agent").await;
        let listed = agents.len() == 1 && agents[0].healthy;
        holds(listed, &agents)
    })
    .await;
    order(&cluster, "half").await;
    let pushed = tokio::time::timeout(PUSHED, next_offer(&mut ws))
        .await
        .expect("nothing is pushed");
    assert_eq!(pushed, api.delivery_hash("edge", "agent").await);
    cluster.stop();
}

/// Its hash, whatever else is heard before it.
async fn next_offer(ws: &mut Ws) -> Vec<u8> {
    loop {
        if let Some(config) = ws.hear().await.remote_config {
            return config.config_hash.to_vec();
        }
    }
}

/// Orders the family "edge" for whoever has the role "agent", through the first gateway.
async fn order(cluster: &Cluster, plan: &str) {
    let manifests = family("edge", 10, &[role("agent", "role = agent", &config("one"))]);
    let manifests = [&[manifests], &plans()[..]].concat().join("---\n");
    cluster.cli().apply(&cluster.write("edge.yaml", &manifests));
    let api = Api::new(cluster.described().gateways[0].api);
    api.start("edge", plan).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_budget_holds_over_partitions_that_are_led_by_several_nodes() {
    let scene = Scene::of(24).await;
    scene.cluster.cli().apply(&scene.cluster.write(
        "budget.yaml",
        "apiVersion: muster/v1\nkind: Budget\nmetadata: {name: fleet}\nspec: {label: role, size: 25%}\n",
    ));
    eventually(PATIENCE, "several nodes to lead", async || {
        let seen = scene
            .api
            .cluster()
            .await
            .map_err(|status| status.to_string())?;
        let leaders: BTreeSet<u64> = seen.groups.iter().map(|group| group.leader).collect();
        holds(leaders.len() == 3 && !leaders.contains(&0), leaders)
    })
    .await;
    let hash = scene.store("one").await;
    let id = scene.api.start("edge", "quick").await.unwrap().id;
    scene.completes(&id).await;
    scene.assert_offered_once_to_everybody(&hash);
    let most = most_in_flight(&scene.fleet, &hash);
    assert!(most <= 6, "{most} of 24 at once, 25 % are 6");
    scene.crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_of_many_megabytes_goes_through_a_gateway_and_disturbs_nobody_else_there() {
    let cluster = Cluster::start(&NODE, &[]);
    let door = cluster.described().gateways[0].clone();
    let mut others = Vec::new();
    for n in 0..8 {
        let mut agent = Script::new(&format!("other-{n}"));
        let mut http = Http::connect(door.opamp).await;
        http.ask(&agent.full()).await;
        others.push((agent, http));
    }
    // More than nodes take from each other in one message.
    let mut large = Script::new("large");
    let mut message = large.full();
    message.effective_config = Some(effective(&"#".repeat(24 << 20)));
    let mut http = Http::connect(door.opamp).await;
    let answer = http.post(&message.encode_to_vec()).await;
    assert_eq!(answer.status, 200, "{}", answer.head);
    assert!(answer.message().error_response.is_none());
    for (agent, http) in &mut others {
        assert!(!asks_full(&http.ask(&agent.bare()).await));
    }
    let broken = Exposed::at(door.api).total("muster_gateway_line_breaks_total");
    assert_eq!(broken, 0.0, "a line to a node broke");
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_and_gateways_may_die_at_once() {
    let scene = Scene::of(20).await;
    let hash = scene.store("one").await;
    let id = scene.api.start("edge", "quick").await.unwrap().id;
    let all = scene.cluster.described();
    let nodes = all.nodes.iter().map(|node| node.pid);
    for pid in nodes.chain(all.gateways.iter().map(|gateway| gateway.pid)) {
        assert!(signal(pid, Signal::KILL));
    }
    scene.completes(&id).await;
    scene.assert_offered_once_to_everybody(&hash);
    let full = scene.fleet.stats().full_state_requests;
    assert!(
        full <= scene.fleet.len() as u64,
        "{full}: each may have lost one message, and is asked once"
    );
    // Until whoever was not heard since would be called lost.
    tokio::time::sleep(deposed() + LOST_AFTER).await;
    scene.crowd.assert_nobody_was_lost().await;
    scene.crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_without_heartbeats_is_back_with_its_gateway_and_is_pushed_what_it_has_missed() {
    let cluster = Cluster::start(&["--agent-interval=500ms"], &[]);
    let gateways = cluster.described().gateways;
    let api = Api::new(gateways[0].api);
    let mut quiet = Script::new("quiet")
        .with("role", "agent")
        .capable(managed_without(AgentCapabilities::ReportsHeartbeat));
    let mut ws = Ws::connect(gateways[1].opamp).await;
    ws.ask(&quiet.full()).await;
    order(&cluster, "half").await;
    let hash = next_offer(&mut ws).await;
    ws.ask(&quiet.status(&hash, RemoteConfigStatuses::Applied, ""))
        .await;
    assert!(signal(gateways[1].pid, Signal::STOP));
    comes_to_be(&api, "quiet", "lost").await;
    cluster
        .cli()
        .ok(&["agents", "stop", "quiet", "--reason", "x", "--yes"]);
    assert!(signal(gateways[1].pid, Signal::CONT));
    comes_to_be(&api, "quiet", "connected").await;
    assert_ne!(next_offer(&mut ws).await, hash);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_calls_nobody_lost_while_the_one_before_it_could_still_answer() {
    let unelected = std::time::Instant::now();
    // On the default timers, whatever MUSTER_TIMING says.
    let cluster = Cluster::start(&["--agent-interval=500ms", "--timing="], &["--timing="]);
    let gateways = cluster.described().gateways;
    Http::connect(gateways[0].opamp)
        .await
        .ask(&Script::new("once").full())
        .await;
    comes_to_be(&Api::new(gateways[0].api), "once", "lost").await;
    assert!(
        unelected.elapsed() > Duration::from_secs(20),
        "{:?}",
        unelected.elapsed()
    );
}

async fn comes_to_be(api: &Api, agent: &str, link: &str) {
    eventually(PATIENCE, link, async || {
        let found = api.find(agent).await.map_err(|status| status.to_string())?;
        let found = proto::enums::words(found.agent.unwrap().connection());
        holds(found == link, found)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_hand_over_what_they_lead_and_nobody_is_asked_for_full_state() {
    let scene = Scene::of(24).await;
    let before = scene.fleet.stats();
    for node in scene.cluster.described().nodes {
        scene.cluster_is_whole().await;
        scene.cluster.terminate(node.pid);
    }
    scene.cluster_is_whole().await;
    let after = scene.fleet.stats();
    assert!(after.check_ins > before.check_ins + 24, "{after:?}");
    assert_eq!(after.full_state_requests, before.full_state_requests);
    scene.crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn halt_returns_with_a_frozen_node_and_nobody_is_offered_it_afterwards() {
    let scene = Scene::of(20).await;
    let hash = scene.store("one").await;
    let id = scene.api.start("edge", "half").await.unwrap().id;
    // One that has not begun is given up, and needs no fence.
    scene.converge(&id, 1).await;
    // Leaders are spread by themselves; until then one node may lead them all.
    let (frozen, leads) = eventually(
        PATIENCE,
        "another node to lead some partition",
        async || {
            let view = scene
                .api
                .cluster()
                .await
                .map_err(|status| status.to_string())?;
            let control = view
                .groups
                .iter()
                .find(|g| g.name == "control")
                .unwrap()
                .leader;
            let other = view
                .groups
                .iter()
                .find(|g| g.leader != control && g.leader != 0);
            other
                .map(|group| (group.leader, group.name.clone()))
                .ok_or_else(|| format!("{:?}", view.groups))
        },
    )
    .await;
    let nodes = scene.cluster.described().nodes;
    let pid = nodes.iter().find(|node| node.id == frozen).unwrap().pid;
    assert!(signal(pid, Signal::STOP));
    let halted = scene.cli.run(&["rollout", "halt", &id, "--reason", "test"]);
    assert_eq!(halted.code, 0, "{leads}: {halted:?}");
    let halt = Act {
        hash: hash.clone(),
        at: scene.fleet.record().now(),
    };
    let before = scene.offers(&hash);
    // Longer than every lease and grant of the frozen one would last, had it been awake.
    tokio::time::sleep(Duration::from_secs(3)).await; // the claim is about this time
    assert!(signal(pid, Signal::CONT));
    tokio::time::sleep(Duration::from_secs(3)).await; // and about this
    let after = scene.offers(&hash);
    assert_eq!(after, before);
    assert_eq!(scene.api.rollout(&id).await.state_name(), "halted");
    let acts = Acts {
        timeout: Duration::from_secs(20), // as `NODE` has it
        halted: vec![halt],
        ..Acts::default()
    };
    let unexplained = unexplained(&scene.fleet.offers(), &scene.fleet.reports(), &acts);
    assert_eq!(unexplained, Vec::<String>::new());
    scene.crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_frozen_for_half_a_second_or_for_half_a_minute_wakes_to_a_rollout_that_went_on()
 {
    let scene = Scene::of(20).await;
    let one = scene.store("one").await;
    let id = scene.api.start("edge", "pausing").await.unwrap().id;
    scene.converge(&id, 2).await;
    // Shorter than any lease, and longer than every lease, grant and election.
    let briefly = scene.leader("control").await;
    assert!(signal(briefly, Signal::STOP));
    tokio::time::sleep(Duration::from_millis(500)).await; // the claim is about this time
    assert!(signal(briefly, Signal::CONT));
    scene.completes(&id).await;

    let two = scene.store("two").await;
    let id = scene.api.start("edge", "pausing").await.unwrap().id;
    scene.converge(&id, 2).await;
    let long = scene.leader("control").await;
    assert!(signal(long, Signal::STOP));
    let awake = tokio::time::Instant::now() + Duration::from_secs(30);
    scene.completes(&id).await;
    tokio::time::sleep_until(awake).await; // and about this
    assert!(signal(long, Signal::CONT));
    scene.cluster_is_whole().await;
    for hash in [&one, &two] {
        scene.assert_offered_once_to_everybody(hash);
    }
    scene.assert_nobody_was_lost().await;
    scene.assert_audit_verifies();
    scene.crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_takes_its_part_and_another_one_leaves() {
    let scene = Scene::of(12).await;
    let hash = scene.store("one").await;
    let described = scene.cluster.described();
    let joined = scene
        .cluster
        .join_node(&described.nodes[0].addr.to_string());
    eventually(PATIENCE, "the fourth node to be known", async || {
        let view = scene
            .api
            .cluster()
            .await
            .map_err(|status| status.to_string())?;
        holds(
            view.nodes.len() == 4 && view.nodes.iter().all(|n| n.answers),
            &view.nodes,
        )
    })
    .await;
    let planned = scene.cli.run(&["cluster", "plan"]);
    assert!(planned.stdout.contains("copy it to node 4"), "{planned:?}");
    let applied = scene.cli.run(&["cluster", "apply", "--yes"]);
    assert_eq!(applied.code, 0, "{applied:?}");
    let id = scene.api.start("edge", "quick").await.unwrap().id;
    scene.completes(&id).await;
    scene.assert_offered_once_to_everybody(&hash);

    let removed = scene.cli.run(&[
        "cluster",
        "remove",
        "3",
        "--reason",
        "its disk is broken",
        "--yes",
    ]);
    assert_eq!(removed.code, 0, "{removed:?}");
    let applied = scene.cli.run(&["cluster", "apply", "--yes"]);
    assert_eq!(applied.code, 0, "{applied:?}");
    let seen = scene.api.cluster().await.unwrap();
    for group in &seen.groups {
        let nodes: Vec<u64> = group.replicas.iter().map(|replica| replica.node).collect();
        assert!(!nodes.contains(&3), "{group:?}");
        assert_eq!(
            group
                .replicas
                .iter()
                .filter(|replica| replica.votes)
                .count(),
            3,
            "{group:?}"
        );
    }
    let nothing = scene.cli.run(&["cluster", "plan"]);
    assert!(nothing.stdout.contains("nothing to move"), "{nothing:?}");
    assert_eq!(scene.cli.run(&["audit", "verify"]).code, 0);
    let acts = scene.cli.ok(&["audit", "list", "--limit", "1000"]);
    assert!(acts.contains("cluster.apply"), "{acts}");
    scene.crowd.fleet.stop().await;
    drop(joined);
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_are_compared_and_found_to_be_the_same_while_agents_poll() {
    let cluster = Cluster::start(&[&NODE[..], &["--compare-every=2s"]].concat(), &[]);
    let gateway = cluster.described().gateways[0].clone();
    let api = Api::new(gateway.api);
    let mut http = Http::connect(gateway.opamp).await;
    let mut turn = 0;
    eventually(PATIENCE, "every group to be compared", async || {
        turn += 1;
        let mut agent = Script::new(&format!("agent-{turn}"));
        http.ask(&agent.full()).await;
        let view = api.cluster().await.map_err(|status| status.to_string())?;
        assert!(view.groups.iter().all(|group| group.differs.is_empty()));
        holds(
            view.groups.iter().all(|group| group.same_at > 0),
            &view.groups,
        )
    })
    .await;
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lost_its_disk_joins_again_with_its_certificate() {
    let cluster = Cluster::start_with(&["--certificates"], &NODE, &[]);
    let described = cluster.described();
    let crowd = Crowd::of(4, cluster.http_urls(), described.gateways[0].api).await;
    crowd.is_voted_by(&[1, 2, 3]).await;

    let lost = described.nodes.iter().find(|node| node.id == 3).unwrap();
    cluster.lose_data(3);
    assert!(signal(lost.pid, Signal::KILL));
    crowd.is_voted_by(&[1, 2, 103]).await;

    // Gateways and peers accept it as a leader too.
    arrange(&crowd.cli);
    let view = crowd.api.cluster().await.unwrap();
    assert!(view.groups.iter().any(|it| it.leader == 103), "{view:?}");
    crowd.assert_nobody_was_lost().await;
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lost_its_disk_while_all_were_down_does_not_found_the_cluster_anew() {
    let cluster = Cluster::start(&NODE, &[]);
    let described = cluster.described();
    let api = Api::new(described.gateways[0].api);
    eventually(PATIENCE, "every node to have registered", async || {
        let audit = api.audit("node/").await;
        holds(audit.len() == 3, audit.len())
    })
    .await;
    // The one without a disk first, so that it asks while the others still start.
    cluster.lose_data(3);
    for node in described.nodes.iter().rev() {
        assert!(signal(node.pid, Signal::KILL));
    }
    eventually(PATIENCE, "the node to get a new ID", async || {
        let log = cluster.log("node-3");
        holds(log.contains("node=103"), &log)
    })
    .await;
    let cli = cluster.cli();
    eventually(
        PATIENCE,
        "the others to go on with what they had",
        async || {
            let verified = cli.run(&["audit", "verify"]);
            holds(verified.code == 0, &verified)
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_certificates_only_nodes_and_gateways_of_the_cluster_are_heard() {
    let cluster = Cluster::start_with(&["--certificates"], &NODE, &[]);
    let described = cluster.described();
    let mut agent = Script::new("a");
    let mut http = Http::connect(described.gateways[0].opamp).await;
    assert!(!asks_full(&http.ask(&agent.full()).await));
    let api = Api::new(described.gateways[0].api);
    eventually(PATIENCE, "the cluster to be healthy", async || {
        let seen = api.cluster().await.map_err(|status| status.to_string())?;
        holds(seen.waits_for.is_empty(), &seen.waits_for)
    })
    .await;
    // Without a certificate nobody gets as far as HTTP.
    let plain = system_tests::server::get(described.nodes[0].addr, "/readyz");
    assert!(
        plain.as_ref().map_or(true, |(status, _)| *status == 0),
        "{plain:?}"
    );
    let stranger = cluster.start_gateway(&["--cluster=local"]);
    assert!(
        stranger.never_ready(Duration::from_secs(4)),
        "a gateway without a certificate"
    );
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_of_another_cluster_is_refused_with_where_to_look() {
    let cluster = Cluster::start(&NODE, &[]);
    let stranger = cluster.start_gateway(&["--cluster=other"]);
    let said = "this is a node of cluster `local`, not of `other`: check --cluster and --nodes of the gateway";
    eventually(SOON, "the gateway to say why", async || {
        let log = cluster.log("extra-gateway");
        holds(log.contains(said), log)
    })
    .await;
    assert!(stranger.never_ready(Duration::from_secs(1)));
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_json_names_no_process_0_and_a_second_local_cluster_leaves_it_alone() {
    let cluster = Cluster::start(&NODE, &[]);
    let data = cluster.data().to_str().unwrap();
    let second = cluster.cli().run(&["local-cluster", "--data-dir", data]);
    assert!(
        second.stderr.contains("a cluster is already running in"),
        "{second:?}"
    );
    let nodes = cluster.described().nodes;
    assert!(signal(nodes[0].pid, Signal::KILL));
    // The first is started again, and written down, while the second is still away.
    tokio::time::sleep(Duration::from_millis(300)).await;
    cluster.kill(nodes[1].pid);
    cluster.stop();
}
