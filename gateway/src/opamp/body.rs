//! Reads a request's body within size, pace and the global budget.

use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use tokio::time::timeout_at;

use crate::budget::{Budget, Share};
use crate::limits::Limits;
use crate::opamp::inflate;
use crate::opamp::negotiate::Encoding;
use crate::opamp::pace::Pace;

/// A body that is refused while it arrives is read on for so long, so that its sender sees the answer rather than a reset.
const DISCARD: Duration = Duration::from_secs(5);
/// The most time and bytes spent to keep the connection of a refused request.
const DRAIN: Duration = Duration::from_secs(1);
const DRAIN_BYTES: u64 = 256 * 1024;
/// Compressed bodies from this size are inflated away from the threads that serve connections.
const INFLATE_ASIDE_BYTES: usize = 64 * 1024;

/// Why there is no message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyError {
    /// Over `receive_bytes`, or a gzip bomb.
    TooLarge,
    /// The budget is spent.
    Budget,
    /// Too slow, or not there in time.
    Late,
    /// The connection broke.
    Broken,
    UnknownEncoding,
    /// Not gzip, cut off, or followed by something.
    NotGzip,
}

/// The bare message and its share of the budget.
pub async fn receive(
    encoding: Encoding,
    body: &mut Incoming,
    budget: &Budget,
    limits: &std::sync::Arc<Limits>,
) -> Result<(Bytes, Share), BodyError> {
    if encoding == Encoding::Unknown {
        return Err(BodyError::UnknownEncoding);
    }
    let (bytes, mut share) = read(body, budget, limits).await?;
    if encoding == Encoding::Identity {
        return Ok((bytes, share));
    }
    if bytes.len() < INFLATE_ASIDE_BYTES {
        let inflated = inflate::inflate(&bytes, limits, &mut share)?;
        return Ok((inflated, share));
    }
    let limits = limits.clone();
    let aside =
        move || inflate::inflate(&bytes, &limits, &mut share).map(|inflated| (inflated, share));
    tokio::task::spawn_blocking(aside)
        .await
        .map_err(|_| BodyError::Broken)?
}

async fn read(
    body: &mut Incoming,
    budget: &Budget,
    limits: &Limits,
) -> Result<(Bytes, Share), BodyError> {
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if announced > limits.receive_bytes {
        discard(body, limits).await;
        return Err(BodyError::TooLarge);
    }
    // Looked at, not taken: an announcement costs its sender nothing, so it may hold nothing.
    if !budget.has(announced) {
        return Err(BodyError::Budget);
    }
    let mut share = budget.empty();
    match collect(body, &mut share, limits).await {
        Ok(bytes) => Ok((bytes, share)),
        Err(error) => {
            if matches!(error, BodyError::TooLarge | BodyError::Budget) {
                drop(share);
                discard(body, limits).await;
            }
            Err(error)
        }
    }
}

/// Takes from the budget what arrives, when it arrives. Most bodies come in one piece, which is not copied.
async fn collect(
    body: &mut Incoming,
    share: &mut Share,
    limits: &Limits,
) -> Result<Bytes, BodyError> {
    let mut pace: Option<Pace> = None;
    let mut first = Bytes::new();
    let mut all = BytesMut::new();
    while !body.is_end_stream() {
        let before = first.len().max(all.len());
        // Most bodies arrive with their header, and need neither a clock nor a timer.
        let frame = match futures::poll!(body.frame()) {
            Poll::Ready(frame) => frame,
            Poll::Pending => {
                let pace = pace.get_or_insert_with(|| {
                    let mut pace = Pace::new(limits);
                    pace.arrived(before);
                    pace
                });
                let frame = timeout_at(pace.due(), body.frame()).await;
                frame.map_err(|_| BodyError::Late)?
            }
        };
        let Some(frame) = frame else {
            break;
        };
        let Ok(data) = frame.map_err(|_| BodyError::Broken)?.into_data() else {
            continue;
        };
        if let Some(pace) = &mut pace {
            pace.arrived(data.len());
        }
        if before + data.len() > limits.receive_bytes {
            return Err(BodyError::TooLarge);
        }
        if !share.grow(data.len()) {
            return Err(BodyError::Budget);
        }
        if before == 0 {
            first = data;
        } else {
            if all.is_empty() {
                all.extend_from_slice(&first);
            }
            all.extend_from_slice(&data);
        }
    }
    Ok(if all.is_empty() { first } else { all.freeze() })
}

async fn discard(body: &mut Incoming, limits: &Limits) {
    let reading = async {
        let mut left = limits.receive_bytes;
        while let Some(Ok(frame)) = body.frame().await {
            let size = frame.data_ref().map_or(0, Bytes::len);
            match left.checked_sub(size) {
                Some(rest) => left = rest,
                None => return,
            }
        }
    };
    let _late = tokio::time::timeout(DISCARD, reading).await;
}

/// Reads the rest of a refused request's body, if it is small and arrives promptly. Returns whether it ended.
pub async fn drain(body: &mut Incoming) -> bool {
    let reading = async {
        let mut read = 0;
        while body.size_hint().lower().saturating_add(read) <= DRAIN_BYTES {
            match body.frame().await {
                None => return true,
                Some(Ok(frame)) => read += frame.data_ref().map_or(0, Bytes::len) as u64,
                Some(Err(_)) => break,
            }
        }
        false
    };
    tokio::time::timeout(DRAIN, reading).await.unwrap_or(false)
}

// === impl BodyError ===
