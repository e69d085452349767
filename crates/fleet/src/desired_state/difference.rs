//! What differs between two snapshots, so that a step of one family's rollout does not re-evaluate every agent.

use super::{Families, Snapshot, SnapshotFamily};
use primitives::selector::Facts;

/// The rules read only the families that own an agent, are granted it, list it in a rollout, lend it to a rollout or
/// select it. An agent for which none of these has changed has the same desired state in both snapshots.
#[derive(Debug)]
pub struct Difference {
    /// The old and the new version of each family that differs. None: any agent may be affected.
    changed: Option<Families>,
}

impl Difference {
    pub fn between(before: &Snapshot, after: &Snapshot) -> Self {
        let is_local = before.epoch.incarnation() == after.epoch.incarnation()
            && before.pins == after.pins
            && before.lapsed == after.lapsed;
        let changed = || {
            let (old, new) = (&before.families, &after.families);
            old.missing_in(new)
                .chain(new.missing_in(old))
                .cloned()
                .collect()
        };
        Difference {
            changed: is_local.then(changed),
        }
    }

    pub fn everything() -> Self {
        Difference { changed: None }
    }

    pub fn is_empty(&self) -> bool {
        self.changed.as_ref().is_some_and(|it| it.is_empty())
    }

    pub fn has_family(&self, name: &str) -> bool {
        let changed = self.changed.as_ref();
        changed.is_none_or(|it| it.named(name).is_some())
    }

    pub fn has_rollout(&self, id: &str) -> bool {
        let changed = self.changed.as_ref();
        changed.is_none_or(|it| it.with_rollout(id).is_some())
    }

    /// Whether any revision of a changed family has a role that matches the agent.
    pub fn selects(&self, facts: &impl Facts) -> bool {
        let selects = |family: &SnapshotFamily| {
            let mut roles = family.revisions.values().flatten();
            roles.any(|role| role.selector.matches(facts))
        };
        let changed = self.changed.as_ref();
        changed.is_none_or(|it| it.candidates(facts).any(selects))
    }
}
