//! Collectors' own metrics: ingest, top agents, outliers and forwarding.

use std::net::SocketAddr;
use std::time::Duration;

use muster_loadtest::identity::Identity;
use muster_loadtest::telemetry::{Condition, Meter, PATH, Pipelines, logs, unix_time};
use muster_loadtest::transport::Endpoint;
use muster_loadtest::{Behaviour, bench};
use prost::Message;
use proto::api::usage_service_client::UsageServiceClient;
use proto::api::{
    AgentUsage, BatchGetAgentUsageRequest, GetAgentUsageRequest, ListTopAgentsRequest,
    NoUsageReason, UsageMetric,
};
use serde_json::Value;
use system_tests::cli::Cli;
use system_tests::cluster::Cluster;
use system_tests::manifest::{config, family, plan, role};
use system_tests::process::{Signal, signal};
use system_tests::raw::{Http, Script, effective};
use system_tests::scene::Scene;
use system_tests::server::{Server, get, serve_that_refuses};
use system_tests::wait::{SOON, eventually, holds};
use tonic::transport::Channel;

/// `google.rpc.Status`, which is OTLP's error body.
#[derive(Message)]
struct Status {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
}

fn client(api: SocketAddr) -> UsageServiceClient<Channel> {
    let endpoint = Channel::from_shared(format!("http://{api}")).unwrap();
    UsageServiceClient::new(endpoint.connect_lazy())
}

/// Waits until the agent's history has this many intervals.
async fn usage(api: SocketAddr, agent: &Script, intervals: usize) -> AgentUsage {
    eventually(SOON, "the exports to be recorded", async || {
        let request = GetAgentUsageRequest { uid: agent.uid() };
        let response = client(api).get_agent_usage(request).await;
        let usage = response
            .map_err(|status| status.to_string())?
            .into_inner()
            .usage
            .unwrap();
        holds(usage.history.len() == intervals, &usage).map(|()| usage)
    })
    .await
}

fn counter(api: SocketAddr, series: &str) -> u64 {
    let (_, page) = get(api, "/metrics").unwrap();
    let value = page.lines().find_map(|line| line.strip_prefix(series));
    value.unwrap().trim().parse().unwrap()
}

async fn until_counted(api: SocketAddr, series: &str, expected: u64) {
    eventually(SOON, series, async || {
        let value = counter(api, series);
        holds(value == expected, value)
    })
    .await;
}

fn seconds(n: u64) -> Duration {
    Duration::from_secs(1_790_000_000 + n)
}

/// The collector of `agent`, started at `start`. All have the same load.
fn collector(agent: &Script, start: Duration) -> Meter {
    let (identity, uid) = (Identity::drawn(1, 1, "agent"), agent.uid().parse().unwrap());
    Meter::new(&identity, uid, Pipelines::typical().into(), start)
}

async fn export(http: &mut Http, collector: &mut Meter, at: Duration) {
    let answer = http
        .post_to(PATH, &collector.export(at, Condition::default()))
        .await;
    assert_eq!((answer.status, answer.body.len()), (200, 0), "{answer:?}");
}

async fn enrol(http: &mut Http, name: &str) -> Script {
    let mut agent = Script::new(name);
    assert_eq!(http.ask(&agent.full()).await.error_response, None);
    agent
}

fn secured() -> (Server, Cli) {
    let server = Server::start(&["--require-tokens"]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(token.trim());
    (server, admin)
}

/// Gzipped exports of agents that the server does not know.
async fn load(server: &Server, interval: Duration, duration: Duration) -> bench::Outcome {
    let plan = bench::Plan {
        endpoint: Endpoint::parse(&server.http_url(), false).unwrap(),
        token: None,
        agents: 20,
        connections: 4,
        duration,
        seed: 99,
        plain: true,
        pods: Default::default(),
        cpu_of: None,
        under_way: 1,
    };
    bench::metrics(plan, interval, Pipelines::typical(), false)
        .await
        .unwrap()
}

#[tokio::test]
async fn a_noisy_neighbour_and_a_dead_exporter_stand_out() {
    let scene = Scene::of(12).await;
    let (cli, uid) = (&scene.cli, |agent| {
        scene.fleet.agent(agent).uid().to_string()
    });
    let before = cli.ok(&["agents", "get", &uid(0)]);
    assert!(before.contains("has no reader for own metrics"), "{before}");

    let script = |behaviour| muster_loadtest::Script::new([behaviour]);
    let edge = family("edge", 10, &[role("agent", "role = agent", &config("a"))]);
    let edge = system_tests::manifest::with_telemetry(&edge, "{interval: 1s}");
    scene.apply(&[edge, plan("all", &["size: 1", "size: 100%"], "")].join("---\n"));
    let rollout = scene.api.start("edge", "all").await.unwrap().id;
    let noisy = Behaviour::Noisy { cpu: 1, memory: 6 };
    scene.fleet.agent(3).follow(script(noisy)).await;
    scene.state(&rollout, "completed").await;
    scene
        .fleet
        .agent(5)
        .follow(script(Behaviour::DeadExporter))
        .await;

    let outliers = eventually(SOON, "every agent to be compared", async || {
        let outliers = cli.json(&["agents", "outliers"]);
        holds(outliers["compared"] == 12, &outliers).map(|()| outliers)
    })
    .await;
    let first = &outliers["outliers"][0];
    assert_eq!(first["agent"]["uid"], uid(3), "{outliers}");
    assert_eq!(first["peer_group"], "edge/agent");
    let explanation = "× the memory of 11 peers at similar load";
    let alone = cli.ok(&["agents", "outliers", "-l", "host.name = agent-000003"]);
    assert!(alone.contains(explanation), "{alone}");
    let shown = cli.ok(&["agents", "show", &uid(3), "-o", "wide"]);
    for expected in [explanation, "█", "debug/a"] {
        assert!(shown.contains(expected), "no `{expected}` in {shown}");
    }

    let brief = cli.ok(&["agents", "get", &uid(3)]);
    assert!(brief.contains("Outlier: "), "{brief}");

    let top = |by| cli.json(&["agents", "top", "--by", by, "--limit", "1"])["agents"].clone();
    assert_eq!(top("memory")[0]["uid"], uid(3));
    let failing = eventually(SOON, "the exporter to lose everything", async || {
        let top = top("failed")[0].clone();
        holds(top["current"]["sent"] == 0.0, &top).map(|()| top)
    })
    .await;
    assert_eq!(failing["uid"], uid(5));
    let components = &cli.json(&["agents", "usage", &uid(5)])["components"];
    let ids: Vec<&Value> = components
        .as_array()
        .unwrap()
        .iter()
        .map(|c| &c["id"])
        .collect();
    assert_eq!(ids, ["otlp", "debug/a"]);
    assert_eq!(components[1]["failed"], components[1]["incoming"]);
    assert_ne!(components[1]["failed"], 0.0);
}

#[tokio::test]
async fn cumulative_and_delta_exports_give_the_same_rates_across_a_restart() {
    let server = Server::start(&[]);
    let mut http = Http::connect(server.opamp).await;
    let mut histories = Vec::new();
    for delta in [false, true] {
        let mut agent = Script::new("web");
        for (start, times) in [(0, &[60, 120, 180][..]), (200, &[260])] {
            let mut report = agent.full();
            report.health.as_mut().unwrap().start_time_unix_nano = seconds(start).as_nanos() as u64;
            http.ask(&report).await;
            let mut collector = collector(&agent, seconds(start)).with_delta(delta);
            for time in times {
                export(&mut http, &mut collector, seconds(*time)).await;
            }
        }
        histories.push(usage(server.api, &agent, 4).await.history);
    }
    for history in &histories {
        let is_first = history.iter().map(|i| i.from_ms == i.started_ms);
        assert!(is_first.eq([true, false, false, true]), "{history:?}");
    }
    for (cumulative, delta) in histories[0].iter().zip(&histories[1]) {
        assert!(cumulative.accepted > 10.0 && cumulative.sent == cumulative.accepted);
        // Each of the three signals' counters is rounded down once a minute.
        assert!((cumulative.accepted - delta.accepted).abs() < 0.1);
        assert!((cumulative.cpu_cores / delta.cpu_cores - 1.0).abs() < 1e-4);
        assert_eq!(cumulative.rss_bytes, delta.rss_bytes);
    }
}

#[tokio::test]
async fn pages_of_top_agents_cover_every_partition_in_order() {
    let server = Server::start(&[]);
    let mut http = Http::connect(server.opamp).await;
    let mut agents = Vec::new();
    for memory in 1..=20 {
        let agent = enrol(&mut http, &format!("web-{memory}")).await;
        let condition = Condition {
            memory,
            ..Condition::default()
        };
        let body = collector(&agent, seconds(0)).export(seconds(60), condition);
        assert_eq!(http.post_to(PATH, &body).await.status, 200);
        agents.push(agent);
    }
    usage(server.api, &agents[19], 1).await;
    let mut silent = Script::new("silent");
    let mut message = silent.full();
    message.effective_config = Some(effective(
        "service: {telemetry: {metrics: {readers: [{periodic: {exporter: {otlp: {endpoint: 'http://localhost'}}}}]}}}",
    ));
    http.ask(&message).await;

    let mut request = ListTopAgentsRequest {
        by: UsageMetric::Memory.into(),
        page_size: 3,
        ..Default::default()
    };
    let mut listed = Vec::new();
    loop {
        let page = client(server.api).list_top_agents(request.clone()).await;
        let page = page.unwrap().into_inner();
        assert_eq!((page.total, page.without_usage), (20, 1));
        listed.extend(page.agents.into_iter().map(|agent| agent.uid));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    assert!(listed.into_iter().eq(agents.iter().rev().map(Script::uid)));

    let uids = vec![silent.uid(), Script::new("unknown").uid(), agents[0].uid()];
    let batch = client(server.api)
        .batch_get_agent_usage(BatchGetAgentUsageRequest { uids })
        .await;
    let batch = batch.unwrap().into_inner().agents;
    let reasons = batch
        .iter()
        .map(|agent| (agent.name.as_str(), agent.reason()));
    let expected = [
        ("silent", NoUsageReason::Waiting),
        ("web-1", NoUsageReason::Unspecified),
    ];
    assert!(reasons.eq(expected), "{batch:?}");
}

#[tokio::test]
async fn only_the_token_of_an_agent_may_export_for_it() {
    let (server, admin) = secured();
    let connect = async |token: &str| {
        let secret = admin.ok(&["tokens", "create", token]);
        Http::connect_with_token(server.opamp, secret.trim()).await
    };
    let (mut own, mut other) = (connect("own").await, connect("other").await);
    let agent = enrol(&mut own, "web").await;
    let mut collector = collector(&agent, seconds(0));
    let shown = || admin.json(&["agents", "usage", "web"])["usage"].clone();

    let body = collector.export(seconds(60), Condition::default());
    let refused = Http::connect(server.opamp).await.post_to(PATH, &body).await;
    assert_eq!(refused.status, 401);
    assert_eq!(Status::decode(&refused.body[..]).unwrap().code, 16);

    export(&mut other, &mut collector, seconds(120)).await;
    eventually(SOON, "the wrong token to be named", async || {
        let usage = shown();
        holds(usage["reason"] == "NO_USAGE_REASON_WRONG_TOKEN", usage)
    })
    .await;
    assert_eq!(shown()["history"], serde_json::json!([]));

    export(&mut own, &mut collector, seconds(180)).await;
    eventually(SOON, "the agent's own export", async || {
        let usage = shown();
        holds(
            usage["current"].is_object() && usage["reason_text"] == "",
            usage,
        )
    })
    .await;
}

#[tokio::test]
async fn malformed_and_oversized_exports_get_otlp_errors() {
    let server = Server::start(&["--limit", "metrics_bytes=5KiB"]);
    let whole =
        collector(&Script::new("web"), seconds(0)).export(seconds(60), Condition::default());
    for (headers, body, status, cause) in [
        ("", &whole[..2000], 400, "ends within a field"),
        (
            "",
            b"{\"resourceMetrics\": []}",
            400,
            "ExportMetricsServiceRequest",
        ),
        ("", &whole[..], 413, "metrics_bytes"),
        ("Content-Encoding: gzip\r\n", &whole[..2000], 400, "gzip"),
        (
            "Content-Encoding: zstd\r\n",
            &whole[..2000],
            415,
            "gzip or identity",
        ),
    ] {
        let mut http = Http::connect(server.opamp).await;
        http.headers = headers.to_owned();
        let answer = http.post_to(PATH, body).await;
        assert_eq!(answer.status, status, "{cause}");
        assert_eq!(
            answer.header("content-type"),
            Some("application/x-protobuf")
        );
        let error = Status::decode(&answer.body[..]).unwrap();
        assert!(
            error.code == 3 && error.message.contains(cause),
            "{error:?}"
        );
    }

    // These are too large only once they are decompressed.
    let gzipped = load(&server, Duration::from_secs(1), Duration::from_secs(1)).await;
    assert!(gzipped.checkins == 0 && gzipped.non_200 > 0, "{gzipped:?}");
    let too_large = counter(
        server.api,
        "muster_gateway_exports_total{outcome=\"too_large\"}",
    );
    assert_eq!(too_large, gzipped.non_200 + 1);

    let one_empty_resource = [0x0a, 0];
    let mut http = Http::connect(server.opamp).await;
    let answer = http.post_to(PATH, &one_empty_resource).await;
    let warning = String::from_utf8_lossy(&answer.body);
    assert!(
        answer.status == 200 && warning.contains("service.instance.id"),
        "{warning}"
    );
}

#[tokio::test]
async fn exports_do_not_use_up_the_connections_of_agents() {
    let limits = [
        "--limit",
        "connections=2",
        "--limit",
        "metrics_connections=1",
    ];
    let server = Server::start(&limits);
    let post = async || {
        let mut http = Http::connect(server.opamp).await;
        let answer = http.post_to(PATH, &[]).await;
        assert_eq!(answer.status, 200);
        (answer.header("connection") == Some("close"), http)
    };
    let open = "muster_gateway_connections{transport=\"http\"}";
    let (closed, _kept) = post().await;
    assert!(!closed);
    assert!(post().await.0);
    until_counted(server.api, open, 1).await;
    let mut agent = Http::connect(server.opamp).await;
    enrol(&mut agent, "web").await;
    // Over the connection limit, where OpAMP is answered 503.
    assert!(post().await.0);
    assert_eq!(
        counter(server.api, "muster_gateway_exports_total{outcome=\"shed\"}"),
        1
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overloaded_ingest_answers_200_and_a_rollout_completes() {
    let scene = Scene::at(10, &["--limit", "metrics_per_second=10"]).await;
    let flood = load(&scene.server, Duration::ZERO, Duration::from_secs(4));
    let (flood, _) = tokio::join!(flood, scene.stable("a"));
    assert_eq!(flood.non_200, 0);
    let exports = |outcome| {
        let series = format!("muster_gateway_exports_total{{outcome=\"{outcome}\"}}");
        counter(scene.server.api, &series)
    };
    assert_eq!(exports("accepted") + exports("shed"), flood.checkins);
    assert!(exports("shed") > exports("accepted") && exports("accepted") >= 10);
    assert_eq!(scene.fleet.stats().shed, 0);
}

#[tokio::test]
async fn exports_are_forwarded_in_batches_and_dropped_while_the_backend_is_down() {
    // A second server is the OTLP backend.
    let (mut backend, admin) = secured();
    let token = admin.ok(&["tokens", "create", "forwarded"]);
    let headers = backend.write("headers", &format!("Authorization: Bearer {token}"));
    let server = Server::start(&[
        &format!("--forward-metrics=http://{}", backend.opamp),
        &format!("--forward-metrics-headers-file={}", headers.display()),
    ]);
    let mut http = Http::connect(server.opamp).await;
    let mut at_backend = Http::connect_with_token(backend.opamp, token.trim()).await;
    let mut agent = enrol(&mut http, "web").await;
    at_backend.ask(&agent.full()).await;
    let mut collector = collector(&agent, seconds(0));
    for minute in 1..=5 {
        export(&mut http, &mut collector, seconds(minute * 60)).await;
    }
    until_counted(server.api, "muster_gateway_exports_forwarded_total", 5).await;
    eventually(SOON, "the backend to have every export", async || {
        let history = admin.json(&["agents", "usage", "web"])["usage"]["history"].clone();
        holds(history.as_array().unwrap().len() == 5, history)
    })
    .await;

    backend.kill();
    export(&mut http, &mut collector, seconds(360)).await;
    until_counted(server.api, "muster_gateway_exports_not_forwarded_total", 1).await;
    usage(server.api, &agent, 6).await;
}

#[test]
fn a_forwarding_url_with_a_password_is_refused_without_repeating_it() {
    let password = uuid::Uuid::new_v4().to_string();
    let url = format!("--forward-metrics=http://user:{password}@localhost:4318");
    let directory = tempfile::tempdir().unwrap();
    let ended = serve_that_refuses(&["--data-dir", directory.path().to_str().unwrap(), &url]);
    assert!(
        ended.log.contains("--forward-metrics-headers-file"),
        "{}",
        ended.log
    );
    assert!(!ended.log.contains(&password));
}

#[tokio::test]
async fn usage_survives_the_loss_of_the_control_leader() {
    let cluster = Cluster::start(&[], &[]);
    let gateways = cluster.described().gateways;
    let mut http = Http::connect(gateways[0].opamp).await;
    let agent = enrol(&mut http, "web").await;
    let start = unix_time();
    usage(gateways[1].api, &agent, 0).await;

    // A follower drops the samples of an agent until it has applied the registration.
    eventually(SOON, "every replica to catch up", async || {
        let groups = cluster.view().await.map_err(|it| it.to_string())?.groups;
        let is_applied = groups.iter().all(|group| {
            let mut replicas = group.replicas.iter();
            group.leader != 0 && replicas.all(|it| it.applied >= group.last_log)
        });
        holds(is_applied, groups)
    })
    .await;
    let mut collector = collector(&agent, start);
    let minute = |n: u32| start + Duration::from_secs(60) * n;
    export(&mut http, &mut collector, minute(1)).await;
    let before = usage(gateways[1].api, &agent, 1).await.history;

    // A frozen process neither answers nor closes its connections. With two of them, no leader can be elected.
    let leader = cluster.leader("control", SOON).await;
    let mut nodes = cluster.described().nodes.into_iter().map(|node| node.pid);
    let follower = nodes.find(|pid| *pid != leader).unwrap();
    let mut other = Http::connect(gateways[1].opamp).await;
    assert!(signal(leader, Signal::STOP) && signal(follower, Signal::STOP));
    let during = tokio::time::timeout(SOON, export(&mut other, &mut collector, minute(2))).await;
    assert!(signal(follower, Signal::CONT));
    let after = usage(gateways[1].api, &agent, 2).await.history;
    assert!(signal(leader, Signal::CONT));

    during.expect("an export is answered without a leader");
    assert_eq!(after[0].accepted, before[0].accepted);
    assert_eq!(after[1].started_ms, after[0].started_ms);
}

#[tokio::test]
async fn errors_are_grouped_across_agents_and_bad_exports_are_refused() {
    let server = Server::start(&[]);
    let mut http = Http::connect(server.opamp).await;
    let mut agents = vec![Script::new("never enrolled")];
    for number in 0..20 {
        agents.push(enrol(&mut http, &format!("web-{number}")).await);
    }
    // The gateway closes the connection after each export.
    let post = async |body: &[u8]| {
        Http::connect(server.opamp)
            .await
            .post_to(logs::PATH, body)
            .await
            .status
    };
    for agent in &agents {
        let body = logs::unauthorised(collector(agent, seconds(0)).resource(), unix_time());
        assert_eq!(post(&body).await, 200);
        assert_eq!(post(&body[..body.len() - 1]).await, 400);
    }
    assert_eq!(post(&vec![0; (1 << 20) + 1]).await, 413);
    let cli = server.cli();
    eventually(SOON, "one group", async || {
        let shown = cli.ok(&["agents", "errors"]);
        let is_one = shown.starts_with("20 agents: exporter otlphttp, HTTP 401, since ")
            && shown.lines().count() == 2;
        holds(is_one, shown)
    })
    .await;
    let one =
        cli.json(&["agents", "errors", "-l", "host.name = web-3"])["collector_errors"][0].take();
    assert!(one["agents"] == 1 && one["records"] == 30, "{one}");
}

#[tokio::test]
async fn agents_whose_errors_are_not_collected_are_counted() {
    let scene = Scene::of(3).await;
    scene.apply(&plan("all", &["size: 1", "size: 100%"], ""));
    let edge = family("edge", 10, &[role("agent", "role = agent", &config("a"))]);
    for (errors, expected) in [
        (false, "errors are not collected from 3 agents"),
        (true, "no agent reports an error"),
    ] {
        scene.apply(&system_tests::manifest::with_telemetry(
            &edge,
            &format!("{{interval: 1s, errors: {errors}}}"),
        ));
        scene.state(&scene.start("all").await, "completed").await;
        let shown = scene.cli.ok(&["agents", "errors"]);
        assert!(shown.contains(expected), "{shown}");
    }
}
