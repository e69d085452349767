//! The demo's simulated collectors, and what goes wrong with them.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Context;
use muster_loadtest::agent::Order;
use muster_loadtest::fleet::Transport;
use muster_loadtest::{AgentHandle, Behaviour, Fleet, FleetConfig, Script};

use super::topology;

/// The misspelled key in `typo.yaml`.
pub const TYPO: &str = "spike_limit_precentage";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const REPLACE_EVERY: Duration = Duration::from_secs(45);
/// The simulator remembers every agent that it started, so churn ends after about half a day.
const REPLACEMENTS_MAX: usize = 1_000;

const GATEWAY_UNREACHABLE: &str = "rpc error: code = Unavailable desc = connection error: desc = \"transport: Error \
    while dialing: dial tcp 10.30.0.12:4317: i/o timeout\"";

/// Node, component and error. Nodes 10 and 34 share a zone and an error, so that there is something to group.
/// The nodes are far apart because unhealthy agents use up the budget: a small fleet gets fewer faults.
const FAULTS: [(usize, &str, &str); 4] = [
    (
        6,
        "receiver:filelog",
        "open /var/log/app/checkout.log: permission denied",
    ),
    (10, "exporter:otlp", GATEWAY_UNREACHABLE),
    (34, "exporter:otlp", GATEWAY_UNREACHABLE),
    (
        39,
        "processor:memory_limiter",
        "data refused due to high memory usage",
    ),
];

/// The node whose collector uses six times the memory that its load explains.
const NOISY: usize = 7;

pub struct DemoFleet {
    fleet: Fleet,
    /// The current pod of each node.
    pods: Vec<AgentHandle>,
    /// The node whose pod was replaced last.
    replaced: usize,
}

impl DemoFleet {
    /// Starts `agents` healthy agents and waits until all have connected.
    pub async fn start(url: String, agents: usize) -> anyhow::Result<Self> {
        let mut config = FleetConfig::new(url, 0);
        config.transport = Transport::Mixed;
        config.options.interval = Duration::from_secs(1);
        config.options.apply_timeout = Duration::from_secs(1);
        let fleet = Fleet::start(config)?;
        let vms = topology::vm_count(agents);
        let pods = (0..agents - vms).map(|node| start_pod(&fleet, node, agents - vms));
        let pods = pods.collect();
        for number in 0..vms {
            let mut vm = topology::vm(number, fleet.len());
            vm.steady_rate = Some(topology::host_rate(number));
            let script = match vm.role.as_str() {
                "checkout" => Script::new([Behaviour::SensitiveData]),
                _ => script(),
            };
            fleet.spawn_as(vm, script);
        }
        fleet
            .connected(CONNECT_TIMEOUT)
            .await
            .context("the simulated agents did not connect")?;
        Ok(DemoFleet {
            fleet,
            pods,
            replaced: 0,
        })
    }

    /// The number of agents that the family `kubernetes` claims.
    pub fn pods(&self) -> usize {
        self.pods.len()
    }

    /// Makes a few collectors unhealthy until their next restart. Returns how many.
    pub async fn inject_faults(&self) -> usize {
        let mut injected = 0;
        for (node, component, error) in FAULTS {
            if let Some(pod) = self.pods.get(node) {
                let (component, error) = (component.to_owned(), error.to_owned());
                pod.order(Order::FailComponent { component, error }).await;
                injected += 1;
            }
        }
        injected
    }

    /// Replaces the next DaemonSet pod with a new one on the same node. Faulty pods are skipped, as that would fix them.
    pub async fn replace_pod(&mut self) {
        let nodes = self.pods.len();
        let next = (1..=nodes)
            .map(|step| (self.replaced + step) % nodes)
            .filter(|node| FAULTS.iter().all(|(faulty, ..)| faulty != node))
            .find(|node| self.pods[*node].role() == "agent");
        if let Some(node) = next {
            self.pods[node].stop().await;
            self.pods[node] = start_pod(&self.fleet, node, nodes);
            self.replaced = node;
        }
    }

    /// Keeps replacing pods.
    pub async fn churn(&mut self) -> Infallible {
        for _ in 0..REPLACEMENTS_MAX {
            tokio::time::sleep(REPLACE_EVERY).await;
            self.replace_pod().await;
        }
        std::future::pending().await
    }
}

fn start_pod(fleet: &Fleet, node: usize, nodes: usize) -> AgentHandle {
    let script = match node {
        // It never sees the typo, which stops at the gateways.
        NOISY => Script::new([Behaviour::Noisy { cpu: 1, memory: 6 }]),
        _ => script(),
    };
    let mut pod = topology::pod(node, fleet.len());
    pod.steady_rate = Some(topology::pod_rate(node, nodes));
    fleet.agent(fleet.spawn_as(pod, script))
}

/// Simulated collectors do not know the keys of a processor, so they are told what a real one refuses.
fn script() -> Script {
    let error = format!(
        "'processors' error reading configuration for \"memory_limiter\": '' has invalid keys: {TYPO}"
    );
    Script::rejecting(TYPO, &error)
}
