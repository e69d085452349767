//! A real collector that exports to a file, and sends its own metrics every second.

use std::sync::PoisonError;

use serde_json::{Value, json};
use system_tests::wait::{SOON, eventually_blocking, holds};

use crate::fleet::{STARTING, arrives, ended};
use crate::logs::{self, Sink};
use crate::peers::Supervisor;
use crate::site::Site;

/// A collector compiles the generated statements when it starts, which takes seconds on a busy machine.
const APPLY_TIMEOUT: &str = "--apply-timeout=12s";

/// It lists no processors, so those of a local file apply. Without readers, collectors do not compete for port 8888.
pub const CONFIG: &str = r#"
receivers: {otlp: {protocols: {http: {endpoint: "${env:AGENT_OTLP_ENDPOINT}"}}}}
exporters: {file: {path: "${env:EXPORT_FILE}", append: true, flush_interval: 50ms}}
service:
  telemetry: {metrics: {readers: []}}
  pipelines:
    logs: {receivers: [otlp], exporters: [file]}
    traces: {receivers: [otlp], exporters: [file]}
    metrics: {receivers: [otlp], exporters: [file]}
"#;

pub struct Host {
    pub supervisor: Supervisor,
    pub sink: Sink,
}

/// The spec of the family for the hosts whose names begin with its own. `files` are merged over [`CONFIG`].
pub fn spec(family: &str, precedence: usize, files: &[&str]) -> Value {
    let files = [CONFIG]
        .into_iter()
        .chain(files.iter().copied())
        .enumerate();
    let config: Value = files.map(|(n, text)| (format!("{n}.yaml"), text)).collect();
    let role = json!({"name": "agent", "selector": format!("host.name = {family}*"), "localConfig": "merge", "config": config});
    json!({"precedence": precedence, "telemetry": {"interval": "1s"}, "roles": [role]})
}

/// Stores the families, and completes their rollouts side by side.
pub fn deliver(site: &Site, families: &[(&str, Value)]) {
    for (name, spec) in families {
        site.store(name, spec);
        site.cli
            .ok(&["rollout", "start", name, "--plan", "canary", "--yes"]);
    }
    for (name, _) in families {
        ended(&site.cli, &["rollout", "watch", name]).completed();
    }
}

pub fn text(text: &str) -> Value {
    json!({"stringValue": text})
}

impl Host {
    /// Each has a name, and may have a local file.
    pub fn start<const N: usize>(site: &Site, hosts: [(&str, Option<&str>); N]) -> [Host; N] {
        Self::start_with(site, hosts, &[])
    }

    /// With more options for `muster supervisor-config`.
    pub fn start_with<const N: usize>(
        site: &Site,
        hosts: [(&str, Option<&str>); N],
        more: &[&str],
    ) -> [Host; N] {
        let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
        let hosts = hosts.map(|(name, local)| {
            let sink = Sink::new(site.home.path().join(format!("{name}.jsonl")));
            let file = local.map(|it| {
                format!(
                    "--config-file={}",
                    site.file(&format!("{name}-local.yaml"), it)
                )
            });
            let options: Vec<&str> = [APPLY_TIMEOUT]
                .into_iter()
                .chain(file.as_deref())
                .chain(more.iter().copied())
                .collect();
            let env = vec![("EXPORT_FILE", sink.path().display().to_string())];
            let supervisor = site.spawn_with(name, &options, env, |setup, home| {
                Supervisor::start_for_own_metrics(setup, home, false)
            });
            Host { supervisor, sink }
        });
        for host in &hosts {
            arrives(&site.cli, &host.supervisor.name);
            host.supervisor.allow_own_metrics();
        }
        hosts
    }

    /// Sends one request, and returns it as it was exported.
    pub fn passes(&self, signal: &str, request: &Value) -> Value {
        let offset = self.sink.len();
        logs::export(self.supervisor.otlp, signal, request);
        eventually_blocking(SOON, "the request in the file", || {
            let text = self.sink.text().split_off(offset);
            holds(text.ends_with('\n'), &text).map(|()| serde_json::from_str(&text).unwrap())
        })
    }

    /// Sends log records, and returns them as they were exported.
    pub fn exports(&self, records: Vec<Value>) -> Vec<Value> {
        let request = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]});
        let exported = self.passes("logs", &request);
        let records = exported["resourceLogs"][0]["scopeLogs"][0]["logRecords"].as_array();
        records.unwrap().clone()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.supervisor.interrupt();
    }
}
