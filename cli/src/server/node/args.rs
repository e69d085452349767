//! The options of `muster node`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use node::peers::{Config, RESUME_ABOVE};
use raft::NodeId;

use crate::server::options::{Certificates, Log, State, some_time};

const EXAMPLES: &str = "\
Bootstrap a three-node cluster, using the same --founders list on each node:
  muster node --cluster prod --id 1 --listen 127.0.0.1:5001 --data-dir n1 \\
      --founders 1=127.0.0.1:5001,2=127.0.0.1:5002,3=127.0.0.1:5003
Add a node and rebalance:
  muster node --cluster prod --join 127.0.0.1:5001 --listen 127.0.0.1:5004 --data-dir n4
  muster cluster plan      # show the planned moves
  muster cluster apply
Start a gateway:
  muster gateway --cluster prod --nodes 127.0.0.1:5001,127.0.0.1:5002,127.0.0.1:5003
Run a test cluster on this machine:
  muster local-cluster --data-dir ./cluster";

/// Options of `muster node`.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct NodeArgs {
    /// Name of the cluster; nodes and gateways of other clusters are rejected
    #[arg(long, env = "MUSTER_CLUSTER", value_name = "NAME")]
    pub(super) cluster: String,

    /// This node's ID in --founders. A node that has lost its data joins again under this ID plus 100
    #[arg(long, env = "MUSTER_NODE_ID", value_name = "N", requires = "founders", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) id: Option<u64>,

    /// Address to listen on for other nodes and gateways
    #[arg(
        long,
        default_value = "127.0.0.1:4322",
        env = "MUSTER_NODE_LISTEN",
        value_name = "ADDRESS"
    )]
    pub(super) listen: SocketAddr,

    /// Bootstrap a cluster with these comma-separated initial members (ID=HOST:PORT). Use an odd number of nodes and
    /// the same list on each
    #[arg(long, value_delimiter = ',', requires = "id", required_unless_present = "join", value_name = "ID=ADDRESS", value_parser = founder)]
    pub(super) founders: Vec<(u64, String)>,

    /// Join an existing cluster through these comma-separated nodes (HOST:PORT); the cluster assigns the node ID
    #[arg(long, value_delimiter = ',', conflicts_with = "founders", value_name = "ADDRESS", value_parser = crate::server::options::node_address)]
    pub(super) join: Vec<String>,

    /// Address at which peers reach this node, if different from --listen. Initial members use their --founders address
    #[arg(long, conflicts_with = "founders", value_name = "ADDRESS", value_parser = crate::server::options::node_address)]
    pub(super) advertise: Option<String>,

    /// Interval between replica consistency checks of the groups this node leads; each replica reads all its data for a
    /// check
    #[arg(long, default_value = "1h", value_name = "DURATION", value_parser = proto::duration::parse)]
    pub(super) compare_every: Duration,

    /// Move a node's replicas to spare nodes once it has been silent for this long
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = some_time)]
    pub(super) repair_after: Duration,

    /// Require tokens on every gateway of the cluster. The control leader writes the first admin token to DIR/admin.token
    #[arg(long)]
    pub(super) require_tokens: bool,

    /// Without peer certificates, allow a non-loopback address and other users. Anyone who can connect has full access
    #[arg(long)]
    pub(super) insecure_public: bool,

    #[command(flatten)]
    pub(super) placement: crate::server::placement::PlacementArgs,
    #[command(flatten)]
    pub(super) certificates: Certificates,
    #[command(flatten)]
    pub(super) admin_token: crate::server::admin_token::AdminToken,
    #[command(flatten)]
    pub(super) probes: crate::server::probes::Probes,
    #[command(flatten)]
    pub(super) state: State,
    #[command(flatten)]
    pub(super) log: Log,
}

impl NodeArgs {
    /// The address that this node gives its peers when it joins.
    pub(super) fn advertised(&self) -> String {
        let given = self.advertise.clone();
        given.unwrap_or_else(|| self.listen.to_string())
    }

    /// What is wrong with the options, said before anything is made on disk.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let founders: BTreeMap<u64, &String> =
            self.founders.iter().map(|(id, at)| (*id, at)).collect();
        anyhow::ensure!(
            founders.len() == self.founders.len(),
            "--founders lists a node twice: each node needs a unique ID"
        );
        anyhow::ensure!(
            founders.is_empty() || founders.len() % 2 == 1,
            "--founders lists {} nodes: use an odd number, such as 3 or 5",
            founders.len()
        );
        if let Some(id) = self.id {
            anyhow::ensure!(
                founders.contains_key(&id),
                "--founders does not include this node: add {id}=HOST:PORT"
            );
        }
        anyhow::ensure!(
            self.listen.ip().is_loopback()
                || self.insecure_public
                || self.certificates.peer_cert.is_some(),
            "{} is not a loopback address, and without certificates anyone who can connect has full access: pass --peer-cert, --peer-key and --peer-ca (`muster certs` creates them), listen on 127.0.0.1, or pass --insecure-public if this network is trusted",
            self.listen
        );
        if !self.join.is_empty() {
            let address = self.advertised();
            anyhow::ensure!(
                !address
                    .parse::<SocketAddr>()
                    .is_ok_and(|address| address.ip().is_unspecified() || address.port() == 0),
                "this node would advertise {address}, which peers cannot connect to: pass --advertise HOST:PORT with a reachable address"
            );
        }
        Ok(())
    }

    pub(super) fn founders(&self) -> BTreeMap<NodeId, String> {
        let founders = self.founders.iter();
        founders
            .map(|(id, address)| (NodeId(*id), address.clone()))
            .collect()
    }

    /// The settings of this process as that node, on that disk.
    pub(super) fn config(&self, node: NodeId, disk: [u8; 16]) -> Config {
        let founders = self.founders();
        let listed = self.id.and_then(|id| founders.get(&NodeId(id)).cloned());
        Config {
            name: self.cluster.clone(),
            node,
            address: listed.unwrap_or_else(|| self.advertised()),
            founders,
            disk,
            compare_every: self.compare_every,
            resume_above: RESUME_ABOVE,
            requires_tokens: self.require_tokens,
            placement: self.placement.placement(),
        }
    }
}

/// `ID=HOST:PORT`.
fn founder(text: &str) -> Result<(u64, String), String> {
    let wrong = || "expected ID=HOST:PORT, e.g. 1=10.0.0.1:4322".to_owned();
    let (id, address) = text.split_once('=').ok_or_else(wrong)?;
    let id = id.parse().ok().filter(|id| *id > 0).ok_or_else(wrong)?;
    Ok((id, crate::server::options::node_address(address)?))
}
