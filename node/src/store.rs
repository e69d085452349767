//! Opens the data directory and starts the Raft groups in it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use membership::group_of;
use raft::{Group, GroupConfig, GroupId, NodeId, Store, StoreConfig};

use crate::ledger::{Leaders, Ledger, Machine};

/// A file that marks a data directory as unusable until a restore into it has finished.
pub(crate) const UNFINISHED: &str = "restore.unfinished";

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("the data directory {} cannot be opened", dir.display())]
    Open {
        dir: PathBuf,
        #[source]
        source: raft::OpenError,
    },
    #[error("a restore into {} was not finished: empty the directory and restore again", dir.display())]
    Unfinished { dir: PathBuf },
    #[error("group {name} failed to start")]
    Group {
        name: String,
        #[source]
        source: raft::StartError,
    },
    #[error("group {name} cannot be read")]
    Read {
        name: String,
        #[source]
        source: raft::Fatal,
    },
}

/// Opens or creates the store in a data directory. `replicated` says that other nodes have the same data.
pub async fn open(dir: &Path, replicated: bool) -> Result<Store, StartError> {
    let dir = dir.to_owned();
    if dir.join(UNFINISHED).exists() {
        return Err(StartError::Unfinished { dir });
    }
    open_any(dir, replicated).await
}

/// As [`open`], but also accepts an unfinished restore.
pub(crate) async fn open_any(dir: PathBuf, replicated: bool) -> Result<Store, StartError> {
    let opened = tokio::task::spawn_blocking({
        let dir = dir.clone();
        let (limit, default) = (crate::memory::limit(), StoreConfig::default());
        let config = StoreConfig {
            replicated,
            cache_bytes: crate::memory::share(limit, 16, default.cache_bytes),
            memtable_bytes: crate::memory::share(limit, 16, default.memtable_bytes),
            ..default
        };
        tracing::info!(
            memory_limit = limit,
            config.cache_bytes,
            config.memtable_bytes,
            "opening the store"
        );
        move || Store::open(&dir, config)
    });
    let opened = opened
        .await
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()));
    opened.map_err(|source| StartError::Open { dir, source })
}

/// The settings with which this node starts a Raft group.
#[derive(Clone)]
pub(crate) struct GroupSettings {
    pub(crate) node: NodeId,
    pub(crate) group: GroupConfig,
    pub(crate) leaders: Option<Arc<dyn Leaders>>,
}

pub(crate) async fn start_group<M: partition::ledger::Mirror>(
    store: &Store,
    id: u32,
    name: &str,
    mirror: M,
    settings: &GroupSettings,
) -> Result<Ledger<M>, StartError> {
    let group = Group::start(
        store,
        GroupId(id),
        settings.node,
        Machine::new(name, mirror),
        settings.group.clone(),
    )
    .await;
    let group = group.map_err(|source| StartError::Group {
        name: name.to_owned(),
        source,
    })?;
    Ok(Ledger::new(name, group, settings.leaders.clone()))
}
