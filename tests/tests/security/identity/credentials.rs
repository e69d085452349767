//! `muster enroll`, and the life of the credentials that it writes.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use prost::Message;
use system_tests::cli::Cli;
use system_tests::raw::Ws;

use super::*;

const POLICY_VIOLATION: u16 = 1008;

/// The credential's name and secret.
fn enroll(host: &Cli, file: &Path) -> (String, String) {
    let out = file.to_str().unwrap();
    let printed = eventually_blocking(SOON, "the gateway to know the token", || {
        let output = host.run(&["enroll", "--version=0.165", "--out", out, "-o", "json"]);
        serde_json::from_str::<Value>(&output.stdout).map_err(|_| output.stderr)
    });
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let config = std::fs::read_to_string(file).unwrap();
    let secret = config.split("Bearer ").nth(1).unwrap().split('"').next();
    let name = printed["credential"].as_str().unwrap();
    (name.to_owned(), secret.unwrap().to_owned())
}

async fn await_status(opamp: SocketAddr, secret: &str, agent: &mut Script, expected: u16) {
    eventually(SOON, &format!("status {expected}"), async || {
        let mut http = Http::connect_with_token(opamp, secret).await;
        let status = http.post(&agent.full().encode_to_vec()).await.status;
        holds(status == expected, status)
    })
    .await;
}

async fn enroll_and_revoke(cli: &Cli, admin: &Caller, opamp: SocketAddr) {
    let admin = cli.with_token(&admin.token);
    let create = [
        "tokens",
        "create",
        "hosts",
        "--kind=enrolment",
        "--label=env=prod",
    ];
    let token = admin.ok(&create).trim().to_owned();
    let directory = tempfile::tempdir().unwrap();
    let host = cli.with_token(&token);
    let (first_name, first) = enroll(&host, &directory.path().join("1.yaml"));
    let (_, second) = enroll(&host, &directory.path().join("2.yaml"));
    let (third_name, third) = enroll(&host, &directory.path().join("3.yaml"));
    let again = format!("--out={}", directory.path().join("1.yaml").display());
    assert_eq!(host.run(&["enroll", "--version=0.165", &again]).code, 4);
    let (mut one, mut two) = (Script::new("one"), Script::new("two"));
    await_status(opamp, &first, &mut one, 200).await;
    await_status(opamp, &second, &mut two, 200).await;
    let detail = admin.json(&["agents", "get", "one"]);
    assert_eq!(detail["token"], first_name);
    assert_eq!(detail["token_labels"]["env"], "prod");
    let issued = admin.ok(&["audit", "list", "--action=credential.issue", "-o", "json"]);
    assert!(issued.contains(&first_name), "{issued}");

    // Neither secret does the other's job, and one host cannot speak for another.
    await_status(opamp, &token, &mut Script::new("direct"), 401).await;
    assert_eq!(cli.with_token(&first).run(&["whoami"]).code, 6);
    let mut http = Http::connect_with_token(opamp, &second).await;
    let reply = http.post(&one.full().encode_to_vec()).await.message();
    let error = reply.error_response.unwrap().error_message;
    assert!(error.contains("enrolled with token"), "{error}");

    admin.ok(&["tokens", "rotate", "hosts", "--overlap=0s"]);
    let (mut socket, upgraded) =
        Ws::upgrade(opamp, &format!("Authorization: Bearer {first}\r\n")).await;
    assert_eq!(upgraded.status, 101);
    admin.ok(&["tokens", "revoke-credential", "--agent=one"]);
    admin.ok(&["tokens", "revoke-credential", &third_name]);
    await_status(opamp, &first, &mut one, 401).await;
    await_status(opamp, &third, &mut one, 401).await;
    await_status(opamp, &second, &mut two, 200).await;
    let refused = host.run(&["enroll", "--version=0.165", &again, "--force"]);
    assert_eq!(refused.code, 6, "{refused:?}");
    assert_eq!(socket.closed().await, POLICY_VIOLATION);

    admin.ok(&["tokens", "revoke", "hosts"]);
    await_status(opamp, &second, &mut two, 401).await;
    let namesake = cli.with_token(admin.ok(&create).trim());
    let (_, fresh) = enroll(&namesake, &directory.path().join("4.yaml"));
    await_status(opamp, &fresh, &mut Script::new("four"), 200).await;
    await_status(opamp, &second, &mut two, 401).await;
}

#[tokio::test]
async fn a_server_issues_and_revokes_credentials() {
    let (server, admin) = secured();
    enroll_and_revoke(&server.cli(), &admin, server.opamp).await;
}

#[tokio::test]
async fn a_cluster_issues_and_revokes_credentials() {
    let (cluster, admin) = secured_cluster("credentials");
    enroll_and_revoke(&cluster.cli(), &admin, cluster.opamp()).await;
}
