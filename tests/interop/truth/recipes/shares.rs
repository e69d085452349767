//! The share of a real program's entries that become exactly one record with the right severity.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};

use super::hosts::Hosts;
use super::sink::{attribute, body, is_recent, service, severity};
use super::{ERROR, INFO, WARN, host_name};

const TARGET_PERCENT: usize = 95;
/// It includes compiling the Java and Go programs.
const RUN_TIME: Duration = Duration::from_secs(300);
/// How long the records of an entry may take.
const SETTLING: Duration = Duration::from_secs(20);

struct Entry {
    text: String,
    severity: u8,
}

/// Whether a record's body is this entry's text and nothing else.
type Fits = fn(&str, &str) -> bool;

/// Prints the share and the entries that missed, and holds it to the target.
fn score(
    hosts: &Hosts,
    what: &str,
    entries: &[Entry],
    is_from: impl Fn(&Value) -> bool,
    fits: Fits,
) {
    let began = Instant::now();
    let missed = eventually_blocking(RUN_TIME, what, || {
        let records = Vec::from_iter(hosts.sink.records().into_iter().filter(&is_from));
        let missed = Vec::from_iter(entries.iter().filter(|entry| {
            // A program may write the same text several times.
            let written = entries.iter().filter(|it| it.text == entry.text).count();
            let found = Vec::from_iter(records.iter().filter(|it| fits(body(it), &entry.text)));
            found.len() != written || found.iter().any(|it| severity(it) != entry.severity)
        }));
        holds(
            missed.is_empty() || began.elapsed() > SETTLING,
            missed.len(),
        )
        .map(|()| missed)
    });

    let (right, all) = (entries.len() - missed.len(), entries.len());
    println!("{what}: {right} of {all} entries are one record with the right severity");
    for entry in missed {
        println!("  missed: {:?}", entry.text);
    }
    assert!(all >= 8 && right * 100 >= all * TARGET_PERCENT, "{what}");
}

fn run(hosts: &mut Hosts, kind: &str, port: Option<u16>) {
    hosts.run(kind, port);
    let done = hosts.directory().join(format!("{kind}.done"));
    eventually_blocking(RUN_TIME, kind, || holds(done.exists(), &done));
}

/// Reads them from the server's JSON log.
fn postgresql_entries(directory: &Path) -> Vec<Entry> {
    let log = fs::read_to_string(directory.join("server.json")).unwrap();
    let entries = log.lines().map(|line| {
        let entry: Value = serde_json::from_str(line).unwrap();
        let [level, message] = ["error_severity", "message"].map(|it| entry[it].as_str().unwrap());
        let severity = match level {
            "LOG" | "INFO" => INFO,
            "NOTICE" => INFO + 1,
            "WARNING" => WARN,
            "ERROR" => ERROR,
            "FATAL" => 21,
            other => panic!("{other}"),
        };
        Entry {
            text: format!("{level}:  {}", message.replace('\n', "\n\t")),
            severity,
        }
    });
    entries.collect()
}

/// The prefix stands before the text, and the position of an error may follow it.
fn is_postgresql_message(body: &str, text: &str) -> bool {
    body.split_once(text).is_some_and(|(prefix, rest)| {
        let position = rest.strip_prefix(" at character ");
        !prefix.contains('\n')
            && (rest.is_empty() || position.is_some_and(|it| it.parse::<u32>().is_ok()))
    })
}

#[test]
fn postgresql_with_ten_prefixes() {
    let mut hosts = Hosts::start(&["web"]);
    let path = "--set=path=${env:VOLUME}/source/*.log";
    hosts.add_to_manifest("postgresql-logs", &[path]);
    hosts.add_to_manifest(
        "postgresql-logs",
        &[path, "--name=joined", "--set=details=join"],
    );
    hosts.roll_out_manifest();
    run(&mut hosts, "postgresql-prefixes", None);

    let entries = postgresql_entries(&hosts.directory());
    assert!(entries.len() > 90);
    score(
        &hosts,
        "PostgreSQL",
        &entries,
        |it| service(it) == "postgresql",
        is_postgresql_message,
    );

    let records = hosts.sink.records();
    let timed = records
        .iter()
        .filter(|it| service(it) == "postgresql" && body(it).ends_with("timed stock"));
    assert_eq!(timed.filter(|it| is_recent(it)).count(), 8);

    eventually_blocking(SETTLING, "each error with its detail and statement", || {
        let mut joined = hosts.sink.records();
        joined.retain(|it| service(it) == "joined" && body(it).contains("duplicate key"));
        let is_whole = |it: &Value| {
            severity(it) == ERROR
                && body(it).contains("DETAIL:  Key")
                && body(it).ends_with("(1),\n\t(1)")
        };
        holds(joined.len() == 10 && joined.iter().all(is_whole), joined)
    });
}

#[test]
fn rsyslog_on_its_defaults_in_another_zone() {
    let (mut hosts, port) = (Hosts::start(&["web"]), free_address().port());
    hosts.add(
        "syslog",
        &[
            &format!("listen=127.0.0.1:{port}"),
            "timezone=America/Chicago",
        ],
    );
    run(&mut hosts, "rsyslog", Some(port));

    let priorities = [
        ("debug", 5),
        ("info", 9),
        ("notice", 10),
        ("warning", 13),
        ("err", 17),
        ("crit", 18),
        ("alert", 19),
        ("emerg", 21),
    ];
    let sent = priorities.iter().flat_map(|it| [it; 5]).zip(10..);
    let entries = Vec::from_iter(sent.map(|((priority, severity), number)| Entry {
        text: format!("(entry {number} {priority})"),
        severity: *severity,
    }));
    score(&hosts, "rsyslog", &entries, is_recent, |body, text| {
        body.ends_with(text)
    });

    let record = hosts.sink.find("connect from unknown");
    assert_eq!(service(&record), "postfix/smtpd");
    assert_eq!(
        attribute(&record["resource"], "host.name"),
        host_name().split('.').next().unwrap()
    );
}

#[test]
fn stack_traces_in_pod_logs() {
    let mut hosts = Hosts::start(&["web"]);
    hosts.add("kubernetes-logs", &["directory=${env:VOLUME}/source/pods"]);
    run(&mut hosts, "traces", None);

    for language in ["java", "python", "go", "node"] {
        let files = hosts
            .directory()
            .join("entries")
            .join(language)
            .read_dir()
            .unwrap();
        let entries = Vec::from_iter(files.map(|file| {
            let path = file.unwrap().path();
            Entry {
                text: fs::read_to_string(&path).unwrap(),
                severity: path.extension().unwrap().to_str().unwrap().parse().unwrap(),
            }
        }));
        score(
            &hosts,
            language,
            &entries,
            |it| service(it) == language,
            |body, text| body.trim() == text.trim(),
        );
    }
}
