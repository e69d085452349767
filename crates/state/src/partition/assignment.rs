//! Finds an agent's assignment: its entry in the one member list that applies to it.

use fleet::desired_state::{Assignment, Epoch, Ownership, Snapshot};
use otelconfig::family::stop_delivery;
use proto::uid::Uid;

use crate::inventory::{Columns, List, Owner, Row};

/// An [`Assignment`] that outlives the lock on the member lists.
pub struct OwnedAssignment {
    rollout: String,
    role: String,
    wave: u32,
    taken_from: Option<(String, String)>,
}

/// The assignment that applies to the agent, among those in the snapshot's rollouts.
pub fn assignment_of<'a>(
    columns: &'a Columns,
    snapshot: &'a Snapshot,
    uid: Uid,
    ownership: Ownership<'_>,
) -> Option<Assignment<'a>> {
    snapshot.effective_assignment(ownership, &assignments_of(columns, snapshot, uid))
}

/// The agent's assignments in all of the snapshot's rollouts, whether their waves are open or not.
pub fn assignments_of<'a>(
    columns: &'a Columns,
    snapshot: &'a Snapshot,
    uid: Uid,
) -> Vec<Assignment<'a>> {
    let lists = columns.listed.get(&uid).into_iter().flatten();
    let assignments = lists.filter_map(|id| assignment_in(columns, snapshot, uid, id));
    assignments.collect()
}

/// `None` if the snapshot lacks the rollout or the agent is not a member.
fn assignment_in<'a>(
    columns: &'a Columns,
    snapshot: &'a Snapshot,
    uid: Uid,
    id: &str,
) -> Option<Assignment<'a>> {
    let (family, rollout) = snapshot.rollout(id)?;
    let member = columns.lists.get(id)?.get(&uid)?;
    let role = family.roles(rollout.to).get(member.role as usize)?;
    Some(Assignment {
        rollout: &rollout.id,
        role: &role.name,
        wave: member.wave,
        taken_from: member.taken_from.as_ref().map(|from| (&*from.0, &*from.1)),
    })
}

/// The owner from which the family's last, uncompleted rollout took the agent, and to which a rollback would return it.
/// `None` if the agent has since joined a family on its own, or an ownership override keeps it where it is.
pub fn came_from<'a>(row: &Row, last: Option<(Epoch, &'a List)>) -> Option<(&'a str, &'a str)> {
    let delivery = row.delivery.as_deref()?;
    let (opened, list) = last?;
    let here = |granted: &Owner| row.owner() == Some((&*granted.0, &*granted.1));
    let settled = row.granted.as_ref().is_none_or(here);
    if settled && row.resolved >= opened.0 && row.resolved != 0 {
        return None;
    }
    let taken_from = list.get(&row.uid)?.taken_from.as_ref()?;
    let taken_from = (&*taken_from.0, &*taken_from.1);
    let owes = !delivery.rollout.is_empty() || delivery.hash == stop_delivery();
    (owes && row.owner() != Some(taken_from)).then_some(taken_from)
}

impl OwnedAssignment {
    pub fn of(assignment: Assignment<'_>) -> Self {
        let owned = |(family, role): (&str, &str)| (family.to_owned(), role.to_owned());
        OwnedAssignment {
            rollout: assignment.rollout.to_owned(),
            role: assignment.role.to_owned(),
            wave: assignment.wave,
            taken_from: assignment.taken_from.map(owned),
        }
    }

    pub fn borrow(&self) -> Assignment<'_> {
        let taken_from = self.taken_from.as_ref();
        Assignment {
            rollout: &self.rollout,
            role: &self.role,
            wave: self.wave,
            taken_from: taken_from.map(|(family, role)| (family.as_str(), role.as_str())),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use fleet::desired_state::{
        Epoch, OwnerChange, RevisionNumber, SnapshotFamily, SnapshotRole, SnapshotRollout,
    };
    use primitives::digest::Digest;
    use primitives::selector::Selector;
    use prost::Message;
    use proto::store;

    use super::*;
    use crate::inventory::{Index, chunk};
    use crate::ledger::{Mirror, table};

    fn uid() -> Uid {
        Uid::from_wire(&[7; 16]).unwrap()
    }

    /// A family with a rollout that has `open` waves open.
    fn family(name: &str, precedence: i64, rollout: &str, open: u32) -> SnapshotFamily {
        let role = SnapshotRole {
            name: "agent".into(),
            selector: Selector::parse("*").unwrap(),
            delivery: Digest::of("test", &[name.as_bytes()]).into(),
            baseline: Digest::of("test", &[b"baseline"]),
            needs: std::sync::Arc::default(),
            collector: None,
        };
        SnapshotFamily {
            beside: vec![],
            name: name.into(),
            precedence,
            approvals: Default::default(),
            stable: None,
            revisions: BTreeMap::from([(RevisionNumber(1), vec![role])]),
            owner_change: OwnerChange::Ask,
            rollout: Some(SnapshotRollout {
                restarts: false,
                id: rollout.into(),
                from: None,
                rollback_target: None,
                to: RevisionNumber(1),
                running: true,
                open_waves: BTreeMap::from([("agent".into(), open)]),
                rollback: None,
                passed: false,
                done: [].into(),
                in_use: [].into(),
                kept: [].into(),
                opened: Epoch(1),
                since: Epoch(1),
                back: false,
                replaced: vec![],
                rolls_back: false,
                ended: false,
                masks: false,
            }),
            returns: Default::default(),
            tokens: Default::default(),
            rolled_back: vec![],
            unfinished: vec![],
        }
    }

    fn snapshot(open: u32) -> Snapshot {
        Snapshot {
            epoch: Epoch(1),
            families: vec![family("web", 2, "ro-2", open), family("db", 1, "ro-1", 1)].into(),
            pins: vec![],
            lapsed: vec![],
            resources: Default::default(),
        }
    }

    /// The agent is a member of its owner's rollout, of a newer one that takes it over, and of one that the snapshot
    /// lacks.
    fn listed() -> Index {
        let index = Index::default();
        let mut mirror = index.mirror();
        for (rollout, taken_from) in [("ro-1", None), ("ro-2", Some("db")), ("ro-3", None)] {
            let taken_from = taken_from.map(|family: &str| store::Owner {
                family: family.into(),
                role: "agent".into(),
            });
            let member = store::Member {
                uid: uid().as_bytes().to_vec(),
                taken_from,
                ..store::Member::default()
            };
            let list = store::MemberChunk {
                members: vec![member],
            };
            mirror.put(table::MEMBERS, &chunk(rollout, 0), 1, &list.encode_to_vec());
        }
        mirror.publish();
        index
    }

    #[test]
    fn the_owners_list_decides_until_the_wave_that_takes_the_agent_over_is_open() {
        let index = listed();
        let columns = index.read();
        let decides = |open, owner: Option<&str>| {
            let snapshot = snapshot(open);
            let ownership = Ownership {
                owner: owner.map(|family| (family, "agent")),
                ..Ownership::default()
            };
            assignment_of(&columns, &snapshot, uid(), ownership)
                .map(|assignment| assignment.rollout.to_owned())
        };
        assert_eq!(decides(0, Some("db")).as_deref(), Some("ro-1"));
        assert_eq!(decides(1, Some("db")).as_deref(), Some("ro-2"));
        assert_eq!(decides(1, Some("web")).as_deref(), Some("ro-2"));
        assert_eq!(decides(1, Some("gone")), None);
        let other = Uid::from_wire(&[8; 16]).unwrap();
        assert!(assignment_of(&columns, &snapshot(1), other, Ownership::default()).is_none());
    }

    #[test]
    fn an_agent_has_an_assignment_in_each_known_rollout_before_its_wave_opens() {
        let index = listed();
        let (columns, snapshot) = (index.read(), snapshot(0));
        let assignments = assignments_of(&columns, &snapshot, uid());
        let mut of: Vec<_> = assignments
            .iter()
            .map(|p| (p.rollout, p.taken_from))
            .collect();
        of.sort_unstable();
        assert_eq!(of, [("ro-1", None), ("ro-2", Some(("db", "agent")))]);
    }
}
