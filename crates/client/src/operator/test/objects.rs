//! The manifests of `muster test`, composed into the configs that are tested.

use std::collections::{BTreeMap, BTreeSet};

use manifest::{FamilySpec, Manifest};
use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::family::{ConfigFile, ConfigMap, Role};
use otelconfig::judge::leak_test::{LeakTest, Signal};
use otelconfig::judge::policy::FleetPolicy;
use otelconfig::read::model::{Kind, type_of};
use primitives::selector::Selector;
use serde_json::json;
use state::control::variables::pipeline_renderings;

use crate::exit::{Code, Failure};
use crate::output::notice;
use crate::render::text::clean;

#[derive(Default)]
pub struct Objects {
    pub families: Vec<FamilySpec>,
    /// By name, which is the order in which they apply.
    overlays: BTreeMap<String, Overlay>,
    policies: Vec<FleetPolicy>,
}

/// One config with its tests.
pub struct Subject {
    /// Empty, like `role`, for an overlay on minimal pipelines.
    pub family: String,
    pub role: String,
    /// The first row of variables that gives these pipelines. `None` if the config uses no variable.
    pub row: Option<String>,
    pub config: ConfigMap,
    /// Each with its origin.
    pub tests: Vec<(String, LeakTest)>,
}

pub fn read(files: &[proto::api::Manifest]) -> Result<Objects, Failure> {
    let mut objects = Objects::default();
    for file in files {
        let parsed = manifest::parse(&file.path, &file.yaml, &file.files).map_err(|mistakes| {
            let lines: Vec<_> = mistakes.iter().map(|it| clean(&it.to_string())).collect();
            Failure::new(Code::Failed, lines.join("\n  "))
        })?;
        for manifest in parsed {
            match manifest {
                Manifest::Family(family) => objects.families.push(*family),
                Manifest::Overlay { spec, .. } => {
                    if let Some(Overlay { name, .. }) =
                        objects.overlays.insert(spec.name.clone(), *spec)
                    {
                        return Err(Failure::new(
                            Code::Failed,
                            format!("overlay {name} is defined twice"),
                        ));
                    }
                }
                Manifest::Policy(policy) => objects.policies.push(policy),
                Manifest::Plan { .. } | Manifest::Budget(_) | Manifest::Tenant(_) => {}
            }
        }
    }
    Ok(objects)
}

impl Objects {
    /// Only those that have tests.
    pub fn subjects(&self) -> Result<Vec<Subject>, Failure> {
        let mut subjects = vec![];
        for family in &self.families {
            subjects.extend(self.roles_of(family)?);
        }
        for overlay in self.overlays.values().filter(|it| !it.tests.is_empty()) {
            let origin = qualified(&overlay.name);
            let mut tests = subjects.iter().flat_map(|it| &it.tests);
            if !tests.any(|(of, _)| *of == origin) {
                notice(format_args!(
                    "{origin} selects no role in these manifests, so it is tested on minimal pipelines"
                ));
                // The collector under test may lack Muster's processor, unless the overlay asks for it.
                let count = if overlay.has_choice() { 1 } else { usize::MAX };
                for form in overlay.forms().into_iter().take(count) {
                    subjects.push(alone(&form)?);
                }
            }
        }
        Ok(subjects)
    }

    /// The family's roles with the overlays that select it.
    pub fn composed(&self, family: &FamilySpec) -> Result<Vec<Role>, manifest::ComposeError> {
        let selecting = self
            .overlays
            .values()
            .filter(|it| it.selects(&family.name, &family.owner));
        let exempt: Vec<_> = selecting
            .clone()
            .map(|it| manifest::exempt_roles(it, &family.roles))
            .collect();
        let overlays: Vec<_> = selecting.zip(exempt.iter().map(Vec::as_slice)).collect();
        manifest::compose(&family.name, &family.roles, &overlays)
    }

    fn roles_of(&self, family: &FamilySpec) -> Result<Vec<Subject>, Failure> {
        let mut subjects = vec![];
        for role in self.composed(family).map_err(failed)? {
            let mut tests = with_origin(format!("family/{}", family.name), &family.tests);
            let overlays = self.overlays.values();
            for overlay in overlays
                .filter(|it| it.selects(&family.name, &family.owner) && it.selects_role(&role.name))
            {
                if let Ok(form) = overlay.for_family(&family.name) {
                    tests.extend(with_origin(qualified(&form.name), &form.tests));
                }
            }
            for policy in &self.policies {
                tests.extend(with_origin(
                    format!("policy/{}", policy.name),
                    &policy.tests,
                ));
            }
            if tests.is_empty() {
                continue;
            }
            let renderings = pipeline_renderings(&role.config, family.variables.as_ref());
            subjects.extend(renderings.map(|it| Subject {
                family: family.name.clone(),
                role: role.name.clone(),
                row: it.row,
                config: it.config,
                tests: tests.clone(),
            }));
        }
        Ok(subjects)
    }
}

/// The overlay on an empty pipeline for each signal or pipeline ID that it inserts into.
fn alone(overlay: &Overlay) -> Result<Subject, Failure> {
    let mut ids: BTreeSet<&str> = BTreeSet::new();
    for insertion in overlay.insert.iter().filter(|it| it.kind != Kind::Receiver) {
        let all = Signal::ALL
            .iter()
            .filter(|_| insertion.pipelines.is_empty());
        ids.extend(all.map(|it| it.name()));
        ids.extend(insertion.pipelines.iter().map(String::as_str));
    }
    let named: BTreeSet<&str> = ids
        .iter()
        .filter(|id| id.contains('/'))
        .map(|id| type_of(id))
        .collect();
    let pipeline = json!({"receivers": ["otlp"], "exporters": ["otlphttp"]});
    let pipelines: BTreeMap<_, _> = ids.difference(&named).map(|id| (id, &pipeline)).collect();
    let config = json!({"receivers": {"otlp": {}}, "exporters": {"otlphttp": {}}, "service": {"pipelines": pipelines}});
    let file = ConfigFile {
        body: config.to_string(),
        content_type: "text/yaml".to_owned(),
    };
    let role = Role {
        tenants: Default::default(),
        name: "minimal".to_owned(),
        selector: Selector::all(),
        after: vec![],
        config: [("minimal.yaml".to_owned(), file)].into(),
        baseline: ConfigMap::new(),
        collector: None,
        feature_gates: vec![],
        extras: Default::default(),
        addons: vec![],
    };
    let roles = manifest::compose("minimal", &[role], &[(overlay, &[])]).map_err(failed)?;
    Ok(Subject {
        family: String::new(),
        role: String::new(),
        row: None,
        config: roles.into_iter().flat_map(|it| it.config).collect(),
        tests: with_origin(qualified(&overlay.name), &overlay.tests),
    })
}

fn with_origin(origin: String, tests: &[LeakTest]) -> Vec<(String, LeakTest)> {
    tests
        .iter()
        .map(|it| (origin.clone(), it.clone()))
        .collect()
}

fn failed(error: manifest::ComposeError) -> Failure {
    Failure::new(Code::Failed, clean(&error.to_string()))
}
