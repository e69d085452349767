//! The workloads in a file that mount a config's ConfigMap.

use otelconfig::value::{Map, Path, Value};
use primitives::digest::Digest;

use crate::config_file::{ConfigFile, Form};
use crate::patch::{list, text};
use crate::yaml_file::YamlFile;

/// A chart's checksum and Kustomize's name suffix are computed before rendering, so they would restart no pod.
const CHECKSUM: &str = "checksum/muster-overlays";
/// For one config. Each is an edit of the whole file.
const WORKLOADS_MAX: usize = 8;

/// A DaemonSet, Deployment or StatefulSet.
pub struct Workload<'f> {
    pub(super) document: usize,
    pub object: &'f Value,
    /// The spec of its pod template.
    pub pod: &'f Value,
    /// Those that mount the config, each with its index.
    pub containers: Vec<(usize, &'f Value)>,
}

impl<'f> Workload<'f> {
    /// Of the containers that mount the config.
    pub fn images(&self) -> impl Iterator<Item = &'f str> + '_ {
        self.containers.iter().map(|(_, it)| text(it, &["image"]))
    }

    /// Whether its pods have a host path, a host port or the host's network. No Pod Security Standard that forbids a host
    /// path allows the other two.
    pub fn uses_host(&self) -> bool {
        let has_host_port = |container| {
            list(container, &["ports"])
                .any(|it| matches!(it.at(&["hostPort"]), Some(Value::Int(1..))))
        };
        self.pod.at(&["hostNetwork"]) == Some(&Value::Bool(true))
            || list(self.pod, &["volumes"]).any(|it| it.at(&["hostPath"]).is_some())
            || list(self.pod, &["containers"]).any(has_host_port)
    }
}

pub fn of(file: &ConfigFile) -> Vec<Workload<'_>> {
    let name = text(file.object(), &["metadata", "name"]);
    if file.form() != Form::ConfigMap || name.is_empty() {
        return vec![];
    }
    let has_config = |source: &Value| text(source, &["configMap", "name"]) == name;
    let documents = file.documents().iter().enumerate();
    let found = documents.filter_map(|(document, object)| {
        let [own, other] = [file.object(), object].map(|it| text(it, &["metadata", "namespace"]));
        let is_workload = ["DaemonSet", "Deployment", "StatefulSet"]
            .contains(&text(object, &["kind"]))
            && (own == other || own.is_empty() || other.is_empty());
        let pod = object
            .at(&["spec", "template", "spec"])
            .filter(|_| is_workload)?;
        let volume = list(pod, &["volumes"])
            .find(|it| has_config(it) || list(it, &["projected", "sources"]).any(has_config))?;
        let mounts = |(_, it): &(usize, &Value)| {
            list(it, &["volumeMounts"]).any(|it| it.at(&["name"]) == volume.at(&["name"]))
        };
        let containers = list(pod, &["containers"]).enumerate().filter(mounts);
        Some(Workload {
            document,
            object,
            pod,
            containers: containers.collect(),
        })
    });
    found.collect()
}

/// The attribute that names the config's workload, such as `k8s.daemonset.name`. `None` unless it has exactly one.
pub fn attribute(file: &ConfigFile) -> Option<(String, String)> {
    let (kind, name) = match (file.form(), &of(file)[..]) {
        (Form::Operator, _) => {
            let mode = Some(text(file.object(), &["spec", "mode"])).filter(|it| !it.is_empty());
            let name = text(file.object(), &["metadata", "name"]);
            (mode.unwrap_or("deployment"), format!("{name}-collector"))
        }
        (_, [only]) => {
            let name = text(only.object, &["metadata", "name"]);
            (text(only.object, &["kind"]), name.to_owned())
        }
        _ => return None,
    };
    Some((format!("k8s.{}.name", kind.to_ascii_lowercase()), name))
}

/// Changes the pod templates in `edited`, which is `file` with a new config, so that their pods restart. `rendered` is that
/// config, if it has an overlay.
pub(super) fn restart(
    file: &ConfigFile,
    edited: String,
    rendered: Option<&Value>,
) -> Result<String, String> {
    let workloads = of(file);
    if workloads.is_empty() {
        return Ok(edited);
    }
    if workloads.len() > WORKLOADS_MAX {
        return Err(format!(
            "more than {WORKLOADS_MAX} workloads mount the config: render its ConfigMap alone, and restart them"
        ));
    }
    let (mut edited, path) = (
        YamlFile::parse(&edited)?,
        Path::of(["spec", "template", "metadata"]),
    );
    let map = |it: Option<&Value>| it.and_then(Value::as_map).cloned();
    for Workload { document, .. } in workloads {
        let Some(mut metadata) = map(edited.documents()[document].get(&path)) else {
            continue;
        };
        let mut annotations: Map = map(metadata.remove("annotations").as_ref()).unwrap_or_default();
        // With the earlier checksum, because a pod can mount several configs.
        let before = annotations.remove(CHECKSUM).unwrap_or_default();
        if let Some(config) = rendered {
            let digest = Digest::of(
                "muster.rendered.v1",
                &[&before.canonical_bytes(), &config.canonical_bytes()],
            );
            annotations.insert(CHECKSUM.to_owned(), digest.to_hex().into());
        }
        if !annotations.is_empty() {
            metadata.insert("annotations".to_owned(), Value::Map(annotations));
        }
        edited = edited.with(document, &path, Value::Map(metadata))?;
    }
    Ok(edited.text().to_owned())
}
