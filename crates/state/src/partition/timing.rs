//! The timers that fence offers.

use std::time::Duration;

/// Time within which a granted offer may be written.
pub const GRANT_LIFE: Duration = Duration::from_secs(2);

/// How long a snapshot authorises offers after the control group has confirmed it.
pub const LEASE: Duration = Duration::from_secs(3);

/// After this, any earlier lease has expired on every node: [`LEASE`] plus 10% for clock drift.
pub const LEASE_OVER: Duration = Duration::from_millis(3_300);

/// How long a new leader may wait for its first lease before it withdraws an offer that it is asked to repeat.
pub const FIRST_LEASE_WAIT: Duration = Duration::from_secs(5);

/// How long a leader waits for an agent's previous gateway to hand over the session.
pub const RECALL: Duration = Duration::from_secs(1);
