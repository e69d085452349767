//! A consistent, owned, read-only view of a group's applied state.
//!
//! Not linearizable by itself: call [`crate::Group::linearize`] first where that matters.
//! Invariant: everything a view shows was true at one applied position.
//!
//! An engine snapshot borrows the database. To own both without unsafe code, the snapshot lives
//! inside a future that holds the database too and answers one request each time it is polled.

use std::collections::VecDeque;
use std::future::Future;
use std::iter::Peekable;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use rocksdb::Snapshot;

use crate::store::{Cursor, Db, keys};
use crate::stored::Applied;
use crate::types::SnapshotMeta;
use crate::{Fatal, GroupId};

/// Rows fetched at once, in rows and bytes. A page is read before it leaves the CPU's cache.
const PAGE_ROWS: usize = 64;
const PAGE_BYTES: usize = 64 << 10;

/// A key, without its table, and its value.
pub type Row = (Vec<u8>, Vec<u8>);

/// A consistent view of one group's state. Threads may share it; their reads take turns, so a
/// thread that scans much takes a view of its own. A view keeps the database open.
pub struct View {
    source: ViewSource,
    reader: Mutex<Reader>,
    applied: Applied,
    /// Group and generation.
    space: [u8; keys::SPACE_BYTES],
}

/// Opens further views of a group. Unlike a view, it keeps no overwritten data from being compacted.
#[derive(Clone)]
pub struct ViewSource {
    db: Arc<Db>,
    group: GroupId,
}

impl ViewSource {
    /// # Errors
    /// The database failed.
    pub fn view(&self) -> Result<View, Fatal> {
        View::new(self.db.clone(), self.group)
    }
}

impl View {
    pub fn source(&self) -> &ViewSource {
        &self.source
    }

    pub(crate) fn new(db: Arc<Db>, group: GroupId) -> Result<Self, Fatal> {
        let mut reader = Reader::new(db.clone());
        let applied = match reader.ask(Request::Applied(group))? {
            Reply::Applied(applied) => *applied,
            _ => return Err(out_of_step()),
        };
        Ok(Self {
            source: ViewSource { db, group },
            reader: Mutex::new(reader),
            space: applied.space(group),
            applied,
        })
    }

    /// The value of a key, if it has one.
    ///
    /// # Errors
    /// The database failed or stored bytes are damaged.
    pub fn get(&self, table: u8, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        let key = keys::join(&self.space, &keys::in_table(table, key));
        match self.ask(Request::Get(key))? {
            Reply::Value(value) => Ok(value),
            _ => Err(out_of_step()),
        }
    }

    /// All keys of a table that begin with `prefix`, ascending. Keys come without table.
    pub fn scan_prefix(&self, table: u8, prefix: &[u8]) -> Rows<'_> {
        let name = keys::in_table(table, prefix);
        let end = keys::after_prefix(&name);
        Rows {
            names: self.names(name, end),
        }
    }

    /// All keys of a table from `start` on, inclusive, ascending.
    pub fn scan_from(&self, table: u8, start: &[u8]) -> Rows<'_> {
        let end = keys::after_prefix(&[table]);
        Rows {
            names: self.names(keys::in_table(table, start), end),
        }
    }

    /// Index of the last entry this view shows; `None` if nothing was applied.
    pub fn applied_index(&self) -> Option<u64> {
        self.applied.last.as_ref().map(|id| id.index)
    }

    /// Format of the machine that wrote the state; 0 if nothing was written.
    pub fn format(&self) -> u32 {
        self.applied.sm_format
    }

    /// All rows of all tables, ascending, with the table in front of the key.
    pub(crate) fn everything(&self) -> Names<'_> {
        self.names(Vec::new(), None)
    }

    pub(crate) fn snapshot_meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.applied.last,
            last_membership: self.applied.members.clone(),
        }
    }

    fn names(&self, first: Vec<u8>, end: Option<Vec<u8>>) -> Names<'_> {
        Names {
            view: self,
            page: VecDeque::new(),
            next: Some(first),
            end,
        }
    }

    fn ask(&self, request: Request) -> Result<Reply, Fatal> {
        self.reader.lock().ask(request)
    }
}

/// Rows of a view, fetched page by page. Ends after the first error.
pub struct Rows<'a> {
    names: Names<'a>,
}

impl Iterator for Rows<'_> {
    type Item = Result<Row, Fatal>;

    fn next(&mut self) -> Option<Self::Item> {
        let row = self.names.next()?;
        Some(row.map(|(mut name, value)| {
            name.remove(0);
            (name, value)
        }))
    }
}

/// As [`Rows`], with the table in front of the key.
pub(crate) struct Names<'a> {
    view: &'a View,
    page: VecDeque<Row>,
    /// Where the next page begins; `None` after the last.
    next: Option<Vec<u8>>,
    end: Option<Vec<u8>>,
}

impl Iterator for Names<'_> {
    type Item = Result<Row, Fatal>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.page.is_empty()
            && let Some(first) = self.next.take()
        {
            let page = Request::Page {
                space: self.view.space,
                first,
                end: self.end.clone(),
            };
            match self.view.ask(page) {
                Ok(Reply::Page { rows, next }) => (self.page, self.next) = (rows, next),
                Ok(_) => return Some(Err(out_of_step())),
                Err(error) => return Some(Err(error)),
            }
        }
        self.page.pop_front().map(Ok)
    }
}

// === the future that owns database and snapshot ===

enum Request {
    Applied(GroupId),
    Get(Vec<u8>),
    Page {
        space: [u8; keys::SPACE_BYTES],
        first: Vec<u8>,
        end: Option<Vec<u8>>,
    },
}

enum Reply {
    Applied(Box<Applied>),
    Value(Option<Vec<u8>>),
    Page {
        rows: VecDeque<Row>,
        next: Option<Vec<u8>>,
    },
}

#[derive(Default)]
struct Desk {
    request: Option<Request>,
    reply: Option<Result<Reply, Fatal>>,
}

struct Reader {
    desk: Arc<Mutex<Desk>>,
    serve: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl Reader {
    fn new(db: Arc<Db>) -> Self {
        let desk = Arc::new(Mutex::new(Desk::default()));
        let mut reader = Self {
            desk: Arc::clone(&desk),
            serve: Box::pin(serve(db, desk)),
        };
        // The first poll takes the snapshot.
        reader.poll();
        reader
    }

    fn ask(&mut self, request: Request) -> Result<Reply, Fatal> {
        self.desk.lock().request = Some(request);
        self.poll();
        self.desk
            .lock()
            .reply
            .take()
            .unwrap_or_else(|| Err(out_of_step()))
    }

    fn poll(&mut self) {
        // It never finishes and waits for nobody: each poll runs to its next rest.
        let _ = self
            .serve
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()));
    }
}

async fn serve(db: Arc<Db>, desk: Arc<Mutex<Desk>>) {
    let snapshot = db.engine.snapshot();
    let mut scan = None;
    loop {
        let request = desk.lock().request.take();
        if let Some(request) = request {
            let reply =
                answer(&db, &snapshot, &mut scan, request).map_err(|fatal| db.unreadable(fatal));
            desk.lock().reply = Some(reply);
        }
        let mut rested = false;
        std::future::poll_fn(|_| match std::mem::replace(&mut rested, true) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
        .await;
    }
}

/// The scan that the last page was from. Resuming it saves a seek in every table.
struct Scan<'a> {
    rows: Peekable<Cursor<'a>>,
    next: Vec<u8>,
    end: Option<Vec<u8>>,
}

fn answer<'a>(
    db: &'a Db,
    snapshot: &'a Snapshot<'_>,
    scan: &mut Option<Scan<'a>>,
    request: Request,
) -> Result<Reply, Fatal> {
    let get = |family, key: &[u8]| {
        let found = snapshot.get_cf(db.family(family), key);
        found.map_err(|error| Fatal::because(format!("read {family}"), error))
    };
    match request {
        Request::Get(key) => Ok(Reply::Value(get(keys::STATE, &key)?)),
        Request::Applied(group) => {
            let stored = get(keys::SM_META, &keys::applied(group))?;
            let applied = stored.map(|bytes| Applied::decode(&bytes)).transpose()?;
            Ok(Reply::Applied(Box::new(applied.unwrap_or_default())))
        }
        Request::Page { space, first, end } => {
            let mut cursor = match scan.take() {
                Some(scan) if scan.next == first && scan.end == end => scan.rows,
                _ => db
                    .iterate_state_at(snapshot, &space, &first, end.as_deref())
                    .peekable(),
            };
            let (mut rows, mut bytes) = (VecDeque::with_capacity(PAGE_ROWS), 0);
            // An error is taken even by a full page, or it would look like the end of the scan.
            while let Some(row) =
                cursor.next_if(|row| row.is_err() || rows.len() < PAGE_ROWS && bytes < PAGE_BYTES)
            {
                let (name, value) = row?;
                bytes += name.len() + value.len();
                rows.push_back((name, value));
            }
            let next = cursor
                .peek()
                .into_iter()
                .flatten()
                .next()
                .map(|(name, _)| name.clone());
            *scan = next.clone().map(|next| Scan {
                rows: cursor,
                next,
                end,
            });
            Ok(Reply::Page { rows, next })
        }
    }
}

fn out_of_step() -> Fatal {
    Fatal::new("the view answered another question than it was asked")
}
