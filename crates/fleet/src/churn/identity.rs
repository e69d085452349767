//! What stays the same when a pod is replaced.

use primitives::digest::Digest;
use primitives::selector::Facts;

/// Most attributes that a family's `identity` can name.
pub const IDENTITY_KEYS_MAX: usize = 8;

/// An enrolment token and the values of the identifying attributes. Several live agents can share one.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub struct Identity(Digest);

impl Identity {
    /// The identity by a family's `keys`, or by the default if there are none: cluster and node name where a node name is
    /// reported, else the host name, each with the host ID where that is reported. An agent that lacks one of the
    /// attributes has no identity, and so no successor.
    pub fn of(keys: &[String], token: &str, facts: &(impl Facts + ?Sized)) -> Option<Self> {
        let get = |key: &str| facts.get(key).filter(|value| !value.is_empty());
        let mut parts = vec![token];
        match (keys, get("k8s.node.name")) {
            ([], Some(node)) => {
                let cluster = get("k8s.cluster.name").or_else(|| get("k8s.cluster.uid"));
                parts.extend([
                    "k8s.cluster.name",
                    cluster.unwrap_or(""),
                    "k8s.node.name",
                    node,
                ]);
            }
            ([], None) => parts.extend(["host.name", get("host.name")?]),
            _ => {
                for key in keys {
                    parts.extend([key, get(key)?]);
                }
            }
        }
        // Machines can share a name such as `localhost`.
        if let Some(id) = get("host.id").filter(|_| keys.is_empty()) {
            parts.extend(["host.id", id]);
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
