//! The control group's documents in memory, shared: the state machine writes, everybody else reads.

use std::collections::BTreeSet;
use std::sync::Arc;

use fleet::desired_state::Snapshot;
use parking_lot::{MappedRwLockReadGuard, Mutex, RwLock, RwLockReadGuard};
use state::control;
use state::ledger::{Archive, Mirror};
use tokio::sync::watch;

pub use state::control::*;

/// Shared between the state machine, which writes, and everybody else.
#[derive(Clone)]
pub struct Control {
    /// A writer copies them only while a reader still has them from [`Control::shared`].
    documents: Arc<RwLock<Arc<Documents>>>,
    /// Built from `documents` on first use, and only touched while their lock is held.
    snapshot: Arc<Mutex<Built>>,
    changed: watch::Sender<u64>,
}

#[derive(Default)]
struct Built {
    snapshot: Option<Arc<Snapshot>>,
    /// The families whose documents have changed since.
    outdated: BTreeSet<String>,
}

/// The writing side.
pub struct ControlMirror {
    control: Control,
    staged: Vec<Staged>,
    /// After a reset, the documents that will replace the published ones.
    restored: Option<Box<Documents>>,
    archive: Option<Arc<dyn Archive>>,
}

/// Table, key, and version with value; none: removed.
type Staged = (u8, Vec<u8>, Option<(u64, Vec<u8>)>);

// === impl Control ===

impl Default for Control {
    fn default() -> Self {
        Control {
            documents: Arc::default(),
            snapshot: Arc::default(),
            changed: watch::channel(0).0,
        }
    }
}

impl Control {
    /// Fixed documents, which no log writes to.
    pub(crate) fn fixed(documents: Documents) -> Self {
        Control {
            documents: Arc::new(RwLock::new(Arc::new(documents))),
            ..Control::default()
        }
    }

    /// For reading; short, and never over an await.
    pub fn read(&self) -> MappedRwLockReadGuard<'_, Documents> {
        RwLockReadGuard::map(self.documents.read(), Arc::as_ref)
    }

    /// The documents as they are now, for slow work. It holds no lock and copies nothing.
    pub fn shared(&self) -> Arc<Documents> {
        self.documents.read().clone()
    }

    /// The desired state for the documents that the caller has locked. A node's partitions share it.
    pub fn snapshot(&self, documents: &MappedRwLockReadGuard<'_, Documents>) -> Arc<Snapshot> {
        let mut built = self.snapshot.lock();
        let outdated = std::mem::take(&mut built.outdated);
        let snapshot = match built.snapshot.take() {
            Some(last) if outdated.is_empty() && last.epoch == documents.epoch() => last,
            Some(last) => Arc::new(update_snapshot(&last, documents, &outdated)),
            None => Arc::new(build_snapshot(documents)),
        };
        built.snapshot.insert(snapshot).clone()
    }

    /// See [`Documents::evict`].
    pub fn evict(&self) {
        self.change(|documents, _| documents.evict());
    }

    fn change(&self, change: impl FnOnce(&mut Documents, &mut Built)) {
        change(
            Arc::make_mut(&mut self.documents.write()),
            &mut self.snapshot.lock(),
        );
    }

    /// Wakes on every change.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// The writing side, for the state machine.
    pub fn mirror(&self) -> ControlMirror {
        ControlMirror {
            control: self.clone(),
            staged: Vec::new(),
            restored: None,
            archive: None,
        }
    }
}

impl Mirror for ControlMirror {
    const TABLES: &'static [u8] = control::TABLES;
    const READS_ARCHIVE: bool = true;

    fn set_archive(&mut self, archive: Arc<dyn Archive>) {
        self.archive = Some(archive);
    }

    fn reset(&mut self) {
        self.staged.clear();
        self.restored = Some(Box::default());
    }

    fn put(&mut self, table: u8, key: &[u8], version: u64, value: &[u8]) {
        match &mut self.restored {
            Some(documents) => {
                documents.take_from(table, key, Some((version, value)), self.archive.is_some())
            }
            None => self
                .staged
                .push((table, key.to_vec(), Some((version, value.to_vec())))),
        }
    }

    fn delete(&mut self, table: u8, key: &[u8]) {
        self.staged.push((table, key.to_vec(), None));
    }

    fn publish(&mut self) {
        let has_changed = self.restored.is_some() || !self.staged.is_empty();
        if !has_changed && self.archive.is_none() {
            return;
        }
        self.control.change(|documents, built| {
            if let Some(restored) = self.restored.take() {
                (*documents, *built) = (*restored, Built::default());
            }
            for (table, key, document) in self.staged.drain(..) {
                let document = document.as_ref().map(|(version, it)| (*version, &it[..]));
                // Both before and after, since the document may be new or removed.
                built
                    .outdated
                    .extend(documents.family_of(table, &key).map(str::to_owned));
                documents.take_from(table, &key, document, self.archive.is_some());
                built
                    .outdated
                    .extend(documents.family_of(table, &key).map(str::to_owned));
            }
            if let Some(archive) = self.archive.take() {
                documents.set_archive(archive);
            }
        });
        if has_changed {
            self.control.changed.send_modify(|n| *n += 1);
        }
    }
}
