//! A family's settings in words: what it does by itself.

use fleet::desired_state::OwnerChange;
use fleet::{drift, versions};
use itertools::Itertools;
use otelconfig::judge::components;
use otelconfig::value::Value;

use state::control::Settings;

const DEFAULT: &str = "default";

/// What follows when somebody else claims an agent.
pub fn owner_change_name(policy: OwnerChange) -> &'static str {
    match policy {
        OwnerChange::Ask => "ask",
        OwnerChange::Auto => "auto",
    }
}

/// What follows a drift.
pub fn drift_name(policy: drift::Policy) -> &'static str {
    match policy {
        drift::Policy::Report => "report",
        drift::Policy::ReOffer => "re-offer",
    }
}

/// What follows from a component that a build lacks.
pub fn missing_name(policy: components::Policy) -> &'static str {
    match policy {
        components::Policy::Exclude => "exclude",
        components::Policy::Block => "block",
    }
}

/// A version policy; empty: every version is allowed.
pub fn versions_text(policy: &versions::Policy) -> String {
    let versions::Policy {
        from,
        below,
        behind_max,
    } = policy;
    let parts = [
        from.as_ref().map(|version| format!("from {version}")),
        below.as_ref().map(|version| format!("below {version}")),
        behind_max.map(|max| format!("at most {max} releases behind the newest")),
    ];
    parts.into_iter().flatten().join(", ")
}

fn parts(settings: &Settings) -> [(&'static str, String); 7] {
    let Settings {
        owner_change,
        drift,
        versions,
        missing,
        identity,
        telemetry,
        durability,
        // A share that rises has its own warning.
        may_drop: _,
        declined,
    } = settings;
    let versions = match versions_text(versions) {
        any if any.is_empty() => "any".to_owned(),
        some => some,
    };
    let identity = match identity.as_slice() {
        [] => DEFAULT.to_owned(),
        keys => format!("{keys:?}"),
    };
    let telemetry = super::telemetry::write(telemetry.as_deref(), *declined);
    let durability = super::durability::write(durability.as_ref(), *declined);
    [
        ("owner change", owner_change_name(*owner_change).to_owned()),
        ("drift", drift_name(*drift).to_owned()),
        ("missing components", missing_name(*missing).to_owned()),
        ("versions", versions),
        ("identity", identity),
        ("telemetry", or_default(telemetry)),
        ("durability", or_default(durability)),
    ]
}

fn or_default(value: Option<Value>) -> String {
    value.map_or(DEFAULT.to_owned(), |it| it.to_string())
}

/// Lists the settings on one line. `identity`, `telemetry` and `durability` appear only if they are set.
pub fn settings_text(settings: &Settings) -> String {
    parts(settings)
        .into_iter()
        .filter(|(_, value)| value != DEFAULT)
        .map(|(key, value)| format!("{key} {value}"))
        .join(", ")
}

/// `owner change auto instead of ask`; empty: nothing changes.
pub fn settings_change(before: &Settings, after: &Settings) -> String {
    let (before, after) = (parts(before), parts(after));
    let both = before.into_iter().zip(after);
    both.filter(|((_, before), (_, after))| before != after)
        .map(|((key, before), (_, after))| format!("{key} {after} instead of {before}"))
        .join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_and_their_changes_are_described() {
        let all = Settings {
            owner_change: OwnerChange::Auto,
            drift: drift::Policy::ReOffer,
            versions: versions::Policy {
                from: primitives::selector::Version::parse("0.150.0"),
                below: primitives::selector::Version::parse("0.160.0"),
                behind_max: Some(2),
            },
            missing: components::Policy::Block,
            identity: vec![],
            telemetry: None,
            durability: None,
            may_drop: Default::default(),
            declined: Default::default(),
        };
        assert_eq!(
            settings_text(&all),
            "owner change auto, drift re-offer, missing components block, versions from 0.150.0, below 0.160.0, at most \
             2 releases behind the newest"
        );
        let auto = Settings {
            owner_change: OwnerChange::Auto,
            ..Settings::default()
        };
        assert_eq!(
            settings_change(&Settings::default(), &auto),
            "owner change auto instead of ask"
        );
        assert_eq!(settings_change(&all, &all), "");
    }
}
