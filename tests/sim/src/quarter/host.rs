//! A Supervisor and its collector. It processes no data.

use otelconfig::read::merge::{order, over};
use otelconfig::value::{Map, Value};
use proto::edge::{Answer, CountSample, Report, Sample, Session, Transport};
use proto::opamp::{
    AgentCapabilities, AgentConfigMap, AgentConfigObject, AgentDescription, AgentRemoteConfig,
    AgentToServer, AnyValue, ComponentHealth, EffectiveConfig, KeyValue, RemoteConfigStatus,
    RemoteConfigStatuses as Status, ServerToAgentFlags, any_value,
};
use proto::uid::Uid;

use super::company::{FAMILIES, GATEWAY};
use crate::time::wall_ms;

/// A collector cannot load a config that has this.
pub const TYPO: &str = "endpiont";

const CAPABILITIES: u64 = AgentCapabilities::ReportsStatus as u64
    | AgentCapabilities::AcceptsRemoteConfig as u64
    | AgentCapabilities::ReportsRemoteConfig as u64
    | AgentCapabilities::ReportsEffectiveConfig as u64
    | AgentCapabilities::ReportsHealth as u64;

/// What a Supervisor keeps on disk.
#[derive(Clone, Default)]
pub struct Storage {
    remote: Map,
    /// Its last offer had no file. A Supervisor then starts no collector, even with a local config.
    is_stopped: bool,
    status: RemoteConfigStatus,
}

pub struct Host {
    pub uid: Uid,
    pub storage: Storage,
    pub is_reachable: bool,
    pub clock_error_ms: i64,
    /// The records with a match that its collector has exported.
    pub matched: u64,
    /// Of `app-N`. It is read when the host describes itself.
    pub family: usize,
    /// What a build of the native engine adds to the effective config.
    pub matchers: Option<i64>,
    pub is_pod: bool,
    /// It polls over HTTP, so its only goodbye is the status of its collector.
    pub polls: bool,
    number: usize,
    local: Map,
    /// Of its collector. The config is empty while it has nothing to run.
    effective: String,
    counter: Option<u32>,
    started_ms: u64,
    messages: u64,
    has_news: bool,
    session: Option<Session>,
}

impl Host {
    /// Pods with the same number run on the same node.
    pub fn new(number: usize, is_pod: bool) -> Self {
        Host {
            uid: Uid::from_wire(&partition::runtime::new_uuid()).expect("it has 16 bytes"),
            storage: Storage::default(),
            is_reachable: true,
            clock_error_ms: 0,
            matched: 0,
            // The first host has a family to itself, which rejects a revision every day.
            family: number
                .checked_sub(1)
                .map_or(0, |it| 1 + it % (FAMILIES - 1)),
            matchers: None,
            number,
            is_pod,
            polls: false,
            local: Map::new(),
            effective: String::new(),
            counter: None,
            started_ms: wall_ms(),
            messages: 0,
            has_news: true,
            session: None,
        }
    }

    pub fn edit_local_file(&mut self, yaml: &str) {
        self.local = parse(yaml);
        self.restart();
    }

    /// Starts its Supervisor again.
    pub fn boot(&mut self) {
        self.is_reachable = true;
        self.messages = 0;
        self.session = None;
        self.restart();
    }

    /// Starts its collector again.
    pub fn restart(&mut self) {
        let mut merged = over(self.local.clone(), &self.storage.remote);
        if let (Some(version), Some(Value::Map(processors))) =
            (self.matchers, merged.get_mut("processors"))
        {
            for (_, settings) in processors
                .iter_mut()
                .filter(|it| it.0.starts_with("sensitive_data/"))
            {
                if let Value::Map(settings) = settings {
                    settings.insert("matcher_version".to_owned(), Value::Int(version));
                }
            }
        }

        let connectors = merged.get("connectors").and_then(Value::as_map);
        let mut ids = connectors.into_iter().flat_map(Map::keys);
        self.counter = ids
            .find_map(|id| u32::from_str_radix(id.strip_prefix("forward/muster.count.")?, 16).ok());
        self.effective = match merged.is_empty() || self.storage.is_stopped {
            true => String::new(),
            false => proto::yaml::to_yaml(&Value::Map(merged)).replace("$$", "$"),
        };

        self.started_ms = self.clock_ms();
        self.matched = 0;
        self.has_news = true;
    }

    /// The config that its collector runs. Empty if it has none, or could not load it.
    pub fn running(&self) -> &str {
        if self.is_healthy() {
            &self.effective
        } else {
            ""
        }
    }

    fn clock_ms(&self) -> u64 {
        wall_ms().saturating_add_signed(self.clock_error_ms)
    }

    fn is_healthy(&self) -> bool {
        self.storage.status.status() != Status::Failed
    }

    /// Its own metrics, at ten records a second.
    pub(super) fn sample(&self) -> Option<Sample> {
        let counter = self
            .counter
            .filter(|_| self.is_reachable && self.is_healthy())?;
        let records = (self.clock_ms() - self.started_ms) / 100;
        let count = |pattern, incoming| CountSample {
            counter,
            pattern,
            signal: 2,
            incoming,
            outgoing: Some(self.matched),
            source: None,
        };
        Some(Sample {
            start_ms: self.started_ms,
            time_ms: self.clock_ms(),
            accepted: records,
            sent: records,
            counts: vec![count(None, records), count(Some(0), self.matched)],
            ..Sample::default()
        })
    }

    pub(super) fn report(&mut self, says_goodbye: bool) -> Report {
        let mut message = AgentToServer {
            instance_uid: self.uid.as_bytes().to_vec().into(),
            sequence_num: self.messages,
            capabilities: CAPABILITIES,
            agent_disconnect: (says_goodbye && !self.polls).then(Default::default),
            ..Default::default()
        };
        if std::mem::take(&mut self.has_news) {
            let file = AgentConfigObject {
                body: self.effective.clone().into(),
                content_type: "text/yaml".to_owned(),
                ..Default::default()
            };
            let config_map = Some(AgentConfigMap {
                config_map: [(String::new(), file)].into(),
            });
            message.effective_config =
                (!self.effective.is_empty()).then_some(EffectiveConfig { config_map });
            message.agent_description = Some(self.description());
            message.remote_config_status = Some(self.storage.status.clone());
            message.health = Some(ComponentHealth {
                healthy: self.is_healthy(),
                start_time_unix_nano: self.started_ms * 1_000_000,
                ..Default::default()
            });
        }

        if says_goodbye && self.polls {
            message.health = Some(ComponentHealth {
                status: "StatusStopping".to_owned(),
                start_time_unix_nano: self.started_ms * 1_000_000,
                ..Default::default()
            });
        }

        self.messages += 1;
        Report {
            instance_uid: message.instance_uid.clone(),
            message: Some(Box::new(message)),
            digest: partition::runtime::new_uuid().to_vec().into(),
            session: self.session.take(),
            transport: if self.polls {
                Transport::Http
            } else {
                Transport::Websocket
            }
            .into(),
            connection: self.number as u64 + 1,
            gateway: GATEWAY.to_owned(),
            ..Default::default()
        }
    }

    pub(super) fn receive(&mut self, answer: Answer) {
        self.session = answer.session;
        for reply in answer.replies {
            self.has_news |= reply.flags & ServerToAgentFlags::ReportFullState as u64 != 0;
            if let Some(offer) = reply.remote_config {
                self.apply(offer);
            }
        }
    }

    fn apply(&mut self, offer: AgentRemoteConfig) {
        let files = offer.config.unwrap_or_default().config_map;
        let names = order(files.keys().map(String::as_str)).into_iter();
        self.storage.is_stopped = files.is_empty();
        self.storage.remote = names.fold(Map::new(), |all, name| {
            over(all, &parse(&String::from_utf8_lossy(&files[name].body)))
        });
        self.restart();

        let status = if self.effective.contains(TYPO) {
            Status::Failed
        } else {
            Status::Applied
        };
        self.storage.status = RemoteConfigStatus {
            last_remote_config_hash: offer.config_hash,
            status: status.into(),
            ..Default::default()
        };
    }

    fn description(&self) -> AgentDescription {
        let family = self.family;
        let mut attributes = vec![
            ("service.name", "otelcol".to_owned()),
            ("app", format!("app-{family}")),
        ];
        if self.is_pod {
            attributes.extend([
                ("k8s.cluster.name", "prod".to_owned()),
                ("k8s.namespace.name", "otel".to_owned()),
                ("k8s.daemonset.name", format!("agent-{family}")),
                ("k8s.node.name", format!("node-{}", self.number)),
                ("k8s.pod.name", format!("agent-{}", self.uid)),
            ]);
        } else {
            attributes.push(("host.name", format!("host-{}", self.number)));
        }

        let attributes = attributes.into_iter().map(|(key, value)| KeyValue {
            key: key.to_owned(),
            value: Some(AnyValue {
                value: Some(any_value::Value::StringValue(value)),
            }),
        });
        AgentDescription {
            identifying_attributes: attributes.collect(),
            ..Default::default()
        }
    }
}

fn parse(yaml: &str) -> Map {
    let parsed = proto::yaml::parse(yaml).expect("it is YAML");
    parsed.as_map().cloned().unwrap_or_default()
}
