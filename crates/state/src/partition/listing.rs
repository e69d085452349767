//! Decides for rollout members during a scan of a partition. It resolves each wave once, and walks the member lists
//! beside the rows.

use std::collections::BTreeMap;

use fleet::desired_state::{
    Assignment, Desired, ResolvedAssignment, RoleMatch, Snapshot, SnapshotFamily, SnapshotRole,
    SnapshotRollout, Subject, desired_borrowed, desired_for_member,
};

use super::subject_of;
use crate::inventory::{Columns, Member, Question, Row, Walk};

/// A rollout of the snapshot, with the lookups that its members share.
pub struct Listing<'a> {
    snapshot: &'a Snapshot,
    rollout: &'a SnapshotRollout,
    /// Matches rows against the roles of the target.
    selectors: Question<'a>,
    /// By role and wave, filled on demand. `None` if the target has no such role.
    waves: BTreeMap<(u32, u32), Option<ResolvedAssignment<'a>>>,
}

/// Decides for a partition's agents in uid order.
pub struct DesiredScan<'a> {
    snapshot: &'a Snapshot,
    lists: Vec<(Listing<'a>, Walk<'a>)>,
    /// The current agent's entries, each with the index of its list.
    named: Vec<(usize, &'a Member)>,
    assignments: Vec<Assignment<'a>>,
}

// === impl Listing ===

impl<'a> Listing<'a> {
    /// `None` if the snapshot lacks the rollout.
    pub(super) fn of(snapshot: &'a Snapshot, id: &str) -> Option<Self> {
        let (family, rollout) = snapshot.rollout(id)?;
        Some(Listing {
            snapshot,
            rollout,
            selectors: Question::of(family.roles(rollout.to)),
            waves: BTreeMap::new(),
        })
    }

    /// The member as the rules see it, its wave, and what it should run.
    pub(super) fn decide<'m>(
        &mut self,
        row: &'m Row,
        member: &'m Member,
    ) -> (
        Subject<'m, Row>,
        Option<ResolvedAssignment<'a>>,
        Desired<&'m str>,
    )
    where
        'a: 'm,
    {
        let Listing {
            snapshot,
            selectors,
            ..
        } = *self;
        let assignment = self.assignment(member);
        let look_up = || ResolvedAssignment::of(snapshot, assignment.as_ref()?);
        let wave = self.waves.entry((member.role, member.wave));
        let assigned = *wave.or_insert_with(look_up);
        let fit = |_: &[SnapshotRole], _: &SnapshotRole| {
            RoleMatch::of(selectors.holds(row, member.role), || selectors.count(row))
        };
        let agent = subject_of(row, assignment);
        let desired = desired_for_member(&agent, assigned.as_ref(), snapshot, fit);
        (agent, assigned, desired)
    }

    /// How many roles of the target match; 0 if the member's own is not among them.
    pub(super) fn roles(&self, row: &Row, member: &Member) -> usize {
        match self.selectors.holds(row, member.role) {
            true => self.selectors.count(row),
            false => 0,
        }
    }

    fn assignment<'m>(&self, member: &'m Member) -> Option<Assignment<'m>>
    where
        'a: 'm,
    {
        let role = self.selectors.roles().get(member.role as usize)?;
        Some(Assignment {
            rollout: &self.rollout.id,
            role: &role.name,
            wave: member.wave,
            taken_from: member.taken_from.as_ref().map(|from| (&*from.0, &*from.1)),
        })
    }
}

// === impl Everybody ===

impl<'a> DesiredScan<'a> {
    pub(super) fn of(columns: &'a Columns, snapshot: &'a Snapshot) -> Self {
        let rollouts = snapshot.families.iter().flat_map(SnapshotFamily::rollouts);
        let list = |rollout: &SnapshotRollout| {
            let members = columns.lists.get(&rollout.id)?;
            Some((Listing::of(snapshot, &rollout.id)?, members.walk()))
        };
        DesiredScan {
            snapshot,
            lists: rollouts.filter_map(list).collect(),
            named: vec![],
            assignments: vec![],
        }
    }

    /// What an agent should run. Its uid must be greater than in the previous call.
    pub(super) fn desired(&mut self, row: &'a Row) -> Desired<&'a str> {
        self.named.clear();
        self.assignments.clear();
        for (at, (listing, members)) in self.lists.iter_mut().enumerate() {
            if let Some(member) = members.find(&row.uid)
                && let Some(assignment) = listing.assignment(member)
            {
                self.named.push((at, member));
                self.assignments.push(assignment);
            }
        }
        let counts = self
            .snapshot
            .effective_assignment(row.ownership(), &self.assignments);
        let is = |assignment: &Assignment<'_>| {
            counts.is_some_and(|counts| counts.rollout == assignment.rollout)
        };
        match self.assignments.iter().position(is) {
            Some(found) => {
                let (at, member) = self.named[found];
                self.lists[at].0.decide(row, member).2
            }
            None => desired_borrowed(&subject_of(row, None), self.snapshot),
        }
    }
}
