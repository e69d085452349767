//! Streams the whole audit log, or the result of verifying each group's hash chain.

use std::ops::ControlFlow;

use node::client::{ReadAudit, is_within};
use node::ledger::Ledger;
use node::ledger::Replica;
use partition::Partition;
use partition::client::{PartitionClient, Query, StoreError};
use partition::ledger::{Fatal, Mirror};
use proto::api;
use proto::store::ActRecord;
use proto::wire::Encoded;
use tokio::sync::mpsc::Sender;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::{check_time_range, entry_view};
use crate::{Api, storage_error};

const BUFFERED_ENTRIES: usize = 256;

/// Entries read from a partition in one query.
const EXPORT_BATCH: usize = 10_000;

impl Api {
    pub(crate) fn audit_export(
        &self,
        range: api::ExportAuditRequest,
    ) -> Result<ReceiverStream<Result<api::AuditEntry, Status>>, Status> {
        check_time_range(range.since_ms, range.until_ms)?;
        let (send, receive) = tokio::sync::mpsc::channel(BUFFERED_ENTRIES);
        let node = self.node.clone();
        tokio::task::spawn_blocking(move || {
            if export(&node.control_ledger, &range, &send).is_break() {
                return;
            }
            let mut exported = Ok(());
            let complete = node.complete(|| {
                let mut clients = node.live_clients().into_iter();
                exported = clients.try_for_each(|client| export_partition(client, &range, &send));
            });
            if let Err(status) = exported.and(complete.map_err(Status::from)) {
                let _gone = send.blocking_send(Err(status));
            }
        });
        Ok(ReceiverStream::new(receive))
    }

    pub(crate) fn audit_verification(
        &self,
    ) -> ReceiverStream<Result<api::VerifyAuditResponse, Status>> {
        let (send, receive) = tokio::sync::mpsc::channel(4);
        let node = self.node.clone();
        tokio::task::spawn_blocking(move || {
            let control = std::iter::once(verified(&node.control_ledger));
            // An error ends the stream, so unreachable partitions are reported after the others' results.
            let read = node.complete(|| {
                let partitions = node
                    .live_clients()
                    .into_iter()
                    .filter_map(|client| client.query(&VerifyAudit).ok());
                let mut results =
                    control.chain(partitions.map(|result| result.map(|encoded| encoded.0)));
                results.all(|result| send.blocking_send(result.map_err(Status::from)).is_ok())
            });
            if let Err(unreadable) = read {
                let _gone = send.blocking_send(Err(unreadable.into()));
            }
        });
        ReceiverStream::new(receive)
    }
}

/// Includes the previous entry's hash, so that the reader can recompute the chain.
fn exported(group: &str, record: ActRecord) -> api::AuditEntry {
    let prev = hex::encode(&record.prev);
    api::AuditEntry {
        prev,
        ..entry_view(group, record)
    }
}

/// Sends a group's entries in the time range, oldest first. Breaks if the client has gone or the read fails.
fn export(
    ledger: &Ledger<impl Mirror>,
    range: &api::ExportAuditRequest,
    send: &Sender<Result<api::AuditEntry, Status>>,
) -> ControlFlow<()> {
    let mut flow = ControlFlow::Continue(());
    let read = ledger.each_audit(|record| {
        let at_ms = record.act.as_ref().map_or(0, |act| act.at_ms);
        if is_within(at_ms, range.since_ms, range.until_ms) {
            let sent = send.blocking_send(Ok(exported(ledger.name(), record)));
            flow = sent.map_or(ControlFlow::Break(()), ControlFlow::Continue);
        }
        flow
    });
    if let Err(error) = read {
        let _ = send.blocking_send(Err(storage_error(&Fatal::storage(error))));
        return ControlFlow::Break(());
    }
    flow
}

/// As [`export`], for a partition. Skips one that does not respond; the caller reports it through `complete`.
fn export_partition(
    client: PartitionClient<'_>,
    range: &api::ExportAuditRequest,
    send: &Sender<Result<api::AuditEntry, Status>>,
) -> Result<(), Status> {
    let filter = api::ListAuditRequest {
        since_ms: range.since_ms,
        until_ms: range.until_ms,
        ..api::ListAuditRequest::default()
    };
    let mut query = ReadAudit {
        first: 1,
        last: u64::MAX,
        newest_first: false,
        limit: EXPORT_BATCH,
        filter,
        objects: Default::default(),
    };
    loop {
        let Ok(reply) = client.query(&query) else {
            return Ok(());
        };
        let (records, last) = reply?;
        let is_last = records.len() < EXPORT_BATCH;
        query.last = last;
        for record in records {
            query.first = record.seq + 1;
            let sent = send.blocking_send(Ok(exported(&client.name(), record)));
            sent.map_err(|_| Status::cancelled("the client stopped reading"))?;
        }
        if is_last {
            return Ok(());
        }
    }
}

/// Recomputes a partition's audit hash chain on the node that stores it.
#[derive(serde::Serialize, serde::Deserialize)]
struct VerifyAudit;

partition::client::register!(VerifyAudit, "verify_audit");

impl Query for VerifyAudit {
    type Reply = Result<Encoded<api::VerifyAuditResponse>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        verified(partition.storage()).map(Encoded)
    }
}

fn verified(ledger: &Ledger<impl Mirror>) -> Result<api::VerifyAuditResponse, StoreError> {
    let group = ledger.name().to_owned();
    Ok(match ledger.verify().map_err(Fatal::storage)? {
        Ok(head) => api::VerifyAuditResponse {
            group,
            entries: head.seq,
            head: head.digest.to_hex(),
            intact: true,
            problem: String::new(),
        },
        Err(problem) => api::VerifyAuditResponse {
            group,
            intact: false,
            problem: problem.to_string(),
            ..Default::default()
        },
    })
}

#[cfg(test)]
mod tests {
    use fleet::audit::{Entry, Head, Record, Verifier, append};
    use primitives::digest::Digest;

    use node::client::is_wanted;
    use proto::store;

    use super::*;

    fn record(at_ms: u64) -> store::Act {
        store::Act {
            actor: "alice".into(),
            action: "rollout.start".into(),
            object: "rollout/ro-1".into(),
            detail: "12 members".into(),
            at_ms,
        }
    }

    #[test]
    fn a_time_range_includes_both_ends_and_zero_leaves_an_end_open() {
        let within = |since, until| [9, 10, 20, 21].map(|at| is_within(at, since, until));
        assert_eq!(within(10, 20), [false, true, true, false]);
        assert_eq!(within(0, 20), [true, true, true, false]);
        assert_eq!(within(10, 0), [false, true, true, true]);
        assert!(check_time_range(10, 10).is_ok());
        assert!(check_time_range(11, 10).is_err());
        assert!(check_time_range(11, 0).is_ok());
    }

    #[test]
    fn a_list_is_narrowed_by_object_action_actor_and_time() {
        let all = api::ListAuditRequest::default();
        let narrow = [
            api::ListAuditRequest {
                object: "rollout/".into(),
                ..all.clone()
            },
            api::ListAuditRequest {
                action: "rollout.".into(),
                ..all.clone()
            },
            api::ListAuditRequest {
                until_ms: 10,
                ..all.clone()
            },
        ];
        assert!(narrow.iter().all(|request| is_wanted(&record(10), request)));
        let other = [
            api::ListAuditRequest {
                action: "offer.".into(),
                ..all.clone()
            },
            api::ListAuditRequest {
                actor: "ali".into(),
                ..all.clone()
            },
            api::ListAuditRequest { until_ms: 9, ..all },
        ];
        assert!(!other.iter().any(|request| is_wanted(&record(10), request)));
    }

    #[test]
    fn an_exported_chain_can_be_recomputed() {
        let mut head = Head::genesis("control");
        let mut verifier = Verifier::after(head);
        for at_ms in [10, 20] {
            let act = record(at_ms);
            let content = Record {
                actor: act.actor.clone(),
                action: act.action.clone(),
                object: act.object.clone(),
                detail: act.detail.clone(),
                at_ms,
            };
            let (next, entry) = append(head, content);
            head = next;
            let stored = ActRecord {
                seq: entry.seq,
                prev: entry.prev.as_bytes().to_vec(),
                hash: entry.digest.as_bytes().to_vec(),
                act: Some(act),
            };
            let sent = exported("control", stored);
            let hash = |text: &str| text.parse::<Digest>().unwrap();
            let read = Entry {
                seq: sent.seq,
                prev: hash(&sent.prev),
                digest: hash(&sent.hash),
                record: Record {
                    actor: sent.actor,
                    action: sent.action,
                    object: sent.object,
                    detail: sent.detail,
                    at_ms: sent.at_ms,
                },
            };
            assert_eq!(verifier.check(&read), Ok(()));
        }
        assert_eq!(verifier.finish(head), Ok(()));
    }
}
