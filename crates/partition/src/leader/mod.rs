//! The partition leader: stores the agents of one inventory group, responds to their reports and tracks their liveness.
//!
//! [`state::partition`] makes the decisions. This module carries them out with per-agent locks, proposals, leases and
//! notices.
//!
//! # Sessions and liveness
//!
//! - A gateway sends all sessions to a newly connected replica, then presence updates every 100 ms. If the gateway
//!   dies, agents served since the last batch are asked for full state. At 250 ms that could exceed 1% of a fleet.
//! - When a gateway connects or misses notices, the leader resends the pending agents. Requests within a second share
//!   one scan.
//! - A new leader sends its routes before its first notice, so that the gateway does not ask the deposed leader for the
//!   pending work.
//! - When an agent changes gateway, the leader recalls the old session. It waits up to 1 s, and only if the sequence
//!   number would otherwise show a gap. A gap within one WebSocket is never waited for.
//! - Full-state requests are limited to 500 a second per partition and one per agent every 30 s. Agents without
//!   heartbeats skip the queue, since their next message may be days away.
//! - Presence never waits for a write. Returns and departures are queued, up to 16,384 per gateway and partition.
//! - A clean shutdown saves sequence numbers. After a crash of all processes, each agent sends full state once.
//! - A new leader waits 20 s before counting silence, because gateways may still trust its predecessor. Time without
//!   quorum does not count.

mod activity;
mod admission;
mod agent_locks;
mod bodies;
mod candidates;
mod catalog;
mod changes;
mod churn;
mod components;
mod evaluation;
mod expiry;
mod exporters;
mod lead;
mod liveness;
mod logs;
mod members;
mod occupancy;
mod queues;
mod rates;
mod region;
mod reports;
pub mod tasks;
mod troubled;
mod upkeep;
mod usage;
mod volume;
mod writer;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use arc_swap::ArcSwap;
use fleet::desired_state::Snapshot;
use fleet::offer::open_for_ms;
use parking_lot::{Mutex, MutexGuard, RwLock};
use proto::edge::{Notice, notice};
use proto::uid::Uid;
use state::inheritance::Predecessors;
use state::partition::counting::{Counting, PendingCount};
use state::partition::presence::{Core, Timing};
use state::partition::status::cache::MemberCache;
use tokio::sync::broadcast;

pub use activity::RecentActivity;
pub use admission::SHED_REGISTRATIONS_AT;
pub use bodies::CollectError;
pub use candidates::Candidate;
pub use catalog::Concerned;
pub use changes::Decided;
pub use churn::{ChurnAgent, Target};
pub use exporters::Configs;
pub use liveness::LinkChange;
pub use members::{MemberCounts, MemberView};
pub use occupancy::{Count, Counted, Occupancy, QuotaUsage, StaleCount};
pub use state::inventory::state_name;
pub use state::partition::timing::{GRANT_LIFE, LEASE, LEASE_OVER};
pub use state::partition::{
    SERVER_CAPABILITIES, StateContext, assignment_of, assignments_of, body, delivered_config,
    desired_config, desired_of, doubt_condition, effective, excluded_condition, history_key,
    is_quiet, merge, merged_config, millis, other_claims, quota, state_of, unstable_keys,
};
pub use state::retention::Retention;
pub use troubled::{Sender, TroubledRoute};
pub use usage::{Measured, Recorded, Usages};
pub use volume::VOLUME_SLOT_MS;

use crate::control::Control;
use crate::ledger::{Log, ProposeError};
use crate::runtime::Instant;
use state::inventory::Index;

/// Attempts at a write that conflicts. One agent's record has at most three concurrent writers.
const TRIES: usize = 5;

/// A partition leader's settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Failure-detection timers of the cluster.
    pub timing: proto::timing::Timing,
    /// Expected time between an agent's messages. Default 30 s, the Supervisor's interval.
    pub agent_interval: Duration,
    /// An agent is lost after this many intervals without a message. Default 3.
    pub lost_after_intervals: u32,
    /// How long an offer waits for a response. Must cover a poll, validation and apply. Default 3 min.
    pub offer_timeout: Duration,
    /// Retention of an agent's transitions. Default 30 days.
    pub history: Duration,
    /// Retention of audit events, ended rollouts and evidence.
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
    /// The uid is not 16 bytes long.
    #[error(transparent)]
    Uid(#[from] proto::uid::UidError),
    /// The proposal failed, so the agent gets no response.
    #[error("agent {uid}: the write of its record failed")]
    Store {
        uid: Uid,
        #[source]
        source: ProposeError,
    },
    /// The database failed.
    #[error("agent {uid}: its record cannot be read")]
    Read {
        uid: Uid,
        #[source]
        source: crate::ledger::Fatal,
    },
    /// This node does not lead the partition.
    #[error("agent {uid}: its partition is not led here")]
    NotLeader { uid: Uid },
    /// A registration was shed.
    #[error("agent {uid}: its partition is overloaded and registers no new agents for now")]
    Overloaded { uid: Uid },
    #[error(
        "agent {uid} needs a token, because it runs neither as root nor as the server's user: create one with `muster tokens create`"
    )]
    OtherUser { uid: Uid },
    /// The agent enrolled with a different token.
    #[error(
        "agent {uid} enrolled with token `{enrolled}`, not with `{token}`: forget the agent first or, unless that token is revoked, replace its secret with `muster tokens rotate {enrolled}`"
    )]
    Token {
        uid: Uid,
        /// The token in the agent's record.
        enrolled: String,
        /// The token that the connection presented.
        token: String,
    },
}

impl Error {
    /// Whether the call had no effect for lack of a leader, so that a retry here or on another node may succeed.
    pub fn is_leaderless(&self) -> bool {
        match self {
            Error::NotLeader { .. } => true,
            Error::Store { source, .. } => source.is_leaderless(),
            _ => false,
        }
    }
}

/// This node's replica of one partition.
pub struct Partition {
    /// The partition's Raft group.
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
    /// Agents with state that a successor would inherit, from every region in which this node stores a partition.
    pub predecessors: ArcSwap<Predecessors>,
    /// Families that offer the config again after an agent drifts. Updated together with `snapshot`.
    re_offering: ArcSwap<BTreeSet<String>>,
    /// Held while `snapshot` is replaced, so that its epoch never decreases.
    snapshot_update: Mutex<()>,
    /// The term in which this node finished taking the lead, or 0 if it never has.
    leader_term: AtomicU64,
    /// When this node began to lead or last lacked quorum, in milliseconds since `started`.
    led_since_ms: AtomicU64,
    /// This node leads, but no majority of voters has responded within the quorum timeout.
    without_quorum: AtomicBool,
    /// When the desired state and the leadership were last confirmed, in milliseconds since `started`. 0 means never.
    confirmed_ms: AtomicU64,
    /// An agent on a WebSocket was answered without a lease. If it sends no heartbeats, it will not ask again.
    owes_push: AtomicBool,
    last_grant_ms: AtomicU64,
    /// When this node's last scan for lost agents ended.
    scanned_ms: AtomicU64,
    /// When its last scan for overdue offers began.
    overdue_scan_ms: AtomicU64,
    /// The latest known scan by a leader on another node.
    remote_scan_ms: AtomicU64,
    bodies: bodies::Cache,
    admission: admission::Admission,
    writer: writer::Writer,
    quotas: quota::QuotaTracker,
    /// Cached member status, by rollout. Never taken while another lock is held.
    member_caches: Mutex<HashMap<String, MemberCache>>,
    /// Never taken while another lock is held.
    catalog: Mutex<state::catalog::Catalog>,
    /// When the catalog was last queried, in milliseconds since `started`.
    queried_ms: AtomicU64,
    /// When the quotas expire, in milliseconds since `started`.
    quotas_until_ms: AtomicU64,
    /// The agents that waited for quota in the last count. `None` unless that count still awaits its quotas.
    waiting: Mutex<Option<PendingCount>>,
    counting: Mutex<Counting>,
    /// The sum of the latest quotas, and the number of agents that had an offer due in the last count.
    granted_quota: AtomicU64,
    wanted_quota: AtomicU64,
    /// Sessions requested from other gateways, and how many of those requests timed out.
    recalls: AtomicU64,
    recalls_unanswered: AtomicU64,
    notices: broadcast::Sender<Arc<Vec<Notice>>>,
    /// Whether other nodes exist that may have led the partition before.
    has_peers: bool,
    agent_locks: agent_locks::AgentLocks,
    /// Wakes the reports that wait for another gateway's sequence numbers.
    presence_updated: tokio::sync::Notify,
    /// A leaf lock: it may be taken under any other, and no other is taken under it.
    usages: RwLock<Usages>,
    /// A leaf lock too.
    exporters: Mutex<exporters::Cache>,
    troubled_routes: Mutex<troubled::Cache>,
}

// === impl Partition ===

impl Partition {
    /// The group behind `ledger` must be running.
    pub fn new(
        number: usize,
        ledger: Arc<dyn Log>,
        index: Index,
        control: Control,
        config: Config,
        notices: broadcast::Sender<Arc<Vec<Notice>>>,
        has_peers: bool,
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
            snapshot_update: Mutex::default(),
            leader_term: 0.into(),
            led_since_ms: 0.into(),
            without_quorum: false.into(),
            confirmed_ms: 0.into(),
            owes_push: false.into(),
            last_grant_ms: 0.into(),
            scanned_ms: 0.into(),
            overdue_scan_ms: 0.into(),
            remote_scan_ms: 0.into(),
            bodies: bodies::Cache::default(),
            admission: admission::Admission::default(),
            writer: writer::Writer::default(),
            quotas: quota::QuotaTracker::default(),
            member_caches: Mutex::default(),
            catalog: Mutex::default(),
            queried_ms: 0.into(),
            quotas_until_ms: 0.into(),
            waiting: Mutex::default(),
            counting: Mutex::default(),
            granted_quota: 0.into(),
            wanted_quota: 0.into(),
            recalls: 0.into(),
            recalls_unanswered: 0.into(),
            notices,
            has_peers,
            agent_locks: agent_locks::AgentLocks::default(),
            presence_updated: tokio::sync::Notify::new(),
            usages: RwLock::default(),
            exporters: Mutex::default(),
            troubled_routes: Mutex::default(),
        }
    }

    /// This node's copy of the control group's documents.
    pub fn control(&self) -> &Control {
        &self.control
    }

    pub fn retention(&self) -> Retention {
        self.config.retention
    }

    /// The column index, for queries.
    pub fn index(&self) -> &Index {
        &self.index
    }

    /// The desired-state snapshot that reports are evaluated against.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshot.load_full()
    }

    /// The time since each of these agents was last seen.
    pub fn ages_ms(&self, uids: &[Uid]) -> Vec<u64> {
        let now = self.monotonic_ms();
        let core = self.core();
        uids.iter().map(|uid| core.age_ms(*uid, now)).collect()
    }

    /// After this long without a message (two intervals), an agent's reported state no longer counts as evidence.
    pub fn silent_after_ms(&self) -> u64 {
        2 * millis(self.config.agent_interval)
    }

    fn member_caches(&self) -> MutexGuard<'_, HashMap<String, MemberCache>> {
        self.member_caches.lock()
    }

    /// The agents among `uids` that were not seen for [`Partition::silent_after_ms`]. Input and output are sorted.
    pub fn silent(&self, uids: &[Uid]) -> Vec<Uid> {
        let (now, limit_ms) = (self.monotonic_ms(), self.silent_after_ms());
        let last_seen = self.core().last_seen_at(uids);
        let columns = self.index.read();
        let is_quiet = |uid| columns.row(uid).is_some_and(is_quiet);
        let silent = uids.iter().zip(last_seen).filter(|(uid, (at, open))| {
            now.saturating_sub(*at) >= limit_ms && !(*open && is_quiet(uid))
        });
        silent.map(|(uid, _)| *uid).collect()
    }

    // Never hold two of the core, control documents and index locks together. Each has a writer that waits for its
    // readers, so nesting them in different orders deadlocks all three.

    fn core(&self) -> MutexGuard<'_, Core> {
        self.core.lock()
    }

    fn monotonic_ms(&self) -> u64 {
        millis(self.started.elapsed())
    }

    /// The longest that an offer can stay open before its result is *no answer*.
    pub fn offer_open_ms(&self) -> u64 {
        open_for_ms(millis(self.config.offer_timeout))
    }

    /// Sends the gateways a notice about one agent.
    pub fn notify_agent(&self, uid: Uid, kind: notice::Kind) {
        self.notify(vec![Notice {
            instance_uid: uid.as_bytes().to_vec().into(),
            kind: kind.into(),
            ..Notice::default()
        }]);
    }

    fn notify(&self, notices: Vec<Notice>) {
        if !notices.is_empty() {
            // Sending fails if no gateway listens. That is harmless, because every session starts with a report.
            let _ = self.notices.send(Arc::new(notices));
        }
    }
}

/// Formats an error and its chain of sources, for logs.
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
