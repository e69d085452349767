//! What holds for every log recipe. One host runs them all, and each gets the same messages in its own format.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use system_tests::server::free_address;
use system_tests::wait::{eventually_blocking, holds};

use super::hosts::Hosts;
use super::sink::{attribute, body, is_recent, millis, service, severity};
use super::{ERROR, INFO, WARN, append, host_name};
use crate::fleet::ARRIVAL;
use crate::peers::source;

const ADDRESS: &str = "jane.doe@example.com";
/// The time that every line states, 2026-03-05T06:07:08Z.
const TIME_MS: u64 = 1_772_690_828_000;
const POD_LOG: &str = "pods/shop_cart-0_0a1b/cart/0.log";

struct Source {
    recipe: &'static str,
    service: &'static str,
    /// The question that asks for `file`.
    key: &'static str,
    /// Below the directory of the sources. Empty for syslog.
    file: &'static str,
    /// Writes a message with a level.
    format: fn(Level, &str) -> String,
}

#[derive(Clone, Copy)]
struct Level {
    number: u8,
    name: &'static str,
    priority: u8,
    status: u16,
}

const LEVELS: [Level; 3] = [
    Level {
        number: INFO,
        name: "INFO",
        priority: 6,
        status: 200,
    },
    Level {
        number: WARN,
        name: "WARN",
        priority: 4,
        status: 404,
    },
    Level {
        number: ERROR,
        name: "ERROR",
        priority: 3,
        status: 500,
    },
];

const SOURCES: [Source; 9] = [
    Source {
        recipe: "log-file",
        service: "app",
        key: "path",
        file: "app.log",
        format: |level, text| format!("2026-03-05 06:07:08,000 {} {text}", level.name),
    },
    Source {
        recipe: "multiline-log-file",
        service: "multiline-app",
        key: "path",
        file: "catalina.out",
        format: |level, text| format!("05-Mar-2026 06:07:08.000 {} [main] {text}", level.name),
    },
    Source {
        recipe: "json-log-file",
        service: "json-app",
        key: "path",
        file: "app.json",
        // As PHP does, it escapes slashes.
        format: |level, text| {
            json!({"time": TIME_MS, "level": level.name, "msg": text})
                .to_string()
                .replace('/', r"\/")
        },
    },
    Source {
        recipe: "nginx-logs",
        service: "nginx",
        key: "access_log",
        file: "access.log",
        format: |level, text| {
            format!(
                r#"192.0.2.1 - - [05/Mar/2026:11:37:08 +0530] "GET / HTTP/1.1" {} 5 "-" "{text}""#,
                level.status
            )
        },
    },
    Source {
        recipe: "nginx-logs",
        service: "nginx",
        key: "error_log",
        file: "error.log",
        format: |level, text| {
            format!(
                "2026/03/05 06:07:08 [{}] 7#7: {text}",
                level.name.to_lowercase()
            )
        },
    },
    Source {
        recipe: "postgresql-logs",
        service: "postgresql",
        key: "path",
        file: "postgresql.log",
        format: |level, text| {
            format!(
                "2026-03-05 07:07:08.000 CET [7] {}:  {text}",
                level.name.replace("WARN", "WARNING")
            )
        },
    },
    Source {
        recipe: "kubernetes-logs",
        service: "cart",
        key: "directory",
        file: POD_LOG,
        format: |level, text| format!("{} {text}", level.name),
    },
    Source {
        recipe: "journald",
        service: "shop",
        key: "directory",
        file: "feed",
        format: |level, text| format!("<{}>{text}", level.priority),
    },
    Source {
        recipe: "syslog",
        service: "shop",
        key: "listen",
        file: "",
        format: |level, text| {
            format!(
                "<{}>1 2026-03-05T06:07:08Z sender shop 7 - - {text}",
                8 + level.priority
            )
        },
    },
];

struct Rig {
    hosts: Hosts,
    directory: PathBuf,
    syslog: SocketAddr,
}

impl Source {
    /// Tells the messages of this source from those of the others.
    fn tag(&self, what: &str) -> String {
        format!("({} {} {what})", self.recipe, self.key)
    }

    fn rotates(&self) -> bool {
        !["journald", "syslog"].contains(&self.recipe)
    }
}

impl Rig {
    /// Each file has a line and rotated files already.
    fn start(mut hosts: Hosts) -> Self {
        let (directory, syslog) = (hosts.directory(), free_address());
        append(&directory.join("feed"), "");
        hosts.run("journald-feed", None);
        let rig = Rig {
            hosts,
            directory,
            syslog,
        };

        for round in 0..3 {
            for source in SOURCES.iter().filter(|it| it.rotates()) {
                rig.log(source, LEVELS[0], &source.tag(&format!("old {round}")));
                if round < 2 {
                    rig.rotate(source, round);
                }
            }
        }

        let recipes = BTreeSet::from_iter(SOURCES.map(|it| it.recipe));
        let logs = formats::recipe::built_in()
            .iter()
            .filter(|it| it.category.as_str() == "logs");
        assert_eq!(recipes, logs.map(|it| it.id.as_str()).collect());
        for recipe in recipes {
            let answers = Vec::from_iter(
                SOURCES
                    .iter()
                    .filter(|it| it.recipe == recipe)
                    .flat_map(|it| rig.answers(it)),
            );
            rig.hosts
                .add_to_manifest(recipe, &Vec::from_iter(answers.iter().map(String::as_str)));
        }
        rig
    }

    fn answers(&self, source: &Source) -> Vec<String> {
        let place = match source.recipe {
            "syslog" => {
                return vec![
                    format!("--set=listen={}", self.syslog),
                    "--set=transport=tcp".to_owned(),
                ];
            }
            "journald" => "journal",
            "kubernetes-logs" => "pods",
            // This also matches the compressed files.
            "log-file" => "app.log*",
            _ => source.file,
        };
        vec![format!(
            "--set={}=${{env:VOLUME}}/source/{place}",
            source.key
        )]
    }

    fn log(&self, source: &Source, level: Level, text: &str) {
        self.write(source, &(source.format)(level, text));
    }

    fn write(&self, source: &Source, line: &str) {
        let path = self.directory.join(source.file);
        match source.recipe {
            "syslog" => writeln!(TcpStream::connect(self.syslog).unwrap(), "{line}").unwrap(),
            "kubernetes-logs" => append(&path, &as_containerd(line)),
            _ => append(&path, &format!("{line}\n")),
        }
    }

    /// As the kubelet, or as logrotate with the settings of Debian's packages.
    fn rotate(&self, source: &Source, round: u8) {
        let path = self.directory.join(source.file);
        let method = match source.recipe {
            "kubernetes-logs" => {
                return std::fs::rename(
                    &path,
                    path.with_extension(format!("log.20260305-06070{round}")),
                )
                .unwrap();
            }
            "postgresql-logs" => "copytruncate",
            "json-log-file" => &format!("dateext\ndateformat -2026030{round}"),
            _ => "create",
        };
        logrotate(&path, method);
    }

    /// Waits until each tag has arrived. Returns all records.
    fn wait_for(&self, tags: &[String]) -> Vec<Value> {
        eventually_blocking(ARRIVAL, "a record for each line", || {
            let records = self.hosts.sink.records();
            let missing = Vec::from_iter(tags.iter().filter(|it| with(&records, it).is_empty()));
            holds(missing.is_empty(), missing).map(|()| records)
        })
    }
}

/// It cuts a line every 16 KiB.
fn as_containerd(line: &str) -> String {
    let parts = Vec::from_iter(line.as_bytes().chunks(16 << 10));
    let lines = parts.iter().enumerate().map(|(at, part)| {
        let tag = if at + 1 == parts.len() { 'F' } else { 'P' };
        format!(
            "2026-03-05T06:07:08.000000000Z stdout {tag} {}\n",
            str::from_utf8(part).unwrap()
        )
    });
    lines.collect()
}

fn logrotate(path: &Path, method: &str) {
    let settings = tempfile::NamedTempFile::new().unwrap();
    let rule = format!(
        "{} {{\nrotate 5\ncompress\ndelaycompress\n{method}\n}}\n",
        path.display()
    );
    std::fs::write(&settings, rule).unwrap();

    let mut command = Command::new("logrotate");
    command.env(
        "PATH",
        format!("{}:/usr/sbin", std::env::var("PATH").unwrap()),
    );
    let output = command
        .args(["--force", "--state=/dev/null"])
        .arg(settings.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn with<'a>(records: &'a [Value], tag: &str) -> Vec<&'a Value> {
    records.iter().filter(|it| body(it).contains(tag)).collect()
}

fn only<'a>(records: &'a [Value], tag: &str) -> &'a Value {
    let found = with(records, tag);
    assert_eq!(found.len(), 1, "{tag}");
    found[0]
}

fn tags(sources: &[&Source], all: &[&str]) -> Vec<String> {
    sources
        .iter()
        .flat_map(|source| all.iter().map(|it| source.tag(it)))
        .collect()
}

fn assert_origin(source: &Source, record: &Value) {
    let (key, expected) = match source.recipe {
        "kubernetes-logs" => ("k8s.pod.name", "cart-0".to_owned()),
        "syslog" => ("host.name", "sender".to_owned()),
        _ => ("host.name", host_name()),
    };
    assert_eq!(attribute(&record["resource"], key), &expected);
    assert_eq!(service(record), source.service);
}

#[test]
fn each_record_is_usable_masked_and_read_once_across_a_rotation() {
    let mut rig = Rig::start(Hosts::with_timeout(&["web"], 25));
    rig.hosts.roll_out_manifest();
    let overlay = source().join("../../deploy/overlays/personal-data.yaml");
    rig.hosts
        .site
        .cli
        .ok(&["apply", "-f", overlay.to_str().unwrap()]);
    rig.hosts.roll_out("overlay/personal-data");

    // In a pod's log, the address straddles the runtime's last cut.
    let padding = "x ".repeat((32 << 10) - 8);
    for source in &SOURCES {
        for level in LEVELS {
            rig.log(source, level, &source.tag(level.name));
        }
        rig.write(
            source,
            &format!("no error, and no format {}", source.tag("unfit")),
        );
        rig.log(
            source,
            LEVELS[1],
            &format!("\x1b[32m{ADDRESS}\x1b[0m {}", source.tag("coloured")),
        );
        rig.log(
            source,
            LEVELS[1],
            &format!("{padding}{ADDRESS} {}", source.tag("long")),
        );
    }
    let records = rig.wait_for(&tags(
        &SOURCES.each_ref(),
        &["INFO", "WARN", "ERROR", "unfit", "coloured", "long"],
    ));

    for source in &SOURCES {
        let planted = [("coloured", WARN), ("long", WARN)];
        for (what, number) in LEVELS
            .map(|it| (it.name, it.number))
            .into_iter()
            .chain(planted)
        {
            let record = only(&records, &source.tag(what));
            assert_origin(source, record);
            assert_eq!(severity(record), number, "{}", source.tag(what));
            match source.recipe {
                "journald" => assert!(is_recent(record), "{record}"),
                _ => assert_eq!(
                    millis(record, "timeUnixNano"),
                    TIME_MS,
                    "{}",
                    source.tag(what)
                ),
            }
        }
        for (what, _) in planted {
            let text = body(only(&records, &source.tag(what)));
            assert!(
                text.contains("****") && (what != "long" || text.contains(&padding)),
                "{}",
                source.tag(what)
            );
        }

        // The journal gives every entry a priority.
        let unfit = only(&records, &source.tag("unfit"));
        assert_eq!(
            body(unfit),
            format!("no error, and no format {}", source.tag("unfit"))
        );
        assert_eq!(
            severity(unfit),
            if source.recipe == "journald" { INFO } else { 0 },
            "{unfit}"
        );
        assert!(!service(unfit).is_empty(), "{unfit}");
    }

    assert_rotation_loses_nothing(&mut rig);
}

/// Rotates each file while the collector is down. Each source has logged six records before.
fn assert_rotation_loses_nothing(rig: &mut Rig) {
    let files = Vec::from_iter(SOURCES.iter().filter(|it| it.rotates()));
    let moments = [
        "before the stop",
        "before the rotation",
        "after the rotation",
        "after the start",
    ];
    let log = |rig: &Rig, moment: &str| {
        files
            .iter()
            .for_each(|it| rig.log(it, LEVELS[0], &it.tag(moment)))
    };
    log(rig, moments[0]);
    rig.hosts.pods[0].supervisor.stop();
    log(rig, moments[1]);
    files.iter().for_each(|it| rig.rotate(it, 2));
    log(rig, moments[2]);
    rig.hosts.pods[0].resume();
    rig.wait_for(&tags(&files, &moments[..3]));
    log(rig, moments[3]);

    let records = rig.wait_for(&tags(&files, &moments));
    for tag in tags(&files, &[&moments[..], &["INFO", "long"]].concat()) {
        only(&records, &tag);
    }
    let from_sources = records.iter().filter(|it| {
        SOURCES
            .iter()
            .any(|source| source.rotates() && source.service == service(it))
    });
    assert_eq!(
        from_sources.count(),
        files.len() * 10,
        "an old or compressed file was read"
    );
    assert!(!json!(records).to_string().contains("example.com"));
    assert_eq!(rig.hosts.complaints(), [""; 0]);
}

#[test]
fn each_filter_drops_from_each_source_and_keeps_errors() {
    let rig = Rig::start(Hosts::with_timeout(&["web"], 12));
    rig.hosts
        .add_to_manifest("drop-logs", &["--set=below=WARN"]);
    rig.hosts
        .add_to_manifest("drop-text", &["--set=text=GET /healthz"]);
    rig.hosts.roll_out_manifest();

    let [info, warn, error] = LEVELS;
    for source in &SOURCES {
        let probe = |what: &str| format!("GET /healthz {}", source.tag(what));
        rig.log(source, info, &source.tag("low"));
        rig.log(source, warn, &probe("probe"));
        rig.write(source, &probe("unfit probe"));
        rig.log(source, warn, &source.tag("warning"));
        rig.log(source, error, &probe("failed probe"));
    }

    // A source holds an error back longest, so the other lines have been filtered when it arrives.
    let all = SOURCES.each_ref();
    let records = rig.wait_for(&tags(&all, &["warning", "failed probe"]));
    for tag in tags(&all, &["low", "probe", "unfit probe"]) {
        assert!(with(&records, &tag).is_empty(), "{tag}");
    }
}
