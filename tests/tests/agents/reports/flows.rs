//! The map of flows through the CLI, over simulated agents. `make truth` checks its rates.

use system_tests::crowd::{Crowd, NODE};
use system_tests::manifest::{family, role};
use system_tests::scene::plans;
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

fn config(exporters: [&str; 2]) -> String {
    let [first, second] = exporters;
    format!(
        "receivers: {{otlp: {{protocols: {{grpc: {{endpoint: '0.0.0.0:4317'}}}}}}}}
exporters: {{otlp/1: {{endpoint: '{first}'}}, otlp/2: {{endpoint: '{second}'}}}}
service: {{pipelines: {{logs: {{receivers: [otlp], exporters: [otlp/1, otlp/2]}}}}}}
"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_leads_to_the_role_whose_agent_has_that_host_name_and_listens_on_that_port() {
    let server = Server::start(&NODE);
    let crowd = Crowd::of(3, vec![server.http_url()], server.api).await;
    let host = crowd.api.list("").await.remove(0).name;
    let (open, closed) = (format!("{host}:4317"), format!("{host}:9999"));
    let [gateway, others] = ["=", "!="].map(|test| format!("host.name {test} {host}"));
    let configs = [["a.example:4317", "b.example:4317"], [&open, &closed]].map(config);
    let roles = [
        role("gateway", &gateway, &configs[0]),
        role("edge", &others, &configs[1]),
    ];
    let manifests = [&[family("shop", 10, &roles)][..], &plans()]
        .concat()
        .join("---\n");
    crowd.cli.apply(&server.write("shop.yaml", &manifests));
    let id = crowd.api.start("shop", "quick").await.unwrap().id;
    crowd.completes(&id).await;

    eventually(SOON, "both paths", async || {
        let table = crowd.cli.ok(&["flows"]);
        let words = Vec::from_iter(table.split_whitespace()).join(" ");
        let rows = [
            format!("shop/edge shop/gateway at {open} 2 "),
            format!("shop/edge {closed} 2 "),
        ];
        holds(rows.iter().all(|it| words.contains(it)), table)
    })
    .await;
}
