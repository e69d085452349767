//! Lists the collectors that an OpenTelemetry Operator's opamp-bridge manages.
//!
//! A bridge reports each `OpenTelemetryCollector` resource under `namespace/name`, both in its health tree and in its
//! effective config. Collectors that connect through the bridge's proxy add entries named by uid, which are not resources.

use otelconfig::value::Value;
use proto::api;

/// The health tree decides which collectors exist, because a bridge sends it more often than its effective config.
pub(super) fn collectors(bridge: &api::AgentDetail) -> Vec<api::BridgedCollector> {
    let has_health = bridge.capabilities.iter().any(|c| c == "ReportsHealth");
    let reported: Vec<(&str, &[api::Health])> = match bridge.health.as_ref().filter(|_| has_health)
    {
        Some(root) => (root.components.iter())
            .map(|collector| (collector.name.as_str(), collector.components.as_slice()))
            .collect(),
        None => (bridge.effective.iter())
            .map(|file| (file.name.as_str(), [].as_slice()))
            .collect(),
    };
    let collector = |(key, pods): (&str, &[api::Health])| {
        let (namespace, name) = key.split_once('/')?;
        let file = bridge.effective.iter().find(|file| file.name == key);
        let resource = file.and_then(|file| proto::yaml::parse(&file.body).ok());
        let resource = resource.filter(|resource| resource.as_map().is_some());
        let text = |path: &[&str]| resource.as_ref()?.at(path).and_then(Value::as_str);
        let count = |pods: usize| u32::try_from(pods).unwrap_or(u32::MAX);
        Some(api::BridgedCollector {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            pods: count(pods.len()),
            running_pods: count(pods.iter().filter(|pod| pod.healthy).count()),
            has_config: resource.is_some(),
            mode: text(&["spec", "mode"]).unwrap_or_default().to_owned(),
            version: text(&["status", "version"]).unwrap_or_default().to_owned(),
            managed: resource
                .as_ref()
                .is_some_and(|it| !otelconfig::read::bridge::is_reporting(it)),
        })
    };
    reported.into_iter().filter_map(collector).collect()
}
