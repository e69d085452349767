//! The Kubernetes collectors that an OpenTelemetry Operator's opamp-bridge reports.

use proto::api;

use crate::render::table::table_if_any;
use crate::render::text::{clean, or_dash};

/// Empty for an agent that is not a bridge.
pub fn collectors(collectors: &[api::BridgedCollector]) -> String {
    let row = |collector: &api::BridgedCollector| {
        let label = match (collector.has_config, collector.managed) {
            (false, _) => "-",
            (true, true) => "managed",
            (true, false) => "reporting",
        };
        vec![
            clean(&collector.namespace),
            clean(&collector.name),
            or_dash(&collector.mode),
            or_dash(&collector.version),
            format!("{}/{}", collector.running_pods, collector.pods),
            label.to_owned(),
        ]
    };
    table_if_any(
        &["NAMESPACE", "NAME", "MODE", "VERSION", "RUNNING", "LABEL"],
        collectors.iter().map(row),
    )
}
