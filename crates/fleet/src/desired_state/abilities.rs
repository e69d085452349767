//! Which of a role's extras an agent can run.

use otelconfig::collector::Need;
use otelconfig::family::ability::Abilities;
use primitives::selector::Facts;

use super::{SnapshotFamily, SnapshotRole, Subject};

impl<F: Facts> Subject<'_, F> {
    /// Its abilities among those that the role uses. They follow its facts without a decision, because a config that it
    /// can no longer run must not wait for one.
    pub fn abilities_in(&self, family: Option<&SnapshotFamily>, role: &SnapshotRole) -> Abilities {
        let used = role
            .combinations()
            .map_or(Abilities::NONE, |it| it.abilities());
        if used == Abilities::NONE {
            return used;
        }

        let is_replaced =
            role.need(self.facts, self.accepts_packages, self.installed) == Some(Need::Package);
        let next = role.collector.as_ref().filter(|_| is_replaced);
        let next = next.map(|it| it.version.to_string());
        let version = next.as_deref().or(self.facts.get("service.version"));
        let mut abilities = Abilities::of(self.facts, version, self.components);

        // A component list that has not been read yet must not restart a collector without its queues.
        if self.components.is_none() {
            abilities = abilities | self.running_abilities(family);
        }

        // Its next build may lack Muster's processor, and stock components mask on any build.
        let may_change_build = is_replaced || role.collector.is_none() && self.installed.is_some();
        abilities.without(Abilities::NATIVE_MASKING.when(may_change_build)) & used
    }

    /// Those of its last offer that depend on its build.
    fn running_abilities(&self, family: Option<&SnapshotFamily>) -> Abilities {
        let roles = family.zip(self.revision).map(|(it, at)| it.roles(at));
        let mut roles = roles.unwrap_or_default().iter();
        let found = roles.find_map(|it| it.combinations()?.find(self.delivery?));
        found.map_or(Abilities::NONE, |it| {
            it.abilities.without(Abilities::OWN_METRICS)
        })
    }
}
