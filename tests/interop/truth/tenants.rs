//! Three teams share a collector, and one of them does what could harm the others.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::cli::Output;
use system_tests::cluster::Cluster;
use system_tests::wait::{eventually_blocking, holds};

use super::backend::{Backend, Fault};
use super::defaults::company::{Company, FAMILY, STOCK, Setup};
use super::ledger::{Record, Stream};
use super::sources::{Input, Source, Traffic};
use crate::fleet::{ARRIVAL, ROLLOUT};

/// Each has the namespace of its name, and a backend of its own. The first one misbehaves.
const TEAMS: [&str; 3] = ["orders", "pay", "search"];
const SIGNALS: [&str; 3] = ["logs", "traces", "metrics"];

#[derive(Clone, Copy, PartialEq)]
enum Workload {
    /// Reads pods' log files.
    DaemonSet,
    /// Gets all signals from other collectors.
    Gateway,
}

struct Shared {
    company: Company,
    workload: Workload,
    backends: [Arc<Backend>; 3],
}

impl Shared {
    /// Runs a family that grants the namespaces of these teams.
    fn start(mut company: Company, workload: Workload, granted: &[&str]) -> Self {
        let pods = company.site.home.directory("pods");
        let config = &mut company.config;
        config["receivers"]["file_log"] = json!({
            "include": [pods.join("*/*/*.log")],
            "include_file_path": true,
            "operators": [{"type": "container"}],
        });
        for signal in ["traces", "metrics"] {
            config["service"]["pipelines"][signal] =
                json!({"receivers": ["otlp"], "processors": ["batch"], "exporters": ["otlp_http"]});
        }
        let collector = "otelcol-test";
        company.connect("host", Setup { collector, ..STOCK });

        let backend = |team| {
            let key = uuid::Uuid::new_v4().to_string();
            let file = company.site.file("key", &key);
            let set = ["secrets", "set", team, "--for=127.0.0.1", "--owner", team];
            company
                .site
                .cli
                .ok(&[&set[..], &["--from-file", &file]].concat());
            Backend::start(team, vec![key], &company.runtime, company.ledger.clone())
        };
        let mut shared = Shared {
            backends: TEAMS.map(backend),
            company,
            workload,
        };
        shared.grant(granted);
        shared
    }

    fn grant(&mut self, teams: &[&str]) {
        // Some limits of a config are reached only with many teams.
        let idle = (0..100).map(|it| format!("idle{it}"));
        let all = teams.iter().map(|it| (*it).to_owned()).chain(idle);
        let grants = all.map(|it| (it.clone(), json!({"namespaces": [it]})));
        self.company.family["spec"]["roles"][0]["tenants"] =
            json!({"plan": "canary", "every": "1s", "grants": Value::from_iter(grants)});
        self.company.roll_out().completed();
    }

    fn add(&self, team: &str, recipe: &str, answers: &[&str], options: &[&str]) -> Output {
        let mut command = vec!["add", recipe, "--tenant", team, "--yes"];
        command.extend(answers.iter().flat_map(|it| ["--set", it]));
        command.extend(options);
        self.company.site.cli.run(&command)
    }

    fn add_live(&self, team: &str, recipe: &str, answers: &[&str]) {
        let added = self.add(team, recipe, answers, &[]);
        assert_eq!(added.code, 0, "{added:#?}");
    }

    /// Gives each of these teams its own backend.
    fn add_backends(&self, teams: &[&str]) {
        for backend in self.backends.iter().filter(|it| teams.contains(&it.name)) {
            let team = backend.name;
            let answers = [
                format!("endpoint=http://{}", backend.address),
                format!("secret={team}"),
                format!("header=x-{team}-key"),
            ];
            let answers = answers.each_ref().map(String::as_str);
            let added = self.add(team, "otlp-backend", &answers, &["--no-wait"]);
            assert_eq!(added.code, 0, "{added:#?}");
        }
        for team in teams {
            let tenant = format!("tenant/{team}");
            self.company.site.cli.ok(&["rollout", "watch", &tenant]);
        }
    }

    fn source(&self, team: &'static str, input: Input, traffic: Traffic) -> Source {
        let stream = Stream {
            name: team.to_owned(),
            ..Stream::default()
        };
        let runtime = self.company.runtime.handle().clone();
        Source::start(input, traffic, stream, self.company.ledger.clone(), runtime)
    }

    /// The team's logs, from the pod with this name.
    fn logs(&self, team: &'static str, pod: &str) -> Input {
        if self.workload == Workload::Gateway {
            return Input::Forwarded(self.company.hosts[0].supervisor.otlp, team, "logs");
        }
        let home = self.company.site.home.path();
        let directory = home.join(format!("pods/{team}_{pod}_0a1b2c/app"));
        std::fs::create_dir_all(&directory).unwrap();
        Input::PodFile(directory.join("0.log"))
    }

    fn start_sources(&mut self) {
        let to = self.company.hosts[0].supervisor.otlp;
        for team in TEAMS {
            let others = SIGNALS[1..]
                .iter()
                .filter(|_| self.workload == Workload::Gateway);
            let others = others.map(|signal| Input::Forwarded(to, team, signal));
            for input in others.chain([self.logs(team, "web")]) {
                let source = self.source(team, input, Traffic::steady(50));
                self.company.sources.push(source);
            }
        }
        self.company.until_delivered(300);
    }

    /// The accepted records of one team.
    fn records(&self, team: &str) -> Vec<Record> {
        let streams = self.company.ledger.streams();
        let own = streams.iter().filter(|it| it.name == team);
        let records = own.flat_map(|it| &it.records);
        records
            .filter(|it| it.accepted.is_some())
            .cloned()
            .collect()
    }

    /// Ends the sources, and waits until these backends have each record of the team once.
    fn assert_complete(&mut self, team: &str, backends: &[&str]) {
        self.company.sources.clear();
        let expected = BTreeSet::from_iter(backends);
        eventually_blocking(ARRIVAL, "every record of the team", || {
            let is_complete = |it: &Record| expected.iter().all(|name| it.backends.contains(name));
            let missing = self
                .records(team)
                .iter()
                .filter(|it| !is_complete(it))
                .count();
            holds(missing == 0, (team, missing))
        });

        let records = self.records(team);
        let repeated = |it: &&Record| BTreeSet::from_iter(&it.backends).len() < it.backends.len();
        let delay = |it: &Record| {
            it.arrivals
                .iter()
                .max()
                .unwrap()
                .saturating_sub(it.accepted.unwrap())
        };
        println!(
            "| {team}: 0 of {} lost, {} repeated, at most {:.1?} late",
            records.len(),
            records.iter().filter(repeated).count(),
            records.iter().map(delay).max().unwrap(),
        );
        assert_eq!(records.iter().filter(repeated).count(), 0);
    }

    fn assert_nothing_is_foreign(&self) {
        for team in TEAMS {
            let reached =
                BTreeSet::from_iter(self.records(team).into_iter().flat_map(|it| it.backends));
            assert!(
                reached.iter().all(|it| ["vendor", team].contains(it)),
                "{team}: {reached:?}"
            );
        }
    }

    fn tenant(&self, team: &str) -> Value {
        self.company.site.cli.json(&["tenants", "get", team])
    }
}

fn assert_refusals(shared: &Shared) {
    let backend = "endpoint=http://127.0.0.1:1";
    let cases: [(&str, &[&str]); 6] = [
        ("parse-regex", &["regex=(?P<a>(?:.?){900}x)"]),
        ("set-attribute", &["key=k8s.namespace.name", "value=pay"]),
        ("log-file", &["path=/var/log/pods/pay_*/*/*.log"]),
        ("otlp-backend", &[backend, "key_env=VENDOR_KEY"]),
        ("otlp-backend", &[backend, "secret=pay"]),
        (
            "otlp-backend",
            &[
                "endpoint=http://127.0.0.1:1/${env:VENDOR_KEY}",
                "secret=orders",
            ],
        ),
    ];
    for (recipe, answers) in cases {
        let added = shared.add("orders", recipe, answers, &["--name=other"]);
        println!("| refused: {}", added.stderr.trim());
        assert!(
            added.code != 0 && shared.tenant("orders")["tenant"]["latest"] == 1,
            "{added:#?}"
        );
    }
}

fn one_team_misbehaves(workload: Workload) {
    let mut shared = Shared::start(Company::new(), workload, &TEAMS);
    shared.add_backends(&TEAMS);
    shared.start_sources();
    assert_refusals(&shared);

    let reversed = shared.add("orders", "drop-text", &["text=bought"], &[]);
    println!(
        "| reversed: {}",
        shared.tenant("orders")["tenant"]["summary"]
    );
    assert_ne!(reversed.code, 0, "{reversed:#?}");

    // The slowest regex that is allowed, on the longest records that it reads.
    shared.add_live("orders", "parse-regex", &["regex=(?P<a>(?:.?){120}\\x00)"]);
    shared.backends[0].set(Some(Fault::Unavailable));
    let long = |padding| Traffic {
        padding,
        ..Traffic::steady(50)
    };
    let heavy = [("slow", 4_000), ("large", 12_000)]
        .map(|(pod, padding)| shared.source("orders", shared.logs("orders", pod), long(padding)));
    eventually_blocking(ROLLOUT, "the overflow of the dead backend's queue", || {
        let shown = shared.tenant("orders");
        holds(
            shown["balances"].to_string().contains("\"failed\":") && failed(&shown) > 0.0,
            shown,
        )
    });
    drop(heavy);
    println!(
        "{}",
        shared.company.site.cli.ok(&["tenants", "get", "orders"])
    );

    // Another team's change restarts the collector while that queue is full.
    shared.add_live("pay", "set-attribute", &["key=cost.centre", "value=7"]);
    for team in &TEAMS[1..] {
        assert_eq!(failed(&shared.tenant(team)), 0.0);
        shared.assert_complete(team, &["vendor", team]);
    }
    shared.assert_nothing_is_foreign();
}

fn failed(tenant: &Value) -> f64 {
    let balances = tenant["balances"].as_array().unwrap().iter();
    balances.map(|it| it["failed"].as_f64().unwrap()).sum()
}

#[test]
fn a_team_harms_no_other_on_a_daemonset() {
    one_team_misbehaves(Workload::DaemonSet);
}

#[test]
fn a_team_harms_no_other_on_a_gateway() {
    one_team_misbehaves(Workload::Gateway);
}

#[test]
fn granting_a_namespace_and_taking_it_back_loses_and_repeats_nothing() {
    let mut shared = Shared::start(Company::new(), Workload::DaemonSet, &["pay"]);
    shared.start_sources();

    shared.grant(&["pay", "orders"]);
    shared.add_backends(&["orders"]);
    shared.grant(&["pay"]);
    let taken_back = shared.company.ledger.now();
    sleep(Duration::from_secs(3));

    for team in TEAMS {
        shared.assert_complete(team, &["vendor"]);
    }
    let records = shared.records("orders");
    let own = records.iter().filter(|it| it.backends.contains(&"orders"));
    assert!(own.map(|it| it.accepted.unwrap()).max().unwrap() < taken_back);
    assert_eq!(
        shared.tenant("orders")["tenant"]["state"],
        "TENANT_STATE_NOT_GRANTED"
    );
}

#[test]
fn no_backend_gets_an_address_that_a_step_has_decoded() {
    let mut shared = Shared::start(Company::new(), Workload::Gateway, &TEAMS);
    shared.company.mask("canary").completed();
    let added = shared.add("orders", "parse-json", &[], &["--no-wait"]);
    assert_eq!(added.code, 0, "{added:#?}");
    shared.add_backends(&TEAMS);

    let escaped = Input::Escaped(shared.company.hosts[0].supervisor.otlp, "orders");
    let source = shared.source("orders", escaped, Traffic::steady(50));
    shared.company.sources.push(source);
    shared.start_sources();
    shared.company.until_delivered(5_000);
    let leaks = eventually_blocking(ROLLOUT, "the verdict", || {
        let leaks = shared.company.site.cli.run(&["leaks"]);
        holds(leaks.code == 0, &leaks).map(|()| leaks)
    });
    println!("{}", leaks.stdout);

    for team in TEAMS {
        shared.assert_complete(team, &["vendor", team]);
    }
    assert_eq!(shared.company.count(|it| it.exposed), 0);
}

#[test]
fn totals_by_team_match_the_backend_after_a_failover() {
    let (cluster, mut company) = (Cluster::start(&[], &[]), Company::new());
    company.site.move_to(&cluster);
    let mut shared = Shared::start(company, Workload::Gateway, &TEAMS);
    shared.start_sources();

    // It drops every tenth log, and restarts the collector.
    shared.add_live("orders", "drop-text", &["text=customer"]);
    // One of the nodes leads the agent's partition. Each is back, and has had exports, before the next one dies.
    for node in cluster.described().nodes {
        sleep(Duration::from_secs(40));
        cluster.kill(node.pid);
        shared
            .company
            .site
            .cli
            .ok(&["cluster", "status", "--wait=2m"]);
    }
    sleep(Duration::from_secs(25));
    shared.assert_complete("pay", &["vendor"]);

    let cli = &shared.company.site.cli;
    let errors = eventually_blocking(ARRIVAL, "totals within 2%", || {
        let volume = cli.json(&["flows", "--by=team", "--since=30d"]);
        let errors = TEAMS.map(|team| {
            let rows = volume["rows"].as_array().unwrap().iter();
            let rows = rows.filter(|it| it["team"] == team && it["family"] == FAMILY);
            let said: f64 = rows.map(|it| it["records"].as_f64().unwrap()).sum();
            let arrived = shared
                .records(team)
                .iter()
                .filter(|it| !it.arrivals.is_empty())
                .count();
            said / arrived as f64 - 1.0
        });
        holds(errors.iter().all(|it| it.abs() <= 0.02), errors).map(|()| errors)
    });
    println!("| off by {errors:.4?}\n{}", cli.ok(&["flows", "--by=team"]));
    cluster.stop();
}
