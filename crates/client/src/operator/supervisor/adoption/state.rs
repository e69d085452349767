//! Where a supervised pod keeps its state: the agent's uid, its last config, and the queues of `durability`.
//!
//! They share one volume, so a new uid always means empty queues. Two live pods never share that volume.

use clap::ValueEnum;
use formats::patch::{list, text, word};
use otelconfig::value::Value;
use serde_json::{Value as Json, json};

use crate::exit::Failure;

pub(super) const VOLUME: &str = "muster-state";
pub(super) const MOUNT_PATH: &str = "/muster-state";

/// The user of upstream's collector images.
pub(super) const UPSTREAM_USER: i64 = 10001;

/// Each workload has a directory below this one. Muster's chart uses it too.
const HOST_ROOT: &str = "/var/lib/muster-collectors";

const CLAIM_GIB: u64 = 10;

/// A pod's share of its node's disk, on a host path or in an `emptyDir`. Muster's chart gives an agent the same.
const NODE_SHARE_BYTES: u64 = 2 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum State {
    /// A directory on the node, for a DaemonSet
    HostPath,
    /// A volume claim for each pod, which needs a StatefulSet
    Claim,
    /// In the pod, so it is lost with the pod
    Pod,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    DaemonSet,
    Deployment,
    StatefulSet,
    Sidecar,
}

/// What a workload's settings say about the places that it can use.
pub(super) struct Workload {
    pub mode: Mode,
    /// Tells it from the other workloads of a node, as in `NAMESPACE/NAME`.
    pub id: String,
    /// It has a host path or the like, so its namespace probably allows another.
    pub uses_host: bool,
    /// An update starts a node's new pod before it stops the old one.
    pub surges: bool,
    /// The collector's user. `None` if only its image knows.
    pub user: Option<i64>,
    pub claim: Option<Claim>,
}

/// A claim of its StatefulSet that the collector already mounts.
pub(super) struct Claim {
    pub path: String,
    /// `None` if its size is not a plain quantity.
    bytes: Option<u64>,
}

impl Mode {
    /// From `mode` in the chart's values or in the Operator's resource.
    pub fn of(settings: &Value) -> Mode {
        match text(settings, &["mode"]) {
            "daemonset" => Mode::DaemonSet,
            "statefulset" => Mode::StatefulSet,
            "sidecar" => Mode::Sidecar,
            _ => Mode::Deployment,
        }
    }
}

impl Workload {
    /// Without a wish, it is the best place that needs nothing new from the cluster.
    pub fn choose(&self, wanted: Option<State>) -> Result<State, Failure> {
        match (wanted, self.mode) {
            (Some(State::HostPath), _) => self.check_host_path().map(|()| State::HostPath),
            (Some(State::Claim), Mode::DaemonSet | Mode::Sidecar) => Err(Failure::usage(
                "--state claim needs a Deployment or a StatefulSet",
            )
            .hint("a DaemonSet takes --state host-path")),
            (Some(state), _) => Ok(state),
            (None, Mode::StatefulSet) if self.claim.is_some() => Ok(State::Claim),
            (None, _) if self.uses_host && self.check_host_path().is_ok() => Ok(State::HostPath),
            (None, _) => Ok(State::Pod),
        }
    }

    fn check_host_path(&self) -> Result<(), Failure> {
        let refused = |why: &str, fix: &str| Err(Failure::usage(why).hint(fix));
        if self.mode != Mode::DaemonSet {
            return refused(
                "--state host-path needs a DaemonSet, because other pods can share a node",
                "use --state claim",
            );
        }
        if self.surges {
            return refused(
                "with maxSurge, a node's old and new pod would share the host path",
                "set maxSurge to 0 and maxUnavailable to 1",
            );
        }
        if self.user.is_none() {
            return refused(
                "the host path must belong to the collector's user, which only its image knows",
                "set securityContext.runAsUser",
            );
        }
        Ok(())
    }

    /// The bytes for all queues: an eighth of the volume, because a queue's file grows larger than its content.
    pub fn queue_budget(&self, state: State) -> u64 {
        let volume = match (state, &self.claim) {
            (State::Claim, Some(claim)) => claim.bytes.unwrap_or(1 << 30),
            (State::Claim, None) => CLAIM_GIB << 30,
            (State::HostPath | State::Pod, _) => NODE_SHARE_BYTES,
        };
        volume / 8
    }

    pub fn host_volume(&self) -> Json {
        let path = format!("{HOST_ROOT}/{}", self.id);
        json!({"name": VOLUME, "hostPath": {"path": path, "type": "DirectoryOrCreate"}})
    }

    /// The kubelet creates a host path for root, and applies no `fsGroup` to it. `None` if the collector is root.
    pub fn chown_container(&self, image: &str, resources: &Json) -> Option<Json> {
        let user = self.user.filter(|it| *it != 0)?;
        Some(json!({
            "name": VOLUME,
            "image": image,
            "command": ["chown", user.to_string(), MOUNT_PATH],
            "volumeMounts": [{"name": VOLUME, "mountPath": MOUNT_PATH}],
            "resources": resources,
            "securityContext": {
                "runAsUser": 0,
                "runAsNonRoot": false,
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"], "add": ["CHOWN"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }))
    }

    /// What this choice costs or requires, if the user must know it.
    pub fn note(&self, state: State) -> Option<String> {
        let lost = "a replaced pod loses its queues, and collects nothing until it reaches Muster";
        Some(match (state, self.mode) {
            (State::Pod, Mode::Sidecar) => format!("{lost}. To start sidecars without Muster, use `muster overlays render` instead"),
            (State::Pod, Mode::DaemonSet) => format!("{lost}. If the namespace allows host paths, pass --state host-path"),
            (State::Pod, _) => format!("{lost}. To keep its state, pass --state claim"),
            (State::HostPath, _) => format!("pods keep their state below {HOST_ROOT} on each node. If the cluster forbids that, pass --state pod"),
            (State::Claim, Mode::Deployment) => "a StatefulSet replaces the Deployment, so senders are refused until its first pod is ready. It needs a default StorageClass".to_owned(),
            (State::Claim, _) if self.claim.is_none() => "the claim needs a default StorageClass. Helm cannot add or remove one until you delete the StatefulSet with --cascade=orphan".to_owned(),
            (State::Claim, _) => return None,
        })
    }
}

pub(super) fn claim_template() -> Json {
    json!({
        "metadata": {"name": VOLUME},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": format!("{CLAIM_GIB}Gi")}}},
    })
}

/// `runAsUser` of the collector's container or its pod. The chart and the Operator use the same keys.
pub(super) fn user(settings: &Value) -> Option<i64> {
    let of = |context| match settings.at(&[context, "runAsUser"]) {
        Some(Value::Int(user)) => Some(*user),
        _ => None,
    };
    of("securityContext").or_else(|| of("podSecurityContext"))
}

/// Whether the `rollingUpdate` at these keys has a `maxSurge`.
pub(super) fn surges(settings: &Value, keys: &[&str]) -> bool {
    match settings.at(keys).and_then(|it| it.at(&["maxSurge"])) {
        None | Some(Value::Null | Value::Int(0)) => false,
        Some(surge) => !matches!(surge.as_str(), Some("0" | "0%")),
    }
}

/// Whether the pod has the host's network, or a host path in the list `volumes`.
pub(super) fn uses_host(settings: &Value, volumes: &str) -> bool {
    settings.at(&["hostNetwork"]) == Some(&Value::Bool(true))
        || list(settings, &[volumes]).any(|it| it.at(&["hostPath"]).is_some())
}

/// The first of the claims at the keys `templates` that the list `mounts` has as writable.
pub(super) fn claim(settings: &Value, templates: &[&str], mounts: &str) -> Option<Claim> {
    let mut writable =
        list(settings, &[mounts]).filter(|it| it.at(&["readOnly"]) != Some(&Value::Bool(true)));

    writable.find_map(|mount| {
        let is_mounted = |it: &&Value| text(it, &["metadata", "name"]) == text(mount, &["name"]);
        let template = list(settings, templates).find(is_mounted)?;
        let size = template.at(&["spec", "resources", "requests", "storage"]);
        Some(Claim {
            path: text(mount, &["mountPath"]).trim_end_matches('/').to_owned(),
            bytes: size.and_then(|it| bytes(&word(it))),
        })
    })
}

/// Of a Kubernetes quantity, such as `1.5Gi` or `500M`.
fn bytes(quantity: &str) -> Option<u64> {
    let number = quantity.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = &quantity[number.len()..];
    let (base, units) = match unit.ends_with('i') {
        true => (1024_f64, ["", "Ki", "Mi", "Gi", "Ti"]),
        false => (1000_f64, ["", "k", "M", "G", "T"]),
    };

    let (power, _) = (0..).zip(units).find(|(_, it)| *it == unit)?;
    Some((number.parse::<f64>().ok()? * base.powi(power)) as u64)
}
