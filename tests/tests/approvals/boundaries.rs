//! A team's boundary, a freeze, an approval and a pin cannot be circumvented.

mod approvers;
mod authority;
mod evidence;
mod labels;
mod moves;
mod pins;
mod secrets;
mod starts;

use std::net::SocketAddr;

use proto::opamp::{AgentDisconnect, RemoteConfigStatuses};
use serde_json::Value;
use system_tests::cli::Cli;
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw::{Http, Script, config_status, offer};
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

/// Runs a command whose arguments contain no spaces.
#[track_caller]
fn ok(cli: &Cli, command: &str) -> String {
    let output = cli.ok(&command.split(' ').collect::<Vec<_>>());
    output.trim().to_owned()
}

#[track_caller]
fn json(cli: &Cli, command: &str) -> Value {
    cli.json(&command.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn assert_refused(cli: &Cli, command: &str, reason: &str) {
    let output = cli.run(&command.split(' ').collect::<Vec<_>>());
    let said = format!("{} {}", output.stdout, output.stderr);
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.code != 0 && said.contains(reason), "{output:?}");
}

#[track_caller]
fn assert_says(cli: &Cli, command: &str, part: &str) {
    let said = ok(cli, command);
    assert!(said.contains(part), "{command}: {said}");
}

/// An agent that checks in when it is told to, and applies every offer.
struct Host {
    script: Script,
    token: String,
    opamp: SocketAddr,
    /// The hash of its config.
    runs: Vec<u8>,
    offers: usize,
    /// The error with which it rejects every offer instead.
    rejects: Option<String>,
}

impl Host {
    fn new(script: Script, token: &str, opamp: SocketAddr) -> Self {
        Host {
            script,
            token: token.to_owned(),
            opamp,
            runs: vec![],
            offers: 0,
            rejects: None,
        }
    }

    async fn check_in(&mut self) {
        let mut http = Http::connect_with_token(self.opamp, &self.token).await;
        let mut message = self.script.full();
        if !self.runs.is_empty() && self.rejects.is_none() {
            let applied = config_status(&self.runs, RemoteConfigStatuses::Applied, "");
            message.remote_config_status = Some(applied);
        }
        let body = prost::Message::encode_to_vec(&message);
        let reply = eventually(SOON, "a response", async || {
            let reply = http.post(&body).await;
            holds(reply.status == 200, reply.status).map(|()| reply.message())
        });
        if let Some((hash, _)) = offer(&reply.await) {
            if let Some(error) = &self.rejects {
                let failed = self
                    .script
                    .status(&hash, RemoteConfigStatuses::Failed, error);
                return drop(http.ask(&failed).await);
            }
            let applied = self.script.status(&hash, RemoteConfigStatuses::Applied, "");
            http.ask(&applied).await;
            self.runs = hash;
            self.offers += 1;
        }
    }

    async fn leave(&mut self) {
        let mut goodbye = self.script.bare();
        goodbye.agent_disconnect = Some(AgentDisconnect {});
        let mut http = Http::connect_with_token(self.opamp, &self.token).await;
        http.ask(&goodbye).await;
    }

    /// Checks in until the API shows the agent with this value.
    async fn until(&mut self, cli: &Cli, field: &str, value: impl Into<Value>) {
        let value = value.into();
        eventually(SOON, &format!("{field} {value}"), async || {
            self.check_in().await;
            let seen = json(cli, &format!("agents get {}", self.script.uid()));
            holds(seen["agent"][field] == value, &seen["agent"])
        })
        .await;
    }
}

/// Has the hosts check in until the family's rollout is complete.
async fn complete(cli: &Cli, family: &str, hosts: &mut [Host]) {
    rollout_until(cli, family, hosts, |it| it.state_name() == "completed").await;
}

/// Has the hosts check in until the family's rollout is as wanted, and returns it.
async fn rollout_until(
    cli: &Cli,
    family: &str,
    hosts: &mut [Host],
    is: impl Fn(&Value) -> bool,
) -> Value {
    eventually(SOON, "the rollout to change", async || {
        for host in &mut *hosts {
            host.check_in().await;
        }
        let seen = json(cli, &format!("rollout get {family}"));
        holds(is(&seen), &seen).map(|()| seen)
    })
    .await
}

/// A family whose config contains `marker`. A name that is a team's makes it that team's family.
fn manifest(name: &str, precedence: i64, selector: &str, marker: &str) -> String {
    let yaml = family(name, precedence, &[role("main", selector, &config(marker))]);
    yaml.replace("owner: tests", &format!("owner: {name}"))
}

/// A server that requires tokens and has the plan `now`.
struct Site {
    server: Server,
    admin: Cli,
}

impl Site {
    fn start() -> Self {
        let server = Server::start(&["--require-tokens"]);
        let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
        let admin = server.cli().with_token(token.trim());
        let site = Site { server, admin };
        site.apply(
            &site.admin,
            &plan("now", &["size: 1, soak: 0s", "size: 100%"], ""),
        );
        site
    }

    fn apply(&self, cli: &Cli, yaml: &str) {
        cli.apply(&self.server.write("manifest.yaml", yaml));
    }

    /// An operator whose token is named after its role, such as `editor` or `editor@web`.
    fn operator(&self, grant: &str) -> Cli {
        let role = grant.replace('@', " --team ");
        issue(&self.admin, &grant.replace('@', "-"), &role)
    }

    /// Connected agents of one team.
    async fn hosts<const N: usize>(&self, team: &str, names: [&str; N]) -> [Host; N] {
        let token = ok(
            &self.admin,
            &format!("tokens create {team} --label team={team}"),
        );
        let mut hosts = names.map(|name| Host::new(Script::new(name), &token, self.server.opamp));
        for host in &mut hosts {
            host.check_in().await;
        }
        hosts
    }
}

fn issue(admin: &Cli, name: &str, role: &str) -> Cli {
    let create = format!("tokens create {name} --kind operator --role {role}");
    admin.with_token(&ok(admin, &create))
}

async fn roll_out(cli: &Cli, family: &str, hosts: &mut [Host]) {
    ok(cli, &format!("rollout start {family} --plan now --yes"));
    complete(cli, family, hosts).await;
}
