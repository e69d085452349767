//! Rules for an agent that no rollout decides for. They compare its owner with the families that claim it.

use super::{Case, Outcome};
use crate::desired_state::{
    Claim, Condition, Desired, Owner, OwnerChange, Reason, Snapshot, SnapshotFamily, Subject,
};
use primitives::selector::Facts;

pub(in crate::desired_state) struct Claims<'c, 'a, F> {
    pub(super) case: &'c Case<'c, 'a, F>,
    pub(super) agent: &'c Subject<'a, F>,
    /// The winning claim comes first.
    all: Vec<Claim<'a>>,
    /// See [`Snapshot::tied`].
    tied: Vec<&'a str>,
    /// `None` if no family claims the agent, none wins a tie, or the winning claim is ambiguous.
    pub(super) winner: Option<Owner<'a>>,
}

impl<'c, 'a, F: Facts> Claims<'c, 'a, F> {
    pub fn of(case: &'c Case<'c, 'a, F>) -> Self {
        let mut all = case.snapshot.claims(case.agent.facts);
        case.snapshot
            .prefer_approved(&mut all, case.agent.ownership());
        let tied = case.snapshot.tied(&all);
        let has_winner = case.snapshot.break_tie(&mut all, case.agent.ownership());
        Claims {
            case,
            agent: case.agent,
            winner: all.first().filter(|_| has_winner).and_then(Claim::only),
            tied,
            all,
        }
    }

    pub fn ambiguous_role(&self) -> Outcome<'a> {
        let claim = self.all.first().filter(|claim| claim.roles.len() > 1)?;
        Some(self.keep(Some(Condition::ambiguous_role(claim.family, &claim.roles))))
    }

    /// Offering these agents the stable revision would update all of them at once, without waves or gates.
    pub fn left_behind(&self) -> Outcome<'a> {
        let (owner, winner) = self.agent.owner.zip(self.winner)?;
        let family = self.owning_family().filter(|_| winner.0 == owner.0)?;
        let was_left = self.case.expired_pin().is_some() || self.was_left_by_rollout(family);
        if !was_left || self.agent.was_stopped() || self.runs_stable(family, owner.1) {
            return None;
        }
        let mut conditions = self.shadowed();
        conditions.push(family.left_behind());
        Some(Desired {
            offerable: false,
            conditions,
            ..self.case.join(owner, vec![])
        })
    }

    pub fn new_agent(&self) -> Outcome<'a> {
        self.agent.owner.is_none().then(|| match self.winner {
            Some(winner) => self.join(winner),
            None => self.case.unchanged(Reason::Unassigned, self.shadowed()),
        })
    }

    /// The override does not cover a family that started to claim the agent after the operator decided.
    pub fn kept_by_override(&self) -> Outcome<'a> {
        let (owner, known) = (self.agent.owner?, self.agent.kept_from);
        let is_covered = |(family, _): Owner<'_>| {
            family == owner.0 || known.is_empty() || known.iter().any(|known| known == family)
        };
        let is_kept = self.agent.granted == Some(owner) && self.winner.is_none_or(is_covered);
        is_kept.then(|| self.join(owner))
    }

    /// The agent's role may have one name in the stable revision and another in the rollout's target.
    pub fn same_owner(&self) -> Outcome<'a> {
        let (owner, winner) = self.agent.owner.zip(self.winner)?;
        let is_renamed = |family: &SnapshotFamily| {
            winner.0 == owner.0 && family.name_in_target(winner.1, self.agent.facts) == owner.1
        };
        (winner == owner || self.owning_family().is_some_and(is_renamed)).then(|| self.join(winner))
    }

    pub fn owner_change(&self) -> Outcome<'a> {
        let (owner, winner) = self.agent.owner.zip(self.winner)?;
        let is_automatic = |family| {
            let family = self.case.snapshot.family(family);
            family.is_some_and(|family| family.owner_change == OwnerChange::Auto)
        };
        let is_allowed = self.agent.granted == Some(winner)
            || winner.0 == owner.0 && self.is_moved_by_revision(owner.1)
            || is_automatic(owner.0) && is_automatic(winner.0);
        is_allowed.then(|| self.join(winner))
    }

    /// Keeping the current config, as the last rule does, would leave the collector stopped.
    pub fn restarted(&self) -> Outcome<'a> {
        let owner = self.agent.owner.filter(|_| self.agent.was_stopped())?;
        let family = self.owning_family()?;
        family.role(family.claiming_revision()?, owner.1)?;
        Some(self.join(owner))
    }

    pub fn unresolved(&self) -> Desired<&'a str> {
        // A family without a stable revision claims no agents, so the lack of a claim is not worth reporting.
        let is_active = |family: &SnapshotFamily| family.stable.is_some();
        let is_changing = self.winner.is_some() || self.owning_family().is_some_and(is_active);
        let claimed_by = self.winner.map(|(family, role)| format!("{family}/{role}"));
        let is_tie = self.winner.is_none() && !self.tied.is_empty();
        self.keep((is_changing && !is_tie).then_some(Condition::OwnerChanging { claimed_by }))
    }

    pub(super) fn join(&self, owner: Owner<'a>) -> Desired<&'a str> {
        self.case.join(owner, self.shadowed())
    }

    fn keep(&self, cause: Option<Condition>) -> Desired<&'a str> {
        let mut conditions = self.shadowed();
        conditions.splice(..0, cause);
        self.case.unchanged(Reason::Kept, conditions)
    }

    /// Conditions for the claims that do not win.
    fn shadowed(&self) -> Vec<Condition> {
        let rest = self.all.iter().skip(1).map(|claim| claim.family);
        let lower = rest.filter(|family| !self.tied.contains(family));
        let shadowed = lower.map(|family| Condition::Shadowed {
            family: family.to_owned(),
        });
        Condition::tied(&self.tied)
            .into_iter()
            .chain(shadowed)
            .collect()
    }

    pub(super) fn owning_family(&self) -> Option<&'a SnapshotFamily> {
        self.case.snapshot.family(self.agent.owner?.0)
    }

    fn runs_stable(&self, family: &SnapshotFamily, role: &str) -> bool {
        let role_in = |stable| family.counterpart(stable, role, self.agent.facts);
        (family.stable.and_then(role_in)).is_some_and(|role| self.agent.runs(family, role))
    }

    /// Whether the agent's config came from an earlier rollout that never completed. An override ends the wait.
    fn was_left_by_rollout(&self, family: &SnapshotFamily) -> bool {
        let id = self.agent.offered_by;
        self.agent.granted.is_none()
            && family.is_unfinished(id)
            && family.rollout.as_ref().is_none_or(|open| open.id != id)
    }

    /// Tells a role change by a new revision, which was reviewed, from one by relabelling, which was not. In the first case
    /// the agent's role is gone, or the agent still matches it in the older revision that it runs.
    fn is_moved_by_revision(&self, name: &str) -> bool {
        let Some(family) = self.owning_family() else {
            return false;
        };
        let current = family.claiming_revision();
        let target = family.rollout.as_ref().map(|rollout| rollout.to);
        let role_it_runs = |revision| {
            family
                .role(revision, name)
                .filter(|r| self.agent.runs(family, r))
        };
        let revisions = family.revisions.keys().copied();
        let older = revisions.filter(|revision| ![current, target].contains(&Some(*revision)));
        let is_outdated = current.and_then(role_it_runs).is_none();
        let mut its_role = older.filter_map(role_it_runs);
        family.has_removed(name) || is_outdated && its_role.any(|role| self.agent.matches(role))
    }
}

/// Conditions for the other families that claim a rollout member. The member rules leave these out, because matching every
/// family's selectors is too slow for a scan of a million members.
pub fn other_claims<F: Facts>(agent: &Subject<'_, F>, snapshot: &Snapshot) -> Vec<Condition> {
    let Some((owner, _)) = agent.owner else {
        return vec![];
    };
    let rank = |name: &str| snapshot.families.iter().position(|f| f.name == name);
    let condition = |family: &str| match rank(family) < rank(owner) {
        true => Condition::OwnerChanging {
            claimed_by: Some(family.to_owned()),
        },
        false => Condition::Shadowed {
            family: family.to_owned(),
        },
    };
    let claims = snapshot.claims(agent.facts);
    let tied = snapshot.tied(&claims);
    let families = claims.iter().map(|claim| claim.family);
    let others = families.filter(|family| *family != owner && !tied.contains(family));
    Condition::tied(&tied)
        .into_iter()
        .chain(others.map(condition))
        .collect()
}
