//! Own metrics from real collectors under traffic, and the `flow` gate that they feed.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::PoisonError;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::cli::Cli;
use system_tests::manifest::{family, plan, role};
use system_tests::network::in_own_network;
use system_tests::server::{Server, free_address, get};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually_blocking, holds};

use crate::fleet::{self, Ended, FAMILY, ROLLOUT, STARTING, arrives};
use crate::logs::Stream;
use crate::peers::{Home, Setup, Supervisor, programs};

/// Covers the old collector's last export, of up to 3 s, and the start of the new one on a busy machine.
const APPLY_TIMEOUT: &str = "--apply-timeout=10s";

/// The author's own reader, on a port that differs between the collectors of one machine.
pub const OWN_READER: &str = "{metrics: {readers: [{pull: {exporter: {prometheus: {host: 127.0.0.1, port: '${env:METRICS_PORT}'}}}}]}}";

/// A server that requires tokens, and agents that each receive ten log records a second.
struct Site {
    agents: Vec<Supervisor>,
    metrics: Vec<SocketAddr>,
    backend: SocketAddr,
    token: String,
    cli: Cli,
    server: Server,
    _home: Home,
}

#[derive(Default)]
struct Options<'a> {
    agents: usize,
    /// TLS with a private CA.
    secure: bool,
    /// The last agent has a Supervisor config from before own metrics.
    outdated: bool,
    server: &'a [&'a str],
}

impl Site {
    fn start(options: Options<'_>) -> Site {
        let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
        let home = Home::new();
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let [certificate, key] = ["server.pem", "server.key"].map(|name| home.path().join(name));
        std::fs::write(&certificate, made.cert.pem()).unwrap();
        std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
        let tls = [
            "--tls-cert",
            certificate.to_str().unwrap(),
            "--tls-key",
            key.to_str().unwrap(),
        ];
        let tls = if options.secure { &tls[..] } else { &[] };
        let server = Server::start(&[&["--require-tokens"], tls, options.server].concat());
        let (cli, endpoint) = match options.secure {
            true => (
                Cli::new(format!("https://{}", server.api)).with_authority(&certificate),
                format!("wss://{}/v1/opamp", server.opamp),
            ),
            false => (server.cli(), server.ws_url()),
        };
        let admin = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
        let cli = cli.with_patience(ROLLOUT).with_token(admin.trim());
        let token = cli.ok(&["tokens", "create", "fleet"]).trim().to_owned();
        let metrics: Vec<_> = (0..options.agents).map(|_| free_address()).collect();
        let start = |(n, metrics): (usize, &SocketAddr)| {
            let setup = Setup {
                name: &format!("agent-{n}"),
                role: "agent",
                programs: programs(),
                endpoint: &endpoint,
                token: Some(&token),
                authority: options.secure.then_some(certificate.as_path()),
                env: vec![("METRICS_PORT", metrics.port().to_string())],
                options: &[APPLY_TIMEOUT],
            };
            Supervisor::start_for_own_metrics(
                setup,
                &home,
                options.outdated && n + 1 == options.agents,
            )
        };
        let agents: Vec<_> = metrics.iter().enumerate().map(start).collect();
        for agent in &agents {
            arrives(&cli, &agent.name);
        }
        agents.iter().for_each(Supervisor::allow_own_metrics);
        let waves = ["size: 1, soak: 1s", "size: 100%, soak: 1s"];
        cli.apply(&server.write("plan.yaml", &plan("quick", &waves, "")));
        Site {
            agents,
            metrics,
            backend: backend(200),
            token,
            cli,
            server,
            _home: home,
        }
    }

    /// Stores a revision whose collectors export to `backend` through `processor`.
    fn apply(&self, backend: SocketAddr, processor: &str, telemetry: &str) {
        self.apply_with(backend, processor, "otlphttp", telemetry);
    }

    fn apply_with(&self, backend: SocketAddr, processor: &str, exporters: &str, telemetry: &str) {
        let config = format!(
            "receivers: {{otlp: {{protocols: {{http: {{endpoint: '${{env:AGENT_OTLP_ENDPOINT}}'}}}}}}}}
processors:
  batch: {{}}
  batch/other: {{timeout: 100ms}}
  filter: {{logs: {{log_record: ['true']}}}}
exporters:
  otlphttp: {{endpoint: 'http://{backend}'}}
  otlphttp/large-queue: {{endpoint: 'http://{backend}', sending_queue: {{queue_size: 1000000}}}}
  otlphttp/other: {{endpoint: 'http://{other}'}}
  debug: {{verbosity: basic}}
service:
  telemetry: {telemetry}
  pipelines: {{logs: {{receivers: [otlp], processors: [{processor}], exporters: [{exporters}]}}}}
",
            other = self.backend
        );
        let manifest = family(FAMILY, 1, &[role("agent", "role = agent", &config)]);
        let manifest = system_tests::manifest::with_telemetry(&manifest, "{interval: 2s}");
        self.cli.apply(&self.server.write("family.yaml", &manifest));
    }

    /// Turns telemetry on with a first rollout, which has no data to judge, and starts the traffic.
    fn turn_on(&self, telemetry: &str) -> Stream {
        self.apply(self.backend, "batch", telemetry);
        let first = fleet::roll_out(&self.cli, "quick");
        first.completed();
        let count = |name: &str| flow(&first, 0)[name].as_u64().unwrap();
        assert_eq!(count("idle") + count("no_samples"), 1, "{first:#?}");
        Stream::start(
            self.agents
                .iter()
                .map(|agent| (agent.name.clone(), agent.otlp)),
        )
    }

    fn usage(&self, agent: &Supervisor) -> Value {
        self.cli.json(&["agents", "usage", &agent.name])["usage"].clone()
    }

    fn flows(&self, agent: &Supervisor) {
        flows(&self.cli, &agent.name);
    }
}

/// Waits until the agent's last three intervals show data leaving.
pub fn flows(cli: &Cli, agent: &str) {
    eventually_blocking(ROLLOUT, &format!("data to leave {agent}"), || {
        let usage = cli.json(&["agents", "usage", agent])["usage"].take();
        let history = usage["history"].as_array().unwrap().iter().rev();
        let sending = history.take_while(|interval| interval["sent"].as_f64().unwrap() > 1.0);
        holds(sending.count() >= 3, &usage)
    });
}

impl Drop for Site {
    fn drop(&mut self) {
        self.agents.iter().for_each(Supervisor::interrupt);
    }
}

/// An OTLP backend that gives every request the same status. It ends with the test's process.
pub fn backend(status: u16) -> SocketAddr {
    backend_with_body(status, vec![])
}

/// As [`backend`], with a protobuf message in each response.
pub fn backend_with_body(status: u16, body: Vec<u8>) -> SocketAddr {
    let body: &[u8] = body.leak();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let answer = move |stream: TcpStream| -> std::io::Result<()> {
        stream.set_read_timeout(Some(SOON))?;
        let mut reader = BufReader::new(&stream);
        let (mut line, mut length) = (String::new(), 0);
        while reader.read_line(&mut line)? > 2 {
            if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().unwrap();
            }
            line.clear();
        }
        reader.read_exact(&mut vec![0; length])?;
        write!(
            &stream,
            "HTTP/1.1 {status} Status\r\nContent-Type: application/x-protobuf\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
            body.len()
        )?;
        (&stream).write_all(body)
    };
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // A collector that restarts drops its connections.
            std::thread::spawn(move || answer(stream).ok());
        }
    });
    address
}

/// Sends a request with an empty body, and returns the whole response.
fn request(to: SocketAddr, method_and_path: &str, token: &str) -> String {
    let mut stream = TcpStream::connect(to).unwrap();
    stream.set_read_timeout(Some(SOON)).unwrap();
    let head = format!(
        "{method_and_path} HTTP/1.1\r\nHost: {to}\r\nAuthorization: Bearer {token}\r\n\
         Content-Type: application/x-protobuf\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).unwrap();
    let mut response = vec![];
    stream.read_to_end(&mut response).unwrap();
    String::from_utf8_lossy(&response).into_owned()
}

fn flow(ended: &Ended, wave: usize) -> &Value {
    &ended.rollout["roles"][0]["waves"][wave]["evidence"]["flow"]
}

fn assert_scrapes(address: SocketAddr) {
    let (status, page) = get(address, "/metrics").unwrap();
    assert!(
        status == 200 && page.contains("\notelcol_process_memory_rss"),
        "{status} {page}"
    );
}

/// Rolls a broken revision out to two agents. Only the canary may get it, and its data must flow again afterwards.
fn is_stopped_at_the_canary(backend: Option<SocketAddr>, processor: &str, symptom: &str) {
    is_stopped_with(backend, processor, "otlphttp", symptom);
}

fn is_stopped_with(backend: Option<SocketAddr>, processor: &str, exporters: &str, symptom: &str) {
    let site = Site::start(Options {
        agents: 2,
        ..Options::default()
    });
    let _traffic = site.turn_on(OWN_READER);
    site.agents.iter().for_each(|agent| site.flows(agent));
    let processes = || {
        site.agents
            .iter()
            .map(Supervisor::collector)
            .collect::<Vec<_>>()
    };
    let before = processes();
    site.apply_with(
        backend.unwrap_or(site.backend),
        processor,
        exporters,
        OWN_READER,
    );
    let ended = fleet::roll_out(&site.cli, "quick");
    println!("{}", site.cli.ok(&["rollout", "get", FAMILY]));
    assert_eq!(ended.rollout.state_name(), "rolled back", "{ended:#?}");
    let cause = &ended.rollout["causes"][0];
    assert_eq!(cause["kind"], "REASON_KIND_FLOW_REGRESSION", "{cause}");
    assert!(cause["role"] == "agent" && cause["wave"] == 1, "{cause}");
    let evidence = flow(&ended, 0);
    assert_eq!(evidence["examples"][0]["symptom"], symptom, "{evidence:#}");
    assert_eq!(
        [&evidence["control"], &evidence["control_affected"]],
        [1, 0]
    );
    let untouched = before
        .into_iter()
        .zip(processes())
        .filter(|(before, after)| before == after);
    assert_eq!(untouched.count(), 1);
    site.agents.iter().for_each(|agent| site.flows(agent));
}

#[test]
fn an_exporter_to_a_closed_port_is_stopped_at_the_canary() {
    is_stopped_at_the_canary(Some(free_address()), "batch", "SYMPTOM_STALLED");
}

#[test]
fn a_dead_exporter_with_a_queue_of_a_million_beside_working_ones_is_stopped_at_the_canary() {
    let exporters = "otlphttp/large-queue, otlphttp/other, debug";
    is_stopped_with(Some(free_address()), "batch", exporters, "SYMPTOM_STALLED");
}

#[test]
fn a_pipeline_that_is_left_with_only_debug_is_stopped_at_the_canary() {
    is_stopped_with(None, "batch", "debug", "SYMPTOM_DROPPING");
}

#[test]
fn a_backend_that_answers_503_is_stopped_at_the_canary() {
    is_stopped_at_the_canary(Some(backend(503)), "batch", "SYMPTOM_STALLED");
}

#[test]
fn a_filter_that_drops_everything_is_stopped_at_the_canary() {
    is_stopped_at_the_canary(None, "filter, batch", "SYMPTOM_DROPPING");
}

#[test]
fn a_good_config_completes_and_an_outdated_host_keeps_working_and_is_named() {
    let site = Site::start(Options {
        agents: 2,
        outdated: true,
        ..Options::default()
    });
    let _traffic = site.turn_on(OWN_READER);
    site.flows(&site.agents[0]);
    site.apply(site.backend, "batch/other", OWN_READER);
    let preview = site.cli.json(&["preview", FAMILY])["findings"].to_string();
    assert!(
        preview.contains("1 member will run this revision but may send no own metrics"),
        "{preview}"
    );
    let ended = fleet::roll_out(&site.cli, "quick");
    println!("{}", site.cli.ok(&["rollout", "get", FAMILY]));
    ended.completed();
    let total = |count: &str| {
        (0..2)
            .map(|wave| flow(&ended, wave)[count].as_u64().unwrap())
            .sum::<u64>()
    };
    assert_eq!(
        (total("passed"), total("no_samples") + total("no_baseline")),
        (1, 1),
        "{ended:#?}"
    );
    for side in ["before", "after"] {
        let cost = &ended.rollout["roles"][0]["cost"][side];
        assert!(
            cost["rss_bytes"].as_f64().unwrap() > 1e7 && cost["sent"].as_f64().unwrap() > 1.0,
            "{cost}"
        );
    }
    site.metrics.iter().copied().for_each(assert_scrapes);
    let why = site.usage(&site.agents[1])["reason_text"].to_string();
    assert!(why.contains("muster supervisor-config"), "{why}");
}

#[test]
fn own_metrics_use_the_token_and_private_ca_and_keep_port_8888() {
    // In a network of its own, where port 8888 is free.
    in_own_network(async {
        let site = Site::start(Options {
            agents: 1,
            secure: true,
            ..Options::default()
        });
        let agent = &site.agents[0];
        let _traffic = site.turn_on("{}");
        site.flows(agent);
        assert_scrapes("127.0.0.1:8888".parse().unwrap());

        let shown = site.usage(agent)["current"]["rss_bytes"].as_f64().unwrap();
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", agent.collector().unwrap()))
                .unwrap();
        let kib = status
            .split("VmRSS:")
            .nth(1)
            .unwrap()
            .split_whitespace()
            .next()
            .unwrap();
        let kernel = kib.parse::<f64>().unwrap() * 1024.0;
        println!("RSS: {shown} bytes shown, {kernel} by the kernel");
        assert!(
            (shown / kernel - 1.0).abs() < 0.1,
            "{shown} against {kernel}"
        );

        let detail = site.cli.json(&["agents", "get", &agent.name]);
        assert!(
            !detail.to_string().contains(&site.token),
            "the token is in a config"
        );
        assert_eq!(detail["agent"].state_name(), "converged", "{detail:#}");
        assert_eq!(
            site.cli.json(&["families", "get", FAMILY])["family"]["drift"],
            json!([])
        );
    });
}

#[test]
fn a_good_config_applies_while_metrics_ingest_is_overloaded() {
    let site = Site::start(Options {
        agents: 1,
        server: &["--limit", "metrics_per_second=1"],
        ..Options::default()
    });
    let _traffic = site.turn_on(OWN_READER);
    site.flows(&site.agents[0]);
    site.apply(site.backend, "batch/other", OWN_READER);
    let (opamp, token) = (site.server.opamp, site.token.clone());
    // The flood ends when `running` is dropped, also if the test fails.
    let (running, ended) = std::sync::mpsc::channel::<()>();
    let flood = std::thread::spawn(move || {
        while ended.recv_timeout(Duration::from_millis(5)) == Err(RecvTimeoutError::Timeout) {
            let response = request(opamp, "POST /v1/metrics", &token);
            assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        }
    });
    let mut rollout = fleet::roll_out(&site.cli, "quick");
    drop(running);
    flood.join().unwrap();
    // The gate asks unless one of the agent's exports has got through.
    if rollout.rollout["cause"]
        .to_string()
        .contains("No metrics arrive")
    {
        site.cli.ok(&["rollout", "promote", FAMILY]);
        rollout = fleet::watch(&site.cli, FAMILY);
    }
    println!("{}", site.cli.ok(&["rollout", "get", FAMILY]));
    rollout.completed();
    assert_eq!(flow(&rollout, 0)["no_baseline"], 0, "{rollout:#?}");
    let admin = std::fs::read_to_string(site.server.data.join("admin.token")).unwrap();
    let page = request(site.server.api, "GET /metrics", admin.trim());
    let shed = page
        .lines()
        .find_map(|line| line.strip_prefix("muster_gateway_exports_total{outcome=\"shed\"} "));
    assert!(shed.unwrap().parse::<u64>().unwrap() > 100, "{page}");
}
