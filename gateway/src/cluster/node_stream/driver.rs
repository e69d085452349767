//! Runs a [`Connection`] over gRPC: connects, moves messages in both directions, and reconnects.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use proto::batch::{self, batches};
use proto::cluster_id::ClusterId;
use proto::edge::edge_client::EdgeClient;
use proto::edge::{Asks, Downward, Hello, Routes, downward, upward};
use proto::kept_configs::KeptConfigs;
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Streaming};

use super::{NodeStream, Queues, message};
use crate::cluster::Cluster;
use crate::cluster::connection::{Connection, Disconnect};
use crate::cluster::node_route::{self, NodeRoute};

/// The length of each outgoing queue. When one is full, its senders wait until their own timeouts.
const QUEUE_MAX: usize = 1024;

/// The most reports in one message.
const BATCH_MAX: usize = 512;

/// The configs that are kept for each stream, so that a node sends each only once.
const KEPT_CONFIG_BYTES: u32 = 4 << 20;

type Ended = Result<Infallible, Disconnect>;

impl NodeStream {
    /// Keeps the stream open, through a relay while the node is cut off from this gateway.
    pub(super) async fn run(&self, cluster: &Cluster) -> ! {
        let (address, config) = (self.address(), &cluster.config);
        let (mut connection, mut last_logged) = (Connection::default(), String::new());
        loop {
            let is_cut_off = connection.needs_relay() && node_route::is_cut_off(address).await;
            let relay = is_cut_off.then(|| cluster.relay_to(address)).flatten();
            let route = relay.unwrap_or_else(|| NodeRoute::direct(config, address));
            connection.connect(cluster.uptime(), route.is_relayed(), rand::random());
            let Err(cause) = tokio::select! {
                ended = self.serve(cluster, &route, &mut connection) => ended,
                () = node_route::reachable(config, address), if route.is_relayed() => Err(Disconnect::DirectRoute),
            };
            self.reset();
            let why = cause.to_string();
            tracing::debug!(address, why, "the stream to a node has ended");
            if connection.is_established() && !cause.is_planned() {
                self.breaks.fetch_add(1, Ordering::Relaxed);
                tracing::warn!(address, why, "lost the stream to a node");
            }
            let pause = connection.disconnect(&cause, rand::random());
            // The node may be refusing this gateway, which an operator has to fix. Log each reason once.
            if connection.needs_relay() && why != last_logged {
                tracing::warn!(address, why, "a node is unreachable");
                last_logged = why;
            }
            sleep(pause).await;
        }
    }

    /// Opens one stream and serves it until it ends.
    pub(super) async fn serve(
        &self,
        cluster: &Cluster,
        route: &NodeRoute,
        connection: &mut Connection,
    ) -> Ended {
        let (stream, outgoing) = mpsc::channel(QUEUE_MAX);
        let send = async |what| (stream.send(message(what)).await).or(Err(Disconnect::Closed));
        send(hello(cluster)).await?;
        self.route.store(Arc::new(route.clone()));
        let mut request = Request::new(ReceiverStream::new(outgoing));
        route.mark(request.metadata_mut().as_mut());
        let mut client = EdgeClient::new(route.channel())
            .max_decoding_message_size(batch::BYTES_MAX)
            .max_encoding_message_size(batch::BYTES_MAX);
        let limit = connection.timeout(cluster.uptime());
        let response = timeout(limit, client.converse(request)).await;
        let incoming = response.or(Err(Disconnect::Silence))??.into_inner();
        connection.opened(cluster.uptime());

        let (reports, mut queued_reports) = mpsc::channel(QUEUE_MAX);
        let (others, mut queued_others) = mpsc::channel(QUEUE_MAX);
        let (closes, mut queued_closes) = mpsc::channel(QUEUE_MAX);
        let queues = Queues {
            reports,
            others,
            closes,
            stream: stream.downgrade(),
        };
        let write = async {
            loop {
                let mut reports = Vec::new();
                tokio::select! {
                    _ = queued_reports.recv_many(&mut reports, BATCH_MAX) => for asks in batches(reports) {
                        send(upward::What::Asks(Asks { asks })).await?;
                    },
                    Some(other) = queued_others.recv() => send(other).await?,
                    Some(closed) = queued_closes.recv() => send(upward::What::Closed(closed)).await?,
                }
            }
        };
        tokio::select! {
            ended = write => ended,
            ended = self.read(cluster, incoming, connection, &queues) => ended,
        }
    }

    async fn read(
        &self,
        cluster: &Cluster,
        mut incoming: Streaming<Downward>,
        connection: &mut Connection,
        queues: &Queues,
    ) -> Ended {
        let (route, mut node) = (self.route(), 0);
        let mut kept = KeptConfigs::new(KEPT_CONFIG_BYTES);
        loop {
            let next = timeout(connection.timeout(cluster.uptime()), incoming.message()).await;
            let next = next.or(Err(Disconnect::Silence))??;
            let Some(mut message) = next.ok_or(Disconnect::Closed)?.what else {
                continue;
            };
            if let downward::What::Answers(batch) = &mut message {
                kept.restore(&mut batch.answers)?;
            }
            if let downward::What::Routes(routes) = &message {
                node = routes.node;
                route.verify(node)?;
            }
            cluster.check_members(&route, node)?;
            if let downward::What::Routes(routes) = &message {
                cluster.admit(routes)?;
            }
            for message in connection.receive(cluster.uptime(), message)? {
                self.last_seen_ms.store(cluster.now_ms(), Ordering::Relaxed);
                self.handle(cluster, message, queues)?;
            }
        }
    }

    /// Must not block, because responses queue behind the message.
    pub(super) fn handle(
        &self,
        cluster: &Cluster,
        message: downward::What,
        queues: &Queues,
    ) -> Result<(), Disconnect> {
        match message {
            downward::What::Answers(batch) => {
                let mut state = self.state.lock();
                for response in batch.answers {
                    let caller = state.pending.remove(&response.id);
                    if let Some((caller, result)) = caller.zip(response.result) {
                        let _gone = caller.send(result);
                    }
                }
            }
            downward::What::Notices(batch) => {
                // A dropped notice is not resent, but on a new stream the node announces all pending work again.
                if let Err(TrySendError::Full(_)) = cluster.notices.try_send(batch.notices) {
                    return Err(Disconnect::NoticeBacklog);
                }
            }
            downward::What::Routes(routes) => self.handle_routes(cluster, routes, queues),
            downward::What::Tokens(tokens) => cluster.update_tokens(&tokens),
            downward::What::RegionLoad(load) => self.state.lock().region_load = Some(load),
        }
        Ok(())
    }

    fn handle_routes(&self, cluster: &Cluster, mut routes: Routes, queues: &Queues) {
        if routes.region != cluster.config.region {
            // The node predates regions, and has named the partitions of another one.
            routes.groups.retain(|route| route.group == 0);
        }
        let mut state = self.state.lock();
        let not_hosted = routes.groups.iter().filter(|it| it.members.is_empty());
        state.not_hosted = not_hosted.map(|route| route.group).collect();
        state.node = routes.node;
        let is_new = state.queues.replace(queues.clone()).is_none();
        drop(state);
        cluster.update_routes(&routes);
        if is_new {
            let (address, node, passed_on) =
                (&self.address, routes.node, self.route().is_relayed());
            tracing::info!(address, node, passed_on, "connected to a node");
            cluster.changed.send_modify(|n| *n += 1);
        }
    }
}

fn hello(cluster: &Cluster) -> upward::What {
    let id = cluster.identity.lock().ours();
    upward::What::Hello(Hello {
        gateway: cluster.config.name.clone(),
        cluster: cluster.config.cluster.clone(),
        protocol: proto::protocol::LOWEST,
        protocol_highest: proto::protocol::HIGHEST,
        cluster_id: id.map(ClusterId::bytes).unwrap_or_default(),
        incarnation: id.map_or(0, ClusterId::incarnation),
        region: cluster.config.region.clone(),
        kept_config_bytes: KEPT_CONFIG_BYTES,
    })
}
