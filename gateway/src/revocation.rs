//! Ends WebSockets and gRPC streams whose token stopped being valid after they were opened.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use futures::StreamExt;
use http::{HeaderMap, Response};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Frame;
use parking_lot::Mutex;
use proto::credential::is_credential;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::link::Access;

/// How often tokens in use are checked again.
const RECHECK: Duration = Duration::from_secs(1);
/// Agent credentials are checked only every so many times, since there is one for each connection.
const CREDENTIAL_RECHECKS: u32 = 10;

/// Sent to the client as its connection or stream ends.
pub const REASON: &str = "the token was revoked or has expired";

/// The secrets that have opened a WebSocket.
#[derive(Default)]
pub struct Revocations {
    /// One entry for each valid token, so checks do not grow with the number of connections.
    tokens: Mutex<HashMap<Option<String>, CancellationToken>>,
    /// One entry for each connection with an agent credential, until the first check after it has closed.
    credentials: Mutex<Vec<(Box<str>, Weak<CancellationToken>)>>,
}

impl Revocations {
    /// Cancelled once this secret, or the lack of one, is no longer accepted.
    pub fn watch(&self, bearer: Option<&str>) -> Arc<CancellationToken> {
        if let Some(secret) = bearer.filter(|bearer| is_credential(bearer)) {
            let revoked = Arc::default();
            self.credentials
                .lock()
                .push((secret.into(), Arc::downgrade(&revoked)));
            return revoked;
        }
        let mut tokens = self.tokens.lock();
        let shared = tokens.entry(bearer.map(str::to_owned)).or_default();
        Arc::new(shared.child_token())
    }

    /// Checks the watched secrets until dropped.
    pub async fn run(&self, access: &impl Access) {
        loop {
            for _ in 0..CREDENTIAL_RECHECKS {
                tokio::time::sleep(RECHECK).await;
                let invalid: Vec<_> = self
                    .tokens
                    .lock()
                    .extract_if(|bearer, _| access.agent(bearer.as_deref()).is_err())
                    .collect();
                for (_, connections) in invalid {
                    connections.cancel();
                }
            }
            self.check_credentials(access).await;
        }
    }

    /// Outside the lock and in small steps, so that a large fleet delays no handshake.
    async fn check_credentials(&self, access: &impl Access) {
        let watched = std::mem::take(&mut *self.credentials.lock());
        let mut valid = Vec::with_capacity(watched.len());
        for (secret, connection) in watched {
            match connection.upgrade() {
                Some(_) if access.agent(Some(&secret)).is_ok() => valid.push((secret, connection)),
                Some(revoked) => revoked.cancel(),
                None => {}
            }
            tokio::task::coop::consume_budget().await;
        }
        let mut credentials = self.credentials.lock();
        valid.append(&mut credentials);
        *credentials = valid;
    }
}

/// Ends a gRPC response with UNAUTHENTICATED once `is_valid` returns false.
pub fn while_valid(
    response: Response<Body>,
    is_valid: impl Fn() -> bool + Send + 'static,
) -> Response<Body> {
    // A trailers-only response must keep its empty body.
    if response.headers().contains_key(Status::GRPC_STATUS) {
        return response;
    }
    let revoked = Box::pin(async move {
        loop {
            tokio::time::sleep(RECHECK).await;
            if !is_valid() {
                let mut trailers = HeaderMap::new();
                Status::unauthenticated(REASON)
                    .add_header(&mut trailers)
                    .map_err(axum::Error::new)?;
                return Ok(Frame::trailers(trailers));
            }
        }
    });
    response.map(|body| {
        let frames = BodyStream::new(body).take_until(revoked);
        let frames = futures::stream::unfold(frames, |mut frames| async move {
            let frame = frames.next().await.or_else(|| frames.take_result())?;
            Some((frame, frames))
        });
        Body::new(StreamBody::new(frames.fuse()))
    })
}
