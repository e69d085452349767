//! A fleet in which every agent is awkward in its own way. Each has a family of its name, unless its entry says otherwise.
//!
//! | Agent | What is awkward |
//! |---|---|
//! | `local` | A local file gives its logs pipeline a processor |
//! | `slim` | Its build has no `transform` or `filter`. Scripted |
//! | `old` | Collector 0.130, in the family `pods`. Scripted |
//! | `pods-a`, `pods-b` | Their config has a variable and a value from their environment |
//! | `joined` | Its logs pass a connector between two pipelines |
//! | `idle` | It gets no traffic |
//! | `bare` | A collector without a Supervisor, and so without a family |
//! | `approved` | Its family needs an approval for each revision |
//! | none | The family `empty` has lost its only agent |

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use proto::opamp::{AgentToServer, AvailableComponents, ComponentDetails, RemoteConfigStatuses};
use serde_json::{Value, json};
use system_tests::manifest::plan;
use system_tests::raw::{Script, Ws, effective, offer};
use system_tests::server::free_address;
use system_tests::wait::{SOON, eventually_blocking, holds};
use tokio::runtime::Runtime;

use crate::daemon::Daemon;
use crate::fleet::ended;
use crate::host::{Host, deliver, spec};
use crate::peers::programs;
use crate::site::Site;

/// What the local file of `local` masks.
pub const LOCAL_SECRET: &str = "hunter2";

const LOCAL_FILE: &str = r#"
receivers: {otlp: {protocols: {http: {endpoint: "${env:AGENT_OTLP_ENDPOINT}"}}}}
processors: {redaction/own: {allow_all_keys: true, blocked_values: [hunter2]}}
exporters: {debug: {}}
service: {pipelines: {logs: {receivers: [otlp], processors: [redaction/own], exporters: [debug]}}}
"#;

const PER_POD: &str = r#"
processors: {batch: {timeout: "${var:timeout}"}}
service: {pipelines: {logs: {processors: [batch]}}}
"#;

const CONNECTOR: &str = "
connectors: {forward: {}}
service: {pipelines: {logs: {exporters: [forward]}, logs/out: {receivers: [forward], exporters: [file]}}}
";

pub struct Awkward {
    /// The real ones with a Supervisor, of which `idle` is the last.
    pub hosts: [Host; 6],
    _bare: Daemon,
    /// Runs the scripted agents.
    _runtime: Runtime,
}

impl Awkward {
    /// Returns when every family has a stable revision.
    pub fn start(site: &Site) -> Self {
        let names = ["local", "pods-a", "pods-b", "joined", "approved", "idle"];
        let hosts = Host::start(
            site,
            names.map(|it| (it, (it == "local").then_some(LOCAL_FILE))),
        );
        let runtime = Runtime::new().unwrap();
        let spawn = |agent, components| {
            let leaves = Arc::new(AtomicBool::new(false));
            runtime.spawn(obey(site.server.opamp, agent, components, leaves.clone()));
            leaves
        };
        spawn(Script::new("slim"), Some(slim_build()));
        spawn(
            Script::new("old")
                .with("service.version", "0.130.0")
                .with("pool", "pods"),
            None,
        );
        let leaving = spawn(Script::new("empty"), None);
        let bare = bare(site);
        for name in ["slim", "old", "empty", "bare"] {
            eventually_blocking(SOON, name, || {
                let found = site.cli.run(&["agents", "get", name]);
                holds(found.code == 0, found)
            });
        }
        for name in ["pods-a", "pods-b"] {
            site.cli.ok(&["agents", "label", name, "pool=pods"]);
        }

        start_pods(site);
        deliver(
            site,
            &[
                ("local", spec("local", 1, &[])),
                ("slim", scripted("slim", 2)),
                ("idle", spec("idle", 3, &[])),
                ("empty", scripted("empty", 4)),
                ("joined", spec("joined", 5, &[CONNECTOR])),
            ],
        );
        ended(&site.cli, &["rollout", "watch", "pods"]).completed();
        approved(site);
        leaving.store(true, Ordering::Relaxed);
        eventually_blocking(SOON, "the last agent of a family to go", || {
            let link = site.agent("empty")["agent"]["connection"].take();
            holds(link != "CONNECTION_CONNECTED", link)
        });
        Awkward {
            hosts,
            _bare: bare,
            _runtime: runtime,
        }
    }
}

/// A scripted agent sends no metrics, so the gate would ask.
fn scripted(family: &str, precedence: usize) -> Value {
    let mut spec = spec(family, precedence, &[]);
    spec["telemetry"] = false.into();
    spec
}

/// The canary has two agents, because `old` alone would send no metrics.
fn start_pods(site: &Site) {
    let mut spec = spec("pods", 6, &[PER_POD]);
    let rows = json!({"pods-a": {"timeout": "10ms"}, "pods-b": {"timeout": "20ms"}, "old": {"timeout": "30ms"}});
    spec["variables"] = json!({"by": "host.name", "values": rows});
    spec["roles"][0]["selector"] = "pool = pods".into();
    site.store("pods", &spec);

    let pair = plan("pair", &["size: 2, soak: 1s", "size: 100%, soak: 1s"], "");
    site.cli
        .ok(&["apply", "-f", &site.file("pair.yaml", &pair)]);
    site.cli
        .ok(&["rollout", "start", "pods", "--plan", "pair", "--yes"]);
}

fn approved(site: &Site) {
    let mut spec = spec("approved", 7, &[]);
    spec["approvals"] = 1.into();
    site.store("approved", &spec);
    site.roll_out("approved");
    let approve = ["approve", "approved", "--revision", "1", "--plan", "all"];
    site.cli.as_user("approver").ok(&approve);
    ended(&site.cli, &["rollout", "watch", "approved"]).completed();
}

fn bare(site: &Site) -> Daemon {
    let (home, address) = (site.home.directory("bare"), free_address());
    let opamp = json!({
        "server": {"ws": {"endpoint": site.ws_url(), "tls": {"insecure": true}}},
        "agent_description": {"non_identifying_attributes": {"host.name": "bare"}},
    });
    let config = json!({
        "extensions": {"opamp": opamp},
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": address.to_string()}}}},
        "exporters": {"debug": {}},
        "service": {
            "extensions": ["opamp"],
            "telemetry": {"metrics": {"level": "none"}},
            "pipelines": {"logs": {"receivers": ["otlp"], "exporters": ["debug"]}},
        },
    });
    std::fs::write(home.join("config.yaml"), config.to_string()).unwrap();
    let mut collector = Command::new(programs().join("otelcol-test"));
    Daemon::start(collector.arg("--config=config.yaml"), &home, address)
}

fn slim_build() -> AvailableComponents {
    let kind = |(kind, only): (&str, &str)| {
        let sub_component_map = [(only.to_owned(), ComponentDetails::default())].into();
        (
            kind.to_owned(),
            ComponentDetails {
                sub_component_map,
                ..Default::default()
            },
        )
    };
    let kinds = [
        ("receivers", "otlp"),
        ("processors", "batch"),
        ("exporters", "file"),
    ];
    AvailableComponents {
        hash: b"slim".to_vec(),
        components: kinds.map(kind).into(),
    }
}

/// Reports each config that it is offered as applied. It says goodbye once `leaves` is set.
async fn obey(
    server: std::net::SocketAddr,
    mut agent: Script,
    components: Option<AvailableComponents>,
    leaves: Arc<AtomicBool>,
) {
    let mut socket = Ws::connect(server).await;
    let mut message = AgentToServer {
        available_components: components,
        ..agent.full()
    };
    while !leaves.load(Ordering::Relaxed) {
        message = match offer(&socket.ask(&message).await) {
            Some((hash, files)) => {
                let parsed = files
                    .into_iter()
                    .map(|(name, it)| (name, proto::yaml::parse(&it).unwrap()));
                let merged = proto::yaml::to_yaml(
                    &otelconfig::read::merge::merge(&parsed.collect()).unwrap(),
                );
                AgentToServer {
                    effective_config: Some(effective(&merged)),
                    ..agent.status(&hash, RemoteConfigStatuses::Applied, "")
                }
            }
            None => {
                tokio::time::sleep(std::time::Duration::from_millis(200)).await;
                agent.bare()
            }
        };
    }
    let goodbye = AgentToServer {
        agent_disconnect: Some(Default::default()),
        ..message
    };
    socket.say(&goodbye).await;
}
