//! Collector upgrades of agents that use opamp-go's package syncer, with real collectors under traffic.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex, RwLock};

use serde_json::{Value, json};
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{self, CANDIDATE, COLLECTOR, Ended, FAMILY, ROLLOUT, history, kinds};
use crate::flow::{OWN_READER, backend};
use crate::logs::Stream;
use crate::peers::{PackageAgent, QUICK, programs};
use crate::site::{BASE, Site};

/// Serves the files of a directory on loopback. It ends with the test's process.
#[derive(Clone)]
struct Downloads {
    address: SocketAddr,
    directory: PathBuf,
    requested: Arc<Mutex<Vec<String>>>,
    /// While it is locked for writing, downloads stop after 55%.
    pause: Arc<RwLock<()>>,
}

impl Downloads {
    fn start(listener: TcpListener, directory: PathBuf) -> Self {
        let downloads = Downloads {
            address: listener.local_addr().unwrap(),
            directory,
            requested: Arc::default(),
            pause: Arc::default(),
        };
        let server = downloads.clone();
        std::thread::spawn(move || {
            listener
                .incoming()
                .flatten()
                .for_each(|it| server.send(&it))
        });
        downloads
    }

    fn send(&self, mut stream: &TcpStream) {
        let lines = BufReader::new(stream).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        let name = &head[0].split(' ').nth(1).unwrap()[1..];
        self.requested.lock().unwrap().push(name.to_owned());
        let body = std::fs::read(self.directory.join(name)).unwrap();
        let (length, (first, rest)) = (body.len(), body.split_at(body.len() * 55 / 100));
        let head =
            format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n");
        stream
            .write_all(&[head.as_bytes(), first].concat())
            .unwrap();
        drop(self.pause.read());
        stream.write_all(rest).unwrap();
    }

    fn requested(&self) -> Vec<String> {
        self.requested.lock().unwrap().clone()
    }
}

/// Agents on the older collector, whose stable revision names it, and whose data flows.
struct Fleet {
    _traffic: Option<Stream>,
    agents: Vec<PackageAgent>,
    downloads: Downloads,
    backend: SocketAddr,
    site: Site,
}

impl Fleet {
    fn start(agents: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let site = Site::with(&[
            "--package-hosts",
            &listener.local_addr().unwrap().to_string(),
        ]);
        let directory = site.home.directory("downloads");
        symlink(programs().join("otelcol-test"), directory.join("old")).unwrap();
        symlink(programs().join("otelcol-candidate"), directory.join("new")).unwrap();
        let start = |n| PackageAgent::start(&format!("agent-{n}"), &site);
        let mut fleet = Fleet {
            _traffic: None,
            agents: (0..agents).map(start).collect(),
            downloads: Downloads::start(listener, directory),
            backend: backend(200),
            site,
        };
        eventually_blocking(ROLLOUT, "the agents to connect", || {
            let listed = fleet.site.cli.ok(&["agents", "list", "-o", "name"]);
            holds(listed.lines().count() == agents, listed)
        });
        fleet.apply(COLLECTOR, "old", "old");
        fleet::roll_out(&fleet.site.cli, "canary").completed();
        fleet._traffic = Some(Stream::start(
            fleet.agents.iter().map(|it| (it.name.clone(), it.otlp)),
        ));
        fleet.flows();
        assert_eq!(
            fleet.downloads.requested(),
            [""; 0],
            "they run that version already"
        );
        fleet
    }

    /// Stores a revision with this download, and the hash of the file `hashed`.
    fn apply(&self, version: &str, download: &str, hashed: &str) {
        self.apply_with(version, download, hashed, "otlphttp");
    }

    fn apply_with(&self, version: &str, download: &str, hashed: &str, exporter: &str) {
        let config = format!(
            "receivers: {{otlp: {{protocols: {{http: {{endpoint: '${{env:AGENT_OTLP_ENDPOINT}}'}}}}}}}}\n\
             exporters: {{{exporter}: {{endpoint: 'http://{}'}}}}\n\
             service: {{telemetry: {OWN_READER}, pipelines: {{logs: {{receivers: [otlp], exporters: [{exporter}]}}}}}}\n",
            self.backend
        );
        let mut sha256sum = Command::new("sha256sum");
        let sum = sha256sum
            .arg(self.downloads.directory.join(hashed))
            .output()
            .unwrap();
        let package = json!({
            "os": "linux",
            "arch": std::env::consts::ARCH,
            "url": format!("http://{}/{download}", self.downloads.address),
            "sha256": String::from_utf8_lossy(&sum.stdout[..64]),
        });
        let collector = json!({"version": version, "packages": [package]});
        let role = json!({"name": "agent", "selector": "role = agent", "config": config, "collector": collector});
        let spec = json!({"precedence": 1, "roles": [role], "telemetry": {"interval": "2s"}});
        self.site.store(FAMILY, &spec);
    }

    /// Rolls out a shell script as the new collector.
    fn roll_out_script(&self, script: &str) -> Ended {
        let path = self.downloads.directory.join("script");
        std::fs::write(path, format!("#!/bin/sh\n{script}\n")).unwrap();
        self.apply(CANDIDATE, "script", "script");
        fleet::roll_out(&self.site.cli, "canary")
    }

    fn flows(&self) {
        for agent in &self.agents {
            crate::flow::flows(&self.site.cli, &agent.name);
        }
    }

    /// What each collector process that runs now says about itself.
    fn assert_all_run(&self, version: &str) {
        self.flows();
        for agent in &self.agents {
            assert_eq!(agent.running_version(), version, "{}", agent.name);
            self.site.until(&agent.name, "converged");
        }
    }

    /// Returns the rollout's error.
    fn assert_stopped_at_the_canary(&self, ended: &Ended, downloads: &[&str]) -> String {
        println!("{}", self.site.cli.ok(&["rollout", "get", FAMILY]));
        assert_eq!(ended.rollout["state"], "rolled back", "{ended:#?}");
        assert_eq!(ended.rollout["causes"][0]["wave"], 1, "{ended:#?}");
        self.assert_all_run(COLLECTOR);
        assert_eq!(self.downloads.requested(), downloads);
        ended.rollout["errors"].to_string()
    }
}

fn conditions(agent: &Value) -> String {
    agent["agent"]["conditions"].to_string()
}

#[test]
fn a_good_upgrade_shows_its_progress_and_completes_in_waves() {
    let fleet = Fleet::start(3);
    let cli = &fleet.site.cli;
    fleet.apply(CANDIDATE, "new", "new");
    let preview = cli.ok(&["preview", FAMILY, "--plan", "canary"]);
    assert!(
        preview.contains("3 agents would download and run collector 0.160.0"),
        "{preview}"
    );

    let pause = fleet.downloads.pause.write().unwrap();
    cli.ok(&["rollout", "start", FAMILY, "--plan", "canary", "--yes"]);
    eventually_blocking(ROLLOUT, "the canary's download", || {
        let shown = cli.ok(&["rollout", "get", FAMILY]);
        holds(shown.contains("packages: 1 downloading (50%)"), shown)
    });
    let downloading =
        |it: &&PackageAgent| conditions(&fleet.site.agent(&it.name)).contains("downloading (50%)");
    assert_eq!(fleet.agents.iter().filter(downloading).count(), 1);
    drop(pause);

    let ended = fleet::watch(cli, FAMILY);
    ended.completed();
    assert_eq!(ended.rollout["total"]["converged"], 3, "{ended:#?}");
    fleet.assert_all_run(CANDIDATE);
    assert_eq!(fleet.downloads.requested(), ["new"; 3]);
    let events = history(cli, "agent-0");
    let mut steps = kinds(&events);
    steps.retain(|kind| kind.starts_with("package"));
    steps.sort_unstable();
    assert_eq!(steps, ["package installed", "package offered"]);
}

#[test]
fn a_wrong_hash_stops_at_the_canary_and_the_corrected_one_completes() {
    let fleet = Fleet::start(2);
    fleet.apply(CANDIDATE, "new", "old");
    let ended = fleet::roll_out(&fleet.site.cli, "canary");
    let error = fleet.assert_stopped_at_the_canary(&ended, &["new"]);
    assert!(error.contains("has another SHA-256"), "{error}");

    fleet.apply(CANDIDATE, "new", "new");
    fleet::roll_out(&fleet.site.cli, "canary").completed();
    fleet.assert_all_run(CANDIDATE);
}

#[test]
fn a_binary_that_does_not_start_stops_at_the_canary() {
    let fleet = Fleet::start(2);
    let ended = fleet.roll_out_script("exit 127");
    let error = fleet.assert_stopped_at_the_canary(&ended, &["script"]);
    assert!(error.contains("did not start: exit status 127"), "{error}");
}

#[test]
fn a_binary_that_stops_the_data_flow_is_replaced_by_the_earlier_package() {
    let fleet = Fleet::start(2);
    let ended = fleet.roll_out_script(&format!(
        "exec '{}' \"$@\" --set=exporters.otlphttp.endpoint=http://{}",
        programs().join("otelcol-candidate").display(),
        free_address()
    ));
    fleet.assert_stopped_at_the_canary(&ended, &["script", "old"]);
    assert_eq!(
        ended.rollout["causes"][0]["kind"],
        "REASON_KIND_FLOW_REGRESSION"
    );
}

#[test]
fn a_revision_that_needs_the_newer_collector_rolls_back_to_the_older_package_and_config() {
    let fleet = Fleet::start(2);
    let cli = &fleet.site.cli;
    // Stands for a collector that lacks something: it refuses any config with the exporter `otlphttp/newer`.
    let older = format!(
        "#!/bin/sh\nfor word; do ! grep -qs -- otlphttp/newer \"${{word#--config=}}\" || exit 1; done\nexec '{}' \"$@\"\n",
        programs().join("otelcol-test").display()
    );
    std::fs::write(fleet.downloads.directory.join("older"), older).unwrap();
    fleet.apply(COLLECTOR, "older", "older");
    fleet::roll_out(cli, "canary").completed();
    fleet.apply_with(CANDIDATE, "new", "new", "otlphttp/newer");
    fleet::roll_out(cli, "canary").completed();
    fleet.assert_all_run(CANDIDATE);

    fleet::ended(cli, &["rollout", "back", FAMILY, "--yes", "--wait"]).completed();
    fleet.assert_all_run(COLLECTOR);
    assert!(
        fleet
            .downloads
            .requested()
            .ends_with(&["older", "older"].map(String::from))
    );
}

#[test]
fn the_upstream_supervisor_gets_the_config_and_is_named_while_it_runs_another_version() {
    let site = Site::start();
    let _supervisor = site.connect("host", &[QUICK]);
    let apply = |version: &str| {
        let role = json!({"name": "agent", "selector": "*", "config": BASE, "collector": {"version": version}});
        site.store("host", &json!({"precedence": 1, "roles": [role]}));
    };
    apply(COLLECTOR);
    fleet::watch(&site.cli, &site.roll_out("host")).completed();
    site.until("host", "converged");

    apply(CANDIDATE);
    let preview = site.cli.ok(&["preview", "host"]);
    let warning = "1 agent (host) will get the config without collector 0.160.0";
    assert!(preview.contains(warning), "{preview}");
    site.roll_out("host");
    site.until("host", "drifted");
    let conditions = conditions(&site.agent("host"));
    assert!(
        conditions.contains("it reports 0.158.0 and does not accept packages"),
        "{conditions}"
    );
}
