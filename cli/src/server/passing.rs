//! Calls of gateways for another node, which they do not reach themselves: the way there may be open from here.

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use gateway::cluster::{is_unreached, pass_on};
use node::cluster::PeerService;
use node::edge::passed_on_by;
use proto::edge::{BY_NODE_HEADER, FOR_NODE_HEADER, NOT_LEADER_HEADER};
use raft::NodeId;
use tonic::Status;
use tonic::transport::server::{TcpConnectInfo, TlsConnectInfo};

/// What gateways ask for: their own conversation, and what operators want to know. Never what nodes say to each other.
const PASSED_ON: [&str; 2] = ["/muster.edge.v1.", "/muster.v1."];

/// Answers what is for this node, and passes on what is for another one.
pub async fn find_node(State(door): State<PeerService>, mut call: Request, next: Next) -> Response {
    let Some(to) = call.headers_mut().remove(FOR_NODE_HEADER) else {
        return next.run(call).await;
    };
    let to = to.to_str().ok().and_then(|to| to.parse().ok());
    match to.map(NodeId) {
        Some(to) if to == door.cluster().config.node => next.run(call).await,
        Some(to) => {
            let answered = to_node(&door, to, call).await;
            answered.unwrap_or_else(Status::into_http::<Body>)
        }
        None => Status::invalid_argument("the request has no valid target node ID").into_http(),
    }
}

async fn to_node(door: &PeerService, to: NodeId, mut call: Request) -> Result<Response, Status> {
    // Nobody has to be asked through two others, and with a certificate of this node's nobody else may speak as a node.
    let is_passed_on = call.headers().contains_key(BY_NODE_HEADER);
    let mut paths = PASSED_ON.iter();
    let is_for_gateways = paths.any(|path| call.uri().path().starts_with(path));
    if is_passed_on || !is_for_gateways || !is_of_gateway(door, &call) {
        return Err(Status::permission_denied(
            "only gateway requests are forwarded, and only once",
        ));
    }
    let (cluster, own) = (door.cluster(), door.cluster().config.node);
    let Some(channel) = cluster.channels.dedicated(to) else {
        return Ok(not_leader());
    };
    call.headers_mut().insert(BY_NODE_HEADER, own.0.into());
    match pass_on(channel, call).await {
        Err(error) if is_unreached(&error) => Ok(not_leader()),
        answered => answered.map_err(|_| {
            Status::unavailable(format!(
                "{to} did not respond to a request forwarded by {own}"
            ))
        }),
    }
}

/// Has a gateway made this call, as far as this node can know?
pub fn is_of_gateway(door: &PeerService, call: &Request) -> bool {
    let info = call.extensions().get::<TlsConnectInfo<TcpConnectInfo>>();
    let shown = info.and_then(TlsConnectInfo::peer_certs);
    let peer = tls::Peer::of(shown.as_deref().map(Vec::as_slice));
    door.admits_gateway(&peer, passed_on_by(call.headers()))
}

/// Tells the gateway that the request had no effect, so that it can safely retry on another node.
pub fn not_leader() -> Response {
    let status =
        Status::unavailable("this node does not lead the control group or cannot reach it");
    let mut response = status.into_http::<Body>();
    let yes = axum::http::HeaderValue::from_static("1");
    response.headers_mut().insert(NOT_LEADER_HEADER, yes);
    response
}
