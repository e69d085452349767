//! Members of rollouts, for looks at every agent of a partition: what is the same for a wave is looked up once, lists are
//! walked beside the rows, and nothing is copied.

use std::collections::BTreeMap;

use fleet::desired_state::{
    Assignment, Desired, ResolvedAssignment, RoleMatch, Snapshot, SnapshotRole, SnapshotRollout,
    desired_borrowed, desired_for_member,
};

use super::subject_of;
use crate::inventory::{Columns, Member, Question, Row, Walk};

/// A rollout that the program names.
pub struct Listing<'a> {
    snapshot: &'a Snapshot,
    rollout: &'a SnapshotRollout,
    /// Which roles of its target match.
    asked: Question<'a>,
    /// By role and wave, as far as members were found there; none: the target has no such role.
    waves: BTreeMap<(u32, u32), Option<ResolvedAssignment<'a>>>,
}

/// Every agent of a partition, in rising order, with the lists that may decide for it.
pub struct Everybody<'a> {
    snapshot: &'a Snapshot,
    lists: Vec<(Listing<'a>, Walk<'a>)>,
    /// Where the lists name the agent at hand.
    named: Vec<Named<'a>>,
    assignments: Vec<Assignment<'a>>,
}

/// Index of a list, and the agent's line in it.
type Named<'a> = (usize, &'a Member);

// === impl Listing ===

impl<'a> Listing<'a> {
    /// None: the program does not name the rollout.
    pub(super) fn of(snapshot: &'a Snapshot, id: &str) -> Option<Self> {
        let (family, rollout) = snapshot.rollout(id)?;
        Some(Listing {
            snapshot,
            rollout,
            asked: Question::of(family.roles(rollout.to)),
            waves: BTreeMap::new(),
        })
    }

    /// What a member should run; and its place, unless the target has no such role.
    pub(super) fn desired<'m>(
        &mut self,
        row: &'m Row,
        member: &'m Member,
    ) -> (Option<ResolvedAssignment<'a>>, Desired<&'m str>)
    where
        'a: 'm,
    {
        let Listing {
            snapshot, asked, ..
        } = *self;
        let assignment = self.assignment(member);
        let look_up = || ResolvedAssignment::of(snapshot, assignment.as_ref()?);
        let wave = self.waves.entry((member.role, member.wave));
        let assigned = *wave.or_insert_with(look_up);
        let fit = |_: &[SnapshotRole], _: &SnapshotRole| {
            RoleMatch::of(asked.holds(row, member.role), || asked.count(row))
        };
        let desired = desired_for_member(
            &subject_of(row, assignment),
            assigned.as_ref(),
            snapshot,
            fit,
        );
        (assigned, desired)
    }

    /// How many roles of its target match; 0 where that of the list is not among them.
    pub(super) fn roles(&self, row: &Row, member: &Member) -> usize {
        match self.asked.holds(row, member.role) {
            true => self.asked.count(row),
            false => 0,
        }
    }

    fn assignment<'m>(&self, member: &'m Member) -> Option<Assignment<'m>>
    where
        'a: 'm,
    {
        let role = self.asked.roles().get(member.role as usize)?;
        Some(Assignment {
            rollout: &self.rollout.id,
            role: &role.name,
            wave: member.wave,
            taken_from: member.taken_from.as_ref().map(|from| (&*from.0, &*from.1)),
        })
    }
}

// === impl Everybody ===

impl<'a> Everybody<'a> {
    pub(super) fn of(columns: &'a Columns, snapshot: &'a Snapshot) -> Self {
        let rollouts = snapshot.families.iter().filter_map(|f| f.rollout.as_ref());
        let list = |rollout: &SnapshotRollout| {
            let members = columns.lists.get(&rollout.id)?;
            Some((Listing::of(snapshot, &rollout.id)?, members.walk()))
        };
        Everybody {
            snapshot,
            lists: rollouts.filter_map(list).collect(),
            named: vec![],
            assignments: vec![],
        }
    }

    /// What an agent should run, whose uid is greater than that of the call before. As [`super::assignment_of`] has it.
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
                self.lists[at].0.desired(row, member).1
            }
            None => desired_borrowed(&subject_of(row, None), self.snapshot),
        }
    }
}
