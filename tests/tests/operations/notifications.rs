//! Webhooks for events that need attention, against a receiver on loopback.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, StatusCode, Uri};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_loadtest::{Behaviour, Script};
use node::notifications::known::{Known, QUIET_MS};
use proto::store::NotifierProgress;
use ring::hmac;
use serde_json::{Value, json};
use system_tests::cli::Cli;
use system_tests::cluster::Cluster;
use system_tests::crowd::{Crowd, NODE, PATIENCE};
use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::Scene;
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

#[derive(Clone, Debug)]
pub(crate) struct Received {
    path: String,
    headers: HeaderMap,
    body: String,
    status: u16,
}

impl Received {
    fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }

    #[track_caller]
    fn assert_signed_with(&self, secret: &str) {
        let key = STANDARD
            .decode(secret.strip_prefix("whsec_").unwrap())
            .unwrap();
        let timestamp = self.header("webhook-timestamp");
        let content = format!("{}.{timestamp}.{}", self.header("webhook-id"), self.body);
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), content.as_bytes());
        assert_eq!(
            self.header("webhook-signature"),
            format!("v1,{}", STANDARD.encode(tag))
        );
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        assert!(now.as_secs().abs_diff(timestamp.parse().unwrap()) < 300);
    }
}

/// Records requests and answers with `status`, except at `/hangs`, where it never answers.
pub(crate) struct Receiver {
    pub(crate) host: String,
    status: Arc<AtomicU16>,
    requests: Arc<Mutex<Vec<Received>>>,
}

impl Receiver {
    pub(crate) async fn start(status: u16) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let receiver = Receiver {
            host: listener.local_addr().unwrap().to_string(),
            status: Arc::new(status.into()),
            requests: Arc::default(),
        };
        let (status, requests) = (receiver.status.clone(), receiver.requests.clone());
        let handle = move |uri: Uri, headers: HeaderMap, body: String| async move {
            let (path, status) = (uri.path().to_owned(), status.load(Ordering::SeqCst));
            requests.lock().unwrap().push(Received {
                path,
                headers,
                body,
                status,
            });
            if uri.path() == "/hangs" {
                std::future::pending::<()>().await;
            }
            let (wait, reason) = if status == 429 {
                ("600", "rate_limited")
            } else {
                ("0", "")
            };
            (
                StatusCode::from_u16(status).unwrap(),
                [("retry-after", wait)],
                reason,
            )
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(handle)).into_future());
        receiver
    }

    /// Adds a webhook whose path is its name, and returns the secret.
    pub(crate) fn add(&self, cli: &Cli, name: &str, options: &[&str]) -> String {
        let url = format!("http://{}/{name}", self.host);
        cli.ok(&[&["notifications", "add", name, "--url", &url], options].concat())
            .trim()
            .to_owned()
    }

    fn at(&self, name: &str, status: u16) -> Vec<Received> {
        let mut requests = self.requests.lock().unwrap().clone();
        requests.retain(|request| request.path[1..] == *name && request.status == status);
        requests
    }

    pub(crate) async fn until(&self, name: &str, status: u16, count: usize) -> Vec<Received> {
        eventually(
            PATIENCE,
            &format!("{count} requests to {name}"),
            async || {
                let requests = self.at(name, status);
                holds(requests.len() >= count, &requests).map(|()| requests)
            },
        )
        .await
    }
}

async fn until_none_pending(cli: &Cli) {
    eventually(SOON, "every delivery to finish", async || {
        let listed = cli.run(&["notifications", "deliveries", "-o", "json"]);
        holds(
            listed.code == 0 && !listed.stdout.contains("PENDING"),
            &listed,
        )
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_asks_for_a_pause_gets_it_and_its_reason_is_kept() {
    let receiver = Receiver::start(429).await;
    let scene = Scene::at(1, &["--webhook-hosts", &receiver.host]).await;
    receiver.add(&scene.cli, "chat", &[]);
    scene.apply(
        &(family("edge", 10, &[role("agent", "role = agent", &config("one"))])
            + "  approvals: 1\n"),
    );
    scene.cli.ok(&["rollout", "start", "edge", "--yes"]);
    let delivery = eventually(SOON, "the first attempt", async || {
        let delivery = scene.cli.json(&["notifications", "deliveries"])["deliveries"][0].clone();
        holds(delivery["attempts"] == 1, &delivery).map(|()| delivery)
    })
    .await;
    let pause_ms = ["next_attempt_ms", "attempted_ms"].map(|key| delivery[key].as_u64().unwrap());
    assert_eq!(pause_ms[0] - pause_ms[1], 600_000, "{delivery}");
    assert!(
        delivery["error"]
            .as_str()
            .unwrap()
            .ends_with(": rate_limited"),
        "{delivery}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rollout_events_arrive_signed_while_another_receiver_hangs() {
    let receiver = Receiver::start(200).await;
    let scene = Scene::at(2, &["--webhook-hosts", &receiver.host]).await;
    let (author, approver) = (scene.cli.as_user("author"), scene.cli.as_user("approver"));
    receiver.add(&author, "hangs", &[]);
    let secret = receiver.add(&author, "pager", &[]);
    receiver.add(
        &author,
        "chat",
        &["--format", "slack", "--events", "rollout.halted"],
    );
    let manifests = [
        family("edge", 10, &[role("agent", "role = agent", &config("one"))]) + "  approvals: 1\n",
        plan(
            "manual",
            &[
                "size: 1, gate: {checks: [converged, {person: on-call}]}",
                "size: 100%",
            ],
            "",
        ),
    ];
    author.apply(&scene.server.write("edge.yaml", &manifests.join("---\n")));
    author.ok(&["rollout", "start", "edge", "--plan", "manual", "--yes"]);
    receiver.until("pager", 200, 1).await;
    approver.ok(&["approve", "edge"]);
    receiver.until("pager", 200, 2).await;
    author.ok(&[
        "rollout",
        "halt",
        "edge",
        "--reason",
        "<!channel> @here ``` a&b",
    ]);
    author.ok(&["rollout", "resume", "edge"]);
    approver.ok(&["rollout", "pass", "edge"]);
    let requests = receiver.until("pager", 200, 4).await;

    let events = requests.iter().map(Received::json);
    let events: Vec<Value> = events
        .map(|event| {
            json!([
                event["type"],
                event["data"]["family"],
                event["data"]["kind"]
            ])
        })
        .collect();
    let expected = [
        json!(["approval.needed", "edge", "revision"]),
        json!(["approval.needed", "edge", "manual_check"]),
        json!(["rollout.halted", "edge", null]),
        json!(["rollout.completed", "edge", null]),
    ];
    assert_eq!(events, expected);
    requests
        .iter()
        .for_each(|request| request.assert_signed_with(&secret));
    // Behind the hanging receiver, each event would have waited for its timeout.
    assert!(receiver.at("hangs", 200).len() < 4);
    let chat = receiver.until("chat", 200, 1).await;
    let text = chat[0].json()["text"].as_str().unwrap().to_owned();
    assert!(
        text.starts_with("*The rollout of edge revision 1 was halted*"),
        "{text}"
    );
    assert!(
        text.contains("&lt;!channel&gt; @\u{200b}here ''' a&amp;b"),
        "{text}"
    );
    assert_eq!(chat.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_survive_a_crash_and_a_retry_keeps_its_id() {
    let receiver = Receiver::start(503).await;
    let mut scene = Scene::at(2, &["--webhook-hosts", &receiver.host]).await;
    let secret = receiver.add(&scene.cli, "pager", &[]);
    scene.stable("one").await;
    let refused = receiver.until("pager", 503, 1).await;
    let hash = scene.store("two").await;
    let id = scene.start("canary").await;
    scene.until_offered(&hash, 1).await;
    scene.cli.ok(&["rollout", "halt", &id]);
    scene.server.kill();
    receiver.status.store(204, Ordering::SeqCst);
    scene.server.again();

    receiver.until("pager", 204, 2).await;
    until_none_pending(&scene.cli).await;
    let mut requests = receiver.at("pager", 204);
    requests.sort_by_key(|request| request.header("webhook-id").to_owned());
    let types: Vec<Value> = requests
        .iter()
        .map(|request| request.json()["type"].clone())
        .collect();
    assert_eq!(types, ["rollout.completed", "rollout.halted"]);
    assert_eq!(
        requests[0].header("webhook-id"),
        refused[0].header("webhook-id")
    );
    requests[0].assert_signed_with(&secret);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_allowed_hosts_are_called_and_viewers_see_no_secret() {
    let (receiver, other) = (Receiver::start(200).await, Receiver::start(200).await);
    let directory = tempfile::tempdir().unwrap();
    let [shared, own] = ["shared", "own"].map(|name| {
        let file = directory.path().join(name);
        std::fs::write(&file, format!("X-{name}: 1\n")).unwrap();
        file.display().to_string()
    });
    let own = format!("{}={own}", receiver.host);
    let server = Server::start(&[
        "--require-tokens",
        "--webhook-hosts",
        &receiver.host,
        "--webhook-headers-file",
        &shared,
        "--webhook-headers-file",
        &own,
    ]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(token.trim());
    let viewer = admin.with_token(
        admin
            .ok(&[
                "tokens", "create", "v", "--kind", "operator", "--role", "viewer",
            ])
            .trim(),
    );

    let path = uuid::Uuid::now_v7().simple().to_string();
    let add = |cli: &Cli, host: &str| {
        cli.run(&[
            "notifications",
            "add",
            "chat",
            "--url",
            &format!("http://{host}/{path}"),
        ])
    };
    assert!(add(&admin, &other.host).stderr.contains("--webhook-hosts"));
    assert_eq!(add(&viewer, &receiver.host).code, 6);
    let secret = add(&admin, &receiver.host).stdout;
    assert_eq!(add(&admin, &receiver.host).code, 4);
    assert_eq!(viewer.run(&["notifications", "test", "chat"]).code, 6);
    admin.ok(&["notifications", "test", "chat"]);
    let request = &receiver.at(&path, 200)[0];
    request.assert_signed_with(secret.trim());
    assert!(request.headers.contains_key("x-own") && !request.headers.contains_key("x-shared"));
    receiver.status.store(302, Ordering::SeqCst);
    let failed = admin.run(&["notifications", "test", "chat"]);
    assert!(
        failed.code == 1 && failed.stderr.contains("redirects are not followed"),
        "{failed:?}"
    );

    let views = [
        ["notifications", "list"],
        ["notifications", "deliveries"],
        ["audit", "list"],
    ];
    for seen in views.map(|command| viewer.json(&command).to_string()) {
        assert!(
            seen.contains("chat") && !seen.contains(&path) && !seen.contains(secret.trim()),
            "{seen}"
        );
    }
    assert!(!server.log().contains(&path));
    admin.ok(&["notifications", "remove", "chat"]);
    assert_eq!(
        viewer.json(&["notifications", "deliveries"])["deliveries"],
        json!([])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_new_outlier_and_a_missing_host_are_announced() {
    let receiver = Receiver::start(200).await;
    let scene = Scene::at(12, &["--webhook-hosts", &receiver.host]).await;
    let noisy = Script::new([Behaviour::Noisy { cpu: 1, memory: 6 }]);
    scene.fleet.agent(3).follow(noisy).await;
    let edge = family("edge", 10, &[role("agent", "role = agent", &config("one"))]);
    let edge = system_tests::manifest::with_telemetry(&edge, "{interval: 1s}");
    scene.apply(&[edge, plan("quick", &["size: 1", "size: 100%"], "")].join("---\n"));
    receiver.add(&scene.cli, "outliers", &["--events", "outlier.found"]);
    scene.complete("edge").await;
    receiver.add(
        &scene.cli,
        "gaps",
        &["--events", "coverage.gap", "--format", "slack"],
    );
    let hosts = scene.server.write("hosts.txt", "agent-000001\ndb-1\n");
    scene.cli.ok(&[
        "coverage",
        "set",
        "cmdb",
        "--hosts",
        hosts.to_str().unwrap(),
        "--env",
        "prod",
    ]);

    let gaps = receiver.until("gaps", 200, 1).await;
    assert_eq!(
        gaps[0].json()["text"],
        "*1 new coverage gap*\n```\nmissing in prod: db-1 (cmdb)\n```"
    );
    let events = receiver.until("outliers", 200, 1).await;
    let items = events
        .iter()
        .flat_map(|event| event.json()["data"]["items"].as_array().unwrap().clone());
    let memory: Vec<Value> = items
        .filter(|item| item["resource"] == "memory")
        .map(|item| item["name"].clone())
        .collect();
    assert_eq!(memory, ["agent-000003"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_that_loses_data_is_counted_listed_and_announced_once() {
    let receiver = Receiver::start(200).await;
    let scene = Scene::at(3, &["--webhook-hosts", &receiver.host]).await;
    let edge = family("edge", 10, &[role("agent", "role = agent", &config("one"))]);
    let edge = system_tests::manifest::with_telemetry(&edge, "{interval: 1s}");
    scene.apply(&[edge, plan("quick", &["size: 1", "size: 100%"], "")].join("---\n"));
    scene.complete("edge").await;
    receiver.add(&scene.cli, "losses", &["--events", "data.lost"]);
    scene
        .fleet
        .agent(1)
        .follow(Script::new([Behaviour::DeadExporter]))
        .await;

    let events = receiver.until("losses", 200, 1).await;
    let items = events[0].json()["data"]["items"].take();
    let [component, detail] = ["component", "detail"].map(|it| items[0][it].as_str().unwrap());
    assert!(
        component.starts_with("exporter ") && detail.starts_with(&format!("{component} dropped ")),
        "{items}"
    );
    let expected = json!([{
        "family": "edge", "role": "agent", "agents": 1, "examples": ["agent-000001"],
        "component": component, "detail": detail,
    }]);
    assert_eq!(items, expected);
    let losing = scene
        .cli
        .json(&["agents", "list", "--state", "losing data"]);
    assert_eq!(
        (&losing["total"], &losing["agents"][0]["healthy"]),
        (&json!(1), &json!(true))
    );
}

/// Slow because a gap must last as long as an agent takes to be lost.
#[tokio::test(flavor = "multi_thread")]
async fn slow_a_new_leader_delivers_what_is_pending_and_repeats_no_gap() {
    let receiver = Receiver::start(200).await;
    let allowed = format!("--webhook-hosts={}", receiver.host);
    let cluster = Cluster::start(&[&NODE[..], &[&allowed]].concat(), &[]);
    let crowd = Crowd::of(4, cluster.http_urls(), cluster.described().gateways[0].api).await;
    receiver.add(&crowd.cli, "pager", &[]);
    crowd.cli.ok(&[
        "coverage",
        "set",
        "gateways",
        "--count",
        "2",
        "-l",
        "role = gateway, env = prod",
    ]);
    let gap = receiver.until("pager", 200, 1).await[0].json();
    let item = &gap["data"]["items"][0];
    assert_eq!(
        json!([
            gap["type"],
            item["kind"],
            item["environment"],
            item["agents"]
        ]),
        json!(["coverage.gap", "missing", "prod", 2])
    );
    until_none_pending(&crowd.cli).await;

    receiver.status.store(503, Ordering::SeqCst);
    crowd.store(&cluster.write("edge.yaml", ""), "one").await;
    crowd.api.start("edge", "quick").await.unwrap();
    let refused = receiver.until("pager", 503, 1).await;
    let certificate = crowd.cli.json(&["rollout", "certificate", "edge"]);
    let leader = cluster.leader("control", PATIENCE).await;
    cluster.kill_for(&[leader], Duration::from_secs(5)).await;
    receiver.status.store(200, Ordering::SeqCst);
    let delivered = receiver.until("pager", 200, 2).await;
    assert_eq!(
        delivered[1].header("webhook-id"),
        refused[0].header("webhook-id")
    );
    crowd.cluster_is_whole().await;
    assert_eq!(
        crowd.cli.json(&["rollout", "certificate", "edge"]),
        certificate
    );

    // The old gap would be announced with this one, or before it.
    crowd.cli.ok(&[
        "coverage",
        "set",
        "relays",
        "--count",
        "1",
        "-l",
        "role = relay",
    ]);
    let next = receiver.until("pager", 200, 3).await[2].json();
    assert_eq!(
        json!([
            next["data"]["count"],
            next["data"]["items"][0]["expectation"]
        ]),
        json!([1, "relays"])
    );
    cluster.stop();
}

#[test]
fn a_condition_is_announced_once_it_has_lasted_and_not_again_while_it_flaps() {
    let (mut known, mut progress) = (Known::new(usize::MAX), NotifierProgress::default());
    for (now_ms, current, announced) in [
        (0, vec![1, 2], vec![]),
        (5, vec![1], vec![]),
        (10, vec![1, 2], vec![1]),
        (20, vec![2], vec![2]),
        (30, vec![1, 2], vec![]),
        (40, vec![1], vec![]),
        (40 + QUIET_MS, vec![1, 2], vec![]),
        (50 + QUIET_MS, vec![1, 2], vec![2]),
    ] {
        let new = known.advance(&mut progress, &BTreeSet::from_iter(current), now_ms, 10);
        assert_eq!(Vec::from_iter(new), announced, "at {now_ms}");
    }
}
