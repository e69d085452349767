//! A cluster whose processes live apart: each has a network of its own, and each node a disk that can be made to fail.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::ops::Deref;

use crate::crowd::{Crowd, NODE, PATIENCE};
use crate::disk::Disk;
use crate::network::Network;
use crate::server::get;
use crate::wait::{eventually, holds};

pub const NODES: [u8; 3] = [1, 2, 3];
pub const FIVE_NODES: [u8; 5] = [1, 2, 3, 4, 5];
pub const GATEWAYS: [u8; 2] = [11, 12];
pub const PEERS: u16 = 4322;
const OPAMP: u16 = 4320;
const API: u16 = 4321;

/// Three nodes, or five, and two gateways; the fleet and its operator reach the gateways. Only inside of
/// [`crate::network::in_own_network`].
pub struct Apart {
    pub network: Network,
    nodes: Vec<u8>,
    /// The nodes that store no partitions.
    control_only: &'static [u8],
    /// Of every initial member.
    options: &'static [&'static str],
    directory: tempfile::TempDir,
    disks: Vec<Disk>,
    crowd: Option<Crowd>,
}

impl Apart {
    pub async fn of(agents: usize) -> Self {
        Apart::with(&NODES, agents).await
    }

    /// As [`Apart::of`], with these nodes; they are numbered from 1 on.
    pub async fn with(nodes: &[u8], agents: usize) -> Self {
        Apart::on(Network::start(), nodes, agents).await
    }

    /// As [`Apart::with`], on this network.
    pub async fn on(network: Network, nodes: &[u8], agents: usize) -> Self {
        Apart::start_all(network, nodes, &[], &[], agents).await
    }

    /// Five nodes that all vote in every group.
    pub async fn with_five_voters(agents: usize) -> Self {
        let options = &["--replication-factor=5"];
        Apart::start_all(Network::start(), &FIVE_NODES, &[], options, agents).await
    }

    /// Five nodes, of which 1 and 2 store no partitions. One of those two leads the control group.
    pub async fn with_dedicated_control(agents: usize) -> Self {
        let options = &["--partitions=3"];
        let scene = Apart::start_all(Network::start(), &FIVE_NODES, &[1, 2], options, agents).await;
        scene.dedicated_leader().await;
        scene
    }

    /// Waits until a node without partitions leads the control group.
    pub async fn dedicated_leader(&self) -> u8 {
        eventually(PATIENCE, "a dedicated control leader", async || {
            let leader = self.leader("control").await;
            holds(self.control_only.contains(&leader), leader).map(|()| leader)
        })
        .await
    }

    async fn start_all(
        network: Network,
        nodes: &[u8],
        control_only: &'static [u8],
        options: &'static [&'static str],
        agents: usize,
    ) -> Self {
        let mut directory = tempfile::Builder::new();
        let mut scene = Apart {
            network,
            nodes: nodes.to_vec(),
            control_only,
            options,
            disks: vec![],
            directory: directory.prefix("muster-network-").tempdir().unwrap(),
            crowd: None,
        };
        scene.disks = Disk::several(scene.directory.path(), nodes.len());
        for node in nodes {
            scene.start_node(*node);
        }
        for gateway in GATEWAYS {
            scene.start_gateway(gateway);
        }
        for gateway in GATEWAYS {
            let opamp = Network::address(gateway, OPAMP);
            eventually(PATIENCE, "a gateway to be ready", async || {
                let ready = get(opamp, "/readyz");
                holds(matches!(ready, Ok((200, _))), ready)
            })
            .await;
        }
        let url = |gateway| format!("http://{}/v1/opamp", Network::address(gateway, OPAMP));
        let urls = GATEWAYS.map(url).to_vec();
        let crowd = Crowd::of(agents, urls, Network::address(GATEWAYS[0], API)).await;
        scene.crowd = Some(crowd);
        scene
    }

    pub fn start_node(&self, node: u8) {
        self.start_node_in(node, &self.disk(node).variables());
    }

    pub fn start_node_in(&self, node: u8, environment: &[(&str, &OsStr)]) {
        let address = |node| Network::address(node, PEERS);
        let founders = self.nodes.iter();
        let founders = founders.map(|node| format!("{node}={}", address(*node)));
        let founders: Vec<String> = founders.collect();
        let own = [
            "node".to_owned(),
            format!("--id={node}"),
            format!("--listen={}", address(node)),
            format!("--founders={}", founders.join(",")),
            format!("--data-dir={}", self.file(&format!("node-{node}"))),
        ];
        let mut args = [&own[..], &NODE.map(str::to_owned)].concat();
        args.extend(self.options.iter().map(|option| (*option).to_owned()));
        if self.control_only.contains(&node) {
            args.push("--no-partitions".to_owned());
        }
        self.start(node, args, environment);
    }

    /// One node more, on a sound disk, which asks this one for its number.
    pub fn join_node(&self, host: u8, by: u8) {
        let own = [
            "node".to_owned(),
            format!("--join={}", Network::address(by, PEERS)),
            format!("--listen={}", Network::address(host, PEERS)),
            format!("--data-dir={}", self.file(&format!("node-{host}"))),
        ];
        self.start(host, [&own[..], &NODE.map(str::to_owned)].concat(), &[]);
    }

    fn start_gateway(&self, gateway: u8) {
        let nodes = self.nodes.iter();
        let nodes = nodes.map(|node| Network::address(*node, PEERS).to_string());
        let nodes: Vec<String> = nodes.collect();
        let own = [
            "gateway".to_owned(),
            format!("--nodes={}", nodes.join(",")),
            format!("--opamp-listen={}", Network::address(gateway, OPAMP)),
            format!("--api-listen={}", Network::address(gateway, API)),
        ];
        self.start(gateway, own.to_vec(), &[]);
    }

    /// Where a gateway listens for agents.
    pub fn opamp(gateway: u8) -> SocketAddr {
        Network::address(gateway, OPAMP)
    }

    /// Where a gateway listens for operators.
    pub fn api(gateway: u8) -> SocketAddr {
        Network::address(gateway, API)
    }

    /// What this node's data lies on.
    pub fn disk(&self, node: u8) -> &Disk {
        &self.disks[usize::from(node - NODES[0])]
    }

    fn start(&self, host: u8, mut args: Vec<String>, env: &[(&str, &OsStr)]) {
        args.extend(["--cluster=net", "--insecure-public"].map(str::to_owned));
        let log = self.directory.path().join(format!("host-{host}.log"));
        self.network.run(host, &args, env, &log);
    }

    /// Beside what the processes write.
    pub fn file(&self, name: &str) -> String {
        let path = self.directory.path().join(name);
        path.to_str().unwrap().to_owned()
    }

    pub async fn store(&self, marker: &str) -> Vec<u8> {
        let file = self.directory.path().join("edge.yaml");
        self.crowd().store(&file, marker).await
    }

    /// Applies these manifests.
    pub fn apply(&self, manifests: &str) {
        let file = self.directory.path().join("more.yaml");
        std::fs::write(&file, manifests).unwrap();
        self.cli.apply(&file);
    }

    fn crowd(&self) -> &Crowd {
        self.crowd.as_ref().unwrap()
    }

    pub async fn leader(&self, group: &str) -> u8 {
        self.api.leader(group, PATIENCE).await.try_into().unwrap()
    }

    /// Who moves rollouts, and another node that leads a partition.
    pub async fn two_leaders(&self) -> (u8, u8) {
        let what = "somebody else to lead a partition";
        eventually(PATIENCE, what, async || {
            let view = self.api.cluster().await;
            let view = view.map_err(|status| status.to_string())?;
            let control = view.groups.iter().find(|group| group.name == "control");
            let control = control.map_or(0, |group| group.leader);
            let mut leaders = view.groups.iter().map(|group| group.leader);
            let other = leaders.find(|leader| control != 0 && ![0, control].contains(leader));
            let other = other.ok_or_else(|| format!("{:?}", view.groups))?;
            Ok((control.try_into().unwrap(), other.try_into().unwrap()))
        })
        .await
    }

    /// The groups that this node leads.
    pub async fn led_by(&self, node: u8) -> BTreeSet<String> {
        let view = self.api.cluster().await.unwrap();
        let led = view.groups.into_iter();
        let led = led.filter(|group| group.leader == u64::from(node));
        led.map(|group| group.name).collect()
    }

    /// The nodes beside this one.
    pub fn others(&self, node: u8) -> impl Iterator<Item = u8> {
        let nodes = self.nodes.iter().copied();
        nodes.filter(move |other| *other != node)
    }

    /// What has to be true afterwards, whatever was cut.
    pub async fn ends_well(self, hash: &[u8]) {
        self.assert_offered_once_to_everybody(hash);
        self.cluster_is_whole().await;
        self.assert_nobody_was_lost().await;
        self.assert_audit_verifies();
        self.stop().await;
    }

    pub async fn stop(mut self) {
        self.crowd.take().unwrap().fleet.stop().await;
    }
}

impl Deref for Apart {
    type Target = Crowd;

    fn deref(&self) -> &Crowd {
        self.crowd()
    }
}

impl Drop for Apart {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for host in self.nodes.iter().copied().chain(GATEWAYS) {
                let log = self.file(&format!("host-{host}.log"));
                let log = std::fs::read_to_string(log).unwrap_or_default();
                let from = log.len().saturating_sub(3_000);
                eprintln!("--- host {host}\n{}", log.get(from..).unwrap_or(&log));
            }
        }
    }
}
