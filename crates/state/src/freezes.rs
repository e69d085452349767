//! Stored freezes, with their weekly windows resolved to wall time.

mod weekly;

use fleet::governance::freeze::Freeze;
use proto::store;

pub use weekly::{describe, parse, time_text};

/// A stored freeze as it applies at this time, and until its current or next window ends.
pub fn freeze(stored: &store::Freeze, now_ms: u64) -> Freeze {
    let store::Freeze {
        name,
        reason,
        from_ms,
        until_ms,
        families,
        weekly,
        created_by: _,
        created_ms: _,
    } = stored;
    // With a time zone that only a newer release knows, it is safer to hold throughout.
    let window = |it| weekly::window(it, now_ms.max(*from_ms)).unwrap_or(0..u64::MAX);
    Freeze {
        name: name.clone(),
        reason: reason.clone(),
        from_ms: *from_ms,
        until_ms: *until_ms,
        families: families.clone(),
        weekly: weekly.as_ref().map(window),
    }
}
