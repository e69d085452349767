//! The bytes that a revision hash covers.
//!
//! They read like messages because the first release hashed its messages. They are a stored format now: one changed
//! byte turns every unchanged manifest into a new revision. So this module shares no text with the rest of the crate,
//! and a new key may add bytes only when it differs from its default. Selectors and versions are hashed in their
//! canonical syntax, which is also how they are stored.

use std::collections::BTreeMap;

use fleet::desired_state::OwnerChange;
use fleet::{drift, versions};
use otelconfig::add::telemetry::Telemetry;
use otelconfig::add::tenant::{Grant, Tenancy};
use otelconfig::add::variables::{Values, Variables};
use otelconfig::judge::components;
use otelconfig::judge::leak_test::LeakTest;
use otelconfig::judge::validate::{Policy, Rule};
use otelconfig::read::model::Kind;
use primitives::digest::Digest;
use state::control::Settings;

use super::FamilySpec;

impl FamilySpec {
    /// Covers approvals and settings as well as configs, so that an approver sees a change to any of them.
    pub fn revision_hash(&self) -> Digest {
        let mut parts: Vec<String> = self.policies.iter().map(policy).collect();
        if self.approvals > 0 {
            parts.push(format!("needs {} approvals", self.approvals));
        }
        if self.settings != Settings::default() {
            parts.push(settings(&self.settings));
        }
        let test = |it: &LeakTest| {
            format!(
                "{} {} except {}",
                if it.keeps {
                    "always keeps"
                } else {
                    "never exports"
                },
                yaml(&it.value),
                it.except.join(" ")
            )
        };
        parts.extend(self.tests.iter().map(test));
        parts.extend(self.variables.iter().map(variables));
        let gated = self.roles.iter().filter(|it| !it.feature_gates.is_empty());
        parts.extend(gated.map(|it| {
            format!(
                "feature gates of {} {}",
                it.name,
                it.feature_gates.join(" ")
            )
        }));
        parts.extend(
            self.roles
                .iter()
                .filter_map(|it| Some(tenants(&it.name, it.tenants.as_ref()?))),
        );
        otelconfig::family::revision_hash(self.precedence, &self.roles, &parts)
    }
}

fn tenants(role: &str, tenancy: &Tenancy) -> String {
    let Tenancy {
        plan,
        every_ms,
        pipelines,
        grants,
    } = tenancy;
    let grant = |(team, it): (&String, &Grant)| {
        format!(
            "\n{team}\t{}\t{}",
            it.namespaces.join(" "),
            it.paths.join("\t")
        )
    };
    let grants = String::from_iter(grants.iter().map(grant));
    format!(
        "tenants of {role} by plan {plan} every {every_ms} from {}{grants}",
        pipelines.join("\t")
    )
}

fn variables(variables: &Variables) -> String {
    let row = |(key, values): (&str, &Values)| {
        let cells = values
            .iter()
            .flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]);
        let parts: Vec<&[u8]> = [key.as_bytes()].into_iter().chain(cells).collect();
        Digest::of("muster.row.v1", &parts).to_hex()
    };
    let rows: Vec<String> = variables.all().map(row).collect();
    format!("variables by {} {}", variables.by, rows.join(" "))
}

fn policy(Policy { rule, only }: &Policy) -> String {
    let rule = match rule {
        Rule::RequireProcessor {
            pipeline,
            processor,
        } => format!("{pipeline} pipelines contain a `{processor}` processor"),
        Rule::ForbidComponent { kind, component } => {
            let kind = match kind {
                Kind::Receiver => "receiver",
                Kind::Processor => "processor",
                Kind::Exporter => "exporter",
                Kind::Extension => "extension",
                Kind::Connector => "connector",
            };
            format!("no `{component}` {kind}").to_lowercase()
        }
    };
    match only {
        None => rule,
        Some(only) => format!("{rule} where {only}"),
    }
}

fn settings(settings: &Settings) -> String {
    let Settings {
        owner_change,
        drift,
        versions,
        missing,
        identity,
        telemetry: own_metrics,
        durability,
        may_drop,
        declined,
    } = settings;
    let owner_change = match owner_change {
        OwnerChange::Ask => "owner change ask",
        OwnerChange::Auto => "owner change auto",
    };
    let drift = match drift {
        drift::Policy::Report => "drift report",
        drift::Policy::ReOffer => "drift re-offer",
    };
    let missing = match missing {
        components::Policy::Exclude => "missing components exclude",
        components::Policy::Block => "missing components block",
    };
    list([
        Some(format!("{owner_change}, {drift}, {missing}")),
        Some(format!("versions {}", version_range(versions))),
        (!identity.is_empty()).then(|| format!("identity {identity:?}")),
        own_metrics.as_deref().map(telemetry),
        durability
            .as_ref()
            .map(|it| format!("durability {}", it.directory)),
        shares(&may_drop.0).map(|it| format!("may drop {it}")),
        declined.telemetry.then(|| "no telemetry".to_owned()),
        declined.errors.then(|| "no errors".to_owned()),
        declined
            .short_interval
            .then(|| "no short interval".to_owned()),
        declined.durability.then(|| "no durability".to_owned()),
    ])
}

fn version_range(range: &versions::Policy) -> String {
    let versions::Policy {
        from,
        below,
        behind_max,
    } = range;
    list([
        (*range == versions::Policy::default()).then(|| "any".to_owned()),
        from.as_ref().map(|version| format!("from {version}")),
        below.as_ref().map(|version| format!("below {version}")),
        behind_max.map(|max| format!("at most {max} releases behind the newest")),
    ])
}

fn telemetry(telemetry: &Telemetry) -> String {
    let Telemetry {
        interval_ms,
        endpoint,
        token_env,
        ca_file,
        cert_file,
        key_file,
        may_drop,
        errors,
        bytes,
        // Where it matters, a role has another file.
        no_bytes: _,
    } = telemetry;
    let interval = match *interval_ms {
        60_000 => None,
        ms if ms % 60_000 == 0 => Some(format!("{}m", ms / 60_000)),
        ms if ms % 1_000 == 0 => Some(format!("{}s", ms / 1_000)),
        ms => Some(format!("{ms}ms")),
    };
    let entry = |key, text: &Option<String>| Some(format!("{key}: {}", yaml(text.as_ref()?)));
    let entries = list([
        bytes.then(|| "bytes: true".to_owned()),
        entry("caFile", ca_file),
        entry("certFile", cert_file),
        entry("endpoint", endpoint),
        errors.then(|| "errors: true".to_owned()),
        entry("interval", &interval),
        entry("keyFile", key_file),
        shares(may_drop).map(|it| format!("mayDrop: {it}")),
        entry("tokenEnv", token_env),
    ]);
    match entries.as_str() {
        "" => "telemetry true".to_owned(),
        entries => format!("telemetry {{{entries}}}"),
    }
}

fn shares(may_drop: &BTreeMap<String, u32>) -> Option<String> {
    let percent = |share: &u32| format!("\"{}%\"", f64::from(*share) / 1000.0);
    let by_role = |(role, share): (&String, _)| Some(format!("{}: {}", yaml(role), percent(share)));
    match (may_drop.len(), may_drop.get("")) {
        (0, _) => None,
        (1, Some(share)) => Some(percent(share)),
        _ => Some(format!("{{{}}}", list(may_drop.iter().map(by_role)))),
    }
}

/// A YAML scalar. Control characters need no escape, because no valid manifest has them in these values.
fn yaml(text: &str) -> String {
    let keywords = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];
    if text.starts_with(|c: char| c.is_ascii_alphabetic() || "_/".contains(c))
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
        && !keywords.contains(&text.to_ascii_lowercase().as_str())
    {
        return text.to_owned();
    }
    let escape = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
            format!("\\u{:04x}", u32::from(c))
        }
        _ => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

fn list(items: impl IntoIterator<Item = Option<String>>) -> String {
    items.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
