//! The `scenario` and `report` commands, with their worker processes, against the small server.

use std::path::Path;
use std::process::{Output, Stdio};
use std::time::{Duration, SystemTime};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::tempdir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};

use crate::server::Server;
use crate::{BAD, GOOD, SOON};

const QUICK: &str = "--agents 12 --interval 500ms --apply-timeout 400ms --settle 2s --lost-after 10s --json out.json";

fn start(dir: &Path, words: &str, more: &[&str]) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_muster-loadtest"));
    command
        .args(words.split_whitespace())
        .args(more)
        .current_dir(dir);
    command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

async fn ends_with(code: i32, child: Child) -> String {
    let Output {
        status,
        stdout,
        stderr,
    } = child.wait_with_output().await.unwrap();
    let text = String::from_utf8([stdout, stderr].concat()).unwrap();
    assert_eq!(status.code(), Some(code), "{text}");
    text
}

fn results(dir: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(dir.join("out.json")).unwrap()).unwrap()
}

fn check(dir: &Path, name: &str) -> (Option<u64>, Option<bool>) {
    let results = results(dir);
    let mut checks = results["verdict"]["checks"].as_array().unwrap().iter();
    let check = checks.find(|check| check["name"] == name).unwrap();
    (check["value"].as_u64(), check["passed"].as_bool())
}

async fn appears(file: &Path) {
    let waiting = async {
        while !file.exists() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(SOON, waiting).await.unwrap();
}

#[tokio::test]
async fn shards_and_processes_run_each_agent_once_and_merge() {
    let (server, dir) = (Server::start().await, tempdir().unwrap());
    let (url, dir) = (server.url(), dir.path());
    let at = humantime::format_rfc3339_millis(SystemTime::now() + Duration::from_secs(3));
    let shard = |number, processes| {
        let words = format!(
            "scenario steady --server {url} --roles gateway=3,agent=20 --interval 1s --duration 2s --pool 2 \
             --start-at {at} --shard {number}/2 --processes {processes} --json {number}.json"
        );
        ends_with(0, start(dir, &words, &[]))
    };
    tokio::join!(shard(1, 3), shard(2, 1));
    assert_eq!(server.agents(), 23);
    assert_eq!(server.gaps(), []);
    let report = |code, files: &str| {
        ends_with(
            code,
            start(dir, &format!("report {files} --json out.json"), &[]),
        )
    };
    report(0, "2.json 1.json").await;
    assert_eq!(check(dir, "registered"), (Some(23), Some(true)));
    assert_eq!(check(dir, "lost"), (None, None));
    report(0, "out.json").await;
    assert!(report(1, "1.json").await.contains("shard 2/2 is missing"));
    assert!(
        report(1, "1.json 1.json")
            .await
            .contains("shard 1 is included twice")
    );
    let other = std::fs::read_to_string(dir.join("2.json")).unwrap();
    std::fs::write(
        dir.join("2.json"),
        other.replace("\"seed\":1", "\"seed\":2"),
    )
    .unwrap();
    assert!(report(1, "1.json 2.json").await.contains("`seed` differs"));
}

#[tokio::test]
async fn errors_and_lost_agents_fail_a_run() {
    let (server, dir) = (Server::start().await, tempdir().unwrap());
    let metrics = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let words = format!(
        "scenario steady {QUICK} --duration 3s --server {} --metrics http://{}",
        server.url(),
        metrics.local_addr().unwrap()
    );
    tokio::spawn(async move {
        for scrape in 0.. {
            let mut stream = BufReader::new(metrics.accept().await.unwrap().0);
            let mut line = String::new();
            while stream.read_line(&mut line).await.unwrap() > "\r\n".len() {}
            let lost = if scrape < 3 { 5 } else { 7 };
            let response =
                format!("HTTP/1.0 200 OK\r\n\r\nmuster_agents{{state=\"lost\"}} {lost}\n");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    let mut child = start(dir.path(), &words, &[]);
    let mut messages = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(
        messages
            .next_line()
            .await
            .unwrap()
            .unwrap()
            .contains("measuring")
    );
    // The worker ends its warm-up by its own clock, and errors before that do not count.
    tokio::time::sleep(Duration::from_secs(1)).await;
    server.refuse(500, 3);
    ends_with(3, child).await;
    assert_eq!(check(dir.path(), "errors"), (Some(3), Some(false)));
    assert_eq!(check(dir.path(), "lost"), (Some(2), Some(false)));
}

async fn rollout(config: &str, within: &str, code: i32) -> tempfile::TempDir {
    let (server, dir) = (Server::start().await, tempdir().unwrap());
    let script = "agents: [{every: 4, bad_when: broken, does: [{rejects: {error: broken}}]}]";
    std::fs::write(dir.path().join("script.yaml"), script).unwrap();
    // Applying this during the warm-up is not convergence.
    server.offer(b"old", "receivers: { nop: null }");
    let words = format!(
        "scenario rollout {QUICK} --duration 3s --transport mixed --processes 2 --script script.yaml --html out.html \
         --converge-within {within} --server {}",
        server.url()
    );
    let child = start(dir.path(), &words, &["--start-command", "touch started"]);
    appears(&dir.path().join("started")).await;
    server.offer(b"new", config);
    ends_with(code, child).await;
    dir
}

#[tokio::test]
async fn a_rollout_passes_only_if_all_agents_apply_it_in_time() {
    let (good, slow, bad) = tokio::join!(
        rollout(GOOD, "3s", 0),
        rollout(GOOD, "100ms", 3),
        rollout(BAD, "3s", 3)
    );
    assert_eq!(check(good.path(), "converged"), (Some(12), Some(true)));
    assert!(check(good.path(), "convergence_ms").0 >= Some(400));
    assert_eq!(check(slow.path(), "convergence_ms").1, Some(false));
    assert_eq!(check(bad.path(), "converged"), (Some(9), Some(false)));
    let page = std::fs::read_to_string(good.path().join("out.html")).unwrap();
    assert!(page.contains("Rollout progress") && !page.contains("touch started"));
}

#[tokio::test]
async fn a_storm_opens_every_connection_again() {
    let (server, dir) = (Server::start().await, tempdir().unwrap());
    let words = format!(
        "scenario reconnect-storm {QUICK} --duration 4s --outage 2s --recover-within 2s --transport mixed --server {}",
        server.url()
    );
    ends_with(0, start(dir.path(), &words, &[])).await;
    assert_eq!(server.connections(), 24);
    assert_eq!(check(dir.path(), "recovered"), (Some(12), Some(true)));
    let results = results(dir.path());
    let steps = results["regions"]["all agents"]["steps"]
        .as_array()
        .unwrap();
    assert!(steps.iter().any(|step| step["connected"] == 0));
}

#[tokio::test]
async fn churn_gives_every_new_pod_its_own_uid() {
    let (server, dir) = (Server::start().await, tempdir().unwrap());
    let words = format!(
        "scenario churn {QUICK} --duration 3s --processes 2 --drain 4 --drain-every 1s --server {}",
        server.url()
    );
    ends_with(0, start(dir.path(), &words, &[])).await;
    assert_eq!(
        results(dir.path())["regions"]["all agents"]["pods_ended"],
        4
    );
    assert_eq!(server.agents(), 16);
}

#[tokio::test]
async fn without_a_command_only_the_lost_regions_connections_close() {
    let (east, west, dir) = (
        Server::start().await,
        Server::start().await,
        tempdir().unwrap(),
    );
    let words = format!(
        "scenario region-loss {QUICK} --duration 3s --outage 1s --lose east --region east={} --region <west>={} --html out.html",
        east.url(),
        west.url()
    );
    ends_with(0, start(dir.path(), &words, &[])).await;
    assert_eq!((east.agents(), east.connections()), (6, 12));
    assert_eq!((west.agents(), west.connections()), (6, 6));
    let page = std::fs::read_to_string(dir.path().join("out.html")).unwrap();
    assert!(page.contains("&lt;west&gt;") && !page.contains("<west>"));
    assert!(!page.contains("src=") && !page.contains("href=") && !page.contains("url("));
}

#[tokio::test]
async fn options_that_contradict_each_other_exit_with_2() {
    let dir = tempdir().unwrap();
    let regions = "--region east=http://127.0.0.1:1 --region west=http://127.0.0.1:1";
    for (options, message) in [
        ("--lose north", "--lose north is not a region"),
        ("--lose east --outage 1h", "--outage"),
        ("--lose east --html none/out.html", "cannot write"),
    ] {
        let words = format!("scenario region-loss {QUICK} {regions} {options}");
        let text = ends_with(2, start(dir.path(), &words, &[])).await;
        assert!(text.contains(message), "{text}");
    }
}

#[tokio::test]
async fn an_interrupted_region_loss_is_repaired_and_fails() {
    let (east, west, dir) = (
        Server::start().await,
        Server::start().await,
        tempdir().unwrap(),
    );
    let words = format!(
        "scenario region-loss {QUICK} --lose east --region east={} --region west={}",
        east.url(),
        west.url()
    );
    let commands = [
        "--lose-command",
        "touch lost",
        "--repair-command",
        "touch repaired",
    ];
    let child = start(dir.path(), &words, &commands);
    appears(&dir.path().join("lost")).await;
    assert!(!dir.path().join("repaired").exists());
    kill_process(
        Pid::from_raw(child.id().unwrap() as i32).unwrap(),
        Signal::INT,
    )
    .unwrap();
    assert!(ends_with(3, child).await.contains("interrupted"));
    assert!(dir.path().join("repaired").exists());
    assert_eq!(east.connections(), 6);
}

#[tokio::test]
async fn a_refusing_server_or_a_failed_command_ends_the_run_early() {
    let (server, dir) = (Server::start().await, tempdir().unwrap());
    let words = format!("scenario rollout {QUICK} --server {}", server.url());
    let text = ends_with(3, start(dir.path(), &words, &["--start-command", "exit 7"])).await;
    assert!(
        text.contains("--start-command failed: exit status: 7"),
        "{text}"
    );
    server.refuse(401, usize::MAX);
    let text = ends_with(1, start(dir.path(), &words, &[])).await;
    assert!(text.contains("no agent got a response"), "{text}");
}
