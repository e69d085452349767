//! OpAMP as agents speak it: one port, one path, plain HTTP and WebSocket.

pub mod body;
pub mod boundary;
pub mod frame;
pub mod gzip;
pub mod http;
pub mod inflate;
pub mod meter;
pub mod negotiate;
pub mod pace;
pub mod reply;
mod socket;
pub mod wire;
pub mod ws;

use std::sync::{Arc, OnceLock};

use ::http::HeaderMap;

use crate::budget::Budget;
use crate::guard::{self, Guard};
use crate::link::{Access, Denied};
use crate::listen::Connection;
use crate::otlp::Ingest;
use crate::revocation::Revocations;
use crate::session::exchange::Exchange;

/// Whether this process can do its work. The error says what it waits for.
pub type Ready = Arc<dyn Fn() -> Result<(), String> + Send + Sync>;

/// What all requests of agents share.
pub struct Edge<L, A> {
    pub exchange: Exchange<L>,
    pub access: A,
    pub revocations: Revocations,
    pub guard: Guard,
    pub path: String,
    pub budget: Budget,
    pub ingest: Ingest,
    pub compressor: gzip::Compressor,
    /// An idle HTTP/2 connection keeps its buffers, so fewer of them fit than WebSockets.
    pub polling_connections: std::sync::Arc<tokio::sync::Semaphore>,
    /// Unset: always ready.
    pub ready: OnceLock<Ready>,
}

impl<L, A: Access> Edge<L, A> {
    /// The name of a request's token, as reports carry it.
    pub fn token(&self, connection: &Connection, headers: &HeaderMap) -> Result<String, Denied> {
        let name = self.access.agent(guard::bearer(headers))?;
        match name.is_empty() && !connection.is_trusted() {
            true => Ok(proto::token::OTHER_USER.to_owned()),
            false => Ok(name),
        }
    }

    /// Audits a request whose token is not an agent's, and returns the reason to give the client.
    pub fn deny(&self, connection: &Connection, headers: &HeaderMap) -> &'static str {
        let peer = connection.client(headers).ip();
        let cause = match self.access.operator(guard::bearer(headers)) {
            // Only an enrolment token has no role.
            Ok(holder) if holder.grants.as_deref() == Some("") => {
                "this is an enrolment token: trade it for a credential with `muster enroll`, or use an agent token"
            }
            Ok(_) => "this is an operator token: agents need an agent token",
            Err(_) => {
                self.access.denied("opamp", peer);
                return "a valid agent token is needed: authorization: Bearer <token>";
            }
        };
        self.access.misused("opamp", peer, cause);
        cause
    }
}
