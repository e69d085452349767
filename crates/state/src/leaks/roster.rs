//! When each host and workload had an agent in an overlay's scope. An entry is written only when its first agent comes or
//! its last one goes.

use fleet::protection::roster::{REPLACEMENT_S, join};
use primitives::digest::Digest;
use proto::store::{RosterEntry, Standing};

/// The end of a stay that goes on.
pub const OPEN: u64 = u64::MAX;

/// What the keys of this overlay begin with.
pub fn prefix(overlay: &str) -> Vec<u8> {
    [overlay.as_bytes(), &[0]].concat()
}

pub fn key(entry: &RosterEntry) -> Vec<u8> {
    let parts = [
        entry.name.as_bytes(),
        entry.family.as_bytes(),
        &[u8::from(entry.excepted) | (entry.standing() as u8) << 1],
    ];
    let digest = Digest::of("muster.roster.v1", &parts);
    [&prefix(&entry.overlay), &digest.as_bytes()[..16]].concat()
}

/// Each start with its end, oldest first.
pub fn stays(entry: &RosterEntry) -> impl DoubleEndedIterator<Item = [u64; 2]> {
    let pairs = entry.times_s.chunks(2);
    pairs.map(|it| [it[0], it.get(1).copied().unwrap_or(OPEN)])
}

/// When its last agent went, or [`OPEN`].
pub fn end_s(entry: &RosterEntry) -> u64 {
    stays(entry).next_back().map_or(0, |it| it[1])
}

pub fn enter(entry: &mut RosterEntry, at_s: u64) {
    // Between two other stays, the agent has reported in scope.
    let apart_s = match entry.standing() {
        Standing::Reported => REPLACEMENT_S,
        Standing::Assumed | Standing::LeftScope => 0,
    };
    let mut all = Vec::from_iter(stays(entry).chain([[at_s, OPEN]]));
    entry.intermittent |= join(&mut all, apart_s);
    entry.times_s = all.into_iter().flatten().filter(|it| *it != OPEN).collect();
}

pub fn leave(entry: &mut RosterEntry, at_s: u64) {
    let last = stays(entry).next_back();
    if let Some([from_s, OPEN]) = last {
        entry.times_s.push(at_s.max(from_s));
    }
}
