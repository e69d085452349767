//! Decides by a gateway's first message whether this node serves it. Pure.

use proto::cluster_id::{self, ClusterId, Foreign};
use proto::edge::Hello;
use proto::protocol::{self, Incompatible, Spoken};
use raft::NodeId;

#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error(
        "this is a node of cluster `{0}`, not of `{1}`: check --cluster and --nodes of the gateway"
    )]
    OtherName(String, String),
    #[error(transparent)]
    Protocol(#[from] Incompatible),
    #[error(transparent)]
    OtherCluster(#[from] Foreign),
}

/// `name` and `id` are those of this node's cluster.
pub fn check(
    hello: &Hello,
    node: NodeId,
    name: &str,
    id: Option<ClusterId>,
) -> Result<(), Refusal> {
    if !hello.cluster.is_empty() && hello.cluster != name {
        return Err(Refusal::OtherName(name.to_owned(), hello.cluster.clone()));
    }
    let gateway = format!("gateway {}", hello.gateway);
    let versions = Spoken::of(hello.protocol, hello.protocol_highest);
    protocol::check(&gateway, versions, &node.to_string())?;
    let theirs = ClusterId::of(&hello.cluster_id, hello.incarnation);
    // A gateway from before a restore is accepted. It switches to this cluster when it gets the first routes.
    if theirs.map(ClusterId::incarnation) >= id.map(ClusterId::incarnation) {
        cluster_id::check(&gateway, theirs, node, id)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn greet(cluster: &str, protocol: u32, id: &[u8], incarnation: u32) -> Result<(), Refusal> {
        let hello = Hello {
            cluster: cluster.to_owned(),
            protocol,
            cluster_id: id.to_vec().into(),
            incarnation,
            ..Hello::default()
        };
        check(&hello, NodeId(1), "prod", ClusterId::of(&[1; 16], 1))
    }

    #[test]
    fn a_new_gateway_and_one_from_before_a_restore_are_accepted() {
        assert!(greet("", 3, &[], 0).is_ok());
        assert!(greet("prod", 3, &[1; 16], 1).is_ok());
        assert!(greet("prod", 3, &[2; 16], 0).is_ok());
    }

    #[test]
    fn a_gateway_of_another_cluster_or_protocol_is_refused() {
        assert!(matches!(
            greet("test", 3, &[], 0),
            Err(Refusal::OtherName(..))
        ));
        for protocol in [0, 2, 7] {
            assert!(matches!(
                greet("prod", protocol, &[], 0),
                Err(Refusal::Protocol(_))
            ));
        }
        for incarnation in [1, 2] {
            assert!(matches!(
                greet("prod", 3, &[2; 16], incarnation),
                Err(Refusal::OtherCluster(_))
            ));
        }
    }
}
