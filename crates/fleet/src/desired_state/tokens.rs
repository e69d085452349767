//! A role serves only the tokens that it has been given.
//!
//! An agent chooses the attributes that it reports, so a selector alone would give any holder of a token any role's config.

use std::collections::{BTreeMap, BTreeSet};

use primitives::selector::{Facts, Term};

use super::{Condition, Desired, Owner, Reason, Snapshot, SnapshotFamily, SnapshotRole, Subject};

/// The label that names an agent's region. A gateway sets it whatever the agent's token is.
pub const REGION_LABEL: &str = "muster.region";

/// The tokens that a family's roles have accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcceptedTokens {
    /// False until the family's first rollout or, after an upgrade, until the tokens of its agents have been recorded.
    pub enforced: bool,
    /// Token names by role. Those under [`AcceptedTokens::EVERY_ROLE`] count for all roles.
    pub by_role: BTreeMap<String, BTreeSet<String>>,
}

impl AcceptedTokens {
    pub const EVERY_ROLE: &str = "";

    pub fn contains(&self, role: &str, token: &str) -> bool {
        let has = |role: &str| self.by_role.get(role).is_some_and(|it| it.contains(token));
        has(role) || has(Self::EVERY_ROLE)
    }

    pub fn insert(&mut self, role: &str, token: &str) {
        let tokens = self.by_role.entry(role.to_owned()).or_default();
        tokens.insert(token.to_owned());
    }
}

/// The token that an agent counts as. A credential is named `TOKEN/ID`, and counts as its enrolment token.
pub fn token_name(token_or_credential: &str) -> &str {
    let split = token_or_credential.split_once('/');
    split.map_or(token_or_credential, |(token, _)| token)
}

impl SnapshotRole {
    /// Whether only an agent with a label from its token or from an operator can match.
    fn requires_label(&self) -> bool {
        let is_required =
            |term: &Term| term.labels_only() && term.key() != REGION_LABEL && !term.holds(None);
        self.selector.terms().iter().any(is_required)
    }
}

impl<'a, F: Facts> Subject<'a, F> {
    /// Whether the role has yet to accept this agent's token. An agent without a token has passed the server's own check.
    pub fn needs_acceptance(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        let is_vouched_for =
            || role.requires_label() && (self.is_owned_by(&family.name) || self.matches(role));

        !self.token.is_empty()
            && !family.tokens.contains(&role.name, self.token)
            && !is_vouched_for()
    }

    /// Whether a role of the family claims the agent and does not serve its token.
    pub fn awaits_acceptance(&self, family: &SnapshotFamily) -> bool {
        let claim = family.claim(self.facts).and_then(|it| it.only());
        let role = claim.and_then(|(_, role)| family.role(family.claiming_revision()?, role));
        family.tokens.enforced && role.is_some_and(|role| self.needs_acceptance(family, role))
    }

    /// Replaces a decision that would give the agent the config of a role that does not serve its token. Every rule's
    /// decision passes through here.
    pub(super) fn check_token(
        &self,
        decision: Desired<&'a str>,
        snapshot: &Snapshot,
    ) -> Desired<&'a str> {
        let Some(owner) = self.refused_by(&decision, snapshot) else {
            return decision;
        };
        let condition = Condition::TokenNotAccepted {
            family: owner.0.to_owned(),
            role: owner.1.to_owned(),
            token: self.token.to_owned(),
        };
        Desired {
            owner: self.owner,
            revision: None,
            delivery: None,
            offerable: false,
            reason: self.owner.map_or(Reason::Unassigned, |_| Reason::Kept),
            conditions: vec![condition],
        }
    }

    fn refused_by(&self, decision: &Desired<&'a str>, snapshot: &Snapshot) -> Option<Owner<'a>> {
        if self.token.is_empty() || decision.delivery.is_none() {
            return None;
        }
        let (name, role) = decision.owner?;

        // Stopping a collector and rolling it back must always be possible.
        let is_exempt = match decision.reason {
            Reason::Stopped => true,
            Reason::RolledBack { .. } => self.is_owned_by(name),
            _ => false,
        };
        let family = snapshot.family(name);
        let family = family.filter(|it| it.tokens.enforced && !is_exempt)?;

        // A baseline comes from no revision.
        let delivered = decision.revision.and_then(|it| family.role(it, role));
        let delivered = delivered.or_else(|| Some(family.history(role).next()?.1))?;
        self.needs_acceptance(family, delivered)
            .then_some((name, role))
    }
}

#[cfg(test)]
mod tests {
    use primitives::digest::Digest;

    use super::*;

    #[test]
    fn only_a_required_label_that_is_not_the_region_replaces_acceptance() {
        let hash = Digest::of("test", &[]);
        for (selector, requires_label) in [
            ("label:team = a, app = web", true),
            ("label:team", true),
            ("team = a", false),
            ("label:team != b", false),
            ("label:muster.region = eu", false),
        ] {
            let role = SnapshotRole {
                name: "agent".into(),
                selector: selector.parse().unwrap(),
                delivery: hash.into(),
                baseline: hash,
                needs: Default::default(),
                collector: None,
            };
            assert_eq!(role.requires_label(), requires_label, "{selector}");
        }
    }
}
