//! Groups in memory, without other nodes, for unit tests and scenarios.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, pending, ready};
use parking_lot::Mutex;
use proto::store::{Act, ActRecord, Entry, Outcome, outcome};
use state::inventory::{Index, IndexMirror};
use state::layout::Layout;
use state::ledger::{Documents, apply};

use crate::client::{Failure, Partitions, Pending, Reply, Request, Transport, Uncounted};
use crate::control::Control;
use crate::ledger::{
    Fatal, Leadership, Log, Mirror, ProposeError, ReadError, ReadMark, Scan, Snapshot, Stored,
    View, audit, version_of,
};
use crate::quota::QuotaKey;
use crate::runtime::Instant;
use crate::{Config, Count, Counted, Partition};

/// An empty partition that leads and holds a lease. Of its background tasks, only the writer runs.
pub async fn leader() -> Arc<Partition> {
    leader_with(Config::default()).await
}

/// As [`leader`], with other settings.
pub async fn leader_with(config: Config) -> Arc<Partition> {
    leader_under(Control::default(), config).await
}

async fn leader_under(control: Control, config: Config) -> Arc<Partition> {
    let index = Index::default();
    let log = Arc::new(MemoryLog::new(index.mirror()));
    let notices = tokio::sync::broadcast::channel(1).0;
    let partition = Partition::new(0, log, index, control, config, notices, false);
    crate::tasks::take_lead(&partition, 1).await;
    partition.renew_lease(Instant::now()).await;
    let partition = Arc::new(partition);
    tokio::spawn(partition.clone().run_writer(Default::default()));
    partition
}

/// A standalone process in which every partition is the same [`leader`].
pub async fn partitions() -> Partitions {
    let control = Control::default();
    let leader = leader_under(control.clone(), Config::default()).await;
    standalone(control, Arc::default(), vec![leader])
}

/// A process that leads every partition. If the layout has more of them than `leaders`, they repeat.
pub fn standalone(
    control: Control,
    layout: Arc<Layout>,
    leaders: Vec<Arc<Partition>>,
) -> Partitions {
    Partitions::new(control, Arc::new(Standalone { layout, leaders }))
}

/// A group with one voter.
pub struct MemoryLog<M = IndexMirror>(Mutex<State<M>>);

struct State<M> {
    mirror: M,
    applied: u64,
    floor: u64,
    head: audit::Head,
    documents: Arc<Tables>,
    events: Vec<Act>,
    outcomes: BTreeMap<String, Outcome>,
}

type Tables = BTreeMap<(u8, Vec<u8>), Stored>;

impl<M> MemoryLog<M> {
    pub fn new(mirror: M) -> Self {
        MemoryLog(Mutex::new(State {
            mirror,
            applied: 0,
            floor: 0,
            head: audit::Head::genesis("memory"),
            documents: Arc::default(),
            events: vec![],
            outcomes: BTreeMap::new(),
        }))
    }

    /// The audit log, without its first `skip` events.
    pub fn events(&self, skip: usize) -> Vec<Act> {
        self.0.lock().events[skip..].to_vec()
    }
}

impl<M: Mirror> Log for MemoryLog<M> {
    fn name(&self) -> &str {
        "memory"
    }

    fn leadership(&self) -> Leadership {
        Leadership {
            term: 1,
            leads: true,
        }
    }

    fn leadership_changed(&self, _: Leadership) -> BoxFuture<'_, bool> {
        pending().boxed()
    }

    fn applied(&self) -> u64 {
        self.0.lock().applied
    }

    fn is_stopped(&self) -> bool {
        false
    }

    fn quorum_silence(&self) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    fn propose(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>> {
        let state = &mut *self.0.lock();
        state.applied += 1;
        let Ok(outcome) = apply(state.applied, entry, state);
        state.mirror.publish();
        ready(version_of(self.name(), outcome)).boxed()
    }

    fn propose_here(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>> {
        self.propose(entry)
    }

    fn linearize(&self) -> BoxFuture<'_, Result<(), ReadError>> {
        ready(Ok(())).boxed()
    }

    fn sync(&self) -> BoxFuture<'_, Result<ReadMark, ReadError>> {
        ready(Ok(ReadMark::default())).boxed()
    }

    fn view(&self) -> Result<View, Fatal> {
        Ok(View::new(self.0.lock().documents.clone()))
    }

    fn has_done(&self, key: &str) -> Result<bool, Fatal> {
        let kept = self
            .0
            .lock()
            .outcomes
            .get(key)
            .and_then(|kept| kept.outcome.clone());
        Ok(matches!(kept, Some(outcome::Outcome::Stored(_))))
    }

    fn chain_head(&self) -> Result<audit::Head, Fatal> {
        Ok(self.0.lock().head)
    }
}

impl Snapshot for Arc<Tables> {
    fn get(&self, table: u8, key: &[u8]) -> Result<Option<Stored>, Fatal> {
        Snapshot::get(&**self, table, key)
    }

    fn scan(&self, table: u8, prefix: &[u8]) -> Scan<'_> {
        Snapshot::scan(&**self, table, prefix)
    }
}

impl Snapshot for Tables {
    fn get(&self, table: u8, key: &[u8]) -> Result<Option<Stored>, Fatal> {
        Ok(BTreeMap::get(self, &(table, key.to_vec())).cloned())
    }

    fn scan(&self, table: u8, prefix: &[u8]) -> Scan<'_> {
        let prefix = prefix.to_vec();
        let rows = self.range((table, prefix.clone())..);
        let rows = rows.take_while(move |((of, key), _)| *of == table && key.starts_with(&prefix));
        Box::new(rows.map(|((_, key), stored)| Ok((key.clone(), stored.clone()))))
    }
}

impl<M: Mirror> Documents for State<M> {
    type Error = Infallible;

    fn outcome(&self, key: &str) -> Result<Option<Outcome>, Infallible> {
        Ok(self.outcomes.get(key).cloned())
    }

    fn remember(&mut self, key: &str, outcome: &Outcome) -> Result<(), Infallible> {
        self.outcomes.insert(key.to_owned(), outcome.clone());
        Ok(())
    }

    fn floor(&self) -> Result<u64, Infallible> {
        Ok(self.floor)
    }

    fn raise_floor(&mut self, floor: u64) {
        self.floor = floor;
    }

    fn version(&self, table: u8, key: &[u8]) -> Result<Option<u64>, Infallible> {
        let stored = BTreeMap::get(&self.documents, &(table, key.to_vec()));
        Ok(stored.map(|(version, _)| *version))
    }

    fn put(&mut self, table: u8, key: Vec<u8>, version: u64, value: Vec<u8>) {
        if M::TABLES.contains(&table) {
            self.mirror.put(table, &key, version, &value);
        }
        Arc::make_mut(&mut self.documents).insert((table, key), (version, value.into()));
    }

    fn delete(&mut self, table: u8, key: Vec<u8>) {
        if M::TABLES.contains(&table) {
            self.mirror.delete(table, &key);
        }
        Arc::make_mut(&mut self.documents).remove(&(table, key));
    }

    fn head(&self) -> Result<audit::Head, Infallible> {
        Ok(self.head)
    }

    fn chain(&mut self, records: Vec<ActRecord>, head: audit::Head) {
        self.events
            .extend(records.into_iter().filter_map(|it| it.act));
        self.head = head;
    }
}

struct Standalone {
    layout: Arc<Layout>,
    leaders: Vec<Arc<Partition>>,
}

impl Transport for Standalone {
    fn layout(&self) -> Arc<Layout> {
        self.layout.clone()
    }

    fn is_standalone(&self) -> bool {
        true
    }

    fn local(&self, partition: usize) -> Option<Arc<Partition>> {
        Some(self.leaders[partition % self.leaders.len()].clone())
    }

    fn query(&self, _: Request) -> BoxFuture<'_, Option<Reply>> {
        ready(None).boxed()
    }

    fn start(&self, _: Request) -> Pending {
        Box::new(|| None)
    }

    fn send(&self, _: Request) {}

    fn push_summaries(&self, _: Vec<proto::cluster::PartitionSummary>) {}

    fn change(&self, _: usize, _: Bytes) -> BoxFuture<'_, Result<Reply, Failure>> {
        ready(Err(Failure::NotLeader)).boxed()
    }

    fn raise_fencing_epoch(&self, _: usize, _: u64) -> BoxFuture<'_, Result<(), String>> {
        ready(Err("there is no other node".to_owned())).boxed()
    }

    fn suspend_quotas(&self, _: usize, _: Count) -> BoxFuture<'_, Result<Counted, Uncounted>> {
        ready(Err(Uncounted::Unreachable)).boxed()
    }

    fn grant_quotas<'a>(
        &'a self,
        _: usize,
        _: u64,
        _: &'a BTreeMap<QuotaKey, u64>,
    ) -> BoxFuture<'a, ()> {
        ready(()).boxed()
    }
}
