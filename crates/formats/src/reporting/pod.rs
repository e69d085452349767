//! What a collector's pod needs to reach Muster: its variables, its token and its certificates.

use std::collections::BTreeMap;
use std::path::Path;

use otelconfig::read::import::REFERENCES_ATTRIBUTE;
use otelconfig::value::{Map, Value};
use serde_json::{Value as Json, json};

use super::{Reporting, UID_VARIABLE};
use crate::patch;

/// Holds the keys `token`, `ca.crt`, `tls.crt` and `tls.key`.
pub const SECRET: &str = "muster";

/// Where a pod has the token and the CA, unless the user chooses.
pub const TOKEN_VARIABLE: &str = "MUSTER_AGENT_TOKEN";
pub const CA_FILE: &str = "/etc/muster/ca.crt";

/// Each attribute with its variable and the pod's field. Older charts and the Operator set no such variables.
#[rustfmt::skip]
const POD_ATTRIBUTES: [(&str, &str, &str); 5] = [
    ("k8s.namespace.name", "MUSTER_NAMESPACE", "metadata.namespace"),
    ("k8s.node.ip", "MUSTER_NODE_IP", "status.hostIP"),
    ("k8s.node.name", "MUSTER_NODE_NAME", "spec.nodeName"),
    ("k8s.pod.ip", "MUSTER_POD_IP", "status.podIP"),
    ("k8s.pod.name", "MUSTER_POD_NAME", "metadata.name"),
];

/// Entries for the lists of a pod.
#[derive(Default)]
pub struct Additions {
    pub env: Vec<Json>,
    pub volumes: Vec<Json>,
    pub mounts: Vec<Json>,
    pub init_containers: Vec<Json>,
}

impl Additions {
    /// What both a Supervisor and a report-only collector need.
    pub fn connection(reporting: &Reporting) -> Result<Self, String> {
        let mut pod = Additions::default();
        pod.env
            .extend(POD_ATTRIBUTES.map(|(_, name, field)| from_field(name, field)));
        if let Some(name) = &reporting.token_env {
            let secret = json!({"secretKeyRef": {"name": SECRET, "key": "token"}});
            pod.env.push(json!({"name": name, "valueFrom": secret}));
        }

        let names = ["muster", "muster-2", "muster-3"];
        for (name, (directory, items)) in names.iter().zip(certificates(reporting)?) {
            pod.volumes
                .push(json!({"name": name, "secret": {"secretName": SECRET, "items": items}}));
            pod.mounts.push(
                json!({"name": name, "mountPath": directory.to_string_lossy(), "readOnly": true}),
            );
        }
        Ok(pod)
    }

    pub fn report_only(reporting: &Reporting) -> Result<Self, String> {
        let mut pod = Self::connection(reporting)?;
        pod.env.push(from_field(UID_VARIABLE, "metadata.uid"));
        Ok(pod)
    }

    /// The lists of an `OpenTelemetryCollector`'s `spec` with these entries.
    pub fn over_resource(&self, spec: &Value) -> Map {
        let lists = json!({
            "env": self.env,
            "volumes": self.volumes,
            "volumeMounts": self.mounts,
            "initContainers": self.init_containers,
        });
        patch::over(spec, &lists)
    }
}

/// The attributes that name a pod, as references to the variables of [`Additions::connection`].
pub fn attributes() -> Vec<(String, String)> {
    let (mut attributes, mut references) = (Vec::new(), Vec::new());
    for (key, variable, _) in POD_ATTRIBUTES {
        attributes.push((key.to_owned(), format!("${{env:{variable}}}")));
        references.push(format!("{key}={variable}"));
    }
    attributes.push((REFERENCES_ATTRIBUTE.to_owned(), references.join(",")));
    attributes
}

/// Refuses an endpoint that would be the pod itself.
pub fn check_endpoint(endpoint: &str) -> Result<(), String> {
    let authority = endpoint.split('/').nth(2).unwrap_or_default();
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => host,
        _ => authority,
    };

    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    if host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|it| it.is_loopback()) {
        return Err("a pod cannot reach Muster on a loopback address: give an endpoint such as wss://muster.muster.svc:4320/v1/opamp".to_owned());
    }
    Ok(())
}

fn from_field(name: &str, field: &str) -> Json {
    json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": field}}})
}

/// The Secret's items, by the directory in which the pod needs them.
fn certificates(reporting: &Reporting) -> Result<BTreeMap<&Path, Vec<Json>>, String> {
    let mut directories: BTreeMap<&Path, Vec<Json>> = BTreeMap::new();
    for (key, path) in [
        ("ca.crt", &reporting.ca_file),
        ("tls.crt", &reporting.cert_file),
        ("tls.key", &reporting.key_file),
    ] {
        let Some(path) = path.as_ref().map(Path::new) else {
            continue;
        };
        let directory = path
            .parent()
            .filter(|it| it.has_root() && it.parent().is_some());
        let Some((directory, name)) = directory.zip(path.file_name()) else {
            return Err(format!(
                "{} is the path in the pod: use a directory of its own, as in /etc/muster/{key}",
                path.display()
            ));
        };

        let item = json!({"key": key, "path": name.to_string_lossy()});
        directories.entry(directory).or_default().push(item);
    }
    Ok(directories)
}
