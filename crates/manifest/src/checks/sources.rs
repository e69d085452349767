//! Receivers whose text a sensitive overlay cannot read.

use otelconfig::add::sensitive::sources;
use otelconfig::family::{ConfigMap, Role};
use otelconfig::judge::validate;
use proto::api::Finding;
use state::partition::merged_config;

/// Warns of each such receiver. `roles` include their overlays.
pub fn unreadable_sources(roles: &[Role]) -> Vec<Finding> {
    let of_role = |role: &Role| super::told(role, unreadable_sources_in(&role.config));
    roles.iter().flat_map(of_role).collect()
}

/// The same for one role's files.
pub fn unreadable_sources_in(config: &ConfigMap) -> Vec<validate::Finding> {
    let mut files = config.values();
    if !files.any(|it| sources::may_be_unreadable(&it.body)) {
        return vec![];
    }
    sources::unreadable_sources(&merged_config(config).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::Manifest;

    #[test]
    fn the_checks_of_a_masked_family_name_the_role_and_the_receiver() {
        let config = "{receivers: {journald: }, processors: {sensitive_data/pii.00000001: {patterns: [email]}}}";
        let yaml = format!(
            "apiVersion: muster/v1\nkind: Family\nmetadata: {{name: web}}\n\
             spec: {{precedence: 1, roles: [{{name: agent, selector: a = b, config: '{config}'}}]}}"
        );
        let parsed = crate::parse("", &yaml, &BTreeMap::new()).unwrap();
        let Manifest::Family(family) = &parsed[0] else {
            panic!("{parsed:?}");
        };

        let mut found = crate::checks::by_itself(family);
        found.retain(|it| it.message.contains("convert_message_bytes"));
        let places = Vec::from_iter(found.iter().map(|it| (&*it.role, &*it.path)));
        assert_eq!(places, [("agent", "receivers.journald")]);
    }
}
