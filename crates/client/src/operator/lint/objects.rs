//! Checks parsed manifests alone and against each other, with the functions that the server uses.

use formats::recipe::tenant::{compile, name_steps};
use manifest::locate::{Document, Place};
use manifest::{FamilySpec, Manifest, checks};
use otelconfig::add::overlay::Overlay;
use otelconfig::judge::census::Census;
use otelconfig::judge::policy::FleetPolicy;
use otelconfig::read::host::LocalConfig;
use proto::api::{Finding, FindingKind};

use crate::render::lint::{Problem, Severity};

/// A manifest, and where it is written.
pub struct Object<'a> {
    pub path: &'a str,
    pub manifest: Manifest,
    pub document: Document<'a>,
}

impl Object<'_> {
    fn name(&self) -> String {
        match &self.manifest {
            Manifest::Family(family) => format!("family/{}", family.name),
            Manifest::Plan { name, .. } => format!("plan/{name}"),
            Manifest::Overlay { spec, .. } => otelconfig::add::overlay::qualified(&spec.name),
            Manifest::Policy(policy) => format!("policy/{}", policy.name),
            Manifest::Tenant(tenant) => format!("tenant/{}", tenant.name),
            Manifest::Budget(_) => "budget/fleet".to_owned(),
        }
    }

    fn family(&self) -> Option<&FamilySpec> {
        match &self.manifest {
            Manifest::Family(family) => Some(family),
            _ => None,
        }
    }

    fn overlay(&self) -> Option<(&Self, &Overlay)> {
        match &self.manifest {
            Manifest::Overlay { spec, .. } => Some((self, spec)),
            _ => None,
        }
    }

    /// Only the server knows a tenant's grant, so any path passes here.
    fn step_problem(&self) -> Option<Problem> {
        let Manifest::Tenant(tenant) = &self.manifest else {
            return None;
        };
        let mut steps = tenant.steps.clone();
        name_steps(&mut steps);

        let (at, why) = compile(&steps, None, |_| Ok(())).err()?;
        Some(self.error(self.document.field(&format!("spec.steps[{at}]")), why))
    }

    fn error(&self, place: Place, message: String) -> Problem {
        Problem {
            object: self.name(),
            ..super::error(self.path, place, message)
        }
    }
}

pub fn check(objects: &[Object<'_>], local_configs: bool) -> Vec<Problem> {
    let policies = objects.iter().filter_map(|it| match &it.manifest {
        Manifest::Policy(policy) => Some(policy.clone()),
        _ => None,
    });
    let mut rules = Rules {
        policies: policies.collect(),
        overlays: objects.iter().filter_map(Object::overlay).collect(),
        local_configs,
    };
    // Overlays apply in the order of their names.
    rules.overlays.sort_by_key(|(_, overlay)| &overlay.name);
    rules.overlays.dedup_by_key(|(_, overlay)| &overlay.name);
    let mut problems = conflicts(objects);
    for object in objects {
        problems.extend(object.step_problem());
        problems.extend(
            object
                .family()
                .into_iter()
                .flat_map(|it| rules.check(object, it)),
        );
    }
    problems
}

/// Names that are used twice. Each is reported on both sides, since either may be the new one.
fn conflicts(objects: &[Object<'_>]) -> Vec<Problem> {
    let names: Vec<String> = objects.iter().map(Object::name).collect();
    let mut problems = Vec::new();
    for (index, object) in objects.iter().enumerate() {
        let twin = (0..names.len()).find(|other| *other != index && names[*other] == names[index]);
        if let Some(twin) = twin.map(|twin| &objects[twin]) {
            let line = twin.document.field("metadata.name").line;
            let message = format!(
                "it is also defined in {}:{line}: remove or rename one",
                twin.path
            );
            problems.push(object.error(object.document.field("metadata.name"), message));
        }
    }
    problems
}

/// What the files demand of every family.
struct Rules<'a> {
    policies: Vec<FleetPolicy>,
    overlays: Vec<(&'a Object<'a>, &'a Overlay)>,
    local_configs: bool,
}

impl Rules<'_> {
    fn check(&self, object: &Object<'_>, authored: &FamilySpec) -> Vec<Problem> {
        let (family, mut problems) = match self.compose(authored) {
            Ok(composed) => (composed, vec![]),
            // A config that is not valid cannot be composed either, and its own errors say more.
            Err(_) if checks::by_itself(authored).iter().any(checks::is_error) => {
                (authored.clone(), vec![])
            }
            Err(error) => {
                let place = object.document.finding(
                    &checks::error(FindingKind::Overlay, &error.role, String::new()),
                    error.field,
                );
                (
                    authored.clone(),
                    vec![object.error(place, error.to_string())],
                )
            }
        };
        let findings = self.findings(&family);
        // A finding does not say whether it is in a role's config or its baseline.
        let of_configs = family
            .roles
            .iter()
            .any(|it| !it.baseline.is_empty())
            .then(|| {
                let mut family = family.clone();
                family
                    .roles
                    .iter_mut()
                    .for_each(|role| role.baseline.clear());
                self.findings(&family)
            });
        for finding in findings {
            let key = match &of_configs {
                Some(of_configs) if !of_configs.contains(&finding) => "baseline",
                _ => "config",
            };
            let mut selecting = self
                .overlays
                .iter()
                .filter(|(_, it)| it.selects(&family.name, &family.owner));
            let in_overlay = selecting.find_map(|(overlay, _)| {
                Some((overlay.path, overlay.document.in_overlay(&finding.path)?))
            });
            let (path, place) =
                in_overlay.unwrap_or_else(|| (object.path, object.document.finding(&finding, key)));
            problems.push(Problem {
                severity: match checks::is_error(&finding) {
                    true => Severity::Error,
                    false => Severity::Warning,
                },
                object: object.name(),
                role: finding.role,
                ..super::error(path, place, finding.message)
            });
        }
        problems
    }

    fn compose(&self, family: &FamilySpec) -> Result<FamilySpec, manifest::ComposeError> {
        let overlays = self.overlays.iter().map(|(_, overlay)| *overlay);
        let selecting = overlays.filter(|it| it.selects(&family.name, &family.owner));
        let exempt = |it| manifest::exempt_roles(it, &family.roles);
        let exempt: Vec<_> = selecting.clone().map(exempt).collect();
        let overlays: Vec<_> = selecting.zip(exempt.iter().map(Vec::as_slice)).collect();
        Ok(FamilySpec {
            roles: manifest::compose(&family.name, &family.roles, &overlays)?,
            ..family.clone()
        })
    }

    fn findings(&self, family: &FamilySpec) -> Vec<Finding> {
        let mut findings = checks::by_itself(family);
        // The server lets these pass if the connected agents have the missing parts in local files.
        let incomplete = checks::configs_where(family, |it| it.incomplete);
        let merges = |role: &str| {
            family
                .roles
                .iter()
                .any(|it| it.name == role && LocalConfig::of(&it.config) == LocalConfig::Merge)
        };
        findings.extend(incomplete.into_iter().map(|it| {
            match self.local_configs && merges(&it.role) {
                true => Finding {
                    path: it.path,
                    ..checks::warning(FindingKind::Config, &it.role, it.message)
                },
                false => it,
            }
        }));
        findings.extend(checks::paste_warnings(family));
        findings.extend(checks::restart_risks(family));
        // Without agents, a rule with a condition applies if the role's selector implies the condition.
        let census = Census::of(&family.roles, &family.policies);
        let variables = family.variables.as_ref();
        findings.extend(checks::conditional(&family.roles, &census, variables));
        let policies = self.policies.iter().cloned();
        let policies = policies.map(|it| it.for_family(&family.name, crate::output::now_ms()));
        findings.extend(checks::fleet_policies(
            &policies.collect::<Vec<_>>(),
            &family.roles,
            variables,
            |roles, rules| Census::of(roles, rules),
        ));
        findings
    }
}
