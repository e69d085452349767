//! No role can read a secret's value, and a team can use only its own secrets.

use prost_types::DescriptorProto;
use proto::opamp::{AgentToServer, ComponentHealth};
use system_tests::cli::Cli;
use system_tests::raw::effective;

use super::every_rpc::methods;
use super::*;
use crate::operations::notifications::Receiver;

const CONFIG: &str = "
receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}
exporters: {otlp_http: {endpoint: 'https://vendor.example', headers: {x-tenant: '${secret:vendor}'}}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp_http]}}}
";

fn using_secret(team: &str, precedence: i64) -> String {
    let selector = format!("label:team = {team}");
    let yaml = family(team, precedence, &[role("agent", &selector, CONFIG)]);
    yaml.replace("owner: tests", &format!("owner: {team}"))
}

/// Starts a rollout, whose offer the agent answers as `answer` says. Returns its ID once it is in the given state.
async fn roll_out(
    admin: &Caller,
    (agent, http): (&mut Script, &mut Http),
    (name, state): (&str, &str),
    answer: impl Fn(&mut Script, &[u8], String) -> AgentToServer,
) -> Value {
    let id = admin.ok(
        "RolloutService/StartRollout",
        &json!({"family": name, "plan": "all"}),
    )["id"]
        .take();
    eventually(SOON, state, async || {
        if let Some((hash, files)) = offer(&http.ask(&agent.bare()).await) {
            let config = files
                .into_values()
                .find(|it| it.contains("otlp_http"))
                .unwrap();
            http.ask(&answer(agent, &hash, config)).await;
        }
        let seen = admin.ok("RolloutService/GetRollout", &json!({"id": id}));
        holds(seen.state_name() == state, seen)
    })
    .await;
    id
}

/// Requests that name the family and the secret, with each rollout. No change can succeed, because its key is too long.
fn requests(input: &DescriptorProto, rollouts: &[Value]) -> Vec<Value> {
    let request = |name: &str, rollout: &Value| {
        let value = |field: &str| match field {
            "idempotency_key" => Some(json!("k".repeat(1_001))),
            "name" | "family" => Some(json!(name)),
            "uid" | "agent" => Some(json!("host")),
            "uids" => Some(json!(["host"])),
            "id" | "rollout" => Some(rollout.clone()),
            "manifests" => Some(json!([{"yaml": using_secret("alpha", 1)}])),
            _ => None,
        };
        let fields = input.field.iter().map(|it| it.name());
        Value::from_iter(fields.filter_map(|it| Some((it, value(it)?))))
    };
    let names = ["alpha", "secret/vendor"].into_iter();
    let mut all =
        Vec::from_iter(names.flat_map(|name| rollouts.iter().map(move |it| request(name, it))));
    all.dedup();
    all
}

/// What each call and some commands answer, with their names.
fn everything_shown(admin: &Caller, cli: &Cli, mut rollouts: Vec<Value>) -> Vec<(String, String)> {
    let listed = admin.ok("RolloutService/ListRollouts", &json!({"family": "alpha"}));
    rollouts.extend(
        listed["rollouts"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["id"].clone()),
    );
    let mut shown = Vec::new();
    for caller in [
        admin.clone(),
        admin.with_role("viewer"),
        admin.with_role("editor@alpha"),
    ] {
        // The watches without an ID wait for an event, and repeat what the lists have.
        let is_read = |it: &str| {
            !["Backup", "WatchAudit", "WatchEvents", "WatchRollouts"]
                .iter()
                .any(|name| it.ends_with(name))
        };
        for (method, input) in methods().into_iter().filter(|it| is_read(&it.0)) {
            let answers = requests(&input, &rollouts).into_iter();
            shown.extend(answers.map(|it| (method.clone(), caller.call(&method, &it).text())));
        }
    }
    for line in [
        "agents get host -o json",
        "agents history host",
        "errors",
        "audit export",
        "families export alpha",
        "rollout certificate secret/vendor -o json",
    ] {
        shown.push((
            line.to_owned(),
            format!("{:?}", cli.run(&Vec::from_iter(line.split(' ')))),
        ));
    }
    shown
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_a_collector_repeats_is_in_no_answer_log_notification_or_certificate() {
    let receiver = Receiver::start(204).await;
    let server = Server::start(&["--require-tokens", "--webhook-hosts", &receiver.host]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let (api, token) = (server.api, token.trim().to_owned());
    let (cli, admin) = (server.cli().with_token(&token), Caller { api, token });
    receiver.add(&cli, "all", &[]);

    let values = [0; 3].map(|_| format!("k{}", uuid::Uuid::new_v4().simple()));
    let set = |value: &str| {
        let request = json!({"name": "vendor", "value": value, "hosts": ["vendor.example"], "owner": "alpha"});
        admin.ok("SecretService/SetSecret", &request);
    };
    set(&values[0]);
    let manifests = [
        using_secret("alpha", 1),
        plan("all", &["size: 100%"], "hold"),
    ];
    admin.ok("FamilyService/Apply", &apply(&manifests.join("---\n")));

    let hosts =
        admin.secret(&json!({"name": "hosts", "kind": "agent", "labels": {"team": "alpha"}}));
    let (mut agent, mut http) = (
        Script::new("host"),
        Http::connect_with_token(server.opamp, &hosts).await,
    );
    eventually(SOON, "the agent to register", async || {
        let status = http
            .post(&prost::Message::encode_to_vec(&agent.full()))
            .await
            .status;
        holds(status == 200, status)
    })
    .await;

    let applies = |agent: &mut Script, hash: &[u8], config: String| AgentToServer {
        effective_config: Some(effective(&config)),
        ..agent.status(hash, RemoteConfigStatuses::Applied, "")
    };
    let quotes = |agent: &mut Script, hash: &[u8], config: String| {
        let error = format!("invalid header {:?}, after {}", values[2], values[0]);
        let health = ComponentHealth {
            last_error: error.clone(),
            status: error.clone(),
            ..ComponentHealth::default()
        };
        AgentToServer {
            effective_config: Some(effective(&format!(
                "{config}\n# {}\nold: {}\n",
                values[0], values[0]
            ))),
            health: Some(health),
            ..agent.status(hash, RemoteConfigStatuses::Failed, &error)
        }
    };
    let mut rollouts = vec![
        roll_out(
            &admin,
            (&mut agent, &mut http),
            ("alpha", "completed"),
            applies,
        )
        .await,
    ];
    set(&values[1]);
    rollouts.push(
        roll_out(
            &admin,
            (&mut agent, &mut http),
            ("secret/vendor", "completed"),
            applies,
        )
        .await,
    );
    admin.ok(
        "SecretService/RetireSecret",
        &json!({"name": "vendor", "version": 1}),
    );
    set(&values[2]);
    rollouts.push(
        roll_out(
            &admin,
            (&mut agent, &mut http),
            ("secret/vendor", "halted"),
            quotes,
        )
        .await,
    );

    let mut shown = everything_shown(&admin, &cli, rollouts);
    shown.push((
        "notifications".to_owned(),
        format!("{:?}", receiver.until("all", 204, 3).await),
    ));
    shown.push(("the log".to_owned(), server.log()));

    let agent = shown
        .iter()
        .find(|it| it.0 == "agents get host -o json")
        .unwrap();
    assert!(
        agent.1.contains("invalid header") && agent.1.contains("x-tenant"),
        "{agent:?}"
    );
    shown.retain(|(_, text)| values.iter().any(|it| text.contains(it)));
    assert_eq!(shown, []);
}

#[tokio::test]
async fn a_team_uses_and_changes_only_its_own_secrets() {
    let (_server, admin) = secured();
    let (alpha, omega) = (
        admin.with_role("editor@alpha"),
        admin.with_role("editor@omega"),
    );
    let set = json!({"name": "vendor", "value": uuid::Uuid::new_v4().to_string(), "hosts": ["vendor.example"]});
    let uses = |caller: &Caller, team: &str, precedence| {
        caller
            .call(
                "FamilyService/Apply",
                &apply(&using_secret(team, precedence)),
            )
            .status
    };

    assert_eq!(alpha.ok("SecretService/SetSecret", &set)["owner"], "alpha");
    assert_eq!(
        [uses(&alpha, "alpha", 1), uses(&omega, "omega", 2)],
        [200, 400]
    );
    assert_eq!(
        omega.ok("SecretService/ListSecrets", &json!({}))["secrets"],
        json!([])
    );
    for (caller, method, request) in [
        (&omega, "SecretService/SetSecret", set),
        (
            &omega,
            "SecretService/RetireSecret",
            json!({"name": "vendor", "version": 1}),
        ),
        (
            &omega,
            "RolloutService/StartRollout",
            json!({"family": "secret/vendor"}),
        ),
        (
            &alpha,
            "SecretService/SetSecret",
            json!({"name": "vendor", "hosts": ["other.example"]}),
        ),
        (
            &alpha,
            "SecretService/SetSecret",
            json!({"name": "vendor", "shared": true}),
        ),
    ] {
        assert_eq!(
            caller.call(method, &request).status,
            403,
            "{method} {request}"
        );
    }

    admin.ok(
        "SecretService/SetSecret",
        &json!({"name": "vendor", "shared": true}),
    );
    assert_eq!(uses(&omega, "omega", 2), 200);
}
