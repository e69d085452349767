//! The memory that the bodies of operators' requests may hold in this process, in all and for one caller.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tonic::Status;

use crate::link::Operator;

/// The largest request, and small ones beside it.
const CALLER_BYTES_MAX: usize = 40 << 20;
const BYTES_MAX: usize = 4 * CALLER_BYTES_MAX;
/// Larger bodies leave one caller's share of the budget free, so that uploads cannot block ordinary calls.
pub(super) const SMALL_BYTES_MAX: usize = 1 << 20;

/// Bytes by caller.
static RESERVED: Mutex<BTreeMap<String, usize>> = Mutex::new(BTreeMap::new());

/// One request's part of the budget, until its last clone is dropped.
#[derive(Clone)]
pub struct Reservation(Arc<Held>);

struct Held {
    caller: String,
    bytes: AtomicUsize,
}

impl Reservation {
    /// The request's reservation, which starts empty. Keep it until the response, since a handler that waits holds the
    /// decoded message.
    pub fn of(request: &mut http::Extensions, caller: &str) -> Self {
        let new = || {
            let (caller, bytes) = (caller.to_owned(), AtomicUsize::new(0));
            Reservation(Arc::new(Held { caller, bytes }))
        };
        request.get_or_insert_with(new).clone()
    }

    /// Grows to `bytes`. A body that is read again in another encoding is charged once.
    pub(super) fn cover(&self, bytes: usize) -> Result<(), Status> {
        let (held, mut all) = (&self.0, RESERVED.lock());
        let more = bytes.saturating_sub(held.bytes.load(Ordering::Relaxed));
        if more == 0 {
            return Ok(());
        }
        let kept_free = usize::from(bytes > SMALL_BYTES_MAX) * CALLER_BYTES_MAX;
        if all.get(&held.caller).unwrap_or(&0) + more > CALLER_BYTES_MAX {
            return Err(Status::resource_exhausted(format!(
                "your requests in progress would exceed {} MiB together: try again when they have finished",
                CALLER_BYTES_MAX >> 20
            )));
        }
        if all.values().sum::<usize>() + more > BYTES_MAX - kept_free {
            return Err(Status::resource_exhausted(
                "the server is busy with other large requests: try again in a few seconds",
            ));
        }
        *all.entry(held.caller.clone()).or_default() += more;
        held.bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }
}

impl Operator {
    /// The reservation of a request that a listener has authenticated.
    pub(crate) fn reservation(request: &mut http::Extensions) -> Reservation {
        let caller = request.get::<Operator>().map(|it| it.name.clone());
        Reservation::of(request, &caller.unwrap_or_default())
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let mut all = RESERVED.lock();
        if let Some(bytes) = all.get_mut(&self.caller) {
            *bytes -= *self.bytes.get_mut();
            all.retain(|_, bytes| *bytes > 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reserve(caller: &str, mib: usize) -> Option<Reservation> {
        let reservation = Reservation::of(&mut http::Extensions::new(), caller);
        reservation.cover(mib << 20).ok().map(|()| reservation)
    }

    #[test]
    fn a_caller_has_a_share_and_uploads_leave_room_for_small_requests() {
        let first = reserve("a", 32).unwrap();
        assert!(first.cover(32 << 20).is_ok());
        assert!(reserve("a", 32).is_none() && reserve("a", 8).is_some());
        let _others = ["b", "c"].map(|caller| reserve(caller, 40).unwrap());
        assert!(reserve("d", 32).is_none() && reserve("d", 1).is_some());
        drop(first);
        assert!(reserve("d", 32).is_some());
    }
}
