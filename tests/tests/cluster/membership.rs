//! Who is in a cluster: five found one and lose two; one of three is replaced while a rollout runs, and one is stopped and
//! hands over what it leads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use node::peers::Channels;
use prost::Message;
use proto::api::agent_service_client::AgentServiceClient;
use proto::api::{Cluster as View, ClusterGroup, ListAgentsRequest};
use proto::cluster::peer_client::PeerClient;
use proto::cluster::{Caller, HelloRequest};
use proto::edge::BY_NODE_HEADER;
use raft::NodeId;
use system_tests::api::{Api, INVENTORY, kept_by, voters};
use system_tests::by_hand::{ByHand, arrange, node};
use system_tests::cli::Cli;
use system_tests::crowd::{Crowd, PATIENCE};
use system_tests::manifest::{config, family, role};
use system_tests::metrics::Exposed;
use system_tests::raw::{Http, Script};
use system_tests::server::{Server, binary, free_address};
use system_tests::wait::{eventually, holds};

/// Five vote on what operators say and three in each inventory group, evenly; no other node has a replica.
fn is_shared(view: &View) -> bool {
    let votes = |node| {
        let groups = view.groups.iter().filter(|group| group.name != "control");
        groups.filter(|group| voters(group).contains(&node)).count()
    };
    let placed = |group: &ClusterGroup| {
        let expected = if group.name == "control" { 5 } else { 3 };
        (voters(group).len(), group.replicas.len()) == (expected, expected)
    };
    // 24 votes for five.
    view.groups.iter().all(placed) && (1..=5).all(|node| [4, 5].contains(&votes(node)))
}

/// Nine groups, led by five.
fn is_spread(view: &View) -> bool {
    view.nodes.iter().all(|node| (1..=3).contains(&node.leads))
}

async fn eventually_seen(crowd: &Crowd, what: &str, is: impl Fn(&View) -> bool) -> View {
    eventually(PATIENCE, what, async || {
        let view = crowd.api.cluster().await;
        let view = view.map_err(|status| status.to_string())?;
        holds(is(&view), &view).map(|()| view)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn five_founders_share_the_groups_and_what_has_a_quorum_goes_on_without_two_of_them() {
    let mut cluster = ByHand::new("five");
    cluster.found(&binary(), 5);
    cluster.start_gateways(&binary(), 2);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(12, cluster.urls(), cluster.api()).await;
    // A node that does not answer in time makes a plan without balance, so it is made until it has some.
    let view = eventually(PATIENCE, "the groups to be shared", async || {
        arrange(&crowd.cli);
        let view = crowd.api.cluster().await;
        let view = view.map_err(|status| status.to_string())?;
        holds(is_shared(&view), &view).map(|()| view)
    })
    .await;
    eventually_seen(&crowd, "leaders to be spread", is_spread).await;
    let one = crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;

    // Whoever moves rollouts, and another one.
    let first = crowd.api.leader("control", PATIENCE).await;
    let lost = [first, first % 5 + 1];
    for id in lost {
        cluster.kill(&node(id));
    }
    let stands = |group: &&ClusterGroup| {
        let voters = voters(group);
        let left = voters.iter().filter(|id| !lost.contains(id)).count();
        left > voters.len() / 2
    };
    let standing: BTreeSet<&str> = view
        .groups
        .iter()
        .filter(stands)
        .map(|group| group.name.as_str())
        .collect();
    assert!(standing.contains("control") && standing.len() > 1);
    crowd
        .is_led_without(&lost, |group| standing.contains(group))
        .await;
    // Operators are answered, and so is a new agent whose group stands.
    let manifest = family(
        "newcomers",
        20,
        &[role("new", "role = new", &config("new"))],
    );
    let file = cluster.path("newcomers.yaml");
    std::fs::write(&file, manifest).unwrap();
    crowd.cli.apply(&file);
    let mut newcomers = std::iter::repeat_with(|| Script::new("newcomer"));
    let mut newcomer = newcomers
        .find(|agent| standing.contains(kept_by(agent).as_str()))
        .unwrap();
    eventually(PATIENCE, "a new agent to be registered", async || {
        let mut http = Http::connect(cluster.opamp()).await;
        let answer = http.post(&newcomer.full().encode_to_vec()).await;
        let registered = answer.status == 200 && answer.message().error_response.is_none();
        holds(registered, answer.head)
    })
    .await;

    // They come back, and with them the rest.
    for id in lost {
        cluster.again(&node(id), &binary());
    }
    crowd.cluster_is_whole().await;
    let two = crowd.store(&cluster.path("edge.yaml"), "two").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    for hash in [&one, &two] {
        crowd.assert_offered_once_to_everybody(hash);
    }
    let mut agents = crowd.api.list("role = agent").await;
    agents.retain(|agent| agent.connection() == proto::api::Connection::Lost);
    assert_eq!(agents, []);
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_node_is_replaced_while_a_rollout_runs_and_nobody_is_lost_or_offered_it_twice() {
    let mut cluster = ByHand::new("three");
    cluster.found(&binary(), 3);
    cluster.start_gateways(&binary(), 2);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(24, cluster.urls(), cluster.api()).await;
    let hash = crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "pausing").await.unwrap().id;
    crowd.converge(&id, 2).await;
    // Not the first: that is whom the new one asks for its number.
    cluster.kill(&node(3));
    crowd.is_led_without(&[3], |_| true).await;
    cluster.join("fresh", &binary());
    crowd.has_nodes(&[1, 2, 4]).await;
    crowd.cli.ok(&[
        "cluster",
        "remove",
        "3",
        "--reason",
        "its disk is broken",
        "--yes",
    ]);
    arrange(&crowd.cli);
    crowd.completes(&id).await;
    crowd.assert_offered_once_to_everybody(&hash);
    let view = eventually_seen(&crowd, "the cluster to be healthy", |view| {
        view.waits_for.is_empty()
    })
    .await;
    for group in &view.groups {
        assert_eq!(voters(group), BTreeSet::from([1, 2, 4]), "{group:?}");
    }

    // It may be lost again: the new one counts.
    cluster.kill(&node(2));
    crowd.is_led_without(&[2], |_| true).await;
    let two = crowd.store(&cluster.path("edge.yaml"), "two").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    crowd.assert_offered_once_to_everybody(&two);
    crowd.assert_nobody_was_lost().await;
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}

/// How many groups these nodes lead, as they see it themselves.
fn lead(cluster: &ByHand, nodes: &[u64]) -> u64 {
    let leads = |id: &u64| Exposed::at(cluster.address(&node(*id))).total("muster_group_leads");
    nodes.iter().map(leads).sum::<f64>() as u64
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_stopped_hands_over_what_it_leads_and_no_check_in_is_refused_for_that() {
    let mut cluster = ByHand::new("handed");
    cluster.found(&binary(), 3);
    cluster.start_gateways(&binary(), 2);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(24, cluster.urls(), cluster.api()).await;
    crowd.cluster_is_whole().await;
    let hash = crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "pausing").await.unwrap().id;
    crowd.converge(&id, 2).await;

    let leaves = crowd.api.leader("control", PATIENCE).await;
    let others = [leaves % 3 + 1, (leaves + 1) % 3 + 1];
    let before = crowd.fleet.stats();
    assert!(lead(&cluster, &[leaves]) > 0);
    cluster.terminate(&node(leaves));
    // Eight partitions and what operators say.
    eventually(PATIENCE, "the others to lead everything", async || {
        let led = lead(&cluster, &others);
        holds(led == u64::from(INVENTORY) + 1, led)
    })
    .await;
    cluster.ends(&node(leaves));
    crowd.completes(&id).await;
    let after = crowd.fleet.stats();
    assert_eq!(after.shed, before.shed, "503");
    assert_eq!(crowd.not_retried(), 0);
    crowd.assert_offered_once_to_everybody(&hash);
    cluster.again(&node(leaves), &binary());
    crowd.cluster_is_whole().await;
    crowd.assert_nobody_was_lost().await;
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn founders_that_have_lost_their_disks_found_no_cluster_beside_the_one_that_has_the_data() {
    let mut cluster = ByHand::new("prod");
    cluster.found(&binary(), 3);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let api = Api::new(cluster.api());
    eventually(PATIENCE, "the nodes to know each other", async || {
        let view = api.cluster().await;
        let view = view.map_err(|status| status.to_string())?;
        holds(view.waits_for.is_empty(), &view.waits_for)?;
        let known = api.audit("node/").await;
        holds(known.len() == 3, known)
    })
    .await;
    for id in [1, 2, 3] {
        cluster.kill(&node(id));
    }
    for id in [1, 2] {
        std::fs::remove_dir_all(cluster.path(&node(id))).unwrap();
        cluster.again(&node(id), &binary());
    }
    // They are a majority, and have all the time to do so.
    tokio::time::sleep(Duration::from_secs(8)).await;
    cluster.again(&node(3), &binary());
    for id in [1, 2] {
        cluster.has_logged(&node(id), PATIENCE, &["has had another data directory"]);
    }

    // The cluster cannot replace them without a quorum, so they wait for an operator to recover it.
    tokio::time::sleep(Duration::from_secs(5)).await;
    for id in [1, 2] {
        assert!(!cluster.path(&node(id)).join("node.json").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_one_process_has_goes_on_as_a_cluster_that_it_founds_alone() {
    let mut server = Server::start(&[]);
    let manifest = family("kept", 20, &[role("agent", "role = kept", &config("kept"))]);
    server.cli().apply(&server.write("kept.yaml", &manifest));
    server.stop();
    let mut cluster = ByHand::new("grown");
    std::fs::rename(&server.data, cluster.path(&node(1))).unwrap();

    // The two others have nothing of it.
    cluster.found(&binary(), 3);
    cluster.fails(&node(1));
    let says = ["bootstrap the cluster with this node alone"];
    cluster.has_logged(&node(1), PATIENCE, &says);
    for id in [2, 3] {
        cluster.kill(&node(id));
    }

    cluster.found(&binary(), 1);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(8, cluster.urls(), cluster.api()).await;
    for (name, nodes) in [("second", &[1, 2][..]), ("third", &[1, 2, 3][..])] {
        cluster.join(name, &binary());
        crowd.has_nodes(nodes).await;
    }
    arrange(&crowd.cli);
    crowd.cluster_is_whole().await;
    cluster.kill(&node(1));
    crowd.is_led_without(&[1], |_| true).await;
    let families = crowd.cli.json(&["families", "list"]);
    assert!(families.to_string().contains("kept"), "{families}");

    // Its disk is replaced, and it is started as it was: it founds nothing beside what the others have.
    std::fs::remove_dir_all(cluster.path(&node(1))).unwrap();
    cluster.again(&node(1), &binary());
    crowd.is_voted_by(&[2, 3, 101]).await;
    let hash = crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    crowd.assert_offered_once_to_everybody(&hash);
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_with_the_certificate_of_any_unused_id() {
    let mut cluster = ByHand::new("sealed");
    let cli = Cli::new("http://127.0.0.1:1".to_owned());
    let text = |name: &str| cluster.path(name).display().to_string();
    let (authority, by) = (text("authority"), ["--cluster", "sealed", "--dir"]);
    cli.ok(&[&["certs", "init"], &by[..], &[&authority]].concat());
    let issued = |number: &str| {
        let out = text(&format!("certificate-{number}"));
        let to = [&authority, "--node", number, "--out", &out];
        cli.ok(&[&["certs", "issue"], &by[..], &to].concat());
        [
            format!("--peer-cert={out}/node-{number}.pem"),
            format!("--peer-key={out}/node-{number}.key"),
            format!("--peer-ca={out}/ca.pem"),
        ]
    };
    let (first, second, seventh) = (issued("1"), issued("2"), issued("7"));
    let at = free_address();
    let founds = ["--id=1".to_owned(), format!("--founders=1={at}")];
    cluster.start_node(&node(1), &binary(), at, &[&founds[..], &first].concat());
    cluster.has_logged(&node(1), PATIENCE, &["the node runs"]);
    let join = [format!("--join={at}")];
    let wrong = [&join[..], &first].concat();
    cluster.start_node("wrong", &binary(), free_address(), &wrong);
    cluster.fails("wrong");
    let told = [
        "does not name an unused node ID",
        "muster certs issue --node 2",
    ];
    cluster.has_logged("wrong", PATIENCE, &told);
    cluster.start_node(
        "early",
        &binary(),
        free_address(),
        &[&join[..], &seventh].concat(),
    );
    cluster.has_logged("early", PATIENCE, &["node=7"]);
    let right = [&join[..], &second].concat();
    cluster.start_node("right", &binary(), free_address(), &right);
    cluster.has_logged("right", PATIENCE, &["the node runs", "node=2"]);

    // A certificate says who speaks, and nobody speaks for others.
    let not_a_gateway = ["--peer-cert lacks the DNS name gateway.sealed.muster"];
    cluster.start_gateway("gateway", &binary(), &[at], &second);
    cluster.fails("gateway");
    cluster.has_logged("gateway", PATIENCE, &not_a_gateway);
    let shown = |name: &str| cluster.path("certificate-2").join(name);
    let files = tls::MutualFiles {
        own: tls::Files {
            certificate: shown("node-2.pem"),
            key: shown("node-2.key"),
        },
        authority: shown("ca.pem"),
    };
    let certificates = tls::Mutual::load("sealed", files).unwrap();
    let channels = Channels::new(Some(Arc::new(certificates)));
    channels.set(NodeId(1), &at.to_string());
    let mut agents = AgentServiceClient::new(channels.calls(NodeId(1)).unwrap());
    let refused = agents.list_agents(ListAgentsRequest::default()).await;
    let refused = refused.unwrap_err();
    assert_eq!(refused.message(), "operators connect to a gateway");
    let mut edge = proto::edge::edge_client::EdgeClient::new(channels.calls(NodeId(1)).unwrap());
    let as_gateway = edge.converse(futures::stream::empty()).await.unwrap_err();
    assert_eq!(as_gateway.code(), tonic::Code::PermissionDenied);
    let mut peer = PeerClient::new(channels.calls(NodeId(1)).unwrap());
    for (says, is_believed) in [(2_u64, true), (7, false)] {
        let caller = Some(Caller {
            cluster: "sealed".to_owned(),
            from: says,
            protocol: proto::protocol::HIGHEST,
            ..Caller::default()
        });
        let greeted = peer
            .hello(HelloRequest {
                address: String::new(),
                caller,
            })
            .await;
        assert_eq!(greeted.is_ok(), is_believed, "{greeted:?}");
        let mut passed_on = tonic::Request::new(ListAgentsRequest::default());
        passed_on.metadata_mut().insert(BY_NODE_HEADER, says.into());
        // It names no operator, so it gets no further than the door.
        let nameless = agents.list_agents(passed_on).await.unwrap_err();
        assert_eq!(
            nameless.message() != refused.message(),
            is_believed,
            "{nameless}"
        );
    }
    cluster.kill("right");
    let as_another = [&join[..], &first].concat();
    cluster.start_node("right", &binary(), free_address(), &as_another);
    cluster.fails("right");
    let not_node_2 = ["--peer-cert was not issued for node 2"];
    cluster.has_logged("right", PATIENCE, &not_node_2);
}
