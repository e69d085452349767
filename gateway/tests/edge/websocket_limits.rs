//! What a peer cannot make a gateway hold over a WebSocket: large, slow and unfinished messages, and silence.

use std::time::Duration;

use gateway::Limits;
use proto::edge;
use proto::opamp::{AgentRemoteConfig, ServerErrorResponseType, ServerToAgent};
use tokio::io::AsyncWriteExt;

use crate::support::*;

// E1
#[tokio::test]
async fn a_peer_that_sends_only_garbage_is_closed_in_the_end() {
    let running = start(
        &TestLink::content(),
        Limits {
            malformed_in_a_row: 3,
            ..Limits::default()
        },
    );
    let mut ws = Ws::connect(running.address).await;
    for _ in 0..3 {
        ws.frame(BINARY, b"\x01").await;
    }
    assert_eq!(ws.close_code().await, 1008);
}

// W5, W6
#[tokio::test]
async fn a_message_over_the_limit_is_closed_with_1009() {
    let link = TestLink::content();
    let running = start(
        &link,
        Limits {
            receive_bytes: 100_000,
            ..Limits::default()
        },
    );
    let mut ws = Ws::connect(running.address).await;
    ws.frame(BINARY, &vec![0; 100_001]).await;
    assert_eq!(ws.close_code().await, 1009);
    assert_eq!(
        (link.reports(), running.metrics.refused.too_large.get()),
        (0, 1)
    );
}

// W5
#[tokio::test]
async fn fragments_that_add_up_to_too_much_are_closed_with_1009() {
    let running = start(
        &TestLink::content(),
        Limits {
            receive_bytes: 100_000,
            ..Limits::default()
        },
    );
    let mut ws = Ws::connect(running.address).await;
    let mut first = frame(BINARY, &vec![0; 60_000]);
    first[0] &= 0x7f;
    let mut second = frame(0, &vec![0; 60_000]);
    second[0] &= 0x7f;
    ws.http
        .stream
        .write_all(&[first, second].concat())
        .await
        .unwrap();
    assert_eq!(ws.close_code().await, 1009);
}

// W5: the global budget
#[tokio::test]
async fn a_message_over_the_global_budget_is_closed_with_1013() {
    let running = start(
        &TestLink::content(),
        Limits {
            in_flight_bytes: 200_000,
            ..Limits::default()
        },
    );
    let mut ws = Ws::connect(running.address).await;
    ws.frame(BINARY, &vec![0; 1_000_000]).await;
    assert_eq!(ws.close_code().await, 1013);
    assert_eq!(running.metrics.refused.bytes.get(), 1);
}

// W5: the global budget
#[tokio::test]
async fn unfinished_messages_of_many_connections_stay_within_the_global_budget() {
    let limits = Limits {
        in_flight_bytes: 1_000_000,
        ..Limits::default()
    };
    let running = start(&TestLink::content(), limits);
    let part = &frame(BINARY, &[0; 64_001])[..60_000];
    let mut sockets = Vec::new();
    for _ in 0..50 {
        let mut ws = Ws::connect(running.address).await;
        let _closed_meanwhile = ws.http.stream.write_all(part).await;
        sockets.push(ws);
    }
    // Nine fill half of the budget. The others are not read further.
    until(|| running.metrics.in_flight_bytes.get() > 500_000).await;
    assert!(sockets[49].is_silent().await);
    assert!(running.metrics.in_flight_bytes.get() <= 1_000_000);
    drop(sockets);
    until(|| running.metrics.in_flight_bytes.get() == 0).await;
}

// W5: the global budget; an idle check-in asks nothing of what all share
#[tokio::test]
async fn idle_agents_are_answered_when_the_budget_is_spent_and_reports_are_not() {
    let limits = Limits {
        in_flight_bytes: 40,
        ..Limits::default()
    };
    let running = start(&TestLink::content(), limits);
    let mut ws = Ws::connect(running.address).await;
    assert_eq!(ws.ask(&described(1, 0)).await.error_response, None);
    let mut large = described(1, 1);
    large.health = Some(proto::opamp::ComponentHealth {
        last_error: "x".repeat(100),
        ..Default::default()
    });
    let error = ws.ask(&large).await.error_response.unwrap();
    assert_eq!(error.r#type(), ServerErrorResponseType::Unavailable);
    assert_eq!(ws.ask(&bare(1, 1)).await.error_response, None);
    assert_eq!(running.metrics.refused.bytes.get(), 1);
}

// limits: slow clients
#[tokio::test]
async fn a_message_that_has_begun_and_does_not_go_on_is_closed_with_1008() {
    let limits = Limits {
        progress_timeout: Duration::from_millis(300),
        ..Limits::default()
    };
    let running = start(&TestLink::content(), limits);
    let whole = frame(BINARY, &[0; 20_000]);
    let mut fragment = frame(BINARY, &[0; 10]);
    fragment[0] &= 0x7f;
    for part in [&whole[..10_000], &whole[..1], &fragment] {
        let mut ws = Ws::connect(running.address).await;
        ws.http.stream.write_all(part).await.unwrap();
        assert_eq!(ws.close_code().await, 1008);
    }
    assert_eq!(running.metrics.refused.late.get(), 3);
    assert_eq!(running.metrics.in_flight_bytes.get(), 0);
    let mut idle = Ws::connect(running.address).await;
    idle.ask(&described(1, 0)).await;
    // Longer than a message may stand still that has begun.
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(idle.ask(&bare(1, 1)).await.error_response, None);
}

// limits: slow clients
#[tokio::test]
async fn a_message_whose_fragments_trickle_is_closed_with_1008_also_among_pings() {
    let limits = Limits {
        progress_timeout: Duration::from_millis(400),
        progress_bytes: 10_000,
        ..Limits::default()
    };
    let running = start(&TestLink::content(), limits);
    let mut ws = Ws::connect(running.address).await;
    let mut first = frame(BINARY, &[0; 10]);
    first[0] &= 0x7f;
    ws.http.stream.write_all(&first).await.unwrap();
    let trickle = async {
        while running.metrics.refused.late.get() == 0 {
            // The pace of the sender is what is tested.
            tokio::time::sleep(Duration::from_millis(20)).await;
            let mut next = frame(0, &[0; 10]);
            next[0] &= 0x7f;
            let both = [next, frame(PING, b"x")].concat();
            if ws.http.stream.write_all(&both).await.is_err() {
                return;
            }
        }
    };
    within(trickle).await;
    assert_eq!(ws.close_code().await, 1008);
}

// limits: agents of one connection
#[tokio::test]
async fn an_agent_too_many_on_one_connection_is_refused_and_counted() {
    let limits = Limits {
        agents_per_connection: 1,
        ..Limits::default()
    };
    let running = start(&TestLink::content(), limits);
    let mut ws = Ws::connect(running.address).await;
    assert_eq!(ws.ask(&described(1, 0)).await.error_response, None);
    let error = ws.ask(&described(2, 0)).await.error_response.unwrap();
    assert!(error.error_message.contains("agents_per_connection"));
    assert_eq!(running.metrics.refused.agents.get(), 1);
    assert_eq!(ws.ask(&bare(1, 1)).await.error_response, None);
}

// W7
#[tokio::test]
async fn an_answer_over_the_limit_is_not_sent_in_part() {
    let link = TestLink::new(|report| Ok(accept(report, vec![offer(0)])));
    let running = start(
        &link,
        Limits {
            send_bytes: 30,
            ..Limits::default()
        },
    );
    let mut ws = Ws::connect(running.address).await;
    let expected = ServerToAgent {
        instance_uid: vec![1; 16],
        capabilities: 0x1f,
        ..ServerToAgent::default()
    };
    assert_eq!(ws.ask(&described(1, 0)).await, expected);
    assert_eq!(running.metrics.oversized_answers.get(), 1);
}

// W13
#[tokio::test]
async fn a_silent_peer_is_pinged_and_given_up_when_it_stays_silent() {
    let link = TestLink::content();
    let limits = Limits {
        ws_ping: Duration::from_millis(200),
        ws_read_timeout: Duration::from_millis(500),
        ..Limits::default()
    };
    let running = start(&link, limits);
    let mut alive = Ws::connect(running.address).await;
    alive.ask(&described(1, 0)).await;
    let mut dead = Ws::connect(running.address).await;
    dead.ask(&described(2, 0)).await;
    assert_eq!(dead.next().await.0, PING);
    for _ in 0..5 {
        let (opcode, payload) = alive.next().await;
        assert_eq!(opcode, PING);
        alive.frame(PONG, &payload).await;
    }
    until(|| link.closed.lock().unwrap().len() == 1).await;
    assert!(!link.closed.lock().unwrap()[0].2);
    assert_eq!(
        (
            link.closed.lock().unwrap()[0].0.as_bytes()[0],
            running.metrics.silent.get()
        ),
        (2, 1)
    );
    assert_eq!(alive.ask(&bare(1, 1)).await.instance_uid, [1; 16]);
}

// limits: slow clients
#[tokio::test]
async fn a_peer_that_takes_no_bytes_is_dropped() {
    let link = TestLink::new(|report| {
        let file = proto::opamp::AgentConfigObject {
            body: vec![b'x'; 32 << 20].into(),
            ..Default::default()
        };
        let config = proto::opamp::AgentConfigMap {
            config_map: [(String::new(), file)].into(),
        };
        let remote_config = AgentRemoteConfig {
            config: Some(config),
            config_hash: vec![1; 32],
        };
        let reply = ServerToAgent {
            remote_config: Some(remote_config),
            ..ServerToAgent::default()
        };
        Ok(edge::Answer {
            grant_ms: 60_000,
            ..accept(report, vec![reply])
        })
    });
    let running = start(
        &link,
        Limits {
            write_timeout: Duration::from_millis(500),
            ..Limits::default()
        },
    );
    let mut ws = Ws::connect(running.address).await;
    ws.say(&described(1, 0)).await;
    until(|| link.closed.lock().unwrap().len() == 1).await;
    assert!(!link.closed.lock().unwrap()[0].2);
}
