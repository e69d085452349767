//! A partition's part of a rollout's member list, and the status of each member.

use std::collections::BTreeMap;

use fleet::bucket::{Bucket, Counts};
use fleet::churn::Turnover;
use fleet::desired_state::Condition;
use fleet::offer::Failure;
use fleet::rollout::HealthCounts;
use proto::store::{self, Link, Member, MemberChunk};
use proto::uid::Uid;
use state::inventory::{List, Row, chunk};
use state::partition::status::StatusScan;
use state::partition::status::cache::{MemberCache, Pace, converged_ms};

use super::{Partition, desired_of};
use crate::ledger::{ProposeError, delete_any, entry, now_ms, put_any, table};

/// The error of a collector that has crashed and recovered. Its agent's history has the details.
const CRASHED: &str = "the collector exited unexpectedly after it had applied the config";

/// Members in one chunk: about 400 KiB.
pub(super) const CHUNK: usize = 10_000;

/// A partition's part of a rollout's counts.
#[derive(Default, serde::Serialize, serde::Deserialize)]
pub struct MemberCounts {
    /// By role index and wave.
    pub waves: BTreeMap<(u32, u32), (Counts, HealthCounts)>,
    /// By role index and wave.
    pub turnover: BTreeMap<(u32, u32), Turnover>,
    /// Entries of the list, those of replaced members included.
    pub listed: u64,
}

/// A member and its bucket.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct MemberView {
    pub uid: Uid,
    /// Index into the revision's roles.
    pub role: u32,
    /// Index from 0.
    pub wave: u32,
    pub bucket: Bucket,
    /// The error that explains a failure; empty otherwise.
    pub error: String,
}

// === impl Partition ===

impl Partition {
    /// Stores this partition's list of a rollout. Idempotent: the same list replaces itself.
    pub async fn store_members(
        &self,
        rollout: &str,
        mut members: Vec<Member>,
    ) -> Result<(), ProposeError> {
        members.sort_by(|a, b| a.uid.cmp(&b.uid));
        for (i, part) in members.chunks(CHUNK).enumerate() {
            let list = MemberChunk {
                members: part.to_vec(),
            };
            let key = chunk(rollout, u32::try_from(i).unwrap_or(u32::MAX));
            self.ledger
                .propose(entry(vec![put_any(table::MEMBERS, key, &list)], vec![]))
                .await?;
        }
        Ok(())
    }

    /// Removes this partition's list of a rollout.
    pub async fn drop_members(&self, rollout: &str) -> Result<(), ProposeError> {
        let Some(chunks) = self.index.read().chunks.get(rollout).copied() else {
            return Ok(());
        };
        let keys = (0..chunks).map(|number| chunk(rollout, number));
        self.ledger
            .propose(entry(
                keys.map(|key| delete_any(table::MEMBERS, key)).collect(),
                vec![],
            ))
            .await
            .map(|_| ())
    }

    /// Agents that were absent when the rollout opened.
    pub fn absent(&self, rollout: &str) -> Vec<Uid> {
        let columns = self.index.read();
        let absent = columns.absent.get(rollout).into_iter().flat_map(List::iter);
        absent.map(|(uid, _)| *uid).collect()
    }

    /// Every member's status, in uid order.
    pub fn members(&self, rollout: &store::Rollout) -> Vec<MemberView> {
        let mut members = Vec::new();
        self.each_member(rollout, |uid, member, row, bucket| {
            members.push(MemberView {
                uid,
                role: member.role,
                wave: member.wave,
                bucket,
                error: error_of(row, bucket),
            });
        });
        members
    }

    /// The converged members, each with the time at which it converged, and how many others still have to.
    pub fn converged(&self, rollout: &store::Rollout) -> (Vec<(u64, Uid)>, u64) {
        let mut converged = Vec::new();
        let mut open = 0;
        self.each_cached(rollout, |uid, _, bucket, at_ms| match bucket {
            Bucket::Converged => converged.push((at_ms, uid)),
            // These are not in the denominator.
            Bucket::Unchanged | Bucket::Left | Bucket::Deleted => {}
            _ => open += 1,
        });
        (converged, open)
    }

    /// How many agents have joined or returned since the rollout opened. They are in no wave.
    pub fn late(&self, rollout: &str) -> u64 {
        let snapshot = self.snapshot();
        let Some((family, _)) = snapshot.rollout(rollout) else {
            return 0;
        };
        let concerned = self.concerned(&family.name, family.revisions.values().flatten());
        let columns = self.index.read();
        let absent = columns.absent.get(rollout).into_iter().flat_map(List::iter);
        let absent = absent.filter_map(|(uid, _)| columns.row(uid));
        let returned = absent.filter(|row| row.link == Link::Connected).count();
        let mut lists: Vec<_> = columns.lists_with_absent(rollout).map(List::walk).collect();
        // Members are skipped by their uid, without reading their rows.
        let is_late = |row: &&Row| {
            lists.iter_mut().all(|list| list.find(&row.uid).is_none())
                && row.link == Link::Connected
                && desired_of(row, None, &snapshot).conditions.iter().any(
                    |condition| matches!(condition, Condition::Late { rollout: id } if id == rollout),
                )
        };
        (returned + concerned.agents(&columns).filter(is_late).count()) as u64
    }

    /// Every member in uid order, with its row and its bucket. A rollout may have a million of them.
    fn each_member(
        &self,
        rollout: &store::Rollout,
        mut visit: impl FnMut(Uid, &state::inventory::Member, Option<&Row>, Bucket),
    ) {
        self.each_entry(rollout, |uid, member, row, bucket| {
            if member.is_counted(row) {
                visit(uid, member, row, bucket);
            }
        });
    }

    /// As [`Partition::each_member`], with the members that were replaced.
    pub(super) fn each_entry(
        &self,
        rollout: &store::Rollout,
        mut visit: impl FnMut(Uid, &state::inventory::Member, Option<&Row>, Bucket),
    ) {
        let snapshot = self.snapshot();
        let uids: Vec<Uid> = {
            let columns = self.index.read();
            let Some(list) = columns.lists.get(&rollout.id) else {
                return;
            };
            list.iter().map(|(uid, _)| *uid).collect()
        };
        let silent = self.silent(&uids);
        let mut scan = StatusScan::of(rollout, &snapshot, now_ms(), self.silent_after_ms());
        let columns = self.index.read();
        let Some(list) = columns.lists.get(&rollout.id) else {
            return;
        };
        let mut rows = columns.rising();
        let mut silent = silent.iter().peekable();
        for (uid, member) in list.iter() {
            let row = rows.find(uid);
            while silent.next_if(|other| *other < uid).is_some() {}
            let is_fresh = silent.peek().is_none_or(|other| *other != uid);
            let bucket = row.map_or(Bucket::Deleted, |row| scan.bucket(row, member, is_fresh));
            visit(*uid, member, row, bucket);
        }
    }

    /// The counts, and whether all of them are current. They are not while `pace` postpones some of the work.
    pub fn count(&self, rollout: &store::Rollout, pace: &mut Pace) -> (MemberCounts, bool) {
        self.with_cache(rollout, pace, |cache| {
            let counted = MemberCounts {
                waves: cache.count(),
                turnover: cache.turnover(),
                listed: cache.listed(),
            };
            (counted, cache.is_current())
        })
    }

    /// The members in the wanted buckets, in uid order.
    pub fn members_in(
        &self,
        rollout: &store::Rollout,
        wanted: impl Fn(Bucket) -> bool,
    ) -> Vec<Uid> {
        let mut members = Vec::new();
        self.each_cached(rollout, |uid, _, bucket, _| {
            members.extend(wanted(bucket).then_some(uid))
        });
        members
    }

    /// The members that have failed, in uid order.
    pub fn failed(&self, rollout: &store::Rollout) -> Vec<MemberView> {
        let mut failed = Vec::new();
        self.each_cached(rollout, |uid, member, bucket, _| {
            if matches!(bucket, Bucket::Failed(_)) {
                failed.push(MemberView {
                    uid,
                    role: member.role,
                    wave: member.wave,
                    bucket,
                    error: String::new(),
                });
            }
        });
        let columns = self.index.read();
        for member in &mut failed {
            member.error = error_of(columns.row(&member.uid), member.bucket);
        }
        failed
    }

    /// As [`Partition::each_member`], with when each converged in place of its row. It reads only the rows that changed.
    fn each_cached(
        &self,
        rollout: &store::Rollout,
        mut visit: impl FnMut(Uid, &state::inventory::Member, Bucket, u64),
    ) {
        let visited = self.with_cache(rollout, &mut Pace::unlimited(), |cache| {
            let columns = self.index.read();
            for (uid, member, bucket, at_ms) in cache.members(&columns, &rollout.id)? {
                visit(uid, member, bucket, at_ms);
            }
            Some(())
        });
        if visited.is_none() {
            self.each_member(rollout, |uid, member, row, bucket| {
                visit(
                    uid,
                    member,
                    bucket,
                    row.map_or(0, |row| converged_ms(row, &rollout.id)),
                );
            });
        }
    }

    fn with_cache<T>(
        &self,
        rollout: &store::Rollout,
        pace: &mut Pace,
        read: impl FnOnce(&MemberCache) -> T,
    ) -> T {
        let snapshot = self.snapshot();
        let mut kept = self.member_caches();
        let (now_ms, limit_ms) = (self.monotonic_ms(), self.silent_after_ms());
        let columns = self.index.read();
        if kept.len() > columns.lists.len() || !kept.contains_key(&rollout.id) {
            kept.retain(|id, _| columns.lists.contains_key(id));
        }
        let cache = kept.entry(rollout.id.clone()).or_default();
        let due = cache.refresh(
            &columns,
            rollout,
            &snapshot,
            (now_ms, crate::ledger::now_ms()),
            limit_ms,
            pace,
        );
        drop(columns);
        let last_seen = self.core().last_seen_at(&due);
        cache.set_last_seen(&last_seen, limit_ms);
        read(cache)
    }
}

/// The error that explains a failure; empty for other buckets.
fn error_of(row: Option<&Row>, bucket: Bucket) -> String {
    match bucket {
        Bucket::Failed(Failure::Unhealthy) | Bucket::WasUnhealthy => {
            row.map(|row| row.health_error.to_string())
        }
        Bucket::Failed(failure) => {
            let error = row.and_then(|row| Some(&*row.delivery.as_deref()?.error));
            match error {
                Some("") if failure == Failure::Crashed => Some(CRASHED.to_owned()),
                Some("") => row.and_then(Row::leftover).map(|it| it.text.clone()),
                error => error.map(str::to_owned),
            }
        }
        _ => None,
    }
    .unwrap_or_default()
}
