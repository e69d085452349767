//! Pages and watches over the audit chains of all groups. A position is one sequence number for each group.

use std::collections::VecDeque;

use futures::{StreamExt, TryStreamExt};
use proto::api;
use proto::store::ActRecord;
use raft::Fatal;
use tonic::Status;

use super::admin::{check_span, entry_view, is_wanted};
use super::cursor::{self, Cursor, Position};
use super::watch::Watch;
use super::{Api, broken, heavy};
use crate::client::GroupClient;

const PAGE: usize = 100;
const PAGE_MAX: usize = 10_000;

/// Entries of one group that a watch reads at a time.
const WATCH_BATCH: u64 = 10_000;

fn read_entries(
    group: &dyn GroupClient,
    seqs: &mut dyn Iterator<Item = u64>,
    limit: usize,
    filter: &api::ListAuditRequest,
) -> Result<Vec<api::AuditEntry>, Fatal> {
    let wanted = |record: &ActRecord| {
        record
            .act
            .as_ref()
            .is_some_and(|act| is_wanted(act, filter))
    };
    let found = group.audit_among(seqs, limit, &wanted)?.into_iter();
    Ok(found
        .map(|record| entry_view(group.name(), record))
        .collect())
}

impl Api {
    fn heads(&self) -> Result<Vec<u64>, Status> {
        let heads: Result<_, _> = self
            .node
            .group_clients()
            .map(GroupClient::audit_head)
            .collect();
        heads.map_err(|error| broken(&error))
    }

    /// One page, newest first.
    pub(super) fn audit_page(
        &self,
        request: &api::ListAuditRequest,
    ) -> Result<api::ListAuditResponse, Status> {
        check_span(request.since_ms, request.until_ms)?;
        let limit = match request.limit as usize {
            0 => PAGE,
            limit => limit.min(PAGE_MAX),
        };
        let span = format!("{} {}", request.since_ms, request.until_ms);
        let cursor = Cursor::new(&[
            "audit",
            &request.object,
            &request.actor,
            &request.action,
            &span,
        ]);
        let mut starts = self.heads()?;
        if let Some(position) = cursor.position(&request.page_token)? {
            if position.numbers.len() != starts.len() {
                return Err(cursor::invalid(&request.page_token));
            }
            for (start, seq) in starts.iter_mut().zip(position.numbers) {
                *start = seq.min(*start);
            }
        }
        let mut groups = Vec::new();
        for (chain, start) in self.node.group_clients().zip(starts) {
            // One more than the page can take, so that each group's next entry is known.
            let found = read_entries(chain, &mut (1..=start).rev(), limit + 1, request);
            groups.push(VecDeque::from(found.map_err(|error| broken(&error))?));
        }
        // Taking only from the front of each group keeps the position exact even where timestamps go backwards.
        let newest = || {
            let newest = groups
                .iter_mut()
                .rev()
                .max_by_key(|group| group.front().map(|entry| entry.at_ms));
            newest?.pop_front()
        };
        let mut entries: Vec<_> = std::iter::from_fn(newest).take(limit).collect();
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.at_ms));
        let numbers: Vec<u64> = groups
            .iter()
            .map(|group| group.front().map_or(0, |entry| entry.seq))
            .collect();
        let next_page_token = match numbers.iter().any(|seq| *seq > 0) {
            true => cursor.token(&Position {
                numbers,
                ..Position::default()
            }),
            false => String::new(),
        };
        Ok(api::ListAuditResponse {
            entries,
            next_page_token,
        })
    }

    /// The entries that are written from now on.
    pub(super) fn audit_watch(
        &self,
        request: api::WatchAuditRequest,
    ) -> Result<Watch<api::AuditEntry>, Status> {
        let filter = api::ListAuditRequest {
            object: request.object,
            actor: request.actor,
            action: request.action,
            ..api::ListAuditRequest::default()
        };
        let mut sent = self.heads()?;
        let batches = self.ticks()?.map(move |api| {
            let api = api?;
            let entries = heavy::run(|| api.entries_after(&mut sent, &filter))
                .map_err(|error| broken(&error))?;
            Ok::<_, Status>(futures::stream::iter(entries).map(Ok))
        });
        Ok(batches.try_flatten().boxed())
    }

    fn entries_after(
        &self,
        sent: &mut [u64],
        filter: &api::ListAuditRequest,
    ) -> Result<Vec<api::AuditEntry>, Fatal> {
        let mut entries = Vec::new();
        for (chain, sent) in self.node.group_clients().zip(sent) {
            let end = chain.audit_head()?.clamp(*sent, *sent + WATCH_BATCH);
            entries.extend(read_entries(
                chain,
                &mut (*sent + 1..=end),
                usize::MAX,
                filter,
            )?);
            *sent = end;
        }
        Ok(entries)
    }
}
