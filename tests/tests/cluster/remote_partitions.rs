//! A control leader that stores no partition reads and changes them over gRPC.

use proto::api::{ListAgentsRequest, StartRolloutRequest};
use system_tests::by_hand::{ByHand, arrange, node};
use system_tests::crowd::{Crowd, PATIENCE};
use system_tests::scene::most_in_flight;
use system_tests::server::{binary, free_address};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};
use tonic::Code;

const AGENTS: usize = 16;
const PARTITIONS: [&str; 3] = ["inventory-0", "inventory-1", "inventory-2"];

/// Nodes 1 to 3 store the partitions. Nodes 4 to 6 store none, and are the control group's majority and its leader.
async fn start() -> (ByHand, Crowd) {
    let (mut cluster, program) = (ByHand::new("remote"), binary());
    let listen = [(); 3].map(|()| free_address());
    cluster.found_behind(&program, &listen, &listen, &["--partitions=3"]);
    cluster.start_gateways(&program, 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(AGENTS, cluster.urls(), cluster.api()).await;
    for id in 4..=6 {
        let options = [
            format!("--join={}", listen[0]),
            "--no-partitions".to_owned(),
        ];
        cluster.start_node(&node(id), &program, free_address(), &options);
        crowd.has_nodes(&(1..=id).collect::<Vec<_>>()).await;
    }
    arrange(&crowd.cli);
    crowd.cluster_is_whole().await;
    assert_leader_stores_nothing(&crowd).await;
    (cluster, crowd)
}

async fn assert_leader_stores_nothing(crowd: &Crowd) {
    let view = crowd.api.cluster().await.unwrap();
    let leader = view
        .nodes
        .iter()
        .find(|node| node.id == view.groups[0].leader);
    assert_eq!(leader.unwrap().replicas, 1, "{view:#?}");
}

async fn until_state(crowd: &Crowd, id: &str, state: &str) {
    eventually(PATIENCE, state, async || {
        let rollout = crowd.api.rollout(id).await;
        holds(rollout.state_name() == state, rollout)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_control_leader_without_partitions_serves_every_call() {
    let (cluster, crowd) = start().await;
    let cli = &crowd.cli;
    let agents = crowd.api.list("role = agent").await;
    assert_eq!(agents.len(), AGENTS);
    let (name, uid) = (agents[0].name.as_str(), agents[0].uid.as_str());

    cli.ok(&["agents", "label", name, "team=special"]);
    let detail = crowd.api.agent(uid).await;
    assert_eq!(detail.operator_labels["team"], "special");
    assert!(
        detail
            .history
            .iter()
            .any(|transition| transition.kind == "labelled")
    );
    assert_eq!(crowd.api.list("team = spec*").await.len(), 1);
    assert_eq!(
        cli.json(&["agents", "count", "--by", "link"])["total"],
        AGENTS
    );
    assert!(cli.ok(&["agents", "at", "1s", name]).contains(name));
    let audited = crowd.api.audit(&format!("agent/{uid}")).await;
    assert!(
        audited.iter().any(|entry| entry.action == "agent.label"),
        "{audited:?}"
    );

    // A wave limit makes the controller divide quotas among the remote leaders.
    let first = crowd.store(&cluster.path("edge.yaml"), "one").await;
    let plan =
        system_tests::manifest::plan("limited", &["size: 1", "size: 100%, maxInFlight: 4"], "");
    std::fs::write(cluster.path("plan.yaml"), plan).unwrap();
    cli.apply(&cluster.path("plan.yaml"));
    assert_eq!(cli.json(&["preview", "edge"])["members"], AGENTS);
    let id = crowd.api.start("edge", "limited").await.unwrap().id;
    crowd.completes(&id).await;
    crowd.assert_offered_once_to_everybody(&first);
    assert!(most_in_flight(&crowd.fleet, &first) <= 4);
    let certificate = cli.json(&["rollout", "certificate", &id]);
    assert_eq!(certificate["statement"]["members"], AGENTS, "{certificate}");

    let second = crowd.store(&cluster.path("edge.yaml"), "two").await;
    let id = crowd.api.start("edge", "canary").await.unwrap().id;

    eventually(SOON, "the canary's offer", async || {
        holds(crowd.offers(&second) == 1, crowd.offers(&second))
    })
    .await;
    cli.ok(&["rollout", "rollback", &id]);
    until_state(&crowd, &id, "rolled back").await;
    crowd.fleet.converged(&first, SOON).await.unwrap();

    let verified = cli.ok(&["audit", "verify"]);
    assert!(
        PARTITIONS.iter().all(|name| verified.contains(name)),
        "{verified}"
    );
    assert!(cli.ok(&["audit", "export"]).contains("agent.label"));
    let backup = cluster.path("cluster.bak");
    cli.ok(&["backup", backup.to_str().unwrap()]);
    cli.ok(&["backup", "verify", backup.to_str().unwrap()]);

    cli.ok(&["agents", "forget", uid, "--yes"]);
    let audited = crowd.api.audit(&format!("agent/{uid}")).await;
    assert!(
        audited.iter().any(|entry| entry.action == "agent.forget"),
        "{audited:?}"
    );

    assert_leader_stores_nothing(&crowd).await;
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_name_lost_partitions_and_nothing_starts_without_them() {
    let (mut cluster, crowd) = start().await;
    let cli = &crowd.cli;
    let uid = crowd.api.list("").await[0].uid.clone();
    crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "canary").await.unwrap().id;
    crowd.converge(&id, 1).await;
    let listed = async |missing: bool, agents: usize| {
        let page = crowd
            .api
            .agents
            .clone()
            .list_agents(ListAgentsRequest::default())
            .await;
        let page = page.map_err(|status| status.to_string())?.into_inner();
        let named = page
            .unreadable
            .iter()
            .filter(|partition| partition.missing == missing);
        let is_named = named
            .map(|partition| partition.name.as_str())
            .eq(PARTITIONS);
        holds(is_named && page.agents.len() == agents, page)
    };

    // The last replica has no quorum, but it still has the agents.
    cluster.kill(&node(1));
    cluster.kill(&node(2));
    eventually(PATIENCE, "stale partitions", async || {
        listed(false, AGENTS).await
    })
    .await;

    cluster.kill(&node(3));
    eventually(PATIENCE, "missing partitions", async || {
        listed(true, 0).await
    })
    .await;
    let shown = cli.run(&["agents", "list"]);
    assert!(
        shown
            .stderr
            .contains("inventory-0, inventory-1, inventory-2 are left out"),
        "{shown:?}"
    );
    assert_eq!(
        crowd.api.rollout(&id).await.unreadable.len(),
        PARTITIONS.len()
    );
    let start = StartRolloutRequest {
        family: "edge".to_owned(),
        supersede: "restart".to_owned(),
        ..StartRolloutRequest::default()
    };
    let get = proto::api::GetAgentRequest {
        uid,
        ..Default::default()
    };
    for refused in [
        crowd
            .api
            .rollouts
            .clone()
            .start_rollout(start)
            .await
            .unwrap_err(),
        crowd.api.agents.clone().get_agent(get).await.unwrap_err(),
    ] {
        assert_eq!(refused.code(), Code::Unavailable, "{refused}");
        assert!(refused.message().contains("inventory-"), "{refused}");
    }
    let backup = cluster.path("cluster.bak");
    let partial = cli.run(&["backup", backup.to_str().unwrap()]);
    assert!(
        partial.code == 10 && partial.stderr.contains("inventory-2"),
        "{partial:?}"
    );
    cli.ok(&["rollout", "pause", &id]);
    cli.ok(&["rollout", "rollback", &id]);

    for id in 1..=3 {
        cluster.again(&node(id), &binary());
    }
    until_state(&crowd, &id, "rolled back").await;
    assert_eq!(crowd.api.list("").await.len(), AGENTS);
    crowd.fleet.stop().await;
}

/// The idle control leader does not poll, so it learns of the label and of the successor from summaries alone.
#[tokio::test(flavor = "multi_thread")]
async fn a_successor_inherits_while_the_cluster_is_idle() {
    let (cluster, crowd) = start().await;
    // Odd agents use WebSocket, and say goodbye.
    let predecessor = crowd.fleet.agent(1);
    let uid = predecessor.uid().to_string();
    crowd.cli.ok(&["agents", "label", &uid, "team=db"]);
    let leader = node(crowd.api.cluster().await.unwrap().groups[0].leader);
    eventually(SOON, "the leader's index", async || {
        holds(cluster.log(&leader).contains("watching for successors"), ())
    })
    .await;
    predecessor.stop().await;
    let successor = crowd.fleet.agent(crowd.fleet.spawn_pod("agent", Some(1)));
    eventually(SOON, "the inherited label", async || {
        let labelled = crowd.api.list("team = db").await;
        let uid = successor.uid().to_string();
        holds(labelled.iter().any(|agent| agent.uid == uid), labelled)
    })
    .await;
}
