//! WebSocket as agents speak it.

use std::time::Duration;

use gateway::{Limits, LinkError};
use prost::Message;
use proto::edge;
use proto::opamp::server_error_response::Details;
use proto::opamp::{ServerErrorResponseType, ServerToAgent};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::*;

// T1
#[tokio::test]
async fn the_same_script_has_the_same_replies_over_both_transports() {
    let link = TestLink::new(|report| {
        let flags = u64::from(report.session.is_none());
        Ok(accept(
            report,
            vec![ServerToAgent {
                flags,
                ..ServerToAgent::default()
            }],
        ))
    });
    let running = start(&link, Limits::default());
    let mut http = Http::connect(running.address).await;
    let mut ws = Ws::connect(running.address).await;
    for number in 0..4 {
        let mut over_http = http.post(&described(1, number)).await.message();
        let over_ws = ws.ask(&described(2, number)).await;
        over_http.instance_uid = over_ws.instance_uid.clone();
        assert_eq!(over_http, over_ws);
    }
    let transports: Vec<i32> = link
        .reports
        .lock()
        .unwrap()
        .iter()
        .map(|report| report.transport)
        .collect();
    assert_eq!(transports, [1, 2, 1, 2, 1, 2, 1, 2]);
}

// T5
#[tokio::test]
async fn several_agents_on_one_connection_are_kept_apart() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut ws = Ws::connect(running.address).await;
    for agent in 1..=3 {
        assert_eq!(ws.ask(&described(agent, 0)).await.instance_uid, [agent; 16]);
    }
    for number in 1..4 {
        for agent in 1..=3 {
            assert_eq!(ws.ask(&bare(agent, number)).await.instance_uid, [agent; 16]);
        }
    }
    assert_eq!(link.reports(), 3);
    drop(ws);
    until(|| link.closed.lock().unwrap().len() == 3).await;
}

// W1, W2, W3
#[tokio::test]
async fn the_header_is_a_varint_of_value_zero_in_any_spelling() {
    let running = start(&TestLink::content(), Limits::default());
    let mut ws = Ws::connect(running.address).await;
    let body = described(1, 0).encode_to_vec();
    let ten = [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0];
    for header in [&[0][..], &[0x80, 0], &ten] {
        ws.frame(BINARY, &[header, &body].concat()).await;
        assert_eq!(ws.hear().await.error_response, None, "{header:?}");
    }
    for header in [&[1][..], &[0x80; 11], &[0x81, 0]] {
        ws.frame(BINARY, &[header, &body].concat()).await;
        assert_bad_request(&ws.hear().await);
    }
}

// W3
#[tokio::test]
async fn a_message_of_the_header_alone_is_valid_on_the_wire_and_fails_on_its_missing_uid() {
    let running = start(&TestLink::content(), Limits::default());
    let mut ws = Ws::connect(running.address).await;
    ws.frame(BINARY, &[0]).await;
    let message = ws.hear().await;
    assert_bad_request(&message);
    assert!(
        message
            .error_response
            .unwrap()
            .error_message
            .contains("instance_uid")
    );
}

// W4, E1
#[tokio::test]
async fn text_headerless_and_garbage_messages_are_answered_and_the_connection_stays() {
    let running = start(&TestLink::content(), Limits::default());
    let mut ws = Ws::connect(running.address).await;
    ws.frame(TEXT, b"hello").await;
    assert_bad_request(&ws.hear().await);
    ws.frame(BINARY, &described(1, 0).encode_to_vec()).await;
    assert_bad_request(&ws.hear().await);
    ws.frame(BINARY, b"\0\xff\xff").await;
    assert_bad_request(&ws.hear().await);
    ws.frame(BINARY, b"").await;
    assert_bad_request(&ws.hear().await);
    assert_eq!(ws.ask(&described(1, 0)).await.instance_uid, [1; 16]);
}

// W5: permessage-deflate is not negotiated, so no bomb can be sent
#[tokio::test]
async fn compression_is_not_negotiated_and_compressed_frames_are_refused() {
    let running = start(&TestLink::content(), Limits::default());
    let (mut ws, answer) = Ws::upgrade(
        running.address,
        "Sec-WebSocket-Extensions: permessage-deflate\r\n",
    )
    .await;
    assert_eq!(
        (answer.status, answer.header("sec-websocket-extensions")),
        (101, None)
    );
    let mut compressed = frame(BINARY, &[0]);
    compressed[0] |= 0x40;
    ws.http.stream.write_all(&compressed).await.unwrap();
    assert_eq!(ws.close_code().await, 1002);
}

// W10, S3
#[tokio::test]
async fn every_message_has_its_reply_also_when_many_are_sent_at_once() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut ws = Ws::connect(running.address).await;
    let burst: Vec<u8> = (0..50)
        .flat_map(|number| {
            let agent = 1 + (number % 2) as u8;
            frame(
                BINARY,
                &[&[0][..], &described(agent, number / 2).encode_to_vec()].concat(),
            )
        })
        .collect();
    ws.http.stream.write_all(&burst).await.unwrap();
    let mut replies = [0; 2];
    for _ in 0..50 {
        replies[usize::from(ws.hear().await.instance_uid[0] - 1)] += 1;
    }
    assert_eq!(replies, [25, 25]);
    for agent in 1..=2u8 {
        let reports = link.reports.lock().unwrap();
        let numbers: Vec<u64> = reports
            .iter()
            .filter(|report| report.instance_uid[0] == agent)
            .map(|report| report.message.as_ref().unwrap().sequence_num)
            .collect();
        assert!(numbers.is_sorted(), "{numbers:?}");
    }
}

// W11, Z1
#[tokio::test]
async fn a_wrong_token_is_401_before_the_upgrade() {
    let running = start_with(&TestLink::content(), config(Limits::default()), true);
    let (_, answer) = Ws::upgrade(running.address, "").await;
    assert_eq!(
        (answer.status, answer.header("www-authenticate")),
        (401, Some("Bearer realm=\"muster\""))
    );
    let (mut ws, answer) = Ws::upgrade(running.address, "Authorization: Bearer secret-b\r\n").await;
    assert_eq!(answer.status, 101);
    assert_eq!(ws.ask(&described(1, 0)).await.instance_uid, [1; 16]);
}

// W12
#[tokio::test]
async fn an_overloaded_gateway_answers_503_before_the_upgrade() {
    let link = TestLink::content();
    let running = start(
        &link,
        Limits {
            in_flight_reports: 1,
            ..Limits::default()
        },
    );
    *link.delay.lock().unwrap() = Duration::from_millis(600);
    let message = described(1, 0);
    let (_, (_, refused)) = tokio::join!(post(running.address, &message), async {
        until(|| link.reports() == 1).await;
        Ws::upgrade(running.address, "").await
    });
    assert_eq!(refused.status, 503);
    let seconds: u64 = refused.header("retry-after").unwrap().parse().unwrap();
    assert!((30..=60).contains(&seconds));
}

// T4
#[tokio::test]
async fn a_handshake_that_is_none_is_refused_by_status() {
    let running = start(&TestLink::content(), Limits::default());
    let upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n";
    let cases = [
        ("GET", String::new(), 426),
        (
            "GET",
            format!(
                "{upgrade}Sec-WebSocket-Version: 8\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
            ),
            426,
        ),
        (
            "GET",
            format!("{upgrade}Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: short\r\n"),
            400,
        ),
        (
            "POST",
            format!(
                "{upgrade}Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
            ),
            400,
        ),
    ];
    for (method, headers, status) in cases {
        let answer = Http::connect(running.address)
            .await
            .send(method, "/v1/opamp", &headers, b"")
            .await;
        assert_eq!(answer.status, status, "{method} {headers}");
    }
}

// W13
#[tokio::test]
async fn pings_of_the_peer_are_answered() {
    let running = start(&TestLink::content(), Limits::default());
    let mut ws = Ws::connect(running.address).await;
    ws.frame(PING, b"are you there").await;
    assert_eq!(ws.next().await, (PONG, b"are you there".to_vec()));
}

// I6
#[tokio::test]
async fn an_answer_may_end_the_connection_after_its_replies() {
    let link = TestLink::new(|report| {
        Ok(edge::Answer {
            disconnect: true,
            ..accept(report, vec![])
        })
    });
    let running = start(&link, Limits::default());
    let mut ws = Ws::connect(running.address).await;
    assert_eq!(ws.ask(&described(1, 0)).await.instance_uid, [1; 16]);
    assert_eq!(ws.close_code().await, 1008);
}

// E3, E5
#[tokio::test]
async fn without_a_leader_the_reply_is_unavailable_with_a_retry_time_and_the_number_stays() {
    let link = TestLink::new(|report| match &report.message {
        Some(message) if message.sequence_num == 1 => Err(LinkError::Unavailable {
            retry_after: Duration::from_secs(2),
        }),
        _ => Ok(accept(report, vec![])),
    });
    let running = start(&link, Limits::default());
    let mut ws = Ws::connect(running.address).await;
    ws.ask(&described(1, 0)).await;
    let error = ws.ask(&described(1, 1)).await.error_response.unwrap();
    assert_eq!(error.r#type(), ServerErrorResponseType::Unavailable);
    let Some(Details::RetryInfo(retry)) = error.details else {
        panic!("retry_info is missing")
    };
    assert!((1_000_000_000..=5_000_000_000).contains(&retry.retry_after_nanoseconds));
    ws.ask(&described(1, 2)).await;
    assert_eq!(
        link.reports.lock().unwrap()[2]
            .session
            .as_ref()
            .unwrap()
            .number,
        0
    );
}

// X1
#[tokio::test]
async fn several_replies_are_sent_one_by_one_in_order() {
    let link = TestLink::new(|report| {
        let command = proto::opamp::ServerToAgentCommand::default();
        let first = ServerToAgent {
            command: Some(command),
            ..ServerToAgent::default()
        };
        Ok(edge::Answer {
            grant_ms: 2000,
            ..accept(report, vec![first, offer(0)])
        })
    });
    let running = start(&link, Limits::default());
    let mut ws = Ws::connect(running.address).await;
    let first = ws.ask(&described(1, 0)).await;
    let second = ws.hear().await;
    assert!(first.command.is_some() && first.remote_config.is_none());
    assert!(second.command.is_none() && second.remote_config.is_some());
}

// RFC 6455
#[tokio::test]
async fn an_unmasked_frame_is_a_protocol_error() {
    let running = start(&TestLink::content(), Limits::default());
    let mut ws = Ws::connect(running.address).await;
    ws.http.stream.write_all(&[0x82, 0x01, 0x00]).await.unwrap();
    assert_eq!(ws.close_code().await, 1002);
    let mut rest = Vec::new();
    let _reset = within(ws.http.stream.read_to_end(&mut rest)).await;
}
