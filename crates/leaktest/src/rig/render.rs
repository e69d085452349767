//! Writes the config that the collector runs. Only the settings of processors and routers come from the author.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use otelconfig::value::build::map;
use otelconfig::value::{Map, Value};

use super::{Ends, Entry, Rig};

impl Rig {
    pub(super) fn rendered_name(&self, pipeline: usize) -> String {
        format!("{}/{pipeline}", self.pipelines[pipeline].signal.name())
    }

    /// Each entry listens on its address, and pipeline `N` also exports to the path `/N` of `sink`.
    pub(crate) fn render(
        &self,
        entries: &BTreeMap<Entry<'_>, SocketAddr>,
        sink: SocketAddr,
    ) -> String {
        let receiver_id = |entry: &Entry<'_>| format!("otlp/{}", entries.range(..entry).count());
        let receivers = entries.iter().map(|(entry, address)| {
            let http = map([("endpoint", address.to_string().into())]);
            (
                receiver_id(entry),
                map([("protocols", map([("http", http)]))]),
            )
        });
        let mut forwards = BTreeMap::new();
        let mut forward_ids = |ends: &Ends| -> Vec<String> {
            let id = |name: &String| {
                let kind = if self.routers.contains_key(name) {
                    "routing"
                } else {
                    "forward"
                };
                let next = format!("{kind}/{}", forwards.len());
                forwards.entry(name.clone()).or_insert(next).clone()
            };
            ends.forwards.iter().map(id).collect()
        };
        let (mut exporters, mut pipelines) = (Map::new(), Map::new());
        for (at, pipeline) in self.pipelines.iter().enumerate() {
            let exporter_id = format!("otlphttp/{at}");
            exporters.insert(exporter_id.clone(), exporter(format!("http://{sink}/{at}")));
            let inputs = pipeline.entries().map(|entry| receiver_id(&entry));
            let stages = map([
                (
                    "receivers",
                    list(inputs.chain(forward_ids(&pipeline.receivers))),
                ),
                ("processors", list(pipeline.processors.iter().cloned())),
                (
                    "exporters",
                    list(
                        forward_ids(&pipeline.exporters)
                            .into_iter()
                            .chain([exporter_id]),
                    ),
                ),
            ]);
            pipelines.insert(self.rendered_name(at), stages);
        }
        let settings = |name: &String| self.routers.get(name).cloned().unwrap_or_default();
        let connectors = forwards.into_iter().map(|(name, id)| (id, settings(&name)));
        proto::yaml::to_yaml(&map([
            ("receivers", Value::Map(receivers.collect())),
            ("processors", Value::Map(self.processors.clone())),
            ("connectors", Value::Map(connectors.collect())),
            ("exporters", Value::Map(exporters)),
            ("service", service(pipelines)),
        ]))
    }
}

pub(crate) fn service(pipelines: Map) -> Value {
    // By default the collector serves its own metrics on a fixed port.
    let telemetry = map([("metrics", map([("level", "none".into())]))]);
    map([
        ("telemetry", telemetry),
        ("pipelines", Value::Map(pipelines)),
    ])
}

/// Without a queue, the receiver responds only after the export.
pub(crate) fn exporter(endpoint: String) -> Value {
    let off = || map([("enabled", Value::Bool(false))]);
    map([
        ("endpoint", endpoint.into()),
        ("encoding", "json".into()),
        ("compression", "none".into()),
        ("sending_queue", off()),
        ("retry_on_failure", off()),
    ])
}

fn list(ids: impl Iterator<Item = String>) -> Value {
    Value::List(ids.map(Value::from).collect())
}
