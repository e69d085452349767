//! Roles limited to teams, and agent credentials. Single sign-on needs a provider, and is tested in `console/e2e`.

mod credentials;
mod every_rpc;
mod secrets;
mod teams;

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};

use proto::opamp::RemoteConfigStatuses;
use serde_json::{Value, json};
use system_tests::by_hand::{ByHand, node};
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw::{Http, Script, offer};
use system_tests::server::{Server, binary, free_address};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, eventually_blocking, holds};

/// One caller of the JSON API.
#[derive(Clone)]
struct Caller {
    api: SocketAddr,
    token: String,
}

/// A response whose body is read on demand, since a stream may never end.
struct Reply {
    status: u16,
    body: BufReader<TcpStream>,
}

impl Reply {
    /// The message, or the first one of a stream.
    fn text(mut self) -> String {
        let mut line = String::new();
        self.body.read_line(&mut line).unwrap();
        line
    }
}

impl Caller {
    fn request(&self, line: &str, body: &str) -> Reply {
        let mut stream = TcpStream::connect(self.api).unwrap();
        stream.set_read_timeout(Some(SOON)).unwrap();
        let (token, length) = (&self.token, body.len());
        let request = format!(
            "{line} HTTP/1.0\r\nhost: localhost\r\nauthorization: Bearer {token}\r\ncontent-type: application/json\r\n\
             content-length: {length}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).unwrap();
        let mut body = BufReader::new(stream);
        let lines = (&mut body).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        let status = head[0].split(' ').nth(1).unwrap().parse().unwrap();
        Reply { status, body }
    }

    fn call(&self, method: &str, request: &Value) -> Reply {
        self.request(&format!("POST /muster.v1.{method}"), &request.to_string())
    }

    #[track_caller]
    fn ok(&self, method: &str, request: &Value) -> Value {
        let reply = self.call(method, request);
        let (status, text) = (reply.status, reply.text());
        assert_eq!(status, 200, "{method}: {text}");
        serde_json::from_str(&text).unwrap()
    }

    #[track_caller]
    fn is_denied(&self, method: &str, request: &Value, why: &str) {
        let reply = self.call(method, request);
        let (status, text) = (reply.status, reply.text());
        assert!(status == 403 && text.contains(why), "{method}: {text}");
    }

    fn secret(&self, token: &Value) -> String {
        let created = self.ok("AdminService/CreateToken", token);
        created["secret"].as_str().unwrap().to_owned()
    }

    /// A new operator with a role such as `editor` or `editor@alpha`.
    fn with_role(&self, grant: &str) -> Caller {
        let field = if grant.contains('@') {
            "teamRole"
        } else {
            "role"
        };
        let token = json!({"name": grant.replace('@', "-"), "kind": "operator", field: grant});
        let caller = Caller {
            api: self.api,
            token: self.secret(&token),
        };
        caller.await_gateway();
        caller
    }

    fn await_gateway(&self) {
        eventually_blocking(SOON, "the gateway to know the token", || {
            let status = self.call("AdminService/GetCaller", &json!({})).status;
            holds(status == 200, status)
        });
    }
}

fn secured() -> (Server, Caller) {
    let server = Server::start(&["--require-tokens"]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = Caller {
        api: server.api,
        token: token.trim().to_owned(),
    };
    (server, admin)
}

/// One node and one gateway.
fn secured_cluster(name: &str) -> (ByHand, Caller) {
    let mut cluster = ByHand::new(name);
    let at = free_address();
    cluster.found_behind(&binary(), &[at], &[at], &["--require-tokens"]);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    cluster.has_logged(&node(1), SOON, &["admin.token"]);
    let token = std::fs::read_to_string(cluster.path(&node(1)).join("admin.token")).unwrap();
    let admin = Caller {
        api: cluster.api(),
        token: token.trim().to_owned(),
    };
    admin.await_gateway();
    (cluster, admin)
}

fn manifest(name: &str, owner: &str, precedence: i64, selector: &str) -> String {
    let yaml = family(name, precedence, &[role("agent", selector, &config(name))]);
    yaml.replace("owner: tests", &format!("owner: {owner}"))
}

fn apply(yaml: &str) -> Value {
    json!({"manifests": [{"yaml": yaml}]})
}

/// A team with an agent, a family, a completed rollout, a preview, a pin and a freeze, all named after it.
struct Team {
    name: &'static str,
    manifest: String,
    rollout: Value,
    preview: Value,
}

impl Team {
    async fn new(admin: &Caller, opamp: SocketAddr, name: &'static str, precedence: i64) -> Team {
        let token = admin.secret(&json!({"name": name, "kind": "agent", "labels": {"team": name}}));
        // Whatever an agent says about itself, its token's label decides.
        let mut agent = Script::new(name).with("team", "alpha");
        let mut http = Http::connect_with_token(opamp, &token).await;
        eventually(SOON, "the agent to register", async || {
            let body = prost::Message::encode_to_vec(&agent.full());
            let status = http.post(&body).await.status;
            holds(status == 200, status)
        })
        .await;
        let manifest = manifest(name, name, precedence, &format!("label:team = {name}"));
        let all = plan("all", &["size: 100%"], "");
        admin.ok(
            "FamilyService/Apply",
            &apply(&format!("{manifest}---\n{all}")),
        );
        let start = json!({"family": name, "plan": "all"});
        let preview = admin.ok("FamilyService/Preview", &start)["id"].take();
        let rollout = admin.ok("RolloutService/StartRollout", &start)["id"].take();
        eventually(SOON, "the rollout to complete", async || {
            if let Some((hash, _)) = offer(&http.ask(&agent.full()).await) {
                let applied = agent.status(&hash, RemoteConfigStatuses::Applied, "");
                http.ask(&applied).await;
            }
            let seen = admin.ok("RolloutService/GetRollout", &json!({"id": rollout}));
            holds(seen.state_name() == "completed", seen)
        })
        .await;
        let now = std::time::UNIX_EPOCH.elapsed().unwrap();
        let until = (now.as_secs() + 3600) * 1000;
        let pin =
            json!({"name": name, "family": name, "agent": name, "reason": "r", "untilMs": until});
        admin.ok("GovernanceService/SetPin", &pin);
        let freeze = json!({"name": name, "families": [name], "reason": "r", "untilMs": until});
        admin.ok("GovernanceService/SetFreeze", &freeze);
        Team {
            name,
            manifest,
            rollout,
            preview,
        }
    }
}
