//! A server, a backend and hosts whose family sets nothing optional.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError};

use serde_json::{Value, json};
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};
use tokio::runtime::{Builder, Runtime};

use crate::fleet::{ARRIVAL, Ended, ROLLOUT, STARTING, arrives, ended};
use crate::peers::{Supervisor, programs, source};
use crate::site::Site;
use crate::truth::backend::Backend;
use crate::truth::configs::{OVERLAY, manifest};
use crate::truth::edits::family::from_yaml;
use crate::truth::ledger::{Ledger, Record, Stream};
use crate::truth::operator;
use crate::truth::sources::{Input, Source, Traffic};

pub const FAMILY: &str = "shop";
const SELECTOR: &str = "role = agent";
const KEY: &str = "the vendor's key";

pub struct Company {
    pub sources: Vec<Source>,
    pub hosts: Vec<Host>,
    pub site: Site,
    pub backend: Arc<Backend>,
    pub ledger: Arc<Ledger>,
    /// The family, whose only role gets `config`.
    pub family: Value,
    pub config: Value,
    pub runtime: Runtime,
}

pub struct Host {
    pub supervisor: Supervisor,
    directory: PathBuf,
}

/// How a host differs from one with a stock collector and Muster's Supervisor config.
#[derive(Clone, Copy)]
pub struct Setup<'a> {
    pub collector: &'a str,
    pub local_config: Option<&'a str>,
    pub has_variables: bool,
}

pub const STOCK: Setup<'static> = Setup {
    collector: "otelcol-slim",
    local_config: None,
    has_variables: true,
};

impl Host {
    /// The merged config that its collector runs.
    pub fn config(&self) -> String {
        std::fs::read_to_string(self.directory.join("storage/effective.yaml")).unwrap()
    }

    /// Starts a stopped host.
    pub fn resume(&mut self) {
        // The Supervisor writes this file again. The old one would turn own metrics on during the bootstrap.
        std::fs::remove_file(self.directory.join("storage/effective.yaml")).unwrap();
        self.supervisor.allow_own_metrics_once_configured();
        self.supervisor.again();
    }
}

impl Company {
    /// With a hand-written family that is not applied yet, and no host.
    pub fn new() -> Self {
        Self::with_keys(vec![KEY.into()])
    }

    /// As [`Company::new`], with a backend that accepts these keys.
    pub fn with_keys(keys: Vec<String>) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let ledger = Arc::new(Ledger::new());
        let backend = Backend::start("vendor", keys, &runtime, ledger.clone());

        // Each host has its own port for Prometheus, because all of them run on this machine.
        let config = json!({
            "receivers": {
                "otlp": {"protocols": {"http": {"endpoint": "${env:AGENT_OTLP_ENDPOINT}"}}},
                "file_log": {"include": ["${env:LOG_FILE}"]},
            },
            "processors": {"batch": {}},
            "exporters": {"otlp_http": {
                "endpoint": format!("http://{}", backend.address),
                "headers": {"x-vendor-key": "${env:VENDOR_KEY}"},
                "compression": "none",
            }},
            "service": {
                "telemetry": {"metrics": {"readers": [{"pull": {"exporter": {"prometheus": {"host": "127.0.0.1", "port": "${env:METRICS_PORT}"}}}}]}},
                "pipelines": {"logs": {"receivers": ["otlp", "file_log"], "processors": ["batch"], "exporters": ["otlp_http"]}},
            },
        });
        let role = json!({"name": "agent", "selector": SELECTOR});
        Company {
            sources: vec![],
            hosts: vec![],
            site: Site::start(),
            family: manifest("Family", FAMILY, json!({"roles": [role]})),
            config,
            backend,
            ledger,
            runtime,
        }
    }

    pub fn connect(&mut self, name: &str, setup: Setup<'_>) {
        let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
        let directory = self.site.home.directory(name);
        let log_file = directory.join("application.log");
        std::fs::write(&log_file, "").unwrap();
        let env = vec![
            ("LOG_FILE", log_file.display().to_string()),
            ("VENDOR_KEY", KEY.to_owned()),
            ("METRICS_PORT", free_address().port().to_string()),
        ];

        let executable = programs().join(setup.collector);
        let mut options = vec![
            "--apply-timeout=20s",
            "--executable",
            executable.to_str().unwrap(),
        ];
        options.extend(
            setup
                .local_config
                .iter()
                .flat_map(|it| ["--config-file", it]),
        );
        let supervisor = self.site.spawn_with(name, &options, env, |it, home| {
            Supervisor::start_for_own_metrics(it, home, !setup.has_variables)
        });

        arrives(&self.site.cli, name);
        supervisor.allow_own_metrics();
        self.hosts.push(Host {
            supervisor,
            directory,
        });
    }

    /// Connects a host that has the config as a local file, and takes the family that `families import` prints for that.
    pub fn import(&mut self) {
        let file = self.site.file("local.yaml", &format!("{:#}", self.config));
        self.connect(
            "host",
            Setup {
                local_config: Some(&file),
                ..STOCK
            },
        );
        let printed = self.site.cli.ok(&[
            "families", "import", "--from", &file, "-l", SELECTOR, "--name", FAMILY,
        ]);
        self.family = from_yaml(&printed);
    }

    /// Takes the console's template, with this company's listener, file and backend in place of its own.
    pub fn use_template(&mut self) {
        let templates = source().join("../../console/src/model/templates.ts");
        let templates = std::fs::read_to_string(templates).unwrap();
        let (_, rest) = templates.split_once("${precedence}`}\n").unwrap();
        let (settings, _) = rest.split_once("      selector:").unwrap();

        self.family["spec"] = from_yaml(settings);
        self.family["spec"]["roles"][0]["selector"] = SELECTOR.into();
        self.config["processors"] = json!({});
        self.config["service"]["pipelines"]["logs"]["processors"] = json!([]);
    }

    pub fn apply(&mut self) {
        self.family["spec"]["roles"][0]["config"] = format!("{:#}", self.config).into();
        operator::apply(&self.site, &self.family);
    }

    /// Applies the family, and waits for the end of its rollout.
    pub fn roll_out(&mut self) -> Ended {
        self.apply();
        self.rollout(&["start", FAMILY, "--plan=canary"])
    }

    pub fn rollout(&self, command: &[&str]) -> Ended {
        let end = ended(
            &self.site.cli,
            &[&["rollout"], command, &["--yes", "--wait"]].concat(),
        );
        let id = end.rollout["id"].as_str().unwrap();
        println!(
            "{:.0?}: {}",
            self.ledger.now(),
            self.site.cli.ok(&["rollout", "get", id])
        );
        end
    }

    pub fn mask(&self, plan: &str) -> Ended {
        let spec = json!({"sensitive": {"action": "mask", "patterns": ["email"]}});
        operator::apply(&self.site, &manifest("Overlay", "mask", spec));
        self.rollout(&["start", OVERLAY, "--plan", plan])
    }

    /// Adds a processor that sets this attribute on every record.
    pub fn set_attribute(&mut self, key: &str) {
        self.config["processors"]["resource"] =
            json!({"attributes": [{"key": key, "value": "a", "action": "upsert"}]});
        let processors = &mut self.config["service"]["pipelines"]["logs"]["processors"];
        let processors = processors.as_array_mut().unwrap();
        if !processors.contains(&"resource".into()) {
            processors.insert(0, "resource".into());
        }
    }

    /// On each host, 50 OTLP records a second and, `with_file`, as many lines.
    pub fn start_sources(&mut self, with_file: bool) {
        let inputs = self.hosts.iter().flat_map(|host| {
            let file = with_file.then(|| Input::File(host.directory.join("application.log")));
            [Input::HttpLogs(host.supervisor.otlp)]
                .into_iter()
                .chain(file)
        });
        self.sources = inputs
            .map(|it| self.source(it, Traffic::steady(50)))
            .collect();
    }

    pub fn source(&self, input: Input, traffic: Traffic) -> Source {
        let runtime = self.runtime.handle().clone();
        Source::start(
            input,
            traffic,
            Stream::default(),
            self.ledger.clone(),
            runtime,
        )
    }

    pub fn until_delivered(&self, records: usize) {
        eventually_blocking(ARRIVAL, "records at the backend", || {
            let arrived = self.count(|it| !it.arrivals.is_empty());
            holds(arrived >= records, arrived)
        });
    }

    /// Waits until Muster shows this about every host's delivery.
    pub fn until_delivery(&self, state: &str) {
        eventually_blocking(ARRIVAL, state, || {
            let listed = operator::call(&self.site, "AgentService/ListAgents", &json!({}));
            let mut agents = listed["agents"].as_array().unwrap().iter();
            holds(
                agents.all(|it| it["deliveryStatus"]["state"] == format!("DELIVERY_STATE_{state}")),
                listed,
            )
        });
    }

    pub fn count(&self, has: impl Fn(&Record) -> bool) -> usize {
        let streams = self.ledger.streams();
        streams
            .iter()
            .flat_map(|it| &it.records)
            .filter(|it| has(it))
            .count()
    }

    /// Ends the sources and the backend's fault. Every accepted record must then arrive, unless the backend has refused it.
    pub fn assert_nothing_is_lost(&mut self) {
        self.sources.clear();
        self.backend.set(None);
        eventually_blocking(ROLLOUT, "every accepted record", || {
            let missing = self.count(|it| {
                it.accepted.is_some() && it.arrivals.is_empty() && it.refusal.is_none()
            });
            holds(missing == 0, missing)
        });

        let accepted = self.count(|it| it.accepted.is_some());
        let (refused, exposed) = (
            self.count(|it| it.refusal.is_some()),
            self.count(|it| it.exposed),
        );
        println!(
            "| 0 of {accepted} accepted records lost, {refused} refused by the backend, {exposed} unmasked"
        );
        assert!(accepted > 1_000, "{accepted}");
    }
}
