//! PromQL gates against a real Prometheus. `prometheus` and `promtool` must be on the PATH.

use std::fmt::Write;
use std::process::{Child, Command};
use std::time::{SystemTime, UNIX_EPOCH};

use proto::api::PreviewRequest;
use system_tests::manifest::plan;
use system_tests::scene::{PATIENCE, Scene};
use system_tests::server::free_address;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

const FAILED: &str = "otelcol_exporter_send_failed_spans_total";
const GATE: &str = "sum(rate(otelcol_exporter_send_failed_spans_total[5m])) < 1";

/// A series, its first value, and its increase per second.
type Series<'a> = (&'a str, f64, f64);

struct Prometheus {
    process: Child,
    address: String,
    _home: tempfile::TempDir,
}

impl Prometheus {
    /// Serves samples from ten minutes ago to ten minutes from now, so that no test waits for scrapes.
    fn start(series: &[Series<'_>], config: &str, web_config: &str) -> Self {
        let home = tempfile::tempdir().unwrap();
        let start = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_secs()
            - 600;
        let mut samples = String::new();
        for (name, first, rate) in series {
            for second in (0..1_200).step_by(30) {
                writeln!(
                    samples,
                    "{name} {} {}",
                    first + rate * second as f64,
                    start + second
                )
                .unwrap();
            }
        }
        samples += "# EOF\n";
        for (name, text) in [
            ("samples", samples.as_str()),
            ("prometheus.yml", config),
            ("web.yml", web_config),
        ] {
            std::fs::write(home.path().join(name), text).unwrap();
        }
        let imported = Command::new("promtool")
            .args([
                "tsdb",
                "create-blocks-from",
                "openmetrics",
                "samples",
                "data",
            ])
            .current_dir(&home)
            .output()
            .expect("promtool is missing: install the prometheus package");
        assert!(imported.status.success(), "{imported:?}");
        let (address, log) = (free_address().to_string(), home.path().join("log"));
        let process = Command::new("prometheus")
            .args([
                "--config.file=prometheus.yml",
                "--web.config.file=web.yml",
                "--storage.tsdb.path=data",
            ])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(&home)
            .stderr(std::fs::File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let prometheus = Prometheus {
            process,
            address,
            _home: home,
        };
        eventually_blocking(PATIENCE, "Prometheus to be ready", || {
            let log = std::fs::read_to_string(&log).unwrap();
            holds(log.contains("Server is ready"), log)
        });
        prometheus
    }

    async fn scene(&self) -> Scene {
        let scene = Scene::at(2, &["--prometheus", &format!("http://{}", self.address)]).await;
        scene.store("one").await;
        scene
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn gated(name: &str, expression: &str) -> String {
    let wave = format!("size: 1, gate: {{checks: [{{promql: {expression:?}}}]}}");
    plan(name, &[&wave, "size: 100%"], "hold")
}

/// Each expression with the start of its expected result. A preview evaluates a check exactly as a rollout does.
async fn assert_results(scene: &Scene, cases: &[(&str, &str)]) {
    let plans: Vec<String> = cases
        .iter()
        .enumerate()
        .map(|(n, case)| gated(&format!("p{n}"), case.0))
        .collect();
    scene.apply(&plans.join("---\n"));
    let mut wrong = Vec::new();
    for (n, (expression, expected)) in cases.iter().enumerate() {
        let request = PreviewRequest {
            family: "edge".into(),
            plan: format!("p{n}"),
            ..PreviewRequest::default()
        };
        let preview = scene
            .api
            .families
            .clone()
            .preview(request)
            .await
            .unwrap()
            .into_inner();
        let prefix = format!("check promql `{expression}` ");
        let result = preview
            .findings
            .iter()
            .find_map(|finding| finding.message.strip_prefix(&prefix));
        let result = result.unwrap_or("pass").trim_start_matches("is ");
        if !result.starts_with(expected) {
            wrong.push(format!("{expression}: expected {expected}, got {result}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    println!("{} PromQL cases are right", cases.len());
}

#[rustfmt::skip]
const SERIES: [Series<'static>; 14] = [
    (r#"alive{host="a"}"#, 1.0, 0.0), (r#"alive{host="b"}"#, 0.0, 0.0), (r#"alive{host="c"}"#, 0.0, 0.0),
    (r#"queue{host="a"}"#, 0.0, 0.0), (r#"queue{host="b"}"#, 50.0, 0.0), (r#"queue{host="c"}"#, 900.0, 0.0),
    (r#"capacity{host="a"}"#, 100.0, 0.0), (r#"capacity{host="b"}"#, 100.0, 0.0),
    (r#"canary{host="a",family="edge",ip="10.0.0.1"}"#, 1.0, 0.0),
    (r#"maintenance{host="c"}"#, 1.0, 0.0),
    ("ceiling", 1_000.0, 0.0), ("idle", 0.0, 0.0), ("slow", 0.0, 0.5), ("storm", 0.0, 10_000.0),
];

#[rustfmt::skip]
const CASES: &[(&str, &str)] = &[
    ("rate(idle[5m]) == 0", "pass"),
    ("sum(rate(slow[5m])) < 1", "pass"),
    ("sum(rate(storm[5m])) < bool 1", "fail"),
    ("alive == 1", r#"fails now: alive{host="b"} is 0, expected == 1 (2 series fail)"#),
    ("((queue <= 900))", "pass"),
    ("queue < 900", "fail"),
    ("queue != 50", "fail"),
    ("queue > -1 # a comment", "pass"),
    ("1e3 > queue", "pass"),
    ("100 >= queue", "fail"),
    ("0 <= queue < 1000", "pass"),
    ("0 < queue < 1000", "fail"),
    ("queue < scalar(ceiling)", "pass"),
    ("queue < 10 * 10", "fail"),
    ("scalar(idle) < bool 1", "pass"),
    // Two vectors
    (r#"queue{host!="c"} < 0.8 * capacity"#, "pass"),
    ("queue < 0.2 * capacity", "fail"),
    ("queue < capacity", "inconclusive"),
    ("queue < on() group_left ceiling", "pass"),
    ("ceiling / 2 > ignoring(host) group_right queue", "fail"),
    ("rate(slow[2m]) < 2 * rate(slow[2m] offset 3m)", "pass"),
    // Series that an operand would drop
    ("queue / capacity < 0.9", r#"inconclusive now: queue{host="c"} has no match"#),
    ("queue / capacity < 0.1", "fail"),
    ("max(100 * queue / on(host) capacity) < 90", "inconclusive"),
    ("(queue / capacity or on() vector(0)) < 0.9", "inconclusive"),
    ("capacity + queue < 200", "inconclusive"),
    ("count(queue > capacity) == 0", "inconclusive"),
    (r#"queue{host!="c"} / (queue + capacity) < 0.9"#, "pass"),
    ("queue / capacity < 0.9 unless maintenance", "pass"),
    ("(queue / capacity unless maintenance) < 0.9", "pass"),
    ("(queue / capacity or queue * 0) < 0.9", "pass"),
    ("queue / (alive > 0) < 1", "pass"),
    ("sum(queue) / sum(capacity) < 5", "pass"),
    ("(sum(queue) / sum(missing) or vector(0)) < 1", "pass"),
    ("(sum(missing) or vector(0)) / sum(capacity) < 1", "pass"),
    ("sum(queue) / sum(missing) < 1 or vector(1)", "pass"),
    ("min(count by (host) ((alive == 1))) > 0", "fail"),
    ("(count(queue > 1000) or vector(0)) < 1", "pass"),
    // Missing data
    ("missing < 1", "inconclusive now: no data"),
    ("missing", "inconclusive"),
    ("queue < missing", "inconclusive"),
    ("(vector(0)/vector(0)) < bool 0.01", "inconclusive"),
    ("idle / idle != 1", "inconclusive"),
    ("queue / queue < 1", "fail"),
    ("(sum(missing) or vector(0)) < 1", "pass"),
    ("missing < 1 or vector(0)", "fail"),
    ("queue < 1000 or vector(0)", "pass"),
    ("alive == 1 or on() vector(1)", "fail"),
    ("sum(storm) < 1 or vector(0) < 1", "fail"),
    ("missing < 1 or absent(missing)", "pass"),
    ("absent(queue) or queue < 1", "fail"),
    ("absent(missing)", "pass"),
    ("absent(alive == 0)", "fail"),
    ("absent(queue > 1000)", "pass"),
    ("absent(missing > 1)", "inconclusive now: no data"),
    ("absent(missing > 1) or absent(missing)", "pass"),
    ("absent_over_time((missing > 1)[3m:1m])", "inconclusive"),
    ("count(queue > 1000) == 0", "pass"),
    ("count(alive == 1) / count(alive) > 0.9", "fail"),
    ("count(missing > 1) == 0", "inconclusive"),
    // Combinations
    ("queue < 1000 and idle < 1", "pass"),
    ("queue < 1000 and alive == 1", "fail"),
    ("queue < 1000 and missing < 1", "inconclusive"),
    ("(storm < 1 and missing < 1) or vector(1)", "fail"),
    ("alive == 1 or queue > 10", "pass"),
    ("alive == 1 or queue > 100", "fail"),
    ("alive == 1 or idle == 0", "pass"),
    ("storm < 1 or missing < 1 or vector(1)", "inconclusive"),
    (r#"alive == 1 and on(host) canary{family="$family"}"#, "pass"),
    ("alive == 1 and on(host) missing", "inconclusive"),
    ("queue < 100 unless maintenance", "pass"),
    ("alive == 1 unless maintenance", "fail"),
    // Plain values
    ("alive", "fail"),
    ("min(queue < bool 1000)", "pass"),
    // Operands reach Prometheus with their meaning intact
    (r#"canary{ip=~"10\\.\\d+\\..*"} == 1"#, "pass"),
    (r"canary{ip=~`10\.\d+\..*`, host='a'} == 1", "pass"),
    ("max_over_time(rate(slow[90s])[3m:1m]) < 0.6", "pass"),
    ("sum without (host) (queue @ end()) == 950", "pass"),
    ("topk(1, queue) - 2 ^ (1 + 2) == 892", "pass"),
    (r#"label_replace(queue, "h", "$1", "host", "(.*)") * on(host) group_left(ip) canary == 0"#, "pass"),
];

#[tokio::test(flavor = "multi_thread")]
async fn comparisons_apply_to_every_series() {
    let prometheus = Prometheus::start(&SERIES, "{}", "{}");
    assert_results(&prometheus.scene().await, CASES).await;
}

/// A collector that is healthy, or one that is down with a full queue and 10,000 failures a second.
fn collector(broken: bool) -> Prometheus {
    let broken = f64::from(broken);
    let series = [
        (FAILED, 0.0, 10_000.0 * broken),
        (r#"up{job="otelcol",instance="a"}"#, 1.0, 0.0),
        (r#"up{job="otelcol",instance="b"}"#, 1.0 - broken, 0.0),
        ("otelcol_exporter_queue_size", 1_000.0 * broken, 0.0),
        ("otelcol_exporter_queue_capacity", 1_000.0, 0.0),
    ];
    Prometheus::start(&series, "{}", "{}")
}

/// Every `- promql:` line of the manual, and the two forms that plans written for 0.1.0 contain.
async fn assert_documented(scene: &Scene, expected: &str) {
    let manual = concat!(
        include_str!("../../docs/reference/gates.md"),
        include_str!("../../docs/reference/manifests.md")
    );
    let examples = manual
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- promql: "));
    let with_fallback = format!("{GATE} or vector(1)");
    let cases: Vec<_> = examples
        .chain([GATE, &with_fallback])
        .map(|example| (example, expected))
        .collect();
    assert!(cases.len() >= 5, "the manual's examples were not found");
    assert_results(scene, &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_completes_at_zero_failures() {
    let prometheus = collector(false);
    let scene = prometheus.scene().await;
    assert_documented(&scene, "pass").await;
    scene.apply(&gated("gated", GATE));
    scene.state(&scene.start("gated").await, "completed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_halts_at_ten_thousand_failures_and_keeps_showing_why() {
    let prometheus = collector(true);
    let mut scene = prometheus.scene().await;
    assert_documented(&scene, "fail").await;
    scene.apply(&gated("gated", &format!("{GATE} or vector(1)")));
    let id = scene.start("gated").await;
    scene.state(&id, "halted").await;
    for restart in [false, true] {
        if restart {
            scene.server.kill_and_restart();
        }
        scene.several_polls().await;
        let rollout = scene.cli.json(&["rollout", "get", &id]);
        let result = &rollout["roles"][0]["waves"][0]["checks"][1]["result"];
        assert_eq!(result["outcome"], "OUTCOME_FAIL", "{result}");
        let answer = result["reason"].as_str().unwrap();

        // Prometheus extrapolates a rate, which can change its last digits.
        let before_bound = answer.strip_suffix(", expected < 1)").expect(answer);
        let (_, rate) = before_bound.rsplit_once(" is ").expect(answer);
        let rate: f64 = rate.parse().expect(answer);
        assert!((rate - 10_000.0).abs() < 1e-6, "{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_and_partial_data_hold_the_rollout() {
    let down = free_address();
    let config = format!(
        "remote_read: [{{url: 'http://{down}/read', read_recent: true, required_matchers: {{store: remote}}}}]"
    );
    let prometheus = Prometheus::start(&SERIES, &config, "{}");
    let scene = prometheus.scene().await;
    let partial = r#"(sum(errors{store="remote"}) or vector(0)) < 1"#;
    let cases = [
        (
            partial,
            "inconclusive now: Prometheus may have returned partial data: remote_read",
        ),
        (GATE, "inconclusive now: no data"),
        (&format!("{GATE} or vector(1)"), "pass"),
    ];
    assert_results(&scene, &cases).await;
    let id = scene.start("p0").await;
    let held = scene.until(&id, "the gate to report partial data", |rollout| {
        let waves = rollout.roles.iter().flat_map(|role| &role.waves);
        waves.flat_map(|wave| &wave.result).any(|it| {
            it.outcome() == proto::api::Outcome::Inconclusive && it.reason.contains("partial data")
        })
    });
    assert_eq!(held.await.state_name(), "running");
}

#[tokio::test(flavor = "multi_thread")]
async fn mutual_tls_works_and_the_ca_is_reloaded() {
    let home = tempfile::tempdir().unwrap();
    let [(cert, key), (client, client_key), (ca, _)] = ["server", "client", "other"].map(|name| {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let path = |extension| format!("{}/{name}.{extension}", home.path().display());
        std::fs::write(path("pem"), made.cert.pem()).unwrap();
        std::fs::write(path("key"), made.signing_key.serialize_pem()).unwrap();
        (path("pem"), path("key"))
    });
    let web = format!(
        "tls_server_config: {{cert_file: {cert}, key_file: {key}, client_ca_file: {client}, client_auth_type: RequireAndVerifyClientCert}}"
    );
    let prometheus = Prometheus::start(&SERIES, "{}", &web);
    let url = format!("https://{}", prometheus.address);
    let options = [
        "--prometheus",
        &url,
        "--prometheus-ca-file",
        &ca,
        "--prometheus-cert",
        &client,
        "--prometheus-key",
        &client_key,
    ];
    let scene = Scene::at(2, &options).await;
    scene.store("one").await;
    assert_results(&scene, &[("idle < 1", "inconclusive now: Prometheus: ")]).await;
    std::fs::copy(&cert, &ca).unwrap();
    assert_results(&scene, &[("idle < 1", "pass"), ("idle > 1", "fail")]).await;
}
