//! What validating a role with all its add-ons cannot show: that each of them also works without the others.

use std::collections::BTreeMap;

use otelconfig::addon::{self, File};
use otelconfig::family::Role;
use otelconfig::merge::{expand, merge};
use otelconfig::validate::{Finding, Severity, validate};
use otelconfig::value::Value;
use otelconfig::variables::{Values, Variables, substitute};

use super::by_row;

/// `bodies` are the parsed files of the role's config.
pub(super) fn check(
    role: &Role,
    bodies: &BTreeMap<String, Value>,
    variables: Option<&Variables>,
) -> Vec<Finding> {
    let mut own = addon::with(bodies, &[]);
    own.remove(otelconfig::overlay::FILE);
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
        otelconfig::independence::check(&map(&own), &Vec::from_iter(addons))
    });
    if !found.is_empty() {
        return found;
    }
    // Variables cannot be used in keys, so all rows define the same components.
    let first = variables.and_then(|it| it.all().next());
    dependencies(role, bodies, first.map(|(_, values)| values))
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

fn rendered(body: &Value, values: Option<&Values>) -> Value {
    values.map_or_else(|| body.clone(), |values| substitute(body, values))
}
