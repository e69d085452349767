//! A server, a recording backend, and hosts that each have a link which can be cut.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::cli::Output;
use system_tests::server::free_address;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};
use tokio::runtime::{Builder, Runtime};

use super::history::{FAMILIES, FIRST_POD, History, Link, Moment, app};
use crate::fleet::{ARRIVAL, arrives};
use crate::peers::{Plain, Setup, Supervisor, programs};
use crate::site::Site;
use crate::truth::backend::Backend;
use crate::truth::configs::{self, Addresses, FAMILY, manifest};
use crate::truth::ledger::{Ledger, Stream};
use crate::truth::sources::{Input, Source, Traffic};
use crate::truth::{link, operator, protection};

pub const OVERLAY: &str = "overlay/pii";
pub const HOSTS: [usize; 4] = [0, 1, FIRST_POD, FIRST_POD + 1];

const POLLING_POD: usize = FIRST_POD + 1;

/// A Supervisor logs this each time.
const CONNECTED: &str = "Connected to the OpAMP server";

pub struct Host {
    pub supervisor: Supervisor,
    pub route: link::Link,
    /// What a test has done to it. [`Host::link`] also knows whether its Supervisor has connected since.
    pub state: Link,
    /// How often its Supervisor had connected before it was last interrupted.
    connections: usize,
    /// Its Supervisor's storage before masking.
    pub backup: Vec<(PathBuf, Vec<u8>)>,
    pub unmanaged: Option<Plain>,
    _source: Source,
}

impl Host {
    pub fn link(&self) -> Link {
        match self.state {
            Link::Up if self.supervisor.output().matches(CONNECTED).count() == self.connections => {
                Link::Cut
            }
            state => state,
        }
    }

    pub fn note_interruption(&mut self) {
        self.connections = self.supervisor.output().matches(CONNECTED).count();
    }
}

pub struct World {
    pub hosts: BTreeMap<usize, Host>,
    pub site: Site,
    pub backend: Arc<Backend>,
    pub ledger: Arc<Ledger>,
    pub history: History,
    /// Numbers the releases and the pods.
    serial: usize,
    runtime: Runtime,
}

/// Each release sends its name in a header, after the name of its agent.
pub fn release_in(manifest: &str) -> Option<&str> {
    let start = manifest.find("release-")?;
    manifest[start..].split_inclusive('.').next()
}

impl World {
    /// Returns once each host runs the first release of its family, which does not mask.
    pub fn start() -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let ledger = Arc::new(Ledger::new());
        let mut world = World {
            hosts: BTreeMap::new(),
            site: Site::start(),
            backend: Backend::start("vendor", vec![FAMILY.into()], &runtime, ledger.clone()),
            ledger,
            history: History::default(),
            serial: 0,
            runtime,
        };

        let gate = json!({"checks": ["converged", "healthy", "promote"]});
        let held = json!({"waves": [{"size": 1, "soak": "1s", "gate": gate}, {"size": "100%", "soak": "1s"}]});
        operator::apply(&world.site, &manifest("Plan", "held", held));
        for host in HOSTS {
            world.install(host);
        }
        for host in world.hosts.values() {
            arrives(&world.site.cli, &host.supervisor.name);
        }

        for family in 0..2 {
            let config = world.next_release();
            let started = world.release(family, &config, "canary");
            assert_eq!(started.code, 0, "{started:#?}");
        }
        (0..2).for_each(|it| world.until_completed(&app(it)));
        for number in HOSTS {
            let files = world
                .storage(number)
                .read_dir()
                .unwrap()
                .map(|it| it.unwrap().path());
            let files = files.filter_map(|path| Some((path.clone(), std::fs::read(path).ok()?)));
            world.host(number).backup = files.collect();
        }
        world
    }

    pub fn host(&mut self, number: usize) -> &mut Host {
        self.hosts.get_mut(&number).unwrap()
    }

    fn storage(&self, number: usize) -> PathBuf {
        self.site
            .home
            .directory(&self.hosts[&number].supervisor.name)
            .join("storage")
    }

    /// Writes the local file of a host, which its Supervisor reads when it starts. Returns its path.
    pub fn write_local_file(&self, number: usize, config: &Value) -> String {
        self.site
            .file(&format!("local-{number}.yaml"), &config.to_string())
    }

    /// Starts a Supervisor with an empty storage and an empty local file, in place of any other.
    pub fn install(&mut self, number: usize) {
        self.hosts.remove(&number);
        self.serial += 1;
        let mut options = vec![
            "--apply-timeout=6s".to_owned(),
            format!(
                "--config-file={}",
                self.write_local_file(number, &json!({}))
            ),
            format!("--attribute=app={}", app(number)),
        ];

        let mut name = format!("host-{number}");
        if number >= FIRST_POD {
            name = format!("pod-{}", self.serial);
            let (workload, node) = (
                format!("agent-{}", number % FAMILIES),
                format!("node-{number}"),
            );
            let attributes = [
                ("cluster", "prod"),
                ("namespace", "otel"),
                ("daemonset", &workload),
                ("node", &node),
                ("pod", &name),
            ];
            options
                .extend(attributes.map(|(kind, it)| format!("--attribute=k8s.{kind}.name={it}")));
        }

        let mut route = link::Link::to(self.site.server.opamp);
        route.connect();
        let scheme = if number == POLLING_POD { "http" } else { "ws" };
        let endpoint = &format!("{scheme}://{}/v1/opamp", route.address);
        let env = vec![
            ("METRICS_PORT", free_address().port().to_string()),
            ("AGENT_NAME", name.clone()),
        ];
        let options = Vec::from_iter(options.iter().map(String::as_str));
        let supervisor = self.site.spawn_with(&name, &options, env, |setup, home| {
            Supervisor::start_with_own_metrics(Setup { endpoint, ..setup }, home)
        });

        let stream = Stream {
            name: number.to_string(),
            ..Stream::default()
        };
        let (input, runtime) = (
            Input::HttpLogs(supervisor.otlp),
            self.runtime.handle().clone(),
        );
        let host = Host {
            supervisor,
            route,
            state: Link::Up,
            connections: 0,
            backup: vec![],
            unmanaged: None,
            _source: Source::start(
                input,
                Traffic::steady(25),
                stream,
                self.ledger.clone(),
                runtime,
            ),
        };
        self.hosts.insert(number, host);
    }

    /// Starts a collector without a Supervisor on the port of a pod that has stopped.
    pub fn start_unmanaged(&mut self, number: usize) {
        let config = self.next_release().to_string();
        let file = self.site.file(&format!("unmanaged-{number}.yaml"), &config);
        let host = self.host(number);
        let env = [
            ("METRICS_PORT", free_address().port().to_string()),
            ("AGENT_NAME", "unmanaged".to_owned()),
            ("AGENT_OTLP_ENDPOINT", host.supervisor.otlp.to_string()),
        ];
        host.unmanaged = Some(Plain::start(&programs().join("otelcol-test"), &file, &env));
        host.state = Link::Unmanaged;
    }

    pub fn exporter(&self) -> Value {
        let address = self.backend.address;
        configs::to_backend(
            Addresses {
                backend: address,
                gateway: address,
            },
            None,
        )
    }

    pub fn next_release(&mut self) -> Value {
        self.serial += 1;
        let mut exporter = self.exporter();
        exporter["headers"]["x-sender"] =
            format!("${{env:AGENT_NAME}}/release-{}.", self.serial).into();
        configs::logs_to("otlp_http", exporter, self.serial)
    }

    /// Stores a config for a host's family, and starts its rollout in place of any open one.
    pub fn release(&self, host: usize, config: &Value, plan: &str) -> Output {
        let (family, config) = (app(host), format!("{config:#}"));
        let role = json!({"name": "agent", "selector": format!("app = {family}"), "localConfig": "merge", "config": config});
        let applied = self.site.try_store(
            &family,
            &json!({"telemetry": {"interval": "2s"}, "roles": [role]}),
        );
        match applied.code {
            0 => self.start_rollout(&family, plan),
            _ => applied,
        }
    }

    /// `edit` changes the overlay's spec.
    pub fn start_masking(&self, edit: impl FnOnce(&mut Value)) -> Output {
        let mut spec =
            json!({"sensitive": {"action": "mask", "native": ["*"], "patterns": ["email"]}});
        edit(&mut spec);
        operator::apply(&self.site, &manifest("Overlay", "pii", spec));
        self.start_rollout(OVERLAY, "canary")
    }

    fn start_rollout(&self, family: &str, plan: &str) -> Output {
        self.site.cli.run(&[
            "rollout",
            "start",
            family,
            "--plan",
            plan,
            "--supersede=restart",
            "--yes",
        ])
    }

    /// Returns once each host masks, and the records from before have left the queues.
    pub fn mask(&mut self) {
        let started = self.start_masking(|_| {});
        assert_eq!(started.code, 0, "{started:#?}");
        self.until_completed(OVERLAY);
        self.pass(6);
        protection::until_complete(&self.site, self.next_second());
    }

    fn until_completed(&self, family: &str) {
        eventually_blocking(5 * ARRIVAL, "the rollout to complete", || {
            sleep(Duration::from_millis(500));
            let rollout = operator::rollout(&self.site, family);
            holds(rollout.state_name() == "completed", rollout)
        });
    }

    pub fn pass(&mut self, seconds: u64) {
        for _ in 0..2 * seconds {
            self.record();
            sleep(Duration::from_millis(500));
        }
        self.record();
    }

    pub fn record(&mut self) {
        let at_ms = self.now_ms();
        for (&host, it) in &self.hosts {
            self.history.moments.push(Moment {
                host,
                at_ms,
                link: it.link(),
                leaks: false,
            });
        }
    }

    pub fn now_ms(&self) -> u64 {
        self.ledger.unix_ms(self.ledger.now())
    }

    pub fn next_second(&self) -> u64 {
        self.now_ms().next_multiple_of(1000)
    }
}
