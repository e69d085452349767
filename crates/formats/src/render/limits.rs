//! What a file does not show, and what Helm and Kubernetes do not accept.

use otelconfig::read::merge;
use otelconfig::read::model::{Config, EXTENSIONS, PIPELINES, write};
use otelconfig::value::{Map, Value};

use crate::config_file::{ConfigFile, Form};
use crate::patch::text;

/// Linux refuses to start a process with a variable above 128 KiB. The rest is room for the Operator's own formatting.
const SIDECAR_BYTES_MAX: usize = 100 << 10;
/// Of all annotations of an object. Client-side apply copies the object into one.
const ANNOTATIONS_BYTES_MAX: usize = 256 << 10;
/// For the labels and annotations that the applying tool adds.
const ADDED_BYTES: usize = 2 << 10;

pub(super) const VALUES_NOTE: &str = "these are Helm values: a pipeline that the chart, a preset or another values file adds or changes may not get the overlays. Check the result with `helm template ... | muster overlays render -f - --check`";

/// The config with the pipelines that will run. It is refused if some of them are defined elsewhere.
pub(super) fn running_config(own: &Value, form: Form) -> Result<Map, String> {
    let mut config = own.clone();
    if form == (Form::Helm { has_defaults: true }) {
        for signal in ["logs", "metrics", "traces"] {
            let is_whole = |it: &Value| {
                it.is_null()
                    || ["processors", "exporters"]
                        .iter()
                        .all(|key| it.at(&[key]).is_some())
            };
            if !Config::of(own)
                .pipeline(signal)
                .is_some_and(|it| is_whole(it.body))
            {
                return Err(format!(
                    "pipeline {signal} is completed by the chart or by other values: render the output of `helm template` instead, or write out its processors and exporters, or set it to null"
                ));
            }
        }
        write::retain_pipelines(&mut config, |_, it| !it.is_null());
    }
    let root = config.as_map().cloned().unwrap_or_default();
    if Value::Map(merge::expand(&root)).at(&PIPELINES) != config.at(&PIPELINES) {
        return Err("its pipelines use keys with `::`: write them as nested maps".to_owned());
    }
    match Config::of(&config).has_pipelines() {
        true => Ok(root),
        false => {
            Err("its config has no pipelines: pass the file that has service.pipelines".to_owned())
        }
    }
}

pub(super) fn check_result(own: &Value, config: &Value, form: Form) -> Result<(), String> {
    let lists_extensions = |it: &Value| it.at(&EXTENSIONS).is_some();
    match form {
        Form::Helm { has_defaults: true } if lists_extensions(config) && !lists_extensions(own) => {
            Err("an overlay adds an extension, which would replace the chart's: write out config.service.extensions".to_owned())
        }
        Form::Sidecar if proto::yaml::to_yaml(config).len() > SIDECAR_BYTES_MAX => Err(format!(
            "the config would exceed {} KiB, which is too large for a sidecar's variable: pass --native or --counts=false, or use `muster supervisor-config --for operator`",
            SIDECAR_BYTES_MAX >> 10
        )),
        _ => Ok(()),
    }
}

/// Refuses values whose config the chart does not deploy.
pub(super) fn check_used(file: &ConfigFile) -> Result<(), String> {
    let is_unused = file.siblings().at(&["configMap", "create"]) == Some(&Value::Bool(false))
        || !text(file.siblings(), &["configMap", "existingName"]).is_empty();
    match is_unused && matches!(file.form(), Form::Helm { .. }) {
        true => Err("with configMap.existingName or without configMap.create, the chart ignores this config: render the ConfigMap that the pods mount".to_owned()),
        false => Ok(()),
    }
}

/// A note if the object with this config is too large for client-side apply. For values, that is the chart's ConfigMap.
pub(super) fn size_note(file: &ConfigFile) -> Option<String> {
    let bytes = match file.form() {
        Form::Plain => return None,
        Form::Helm { .. } => json_bytes(file.object()).max(json_bytes(&file.text().into())),
        _ => json_bytes(file.object()),
    };
    (bytes + ADDED_BYTES > ANNOTATIONS_BYTES_MAX).then(|| {
        format!(
            "the object has about {} KiB as JSON, and client-side apply is limited to {} KiB: use `kubectl apply --server-side`, or ServerSideApply=true in Argo CD",
            (bytes + ADDED_BYTES).div_ceil(1 << 10),
            ANNOTATIONS_BYTES_MAX >> 10
        )
    })
}

/// Go writes `<`, `>` and `&` as escapes of six bytes.
fn json_bytes(value: &Value) -> usize {
    let json = crate::yaml_file::write::to_json(value).to_string();
    json.len() + 5 * json.matches(['<', '>', '&']).count()
}
