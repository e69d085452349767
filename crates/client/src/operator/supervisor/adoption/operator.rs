//! A merge patch for an `OpenTelemetryCollector` resource.

use formats::config_file::{ConfigFile, Form};
use otelconfig::value::{Map, Value};
use serde_json::json;

use super::patch::{self, text};
use super::pod::{self, Additions, CONFIG_ARGUMENT, Collector, SUPERVISOR};
use super::{ConfigArgs, extension};
use crate::exit::Failure;

const VERSION: &str = "opentelemetry.io/v1beta1";

const HEAD: &str = "\
# A patch for `kubectl patch --type merge` or Kustomize. A Supervisor needs Operator 0.153 or newer.
# It repeats your arguments and the entries of your lists: print it again when they change.";

pub(super) fn patch(args: &ConfigArgs, file: &ConfigFile) -> Result<String, Failure> {
    let resource = file.object();
    if text(resource, &["apiVersion"]) != VERSION {
        return Err(Failure::usage(format!(
            "--for operator needs an OpenTelemetryCollector of {VERSION}"
        ))
        .hint("pass what `kubectl get opentelemetrycollector NAME -o yaml` prints"));
    }
    let own = resource.at(&["spec"]).unwrap_or(&Value::Null);
    let (pod, key, value) = if args.report_only {
        let settings = extension::settings(
            &pod::with_attributes(&args.supervisor),
            &with_reader(file.config()),
        )?;
        (
            pod::report_only(&args.supervisor)?,
            "config",
            Value::Map(settings),
        )
    } else {
        // After `--`, the Supervisor ignores the arguments that the Operator appends.
        let command = patch::value(&json!([SUPERVISOR, CONFIG_ARGUMENT, "--"]));
        (
            pod::supervised(args, &collector(own, file)?)?,
            "command",
            command,
        )
    };
    let mut spec = lists(own, &pod);
    spec.insert(key.to_owned(), value);
    let names = ["name", "namespace"].into_iter();
    let metadata =
        names.filter_map(|key| Some((key.to_owned(), resource.at(&["metadata", key])?.clone())));
    let all = [
        ("apiVersion", VERSION.into()),
        ("kind", text(resource, &["kind"]).into()),
        ("metadata", Value::Map(metadata.collect())),
        ("spec", Value::Map(spec)),
    ];
    Ok(patch::printed(
        HEAD,
        all.map(|(key, it)| (key.to_owned(), it)).into(),
    ))
}

/// The Operator exposes the collector's own metrics only while the config lists no readers.
fn with_reader(config: &Value) -> Value {
    let reader = json!({"pull": {"exporter": {"prometheus": {"host": "0.0.0.0", "port": 8888}}}});
    let default = json!({"service": {"telemetry": {"metrics": {"readers": [reader]}}}});
    Value::Map(otelconfig::merge::over(
        patch::over(&Value::Null, &default),
        config.as_map().unwrap_or(&Map::new()),
    ))
}

fn collector<'a>(spec: &Value, file: &'a ConfigFile) -> Result<Collector<'a>, Failure> {
    let command = spec
        .at(&["command"])
        .and_then(Value::as_list)
        .unwrap_or_default();
    let executable = match command {
        [] => pod::executable_of(text(spec, &["image"])),
        [only] => Some(patch::word(only)),
        [first, ..] if first.as_str() == Some(SUPERVISOR) => {
            pod::executable_of(text(spec, &["image"]))
        }
        _ => {
            return Err(
                Failure::usage("spec.command has more than the collector's path")
                    .hint("move its arguments to spec.args"),
            );
        }
    };
    let is_sidecar = file.form() == Form::Sidecar;
    // The Operator ignores `config` among the arguments, except in a sidecar, where its own comes last.
    let options = spec
        .at(&["args"])
        .and_then(Value::as_map)
        .into_iter()
        .flatten();
    let options = options.filter(|(key, _)| is_sidecar || *key != "config");
    let mut arguments =
        Vec::from_iter(options.map(|(key, it)| format!("--{key}={}", patch::word(it))));
    arguments.push(
        if is_sidecar {
            "--config=env:OTEL_CONFIG"
        } else {
            "--config=/conf/collector.yaml"
        }
        .to_owned(),
    );
    Ok(Collector {
        executable,
        arguments,
        config: file.config(),
        registry: String::new(),
    })
}

fn lists(own: &Value, pod: &Additions) -> Map {
    patch::over(
        own,
        &json!({"env": pod.env, "volumes": pod.volumes, "volumeMounts": pod.mounts, "initContainers": pod.init_containers}),
    )
}
