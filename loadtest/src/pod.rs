//! What an agent has as a pod of a Kubernetes DaemonSet: its address, its names and the attributes that come with them.

use std::net::Ipv4Addr;

/// How much the simulated agents resemble real ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Pods {
    /// 25 attributes and a config with defaults filled in. Each agent has its own address, node and pod.
    Varied,
    /// The same, but all agents have one address and pod name, and each node is named like its host.
    Uniform,
    /// Ten attributes, and each config is reported as it was sent.
    #[default]
    Minimal,
}

/// One agent's pod. Its texts are made when needed, since a million agents would need gigabytes for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pod {
    /// `None` in a uniform fleet.
    number: Option<u32>,
}

impl Pods {
    pub(crate) fn pod(self, index: u64) -> Option<Pod> {
        let number = Some(index as u32).filter(|_| self == Pods::Varied);
        (self != Pods::Minimal).then_some(Pod { number })
    }
}

impl Pod {
    /// In 10.0.0.0/8.
    pub(crate) fn address(self) -> Ipv4Addr {
        let [_, a, b, c] = (self.number.unwrap_or(0) + 0x0101).to_be_bytes();
        Ipv4Addr::new(10, a, b, c)
    }

    pub(crate) fn node(self, host: &str) -> String {
        let [_, a, b, c] = self.address().octets();
        let name = |_| format!("ip-172-{a}-{b}-{c}.ec2.internal");
        self.number.map_or_else(|| host.to_owned(), name)
    }

    pub(crate) fn name(self) -> String {
        format!("otel-agent-{}", &self.hex("name")[..8])
    }

    /// Those that a Supervisor does not have by itself.
    pub(crate) fn attributes(self, host: &str, region: &str) -> [(&'static str, String); 15] {
        let id = self.hex("uid");
        let uid = [&id[..8], &id[8..12], &id[12..16], &id[16..20], &id[20..32]].join("-");
        let zone = char::from(b'a' + (self.number.unwrap_or(0) % 3) as u8);
        [
            ("cloud.account.id", "123456789012".to_owned()),
            ("cloud.availability_zone", format!("{region}{zone}")),
            ("cloud.platform", "aws_eks".to_owned()),
            ("cloud.provider", "aws".to_owned()),
            (
                "container.image.name",
                "otel/opentelemetry-collector-contrib".to_owned(),
            ),
            ("host.id", format!("i-{}", &self.hex("host")[..17])),
            ("host.type", "m6i.xlarge".to_owned()),
            ("k8s.cluster.name", format!("main-{region}")),
            ("k8s.container.name", "otel-collector".to_owned()),
            ("k8s.daemonset.name", "otel-agent".to_owned()),
            ("k8s.namespace.name", "observability".to_owned()),
            ("k8s.node.name", self.node(host)),
            ("k8s.pod.ip", self.address().to_string()),
            ("k8s.pod.name", self.name()),
            ("k8s.pod.uid", uid),
        ]
    }

    fn hex(self, purpose: &str) -> String {
        let number = self.number.unwrap_or(0).to_be_bytes();
        blake3::hash(&[purpose.as_bytes(), &number].concat())
            .to_hex()
            .to_string()
    }
}
