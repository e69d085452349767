//! Plain HTTP as agents speak it.

use gateway::{Limits, LinkError};
use prost::Message;
use proto::edge;
use proto::opamp::{AgentDisconnect, ServerErrorResponseType, ServerToAgent};

use crate::support::*;

// T2
#[tokio::test]
async fn the_path_is_the_default_or_the_configured_one_and_all_others_are_404() {
    let link = TestLink::content();
    let default = start(&link, Limits::default());
    assert_eq!(post(default.address, &bare(1, 0)).await.status, 200);
    let answer = Http::connect(default.address)
        .await
        .send("POST", "/other", "", b"")
        .await;
    assert_eq!(answer.status, 404);
    let other = start_with(
        &link,
        gateway::Config {
            path: "/fleet".into(),
            ..config(Limits::default())
        },
        false,
    );
    let kind = "Content-Type: application/x-protobuf\r\n";
    let body = bare(1, 1).encode_to_vec();
    assert_eq!(
        Http::connect(other.address)
            .await
            .send("POST", "/fleet", kind, &body)
            .await
            .status,
        200
    );
    assert_eq!(post(other.address, &bare(1, 0)).await.status, 404);
}

// T4
#[tokio::test]
async fn another_content_type_is_a_websocket_initiation_and_never_decoded() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    for headers in ["Content-Type: application/json\r\n", ""] {
        let body = bare(1, 0).encode_to_vec();
        let answer = Http::connect(running.address)
            .await
            .send("POST", "/v1/opamp", headers, &body)
            .await;
        assert_eq!(
            (answer.status, answer.header("upgrade")),
            (426, Some("websocket"))
        );
    }
    assert_eq!(link.reports(), 0);
    let lenient = "Content-Type: Application/X-Protobuf; charset=utf-8\r\n";
    let body = bare(1, 0).encode_to_vec();
    let answer = Http::connect(running.address)
        .await
        .send("POST", "/v1/opamp", lenient, &body)
        .await;
    assert_eq!(answer.status, 200);
    let answer = Http::connect(running.address)
        .await
        .send(
            "GET",
            "/v1/opamp",
            "Content-Type: application/x-protobuf\r\n",
            b"",
        )
        .await;
    assert_eq!((answer.status, answer.header("allow")), (405, Some("POST")));
}

// T6
#[tokio::test]
async fn unknown_fields_and_bits_are_tolerated() {
    let running = start(&TestLink::content(), Limits::default());
    let mut body = proto::opamp::AgentToServer {
        capabilities: 0x8000_0001,
        ..bare(1, 0)
    }
    .encode_to_vec();
    body.extend([0x9a, 0x06, 0x01, b'x']); // field 99
    let answer = Http::connect(running.address)
        .await
        .post_bytes(&body, "")
        .await;
    assert_eq!(answer.message().error_response, None);
}

// T7, C1, C2, C6
#[tokio::test]
async fn every_reply_names_exactly_the_capabilities_of_this_server_and_no_undefined_flag() {
    let link = TestLink::new(|report| {
        let wild = ServerToAgent {
            capabilities: u64::MAX,
            flags: u64::MAX,
            ..ServerToAgent::default()
        };
        Ok(accept(report, vec![wild]))
    });
    let running = start(&link, Limits::default());
    let mut client = Http::connect(running.address).await;
    let first = client.post(&described(1, 0)).await.message();
    assert_eq!((first.capabilities, first.flags), (0x1f, 3));
    assert_eq!(client.post(&bare(1, 1)).await.message().capabilities, 0x1f);
}

// H1, H8, I1, S3
#[tokio::test]
async fn an_idle_poll_is_answered_with_the_smallest_ack_byte_by_byte() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut client = Http::connect(running.address).await;
    client.post(&described(1, 0)).await;
    let answer = client.post(&bare(1, 1)).await;
    assert_eq!(answer.status, 200);
    assert_eq!(
        answer.header("content-type"),
        Some("application/x-protobuf")
    );
    assert_eq!(
        answer.body,
        [&[0x0a, 16][..], &[1; 16], &[0x38, 0x1f]].concat()
    );
    assert_eq!(link.reports(), 1);
    assert_eq!(
        (running.metrics.memory.get(), running.metrics.reported.get()),
        (1, 1)
    );
}

// H7
#[tokio::test]
async fn capabilities_that_are_not_stated_do_not_count_as_new() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut client = Http::connect(running.address).await;
    client.post(&described(1, 0)).await;
    client
        .post(&proto::opamp::AgentToServer {
            capabilities: 0,
            ..bare(1, 1)
        })
        .await;
    assert_eq!(link.reports(), 1);
    client
        .post(&proto::opamp::AgentToServer {
            capabilities: 1,
            ..bare(1, 2)
        })
        .await;
    assert_eq!(link.reports(), 2);
    let only_uid = [&[0x0a, 16][..], &[2; 16]].concat();
    assert_eq!(
        client
            .post_bytes(&only_uid, "")
            .await
            .message()
            .instance_uid,
        [2; 16]
    );
}

// S5, S6
#[tokio::test]
async fn an_error_of_the_leader_excludes_all_else() {
    let link = TestLink::new(|report| {
        let error = proto::opamp::ServerErrorResponse {
            r#type: ServerErrorResponseType::BadRequest.into(),
            error_message: "no".into(),
            details: None,
        };
        let both = ServerToAgent {
            flags: 1,
            error_response: Some(error),
            ..offer(1)
        };
        Ok(accept(report, vec![both]))
    });
    let running = start(&link, Limits::default());
    assert_bad_request(&post(running.address, &described(1, 0)).await.message());
}

// S9
#[tokio::test]
async fn a_quiescent_agent_sees_the_leaders_flag_once() {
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
    let mut client = Http::connect(running.address).await;
    let mut flagged = 0;
    for number in 7..30 {
        flagged += client.post(&bare(1, number)).await.message().flags;
    }
    assert_eq!((flagged, link.reports()), (1, 1));
}

// E1, E2
#[tokio::test]
async fn garbage_is_status_200_with_a_bad_request_inside() {
    let running = start(&TestLink::content(), Limits::default());
    let mut client = Http::connect(running.address).await;
    for garbage in [&b"\xff\xff\xff"[..], b"garbage", &[0x0a, 200], &[0x0b], b""] {
        let answer = client.post_bytes(garbage, "").await;
        assert_eq!(
            answer.header("content-type"),
            Some("application/x-protobuf")
        );
        assert_bad_request(&answer.message());
    }
    assert_eq!(running.metrics.refused.malformed.get(), 5);
}

// E1: what only the leader sees
#[tokio::test]
async fn a_rejection_by_the_leader_is_a_bad_request() {
    let link = TestLink::new(|_| Err(LinkError::Rejected("unknown certificate request".into())));
    let running = start(&link, Limits::default());
    let answer = post(running.address, &described(1, 0)).await;
    assert_bad_request(&answer.message());
    assert_eq!(answer.message().instance_uid, [1; 16]);
}

// D1
#[tokio::test]
async fn a_disconnect_over_http_is_reported_and_answered() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    post(running.address, &described(1, 0)).await;
    let leave = proto::opamp::AgentToServer {
        agent_disconnect: Some(AgentDisconnect {}),
        ..bare(1, 1)
    };
    assert_eq!(
        post(running.address, &leave).await.message().instance_uid,
        [1; 16]
    );
    assert!(
        link.reports.lock().unwrap()[1]
            .message
            .as_ref()
            .unwrap()
            .agent_disconnect
            .is_some()
    );
}

// Z1, Z2, H10
#[tokio::test]
async fn a_wrong_token_is_401_with_a_challenge_and_a_right_one_is_named_in_the_report() {
    let link = TestLink::content();
    let running = start_with(&link, config(Limits::default()), true);
    let body = described(1, 0).encode_to_vec();
    for header in [
        "",
        "Authorization: Bearer wrong\r\n",
        "Authorization: Basic c2VjcmV0\r\n",
    ] {
        let answer = Http::connect(running.address)
            .await
            .post_bytes(&body, header)
            .await;
        assert_eq!(
            (answer.status, answer.header("www-authenticate")),
            (401, Some("Bearer realm=\"muster\""))
        );
    }
    assert_eq!(link.reports(), 0);
    let mut client = Http::connect(running.address).await;
    assert_eq!(
        client
            .post_bytes(&body, "Authorization: Bearer secret-a\r\n")
            .await
            .status,
        200
    );
    assert_eq!(link.reports.lock().unwrap()[0].token, "a");
}

// design 4: X1 over HTTP
#[tokio::test]
async fn http_takes_the_first_of_several_replies() {
    let link = TestLink::new(|report| {
        let command = proto::opamp::ServerToAgentCommand::default();
        let first = ServerToAgent {
            command: Some(command),
            ..ServerToAgent::default()
        };
        Ok(edge::Answer {
            grant_ms: 2000,
            ..accept(report, vec![first, offer(1)])
        })
    });
    let running = start(&link, Limits::default());
    let message = post(running.address, &described(1, 0)).await.message();
    let expected = ServerToAgent {
        instance_uid: vec![1; 16],
        capabilities: 0x1f,
        command: Some(proto::opamp::ServerToAgentCommand::default()),
        ..ServerToAgent::default()
    };
    assert_eq!(message, expected);
}

// design 4
#[tokio::test]
async fn presence_is_sent_for_agents_that_spoke() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    post(running.address, &described(1, 0)).await;
    post(running.address, &bare(1, 1)).await;
    until(|| {
        link.presence
            .lock()
            .unwrap()
            .iter()
            .any(|presence| presence.number == 1)
    })
    .await;
}
