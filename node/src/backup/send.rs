//! Streaming a backup from a running node: group after group, while everything goes on.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use partition::chain;
use proto::api::backup_part::Part;
use proto::api::{BackupEnd, BackupGroup, BackupHeader, BackupPart};
use state::layout::Layout;
use tokio::runtime::Handle;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::Sender;
use tonic::Status;

use crate::local::Node;

/// Bytes of state in one message.
const CHUNK: usize = 256 << 10;

/// Messages that wait for their reader.
pub const WAITING: usize = 4;

/// A reader that takes no message for so long is given up: what it reads from is kept for as long as it reads.
const STALL: Duration = Duration::from_secs(60);

/// Sends everything, and the end if all of it belongs together. `alone` is held while it is read.
pub async fn send(
    node: Arc<Node>,
    layout: Layout,
    header: BackupHeader,
    alone: OwnedSemaphorePermit,
    to: Sender<Result<BackupPart, Status>>,
) {
    let end = BackupEnd {
        groups: header.groups,
    };
    let read = all(&node, &layout, header, &to).await;
    // Released before the last message, so that the client can start another backup at once.
    drop(alone);
    let told = match read {
        Ok(()) => say(&to, Part::End(end)).await,
        Err(status) => Err(status),
    };
    if let Err(status) = told {
        tracing::warn!(%status, "a backup was not finished");
        // Who has gone does not want to know.
        let _gone = tokio::time::timeout(STALL, to.send(Err(status))).await;
    }
}

async fn all(
    node: &Arc<Node>,
    layout: &Layout,
    header: BackupHeader,
    to: &Sender<Result<BackupPart, Status>>,
) -> Result<(), Status> {
    let clients: Vec<_> = formats::backup::partitions(&header)
        .map(|at| node.client(at))
        .collect();
    say(to, Part::Header(header)).await?;
    let begun_before = begun(node);
    for client in clients {
        let unreadable = |why| unreadable(&client.name(), why);
        let export = Box::pin(crate::client::export(&node.peers, client.index))
            .await
            .map_err(unreadable)?;
        let chunks = begin(
            crate::store::group_of(client.index),
            &client.name(),
            export.applied,
            to,
        )
        .await?;
        export.write(chunks).await.map_err(unreadable)?;
    }
    let control = &node.control_ledger;
    let unreadable = |why| unreadable(control.name(), why);
    let applied = control.synced_index().await.map_err(unreadable)?;
    let chunks = begin(control.group().id(), control.name(), applied, to).await?;
    control.export(chunks).await.map_err(unreadable)?;
    if *node.layout() != *layout {
        return Err(Status::aborted(
            "a region was added or abandoned during the backup: run the backup again",
        ));
    }
    // What was exported is in memory after this, too.
    let synced = node.control_ledger.sync().await;
    synced.map_err(|error| Status::unavailable(chain(&error)))?;
    // Its lists are in the inventory groups, which were read before: half of them may be missing.
    if let Some(id) = begun(node).difference(&begun_before).next() {
        return Err(Status::aborted(format!(
            "rollout {id} started during the backup and was not fully captured: run the backup again"
        )));
    }
    Ok(())
}

/// Rollouts that have their lists, also those that have ended.
fn begun(node: &Node) -> BTreeSet<String> {
    let documents = node.control.read();
    let begun = documents.rollouts.summaries().filter(|it| it.prepared);
    begun.map(|it| it.id.to_string()).collect()
}

fn unreadable(group: &str, why: String) -> Status {
    Status::unavailable(format!(
        "group {group} cannot be read: {why}; see `muster cluster status`"
    ))
}

/// Announces a group, and returns the writer for its state.
async fn begin(
    id: raft::GroupId,
    name: &str,
    applied: u64,
    to: &Sender<Result<BackupPart, Status>>,
) -> Result<Box<Chunks>, Status> {
    let group = BackupGroup {
        group: id.0,
        name: name.to_owned(),
        applied,
    };
    say(to, Part::Group(group)).await?;
    let chunks = Chunks {
        to: to.clone(),
        runtime: Handle::current(),
        chunk: Vec::with_capacity(CHUNK),
    };
    Ok(Box::new(chunks))
}

async fn say(to: &Sender<Result<BackupPart, Status>>, part: Part) -> Result<(), Status> {
    let part = Ok(BackupPart { part: Some(part) });
    match tokio::time::timeout(STALL, to.send(part)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err(Status::cancelled("the client stopped reading the backup")),
        Err(_) => Err(Status::deadline_exceeded(
            "the client read no backup data for a minute",
        )),
    }
}

/// Gathers what is written to messages of one size. What is left is sent with `flush`.
struct Chunks {
    to: Sender<Result<BackupPart, Status>>,
    runtime: Handle,
    chunk: Vec<u8>,
}

impl Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let taken = bytes.len().min(CHUNK - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..taken]);
        if self.chunk.len() == CHUNK {
            self.flush()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        if self.chunk.is_empty() {
            return Ok(());
        }
        let chunk = std::mem::replace(&mut self.chunk, Vec::with_capacity(CHUNK));
        let sent = self.runtime.block_on(say(&self.to, Part::Data(chunk)));
        sent.map_err(|status| std::io::Error::other(status.message().to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use partition::ledger::{entry, put, table};
    use proto::store::{Rollout, RolloutState};
    use tokio::sync::mpsc;

    use super::*;

    /// Answers how it ended where this rollout was stored after the first group had been read.
    async fn ends_with(rollout: Rollout) -> Result<(), Status> {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::standalone(dir.path()).await.unwrap();
        let (to, mut parts) = mpsc::channel(1);
        let sending = tokio::spawn({
            let node = node.clone();
            async move {
                let layout = node.layout();
                all(
                    &node,
                    &layout,
                    super::super::contents(&layout, |_| false),
                    &to,
                )
                .await
            }
        });
        for _ in 0..2 {
            parts.recv().await.unwrap().unwrap();
        }
        let write = put(table::ROLLOUT, rollout.id.as_str(), 0, &rollout);
        let stored = node.control_ledger.propose(entry(vec![write], vec![]));
        stored.await.unwrap();
        while parts.recv().await.is_some() {}
        let ended = sending.await.unwrap();
        node.stop().await;
        ended
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_rollout_that_begins_while_a_backup_is_made_is_not_half_in_it() {
        let begun = |prepared, state: RolloutState| Rollout {
            id: "ro-1".into(),
            family: "web".into(),
            state: state.into(),
            prepared,
            ..Rollout::default()
        };
        let waits = begun(false, RolloutState::Running);
        ends_with(waits).await.unwrap();
        // A quick one may have ended before the last group is read.
        for state in [RolloutState::Running, RolloutState::Completed] {
            let refused = ends_with(begun(true, state)).await.unwrap_err();
            assert_eq!(refused.code(), tonic::Code::Aborted);
            assert!(
                refused.message().starts_with("rollout ro-1 started"),
                "{refused}"
            );
        }
    }
}
