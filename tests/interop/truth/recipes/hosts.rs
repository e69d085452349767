//! Hosts that run `otelcol-muster`, each with an application that writes numbered lines.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::PoisonError;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use system_tests::process::{Signal, signal_group};
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};

use super::sink::Sink;
use crate::fleet::{ARRIVAL, STARTING, ended};
use crate::peers::{programs, source};
use crate::site::Site;
use crate::truth::configs::{PLAN, Shape};
use crate::truth::operator;
use crate::truth::pod::{Launch, Pod};

/// The severities of ten lines. The last is none that a collector knows.
const LEVELS: [&str; 10] = [
    "DEBUG", "DEBUG", "DEBUG", "DEBUG", "DEBUG", "DEBUG", "DEBUG", "INFO", "ERROR", "PLAIN",
];

/// The name of every collector's pod.
pub const OWN_POD: &str = "agent-x7k2p";

pub struct Hosts {
    sources: Vec<Child>,
    /// Dropping the sender ends the thread, which returns its lines.
    applications: Vec<(Sender<()>, JoinHandle<Vec<String>>)>,
    pub pods: Vec<Pod>,
    pub site: Site,
    pub sink: Sink,
    /// The path of the family's manifest.
    pub manifest: String,
    /// The value of `SECOND_KEY` on every host.
    pub key: String,
    launch: Launch,
}

impl Hosts {
    /// Completes the family's first rollout. Each host has the attribute `app`, with its name up to the hyphen.
    pub fn start(names: &[&'static str]) -> Self {
        Self::with_timeout(names, 6)
    }

    /// As [`Hosts::start`], for a config that takes a collector up to `apply_timeout` seconds to start.
    pub fn with_timeout(names: &[&'static str], apply_timeout: u64) -> Self {
        let (site, sink, key) = (
            Site::start(),
            Sink::start(),
            uuid::Uuid::new_v4().to_string(),
        );
        let launch = Launch {
            apply_timeout,
            gateway: free_address(),
            local: None,
            env: vec![
                ("SECOND_KEY", key.clone()),
                ("K8S_POD_NAME", OWN_POD.to_owned()),
                ("TZ", "UTC".to_owned()),
            ],
            programs: programs(),
        };
        let pods = Vec::from_iter(
            names
                .iter()
                .map(|name| host(&site, name, &launch, Pod::start_with)),
        );
        let family = include_str!("hosts.yaml").replace("$SINK", &sink.address.to_string());
        let manifest = site.file("hosts.yaml", &family);
        site.cli.ok(&["apply", "-f", &manifest]);
        // Long enough for the flow check to compare several intervals.
        operator::apply(
            &site,
            &Shape {
                soak: 15,
                ..Shape::ONE_POD
            }
            .plan(),
        );
        let applications = pods.iter().map(application).collect();
        let hosts = Hosts {
            sources: Vec::new(),
            applications,
            pods,
            site,
            sink,
            manifest,
            key,
            launch,
        };
        hosts.roll_out("hosts");
        hosts
    }

    /// Starts one more host, on which no program can be found.
    pub fn join_bare(&mut self, name: &'static str) {
        // The Supervisor is started through `env`.
        let programs = self.site.home.directory("bare");
        std::os::unix::fs::symlink("/usr/bin/env", programs.join("env")).unwrap();

        let mut env = self.launch.env.clone();
        env.push(("PATH", programs.display().to_string()));
        let launch = Launch {
            env,
            local: None,
            ..self.launch
        };
        // Its collector is healthy only until its config arrives, which is too brief to wait for.
        self.pods.push(host(&self.site, name, &launch, Pod::spawn));
    }

    /// `$VOLUME/source` of the first host.
    pub fn directory(&self) -> PathBuf {
        let name = self.pods[0].name;
        self.site.home.directory(&format!("{name}/volume/source"))
    }

    /// Adds a recipe to the manifest, so that several can share a rollout.
    pub fn add_to_manifest(&self, recipe: &str, options: &[&str]) {
        let command = ["add", recipe, "-l", "app = web", "-f", &self.manifest];
        self.site.cli.ok(&[&command, options].concat());
    }

    pub fn roll_out_manifest(&self) {
        self.site.cli.ok(&["apply", "-f", &self.manifest]);
        self.roll_out("hosts");
    }

    /// The warnings and errors that the first host's collector has logged about a source's lines.
    pub fn complaints(&self) -> Vec<String> {
        let storage = self.site.home.directory(self.pods[0].name);
        let logs = ["output.log", "storage/agent.log"]
            .map(|it| std::fs::read_to_string(storage.join(it)).unwrap_or_default());
        let all = logs.concat();
        assert!(
            all.contains("Everything is ready"),
            "no log of the collector: {all}"
        );

        let is_loud = |line: &&str| {
            ["warn", "error"].iter().any(|it| {
                line.contains(&format!("\t{it}\t"))
                    || line.contains(&format!("\\t{it}\\t"))
                    || line.contains(&format!("\"level\":\"{it}\""))
            })
        };
        let about_lines = all.lines().filter(|it| it.contains("operator_id"));
        about_lines.filter(is_loud).map(str::to_owned).collect()
    }

    pub fn roll_out(&self, name: &str) {
        ended(
            &self.site.cli,
            &["rollout", "start", name, "--plan=canary", "--yes", "--wait"],
        )
        .completed();
    }

    /// Starts a program of the script `source` in `$VOLUME/source` of each web host.
    pub fn run(&mut self, kind: &str, port: Option<u16>) {
        for pod in self.pods.iter().filter(|it| it.name.starts_with("web")) {
            let mut command = Command::new(source().join("truth/recipes/source"));
            command.arg(kind).arg(
                self.site
                    .home
                    .directory(&format!("{}/volume/source", pod.name)),
            );
            command.arg(port.unwrap_or_else(|| free_address().port()).to_string());
            command
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .process_group(0);
            self.sources.push(command.spawn().unwrap());
        }
    }

    /// Adds a recipe to the web hosts, and returns what the command printed.
    pub fn add(&self, recipe: &str, answers: &[&str]) -> String {
        let mut command = vec!["add", recipe, "-l", "app = web", "--plan", PLAN, "--yes"];
        command.extend(answers.iter().flat_map(|it| ["--set", *it]));
        let printed = self.site.cli.ok(&command);
        println!("{printed}");
        printed
    }

    pub fn hashes(&self) -> Vec<serde_json::Value> {
        self.pods
            .iter()
            .map(|it| self.site.agent(it.name)["agent"]["reported_hash"].take())
            .collect()
    }

    /// Stops the applications, and waits for each line that is due. Returns the lines that were written and have not arrived.
    pub fn settle(&mut self, is_due: fn(&str) -> bool) -> Vec<String> {
        let mut missing = Vec::new();
        for (stop, thread) in self.applications.drain(..) {
            drop(stop);
            missing.extend(thread.join().unwrap());
        }
        assert!(missing.len() > 100);
        eventually_blocking(ARRIVAL, "every line that is due", || {
            let records = self.sink.records();
            let arrived = BTreeSet::from_iter(
                records
                    .iter()
                    .filter_map(|it| it["body"]["stringValue"].as_str()),
            );
            missing.retain(|it| !arrived.contains(it.as_str()));
            let lost = Vec::from_iter(missing.iter().filter(|it| is_due(it)));
            holds(lost.is_empty(), lost)
        });
        missing
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for source in &mut self.sources {
            signal_group(source.id(), Signal::KILL);
            let _ = source.wait();
        }
    }
}

fn host(
    site: &Site,
    name: &'static str,
    launch: &Launch,
    start: fn(&Site, &'static str, &Launch, &[&str]) -> Pod,
) -> Pod {
    let collector = std::env::var("MUSTER_COLLECTOR").expect("`make truth` sets MUSTER_COLLECTOR");
    let app = format!("--attribute=app={}", name.split('-').next().unwrap());

    let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
    start(site, name, launch, &["--executable", &collector, &app])
}

fn application(pod: &Pod) -> (Sender<()>, JoinHandle<Vec<String>>) {
    let (name, mut file) = (pod.name, File::create(&pod.log_file).unwrap());
    let (stop, stopped) = channel();
    let thread = std::thread::spawn(move || {
        let mut lines: Vec<String> = Vec::new();
        while stopped.recv_timeout(Duration::from_millis(250)) == Err(RecvTimeoutError::Timeout) {
            let first = lines.len();
            lines.extend(
                (first..)
                    .zip(LEVELS)
                    .map(|(n, level)| format!("{level} {name} line {n} costs \"$5\" (net)")),
            );
            file.write_all((lines[first..].join("\n") + "\n").as_bytes())
                .unwrap();
        }
        lines
    });
    (stop, thread)
}
