//! The rules that let add-ons combine in any order.

use std::collections::BTreeMap;

use crate::add::addon::Addon;
use crate::judge::diff::{Listener, listeners};
use crate::judge::validate::Finding;
use crate::read::merge::over;
use crate::read::model::{EXTENSIONS, Kind, PIPELINES};
use crate::value::{Map, Path, Value};

const LOG_LEVEL: [&str; 4] = ["service", "telemetry", "logs", "level"];

/// `role` is the role's merged config, and each add-on comes with its own.
pub fn check(role: &Map, addons: &[(&Addon, Map)]) -> Vec<Finding> {
    let whole = Value::Map(role.clone());
    let mut checker = Checker {
        role: &whole,
        owners: BTreeMap::new(),
        findings: vec![],
    };
    let of_role = listeners(&whole);
    let mut earlier: Vec<Claims<'_>> = Vec::new();
    for (addon, config) in addons {
        checker.visit(&addon.name, &[], config);
        let mut opened = listeners(&Value::Map(over(role.clone(), config)));
        opened.retain(|it| !of_role.contains(it));
        if let Some(own) = shared_port(&opened, &of_role) {
            let message = format!(
                "add-on {} would open port {}, as its role does: use another port, or the role's component",
                addon.name, own.port
            );
            checker
                .findings
                .push(Finding::error(own.path.clone(), message));
        }
        let level = config
            .get(LOG_LEVEL[0])
            .and_then(|it| it.at(&LOG_LEVEL[1..]));
        let claims = Claims {
            addon,
            opened,
            level,
        };
        checker
            .findings
            .extend(earlier.iter().filter_map(|it| claims.conflict(it)));
        earlier.push(claims);
    }
    checker.findings
}

struct Checker<'a> {
    role: &'a Value,
    /// The add-on that defines each component and pipeline.
    owners: BTreeMap<Path, String>,
    findings: Vec<Finding>,
}

impl Checker<'_> {
    fn visit(&mut self, addon: &str, parent: &[&str], entries: &Map) {
        for (key, value) in entries {
            let keys = [parent, &[key.as_str()]].concat();
            if let Err(why) = self.entry(addon, &keys, value) {
                self.findings.push(Finding::error(
                    Path::of(keys),
                    format!("add-on {addon} {why}"),
                ));
            }
        }
    }

    fn entry(&mut self, addon: &str, keys: &[&str], value: &Value) -> Result<(), String> {
        let (path, of_role) = (Path::of(keys.iter().copied()), self.role.at(keys));
        if is_section(&keys[..keys.len() - 1]) {
            return match (of_role, self.owners.insert(path.clone(), addon.to_owned())) {
                (Some(_), _) => Err(format!(
                    "would change {path} of its role: use another ID, or edit the role"
                )),
                (_, Some(other)) => Err(format!(
                    "defines {path}, as add-on {other} does: rename it, or move it to the role"
                )),
                _ => Ok(()),
            };
        }
        if keys == LOG_LEVEL {
            return value.as_str().map(drop).ok_or_else(|| {
                format!(
                    "has {} at {path}: name a level, such as debug",
                    value.kind()
                )
            });
        }
        if of_role.is_some_and(|it| it.as_str().is_some()) {
            return Err(format!(
                "would replace {path} of its role: remove it, or write out the role's reference"
            ));
        }
        let is_parent = is_section(keys) || LOG_LEVEL.starts_with(keys);
        match value {
            // A Supervisor joins these lists.
            Value::List(_) if keys == EXTENSIONS => {}
            Value::Map(entries) if is_parent => self.visit(addon, keys, entries),
            _ if is_parent || keys == EXTENSIONS => {
                return Err(format!(
                    "has {} at {path}, which would replace what its role has there: fill it in or remove it",
                    value.kind()
                ));
            }
            _ => {
                return Err(format!(
                    "sets {path}, but can only add components and pipelines and set the log level: move it to the role"
                ));
            }
        }
        Ok(())
    }
}

/// Whether the keys lead to a map of components or pipelines.
fn is_section(keys: &[&str]) -> bool {
    keys == PIPELINES || matches!(keys, [one] if Kind::of_section(one).is_some())
}

/// What only one add-on of an agent can have.
struct Claims<'a> {
    addon: &'a Addon,
    opened: Vec<Listener>,
    level: Option<&'a Value>,
}

impl Claims<'_> {
    /// The selectors decide and not today's agents, because no gate watches an agent that joins later with both.
    fn conflict(&self, other: &Claims<'_>) -> Option<Finding> {
        let (path, what) = match shared_port(&self.opened, &other.opened) {
            Some(own) => (own.path.clone(), format!("both open port {}", own.port)),
            None if self.level? != other.level? => {
                (Path::of(LOG_LEVEL), "set different log levels".to_owned())
            }
            None => return None,
        };
        let message = format!(
            "add-ons {} and {} {what}, and one agent could have both: change one, or make their selectors exclude each other",
            other.addon.name, self.addon.name
        );
        (!self.addon.selector.excludes(&other.addon.selector))
            .then(|| Finding::error(path, message))
    }
}

fn shared_port<'l>(own: &'l [Listener], others: &[Listener]) -> Option<&'l Listener> {
    own.iter()
        .find(|it| others.iter().any(|other| it.collides(other)))
}

#[cfg(test)]
mod tests;
