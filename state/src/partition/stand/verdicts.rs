//! What was found of each member of an open rollout, kept from one look of the controller to the next.
//!
//! A verdict rests on the member's line, its agent's record, the program and the rollout's state. While none of these has
//! changed it holds, but for what time alone decides: a broken agent fails after a while, and who has converged has to be
//! heard again and again. So a look at a million members of whom a few thousand have changed costs little more than
//! going through the list. Where all have to be found anew, as after the opening of a wave, the controller does so in
//! several looks, and decides nothing before the last of them. What is kept can be lost at any instant.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::bucket::{Bucket, Counts, DRIFTED_AFTER_MS, UNHEALTHY_AFTER_MS, buckets};
use fleet::churn::Turnover;
use fleet::desired_state::{Epoch, Snapshot};
use fleet::rollout::Signs;
use proto::store::{self, Match, RolloutState};
use proto::uid::Uid;

use super::Stand;
use crate::control::failures_since;
use crate::inventory::{Columns, List, Member, Row};
use crate::partition::is_quiet;
use crate::rising::Rising;

/// Of one rollout's list, in its order.
#[derive(Default)]
pub struct Verdicts {
    basis: Option<Basis>,
    /// Moment of the index up to which all changes are in.
    moment: u64,
    verdicts: Vec<Verdict>,
    /// Those before it rest on what is so now, the others on what was.
    anew: usize,
    /// How often what they rest on has changed before all were found anew.
    overtaken: u32,
    /// By role and wave.
    lanes: BTreeMap<(u32, u32), u32>,
    /// Of the look that was the last.
    now_ms: u64,
}

/// Of how many members one look of the controller finds anew where they stand, over all partitions, once what all of them
/// rest on has changed.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub struct Pace {
    each: usize,
    left: usize,
}

/// What all verdicts rest on.
struct Basis {
    snapshot: Arc<Snapshot>,
    state: RolloutState,
    failures_since: Epoch,
    /// What builds have is known only when their component list was read.
    builds_told: u64,
}

/// Of one member.
#[derive(Clone, Copy)]
struct Verdict {
    /// Where it stands if it was heard lately, and if not.
    buckets: (Bucket, Bucket),
    lane: u32,
    healthy: bool,
    restart_loop: bool,
    /// See [`Member::is_counted`].
    counted: bool,
    /// See [`Turnover::catching_up`].
    catching_up: bool,
    /// Time alone changes it.
    restless: bool,
    /// While its connection stands, its silence says nothing.
    quiet: bool,
    /// It was heard lately until then, on the monotonic clock.
    fresh_until_ms: u64,
    converged_ms: u64,
}

// === impl Verdicts ===

impl Verdicts {
    /// Finds anew what has changed. Answers of whom it has to be known when they were heard, in rising order. Where
    /// everything has to be found anew, as many members are as the pace has left, and each time that it has to be once
    /// more before that is done, twice as many, whether it has any left or not: a program that changes all the time is
    /// caught up with in every partition. `now_ms`: monotonic, and wall clock.
    pub fn look(
        &mut self,
        columns: &Columns,
        rollout: &store::Rollout,
        snapshot: &Arc<Snapshot>,
        now_ms: (u64, u64),
        fresh_for_ms: u64,
        pace: &mut Pace,
    ) -> Vec<Uid> {
        let (now_ms, wall_ms) = now_ms;
        self.now_ms = now_ms;
        let Some(list) = columns.lists.get(&rollout.id) else {
            *self = Verdicts::default();
            return vec![];
        };
        let basis = Basis {
            snapshot: Arc::clone(snapshot),
            state: rollout.state(),
            failures_since: failures_since(rollout),
            builds_told: columns.builds_told,
        };
        let is_other = !self.basis.as_ref().is_some_and(|before| before.is(&basis));
        self.basis = Some(basis);
        if self.verdicts.len() != list.len() && !self.make_room(list) {
            self.lanes.clear();
            self.verdicts.clear();
            for (_, member) in list.iter() {
                let lane = self.lane(member);
                self.verdicts.push(Verdict::unseen(lane));
            }
            (self.anew, self.overtaken) = (0, 0);
        } else if is_other {
            self.overtaken = if self.is_whole() {
                0
            } else {
                self.overtaken + 1
            };
            self.anew = 0;
        }
        let found = self.anew;
        let share = pace.share(self.overtaken);
        self.anew = found.saturating_add(share).min(list.len());
        let anew = found..self.anew;
        pace.left = pace.left.saturating_sub(anew.len());
        let mut stand = Stand::of(rollout, snapshot, wall_ms, fresh_for_ms);
        let mut rows = Rising::of(&columns.rows);
        let mut due = Vec::new();
        for (at, (uid, member, changed)) in list.with_changes().enumerate() {
            if changed > self.moment || self.verdicts[at].restless || anew.contains(&at) {
                let lane = self.lane(member);
                self.verdicts[at] = Verdict::of(rows.find(uid), member, lane, &mut stand);
            }
            if self.verdicts[at].is_due(now_ms) {
                due.push(*uid);
            }
        }
        self.moment = columns.moment;
        due
    }

    /// Keeps the verdicts of a list that has only grown, so that one successor does not cost a scan of all members.
    fn make_room(&mut self, list: &List) -> bool {
        let old = list.added_after(self.moment).filter(|added| !added).count();
        if old == 0 || old != self.verdicts.len() || !self.is_whole() {
            return false;
        }
        let mut kept = std::mem::take(&mut self.verdicts).into_iter();
        let verdicts = list
            .added_after(self.moment)
            .filter_map(|added| match added {
                true => Some(Verdict::unseen(0)),
                false => kept.next(),
            });
        self.verdicts = verdicts.collect();
        self.anew = list.len();
        true
    }

    /// Do all rest on what is so now?
    pub fn is_whole(&self) -> bool {
        self.anew == self.verdicts.len()
    }

    fn lane(&mut self, member: &Member) -> u32 {
        let lanes = u32::try_from(self.lanes.len()).unwrap_or(u32::MAX);
        *self
            .lanes
            .entry((member.role, member.wave))
            .or_insert(lanes)
    }

    /// When those that were asked for were heard, and whether their connections are open. Heard within this limit is
    /// lately.
    pub fn heard(&mut self, heard: &[(u64, bool)], limit_ms: u64) {
        let now_ms = self.now_ms;
        let due = self.verdicts.iter_mut().filter(|v| v.is_due(now_ms));
        for (verdict, (at, open)) in due.zip(heard) {
            verdict.fresh_until_ms = at + limit_ms;
            if verdict.fresh_until_ms <= now_ms && *open && verdict.quiet {
                verdict.fresh_until_ms = now_ms + 1;
            }
        }
    }

    /// The counted members in uid order, each with its bucket and [`converged_ms`]. None: a list has changed since the
    /// last look.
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
            .zip(&self.verdicts)
            .filter(|(_, verdict)| verdict.counted);
        Some(members.map(|((uid, member), verdict)| {
            (
                *uid,
                member,
                verdict.bucket(self.now_ms),
                verdict.converged_ms,
            )
        }))
    }

    /// By role index and wave.
    pub fn count(&self) -> BTreeMap<(u32, u32), (Counts, Signs)> {
        let mut counted = vec![(Counts::default(), Signs::default()); self.lanes.len()];
        for verdict in self.verdicts.iter().filter(|verdict| verdict.counted) {
            let Some((counts, signs)) = counted.get_mut(verdict.lane as usize) else {
                continue;
            };
            let bucket = verdict.bucket(self.now_ms);
            counts.add(bucket);
            signs.add(bucket, verdict.healthy, verdict.restart_loop);
        }
        let of = |(wave, lane): (&(u32, u32), &u32)| (*wave, counted[*lane as usize]);
        self.lanes.iter().map(of).collect()
    }

    /// Entries of the list, those of replaced members included.
    pub fn listed(&self) -> u64 {
        self.verdicts.len() as u64
    }

    /// By role index and wave.
    pub fn turnover(&self) -> BTreeMap<(u32, u32), Turnover> {
        let mut lanes = vec![Turnover::default(); self.lanes.len()];
        for verdict in &self.verdicts {
            let (turnover, (fresh, _)) = (&mut lanes[verdict.lane as usize], verdict.buckets);
            let is_done = matches!(fresh, Bucket::Converged | Bucket::Returned);
            turnover.overdue += u64::from(is_done && verdict.is_due(self.now_ms));
            turnover.catching_up += u64::from(verdict.catching_up);
            turnover.departed += u64::from(!verdict.counted || fresh == Bucket::Left);
        }
        self.lanes
            .iter()
            .map(|(wave, lane)| (*wave, lanes[*lane as usize]))
            .collect()
    }
}

impl Pace {
    /// So many in one look.
    pub fn of(each: usize) -> Self {
        Pace { each, left: each }
    }

    /// All at once: for a person, who wants to know all.
    pub fn whole() -> Self {
        Pace::of(usize::MAX)
    }

    fn share(&self, overtaken: u32) -> usize {
        match overtaken {
            0 => self.left,
            times => self.each.saturating_mul(1 << times.min(30)),
        }
    }
}

/// When a converged member came to run what this rollout sent it; 0 = another one had sent it before. Where that was not
/// noted, since it cannot say that it applied it, the last change of its record is.
pub fn converged_ms(row: &Row, rollout: &str) -> u64 {
    let ours = row.delivery.as_ref().filter(|d| *d.rollout == *rollout);
    ours.map_or(0, |delivery| match delivery.converged_ms {
        0 => row.last_seen_ms.max(delivery.offered_ms),
        noted => noted,
    })
}

impl Basis {
    /// Another program that decides the same is the same.
    fn is(&self, other: &Basis) -> bool {
        (self.state, self.failures_since, self.builds_told)
            == (other.state, other.failures_since, other.builds_told)
            && (Arc::ptr_eq(&self.snapshot, &other.snapshot)
                || self.snapshot.is_equivalent(&other.snapshot))
    }
}

impl Verdict {
    /// Of a member that was not looked at yet.
    fn unseen(lane: u32) -> Verdict {
        Verdict {
            buckets: (Bucket::Waiting, Bucket::Waiting),
            lane,
            healthy: true,
            restart_loop: false,
            counted: true,
            catching_up: false,
            restless: false,
            quiet: false,
            converged_ms: 0,
            fresh_until_ms: 0,
        }
    }

    fn of(row: Option<&Row>, member: &Member, lane: u32, stand: &mut Stand<'_>) -> Verdict {
        let Some(row) = row else {
            return Verdict {
                buckets: (Bucket::Deleted, Bucket::Deleted),
                counted: member.is_counted(None),
                ..Verdict::unseen(lane)
            };
        };
        let ours = row.delivery.as_deref();
        let ours = ours.filter(|d| *d.rollout == *stand.rollout.id);
        let restart_loop = ours.is_some_and(|d| d.loops_until_ms > stand.now_ms);
        let sick_ms = stand.now_ms.saturating_sub(row.health_since_ms);
        let sickens = !row.healthy && sick_ms < UNHEALTHY_AFTER_MS.max(stand.stopping_for_ms);
        let drifts = row.delivery.as_ref().is_some_and(|d| {
            let offered_ms = stand.now_ms.saturating_sub(d.offered_ms);
            d.effective == Match::No && offered_ms < DRIFTED_AFTER_MS
        });
        let buckets = buckets(&stand.sighting(row, member));
        let is_new = match buckets.0 {
            Bucket::PendingPickup | Bucket::Applying => true,
            Bucket::Soaking => !row.has_converged(),
            _ => false,
        };
        Verdict {
            restart_loop,
            restless: restart_loop || sickens || drifts,
            buckets,
            counted: member.is_counted(Some(row)),
            catching_up: is_new && member.succession.as_ref().is_some_and(|s| s.proven),
            lane,
            healthy: row.healthy,
            quiet: is_quiet(row),
            converged_ms: converged_ms(row, &stand.rollout.id),
            fresh_until_ms: 0,
        }
    }

    fn bucket(&self, now_ms: u64) -> Bucket {
        match self.fresh_until_ms > now_ms {
            true => self.buckets.0,
            false => self.buckets.1,
        }
    }

    /// Does it have to be known when the agent was heard?
    fn is_due(&self, now_ms: u64) -> bool {
        self.buckets.0 != self.buckets.1 && self.fresh_until_ms <= now_ms
    }
}
