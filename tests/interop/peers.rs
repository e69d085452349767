//! The foreign programs as processes: built once, each in a process group of its own, which ends with the test.

mod supervisor;

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use serde_json::Value;
use system_tests::process::{Signal, children, signal, signal_group};
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::COLLECTOR;
pub use supervisor::{QUICK, Setup, Supervisor, TRUST};

/// A supervisor that is asked to stop has stopped its collector and itself after this.
const STOP: Duration = Duration::from_secs(60);

/// The folder of this file.
pub fn source() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/interop"))
}

/// The collector's version, unless `build --newest` made the programs.
pub fn supervisor_version(programs: &Path) -> String {
    let named = std::fs::read_to_string(programs.join("supervisor-version"));
    named.map_or_else(|_| COLLECTOR.to_owned(), |text| text.trim().to_owned())
}

/// The pinned version, unless `build --newest-collector` made the programs.
pub fn collector_version() -> String {
    let named = std::fs::read_to_string(programs().join("collector-version"));
    named.map_or_else(|_| COLLECTOR.to_owned(), |text| text.trim().to_owned())
}

/// Where the built programs are: $MUSTER_INTEROP_DIR, else what `build` prints.
pub fn programs() -> &'static Path {
    static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();
    DIRECTORY.get_or_init(|| {
        std::env::var_os("MUSTER_INTEROP_DIR").map_or_else(|| built(&[]), PathBuf::from)
    })
}

/// As [`programs`], with the newest pinned Supervisor.
pub fn newest_programs() -> &'static Path {
    static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();
    DIRECTORY.get_or_init(|| built(&["--newest"]))
}

/// Runs `build`, and returns the folder that it prints.
pub fn built(options: &[&str]) -> PathBuf {
    let build = Command::new(source().join("build"))
        .args(options)
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(
        build.status.success(),
        "tests/interop/build failed: {}",
        build.status
    );
    String::from_utf8(build.stdout)
        .unwrap()
        .lines()
        .last()
        .unwrap()
        .into()
}

/// A directory that stays when the test fails.
pub struct Home(Option<tempfile::TempDir>);

// === impl Home ===

impl Home {
    pub fn new() -> Self {
        Home(Some(
            tempfile::Builder::new()
                .prefix("muster-interop-")
                .tempdir()
                .unwrap(),
        ))
    }

    pub fn path(&self) -> &Path {
        self.0.as_ref().unwrap().path()
    }

    /// A new directory in it.
    pub fn directory(&self, name: &str) -> PathBuf {
        let path = self.path().join(name);
        std::fs::create_dir_all(&path).unwrap();
        path
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(directory) = self.0.take()
        {
            eprintln!(
                "logs of supervisors and collectors are kept in {}",
                directory.keep().display()
            );
        }
    }
}

/// A process with all its children.
struct Group(Child);

// === impl Group ===

impl Group {
    fn spawn(command: &mut Command) -> Self {
        Group(command.process_group(0).spawn().unwrap())
    }

    /// Waits for the process itself.
    fn ended(&mut self, what: &str) {
        eventually_blocking(STOP, &format!("the end of {what}"), || {
            holds(self.0.try_wait().unwrap().is_some(), "still running")
        });
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // The updater gives its Supervisor a group of its own.
        let leaders = children(self.0.id());
        for leader in [self.0.id()].into_iter().chain(leaders) {
            signal_group(leader, Signal::KILL);
        }
        let _ = self.0.wait();
    }
}

/// A collector or a Supervisor that runs one config file as it is.
pub struct Plain(Group);

impl Plain {
    pub fn start(program: &Path, config: &str, env: &[(&str, String)]) -> Self {
        let mut command = Command::new("env");
        command
            .arg("--default-signal=INT")
            .arg(program)
            .args(["--config", config])
            .envs(env.to_vec());
        command.env("COLLECTOR_UID", uuid::Uuid::new_v4().to_string());
        Plain(Group::spawn(
            command.stderr(File::create(format!("{config}.log")).unwrap()),
        ))
    }

    pub fn has_ended(&mut self) -> bool {
        self.0.0.try_wait().unwrap().is_some()
    }

    pub fn stop(mut self) {
        signal(self.0.0.id(), Signal::INT);
        self.0.ended("the collector");
    }
}

/// The Python OpAMP client. It stops when its stdin closes.
pub struct Python {
    process: Group,
    events: Arc<Mutex<Vec<Value>>>,
}

// === impl Python ===

impl Python {
    /// Starts the driver with these arguments.
    pub fn start(args: &[&str]) -> Self {
        let mut command = Command::new(programs().join("venv/bin/python"));
        command
            .arg(source().join("opamp_client.py"))
            .args(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut process = Group::spawn(&mut command);
        let lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
        let events = Arc::new(Mutex::new(Vec::new()));
        let sink = events.clone();
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                sink.lock()
                    .unwrap()
                    .push(serde_json::from_str(&line).unwrap());
            }
        });
        Python { process, events }
    }

    /// Everything it has said under this name so far.
    pub fn events(&self, name: &str) -> Vec<Value> {
        self.events
            .lock()
            .unwrap()
            .iter()
            .filter(|event| event["event"] == name)
            .cloned()
            .collect()
    }

    /// The first event of this name.
    pub fn event(&self, name: &str) -> Value {
        eventually_blocking(STOP, &format!("event {name} of the Python client"), || {
            self.events(name)
                .into_iter()
                .next()
                .ok_or_else(|| format!("{:?}", self.events.lock().unwrap()))
        })
    }

    /// Says goodbye to the server and ends.
    pub fn stop(&mut self) {
        self.process.0.stdin = None;
        self.process.ended("the Python client");
    }
}
