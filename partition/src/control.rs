//! The control group's documents in memory, shared: the state machine writes, everybody else reads.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use fleet::desired_state::Snapshot;
use state::control;
use state::ledger::Mirror;
use tokio::sync::watch;

pub use state::control::*;

/// Shared between the state machine, which writes, and everybody else.
#[derive(Clone)]
pub struct Control {
    documents: Arc<RwLock<Documents>>,
    /// Built from `documents` on first use, and only touched while their lock is held.
    snapshot: Arc<Mutex<Option<Arc<Snapshot>>>>,
    changed: watch::Sender<u64>,
}

/// The writing side.
pub struct ControlMirror {
    control: Control,
    staged: Vec<Staged>,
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
            documents: Arc::new(RwLock::new(documents)),
            ..Control::default()
        }
    }

    /// For reading; short, and never over an await.
    pub fn read(&self) -> RwLockReadGuard<'_, Documents> {
        self.documents
            .read()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// The desired state for the documents that the caller has locked. A node's partitions share it.
    pub fn snapshot(&self, documents: &RwLockReadGuard<'_, Documents>) -> Arc<Snapshot> {
        let build = || Arc::new(build_snapshot(documents));
        self.built().get_or_insert_with(build).clone()
    }

    fn built(&self) -> MutexGuard<'_, Option<Arc<Snapshot>>> {
        self.snapshot.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut Documents)) {
        let documents = self.documents.write();
        let mut documents = documents.unwrap_or_else(PoisonError::into_inner);
        *self.built() = None;
        change(&mut documents);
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
        }
    }
}

impl Mirror for ControlMirror {
    const TABLES: &'static [u8] = control::TABLES;

    fn reset(&mut self) {
        self.staged.clear();
        self.control
            .change(|documents| *documents = Documents::default());
    }

    fn put(&mut self, table: u8, key: &[u8], version: u64, value: &[u8]) {
        self.staged
            .push((table, key.to_vec(), Some((version, value.to_vec()))));
    }

    fn delete(&mut self, table: u8, key: &[u8]) {
        self.staged.push((table, key.to_vec(), None));
    }

    fn publish(&mut self) {
        if self.staged.is_empty() {
            return;
        }
        self.control.change(|documents| {
            for (table, key, document) in self.staged.drain(..) {
                documents.take(table, &key, document);
            }
        });
        self.control.changed.send_modify(|n| *n += 1);
    }
}
