//! Values for upstream's `opentelemetry-collector` chart, with its stock images.

use fleet::host::PORTS_ATTRIBUTE;
use fleet::import::REFERENCES_ATTRIBUTE;

use super::super::{SupervisorArgs, config, quoted};
use super::extension::{self, UID_VARIABLE};
use super::with_paths;
use crate::exit::Failure;
use crate::render::text::indent;

/// Holds the keys `token` and `ca.crt`.
const SECRET: &str = "muster";

/// Attributes, with the variables in which the chart passes them to every pod.
const POD_ATTRIBUTES: [(&str, &str); 5] = [
    ("k8s.namespace.name", "OTEL_K8S_NAMESPACE"),
    ("k8s.node.ip", "OTEL_K8S_NODE_IP"),
    ("k8s.node.name", "OTEL_K8S_NODE_NAME"),
    ("k8s.pod.ip", "MY_POD_IP"),
    ("k8s.pod.name", "OTEL_K8S_POD_NAME"),
];

/// The chart's probes, and OTLP.
const PORTS: &str = "13133,4317,4318";

const HEAD: &str = "\
# Values for the opentelemetry-collector chart. Pass them after your own. Helm replaces lists, so copy into this file
# the entries that your values have in any list below.";

pub(super) fn report_only(args: &SupervisorArgs) -> Result<String, Failure> {
    let config = extension::config(
        &with_attributes(args),
        &["health_check"],
        "${env:MY_POD_IP}",
    )?;
    let uid = format!(
        "  - {{name: {UID_VARIABLE}, valueFrom: {{fieldRef: {{fieldPath: metadata.uid}}}}}}\n"
    );
    Ok(format!(
        "{HEAD}\nconfig:\n{}{}",
        indent(&proto::yaml::to_yaml(&config), 2),
        lists(args, [uid, String::new(), String::new()])?
    ))
}

pub(super) fn supervised(args: &SupervisorArgs) -> Result<String, Failure> {
    let paths = ["/otelcol-contrib", "/conf/relay.yaml", "/supervisor/state"];
    // The kubelet reads `$$` and `$(` in a variable's value.
    let config = config(&with_paths(&with_attributes(args), paths));
    let config = config.replace("$$", "$$$$").replace("$(", "$$(");
    let own = [
        format!(
            "  - name: SUPERVISOR_CONFIG\n    value: |\n{}",
            indent(&config, 6)
        ),
        "  - {name: supervisor, emptyDir: {}}\n".to_owned(),
        "  - {name: supervisor, mountPath: /supervisor}\n".to_owned(),
    ];
    Ok(format!(
        r#"{HEAD}
command:
  name: supervisor/opampsupervisor
  # The chart's own --config comes first, and the last one counts.
  extraArgs: ["--config=env:SUPERVISOR_CONFIG"]
initContainers:
  - name: supervisor
    image: otel/opentelemetry-collector-opampsupervisor:{}.0
    command: [cp, /usr/local/bin/opampsupervisor, /supervisor/]
    volumeMounts: [{{name: supervisor, mountPath: /supervisor}}]
    securityContext:
      runAsNonRoot: true
      runAsUser: 10001
      allowPrivilegeEscalation: false
      capabilities: {{drop: [ALL]}}
      seccompProfile: {{type: RuntimeDefault}}
# The collector starts a few seconds later than by itself.
startupProbe: {{httpGet: {{path: /, port: 13133}}, periodSeconds: 2, failureThreshold: 60}}
{}"#,
        args.release,
        lists(args, own)?
    ))
}

/// Those of `--attribute` come last, and so replace these.
fn with_attributes(args: &SupervisorArgs) -> SupervisorArgs {
    let references = POD_ATTRIBUTES.map(|(key, name)| format!("{key}={name}"));
    let values = POD_ATTRIBUTES.map(|(key, name)| (key, format!("${{env:{name}}}")));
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

/// The lists of variables, volumes and mounts, with the token and the CA added.
fn lists(
    args: &SupervisorArgs,
    [mut variables, mut volumes, mut mounts]: [String; 3],
) -> Result<String, Failure> {
    if let Some(name) = &args.token_env {
        let name = quoted(name);
        variables += &format!(
            "  - {{name: {name}, valueFrom: {{secretKeyRef: {{name: {SECRET}, key: token}}}}}}\n"
        );
    }
    if let Some(path) = &args.ca_file {
        let directory = path
            .parent()
            .filter(|it| it.is_absolute() && it.parent().is_some());
        let Some((directory, name)) = directory.zip(path.file_name()) else {
            return Err(Failure::usage("--ca-file is the path in the pod")
                .hint("use a directory of its own, as in /etc/muster/ca.crt"));
        };
        let [directory, name] =
            [directory.as_os_str(), name].map(|it| quoted(&it.to_string_lossy()));
        volumes += &format!(
            "  - {{name: muster, secret: {{secretName: {SECRET}, items: [{{key: ca.crt, path: {name}}}]}}}}\n"
        );
        mounts += &format!("  - {{name: muster, mountPath: {directory}, readOnly: true}}\n");
    }
    let all = [
        ("extraEnvs", variables),
        ("extraVolumes", volumes),
        ("extraVolumeMounts", mounts),
    ];
    let given = all.iter().filter(|(_, items)| !items.is_empty());
    Ok(given
        .map(|(key, items)| format!("{key}:\n{items}"))
        .collect())
}
