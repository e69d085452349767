//! The shape of a fleet, and its manifests.

use std::net::SocketAddr;

use serde_json::{Value, json};
use system_tests::server::free_address;

use super::ledger::PERSONAL;
use super::sources::Traffic;

pub const FAMILY: &str = "shop";
pub const OVERLAY: &str = "overlay/mask";
pub const PLAN: &str = "truth";
pub const FILE_RECEIVER: &str = "file_log";

/// Where the file receiver starts after a restart, unless `durability` stores its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    End,
    Beginning,
    Stored,
}

/// What is wrong with a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    EmptyHeader,
    ClosedPort,
    WrongPathForSpans,
    TinyMemoryLimit,
}

/// Times are in seconds.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Pods of the role `direct`, which take logs and spans over HTTP and export to the backend.
    pub direct: &'static [&'static str],
    /// Adds an `edge` that takes HTTP and tails a file, in front of a `gateway` that also has a gRPC source.
    pub chain: Option<Tail>,
    pub logs: Option<Traffic>,
    pub spans: Option<Traffic>,
    pub durable: bool,
    /// The role `direct` has the collector's default queue and retries, which back off for up to 45 s.
    pub default_retries: bool,
    /// The pods start with a local config that works.
    pub local: bool,
    /// The overlay uses `sensitive`, which costs seconds of CPU at each start of a collector.
    pub sensitive: bool,
    /// With `sensitive`, the family gets the native engine.
    pub native: bool,
    /// A failed gate holds the rollout.
    pub hold: bool,
    /// `None` leaves Muster's default.
    pub interval: Option<u64>,
    pub drain_timeout: Option<u64>,
    pub soak: u64,
    pub apply_timeout: u64,
}

impl Shape {
    pub const ONE_POD: Shape = Shape {
        direct: &["direct-0"],
        chain: None,
        logs: Some(Traffic::steady(100)),
        spans: None,
        durable: false,
        default_retries: false,
        local: false,
        sensitive: false,
        native: false,
        hold: false,
        interval: Some(2),
        drain_timeout: None,
        soak: 1,
        apply_timeout: 12,
    };

    /// Whether a restart with a healthy backend keeps every record.
    pub fn is_safe(&self) -> bool {
        self.durable || self.chain.is_none_or(|tail| tail == Tail::Stored)
    }

    pub fn plan(&self) -> Value {
        let soak = format!("{}s", self.soak);
        let mut spec =
            json!({"waves": [{"size": 1, "soak": soak}, {"size": "100%", "soak": soak}]});
        if let Some(seconds) = self.drain_timeout {
            spec["drainTimeout"] = format!("{seconds}s").into();
        }
        if self.hold {
            spec["onStop"] = "hold".into();
        }
        manifest("Plan", PLAN, spec)
    }

    /// Editions differ in one attribute, in every role.
    pub fn family(&self, to: Addresses, edition: usize, mistake: Option<Mistake>) -> Value {
        let role = |name: &str, after: &[&str], config: Value| json!({"name": name, "selector": format!("host.name = {name}*"), "after": after, "config": format!("{config:#}")});
        let mut roles = Vec::new();
        if !self.direct.is_empty() {
            let mut config = direct(to, edition, mistake);
            if self.default_retries {
                let exporter = config["exporters"]["otlp_http"].as_object_mut().unwrap();
                exporter.retain(|key, _| key != "retry_on_failure" && key != "sending_queue");
            }
            roles.push(role("direct", &[], config));
        }
        if let Some(tail) = self.chain {
            roles.push(role("gateway", &[], gateway(to, edition, mistake)));
            roles.push(role("edge", &["gateway"], edge(to, edition, tail)));
        }
        let telemetry = self.interval.map_or(
            json!({"interval": "1m"}),
            |it| json!({"interval": format!("{it}s")}),
        );
        let mut spec =
            json!({"precedence": 1, "telemetry": telemetry, "durability": false, "roles": roles});
        if self.durable {
            spec["durability"] = json!({"directory": "${env:VOLUME}"});
        }
        manifest("Family", FAMILY, spec)
    }

    /// Every edition masks the personal data.
    pub fn overlay(&self, edition: usize) -> Value {
        let spec = if self.sensitive {
            let pattern = json!({"name": format!("buyer-{edition}"), "regex": PERSONAL, "examples": [PERSONAL]});
            let native = if self.native {
                json!([FAMILY])
            } else {
                json!(false)
            };
            json!({"sensitive": {"action": "mask", "native": native, "patterns": [pattern]}})
        } else {
            let mask = |field| {
                [format!(
                    r#"replace_pattern({field}, "{PERSONAL}", "mask {edition}")"#
                )]
            };
            let transform =
                json!({"log_statements": mask("log.body"), "trace_statements": mask("span.name")});
            let config = json!({"processors": {"transform/mask": transform}});
            json!({"config": format!("{config:#}"), "insert": [{"processor": "transform/mask"}]})
        };
        manifest("Overlay", "mask", spec)
    }
}

#[derive(Clone, Copy)]
pub struct Addresses {
    pub backend: SocketAddr,
    pub gateway: SocketAddr,
}

pub fn manifest(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "muster/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

pub fn direct(to: Addresses, edition: usize, mistake: Option<Mistake>) -> Value {
    let mut config = logs_to("otlp_http", to_backend(to, mistake), edition);
    let mut spans = to_backend(to, mistake);
    if mistake == Some(Mistake::WrongPathForSpans) {
        spans["endpoint"] = format!("http://{}/wrong", to.backend).into();
    }
    config["exporters"]["otlp_http/spans"] = spans;
    config["service"]["pipelines"]["traces"] = pipeline("otlp_http/spans");
    if mistake == Some(Mistake::TinyMemoryLimit) {
        config["processors"]["memory_limiter"] =
            json!({"check_interval": "1s", "limit_mib": 3, "spike_limit_mib": 1});
        config["service"]["pipelines"]["logs"]["processors"] = json!(["memory_limiter"]);
    }
    config
}

fn gateway(to: Addresses, edition: usize, mistake: Option<Mistake>) -> Value {
    let mut config = logs_to("otlp_http", to_backend(to, mistake), edition);
    config["receivers"]["otlp"]["protocols"] = json!({"grpc": {"endpoint": to.gateway}});
    config
}

fn edge(to: Addresses, edition: usize, tail: Tail) -> Value {
    let exporter =
        json!({"endpoint": to.gateway, "tls": {"insecure": true}, "retry_on_failure": retries()});
    let mut config = logs_to("otlp_grpc", exporter, edition);
    let mut file = json!({"include": ["${env:LOG_FILE}"]});
    match tail {
        Tail::End => {}
        Tail::Beginning => file["start_at"] = "beginning".into(),
        Tail::Stored => {
            file["storage"] = "file_storage".into();
            config["extensions"] = json!({"file_storage": {"directory": "${env:VOLUME}"}});
            config["service"]["extensions"] = json!(["file_storage"]);
        }
    }
    config["receivers"][FILE_RECEIVER] = file;
    config["service"]["pipelines"]["logs"]["receivers"] = json!(["otlp", FILE_RECEIVER]);
    config
}

pub fn logs_to(exporter: &str, settings: Value, edition: usize) -> Value {
    // Without a reader of its own, every collector would want port 8888.
    let reader = json!({"pull": {"exporter": {"prometheus": {"host": "127.0.0.1", "port": "${env:METRICS_PORT}"}}}});
    json!({
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": "${env:AGENT_OTLP_ENDPOINT}"}}}},
        "processors": {
            "resource": {"attributes": [{"key": "edition", "value": edition, "action": "upsert"}]},
            "batch": {},
        },
        "exporters": {exporter: settings},
        "service": {"telemetry": {"metrics": {"readers": [reader]}}, "pipelines": {"logs": pipeline(exporter)}},
    })
}

fn pipeline(exporter: &str) -> Value {
    json!({"receivers": ["otlp"], "processors": ["resource", "batch"], "exporters": [exporter]})
}

pub fn to_backend(to: Addresses, mistake: Option<Mistake>) -> Value {
    let address = if mistake == Some(Mistake::ClosedPort) {
        free_address()
    } else {
        to.backend
    };
    json!({
        "endpoint": format!("http://{address}"),
        "headers": {"x-vendor-key": if mistake == Some(Mistake::EmptyHeader) { "" } else { FAMILY }},
        "compression": "none",
        "retry_on_failure": retries(),
        "sending_queue": {"num_consumers": 2},
    })
}

/// Frequent, so that a queue drains soon after an outage.
fn retries() -> Value {
    json!({"initial_interval": "500ms", "max_interval": "1s"})
}
