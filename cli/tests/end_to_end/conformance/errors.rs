//! What is malformed, who leaves, and what must not come out.

use std::path::Path;

use proto::opamp::{
    AgentDisconnect, AgentToServer, ComponentHealth, ServerErrorResponseType, ServerToAgent,
};
use proto::uid::Uid;
use system_tests::raw::{Script, effective, healthy};
use system_tests::wait::{SOON, eventually, holds};

use super::bench::{Bench, asks_full};

#[tokio::test]
async fn garbage_is_a_bad_request_on_both_transports_and_the_connection_stays() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    let assert_bad = |reply: ServerToAgent| {
        let error = reply.error_response.expect("an error");
        assert_eq!(error.r#type(), ServerErrorResponseType::BadRequest);
        assert!(!error.error_message.is_empty());
    };
    let mut http = bench.http().await;
    assert_bad(http.post(&[0xff; 40]).await.message());
    assert_eq!(http.ask(&agent.full()).await.error_response, None);
    let mut ws = bench.ws().await;
    ws.say_bytes(&[0xff; 40]).await;
    assert_bad(ws.hear().await);
    assert_eq!(ws.ask(&agent.bare()).await.error_response, None);
}

#[tokio::test]
async fn a_farewell_is_answered_and_marks_the_agent_as_left_at_once() {
    let bench = Bench::start();
    for transport in ["http", "ws"] {
        let mut agent = Script::new(transport);
        let first = agent.full();
        let farewell = AgentToServer {
            agent_disconnect: Some(AgentDisconnect {}),
            ..agent.bare()
        };
        let reply = if transport == "http" {
            let mut http = bench.http().await;
            http.ask(&first).await;
            http.ask(&farewell).await
        } else {
            let mut ws = bench.ws().await;
            ws.ask(&first).await;
            ws.ask(&farewell).await
        };
        assert_eq!(reply.instance_uid, agent.uid);
        assert_eq!(
            bench.api.agent(transport).await.agent.unwrap().connection(),
            proto::api::Connection::Left
        );
    }
}

#[tokio::test]
async fn the_end_of_an_older_connection_does_not_disconnect_the_agent() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    let (mut old, mut new) = (bench.ws().await, bench.ws().await);
    old.ask(&agent.full()).await;
    new.ask(&agent.bare()).await;
    let report = AgentToServer {
        health: Some(ComponentHealth {
            healthy: false,
            ..healthy()
        }),
        ..agent.bare()
    };
    new.ask(&report).await;
    old.close().await;
    old.closed().await;
    assert!(!asks_full(&new.ask(&agent.bare()).await));
    assert_eq!(
        bench.api.agent("a").await.agent.unwrap().connection(),
        proto::api::Connection::Connected
    );
    new.close().await;
    eventually(SOON, "the agent to have left", async || {
        let link = bench.api.agent("a").await.agent.unwrap().connection();
        holds(link == proto::api::Connection::Left, link)
    })
    .await;
}

#[tokio::test]
async fn secrets_of_an_effective_config_are_neither_shown_nor_stored() {
    const SECRETS: [&str; 4] = [
        "hunter2-password",
        "k-9f8e7d6c5b4a",
        "bearer-3141592653",
        "url-s3cr3t",
    ];
    let mut bench = Bench::start();
    let mut agent = Script::new("a");
    let mut http = bench.http().await;
    let yaml = format!(
        "extensions: {{basicauth: {{client_auth: {{username: u, password: {}}}}}}}\n\
         exporters:\n  otlphttp:\n    endpoint: https://user:{}@collector.example\n    headers: {{Authorization: Bearer {}}}\n    api_key: {}\n",
        SECRETS[0], SECRETS[3], SECRETS[2], SECRETS[1]
    );
    http.ask(&AgentToServer {
        effective_config: Some(effective(&yaml)),
        ..agent.full()
    })
    .await;
    let cli = bench.server.cli();
    let shown = [
        cli.ok(&["agents", "get", "a", "--effective"]),
        cli.ok(&["agents", "get", "a", "-o", "json"]),
    ]
    .concat();
    assert!(shown.contains("otlphttp"), "{shown}");
    bench.server.stop();
    let mut files = 0;
    for secret in SECRETS {
        assert!(!shown.contains(secret), "{secret} is shown");
        files += assert_absent(&bench.server.data, secret.as_bytes());
        assert!(!bench.server.log().contains(secret), "{secret} is logged");
    }
    assert!(files > 0);
}

/// No file below `directory` contains `needle`. Answers how many were read.
fn assert_absent(directory: &Path, needle: &[u8]) -> usize {
    let mut read = 0;
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read += assert_absent(&path, needle);
            continue;
        }
        let bytes = std::fs::read(&path).unwrap();
        let found = bytes.windows(needle.len()).any(|window| window == needle);
        assert!(
            !found,
            "{} contains {}",
            path.display(),
            String::from_utf8_lossy(needle)
        );
        read += 1;
    }
    read
}

#[tokio::test]
async fn uids_are_shown_in_their_canonical_form() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    bench.http().await.ask(&agent.full()).await;
    let listed = bench.server.cli().json(&["agents", "list"]);
    assert!(
        listed
            .to_string()
            .contains(&Uid::from_wire(&agent.uid).unwrap().to_string()),
        "{listed}"
    );
}
