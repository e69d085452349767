//! What real collectors log when they cannot deliver, and what Muster keeps of it.

use std::net::TcpListener;
use std::time::Instant;

use serde_json::{Value, json};
use system_tests::server::{Server, free_address, get};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually_blocking, holds};

use crate::counts::contains;
use crate::fleet::{ROLLOUT, ended};
use crate::flow::{backend, backend_with_body, flows};
use crate::host::{Host, deliver, spec, text};
use crate::logs::Stream;
use crate::site::Site;

const FAMILY: &str = "web";

/// Its logs go to a file and to these exporters, and pass `statement` first.
fn family(exporters: &[(&str, String)], statement: &str) -> Value {
    let settings = |(name, url): &(&str, String)| {
        let retry = json!({"initial_interval": "1s", "max_interval": "1s"});
        (
            format!("otlphttp/{name}"),
            json!({"logs_endpoint": url, "retry_on_failure": retry}),
        )
    };
    let exporters: serde_json::Map<_, _> = exporters.iter().map(settings).collect();
    let ids: Vec<&str> = exporters
        .keys()
        .map(String::as_str)
        .chain(["file"])
        .collect();
    let config = json!({
        "processors": {"transform": {"error_mode": "ignore", "log_statements": [statement]}},
        "exporters": exporters,
        "service": {"pipelines": {"logs": {"processors": ["transform"], "exporters": ids}}},
    });
    let mut spec = spec(FAMILY, 1, &[&config.to_string()]);
    spec["telemetry"]["errors"] = true.into();
    spec
}

const HARMLESS: &str = r#"set(log.severity_text, "INFO")"#;

fn url(status: u16) -> String {
    format!("http://{}/v1/logs", backend(status))
}

/// A protobuf field that holds a short string or message.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    [
        &[number << 3 | 2, u8::try_from(content.len()).unwrap()],
        content,
    ]
    .concat()
}

/// Each error as `component: cause`, without the warnings.
fn causes(errors: &Value) -> Vec<String> {
    let errors = errors
        .as_array()
        .unwrap()
        .iter()
        .filter(|it| it["warning"] == false);
    let text = |it: &Value| {
        format!(
            "{}: {}",
            it["component"].as_str().unwrap(),
            it["cause"].as_str().unwrap()
        )
    };
    let mut causes: Vec<String> = errors.map(text).collect();
    causes.sort();
    causes.dedup();
    causes
}

#[track_caller]
fn until_listed(site: &Site, expected: &[&str]) -> Value {
    eventually_blocking(SOON, "the errors", || {
        let errors = site.cli.json(&["agents", "errors"])["collector_errors"].take();
        holds(causes(&errors) == expected, &errors).map(|()| errors)
    })
}

#[test]
fn each_cause_shows_in_the_list_on_the_agent_and_beside_the_gate_until_it_is_repaired() {
    let site = Site::start();
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let certificate = site.file("backend.pem", &made.cert.pem());
    let key = site.file("backend.key", &made.signing_key.serialize_pem());
    let untrusted = Server::start(&[
        "--require-tokens",
        "--tls-cert",
        &certificate,
        "--tls-key",
        &key,
    ]);
    let [host] = Host::start(&site, [("web-1", None)]);
    let working = ["key", "port", "tls"].map(|name| (name, url(200)));
    deliver(&site, &[(FAMILY, family(&working, HARMLESS))]);
    let _traffic = Stream::start([(host.supervisor.name.clone(), host.supervisor.otlp)]);
    flows(&site.cli, "web-1");

    let broken = [
        ("key", url(401)),
        ("port", format!("http://{}/v1/logs", free_address())),
        ("tls", format!("https://{}/v1/logs", untrusted.opamp)),
    ];
    let expected = [
        "otlphttp/key: HTTP 401",
        "otlphttp/port: connection refused",
        "otlphttp/tls: untrusted certificate",
    ];
    let plan = "apiVersion: muster/v1\nkind: Plan\nmetadata: {name: hold}\nspec: {onStop: hold, waves: [{size: 100%, soak: 1s}]}";
    site.cli.ok(&["apply", "-f", &site.file("hold.yaml", plan)]);
    site.store(FAMILY, &family(&broken, HARMLESS));
    let began = Instant::now();
    site.cli
        .ok(&["rollout", "start", FAMILY, "--plan", "hold", "--yes"]);
    until_listed(&site, &expected);
    println!(
        "listed {:?} after the start of the rollout",
        began.elapsed()
    );
    assert_eq!(causes(&site.agent("web-1")["collector_errors"]), expected);
    assert_eq!(
        ended(&site.cli, &["rollout", "watch", FAMILY])
            .rollout
            .state_name(),
        "halted"
    );
    eventually_blocking(SOON, "the agent to lose data", || {
        let list = site.cli.ok(&["agents", "list", "--state", "losing data"]);
        holds(list.contains("web-1") && list.contains("losing data"), list)
    });
    println!("{}", site.cli.ok(&["agents", "errors"]));

    site.cli
        .ok(&["rollout", "rollback", FAMILY, "--reason", "test"]);
    eventually_blocking(ROLLOUT, "the repair", || {
        let detail = site.agent("web-1");
        // The loss is still recent, but has ended.
        let conditions = detail["agent"]["conditions"].as_array().unwrap();
        let has_ended = |it: &Value| it.as_str().unwrap().contains(", and none for ");
        let is_well = causes(&detail["collector_errors"]).is_empty()
            && conditions.len() == 1
            && conditions.iter().all(has_ended);
        holds(
            is_well && detail["agent"].state_name() == "converged",
            json!([detail["agent"], detail["collector_errors"]]),
        )
    });
    until_listed(&site, &[]);
    let rollout = site.cli.json(&["rollout", "get", FAMILY]);
    assert_eq!(
        causes(&rollout["roles"][0]["waves"][0]["evidence"]["flow"]["errors"]),
        expected
    );
    let shown = site.cli.ok(&["rollout", "get", FAMILY]);
    assert!(
        shown.contains("exporter otlphttp/key, HTTP 401, since "),
        "{shown}"
    );
}

#[test]
fn data_and_secrets_that_a_log_quotes_leave_no_trace() {
    const EMAIL: &str = "kim.lee@corp.example.org";
    const EMPLOYEE: &str = "EMP-KIMLEE";
    let secret = format!("k{}", uuid::Uuid::now_v7().simple()).replace(char::is_numeric, "z");
    let site = Site::start();
    let [host] = Host::start(&site, [("web-1", None)]);
    let overlay = "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: staff}\n\
        spec: {sensitive: {action: count, patterns: [{name: employee, regex: 'EMP-[A-Z]{6}', examples: [EMP-ABCDEF]}]}}";
    site.cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", overlay)]);
    ended(
        &site.cli,
        &[
            "rollout",
            "start",
            "overlay/staff",
            "--plan",
            "canary",
            "--yes",
            "--wait",
        ],
    )
    .completed();

    let echo = field(2, format!("bad record: {EMAIL} is {EMPLOYEE}").as_bytes());
    let partly = field(1, &[&[0x08, 3], &echo[..]].concat());
    let exporters = [
        (
            "echo",
            format!("http://{}/v1/logs", backend_with_body(400, echo)),
        ),
        (
            "partly",
            format!("http://{}/v1/logs", backend_with_body(200, partly)),
        ),
        (
            "url",
            format!("http://{}/v1/logs?api_key={secret}", free_address()),
        ),
    ];
    let statement = r#"set(log.time, Time(log.body, "%Y-%m-%d"))"#;
    deliver(&site, &[(FAMILY, family(&exporters, statement))]);
    host.exports(vec![
        json!({"body": text(&format!("{EMAIL} is {EMPLOYEE}"))}),
    ]);
    let expected = [
        "otlphttp/echo: HTTP 400",
        "otlphttp/partly: partly rejected",
        "otlphttp/url: connection refused",
        "transform: ",
    ];
    let errors = until_listed(&site, &expected);
    let partly = errors
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["cause"] == "partly rejected");
    assert_eq!(partly.unwrap()["rejected"], 3);
    assert!(
        errors.to_string().contains("bad record: **** is ****"),
        "{errors:#}"
    );

    // The authored config has the URL's secret, and an admin may read that.
    let mut agent = site.agent("web-1");
    agent["delivered"].take();
    let commands = [
        "agents errors",
        "agents list",
        "audit list",
        "rollout get web",
        "leaks --all",
    ];
    let run = |command: &str| {
        site.cli
            .run(&Vec::from_iter(command.split(' ').chain(["-o", "json"])))
            .stdout
    };
    let (_, metrics) = get(site.server.api, "/metrics").unwrap();
    let shown = commands.map(run).concat() + &agent.to_string() + &metrics + &site.server.log();
    for value in [EMAIL, EMPLOYEE, &secret] {
        assert!(!shown.contains(value), "{value}");
    }
    for value in [EMAIL, EMPLOYEE, "failed to execute statement", "bad record"] {
        assert!(!contains(&site.server.data, value), "{value}");
    }
}

#[test]
fn a_muster_that_hangs_delays_neither_data_nor_a_stop() {
    let site = Site::start();
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let [mut host] = Host::start(&site, [("web-1", None)]);
    let mut spec = family(&[("key", url(401))], HARMLESS);
    // With the default interval nothing is in flight, so the last exports of both signals take their whole time.
    spec["telemetry"] =
        json!({"errors": true, "endpoint": format!("http://{}", hanging.local_addr().unwrap())});
    site.store(FAMILY, &spec);
    site.roll_out(FAMILY);
    eventually_blocking(ROLLOUT, "the config", || {
        let delivery = site.agent("web-1")["delivery"].take();
        holds(delivery["state"] == "applied", delivery)
    });
    assert_eq!(
        host.exports(vec![json!({"body": text("passes")}); 100])
            .len(),
        100
    );
    host.supervisor.stop();
    // The Supervisor kills a collector that has not stopped after 10 s.
    let output = host.supervisor.output();
    assert!(!output.contains("Sending SIGKILL"), "{output}");
}
