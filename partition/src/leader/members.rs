//! A partition's part of a rollout: who could be a member, the stored list, and where each member stands.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::bucket::{Bucket, Counts};
use fleet::churn::Turnover;
use fleet::collector::Need;
use fleet::desired_state::{
    Condition, Deliveries, Epoch, RevisionNumber, Snapshot, SnapshotRole, matching,
};
use fleet::digest::Digest;
use fleet::governance::pin;
use fleet::membership::enlist::{Applicant, LeftOut, enlist};
use fleet::offer::{Failure, State};
use fleet::rollout::Signs;
use fleet::waves;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link, Member, MemberChunk};
use proto::uid::Uid;
use state::Rising;
use state::bridge;
use state::partition::assignment::came_from;
use state::partition::keeps_row_in_rollout;
use state::partition::stand::Stand;
use state::partition::stand::verdicts::{Pace, Verdicts, converged_ms};

use super::{Partition, desired_of};
use crate::control::{bridge_resources, failures_since, rollout_state, snapshot_roles};
use crate::ledger::{ProposeError, delete_any, entry, now_ms, put_any, table};
use state::inventory::{Build, Columns, List, Row, chunk};

/// Members in one chunk: about 400 KiB.
pub(super) const CHUNK: usize = 10_000;

/// An agent as a rollout's preview and preparation see it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Candidate {
    /// Identity.
    pub uid: Uid,
    /// Index of its role in the revision; none: left out.
    pub role: Option<u32>,
    /// Position of its row in [`fleet::desired_state::Rows::all`], if its role uses variables.
    #[serde(default)]
    pub row: Option<u32>,
    /// Why it is left out.
    pub left_out: Option<String>,
    /// The role that it would have if it were not left or lost.
    pub absent_from: Option<u32>,
    /// Family, role and revision of the config that it is about to run, if it has only just joined.
    pub joining: Option<(String, String, u64)>,
    /// The components that its build lacks and the config of its role needs; none: it has all, or nobody has looked.
    pub lacks: Option<String>,
    /// Roles it matches, if more than one.
    pub conflict: Option<Vec<String>>,
    /// Its delivery does not change.
    pub unchanged: bool,
    /// Connected now.
    pub reachable: bool,
    /// Healthy now, and it has not failed with what its role gets.
    pub sound: bool,
    /// It has failed with what its role gets, and is not offered it again.
    pub refuses: bool,
    /// Version, OS, architecture.
    pub stratum: String,
    /// What it runs by its last authorised offer: hash as bytes, family, role, revision, rollout; none: nothing.
    pub delivery: Option<store::Delivery>,
    /// It said that it applied that.
    pub applied: bool,
    /// What it reports to run contradicts that.
    pub drifted: bool,
    /// As in [`Row::effective`].
    #[serde(with = "state::wire")]
    pub effective: Arc<str>,
    /// Its component list; none: it names none.
    #[serde(skip)]
    pub build: Option<Arc<Build>>,
    /// Owned by this family now.
    pub owned: bool,
    /// A rollout that is continued has brought it through its wave.
    pub ahead: bool,
    /// A pin holds it at another revision: a member, and nobody's canary.
    pub pinned: bool,
    /// Family and role that it would be taken from: another family's, or another role's of this one.
    pub taken_from: Option<(String, String)>,
    /// `None` if its role names no collector version.
    #[serde(default)]
    pub need: Option<Need>,
    /// What it runs now comes with a package for its platform, which a rollback can offer.
    #[serde(default)]
    pub has_earlier_package: bool,
}

/// A partition's part of a rollout's counts.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Counted {
    /// By role index and wave.
    pub waves: BTreeMap<(u32, u32), (Counts, Signs)>,
    /// By role index and wave.
    pub turnover: BTreeMap<(u32, u32), Turnover>,
    /// Entries of the list, those of replaced members included.
    pub listed: u64,
}

/// A member and its bucket.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct MemberView {
    /// Who.
    pub uid: Uid,
    /// Index into the revision's roles.
    pub role: u32,
    /// Index from 0.
    pub wave: u32,
    /// Where it stands.
    pub bucket: Bucket,
    /// The error that explains a failure; empty otherwise.
    pub error: String,
}

// === impl Partition ===

impl Partition {
    /// Every agent that a revision of this family touches in some way: its roles match it, or the family owns it.
    pub fn candidates(
        &self,
        family: &str,
        precedence: i64,
        revision: &store::Revision,
        among: impl Fn(&Columns, &Row) -> bool,
    ) -> Vec<Candidate> {
        let mut snapshot = self.snapshot();
        // The program does not have this revision yet.
        for (hash, keys) in bridge_resources(revision) {
            Arc::make_mut(&mut snapshot).resources.insert(hash, keys);
        }
        let snapshot_roles = snapshot_roles(revision);
        let broken_since = {
            let documents = self.control.read();
            let stored = documents.families.get(family);
            let last = stored.and_then(|f| documents.rollouts.get(&f.value.rollout));
            let open = last.filter(|last| !rollout_state(last.value.state()).is_final());
            open.map(|open| failures_since(&open.value))
        };
        let concerned = self.concerned(family, &snapshot_roles);
        let columns = self.index.read();
        let rows = concerned.rows(&columns).map(|(_, row)| row);
        let live = rows.filter(|row| !row.alias && among(&columns, row));
        // A completed one is not named any more.
        let last = snapshot.family(family).and_then(|f| f.rollout.as_ref());
        let last = |row: &Row| {
            let mut lists = columns.lists_with_absent(&last?.id);
            Some((
                last?.opened,
                lists.find(|list| list.get(&row.uid).is_some())?,
            ))
        };
        let of = (family, precedence);
        let candidate = |row| {
            candidate(
                row,
                &snapshot,
                of,
                &snapshot_roles,
                (last(row), broken_since),
            )
        };
        live.filter_map(candidate).collect()
    }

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

    /// Where every member stands, in uid order.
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

    /// Members that run what this rollout sent them, with when they came to; and how many have to, and do not.
    pub fn converged(&self, rollout: &store::Rollout) -> (Vec<(u64, Uid)>, u64) {
        let mut converged = Vec::new();
        let mut open = 0;
        self.each_verdict(rollout, |uid, _, bucket, at_ms| match bucket {
            Bucket::Converged => converged.push((at_ms, uid)),
            // Who has left or was deleted is out of the denominator.
            Bucket::Unchanged | Bucket::Left | Bucket::Deleted => {}
            _ => open += 1,
        });
        (converged, open)
    }

    /// Agents that joined since this rollout's lists were made: outside of its figures.
    pub fn late(&self, rollout: &str) -> u64 {
        let snapshot = self.snapshot();
        let Some((family, _)) = snapshot.rollout(rollout) else {
            return 0;
        };
        let concerned = self.concerned(&family.name, family.revisions.values().flatten());
        let columns = self.index.read();
        let absent = columns.absent.get(rollout).into_iter().flat_map(List::iter);
        let absent = absent.filter_map(|(uid, _)| columns.rows.get(uid));
        let returned = absent.filter(|row| row.link == Link::Connected).count();
        let mut lists: Vec<_> = columns.lists_with_absent(rollout).map(List::walk).collect();
        // Members are passed over by their uid, without reading their rows.
        let is_late = |(uid, row): &(&Uid, &Row)| {
            lists.iter_mut().all(|list| list.find(uid).is_none())
                && !row.alias && row.link == Link::Connected
                && desired_of(row, None, &snapshot).conditions.iter().any(
                    |condition| matches!(condition, Condition::Late { rollout: id } if id == rollout),
                )
        };
        (returned + concerned.rows(&columns).filter(is_late).count()) as u64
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
        let mut stand = Stand::of(rollout, &snapshot, now_ms(), self.silent_after_ms());
        let columns = self.index.read();
        let Some(list) = columns.lists.get(&rollout.id) else {
            return;
        };
        let mut rows = Rising::of(&columns.rows);
        let mut silent = silent.iter().peekable();
        for (uid, member) in list.iter() {
            let row = rows.find(uid);
            while silent.next_if(|other| *other < uid).is_some() {}
            let is_fresh = || silent.peek().is_none_or(|other| *other != uid);
            let bucket = row.map_or(Bucket::Deleted, |row| stand.bucket(row, member, is_fresh));
            visit(*uid, member, row, bucket);
        }
    }

    /// Counts and signs by role index and wave. `pace`: of how many members it may be found anew where they stand, if it
    /// has to be of all. True: the counts are of now for all of them.
    pub fn count(&self, rollout: &store::Rollout, pace: &mut Pace) -> (Counted, bool) {
        self.with_verdicts(rollout, pace, |verdicts| {
            let counted = Counted {
                waves: verdicts.count(),
                turnover: verdicts.turnover(),
                listed: verdicts.listed(),
            };
            (counted, verdicts.is_whole())
        })
    }

    /// The members in the wanted buckets, in uid order.
    pub fn members_in(
        &self,
        rollout: &store::Rollout,
        wanted: impl Fn(Bucket) -> bool,
    ) -> Vec<Uid> {
        let mut members = Vec::new();
        self.each_verdict(rollout, |uid, _, bucket, _| {
            members.extend(wanted(bucket).then_some(uid))
        });
        members
    }

    /// The members that have failed, in uid order.
    pub fn failed(&self, rollout: &store::Rollout) -> Vec<MemberView> {
        let mut failed = Vec::new();
        self.each_verdict(rollout, |uid, member, bucket, _| {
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
            member.error = error_of(columns.rows.get(&member.uid), member.bucket);
        }
        failed
    }

    /// As [`Partition::each_member`], with when each converged in place of its row. It reads only the rows that changed.
    fn each_verdict(
        &self,
        rollout: &store::Rollout,
        mut visit: impl FnMut(Uid, &state::inventory::Member, Bucket, u64),
    ) {
        let visited = self.with_verdicts(rollout, &mut Pace::whole(), |verdicts| {
            let columns = self.index.read();
            for (uid, member, bucket, at_ms) in verdicts.members(&columns, &rollout.id)? {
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

    fn with_verdicts<T>(
        &self,
        rollout: &store::Rollout,
        pace: &mut Pace,
        read: impl FnOnce(&Verdicts) -> T,
    ) -> T {
        let snapshot = self.snapshot();
        let mut kept = self.verdicts();
        let (now_ms, limit_ms) = (self.monotonic_ms(), self.silent_after_ms());
        let columns = self.index.read();
        kept.retain(|id, _| columns.lists.contains_key(id));
        let verdicts = kept.entry(rollout.id.clone()).or_default();
        let due = verdicts.look(
            &columns,
            rollout,
            &snapshot,
            (now_ms, crate::ledger::now_ms()),
            limit_ms,
            pace,
        );
        drop(columns);
        let heard = self.core().heard_at(&due);
        verdicts.heard(&heard, limit_ms);
        read(verdicts)
    }
}

/// The error that explains a failure; empty for other buckets.
fn error_of(row: Option<&Row>, bucket: Bucket) -> String {
    match bucket {
        Bucket::Failed(Failure::Unhealthy) | Bucket::WasUnhealthy => {
            row.map(|row| row.health_error.to_string())
        }
        Bucket::Failed(_) => {
            let delivery = row.and_then(|row| row.delivery.as_deref());
            delivery.map(|d| d.error.to_string())
        }
        _ => None,
    }
    .unwrap_or_default()
}

/// An agent for a rollout of this family, whose target gives it the precedence. `last`: the list of its last rollout, and
/// the program that opened it. `broken_since`: if that is open, and would be replaced, from which program on what it has
/// broken counts, as in [`fleet::bucket::Sighting::since`].
fn candidate(
    row: &Row,
    snapshot: &Snapshot,
    (family, precedence): (&str, i64),
    roles: &[SnapshotRole],
    (last, broken_since): (Option<(Epoch, &List)>, Option<Epoch>),
) -> Option<Candidate> {
    let names = matching(roles, row);
    let owned = row.owner().is_some_and(|(owner, _)| owner == family);
    if names.is_empty() && !owned {
        return None;
    }
    let delivery = row.delivery.as_deref();
    let mut candidate = Candidate {
        uid: row.uid,
        role: None,
        row: None,
        left_out: None,
        absent_from: None,
        joining: joining(row, snapshot),
        lacks: None,
        conflict: None,
        unchanged: false,
        reachable: row.link == Link::Connected,
        sound: row.healthy,
        refuses: false,
        stratum: row.stratum(),
        delivery: delivery.map(|d| store::Delivery {
            hash: d.hash.as_bytes().to_vec(),
            family: d.family.to_string(),
            role: d.role.to_string(),
            revision: d.revision,
            rollout: d.rollout.to_string(),
            ..store::Delivery::default()
        }),
        applied: delivery.is_some_and(|d| d.state == State::Applied),
        drifted: delivery.is_some_and(|d| d.effective == store::Match::No),
        effective: row.effective.clone(),
        build: row.build.clone(),
        owned,
        ahead: false,
        pinned: false,
        taken_from: None,
        need: None,
        has_earlier_package: delivery.is_some_and(|d| {
            let collector = snapshot
                .family(&d.family)
                .and_then(|it| it.collector_of(d.hash));
            collector.is_some_and(|it| it.package_for(row).is_some())
        }),
    };
    let target = roles.iter().find(|role| names == [role.name.as_str()]);
    let obstacle = target.and_then(|role| bridge::unfit(row, snapshot, family, role));
    let applicant = Applicant {
        owner: row.owner(),
        granted: row.ownership().granted,
        roles: names,
        claims: snapshot.claims(row),
        duplicate: row.duplicate,
        many_collectors: obstacle.is_some(),
        accepts: row.can(AgentCapabilities::AcceptsRemoteConfig),
        stopped: row.stopped,
    };
    match enlist(family, precedence, &applicant, snapshot) {
        Err(why) => {
            let obstacle = obstacle.filter(|_| why == LeftOut::ManyCollectors);
            candidate.left_out =
                Some(obstacle.map_or_else(|| why.to_string(), |it| it.to_string()));
            if let LeftOut::Ambiguous(roles) = why {
                candidate.conflict = Some(roles);
            }
        }
        Ok(listed) => {
            let at = roles.iter().position(|role| role.name == listed.role)?;
            let target = match delivery_in(row, snapshot, family, &roles[at]) {
                Ok((target, position)) => {
                    candidate.row = position;
                    target
                }
                Err(why) => {
                    candidate.left_out = Some(why.to_string());
                    return Some(candidate);
                }
            };
            candidate.role = u32::try_from(at).ok();
            candidate.need = roles[at].need(row, row.accepts_packages());
            let collector = roles[at]
                .collector
                .as_ref()
                .filter(|_| candidate.need == Some(Need::Package));
            let package = collector.and_then(|it| Some(it.package_for(row)?.id()));
            candidate.refuses = package
                .into_iter()
                .chain([target])
                .any(|hash| row.refusal(hash).is_some());
            candidate.sound &= !candidate.refuses;
            let taken_from = came_from(row, last).or(listed.taken_from);
            let runs = delivery.is_some_and(|d| d.hash == target && d.state == State::Applied);
            // Nobody gets over those that it has made sick by bringing the same once more: they are judged there, too.
            let is_broken = |d: &state::inventory::Delivery| {
                let ours = broken_since.is_some_and(|since| d.unanswered >= since);
                ours && d.was_healthy && !row.healthy
            };
            // It has what was taken back from others, and is given back what it had first.
            let is_undone = |d: &state::inventory::Delivery| {
                let family = snapshot.family(family);
                family.is_some_and(|f| {
                    f.rolled_back(&d.rollout, RevisionNumber::stored(d.revision))
                        .is_some()
                })
            };
            let is_settled = |d| !is_broken(d) && !is_undone(d);
            candidate.unchanged = runs && taken_from.is_none() && delivery.is_none_or(is_settled);
            candidate.taken_from =
                taken_from.map(|(family, role)| (family.to_owned(), role.to_owned()));
            // Whoever has it now may have pinned it, too.
            let owner = row.owner().map_or(family, |(owner, _)| owner);
            let held = pin::of(&snapshot.pins, owner, row.uid.as_bytes(), row);
            // One that holds it where this leads to holds nothing up.
            let leads_there = held.is_some_and(|pin| {
                let family = snapshot.family(owner);
                let there = family.and_then(|f| f.role(pin.revision, &roles[at].name));
                there.is_some_and(|role| role.delivery_for(row) == Some(target))
            });
            candidate.pinned =
                row.owner().is_some() && held.is_some() && !leads_there && !candidate.unchanged;
        }
    }
    Some(candidate)
}

/// What a rollout to this role would deliver to the agent, with [`Candidate::row`].
fn delivery_in(
    row: &Row,
    snapshot: &Snapshot,
    family: &str,
    role: &SnapshotRole,
) -> Result<(Digest, Option<u32>), LeftOut> {
    let rows = match &role.delivery {
        Deliveries::One(hash) => return Ok((*hash, None)),
        Deliveries::ByRow(rows) => rows,
    };
    let by = || rows.by().to_owned();
    let at = rows.position(row).ok_or_else(|| LeftOut::NoRow(by()))?;
    match snapshot.family(family) {
        Some(family) if keeps_row_in_rollout(row, family, role) => Err(LeftOut::KeyChanged(by())),
        _ => Ok((rows.all()[at].1, u32::try_from(at).ok())),
    }
}

/// See [`Candidate::joining`]. Under churn some pod is always between its registration and its first config. Comparing
/// with what it runs in that moment would add a diff group to a preview.
fn joining(row: &Row, snapshot: &Snapshot) -> Option<(String, String, u64)> {
    let Some(delivery) = &row.delivery else {
        let desired = desired_of(row, None, snapshot);
        let (family, role) = desired.owner.filter(|_| desired.offerable)?;
        return Some((family, role, desired.revision?.0));
    };
    let in_flight = matches!(
        delivery.state,
        State::Offered | State::Applying | State::Withdrawn
    );
    let is_first = row.reported.is_none_or(|(hash, _)| hash == delivery.hash);
    (in_flight && is_first && delivery.rollout.is_empty()).then(|| {
        (
            delivery.family.to_string(),
            delivery.role.to_string(),
            delivery.revision,
        )
    })
}

impl Candidate {
    /// As the wave assignment takes it.
    pub fn for_waves(&self) -> waves::Candidate {
        waves::Candidate {
            uid: *self.uid.as_bytes(),
            stratum: self.stratum.clone(),
            reachable: self.reachable,
            sound: self.sound,
            ahead: self.ahead,
        }
    }
}

#[cfg(test)]
mod tests {
    use fleet::desired_state::{OwnerChange, RevisionNumber, SnapshotFamily};
    use fleet::selector::Selector;

    use super::*;
    use state::inventory::Interner;

    fn uid() -> Uid {
        Uid::from_wire(&[7; 16]).unwrap()
    }

    fn role_named(name: &str) -> SnapshotRole {
        SnapshotRole {
            name: name.into(),
            selector: Selector::parse("*").unwrap(),
            delivery: Digest::of("test", &[b"target"]).into(),
            baseline: Digest::of("test", &[b"baseline"]),
            needs: Arc::default(),
            collector: None,
        }
    }

    fn family(name: &str, stable: Option<u64>) -> SnapshotFamily {
        SnapshotFamily {
            name: name.into(),
            precedence: 1,
            approvals: Default::default(),
            stable: stable.map(RevisionNumber),
            revisions: BTreeMap::new(),
            owner_change: OwnerChange::Ask,
            rollout: None,
            rolled_back: vec![],
            unfinished: vec![],
        }
    }

    /// It runs the target by an offer for this owner, in this rollout.
    fn runs(owner: (&str, &str), rollout: &str) -> Row {
        let agent = store::Agent {
            capabilities: AgentCapabilities::AcceptsRemoteConfig as u64,
            delivery: Some(store::Delivery {
                hash: Digest::of("test", &[b"target"]).as_bytes().to_vec(),
                state: store::DeliveryState::Applied.into(),
                family: owner.0.into(),
                role: owner.1.into(),
                rollout: rollout.into(),
                ..store::Delivery::default()
            }),
            ..store::Agent::default()
        };
        Row::new(uid(), 1, &agent, &mut Interner::default())
    }

    /// As a rollout of family web sees it, whose last one has taken it from family db.
    fn seen(row: &Row, last: Option<(Epoch, &List)>) -> Candidate {
        seen_by(row, (last, None))
    }

    fn seen_by(row: &Row, last: (Option<(Epoch, &List)>, Option<Epoch>)) -> Candidate {
        let snapshot = Snapshot {
            epoch: Epoch(1),
            families: vec![
                family("web", Some(1)),
                family("db", Some(1)),
                family("new", None),
            ]
            .into(),
            pins: vec![],
            lapsed: vec![],
            resources: Default::default(),
        };
        candidate(row, &snapshot, ("web", 5), &[role_named("agent")], last).unwrap()
    }

    fn taken_from(candidate: &Candidate) -> Option<(&str, &str)> {
        let from = candidate.taken_from.as_ref();
        from.map(|(family, role)| (family.as_str(), role.as_str()))
    }

    #[test]
    fn who_changes_its_role_is_taken_from_the_one_that_it_had() {
        let same = seen(&runs(("web", "agent"), ""), None);
        assert_eq!((taken_from(&same), same.unchanged), (None, true));
        let other = seen(&runs(("web", "gateway"), ""), None);
        assert_eq!(taken_from(&other), Some(("web", "gateway")));
        assert!(other.owned && !other.unchanged);
    }

    #[test]
    fn who_has_become_sick_with_it_is_judged_by_a_rollout_that_brings_the_same_once_more() {
        let mut row = runs(("web", "agent"), "ro-1");
        row.healthy = false;
        let delivery = row.delivery.as_mut().unwrap();
        (delivery.was_healthy, delivery.unanswered) = (true, Epoch(7));
        let unchanged = |since| seen_by(&row, (None, since)).unchanged;
        assert!(!unchanged(Some(Epoch(7))));
        assert!(unchanged(None), "the rollout that made it so is over");
        assert!(unchanged(Some(Epoch(8))), "a person has accepted that");
    }

    #[test]
    fn who_could_not_be_given_back_is_left_out_by_name() {
        let left_out = seen(&runs(("new", "agent"), ""), None);
        assert_eq!(left_out.role, None);
        let why = left_out.left_out.unwrap();
        assert!(
            why.contains("owned by family new, which has no stable revision to give it back to"),
            "{why}"
        );
    }

    #[test]
    fn who_slept_through_a_rollback_is_still_owed_its_way_back() {
        let member = state::inventory::Member {
            role: 0,
            wave: 0,
            unchanged: false,
            taken_from: Some(Box::new(("db".into(), "agent".into()))),
            succession: None,
        };
        let mut last = List::default();
        last.insert(uid(), member, 1);
        let last = Some((Epoch(7), &last));
        let slept = seen(&runs(("web", "agent"), "ro-1"), last);
        assert_eq!(taken_from(&slept), Some(("db", "agent")));
        assert!(slept.owned && !slept.unchanged);
        // It has joined since, outside of any rollout.
        let joined = seen(&runs(("web", "agent"), ""), last);
        assert_eq!((taken_from(&joined), joined.unchanged), (None, true));
        // A person has said that it stays: before that list was made, and since.
        let said = |resolved| {
            let mut row = runs(("web", "agent"), "ro-1");
            row.resolved = resolved;
            row
        };
        assert_eq!(taken_from(&seen(&said(6), last)), Some(("db", "agent")));
        assert_eq!(taken_from(&seen(&said(7), last)), None);
    }
}
