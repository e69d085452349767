//! A real Supervisor with the config that Muster prints, and what can happen to its host.

mod own_metrics;

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use system_tests::process::{Signal, children, signal};
use system_tests::server::{binary, free_address};
use system_tests::wait::{SOON, eventually_blocking};

use super::{Group, Home, programs, supervisor_version};

/// The `supervisor-config` option for tests that roll out many times.
pub const QUICK: &str = "--apply-timeout=5s";

/// The one beside the server, unless $MUSTER_UPDATER_BIN names another.
fn updater() -> PathBuf {
    let named = std::env::var_os("MUSTER_UPDATER_BIN").map(PathBuf::from);
    named.unwrap_or_else(|| binary().with_file_name("muster-updater"))
}

/// A Supervisor with this variable runs under `muster-updater`. With $MUSTER_TEST_RELAY, all do.
pub const TRUST: &str = "MUSTER_UPDATER_TRUST";

/// What makes one supervisor different from another.
pub struct Setup<'a> {
    /// Reported as host.name, so that `muster agents get` finds it by this.
    pub name: &'a str,
    pub role: &'a str,
    /// The folder with the Supervisor.
    pub programs: &'a Path,
    pub endpoint: &'a str,
    pub token: Option<&'a str>,
    pub authority: Option<&'a Path>,
    /// Variables of the collector, which the configurations refer to.
    pub env: Vec<(&'static str, String)>,
    /// More options for `muster supervisor-config`.
    pub options: &'a [&'a str],
}

/// An OpAMP supervisor and the collector that it runs.
pub struct Supervisor {
    pub name: String,
    /// Where the collector takes OTLP.
    pub otlp: SocketAddr,
    executable: PathBuf,
    directory: PathBuf,
    env: Vec<(&'static str, String)>,
    process: Option<Group>,
    /// The offset in `output.log` at which the latest process began to write.
    output_start: usize,
}

fn default_executable(options: &[&str]) -> Option<String> {
    let path = programs().join("otelcol-test");
    (!options.contains(&"--executable")).then(|| format!("--executable={}", path.display()))
}

impl Supervisor {
    /// Starts it with what `muster supervisor-config` prints. The collector's OTLP address is given to it under both names
    /// that the configurations use.
    pub fn start(setup: Setup<'_>, home: &Home) -> Self {
        Self::start_with(
            setup,
            home,
            "--set=service.telemetry.metrics.level=none",
            false,
            None,
        )
    }

    /// As [`Supervisor::start`], with the config that `muster enroll` writes. The token is an enrolment token for `api`.
    pub fn enroll(setup: Setup<'_>, home: &Home, api: &str) -> Self {
        let metrics_off = "--set=service.telemetry.metrics.level=none";
        Self::start_with(setup, home, metrics_off, false, Some(api))
    }

    fn start_with(
        setup: Setup<'_>,
        home: &Home,
        metrics_off: &str,
        outdated: bool,
        enroll_at: Option<&str>,
    ) -> Self {
        let directory = home.directory(setup.name);
        let otlp = free_address();
        let mut env = setup.env;
        env.push(("AGENT_OTLP_ENDPOINT", otlp.to_string()));
        env.push(("GATEWAY_OTLP_ENDPOINT", otlp.to_string()));
        let mut print = Command::new(binary());
        print
            .args([
                enroll_at.map_or("supervisor-config", |_| "enroll"),
                "--version",
                &supervisor_version(setup.programs),
                "--endpoint",
                setup.endpoint,
            ])
            .args(default_executable(setup.options))
            .arg("--storage")
            .arg(directory.join("storage"))
            .arg(format!("--attribute=role={}", setup.role))
            .arg(format!("--attribute=host.name={}", setup.name))
            // Otherwise every collector on this machine wants port 8888.
            .arg(format!("--collector-arg={metrics_off}"))
            .args(setup.options);
        let file = directory.join("supervisor.yaml");
        if let Some((api, token)) = enroll_at.zip(setup.token) {
            print
                .args(["--server", api, "--token", token, "--out"])
                .arg(&file);
        } else if let Some(token) = setup.token {
            print.arg("--token-env=AGENT_TOKEN");
            env.push(("AGENT_TOKEN", token.to_owned()));
        }
        // A test that names no server wants the local config as it is.
        let decides = |it: &&str| it.starts_with("--server=") || *it == "--safe-start";
        if enroll_at.is_none() && !setup.options.iter().any(decides) {
            print.arg("--unmasked");
        }
        if let Some(authority) = setup.authority {
            print.arg("--ca-file").arg(authority);
        }
        let printed = print.output().unwrap();
        assert!(printed.status.success(), "{printed:?}");
        let is_new = |line: &str| {
            [
                "  env:",
                "MUSTER_METRICS_",
                "MUSTER_STORAGE_DIR",
                "MUSTER_QUEUE_BYTES_",
                "OTEL_LOGRECORD_",
                "muster.own_metrics",
            ]
            .iter()
            .any(|new| line.contains(new))
        };
        let printed = String::from_utf8(printed.stdout).unwrap();
        let config: String = printed
            .split_inclusive('\n')
            .filter(|line| !(outdated && is_new(line)))
            .collect();
        if enroll_at.is_none() {
            std::fs::write(file, config).unwrap();
        }
        let mut supervisor = Supervisor {
            name: setup.name.to_owned(),
            otlp,
            executable: setup.programs.join("opampsupervisor"),
            directory,
            env,
            process: None,
            output_start: 0,
        };
        supervisor.again();
        supervisor
    }

    fn has_updater(&self) -> bool {
        std::env::var_os("MUSTER_TEST_RELAY").is_some() || self.env.iter().any(|it| it.0 == TRUST)
    }

    /// Starts once more with the same storage.
    pub fn again(&mut self) {
        assert!(self.process.is_none(), "{} is running", self.name);
        self.spawn();
        // The updater may download a collector before it starts the Supervisor.
        if !self.has_updater() {
            self.finish_bootstrap();
        }
    }

    /// On a busy machine, the Supervisor can lose the output of the collector's `featuregate` command. It then bootstraps
    /// with the `nop` receiver, and exits if the build has none. This starts it again, as a service manager would.
    fn finish_bootstrap(&mut self) {
        let collector_log = self.directory.join("storage/agent.log");
        let what = format!("the bootstrap of {}", self.name);

        eventually_blocking(SOON, &what, || {
            let output = self.output().split_off(self.output_start);
            let has_ended = self
                .process
                .as_mut()
                .unwrap()
                .0
                .try_wait()
                .unwrap()
                .is_some();
            if output.contains("Supervisor starting") || has_ended {
                return Ok(());
            }

            let logged = std::fs::read_to_string(&collector_log).unwrap_or_default();
            if logged.contains(r#"unknown type: "nop""#) {
                self.kill();
                std::fs::remove_file(&collector_log).unwrap();
                self.spawn();
            }
            Err(output + &logged)
        });
    }

    fn spawn(&mut self) {
        let output = File::options()
            .create(true)
            .append(true)
            .open(self.directory.join("output.log"))
            .unwrap();
        self.output_start = self.output().len();
        // SIGINT may be ignored by whoever runs the tests; supervisor and collector must not inherit that.
        let mut command = Command::new("env");
        command.arg("--default-signal=INT");
        let config = format!(
            "--config={}",
            self.directory.join("supervisor.yaml").display()
        );
        match self.has_updater() {
            true => command
                .arg(updater())
                .arg(config)
                .arg("--")
                .arg(&self.executable),
            false => command.arg(&self.executable).arg(config),
        };
        command
            .envs(self.env.clone())
            .stdin(Stdio::null())
            .stdout(output.try_clone().unwrap())
            .stderr(output);
        self.process = Some(Group::spawn(&mut command));
    }

    /// What it has logged so far.
    pub fn output(&self) -> String {
        std::fs::read_to_string(self.directory.join("output.log")).unwrap()
    }

    /// Asks the supervisor alone to stop, which stops its collector first, and does not wait.
    pub fn interrupt(&self) {
        if let Some(group) = &self.process {
            // It may have ended by itself.
            let _ = signal(group.0.id(), Signal::INT);
        }
    }

    /// Stops it as a service manager should.
    pub fn stop(&mut self) {
        self.interrupt();
        self.process.as_mut().unwrap().ended(&self.name);
        self.process = None;
    }

    /// Stops it as Kubernetes does.
    pub fn terminate(&mut self) {
        let mut group = self.process.take().unwrap();
        signal(group.0.id(), Signal::TERM);
        group.ended(&self.name);
    }

    /// SIGKILL for supervisor and collector at once, as a power cut of the host.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// SIGKILL for the updater alone.
    pub fn kill_updater(&mut self) {
        let mut group = self.process.take().unwrap();
        signal(group.0.id(), Signal::KILL);
        group.ended(&self.name);
    }

    /// Empties the storage but keeps the uid, as a pod with `agent.instance_id` and no volume does.
    pub fn lose_storage(&self, uid: &str) {
        let storage = self.directory.join("storage");
        std::fs::remove_dir_all(&storage).unwrap();
        std::fs::create_dir(&storage).unwrap();
        std::fs::write(
            storage.join("persistent_state.yaml"),
            format!("instance_id: {uid}\n"),
        )
        .unwrap();
    }

    /// The process of its collector, where it runs one.
    pub fn collector(&self) -> Option<u32> {
        let mut below = children(self.process.as_ref().unwrap().0.id());
        if self.has_updater() {
            below = below.into_iter().flat_map(children).collect();
        }
        match below[..] {
            [] => None,
            [collector] => Some(collector),
            ref more => panic!("{} has more than one child: {more:?}", self.name),
        }
    }

    /// SIGKILL for the collector alone.
    pub fn kill_collector(&self) {
        let Some(collector) = self.collector() else {
            panic!("{} runs no collector", self.name);
        };
        assert!(signal(collector, Signal::KILL), "the collector is gone");
    }
}
