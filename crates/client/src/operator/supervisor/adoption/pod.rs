//! What a collector's pod needs, whether the chart or the Operator creates it.

use formats::patch;
use formats::pod_logs::{SINCE_VARIABLE, START_AT_VARIABLE};
use formats::render::image::base_name;
use formats::reporting::pod::{Additions, attributes};
use itertools::Itertools;
use otelconfig::read::host::PORTS_ATTRIBUTE;
use otelconfig::read::model::{Config, Kind, type_of};
use otelconfig::value::{Map, Value};
use serde_json::json;

use super::super::{Release, STORAGE, SupervisorArgs, config};
use super::state::{self, Mode, State, Workload};
use super::{readiness, with_paths};
use crate::exit::Failure;
use crate::output::notice;

pub(super) const SUPERVISOR: &str = "/supervisor/opampsupervisor";
pub(super) const CONFIG_ARGUMENT: &str = "--config=env:SUPERVISOR_CONFIG";

/// The health check, and OTLP.
pub(super) const PORTS: [u16; 3] = [readiness::HEALTH_PORT, 4317, 4318];

/// The `emptyDir` that has the Supervisor, and the init container that fills it.
const SUPERVISOR_VOLUME: &str = "muster-supervisor";

/// The init container, volume and file that tell when the kubelet first saw a pod.
const FIRST_SEEN: &str = "muster-first-seen";

/// What the user chooses for a supervised pod.
pub(super) struct Options {
    pub supervisor: SupervisorArgs,
    pub supervisor_image: Option<String>,
    pub state: Option<State>,
}

/// How the collector runs today.
pub(super) struct Collector {
    /// `None` if neither its command nor its image tells.
    pub executable: Option<String>,
    pub arguments: Vec<String>,
    pub config: Value,
    /// Precedes the name of each image, with its slash.
    pub registry: String,
    pub workload: Workload,
}

/// The settings that put a Supervisor in front of a collector: Helm values, or those of a resource's `spec`.
pub(super) struct Supervised {
    pub settings: Map,
    pub state: State,
    /// Its StatefulSet gets a claim that it did not have.
    pub adds_claim: bool,
    /// What the choice of state costs or requires.
    pub note: Option<String>,
}

/// What a supervised pod needs, before it is written for the chart or the Operator.
pub(super) struct SupervisedPod {
    pub additions: Additions,
    pub state: State,
    /// Its StatefulSet needs [`state::claim_template`].
    pub needs_claim: bool,
    /// It is not ready until it has a config, so its startup probe must wait.
    pub awaits_config: bool,
    note: Option<String>,
}

impl SupervisedPod {
    /// `own` are the user's settings, and `settings` those for the pod's lists and command.
    pub fn finish(self, own: &Value, mut settings: Map) -> Supervised {
        if self.needs_claim && own.at(&["podSecurityContext", "fsGroup"]).is_none() {
            let context = json!({"fsGroup": state::UPSTREAM_USER});
            settings.insert("podSecurityContext".to_owned(), patch::value(&context));
        }
        Supervised {
            settings,
            state: self.state,
            adds_claim: self.needs_claim,
            note: self.note,
        }
    }
}

impl Supervised {
    /// Prints the note, and returns the settings.
    pub fn noted(self) -> Map {
        if let Some(note) = self.note {
            notice(note);
        }
        self.settings
    }
}

/// Of the Supervisor. `registry` is empty, or ends with a slash.
pub(super) fn upstream_image(registry: &str, release: Release) -> String {
    format!(
        "{registry}otel/opentelemetry-collector-opampsupervisor:{release}.{}",
        release.patch
    )
}

/// The binary of an upstream image.
pub(super) fn executable_of(image: &str) -> Option<String> {
    let distribution = base_name(image).strip_prefix("opentelemetry-collector-")?;
    ["contrib", "k8s"]
        .contains(&distribution)
        .then(|| format!("/otelcol-{distribution}"))
}

/// The additions to a pod without a Supervisor, and the settings to merge over its config.
pub(super) fn report_only(
    args: &SupervisorArgs,
    config: &Value,
) -> Result<(Additions, Value), Failure> {
    let reporting = with_attributes(args).reporting();
    let additions = Additions::report_only(&reporting).map_err(Failure::usage)?;
    let settings = reporting.settings(config).map_err(Failure::usage)?;
    Ok((additions, Value::Map(settings)))
}

pub(super) fn supervised(
    options: &Options,
    collector: &Collector,
) -> Result<SupervisedPod, Failure> {
    check_local_file(&collector.config)?;
    let workload = &collector.workload;
    let has_own_storage = options.supervisor.storage != STORAGE;
    let state = match has_own_storage {
        true => State::Pod,
        false => workload.choose(options.state)?,
    };
    let supervisor = supervisor_args(&options.supervisor, collector, state)?;

    let mut additions = Additions::connection(&supervisor.reporting()).map_err(Failure::usage)?;
    let text = formats::render::for_kubelet(&config(&supervisor));
    additions
        .env
        .insert(0, json!({"name": "SUPERVISOR_CONFIG", "value": text}));

    let upstream = upstream_image(&collector.registry, supervisor.release);
    let image = options.supervisor_image.clone().unwrap_or(upstream);
    let amounts = json!({"cpu": "100m", "memory": "64Mi"});
    let resources = json!({"requests": amounts, "limits": amounts});
    add_supervisor(&mut additions, &image, &resources);

    let needs_claim = state == State::Claim && workload.claim.is_none();
    if state == State::HostPath {
        additions.volumes.push(workload.host_volume());
        additions
            .init_containers
            .extend(workload.chown_container(&image, &resources));
    }
    if state == State::HostPath || needs_claim {
        additions
            .mounts
            .push(json!({"name": state::VOLUME, "mountPath": state::MOUNT_PATH}));
    }

    if !has_own_storage && needs_first_seen(collector, state) {
        add_first_seen(&mut additions, workload, state, &image, &resources);
    }

    // Without a safe start, a pod that has lost its state still collects.
    let needs_note = state != State::Pod || supervisor.safe_start && !has_own_storage;
    Ok(SupervisedPod {
        additions,
        state,
        needs_claim,
        awaits_config: supervisor.until_configured.is_some(),
        note: workload.note(state).filter(|_| needs_note),
    })
}

fn supervisor_args(
    given: &SupervisorArgs,
    collector: &Collector,
    state: State,
) -> Result<SupervisorArgs, Failure> {
    let Some(executable) = given.executable.as_ref().or(collector.executable.as_ref()) else {
        return Err(
            Failure::usage("the file does not say where the image has its collector")
                .hint("pass --executable, such as /otelcol-k8s"),
        );
    };
    let storage = match (state, &collector.workload.claim) {
        (State::Pod, _) => "/supervisor/state".to_owned(),
        (State::Claim, Some(claim)) => format!("{}/supervisor", claim.path),
        _ => format!("{}/supervisor", state::MOUNT_PATH),
    };

    let mut supervisor = with_paths(&with_attributes(given), executable, &storage);
    carry_over(&collector.arguments, &mut supervisor)?;

    // The size of a directory that the user has chosen is unknown.
    if given.storage == STORAGE {
        let budget = collector.workload.queue_budget(state);
        supervisor.queue_budget.get_or_insert(budget);
    }

    // A sidecar that is not ready would keep its application from starting.
    if supervisor.safe_start && collector.workload.mode != Mode::Sidecar {
        supervisor.until_configured = readiness::until_configured(&collector.config);
        if supervisor.until_configured.is_none() {
            notice(
                "warning: the config has no health_check extension, so a pod is ready before it has a config. Add one, also to the family",
            );
        }
    }
    Ok(supervisor)
}

/// An init container copies the Supervisor into the pod, so that the collector's image stays as it is.
fn add_supervisor(pod: &mut Additions, image: &str, resources: &serde_json::Value) {
    let mount = json!({"name": SUPERVISOR_VOLUME, "mountPath": "/supervisor"});
    pod.volumes
        .push(json!({"name": SUPERVISOR_VOLUME, "emptyDir": {}}));
    pod.init_containers.push(json!({
        "name": SUPERVISOR_VOLUME,
        "image": image,
        "command": ["cp", "/usr/local/bin/opampsupervisor", "/supervisor/"],
        "volumeMounts": [mount],
        "resources": resources,
        "securityContext": unprivileged(state::UPSTREAM_USER),
    }));
    pod.mounts.push(mount);
}

/// The security context of an init container that only copies a file.
fn unprivileged(user: i64) -> serde_json::Value {
    json!({
        "runAsNonRoot": user != 0,
        "runAsUser": user,
        "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    })
}

/// Whether the pod can read pod logs, and can keep the time of [`add_first_seen`] for as long as its file positions.
fn needs_first_seen(collector: &Collector, state: State) -> bool {
    let workload = &collector.workload;
    let mut extensions = Config::of(&collector.config).defined(Kind::Extension);
    let has_own_positions = extensions.any(|id| type_of(id) == "file_storage");

    workload.mode == Mode::DaemonSet
        && workload.uses_host
        && (state == State::HostPath || !has_own_positions)
}

/// An init container notes when the first pod with this state came to the node. See [`formats::pod_logs`].
fn add_first_seen(
    pod: &mut Additions,
    workload: &Workload,
    state: State,
    image: &str,
    resources: &serde_json::Value,
) {
    let (volume, directory) = match state {
        State::HostPath => (state::VOLUME, state::MOUNT_PATH),
        State::Claim | State::Pod => (SUPERVISOR_VOLUME, "/supervisor"),
    };
    let user = workload.user.filter(|_| state == State::HostPath);
    let user = user.unwrap_or(state::UPSTREAM_USER);

    let field = json!({"fieldPath": "metadata.annotations['kubernetes.io/config.seen']"});
    let items = json!([{"path": FIRST_SEEN, "fieldRef": field}]);
    pod.volumes
        .push(json!({"name": FIRST_SEEN, "downwardAPI": {"items": items}}));
    pod.init_containers.push(json!({
        "name": FIRST_SEEN,
        "image": image,
        "command": ["cp", "-n", format!("/pod/{FIRST_SEEN}"), directory],
        "volumeMounts": [{"name": FIRST_SEEN, "mountPath": "/pod"}, {"name": volume, "mountPath": directory}],
        "resources": resources,
        "securityContext": unprivileged(user),
    }));

    pod.env.extend([
        json!({"name": START_AT_VARIABLE, "value": "beginning"}),
        json!({"name": SINCE_VARIABLE, "value": format!("${{file:{directory}/{FIRST_SEEN}}}")}),
    ]);
}

fn check_local_file(config: &Value) -> Result<(), Failure> {
    if config.at(&["extensions", "opamp"]).is_some() {
        return Err(Failure::usage(
            "the config has an opamp extension, which conflicts with the Supervisor's",
        )
        .hint("remove the report-only settings, or rename the extension to opamp/NAME if it reports to another server"));
    }
    if !otelconfig::add::sensitive::masks::generated(config).is_empty() {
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

pub(super) fn ports_attribute(mut ports: impl Iterator<Item = u16>) -> (String, String) {
    (PORTS_ATTRIBUTE.to_owned(), ports.join(","))
}

/// Those of `--attribute` come last, and so replace these.
fn with_attributes(args: &SupervisorArgs) -> SupervisorArgs {
    let mut all = attributes();
    all.push(ports_attribute(PORTS.into_iter()));
    all.extend(args.attribute.clone());
    SupervisorArgs {
        attribute: all,
        ..args.clone()
    }
}
