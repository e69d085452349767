//! What a host runs before, beside and after its family, with nothing optional set.

use std::sync::{Arc, PoisonError};

use serde_json::{Value, json};
use system_tests::manifest::plan;
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};
use tokio::runtime::{Builder, Runtime};
use uuid::Uuid;

use super::backend::{Backend, Fault};
use super::configs::manifest;
use super::ledger::{Ledger, Record, Stream, Time};
use super::operator;
use super::sources::{Input, Source, Traffic};
use crate::fleet::{ARRIVAL, STARTING, arrives, ended};
use crate::peers::Supervisor;
use crate::site::Site;

const FAMILY: &str = "hosts";
const OVERLAY: &str = "overlay/mask";

/// A server and a backend.
struct Company {
    site: Site,
    backend: Arc<Backend>,
    ledger: Arc<Ledger>,
    runtime: Runtime,
}

struct Host {
    /// `None` once its application has stopped.
    source: Option<Source>,
    supervisor: Supervisor,
}

impl Company {
    fn start() -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let ledger = Arc::new(Ledger::new());
        let keys = vec![Uuid::new_v4().to_string()];
        Company {
            site: Site::start(),
            backend: Backend::start("vendor", keys, &runtime, ledger.clone()),
            ledger,
            runtime,
        }
    }

    /// The reader only keeps the collectors of one machine from competing for port 8888.
    fn config(&self, pipeline: &str) -> String {
        let reader = json!({"pull": {"exporter": {"prometheus": {"host": "127.0.0.1", "port": "${env:METRICS_PORT}"}}}});
        let config = json!({
            "receivers": {"otlp": {"protocols": {"http": {"endpoint": "${env:AGENT_OTLP_ENDPOINT}"}}}},
            "exporters": {"otlp_http": {
                "endpoint": format!("http://{}", self.backend.address),
                "headers": {"x-vendor-key": "${env:VENDOR_KEY}"},
                "compression": "none",
            }},
            "service": {
                "telemetry": {"metrics": {"readers": [reader]}},
                "pipelines": {pipeline: {"receivers": ["otlp"], "exporters": ["otlp_http"]}},
            },
        });
        format!("{config:#}")
    }

    fn local_file(&self) -> String {
        self.site.file("local.yaml", &self.config("logs"))
    }

    /// Sets a host up and starts its Supervisor. Its application sends nothing yet.
    fn host(&self, name: &str, local: Option<&str>) -> Host {
        let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
        let server = format!("--server={}", self.site.server.api_url());
        let local = local.map(|it| format!("--config-file={it}"));
        let options = ["--apply-timeout=12s", &server];
        let options = Vec::from_iter(options.into_iter().chain(local.as_deref()));
        let env = vec![
            ("VENDOR_KEY", self.backend.keys[0].clone()),
            ("METRICS_PORT", free_address().port().to_string()),
        ];
        let start = Supervisor::start_with_own_metrics;
        Host {
            source: None,
            supervisor: self.site.spawn_with(name, &options, env, start),
        }
    }

    fn send(&self, host: &mut Host) {
        let stream = Stream {
            name: host.supervisor.name.clone(),
            ..Stream::default()
        };
        let (ledger, runtime) = (self.ledger.clone(), self.runtime.handle().clone());
        let input = Input::HttpLogs(host.supervisor.otlp);
        host.source = Some(Source::start(
            input,
            Traffic::steady(50),
            stream,
            ledger,
            runtime,
        ));
    }

    fn family(&self, pipeline: &str, local_config: Option<&str>) -> Value {
        let mut role =
            json!({"name": "agent", "selector": "role = agent", "config": self.config(pipeline)});
        if let Some(choice) = local_config {
            role["localConfig"] = choice.into();
        }
        json!({"precedence": 1, "roles": [role]})
    }

    fn roll_out(&self, name: &str) {
        let command = ["rollout", "start", name, "--plan=canary", "--yes", "--wait"];
        ended(&self.site.cli, &command).completed();
    }

    fn apply_overlay(&self) {
        let spec = json!({"sensitive": {"action": "mask", "patterns": ["email"]}});
        operator::apply(&self.site, &manifest("Overlay", "mask", spec));
    }

    fn import(&self, file: &str) {
        let command = [
            "families",
            "import",
            "--from",
            file,
            "--name",
            FAMILY,
            "-lrole=agent",
        ];
        let imported = self.site.file("family.yaml", &self.site.cli.ok(&command));
        self.site.cli.ok(&["apply", "-f", &imported]);
        self.roll_out(FAMILY);
    }

    /// Counts the records that a host has accepted since then.
    fn count(&self, host: &Host, since: Time, is_meant: impl Fn(&Record) -> bool) -> usize {
        let streams = self.ledger.streams();
        let own = streams.iter().filter(|it| it.name == host.supervisor.name);
        let records = own.flat_map(|it| &it.records);
        records
            .filter(|it| it.accepted.is_some_and(|at| at >= since) && is_meant(it))
            .count()
    }

    /// Waits until the host has accepted 100 more records, of which 10 have an address.
    fn accepts_more(&self, host: &Host) {
        let now = self.ledger.now();
        eventually_blocking(ARRIVAL, "the collector to accept records", || {
            let accepted = self.count(host, now, |_| true);
            holds(accepted >= 100, accepted)
        });
    }

    /// Stops the host's application. Everything that it has accepted since then must arrive, masked.
    fn assert_whole_and_masked(&self, host: &mut Host, since: Time) {
        self.accepts_more(host);
        host.source = None;
        eventually_blocking(ARRIVAL, "every accepted record", || {
            let missing = self.count(host, since, |it| it.arrivals.is_empty());
            holds(missing == 0, missing)
        });
        let (accepted, exposed) = (
            self.count(host, since, |_| true),
            self.count(host, since, |it| it.exposed),
        );
        println!(
            "{}: 0 of {accepted} records lost, {exposed} unmasked",
            host.supervisor.name
        );
        assert_eq!(exposed, 0);
    }
}

#[test]
fn a_new_host_loses_and_leaks_nothing_while_muster_is_down() {
    let mut company = Company::start();
    let mut first = company.host("first", None);
    arrives(&company.site.cli, "first");
    company.send(&mut first);
    company.site.store(FAMILY, &company.family("logs", None));
    company.roll_out(FAMILY);
    company.apply_overlay();
    company.roll_out(OVERLAY);
    drop(first);

    // The image is built while Muster is up, and has no state.
    let mut host = company.host("new", Some(&company.local_file()));
    arrives(&company.site.cli, "new");
    host.supervisor.stop();
    company.site.server.stop();
    std::fs::remove_dir_all(company.site.home.directory("new").join("storage")).unwrap();
    host.supervisor.again();
    company.send(&mut host);
    company.accepts_more(&host);

    // Its first offer restarts the collector, with a backlog.
    company.backend.set(Some(Fault::Unavailable));
    company.accepts_more(&host);
    company.site.server.again();
    let effective = company
        .site
        .home
        .directory("new")
        .join("storage/effective.yaml");
    eventually_blocking(ARRIVAL, "the first offer", || {
        let config = std::fs::read_to_string(&effective).unwrap_or_default();
        holds(config.contains("muster.count"), "the start config")
    });
    company.accepts_more(&host);
    company.backend.set(None);
    company.assert_whole_and_masked(&mut host, Time::ZERO);
}

#[test]
fn a_host_that_joins_while_masking_rolls_out_is_masked_from_its_first_record() {
    let company = Company::start();
    let mut first = company.host("first", None);
    arrives(&company.site.cli, "first");
    company.send(&mut first);
    company.site.store(FAMILY, &company.family("logs", None));
    company.roll_out(FAMILY);

    let long = company
        .site
        .file("long.yaml", &plan("long", &["size: 100%, soak: 1h"], ""));
    company.site.cli.ok(&["apply", "-f", &long]);
    company.apply_overlay();
    company
        .site
        .cli
        .ok(&["rollout", "start", OVERLAY, "--plan=long", "--yes"]);
    let effective = company
        .site
        .home
        .directory("first")
        .join("storage/effective.yaml");
    eventually_blocking(ARRIVAL, "the canary's offer", || {
        let config = std::fs::read_to_string(&effective).unwrap_or_default();
        holds(config.contains("muster.count"), "the stable config")
    });

    let mut newcomer = company.host("newcomer", None);
    company.send(&mut newcomer);
    company.assert_whole_and_masked(&mut newcomer, Time::ZERO);
}

#[test]
fn undoing_an_import_does_not_end_masking() {
    let company = Company::start();
    let local = company.local_file();
    // It is adopted before the overlay exists, so its start config has only the queues.
    let mut host = company.host("host", Some(&local));
    arrives(&company.site.cli, "host");
    company.send(&mut host);
    company.import(&local);
    company.apply_overlay();
    company.roll_out(OVERLAY);
    let masked_since = company.ledger.now();

    company.backend.set(Some(Fault::Slow));
    company.accepts_more(&host);
    let undo = [
        "rollout",
        "undo",
        FAMILY,
        "--plan=canary",
        "--yes",
        "--wait",
    ];
    ended(&company.site.cli, &undo).completed();
    company.backend.set(None);

    let effective = company
        .site
        .home
        .directory("host")
        .join("storage/effective.yaml");
    assert!(
        std::fs::read_to_string(effective)
            .unwrap()
            .contains("muster.count")
    );
    company.assert_whole_and_masked(&mut host, masked_since);
    company.site.cli.ok(&["compliance"]);
}

#[test]
fn a_family_that_renames_a_local_pipeline_does_not_deliver_twice() {
    let company = Company::start();
    let mut host = company.host("host", Some(&company.local_file()));
    arrives(&company.site.cli, "host");
    company.send(&mut host);

    let refused = company
        .site
        .try_store(FAMILY, &company.family("logs/app", None));
    let shown = format!("{}{}", refused.stdout, refused.stderr);
    assert!(
        refused.code != 0 && shown.contains("this config lacks (logs)"),
        "{refused:#?}"
    );

    company
        .site
        .store(FAMILY, &company.family("logs/app", Some("replace")));
    company.roll_out(FAMILY);
    company.apply_overlay();
    company.roll_out(OVERLAY);
    let masked_since = company.ledger.now();
    company.assert_whole_and_masked(&mut host, masked_since);
    assert_eq!(
        company.count(&host, masked_since, |it| it.arrivals.len() > 1),
        0
    );
}
