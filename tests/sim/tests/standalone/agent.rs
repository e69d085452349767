//! A Supervisor that polls over HTTP.

use std::collections::BTreeMap;

use proto::edge::{Answer, Report, Session, Transport};
use proto::opamp::{
    AgentCapabilities, AgentDescription, AgentDisconnect, AgentToServer, AnyValue, ComponentHealth,
    CustomCapabilities, KeyValue, PackageStatus, PackageStatusEnum, PackageStatuses,
    PackagesAvailable, RemoteConfigStatus, RemoteConfigStatuses as Status, ServerToAgent,
    ServerToAgentFlags, any_value,
};
use proto::uid::Uid;
use sim::time::{now_ms, wall_ms};

pub type Id = u32;

pub const POLL_SECONDS: u32 = 5;
pub const GATEWAY: &str = "gateway";

/// From an offer to its outcome.
const APPLY_MS: u64 = 6_000;

const CRASH: &str = "Agent process PID=7 exited unexpectedly, exit code=-1";

const CAPABILITIES: u64 = AgentCapabilities::ReportsStatus as u64
    | AgentCapabilities::AcceptsRemoteConfig as u64
    | AgentCapabilities::ReportsRemoteConfig as u64
    | AgentCapabilities::ReportsHealth as u64
    | AgentCapabilities::ReportsHeartbeat as u64;

/// From a package offer to its outcome: longer than the server waits for a first answer.
const INSTALL_MS: u64 = 70_000;

/// Those of a host with the label `packages=yes` or `packages=pairs`.
const PACKAGE_CAPABILITIES: u64 =
    AgentCapabilities::AcceptsPackages as u64 | AgentCapabilities::ReportsPackageStatuses as u64;

/// How an agent fails with a config.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reaction {
    Reject,
    Crash,
    /// Applies it and reports that it is unhealthy.
    Unhealthy,
    /// Never reports on it.
    Ignore,
    /// Reports a failure, then returns to its previous config.
    FallBack,
    RestartLoop,
    /// Applies it, then crashes once and recovers.
    CrashOnce,
    /// Cannot install the package, and keeps its collector.
    FailInstall,
    /// Its download breaks halfway, again and again.
    BreakDownload,
}

#[derive(Default)]
pub struct Agent {
    id: Id,
    /// Its attributes, with the operator's labels over them.
    pub labels: BTreeMap<String, String>,
    attributes: BTreeMap<String, String>,
    /// When its collector will crash.
    crashes_ms: Option<u64>,
    pub offline: bool,
    /// Its next message says goodbye.
    pub leaving: bool,
    /// The delivery hash of what its collector really runs.
    pub running: Vec<u8>,
    pub health: ComponentHealth,
    status: RemoteConfigStatus,
    /// The hash that it is applying, how that will end, and since when.
    applying: Option<(Vec<u8>, Option<Reaction>, u64)>,
    restarts: bool,
    packages: PackageStatuses,
    /// How its install will end, and when it began.
    installing: Option<(Option<Reaction>, u64)>,
    /// The hash of the config that came with the package.
    paired_config: Option<Vec<u8>>,
    sequence: u64,
    session: Option<Session>,
    /// What the server already knows. None: the next message has the full state.
    sent: Option<(ComponentHealth, RemoteConfigStatus)>,
    has_new_version: bool,
    has_new_package_status: bool,
}

pub fn host(id: Id) -> String {
    format!("host-{id:02}")
}

/// The last ten bits select the partition, so odd and even hosts get different ones.
pub fn uid(id: Id) -> Uid {
    let number = u128::from(id) << 10 | u128::from(id % 2) << 9;
    Uid::from_wire(&number.to_be_bytes()).expect("hosts are numbered from 1")
}

pub fn id_of(uid: Uid) -> Id {
    Id::try_from(u128::from_be_bytes(*uid.as_bytes()) >> 10).expect("a host's uid")
}

impl Agent {
    pub fn new(id: Id, labels: BTreeMap<String, String>) -> Self {
        let health = ComponentHealth {
            healthy: true,
            start_time_unix_nano: wall_ms() * 1_000_000,
            ..Default::default()
        };
        Agent {
            id,
            attributes: labels.clone(),
            labels,
            health,
            ..Agent::default()
        }
    }

    /// Its next message, as a gateway forwards it.
    pub fn report(&mut self) -> Report {
        self.finish_applying();
        self.continue_installing();
        if self.has_crashed() {
            (self.health.healthy, self.health.last_error) = (true, String::new());
            self.health.start_time_unix_nano = wall_ms() * 1_000_000;
        } else if self.crashes_ms.take_if(|at| *at <= now_ms()).is_some() {
            (self.health.healthy, self.health.last_error) = (false, CRASH.to_owned());
        }
        if self.restarts {
            self.health.start_time_unix_nano = wall_ms() * 1_000_000;
        }
        self.sequence += 1;
        self.offline = self.leaving;
        let (health, status) = self
            .sent
            .replace((self.health.clone(), self.status.clone()))
            .unzip();
        let message = AgentToServer {
            instance_uid: uid(self.id).as_bytes().to_vec().into(),
            sequence_num: self.sequence,
            capabilities: CAPABILITIES
                | if self.accepts_packages() {
                    PACKAGE_CAPABILITIES
                } else {
                    0
                },
            agent_description: (std::mem::take(&mut self.has_new_version) || health.is_none())
                .then(|| self.description()),
            package_statuses: (std::mem::take(&mut self.has_new_package_status)
                || health.is_none() && self.accepts_packages())
            .then(|| self.packages.clone()),
            custom_capabilities: (health.is_none() && self.switches_pairs()).then(|| {
                CustomCapabilities {
                    capabilities: vec![proto::pair::CAPABILITY.to_owned()],
                }
            }),
            health: Some(self.health.clone()).filter(|now| Some(now) != health.as_ref()),
            remote_config_status: Some(self.status.clone())
                .filter(|now| Some(now) != status.as_ref()),
            agent_disconnect: std::mem::take(&mut self.leaving).then_some(AgentDisconnect {}),
            ..Default::default()
        };
        Report {
            instance_uid: message.instance_uid.clone(),
            message: Some(Box::new(message)),
            digest: u128::from(self.sequence).to_be_bytes().to_vec().into(),
            session: self.session.take(),
            transport: Transport::Http.into(),
            connection: self.id.into(),
            gateway: GATEWAY.to_owned(),
            ..Default::default()
        }
    }

    /// Returns the response if it offers a config or a package.
    pub fn receive(&mut self, answer: Answer) -> Option<ServerToAgent> {
        self.session = answer.session;
        let reply = answer.replies.into_iter().next()?;
        if reply.flags & ServerToAgentFlags::ReportFullState as u64 != 0 {
            self.sent = None;
        }
        (reply.remote_config.is_some() || reply.packages_available.is_some()).then_some(reply)
    }

    /// Whether its last message reported a crash.
    pub fn has_crashed(&self) -> bool {
        self.health.last_error == CRASH
    }

    /// The server has forgotten it.
    pub fn lose_labels(&mut self) {
        self.labels.clone_from(&self.attributes);
        self.session = None;
    }

    pub fn accepts_packages(&self) -> bool {
        self.switches_pairs() || self.labels.get("packages").is_some_and(|it| it == "yes")
    }

    pub fn switches_pairs(&self) -> bool {
        self.labels.get("packages").is_some_and(|it| it == "pairs")
    }

    pub fn version(&self) -> &str {
        self.labels
            .get("service.version")
            .map_or("", String::as_str)
    }

    pub fn is_installing(&self) -> bool {
        self.installing
            .is_some_and(|(reaction, _)| reaction != Some(Reaction::BreakDownload))
    }

    pub fn begin_install(
        &mut self,
        offer: &PackagesAvailable,
        config: Option<Vec<u8>>,
        reaction: Option<Reaction>,
    ) {
        let is_cut_off = self.labels.get("mirror").is_some_and(|it| it == "down");
        let reaction = reaction.or(is_cut_off.then_some(Reaction::BreakDownload));
        self.paired_config = config;
        let package = &offer.packages[""];
        let status = self.packages.packages.entry(String::new()).or_default();
        status.server_offered_version.clone_from(&package.version);
        status.server_offered_hash.clone_from(&package.hash);
        status.error_message.clear();
        self.packages
            .server_provided_all_packages_hash
            .clone_from(&offer.all_packages_hash);
        self.installing = Some((reaction, now_ms()));
    }

    fn continue_installing(&mut self) {
        let (Some((reaction, since)), Some(status)) =
            (self.installing, self.packages.packages.get_mut(""))
        else {
            return;
        };
        self.has_new_package_status = true;
        let mut percent = (now_ms() - since) * 100 / INSTALL_MS;
        if reaction == Some(Reaction::BreakDownload) && percent >= 50 {
            percent = 50;
            status.error_message = "cannot download it: the connection was reset".to_owned();
        }
        if percent < 100 {
            status.set_status(PackageStatusEnum::Downloading);
            status
                .download_details
                .get_or_insert_default()
                .download_percent = percent as f64;
            return;
        }
        self.installing = None;
        if reaction == Some(Reaction::FailInstall) {
            status.set_status(PackageStatusEnum::InstallFailed);
            status.error_message = "the download has another SHA-256".to_owned();
            return;
        }
        let PackageStatus {
            server_offered_version: version,
            server_offered_hash: hash,
            ..
        } = status.clone();
        status.set_status(PackageStatusEnum::Installed);
        status.agent_has_hash = hash;
        for facts in [&mut self.labels, &mut self.attributes] {
            facts.insert("service.version".to_owned(), version.clone());
        }
        self.has_new_version = true;
        self.health.start_time_unix_nano = wall_ms() * 1_000_000;

        if let Some(hash) = self.paired_config.take() {
            self.health.healthy = reaction != Some(Reaction::Unhealthy);
            self.running.clone_from(&hash);
            self.set_status(hash, Status::Applied, "");
        }
    }

    pub fn begin(&mut self, hash: Vec<u8>, reaction: Option<Reaction>) {
        (self.applying, self.crashes_ms, self.installing) = (None, None, None);
        match reaction {
            Some(Reaction::Ignore) => {}
            Some(Reaction::Reject) => {
                self.set_status(hash, Status::Failed, "unknown key: exporters.otlp.endpiont")
            }
            _ => {
                self.applying = Some((hash.clone(), reaction, now_ms()));
                self.set_status(hash, Status::Applying, "");
            }
        }
    }

    fn finish_applying(&mut self) {
        let Some((hash, reaction, since)) = self
            .applying
            .take_if(|(.., since)| now_ms() >= *since + APPLY_MS)
        else {
            return;
        };
        match reaction {
            Some(Reaction::Crash) => {
                self.health.healthy = false;
                self.set_status(
                    hash,
                    Status::Failed,
                    "process exited unexpectedly, exit code=1",
                );
            }
            Some(Reaction::FallBack) if self.status.status() == Status::Applying => {
                self.applying = Some((hash.clone(), reaction, since));
                self.set_status(hash, Status::Failed, "unhealthy after apply");
            }
            Some(Reaction::FallBack) => self.set_status(self.running.clone(), Status::Applied, ""),
            _ => {
                self.health.healthy = reaction != Some(Reaction::Unhealthy);
                self.crashes_ms = (reaction == Some(Reaction::CrashOnce)).then(|| now_ms() + 1);
                self.restarts = reaction == Some(Reaction::RestartLoop);
                self.running.clone_from(&hash);
                self.set_status(hash, Status::Applied, "");
            }
        }
    }

    fn set_status(&mut self, hash: Vec<u8>, status: Status, error: &str) {
        self.status = RemoteConfigStatus {
            last_remote_config_hash: hash,
            status: status.into(),
            error_message: error.to_owned(),
        };
    }

    fn description(&self) -> AgentDescription {
        let text = |key: &str, value: &str| KeyValue {
            key: key.to_owned(),
            value: Some(AnyValue {
                value: Some(any_value::Value::StringValue(value.to_owned())),
            }),
        };
        AgentDescription {
            identifying_attributes: vec![
                text("service.name", "sim"),
                text("host.name", &host(self.id)),
            ],
            non_identifying_attributes: self
                .attributes
                .iter()
                .map(|(key, value)| text(key, value))
                .collect(),
        }
    }
}
