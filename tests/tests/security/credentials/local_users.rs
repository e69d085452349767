//! Without a token, a server trusts only its own user and root. Only root can act as another user, so for any other user
//! those tests end early.

use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use prost::Message;
use system_tests::by_hand::{ByHand, node};
use system_tests::server::{binary, get};
use system_tests::wait::SOON;

use super::*;

const NOBODY: u32 = 65_534;
const GET_CALLER: &str = "POST /muster.v1.AdminService/GetCaller";
const JSON: &str = "content-type: application/json";

/// Whether this process can become another user. Root of a user namespace cannot, since only its own ID is mapped.
fn is_root() -> bool {
    let is_root = Command::new("true").uid(NOBODY).status().is_ok();
    if !is_root {
        let reason = "only root can connect as another user";
        assert!(std::env::var_os("CI").is_none(), "{reason}");
        eprintln!("skipped: {reason}");
    }
    is_root
}

/// Sends one request as the user `nobody`, and returns the whole response.
fn as_nobody(address: SocketAddr, line: &str, headers: &str, body: &[u8]) -> String {
    let (ip, port) = (address.ip(), address.port());
    let relay = format!("exec 3<>/dev/tcp/{ip}/{port}; cat >&3; timeout 20 cat <&3");
    let mut child = Command::new("bash")
        .args(["-c", &relay])
        .current_dir("/")
        .uid(NOBODY)
        .gid(NOBODY)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    let length = body.len();
    let head = format!(
        "{line} HTTP/1.0\r\nhost: localhost\r\n{headers}\r\ncontent-length: {length}\r\n\r\n"
    );
    let request = [head.as_bytes(), body].concat();
    child.stdin.take().unwrap().write_all(&request).unwrap();
    String::from_utf8_lossy(&child.wait_with_output().unwrap().stdout).into_owned()
}

/// Whether the server takes this agent's report from `nobody`.
fn admits(server: &Server, agent: &mut Script, secret: Option<&str>) -> bool {
    let mut headers = "content-type: application/x-protobuf".to_owned();
    headers.extend(secret.map(|it| format!("\r\nauthorization: Bearer {it}")));
    let body = agent.full().encode_to_vec();

    let response = as_nobody(server.opamp, "POST /v1/opamp", &headers, &body);
    assert!(response.contains(" 200 OK"), "{response}");
    !response.contains("needs a token")
}

#[test]
fn another_user_needs_an_operator_token_and_has_only_its_role() {
    if !is_root() {
        return;
    }
    let server = Server::start(&[]);
    let secret = ok(
        &server.cli(),
        "tokens create anna --kind operator --role viewer",
    );

    let refused = as_nobody(server.api, GET_CALLER, JSON, b"{}");
    assert!(refused.contains(" 401 "), "{refused}");

    let headers = format!("{JSON}\r\nauthorization: Bearer {secret}");
    let caller = as_nobody(server.api, GET_CALLER, &headers, b"{}");
    assert!(
        caller.contains(r#""name":"anna","role":"OPERATOR_ROLE_VIEWER""#),
        "{caller}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn another_user_needs_an_agent_token_and_cannot_report_as_a_trusted_agent() {
    if !is_root() {
        return;
    }
    let server = Server::start(&[]);
    let secret = ok(&server.cli(), "tokens create hosts");
    let mut trusted = enrol(&server, Script::new("trusted")).await;

    assert!(!admits(&server, &mut trusted, None));
    assert!(!admits(&server, &mut Script::new("stranger"), None));
    assert!(admits(
        &server,
        &mut Script::new("with-token"),
        Some(&secret)
    ));
    assert!(!ok(&server.cli(), "agents list").contains("stranger"));
}

#[test]
fn a_node_without_certificates_refuses_another_user() {
    if !is_root() {
        return;
    }
    let mut cluster = ByHand::new("local-users");
    cluster.found(&binary(), 1);
    cluster.is_ready(&node(1));

    assert_eq!(get(cluster.first(), "/healthz").unwrap().0, 200);
    assert_eq!(as_nobody(cluster.first(), "GET /healthz", JSON, b""), "");
    cluster.has_logged(&node(1), SOON, &["refused a peer"]);
}

#[test]
fn a_token_issued_without_authentication_is_named_and_replaces_no_first_admin() {
    let mut open = Server::start(&[]);
    ok(
        &open.cli(),
        "tokens create planted --kind operator --role admin",
    );
    open.stop();

    let (mut server, _) = secured();
    server.stop();
    std::fs::remove_dir_all(&server.data).unwrap();
    std::fs::rename(&open.data, &server.data).unwrap();
    server.again();

    let log = server.log();
    let named = log
        .lines()
        .find(|it| it.contains("callers without a token"));
    assert!(named.is_some_and(|it| it.contains("planted")), "{log}");
    let secret = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    ok(
        &server.cli().with_token(secret.trim()),
        "tokens revoke planted",
    );
}

#[test]
fn the_cli_sends_no_token_in_clear_to_another_host() {
    // The wildcard address reaches this test's own server, and does not count as loopback.
    let (server, _) = secured();
    let secret = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let cli = Cli::new(format!("http://0.0.0.0:{}", server.api.port())).with_token(secret.trim());
    assert_refused(&cli, "status", "the token would be sent unencrypted");
    ok(&cli.with_env("MUSTER_ALLOW_PLAINTEXT", "true"), "status");
}

#[test]
fn an_upgrade_of_an_older_server_keeps_the_registered_agents_of_other_users() {
    if !is_root() {
        return;
    }
    let older = PathBuf::from(std::env::var_os("MUSTER_OLD_BIN").unwrap());
    let mut server = Server::start_as(&older, &[]);
    let mut registered = Script::new("registered");
    assert!(admits(&server, &mut registered, None));

    server.stop();
    server.again_as(&binary());
    assert!(admits(&server, &mut registered, None));
    assert!(!admits(&server, &mut Script::new("new"), None));
}
