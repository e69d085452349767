//! Pages through the fleet as it was at a past time, or through the changes between two times.

use partition::Partition;
use partition::client::Query;
use partition::ledger::now_ms;
use proto::api::{self, CatalogChangeKind, CatalogEntry, Registration};
use proto::uid::Uid;
use tonic::Status;

use super::queries::{Key, Select};
use crate::cursor::{self, Cursor, Position};
use crate::details::bad_field;
use crate::{Api, selector};

/// The most agent histories that one call reads. The page may then be short.
const EXAMINED_MAX: usize = 10_000;

/// The most agents replayed in one round trip.
const REPLAY_BATCH: usize = 1_000;

/// A request for one page, common to listing and diffing.
struct PageRequest<'a> {
    list: &'a str,
    selector: &'a str,
    /// In ascending order. A time in the future means now.
    times_ms: Vec<u64>,
    page_size: u32,
    page_token: &'a str,
}

impl PageRequest<'_> {
    /// The times to replay, and the last agent of the previous page. The token carries the times, so that "now" is the
    /// same on every page.
    fn resume(&self, cursor: &Cursor) -> Result<(Vec<u64>, Option<Key>), Status> {
        let Some(position) = cursor.position(self.page_token)? else {
            let times_ms = self.times_ms.iter().map(|at_ms| now_ms().min(*at_ms));
            return Ok((times_ms.collect(), None));
        };
        let key = position.text.zip(Uid::from_wire(&position.uid).ok());
        if key.is_none() || position.numbers.len() != self.times_ms.len() {
            return Err(cursor::invalid(self.page_token));
        }
        Ok((position.numbers, key))
    }
}

struct Page<T> {
    items: Vec<T>,
    times_ms: Vec<u64>,
    next_token: String,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct HistoryFrom;

partition::client::register!(HistoryFrom, "history_from");

impl Query for HistoryFrom {
    type Reply = u64;

    fn run(&self, partition: &Partition) -> u64 {
        partition.kept_from_ms()
    }
}

impl Api {
    pub(crate) fn catalog(
        &self,
        request: &api::ListCatalogRequest,
    ) -> Result<api::ListCatalogResponse, Status> {
        let paging = PageRequest {
            list: "catalog",
            selector: &request.selector,
            times_ms: vec![required("at_ms", request.at_ms)?],
            page_size: request.page_size,
            page_token: &request.page_token,
        };
        let page = self.replay_page(&paging, |mut entries| {
            let listed =
                |entry: &CatalogEntry| request.include_unregistered || !is_unregistered(entry);
            entries.pop().filter(listed)
        })?;
        Ok(api::ListCatalogResponse {
            at_ms: page.times_ms[0],
            entries: page.items,
            next_page_token: page.next_token,
            history_from_ms: self.node.gather(&HistoryFrom).max().unwrap_or(0),
        })
    }

    pub(crate) fn catalog_changes(
        &self,
        request: &api::DiffCatalogRequest,
    ) -> Result<api::DiffCatalogResponse, Status> {
        let from_ms = required("from_ms", request.from_ms)?;
        let to_ms = match request.to_ms {
            0 => u64::MAX,
            to_ms => to_ms,
        };
        if to_ms < from_ms {
            let message = "the first time is later than the second: swap them".to_owned();
            return Err(bad_field("to_ms", "INVALID_TIME_RANGE", message));
        }
        let paging = PageRequest {
            list: "catalog changes",
            selector: &request.selector,
            times_ms: vec![from_ms, to_ms],
            page_size: request.page_size,
            page_token: &request.page_token,
        };
        let page = self.replay_page(&paging, |entries| {
            let [before, after] = <[CatalogEntry; 2]>::try_from(entries).ok()?;
            let kinds = changes(&before, &after);
            (!kinds.is_empty()).then(|| api::CatalogChange {
                kinds: kinds.into_iter().map(i32::from).collect(),
                before: Some(before),
                after: Some(after),
            })
        })?;
        Ok(api::DiffCatalogResponse {
            from_ms: page.times_ms[0],
            to_ms: page.times_ms[1],
            changes: page.items,
            next_page_token: page.next_token,
            history_from_ms: self.node.gather(&HistoryFrom).max().unwrap_or(0),
        })
    }

    /// Replays agents in name order until `item` has filled the page, or [`EXAMINED_MAX`] histories have been read.
    fn replay_page<T>(
        &self,
        paging: &PageRequest<'_>,
        item: impl Fn(Vec<CatalogEntry>) -> Option<T>,
    ) -> Result<Page<T>, Status> {
        let selector = selector(paging.selector)?;
        let cursor = Cursor::new(&[
            paging.list,
            paging.selector,
            &format!("{:?}", paging.times_ms),
        ]);
        let (times_ms, mut after) = paging.resume(&cursor)?;
        let size = cursor::page_size(paging.page_size);
        let (mut items, mut remaining) = (Vec::new(), 0);
        // Try a small batch first: it usually fills the page, and is much cheaper to select.
        for limit in [size, EXAMINED_MAX - size] {
            let keys;
            (keys, remaining) = self.select(&Select {
                selector: selector.clone(),
                forgotten_after_ms: times_ms[0],
                after: after.clone(),
                limit,
            })?;

            'batches: for batch in keys.chunks(REPLAY_BATCH) {
                let agents: Vec<_> = batch.iter().map(|((_, uid), at)| (*at, *uid)).collect();
                for ((key, _), entries) in batch.iter().zip(self.entries_at(&agents, &times_ms)?) {
                    items.extend(item(entries));
                    after = Some(key.clone());
                    remaining -= 1;
                    if items.len() == size {
                        break 'batches;
                    }
                }
            }
            if items.len() == size || remaining == 0 {
                break;
            }
        }
        let next = after.filter(|_| remaining > 0).map(|(name, uid)| {
            cursor.token(&Position {
                numbers: times_ms.clone(),
                text: Some(name),
                uid: uid.as_bytes().to_vec(),
            })
        });
        Ok(Page {
            items,
            times_ms,
            next_token: next.unwrap_or_default(),
        })
    }
}

fn required(field: &str, at_ms: u64) -> Result<u64, Status> {
    let message =
        || format!("no time specified: set {field}, in milliseconds since the Unix epoch");
    (at_ms != 0)
        .then_some(at_ms)
        .ok_or_else(|| bad_field(field, "TIME_REQUIRED", message()))
}

fn is_unregistered(entry: &CatalogEntry) -> bool {
    matches!(
        entry.registration(),
        Registration::NotYet | Registration::Forgotten
    )
}

fn changes(before: &CatalogEntry, after: &CatalogEntry) -> Vec<CatalogChangeKind> {
    if [before, after]
        .iter()
        .any(|entry| entry.registration() == Registration::Unknown)
    {
        return vec![CatalogChangeKind::Unknown];
    }
    let (old, new) = match (
        before.agent.as_ref().filter(|_| !is_unregistered(before)),
        after.agent.as_ref().filter(|_| !is_unregistered(after)),
    ) {
        (None, None) => return vec![],
        (None, Some(_)) => return vec![CatalogChangeKind::Added],
        (Some(_), None) => return vec![CatalogChangeKind::Removed],
        (Some(old), Some(new)) => (old, new),
    };
    let is_same_config = (&old.family, &old.role, old.revision)
        == (&new.family, &new.role, new.revision)
        && old.delivery_hash == new.delivery_hash;
    // An empty value is unknown, which is not a change.
    let differ = |old: &str, new: &str| !old.is_empty() && !new.is_empty() && old != new;
    let differences = [
        (CatalogChangeKind::Config, !is_same_config),
        (CatalogChangeKind::State, old.state != new.state),
        (
            CatalogChangeKind::Version,
            differ(&before.version, &after.version),
        ),
        (CatalogChangeKind::Health, differ(&old.health, &new.health)),
        (CatalogChangeKind::Connection, old.link != new.link),
    ];
    differences
        .into_iter()
        .filter_map(|(kind, differs)| differs.then_some(kind))
        .collect()
}
