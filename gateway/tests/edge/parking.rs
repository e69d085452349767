//! A client cannot tell that its idle connection has released its buffers.

use std::time::Duration;

use gateway::Limits;
use prost::Message;
use proto::edge;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::*;

/// Longer than a connection takes to be parked.
const PAUSE: Duration = Duration::from_millis(2300);

#[tokio::test]
async fn a_parked_connection_takes_polls_keeps_half_a_header_and_is_drained() {
    let running = start(&TestLink::content(), Limits::default());
    let mut clients = Vec::new();
    for agent in 1..=3 {
        let mut client = Http::connect(running.address).await;
        client.post(&described(agent, 0)).await.message();
        clients.push(client);
    }
    clients[1].stream.write_all(b"GET /hea").await.unwrap();
    tokio::time::sleep(PAUSE).await;
    assert_eq!(
        clients[0].post(&bare(1, 1)).await.message().error_response,
        None
    );
    let rest = b"lthz HTTP/1.1\r\nHost: localhost\r\n\r\n";
    clients[1].stream.write_all(rest).await.unwrap();
    assert_eq!(clients[1].read().await.body, b"ok\n");
    running.drain.cancel();
    let mut sent = Vec::new();
    assert_eq!(
        within(clients[2].stream.read_to_end(&mut sent))
            .await
            .unwrap(),
        0
    );
}

#[tokio::test]
async fn a_slow_body_and_a_slowly_read_response_arrive_whole() {
    let link = TestLink::new(|report| {
        Ok(edge::Answer {
            grant_ms: 60_000,
            ..accept(report, vec![offer(16 << 20)])
        })
    });
    let running = start(&link, Limits::default());
    let mut client = Http::connect(running.address).await;
    let body = described(1, 0).encode_to_vec();
    let head = format!(
        "POST /v1/opamp HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-protobuf\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    for part in [head.as_bytes(), body.as_slice()] {
        client.stream.write_all(part).await.unwrap();
        tokio::time::sleep(PAUSE).await;
    }
    assert!(client.read().await.message().remote_config.is_some());
}

async fn export(client: &mut Http) -> u16 {
    let request = include_bytes!("../../../tests/fuzz/corpus/otlp/cumulative");
    let headers = "Content-Type: application/x-protobuf\r\n";
    client
        .send("POST", "/v1/metrics", headers, request)
        .await
        .status
}

/// A collector's second export moves its connection to the runtime that batches, and any other request moves it back.
#[tokio::test]
async fn a_connection_that_changes_its_runtime_loses_no_request_and_is_drained() {
    let running = start(&TestLink::content(), Limits::default());
    let mut client = Http::connect(running.address).await;

    for (agent, pause) in [(1, Duration::ZERO), (2, PAUSE)] {
        for _ in 0..5 {
            assert_eq!(export(&mut client).await, 200);
        }
        assert_eq!(
            client
                .post(&described(agent, 0))
                .await
                .message()
                .error_response,
            None
        );
        tokio::time::sleep(pause).await;
    }

    for _ in 0..3 {
        assert_eq!(export(&mut client).await, 200);
    }
    running.drain.cancel();
    assert_eq!(
        within(client.stream.read_to_end(&mut Vec::new()))
            .await
            .unwrap(),
        0
    );
}
