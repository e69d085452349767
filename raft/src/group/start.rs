//! Starting a group: checks, recovery, first membership, and the tasks that follow the core.
//!
//! Invariant: a group that ever promised anything is never initialised again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::metrics::WaitError;
use openraft::{Config, EmptyNode, Raft, SnapshotPolicy};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;

use super::{Counters, Group, Leadership, Parts, Running, current, gather};
use crate::log::{self, Log, LogStore};
use crate::network::Network;
use crate::snapshot::Shelf;
use crate::store::{self, Shared};
use crate::types::{LogId, TypeConfig};
use crate::worker::{self, Milestone, Worker};
use crate::{Bootstrap, Fatal, GroupConfig, GroupId, NodeId, StartError, StateMachine};

pub(super) async fn start<M: StateMachine>(
    store: Arc<Shared>,
    group: GroupId,
    node: NodeId,
    machine: M,
    config: GroupConfig,
) -> Result<Group<M>, StartError> {
    let settings = settings(group, &config)?;
    if !store.enter(group) {
        return Err(StartError::Running(group));
    }
    let started = run(Arc::clone(&store), group, node, machine, config, settings).await;
    // A handle that was made leaves by itself when it is dropped.
    started.inspect_err(|_| store.leave(group))
}

async fn run<M: StateMachine>(
    store: Arc<Shared>,
    group: GroupId,
    node: NodeId,
    machine: M,
    config: GroupConfig,
    settings: Config,
) -> Result<Group<M>, StartError> {
    let failed = |source| StartError::Fatal { group, source };
    let (shared, limits) = (Arc::clone(&store), config.clone());
    let opened =
        tokio::task::spawn_blocking(move || open(shared, group, node, machine, &limits)).await;
    let (parts, worker) =
        opened.map_err(|error| failed(Fatal::because("open the group", error)))??;
    let pristine = parts.log.is_pristine() && parts.erased_at.is_none();
    let is_refilling = parts.log.last() < parts.erased_at;
    let settings = Config {
        enable_elect: !is_refilling,
        ..settings
    };
    let (shelf, generation) = (worker.shelf(), worker.generation());

    let counters = Arc::new(Counters::default());
    let network = Network {
        peers: Arc::clone(&config.peers),
        group,
        db: Arc::clone(&store.db),
        request_timeout: config.request_timeout,
        snapshot_timeout: config.snapshot_timeout,
        counters: Arc::clone(&counters),
        acknowledged: Arc::default(),
    };
    let raft = Raft::new(
        node.0,
        Arc::new(settings),
        network,
        LogStore(Arc::clone(&parts.log)),
        worker,
    );
    let raft = Box::pin(raft)
        .await
        .map_err(|error| failed(Fatal::because("start the core", error)))?;

    let (said, leadership) = watch::channel(Leadership::of(&current(&raft)));
    // Who proposes waits for its answer, so that what is queued is as much as there are proposers.
    let (proposals, gathered) = mpsc::unbounded_channel();
    let snapshots = trigger(
        raft.clone(),
        config.clone(),
        Arc::clone(&parts.backlog),
        shelf.clone(),
        Arc::clone(&store.snapshot_turn),
    );
    let mut tasks = vec![
        spawn("raft-proposals", gather::run(raft.clone(), gathered)),
        spawn("raft-leadership", follow(raft.clone(), said)),
        spawn("raft-snapshots", snapshots),
    ];
    if is_refilling {
        let refill = elect_once_refilled(raft.clone(), Arc::clone(&parts.log), parts.erased_at);
        tasks.push(spawn("raft-refill", refill));
    }
    let running = Running {
        raft,
        store,
        group,
        node,
        propose_timeout: config.propose_timeout,
        read_timeout: config.read_timeout,
        snapshot_timeout: config.snapshot_timeout,
        change_timeout: config.change_timeout,
        silence: config.election_min,
        milestone: parts.milestone,
        changes: tokio::sync::Mutex::new(()),
        leadership,
        counters,
        proposals,
        tasks,
        shelf,
        generation,
        erased_at: parts.erased_at,
        stopped: std::sync::Once::new(),
    };
    let started = Group {
        shared: Arc::new(running),
    };
    if !is_refilling && let Err(error) = started.become_member(pristine, &config).await {
        started.shutdown().await;
        return Err(error);
    }
    Ok(started)
}

fn spawn(name: &'static str, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
    tokio::spawn(supervise::task(name, task)).abort_handle()
}

/// Everything that blocks.
fn open<M: StateMachine>(
    store: Arc<Shared>,
    group: GroupId,
    node: NodeId,
    machine: M,
    config: &GroupConfig,
) -> Result<(Parts, Worker<M>), StartError> {
    let failed = |source| StartError::Fatal { group, source };
    let owner = store::owner(&store.db, node).map_err(failed)?;
    if owner != node {
        return Err(StartError::OtherNode { owner, asked: node });
    }
    let found = store.db.applied(group).map_err(failed)?.sm_format;
    if found > M::FORMAT {
        return Err(StartError::NewerFormat {
            group,
            found,
            known: M::FORMAT,
        });
    }
    let erased_at = store::erased_at(&store.db, group).map_err(failed)?;
    let limits = log::Limits {
        tail_bytes: config.tail_bytes,
        read_bytes: config.replicate_bytes_max,
    };
    let (db, queue, stop) = (
        Arc::clone(&store.db),
        Arc::clone(&store.queue),
        Arc::clone(&store.stop),
    );
    let log = Arc::new(Log::open(group, db, queue, stop, limits).map_err(failed)?);
    let backlog = Arc::new(AtomicU64::new(0));
    let milestone = Arc::new(Milestone::default());
    let limits = worker::Limits {
        entries: config.apply_entries_max,
        bytes: config.apply_bytes_max,
    };
    let worker = Worker::open(
        machine,
        store,
        Arc::clone(&log),
        limits,
        Arc::clone(&backlog),
        Arc::clone(&milestone),
    )
    .map_err(failed)?;
    let parts = Parts {
        log,
        backlog,
        milestone,
        erased_at,
    };
    Ok((parts, worker))
}

impl<M: StateMachine> Group<M> {
    async fn become_member(&self, pristine: bool, config: &GroupConfig) -> Result<(), StartError> {
        let Running {
            raft, node, group, ..
        } = &*self.shared;
        let failed = |what: &str, error: &dyn std::error::Error| StartError::Fatal {
            group: *group,
            source: Fatal::new(format!("{what}: {error}")),
        };
        let first = match &config.bootstrap {
            Bootstrap::Alone => Some(BTreeSet::from([*node])),
            Bootstrap::Voters(voters) => Some(voters.clone()),
            Bootstrap::Join => None,
        };
        if let (true, Some(voters)) = (pristine, first) {
            let members: BTreeMap<u64, EmptyNode> =
                voters.iter().map(|id| (id.0, EmptyNode::new())).collect();
            raft.initialize(members)
                .await
                .map_err(|error| failed("initialise", &error))?;
        }
        // Asked of the core: what it publishes may not show the first membership yet.
        let voters = raft.with_raft_state(|state| {
            state
                .membership_state
                .effective()
                .voter_ids()
                .collect::<Vec<_>>()
        });
        if voters
            .await
            .map_err(|error| failed("read the members", &error))?
            != [node.0]
        {
            return Ok(());
        }
        // Nobody else can lead, so there is nothing to wait for.
        if !pristine {
            raft.trigger()
                .elect(false)
                .await
                .map_err(|error| failed("elect", &error))?;
        }
        let recovered = async {
            raft.wait_for_recovery(Some(config.start_timeout)).await?;
            raft.wait(Some(config.start_timeout))
                .current_leader(node.0, "a lone voter leads")
                .await
        };
        match recovered.await {
            Ok(_) => Ok(()),
            Err(WaitError::Timeout(..)) => Err(StartError::Timeout(*group)),
            Err(error) => Err(failed("recover", &error)),
        }
    }
}

// === tasks ===

/// Passes changes of leadership on, until the core stops.
async fn follow<M: StateMachine>(
    raft: Raft<TypeConfig, Worker<M>>,
    said: watch::Sender<Leadership>,
) {
    let mut metrics = raft.metrics();
    loop {
        let now = Leadership::of(&metrics.borrow_watched().clone());
        said.send_if_modified(|before| std::mem::replace(before, now) != now);
        if WatchReceiver::changed(&mut metrics).await.is_err() {
            said.send_modify(|before| before.role = super::Role::Stopped);
            return;
        }
    }
}

/// A replica that is refilled adopts each past membership in turn, and one of them may name it as the only voter.
async fn elect_once_refilled<M: StateMachine>(
    raft: Raft<TypeConfig, Worker<M>>,
    log: Arc<Log>,
    erased_at: Option<LogId>,
) {
    let mut metrics = raft.metrics();
    while log.last() < erased_at {
        if WatchReceiver::changed(&mut metrics).await.is_err() {
            return;
        }
    }
    raft.runtime_config().elect(true);
}

/// Time between two looks at how far the last snapshot is behind.
const TRIGGER_INTERVAL: Duration = Duration::from_millis(500);

/// Bytes of log that must be applied for each byte of the last snapshot, which is compressed, before the next one. A
/// snapshot reads the whole state, so at a fixed interval each entry would cost more as the state grows.
const LOG_PER_SNAPSHOT_BYTE: u64 = 16;

/// So much of a snapshot is cheap enough not to count.
const SMALL_SNAPSHOT_BYTES: u64 = 1 << 20;

fn is_snapshot_due(config: &GroupConfig, entries: u64, bytes: u64, snapshot_bytes: u64) -> bool {
    entries > 0
        && (entries >= config.snapshot_entries || bytes >= config.snapshot_log_bytes)
        && bytes / LOG_PER_SNAPSHOT_BYTE >= snapshot_bytes.saturating_sub(SMALL_SNAPSHOT_BYTES)
}

/// At this mean size, the entries that are kept for slow followers would take 100 MB.
const LARGE_ENTRY_BYTES: u64 = 2 << 10;

/// Whether the log since the last snapshot has large entries, and is worth writing another one for.
fn is_worth_trimming(entries: u64, bytes: u64, snapshot_bytes: u64) -> bool {
    entries > 0
        && bytes / entries >= LARGE_ENTRY_BYTES
        && bytes >= SMALL_SNAPSHOT_BYTES.max(snapshot_bytes / 8)
}

/// Takes a snapshot when enough was applied since the last; the core purges the log after it.
async fn trigger<M: StateMachine>(
    raft: Raft<TypeConfig, Worker<M>>,
    config: GroupConfig,
    backlog: Arc<AtomicU64>,
    shelf: Weak<Shelf>,
    turn: Arc<tokio::sync::Mutex<()>>,
) {
    let mut tick = tokio::time::interval(TRIGGER_INTERVAL);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let (mut trimmed, mut purge_to) = (tokio::time::Instant::now(), None);
    loop {
        tick.tick().await;
        // Followers get some time to catch up from the log.
        if let Some(index) = purge_to.take_if(|_| trimmed.elapsed() >= config.log_trim_interval / 6)
            && raft.trigger().purge_log(index).await.is_err()
        {
            return;
        }
        let metrics = current(&raft);
        let covered = metrics.snapshot.map_or(0, |id| id.index + 1);
        let applied = metrics.last_applied.map_or(0, |id| id.index + 1);
        let entries = applied.saturating_sub(covered);
        let size = shelf.upgrade().map_or(0, |shelf| shelf.bytes());
        let bytes = backlog.load(Ordering::Relaxed);
        let trims = trimmed.elapsed() >= config.log_trim_interval
            && is_worth_trimming(entries, bytes, size);
        if !trims && !is_snapshot_due(&config, entries, bytes, size) {
            continue;
        }
        let _turn = turn.lock().await;
        // The leader may have sent one meanwhile.
        if current(&raft).snapshot != metrics.snapshot {
            continue;
        }
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
        let wait = raft.wait(Some(config.snapshot_timeout));
        let built = wait.metrics(|now| now.snapshot != metrics.snapshot, "build a snapshot");
        // If it takes too long or the core stops, the next group gets its turn all the same.
        let _late_or_stopped = built.await;
        if trims {
            (trimmed, purge_to) = (tokio::time::Instant::now(), applied.checked_sub(1));
        }
    }
}

// === settings ===

fn settings(group: GroupId, config: &GroupConfig) -> Result<Config, StartError> {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let settings = Config {
        cluster_name: group.to_string(),
        heartbeat_interval: millis(config.heartbeat),
        heartbeat_min_interval: Some(millis(config.heartbeat) / 2),
        election_timeout_min: millis(config.election_min),
        election_timeout_max: millis(config.election_max),
        enable_pre_vote: Some(config.pre_vote),
        quorum_loss_probe_interval: Some(millis(config.election_max).saturating_mul(2)),
        // A restarted leader may have forgotten what it applied: it asks for votes first.
        enable_leader_restore: Some(false),
        allow_log_reversion: None,
        install_snapshot_timeout: millis(config.snapshot_timeout),
        max_payload_entries: config.replicate_entries_max,
        max_append_entries: Some(config.append_entries_max),
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: config.log_keep_entries,
        purge_batch_size: config.purge_entries_min,
        // A follower behind this gets a snapshot: more than one can lag between two of them.
        replication_lag_threshold: config
            .snapshot_entries
            .saturating_add(config.log_keep_entries),
        ..Config::default()
    };
    settings.validate().map_err(|error| StartError::Config {
        group,
        reason: error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_snapshot_waits_for_a_log_of_proportional_size() {
        let due = |entries, mib: u64, snapshot_mib: u64| {
            is_snapshot_due(
                &GroupConfig::default(),
                entries,
                mib << 20,
                snapshot_mib << 20,
            )
        };
        assert!(!due(49_999, 30, 0));
        assert!(due(50_000, 0, 1));
        assert!(due(10, 256, 1));
        assert!(!due(1_000_000, 1599, 101));
        assert!(due(1_000_000, 1600, 101));
    }
}
