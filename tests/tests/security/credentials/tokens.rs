//! Enforcement, revocation and rotation of tokens, and the audit of denials.

use std::net::SocketAddr;

use futures::StreamExt;
use prost::Message;
use proto::api::{ListTokensRequest, RotateTokenRequest, WatchRolloutRequest};
use proto::edge::{self, answered, downward, edge_client::EdgeClient, upward};
use system_tests::api::Api;
use system_tests::by_hand::{ByHand, node};
use system_tests::manifest::{config, family, role};
use system_tests::raw::Ws;
use system_tests::server::{binary, free_address};
use system_tests::wait::{SOON, eventually, eventually_blocking, holds};
use tonic::{Code, Request};

use super::*;

const POLICY_VIOLATION: u16 = 1008;

async fn websocket(address: SocketAddr, secret: &str) -> Ws {
    eventually(SOON, "the gateway to know the secret", async || {
        let (ws, answer) =
            Ws::upgrade(address, &format!("Authorization: Bearer {secret}\r\n")).await;
        holds(answer.status == 101, answer).map(|()| ws)
    })
    .await
}

fn await_denial(admin: &Cli, object: &str) {
    eventually_blocking(SOON, "the denial to be audited", || {
        let events = ok(admin, "audit list --actor (unauthenticated) -o json");
        holds(events.contains(object), events)
    });
}

async fn rotate_then_revoke(admin: &Cli, opamp: SocketAddr) {
    let old = ok(admin, "tokens create hosts");
    let mut agent = Script::new("host");
    assert_eq!(
        websocket(opamp, &old)
            .await
            .ask(&agent.full())
            .await
            .error_response,
        None
    );

    let new = ok(admin, "tokens rotate hosts --overlap 1h");
    let mut with_new = websocket(opamp, &new).await;
    assert_eq!(with_new.ask(&agent.full()).await.error_response, None);
    let mut with_old = websocket(opamp, &old).await;

    let newest = ok(admin, "tokens rotate hosts --overlap 1s");
    let mut with_newest = websocket(opamp, &newest).await;
    assert_eq!(with_old.closed().await, POLICY_VIOLATION);
    assert_eq!(with_new.closed().await, POLICY_VIOLATION);
    assert_eq!(with_newest.ask(&agent.full()).await.error_response, None);

    ok(admin, "tokens revoke hosts");
    with_newest.say(&Script::new("late").full()).await;
    assert_eq!(with_newest.closed().await, POLICY_VIOLATION);
    assert_eq!(admin.json(&["agents", "list"])["total"], 1);
    assert_refused(admin, "tokens rotate hosts", "is revoked");
}

#[tokio::test]
async fn websockets_outlive_a_rotation_and_end_with_their_secret() {
    let (server, admin) = secured();
    rotate_then_revoke(&admin, server.opamp).await;
}

#[tokio::test]
async fn a_node_requires_tokens_whatever_its_gateway_says() {
    let mut cluster = ByHand::new("guarded");
    let at = free_address();
    cluster.found_behind(&binary(), &[at], &[at], &["--require-tokens"]);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    cluster.has_logged(&node(1), SOON, &["admin.token"]);
    let secret = std::fs::read_to_string(cluster.path(&node(1)).join("admin.token")).unwrap();
    let admin = cluster.cli().with_token(&secret);
    eventually_blocking(SOON, "the gateway to know the admin", || {
        let output = admin.run(&["tokens", "list"]);
        holds(output.code == 0, output)
    });

    let listed = Api::new(cluster.api())
        .admin
        .list_tokens(ListTokensRequest::default())
        .await;
    assert_eq!(listed.unwrap_err().code(), Code::Unauthenticated);
    let report = Script::new("tokenless").full();
    assert_eq!(
        Http::connect(cluster.opamp())
            .await
            .post(&report.encode_to_vec())
            .await
            .status,
        401
    );
    await_denial(&admin, "listener/opamp");

    // What an older gateway without --require-tokens sends to the node.
    let mut call = Request::new(ListTokensRequest::default());
    call.metadata_mut()
        .insert(edge::ACTOR_HEADER, "local/user".parse().unwrap());
    call.metadata_mut()
        .insert(edge::ROLE_HEADER, "admin".parse().unwrap());
    assert_eq!(
        Api::new(at)
            .admin
            .list_tokens(call)
            .await
            .unwrap_err()
            .code(),
        Code::Unauthenticated
    );
    let report = edge::Report {
        instance_uid: report.instance_uid.clone(),
        message: Some(Box::new(report)),
        ..Default::default()
    };
    let asks = vec![edge::Ask {
        report: Some(report),
        ..Default::default()
    }];
    let sent = [
        upward::What::Hello(edge::Hello {
            protocol: proto::protocol::LOWEST,
            protocol_highest: proto::protocol::HIGHEST,
            ..Default::default()
        }),
        upward::What::Asks(edge::Asks { asks }),
    ];
    let sent = futures::stream::iter(sent.map(|what| edge::Upward { what: Some(what) }))
        .chain(futures::stream::pending());
    let mut client = EdgeClient::connect(format!("http://{at}")).await.unwrap();
    let mut received = client.converse(sent).await.unwrap().into_inner();
    let answer = eventually(SOON, "an answer", async || {
        match received.message().await.unwrap().unwrap().what {
            Some(downward::What::Answers(mut all)) => Ok(all.answers.remove(0).result),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    assert!(
        matches!(&answer, Some(answered::Result::Refused(refused)) if refused.why.contains("token")),
        "{answer:?}"
    );

    rotate_then_revoke(&admin, cluster.opamp()).await;
}

#[tokio::test]
async fn a_watch_ends_when_its_token_is_revoked() {
    let (server, admin) = secured();
    let secret = ok(&admin, "tokens create hosts");
    Http::connect_with_token(server.opamp, &secret)
        .await
        .ask(&Script::new("host").full())
        .await;
    admin.apply(&server.write(
        "f.yaml",
        &family("f", 1, &[role("raw", "role = raw", &config("one"))]),
    ));
    ok(&admin, "rollout start f --yes");
    let secret = ok(
        &admin,
        "tokens create watcher --kind operator --role viewer",
    );
    let mut request = Request::new(WatchRolloutRequest { id: "f".into() });
    request
        .metadata_mut()
        .insert("authorization", format!("Bearer {secret}").parse().unwrap());
    let mut watch = Api::new(server.api)
        .rollouts
        .watch_rollout(request)
        .await
        .unwrap()
        .into_inner();
    watch.message().await.unwrap().unwrap();
    ok(&admin, "tokens revoke watcher");
    let mut errors = watch.filter_map(|message| std::future::ready(message.err()));
    let end = tokio::time::timeout(SOON, errors.next()).await.unwrap();
    assert_eq!(end.unwrap().code(), Code::Unauthenticated);
}

#[tokio::test]
async fn a_retried_rotation_replaces_only_the_secret_that_was_lost() {
    let server = Server::start(&[]);
    let mut secrets = vec![ok(&server.cli(), "tokens create hosts")];
    let request = RotateTokenRequest {
        name: "hosts".into(),
        idempotency_key: "k".into(),
        ..Default::default()
    };
    for _ in 0..2 {
        secrets.push(
            Api::new(server.api)
                .admin
                .rotate_token(request.clone())
                .await
                .unwrap()
                .into_inner()
                .secret,
        );
    }
    for (secret, status) in secrets.iter().zip([200, 401, 200]) {
        let mut http = Http::connect_with_token(server.opamp, secret).await;
        assert_eq!(
            http.post(&Script::new("host").full().encode_to_vec())
                .await
                .status,
            status
        );
    }
}

#[test]
fn denials_are_audited_once_for_each_actor_and_method() {
    let (server, admin) = secured();
    let viewer = operator(&admin, "viewer");
    for _ in 0..3 {
        assert_refused(&viewer, "tokens list", "may not");
        assert_refused(&viewer, "approve f", "may not");
    }
    let events = admin.json(&["audit", "list", "--actor", "viewer"]);
    let objects: Vec<_> = events["entries"]
        .as_array()
        .unwrap()
        .iter()
        .map(|event| &event["object"])
        .collect();
    assert_eq!(objects, ["api/Approve", "api/ListTokens"]);
    assert_refused(&server.cli(), "agents list", "token");
    await_denial(&admin, "listener/api");
}

#[test]
fn names_are_reserved_secrets_are_trimmed_and_the_last_admin_is_warned() {
    let (server, admin) = secured();
    for name in ["controller", "partition", "node-1"] {
        assert_refused(
            &admin,
            &format!("tokens create {name} --kind operator --role editor"),
            "reserved",
        );
    }
    let secret = ok(&admin, "tokens create second --kind operator --role admin");
    let file = server.write("token", &format!("\u{feff}{secret}\r\n"));
    let first = server.cli().run(&[
        "--token-file",
        file.to_str().unwrap(),
        "tokens",
        "revoke",
        "first-admin",
    ]);
    assert!(
        first.code == 0 && !first.stderr.contains("warning"),
        "{first:?}"
    );
    let last = admin
        .with_token(&format!("{secret}\n"))
        .run(&["tokens", "revoke", "second"]);
    assert!(
        last.code == 0 && last.stderr.contains("no valid admin token"),
        "{last:?}"
    );
}
