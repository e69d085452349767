//! What the rules know about an agent.

use super::{
    Assignment, Condition, Epoch, OldFact, Owner, RevisionNumber, Snapshot, SnapshotFamily,
    SnapshotRole, SnapshotRollout,
};
use otelconfig::collector::{Installed, Need};
use otelconfig::family::stop_delivery;
use otelconfig::judge::components::Available;
use primitives::digest::Digest;
use primitives::selector::Facts;

/// The agent that a decision is about. `owner`, `delivery`, `revision` and `offered_by` describe its last authorised
/// offer. The rules take that for what it runs, whatever it reports.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a, F> {
    pub uid: [u8; 16],
    /// Its labels and attributes, which selectors match.
    pub facts: &'a F,
    /// See [`super::token_name`]. Empty if it registered without a token.
    pub token: &'a str,
    pub owner: Option<Owner<'a>>,
    pub delivery: Option<Digest>,
    /// `None` if it was offered a baseline, or nothing yet.
    pub revision: Option<RevisionNumber>,
    /// The ID of the rollout that made the offer. Empty for an offer made outside any rollout.
    pub offered_by: &'a str,
    /// Where a rollback of that rollout returns it.
    pub previous_owner: PreviousOwner<'a>,
    /// When it joined its current family.
    pub owned_since: Option<Epoch>,
    /// See [`Ownership::granted`].
    pub granted: Option<Owner<'a>>,
    /// See [`Ownership::resolved`].
    pub resolved: Option<Epoch>,
    /// The families that competed for it when an override kept it with its owner. A claim by any other family needs a new
    /// decision. Empty if the override predates this field, and then it covers every family.
    pub kept_from: &'a [String],
    /// The `by` and the key for which its config was chosen, if its value for that `by` has changed since.
    pub old_key: Option<(&'a str, &'a str)>,
    /// The facts that chose its add-ons, if their new values choose others.
    pub old_facts: &'a [OldFact],
    /// The deliveries and packages that it has failed with.
    pub refused: &'a [Digest],
    /// An operator has ordered its collector to stop.
    pub stopped: bool,
    /// The components in its collector build, if it reports them.
    pub components: Option<&'a Available>,
    pub accepts_packages: bool,
    pub installed: Option<Installed>,
    /// Its assignment in a rollout, as chosen by [`super::Snapshot::effective_assignment`].
    pub assignment: Option<Assignment<'a>>,
}

/// The owner that an agent would have without the rollout that made its last offer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PreviousOwner<'a> {
    /// No wave made the offer, or it was stored by 0.2.0 or older.
    #[default]
    Unknown,
    None,
    Some(Owner<'a>),
}

/// An agent's owner and its ownership override.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ownership<'a> {
    pub owner: Option<Owner<'a>>,
    /// The owner that an operator chose. It is cleared when the agent changes owner.
    pub granted: Option<Owner<'a>>,
    /// When the operator chose. It stays set after the agent has moved.
    pub resolved: Option<Epoch>,
}

impl<'a, F: Facts> Subject<'a, F> {
    pub fn ownership(&self) -> Ownership<'a> {
        Ownership {
            owner: self.owner,
            granted: self.granted,
            resolved: self.resolved,
        }
    }

    /// The previous owner to store with a wave's offer.
    pub fn owner_before_wave(&self, snapshot: &'a Snapshot) -> PreviousOwner<'a> {
        if let Some(owner) = self.assignment.and_then(|it| it.taken_from) {
            return PreviousOwner::Some(owner);
        }
        let family = self.owner.and_then(|(family, _)| snapshot.family(family));
        // A rollback undoes the unfinished rollouts before this one too.
        let is_unfinished = family.is_some_and(|it| it.is_unfinished(self.offered_by));
        let is_overridden = self.resolved.is_some() && self.resolved >= self.owned_since;
        if is_unfinished && !is_overridden && self.previous_owner != PreviousOwner::Unknown {
            return self.previous_owner;
        }
        let claimed = || {
            let claims = snapshot.claims(self.facts);
            let claim = claims
                .first()
                .filter(|_| snapshot.tied(&claims).is_empty())?;
            let is_served = !self.awaits_acceptance(snapshot.family(claim.family)?);
            claim.only().filter(|_| is_served)
        };
        let owner = self.granted.or(self.owner).or_else(claimed);
        owner.map_or(PreviousOwner::None, PreviousOwner::Some)
    }

    pub(super) fn matches(&self, role: &SnapshotRole) -> bool {
        role.selector.matches(self.facts)
    }

    pub(super) fn runs(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        self.delivery.is_some() && self.delivery == self.delivery_in(family, role)
    }

    /// Whether two roles would give it different configs.
    pub(super) fn differs_between(
        &self,
        family: &SnapshotFamily,
        one: &SnapshotRole,
        other: &SnapshotRole,
    ) -> bool {
        self.delivery_in(family, one) != self.delivery_in(family, other)
    }

    /// Whether its last offer was the empty config. Past the `stopped` rule, this means that it is being started again.
    pub(super) fn was_stopped(&self) -> bool {
        self.delivery == Some(stop_delivery())
    }

    pub(super) fn is_owned_by(&self, family: &str) -> bool {
        self.owner.is_some_and(|(owner, _)| owner == family)
    }

    pub(super) fn joined_since(&self, epoch: Epoch) -> bool {
        self.owned_since.is_some_and(|joined| joined >= epoch)
    }

    /// This role's package for the agent, if the stable revision has it too. No gate has to judge such a package.
    fn stable_package(&self, family: &SnapshotFamily, role: &SnapshotRole) -> Option<Digest> {
        let package =
            |it: &SnapshotRole| Some(it.collector.as_ref()?.package_for(self.facts)?.id());
        let stable = || package(family.counterpart(family.stable?, &role.name, self.facts)?);
        package(role).filter(|id| stable() == Some(*id))
    }

    pub fn has_stable_package(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        self.stable_package(family, role).is_some()
    }

    /// Whether its present build has the components of this role's config.
    pub fn has_components(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        let addons = self.addons_in(family, role);
        role.unmet(addons, self.components, self.facts).is_none()
    }

    /// Whether it gets this role's config without the package, because that is the stable one and has failed on it. Any
    /// other package that fails must stop the rollout that brings it.
    pub fn forgoes_package(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        !self.refused.is_empty()
            && (self.stable_package(family, role)).is_some_and(|id| self.refused.contains(&id))
    }

    /// [`Self::forgoes_package`] for a role that is given by name.
    pub fn forgoes_package_of(
        &self,
        snapshot: &Snapshot,
        owner: Owner<'_>,
        revision: Option<RevisionNumber>,
    ) -> bool {
        let found = snapshot
            .family(owner.0)
            .and_then(|it| Some((it, it.role(revision?, owner.1)?)));
        found.is_some_and(|(family, role)| self.forgoes_package(family, role))
    }

    /// The reason to withhold a role's config from a build that cannot run it. A stopped agent is exempt, because
    /// withholding the config would leave it stopped. So is one whose build the role's package replaces.
    pub(super) fn missing_components(
        &self,
        family: &SnapshotFamily,
        role: &SnapshotRole,
    ) -> Option<Condition> {
        let is_replaced =
            || role.need(self.facts, self.accepts_packages, self.installed) == Some(Need::Package);
        // An offer whose package has failed says nothing about the build that the agent has kept.
        let fits =
            (self.runs(family, role) || is_replaced()) && !self.forgoes_package(family, role);
        if fits || self.was_stopped() {
            return None;
        }
        let components = role.unmet(self.addons_in(family, role), self.components, self.facts)?;
        let family = family.name.clone();
        Some(Condition::LacksComponents { family, components })
    }

    pub(super) fn baseline(&self, role: &SnapshotRole) -> Digest {
        crate::baseline::delivery(
            role.baseline,
            self.delivery,
            self.facts.get("service.version"),
            self.components,
        )
    }
}

impl Ownership<'_> {
    /// Whether an override that is newer than the rollout keeps it from moving the agent to `listed_as`.
    pub(super) fn blocks_move(&self, rollout: &SnapshotRollout, listed_as: Owner<'_>) -> bool {
        self.is_overridden_since(rollout.opened)
            && self.owner.is_some_and(|owner| owner != listed_as)
            && self.granted != Some(listed_as)
    }

    /// Whether an override that is newer than the rollout keeps a rollback from returning the agent to its previous owner.
    pub(super) fn blocks_return(&self, rollout: &SnapshotRollout, listed_as: Owner<'_>) -> bool {
        self.is_overridden_since(rollout.opened)
            && self.owner == Some(listed_as)
            && self.granted.is_none_or(|granted| granted == listed_as)
    }

    pub(super) fn is_overridden_since(&self, epoch: Epoch) -> bool {
        self.resolved.is_some_and(|resolved| resolved >= epoch)
    }
}
