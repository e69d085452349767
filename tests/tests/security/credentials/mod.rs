//! Tokens, approvals, idempotency keys, secrets and the lifetime of agent records.

mod approvals;
mod idempotency;
mod local_users;
mod probes;
mod records;
mod roles;
mod secrets;
mod startup;
mod tokens;

use proto::opamp::AgentDisconnect;
use system_tests::cli::Cli;
use system_tests::raw::{Http, Script};
use system_tests::server::Server;

/// Runs a command whose arguments contain no spaces, and returns its trimmed output.
fn ok(cli: &Cli, command: &str) -> String {
    cli.ok(&command.split(' ').collect::<Vec<_>>())
        .trim()
        .to_owned()
}

#[track_caller]
fn assert_refused(cli: &Cli, command: &str, reason: &str) {
    let output = cli.run(&command.split(' ').collect::<Vec<_>>());
    assert!(
        output.code != 0 && output.stderr.contains(reason),
        "{output:?}"
    );
}

/// A server that requires tokens, and its first admin.
fn secured() -> (Server, Cli) {
    let server = Server::start(&["--require-tokens"]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(token.trim());
    (server, admin)
}

/// An operator whose token is named after its role.
fn operator(admin: &Cli, role: &str) -> Cli {
    admin.with_token(&ok(
        admin,
        &format!("tokens create {role} --kind operator --role {role}"),
    ))
}

async fn enrol(server: &Server, mut agent: Script) -> Script {
    Http::connect(server.opamp).await.ask(&agent.full()).await;
    agent
}

async fn leave(server: &Server, mut agent: Script) -> Script {
    let mut goodbye = agent.full();
    goodbye.agent_disconnect = Some(AgentDisconnect {});
    Http::connect(server.opamp).await.ask(&goodbye).await;
    agent
}
