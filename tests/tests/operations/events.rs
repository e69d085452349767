//! The stream of events, through `muster notifications watch`.

use std::time::Duration;

use muster_loadtest::{Fleet, FleetConfig};
use serde_json::Value;
use system_tests::cli::{Cli, Running};
use system_tests::cluster::Cluster;
use system_tests::crowd::{Crowd, NODE, PATIENCE};
use system_tests::manifest::{config, family, plan, role};
use system_tests::process::{Signal, signal};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

/// Returns once the server has had time to open the stream.
async fn watch(cli: &Cli, options: &[&str]) -> Running {
    let command = [
        "notifications",
        "watch",
        "--events=rollout.completed",
        "-o=json",
    ];
    let running = cli.spawn(&[&command, options].concat());
    tokio::time::sleep(Duration::from_secs(2)).await;
    running
}

async fn events(watch: &Running, count: usize) -> Vec<Value> {
    eventually(PATIENCE, "the events to arrive", async || {
        let printed = watch.stdout();
        let events = serde_json::Deserializer::from_str(&printed).into_iter();
        let events: Vec<Value> = events.map_while(Result::ok).collect();
        holds(events.len() >= count, &printed).map(|()| events)
    })
    .await
}

fn field(events: &[Value], name: &str) -> Vec<Value> {
    Vec::from_iter(events.iter().map(|it| it["data"][name].clone()))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_misses_and_repeats_no_event_while_leaders_and_its_gateway_fail() {
    let cluster = Cluster::start(&NODE, &[]);
    let gateways = cluster.described().gateways;
    let crowd = Crowd::of(2, cluster.http_urls(), gateways[1].api).await;
    crowd.cluster_is_whole().await;
    let running = watch(&cluster.cli(), &[]).await;

    let mut completed = Vec::new();
    for round in 0..6 {
        let file = cluster.write("edge.yaml", "");
        crowd.store(&file, &format!("r{round}")).await;
        let id = crowd.api.start("edge", "holding").await.unwrap().id;
        crowd.completes(&id).await;
        completed.push(id);
        match round {
            1 | 3 => assert!(signal(
                cluster.leader("control", PATIENCE).await,
                Signal::KILL
            )),
            2 => assert!(signal(gateways[0].pid, Signal::KILL)),
            _ => {}
        }
        crowd.cluster_is_whole().await;
    }

    let seen = events(&running, 6).await;
    assert_eq!(field(&seen, "rollout"), completed);
    let after = ["--after", seen[1]["position"].as_str().unwrap()];
    assert_eq!(events(&watch(&crowd.cli, &after).await, 4).await, seen[2..]);
    let wrong = crowd.cli.run(&["notifications", "watch", "--after=x"]);
    assert!(wrong.stderr.contains("another server"), "{wrong:?}");
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_gets_only_the_events_of_its_own_families() {
    let server = Server::start(&["--require-tokens"]);
    let secret = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(secret.trim());
    let run = |line: &str| admin.ok(&Vec::from_iter(line.split(' '))).trim().to_owned();
    let team = admin.with_token(&run(
        "tokens create ci --kind operator --role viewer --team own",
    ));
    let watches = tokio::join!(watch(&team, &[]), watch(&admin, &[]));

    for (precedence, name) in [(1, "other"), (2, "own")] {
        let mut agents = FleetConfig::fast(server.http_url(), 1);
        agents.seed = precedence;
        agents.token = Some(run(&format!("tokens create {name} --label team={name}")));
        let fleet = Fleet::start(agents).unwrap();
        fleet.connected(SOON).await.unwrap();

        let (selector, config) = (format!("label:team = {name}"), config(name));
        let manifest = family(
            name,
            precedence as i64,
            &[role("agent", &selector, &config)],
        );
        let manifest = manifest.replace("owner: tests", &format!("owner: {name}"));
        let manifests = [manifest, plan("fast", &["size: 100%"], "")].join("---\n");
        admin.apply(&server.write("all.yaml", &manifests));
        run(&format!("rollout start {name} --plan fast --yes --wait"));
        fleet.stop().await;
    }

    assert_eq!(
        field(&events(&watches.1, 2).await, "family"),
        ["other", "own"]
    );
    assert_eq!(field(&events(&watches.0, 1).await, "family"), ["own"]);
}
