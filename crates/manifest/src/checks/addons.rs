//! What validating a role with all its add-ons cannot show: that each of them works with and without the others.

use std::collections::BTreeMap;

use otelconfig::add::addon::{self, Addon, File};
use otelconfig::add::variables::{Values, Variables};
use otelconfig::family::Role;
use otelconfig::judge::validate::{Finding, Severity, validate};
use otelconfig::read::merge::{expand, merge};
use otelconfig::read::model::{Config, Kind, is_same_type, type_of};
use otelconfig::value::{Path, Value};

use super::{by_row, rendered};

/// `bodies` are the parsed files of the role's config.
pub(super) fn check(
    role: &Role,
    bodies: &BTreeMap<String, Value>,
    variables: Option<&Variables>,
) -> Vec<Finding> {
    let mut own = addon::with(bodies, &[]);
    own.remove(otelconfig::add::overlay::FILE);
    let own = merge(&own).unwrap_or_default();
    let found = by_row(&role.config, variables, |values| {
        let map = |body: &Value| {
            rendered(body, values)
                .as_map()
                .map(expand)
                .unwrap_or_default()
        };
        let addons = role
            .addons
            .iter()
            .filter_map(|it| Some((it, map(bodies.get(&File::Config.of(&it.name))?))));
        otelconfig::judge::independence::check(&map(&own), &Vec::from_iter(addons))
    });
    if !found.is_empty() {
        return found;
    }
    // Variables cannot be used in keys, so all rows define the same components.
    let first = variables.and_then(|it| it.all().next());
    let mut found = dependencies(role, bodies, first.map(|(_, values)| values));
    found.extend(shared_files(role, &own, bodies));
    found
}

/// Warns where an add-on reads files that its role or an earlier add-on reads on the same agents.
fn shared_files(role: &Role, own: &Value, bodies: &BTreeMap<String, Value>) -> Vec<Finding> {
    let mut earlier = vec![(None, read_files(own))];
    let mut found = Vec::new();

    for addon in &role.addons {
        let files = bodies
            .get(&File::Config.of(&addon.name))
            .map(read_files)
            .unwrap_or_default();
        for (other, theirs) in &earlier {
            let whose = match other {
                None => "its role".to_owned(),
                Some(Addon { selector, .. }) if selector.excludes(&addon.selector) => continue,
                Some(Addon { name, .. }) => format!("add-on {name}"),
            };
            if let Some((file, receiver)) =
                files.iter().find(|(file, _)| theirs.contains_key(*file))
            {
                let message = format!(
                    "add-on {} reads {file}, as {whose} does: on an agent that has both, each line arrives twice",
                    addon.name
                );
                found.push(Finding::warning(Path::of(["receivers", receiver]), message));
            }
        }
        earlier.push((Some(addon.clone()), files));
    }
    found
}

/// The paths and globs of a config's `file_log` receivers, each with the ID of one that has it.
fn read_files(config: &Value) -> BTreeMap<&str, &str> {
    let used = Config::of(config)
        .pipelines()
        .flat_map(|it| it.ends(Kind::Receiver));
    let readers = used.filter(|id| is_same_type(Kind::Receiver, "file_log", type_of(id)));

    let mut files = BTreeMap::new();
    for id in readers {
        let included = config
            .at(&["receivers", id, "include"])
            .and_then(Value::as_list);
        files.extend(
            included
                .into_iter()
                .flatten()
                .filter_map(Value::as_str)
                .map(|it| (it, id)),
        );
    }
    files
}

/// The errors that appear only when some add-ons are left out.
fn dependencies(
    role: &Role,
    bodies: &BTreeMap<String, Value>,
    values: Option<&Values>,
) -> Vec<Finding> {
    let errors = |files: &BTreeMap<String, Value>, known: &[Finding]| {
        let mut found = merge(files).map_or(vec![], |it| validate(&rendered(&it, values)));
        found.retain(|it| {
            it.severity == Severity::Error && known.iter().all(|old| old.path != it.path)
        });
        found
    };
    let mut known = errors(bodies, &[]);
    let mut found = errors(&addon::with(bodies, &[]), &known);
    known.extend(found.iter().cloned());
    for it in &mut found {
        it.message += " (on agents without add-ons)";
    }
    for name in role.addons.iter().map(|it| it.name.as_str()) {
        for it in errors(&addon::with(bodies, &[name]), &known) {
            found.push(Finding::error(
                it.path,
                format!(
                    "add-on {name} cannot rely on another add-on: {}",
                    it.message
                ),
            ));
        }
    }
    found
}
