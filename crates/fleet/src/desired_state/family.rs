//! A family in the snapshot, and how its roles are matched across revisions.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{
    AcceptedTokens, Approvals, Combination, Combinations, Condition, Deliveries, Epoch, Owner,
    RevisionNumber, Rows, SnapshotRollout,
};
use otelconfig::add::addon::{Addon, Set};
use otelconfig::collector::{Collector, Installed, Need};
use otelconfig::judge::components::{Available, Used, unmet};
use primitives::digest::Digest;
use primitives::selector::{Facts, Selector};

#[derive(Clone, Debug, PartialEq)]
pub struct SnapshotFamily {
    pub name: String,
    /// If several families match an agent, the highest wins.
    pub precedence: i64,
    /// Can outweigh precedence for new agents.
    pub approvals: Approvals,
    pub tokens: AcceptedTokens,
    /// The target of the last completed rollout.
    pub stable: Option<RevisionNumber>,
    /// Only the revisions that an agent can be sent or compared with: the stable one, its predecessor, and those that a
    /// rollout, rollback or pin refers to.
    pub revisions: BTreeMap<RevisionNumber, Vec<SnapshotRole>>,
    pub owner_change: OwnerChange,
    /// The open rollout, or the last one if it was rolled back.
    pub rollout: Option<SnapshotRollout>,
    /// The rollouts that bring masking while `rollout` waits: one for the agents on its target, and one for the others.
    pub beside: Vec<SnapshotRollout>,
    /// Recent rollouts that were rolled back. An agent that was offline then may still run their revision.
    pub rolled_back: Vec<RolledBackRollout>,
    /// IDs of the rollouts started since the last completed one.
    pub unfinished: Vec<String>,
    /// For each baseline among `revisions` that gives agents back, the families that they were taken from.
    pub returns: BTreeMap<RevisionNumber, Vec<String>>,
}

/// A role in one revision.
#[derive(Clone, Debug, PartialEq)]
pub struct SnapshotRole {
    pub name: String,
    pub selector: Selector,
    /// Read it with [`Self::delivery_for`].
    pub delivery: Deliveries,
    /// Hash of the config map that a rollback delivers to an agent that has no earlier config.
    pub baseline: Digest,
    /// The collector components that the config uses without add-ons: see [`Self::unmet`].
    pub needs: Arc<Used>,
    pub collector: Option<Arc<Collector>>,
}

/// What happens when an agent comes to match another family or role than its owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OwnerChange {
    /// The agent keeps its owner and config until an operator decides.
    #[default]
    Ask,
    /// The agent moves, within the update budget.
    Auto,
}

impl OwnerChange {
    /// If a family requires approvals, neither one operator nor a label change may move its agents away.
    pub fn effective(self, required_approvals: u32) -> Self {
        match required_approvals {
            0 => self,
            _ => OwnerChange::Ask,
        }
    }
}

/// A rollout that was rolled back, or superseded by one that was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolledBackRollout {
    pub rollout: String,
    pub to: RevisionNumber,
    /// See [`SnapshotRollout::since`].
    pub since: Epoch,
}

/// A family that matches an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim<'p> {
    pub family: &'p str,
    /// The matching roles, in the revision's order. More than one makes the claim ambiguous.
    pub roles: Vec<&'p str>,
}

/// Whether a rollout member still matches the role that it was listed in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleMatch {
    Not,
    Only,
    /// It matches that role and others.
    Ambiguous,
}

/// The names of the roles that match an agent.
pub fn matching<'r>(roles: &'r [SnapshotRole], facts: &impl Facts) -> Vec<&'r str> {
    let roles = roles.iter().filter(|role| role.selector.matches(facts));
    roles.map(|role| role.name.as_str()).collect()
}

impl SnapshotRole {
    /// Hash of the config map that an agent gets without extras. `None` if the variables have neither a row for it nor a default.
    pub fn delivery_for(&self, facts: &(impl Facts + ?Sized)) -> Option<Digest> {
        let row = self.rows().map_or(Some(0), |it| it.position(facts))?;
        Some(self.delivery_of(Combination {
            row,
            addons: Set::selecting(self.addons(), facts),
            ..Combination::default()
        }))
    }

    pub fn delivery_of(&self, combination: Combination) -> Digest {
        match &self.delivery {
            Deliveries::One(hash) => *hash,
            Deliveries::ByRow(rows) => rows.all()[combination.row].1,
            Deliveries::WithAddons(all) => all.delivery(combination),
        }
    }

    /// `None` if the role has neither add-ons nor extras.
    pub fn combinations(&self) -> Option<&Combinations> {
        match &self.delivery {
            Deliveries::WithAddons(all) => Some(all),
            _ => None,
        }
    }

    pub fn addons(&self) -> &[Addon] {
        self.combinations().map_or(&[], |it| it.addons.as_slice())
    }

    /// What the role's own config and each of these add-ons use.
    pub fn needs_with(&self, addons: Set) -> impl Iterator<Item = &Arc<Used>> {
        let of_addons = self
            .combinations()
            .into_iter()
            .flat_map(move |it| addons.pick(&it.needs));
        std::iter::once(&self.needs).chain(of_addons)
    }

    /// What keeps an agent from running the role's config with these add-ons.
    pub fn unmet(
        &self,
        addons: Set,
        build: Option<&Available>,
        agent: &impl Facts,
    ) -> Option<String> {
        self.needs_with(addons)
            .find_map(|it| unmet(it, build, agent))
    }

    /// Whether this is the role's config for any row and any add-ons.
    pub fn delivers(&self, hash: Digest) -> bool {
        match &self.delivery {
            Deliveries::One(own) => *own == hash,
            Deliveries::ByRow(rows) => rows.delivers(hash),
            Deliveries::WithAddons(all) => all.find(hash).is_some(),
        }
    }

    /// `None` if the role names no collector version.
    pub fn need(
        &self,
        agent: &impl Facts,
        accepts_packages: bool,
        installed: Option<Installed>,
    ) -> Option<Need> {
        Some(
            self.collector
                .as_ref()?
                .need(agent, accepts_packages, installed),
        )
    }

    /// `None` if the role uses no variable.
    pub fn rows(&self) -> Option<&Rows> {
        match &self.delivery {
            Deliveries::One(_) => None,
            Deliveries::ByRow(rows) => Some(rows),
            Deliveries::WithAddons(all) => all.rows.as_deref(),
        }
    }
}

impl SnapshotFamily {
    /// The first of them that lists an agent decides for it.
    pub fn rollouts(&self) -> impl Iterator<Item = &SnapshotRollout> + Clone {
        self.beside.iter().chain(&self.rollout)
    }

    /// The revision to give in place of this one outside any wave, which has the masking that is being rolled out beside
    /// the family's rollout. `runs` is the agent's present revision, which it keeps while that masking is halted.
    pub(super) fn masked(
        &self,
        revision: RevisionNumber,
        runs: Option<RevisionNumber>,
    ) -> RevisionNumber {
        let replaces = |it: &&SnapshotRollout| {
            it.masks
                && it.from == Some(revision)
                && (it.running || runs == Some(it.to) && !it.rolls_back)
        };
        self.beside
            .iter()
            .find(replaces)
            .map_or(revision, |it| it.to)
    }

    /// Empty if the snapshot does not include the revision.
    pub fn roles(&self, revision: RevisionNumber) -> &[SnapshotRole] {
        self.revisions.get(&revision).map_or(&[], Vec::as_slice)
    }

    pub fn role(&self, revision: RevisionNumber, name: &str) -> Option<&SnapshotRole> {
        self.roles(revision).iter().find(|role| role.name == name)
    }

    /// The collector that goes with a delivery. Its hash covers that, so any role with this delivery has the same.
    pub fn collector_of(&self, delivery: Digest) -> Option<&Arc<Collector>> {
        let mut roles = self.revisions.values().flatten();
        roles.find_map(|role| role.collector.as_ref().filter(|_| role.delivers(delivery)))
    }

    /// Every version of a role, newest first.
    pub(super) fn history(
        &self,
        name: &str,
    ) -> impl Iterator<Item = (RevisionNumber, &SnapshotRole)> {
        let revisions = self.revisions.keys().rev();
        revisions.filter_map(move |at| Some((*at, self.role(*at, name)?)))
    }

    /// The role that matches an agent, if exactly one does.
    pub fn only_role(&self, revision: RevisionNumber, facts: &impl Facts) -> Option<&SnapshotRole> {
        let roles = self.roles(revision).iter();
        let mut matching = roles.filter(|role| role.selector.matches(facts));
        let only = matching.next()?;
        matching.next().is_none().then_some(only)
    }

    /// The role in `revision` for an agent that is now in role `name`. Selectors come before names, because revisions
    /// rename and split roles. An agent that matches no single role keeps the name.
    pub(super) fn counterpart(
        &self,
        revision: RevisionNumber,
        name: &str,
        facts: &impl Facts,
    ) -> Option<&SnapshotRole> {
        let same = self.role(revision, name);
        same.filter(|role| role.selector.matches(facts))
            .or_else(|| self.only_role(revision, facts))
            .or(same)
    }

    /// What the rollout's target revision calls the role of an agent that is now in role `name`.
    pub(super) fn name_in_target<'r>(&'r self, name: &'r str, facts: &impl Facts) -> &'r str {
        let rollout = self.rollout.as_ref();
        let role = rollout.and_then(|rollout| self.counterpart(rollout.to, name, facts));
        role.map_or(name, |role| &role.name)
    }

    /// Whether neither the stable revision nor one that is being rolled out has this role.
    pub(super) fn has_removed(&self, role: &str) -> bool {
        let lacks_role = |revision| self.role(revision, role).is_none();
        let advancing = self.rollout.as_ref().filter(|rollout| !rollout.rolls_back);
        self.stable.is_some_and(lacks_role) && advancing.is_none_or(|r| lacks_role(r.to))
    }

    /// The revision whose selectors claim agents: the stable one, or a rollout's target once its last wave has passed.
    pub(super) fn claiming_revision(&self) -> Option<RevisionNumber> {
        let passed = self.rollout.as_ref().filter(|r| r.passed && r.running);
        passed.map(|rollout| rollout.to).or(self.stable)
    }

    pub(super) fn claim(&self, facts: &impl Facts) -> Option<Claim<'_>> {
        let mut roles = matching(self.roles(self.claiming_revision()?), facts);
        // A new role that already receives data from other roles claims agents before the last wave.
        if let Some(rollout) = self.rollout.as_ref().filter(|_| roles.is_empty()) {
            roles = matching(self.roles(rollout.to), facts);
            roles.retain(|role| rollout.is_depended_on(role));
        }
        let family = &self.name;
        (!roles.is_empty()).then_some(Claim { family, roles })
    }

    /// Looks up an agent's last offer among the rollouts that were rolled back.
    pub fn rolled_back(
        &self,
        rollout: &str,
        revision: Option<RevisionNumber>,
    ) -> Option<&RolledBackRollout> {
        let mut rolled_back = self.rolled_back.iter();
        rolled_back
            .find(|rolled_back| rolled_back.rollout == rollout && Some(rolled_back.to) == revision)
    }

    pub(super) fn is_unfinished(&self, rollout: &str) -> bool {
        self.unfinished.iter().any(|id| id == rollout)
    }

    pub(super) fn left_behind(&self) -> Condition {
        let is_rejected = self.rollout.as_ref().is_some_and(|r| r.rejects_stable());
        Condition::LeftBehind {
            family: self.name.clone(),
            stable: self.stable.filter(|_| !is_rejected),
        }
    }
}

impl<'p> Claim<'p> {
    /// The family and role, unless the claim is ambiguous.
    pub fn only(&self) -> Option<Owner<'p>> {
        match self.roles[..] {
            [role] => Some((self.family, role)),
            _ => None,
        }
    }
}

impl RoleMatch {
    /// `count` returns the number of matching roles. It is called only if the member's own role `matches`.
    pub fn of(matches: bool, count: impl FnOnce() -> usize) -> Self {
        match matches {
            false => RoleMatch::Not,
            true if count() > 1 => RoleMatch::Ambiguous,
            true => RoleMatch::Only,
        }
    }
}
