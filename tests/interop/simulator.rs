//! The load generator restarts a collector as the real Supervisor does, so that benchmarks measure the real load.

use std::collections::BTreeSet;
use std::io::{Cursor, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use muster_loadtest::fleet::Transport;
use muster_loadtest::pod::Pods;
use muster_loadtest::{Fleet, FleetConfig};
use prost::Message;
use proto::opamp::AgentToServer;
use serde_json::json;
use system_tests::wait::{eventually_blocking, holds};
use tokio_tungstenite::tungstenite::WebSocket;
use tokio_tungstenite::tungstenite::protocol::Role;

use crate::fleet::{ARRIVAL, arrives, ended};
use crate::peers::{QUICK, Setup, Supervisor, source};
use crate::site::{BASE, Site};

/// A real Supervisor merges some messages by chance, so several restarts are compared.
const RESTARTS: usize = 3;

/// A TCP proxy that keeps what an agent sends over its WebSocket.
struct Tap {
    address: SocketAddr,
    connections: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl Tap {
    fn before(site: &Site) -> Tap {
        let url = site.ws_url();
        let server = url.split('/').nth(2).unwrap().to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let tap = Tap {
            address: listener.local_addr().unwrap(),
            connections: Arc::default(),
        };

        let connections = tap.connections.clone();
        std::thread::spawn(move || {
            for agent in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(&server) else {
                    return;
                };
                let connections = connections.clone();
                std::thread::spawn(move || relay(agent, server, &connections));
            }
        });
        tap
    }

    fn messages(&self) -> Vec<AgentToServer> {
        let connections = self.connections.lock().unwrap();
        let sent = connections.iter().find(|it| it.starts_with(b"GET"));
        let sent = sent.unwrap();
        let header = sent.windows(4).position(|it| it == b"\r\n\r\n").unwrap() + 4;

        let frames = Cursor::new(sent[header..].to_vec());
        let mut socket = WebSocket::from_raw_socket(frames, Role::Server, None);
        std::iter::from_fn(|| socket.read().ok())
            .filter(|it| it.is_binary())
            .map(|it| AgentToServer::decode(&it.into_data()[1..]).unwrap())
            .collect()
    }
}

fn relay(mut agent: TcpStream, mut server: TcpStream, connections: &Mutex<Vec<Vec<u8>>>) {
    let (mut from, mut to) = (server.try_clone().unwrap(), agent.try_clone().unwrap());
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    });
    let index = {
        let mut connections = connections.lock().unwrap();
        connections.push(Vec::new());
        connections.len() - 1
    };

    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = agent.read(&mut buffer) {
        connections.lock().unwrap()[index].extend(&buffer[..length]);
        if server.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    let _ = server.shutdown(Shutdown::Both);
}

/// What an agent sent for some restarts.
#[derive(Debug, Default)]
struct Load {
    messages: usize,
    bytes: usize,
    configs: usize,
    /// Config statuses, health states and whether a description came.
    facts: BTreeSet<String>,
}

impl Load {
    fn of(messages: &[AgentToServer]) -> Load {
        let mut load = Load::default();
        for message in messages {
            load.messages += 1;
            load.bytes += message.encoded_len();
            load.configs += usize::from(message.effective_config.is_some());

            let status = message.remote_config_status.iter();
            let health = message.health.iter();
            let description = message.agent_description.iter();
            load.facts.extend(
                (status.map(|it| format!("{:?}", it.status())))
                    .chain(health.map(|it| format!("{} {}", it.healthy, it.status)))
                    .chain(description.map(|_| "description".to_owned())),
            );
        }
        load
    }
}

fn roll_out(site: &Site, batch_ms: usize) {
    let config = BASE.replace("batch: {}", &format!("batch: {{timeout: {batch_ms}ms}}"));
    let role = json!({"name": "agent", "selector": "role = agent", "config": config});
    site.store("web", &json!({"precedence": 1, "roles": [role]}));
    complete(site, "web");
}

fn complete(site: &Site, name: &str) {
    let start = ["rollout", "start", name, "--plan=canary", "--yes", "--wait"];
    ended(&site.cli, &start).completed();
}

#[test]
fn a_simulated_restart_sends_what_a_real_one_does() {
    let site = Site::start();
    let taps = [Tap::before(&site), Tap::before(&site)];
    let endpoint = format!("ws://{}/v1/opamp", taps[0].address);
    let _real = site.spawn_with("real", &[QUICK], vec![], |setup, home| {
        let endpoint = &endpoint;
        Supervisor::start(Setup { endpoint, ..setup }, home)
    });
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _context = runtime.enter();
    let _simulated = Fleet::start(FleetConfig {
        transport: Transport::Ws,
        pods: Pods::Varied,
        ..FleetConfig::new(format!("http://{}", taps[1].address), 1)
    })
    .unwrap();
    arrives(&site.cli, "real");
    eventually_blocking(ARRIVAL, "both agents", || {
        let listed = site.cli.json(&["agents", "list"]);
        holds(listed["total"] == 2, listed)
    });

    roll_out(&site, 100);
    let overlay = source().join("../../deploy/overlays/personal-data.yaml");
    let overlay = std::fs::read_to_string(overlay).unwrap();
    let overlay = site.file(
        "overlay.yaml",
        // Only the real collector has the native engine.
        &overlay.replace("interval: 10s", "interval: 1s\n    native: false"),
    );
    site.cli.ok(&["apply", "-f", &overlay]);
    complete(&site, "overlay/personal-data");

    let before = taps.each_ref().map(|tap| tap.messages().len());
    (0..RESTARTS).for_each(|n| roll_out(&site, 200 + n));
    let [real, simulated] = [0, 1].map(|at| Load::of(&taps[at].messages()[before[at]..]));

    let both = format!("real: {real:?}\nsimulated: {simulated:?}");
    println!("{both}");
    assert!(real.facts.is_subset(&simulated.facts), "{both}");
    assert_eq!(simulated.configs, 2 * RESTARTS, "{both}");
    assert!(real.configs.abs_diff(simulated.configs) <= 1, "{both}");

    let messages = simulated.messages as f64 / real.messages as f64;
    assert!((0.5..=2.0).contains(&messages), "{both}");
    let bytes = simulated.bytes as f64 / real.bytes as f64;
    assert!((0.75..=1.33).contains(&bytes), "{both}");
}
