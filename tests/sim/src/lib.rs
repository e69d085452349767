//! Groups, controller, gateways and agents in one simulated world: virtual time, a simulated network and simulated
//! disks, everything from one seed.
//!
//! It runs the server's partition leaders (`partition`), controller (`control`), `membership`, and the gateway's tables and
//! connection states on openraft.
//! `log`, `transport`, `member` and `time` implement their traits. After each event the checker verifies the invariants.
//!
//! # Invariants
//!
//! Checkers keep their own records, independent of the code under test. The cluster simulation has these:
//!
//! | Label | Invariant |
//! |---|---|
//! | 1 | Acknowledged entries survive and are visible to later reads |
//! | 2 | A paused, halted or ended rollout makes no offers |
//! | 3 | An open or failed offer is not repeated |
//! | 4 | Only a stop order sends an empty config |
//! | 5 | Full state is requested exactly when a message was lost |
//! | 6 | Counts add up to the member list |
//! | 7 | A retried message does not get a different offer |
//! | 8 | Rollouts advance only on fresh evidence |
//! | 9 | The audit chain verifies and records every transition |
//! | 10 | The system settles or says what it is waiting for |
//! | owner | Ownership changes only by override, takeover, a completed rollout's handover or mutual `auto` |
//! | budget | Budgets hold across partitions |
//! | start | A rollout begins only with its approvals, and never beside another of its family |
//! | overlay | No family starts before its stage, a halt stops every family, and no offer after a family's adoption lacks the overlay. Worlds with an overlay have three families, and do not check `owner` |
//! | lost | A recently served agent is not marked lost |
//! | handover | On a cluster without faults, a node leads no group at the end of a graceful stop, even if a transfer to it was under way |
//! | fit | Within 10 s, a node leads nothing if others cannot call it, it cannot call them, or its clock is wrong |
//! | repair | The votes of a dead or wiped node move with no operator, and those of a flapping node at most once |
//! | caught up | A learner gets a vote only once it has the log |
//! | vote, same state, alive | Votes persist, replicas agree and none stops unprompted |
//!
//! Invariants 5 and `lost` allow for presence updates lost to a restart, election or broken stream. A leader that is
//! elected just after an agent restarted at another gateway may request full state once, because it cannot tell the new
//! sequence numbers from delayed ones.
//!
//! # Testing the checkers
//!
//! `tests/sim/src/fault.rs` defines deliberate bugs, such as acknowledging before fsync. They are planted in the
//! simulated disk, log, transport and wiring, never in production code. A test for each requires the checker to catch
//! it on a seed that otherwise passes, both with and without partitions on the control leader.
//! `tests/sim/tests/standalone/bug.rs` plants one bug for each rule of evidence and authority. The simulations also
//! fail if key events, such as rollbacks, never occur. When you add an invariant, break the code and confirm that it
//! fires.
//!
//! # Gaps
//!
//! The cluster simulation runs the real `membership`, but replaces `node` and `raft`, so it cannot find bugs in
//! storage, query routing or the API's handlers. Its gateways have the real tables and connection states, around
//! simulated I/O and retries, and never relay. A moved replica is stopped, but not erased. Blocking queries to other
//! nodes take no virtual time. It omits WebSockets, gateways' clocks, overload and full-state pacing. Its families have one
//! role. The other simulations have one node. No simulation models successors, own metrics, or PromQL and webhook
//! checks.

pub mod chance;
pub mod evidence;
pub mod fault;
pub mod invariants;
pub mod runtime;
pub mod soak;
pub mod time;
pub mod trouble;
pub mod world;

mod disk;
mod ledger;
mod network;
mod peers;
pub mod quarter;
mod round_trips;
mod store;
mod types;

mod cluster;
mod families;
mod line;
mod log;
mod maintenance;
mod member;
mod server;
mod transport;

mod agent;
mod gateway;
mod message;
mod operator;
mod owners;
mod settled;

pub use transport::layout;
