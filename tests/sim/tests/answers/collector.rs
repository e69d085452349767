//! A scenario's agent that also reports an effective config and exports counts. It processes no data.

use otelconfig::read::merge::over;
use otelconfig::value::{Map, Value};
use proto::edge::{CountSample, Sample};
use proto::opamp::{
    AgentCapabilities, AgentConfigMap, AgentConfigObject, AgentRemoteConfig, EffectiveConfig,
};
use sim::time::wall_ms;

use super::cases::{Defaults, Host, parse_map};
use crate::standalone::{Agent, Id, Server};

const RECORDS_PER_EXPORT: u64 = 100;
const LOGS: u32 = 2;

#[derive(Default)]
pub struct Collector {
    pub id: Id,
    pub agent: Agent,
    /// A local file that is merged before the remote config.
    pub local: Map,
    /// Replaces it at the next restart.
    pub dormant: Option<Map>,
    /// A local file that is merged after the remote config.
    pub overrides: Map,
    /// Each export has one match.
    pub matches: bool,
    pub matches_after_restart: bool,
    host: Host,
    references: Map,
    offered: Option<AgentRemoteConfig>,
    remote: Map,
    process: Process,
}

#[derive(Default)]
struct Process {
    effective: Value,
    is_reported: bool,
    started_ms: u64,
    records: u64,
    matched: u64,
}

impl Collector {
    pub fn new(id: Id, defaults: &Defaults, host: &Host) -> Self {
        let mut attributes = defaults.attributes.clone();
        attributes.extend(host.attributes.clone());
        let mut collector = Collector {
            id,
            agent: Agent::new(id, attributes),
            host: host.clone(),
            references: defaults.references.clone(),
            ..Collector::default()
        };
        collector.restart();
        collector
    }

    /// Its files merged, with references unresolved.
    pub fn config(&self) -> Value {
        Value::Map(over(
            over(self.local.clone(), &self.remote),
            &self.overrides,
        ))
    }

    pub fn restart(&mut self) {
        if let Some(file) = self.dormant.take() {
            self.local = file;
        }
        self.matches |= self.matches_after_restart;
        self.process = Process {
            effective: self.resolve(self.config()),
            started_ms: wall_ms(),
            ..Process::default()
        };
        self.agent.health.start_time_unix_nano = wall_ms() * 1_000_000;
    }

    /// Exports its own metrics, then polls.
    pub async fn tick(&mut self, server: &Server) {
        if self.agent.offline {
            return;
        }
        self.export(server);
        let mut report = self.agent.report();
        let message = report.message.as_mut().unwrap();
        if let Some(applied) = self
            .offered
            .take_if(|it| it.config_hash == self.agent.running)
        {
            self.remote = merged(&applied.config.unwrap());
            self.restart();
            message.health = Some(self.agent.health.clone());
        }
        if self.host.only_reports {
            message.capabilities &= !(AgentCapabilities::AcceptsRemoteConfig as u64);
        }
        if !self.host.hides_config {
            message.capabilities |= AgentCapabilities::ReportsEffectiveConfig as u64;
            let is_due = !self.process.is_reported || message.agent_description.is_some();
            message.effective_config = is_due.then(|| self.process.effective_config());
            self.process.is_reported = true;
        }
        let reply = self.agent.receive(server.report(self.id, &report).await);
        if let Some(offer) = reply.and_then(|it| it.remote_config) {
            self.agent.begin(offer.config_hash.clone(), None);
            self.offered = Some(offer);
        }
    }

    fn export(&mut self, server: &Server) {
        self.process.records += RECORDS_PER_EXPORT;
        self.process.matched += u64::from(self.matches);
        let readers = ["service", "telemetry", "metrics", "readers"];
        if !self.host.sends_no_metrics && self.process.effective.at(&readers).is_some() {
            let sample = (server.locate(self.id).1, self.process.sample(), true);
            server.partition(self.id).record_samples(vec![sample]);
        }
    }

    fn resolve(&self, value: Value) -> Value {
        match value {
            Value::Map(map) => Value::Map(
                map.into_iter()
                    .map(|(key, it)| (key, self.resolve(it)))
                    .collect(),
            ),
            Value::List(list) => Value::List(list.into_iter().map(|it| self.resolve(it)).collect()),
            Value::String(text) => match self.references.get(&text) {
                Some(resolved) => resolved.clone(),
                None => Value::String(text.replace("$$", "$")),
            },
            other => other,
        }
    }
}

impl Process {
    fn effective_config(&self) -> EffectiveConfig {
        let file = AgentConfigObject {
            body: proto::yaml::to_yaml(&self.effective).into(),
            content_type: "text/yaml".to_owned(),
            ..Default::default()
        };
        let config_map = [(String::new(), file)].into();
        EffectiveConfig {
            config_map: Some(AgentConfigMap { config_map }),
        }
    }

    /// Its own metrics, as a gateway reduces them.
    fn sample(&self) -> Sample {
        let mut counts = Vec::new();
        for counter in self.counters() {
            for (pattern, incoming) in [(None, self.records), (Some(0), self.matched)] {
                counts.push(CountSample {
                    counter,
                    pattern,
                    signal: LOGS,
                    incoming,
                    outgoing: Some(self.matched),
                    source: None,
                });
            }
        }
        Sample {
            start_ms: self.started_ms,
            time_ms: wall_ms(),
            accepted: self.records,
            sent: self.records,
            counts,
            ..Sample::default()
        }
    }

    /// The counting branches in its config, by their connectors.
    fn counters(&self) -> impl Iterator<Item = u32> {
        let connectors = self.effective.at(&["connectors"]).and_then(Value::as_map);
        let ids = connectors.into_iter().flat_map(Map::keys);
        ids.filter_map(|id| u32::from_str_radix(id.strip_prefix("forward/muster.count.")?, 16).ok())
    }
}

fn merged(files: &AgentConfigMap) -> Map {
    let mut config = Map::new();
    for name in otelconfig::read::merge::order(files.config_map.keys().map(String::as_str)) {
        let text = str::from_utf8(&files.config_map[name].body).unwrap();
        config = over(config, &parse_map(text));
    }
    config
}
