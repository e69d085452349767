//! Errors, tokens and streams over JSON, and the console's pages on the same port.

use system_tests::by_hand::ByHand;
use system_tests::server::{binary, free_address, get};
use system_tests::wait::{SOON, eventually_blocking, holds};

use super::*;

#[test]
fn bad_requests_get_a_status_that_programs_can_read() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    let list = "AgentService/ListAgents";
    for body in ["", "{}", "\u{feff}{\"page_size\": 1}\r\n"] {
        let (status, page) = client.post(list, "application/json; charset=utf-8", body);
        assert_eq!((status, &page["total"]), (200, &json!("0")), "{body}");
    }
    for body in [
        "{",
        "{} {}",
        "[]",
        r#"{"pagesize": 1}"#,
        r#"{"pageSize": "many"}"#,
    ] {
        let (status, error) = client.post(list, "application/json", body);
        assert_eq!((status, &error["code"]), (400, &json!(3)), "{body}");
    }
    assert_eq!(client.post(list, "text/plain", "{}").0, 415);
    assert_eq!(client.call("AgentService/Nothing", &json!({})).0, 501);
    assert_eq!(
        client.refusal(list, &json!({"selector": "a in ("})),
        (400, "INVALID_SELECTOR".into())
    );
    assert_eq!(
        client.refusal("AgentService/GetAgent", &json!({"uid": "x"})),
        (404, "NOT_FOUND".into())
    );
}

#[test]
fn a_caller_learns_its_permissions_and_loses_its_watch_with_its_token() {
    let server = Server::start(&["--require-tokens"]);
    let admin = Client::of(&server);
    let stranger = Client {
        api: server.api,
        token: "wrong".to_owned(),
    };
    let (status, error) = stranger.call("AdminService/GetCaller", &json!({}));
    assert_eq!((status, &error["code"]), (401, &json!(16)));

    let viewer = admin.with_role("viewer");
    let caller = viewer.ok("AdminService/GetCaller", &json!({}));
    assert_eq!(caller["role"], "OPERATOR_ROLE_VIEWER");
    let grants = caller["grants"].as_array().unwrap().iter();
    let allowed: Vec<_> = grants
        .filter(|grant| grant["allowed"] == true)
        .map(|grant| &grant["permission"])
        .collect();
    assert_eq!(allowed, ["PERMISSION_READ"]);

    let mut audit = viewer.watch("AdminService/WatchAudit", &json!({"action": "token."}));
    assert_eq!(
        viewer.refusal("AdminService/ListTokens", &json!({})),
        (403, "PERMISSION_REQUIRED".into())
    );
    admin.with_role("editor");
    assert_eq!(audit.next()["result"]["object"], "token/editor");
    admin.ok("AdminService/RevokeToken", &json!({"name": "viewer"}));
    let error = std::iter::repeat_with(|| audit.next()).find(|line| line["result"].is_null());
    assert_eq!(error.unwrap()["error"]["code"], 16);
}

#[test]
fn a_gateway_serves_json_with_a_token_and_the_console_without() {
    let mut cluster = ByHand::new("json");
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
    eventually_blocking(SOON, "the gateway to know the admin", || {
        let (status, caller) = admin.call("AdminService/GetCaller", &json!({}));
        holds(
            status == 200 && caller["role"] == "OPERATOR_ROLE_ADMIN",
            caller,
        )
    });
    assert_eq!(
        admin.watch("AgentService/WatchFleet", &json!({})).next()["result"]["agents"],
        "0"
    );

    for path in ["/", "/agents", "/rollouts/ro-1"] {
        let (status, page) = get(cluster.api(), path).unwrap();
        assert!(
            status == 200 && page.contains("/assets/") && !page.contains("__CSP_NONCE__"),
            "{path}: {page}"
        );
    }
    assert_eq!(
        get(cluster.api(), "/assets/..%2Findex.html").unwrap().0,
        404
    );
    assert_eq!(get(cluster.api(), "/metrics").unwrap().0, 401);
}
