//! Keeps quiet watches open. Load balancers close a connection that carries no data, and do not count HTTP/2 pings.

use std::time::Duration;

use axum::body::Body;
use bytes::{Buf, Bytes};
use futures::StreamExt;
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Frame;

use crate::request::PREFIX_BYTES;

/// A third of the 60 s after which AWS's load balancers and nginx give up.
const PERIOD: Duration = Duration::from_secs(20);

/// Whether each message of this method describes a state, so that it can be repeated. An event would look like a new one.
pub fn can_repeat(method: &str) -> bool {
    matches!(method, "WatchFleet" | "WatchRollouts" | "WatchRollout")
}

/// Repeats the last message of a quiet gRPC response if `repeats`, and keeps `held` until the response ends. Each frame of
/// `body` must hold whole messages, as those from tonic's encoder do.
pub fn stream(body: Body, repeats: bool, held: impl Send + 'static) -> Body {
    let start = (BodyStream::new(body), None::<Bytes>, held);
    let frames = futures::stream::unfold(start, move |(mut frames, mut beat, held)| async move {
        let frame = match beat.clone() {
            Some(beat) => {
                let next = tokio::time::timeout(PERIOD, frames.next()).await;
                next.unwrap_or(Some(Ok(Frame::data(beat))))?
            }
            None => frames.next().await?,
        };
        if repeats {
            let data = frame.as_ref().ok().and_then(Frame::data_ref);
            beat = data.cloned().and_then(last_message);
        }
        Some((frame, (frames, beat, held)))
    });
    Body::new(StreamBody::new(frames.fuse()))
}

fn last_message(mut messages: Bytes) -> Option<Bytes> {
    loop {
        let length = PREFIX_BYTES + messages.get(1..PREFIX_BYTES)?.get_u32() as usize;
        if length >= messages.len() {
            return (length == messages.len()).then_some(messages);
        }
        messages.advance(length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_whole_message_of_a_frame_is_repeated() {
        let two = Bytes::from_static(&[0, 0, 0, 0, 2, 7, 7, 0, 0, 0, 0, 1, 9]);
        assert_eq!(last_message(two.clone()).unwrap(), [0, 0, 0, 0, 1, 9][..]);
        assert_eq!(last_message(two.slice(..12)), None);
    }
}
