//! Warns of component types and settings that are one typing error away from a name that the fleet knows.

use std::collections::{BTreeMap, BTreeSet};

use fleet::governance::grants::{is_confined, team_term};
use manifest::FamilySpec;
use otelconfig::family::Role;
use otelconfig::read::model::{Kind, is_same_type, type_of};
use otelconfig::value::{Path, Value};
use partition::merged_config;
use primitives::selector::Selector;
use proto::api::{Finding, FindingKind};

use super::unchecked::not_checked;
use crate::context::Context;
use crate::revisions::checks;
use crate::survey::vocabulary::{self, Builds, Settings};

/// Agents of each partition whose builds are read for a role. All are read before a type is reported.
const SAMPLE: usize = 64;
/// For one role.
const WARNINGS_MAX: usize = 20;
/// Shorter names, such as `key` and `keys`, differ by one letter on purpose.
const NAME_BYTES_MIN: usize = 4;

/// The checks of one apply, which reads the fleet's settings once for all of its families.
pub(super) struct NearMisses<'a> {
    cx: &'a Context,
    /// By team. `None`: of the whole fleet.
    settings: BTreeMap<Option<String>, Settings>,
}

impl<'a> NearMisses<'a> {
    pub fn new(cx: &'a Context) -> Self {
        let settings = BTreeMap::new();
        NearMisses { cx, settings }
    }

    /// Also says for which roles the types could not be checked.
    pub fn of(&mut self, family: &FamilySpec) -> Vec<Finding> {
        // A team learns nothing about other teams' configs.
        let is_own = |role: &Role| is_confined(&role.selector, &family.owner);
        let team = family.roles.iter().all(is_own);
        let team = team.then(|| family.owner.clone());
        let cx = self.cx;
        let settings = self.settings.entry(team).or_insert_with_key(|team| {
            let term = team.as_deref().map(|team| team_term([team]));
            let selector = term.map(|it| Selector::from_stored(&it));
            vocabulary::settings(cx, &selector.unwrap_or_else(vocabulary::all))
        });
        let of_role = |role| of_role(cx, role, settings);
        family.roles.iter().flat_map(of_role).collect()
    }
}

fn of_role(cx: &Context, role: &Role, settings: &Settings) -> Vec<Finding> {
    let Some(config) = merged_config(&role.config) else {
        return vec![];
    };
    let defined = components(&config);
    let sampled = vocabulary::builds(cx, &role.selector, Some(SAMPLE));
    let is_enough = sampled.reporting > 0 && mistyped_types(&defined, &sampled).is_empty();
    let builds = match is_enough || sampled.reporting == sampled.matching {
        true => sampled,
        false => vocabulary::builds(cx, &role.selector, None),
    };
    let types = mistyped_types(&defined, &builds).into_iter();
    let found = types.chain(mistyped_settings(&defined, settings));
    let warning = |(path, message): (Path, String)| Finding {
        path: path.to_string(),
        ..checks::warning(FindingKind::Config, &role.name, message)
    };
    let name = &role.name;
    let unchecked = match (builds.matching, builds.reporting) {
        (0, _) => Some(format!("no agent matches role {name}")),
        (_, 0) => Some(format!("no agent of role {name} reports its components")),
        _ => None,
    };
    let unchecked = unchecked.map(|why| not_checked(format!("Component types: {why}")));
    let warnings = found.take(WARNINGS_MAX).map(warning);
    warnings.chain(unchecked).collect()
}

/// A component that a config defines.
struct Defined<'a> {
    path: Path,
    kind: Kind,
    name: &'a str,
    body: &'a Value,
}

fn components(merged: &Value) -> Vec<Defined<'_>> {
    let mut all = Vec::new();
    for (root, config) in otelconfig::read::bridge::configs(merged) {
        for kind in Kind::ALL {
            let section = config.at(&[kind.section()]).and_then(Value::as_map);
            all.extend(section.into_iter().flatten().map(|(id, body)| Defined {
                path: root.key(kind.section()).key(id),
                kind,
                name: type_of(id),
                body,
            }));
        }
    }
    all
}

fn mistyped_types(defined: &[Defined<'_>], builds: &Builds) -> Vec<(Path, String)> {
    let mistyped = |Defined {
                        path, kind, name, ..
                    }: &Defined<'_>| {
        let of_kind = builds.types.keys().filter(|(other, _)| other == kind);
        let mut known = of_kind.map(|(_, name)| name);
        let near = known.clone().find(|known| is_near(name, known))?;
        let message = format!("no matching agent has the {kind} `{name}`: did you mean `{near}`?");
        let exists = known.any(|known| is_same_type(*kind, name, known));
        (!exists).then(|| (path.clone(), message))
    };
    let found = defined.iter().filter_map(mistyped);
    found.take(WARNINGS_MAX).collect()
}

fn mistyped_settings(defined: &[Defined<'_>], settings: &Settings) -> Vec<(Path, String)> {
    let (mut found, mut by_type) = (BTreeSet::new(), BTreeMap::new());
    for component in defined {
        let (kind, name) = (component.kind, component.name);
        let known = by_type.entry((kind, name));
        let known = &*known.or_insert_with(|| settings.paths(kind, name));
        vocabulary::visit(component.body, &mut Vec::new(), &mut |keys| {
            let Some((key, parents)) = keys.split_last() else {
                return;
            };
            let written = keys.join(".");
            if found.len() >= WARNINGS_MAX || known.contains(written.as_str()) {
                return;
            }
            let parent = &written[..written.len() - key.len()];
            let mut siblings = known.iter().filter_map(|it| it.strip_prefix(parent));
            if let Some(near) = siblings.find(|it| !it.contains('.') && is_near(key, it)) {
                let message = format!(
                    "no agent uses `{written}` with the {kind} `{name}`: did you mean `{near}`?"
                );
                // A path cannot lead through a list without its index, so it then ends at the component.
                let path = Path::of(parents.iter().chain([key]).copied());
                let path = match component.body.get(&path) {
                    Some(_) => component.path.join(&path),
                    None => component.path.clone(),
                };
                found.insert((path, message));
            }
        });
    }
    found.into_iter().collect()
}

/// Whether they differ only in case and underscores, or by one letter that is added, dropped, replaced or swapped. Two
/// letters would be too many: `min_size` and `max_size` are both right.
fn is_near(written: &str, known: &str) -> bool {
    if written.len().min(known.len()) < NAME_BYTES_MIN || written.len().abs_diff(known.len()) > 4 {
        return false;
    }
    let [a, b] = [written, known].map(|it| it.to_ascii_lowercase().replace('_', "").into_bytes());
    let (mut a, mut b) = (&a[..], &b[..]);
    while !a.is_empty() && a.first() == b.first() {
        (a, b) = (&a[1..], &b[1..]);
    }
    while !a.is_empty() && a.last() == b.last() {
        (a, b) = (&a[..a.len() - 1], &b[..b.len() - 1]);
    }
    let is_slip = match (a, b) {
        ([w, x], [y, z]) => w == z && x == y,
        _ => a.len() <= 1 && b.len() <= 1,
    };
    is_slip && !a.iter().chain(b).any(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slip_is_near_but_a_related_name_is_not() {
        for (written, known, near) in [
            ("bacth", "batch", true),
            ("blocked_valuse", "blocked_values", true),
            ("endpont", "endpoint", true),
            ("insecuure", "insecure", true),
            ("sendBatchSize", "send_batch_size", true),
            ("min_size", "max_size", false),
            ("include", "exclude", false),
            ("keys", "key", false),
            ("rfc5424", "rfc5425", false),
        ] {
            assert_eq!(is_near(written, known), near, "{written} {known}");
        }
    }

    #[test]
    fn a_setting_is_compared_with_its_siblings_in_the_same_type() {
        let parse = |text| proto::yaml::parse(text).unwrap();
        let fleet = parse("exporters: {otlp_grpc: {endpoint: a, tls: {insecure: true}}}");
        let written = parse(
            "exporters: {otlp/a: {insecur: 1, tls: {insecur: 1}, timeout: 1}, file: {endpont: a}}",
        );
        let found = mistyped_settings(&components(&written), &Settings::of(&fleet));
        let message =
            "no agent uses `tls.insecur` with the exporter `otlp`: did you mean `insecure`?";
        let path = Path::of(["exporters", "otlp/a", "tls", "insecur"]);
        assert_eq!(found, [(path, message.to_owned())]);
    }
}
