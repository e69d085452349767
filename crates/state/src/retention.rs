//! Retention settings, and which ended rollouts may be removed.

use std::collections::BTreeSet;
use std::time::Duration;

use fleet::desired_state::Epoch;
use proto::store::{Rollout, RolloutState};

use crate::control::overlays::uses;
use crate::control::{Doc, Documents};

/// How long records are kept; `None` is forever.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// Audit events, in every group.
    pub audit: Option<Duration>,
    /// Rollouts, from when they ended.
    pub rollouts: Option<Duration>,
    /// Counts, matches and gaps of sensitive data.
    pub evidence: Duration,
}

impl Default for Retention {
    fn default() -> Self {
        Retention {
            audit: None,
            rollouts: None,
            evidence: Duration::from_secs(400 * crate::leaks::DAY_S),
        }
    }
}

/// Whether the certificate of a period needs this rollout: for a version of its overlay, or for a failure.
pub fn is_evidence(documents: &Documents, rollout: &Rollout) -> bool {
    let counts = |name: &str, version| {
        documents
            .overlay_spec(name, version)
            .is_some_and(|it| it.sensitive.is_some())
    };
    if rollout.overlay.is_some() {
        return counts(&rollout.family, rollout.to) || counts(&rollout.family, rollout.from);
    }
    let revision = documents.revision(&rollout.family, rollout.to);
    let mut overlays = revision.iter().flat_map(|it| uses(&it.value));
    !rollout.overrides.is_empty() && overlays.any(|it| counts(&it.name, it.version))
}

/// The rollouts that ended before `cutoff_ms` and that nothing depends on, oldest first.
pub fn expired_rollouts(documents: &Documents, cutoff_ms: u64) -> Vec<&Doc<Rollout>> {
    let mut expired = Vec::new();
    let mut completed = BTreeSet::new();
    let mut targets = BTreeSet::new();
    for rollout in documents.rollouts.summaries().rev() {
        let family = &*rollout.family;
        // The desired state and the rollback target come from the newest completed rollout and those after it.
        let is_current = !completed.contains(family);
        if rollout.is_completed() && !rollout.is_beside && !rollout.is_restart {
            completed.insert(family);
        }
        // Without this record a Git source would roll out again a revision that the family went back from.
        let to = documents.rank(family, rollout.to);
        let is_highest = targets
            .range((family, to)..=(family, u64::MAX))
            .next()
            .is_none();
        targets.insert((family, to));
        if !rollout.is_open() && rollout.ended_ms < cutoff_ms && !is_current && !is_highest {
            let doc = documents.rollouts.get(&rollout.id);
            expired.extend(
                doc.filter(|it| it.value.created_ms < cutoff_ms && !is_referenced(documents, it)),
            );
        }
    }
    expired.reverse();
    expired
}

fn is_referenced(documents: &Documents, doc: &Doc<Rollout>) -> bool {
    let rollout = &doc.value;
    // An overlay's rollout shows its children for as long as it is kept.
    if documents.rollouts.summary(&rollout.parent).is_some() {
        return true;
    }
    let family = documents.families.get(&rollout.family);
    let is_named = family.is_some_and(|family| family.value.rollout == rollout.id);
    // An agent may run this rollout's baseline, or return with its revision. Only the partitions would know.
    let went_back = rollout.roll_back.is_some() || rollout.state() == RolloutState::RolledBack;
    let debt = rollout.debt.as_ref();
    let awaits_review = debt.is_some_and(|debt| debt.reviewed_by.is_empty());
    // A restart derives the epoch from the stored documents, and it must never go back.
    let sets_epoch = Epoch::new(documents.incarnation(), doc.version) == documents.epoch();
    is_named || went_back || awaits_review || sets_epoch
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::store::{Debt, Family, RollBack};

    use super::*;
    use crate::ledger::table;
    use RolloutState::{Aborted, Completed, Halted, RolledBack, Superseded};

    fn rollout(to: u64, state: RolloutState) -> Rollout {
        Rollout {
            family: "web".into(),
            to,
            state: state.into(),
            ended_ms: 100,
            ..Rollout::default()
        }
    }

    /// The rollouts get the ids `1`, `2` and so on, and rising versions.
    fn documents(rollouts: &[Rollout]) -> Documents {
        let mut documents = Documents::default();
        for (version, rollout) in (1..).zip(rollouts) {
            let rollout = Rollout {
                id: format!("{version}"),
                ..rollout.clone()
            };
            let stored = Some((version, rollout.encode_to_vec()));
            documents.take(table::ROLLOUT, rollout.id.as_bytes(), stored);
        }
        documents
    }

    fn expired(documents: &Documents, cutoff_ms: u64) -> Vec<&str> {
        let expired = expired_rollouts(documents, cutoff_ms).into_iter();
        expired.map(|doc| doc.value.id.as_str()).collect()
    }

    #[test]
    fn rollouts_expire_only_before_their_familys_newest_completed_one() {
        let other = Rollout {
            family: "db".into(),
            ..rollout(1, Completed)
        };
        let documents = documents(&[
            other,
            rollout(1, Completed),
            rollout(2, Aborted),
            rollout(3, Completed),
            rollout(4, Superseded),
            rollout(5, Halted),
        ]);
        assert_eq!(expired(&documents, 101), ["2", "3"]);
        assert!(expired(&documents, 100).is_empty());
    }

    #[test]
    fn rollbacks_pending_reviews_open_rollouts_and_the_highest_revision_stay() {
        let with_review = |by: &str| Rollout {
            debt: Some(Debt {
                reviewed_by: by.into(),
                ..Debt::default()
            }),
            ..rollout(1, Completed)
        };
        let replaced_while_rolling_back = Rollout {
            roll_back: Some(RollBack::default()),
            ..rollout(2, Superseded)
        };
        let documents = documents(&[
            with_review(""),
            with_review("approver"),
            rollout(2, RolledBack),
            replaced_while_rolling_back,
            rollout(2, Halted),
            rollout(3, Completed),
            rollout(1, Completed),
        ]);
        assert_eq!(expired(&documents, 101), ["2"]);
    }

    #[test]
    fn the_rollout_that_sets_the_epoch_or_that_its_family_names_stays() {
        let mut documents = documents(&[rollout(1, Completed), rollout(2, Completed)]);
        let first = documents.rollouts["1"].value.encode_to_vec();
        documents.take(table::ROLLOUT, b"1", Some((3, first)));
        assert!(expired(&documents, 101).is_empty());
        for (version, named, expected) in [(4, "1", &[][..]), (5, "2", &["1"][..])] {
            let family = Family {
                rollout: named.into(),
                ..Family::default()
            };
            let stored = Some((version, family.encode_to_vec()));
            documents.take(table::FAMILY, b"web", stored);
            assert_eq!(expired(&documents, 101), expected);
        }
    }
}
