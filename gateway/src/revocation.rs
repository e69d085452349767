//! Ends WebSockets and gRPC streams whose token stopped being valid after they were opened.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Body;
use futures::StreamExt;
use http::{HeaderMap, Response};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Frame;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::link::Access;

/// How often tokens in use are checked again.
const RECHECK: Duration = Duration::from_secs(1);

/// Sent to the client as its connection or stream ends.
pub const REASON: &str = "the token was revoked or has expired";

/// One entry for each valid secret that has opened a WebSocket, so checks do not grow with the number of connections.
#[derive(Default)]
pub struct Revocations(Mutex<HashMap<Option<String>, CancellationToken>>);

impl Revocations {
    /// Cancelled once this secret, or the lack of one, is no longer accepted.
    pub fn watch(&self, bearer: Option<&str>) -> CancellationToken {
        self.secrets()
            .entry(bearer.map(str::to_owned))
            .or_default()
            .child_token()
    }

    /// Checks the watched secrets until dropped.
    pub async fn run(&self, access: &impl Access) {
        loop {
            tokio::time::sleep(RECHECK).await;
            let invalid: Vec<_> = self
                .secrets()
                .extract_if(|bearer, _| access.agent(bearer.as_deref()).is_err())
                .collect();
            for (_, connections) in invalid {
                connections.cancel();
            }
        }
    }

    fn secrets(&self) -> MutexGuard<'_, HashMap<Option<String>, CancellationToken>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
