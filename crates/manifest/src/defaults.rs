//! Own metrics, errors and durability for a family that sets none of them.
//!
//! The server composes them into a revision as it does overlays, so they change no manifest's hash. They are
//! [`Extras`], so they never refuse a config, and an agent that cannot run one gets the others.

use otelconfig::add::addon;
use otelconfig::add::durability::{self, Durability};
use otelconfig::add::telemetry::{
    self, DEFAULT_INTERVAL_MS, RECOMMENDED_INTERVAL_MS, Telemetry, quoted_data,
};
use otelconfig::family::ability::{Abilities, Extras};
use otelconfig::family::{ConfigMap, Role};
use otelconfig::value::{Map, Value};
use state::control::{Declined, Settings};
use state::partition::merged_config;

/// What a manifest has turned off. The readers of these keys report their mistakes.
pub(super) fn declined(spec: &Map) -> Declined {
    let telemetry = spec.get("telemetry");
    let option = |key| telemetry.and_then(|it| it.at(&[key]));
    let is_off = |it: Option<&Value>| it == Some(&Value::Bool(false));
    let interval = option("interval").and_then(Value::as_str);
    let interval = interval.and_then(|it| proto::duration::parse(it).ok());

    Declined {
        telemetry: is_off(telemetry),
        errors: is_off(option("errors")),
        short_interval: interval.map(state::partition::millis) == Some(DEFAULT_INTERVAL_MS),
        durability: is_off(spec.get("durability")),
    }
}

/// The defaults that would add something to what a family has set itself.
pub fn wanted(settings: &Settings) -> Abilities {
    let adds_metrics = own_metrics(settings).as_ref() != settings.telemetry.as_deref();
    let adds_storage = settings.durability.is_none() && !settings.declined.durability;
    Abilities::OWN_METRICS.when(adds_metrics) | Abilities::DURABILITY.when(adds_storage)
}

/// The defaults for a role without overlays. `earlier` is the role that its agents run now.
pub fn defaults(settings: &Settings, role: &Role, earlier: Option<&Role>) -> Extras {
    let mut extras = Extras::default();
    let own = addon::with(&role.config, &[]);
    if state::bridge::resource_keys(&own).is_some() {
        return extras;
    }

    let wanted = wanted(settings);
    if wanted.contains(Abilities::OWN_METRICS) {
        let files = metrics_files(settings, role, own);
        extras.0.insert(Abilities::OWN_METRICS, files);
    }
    if wanted.contains(Abilities::DURABILITY) {
        // Another directory would strand the queues, and lose the file positions.
        let durability = earlier.and_then(durability_of).unwrap_or_default();
        let files = super::durability::default_files(&durability, role);
        extras.0.insert(Abilities::DURABILITY, files);
    }
    extras
}

/// What the family's collectors send, once the defaults have filled in what it leaves unset.
fn own_metrics(settings: &Settings) -> Option<Telemetry> {
    let declined = settings.declined;
    let mut telemetry = settings.telemetry.as_deref().cloned().unwrap_or_default();
    telemetry.errors |= !declined.errors;
    if telemetry.interval_ms == DEFAULT_INTERVAL_MS && !declined.short_interval {
        telemetry.interval_ms = RECOMMENDED_INTERVAL_MS;
    }
    (!declined.telemetry).then_some(telemetry)
}

/// [`own_metrics`] for one role. A log that has whole records stays on the host, unless the family asks for `errors`.
pub(super) fn own_metrics_of(settings: &Settings, role: &Role) -> Option<Telemetry> {
    let mut telemetry = own_metrics(settings)?.with_hosts_certificate();
    let config = merged_config(&addon::with(&role.config, &[])).unwrap_or_default();
    let is_asked = settings.telemetry.as_ref().is_some_and(|it| it.errors);
    telemetry.errors &= is_asked || quoted_data(&config).is_empty();
    Some(telemetry)
}

/// `own` are the role's files without its add-ons.
fn metrics_files(settings: &Settings, role: &Role, mut own: ConfigMap) -> ConfigMap {
    let Some(telemetry) = own_metrics_of(settings, role) else {
        return ConfigMap::new();
    };
    if settings.telemetry.is_some() {
        own.remove(telemetry::FILE);
    }

    let alone = Role {
        config: own,
        ..role.clone()
    };
    super::telemetry::default_files(&telemetry, &settings.may_drop, &alone)
}

/// The directory below the Supervisor's storage that a role uses, by its manifest or by default.
pub fn durability_of(role: &Role) -> Option<Durability> {
    let by_default = role.extras.0.get(&Abilities::DURABILITY);
    let file = by_default.unwrap_or(&role.config).get(durability::FILE)?;
    Durability::below_supervisor(&role.name, &proto::yaml::parse(&file.body).ok()?)
}

#[cfg(test)]
mod tests;
