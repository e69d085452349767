//! Which node this process is: the one in its data directory, an initial member, or one that joins.
//!
//! Nothing is written until that is decided, so a start that is refused leaves the directory as it was.

use std::sync::Arc;

use anyhow::{anyhow, ensure};
use node::cluster::{Identity, PeerService, Start, bootstrap_or_rejoin, join};
use node::peers::Cluster;
use raft::{NodeId, Store};

use super::NodeArgs;
use super::listener::Listener;

/// Also returns whether the store was empty.
pub(super) async fn identify(
    args: &NodeArgs,
    store: &Store,
    listener: &Listener,
) -> anyhow::Result<(Identity, bool)> {
    let (dir, owner) = (&args.state.data_dir, store.owner()?);
    let stored = Identity::read(dir)?;
    if let Some(stored) = &stored {
        let is_other = |id: &u64| !NodeId(stored.node).descends_from(NodeId(*id));
        let node = args.id.filter(is_other).unwrap_or(stored.node);
        identity(args, node).check(dir)?;
    }

    let identity = match (stored, owner) {
        (Some(stored), Some(_)) => with_founders(args, stored),
        (None, Some(owner)) => converted(args, owner)?,
        // Without its database a node has forgotten its votes, whatever node.json says.
        (stored, None) => enter(args, stored.map(|it| it.node), store, listener).await?,
    };
    check_certificate(identity.node, listener)?;

    identity.write(dir)?;
    store.claim(NodeId(identity.node))?;
    Ok((identity, owner.is_none()))
}

fn check_certificate(id: u64, listener: &Listener) -> anyhow::Result<()> {
    ensure!(
        (listener.certificates.as_ref()).is_none_or(|own| own.shows(tls::Name::Node(id))),
        "--peer-cert was not issued for node {id}, so peers would reject it: issue one with `muster certs issue --node {id}`"
    );
    Ok(())
}

fn identity(args: &NodeArgs, node: u64) -> Identity {
    Identity {
        cluster: args.cluster.clone(),
        node,
        nodes: args.founders.iter().cloned().collect(),
    }
}

/// The command line has the initial members' present addresses.
fn with_founders(args: &NodeArgs, mut stored: Identity) -> Identity {
    stored.nodes.extend(args.founders.iter().cloned());
    stored
}

/// The directory is a single server's, or a restored one. Other initial members would bootstrap an empty cluster beside it.
fn converted(args: &NodeArgs, NodeId(owner): NodeId) -> anyhow::Result<Identity> {
    ensure!(
        args.founders.len() == 1 && args.id == Some(owner),
        "{} has data that other nodes do not have: bootstrap the cluster with this node alone (--id {owner} --founders \
         {owner}=ADDRESS), then have the others --join it with empty directories",
        args.state.data_dir.display()
    );
    Ok(identity(args, owner))
}

/// Bootstraps or joins with an empty store. `former` is the ID that the node had before.
async fn enter(
    args: &NodeArgs,
    former: Option<u64>,
    store: &Store,
    listener: &Listener,
) -> anyhow::Result<Identity> {
    let config = args.config(NodeId(args.id.unwrap_or(0)), store.id().0);
    let (address, placement) = (config.address.clone(), config.placement.clone());
    let mut addresses = args.join.clone();

    if let Some(id) = args.id {
        check_certificate(id, listener)?;
        let cluster = Arc::new(Cluster::new(
            config,
            &Default::default(),
            listener.certificates.clone(),
        ));
        // The initial members ask each other, so this one answers meanwhile.
        let service = PeerService::new(cluster.clone(), store.clone(), true);
        let routes = tonic::service::Routes::new(service.service()).into_axum_router();
        match listener
            .serve_during(routes, bootstrap_or_rejoin(&cluster))
            .await?
        {
            Start::Bootstrap => return Ok(identity(args, id)),
            Start::Rejoin(others) => addresses = others,
        }
        tracing::warn!(
            "node {id} has had another data directory, so this node joins under a new ID"
        );
    }

    let (disk, certificates) = (
        (store.id().0, args.id.or(former)),
        listener.certificates.as_deref(),
    );
    let joined = join(
        &args.cluster,
        disk,
        (&address, &placement),
        &addresses,
        certificates,
    )
    .await;
    let joined = joined.map_err(|why| anyhow!("cannot join cluster `{}`: {why}", args.cluster))?;
    tracing::info!(node = joined.node, "node ID assigned");
    Ok(Identity {
        nodes: joined
            .nodes
            .into_iter()
            .map(|it| (it.node, it.address))
            .collect(),
        ..identity(args, joined.node)
    })
}
