//! Connections that agents share, as behind a load balancer that speaks HTTP: a fleet may then be larger than the number of
//! files that a process may open.

use std::collections::VecDeque;
use std::num::NonZeroU16;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

type Connection = Box<super::http1::Connection>;

/// To one server.
#[derive(Debug)]
pub(crate) struct Pool {
    places: Semaphore,
    /// Used in turn, so that none is idle long enough for the server to close it just as it is needed.
    idle: Mutex<VecDeque<Connection>>,
}

impl Pool {
    pub(crate) fn of(connections: NonZeroU16) -> Self {
        Pool {
            places: Semaphore::new(connections.get().into()),
            idle: Mutex::default(),
        }
    }

    /// Waits for the right to one connection, which comes with it if one is idle.
    pub(super) async fn take(&self) -> (SemaphorePermit<'_>, Option<Connection>) {
        let place = self.places.acquire().await.expect("it is never closed");
        (place, self.idle.lock().pop_front())
    }

    /// Before its place is given up.
    pub(super) fn put_back(&self, connection: Connection) {
        self.idle.lock().push_back(connection);
    }

    pub(crate) fn close_idle(&self) {
        self.idle.lock().clear();
    }
}
