//! A fleet in which every pod reports a config of its own.

use std::collections::BTreeSet;

use muster_loadtest::agent::Order;
use muster_loadtest::pod::Pods;
use system_tests::crowd::{Crowd, NODE};
use system_tests::manifest::{config, family, role};
use system_tests::scene::plans;
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

const AGENTS: usize = 40;

#[tokio::test(flavor = "multi_thread")]
async fn pods_keep_their_own_values_in_configs_searches_and_histories() {
    let server = Server::start(&NODE);
    let crowd = Crowd::of_pods(Pods::Varied, AGENTS, vec![server.http_url()], server.api).await;
    let config = config("a")
        .replace("127.0.0.1", "${env:MY_POD_IP}")
        .replace(
            "{debug/a: {}}",
            "{otlp: {endpoint: '${env:K8S_NODE_NAME}:4317'}}",
        )
        .replace("[debug/a]", "[otlp]");
    let manifests = [family(
        "edge",
        10,
        &[role("agent", "role = agent", &config)],
    )];
    let manifests = [&manifests[..], &plans()].concat().join("---\n");
    crowd.cli.apply(&server.write("edge.yaml", &manifests));
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    crowd.assert_own_configs().await;

    let (mut addresses, mut changes) = (BTreeSet::new(), Vec::new());
    let count = async |name: &str| {
        let history = crowd.api.agent(name).await.history;
        let of = |kind| history.iter().filter(|it| it.kind == kind).count();
        (of("config changed"), of("collector restarted"))
    };
    let agents = crowd.api.list("").await;
    for agent in &agents {
        let detail = crowd.api.agent(&agent.name).await;
        let config = proto::yaml::parse(&detail.effective[0].body).unwrap();
        let address = config.at(&["receivers", "otlp", "protocols", "http", "endpoint"]);
        addresses.insert(address.unwrap().to_string());
        changes.push(count(&agent.name).await);
    }
    assert_eq!(addresses.len(), AGENTS);

    let found = |search: &[&str]| {
        let listed = crowd.cli.json(&[&["agents", "list"], search].concat());
        listed["agents"].as_array().unwrap().len()
    };
    assert_eq!(
        found(&["--lacks", "processor:redaction", "--pipeline", "logs"]),
        AGENTS
    );
    assert_eq!(found(&["--sends-to", "ip-172-0-1-7.ec2.internal"]), 1);

    // A restarted Supervisor repeats its config, which the first agent of each partition reported before there was a template.
    for agent in crowd.fleet.agents() {
        agent.order(Order::Restart).await;
    }
    for (agent, (changes, restarts)) in agents.iter().zip(changes) {
        let after = eventually(SOON, "the restart to be reported", async || {
            let after = count(&agent.name).await;
            holds(after.1 > restarts, after).map(|()| after.0)
        });
        assert_eq!(after.await, changes, "{}", agent.name);
    }
}
