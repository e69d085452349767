//! Keeps the status of each member of an open rollout between the controller's passes.
//!
//! A status depends on the member's list entry, its record, the snapshot and the rollout's state. While these stay the
//! same, only time can change it. A pass therefore recomputes just the members that have changed. When all are
//! invalidated, as by a new wave, the work is spread over several passes. The cache can be dropped at any time.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::bucket::{Bucket, Counts, DRIFTED_AFTER_MS, UNHEALTHY_AFTER_MS, buckets};
use fleet::churn::Turnover;
use fleet::desired_state::{Epoch, Snapshot};
use fleet::rollout::HealthCounts;
use proto::store::{self, Match, RolloutState};
use proto::uid::Uid;

use super::StatusScan;
use crate::control::failures_since;
use crate::inventory::{Columns, List, Member, Row};
use crate::partition::is_quiet;
use crate::rising::Rising;

/// The statuses of one member list, in its order.
#[derive(Default)]
pub struct MemberCache {
    basis: Option<Basis>,
    /// The index's change counter at the last refresh.
    moment: u64,
    entries: Vec<Entry>,
    /// How many entries, from the start, were computed from the current basis.
    recomputed: usize,
    /// How often in a row the basis has changed before all entries were recomputed.
    restarts: u32,
    /// Numbers each role and wave, so that counting needs no map.
    waves: BTreeMap<(u32, u32), u32>,
    /// Monotonic time of the last refresh.
    now_ms: u64,
}

/// Limits how many invalidated members one pass recomputes, over all partitions.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub struct Pace {
    each: usize,
    left: usize,
}

/// The inputs that all entries share.
struct Basis {
    snapshot: Arc<Snapshot>,
    state: RolloutState,
    failures_since: Epoch,
    /// Changes when a build's component list has been read.
    builds_told: u64,
}

#[derive(Clone, Copy)]
struct Entry {
    /// The status if the member was seen recently, and if not.
    buckets: (Bucket, Bucket),
    /// Its number in [`MemberCache::waves`].
    slot: u32,
    healthy: bool,
    /// See [`HealthCounts::running`].
    running: bool,
    restart_loop: bool,
    /// See [`Member::is_counted`].
    counted: bool,
    /// See [`Turnover::catching_up`].
    catching_up: bool,
    changes_with_time: bool,
    /// It sends no heartbeats, so an open connection counts as a check-in.
    quiet: bool,
    /// Until when it counts as seen recently, on the monotonic clock.
    fresh_until_ms: u64,
    converged_ms: u64,
}

// === impl MemberCache ===

impl MemberCache {
    /// Recomputes the entries that have changed. Returns the members for [`Self::set_last_seen`], in uid order. `now_ms`
    /// holds the monotonic time and the wall clock.
    pub fn refresh(
        &mut self,
        columns: &Columns,
        rollout: &store::Rollout,
        snapshot: &Arc<Snapshot>,
        now_ms: (u64, u64),
        recent_ms: u64,
        pace: &mut Pace,
    ) -> Vec<Uid> {
        let (now_ms, wall_ms) = now_ms;
        self.now_ms = now_ms;
        let Some(list) = columns.lists.get(&rollout.id) else {
            *self = MemberCache::default();
            return vec![];
        };
        let basis = Basis {
            snapshot: Arc::clone(snapshot),
            state: rollout.state(),
            failures_since: failures_since(rollout),
            builds_told: columns.builds_told,
        };
        let before = self.basis.take();
        let is_other = !before.is_some_and(|it| it.is(&basis, list.len()));
        self.basis = Some(basis);
        if self.entries.len() != list.len() && !self.extend_to(list) {
            self.waves.clear();
            self.entries.clear();
            for (_, member) in list.iter() {
                let slot = self.slot(member);
                self.entries.push(Entry::unknown(slot));
            }
            (self.recomputed, self.restarts) = (0, 0);
        } else if is_other {
            self.restarts = if self.is_current() {
                0
            } else {
                self.restarts + 1
            };
            self.recomputed = 0;
        }
        let recomputed = self.next_to_recompute(list.len(), pace);
        let mut scan = StatusScan::of(rollout, snapshot, wall_ms, recent_ms);
        let mut rows = Rising::of(&columns.rows);
        let mut due = Vec::new();
        for (at, (uid, member, changed)) in list.with_changes().enumerate() {
            if changed > self.moment
                || self.entries[at].changes_with_time
                || recomputed.contains(&at)
            {
                let slot = self.slot(member);
                self.entries[at] = Entry::of(rows.find(uid), member, slot, &mut scan);
            }
            if self.entries[at].is_due(now_ms) {
                due.push(*uid);
            }
        }
        self.moment = columns.moment;
        due
    }

    /// Takes this pass's share of the entries that are out of date.
    fn next_to_recompute(&mut self, members: usize, pace: &mut Pace) -> std::ops::Range<usize> {
        let first = self.recomputed;
        self.recomputed = first.saturating_add(pace.share(self.restarts)).min(members);
        pace.left = pace
            .left
            .saturating_sub(self.recomputed.saturating_sub(first));
        first..self.recomputed
    }

    /// Keeps the entries of a list that has only grown, so that one successor does not cost a scan of all members.
    fn extend_to(&mut self, list: &List) -> bool {
        let old = list.added_after(self.moment).filter(|added| !added).count();
        if old == 0 || old != self.entries.len() || !self.is_current() {
            return false;
        }
        let mut kept = std::mem::take(&mut self.entries).into_iter();
        let entries = list
            .added_after(self.moment)
            .filter_map(|added| match added {
                true => Some(Entry::unknown(0)),
                false => kept.next(),
            });
        self.entries = entries.collect();
        self.recomputed = list.len();
        true
    }

    /// Whether every entry was computed from the current basis.
    pub fn is_current(&self) -> bool {
        self.recomputed == self.entries.len()
    }

    fn slot(&mut self, member: &Member) -> u32 {
        let waves = u32::try_from(self.waves.len()).unwrap_or(u32::MAX);
        *self
            .waves
            .entry((member.role, member.wave))
            .or_insert(waves)
    }

    /// Takes the last check-in of each member that [`Self::refresh`] returned, and whether its connection is open.
    pub fn set_last_seen(&mut self, last_seen: &[(u64, bool)], limit_ms: u64) {
        let now_ms = self.now_ms;
        let due = self.entries.iter_mut().filter(|v| v.is_due(now_ms));
        for (entry, (at, open)) in due.zip(last_seen) {
            entry.fresh_until_ms = at + limit_ms;
            if entry.fresh_until_ms <= now_ms && *open && entry.quiet {
                entry.fresh_until_ms = now_ms + 1;
            }
        }
    }

    /// The counted members in uid order, each with its bucket and [`converged_ms`]. `None` if a list has changed
    /// since the last refresh.
    pub fn members<'a>(
        &'a self,
        columns: &'a Columns,
        rollout: &str,
    ) -> Option<impl Iterator<Item = (Uid, &'a Member, Bucket, u64)> + use<'a>> {
        let list = columns
            .lists
            .get(rollout)
            .filter(|_| columns.lists_changed <= self.moment)?;
        let members = list
            .iter()
            .zip(&self.entries)
            .filter(|(_, entry)| entry.counted);
        Some(members.map(|((uid, member), entry)| {
            (*uid, member, entry.bucket(self.now_ms), entry.converged_ms)
        }))
    }

    /// By role index and wave.
    pub fn count(&self) -> BTreeMap<(u32, u32), (Counts, HealthCounts)> {
        let mut counted = vec![(Counts::default(), HealthCounts::default()); self.waves.len()];
        for entry in self.entries.iter().filter(|entry| entry.counted) {
            let Some((counts, health)) = counted.get_mut(entry.slot as usize) else {
                continue;
            };
            let bucket = entry.bucket(self.now_ms);
            counts.add(bucket);
            health.add(bucket, entry.healthy, entry.restart_loop);
            health.running += u64::from(entry.running);
        }
        let of = |(wave, slot): (&(u32, u32), &u32)| (*wave, counted[*slot as usize]);
        self.waves.iter().map(of).collect()
    }

    /// Entries of the list, those of replaced members included.
    pub fn listed(&self) -> u64 {
        self.entries.len() as u64
    }

    /// By role index and wave.
    pub fn turnover(&self) -> BTreeMap<(u32, u32), Turnover> {
        let mut waves = vec![Turnover::default(); self.waves.len()];
        for entry in &self.entries {
            let (turnover, (fresh, _)) = (&mut waves[entry.slot as usize], entry.buckets);
            let is_done = matches!(fresh, Bucket::Converged | Bucket::Returned);
            turnover.overdue += u64::from(is_done && entry.is_due(self.now_ms));
            turnover.catching_up += u64::from(entry.catching_up);
            turnover.departed += u64::from(!entry.counted || fresh == Bucket::Left);
        }
        self.waves
            .iter()
            .map(|(wave, slot)| (*wave, waves[*slot as usize]))
            .collect()
    }
}

impl Pace {
    pub fn of(each: usize) -> Self {
        Pace { each, left: each }
    }

    /// For a request that needs the complete result.
    pub fn unlimited() -> Self {
        Pace::of(usize::MAX)
    }

    /// Doubles with each restart, so that every partition catches up with a snapshot that keeps changing.
    fn share(&self, restarts: u32) -> usize {
        match restarts {
            0 => self.left,
            times => self.each.saturating_mul(1 << times.min(30)),
        }
    }
}

/// When a member converged on this rollout's offer; 0 if another rollout made the offer. For an agent that reports no
/// status, it is the last change of its record.
pub fn converged_ms(row: &Row, rollout: &str) -> u64 {
    let ours = row.delivery.as_ref().filter(|d| *d.rollout == *rollout);
    ours.map_or(0, |delivery| match delivery.converged_ms {
        0 => row.last_seen_ms.max(delivery.offered_ms),
        noted => noted,
    })
}

impl Basis {
    /// Snapshots that differ only in their epoch count as the same.
    /// Comparing many families costs more than counting a few `members` again.
    fn is(&self, other: &Basis, members: usize) -> bool {
        (self.state, self.failures_since, self.builds_told)
            == (other.state, other.failures_since, other.builds_told)
            && (Arc::ptr_eq(&self.snapshot, &other.snapshot)
                || self.snapshot.families.len() <= members.max(16)
                    && self.snapshot.is_equivalent(&other.snapshot))
    }
}

impl Entry {
    fn unknown(slot: u32) -> Entry {
        Entry {
            buckets: (Bucket::Waiting, Bucket::Waiting),
            slot,
            healthy: true,
            running: false,
            restart_loop: false,
            counted: true,
            catching_up: false,
            changes_with_time: false,
            quiet: false,
            converged_ms: 0,
            fresh_until_ms: 0,
        }
    }

    fn of(row: Option<&Row>, member: &Member, slot: u32, scan: &mut StatusScan<'_>) -> Entry {
        let Some(row) = row else {
            return Entry {
                buckets: (Bucket::Deleted, Bucket::Deleted),
                counted: member.is_counted(None),
                ..Entry::unknown(slot)
            };
        };
        let ours = row.delivery.as_deref();
        let ours = ours.filter(|d| *d.rollout == *scan.rollout.id);
        let restart_loop = ours.is_some_and(|d| d.loops_until_ms > scan.now_ms);
        let unhealthy_ms = scan.now_ms.saturating_sub(row.health_since_ms);
        let may_fail = !row.healthy && unhealthy_ms < UNHEALTHY_AFTER_MS.max(scan.stopping_for_ms);
        let may_drift = row.delivery.as_ref().is_some_and(|d| {
            let offered_ms = scan.now_ms.saturating_sub(d.offered_ms);
            d.effective == Match::No && offered_ms < DRIFTED_AFTER_MS
        });
        let judged = scan.member(row, member);
        let buckets = buckets(&judged);
        let running = buckets.0 == Bucket::Applying && judged.is_running();
        let is_new = match buckets.0 {
            Bucket::PendingPickup | Bucket::Applying => !running,
            Bucket::Soaking => !row.has_converged(),
            _ => false,
        };
        Entry {
            restart_loop,
            changes_with_time: restart_loop || may_fail || may_drift || row.leftover().is_some(),
            buckets,
            counted: member.is_counted(Some(row)),
            catching_up: is_new && member.succession.as_ref().is_some_and(|s| s.proven),
            slot,
            healthy: row.healthy,
            running,
            quiet: is_quiet(row),
            converged_ms: converged_ms(row, &scan.rollout.id),
            fresh_until_ms: 0,
        }
    }

    fn bucket(&self, now_ms: u64) -> Bucket {
        match self.fresh_until_ms > now_ms {
            true => self.buckets.0,
            false => self.buckets.1,
        }
    }

    /// Whether the status depends on a check-in that the cache does not know of.
    fn is_due(&self, now_ms: u64) -> bool {
        self.buckets.0 != self.buckets.1 && self.fresh_until_ms <= now_ms
    }
}
