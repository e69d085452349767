//! One collector with its own family, backends and ledger.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Value, json};
use system_tests::cli::Cli;
use system_tests::server::free_address;
use system_tests::wait::eventually_blocking;
use tokio::runtime::Runtime;

use super::schedule::{Queue, Schedule};
use crate::fleet::{ARRIVAL, arrives};
use crate::logs;
use crate::peers::{Home, Setup, Supervisor, programs};
use crate::truth::backend::{Backend, Fault};
use crate::truth::configs::{self, Addresses, FAMILY, FILE_RECEIVER};
use crate::truth::ledger::{Ledger, Record, Stream};

pub const DURABLE: &str = "durable";
pub const ARCHIVE: &str = "otlp_http/archive";

/// The ledger's streams.
const HTTP: usize = 0;
const FILE: usize = 1;

pub struct Twin {
    pub name: &'static str,
    pub supervisor: Supervisor,
    pub vendor: Arc<Backend>,
    archive: Arc<Backend>,
    ledger: Arc<Ledger>,
    log_file: PathBuf,
}

impl Twin {
    pub fn start(
        name: &'static str,
        cli: &Cli,
        endpoint: &str,
        home: &Home,
        runtime: &Runtime,
    ) -> Self {
        let ledger = Arc::new(Ledger::new());
        ledger.streams().resize(2, Stream::default());
        let backend = || Backend::start("vendor", vec![FAMILY.into()], runtime, ledger.clone());
        let (vendor, archive) = (backend(), backend());
        archive.set(Some(Fault::Unavailable));
        let setup = Setup {
            name,
            role: "agent",
            programs: programs(),
            endpoint,
            token: None,
            authority: None,
            env: vec![("METRICS_PORT", free_address().port().to_string())],
            options: &["--apply-timeout=12s", &format!("--attribute=zone={name}")],
        };
        let supervisor = Supervisor::start_for_own_metrics(setup, home, false);
        arrives(cli, name);
        supervisor.allow_own_metrics();
        let log_file = home.path().join(format!("{name}.log"));
        Twin {
            name,
            supervisor,
            vendor,
            archive,
            ledger,
            log_file,
        }
    }

    pub fn family(&self, schedule: &Schedule, edition: usize) -> Value {
        let mut config = configs::logs_to(
            "otlp_http",
            exporter(&self.vendor, schedule.vendor),
            edition,
        );
        config["receivers"][FILE_RECEIVER] = json!({"include": [self.log_file]});
        config["service"]["pipelines"]["logs"]["receivers"] = json!(["otlp", FILE_RECEIVER]);
        if let Some(queue) = schedule.archive {
            config["exporters"][ARCHIVE] = exporter(&self.archive, queue);
            config["service"]["pipelines"]["logs"]["exporters"] = json!(["otlp_http", ARCHIVE]);
        }
        let role = json!({"name": "agent", "selector": format!("host.name = {}", self.name), "config": format!("{config:#}")});
        let mut spec = json!({"precedence": 1, "telemetry": {"interval": "2s"}, "durability": false, "roles": [role]});
        if self.name == DURABLE {
            spec["precedence"] = 2.into();
            spec["durability"] = json!({"directory": "${env:MUSTER_STORAGE_DIR}/durability"});
        }
        configs::manifest("Family", self.name, spec)
    }

    /// Waits for a closed listener, but does not repeat a refused request, which is the worst case for `durability`.
    pub fn send(&self, paddings: &[usize]) {
        let (numbers, texts) = self.ledger.issue(HTTP, paddings);
        let records = Value::from_iter(texts.iter().map(|it| json!({"body": {"stringValue": it}})));
        let request =
            json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]}).to_string();
        let status = eventually_blocking(ARRIVAL, "the collector's answer", || {
            logs::post(self.supervisor.otlp, "logs", &request).map_err(|it| it.to_string())
        });
        if status == 200 {
            self.ledger.accept(HTTP, numbers, self.ledger.now());
        }
    }

    pub fn write_lines(&self) {
        let (numbers, texts) = self.ledger.issue(FILE, &[100; 5]);
        let file = File::options()
            .create(true)
            .append(true)
            .open(&self.log_file);
        file.unwrap()
            .write_all((texts.join("\n") + "\n").as_bytes())
            .unwrap();
        self.ledger.accept(FILE, numbers, self.ledger.now());
    }

    /// In the same order for both twins.
    pub fn records(&self) -> Vec<Record> {
        self.ledger
            .streams()
            .iter()
            .flat_map(|it| it.records.clone())
            .collect()
    }

    /// Whether the vendor has answered the last accepted record of each stream.
    pub fn has_caught_up(&self) -> bool {
        self.ledger.streams().iter().all(|stream| {
            let last = stream.records.iter().rfind(|it| it.accepted.is_some());
            last.is_some_and(|it| !it.arrivals.is_empty() || it.refusal.is_some())
        })
    }
}

fn exporter(backend: &Backend, queue: Queue) -> Value {
    let to = Addresses {
        backend: backend.address,
        gateway: backend.address,
    };
    let mut settings = configs::to_backend(to, None);
    match queue {
        Queue::Unset => {}
        Queue::Requests(size) => settings["sending_queue"]["queue_size"] = size.into(),
        Queue::Small => {
            settings["sending_queue"]["sizer"] = "bytes".into();
            settings["sending_queue"]["queue_size"] = 150_000.into();
        }
    }
    settings
}
