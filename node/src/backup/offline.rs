//! A backup from the data directory of a stopped node.
//!
//! Each replica starts as it would on a node that reaches no peer, so the directory can still rejoin its cluster. It
//! contributes the entries that it knows to be committed.

use std::io::Write;
use std::path::Path;

use formats::backup::{DATA_MAX, Key, Writer, partitions};
use partition::control::{Control, IDENTITY_KEY};
use partition::ledger::Mirror;
use proto::api::backup_part::Part;
use proto::api::{BackupEnd, BackupGroup, BackupHeader};
use raft::{Bootstrap, GroupConfig, GroupId, Store};
use state::inventory::Index;
use state::layout::{Layout, group_name};

use super::restore::aside;
use super::{Error, contents};
use crate::cluster::Identity;
use crate::ledger::Ledger;
use crate::store::{GroupSettings, StartError, group_of, open, start_group};

/// Writes a backup of the groups in `dir`, and returns the sink. The header names the partitions that the node lacks.
///
/// # Errors
/// The directory has no data, is in use or damaged, or the sink fails.
pub async fn of_data_dir<W: Write + Send + 'static>(
    dir: &Path,
    sink: W,
    key: Option<&Key>,
) -> Result<W, Error> {
    let exists = Store::exists(dir).map_err(|source| formats::backup::Error::Open {
        path: dir.to_owned(),
        source,
    })?;
    if !exists {
        return Err(Error::NoData {
            dir: dir.to_owned(),
        });
    }
    let store = open(dir, false).await.map_err(Error::Source)?;
    let written = write(dir, &store, sink, key).await;
    aside(move || store.close()).await;
    written
}

async fn write<W: Write + Send + 'static>(
    dir: &Path,
    store: &Store,
    sink: W,
    key: Option<&Key>,
) -> Result<W, Error> {
    let owner = store.owner().map_err(unreadable(0))?;
    let has_control = store.has_state(GroupId(0)).map_err(unreadable(0))?;
    let Some(node) = owner.filter(|_| has_control) else {
        return Err(Error::NoData {
            dir: dir.to_owned(),
        });
    };
    let settings = GroupSettings {
        node,
        group: GroupConfig {
            bootstrap: Bootstrap::Join,
            ..GroupConfig::default()
        },
        leaders: None,
    };
    let control = Control::default();
    let started = start_group(store, 0, "control", control.mirror(), &settings).await;
    let ledger = started.map_err(Error::Source)?;
    let written = async {
        let header = header(dir, store, &control, &ledger)?;
        let mut writer = Writer::new(sink, &header, key)?;
        for partition in partitions(&header) {
            let id = group_of(partition).0;
            let started = start_group(
                store,
                id,
                &group_name(id),
                Index::default().mirror(),
                &settings,
            )
            .await;
            let ledger = started.map_err(Error::Source)?;
            let exported = export(&ledger, writer).await;
            ledger.group().shutdown().await;
            writer = exported?;
        }
        let end = BackupEnd {
            groups: header.groups,
        };
        Ok::<_, Error>(export(&ledger, writer).await?.end(&end)?.0)
    };
    let written = Box::pin(written).await;
    ledger.group().shutdown().await;
    written
}

fn header<M: Mirror>(
    dir: &Path,
    store: &Store,
    control: &Control,
    ledger: &Ledger<M>,
) -> Result<BackupHeader, Error> {
    let has_state = |partition| {
        let id = group_of(partition);
        store.has_state(id).map_err(unreadable(id.0))
    };
    let standalone = has_state(0)?;
    let documents = control.shared();
    let layout = Layout::of(&documents, standalone);
    let held: Vec<bool> = layout
        .partitions()
        .map(has_state)
        .collect::<Result<_, _>>()?;
    // The node may have stopped long ago, so the backup is dated by the last change that it knows.
    let head = ledger.audit_head().map_err(unreadable(0))?;
    let last = ledger.audit_among(std::iter::once(head), 1, |_| true);
    let last = last
        .map_err(unreadable(0))?
        .pop()
        .and_then(|record| record.act);
    let identity = documents.identity.get(IDENTITY_KEY);
    // The name is only shown, so a damaged `node.json` must not prevent a recovery.
    let name = Identity::read(dir).ok().flatten().map(|node| node.cluster);
    Ok(BackupHeader {
        cluster: identity.map(|it| it.value.id.clone()).unwrap_or_default(),
        name: name.unwrap_or_default(),
        incarnation: documents.incarnation().into(),
        at_ms: last.map_or(0, |act| act.at_ms),
        ..contents(&layout, |partition| !held[partition])
    })
}

async fn export<M: Mirror, W: Write + Send + 'static>(
    ledger: &Ledger<M>,
    mut writer: Writer<W>,
) -> Result<Writer<W>, Error> {
    let (group, name) = (ledger.group().clone(), ledger.name().to_owned());
    aside(move || {
        let id = group.id().0;
        let applied = group.view().map_err(unreadable(id))?.applied_index();
        writer.part(&Part::Group(BackupGroup {
            group: id,
            name,
            applied: applied.unwrap_or(0),
        }))?;
        let mut data = std::io::BufWriter::with_capacity(DATA_MAX, Data(&mut writer));
        group.export(&mut data).map_err(unreadable(id))?;
        data.flush().map_err(formats::backup::Error::Write)?;
        drop(data);
        Ok(writer)
    })
    .await
}

fn unreadable(group: u32) -> impl Fn(raft::Fatal) -> Error {
    move |source| {
        let name = group_name(group);
        Error::Source(StartError::Read { name, source })
    }
}

/// Writes bytes as data of the current group.
struct Data<'a, W>(&'a mut Writer<W>);

impl<W: Write> Write for Data<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let written = self.0.part(&Part::Data(bytes.to_vec()));
        written.map(|()| bytes.len()).map_err(std::io::Error::other)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
