//! A server whose Supervisors each have a family of their own, named like the agent.

use serde_json::{Value, json};
use system_tests::cli::{Cli, Output};
use system_tests::cluster::Cluster;
use system_tests::manifest::plan;
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ROLLOUT, arrives, watch};
use crate::peers::{Home, Setup, Supervisor, programs};

/// A working config that tests merge their changes over.
pub const BASE: &str = r#"
receivers: {otlp: {protocols: {http: {endpoint: "${env:AGENT_OTLP_ENDPOINT}"}}}}
processors: {batch: {}}
exporters: {debug: {}}
service: {pipelines: {logs: {receivers: [otlp], processors: [batch], exporters: [debug]}}}
"#;

pub struct Site {
    pub cli: Cli,
    pub home: Home,
    pub server: Server,
    /// Set with `--require-tokens`.
    pub admin_token: Option<String>,
    /// Where its Supervisors connect.
    endpoint: String,
}

impl Site {
    pub fn start() -> Self {
        Self::with(&[])
    }

    /// As [`Site::start`], with more options for the server.
    pub fn with(options: &[&str]) -> Self {
        let server = Server::start(&[&["--offer-timeout", "2m"], options].concat());
        let admin_token = options.contains(&"--require-tokens").then(|| {
            let file = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
            file.trim().to_owned()
        });
        let mut cli = server.cli().with_patience(ROLLOUT);
        if let Some(token) = &admin_token {
            cli = cli.with_token(token);
        }
        let site = Site {
            cli,
            admin_token,
            home: Home::new(),
            endpoint: server.ws_url(),
            server,
        };
        site.apply_plans();
        site
    }

    /// Sends commands and new Supervisors to a cluster, in place of the server.
    pub fn move_to(&mut self, cluster: &Cluster) {
        self.cli = cluster.cli().with_patience(ROLLOUT);
        self.endpoint = format!("ws://{}/v1/opamp", cluster.described().gateways[0].opamp);
        self.apply_plans();
    }

    fn apply_plans(&self) {
        let waves = ["size: 1, soak: 1s", "size: 100%, soak: 1s"];
        let plans = [plan("all", &waves[1..], ""), plan("canary", &waves, "")].join("---\n");
        self.cli
            .ok(&["apply", "-f", &self.file("plan.yaml", &plans)]);
    }

    pub fn http_url(&self) -> String {
        self.server.http_url()
    }

    pub fn ws_url(&self) -> String {
        self.server.ws_url()
    }

    /// Writes a file and returns its path.
    pub fn file(&self, name: &str, text: &str) -> String {
        let path = self.home.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Starts a Supervisor in a zone of its own, so that it never waits for the budget.
    pub fn spawn(
        &self,
        name: &str,
        options: &[&str],
        env: Vec<(&'static str, String)>,
    ) -> Supervisor {
        self.spawn_with(name, options, env, Supervisor::start)
    }

    pub fn spawn_with(
        &self,
        name: &str,
        options: &[&str],
        env: Vec<(&'static str, String)>,
        start: impl FnOnce(Setup<'_>, &Home) -> Supervisor,
    ) -> Supervisor {
        let zone = format!("--attribute=zone={name}");
        let setup = Setup {
            name,
            role: "agent",
            programs: programs(),
            endpoint: &self.endpoint,
            token: None,
            authority: None,
            env,
            options: &[options, &[&zone]].concat(),
        };
        start(setup, &self.home)
    }

    /// As [`Site::spawn`], and waits until the agent is healthy.
    pub fn connect(&self, name: &str, options: &[&str]) -> Supervisor {
        let supervisor = self.spawn(name, options, vec![]);
        arrives(&self.cli, name);
        supervisor
    }

    /// Applies the agent's family. The files are merged in order.
    pub fn apply(&self, name: &str, precedence: usize, files: &[&str]) -> Output {
        let config: Value = files
            .iter()
            .enumerate()
            .map(|(n, text)| (format!("{n}.yaml"), *text))
            .collect();
        let role = json!({"name": "agent", "selector": format!("host.name = {name}"), "localConfig": "merge", "config": config});
        self.try_store(name, &json!({"precedence": precedence, "roles": [role]}))
    }

    /// Applies a family with this spec.
    pub fn store(&self, name: &str, spec: &Value) {
        let applied = self.try_store(name, spec);
        assert_eq!(applied.code, 0, "{applied:#?}");
    }

    /// Most Supervisors here turn own metrics off, so the family does too unless it names `telemetry`.
    pub fn try_store(&self, name: &str, spec: &Value) -> Output {
        let mut spec = spec.clone();
        let fields = spec.as_object_mut().unwrap();
        fields.entry("telemetry").or_insert(false.into());

        let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": name}, "spec": spec});
        self.cli.run(&[
            "apply",
            "-f",
            &self.file("family.yaml", &family.to_string()),
        ])
    }

    /// Starts a rollout of the family and returns its id.
    pub fn roll_out(&self, name: &str) -> String {
        let started = self
            .cli
            .json(&["rollout", "start", name, "--plan", "all", "--yes"]);
        started["id"].as_str().unwrap().to_owned()
    }

    /// Applies the files and completes their rollout.
    pub fn deliver(&self, name: &str, files: &[&str]) {
        let applied = self.apply(name, 1, files);
        assert_eq!(applied.code, 0, "{applied:#?}");
        watch(&self.cli, &self.roll_out(name)).completed();
    }

    pub fn agent(&self, name: &str) -> Value {
        self.cli.json(&["agents", "get", name])
    }

    /// Waits until the agent is in this state.
    pub fn until(&self, name: &str, state: &str) {
        eventually_blocking(ROLLOUT, state, || {
            let agent = self.agent(name)["agent"].take();
            holds(agent.state_name() == state, agent)
        });
    }
}
