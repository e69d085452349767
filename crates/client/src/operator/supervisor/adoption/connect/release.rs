//! A collector's installation, as Helm or the Operator describes it.

use formats::config_file::{ConfigFile, Form};
use formats::import::pods::PodLists;
use formats::import::{Import, from_files};
use formats::patch::{self, list, text};
use formats::pod_logs::with_first_lines;
use formats::render::workloads;
use formats::yaml_file::YamlFile;
use otelconfig::add::sensitive::masks;
use otelconfig::read::import::remove_reporting;
use otelconfig::read::merge;
use otelconfig::value::{Map, Value};
use serde_json::json;

use super::super::super::Release as Version;
use super::super::pod::{self, Options, SUPERVISOR, Supervised};
use super::super::readiness::{self, HEALTH_CHECK, HEALTH_PORT};
use super::super::state::{Mode, State};
use super::super::{helm, operator};
use crate::exit::{Code, Failure};
use crate::render::text::{clean, shell_quote};

const INPUTS: &str = "pass what `helm status RELEASE -o yaml` or `kubectl get opentelemetrycollector NAME -o yaml` prints";
const DRY_RUN: &str =
    "pass what `helm upgrade RELEASE CHART -f YOUR_VALUES --dry-run=client -o yaml` prints";
const STEPS: &str = "take the steps of `muster supervisor-config --for helm` one by one instead";

pub(super) struct Release {
    pub name: String,
    namespace: String,
    /// It differs from `namespace` if the values override that.
    pub pod_namespace: String,
    pub mode: Mode,
    image: String,
    /// The text that has the config, and which of its configs it is.
    text: String,
    select: String,
    file: ConfigFile,
    installer: Installer,
}

enum Installer {
    Helm {
        /// Only those that the user has set.
        values: Value,
        chart_version: String,
        uses_host: bool,
    },
    Operator {
        /// What the patch adds to `spec.config`, so that the Operator gives the pods probes.
        health_check: Option<Map>,
    },
}

fn unusable(why: &str) -> Failure {
    Failure::new(
        Code::Failed,
        format!("cannot use the input: {}", clean(why)),
    )
}

impl Release {
    pub fn read(input: &str, select: &str) -> Result<Release, Failure> {
        let parsed = YamlFile::parse(input).map_err(|why| unusable(&why))?;
        match parsed.documents() {
            [status] if !text(status, &["manifest"]).is_empty() => Self::of_helm(status, select),
            _ => Self::of_operator(input, select),
        }
    }

    fn of_helm(status: &Value, select: &str) -> Result<Release, Failure> {
        let (manifest, values) = (text(status, &["manifest"]), status.at(&["config"]));
        let Some(values) = values.filter(|it| !text(it, &["mode"]).is_empty()) else {
            return Err(unusable("its values have no `mode`, so it is no release of the opentelemetry-collector chart")
                .hint(format!("for a subchart, {STEPS}")));
        };
        if text(values, &["command", "name"]) == &SUPERVISOR[1..] {
            return Err(
                Failure::new(Code::Conflict, "the release runs a Supervisor already").hint(
                    format!("to write its values again, {DRY_RUN}\nto import a change of its config: muster families reimport FAMILY --from FILE"),
                ),
            );
        }
        // A safe start would clear the pipelines of another file, and the family would lack them.
        if list(values, &["command", "extraArgs"]).any(|it| patch::word(it).starts_with("--config"))
        {
            return Err(unusable("command.extraArgs has another --config").hint(STEPS));
        }

        let file = ConfigFile::read(manifest, select).map_err(|why| unusable(&why))?;
        let is_rendered = !masks::generated(file.config()).is_empty();
        if is_rendered || remove_reporting(&mut file.config().clone()) {
            return Err(
                unusable("the release has rendered overlays or report-only settings")
                    .hint(format!("{DRY_RUN}, without them")),
            );
        }
        let all = workloads::of(&file);
        let [workload] = &all[..] else {
            return Err(
                unusable("its manifest must have one workload that mounts the config").hint(STEPS),
            );
        };
        let namespace = text(status, &["namespace"]);
        let pod_namespace =
            Some(text(workload.object, &["metadata", "namespace"])).filter(|it| !it.is_empty());
        let chart = text(workload.object, &["metadata", "labels", "helm.sh/chart"]);
        let chart_version = chart
            .strip_prefix("opentelemetry-collector-")
            .unwrap_or_default();
        let image = workload.images().next().unwrap_or_default().to_owned();

        Ok(Release {
            name: text(status, &["name"]).to_owned(),
            namespace: namespace.to_owned(),
            pod_namespace: pod_namespace.unwrap_or(namespace).to_owned(),
            mode: Mode::of(values),
            image,
            text: manifest.to_owned(),
            select: select.to_owned(),
            installer: Installer::Helm {
                values: values.clone(),
                chart_version: chart_version.to_owned(),
                uses_host: workload.uses_host(),
            },
            file,
        })
    }

    fn of_operator(input: &str, select: &str) -> Result<Release, Failure> {
        let read =
            |text: &str| ConfigFile::read(text, select).map_err(|why| unusable(&why).hint(INPUTS));
        let file = read(input)?;
        if !matches!(file.form(), Form::Operator | Form::Sidecar) {
            return Err(
                unusable("it has neither a Helm release nor an OpenTelemetryCollector")
                    .hint(INPUTS),
            );
        }
        if text(file.object(), &["metadata", "uid"]).is_empty() {
            return Err(unusable(
                "the resource is not from the cluster, where the Operator fills in its endpoints",
            )
            .hint(INPUTS));
        }

        let health_check = missing_health_check(&file);
        let edited = match &health_check {
            Some(added) => {
                let own = file.config().as_map().cloned().unwrap_or_default();
                file.with(Value::Map(merge::over(own, added)))
                    .map_err(|why| unusable(&why))?
            }
            None => input.to_owned(),
        };

        let resource = file.object();
        let namespace = text(resource, &["metadata", "namespace"]);
        Ok(Release {
            name: text(resource, &["metadata", "name"]).to_owned(),
            namespace: namespace.to_owned(),
            pod_namespace: namespace.to_owned(),
            mode: Mode::of(resource.at(&["spec"]).unwrap_or(&Value::Null)),
            image: text(resource, &["spec", "image"]).to_owned(),
            file: read(&edited)?,
            text: edited,
            select: select.to_owned(),
            installer: Installer::Operator { health_check },
        })
    }

    /// Unique in its cluster.
    pub fn id(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    pub fn description(&self) -> String {
        match self.installer {
            Installer::Helm { .. } => format!("the Helm release {}", self.id()),
            Installer::Operator { .. } => format!("the OpenTelemetryCollector {}", self.id()),
        }
    }

    pub fn file_name(&self) -> &'static str {
        match self.installer {
            Installer::Helm { .. } => "values.yaml",
            Installer::Operator { .. } => "patch.yaml",
        }
    }

    /// From the image's tag. Collectors are still at version 0, so any other number is the image's own.
    pub fn version(&self) -> Option<Version> {
        let (_, tag) = self.image.split('@').next()?.rsplit_once(':')?;
        let version: Version = tag.split('-').next()?.parse().ok()?;
        (version.major == 0).then_some(version)
    }

    /// Upstream's Supervisor in the mirror that has the collector. `None` unless the image is from a mirror of Docker Hub.
    pub fn mirrored_supervisor(&self, version: Version) -> Option<String> {
        let (mirror, _) = self.image.split_once("/otel/opentelemetry-collector")?;
        Some(pod::upstream_image(&format!("{mirror}/"), version))
    }

    /// Kubernetes refuses a new claim in a StatefulSet. The Operator creates that again by itself, and Helm does not.
    pub fn orphan_command(&self) -> Option<String> {
        let (_, name) = workloads::attribute(&self.file)?;
        let is_needed =
            self.mode == Mode::StatefulSet && matches!(self.installer, Installer::Helm { .. });
        let (namespace, name) = (shell_quote(&self.pod_namespace), shell_quote(&name));
        is_needed
            .then(|| format!("kubectl -n {namespace} delete statefulset {name} --cascade=orphan"))
    }

    pub fn listens_on(&self, port: u16) -> bool {
        otelconfig::judge::diff::listens_on(self.file.config(), port)
    }

    /// A claim turns a Deployment into a StatefulSet of the same name.
    pub fn workload_attribute(&self, state: Option<State>) -> Option<(String, String)> {
        let (key, name) = workloads::attribute(&self.file)?;
        match state {
            Some(State::Claim) => Some(("k8s.statefulset.name".to_owned(), name)),
            _ => Some((key, name)),
        }
    }

    /// `None` for the Operator.
    pub fn pod_lists(&self) -> Option<PodLists> {
        PodLists::of(&self.file)
    }

    pub fn import(&self) -> Result<Import, Failure> {
        let config = with_first_lines(self.file.config());
        let text = match config == *self.file.config() {
            true => self.text.clone(),
            false => self.file.with(config).map_err(|why| unusable(&why))?,
        };
        from_files(&[text], &self.select, &[], 0).map_err(|why| unusable(&why))
    }

    /// The text of the values or the patch, and what it does.
    pub fn supervised(&self, options: &Options) -> Result<(String, Supervised), Failure> {
        match &self.installer {
            Installer::Helm {
                values, uses_host, ..
            } => {
                // The manifest also shows what the chart's defaults and presets add.
                let mut collector = helm::collector(values)?;
                collector.config = self.file.config().clone();
                collector.workload.uses_host = *uses_host;

                let supervised = helm::supervised(options, values, &collector)?;
                let text = patch::printed(&helm::comment(values), supervised.settings.clone());
                Ok((text, supervised))
            }
            Installer::Operator { health_check } => {
                let supervised = operator::supervised(options, &self.file)?;
                let mut spec = supervised.settings.clone();
                spec.extend(
                    health_check
                        .clone()
                        .map(|it| ("config".to_owned(), Value::Map(it))),
                );
                Ok((operator::printed(&self.file, spec), supervised))
            }
        }
    }

    /// The command that rolls the pods. `file` is quoted already.
    pub fn upgrade_command(&self, chart: &str, file: &str) -> String {
        let (name, namespace) = (shell_quote(&self.name), shell_quote(&self.namespace));
        let Installer::Helm { chart_version, .. } = &self.installer else {
            return format!(
                "kubectl -n {namespace} patch opentelemetrycollector {name} --type merge --patch-file {file}"
            );
        };

        let mut chart = shell_quote(chart);
        if !chart_version.is_empty() {
            chart += &format!(" --version {}", shell_quote(chart_version));
        }
        // `--reuse-values` mishandles the nulls with which users remove the chart's defaults.
        format!(
            "helm upgrade {name} {chart} -n {namespace} --reset-then-reuse-values -f {file} --wait"
        )
    }
}

/// The settings to merge over a config for which the Operator would create no probes. A sidecar needs none.
fn missing_health_check(file: &ConfigFile) -> Option<Map> {
    if file.form() == Form::Sidecar || readiness::health_checks(file.config()).next().is_some() {
        return None;
    }
    // The Operator would fill in the path, and the resource would then differ from the family.
    let added = json!({
        "extensions": {HEALTH_CHECK: {"endpoint": format!("0.0.0.0:{HEALTH_PORT}"), "path": "/"}},
        "service": {"extensions": [HEALTH_CHECK]},
    });
    Some(patch::over(file.config(), &added))
}
