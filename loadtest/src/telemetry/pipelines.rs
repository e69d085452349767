//! How a simulated collector's load is divided among the components of its config.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::counters::{self, Counters};

/// Each signal's name in pipelines, and its items' name in metrics.
pub(super) const SIGNALS: [(&str, &str); 3] = [
    ("traces", "spans"),
    ("metrics", "metric_points"),
    ("logs", "log_records"),
];

/// By component ID and index in [`SIGNALS`], the share of the collector's load that passes through.
pub(super) type Shares = BTreeMap<(String, usize), f64>;

/// The components of a config's pipelines. The receivers share the load equally.
#[derive(Debug, Default)]
pub struct Pipelines {
    pub(super) receivers: Shares,
    pub(super) processors: Shares,
    pub(super) exporters: Shares,
    pub(super) counters: Counters,
    pub(super) counts_bytes: bool,
}

impl Pipelines {
    /// Of a collector config.
    pub fn of(config: &Value) -> Pipelines {
        let pipelines = config["service"]["pipelines"]
            .as_object()
            .into_iter()
            .flatten();
        let pipelines = pipelines.filter(|(_, it)| !counters::is_branch(it));
        let pipelines = pipelines.filter_map(|(name, pipeline)| {
            let signal = name.split('/').next()?;
            Some((
                SIGNALS.iter().position(|(known, _)| *known == signal)?,
                pipeline,
            ))
        });
        let keys = |(signal, pipeline): (usize, &Value), kind: &str| -> Vec<(String, usize)> {
            let ids = pipeline[kind].as_array().into_iter().flatten();
            ids.filter_map(|id| Some((id.as_str()?.to_owned(), signal)))
                .filter(|(id, _)| !is_tenants_connector(config, id))
                .collect()
        };
        let receivers = pipelines
            .clone()
            .flat_map(|pipeline| keys(pipeline, "receivers"));
        let receivers: BTreeSet<_> = receivers.collect();
        let share = 1.0 / receivers.len().max(1) as f64;
        let level = config["service"]["telemetry"]["metrics"]["level"].as_str();
        let mut all = Pipelines {
            counts_bytes: level.is_some_and(|it| it.eq_ignore_ascii_case("detailed")),
            receivers: receivers.into_iter().map(|key| (key, share)).collect(),
            ..Pipelines::default()
        };
        for pipeline in pipelines {
            let flow = share
                * (keys(pipeline, "receivers").len() as f64 + routed_share(config, pipeline.1));
            for key in keys(pipeline, "processors") {
                *all.processors.entry(key).or_default() += flow;
            }
            let exporters = keys(pipeline, "exporters").into_iter();
            for key in exporters.filter(|(id, _)| !proto::counting::is_component(id)) {
                *all.exporters.entry(key).or_default() += flow;
            }
            all.counters.connect(config, pipeline.1, pipeline.0, flow);
        }
        all
    }

    /// Three pipelines of otlp, redaction, batch and otlphttp.
    pub fn typical() -> Pipelines {
        Pipelines::of_typical(
            serde_json::json!({
                "receivers": ["otlp"], "processors": ["redaction", "batch"], "exporters": ["otlphttp"],
            }),
            &Value::Null,
        )
    }

    /// As [`Pipelines::typical`], under an overlay that masks and counts sensitive data.
    pub fn typical_counted() -> Pipelines {
        let entry = proto::counting::entry(1);
        let own = |kind: &str| entry.replacen("forward", kind, 1);
        let counted = serde_json::json!({
            "receivers": ["otlp"], "processors": ["redaction", "transform/personal-data", "batch"],
            "exporters": ["otlphttp", entry],
        });
        let branch = serde_json::json!({
            "receivers": [entry], "processors": [own("transform"), own("filter") + ".personal-data"],
        });
        Pipelines::of_typical(counted, &branch)
    }

    fn of_typical(pipeline: Value, branch: &Value) -> Pipelines {
        let pipelines = serde_json::json!({
            "traces": pipeline, "metrics": pipeline, "logs": pipeline, "logs/branch": branch,
        });
        Pipelines::of(&serde_json::json!({ "service": { "pipelines": pipelines } }))
    }
}

fn is_tenants_connector(config: &Value, id: &str) -> bool {
    id.contains("/muster.tenant") && config["connectors"].get(id).is_some()
}

/// The part of one receiver's load that a tenant's pipeline gets. All that read one connector share it equally.
fn routed_share(config: &Value, pipeline: &Value) -> f64 {
    let inputs = |it: &Value| it["receivers"].as_array().cloned().unwrap_or_default();
    let all = config["service"]["pipelines"]
        .as_object()
        .into_iter()
        .flatten();
    let readers = |id: &Value| {
        all.clone()
            .filter(|(_, it)| inputs(it).contains(id))
            .count()
    };

    let routed = inputs(pipeline).into_iter();
    let routed = routed.filter(|id| is_tenants_connector(config, id.as_str().unwrap_or_default()));
    routed.map(|id| 1.0 / readers(&id) as f64).sum()
}
