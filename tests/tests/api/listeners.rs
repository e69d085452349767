//! What the two ports answer to requests that they cannot serve.

use system_tests::by_hand::ByHand;
use system_tests::server::{binary, free_address, get};
use system_tests::wait::{SOON, eventually, eventually_blocking, holds};

use super::*;

#[test]
fn a_method_refuses_get_and_an_unknown_path_is_not_found() {
    let server = Server::start(&[]);
    let status = |path| get(server.api, path).unwrap().0;
    assert_eq!(status("/muster.v1.AgentService/ListAgents"), 405);
    assert_eq!(status("/muster.v1.AgentService/Nothing"), 404);
    assert_eq!(status("/nothing.json"), 404);
}

#[test]
fn the_agents_port_answers_probes_without_a_token() {
    let server = Server::start(&["--require-tokens"]);
    let statuses = ["/healthz", "/readyz", "/"].map(|path| get(server.opamp, path).unwrap().0);
    assert_eq!(statuses, [200, 200, 404]);
}

#[test]
fn a_token_over_the_header_limit_is_refused_with_the_name_of_the_limit() {
    let server = Server::start(&["--require-tokens"]);
    let client = Client {
        api: server.api,
        token: "x".repeat(19_000),
    };
    let (status, error) = client.call("AdminService/GetCaller", &json!({}));
    assert_eq!(status, 431);
    assert!(
        error["message"]
            .as_str()
            .unwrap()
            .contains("`header_bytes` is 16384")
    );
    let refused = server
        .cli()
        .with_token(&client.token)
        .run(&["agents", "list"]);
    assert!(refused.stderr.contains("header_bytes"), "{refused:?}");
}

async fn an_enrolment_token_is_named(admin: &Client, opamp: SocketAddr) {
    let created = admin.ok(
        "AdminService/CreateToken",
        &json!({"name": "hosts", "kind": "enrolment"}),
    );
    let post = async |token: &str| {
        let answer = Http::connect_with_token(opamp, token).await.post(&[]).await;
        (answer.status, String::from_utf8(answer.body).unwrap())
    };
    assert!(post("unknown").await.1.contains("agent token"));
    assert!(
        post(&admin.token)
            .await
            .1
            .contains("this is an operator token")
    );
    eventually(
        SOON,
        "the cause in the response and the audit log",
        async || {
            let (status, text) = post(created["secret"].as_str().unwrap()).await;
            let audit = admin.ok(
                "AdminService/ListAudit",
                &json!({"object": "listener/opamp"}),
            );
            let both = [text, audit.to_string()];
            let names_it = both
                .iter()
                .all(|text| text.contains("this is an enrolment token"));
            holds(status == 401 && names_it, both)
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_of_the_wrong_kind_is_refused_and_audited_as_such() {
    let server = Server::start(&["--require-tokens"]);
    an_enrolment_token_is_named(&Client::of(&server), server.opamp).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_refuses_as_a_single_process_does() {
    let mut cluster = ByHand::new("refusals");
    let at = free_address();
    cluster.found_behind(&binary(), &[at], &[at], &["--require-tokens"]);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let node = system_tests::by_hand::node(1);
    cluster.has_logged(&node, SOON, &["admin.token"]);
    let token = std::fs::read_to_string(cluster.path(&node).join("admin.token")).unwrap();
    let admin = Client {
        api: cluster.api(),
        token: token.trim().to_owned(),
    };
    let is_known = |client: &Client| {
        eventually_blocking(SOON, "the gateway to know the token", || {
            let (status, caller) = client.call("AdminService/GetCaller", &json!({}));
            holds(status == 200, caller)
        });
    };
    is_known(&admin);
    let viewer = admin.with_role("viewer");
    is_known(&viewer);
    // The viewer's body is never parsed.
    let broken = "[".repeat(20_000);
    let post = |client: &Client| {
        client
            .post("FamilyService/Apply", "application/json", &broken)
            .0
    };
    assert_eq!((post(&viewer), post(&admin)), (403, 400));
    assert_eq!(get(admin.api, "/nothing.json").unwrap().0, 401);
    an_enrolment_token_is_named(&admin, cluster.opamp()).await;
}
