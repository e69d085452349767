//! Where the demo's collectors run and what they report about it. Everything follows from an agent's position, so each
//! run has the same fleet.

use muster_loadtest::identity::Identity;

const SEED: u64 = 1;
const GATEWAYS: usize = 2;
const CLUSTER_COLLECTORS: usize = 3;
/// One agent in this many runs on a VM.
const VM_SHARE: usize = 6;

struct Cluster {
    name: &'static str,
    env: &'static str,
    region: &'static str,
    /// The second octet of its nodes' addresses.
    network: usize,
    version: &'static str,
    /// Still runs on some nodes, as during an upgrade.
    previous_version: &'static str,
}

const US: Cluster = Cluster {
    name: "prod-us-east",
    env: "production",
    region: "us-east-1",
    network: 10,
    version: "0.161.0",
    previous_version: "0.159.0",
};
const EU: Cluster = Cluster {
    name: "prod-eu-west",
    env: "production",
    region: "eu-west-1",
    network: 20,
    version: "0.161.0",
    previous_version: "0.161.0",
};
const AP: Cluster = Cluster {
    name: "prod-ap-south",
    env: "production",
    region: "ap-south-1",
    network: 30,
    version: "0.159.0",
    previous_version: "0.156.0",
};
const STAGING: Cluster = Cluster {
    name: "staging-eu-west",
    env: "staging",
    region: "eu-west-1",
    network: 40,
    version: "0.163.0",
    previous_version: "0.163.0",
};

/// Pods are dealt to clusters in this order, which gives the clusters different sizes.
const PLACEMENT: [&Cluster; 8] = [&US, &EU, &AP, &US, &EU, &STAGING, &US, &EU];
const ZONES: [char; 3] = ['a', 'b', 'c'];

/// Role, `os.type` and `os.description`. No family claims the bastions, so they stay unassigned.
const VMS: [(&str, &str, &str); 4] = [
    ("checkout", "linux", "Ubuntu 24.04.3 LTS"),
    ("postgres", "linux", "Debian GNU/Linux 13"),
    ("build", "windows", "Windows Server 2025"),
    ("bastion", "linux", "Ubuntu 24.04.3 LTS"),
];

/// How many of `agents` run on VMs. The others are pods.
pub fn vm_count(agents: usize) -> usize {
    (agents / VM_SHARE).max(VMS.len())
}

/// The pod on node number `node`. `index` is unique in the fleet and decides the uid and the pod's name.
pub fn pod(node: usize, index: usize) -> Identity {
    let role = match node {
        _ if node < GATEWAYS => "gateway",
        _ if node < GATEWAYS + CLUSTER_COLLECTORS => "cluster",
        _ => "agent",
    };
    let cluster = PLACEMENT[node % PLACEMENT.len()];
    let zone = node % ZONES.len();
    let version = match node % 5 {
        3 => cluster.previous_version,
        _ => cluster.version,
    };
    // 37 and 241 are coprime, so no two nodes get the same address.
    let (subnet, host) = (zone * 16 + node / 241, 10 + node * 37 % 241);
    let node_name = format!("ip-10-{}-{subnet}-{host}", cluster.network);
    let workload = match role {
        "agent" => "k8s.daemonset.name",
        _ => "k8s.deployment.name",
    };
    let identity = Identity::drawn(SEED, index as u64, role);
    let pod_name = format!("otel-{role}-{}", pod_suffix(identity.seed));
    let attributes = [
        ("host.name", node_name.as_str()),
        ("host.arch", if node % 7 < 2 { "arm64" } else { "amd64" }),
        ("os.type", "linux"),
        ("os.description", "Amazon Linux 2023"),
        ("k8s.cluster.name", cluster.name),
        ("k8s.namespace.name", "observability"),
        ("k8s.node.name", &node_name),
        ("k8s.pod.name", &pod_name),
        (workload, &format!("otel-{role}")),
    ];
    let address = (role == "gateway").then_some(("server.address", "gateway.example.com"));
    let attributes = [&attributes, address.as_slice()].concat();
    describe(identity, cluster, zone, version, &attributes)
}

/// The records a second, of each signal, on node number `node` of `nodes`. The gateways share what all others send.
pub fn pod_rate(node: usize, nodes: usize) -> u32 {
    match node < GATEWAYS {
        true => (GATEWAYS..nodes).map(host_rate).sum::<u32>() / GATEWAYS as u32,
        false => host_rate(node),
    }
}

/// The records a second that each source on host number `number` produces.
pub fn host_rate(number: usize) -> u32 {
    40 + 2 * (number * 37 % 80) as u32
}

/// The nodes of a fleet of `agents` as CSV, with one more that has no collector.
pub fn node_list(agents: usize) -> String {
    let line = |node| {
        let attributes = pod(node, node).non_identifying;
        format!("{},{}\n", attributes["k8s.node.name"], attributes["env"])
    };
    let lines = (0..=agents - vm_count(agents)).map(line);
    format!("host,environment\n{}", lines.collect::<String>())
}

/// VM number `number`. `index` is as for [`pod`].
pub fn vm(number: usize, index: usize) -> Identity {
    let (role, os, description) = VMS[number % VMS.len()];
    let name = format!("{role}-{:02}", number / VMS.len() + 1);
    let attributes = [
        ("host.name", name.as_str()),
        ("host.arch", "amd64"),
        ("os.type", os),
        ("os.description", description),
    ];
    let identity = Identity::drawn(SEED, index as u64, role);
    describe(identity, &US, number % ZONES.len(), "0.158.0", &attributes)
}

fn describe(
    mut identity: Identity,
    site: &Cluster,
    zone: usize,
    version: &str,
    attributes: &[(&str, &str)],
) -> Identity {
    let zone = format!("{}{}", site.region, ZONES[zone]);
    let common = [
        ("role", identity.role.as_str()),
        ("env", site.env),
        // As set by `muster supervisor-config`.
        ("muster.own_metrics", "true"),
        ("cloud.provider", "aws"),
        ("cloud.region", site.region),
        ("cloud.availability_zone", &zone),
    ];
    identity.non_identifying = common
        .iter()
        .chain(attributes)
        .map(|&(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    identity
        .identifying
        .insert("service.version".to_owned(), version.to_owned());
    identity
}

/// Five characters of the alphabet that Kubernetes uses for generated names.
fn pod_suffix(seed: u64) -> String {
    const ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
    let pick = |byte: &u8| char::from(ALPHABET[usize::from(*byte) % ALPHABET.len()]);
    seed.to_be_bytes()[..5].iter().map(pick).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn nodes_of_the_largest_demo_have_distinct_names() {
        let name = |node| pod(node, node).non_identifying["k8s.node.name"].clone();
        assert_eq!((0..500).map(name).collect::<BTreeSet<_>>().len(), 500);
    }

    #[test]
    fn a_replacement_differs_only_in_uid_and_pod_name() {
        let (mut old, mut new) = (pod(7, 7), pod(7, 50));
        assert_ne!(old.uid, new.uid);
        assert_ne!(
            old.non_identifying.remove("k8s.pod.name"),
            new.non_identifying.remove("k8s.pod.name")
        );
        assert_eq!(old.non_identifying, new.non_identifying);
        assert_eq!(old.identifying, new.identifying);
    }
}
