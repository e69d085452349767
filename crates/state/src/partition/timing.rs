//! The timers that fence offers.
//!
//! A halt must stop offers even on a leader that cannot be reached.
//!
//! 1. The partition leader holds a 3 s lease on the desired state. It renews the lease every 0.8 s with linearizable
//!    reads of the control group and its own group, counting from when the first was sent.
//! 2. It commits the offer with the desired state's epoch. The group refuses epochs below its fencing epoch.
//! 3. After the commit it rechecks the **same** lease, since a newer one may have come with a halt. If that lease
//!    expired, the response omits the offer.
//! 4. The gateway receives a 2 s grant and checks it immediately before writing.
//!
//! A halt or pause commits to the control group, raises each partition's fencing epoch and waits for outstanding
//! grants. For an unreachable leader it waits 5.3 s, until no lease or grant can be valid.
//!
//! The lease reads also date gate evidence: a leader's knowledge is only as fresh as its last confirmed quorum. A new
//! leader applies all earlier entries, discards quotas and assumes its predecessor's grants may still be live.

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
