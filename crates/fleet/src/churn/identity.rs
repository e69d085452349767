//! What stays the same when a pod is replaced.

use primitives::digest::Digest;
use primitives::selector::Facts;

use crate::protection::roster::replica_name;

/// Most attributes that a family's `identity` can name.
pub const IDENTITY_KEYS_MAX: usize = 8;

/// An enrolment token and the values of the identifying attributes. Several live agents can share one.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub struct Identity(Digest);

impl Identity {
    /// The identity by a family's `keys`, or by the default if there are none. An agent that lacks one of the attributes
    /// has no identity, and so no successor.
    pub fn of(keys: &[String], token: &str, facts: &(impl Facts + ?Sized)) -> Option<Self> {
        let mut parts = vec![token];
        if keys.is_empty() {
            parts.extend(default_parts(facts)?);
        }
        for key in keys {
            parts.extend([key, facts.get(key).filter(|it| !it.is_empty())?]);
        }

        let parts: Vec<&[u8]> = parts.into_iter().map(str::as_bytes).collect();
        Some(Identity(Digest::of("muster.identity.v1", &parts)))
    }

    /// An identity that only agents of this group share.
    pub(crate) fn within(self, group: &str) -> Self {
        Identity(Digest::of(
            "muster.identity.group.v1",
            &[self.0.as_bytes(), group.as_bytes()],
        ))
    }
}

/// The workload of a pod that can move to another node. Otherwise the node, or else the host.
fn default_parts(facts: &(impl Facts + ?Sized)) -> Option<Vec<&str>> {
    let get = |key: &str| facts.get(key).filter(|value| !value.is_empty());
    let cluster = get("k8s.cluster.name").or_else(|| get("k8s.cluster.uid"));

    // Workloads of one name run in many clusters and namespaces, so both must be known.
    let workload = (cluster, get("k8s.namespace.name"), replica_name(facts));
    if let (Some(cluster), Some(namespace), Some(name)) = workload {
        return Some(vec!["workload", cluster, namespace, name]);
    }

    let mut parts = match get("k8s.node.name") {
        Some(node) => vec![
            "k8s.cluster.name",
            cluster.unwrap_or(""),
            "k8s.node.name",
            node,
        ],
        None => vec!["host.name", get("host.name")?],
    };
    // Machines can share a name such as `localhost`.
    if let Some(id) = get("host.id") {
        parts.extend(["host.id", id]);
    }
    Some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Pairs<'a>(&'a str);

    impl Facts for Pairs<'_> {
        fn get(&self, key: &str) -> Option<&str> {
            self.0
                .split(' ')
                .find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='))
        }
    }

    #[test]
    fn the_default_is_cluster_and_node_else_host() {
        let of = |facts| Identity::of(&[], "prod", &Pairs(facts));
        assert_eq!(
            of("k8s.node.name=n host.name=a"),
            of("k8s.node.name=n host.name=b")
        );
        assert_ne!(
            of("k8s.node.name=n k8s.cluster.name=eu"),
            of("k8s.node.name=n k8s.cluster.name=us")
        );
        assert_ne!(of("host.name=a"), of("host.name=b"));
        assert_ne!(
            of("host.name=a"),
            Identity::of(&[], "dev", &Pairs("host.name=a"))
        );
        assert_eq!(of("host.name="), None);
        for name in ["host.name=a", "k8s.node.name=n"] {
            let with = |id| Identity::of(&[], "prod", &Pairs(&format!("{name} host.id={id}")));
            assert_eq!(with(1), with(1));
            assert_ne!(with(1), with(2));
        }
    }

    #[test]
    fn a_replaced_pod_keeps_its_identity_on_another_node_unless_it_is_a_daemon() {
        let place = "k8s.cluster.name=eu k8s.namespace.name=otel";
        let of = |place: &str, workload: &str, pod: &str, node: &str| {
            let facts = format!("{place} {workload} k8s.pod.name={pod} k8s.node.name={node}");
            Identity::of(&[], "prod", &Pairs(&facts)).unwrap()
        };

        for (workload, old, new, is_same) in [
            ("", "gw-5d8c7b9f64-x7k2p", "gw-76b9c5d4f8-b2c4d", true),
            ("", "gw-5d8c7b9f64-x7k2p", "db-5d8c7b9f64-x7k2p", false),
            ("", "agent-x7k2p", "agent-b2c4d", false),
            ("k8s.deployment.name=gw", "a", "b", true),
            ("k8s.statefulset.name=gw", "gw-0", "gw-0", true),
            ("k8s.statefulset.name=gw", "gw-0", "gw-1", false),
            (
                "k8s.daemonset.name=a-20270105",
                "a-20270105-x7k2p",
                "a-20270105-b2c4d",
                false,
            ),
        ] {
            let (before, after) = (of(place, workload, old, "a"), of(place, workload, new, "b"));
            assert_eq!(before == after, is_same, "{workload} {old} {new}");
        }

        let gateway = |place: &str, node: &str| of(place, "k8s.deployment.name=gw", "a", node);
        assert_ne!(
            gateway(place, "a"),
            gateway(&place.replace("eu", "us"), "a")
        );
        assert_ne!(
            gateway(place, "a"),
            gateway(&place.replace("otel", "shop"), "a")
        );
        assert_ne!(
            gateway("k8s.namespace.name=otel", "a"),
            gateway("k8s.namespace.name=otel", "b")
        );
    }

    #[test]
    fn every_named_attribute_is_required() {
        let keys = ["app".to_owned(), "zone".to_owned()];
        let of = |facts| Identity::of(&keys, "", &Pairs(facts));
        assert_eq!(
            of("app=a zone=1 host.name=x"),
            of("app=a zone=1 host.name=y")
        );
        assert_ne!(of("app=a zone=1"), of("app=a zone=2"));
        assert_eq!(of("app=a host.name=x"), None);
    }
}
