//! A Supervisor with a volume, which can be replaced as Kubernetes replaces a pod.

use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};

use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};

use super::ledger::Time;
use crate::fleet::{ARRIVAL, arrives};
use crate::peers::{Setup, Supervisor};
use crate::site::Site;

/// What the pods of one test have in common.
pub struct Launch {
    /// In seconds.
    pub apply_timeout: u64,
    /// Where the pod named `gateway` listens.
    pub gateway: SocketAddr,
    /// The path of a local config.
    pub local: Option<String>,
    pub env: Vec<(&'static str, String)>,
    /// The folder with the Supervisor.
    pub programs: &'static Path,
}

pub struct Pod {
    pub name: &'static str,
    pub supervisor: Supervisor,
    pub log_file: PathBuf,
    /// The last time at which its previous collector was seen running.
    pub restarted: Time,
    /// A collector of this pod has ended before it listened, and so before it could send metrics.
    pub cut_short: bool,
    pub listener: SocketAddr,
    has_listened: bool,
    kills: usize,
    /// Its collector's process, and when that was last seen.
    seen: Option<(u32, Time)>,
    storage: PathBuf,
}

impl Pod {
    pub fn start(site: &Site, name: &'static str, launch: &Launch) -> Self {
        Self::start_with(site, name, launch, &[])
    }

    /// As [`Pod::start`], with more options for `supervisor-config`.
    pub fn start_with(site: &Site, name: &'static str, launch: &Launch, options: &[&str]) -> Self {
        let pod = Self::spawn(site, name, launch, options);
        arrives(&site.cli, name);
        pod.supervisor.allow_own_metrics();
        pod
    }

    /// As [`Pod::start_with`], without waiting for a healthy collector. Own metrics stay off.
    pub fn spawn(site: &Site, name: &'static str, launch: &Launch, options: &[&str]) -> Self {
        let directory = site.home.directory(name);
        let log_file = directory.join("application.log");
        let mut env = vec![
            ("LOG_FILE", log_file.display().to_string()),
            (
                "VOLUME",
                site.home
                    .directory(&format!("{name}/volume"))
                    .display()
                    .to_string(),
            ),
            ("METRICS_PORT", free_address().port().to_string()),
        ];
        env.extend(launch.env.clone());
        let timeout = format!("--apply-timeout={}s", launch.apply_timeout);
        let local = launch
            .local
            .as_ref()
            .map(|file| format!("--config-file={file}"));
        let options: Vec<_> = [timeout.as_str()]
            .into_iter()
            .chain(local.as_deref())
            .chain(options.iter().copied())
            .collect();
        let supervisor = site.spawn_with(name, &options, env, |setup, home| {
            let programs = launch.programs;
            Supervisor::start_for_own_metrics(Setup { programs, ..setup }, home, false)
        });
        Pod {
            name,
            cut_short: false,
            listener: if name == "gateway" {
                launch.gateway
            } else {
                supervisor.otlp
            },
            has_listened: false,
            kills: 0,
            supervisor,
            log_file,
            restarted: Time::ZERO,
            seen: None,
            storage: directory.join("storage"),
        }
    }

    /// Notices whether the collector's process has ended since the last call.
    pub fn observe(&mut self, now: Time) {
        if let Some((process, seen)) = &mut self.seen {
            if Path::new(&format!("/proc/{process}")).exists() {
                *seen = now;
                self.has_listened = self.has_listened || TcpStream::connect(self.listener).is_ok();
                return;
            }
            self.restarted = *seen;
            self.cut_short |= !std::mem::take(&mut self.has_listened);
        }
        self.seen = self.supervisor.collector().map(|process| (process, now));
    }

    /// Whether a collector was killed since the last call, as the Supervisor does with one that takes 10 s to stop.
    pub fn had_kill(&mut self) -> bool {
        let log = std::fs::read_to_string(self.storage.with_file_name("output.log")).unwrap();
        let kills = log
            .matches("Cannot read a message from WebSocket: websocket: close 1006")
            .count();
        std::mem::replace(&mut self.kills, kills) < kills
    }

    /// The merged config that the Supervisor has given to its collector.
    pub fn config(&self) -> String {
        std::fs::read_to_string(self.storage.join("effective.yaml")).unwrap_or_default()
    }

    /// Starts a stopped pod with a new uid and no config. Its name, ports and volume stay.
    pub fn start_successor(&mut self) {
        std::fs::remove_dir_all(&self.storage).unwrap();
        self.start_again();
    }

    /// The files in which its Supervisor keeps its uid and its config.
    pub fn snapshot(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let files = self
            .storage
            .read_dir()
            .unwrap()
            .map(|it| it.unwrap().path());
        files
            .filter_map(|path| Some((path.clone(), std::fs::read(path).ok()?)))
            .collect()
    }

    /// Starts a stopped pod with those files.
    pub fn restore(&mut self, snapshot: &[(PathBuf, Vec<u8>)]) {
        for (path, content) in snapshot {
            std::fs::write(path, content).unwrap();
        }
        self.resume();
    }

    /// Restarts it, to reach Muster at another address.
    pub fn reroute(&mut self, from: SocketAddr, to: SocketAddr) {
        self.supervisor.stop();
        let file = self.storage.with_file_name("supervisor.yaml");
        let settings = std::fs::read_to_string(&file).unwrap();
        std::fs::write(file, settings.replace(&from.to_string(), &to.to_string())).unwrap();
        self.resume();
    }

    /// Starts a stopped pod.
    pub fn resume(&mut self) {
        // The Supervisor writes this file again. The old one would turn own metrics on during the bootstrap.
        std::fs::remove_file(self.storage.join("effective.yaml")).unwrap();
        self.start_again();
    }

    fn start_again(&mut self) {
        // Without its config, own metrics would take port 8888.
        self.supervisor.allow_own_metrics_once_configured();
        self.supervisor.again();
        eventually_blocking(ARRIVAL, "the pod's config", || {
            let config = self.config();
            holds(config.contains("METRICS_PORT"), config)
        });
    }
}
