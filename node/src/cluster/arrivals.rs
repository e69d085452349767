//! Receives snapshots, and keeps the received part of a large one so that a broken transfer can resume.
//!
//! A snapshot is verified as a whole before it is installed, so mismatched parts only cost another transfer. Each group
//! keeps at most one part, for [`KEPT`] or until a restart.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use proto::cluster::{SnapshotName, SnapshotPart};
use raft::{GroupId, ScratchFile, SnapshotFile, Store};
use tokio::sync::OwnedMutexGuard;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// A transfer without data for this long is abandoned.
const STALL: Duration = Duration::from_secs(15);

/// Long enough for the sender to reconnect or restart.
const KEPT: Duration = Duration::from_secs(600);

pub struct Arrivals {
    /// Provides the temporary files.
    store: Store,
    kept_for: Duration,
    places: Mutex<BTreeMap<GroupId, Arc<Place>>>,
}

/// One group's transfers, of which one runs at a time.
#[derive(Default)]
struct Place {
    /// Locked for the duration of a transfer.
    kept: Arc<tokio::sync::Mutex<Option<Kept>>>,
    /// Cancels the current transfer.
    newest: Mutex<CancellationToken>,
}

/// Exclusive access to a group's part, until a newer transfer cancels it.
struct Visit {
    place: Arc<Place>,
    kept: OwnedMutexGuard<Option<Kept>>,
    ousted: CancellationToken,
}

/// What has arrived of a snapshot.
struct Part {
    file: ScratchFile,
    bytes: u64,
    /// `None` for a small snapshot, which cannot be resumed.
    name: Option<SnapshotName>,
}

/// A part whose stream broke.
struct Kept {
    part: Part,
    _expiry: Expiry,
}

/// Dropping it cancels the expiry.
struct Expiry(AbortHandle);

impl Drop for Expiry {
    fn drop(&mut self) {
        self.0.abort();
    }
}

// === impl Arrivals ===

impl Arrivals {
    pub fn new(store: Store) -> Self {
        Arrivals {
            store,
            kept_for: KEPT,
            places: Mutex::default(),
        }
    }

    /// How many bytes of this snapshot have arrived. The sender has given up its earlier stream, so that is ended first.
    pub async fn arrived(&self, group: GroupId, name: &SnapshotName) -> u64 {
        let visit = self.visit(group).await;
        let kept = visit.kept.as_ref().map(|kept| &kept.part);
        kept.filter(|part| part.name.as_ref() == Some(name))
            .map_or(0, |part| part.bytes)
    }

    /// Receives a snapshot, or the rest of a named one. If a named one breaks off, its part is kept.
    pub async fn receive(
        &self,
        group: GroupId,
        first: SnapshotPart,
        mut parts: impl Stream<Item = Result<SnapshotPart, Status>> + Unpin,
    ) -> Result<SnapshotFile, Status> {
        let mut visit = self.visit(group).await;
        let mut part = self.begin(&mut visit.kept, first.name, first.offset)?;
        let broken = loop {
            let next = tokio::select! {
                next = next(&mut parts) => next,
                () = visit.ousted.cancelled() => Err(Status::aborted("the snapshot is being sent again")),
            };
            match next {
                Ok(Some(next)) => part = part.write(next.bytes).await?,
                Ok(None) if part.is_whole() => return part.file.received().map_err(stored),
                Ok(None) => break Status::aborted("the snapshot breaks off"),
                Err(broken) => break broken,
            }
        };
        self.keep(visit, part);
        Err(broken)
    }

    async fn visit(&self, group: GroupId) -> Visit {
        let place = {
            let mut places = self.places.lock();
            Arc::clone(places.entry(group).or_default())
        };
        let ousted = CancellationToken::new();
        {
            let mut newest = place.newest.lock();
            std::mem::replace(&mut *newest, ousted.clone()).cancel();
        }
        let kept = Arc::clone(&place.kept).lock_owned().await;
        Visit {
            place,
            kept,
            ousted,
        }
    }

    fn begin(
        &self,
        kept: &mut Option<Kept>,
        name: Option<SnapshotName>,
        offset: u64,
    ) -> Result<Part, Status> {
        // A part that this transfer does not resume is obsolete.
        let kept = kept.take().map(|kept| kept.part);
        if offset == 0 {
            let file = self.store.scratch_file().map_err(stored)?;
            return Ok(Part {
                file,
                bytes: 0,
                name,
            });
        }
        let same = kept.filter(|part| part.name == name && part.bytes == offset);
        same.ok_or_else(|| {
            Status::failed_precondition("what had arrived of the snapshot is not here any more")
        })
    }

    fn keep(&self, mut visit: Visit, part: Part) {
        let Some(name) = &part.name else { return };
        tracing::info!(
            arrived = part.bytes,
            of = name.length,
            "a snapshot broke off: what has arrived is kept"
        );
        let (place, kept_for) = (Arc::clone(&visit.place), self.kept_for);
        let expiry = tokio::spawn(async move {
            tokio::time::sleep(kept_for).await;
            place.kept.lock().await.take();
        });
        *visit.kept = Some(Kept {
            part,
            _expiry: Expiry(expiry.abort_handle()),
        });
    }
}

// === impl Part ===

impl Part {
    /// The length of an unnamed snapshot is unknown until it is verified.
    fn is_whole(&self) -> bool {
        let name = self.name.as_ref();
        name.is_none_or(|name| name.length == self.bytes)
    }

    /// An error discards the part, because its length is then unknown and the disk may be full.
    async fn write(mut self, bytes: Bytes) -> Result<Self, Status> {
        let now = self.bytes + bytes.len() as u64;
        if self.name.as_ref().is_some_and(|name| now > name.length) {
            return Err(Status::invalid_argument(
                "more of the snapshot comes than was announced",
            ));
        }
        let writing = tokio::task::spawn_blocking(move || {
            self.file.write_all(&bytes)?;
            self.bytes = now;
            Ok(self)
        });
        let written = writing.await.map_err(|error| stored(error.into()))?;
        written.map_err(stored)
    }
}

/// Fails if the sender is silent for too long.
pub async fn next(
    parts: &mut (impl Stream<Item = Result<SnapshotPart, Status>> + Unpin),
) -> Result<Option<SnapshotPart>, Status> {
    match tokio::time::timeout(STALL, parts.next()).await {
        Ok(part) => part.transpose(),
        Err(_) => Err(Status::deadline_exceeded(
            "the sender says nothing any more",
        )),
    }
}

fn stored(error: std::io::Error) -> Status {
    Status::internal(format!("the snapshot cannot be stored: {error}"))
}
