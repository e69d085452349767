//! The part of an agent's config that comes from its host's local files.

use crate::diff::listens_on;
use crate::merge::over;
use crate::model::{Config, Kind, NOP, PIPELINES, write};
use crate::validate::{Finding, validate};
use crate::value::{Map, Value};

/// The attribute in which an agent lists the TCP ports that its probes and Services need, such as `4317,4318`.
pub const PORTS_ATTRIBUTE: &str = "muster.ports";

/// More ports of one agent are ignored.
const PORTS_MAX: usize = 32;

/// Whether a host's local files supply what a config lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Local {
    Complete,
    Incomplete,
    /// The config needs keys that the running revision sets, which hides whether the local files have them too.
    Hidden(Vec<Finding>),
}

/// Checks `config` on a host that was sent `delivered` and reports `effective`.
///
/// Components and pipeline keys that were not delivered are local, so the next config is merged over them too.
pub fn check(config: &Value, delivered: &Value, effective: &Value) -> Local {
    let (Value::Map(config), Value::Map(_)) = (config, effective) else {
        return Local::Incomplete;
    };
    let mut running = effective.clone();
    remove_placeholder(&mut running);
    let lacking = |host: Map| {
        let mut findings = validate(&Value::Map(over(host, config)));
        findings.retain(|finding| finding.incomplete);
        findings
    };
    let local = undelivered(&running, delivered);
    let has_pipelines = Config::of(&Value::Map(local.clone())).has_pipelines();
    let mut findings = lacking(local);
    if findings.is_empty() {
        return Local::Complete;
    }
    if !has_pipelines || !lacking(undelivered(&running, &Value::Null)).is_empty() {
        return Local::Incomplete;
    }
    for finding in &mut findings {
        finding.message += ". The running revision sets it, so Muster cannot tell whether the hosts' local files do too: \
                            keep it in the config, where `{}` leaves a component's local settings as they are";
    }
    Local::Hidden(findings)
}

/// The ports of [`PORTS_ATTRIBUTE`] that `config` would leave closed on a host that was sent `delivered` and reports `effective`.
///
/// A port that its collector does without today is not one of them, so that a stale list blocks no change.
pub fn closed_ports(ports: &str, config: &Value, delivered: &Value, effective: &Value) -> Vec<u16> {
    let mut running = effective.clone();
    remove_placeholder(&mut running);
    let is_new = !Config::of(&running).has_pipelines();
    let local = Value::Map(undelivered(&running, delivered));
    // The Supervisor joins the lists of extensions, so the local ones stay.
    let extensions = Map::from([(
        "extensions".to_owned(),
        local.at(&["extensions"]).cloned().unwrap_or_default(),
    )]);
    let [local, config] = [&local, config].map(|it| it.as_map().cloned().unwrap_or_default());
    let after = [over(local, &config), extensions].map(Value::Map);
    let ports = ports.split(',').take(PORTS_MAX);
    let ports = ports.filter_map(|it| it.trim().parse().ok());
    let needed = ports.filter(|port| is_new || listens_on(&running, *port));
    needed
        .filter(|port| !after.iter().any(|it| listens_on(it, *port)))
        .collect()
}

/// The components and pipelines of `running`, without what `delivered` sets.
fn undelivered(running: &Value, delivered: &Value) -> Map {
    let mut host = Map::from(Kind::ALL.map(|kind| {
        let [all, sent] = [running, delivered].map(|it| it.at(&[kind.section()]));
        (kind.section().to_owned(), Value::Map(unsent(all, sent)))
    }));
    let is_merged = delivered
        .at(&PIPELINES)
        .is_none_or(|sent| sent.as_map().is_some());
    let pipelines = Config::of(running).pipelines().filter_map(|pipeline| {
        let sent = Config::of(delivered).pipeline(pipeline.id);
        let mut lists = unsent(Some(pipeline.body), sent.map(|it| it.body));
        // A collector also reports the lists that no file sets.
        lists.retain(|_, list| !list.is_null() && list.as_list().is_none_or(|ids| !ids.is_empty()));
        (is_merged && !lists.is_empty()).then(|| (pipeline.id.to_owned(), Value::Map(lists)))
    });
    host.insert("service".to_owned(), write::service(pipelines));
    host
}

/// The entries of a running map that were not sent. Anything but a map has replaced all of the host's.
fn unsent(running: Option<&Value>, sent: Option<&Value>) -> Map {
    let mut rest = running.and_then(Value::as_map).cloned().unwrap_or_default();
    match sent {
        None => {}
        Some(Value::Map(sent)) => rest.retain(|key, _| !sent.contains_key(key)),
        Some(_) => rest.clear(),
    }
    rest
}

/// Removes the `nop` pipeline and components that a Supervisor runs until its first remote config. They are not from a
/// local file. A local `traces` pipeline replaces that pipeline and leaves the components.
pub(crate) fn remove_placeholder(running: &mut Value) {
    let (config, ends) = (Config::of(running), [Kind::Receiver, Kind::Exporter]);
    if !config.shows_pipelines() || ends.iter().any(|it| config.settings(*it, NOP).is_none()) {
        return;
    }
    if config.pipeline("traces").is_some_and(|it| {
        ends.iter()
            .all(|end| it.stage(*end).has_only(|id| id == NOP))
    }) {
        write::retain_pipelines(running, |id, _| id != "traces");
    }
    for end in ends {
        if !Config::of(running)
            .pipelines()
            .any(|it| it.stage(end).contains(NOP))
        {
            write::retain_components(running, end, |id| id != NOP);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    fn completes(config: &Value, delivered: &Value, effective: &Value) -> bool {
        check(config, delivered, effective) == Local::Complete
    }

    #[test]
    fn a_config_that_extends_a_local_pipeline_can_be_edited() {
        let config = flow("{processors: {p: {}}, service: {pipelines: {logs: {processors: [p]}}}}");
        let running = flow(
            "{receivers: {a: {}}, processors: {p: {}}, exporters: {b: {}},
              service: {pipelines: {logs: {receivers: [a], processors: [p], exporters: [b]}}}}",
        );
        assert!(completes(&config, &config, &running));
        assert_eq!(check(&config, &running, &running), Local::Incomplete);
    }

    #[test]
    fn a_delivered_component_that_a_local_pipeline_needs_is_named() {
        let delivered = flow(
            "{receivers: {a: {}}, service: {pipelines: {logs/r: {receivers: [a], exporters: [b]}}}}",
        );
        let running = flow(
            "{receivers: {a: {}}, exporters: {b: {}}, service: {pipelines: {
              logs: {receivers: [a], exporters: [b]}, logs/r: {receivers: [a], processors: [], exporters: [b]}}}}",
        );
        let Local::Hidden(findings) = check(&flow("{processors: {p: {}}}"), &delivered, &running)
        else {
            panic!("the receiver is not known to be local");
        };
        assert_eq!(findings.len(), 1);
        assert!(findings[0].message.contains("receivers.a is not defined"));
        assert!(completes(
            &flow("{receivers: {a: {}}}"),
            &delivered,
            &running
        ));
    }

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

    #[test]
    fn a_config_may_not_close_a_port_that_is_in_use() {
        let with = |protocols: &str| {
            flow(&format!(
                "{{receivers: {{otlp: {{protocols: {protocols}}}}}, service: {{pipelines: {{logs: {{receivers: [otlp]}}}}}}}}"
            ))
        };
        let both = with(r#"{grpc: {endpoint: ":4317"}, http: {endpoint: ":4318"}}"#);
        let grpc = with(r#"{grpc: {endpoint: ":4317"}}"#);
        let closed = |delivered, effective| closed_ports("4318, 4317", &grpc, delivered, effective);
        assert_eq!(closed(&both, &both), [4318]);
        assert_eq!(closed(&Value::Null, &Value::Null), [4318], "a new pod");
        assert_eq!(closed(&grpc, &grpc), [0; 0], "it was closed before");
        assert_eq!(closed(&Value::Null, &both), [0; 0], "a local file opens it");
    }
}
