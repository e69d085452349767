//! Values for upstream's `opentelemetry-collector` chart.

use formats::patch::{self, text};
use formats::reporting::pod::Additions;
use otelconfig::read::merge;
use otelconfig::value::{Map, Value};
use serde_json::json;

use super::pod::{self, CONFIG_ARGUMENT, Collector, Options, SUPERVISOR, Supervised};
use super::readiness::{self, HEALTH_CHECK, HEALTH_PORT};
use super::state::{self, Mode, Workload};
use super::{ConfigArgs, extension};
use crate::exit::Failure;

const HEAD: &str = "# Values for the opentelemetry-collector chart. Pass them after your own. Helm replaces lists, so";

/// The chart expands this, so that values which are used for another release get another host path.
const WORKLOAD_ID: &str = "{{ .Release.Namespace }}/{{ .Release.Name }}-{{ .Chart.Name }}";

/// `own` is null if the user's values are unknown.
pub(super) fn values(args: &ConfigArgs, own: &Value) -> Result<String, Failure> {
    if !args.report_only {
        let supervised = supervised(&args.pod_options(), own, &collector(own)?)?;
        return Ok(patch::printed(&comment(own), supervised.noted()));
    }

    let key = config_key(own);
    let config = own.at(&[key]).unwrap_or(&Value::Null);
    let config = match key {
        "config" => with_defaults(config),
        _ => config.clone(),
    };
    let (additions, settings) = pod::report_only(&args.supervisor, &config)?;
    let mut values = lists(own, &additions);
    values.insert(key.to_owned(), settings);

    let mut comment = comment(own);
    if own.is_null() {
        comment += extension::OTHER_FORM;
    }
    Ok(patch::printed(&comment, values))
}

pub(super) fn comment(own: &Value) -> String {
    match own.is_null() {
        true => format!("{HEAD}\n# print them with -f values.yaml if yours set any list below."),
        false => format!("{HEAD}\n# they repeat your entries: print them again when yours change."),
    }
}

pub(super) fn supervised(
    options: &Options,
    own: &Value,
    collector: &Collector,
) -> Result<Supervised, Failure> {
    let pod = pod::supervised(options, collector)?;
    let mut values = lists(own, &pod.additions);
    // The chart's own --config comes first, and the last one counts.
    let command = json!({"name": &SUPERVISOR[1..], "extraArgs": [CONFIG_ARGUMENT]});
    values.insert("command".to_owned(), patch::value(&command));
    let probe = match pod.awaits_config {
        true => Some(readiness::startup_probe(&collector.config)),
        false => default_startup_probe(own),
    };
    values.extend(probe.map(|it| ("startupProbe".to_owned(), patch::value(&it))));

    if pod.needs_claim {
        let claim = json!({"mode": "statefulset", "statefulset": {"volumeClaimTemplates": [state::claim_template()]}});
        values.extend(patch::over(own, &claim));
    }
    // A StatefulSet has neither `Recreate` nor `maxSurge`. Helm would fail after it has moved the Service.
    if pod.needs_claim && Mode::of(own) == Mode::Deployment && is_set(own, "rollout") {
        let strategy = json!({"strategy": "RollingUpdate", "rollingUpdate": null});
        values.insert("rollout".to_owned(), patch::value(&strategy));
    }
    Ok(pod.finish(own, values))
}

/// The collector starts a few seconds later than by itself.
fn default_startup_probe(own: &Value) -> Option<serde_json::Value> {
    let has_own = is_set(own, "startupProbe") || own.at(&["livenessProbe", "httpGet"]).is_some();
    let request = json!({"path": "/", "port": HEALTH_PORT});
    (!has_own).then(|| json!({"httpGet": request, "periodSeconds": 2, "failureThreshold": 60}))
}

fn is_set(own: &Value, key: &str) -> bool {
    let map = own.at(&[key]).and_then(Value::as_map);
    map.is_some_and(|it| !it.is_empty())
}

fn config_key(own: &Value) -> &'static str {
    match is_set(own, "alternateConfig") {
        true => "alternateConfig",
        false => "config",
    }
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
    patch::with_defaults(config, &defaults)
}

/// How the chart runs the collector with these values.
pub(super) fn collector(own: &Value) -> Result<Collector, Failure> {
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
    arguments.extend(patch::list(own, &["command", "extraArgs"]).map(patch::word));
    let registry = match text(own, &["global", "imageRegistry"]) {
        "" => String::new(),
        host => format!("{host}/"),
    };
    Ok(Collector {
        executable,
        arguments,
        config: own_config(own),
        registry,
        workload: workload(own),
    })
}

/// The user's config, and the chart's default health check.
fn own_config(own: &Value) -> Value {
    let key = config_key(own);
    let mut config = own
        .at(&[key])
        .and_then(Value::as_map)
        .cloned()
        .unwrap_or_default();
    if key == "config" {
        let default = json!({"extensions": {HEALTH_CHECK: {}}});
        config = merge::over(patch::over(&Value::Null, &default), &config);
    }
    Value::Map(config)
}

fn workload(own: &Value) -> Workload {
    let is_on = |preset, key| own.at(&["presets", preset, key]) == Some(&Value::Bool(true));

    // Without a security context of the user's, the chart runs these two as root.
    let is_root = !is_set(own, "securityContext")
        && (is_on("logsCollection", "storeCheckpoints") || is_on("profiling", "enabled"));
    let is_upstream = pod::executable_of(text(own, &["image", "repository"])).is_some();
    let of_image = is_upstream.then_some(state::UPSTREAM_USER);

    Workload {
        mode: Mode::of(own),
        id: WORKLOAD_ID.to_owned(),
        uses_host: state::uses_host(own, "extraVolumes")
            || is_on("logsCollection", "enabled")
            || is_on("hostMetrics", "enabled"),
        surges: state::surges(own, &["rollout", "rollingUpdate"]),
        user: is_root
            .then_some(0)
            .or_else(|| state::user(own))
            .or(of_image),
        claim: state::claim(
            own,
            &["statefulset", "volumeClaimTemplates"],
            "extraVolumeMounts",
        )
        .filter(|_| Mode::of(own) == Mode::StatefulSet),
    }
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
