//! Asks a running cluster for a node ID.

use std::fmt::Display;
use std::time::Duration;

use itertools::Itertools;
use prost::Message;
use proto::cluster::{Caller, RegisterReply, RegisterRequest};
use proto::store::Placement;
use tonic::Code::{Aborted, Cancelled, DeadlineExceeded, Unavailable};
use tonic::Status;
use tonic::transport::Endpoint;

use crate::peers::LogOnce;
use crate::peers::raft::client;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const REGISTER_TIMEOUT: Duration = Duration::from_secs(10);
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Each address with its failure.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.iter().map(|(at, it)| format!("{at}: {}", it.message())).join("; "))]
pub struct JoinError(Vec<(String, Status)>);

/// Registers at the first address that accepts. Retries while the cluster is unreachable or has no leader, which is safe
/// because a disk always gets the same ID. A cluster that tells it to wait is asked for as long as that takes.
pub async fn join(
    cluster: &str,
    (disk, former_id): ([u8; 16], Option<u64>),
    (own_address, placement): (&str, &Placement),
    addresses: &[String],
    certificates: Option<&tls::Mutual>,
) -> Result<RegisterReply, JoinError> {
    let request = RegisterRequest {
        // The node registers again, with its flags, once it runs.
        requires_tokens: false,
        settings: Default::default(),
        former_id: former_id.unwrap_or(0),
        caller: Some(Caller {
            cluster: cluster.to_owned(),
            from_disk: disk.to_vec().into(),
            protocol: proto::protocol::LOWEST,
            protocol_highest: proto::protocol::HIGHEST,
            ..Caller::default()
        }),
        address: own_address.to_owned(),
        placement: Some(placement.encode_to_vec().into()),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let (began, logged) = (tokio::time::Instant::now(), LogOnce::default());
    loop {
        let mut error = JoinError(vec![]);
        for address in addresses {
            match register_at(address, request.clone(), certificates).await {
                Ok(reply) => return Ok(reply),
                Err(status) => error.0.push((address.clone(), status)),
            }
        }
        let transient = [Unavailable, Aborted, DeadlineExceeded, Cancelled];
        let may_retry = error.0.iter().all(|(_, it)| transient.contains(&it.code()));
        let must_wait = error.0.iter().any(|(_, it)| it.code() == Aborted);
        if !must_wait && (!may_retry || began.elapsed() > JOIN_TIMEOUT) {
            return Err(error);
        }
        let why = error.to_string();
        if logged.is_new(0, &why) {
            tracing::warn!(why, "cannot join the cluster yet; will retry");
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

async fn register_at(
    address: &str,
    request: RegisterRequest,
    certificates: Option<&tls::Mutual>,
) -> Result<RegisterReply, Status> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(invalid)?;
    let endpoint = endpoint.connect_timeout(CONNECT_TIMEOUT);
    let channel = match certificates.map(|it| it.connector(tls::Name::AnyNode)) {
        None => endpoint.connect_lazy(),
        Some(connector) => endpoint.connect_with_connector_lazy(connector.map_err(invalid)?),
    };
    let mut request = tonic::Request::new(request);
    request.set_timeout(REGISTER_TIMEOUT);
    Ok(client(channel).register(request).await?.into_inner())
}

fn invalid(error: impl Display) -> Status {
    Status::invalid_argument(error.to_string())
}
