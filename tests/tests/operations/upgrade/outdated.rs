//! Nodes from before the previous release are refused, but their records do not hinder an upgrade.

use std::net::SocketAddr;

use prost::Message;
use proto::cluster::peer_client::PeerClient;
use proto::cluster::{Caller, HelloRequest, ProposeRequest, RegisterRequest};
use proto::protocol::HIGHEST;
use proto::store::{ClusterNode, Entry, Write};
use tonic::transport::Channel;

use super::*;

const NAME: &str = "outdated";
const ADVICE: &str = "runs a release before 0.6.0, where a rolling upgrade starts: upgrade the cluster to 0.6.0 first, or stop all";
const NODE_TABLE: u32 = 31;
/// A node without a record is admitted as one that has just joined.
const NEW_NODE: u64 = 9;

async fn peer(address: SocketAddr) -> PeerClient<Channel> {
    let endpoint = Channel::from_shared(format!("http://{address}")).unwrap();
    PeerClient::new(endpoint.connect().await.unwrap())
}

/// As a node that speaks the protocol's versions up to `protocol_highest` identifies itself.
fn caller(from: u64, protocol_highest: u32) -> Option<Caller> {
    Some(Caller {
        cluster: NAME.to_owned(),
        from,
        protocol: 1,
        protocol_highest,
        ..Caller::default()
    })
}

/// Gives every node the record that 0.3.0 would have left.
async fn backdate(cluster: &ByHand) {
    let mut entry = Entry {
        format: 1,
        ..Entry::default()
    };
    for id in 1..=NODES {
        let address = cluster.address(&node(id));
        let hello = peer(address)
            .await
            .hello(HelloRequest {
                address: String::new(),
                caller: caller(NEW_NODE, HIGHEST),
            })
            .await;
        let record = ClusterNode {
            id,
            address: address.to_string(),
            disk: hello.unwrap().into_inner().disk.to_vec(),
            version: "0.3.0".to_owned(),
            placement: Some(Default::default()),
            ..ClusterNode::default()
        };
        entry.writes.push(Write {
            table: NODE_TABLE,
            key: id.to_be_bytes().to_vec(),
            any_version: true,
            value: record.encode_to_vec(),
            ..Write::default()
        });
    }
    let request = ProposeRequest {
        caller: caller(NEW_NODE, HIGHEST),
        group: 0,
        entry: entry.encode_to_vec().into(),
    };
    eventually(PATIENCE, "the leader to store the records", async || {
        let mut replies = Vec::new();
        for id in 1..=NODES {
            replies.push(
                peer(cluster.address(&node(id)))
                    .await
                    .propose(request.clone())
                    .await,
            );
        }
        holds(replies.iter().any(Result::is_ok), replies)
    })
    .await;
}

async fn await_events(crowd: &Crowd, action: &str, count: usize) {
    eventually(PATIENCE, action, async || {
        let audit = crowd.cli.run(&["audit", "list", "--limit=500"]);
        holds(audit.stdout.matches(action).count() == count, audit)
    })
    .await;
}

/// Node 3 returns after the others, with the program `last`.
async fn upgrade_with_a_full_stop(last: &Path) {
    let mut cluster = keeping_format_1(NAME);
    cluster.found(&binary(), NODES);
    cluster.start_gateways(&binary(), 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(4, cluster.urls(), cluster.api()).await;
    await_events(&crowd, "node.join", 3).await;
    crowd.store(&cluster.path("edge.yaml"), "one").await;
    backdate(&cluster).await;
    // A later entry, so that every replica has applied the records.
    crowd.cli.ok(&["tokens", "create", "later"]);
    crowd.cluster_is_whole().await;
    for id in (1..=NODES).rev() {
        cluster.stop(&node(id));
        cluster.with(&node(id), &[]);
    }
    for id in [1, 2] {
        cluster.again(&node(id), &binary());
    }
    await_events(&crowd, "node.move", 2).await;

    let mut first = peer(cluster.first()).await;
    let returning = first
        .hello(HelloRequest {
            address: String::new(),
            caller: caller(3, 1),
        })
        .await;
    let joining = first
        .register(RegisterRequest {
            caller: caller(0, 1),
            version: "0.3.0".to_owned(),
            ..RegisterRequest::default()
        })
        .await;
    for refusal in [returning.unwrap_err(), joining.unwrap_err()] {
        assert_eq!(refusal.code(), tonic::Code::PermissionDenied);
        assert!(refusal.message().contains(ADVICE), "{refusal}");
    }
    cluster.has_logged(&node(1), PATIENCE, &["n3", ADVICE]);

    cluster.again(&node(3), last);
    await_events(&crowd, "node.move", 3).await;
    crowd.cluster_is_whole().await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    await_events(&crowd, "storage.upgrade", 1).await;
    crowd.fleet.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_stop_upgrades_a_cluster_of_0_3_0_and_a_node_left_behind_is_refused() {
    upgrade_with_a_full_stop(&binary()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_node_is_admitted_once_it_is_only_one_release_older() {
    upgrade_with_a_full_stop(&older()).await;
}
