//! Wire and stored forms: OpAMP, the public API, gateway ↔ partition leader, and what stands on disk.
//!
//! Generated from the `.proto` files beside this crate, plus the few rules that belong to a form itself.
//! It decides nothing: decisions are in `fleet`.
//!
//! | Package | Boundary |
//! |---|---|
//! | `opamp` | The OpAMP wire format |
//! | `muster.v1` | The public API |
//! | `muster.edge.v1`, `muster.cluster.v1` | Gateway to node, and node to node; peers check protocol version and cluster ID |
//! | `muster.store.v1` | Data on disk |
//!
//! # Invariants
//!
//! Field numbers are never reused, and a new meaning needs a new field. `Entry.format` and the state machine's `FORMAT`
//! version all documents together.
//!
//! New input is read through a `yaml::Budget`. `yaml::parse` reads stored text, so its limits never shrink. Each
//! release updates the protocol range and `PREVIOUS_RELEASE` in `protocol.rs`.

#[allow(
    clippy::all,
    clippy::disallowed_types,
    clippy::too_many_lines,
    reason = "generated"
)]
mod generated {
    pub mod opamp {
        pub mod proto {
            pub mod v1 {
                tonic::include_proto!("opamp.proto.v1");
            }
        }
    }
    pub mod muster {
        pub mod v1 {
            tonic::include_proto!("muster.v1");
        }
        pub mod cluster {
            pub mod v1 {
                tonic::include_proto!("muster.cluster.v1");
            }
        }
        pub mod edge {
            pub mod v1 {
                tonic::include_proto!("muster.edge.v1");
            }
        }
        pub mod store {
            pub mod v1 {
                tonic::include_proto!("muster.store.v1");
            }
        }
    }
}

/// Node ↔ node.
pub use generated::muster::cluster::v1 as cluster;
/// Gateway ↔ node.
pub mod edge {
    pub use super::generated::muster::edge::v1::*;

    /// Of a call that a gateway passes on: the operator's name.
    pub const ACTOR_HEADER: &str = "muster-actor";
    /// Of such a call: the operator's role.
    pub const ROLE_HEADER: &str = "muster-role";
    /// Instead of [`ROLE_HEADER`], for a signed-in caller or a token that older nodes must refuse: all its roles. A node
    /// reads it only without that header, which an older gateway always sends, so a client cannot pass it through one.
    pub const GRANTS_HEADER: &str = "muster-grants";
    /// Of an answer: the node does not lead the control group, and nothing has happened.
    pub const NOT_LEADER_HEADER: &str = "muster-not-leader";
    /// Of a call that a gateway cannot bring to its node itself: the number of that node. Whoever gets it passes it on.
    pub const FOR_NODE_HEADER: &str = "muster-for-node";
    /// Of a call that was passed on: the number of the node that did so, and that has seen the gateway's certificate.
    pub const BY_NODE_HEADER: &str = "muster-by-node";
    /// The one call that every node answers, since it is asked when nobody leads: what the cluster waits for.
    pub const ANSWERED_BY_ALL: &str = "/muster.v1.ClusterService/GetCluster";

    /// Whether a node answers this call while its region is cut off from the control leader. These only read agents.
    pub fn is_regional_read(path: &str) -> bool {
        const READS: [&str; 9] = [
            "AdminService/GetCaller",
            "AdminService/ServerInfo",
            "AgentService/AgentHistory",
            "AgentService/GetAgent",
            "AgentService/GetFleetSummary",
            "AgentService/GroupAgents",
            "AgentService/ListAgents",
            "AgentService/ListAttributeKeys",
            "AgentService/ListErrors",
        ];
        let method = path.strip_prefix("/muster.v1.");
        method.is_some_and(|method| READS.contains(&method))
    }
}
/// Stored forms.
pub use generated::muster::store::v1 as store;
/// The public API, `muster.v1`.
pub use generated::muster::v1 as api;
/// OpAMP v0.20.
pub use generated::opamp::proto::v1 as opamp;

/// For gateways, which drop the error texts that nodes would not keep.
pub use fleet::usage::errors::keeps_detail;
/// The names of the components that count sensitive data.
pub use otelconfig::add::sensitive::branch as counting;
/// The names that a Supervisor config and the own-metrics reader share.
pub use otelconfig::add::telemetry;
pub use otelconfig::add::tenant;
/// The duration grammar, for crates that do not depend on `fleet`.
pub use primitives::duration;

mod advice;
pub mod batch;
pub mod cancel;
pub mod cluster_id;
pub mod credential;
pub mod enums;
pub mod kept_configs;
pub mod operator;
mod overlays;
pub mod pair;
pub mod protocol;
mod reasons;
pub mod sequence;
pub mod text;
pub mod timing;
pub mod token;
pub mod uid;
mod upgrades;
pub mod wire;
pub mod yaml;

/// Descriptors of every `.proto` file, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// A stored step of a tenant as it is composed.
pub fn tenant_step(stored: &store::TenantStep) -> tenant::Step {
    tenant::Step {
        signals: stored.signals.clone(),
        config: yaml::parse(&stored.config).unwrap_or_default(),
    }
}
