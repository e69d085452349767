//! Streams new audit entries, from now or from where an earlier watch stopped.

use std::collections::BTreeSet;
use std::time::Instant;

use futures::{StreamExt, TryStreamExt};
use node::client::ReadAudit;
use partition::control::IDENTITY_KEY;
use proto::api::{AuditEntry, ListAuditRequest, WatchAuditRequest};
use tonic::Status;

use super::names;
use crate::cursor::{Cursor, Position};
use crate::watch::{HEARTBEAT, Watch};
use crate::{Api, details, heavy};

/// The most entries of one group that a watch reads per poll.
const BATCH: u64 = 10_000;

struct Reader {
    filter: ListAuditRequest,
    /// The agents that the filter names.
    objects: BTreeSet<String>,
    /// For each group, the last entry that was sent or skipped.
    position: Position,
    /// `None` unless the watch is resumable.
    cursor: Option<Cursor>,
}

impl Api {
    pub(crate) fn audit_watch(
        &self,
        request: WatchAuditRequest,
    ) -> Result<Watch<AuditEntry>, Status> {
        let heartbeats = request.heartbeats;
        let mut reader = Reader::new(self, request)?;
        let first = reader
            .cursor
            .is_some()
            .then(|| Ok(reader.marked(AuditEntry::default())));
        let heartbeats = heartbeats || first.is_some();
        let mut quiet_since = Instant::now();
        let batches = self.ticks()?.map(move |api| {
            let mut entries = heavy::run(|| reader.read(&api?))?;
            if heartbeats && entries.is_empty() && quiet_since.elapsed() >= HEARTBEAT {
                entries.push(reader.marked(AuditEntry::default()));
            }
            if !entries.is_empty() {
                quiet_since = Instant::now();
            }
            Ok::<_, Status>(futures::stream::iter(entries).map(Ok))
        });
        Ok(futures::stream::iter(first)
            .chain(batches.try_flatten())
            .boxed())
    }
}

impl Reader {
    fn new(api: &Api, request: WatchAuditRequest) -> Result<Self, Status> {
        let WatchAuditRequest {
            object,
            actor,
            action,
            resumable,
            position,
            ..
        } = request;
        // A restored cluster uses the numbers after its backup again.
        let incarnation = api
            .node
            .control
            .read()
            .identity
            .get(IDENTITY_KEY)
            .map_or(0, |it| it.value.incarnation);
        let cursor = Cursor::new(&[
            "audit watch",
            &incarnation.to_string(),
            &object,
            &actor,
            &action,
        ]);
        let resumed = cursor.position(&position).map_err(|_| invalid_position())?;
        let cursor = (resumable || resumed.is_some()).then_some(cursor);
        let head = api
            .node
            .control_ledger
            .audit_head()
            .map_err(|it| Status::internal(partition::chain(&it)))?;
        let position = match resumed {
            Some(it) if it.numbers.first().is_none_or(|sent| *sent > head) => {
                return Err(invalid_position());
            }
            Some(it) => it,
            None => Position {
                numbers: api.heads()?,
                ..Position::default()
            },
        };
        Ok(Reader {
            objects: api.node.complete(|| names::resolve(&api.node, &object))??,
            filter: ListAuditRequest {
                object,
                actor,
                action,
                ..ListAuditRequest::default()
            },
            position,
            cursor,
        })
    }

    /// The entries after the position, which this advances. An unreachable partition catches up later.
    fn read(&mut self, api: &Api) -> Result<Vec<AuditEntry>, Status> {
        let groups = api.read_entries(|group| {
            let sent = self.position.numbers.get(group).copied().unwrap_or(0);
            ReadAudit {
                first: sent.saturating_add(1),
                last: sent.saturating_add(BATCH),
                newest_first: false,
                limit: usize::MAX,
                filter: self.filter.clone(),
                objects: self.objects.clone(),
            }
        })?;
        self.position.numbers.resize(groups.len(), 0);
        let mut entries = Vec::new();
        for (at, group) in groups.into_iter().enumerate() {
            let (found, last) = group.unwrap_or_default();
            for entry in found {
                self.position.numbers[at] = entry.seq;
                entries.push(self.marked(entry));
            }
            self.position.numbers[at] = last.max(self.position.numbers[at]);
        }
        Ok(entries)
    }

    fn marked(&self, entry: AuditEntry) -> AuditEntry {
        let position = self.cursor.as_ref().map(|it| it.token(&self.position));
        AuditEntry {
            position: position.unwrap_or_default(),
            ..entry
        }
    }
}

fn invalid_position() -> Status {
    let message = "the position is from other filters, from another server or from before a restore: watch without it, and fill the gap with ListAudit";
    details::bad_field("position", "INVALID_POSITION", message)
}
