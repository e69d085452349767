//! Adds the report-only settings to a config, and what they need to the pods that run it.

use otelconfig::value::{Map, Path, Value};
use proto::api::ReportSettings;
use serde_json::json;

use super::{image, workloads};
use crate::config_file::{ConfigFile, Form};
use crate::patch::{self, text};
use crate::reporting::pod::{self, Additions, CA_FILE, TOKEN_VARIABLE};
use crate::reporting::{Reporting, UID_VARIABLE, with_operators_reader};
use crate::yaml_file::YamlFile;

/// The whole file. `None` if it has all of this already.
pub(super) fn add(
    file: &ConfigFile,
    settings: &ReportSettings,
    notes: &mut Vec<String>,
) -> Result<Option<String>, String> {
    pod::check_endpoint(&settings.endpoint)?;
    let workloads = workloads::of(file);
    let own = match file.form() {
        Form::Helm { .. } => return Err("Helm values do not show the pods that must report: render what `helm template` prints, or use the post-renderer".to_owned()),
        Form::Operator | Form::Sidecar => with_operators_reader(file.config()),
        Form::Plain | Form::ConfigMap => file.config().clone(),
    };
    let is_resource = matches!(file.form(), Form::Operator | Form::Sidecar);
    let has_pods = is_resource || !workloads.is_empty();
    if !has_pods {
        notes.push(unmounted_note(settings));
    }

    let reporting = reporting(file, settings, has_pods);
    let config = reporting.added_to(&own)?;
    let text = match config == *file.config() {
        true => file.whole_text().to_owned(),
        false => workloads::restart(file, file.with(config.clone())?, Some(&config))?,
    };

    let additions = Additions::report_only(&reporting)?;
    let mut edited = YamlFile::parse(&text)?;
    if is_resource {
        let (document, object) = file.object_place();
        check_unsupervised(file.siblings())?;
        let lists = |spec: &Value| additions.over_resource(spec);
        edited = patched(edited, document, &object.key("spec"), lists)?;
    }
    for workload in &workloads {
        edited = with_pod_additions(edited, workload, &additions)?;
    }

    let has_changed = edited.documents() != file.documents();
    Ok(has_changed.then(|| edited.text().to_owned()))
}

fn reporting(file: &ConfigFile, settings: &ReportSettings, has_pods: bool) -> Reporting {
    let mut attributes = Vec::new();
    if has_pods {
        attributes.extend(pod::attributes());
        attributes.extend(workloads::attribute(file));
    }
    attributes.extend(settings.attributes.clone());

    let releases = image::images(file).into_iter();
    let releases = releases.map(|it| Some(image::version(&it)?.release()));
    Reporting {
        endpoint: settings.endpoint.clone(),
        token_env: Some(TOKEN_VARIABLE.to_owned()),
        ca_file: settings.private_ca.then(|| CA_FILE.to_owned()),
        attributes,
        release: releases.min().flatten().filter(|(major, _)| *major == 0),
        ..Reporting::default()
    }
}

fn unmounted_note(settings: &ReportSettings) -> String {
    let mut note = format!(
        "no workload in the input runs this config: give each collector an agent token in {TOKEN_VARIABLE}, and a UUID of its own in {UID_VARIABLE}"
    );
    if settings.private_ca {
        note += &format!(". It also needs Muster's CA in {CA_FILE}");
    }
    note
}

fn with_pod_additions(
    mut file: YamlFile,
    workload: &workloads::Workload<'_>,
    additions: &Additions,
) -> Result<YamlFile, String> {
    let pod = Path::of(["spec", "template", "spec"]);
    let of_container = json!({"env": additions.env, "volumeMounts": additions.mounts});
    for (index, container) in &workload.containers {
        check_unsupervised(container)?;
        let path = pod.key("containers").index(*index);
        file = patched(file, workload.document, &path, |it| {
            patch::over(it, &of_container)
        })?;
    }

    let volumes = json!({"volumes": additions.volumes});
    patched(file, workload.document, &pod, |it| {
        patch::over(it, &volumes)
    })
}

/// A Supervisor adds an `opamp` extension of its own, and its family brings the overlays.
fn check_unsupervised(container: &Value) -> Result<(), String> {
    let mut variables = patch::list(container, &["env"]);
    if variables.any(|it| text(it, &["name"]) == "SUPERVISOR_CONFIG") {
        return Err(
            "its pods run a Supervisor, which reports for them: roll the overlays out instead"
                .to_owned(),
        );
    }
    Ok(())
}

/// The file with these entries in the map at `path`.
fn patched(
    file: YamlFile,
    document: usize,
    path: &Path,
    entries: impl Fn(&Value) -> Map,
) -> Result<YamlFile, String> {
    let old = file.documents()[document].get(path).unwrap_or(&Value::Null);
    let mut new = old.as_map().cloned().unwrap_or_default();
    new.extend(entries(old));

    if old.as_map() == Some(&new) {
        return Ok(file);
    }
    file.with(document, path, Value::Map(new))
}
