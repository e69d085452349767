//! Tells an application with an OpAMP client from a collector.
//!
//! Some SDK clients acknowledge any config, so what an agent answers does not show whether it can run one.

use primitives::selector::Facts;

/// Every OpenTelemetry SDK puts these into its resource.
const SDK_KEYS: [&str; 2] = ["telemetry.sdk.language", "telemetry.sdk.name"];

/// How the `service.name` of the upstream collector distributions begins.
const COLLECTOR_NAMES: [&str; 2] = ["otelcol", "io.opentelemetry.collector"];

/// Whether an agent describes itself as an SDK. Only collectors list their components.
pub fn is_sdk(facts: &impl Facts, lists_components: bool) -> bool {
    let name = || facts.get("service.name").unwrap_or_default();
    !lists_components
        && SDK_KEYS.iter().any(|key| facts.get(key).is_some())
        && !COLLECTOR_NAMES
            .iter()
            .any(|start| name().starts_with(start))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_collector_that_copies_sdk_attributes_is_still_a_collector() {
        let facts = |service: &str, key: &str| {
            let pairs = [("service.name", service), (key, "go")];
            BTreeMap::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())))
        };
        assert!(is_sdk(&facts("checkout", SDK_KEYS[0]), false));
        assert!(is_sdk(&facts("checkout", SDK_KEYS[1]), false));
        assert!(!is_sdk(&facts("checkout", "os.type"), false));
        assert!(!is_sdk(&facts("otelcol-contrib", SDK_KEYS[0]), false));
        assert!(!is_sdk(&facts("our-collector", SDK_KEYS[0]), true));
    }
}
