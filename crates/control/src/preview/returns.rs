//! The members that return to the family that they were taken from, instead of getting a baseline.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use partition::Candidate;
use partition::control::Documents;
use partition::control::overlays::{uses, version_in};
use proto::{api, store};

use super::Inputs;

/// A revision and the candidates that get it, by partition. Their role indexes refer to that revision.
pub(super) type Destination<'a> = (&'a store::Revision, Cow<'a, [Vec<Candidate>]>);

/// Splits the candidates of `target` by the revision that they really get.
pub(super) fn destinations<'a>(
    documents: &'a Documents,
    target: &'a store::Revision,
    candidates: &'a [Vec<Candidate>],
) -> Vec<Destination<'a>> {
    if target.returns_to.is_empty() {
        return vec![(target, Cow::Borrowed(candidates))];
    }
    let all: BTreeSet<_> = candidates.iter().flatten().map(earlier_revision).collect();
    let mut found = Vec::new();
    for earlier in all {
        let revision = match earlier {
            Some((family, number)) => documents.revision(family, number).map(|it| &*it.value),
            None => Some(target),
        };
        let of_partition = |all: &Vec<Candidate>| -> Vec<Candidate> {
            let own = all.iter().filter(|it| earlier_revision(it) == earlier);
            own.map(in_destination).collect()
        };
        let members: Vec<_> = candidates.iter().map(of_partition).collect();
        if let Some(revision) = revision {
            found.push((revision, Cow::Owned(members)));
        }
    }
    found
}

fn earlier_revision(candidate: &Candidate) -> Option<(&str, u64)> {
    let (family, number, _) = candidate.returns_to.as_deref()?;
    Some((family.as_str(), *number))
}

fn in_destination(candidate: &Candidate) -> Candidate {
    let earlier = candidate.returns_to.as_deref().map(|(_, _, role)| *role);
    Candidate {
        role: candidate.role.map(|own| earlier.unwrap_or(own)),
        ..candidate.clone()
    }
}

impl Inputs<'_> {
    pub(super) fn returns(&self) -> Vec<api::Takeover> {
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        let members = self.all_candidates().filter(|it| it.role.is_some());
        for (family, _) in members.filter_map(earlier_revision) {
            *counts.entry(family).or_default() += 1;
        }
        let counted = |(family, agents): (&str, u64)| api::Takeover {
            family: family.to_owned(),
            agents,
        };
        counts.into_iter().map(counted).collect()
    }

    /// Whether there are agents and all of them return, so that warnings about the baseline concern none.
    pub(super) fn only_returns(&self) -> bool {
        let mut listed = self
            .all_candidates()
            .filter(|it| it.role.or(it.absent_from).is_some())
            .peekable();
        listed.peek().is_some() && listed.all(|it| it.returns_to.is_some())
    }

    /// Names an overlay of this family that an earlier family lacks.
    pub(super) fn overlay_lost_by_return(&self) -> Option<String> {
        self.revision.returns_to.iter().find_map(|family| {
            let earlier = self.documents.stable_revision(family)?;
            let lost = uses(&self.revision)
                .iter()
                .find(|it| version_in(earlier, &it.name) == 0)?;
            Some(format!(
                "agents that return to family {family} would export without overlay {}",
                lost.name
            ))
        })
    }
}
