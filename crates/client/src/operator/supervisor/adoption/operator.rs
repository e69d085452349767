//! A merge patch for an `OpenTelemetryCollector` resource.

use formats::config_file::{ConfigFile, Form};
use formats::patch::{self, text};
use formats::reporting::with_operators_reader;
use otelconfig::value::{Map, Value};
use serde_json::json;

use super::pod::{self, CONFIG_ARGUMENT, Collector, Options, SUPERVISOR, Supervised};
use super::state::{self, Mode, State, Workload};
use super::{ConfigArgs, readiness};
use crate::exit::Failure;

const VERSION: &str = "opentelemetry.io/v1beta1";

const HEAD: &str = "\
# A patch for `kubectl patch --type merge` or Kustomize. A Supervisor needs Operator 0.153 or newer.
# It repeats your arguments and the entries of your lists: print it again when they change.";

pub(super) fn patch(args: &ConfigArgs, file: &ConfigFile) -> Result<String, Failure> {
    if !args.report_only {
        let supervised = supervised(&args.pod_options(), file)?;
        return Ok(printed(file, supervised.noted()));
    }

    let config = with_operators_reader(file.config());
    let (additions, settings) = pod::report_only(&args.supervisor, &config)?;
    let mut spec = additions.over_resource(own_spec(file)?);
    spec.insert("config".to_owned(), settings);
    Ok(printed(file, spec))
}

pub(super) fn supervised(options: &Options, file: &ConfigFile) -> Result<Supervised, Failure> {
    let own = own_spec(file)?;
    if options.state == Some(State::Claim) && Mode::of(own) == Mode::Deployment {
        return Err(Failure::usage(
            "a claim needs a StatefulSet, and the Operator cannot change a resource's mode",
        )
        .hint("create the resource again with `mode: statefulset`"));
    }
    if options.state == Some(State::HostPath)
        && text(file.object(), &["metadata", "namespace"]).is_empty()
    {
        return Err(Failure::usage(
            "the host path is named after the resource's namespace, which the file lacks",
        )
        .hint("pass what `kubectl get opentelemetrycollector NAME -o yaml` prints"));
    }
    let pod = pod::supervised(options, &collector(own, file)?)?;

    // After `--`, the Supervisor ignores the arguments that the Operator appends.
    let mut spec = pod.additions.over_resource(own);
    let command = json!([SUPERVISOR, CONFIG_ARGUMENT, "--"]);
    spec.insert("command".to_owned(), patch::value(&command));

    if pod.awaits_config {
        spec.insert(
            "startupProbe".to_owned(),
            patch::value(&readiness::patient_probe()),
        );
    }
    if pod.needs_claim {
        spec.extend(patch::over(
            own,
            &json!({"volumeClaimTemplates": [state::claim_template()]}),
        ));
    }
    Ok(pod.finish(own, spec))
}

/// The patch that gives the file's resource these settings.
pub(super) fn printed(file: &ConfigFile, spec: Map) -> String {
    let resource = file.object();
    let names = ["name", "namespace"].into_iter();
    let metadata =
        names.filter_map(|key| Some((key.to_owned(), resource.at(&["metadata", key])?.clone())));

    let all = [
        ("apiVersion", VERSION.into()),
        ("kind", text(resource, &["kind"]).into()),
        ("metadata", Value::Map(metadata.collect())),
        ("spec", Value::Map(spec)),
    ];
    patch::printed(HEAD, all.map(|(key, it)| (key.to_owned(), it)).into())
}

fn own_spec(file: &ConfigFile) -> Result<&Value, Failure> {
    if text(file.object(), &["apiVersion"]) != VERSION {
        return Err(
            Failure::usage(format!("expected an OpenTelemetryCollector of {VERSION}"))
                .hint("pass what `kubectl get opentelemetrycollector NAME -o yaml` prints"),
        );
    }
    Ok(file.object().at(&["spec"]).unwrap_or(&Value::Null))
}

fn collector(spec: &Value, file: &ConfigFile) -> Result<Collector, Failure> {
    let command = patch::list(spec, &["command"]).as_slice();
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
        config: file.config().clone(),
        registry: String::new(),
        workload: workload(spec, file.object()),
    })
}

fn workload(spec: &Value, resource: &Value) -> Workload {
    let [namespace, name] = ["namespace", "name"].map(|key| text(resource, &["metadata", key]));
    let image = text(spec, &["image"]);
    let is_upstream = image.is_empty() || pod::executable_of(image).is_some();

    Workload {
        mode: Mode::of(spec),
        id: format!("{namespace}/{name}-collector"),
        // Without its namespace, another resource of this name could get the same directory.
        uses_host: state::uses_host(spec, "volumes") && !namespace.is_empty(),
        surges: state::surges(spec, &["daemonSetUpdateStrategy", "rollingUpdate"]),
        user: state::user(spec).or(is_upstream.then_some(state::UPSTREAM_USER)),
        claim: state::claim(spec, &["volumeClaimTemplates"], "volumeMounts"),
    }
}
