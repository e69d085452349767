//! An overloaded partition sheds registrations and keeps handling the agents that it knows.

use futures::future::join_all;
use prost::Message;
use system_tests::api::Api;
use system_tests::metrics::Exposed;
use system_tests::raw::{Answer, Http, Script};
use system_tests::server::Server;

const AGENTS: usize = 50;

/// Connected agents of one partition.
async fn agents(server: &Server, name: &str) -> Vec<(Script, Http)> {
    let mut agents = Vec::new();
    for number in 0..AGENTS {
        let mut agent = Script::new(&format!("{name}-{number}"));
        agent.uid[14..].fill(0);
        agents.push((agent, Http::connect(server.opamp).await));
    }
    agents
}

async fn report((agent, http): &mut (Script, Http)) -> Answer {
    http.post(&agent.full().encode_to_vec()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn new_agents_are_shed_while_known_agents_report() {
    let server = Server::start(&["--shed-registrations-at=1"]);
    let api = Api::new(server.api);
    let mut known = agents(&server, "known").await;
    for agent in &mut known {
        assert_eq!(report(agent).await.status, 200);
        agent.0.attributes.insert("env".into(), "changed".into());
    }
    let mut new = agents(&server, "new").await;

    let (of_known, of_new) = tokio::join!(
        join_all(known.iter_mut().map(report)),
        join_all(new.iter_mut().map(report))
    );
    assert!(of_known.iter().all(|answer| answer.status == 200));
    assert_eq!(api.list("env = changed").await.len(), AGENTS);
    let shed = of_new.iter().filter(|answer| answer.status != 200);
    let is_told_to_retry = |a: &Answer| a.status == 503 && a.header("retry-after").is_some();
    assert!(shed.clone().all(is_told_to_retry));
    let shed = shed.count();
    assert!(shed > 0);
    let counted = Exposed::at(server.api).total("muster_partition_registrations_shed_total");
    assert_eq!(counted, shed as f64);
    assert_eq!(api.list("").await.len(), 2 * AGENTS - shed);

    for agent in &mut new {
        agent.1 = Http::connect(server.opamp).await;
        assert_eq!(report(agent).await.status, 200);
    }
    assert_eq!(api.list("").await.len(), 2 * AGENTS);
}
