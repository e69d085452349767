//! A node behind a one-way firewall rule, or with a wrong clock, neither stops nor misleads its cluster.

use std::path::Path;
use std::time::{Duration, Instant};

use itertools::Itertools;
use muster_loadtest::{Behaviour, Script};
use proto::api::{LabelAgentsRequest, WindowState};
use proto::uid::Uid;
use serde_json::Value;
use system_tests::apart::{Apart, GATEWAYS, NODES, PEERS};
use system_tests::api::{Api, INVENTORY};
use system_tests::clock::Clock;
use system_tests::crowd::PATIENCE;
use system_tests::manifest::{config, family, role, with_telemetry};
use system_tests::network::in_own_network;
use system_tests::wait::{eventually, holds};

const AGENTS: usize = 2_000;
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
const YEAR_S: i64 = 365 * 24 * 3600;

const MASK: &str = "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: pii}\n\
                    spec: {families: [web], sensitive: {action: mask, patterns: [email]}}\n";

/// A fleet with a freeze, a token and the evidence of a leak, all of which a wrong time would end.
struct Company {
    scene: Apart,
    token: String,
    matched: Value,
}

impl Company {
    async fn start() -> Self {
        let scene = Apart::of(AGENTS).await;
        let run = |line: &str| scene.cli.ok(&Vec::from_iter(line.split(' ')));
        let leaking = scene.fleet.spawn("web", Script::default());
        let web = family("web", 20, &[role("agent", "role = web", &config("web"))]);
        scene.store("first").await;
        scene.apply(&[&with_telemetry(&web, "{interval: 2s}"), MASK].join("---\n"));
        scene.fleet.connected(PATIENCE).await.unwrap();
        run("rollout start web --plan holding --yes --wait");
        run("rollout start overlay/pii --plan holding --yes --wait");

        let agent = scene.fleet.agent(leaking);
        for (script, says) in [
            (Script::new([Behaviour::UnmaskableData]), "1 leaking"),
            (Script::default(), "1 clean"),
        ] {
            agent.follow(script).await;
            eventually(PATIENCE, says, async || {
                let shown = scene.cli.run(&["leaks", "--since", "6s"]);
                holds(shown.stdout.contains(says), shown)
            })
            .await;
        }

        run("freeze set sale --family web --reason sale --for 2h");
        let token = run("tokens create ci --kind operator --role viewer --expires-in 2h");
        let (token, matched) = (token.trim().to_owned(), matched(&scene));
        assert!(matched.as_u64() > Some(0), "{matched}");
        Company {
            scene,
            token,
            matched,
        }
    }

    /// Causes a fault in the middle of a rollout, which must complete while the fault lasts.
    async fn rides_through(&self, name: &str, fault: impl FnOnce()) {
        let scene = &self.scene;
        let hash = scene.store(&name.replace(' ', "-")).await;
        let id = scene.api.start("edge", "pausing").await.unwrap().id;
        scene.converge(&id, 2).await;

        let uids = scene.fleet.uids().into_iter();
        let partition = |uid: &Uid| u32::from(uid.slot()) * u32::from(INVENTORY) / 1024;
        let writers = (uids.unique_by(partition).map(Some).chain([None]))
            .map(|uid| tokio::spawn(longest_pause(Api::new(Apart::api(GATEWAYS[1])), uid)));
        let writers = Vec::from_iter(writers);
        tokio::time::sleep(Duration::from_secs(1)).await;
        fault();

        let pauses = futures::future::try_join_all(writers).await.unwrap();
        let longest = *pauses.iter().max().unwrap();
        println!("{name}: writes paused for {longest:.1?}");
        assert!(longest <= LONGEST_PAUSE, "{name}: {pauses:?}");
        scene.completes(&id).await;
        assert_eq!(scene.offers(&hash), AGENTS, "{name}");
        self.assert_nothing_has_ended();
    }

    fn assert_nothing_has_ended(&self) {
        let viewer = self.scene.cli.with_token(&self.token);
        let viewer = viewer.with_env("MUSTER_ALLOW_PLAINTEXT", "true");
        assert_eq!(
            viewer.json(&["freeze", "list"])["freezes"][0]["freeze_state"],
            WindowState::Active.as_str_name()
        );
        assert_eq!(matched(&self.scene), self.matched);
    }

    /// Takes the control leader out of `nodes`, or else any node.
    async fn next(&self, nodes: &mut Vec<u8>) -> Option<u8> {
        let leader = self.scene.leader("control").await;
        nodes.sort_by_key(|it| *it == leader);
        nodes.pop()
    }

    async fn end(self) {
        self.scene.cluster_is_whole().await;
        self.assert_nothing_has_ended();
        self.scene.assert_audit_verifies();
        self.scene.stop().await;
    }
}

fn matched(scene: &Apart) -> Value {
    let shown = scene.cli.run(&["leaks", "-o", "json"]);
    assert_eq!(shown.code, 9, "{shown:?}");
    serde_json::from_str::<Value>(&shown.stdout).unwrap()["overlays"][0]["total"]["matched"].take()
}

/// Writes to the partition of an agent, or else to the control group, for longer than any pause may last.
async fn longest_pause(mut api: Api, agent: Option<Uid>) -> Duration {
    let began = Instant::now();
    let (mut last, mut longest) = (began, Duration::ZERO);
    while began.elapsed() < LONGEST_PAUSE + Duration::from_secs(5) {
        let written = tokio::time::timeout(Duration::from_secs(2), write(&mut api, agent)).await;
        longest = longest.max(last.elapsed());
        if written == Ok(true) {
            last = Instant::now();
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    longest
}

async fn write(api: &mut Api, agent: Option<Uid>) -> bool {
    let value = uuid::Uuid::now_v7().to_string();
    let Some(uid) = agent else {
        let request = proto::api::ApplyRequest {
            manifests: vec![proto::api::Manifest {
                path: "spare.yaml".to_owned(),
                yaml: family(
                    "spare",
                    30,
                    &[role("agent", "role = spare", &config(&value))],
                ),
                ..Default::default()
            }],
            ..Default::default()
        };
        return api.families.apply(request).await.is_ok();
    };

    let request = LabelAgentsRequest {
        uids: vec![uid.to_string()],
        set: [("written".to_owned(), value)].into(),
        ..Default::default()
    };
    let answer = api.agents.label_agents(request).await;
    answer.is_ok_and(|it| it.get_ref().changed == 1)
}

#[test]
fn slow_a_rollout_and_writes_go_on_with_each_one_way_firewall_rule_on_each_node() {
    in_own_network(async {
        let company = Company::start().await;
        let (scene, network) = (&company.scene, &company.scene.network);
        for rule in ["from all", "from peers", "to peers"] {
            let mut nodes = NODES.to_vec();
            while let Some(node) = company.next(&mut nodes).await {
                let peers = scene.others(node);
                let calls = match rule {
                    "from all" => Vec::from_iter(peers.chain(GATEWAYS).map(|it| (it, node))),
                    "from peers" => Vec::from_iter(peers.map(|it| (it, node))),
                    _ => Vec::from_iter(peers.map(|it| (node, it))),
                };
                let close = || {
                    for (from, to) in &calls {
                        network.close_port(*from, *to, PEERS);
                    }
                };
                let name = format!("node {node} {rule}");
                company.rides_through(&name, close).await;
                let status = scene.cli.run(&["status", "--check"]);
                assert!(status.stdout.contains("Muster's cluster"), "{status:?}");

                for (from, to) in calls {
                    network.open_port(from, to, PEERS);
                }
                scene.cluster_is_whole().await;
            }
        }
        company.end().await;
    });
}

#[test]
fn slow_a_node_with_a_wrong_clock_leads_nothing_and_ends_nothing() {
    in_own_network(async {
        let company = Company::start().await;
        let scene = &company.scene;
        let clocks = Clock::several(Path::new(&scene.file("")), NODES.len());
        for (direction, seconds) in [("ahead", 2 * YEAR_S), ("behind", -2 * YEAR_S)] {
            let mut nodes = NODES.to_vec();
            while let Some(node) = company.next(&mut nodes).await {
                let clock = &clocks[usize::from(node - 1)];
                let restart = || {
                    scene.network.kill(node);
                    clock.is_ahead(seconds);
                    scene.start_node_in(node, &clock.variables());
                };
                let name = format!("node {node} {direction}");
                company.rides_through(&name, restart).await;
                assert!(scene.led_by(node).await.is_empty());
                let status = scene.cli.run(&["cluster", "status"]);
                assert!(status.stdout.contains(direction), "{status:?}");

                clock.is_ahead(0);
                scene.cluster_is_whole().await;
            }
        }

        // The same holds for a clock that is set under the leader.
        let leader = scene.leader("control").await;
        let clock = &clocks[usize::from(leader - 1)];
        (company.rides_through("leader set", || clock.is_ahead(YEAR_S))).await;
        assert!(scene.led_by(leader).await.is_empty());
        clock.is_ahead(0);
        company.end().await;
    });
}
