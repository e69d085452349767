//! Which extras a host's Supervisor and collector can run.

use primitives::selector::Facts;

use crate::add::telemetry::{FIRST_WITH_VIEWS, READY_ATTRIBUTE, is_before};
use crate::add::{durability, sensitive};
use crate::family::ability::Abilities;
use crate::judge::components::Available;
use crate::read::model::{Kind, type_of};

impl Abilities {
    /// What an agent can run with this collector version and build. An unknown build has no component.
    pub fn of(
        agent: &(impl Facts + ?Sized),
        version: Option<&str>,
        build: Option<&Available>,
    ) -> Abilities {
        let has = |kind, name| {
            build
                .and_then(|it| it.of(kind))
                .is_some_and(|it| it.contains(name))
        };
        let is_at_least = |first| !version.is_some_and(|it| is_before(it, first));

        // The Supervisor config that sets this attribute also sets the variables that the generated files refer to.
        let has_variables = agent.get(READY_ATTRIBUTE).is_some();
        let sends_metrics = has_variables && is_at_least(FIRST_WITH_VIEWS);
        let has_storage = has_variables
            && is_at_least(durability::FIRST_RELEASE)
            && has(Kind::Extension, type_of(durability::STORAGE));
        let masks = has(Kind::Processor, sensitive::branch::NATIVE);

        Self::OWN_METRICS.when(sends_metrics)
            | Self::DURABILITY.when(has_storage)
            | Self::NATIVE_MASKING.when(masks)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const METRICS: Abilities = Abilities::OWN_METRICS;
    const DURABLE: Abilities = Abilities::DURABILITY;
    const NATIVE: Abilities = Abilities::NATIVE_MASKING;

    #[test]
    fn an_agent_has_the_abilities_of_its_supervisor_version_and_build() {
        let prepared = BTreeMap::from([(READY_ATTRIBUTE.to_owned(), "true".to_owned())]);
        let bare = BTreeMap::new();
        let stock = Available::from_report([("extensions", "file_storage")]);
        let slim = Available::from_report([("extensions", "opamp")]);
        let native = Available::from_report([
            ("extensions", "file_storage"),
            ("processors", "sensitive_data"),
        ]);

        for (agent, version, build, expected) in [
            (
                &prepared,
                "0.158.0",
                Some(&native),
                METRICS | DURABLE | NATIVE,
            ),
            (&prepared, "0.158.0", Some(&stock), METRICS | DURABLE),
            (&prepared, "0.158.0", Some(&slim), METRICS),
            (&prepared, "0.158.0", None, METRICS),
            (&prepared, "0.129.0", Some(&stock), METRICS),
            (&prepared, "0.121.0", Some(&stock), Abilities::NONE),
            (&bare, "0.158.0", Some(&native), NATIVE),
        ] {
            assert_eq!(
                Abilities::of(agent, Some(version), build),
                expected,
                "{version} {build:?}"
            );
        }
    }
}
