//! Hosts that run `otelcol-muster`, each with an application that writes numbered lines.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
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
}

impl Hosts {
    /// Completes the family's first rollout. Each host has the attribute `app`, with its name up to the hyphen.
    pub fn start(names: &[&'static str]) -> Self {
        let collector =
            std::env::var("MUSTER_COLLECTOR").expect("`make truth` sets MUSTER_COLLECTOR");
        let (site, sink, key) = (
            Site::start(),
            Sink::start(),
            uuid::Uuid::new_v4().to_string(),
        );
        let launch = Launch {
            apply_timeout: 6,
            gateway: free_address(),
            local: None,
            env: vec![("SECOND_KEY", key.clone())],
            programs: programs(),
        };
        let pods = Vec::from_iter(names.iter().map(|&name| {
            let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
            let app = format!("--attribute=app={}", name.split('-').next().unwrap());
            Pod::start_with(&site, name, &launch, &["--executable", &collector, &app])
        }));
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
        };
        hosts.roll_out("hosts");
        hosts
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
