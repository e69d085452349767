//! Reads test cases with their inputs, finds the configs that they name, and runs them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use itertools::Itertools;
use leaktest::{Case, Collector, Input, Problem, Rig};
use proto::api::TestOutcome;
use state::control::variables::{pipeline_renderings, render};

use super::objects::Objects;
use crate::exit::{Code, Failure};
use crate::operator::files::directory_of;
use crate::operator::manifests::{read_file, resolve_inside};
use crate::render::leak_tests::cases::{CaseProblem, CaseResult};
use crate::render::text::clean;

/// A case without mistakes.
pub struct Prepared {
    file: String,
    case: Case,
    input: Input,
    configs: Vec<Config>,
}

struct Config {
    /// The first row that gives this rig. `None` if the case names none and the config uses no variable.
    row: Option<String>,
    /// The error says why the config cannot be tested.
    rig: Result<Rig, String>,
}

/// Reports the mistakes of all cases before any of them runs.
pub fn prepare(files: &[PathBuf], objects: &Objects) -> Result<Vec<Prepared>, Failure> {
    let (mut prepared, mut mistakes, mut names) = (vec![], vec![], BTreeSet::new());
    for path in files {
        let file = path.display().to_string();
        let cases = leaktest::parse_cases(&read_file(path)?).unwrap_or_else(|found| {
            mistakes.extend(found.iter().map(|it| format!("{file}, {it}")));
            vec![]
        });
        for case in cases {
            let at = format!("{file}, case {}", case.name);
            if !names.insert((case.family.clone(), case.name.clone())) {
                mistakes.push(format!(
                    "{at}: family {} has another case of this name",
                    case.family
                ));
            }
            let text = read_file(&resolve_inside(
                &file,
                directory_of(path),
                &case.input_file,
            )?)?;
            let input =
                Input::parse(&text).map_err(|why| format!("cannot use {}: {why}", case.input_file));
            match input.and_then(|input| Ok((configs(&case, &input, objects)?, input))) {
                Ok((configs, input)) => prepared.push(Prepared {
                    file: file.clone(),
                    case,
                    input,
                    configs,
                }),
                Err(mistake) => mistakes.push(format!("{at}: {mistake}")),
            }
        }
    }
    if mistakes.is_empty() {
        return Ok(prepared);
    }
    let lines: Vec<_> = mistakes.iter().map(|it| clean(it)).collect();
    Err(Failure::new(Code::Failed, lines.join("\n  ")))
}

/// One for each distinct rig among the rows that the case covers.
fn configs(case: &Case, input: &Input, objects: &Objects) -> Result<Vec<Config>, String> {
    let name = &case.family;
    let named = objects.families.iter().filter(|it| it.name == *name);
    let family = named
        .at_most_one()
        .map_err(|_| format!("family {name} is defined twice"))?
        .ok_or_else(|| {
            format!("there is no family `{name}` in the manifests; pass its file with -f too")
        })?;
    let roles = objects
        .composed(family)
        .map_err(|error| error.to_string())?;
    let role = roles
        .iter()
        .find(|it| it.name == case.role)
        .ok_or_else(|| {
            format!(
                "family {name} has no role `{}`; its roles are {}",
                case.role,
                roles.iter().map(|it| &it.name).join(", ")
            )
        })?;
    let rendered: Vec<_> = match (&case.row, family.variables.as_ref()) {
        (Some(_), None) => return Err(format!("family {name} has no variables; remove spec.row")),
        (Some(row), variables) => {
            let config = render(&role.config, variables, row).map_err(|error| error.to_string())?;
            vec![(Some(row.clone()), config)]
        }
        (None, variables) => pipeline_renderings(&role.config, variables)
            .map(|it| (it.row, it.config))
            .collect(),
    };
    let (mut configs, mut seen) = (vec![], BTreeSet::new());
    for (row, config) in rendered {
        let rig = Rig::of(&config);
        if seen.insert(rig.clone()) {
            if let Ok(rig) = &rig {
                case.check(rig, input)?;
            }
            configs.push(Config { row, rig });
        }
    }
    if configs.is_empty() {
        return Err(format!("the variables of family {name} have no row"));
    }
    Ok(configs)
}

impl Prepared {
    pub async fn run(self, collector: &Collector) -> Vec<CaseResult> {
        let mut results = vec![];
        for Config { row, rig } in self.configs {
            let (problems, bypassed) = match rig {
                Ok(rig) => (
                    self.case.run(collector, &rig, &self.input).await,
                    rig.not_run(),
                ),
                Err(why) => (vec![Problem::inconclusive(why)], vec![]),
            };
            let mut worst = [TestOutcome::Failed, TestOutcome::Inconclusive].into_iter();
            let worst = worst.find(|outcome| problems.iter().any(|it| it.outcome == *outcome));
            results.push(CaseResult {
                name: self.case.name.clone(),
                file: self.file.clone(),
                family: self.case.family.clone(),
                role: self.case.role.clone(),
                row,
                outcome: worst.unwrap_or(TestOutcome::Passed),
                records_sent: self.input.count(),
                problems: problems.into_iter().map(CaseProblem::from).collect(),
                bypassed,
                binary: collector.identity.clone(),
            });
        }
        results
    }
}
