//! `muster test`: runs the leak tests of manifests on a collector binary, without a server.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use fleet::components::{Kind, type_of};
use fleet::family::{ConfigFile, ConfigMap, Role, delivery_hash};
use fleet::leak_test::{LeakTest, Signal};
use fleet::overlay::{Overlay, qualified};
use fleet::policy::FleetPolicy;
use fleet::selector::Selector;
use leaktest::{Collector, Rig};
use manifest::{FamilySpec, Manifest};
use proto::api::{LeakTestResult, TestOutcome};
use serde_json::json;

use super::manifests;
use crate::exit::{Code, Failure};
use crate::output::{Output, notice};
use crate::render::leak_tests;
use crate::render::text::clean;

#[derive(clap::Args)]
#[command(after_help = "\
Overlays are composed into the families that they select, and policies' tests run on every family. An overlay that \
selects none of the families is tested on minimal pipelines. Exits with 9 if a test fails, and with 10 if one is \
inconclusive.

Example:
  muster test -f manifests/ --otelcol /usr/bin/otelcol-contrib")]
pub struct TestArgs {
    /// Manifest file, directory of manifests, or - for stdin (repeatable)
    #[arg(short, long, required = true, value_name = "FILE|DIR")]
    file: Vec<PathBuf>,
    /// Collector to run; it needs the otlp receiver and the otlphttp exporter
    #[arg(long, value_name = "BINARY")]
    otelcol: PathBuf,
}

#[derive(Default)]
struct Objects {
    families: Vec<FamilySpec>,
    /// By name, which is the order in which they apply.
    overlays: BTreeMap<String, Overlay>,
    policies: Vec<FleetPolicy>,
}

/// One config with its tests.
struct Subject {
    /// Empty, like `role`, for an overlay on minimal pipelines.
    family: String,
    role: String,
    config: ConfigMap,
    /// Each with its origin.
    tests: Vec<(String, LeakTest)>,
}

#[derive(serde::Serialize)]
struct Report {
    tests: Vec<LeakTestResult>,
}

pub async fn run(args: TestArgs, out: Output) -> Result<(), Failure> {
    let objects = read(&args.file)?;
    let subjects = objects.subjects()?;
    if subjects.is_empty() {
        let failure = Failure::new(
            Code::Failed,
            "the manifests have no leak test that applies to a config",
        );
        return Err(failure.hint(
            "add `tests: [{neverExports: VALUE}]` to a spec; a policy's tests need a family",
        ));
    }
    let collector = Collector::open(&args.otelcol).await;
    let collector = collector.map_err(|error| {
        Failure::usage(format!("cannot run {}: {error}", args.otelcol.display()))
    })?;
    let mut tests = vec![];
    for subject in subjects {
        tests.extend(subject.test(&collector).await);
    }
    let report = Report { tests };
    let shown = out.show(&report, |it, style| leak_tests::results(&it.tests, style));
    // A closed pipe must not turn a leak into success.
    verdict(&report.tests).and(shown)
}

fn read(paths: &[PathBuf]) -> Result<Objects, Failure> {
    let mut objects = Objects::default();
    for file in manifests::read_all(paths)? {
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
                Manifest::Plan { .. } | Manifest::Budget(_) => {}
            }
        }
    }
    Ok(objects)
}

impl Objects {
    /// Only those that have tests.
    fn subjects(&self) -> Result<Vec<Subject>, Failure> {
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
                subjects.push(alone(overlay)?);
            }
        }
        subjects.retain(|it| !it.tests.is_empty());
        Ok(subjects)
    }

    fn roles_of(&self, family: &FamilySpec) -> Result<Vec<Subject>, Failure> {
        let selecting = self.overlays.values().filter(|it| it.selects(&family.name));
        let exempt: Vec<_> = selecting
            .clone()
            .map(|it| manifest::exempt_roles(it, &family.roles))
            .collect();
        let overlays: Vec<_> = selecting.zip(exempt.iter().map(Vec::as_slice)).collect();
        let subject = |role: Role| {
            let mut tests = with_origin(format!("family/{}", family.name), &family.tests);
            for (overlay, _) in overlays
                .iter()
                .filter(|(it, _)| it.selects_role(&role.name))
            {
                tests.extend(with_origin(qualified(&overlay.name), &overlay.tests));
            }
            for policy in &self.policies {
                tests.extend(with_origin(
                    format!("policy/{}", policy.name),
                    &policy.tests,
                ));
            }
            Subject {
                family: family.name.clone(),
                role: role.name,
                config: role.config,
                tests,
            }
        };
        let roles = manifest::compose(&family.name, &family.roles, &overlays).map_err(failed)?;
        Ok(roles.into_iter().map(subject).collect())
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
        name: "minimal".to_owned(),
        selector: Selector::all(),
        after: vec![],
        config: [("minimal.yaml".to_owned(), file)].into(),
        baseline: ConfigMap::new(),
    };
    let roles = manifest::compose("minimal", &[role], &[(overlay, &[])]).map_err(failed)?;
    Ok(Subject {
        family: String::new(),
        role: String::new(),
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

impl Subject {
    async fn test(self, collector: &Collector) -> Vec<LeakTestResult> {
        let (origins, tests): (Vec<_>, Vec<_>) = self.tests.into_iter().unzip();
        let results = match Rig::of(&self.config) {
            Ok(rig) => leaktest::run(collector, &rig, &tests).await.results,
            Err(why) => leaktest::inconclusive(&tests, &why),
        };
        let label = |(result, origin)| LeakTestResult {
            family: self.family.clone(),
            role: self.role.clone(),
            origin,
            delivery_hash: delivery_hash(&self.config).to_hex(),
            ..result
        };
        results.into_iter().zip(origins).map(label).collect()
    }
}

fn verdict(results: &[LeakTestResult]) -> Result<(), Failure> {
    for (outcome, code, name) in [
        (TestOutcome::Failed, Code::NotCovered, "failed"),
        (TestOutcome::Inconclusive, Code::Partial, "inconclusive"),
    ] {
        let count = results.iter().filter(|it| it.outcome() == outcome).count();
        if count > 0 {
            return Err(Failure::new(
                code,
                format!("leak tests {name}: {count} of {}", results.len()),
            ));
        }
    }
    Ok(())
}
