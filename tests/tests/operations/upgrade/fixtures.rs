//! What each release has stored opens, whole. `tests/fixtures/record` made the archives with that release's binary.

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::Value;
use system_tests::cli::Cli;
use system_tests::states::StateName;

use super::*;

use super::storage;

const IN_FORMAT_2: [&str; 4] = ["97fe0a18", "fadbeff9", "a340e228", "fe1f2a65"];
const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures");

/// Each list command, the key of its items, and their fields that neither time nor a restore changes.
const LISTS: [(&str, &str, &[&str]); 5] = [
    (
        "agents",
        "agents",
        &[
            "uid",
            "name",
            "family",
            "role",
            "revision",
            "delivery_hash",
            "labels",
        ],
    ),
    (
        "families",
        "families",
        &[
            "name",
            "owner",
            "precedence",
            "stable",
            "latest",
            "roles",
            "owned",
        ],
    ),
    (
        "rollout",
        "rollouts",
        &["id", "from", "to", "state", "actor", "total", "ended_ms"],
    ),
    ("plans", "plans", &["name", "hash"]),
    (
        "audit",
        "entries",
        &["group", "seq", "hash", "action", "object"],
    ),
];

/// The hash of the built-in plan `urgent` before 0.6.0 shortened its soaks, and since. It is not stored.
const URGENT_PLAN: [&str; 2] = [
    "2b80769dee54e7816f3066be26490967fed01feb8e71c83a569926bc9add90ef",
    "21fa3c502743324169d79b833c30fb5e10ff349795eb6c137270fa9ebd84901b",
];

/// A stopped server, and the unpacked fixture of this commit.
fn unpack(commit: &str) -> (Server, tempfile::TempDir) {
    let fixture = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.args([
        "--no-same-owner",
        "-xzf",
        &format!("{FIXTURES}/{commit}.tar.gz"),
    ]);
    assert!(tar.current_dir(&fixture).status().unwrap().success());
    let mut server = Server::start(&["--package-hosts=packages.example", "--keep-evidence=36500d"]);
    server.stop();
    std::fs::remove_dir_all(&server.data).unwrap();
    (server, fixture)
}

fn assert_whole(cli: &Cli, lists: &Path) {
    for (noun, key, fields) in LISTS {
        let items = |list: Value| -> Vec<Vec<Value>> {
            // The oldest recordings have a rollout's state only as text.
            let value = |item: &Value, field: &str| match &item[field] {
                Value::Null if field == "state" => Value::from(item.state_name()),
                value => value.clone(),
            };
            let fields = |item: &Value| fields.iter().map(|field| value(item, field)).collect();
            list[key].as_array().unwrap().iter().map(fields).collect()
        };
        let mut recorded = items(recorded(lists, noun));
        // A backup cannot hold the audit event of its own completion.
        recorded.retain(|item| !item.contains(&"cluster.backup".into()));
        assert!(!recorded.is_empty() && !recorded.concat().contains(&Value::Null));
        let limit: &[&str] = if noun == "audit" {
            &["--limit=500"]
        } else {
            &[]
        };
        let now = items(cli.json(&[&[noun, "list"], limit].concat()));
        for mut item in recorded {
            if noun == "plans" && item == ["urgent", URGENT_PLAN[0]] {
                item[1] = URGENT_PLAN[1].into();
            }
            assert!(now.contains(&item), "{noun}: {item:?} is not in {now:?}");
        }
    }
    cli.ok(&["audit", "verify"]);
    assert_unchanged(cli, "family.yaml");
    if lists.join("durable.json").exists() {
        assert_durable_is_kept(cli, &recorded(lists, "durable"));
        assert_evidence_is_kept(cli, &recorded(lists, "leaks"));
    }
    if lists.join("apps.json").exists() {
        assert_addons_are_kept(cli, &recorded(lists, "apps"));
    }
}

fn recorded(lists: &Path, name: &str) -> Value {
    serde_json::from_slice(&std::fs::read(lists.join(format!("{name}.json"))).unwrap()).unwrap()
}

/// The generated file is part of the stored text, whatever `durability` generates now.
fn assert_durable_is_kept(cli: &Cli, recorded: &Value) {
    let now = cli.json(&["families", "get", "durable"]);
    for field in [
        "/hash",
        "/roles/0/delivery_hash",
        "/roles/0/config",
        "/roles/1/delivery_hash",
        "/roles/1/config",
    ] {
        let [now, recorded] = [&now, recorded].map(|it| it["revision"].pointer(field).unwrap());
        assert_eq!(now, recorded, "{field}");
    }
}

fn assert_addons_are_kept(cli: &Cli, recorded: &Value) {
    let now = cli.json(&["families", "get", "apps"]);
    for field in [
        "/hash",
        "/roles/0/delivery_hash",
        "/roles/0/config",
        "/roles/0/addons",
    ] {
        let [now, recorded] = [&now, recorded].map(|it| it["revision"].pointer(field).unwrap());
        assert_eq!(now, recorded, "{field}");
    }

    for (selector, has_addon) in [("role = web", true), ("role = db", false)] {
        let listed = cli.json(&["agents", "list", "-l", selector]);
        let agent = cli.json(&[
            "agents",
            "get",
            listed["agents"][0]["uid"].as_str().unwrap(),
        ]);
        let config = agent["effective"][0]["body"].as_str().unwrap();
        assert_eq!(config.contains("otlp/traces"), has_addon, "{config}");
    }
}

/// The agents went on counting after the report was recorded, so its totals are lower bounds.
fn assert_evidence_is_kept(cli: &Cli, recorded: &Value) {
    let output = cli.run(&["leaks", "--since", "2026-01-01", "-o", "json"]);
    assert_eq!(output.code, 9, "{output:#?}");
    let now: Value = serde_json::from_str(&output.stdout).unwrap();
    let both = [&now, recorded].map(|it| &it["overlays"][0]);
    for field in [
        "/total/examined",
        "/total/matched",
        "/period/leaked",
        "/period/last_match_ms",
    ] {
        let [now, recorded] = both.map(|it| it.pointer(field).unwrap().as_u64().unwrap());
        assert!(
            (1..=now).contains(&recorded),
            "{field}: {now} after {recorded}"
        );
    }
    let [now, recorded] = both.map(|it| {
        let agents = it["agents"].as_array().unwrap().iter();
        BTreeSet::from_iter(
            agents
                .filter(|it| it["matched"] != 0)
                .map(|it| it["uid"].as_str()),
        )
    });
    assert_eq!((now.len(), now), (3, recorded));
}

fn assert_unchanged(cli: &Cli, manifest: &str) {
    let applied = cli.apply(&Path::new(FIXTURES).join(manifest));
    let results = applied["results"].as_array().unwrap();
    assert!(
        results.iter().all(|it| it["change"] == "unchanged"),
        "{applied}"
    );
}

fn assert_certificate_verifies(server: &Server) {
    let cli = server.cli();
    let certificate = cli.ok(&["rollout", "certificate", "logs", "-o", "json"]);
    let [certificate, key] = [
        server.write("certificate.json", &certificate),
        server.write("key.pem", &cli.ok(&["rollout", "signing-key"])),
    ];
    let [certificate, key] = [&certificate, &key].map(|path| path.to_str().unwrap());
    cli.ok(&["rollout", "verify", certificate, "--key", key]);
}

/// Starts the server, and again once its revisions are in format 2. They must read as they did in format 1.
fn migrate(server: &mut Server, commit: &str) {
    if IN_FORMAT_2.contains(&commit) {
        return server.again();
    }
    let copy = Server::start(&["--keep-storage-format"]);
    let before = storage::revisions(&on_copy_of(copy, &server.data).cli());
    server.again();
    storage::await_migration(|| server.log());
    server.kill_and_restart();
    assert!(!before.is_empty() && storage::revisions(&server.cli()) == before);
}

fn on_copy_of(mut server: Server, data: &Path) -> Server {
    server.stop();
    std::fs::remove_dir_all(&server.data).unwrap();
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([data, &server.data])
        .status();
    assert!(copied.unwrap().success());
    server.again();
    server
}

fn opened(commit: &str) -> Server {
    let (mut server, fixture) = unpack(commit);
    std::fs::rename(fixture.path().join("data"), &server.data).unwrap();
    migrate(&mut server, commit);
    assert_whole(&server.cli(), &fixture.path().join("single"));
    server
}

fn restored(commit: &str, name: &str) -> Server {
    let (mut server, fixture) = unpack(commit);
    let backup = fixture.path().join(format!("{name}.bak"));
    let [backup, data] = [&backup, &server.data].map(|path| path.to_str().unwrap());
    server.cli().ok(&["restore", backup, "--data-dir", data]);
    migrate(&mut server, commit);
    assert_whole(&server.cli(), &fixture.path().join(name));
    server
}

#[test]
fn the_data_and_the_backup_of_66291bb_open() {
    opened("66291bb");
    restored("66291bb", "single");
}

#[test]
fn the_data_and_the_backups_of_4d866a5_open_with_their_certificates() {
    assert_certificate_verifies(&opened("4d866a5"));
    assert_certificate_verifies(&restored("4d866a5", "single"));
    assert_certificate_verifies(&restored("4d866a5", "regions"));
}

#[test]
fn the_data_and_the_backups_of_5798b93_open_with_their_overlays_policies_variables_and_packages() {
    let commit = "5798b93";
    for server in [
        opened(commit),
        restored(commit, "single"),
        restored(commit, "regions"),
    ] {
        assert_certificate_verifies(&server);
        let cli = server.cli();
        assert_unchanged(&cli, "sites.yaml");
        let config = cli.ok(&["families", "get", "sites", "--config", "-o", "wide"]);
        assert!(config.contains("batch/second"), "{config}");
        cli.ok(&["rollout", "certificate", "overlay/second-batch"]);
    }
}

#[test]
fn the_data_and_the_backups_of_4b617ce7_open_with_their_patterns_exceptions_and_shared_configs() {
    let commit = "4b617ce7";
    for server in [
        opened(commit),
        restored(commit, "single"),
        restored(commit, "regions"),
    ] {
        assert_certificate_verifies(&server);
        let cli = server.cli();
        assert_unchanged(&cli, "sites.yaml");
        assert_unchanged(&cli, "pods.yaml");
        let certificate = cli.ok(&["rollout", "certificate", "overlay/personal-data"]);
        assert!(certificate.contains("employee-id"), "{certificate}");
        let leaks = cli.run(&["leaks"]).stdout;
        assert!(
            leaks.contains("80 times") && leaks.contains("--refresh-patterns"),
            "{leaks}"
        );
        let overlay = cli.ok(&["overlays", "export", "personal-data"]);
        assert!(overlay.contains("masked upstream"), "{overlay}");
        assert_pods_have_their_own_configs(&cli);
    }
}

#[test]
fn the_data_and_the_backups_of_97fe0a18_open_in_format_2() {
    let commit = "97fe0a18";
    for server in [
        opened(commit),
        restored(commit, "single"),
        restored(commit, "regions"),
    ] {
        assert_certificate_verifies(&server);
        let cli = server.cli();
        assert_unchanged(&cli, "sites.yaml");
        assert_unchanged(&cli, "pods.yaml");
        assert_pods_have_their_own_configs(&cli);
    }
}

#[test]
fn the_data_and_the_backups_of_fadbeff9_open_with_their_evidence_and_durable_configs() {
    let commit = "fadbeff9";
    for server in [
        opened(commit),
        restored(commit, "single"),
        restored(commit, "regions"),
    ] {
        assert_certificate_verifies(&server);
        let cli = server.cli();
        assert_unchanged(&cli, "sites.yaml");
        assert_unchanged(&cli, "pods.yaml");
        assert_pods_have_their_own_configs(&cli);
        assert_durable_is_named_and_repaired(&cli);
    }
}

#[test]
fn the_data_and_the_backups_of_a340e228_open_with_their_addons_and_kafka_batches() {
    let commit = "a340e228";
    for server in [
        opened(commit),
        restored(commit, "single"),
        restored(commit, "regions"),
    ] {
        assert_certificate_verifies(&server);
        let cli = server.cli();
        for manifest in ["sites.yaml", "pods.yaml", "durable.yaml", "addons.yaml"] {
            assert_unchanged(&cli, manifest);
        }
        assert_pods_have_their_own_configs(&cli);
        assert_only_kafka_is_named_and_repaired(&cli);
    }
}

#[test]
fn the_data_and_the_backups_of_fe1f2a65_open_with_every_manifest_unchanged() {
    let commit = "fe1f2a65";
    for server in [
        opened(commit),
        restored(commit, "single"),
        restored(commit, "regions"),
    ] {
        assert_certificate_verifies(&server);
        let cli = server.cli();
        for manifest in ["sites", "pods", "durable", "addons", "options"] {
            assert_unchanged(&cli, &format!("{manifest}.yaml"));
        }
        assert_pods_have_their_own_configs(&cli);
    }
}

#[test]
fn one_command_brings_the_families_of_fe1f2a65_to_the_defaults() {
    let server = opened("fe1f2a65");
    let cli = server.cli();
    let stable_has_queues = || {
        let stable = cli.json(&["families", "get", "logs"])["family"]["stable"].to_string();
        let stable = cli.json(&["families", "get", "logs", "--revision", &stable]);
        stable["revision"]["durability_directory"] != ""
    };
    let status = cli.ok(&["status"]);
    assert!(
        status.contains("5 families lack the defaults")
            && status.contains("(muster families update-defaults)"),
        "{status}"
    );
    assert!(!stable_has_queues());

    // Its agents are gone, so none could be a canary.
    cli.ok(&["agents", "forget", "-l", "*", "--yes"]);
    cli.ok(&[
        "families",
        "update-defaults",
        "--plan=quick",
        "--yes",
        "--wait",
    ]);
    let status = cli.ok(&["status"]);
    assert!(
        !status.contains("the defaults") && stable_has_queues(),
        "{status}"
    );
    for manifest in ["family", "sites", "pods", "durable", "addons"] {
        assert_unchanged(&cli, &format!("{manifest}.yaml"));
    }

    // A return to the revision that 0.6.0 stored keeps them.
    let stored = std::fs::read_to_string(format!("{FIXTURES}/family.yaml")).unwrap();
    cli.apply(&server.write("edited.yaml", &stored.replace("4318", "4319")));
    cli.ok(&[
        "rollout",
        "start",
        "logs",
        "--plan=quick",
        "--without-agents",
        "--yes",
        "--wait",
    ]);
    cli.ok(&["rollout", "back", "logs", "1", "--yes", "--wait"]);
    assert!(stable_has_queues());
}

fn assert_only_kafka_is_named_and_repaired(cli: &Cli) {
    let listed = cli.run(&["families", "list"]).stdout;
    assert!(
        listed.contains("apps: release 0.5.0") && !listed.contains("durable: "),
        "{listed}"
    );

    // The role and one add-on export OTLP. The other add-on's queue is Kafka's.
    let sized_queues = || {
        let latest = cli.json(&["families", "get", "apps"]);
        let config = latest["revision"]["roles"][0].to_string();
        ["max_size: 4194304", "max_size: 990000"].map(|it| config.contains(it))
    };
    assert_eq!(sized_queues(), [true, true]);
    for (manifest, is_unchanged) in [("durable.yaml", true), ("addons.yaml", false)] {
        let file = format!("{FIXTURES}/{manifest}");
        let refreshed = cli.json(&["apply", "--refresh", "-f", &file]);
        let change = &refreshed["results"][0]["change"];
        assert_eq!(change == "unchanged", is_unchanged, "{refreshed}");
    }
    assert_eq!(sized_queues(), [true, false]);
    assert_unchanged(cli, "addons.yaml");
}

fn assert_durable_is_named_and_repaired(cli: &Cli) {
    let listed = cli.run(&["families", "list"]).stdout;
    assert!(
        listed.contains("durable: release 0.4.0") && listed.contains("muster apply --refresh"),
        "{listed}"
    );
    assert_unchanged(cli, "durable.yaml");
    cli.ok(&[
        "apply",
        "--refresh",
        "-f",
        concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/durable.yaml"),
    ]);
    let latest = cli.json(&["families", "get", "durable"])["revision"].to_string();
    assert!(
        latest.contains("sizer: bytes") && !latest.contains("sizer: items"),
        "{latest}"
    );
    assert_unchanged(cli, "durable.yaml");
}

fn assert_pods_have_their_own_configs(cli: &Cli) {
    let pods = cli.json(&["agents", "list", "-l", "role = pod"]);
    let pods = pods["agents"].as_array().unwrap();
    assert_eq!(pods.len(), 12);
    for pod in pods.iter().step_by(3) {
        let pod = cli.json(&["agents", "get", pod["uid"].as_str().unwrap()]);
        let mut attributes = pod["attributes"].as_array().unwrap().iter();
        let address = &attributes.find(|it| it["key"] == "k8s.pod.ip").unwrap()["value"];
        let endpoint = format!("{}:4318", address.as_str().unwrap());
        let config = pod["effective"][0]["body"].as_str().unwrap();
        assert!(
            config.contains(&endpoint) && config.contains("transform/personal-data"),
            "{endpoint}: {config}"
        );
    }
}
