//! Two hosts under the updater, with TLS, a token, `durability` and numbered records.

use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Value, json};
use system_tests::cli::Cli;
use system_tests::manifest::plan;
use system_tests::server::{Server, free_address};
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};
use tokio::runtime::Runtime;

use super::mirror::{Mirror, archive};
use crate::fleet::{COLLECTOR, FAMILY, ROLLOUT, arrives};
use crate::flow::{OWN_READER, flows};
use crate::peers::{Home, Setup, Supervisor, TRUST, built, programs};
use crate::truth::backend::Backend;
use crate::truth::ledger::{Ledger, Stream};
use crate::truth::sources::{Input, Source, Traffic};

/// The version in adopted/newest.yaml.
pub const NEWEST: &str = "0.165.0";

pub fn binary(version: &str) -> PathBuf {
    match version {
        NEWEST => built(&["--adopted"]).join("newest"),
        _ => programs().join("otelcol-test"),
    }
}

/// Writes a new self-signed certificate and its key. The hosts and the CLI trust that file.
pub fn write_certificate(home: &Home) -> [PathBuf; 2] {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let [certificate, key] = ["server.pem", "server.key"].map(|name| home.path().join(name));
    std::fs::write(&certificate, made.cert.pem()).unwrap();
    std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
    [certificate, key]
}

pub struct Hosts {
    sources: Vec<Source>,
    /// The first is the canary.
    pub agents: Vec<Supervisor>,
    pub mirror: Arc<Mirror>,
    pub backend: Arc<Backend>,
    pub ledger: Arc<Ledger>,
    pub cli: Cli,
    pub server: Server,
    pub home: Home,
    runtime: Runtime,
}

impl Hosts {
    /// Their stable revision names the older collector, and their data flows.
    pub fn start(scheme: &str, variables: &[(&'static str, &str)]) -> Self {
        let mut hosts = Self::without_agents();
        hosts.soak("1s");
        for name in ["canary", "second"] {
            hosts.add(name, scheme, variables);
        }
        hosts.begin(&hosts.mirror.publish(
            COLLECTOR,
            "/trusted/old",
            archive(&binary(COLLECTOR), ""),
        ));
        hosts.ends("completed");
        for agent in 0..hosts.agents.len() {
            hosts.send_to(agent);
        }
        hosts.all_run(COLLECTOR);
        assert_eq!(
            hosts.mirror.requested(),
            [""; 0],
            "they run that version already"
        );
        hosts
    }

    /// Starts a host whose own collector is the older one.
    pub fn add(&mut self, name: &str, scheme: &str, variables: &[(&'static str, &str)]) {
        let token = self.cli.ok(&["tokens", "create", name, "--accept", FAMILY]);
        let mut env = vec![
            (TRUST, format!("http://{}/trusted/", self.mirror.address)),
            ("METRICS_PORT", free_address().port().to_string()),
        ];
        env.extend(
            variables
                .iter()
                .map(|&(name, value)| (name, value.to_owned())),
        );

        let authority = self.home.path().join("server.pem");
        let setup = Setup {
            name,
            role: "agent",
            programs: programs(),
            endpoint: &format!("{scheme}://{}/v1/opamp", self.server.opamp),
            token: Some(token.trim()),
            authority: Some(&authority),
            env,
            options: &["--apply-timeout=15s"],
        };
        let agent = Supervisor::start_with_own_metrics(setup, &self.home);
        self.agents.push(agent);
        arrives(&self.cli, name);
    }

    /// Starts a stream of the ledger.
    pub fn send_to(&mut self, agent: usize) {
        self.sources.push(Source::start(
            Input::HttpLogs(self.agents[agent].otlp),
            Traffic::steady(50),
            Stream::default(),
            self.ledger.clone(),
            self.runtime.handle().clone(),
        ));
    }

    /// Sets the soak of the canary in later rollouts.
    pub fn soak(&self, duration: &str) {
        let canary = format!("size: 1, selector: 'host.name = canary', soak: {duration}");
        let manifest = plan("canary", &[&canary, "size: 100%, soak: 1s"], "");
        self.cli.apply(&self.server.write("plan.yaml", &manifest));
    }

    fn without_agents() -> Self {
        let (home, mirror) = (Home::new(), Mirror::start());
        let [certificate, key] = write_certificate(&home);
        let server = Server::start(&[
            "--require-tokens",
            "--tls-cert",
            certificate.to_str().unwrap(),
            "--tls-key",
            key.to_str().unwrap(),
            "--offer-timeout",
            "2m",
            "--package-hosts",
            &mirror.address.to_string(),
        ]);
        let admin = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
        let cli = Cli::new(format!("https://{}", server.api))
            .with_authority(&certificate)
            .with_patience(ROLLOUT)
            .with_token(admin.trim());
        let (runtime, ledger) = (Runtime::new().unwrap(), Arc::new(Ledger::new()));
        let backend = Backend::start("vendor", vec![FAMILY.to_owned()], &runtime, ledger.clone());
        Hosts {
            sources: vec![],
            agents: vec![],
            mirror,
            backend,
            ledger,
            cli,
            server,
            home,
            runtime,
        }
    }

    /// The newer collector, as a role names it.
    pub fn newest(&self, path: &str, fault: &str) -> Value {
        self.mirror
            .publish(NEWEST, path, archive(&binary(NEWEST), fault))
    }

    pub fn begin(&self, collector: &Value) {
        self.begin_with(collector, "{}");
    }

    /// Starts the rollout of a revision with this collector, and with `more` merged over its config.
    pub fn begin_with(&self, collector: &Value, more: &str) {
        let config = format!(
            "receivers: {{otlp: {{protocols: {{http: {{endpoint: '${{env:AGENT_OTLP_ENDPOINT}}'}}}}}}}}
exporters:
  otlp_http:
    endpoint: http://{}
    headers: {{x-vendor-key: {FAMILY}}}
    compression: none
    retry_on_failure: {{initial_interval: 500ms, max_interval: 1s}}
service: {{telemetry: {OWN_READER}, pipelines: {{logs: {{receivers: [otlp], exporters: [otlp_http]}}}}}}
",
            self.backend.address
        );
        let role = json!({"name": "agent", "selector": "role = agent", "config": {"0.yaml": config, "1.yaml": more}, "collector": collector});
        let durability = json!({"directory": "${env:MUSTER_STORAGE_DIR:-/var/lib/otelcol/supervisor}/durability"});
        let spec = json!({"precedence": 1, "roles": [role], "telemetry": {"interval": "2s"}, "durability": durability});
        let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": FAMILY}, "spec": spec});
        self.cli
            .apply(&self.server.write("family.yaml", &family.to_string()));
        self.cli
            .ok(&["rollout", "start", FAMILY, "--plan=canary", "--yes"]);
    }

    pub fn ends(&self, state: &str) -> Value {
        eventually_blocking(2 * ROLLOUT, state, || {
            let rollout = self.cli.json(&["rollout", "get", FAMILY]);
            holds(rollout.state_name() == state, &rollout).map(|()| rollout)
        })
    }

    /// The executable of every process on this host's config, including any orphan.
    pub fn collectors(&self, name: &str) -> Vec<PathBuf> {
        let config = self.home.path().join(name).join("storage/effective.yaml");
        let argument = format!("\0--config\0{}\0", config.display());
        let processes = std::fs::read_dir("/proc")
            .unwrap()
            .flatten()
            .map(|it| it.path());
        let is_ours = |process: &PathBuf| {
            let line = std::fs::read_to_string(process.join("cmdline"));
            line.is_ok_and(|it| it.contains(&argument) && !it.contains("\0validate\0"))
        };
        processes
            .filter(is_ours)
            .filter_map(|it| it.join("exe").read_link().ok())
            .collect()
    }

    /// Waits until the host has exactly one collector, of this version, and that accepts records.
    pub fn runs(&self, agent: usize, version: &str) {
        let (agent, wanted) = (
            &self.agents[agent],
            [binary(version).canonicalize().unwrap()],
        );
        eventually_blocking(ROLLOUT, &format!("{version} on {}", agent.name), || {
            let found = self.collectors(&agent.name);
            let accepts = crate::logs::post(agent.otlp, "logs", "{}").is_ok_and(|it| it == 200);
            holds(found == wanted && accepts, found)
        });
    }

    /// Also compares the processes with what Muster says. Only the newer build has tail sampling.
    pub fn all_run(&self, version: &str) {
        for (index, agent) in self.agents.iter().enumerate() {
            self.runs(index, version);
            eventually_blocking(ROLLOUT, "the running version in the inventory", || {
                let shown = self.cli.json(&["agents", "get", &agent.name]);
                let components = shown["components"].to_string();
                let is_true = shown["agent"]["version"] == version
                    && components.contains("tail_sampling") == (version == NEWEST)
                    && components.contains("redaction") == (version == COLLECTOR);
                holds(is_true && shown["agent"].state_name() == "converged", shown)
            });
            flows(&self.cli, &agent.name);
        }
    }

    pub fn stops_at_the_canary(&self, collector: &Value, cause: &str) {
        let second = self.agents[1].collector();
        self.begin(collector);
        let rollout = self.ends("rolled back");
        assert_eq!(rollout["causes"][0]["wave"], 1, "{rollout:#}");
        let said = format!("{} {}", rollout["errors"], rollout["causes"]);
        assert!(said.contains(cause), "{cause}: {rollout:#}");
        self.all_run(COLLECTOR);
        assert_eq!(self.agents[1].collector(), second);
    }

    /// Stops the sources.
    pub fn lose_nothing(&mut self) {
        self.sources.clear();
        let accepted = eventually_blocking(ROLLOUT, "every accepted record", || {
            let streams = self.ledger.streams();
            let accepted = streams
                .iter()
                .flat_map(|it| &it.records)
                .filter(|it| it.accepted.is_some());
            let total = accepted.clone().count();
            let missing = accepted.filter(|it| it.arrivals.is_empty()).count();
            holds(total > 0 && missing == 0, (missing, total)).map(|()| total)
        });
        println!("lost 0 of {accepted} accepted records");
    }
}
