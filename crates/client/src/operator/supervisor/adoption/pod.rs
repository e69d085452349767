//! What a collector's pod needs, whether the chart or the Operator creates it.

use std::collections::BTreeMap;
use std::path::Path;

use otelconfig::host::PORTS_ATTRIBUTE;
use otelconfig::import::REFERENCES_ATTRIBUTE;
use otelconfig::value::Value;
use serde_json::{Value as Json, json};

use super::super::{SupervisorArgs, config};
use super::extension::UID_VARIABLE;
use super::{ConfigArgs, with_paths};
use crate::exit::Failure;

pub(super) const SUPERVISOR: &str = "/supervisor/opampsupervisor";
pub(super) const CONFIG_ARGUMENT: &str = "--config=env:SUPERVISOR_CONFIG";

/// Holds the keys `token`, `ca.crt`, `tls.crt` and `tls.key`.
const SECRET: &str = "muster";

/// Each attribute with its variable and the pod's field. Older charts and the Operator set no such variables.
const POD_ATTRIBUTES: [(&str, &str, &str); 5] = [
    (
        "k8s.namespace.name",
        "MUSTER_NAMESPACE",
        "metadata.namespace",
    ),
    ("k8s.node.ip", "MUSTER_NODE_IP", "status.hostIP"),
    ("k8s.node.name", "MUSTER_NODE_NAME", "spec.nodeName"),
    ("k8s.pod.ip", "MUSTER_POD_IP", "status.podIP"),
    ("k8s.pod.name", "MUSTER_POD_NAME", "metadata.name"),
];

/// The health check, and OTLP.
const PORTS: &str = "13133,4317,4318";

/// Entries for the lists of a pod.
#[derive(Default)]
pub(super) struct Additions {
    pub env: Vec<Json>,
    pub volumes: Vec<Json>,
    pub mounts: Vec<Json>,
    pub init_containers: Vec<Json>,
}

/// How the collector runs today.
pub(super) struct Collector<'a> {
    /// `None` if neither its command nor its image tells.
    pub executable: Option<String>,
    pub arguments: Vec<String>,
    pub config: &'a Value,
    /// Precedes the name of each image, with its slash.
    pub registry: String,
}

/// The binary of an upstream image.
pub(super) fn executable_of(image: &str) -> Option<String> {
    let name = image.rsplit('/').next()?.split([':', '@']).next()?;
    let distribution = name.strip_prefix("opentelemetry-collector-")?;
    ["contrib", "k8s"]
        .contains(&distribution)
        .then(|| format!("/otelcol-{distribution}"))
}

pub(super) fn report_only(args: &SupervisorArgs) -> Result<Additions, Failure> {
    let mut pod = connection(args)?;
    pod.env.push(from_field(UID_VARIABLE, "metadata.uid"));
    Ok(pod)
}

pub(super) fn supervised(
    args: &ConfigArgs,
    collector: &Collector<'_>,
) -> Result<Additions, Failure> {
    check_local_file(collector.config)?;
    let Some(executable) = args
        .supervisor
        .executable
        .as_ref()
        .or(collector.executable.as_ref())
    else {
        return Err(
            Failure::usage("the file does not say where the image has its collector")
                .hint("pass --executable, such as /otelcol-k8s"),
        );
    };
    let mut supervisor = with_paths(
        &with_attributes(&args.supervisor),
        executable,
        "/supervisor/state",
    );
    carry_over(&collector.arguments, &mut supervisor)?;
    let (release, name) = (supervisor.release, "muster-supervisor");
    let upstream = format!(
        "{}otel/opentelemetry-collector-opampsupervisor:{release}.{}",
        collector.registry, release.patch
    );
    let (mount, resources) = (
        json!({"name": name, "mountPath": "/supervisor"}),
        json!({"cpu": "100m", "memory": "64Mi"}),
    );
    let mut pod = connection(&supervisor)?;
    pod.env.insert(0, json!({"name": "SUPERVISOR_CONFIG", "value": formats::render::for_kubelet(&config(&supervisor))}));
    pod.volumes.push(json!({"name": name, "emptyDir": {}}));
    pod.init_containers.push(json!({
        "name": name,
        "image": args.supervisor_image.clone().unwrap_or(upstream),
        "command": ["cp", "/usr/local/bin/opampsupervisor", "/supervisor/"],
        "volumeMounts": [mount],
        "resources": {"requests": resources, "limits": resources},
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": 10001,
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }));
    pod.mounts.push(mount);
    Ok(pod)
}

fn check_local_file(config: &Value) -> Result<(), Failure> {
    if config.at(&["extensions", "opamp"]).is_some() {
        return Err(Failure::usage(
            "the config has an opamp extension, which conflicts with the Supervisor's",
        )
        .hint("remove the report-only settings, or rename the extension to opamp/NAME if it reports to another server"));
    }
    if !otelconfig::sensitive::masks::generated(config).is_empty() {
        return Err(Failure::usage(
            "the config has rendered overlays, which would conflict with a family's",
        )
        .hint("run `muster overlays render --remove` on it first"));
    }
    Ok(())
}

/// The collector's config files become local files, unless `--config-file` names others.
fn carry_over(arguments: &[String], supervisor: &mut SupervisorArgs) -> Result<(), Failure> {
    let refused = |what: &str| {
        Failure::usage(format!("the Supervisor cannot take over {what}"))
            .hint("move it into the collector's config")
    };
    if arguments.iter().any(|it| it.contains('$')) {
        return Err(refused("an argument with a `$`"));
    }
    let (mut files, mut others, mut arguments) =
        (vec![], vec![], arguments.iter().map(String::as_str));
    while let Some(argument) = arguments.next() {
        let file = if argument == "--config" {
            arguments.next()
        } else {
            argument.strip_prefix("--config=")
        };
        match file {
            Some(file)
                if file
                    .split_once(':')
                    .is_none_or(|(scheme, _)| ["file", "env"].contains(&scheme)) =>
            {
                files.push(file.to_owned())
            }
            Some(_) => return Err(refused("a --config that is not a file or a variable")),
            None => others.push(argument.to_owned()),
        }
    }
    if supervisor.config_file.is_empty() {
        supervisor.config_file = files;
    }
    supervisor.collector_arg.splice(..0, others);
    Ok(())
}

/// Those of `--attribute` come last, and so replace these.
pub(super) fn with_attributes(args: &SupervisorArgs) -> SupervisorArgs {
    let references = POD_ATTRIBUTES.map(|(key, name, _)| format!("{key}={name}"));
    let values = POD_ATTRIBUTES.map(|(key, name, _)| (key, format!("${{env:{name}}}")));
    let own = values.into_iter().chain([
        (REFERENCES_ATTRIBUTE, references.join(",")),
        (PORTS_ATTRIBUTE, PORTS.to_owned()),
    ]);
    let own = own.map(|(key, value)| (key.to_owned(), value));
    SupervisorArgs {
        attribute: own.chain(args.attribute.clone()).collect(),
        ..args.clone()
    }
}

fn from_field(name: &str, field: &str) -> Json {
    json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": field}}})
}

/// The pod's attributes, its token and its certificates.
fn connection(args: &SupervisorArgs) -> Result<Additions, Failure> {
    let mut pod = Additions::default();
    pod.env
        .extend(POD_ATTRIBUTES.map(|(_, name, field)| from_field(name, field)));
    let token = |name| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": SECRET, "key": "token"}}});
    pod.env.extend(args.token_env.as_ref().map(token));
    let mut directories: BTreeMap<&Path, Vec<Json>> = BTreeMap::new();
    for (option, key, path) in [
        ("--ca-file", "ca.crt", &args.ca_file),
        ("--client-cert", "tls.crt", &args.client_cert),
        ("--client-key", "tls.key", &args.client_key),
    ] {
        let Some(path) = path else { continue };
        let directory = path
            .parent()
            .filter(|it| it.has_root() && it.parent().is_some());
        let Some((directory, name)) = directory.zip(path.file_name()) else {
            return Err(
                Failure::usage(format!("{option} is the path in the pod")).hint(format!(
                    "use a directory of its own, as in /etc/muster/{key}"
                )),
            );
        };
        directories
            .entry(directory)
            .or_default()
            .push(json!({"key": key, "path": name.to_string_lossy()}));
    }
    for (name, (directory, items)) in ["muster", "muster-2", "muster-3"].iter().zip(directories) {
        pod.volumes
            .push(json!({"name": name, "secret": {"secretName": SECRET, "items": items}}));
        pod.mounts.push(
            json!({"name": name, "mountPath": directory.to_string_lossy(), "readOnly": true}),
        );
    }
    Ok(pod)
}
