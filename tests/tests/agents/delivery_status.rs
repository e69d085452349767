//! Every view of the fleet shows the same delivery status.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::cli::Cli;
use system_tests::raw::{Http, STARTED_NANOS, Script, effective};
use system_tests::server::{Server, get};
use system_tests::wait::{SOON, eventually, holds};

use crate::operations::notifications::Receiver;

const MINUTES: u64 = 8;
/// On the server's clock. An export stays current for two and a half intervals, which must cover all the views.
const LAST_INTERVAL: Duration = Duration::from_secs(20);
/// What each agent's `otlp` receiver takes in a minute, in requests of 50 records.
const RECORDS: u64 = 4_500;
const REQUEST: u64 = 50;

/// Each agent with its state, its health in a list, and a part of the sentence about it.
const EXPECTED: [(&str, &str, &str, &str); 7] = [
    ("bursts", "LOSING", "losing data", "dropped 11,250 records"),
    (
        "dies",
        "SOURCE_STOPPED",
        "source stopped",
        "file_log (logs) has been silent",
    ),
    ("fine", "FLOWING", "healthy", "flowing"),
    (
        "rejected",
        "LOSING",
        "losing data",
        "at least 36,000 records rejected",
    ),
    (
        "slow",
        "BACKLOG",
        "backlog",
        "about 24,000 records in its queue",
    ),
    ("sparse", "FLOWING", "healthy", "flowing"),
    ("trickle", "LOSING", "losing data", "dropped 32 records"),
];

/// A collector's counters.
#[derive(Default)]
struct Totals {
    otlp: u64,
    file_log: u64,
    sent: u64,
    failed: u64,
    queued_requests: u64,
}

impl Totals {
    fn add_minute(&mut self, agent: &str, minute: u64) {
        let from_file = match (agent, minute) {
            ("dies", ..=3) => 1_080,
            ("sparse", 1 | 3) => 3,
            _ => 0,
        };
        let failed = match agent {
            "trickle" => 4,
            "bursts" if minute % 3 == 1 => 3_750,
            _ => 0,
        };
        let queued = if agent == "slow" { 3_000 } else { 0 };

        self.otlp += RECORDS;
        self.file_log += from_file;
        self.sent += RECORDS + from_file - failed - queued;
        self.failed += failed;
        self.queued_requests += queued / REQUEST;
    }
}

// Just enough protobuf for OTLP.

fn nested(number: u32, parts: &[Vec<u8>]) -> Vec<u8> {
    let mut field = Vec::new();
    prost::encoding::bytes::encode(number, &parts.concat(), &mut field);
    field
}

fn text(number: u32, text: &str) -> Vec<u8> {
    nested(number, &[text.into()])
}

fn fixed(number: u32, value: u64) -> Vec<u8> {
    let mut field = Vec::new();
    prost::encoding::fixed64::encode(number, &value, &mut field);
    field
}

fn varint(number: u32, value: u64) -> Vec<u8> {
    let mut field = Vec::new();
    prost::encoding::uint64::encode(number, &value, &mut field);
    field
}

fn attribute(number: u32, key: &str, value: &str) -> Vec<u8> {
    nested(number, &[text(1, key), nested(2, &[text(1, value)])])
}

/// An export request of metrics or logs, which have the same frame.
fn request(agent: &Script, of_scope: &[Vec<u8>]) -> Vec<u8> {
    let resource = nested(1, &[attribute(1, "service.instance.id", &agent.uid())]);
    nested(1, &[resource, nested(2, of_scope)])
}

fn metrics(agent: &Script, totals: &Totals, minute: u64) -> Vec<u8> {
    let now_nanos = STARTED_NANOS + minute * 60_000_000_000;
    let metric = |name: &str, labels: &[(&str, &str)], value: u64| {
        let mut point = vec![
            fixed(2, STARTED_NANOS),
            fixed(3, now_nanos),
            fixed(6, value),
        ];
        point.extend(labels.iter().map(|(key, it)| attribute(7, key, it)));
        let cumulative_sum = nested(7, &[nested(1, &point), varint(2, 2)]);
        nested(2, &[text(1, &format!("otelcol_{name}")), cumulative_sum])
    };

    let exporter = [("exporter", "otlp_http"), ("data_type", "logs")];
    let accepted = |id, value| metric("receiver_accepted_log_records", &[("receiver", id)], value);
    let mut all = vec![
        metric("process_uptime", &[], minute * 60),
        accepted("otlp", totals.otlp),
        metric("exporter_sent_log_records", &exporter[..1], totals.sent),
        metric(
            "exporter_send_failed_log_records",
            &exporter[..1],
            totals.failed,
        ),
        metric("exporter_queue_size", &exporter, totals.queued_requests),
        metric("exporter_queue_capacity", &exporter, 1_000),
    ];
    all.extend((totals.file_log > 0).then(|| accepted("file_log", totals.file_log)));
    request(agent, &all)
}

/// What an exporter logs when a partial success rejects a minute's records.
fn rejection(agent: &Script, minute: u64) -> Vec<u8> {
    const WARN: u64 = 13;
    let scope = [
        attribute(3, "otelcol.component.kind", "exporter"),
        attribute(3, "otelcol.component.id", "otlp_http"),
    ];
    let dropped = [
        text(1, "dropped_log_records"),
        nested(2, &[varint(3, RECORDS)]),
    ];
    let record = [
        fixed(1, STARTED_NANOS + minute * 60_000_000_000 - 1),
        varint(2, WARN),
        nested(5, &[text(1, "Partial success response")]),
        nested(6, &dropped),
    ];
    request(agent, &[nested(1, &scope), nested(2, &record)])
}

async fn enrol(http: &mut Http, name: &str) -> Script {
    let mut agent = Script::new(name);
    let mut message = agent.full();
    message.effective_config = Some(effective(&format!(
        "receivers: {{otlp: {{protocols: {{http: {{}}}}}}, file_log: {{include: [/var/log/app.log]}}}}\n\
         exporters: {{otlp_http: {{endpoint: 'https://{name}.example'}}}}\n\
         service: {{pipelines: {{logs: {{receivers: [otlp, file_log], exporters: [otlp_http]}}}}}}\n"
    )));
    assert_eq!(http.ask(&message).await.error_response, None);
    agent
}

/// The server may close a connection after one export.
async fn post(server: &Server, path: &str, export: &[u8]) {
    let mut http = Http::connect(server.opamp).await;
    assert_eq!(http.post_to(path, export).await.status, 200);
}

async fn until_metric(api: SocketAddr, series: &str, expected: u64) {
    eventually(SOON, series, async || {
        let (_, page) = get(api, "/metrics").unwrap();
        let value = page.lines().find_map(|line| line.strip_prefix(series));
        let value = value.map(|it| it.trim().parse::<u64>().unwrap());
        holds(value == Some(expected), value)
    })
    .await;
}

/// The collectors' clocks advance by a minute with each round.
async fn run_collectors(server: &Server) {
    let mut http = Http::connect(server.opamp).await;
    let mut agents = Vec::new();
    for (name, ..) in EXPECTED {
        agents.push((name, enrol(&mut http, name).await, Totals::default()));
    }

    for minute in 1..=MINUTES {
        if minute == MINUTES {
            tokio::time::sleep(LAST_INTERVAL).await;
        }
        for (name, agent, totals) in &mut agents {
            if *name == "rejected" {
                let logged = rejection(agent, minute);
                post(server, "/v1/logs", &logged).await;
            }
            totals.add_minute(name, minute);
            let export = metrics(agent, totals, minute);
            post(server, "/v1/metrics", &export).await;
        }
        let accepted = r#"muster_usage_samples_total{outcome="accepted"}"#;
        until_metric(server.api, accepted, minute * agents.len() as u64).await;
    }
}

fn named<'a>(items: &'a Value, name: &str) -> &'a Value {
    let mut items = items.as_array().unwrap().iter();
    let found = items.find(|it| it["name"].as_str().unwrap().starts_with(name));
    found.unwrap_or_else(|| panic!("{name} is missing"))
}

fn assert_each_agent(cli: &Cli) {
    let [list, top] = ["list", "top"].map(|it| cli.json(&["agents", it])["agents"].take());
    let table = cli.ok(&["agents", "list"]);

    for (name, state, health, sentence) in EXPECTED {
        let status = &named(&list, name)["delivery_status"];
        assert_eq!(
            status["state"],
            format!("DELIVERY_STATE_{state}"),
            "{name}: {status}"
        );
        assert_eq!(&named(&top, name)["delivery_status"], status, "{name}");

        let row = table.lines().find(|it| it.starts_with(name)).unwrap();
        assert!(row.contains(health), "{row}");
        let shown = cli.ok(&["agents", "get", name]);
        let line = shown.lines().find(|it| it.starts_with("Delivery"));
        assert!(line.is_some_and(|it| it.contains(sentence)), "{shown}");
    }

    let condition = named(&list, "trickle")["conditions"][0].as_str().unwrap();
    assert!(
        condition.starts_with("losing data: exporter otlp_http (logs) dropped 32 records"),
        "{condition}"
    );
}

fn assert_filters(cli: &Cli) {
    for (state, expected) in [
        ("losing data", &["bursts", "rejected", "trickle"][..]),
        ("backlog", &["slow"]),
        ("source stopped", &["dies"]),
    ] {
        let listed = cli.json(&["agents", "list", "--state", state]);
        let agents = listed["agents"].as_array().unwrap().iter();
        let names = Vec::from_iter(agents.map(|it| it["name"].as_str().unwrap()));
        assert_eq!(names, expected, "{state}");
    }
}

fn assert_map(cli: &Cli) {
    let nodes = cli.json(&["flows"])["nodes"].take();
    for (node, expected) in [
        ("no family", [3, 1, 1]),
        ("file_log", [0, 0, 1]),
        ("otlp", [0, 0, 0]),
        ("fine.example", [0, 0, 0]),
        ("bursts.example", [1, 0, 0]),
        ("rejected.example", [1, 0, 0]),
        ("trickle.example", [1, 0, 0]),
        ("slow.example", [0, 1, 0]),
    ] {
        let traffic = &named(&nodes, node)["traffic"];
        let counts = ["losing", "backlog", "source_stopped"].map(|it| traffic[it].clone());
        assert_eq!(counts, expected.map(Value::from), "{node}");
    }
}

async fn assert_summary(api: SocketAddr) {
    use proto::api::agent_service_client::AgentServiceClient;
    use proto::api::{DeliveryState::*, GetFleetSummaryRequest};

    let mut client = AgentServiceClient::connect(format!("http://{api}"))
        .await
        .unwrap();
    for (selector, states, conditions) in [
        (
            "",
            &[(Flowing, 2), (SourceStopped, 1), (Backlog, 1), (Losing, 3)][..],
            &[("backlog", 1), ("losing data", 3), ("source stopped", 1)][..],
        ),
        (
            "host.name in (fine, slow)",
            &[(Flowing, 1), (Backlog, 1)],
            &[("backlog", 1)],
        ),
    ] {
        let request = GetFleetSummaryRequest {
            selector: selector.to_owned(),
        };
        let summary = client
            .get_fleet_summary(request)
            .await
            .unwrap()
            .into_inner();

        let counted = summary.delivery.iter().map(|it| (it.state(), it.agents));
        assert_eq!(Vec::from_iter(counted), states, "{selector}");
        let counted = summary.conditions.iter().map(|it| (&*it.filter, it.agents));
        assert_eq!(Vec::from_iter(counted), conditions, "{selector}");
        assert_eq!(summary.agents, states.iter().map(|it| it.1).sum::<u64>());
    }
}

async fn assert_notifications(receiver: &Receiver, cli: &Cli) {
    receiver.add(cli, "pager", &["--events", "data.lost,source.stopped"]);
    let events = receiver.until("pager", 200, 2).await;
    let item = |kind: &str| {
        let mut events = events.iter().map(|it| it.json());
        let mut event = events.find(|it| it["type"] == kind).unwrap();
        assert_eq!(event["data"]["count"], 1, "{event}");
        event["data"]["items"][0].take()
    };

    let lost = item("data.lost");
    let mut examples = lost["examples"].as_array().unwrap().clone();
    let first = EXPECTED.iter().find(|it| examples[0] == it.0).unwrap();
    assert!(lost["detail"].as_str().unwrap().contains(first.3), "{lost}");
    examples.sort_by_key(Value::to_string);
    assert_eq!(examples, ["bursts", "rejected", "trickle"]);

    let stopped = item("source.stopped");
    assert_eq!(
        json!([stopped["agents"], stopped["examples"], stopped["component"]]),
        json!([1, ["dies"], "receiver file_log (logs)"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn all_views_agree_on_five_backends_a_dead_source_and_a_sparse_one() {
    let receiver = Receiver::start(200).await;
    let server = Server::start(&["--webhook-hosts", &receiver.host, "--agent-interval=1m"]);
    let cli = server.cli();
    run_collectors(&server).await;

    for (state, agents) in [
        ("losing", 3),
        ("backlog", 1),
        ("source_stopped", 1),
        ("flowing", 2),
        ("idle", 0),
        ("unknown", 0),
    ] {
        let series = format!(r#"muster_agents_delivery{{state="{state}"}}"#);
        until_metric(server.api, &series, agents).await;
    }
    assert_each_agent(&cli);
    assert_filters(&cli);
    assert_map(&cli);
    assert_summary(server.api).await;
    assert_notifications(&receiver, &cli).await;
}
