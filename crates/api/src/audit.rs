//! Lists the audit log. Each Raft group has its own log, so a position holds one sequence number per group.

mod export;
mod names;
mod watch;

use std::collections::{BTreeSet, VecDeque};

use node::client::ReadAudit;
use proto::api;
use proto::store::ActRecord;
use tonic::Status;

use super::Api;
use super::cursor::{self, Cursor, Position};

const PAGE: usize = 100;
const PAGE_MAX: usize = 10_000;

/// A group's matching entries, and the sequence number of the last entry examined.
type Entries = (Vec<api::AuditEntry>, u64);

fn entry_view(group: &str, record: ActRecord) -> api::AuditEntry {
    let act = record.act.unwrap_or_default();
    api::AuditEntry {
        revision: saved_revision(&act).unwrap_or(0),
        group: group.to_owned(),
        seq: record.seq,
        hash: hex::encode(&record.hash),
        actor: act.actor,
        action: act.action,
        object: act.object,
        detail: act.detail,
        at_ms: act.at_ms,
        ..Default::default()
    }
}

/// The hash chain fixes the form of stored events, and only their detail has the number.
fn saved_revision(act: &proto::store::Act) -> Option<u64> {
    let rest = act
        .detail
        .strip_prefix("new revision: revision ")
        .filter(|_| act.action == "family.apply")?;
    rest.split(' ').next()?.parse().ok()
}

fn check_time_range(since_ms: u64, until_ms: u64) -> Result<(), Status> {
    if until_ms == 0 || since_ms <= until_ms {
        return Ok(());
    }
    Err(Status::invalid_argument(format!(
        "the time range is empty between since_ms {since_ms} and until_ms {until_ms}: swap them, or leave one out"
    )))
}

/// Binds a page token to the filters that it was issued for.
fn cursor_of(request: &api::ListAuditRequest) -> Cursor {
    let list = match request.operators_only {
        true => "audit of operators",
        false => "audit",
    };
    let range = format!("{} {}", request.since_ms, request.until_ms);
    let (object, actor, action) = (&request.object, &request.actor, &request.action);
    Cursor::new(&[list, object, actor, action, &range])
}

impl Api {
    /// Runs `query(i)` on each group, where 0 is the control group. The result is `None` for a partition that is
    /// unreachable or abandoned.
    fn read_entries(
        &self,
        query: impl Fn(usize) -> ReadAudit,
    ) -> Result<Vec<Option<Entries>>, Status> {
        let (control, clients) = (&self.node.control_ledger, self.node.clients());
        let queries: Vec<_> = clients
            .iter()
            .map(|client| (client.index, query(client.index + 1)))
            .collect();
        let replies =
            std::iter::once(Some(query(0).of(control))).chain(self.node.scatter(&queries));
        let names = std::iter::once(control.name().to_owned())
            .chain(clients.iter().map(|client| client.name()));
        let mut groups = Vec::new();
        for (name, reply) in names.zip(replies) {
            let view = |record| entry_view(&name, record);
            let reply = reply.transpose()?;
            groups
                .push(reply.map(|(records, last)| (records.into_iter().map(view).collect(), last)));
        }
        Ok(groups)
    }

    fn heads(&self) -> Result<Vec<u64>, Status> {
        let query = |_| ReadAudit {
            first: u64::MAX,
            last: u64::MAX,
            newest_first: false,
            limit: 1,
            filter: Default::default(),
            objects: BTreeSet::new(),
        };
        let groups = self.node.complete(|| self.read_entries(query))??;
        Ok(groups
            .into_iter()
            .map(|group| group.unwrap_or_default().1)
            .collect())
    }

    /// One page, newest first. Fails if a partition is unreachable, unless the request allows partial results.
    pub(crate) fn audit_page(
        &self,
        request: &api::ListAuditRequest,
    ) -> Result<api::ListAuditResponse, Status> {
        let read = || self.readable_page(request);
        let (page, unreadable) = match request.allow_partial {
            true => self.node.partial(read),
            false => (self.node.complete(read)?, vec![]),
        };
        let page = page?;
        Ok(api::ListAuditResponse {
            unreadable,
            agent_names: names::of_objects(&self.node, &page.entries).collect(),
            ..page
        })
    }

    fn readable_page(
        &self,
        request: &api::ListAuditRequest,
    ) -> Result<api::ListAuditResponse, Status> {
        check_time_range(request.since_ms, request.until_ms)?;
        let limit = match request.limit as usize {
            0 => PAGE,
            limit => limit.min(PAGE_MAX),
        };
        let (object, cursor) = (&request.object, cursor_of(request));
        let position = cursor.position(&request.page_token)?;
        let group_count = self.node.clients().len() + 1;
        if position
            .as_ref()
            .is_some_and(|at| at.numbers.len() > group_count)
        {
            return Err(cursor::invalid(&request.page_token));
        }
        // A group that was added after the first page has only newer entries, so it contributes none.
        let start = |group: usize| match &position {
            // Only the control group writes about rollouts. The console polls their entries, so spare the partitions a scan.
            _ if group > 0 && object.starts_with("rollout/") => 0,
            Some(position) => position.numbers.get(group).copied().unwrap_or(0),
            None => u64::MAX,
        };
        let objects = names::resolve(&self.node, object)?;
        let query = |group: usize| ReadAudit {
            first: 1,
            last: start(group),
            newest_first: true,
            // The extra entry is where this group continues on the next page.
            limit: limit + 1,
            filter: request.clone(),
            objects: objects.clone(),
        };
        let groups = self.read_entries(query)?.into_iter();
        let mut groups: Vec<_> = groups.map(|group| Some(VecDeque::from(group?.0))).collect();
        let entries = take_newest(&mut groups, limit);
        // An unreachable partition keeps its position, in case it is back for a later page.
        let next = |(at, group): (usize, &Option<VecDeque<api::AuditEntry>>)| match group {
            Some(group) => group.front().map_or(0, |entry| entry.seq),
            None => start(at),
        };
        let numbers: Vec<u64> = groups.iter().enumerate().map(next).collect();
        let next_page_token = match groups.iter().flatten().any(|group| !group.is_empty()) {
            true => cursor.token(&Position {
                numbers,
                ..Position::default()
            }),
            false => String::new(),
        };
        Ok(api::ListAuditResponse {
            entries,
            next_page_token,
            ..Default::default()
        })
    }
}

/// Removes the newest `limit` entries from the groups, and returns them newest first.
fn take_newest(
    groups: &mut [Option<VecDeque<api::AuditEntry>>],
    limit: usize,
) -> Vec<api::AuditEntry> {
    // Take only from the front of each group, so that its position stays exact even if its timestamps go backwards.
    let newest = || {
        let newest = groups
            .iter_mut()
            .flatten()
            .rev()
            .max_by_key(|group| group.front().map(|entry| entry.at_ms));
        newest?.pop_front()
    };
    let mut entries: Vec<_> = std::iter::from_fn(newest).take(limit).collect();
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.at_ms));
    entries
}

#[cfg(test)]
mod tests {
    use node::Node;
    use partition::ledger::{act, entry};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_page_token_from_before_partitions_were_added_continues_without_them() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::standalone(dir.path()).await.unwrap();
        let event = |object: &str| {
            entry(
                vec![],
                vec![act("ci", "test", object.to_owned(), String::new())],
            )
        };
        node.control_ledger.propose(event("old")).await.unwrap();
        node.hosted()[0].ledger.propose(event("new")).await.unwrap();
        let objects = |groups: usize| {
            let position = Position {
                numbers: vec![u64::MAX; groups],
                ..Position::default()
            };
            let request = api::ListAuditRequest {
                actor: "ci".to_owned(),
                page_token: Cursor::new(&["audit", "", "ci", "", "0 0"]).token(&position),
                ..api::ListAuditRequest::default()
            };
            let page = Api::new(node.clone()).audit_page(&request).ok()?;
            Some(
                page.entries
                    .into_iter()
                    .map(|entry| entry.object)
                    .collect::<Vec<_>>(),
            )
        };
        assert_eq!(objects(1).unwrap(), ["old"]);
        assert_eq!(objects(9).unwrap().len(), 2);
        assert_eq!(objects(10), None);
        node.stop().await;
    }
}
