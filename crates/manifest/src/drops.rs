//! Reads and writes `mayDrop`, of a family and of an overlay.

use std::collections::BTreeMap;

use fleet::waves::Size;
use otelconfig::family::Role;
use otelconfig::judge::drops::{self, SIGNALS};
use otelconfig::read::model::{Config, Kind};
use otelconfig::value::{Map, Value};
use primitives::share::WHOLE;
use state::control::Settings;
use state::partition::merged_config;

use super::reader::{Reader, join};
use super::size_text;

const KEY: &str = "mayDrop";

const IN_SPEC: &str = "spec.mayDrop";
const IN_TELEMETRY: &str = "spec.telemetry.mayDrop";

type Shares = BTreeMap<String, u32>;

pub(super) fn of_overlay(spec: &Map, reader: &mut Reader) -> Shares {
    let shares = spec.get(KEY).map(|it| by_signal(it, IN_SPEC, reader));
    shares.unwrap_or_default()
}

pub(super) fn of_family(spec: &Map, reader: &mut Reader) -> drops::Shares {
    drops::Shares(by_role(spec.get(KEY), IN_SPEC, spec, reader))
}

pub(super) fn of_telemetry(telemetry: &Map, spec: &Map, reader: &mut Reader) -> Shares {
    by_role(telemetry.get(KEY), IN_TELEMETRY, spec, reader)
}

/// A key that is both a role and a signal means the role, as it did before signals could be named.
fn by_role(value: Option<&Value>, at: &str, spec: &Map, reader: &mut Reader) -> Shares {
    let given = match value {
        None => return Shares::new(),
        Some(Value::Map(given)) => given,
        Some(all) => return by_signal(all, at, reader),
    };
    let roles = spec
        .get("roles")
        .and_then(Value::as_list)
        .unwrap_or_default();
    let names = Vec::from_iter(roles.iter().filter_map(|it| it.at(&["name"])));
    let mut shares = Shares::new();
    for (name, value) in given {
        if names
            .iter()
            .any(|it| it.as_str() == Some(name) || it.to_string() == *name)
        {
            shares.extend(of_role(name, value, at, reader));
        } else if name.is_empty() || SIGNALS.contains(&name.as_str()) {
            let key = match name.as_str() {
                "" => String::new(),
                signal => format!("/{signal}"),
            };
            shares.insert(key, share(value, at, reader));
        } else {
            reader.mistake(at, format!("names `{name}`, which is not a role of this family: use a role, `logs`, `metrics` or `traces`"));
        }
    }
    shares
}

/// A key that is no signal is a component's ID, which [`check_components`] looks for once the roles are read.
fn of_role(role: &str, value: &Value, at: &str, reader: &mut Reader) -> Shares {
    let at = join(at, role);
    let Value::Map(given) = value else {
        return Shares::from([(role.to_owned(), share(value, &at, reader))]);
    };

    let entry = |(name, it): (&String, _)| {
        (
            format!("{role}/{name}"),
            share(it, &join(&at, name), reader),
        )
    };
    given.iter().map(entry).collect()
}

/// Refuses a share for a component that its role lacks. It is a typo, or would excuse whatever gets that ID later.
pub(super) fn check_components(settings: &Settings, role: &Role, reader: &mut Reader) {
    let declared = settings.shares().of_components(&role.name);
    if declared.is_empty() {
        return;
    }

    // Validation reports a config that does not parse.
    let Some(merged) = merged_config(&role.config) else {
        return;
    };
    let config = Config::of(&merged);

    // A pipeline can list a component that a local file defines.
    let has = |kind, id: &str| {
        config.settings(kind, id).is_some()
            || config.kind_in(kind, id) == kind
                && config.pipelines().any(|it| it.stage(kind).contains(id))
    };

    for id in declared.keys() {
        if !has(Kind::Processor, id) && !has(Kind::Receiver, id) {
            let signals = SIGNALS.join(", ");
            let is_in_spec = settings.may_drop.of_components(&role.name).contains_key(id);
            let at = if is_in_spec { IN_SPEC } else { IN_TELEMETRY };
            reader.mistake(
                join(at, &role.name),
                format!("has an unknown key `{id}`: valid keys are {signals}, and the IDs of the role's processors and receivers"),
            );
        }
    }
}

fn by_signal(value: &Value, at: &str, reader: &mut Reader) -> Shares {
    let Value::Map(signals) = value else {
        return Shares::from([(String::new(), share(value, at, reader))]);
    };
    reader.known(signals, at, &SIGNALS);
    let entry = |(signal, it): (&String, _)| (signal.clone(), share(it, &join(at, signal), reader));
    signals.iter().map(entry).collect()
}

fn share(value: &Value, at: &str, reader: &mut Reader) -> u32 {
    let percent = value
        .as_str()
        .and_then(|it| it.strip_suffix('%')?.trim().parse::<f64>().ok());
    let Some(percent) = percent.filter(|it| (0.0..=100.0).contains(it)) else {
        reader.mistake(
            at,
            format!("has the value {value}: use a percentage from 0% to 100%"),
        );
        return 0;
    };
    (percent * f64::from(WHOLE / 100)).round() as u32
}

/// The field of either kind, unless nothing is declared.
pub(super) fn write(shares: &Shares) -> Option<(String, Value)> {
    let (mut fields, mut roles) = (Map::new(), BTreeMap::<&str, Map>::new());
    for (key, share) in shares {
        let (map, name) = match key.split_once('/') {
            None => (&mut fields, key.as_str()),
            Some(("", signal)) => (&mut fields, signal),
            Some((role, name)) => (roles.entry(role).or_default(), name),
        };
        map.insert(name.to_owned(), size_text(Size::Percent(*share)).into());
    }
    fields.extend(
        roles
            .into_iter()
            .map(|(role, it)| (role.to_owned(), Value::Map(it))),
    );
    let value = match (fields.len(), fields.get("")) {
        (0, _) => return None,
        (1, Some(all)) => all.clone(),
        _ => Value::Map(fields),
    };
    Some((KEY.to_owned(), value))
}

#[cfg(test)]
mod tests;
