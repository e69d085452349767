//! Sums the rows of one bucket, and compresses them.

use std::io::{self, Write};

use prost::Message;
use proto::store::{LeakBucket, LeakColumns, LeakRow, LeakRowKind};

use super::{columns, counts};

/// Stands for every family and team.
pub const ANY: &str = "*";

/// Beyond this many rows, a bucket no longer tells the teams of its clean rows and gaps apart.
const ROWS_MAX: usize = 20_000;
const BLOCK_BYTES: usize = 2_048;

pub fn examined(row: &LeakRow) -> [u64; 3] {
    [row.spans, row.points, row.logs]
}

/// Matches and gaps that began before the bucket stay apart, because they also belong to an earlier period.
fn key(row: &LeakRow, start_s: u64) -> impl Ord {
    // So does each outage of the partition, unless two begin in the same minute.
    let minute = (row.family == ANY).then_some(row.from_s / 60);
    let began_earlier = row.from_s < start_s && row.kind() != LeakRowKind::Clean;
    (
        row.kind,
        row.gap,
        &row.family,
        &row.team,
        row.counter,
        began_earlier,
        minute,
    )
}

fn sum(rows: &mut Vec<LeakRow>, start_s: u64) {
    rows.sort_by(|a, b| key(a, start_s).cmp(&key(b, start_s)));
    rows.dedup_by(|next, sum| {
        let is_alike = key(next, start_s) == key(sum, start_s);
        if is_alike {
            absorb(sum, std::mem::take(next));
        }
        is_alike
    });
}

pub fn absorb(sum: &mut LeakRow, row: LeakRow) {
    (sum.from_s, sum.to_s) = (sum.from_s.min(row.from_s), sum.to_s.max(row.to_s));
    sum.agent_ms = sum.agent_ms.saturating_add(row.agent_ms);
    sum.spans = sum.spans.saturating_add(row.spans);
    sum.points = sum.points.saturating_add(row.points);
    sum.logs = sum.logs.saturating_add(row.logs);
    counts::add(&mut sum.counts, row.counts);
}

/// The document of the bucket that begins at `start_s`.
pub fn pack(mut rows: Vec<LeakRow>, start_s: u64) -> io::Result<LeakBucket> {
    sum(&mut rows, start_s);
    if rows.len() > ROWS_MAX {
        for row in &mut rows {
            match row.kind() {
                LeakRowKind::Clean => row.team.clear(),
                LeakRowKind::Gap => ANY.clone_into(&mut row.team),
                LeakRowKind::Matched | LeakRowKind::Leaked => {}
            }
        }
        sum(&mut rows, start_s);
    }
    let clean = rows.iter().filter(|it| it.kind() == LeakRowKind::Clean);
    Ok(LeakBucket {
        earliest_s: rows.iter().map(|it| it.from_s).min().unwrap_or(start_s),
        clean: clean.flat_map(examined).fold(0, u64::saturating_add),
        zstd: compress(&columns::encode(&rows).encode_to_vec())?,
    })
}

pub fn for_each(bucket: &LeakBucket, visit: impl FnMut(&LeakRow)) -> io::Result<()> {
    let columns = LeakColumns::decode(&zstd::decode_all(&bucket.zstd[..])?[..])?;
    columns::decode(&columns, visit).ok_or_else(|| io::Error::other("its columns differ in length"))
}

pub fn unpack(bucket: &LeakBucket) -> io::Result<Vec<LeakRow>> {
    let mut rows = vec![];
    for_each(bucket, |it| rows.push(it.clone()))?;
    Ok(rows)
}

/// Each block gets its own entropy code, which suits the few columns that it has.
fn compress(bytes: &[u8]) -> io::Result<Vec<u8>> {
    if bytes.len() <= BLOCK_BYTES {
        return zstd::bulk::compress(bytes, 1);
    }
    let mut encoder = zstd::Encoder::new(vec![], 3)?;
    encoder.set_pledged_src_size(Some(bytes.len() as u64))?;
    for block in bytes.chunks(BLOCK_BYTES) {
        encoder.write_all(block)?;
        encoder.flush()?;
    }
    encoder.finish()
}
