//! Values for upstream's `opentelemetry-collector` chart.

use otelconfig::merge;
use otelconfig::value::{Map, Value};
use serde_json::json;

use super::patch::{self, text};
use super::pod::{self, Additions, CONFIG_ARGUMENT, Collector, SUPERVISOR};
use super::{ConfigArgs, extension};
use crate::exit::Failure;

const HEAD: &str = "# Values for the opentelemetry-collector chart. Pass them after your own. Helm replaces lists, so";

/// `own` is null if the user's values are unknown.
pub(super) fn values(args: &ConfigArgs, own: &Value) -> Result<String, Failure> {
    let is_set = |key| {
        own.at(&[key])
            .and_then(Value::as_map)
            .is_some_and(|it| !it.is_empty())
    };
    let key = if is_set("alternateConfig") {
        "alternateConfig"
    } else {
        "config"
    };
    let config = own.at(&[key]).unwrap_or(&Value::Null);
    let mut comment = match own.is_null() {
        true => format!("{HEAD}\n# print them with -f values.yaml if yours set any list below."),
        false => format!("{HEAD}\n# they repeat your entries: print them again when yours change."),
    };
    if args.report_only {
        let mut values = lists(own, &pod::report_only(&args.supervisor)?);
        let config = if key == "config" {
            with_defaults(config)
        } else {
            config.clone()
        };
        values.insert(
            key.to_owned(),
            Value::Map(extension::settings(
                &pod::with_attributes(&args.supervisor),
                &config,
            )?),
        );
        comment += if own.is_null() {
            extension::OTHER_FORM
        } else {
            ""
        };
        return Ok(patch::printed(&comment, values));
    }
    let mut values = lists(own, &pod::supervised(args, &collector(own, config)?)?);
    // The chart's own --config comes first, and the last one counts.
    values.insert(
        "command".to_owned(),
        patch::value(&json!({"name": &SUPERVISOR[1..], "extraArgs": [CONFIG_ARGUMENT]})),
    );
    if !is_set("startupProbe") && own.at(&["livenessProbe", "httpGet"]).is_none() {
        // The collector starts a few seconds later than by itself.
        let probe = json!({"httpGet": {"path": "/", "port": 13133}, "periodSeconds": 2, "failureThreshold": 60});
        values.insert("startupProbe".to_owned(), patch::value(&probe));
    }
    Ok(patch::printed(&comment, values))
}

/// Adds the chart's defaults for the lists that the report-only settings replace.
fn with_defaults(config: &Value) -> Value {
    let reader =
        json!({"pull": {"exporter": {"prometheus": {"host": "${env:MY_POD_IP}", "port": 8888}}}});
    let extensions = Vec::from_iter(
        config
            .at(&["service", "extensions"])
            .is_none()
            .then_some("health_check"),
    );
    let defaults = json!({"service": {"extensions": extensions, "telemetry": {"metrics": {"readers": [reader]}}}});
    Value::Map(merge::over(
        patch::over(&Value::Null, &defaults),
        config.as_map().unwrap_or(&Map::new()),
    ))
}

fn collector<'a>(own: &Value, config: &'a Value) -> Result<Collector<'a>, Failure> {
    let executable = match (
        text(own, &["command", "name"]),
        text(own, &["image", "repository"]),
    ) {
        ("", "") => Some("/otelcol-contrib".to_owned()),
        ("", image) => pod::executable_of(image),
        (name, _) if name == &SUPERVISOR[1..] => {
            return Err(Failure::usage("these values already run a Supervisor")
                .hint("pass your own values, without Muster's"));
        }
        (name, _) => Some(format!("/{name}")),
    };
    let is_mounted = own.at(&["configMap", "create"]) != Some(&Value::Bool(false))
        || !text(own, &["configMap", "existingName"]).is_empty();
    let mut arguments = Vec::from_iter(is_mounted.then(|| "--config=/conf/relay.yaml".to_owned()));
    arguments.extend(
        own.at(&["command", "extraArgs"])
            .and_then(Value::as_list)
            .into_iter()
            .flatten()
            .map(patch::word),
    );
    let registry = match text(own, &["global", "imageRegistry"]) {
        "" => String::new(),
        host => format!("{host}/"),
    };
    Ok(Collector {
        executable,
        arguments,
        config,
        registry,
    })
}

fn lists(own: &Value, pod: &Additions) -> Map {
    patch::over(
        own,
        &json!({
            "extraEnvs": pod.env,
            "extraVolumes": pod.volumes,
            "extraVolumeMounts": pod.mounts,
            "initContainers": pod.init_containers,
        }),
    )
}
