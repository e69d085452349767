//! The effective config as a real collector in a pod reports it: with defaults, with the pod's variables resolved, and with
//! the agent's attributes, which the Supervisor copies into the collector's own telemetry.

use std::fmt::Write;
use std::sync::LazyLock;

use proto::opamp::any_value;
use proto::uid::Uid;
use serde_json::{Value, json};

use super::{PORT_PLACEHOLDER, UID_PLACEHOLDER, merge, port};
use crate::identity::Identity;
use crate::pod::Pod;

static DEFAULTS: LazyLock<Value> = LazyLock::new(|| {
    merge::parse(include_bytes!("defaults.yaml")).expect("the defaults are a YAML map")
});

#[derive(Clone, Copy, Debug)]
enum Field {
    Uid,
    Port,
    Address,
    Node,
    Name,
    Attributes,
}

const ADDRESS: &str = "MUSTER-SIM-ADDRESS";
const NODE: &str = "MUSTER-SIM-NODE";
const NAME: &str = "MUSTER-SIM-NAME";
const ATTRIBUTES: &str = "MUSTER-SIM-ATTRIBUTES";

/// Room for the values that an agent puts in.
const OWN_BYTES: usize = 4096;

const FIELDS: [(&str, Field); 6] = [
    (UID_PLACEHOLDER, Field::Uid),
    (PORT_PLACEHOLDER, Field::Port),
    (ADDRESS, Field::Address),
    (NODE, Field::Node),
    (NAME, Field::Name),
    (ATTRIBUTES, Field::Attributes),
];

/// The variables that a pod has, by the endings of the names that charts give them.
const VARIABLES: [(&str, &str); 3] = [("POD_IP", ADDRESS), ("NODE_NAME", NODE), ("POD_NAME", NAME)];

/// A config's text, cut where each agent puts in a value of its own.
#[derive(Debug)]
pub(super) struct Reported(Vec<(String, Option<Field>)>);

impl Reported {
    pub fn of(config: &Value) -> Self {
        let mut config = config.clone();
        for (section, types) in DEFAULTS.as_object().into_iter().flatten() {
            let components = config.get_mut(section).and_then(Value::as_object_mut);
            for (id, settings) in components.into_iter().flatten() {
                add_defaults(settings, &types[id.split('/').next().unwrap_or(id)]);
            }
        }
        resolve(&mut config);
        if let Some(telemetry) = config
            .pointer_mut("/service/telemetry")
            .filter(|it| it.is_object())
        {
            telemetry["resource"] = json!({ "attributes": ATTRIBUTES });
        }
        let text = serde_saphyr::to_string(&config).unwrap_or_default();
        let (mut pieces, mut rest) = (Vec::new(), text.as_str());
        let next = |rest: &str| {
            let found = FIELDS.iter().filter_map(|it| Some((rest.find(it.0)?, *it)));
            found.min_by_key(|(at, _)| *at)
        };
        while let Some((at, (marker, field))) = next(rest) {
            pieces.push((rest[..at].to_owned(), Some(field)));
            rest = &rest[at + marker.len()..];
        }
        pieces.push((rest.to_owned(), None));
        Reported(pieces)
    }

    pub fn text(&self, uid: Uid, identity: &Identity, pod: Pod) -> String {
        let fixed: usize = self.0.iter().map(|(piece, _)| piece.len()).sum();
        let mut text = String::with_capacity(fixed + OWN_BYTES);
        for (piece, field) in &self.0 {
            text += piece;
            text += &match field {
                Some(Field::Uid) => uid.to_string(),
                Some(Field::Port) => port(uid).to_string(),
                Some(Field::Address) => pod.address().to_string(),
                Some(Field::Node) => pod.node(identity.attribute("host.name")),
                Some(Field::Name) => pod.name(),
                Some(Field::Attributes) => attributes(uid, identity),
                None => String::new(),
            };
        }
        text
    }
}

fn add_defaults(settings: &mut Value, defaults: &Value) {
    for (key, default) in defaults.as_object().into_iter().flatten() {
        if settings.is_null() {
            *settings = json!({});
        }
        let Some(settings) = settings.as_object_mut() else {
            return;
        };
        let has_optional = default
            .as_object()
            .is_some_and(|it| it.keys().any(|it| it.starts_with('?')));
        match settings.get_mut(key.trim_start_matches('?')) {
            Some(setting) => add_defaults(setting, default),
            None if key.starts_with('?') || has_optional => {}
            None => _ = settings.insert(key.clone(), default.clone()),
        }
    }
}

/// Replaces references to the pod's variables with markers. Others stay, since their values are not known here.
fn resolve(value: &mut Value) {
    match value {
        Value::Object(map) => map.values_mut().for_each(resolve),
        Value::Array(list) => list.iter_mut().for_each(resolve),
        Value::String(text) => {
            let names = text
                .split("${env:")
                .skip(1)
                .filter_map(|it| it.split_once('}'));
            let names: Vec<String> = names.map(|(name, _)| name.to_owned()).collect();
            for name in names {
                if let Some((_, marker)) = VARIABLES.iter().find(|it| name.ends_with(it.0)) {
                    *text = text.replace(&format!("${{env:{name}}}"), marker);
                }
            }
        }
        _ => {}
    }
}

/// A block list, indented for `service.telemetry.resource.attributes`.
fn attributes(uid: Uid, identity: &Identity) -> String {
    let description = identity.description(uid);
    let all = description
        .identifying_attributes
        .iter()
        .chain(&description.non_identifying_attributes);
    let mut text = String::new();
    for pair in all {
        if let Some(any_value::Value::StringValue(value)) =
            pair.value.as_ref().and_then(|it| it.value.as_ref())
        {
            let [name, value] = [&pair.key, value].map(|it| json!(it));
            let _infallible = write!(text, "\n        - name: {name}\n          value: {value}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collector::{Composer, config_map};
    use crate::pod::Pods;

    fn reported(index: u64, pods: Pods) -> Value {
        let body = "receivers: {otlp: {protocols: {grpc: {endpoint: '${env:MY_POD_IP}:4317'}}}}\n\
                    processors: {batch/own: {timeout: 1s}}\n\
                    exporters: {file: {path: '/${env:K8S_NODE_NAME}/${env:OTHER}'}}";
        let config = Composer::default().compose(&config_map(body)).unwrap();
        let identity = Identity::in_pod(1, index, "agent", pods);
        merge::parse(config.reported(identity.uid, &identity).as_bytes()).unwrap()
    }

    #[test]
    fn a_pod_reports_its_values_its_attributes_and_the_defaults() {
        let config = reported(2, Pods::Varied);
        let protocols = &config["receivers"]["otlp"]["protocols"];
        assert_eq!(protocols["grpc"]["endpoint"], "10.0.1.3:4317");
        assert_eq!(
            (&protocols["grpc"]["transport"], protocols.get("http")),
            (&json!("tcp"), None)
        );
        let batch = &config["processors"]["batch/own"];
        assert_eq!(
            (&batch["timeout"], &batch["send_batch_size"]),
            (&json!("1s"), &json!(8192))
        );
        assert_eq!(
            config["exporters"]["file"]["path"],
            "/ip-172-0-1-3.ec2.internal/${env:OTHER}"
        );
        let attributes = &config["service"]["telemetry"]["resource"]["attributes"];
        assert_eq!(attributes.as_array().unwrap().len(), 25);
    }

    #[test]
    fn only_varied_pods_differ_in_their_addresses() {
        for (pods, differ) in [(Pods::Varied, true), (Pods::Uniform, false)] {
            assert_eq!(
                reported(1, pods)["receivers"] != reported(2, pods)["receivers"],
                differ
            );
        }
    }
}
