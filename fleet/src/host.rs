//! The part of an agent's config that comes from its host's local files.

use crate::components::Kind;
use crate::merge::over;
use crate::validate::validate;
use crate::value::{Map, Value};

/// Whether `config` is complete on a host that was sent `delivered` and reports `effective`.
///
/// Components and pipelines that were not delivered are local, so the next config is merged over them too.
pub fn completes(config: &Value, delivered: &Value, effective: &Value) -> bool {
    let local = |keys: &[&str]| {
        let mut running = effective
            .at(keys)
            .and_then(Value::as_map)
            .cloned()
            .unwrap_or_default();
        match delivered.at(keys) {
            None => {}
            Some(Value::Map(sent)) => running.retain(|id, _| !sent.contains_key(id)),
            Some(_) => running.clear(),
        }
        Value::Map(running)
    };
    let mut host =
        Map::from(Kind::ALL.map(|kind| (kind.section().to_owned(), local(&[kind.section()]))));
    let service = Map::from([("pipelines".to_owned(), local(&["service", "pipelines"]))]);
    host.insert("service".to_owned(), Value::Map(service));
    config.as_map().is_some_and(|config| {
        let findings = validate(&Value::Map(over(host, config)));
        !findings.iter().any(|finding| finding.incomplete)
    })
}

/// Removes the `nop` pipeline that a Supervisor runs until its first remote config. It is not from a local file.
pub fn remove_placeholder(effective: &mut Value) {
    let Value::Map(root) = effective else { return };
    let Some(Value::Map(service)) = root.get_mut("service") else {
        return;
    };
    let Some(Value::Map(pipelines)) = service.get_mut("pipelines") else {
        return;
    };
    let (nop, sides) = (Value::List(vec!["nop".into()]), ["receivers", "exporters"]);
    if pipelines
        .get("traces")
        .is_some_and(|traces| sides.iter().all(|side| traces.at(&[side]) == Some(&nop)))
    {
        pipelines.remove("traces");
        for side in sides {
            if let Some(Value::Map(section)) = root.get_mut(side) {
                section.remove("nop");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    #[test]
    fn only_what_was_not_delivered_outlives_the_next_config() {
        let config = flow(
            "{receivers: {a: {}}, service: {pipelines: {logs: {receivers: [a], exporters: [b]}}}}",
        );
        let running = flow("{exporters: {b: {}}}");
        assert!(completes(&config, &Value::Null, &running));
        assert!(!completes(&config, &running, &running));
        assert!(!completes(
            &config,
            &flow(r#"{exporters: "${file:e}"}"#),
            &running
        ));
        assert!(!completes(
            &config,
            &Value::Null,
            &flow("{exporters: {c: {}}}")
        ));
    }
}
