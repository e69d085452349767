//! Bodies over plain HTTP: how they are compressed, and how large they may be.

use std::io::Write;

use gateway::Limits;
use prost::Message;
use proto::edge;

use crate::support::*;

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn small() -> Limits {
    Limits {
        receive_bytes: 100_000,
        ..Limits::default()
    }
}

// H2
#[tokio::test]
async fn gzip_and_identity_requests_are_read_and_other_encodings_are_415() {
    let running = start(&TestLink::content(), Limits::default());
    let mut client = Http::connect(running.address).await;
    let body = described(1, 0).encode_to_vec();
    assert_eq!(
        client
            .post_bytes(&gzip(&body), "Content-Encoding: gzip\r\n")
            .await
            .message()
            .error_response,
        None
    );
    assert_eq!(
        client
            .post_bytes(&body, "Content-Encoding: identity\r\n")
            .await
            .status,
        200
    );
    for encoding in ["br", "gzip, gzip", "deflate"] {
        let answer = client
            .post_bytes(&body, &format!("Content-Encoding: {encoding}\r\n"))
            .await;
        assert_eq!(answer.status, 415, "{encoding}");
    }
}

// H2, E1
#[tokio::test]
async fn a_damaged_or_repeated_gzip_member_is_a_bad_request() {
    let running = start(&TestLink::content(), Limits::default());
    let one = gzip(&described(1, 0).encode_to_vec());
    for body in [
        &[&one[..], &one].concat()[..],
        &one[..one.len() - 1],
        b"plain",
    ] {
        let answer = Http::connect(running.address)
            .await
            .post_bytes(body, "Content-Encoding: gzip\r\n")
            .await;
        assert_bad_request(&answer.message());
    }
}

// H3
#[tokio::test]
async fn large_answers_are_gzipped_only_for_those_who_ask() {
    let link = TestLink::new(|report| {
        Ok(edge::Answer {
            grant_ms: 2000,
            ..accept(report, vec![offer(5000)])
        })
    });
    let running = start(&link, Limits::default());
    let body = described(1, 0).encode_to_vec();
    let cases = [
        ("", false),
        ("gzip", true),
        ("gzip;q=0", false),
        ("identity, gzip;q=0.5", false),
        ("br;q=1, gzip;q=0.8", true),
    ];
    for (accepts, packed) in cases {
        let header = if accepts.is_empty() {
            String::new()
        } else {
            format!("Accept-Encoding: {accepts}\r\n")
        };
        let answer = Http::connect(running.address)
            .await
            .post_bytes(&body, &header)
            .await;
        assert_eq!(
            answer.header("content-encoding"),
            packed.then_some("gzip"),
            "{accepts}"
        );
        assert_eq!(
            answer.header("content-type"),
            Some("application/x-protobuf")
        );
        assert_eq!(answer.body.len() < 1000, packed, "{accepts}");
    }
}

// H4
#[tokio::test]
async fn bodies_over_the_limit_are_413_also_when_inflated_and_also_without_a_length() {
    let link = TestLink::content();
    let running = start(&link, small());
    let answer = Http::connect(running.address)
        .await
        .post_bytes(&vec![0; 100_001], "")
        .await;
    assert_eq!(answer.status, 413);
    let bomb = gzip(&vec![0; 200_000]);
    let answer = Http::connect(running.address)
        .await
        .post_bytes(&bomb, "Content-Encoding: gzip\r\n")
        .await;
    assert_eq!(answer.status, 413);
    let mut client = Http::connect(running.address).await;
    let chunk = format!("186a1\r\n{}\r\n0\r\n\r\n", "x".repeat(100_001));
    let head = "POST /v1/opamp HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-protobuf\r\n\
                Transfer-Encoding: chunked\r\n\r\n";
    tokio::io::AsyncWriteExt::write_all(&mut client.stream, format!("{head}{chunk}").as_bytes())
        .await
        .unwrap();
    assert_eq!(client.read().await.status, 413);
    assert_eq!(
        (link.reports(), running.metrics.refused.too_large.get()),
        (0, 3)
    );
}

// H4
#[tokio::test]
async fn a_bomb_under_the_size_limit_is_413_by_its_ratio() {
    let running = start(&TestLink::content(), Limits::default());
    let bomb = gzip(&vec![0; 4 << 20]);
    let answer = Http::connect(running.address)
        .await
        .post_bytes(&bomb, "Content-Encoding: gzip\r\n")
        .await;
    assert_eq!(answer.status, 413);
}

// H5, W7
#[tokio::test]
async fn an_answer_over_the_limit_is_not_sent_but_counted_and_the_status_is_acknowledged() {
    let link = TestLink::new(|report| Ok(accept(report, vec![offer(5000)])));
    let running = start(
        &link,
        Limits {
            send_bytes: 1000,
            ..Limits::default()
        },
    );
    let message = post(running.address, &described(1, 0)).await.message();
    assert_eq!((message.remote_config, message.capabilities), (None, 0x1f));
    assert_eq!(running.metrics.oversized_answers.get(), 1);
}

// S12
#[tokio::test]
async fn deep_health_is_refused_by_a_named_limit_and_not_by_a_crash() {
    let running = start(&TestLink::content(), Limits::default());
    let tree = |depth| {
        (1..depth).fold(proto::opamp::ComponentHealth::default(), |inner, _| {
            proto::opamp::ComponentHealth {
                component_health_map: [("c".to_owned(), inner)].into(),
                ..Default::default()
            }
        })
    };
    let message = |depth| proto::opamp::AgentToServer {
        health: Some(tree(depth)),
        ..bare(1, 0)
    };
    assert_eq!(
        post(running.address, &message(32))
            .await
            .message()
            .error_response,
        None
    );
    let answer = post(running.address, &message(64)).await;
    assert_bad_request(&answer.message());
    assert!(
        answer
            .message()
            .error_response
            .unwrap()
            .error_message
            .contains("limit depth")
    );
}

#[tokio::test]
async fn a_refusal_keeps_the_connection_or_says_that_it_closes() {
    use tokio::io::AsyncWriteExt;
    let running = start(&TestLink::content(), Limits::default());
    let protobuf = "Content-Type: application/x-protobuf\r\n";
    for (path, headers, status) in [
        ("/other", protobuf.to_owned(), 404),
        ("/v1/opamp", String::new(), 426),
        (
            "/v1/opamp",
            format!("{protobuf}Content-Encoding: br\r\n"),
            415,
        ),
    ] {
        let mut client = Http::connect(running.address).await;
        let head = |length| {
            format!(
                "POST {path} HTTP/1.1\r\nHost: localhost\r\n{headers}Content-Length: {length}\r\n\r\n"
            )
        };
        client.stream.write_all(head(4).as_bytes()).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        client.stream.write_all(b"late").await.unwrap();
        assert_eq!(client.read().await.status, status);

        client
            .stream
            .write_all(head(1_000_000).as_bytes())
            .await
            .unwrap();
        let answer = client.read().await;
        assert_eq!(answer.status, status);
        assert!(answer.head.contains("close"), "{}", answer.head);
    }
}
