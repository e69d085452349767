//! Lets callers with the same request share one fleet-wide read, so that its cost does not grow with the open consoles.
//!
//! A caller only gets a read that began after it arrived, so it sees its own writes, unless it accepts an older one.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// While callers keep arriving, the pause between two reads is this many times the duration of the first.
const REST_FACTOR: u32 = 4;
const REST_MAX: Duration = Duration::from_secs(5);

/// The greatest age that a caller can accept.
const KEPT: Duration = Duration::from_secs(5);

/// By the type and the bytes of the request.
#[derive(Default)]
pub(crate) struct SharedReads(Mutex<BTreeMap<Key, Entry>>);

/// It exists while it has callers, and after that only for those that accept an older read.
struct Entry {
    slot: Arc<Slot>,
    kept_until: Instant,
}

type Key = (TypeId, Vec<u8>);
type Slot = tokio::sync::Mutex<Option<Read>>;

struct Read {
    began: Instant,
    next: Instant,
    result: Box<dyn Any + Send + Sync>,
}

impl SharedReads {
    /// `read` must depend on nothing but the request, and in particular not on the caller.
    pub async fn get<R: prost::Message + 'static, T: Any + Clone + Send + Sync>(
        &self,
        request: &R,
        read: impl Future<Output = T>,
    ) -> T {
        self.get_recent(request, Duration::ZERO, read).await
    }

    /// As [`SharedReads::get`], but also takes a read that began up to `max_age` ago.
    pub async fn get_recent<R: prost::Message + 'static, T: Any + Clone + Send + Sync>(
        &self,
        request: &R,
        max_age: Duration,
        read: impl Future<Output = T>,
    ) -> T {
        let (arrived, max_age) = (Instant::now(), max_age.min(KEPT));
        let slot = self.slot(
            (TypeId::of::<R>(), request.encode_to_vec()),
            arrived + max_age,
        );

        let mut last = slot.lock().await;
        if let Some(last) = &*last {
            match last
                .result
                .downcast_ref::<T>()
                .filter(|_| last.began + max_age > arrived)
            {
                Some(result) => return result.clone(),
                None => tokio::time::sleep_until(last.next).await,
            }
        }
        let began = Instant::now();
        let result = read.await;
        let next = Instant::now() + (began.elapsed() * REST_FACTOR).min(REST_MAX);
        *last = Some(Read {
            began,
            next,
            result: Box::new(result.clone()),
        });
        result
    }

    fn slot(&self, key: Key, kept_until: Instant) -> Arc<Slot> {
        let now = Instant::now();
        let mut entries = self.0.lock();
        entries.retain(|_, it| Arc::strong_count(&it.slot) > 1 || it.kept_until > now);

        let entry = entries.entry(key).or_insert_with(|| Entry {
            slot: Arc::default(),
            kept_until,
        });
        entry.kept_until = entry.kept_until.max(kept_until);
        entry.slot.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn callers_that_arrive_during_a_read_share_the_next_one() {
        let (shared, reads) = (SharedReads::default(), Cell::new(0));
        let call = async |request: u32| {
            let read = async {
                let number = reads.replace(reads.get() + 1);
                tokio::task::yield_now().await;
                number
            };
            shared.get(&request, read).await
        };
        assert_eq!(
            futures::future::join_all([7, 7, 7, 8].map(call)).await,
            [0, 2, 2, 1]
        );
    }

    #[tokio::test]
    async fn only_a_caller_that_accepts_it_gets_an_earlier_read() {
        let shared = SharedReads::default();

        assert_eq!(shared.get_recent(&7, KEPT, async { 1 }).await, 1);
        assert_eq!(shared.get_recent(&7, KEPT, async { 2 }).await, 1);
        assert_eq!(shared.get(&7, async { 3 }).await, 3);
    }
}
