//! The records of departed pods move from memory to disk.

use std::time::Duration;

use muster_loadtest::fleet::{Numbering, Transport};
use muster_loadtest::pod::Pods;
use muster_loadtest::{Fleet, FleetConfig};
use system_tests::crowd::PATIENCE;
use system_tests::manifest::{config, family, plan, role, with_telemetry};
use system_tests::raw::{Script, Ws};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

const ARCHIVE: [&str; 2] = ["--archive-after", "1s"];

/// Waits until so many agents are in memory, and so many in the archive.
async fn has(server: &Server, expected: [usize; 2]) {
    eventually(PATIENCE, "records to move", async || {
        let totals = ["--state=", "--state=archived"].map(|state| {
            let listed = server.cli().json(&["agents", "list", "--limit=1", state]);
            listed["total"].as_u64().unwrap() as usize
        });
        holds(totals == expected, totals)
    })
    .await;
}

async fn visit(server: &Server, agent: &mut Script) {
    let mut socket = Ws::connect(server.opamp).await;
    socket.ask(&agent.full()).await;
    let mut goodbye = agent.bare();
    goodbye.agent_disconnect = Some(Default::default());
    socket.say(&goodbye).await;
    socket.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_departed_pod_is_archived_and_can_return_but_hosts_and_pinned_pods_stay() {
    let mut server = Server::start(&ARCHIVE);
    let run = |line: &str| server.cli().ok(&Vec::from_iter(line.split(' ')));
    let manifest = family("edge", 1, &[role("agent", "role = none", &config("one"))]);
    server.cli().apply(&server.write("edge.yaml", &manifest));
    run("rollout start edge --without-agents --yes --wait");
    let [mut pod, mut pinned] =
        ["pod", "pinned"].map(|it| Script::new(it).with("k8s.pod.name", it));
    let mut connected = Ws::connect(server.opamp).await;
    connected.ask(&pinned.full()).await;
    run(&format!(
        "pin set old --family edge --agent {} --reason old --for 1h",
        pinned.uid()
    ));
    connected.close().await;
    for agent in [&mut pinned, &mut Script::new("host"), &mut pod] {
        visit(&server, agent).await;
    }

    has(&server, [2, 1]).await;
    let found = run("agents list --state archived -l k8s.pod.name=pod -o json");
    assert!(found.contains(&pod.uid()), "{found}");
    assert!(run(&format!("agents history {}", pod.uid())).contains("left"));
    server.kill_and_restart();
    has(&server, [2, 1]).await;

    let mut back = Ws::connect(server.opamp).await;
    back.ask(&pod.full()).await;
    has(&server, [3, 0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archived_pod_stays_in_its_period_its_rollout_and_its_team() {
    let server = Server::start(&[
        "--require-tokens",
        "--agent-interval=1s",
        ARCHIVE[0],
        ARCHIVE[1],
    ]);
    let secret = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(secret.trim());
    let run = |line: &str| admin.ok(&Vec::from_iter(line.split(' '))).trim().to_owned();
    let mut pods = FleetConfig::fast(server.ws_url(), 3);
    (pods.pods, pods.transport) = (Pods::Varied, Transport::Ws);
    pods.token = Some(run("tokens create pods --label team=tests"));
    let fleet = Fleet::start(pods).unwrap();
    fleet.connected(SOON).await.unwrap();

    let edge = family(
        "edge",
        1,
        &[role("agent", "label:team = tests", &config("one"))],
    );
    let manifests = [
        with_telemetry(&edge, "{interval: 1s}"),
        plan("all", &["size: 1", "size: 100%"], ""),
        "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: pii}\nspec: {sensitive: {action: mask, patterns: [email]}}\n".to_owned(),
    ];
    admin.apply(&server.write("all.yaml", &manifests.join("---\n")));
    run("rollout start edge --plan all --yes --wait");
    run("rollout start overlay/pii --plan all --yes --wait");
    fleet.agent(0).stop().await;
    eventually(SOON, "the pod to be archived", async || {
        let listed = admin.json(&["agents", "list", "--state=archived"]);
        holds(listed["total"] == 1, listed)
    })
    .await;

    let team = admin.with_token(&run(
        "tokens create ci --kind operator --role viewer --team tests",
    ));
    team.ok(&["agents", "history", &fleet.agent(0).uid().to_string()]);
    let members = admin.json(&["agents", "list", "--rollout=edge"])["agents"].take();
    assert!(
        members
            .as_array()
            .unwrap()
            .iter()
            .all(|it| it["family"] == "edge"),
        "{members}"
    );
    for cli in [&admin, &team] {
        let period = cli.run(&["leaks", "--since=1h"]).stdout;
        assert!(period.contains(" 3 collectors"), "{period}");
    }
    fleet.stop().await;
}

fn resident_mib(server: &Server) -> f64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let line = status.lines().find_map(|it| it.strip_prefix("VmRSS:"));
    let kib = line.unwrap().trim_end_matches("kB").trim();
    kib.parse::<f64>().unwrap() / 1024.0
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_memory_stays_level_while_ten_times_as_many_pods_come_and_go() {
    const PODS: usize = 5_000;
    /// The generations that fill the store's block cache and memtables, which have a fixed size.
    const WARM: usize = 2;
    const CACHES_MIB: f64 = 128.0;
    let server = Server::start(&ARCHIVE);
    let manifest = family("edge", 1, &[role("agent", "role = agent", &config("one"))]);
    let manifests = [manifest, plan("all", &["size: 1", "size: 100%"], "")].join("---\n");
    server.cli().apply(&server.write("edge.yaml", &manifests));

    let mut resident = Vec::new();
    for generation in 0..=WARM + 10 {
        let mut pods = FleetConfig::new(server.ws_url(), PODS);
        (pods.pods, pods.transport) = (Pods::Varied, Transport::Ws);
        pods.numbering = Numbering {
            first: generation * PODS,
            step: 1,
        };
        pods.ramp = Duration::from_secs(10);
        let fleet = Fleet::start(pods).unwrap();
        fleet.connected(PATIENCE).await.unwrap();
        if generation == 0 {
            let start = [
                "rollout",
                "start",
                "edge",
                "--plan=all",
                "--reach=5000",
                "--yes",
                "--wait",
            ];
            server.cli().ok(&start);
        }
        eventually(SOON, "every pod to run the config", async || {
            let list = ["agents", "list", "--limit=1", "--state=converged"];
            let total = server.cli().json(&list)["total"].take();
            holds(total == PODS, total)
        })
        .await;
        if [0, WARM, WARM + 10].contains(&generation) {
            // The allocator returns what a burst of registrations has freed only after ten seconds.
            tokio::time::sleep(Duration::from_secs(30)).await;
        }
        resident.push(resident_mib(&server));

        fleet.stop().await;
        has(&server, [0, (generation + 1) * PODS]).await;
    }
    println!("MiB with each generation of {PODS} pods: {resident:.0?}");
    let [new, warm, last] = [0, WARM, WARM + 10].map(|it| resident[it]);
    assert!(
        last <= warm * 1.2 && last <= new + CACHES_MIB,
        "{resident:.0?}"
    );
}
