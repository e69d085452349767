//! Asks a running cluster for a node ID.

use std::time::Duration;

use prost::Message;
use proto::cluster::{Caller, RegisterReply, RegisterRequest};
use proto::store::Placement;
use tonic::Code;
use tonic::transport::Endpoint;

use crate::peers::raft::client;

const CONNECT: Duration = Duration::from_secs(2);
const REGISTER: Duration = Duration::from_secs(10);

/// How long a node keeps trying to join, and the pause between tries.
const JOIN: Duration = Duration::from_secs(60);
const AGAIN: Duration = Duration::from_secs(1);

/// Asks these addresses, one after the other, for a number in the cluster; answers it with where the others are.
///
/// While the cluster elects a leader, or is not reached, it is asked again: the same disk gets the same number.
pub async fn join(
    cluster: &str,
    disk: [u8; 16],
    (own_address, placement): (&str, &Placement),
    addresses: &[String],
    certificates: Option<&tls::Mutual>,
) -> Result<RegisterReply, String> {
    let began = tokio::time::Instant::now();
    loop {
        let refused = match ask_to_join(
            cluster,
            disk,
            (own_address, placement),
            addresses,
            certificates,
        )
        .await
        {
            Ok(reply) => return Ok(reply),
            Err(refused) => refused,
        };
        let (is_final, why) = refused;
        if is_final || began.elapsed() > JOIN {
            return Err(why);
        }
        tracing::warn!(why, "cannot join the cluster yet; will retry");
        tokio::time::sleep(AGAIN).await;
    }
}

/// Asks each of them. Err: whether asking again is of no use, and why not.
async fn ask_to_join(
    cluster: &str,
    disk: [u8; 16],
    (own_address, placement): (&str, &Placement),
    addresses: &[String],
    certificates: Option<&tls::Mutual>,
) -> Result<RegisterReply, (bool, String)> {
    let (mut is_final, mut refusals) = (false, Vec::new());
    for address in addresses {
        let endpoint = Endpoint::from_shared(format!("http://{address}"));
        let endpoint = endpoint
            .map_err(|error| (true, format!("{address}: {error}")))?
            .connect_timeout(CONNECT);
        let channel = match certificates {
            None => endpoint.connect_lazy(),
            Some(certificates) => {
                let connector = certificates.connector(tls::Name::AnyNode);
                endpoint.connect_with_connector_lazy(
                    connector.map_err(|error| (true, error.to_string()))?,
                )
            }
        };
        let request = RegisterRequest {
            // The node registers again, with its flags, once it runs.
            requires_tokens: false,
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
        let mut request = tonic::Request::new(request);
        request.set_timeout(REGISTER);
        match client(channel).register(request).await {
            Ok(reply) => return Ok(reply.into_inner()),
            Err(status) => {
                is_final |= !matches!(
                    status.code(),
                    Code::Unavailable | Code::Aborted | Code::DeadlineExceeded | Code::Cancelled
                );
                refusals.push(format!("{address}: {}", status.message()));
            }
        }
    }
    Err((is_final, refusals.join("; ")))
}
