//! A server, the collectors of one layout, their applications and three backends.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};
use tokio::runtime::{Builder, Runtime};
use uuid::Uuid;

use super::family::{Family, Patch, from_yaml};
use crate::fleet::{ARRIVAL, STARTING, ended};
use crate::peers::programs;
use crate::site::Site;
use crate::truth::backend::Backend;
use crate::truth::configs::{OVERLAY, Shape, manifest};
use crate::truth::ledger::{Ledger, Stream, Time};
use crate::truth::operator;
use crate::truth::pod::{Launch, Pod};
use crate::truth::protection::{self, Due};
use crate::truth::sources::{Input, Source, Traffic};

pub const RECORD_BYTES: usize = 1000;

/// Of each signal, on each host or agent.
pub const TRAFFIC: Traffic = Traffic {
    pause: Duration::from_millis(500),
    requests: 1,
    records: 10,
    padding: RECORD_BYTES,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// One host that has only Muster's config.
    Managed,
    /// One host with a local file, from which its family is imported.
    Adopted,
    /// Two agents that send to a gateway over gRPC.
    Gateway,
}

pub struct Deployment {
    /// The first sends logs.
    pub sources: Vec<Source>,
    /// The first exports to the backends.
    pub pods: Vec<Pod>,
    pub site: Site,
    /// The vendor, its rival and an archive.
    pub backends: [Arc<Backend>; 3],
    pub ledger: Arc<Ledger>,
    /// What the collectors should run now.
    pub family: Family,
    /// The next change answers for the records from this time on.
    pub judged_until: Time,
    pub spare: SocketAddr,
    pub is_masked: bool,
    /// When the family and the overlay were both stable.
    masked_since: Time,
    pub layout: Layout,
    stock: bool,
    /// The `$NAMES` of `table.yaml`, with their values.
    names: Vec<(&'static str, String)>,
    runtime: Runtime,
}

impl Deployment {
    /// Starts the processes, and rolls out nothing. `programs` is the folder with the Supervisor.
    pub fn start(layout: Layout, given: &Patch, stock: bool, programs: &'static Path) -> Self {
        Self::start_with(layout, given, stock, programs, &[])
    }

    /// Starts without an overlay, and completes the first rollout. `given` is a patch, and `options` are for `supervisor-config`.
    pub fn stable(layout: Layout, given: &str, options: &[&str]) -> Self {
        let mut it = Self::start_with(layout, &from_yaml(given), false, programs(), options);
        it.manage();
        it
    }

    fn start_with(
        layout: Layout,
        given: &Patch,
        stock: bool,
        programs: &'static Path,
        options: &[&str],
    ) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let ledger = Arc::new(Ledger::new());
        let backend =
            |name| Backend::start(name, vec![new_key(), new_key()], &runtime, ledger.clone());
        // Without a collector for its leak tests, the server warns of every edit.
        let collector = programs.join("otelcol-test");
        let mut it = Deployment {
            sources: Vec::new(),
            pods: Vec::new(),
            site: Site::with(&["--otelcol", collector.to_str().unwrap()]),
            backends: ["vendor", "rival", "archive"].map(backend),
            ledger,
            family: Family::base().with(given),
            judged_until: Time::ZERO,
            spare: free_address(),
            is_masked: false,
            masked_since: Time::ZERO,
            layout,
            stock,
            names: Vec::new(),
            runtime,
        };
        let gateway = free_address();
        it.define_names(gateway);
        it.start_pods(gateway, programs, options);
        it.start_sources();
        let shape = Shape {
            soak: 4,
            drain_timeout: Some(4),
            ..Shape::ONE_POD
        };
        operator::apply(&it.site, &shape.plan());
        it
    }

    fn define_names(&mut self, gateway: SocketAddr) {
        let (protocol, listener) = match self.layout {
            Layout::Gateway => ("grpc", gateway.to_string()),
            _ => ("http", "${env:AGENT_OTLP_ENDPOINT}".into()),
        };
        let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = issued.signing_key.serialize_pem();
        let [vendor, rival, archive] = &self.backends;
        self.names = vec![
            ("$VENDOR", vendor.address.to_string()),
            ("$RIVAL", rival.address.to_string()),
            ("$ARCHIVE", archive.address.to_string()),
            ("$PROTOCOL", protocol.into()),
            ("$LISTENER", listener),
            ("$PORT", gateway.port().to_string()),
            ("$SPARE", self.spare.to_string()),
            ("$CERT_KEY", self.site.file("tls.key", &key)),
            ("$CERT", self.site.file("tls.crt", &issued.cert.pem())),
        ];
    }

    fn resolve(&self, document: &Value) -> String {
        let replace = |text: String, (name, value): &(&str, String)| text.replace(name, value);
        self.names.iter().fold(format!("{document:#}"), replace)
    }

    fn start_pods(&mut self, gateway: SocketAddr, programs: &'static Path, options: &[&str]) {
        let [vendor, rival, archive] = &self.backends;
        let config = self.resolve(&json!(self.family.config));
        let launch = Launch {
            apply_timeout: if self.stock { 20 } else { 6 },
            gateway,
            local: (self.layout == Layout::Adopted).then(|| self.site.file("local.yaml", &config)),
            env: vec![
                ("VENDOR_KEY", vendor.keys[0].clone()),
                ("VENDOR_NEXT_KEY", vendor.keys[1].clone()),
                ("RIVAL_KEY", rival.keys[0].clone()),
                ("ARCHIVE_KEY", archive.keys[0].clone()),
                ("REVOKED_KEY", new_key()),
                ("POD_IP", gateway.ip().to_string()),
            ],
            programs,
        };
        let names = match self.layout {
            Layout::Gateway => &["gateway", "agent-0", "agent-1"][..],
            _ => &["host"],
        };
        for name in names {
            let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
            self.pods
                .push(Pod::start_with(&self.site, name, &launch, options));
        }
        if let Some(file) = &launch.local {
            self.import(file, &config);
        }
    }

    fn import(&mut self, file: &str, config: &str) {
        let command = ["families", "import", "--from", file, "-lhost.name=host"];
        let printed = self.site.cli.ok(&command);
        printed
            .lines()
            .take_while(|it| it.starts_with('#'))
            .for_each(|note| println!("{note}"));
        let spec = from_yaml::<Value>(&printed)["spec"].take();
        let imported = spec["roles"][0]["config"].as_str().unwrap();
        assert_eq!(from_yaml::<Value>(imported), from_yaml::<Value>(config));
        self.family.adopt(serde_json::from_value(spec).unwrap());
    }

    pub fn start_sources(&mut self) {
        for pod in self.pods.iter().filter(|it| it.name != "gateway") {
            for input in [Input::HttpLogs, Input::HttpPoints, Input::HttpSpans] {
                self.sources.push(self.source(pod, input(pod.listener)));
            }
        }
    }

    pub fn source(&self, pod: &Pod, input: Input) -> Source {
        let stream = Stream {
            name: pod.name.into(),
            ..Stream::default()
        };
        let runtime = self.runtime.handle().clone();
        Source::start(input, TRAFFIC, stream, self.ledger.clone(), runtime)
    }

    /// Applies the family, which must be valid.
    pub fn apply(&self, family: &Family) -> Value {
        let manifest = self.resolve(&family.manifest(self.layout == Layout::Gateway));
        self.site
            .cli
            .apply(self.site.file("family.yaml", &manifest).as_ref())
    }

    /// Completes the family's first rollout.
    pub fn manage(&mut self) {
        self.apply(&self.family);
        self.complete(&self.family.name.clone());
        eventually_blocking(ARRIVAL, "records on every route", || {
            let silent = super::harm::silent_routes(
                &self.ledger.streams(),
                &self.family.routes,
                self.judged_until,
            );
            holds(silent.is_empty(), silent)
        });
    }

    /// Completes the rollout of an overlay that masks email addresses, also in later families.
    pub fn mask(&mut self) {
        let native = if self.stock {
            json!(false)
        } else {
            json!(["*"])
        };
        let spec =
            json!({"sensitive": {"action": "mask", "native": native, "patterns": ["email"]}});
        operator::apply(&self.site, &manifest("Overlay", "mask", spec));
        self.complete(OVERLAY);
        self.is_masked = true;
    }

    /// Fails unless Muster calls each second exposed in which an edit let personal data through.
    pub fn check_protection(&self) {
        protection::check(&self.site, &self.ledger, |at| {
            Some(if at < self.masked_since {
                Due::NotProtected
            } else {
                Due::Exposed
            })
        });
    }

    pub fn complete(&mut self, name: &str) {
        let command = ["rollout", "start", name, "--plan=canary", "--yes", "--wait"];
        let end = ended(&self.site.cli, &command);
        // Until its family's first rollout, an adopted host runs its local file.
        match self.layout == Layout::Adopted && name == OVERLAY && self.judged_until.is_zero() {
            true => end.left_exposed(1),
            false => end.completed(),
        }
        self.judged_until = self.ledger.now();
        self.masked_since = self.judged_until;
        println!("{:.1?}: {name} is stable", self.judged_until);
    }
}

fn new_key() -> String {
    Uuid::new_v4().to_string()
}
