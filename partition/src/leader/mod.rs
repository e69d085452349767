//! A partition leader: it keeps the agents of one inventory group, answers their reports, and knows who is there.
//!
//! The decisions are those of [`state::partition`]; this file performs them: turns, proposals, leases, notices.

mod admission;
mod agent_locks;
mod bodies;
mod catalog;
mod changes;
mod churn;
mod components;
mod evaluation;
mod expiry;
mod lead;
mod liveness;
mod members;
mod occupancy;
mod region;
mod reports;
pub mod tasks;
mod upkeep;
mod usage;
mod writer;

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use fleet::desired_state::Snapshot;
use fleet::offer::open_for_ms;
use proto::edge::{Notice, notice};
use proto::uid::Uid;
use state::inheritance::Predecessors;
use state::partition::counting::{Counting, Waiting};
use state::partition::presence::{Core, Timing};
use state::partition::stand::verdicts::Verdicts;
use tokio::sync::broadcast;

pub use admission::SHED_REGISTRATIONS_AT;
pub use bodies::CollectError;
pub use catalog::Concerned;
pub use changes::Decided;
pub use churn::{Found, Target};
pub use liveness::Sign;
pub use members::{Candidate, Counted as MemberCounts, MemberView};
pub use occupancy::{Count, Counted, Occupancy, Older, Room};
pub use state::inventory::state_name;
pub use state::partition::timing::{GRANT_LIFE, LEASE, LEASE_OVER};
pub use state::partition::{
    Beside, SERVER_CAPABILITIES, assignment_of, assignments_of, body, delivered_config,
    desired_config, desired_of, doubt_condition, excluded_condition, history_key, is_failing,
    is_quiet, merge, merged_config, millis, other_claims, room, state_of, unstable_keys,
};
pub use state::retention::Retention;
pub use usage::{Recorded, Usages};

use crate::control::Control;
use crate::ledger::{Log, ProposeError, now_ms};
use crate::runtime::Instant;
use state::inventory::Index;

/// Tries after a conflicting change. More than three writers of one agent at once do not exist.
const TRIES: usize = 5;

/// Settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Failure-detection timers of the cluster.
    pub timing: proto::timing::Timing,
    /// Expected time between two messages of an agent. Default 30 s: what supervisors use.
    pub agent_interval: Duration,
    /// Silent for so many intervals: lost. Default 3.
    pub lost_after_intervals: u32,
    /// An offer that is not answered for so long is *no answer*. Longer than poll, validate and apply. Default 3 min.
    pub offer_timeout: Duration,
    /// Transitions are kept for so long. Default 30 days.
    pub history: Duration,
    /// Retention of audit events and ended rollouts. Default: forever.
    pub retention: Retention,
    /// With this many reports in flight in a partition, those of unknown agents are refused.
    pub shed_registrations_at: usize,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            timing: proto::timing::Timing::DEFAULT,
            agent_interval: Duration::from_secs(30),
            lost_after_intervals: 3,
            offer_timeout: Duration::from_secs(180),
            history: Duration::from_secs(30 * 24 * 3600),
            retention: Retention::default(),
            shed_registrations_at: SHED_REGISTRATIONS_AT,
        }
    }
}

/// Why a report was not handled.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Not 16 bytes.
    #[error(transparent)]
    Uid(#[from] proto::uid::UidError),
    /// Not stored: nothing was answered.
    #[error("agent {uid}: its record was not stored")]
    Store {
        /// Whose.
        uid: Uid,
        /// Why.
        #[source]
        source: ProposeError,
    },
    /// The database failed.
    #[error("agent {uid}: its record cannot be read")]
    Read {
        /// Whose.
        uid: Uid,
        /// Why.
        #[source]
        source: crate::ledger::Fatal,
    },
    /// This node does not lead the partition.
    #[error("agent {uid}: its partition is not led here")]
    NotLeader {
        /// Whose.
        uid: Uid,
    },
    /// A registration was shed.
    #[error("agent {uid}: its partition is overloaded and registers no new agents for now")]
    Overloaded {
        /// The agent.
        uid: Uid,
    },
    /// Another token speaks for this uid.
    #[error(
        "agent {uid} enrolled with token `{enrolled}`, not with `{token}`: forget the agent first, or replace the secret with `muster tokens rotate {enrolled}`"
    )]
    Token {
        /// Whose.
        uid: Uid,
        /// Of the record.
        enrolled: String,
        /// Of the connection.
        token: String,
    },
}

impl Error {
    /// Was there no leader here, so that nothing has happened and a moment later, or elsewhere, it may work?
    pub fn is_leaderless(&self) -> bool {
        match self {
            Error::NotLeader { .. } => true,
            Error::Store { source, .. } => source.is_leaderless(),
            _ => false,
        }
    }
}

/// One partition on this node.
pub struct Partition {
    /// The group below.
    pub ledger: Arc<dyn Log>,
    /// Its index in the cluster's layout.
    number: usize,
    index: Index,
    control: Control,
    config: Config,
    core: Mutex<Core>,
    started: Instant,
    snapshot: ArcSwap<Snapshot>,
    /// Cache of [`Partition::isolated`].
    paused_snapshot: ArcSwap<Snapshot>,
    /// Agents that have something to pass on, of every region in which this node stores a partition.
    pub predecessors: ArcSwap<Predecessors>,
    /// Families that send once more what an agent has drifted from; as new as the program.
    re_offering: ArcSwap<BTreeSet<String>>,
    /// Held while a newer program is taken, so that it never goes backwards.
    taking: Mutex<()>,
    /// The term in which this node leads and is ready to; 0: it does not.
    leads_in: AtomicU64,
    /// Since when it leads, on its monotonic clock.
    led_since_ms: AtomicU64,
    /// It leads, and has heard no majority of the voters for the quorum timeout.
    without_quorum: AtomicBool,
    /// When the program, and this node's lead, were last confirmed; in milliseconds since `started`, 0 = never.
    confirmed_ms: AtomicU64,
    last_grant_ms: AtomicU64,
    /// When this node last looked for silence and overdue offers.
    scanned_ms: AtomicU64,
    /// When it last began to look for offers whose time has passed.
    late_from_ms: AtomicU64,
    /// When a leader elsewhere last did, as far as it has been asked.
    remote_scan_ms: AtomicU64,
    bodies: bodies::Cache,
    admission: admission::Admission,
    writer: writer::Writer,
    rooms: room::Rooms,
    /// What the controller has found of members, by rollout. Never taken while another lock is held.
    verdicts: Mutex<HashMap<String, Verdicts>>,
    /// Never taken while another lock is held.
    catalog: Mutex<state::catalog::Catalog>,
    /// When the catalog was last queried, in milliseconds since `started`.
    queried_ms: AtomicU64,
    /// Until when the quotas hold, in milliseconds since `started`.
    quotas_until_ms: AtomicU64,
    /// Who waited when rooms were counted last; none: they were not, since this node leads.
    waiting: Mutex<Option<Waiting>>,
    counting: Mutex<Counting>,
    /// Number of the next count that none has numbered. It begins with the wall clock, so that no process repeats those of
    /// one before it.
    counts: AtomicU64,
    /// The sum of the quotas that were given last, and how many agents had something due when they were counted.
    given: AtomicU64,
    wanted: AtomicU64,
    /// Conversations that other gateways were asked for, and those that none of them knew of in time.
    recalls: AtomicU64,
    recalls_unanswered: AtomicU64,
    notices: broadcast::Sender<Arc<Vec<Notice>>>,
    /// Are there other nodes that may have led it before?
    others: bool,
    agent_locks: agent_locks::AgentLocks,
    /// Wakes whoever waits for a gateway's word.
    told: tokio::sync::Notify,
    /// A leaf lock: it may be taken under any other, and no other is taken under it.
    usages: RwLock<Usages>,
}

// === impl Partition ===

impl Partition {
    /// A leader over a started group.
    pub fn new(
        number: usize,
        ledger: Arc<dyn Log>,
        index: Index,
        control: Control,
        config: Config,
        notices: broadcast::Sender<Arc<Vec<Notice>>>,
        others: bool,
    ) -> Self {
        let interval_ms = millis(config.agent_interval);
        let timing = Timing {
            interval_ms,
            lost_after_ms: interval_ms * u64::from(config.lost_after_intervals),
        };
        Partition {
            ledger,
            number,
            index,
            control,
            config,
            core: Mutex::new(Core::new(timing, 0)),
            started: Instant::now(),
            snapshot: ArcSwap::from_pointee(Snapshot::default()),
            paused_snapshot: ArcSwap::default(),
            re_offering: ArcSwap::default(),
            predecessors: ArcSwap::default(),
            taking: Mutex::default(),
            leads_in: 0.into(),
            led_since_ms: 0.into(),
            without_quorum: false.into(),
            confirmed_ms: 0.into(),
            last_grant_ms: 0.into(),
            scanned_ms: 0.into(),
            late_from_ms: 0.into(),
            remote_scan_ms: 0.into(),
            bodies: bodies::Cache::default(),
            admission: admission::Admission::default(),
            writer: writer::Writer::default(),
            rooms: room::Rooms::default(),
            verdicts: Mutex::default(),
            catalog: Mutex::default(),
            queried_ms: 0.into(),
            quotas_until_ms: 0.into(),
            waiting: Mutex::default(),
            counting: Mutex::default(),
            counts: now_ms().max(1).into(),
            given: 0.into(),
            wanted: 0.into(),
            recalls: 0.into(),
            recalls_unanswered: 0.into(),
            notices,
            others,
            agent_locks: agent_locks::AgentLocks::default(),
            told: tokio::sync::Notify::new(),
            usages: RwLock::default(),
        }
    }

    /// The column index, for queries.
    pub fn index(&self) -> &Index {
        &self.index
    }

    /// The program it decides by.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshot.load_full()
    }

    /// How long ago each of these agents was heard.
    pub fn ages_ms(&self, uids: &[Uid]) -> Vec<u64> {
        let now = self.monotonic_ms();
        let core = self.core();
        uids.iter().map(|uid| core.age_ms(*uid, now)).collect()
    }

    /// Silent for so long, what is known of an agent proves nothing any more: two intervals.
    pub fn silent_after_ms(&self) -> u64 {
        2 * millis(self.config.agent_interval)
    }

    fn verdicts(&self) -> MutexGuard<'_, HashMap<String, Verdicts>> {
        self.verdicts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Those of these agents, which come in rising order, that were silent for two intervals: what is known of them proves
    /// nothing any more. In rising order.
    pub fn silent(&self, uids: &[Uid]) -> Vec<Uid> {
        let (now, limit_ms) = (self.monotonic_ms(), self.silent_after_ms());
        let heard = self.core().heard_at(uids);
        let columns = self.index.read();
        let is_quiet = |uid| columns.rows.get(uid).is_some_and(is_quiet);
        let silent = uids.iter().zip(heard).filter(|(uid, (at, open))| {
            now.saturating_sub(*at) >= limit_ms && !(*open && is_quiet(uid))
        });
        silent.map(|(uid, _)| *uid).collect()
    }

    // Locks: the core's, the control documents' and the index's are never held together. Each of them has a writer that
    // waits for its readers, so that two that nest in different orders stop all three.

    fn core(&self) -> MutexGuard<'_, Core> {
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn monotonic_ms(&self) -> u64 {
        millis(self.started.elapsed())
    }

    /// After so long an unanswered offer is *no answer* at the latest.
    pub fn offer_open_ms(&self) -> u64 {
        open_for_ms(millis(self.config.offer_timeout))
    }

    /// One notice to the gateways.
    pub fn tell(&self, uid: Uid, kind: notice::Kind) {
        self.notify(vec![Notice {
            instance_uid: uid.as_bytes().to_vec().into(),
            kind: kind.into(),
            ..Notice::default()
        }]);
    }

    fn notify(&self, notices: Vec<Notice>) {
        if !notices.is_empty() {
            // No gateway listening is no error: sessions are opened with a report.
            let _ = self.notices.send(Arc::new(notices));
        }
    }
}

/// An error with everything below it, for logs.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}
