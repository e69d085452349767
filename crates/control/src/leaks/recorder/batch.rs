//! The buckets and matches of one entry.

use std::collections::BTreeMap;
use std::io;

use partition::ledger::{Fatal, Log, put_any, table};
use prost::Message;
use proto::store::{
    AgentMatches, GapSpan, LeakCheckpoint, LeakCount, LeakRow, MatchSpan, RosterEntry, Write,
};
use proto::uid::Uid;
use state::leaks::buckets::{self, Bucket};
use state::leaks::{DAY_S, matches, roster};

/// Leaves most of an entry to the buckets, and keeps agents' reports from waiting long behind it.
const MATCH_BYTES_MAX: usize = 512 << 10;

pub(super) struct Batch<'a> {
    log: &'a dyn Log,
    through_s: u64,
    kept_from_s: u64,
    /// The second that it is recorded in. It never goes back, even if this leader's clock is behind its predecessor's.
    pub at_s: u64,
    agents: BTreeMap<Uid, AgentMatches>,
    roster: BTreeMap<Vec<u8>, RosterEntry>,
    bytes: usize,
    buckets: Vec<Write>,
}

impl<'a> Batch<'a> {
    pub fn new(log: &'a dyn Log, checkpoint: &LeakCheckpoint, now_s: u64) -> Self {
        let first_s = checkpoint.overlays.values().map(|it| it.first_s).min();
        Batch {
            log,
            through_s: checkpoint.through_s,
            kept_from_s: checkpoint.kept_from_s.max(first_s.unwrap_or(now_s)),
            at_s: now_s.max(checkpoint.through_s),
            agents: BTreeMap::new(),
            roster: BTreeMap::new(),
            bytes: 0,
            buckets: vec![],
        }
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= MATCH_BYTES_MAX
    }

    pub fn has_matches(&self) -> bool {
        !self.agents.is_empty()
    }

    fn stored(&self, uid: Uid, at_s: u64) -> Result<AgentMatches, Fatal> {
        let stored = self
            .log
            .get(table::AGENT_MATCHES, &matches::key(at_s, uid))?;
        Ok(stored.unwrap_or_default().1)
    }

    /// The totals that were last recorded for this span's process and counter.
    pub fn totals(&self, uid: Uid, span: &MatchSpan) -> Result<Vec<LeakCount>, Fatal> {
        let newest = |agent: &AgentMatches| {
            let found = agent
                .spans
                .iter()
                .rfind(|it| (it.process, it.counter) == (span.process, span.counter));
            found.map(|it| it.totals.clone())
        };
        let mut found = self.agents.get(&uid).and_then(newest);
        let started_s = (span.started_ms.min(span.process) / 1000).max(self.kept_from_s);
        let mut days = ((started_s / DAY_S).saturating_sub(1)..=self.at_s / DAY_S).rev();
        while found.is_none()
            && let Some(day) = days.next()
        {
            found = newest(&self.stored(uid, day * DAY_S)?);
        }
        Ok(found.unwrap_or_default())
    }

    pub fn add_match(
        &mut self,
        uid: Uid,
        span: MatchSpan,
        names: impl FnOnce() -> AgentMatches,
    ) -> Result<(), Fatal> {
        self.update(uid, names, |it| matches::push(&mut it.spans, span))
    }

    pub fn add_gap(
        &mut self,
        uid: Uid,
        gap: GapSpan,
        names: impl FnOnce() -> AgentMatches,
    ) -> Result<(), Fatal> {
        self.update(uid, names, |it| {
            matches::push_gap(&mut it.gaps, gap, matches::SPANS_MAX)
        })
    }

    fn update(
        &mut self,
        uid: Uid,
        names: impl FnOnce() -> AgentMatches,
        change: impl FnOnce(&mut AgentMatches),
    ) -> Result<(), Fatal> {
        let pending = self.agents.remove(&uid);
        let mut agent = pending.map_or_else(|| self.stored(uid, self.at_s), Ok)?;
        if agent.name.is_empty() {
            AgentMatches {
                name: agent.name,
                listed_as: agent.listed_as,
                ..
            } = names();
        }
        change(&mut agent);
        self.bytes += agent.encoded_len();
        self.agents.insert(uid, agent);
        Ok(())
    }

    /// Changes the stored entry that is like `empty`, or else that one.
    pub fn update_roster(
        &mut self,
        empty: RosterEntry,
        change: impl FnOnce(&mut RosterEntry),
    ) -> Result<(), Fatal> {
        let key = roster::key(&empty);
        let mut entry = match self.roster.remove(&key) {
            Some(pending) => pending,
            None => self.log.get(table::ROSTER, &key)?.map_or(empty, |it| it.1),
        };

        change(&mut entry);
        self.bytes += key.len() + entry.encoded_len();
        self.roster.insert(key, entry);
        Ok(())
    }

    /// Call it for every overlay of the checkpoint, also without rows, so that its buckets are summed when they end.
    pub fn append(&mut self, overlay: &str, rows: Vec<LeakRow>) -> Result<(), Fatal> {
        let read = |bucket: Bucket| {
            let stored = self.log.get(table::LEAK_BUCKET, &bucket.key(overlay));
            Ok(stored.map_err(io::Error::other)?.map(|it| it.1))
        };
        let written = buckets::append(rows, [self.through_s, self.at_s], read);
        let written = written.map_err(|error| Fatal::because("sum stored counts", error))?;
        self.buckets.extend(
            written
                .iter()
                .map(|(bucket, it)| put_any(table::LEAK_BUCKET, bucket.key(overlay), it)),
        );
        Ok(())
    }

    pub fn into_writes(self) -> impl Iterator<Item = Write> {
        let write =
            move |(uid, agent)| put_any(table::AGENT_MATCHES, matches::key(self.at_s, uid), &agent);
        let roster = self
            .roster
            .into_iter()
            .map(|(key, it)| put_any(table::ROSTER, key, &it));
        self.agents
            .into_iter()
            .map(write)
            .chain(roster)
            .chain(self.buckets)
    }
}
