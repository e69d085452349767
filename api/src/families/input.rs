//! Rules for new input only. What is already stored keeps its meaning and hash when it is applied again.

use control::checks;
use control::controller::ask;
use fleet::rollout::PlanSpec;
use fleet::selector::Selector;
use manifest::text_diff::{invisible_change, normalized};
use manifest::{FamilySpec, Manifest};
use partition::control::Documents;
use proto::api::Finding;

use super::apply::{object_of, stored_manifest};

/// Makes version terms match every spelling, except in selectors that the stored object already has.
pub(super) fn expand_versions(documents: &Documents, manifests: &mut [Manifest]) {
    for manifest in manifests {
        let mut stored = stored_manifest(documents, &object_of(manifest));
        let known = stored.as_mut().map(selectors).unwrap_or_default();
        for selector in selectors(manifest) {
            if !known.contains(&selector) {
                *selector = selector.with_version_spellings();
            }
        }
    }
}

fn selectors(manifest: &mut Manifest) -> Vec<&mut Selector> {
    match manifest {
        Manifest::Family(family) => {
            let of_policies = family
                .policies
                .iter_mut()
                .filter_map(|policy| policy.only.as_mut());
            family
                .roles
                .iter_mut()
                .map(|role| &mut role.selector)
                .chain(of_policies)
                .collect()
        }
        Manifest::Plan { spec, .. } => spec
            .waves
            .iter_mut()
            .filter_map(|wave| wave.selector.as_mut())
            .collect(),
        Manifest::Budget(_) => vec![],
    }
}

/// One line for each check or wave selector that cannot be evaluated.
pub(super) fn plan_errors(name: &str, plan: &PlanSpec, with_observers: bool) -> Vec<String> {
    let mut errors = Vec::new();
    for (number, wave) in (1..).zip(&plan.waves) {
        for spec in wave
            .gate
            .checks
            .iter()
            .filter(|spec| with_observers || !spec.observe)
        {
            if let Err(why) = ask::validate(&spec.check) {
                errors.push(
                    format!("plan {name}, wave {number}, check {}: {why}", spec.check)
                        .replace('\n', " "),
                );
            }
        }
        if let Some(selector) = wave
            .selector
            .as_ref()
            .filter(|selector| selector.is_unreadable())
        {
            errors.push(format!(
                "plan {name}, wave {number}, selector `{selector}`: {}",
                fleet::rollout::UNREADABLE
            ));
        }
    }
    errors
}

/// Warns of configs that differ from the latest revision only in how an editor saved them.
pub(super) fn line_ending_warnings(documents: &Documents, family: &FamilySpec) -> Vec<Finding> {
    let latest = documents.revision(&family.name, 0);
    let files = family
        .roles
        .iter()
        .flat_map(|role| role.config.iter().map(move |file| (role, file)));
    let warnings = files.filter_map(|(role, (name, new))| {
        let old = latest?
            .value
            .roles
            .iter()
            .find(|old| old.name == role.name)?
            .config
            .get(name)?;
        let change = invisible_change(&old.body, &new.body)
            .filter(|_| normalized(&old.body) == normalized(&new.body))?;
        let name = family.paths.of(&role.name, "config").unwrap_or(name);
        Some(checks::warning(
            &role.name,
            format!("config `{name}`: {change}; a rollout would still send it to every agent"),
        ))
    });
    warnings.collect()
}

/// Warns of configs that parse, but not as they look.
pub(super) fn paste_warnings(family: &FamilySpec) -> Vec<Finding> {
    let warnings = family.roles.iter().flat_map(|role| {
        let configs = [("config", &role.config), ("baseline", &role.baseline)].into_iter();
        let files = configs.flat_map(|(key, config)| config.iter().map(move |file| (key, file)));
        files.filter_map(|(key, (name, file))| {
            let mistake = proto::yaml::paste_mistake(&file.body)?;
            let name = family.paths.of(&role.name, key).unwrap_or(name);
            Some(checks::warning(
                &role.name,
                format!("{key} `{name}`: {mistake}"),
            ))
        })
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use fleet::rollout::{WaveSpec, default_plan};
    use partition::control::{Doc, plan_spec, plan_to_store};
    use proto::store;

    use super::*;

    #[test]
    fn a_stored_version_selector_is_not_rewritten() {
        let selector = Selector::parse("service.version != v0.150.0").ok();
        let spec = PlanSpec::of(vec![WaveSpec {
            selector,
            ..WaveSpec::default()
        }]);
        let mut documents = Documents::default();
        let value = plan_to_store("old", &spec).into();
        documents
            .plans
            .insert("old".into(), Doc { version: 1, value });
        let mut manifests = ["old", "new"].map(|name| Manifest::Plan {
            name: name.into(),
            spec: spec.clone(),
        });
        expand_versions(&documents, &mut manifests);
        assert_eq!(
            manifests.map(|mut manifest| selectors(&mut manifest)[0].to_string()),
            [
                "service.version != v0.150.0",
                "service.version notin (0.150.0, v0.150.0)"
            ]
        );
    }

    #[test]
    fn a_plan_of_a_newer_release_is_kept_whole_and_reported() {
        let mut stored = plan_to_store("next", &default_plan());
        stored.waves[0].selector = "ip within 10/8".into();
        let check = store::Check {
            kind: "slo".into(),
            text: "checkout".into(),
            observe: false,
        };
        stored.waves[1].gate.as_mut().unwrap().checks.push(check);
        let plan = plan_spec(&stored);
        assert_eq!(plan_to_store("next", &plan), stored);
        let errors = plan_errors("next", &plan, false);
        assert!(errors[0].starts_with("plan next, wave 1, selector `ip within 10/8`"));
        assert!(errors[1].starts_with("plan next, wave 2, check unknown `slo`"));
    }
}
