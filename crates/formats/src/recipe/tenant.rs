//! Runs the recipes of a tenant, within the limits that keep it from harming the other teams on its collectors.

use std::collections::BTreeSet;

use itertools::Itertools;
use otelconfig::add::tenant::Grant;
use otelconfig::read::model::Kind;
use proto::store::TenantStep;
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{Ast, RepetitionKind, RepetitionRange};

use super::{Piece, Recipe, built_in, may_drop};

/// Matching a byte takes at most one step for each position of a regex. With the 4 KiB that `parse-regex` reads, this
/// bounds a record to a few milliseconds.
const POSITIONS_MAX: u64 = 128;

/// Each has a queue for each signal.
const BACKENDS_MAX: usize = 2;

/// Gives each step that has no name its recipe's, with a number if that is taken.
pub fn name_steps(steps: &mut [TenantStep]) {
    let mut taken = BTreeSet::from_iter(steps.iter().map(|it| it.name.clone()));
    for step in steps.iter_mut().filter(|it| it.name.is_empty()) {
        let default = Recipe::named(&step.recipe)
            .map(|it| it.name)
            .unwrap_or_default();
        let mut names = [default.clone()]
            .into_iter()
            .chain((2..).map(|it| format!("{default}-{it}")));
        step.name = names
            .find(|it| taken.insert(it.clone()))
            .unwrap_or_default();
    }
}

/// The steps with their configs. `adapt` fits each piece to the collectors that will run it. An error has its step's index.
pub fn compile(
    steps: &[TenantStep],
    grant: Option<&Grant>,
    adapt: impl Fn(&mut Piece) -> Result<(), String>,
) -> Result<Vec<TenantStep>, (usize, String)> {
    let (mut compiled, mut used) = (Vec::new(), Used::default());
    for (at, step) in steps.iter().enumerate() {
        let mut run = || {
            let recipe = allowed(step)?;
            let mut piece = recipe
                .fill(&step.name, &step.answers)
                .map_err(|it| it.to_string())?;
            used.add(&recipe, step, &piece)?;
            adapt(&mut piece)?;

            let step = stored(step, &piece);
            grant
                .map_or(Ok(()), |it| check_paths(&step, it))
                .map(|()| step)
        };
        compiled.push(run().map_err(|why| (at, why))?);
    }
    Ok(compiled)
}

fn allowed(step: &TenantStep) -> Result<Recipe, String> {
    let mut all = built_in().iter().filter(|it| it.for_tenants);
    let ids = all.clone().map(|it| &it.id).join(", ");
    let recipe = all.find(|it| it.id == step.recipe);
    let recipe = recipe.ok_or_else(|| {
        format!(
            "a tenant cannot use the recipe `{}`: use one of {ids}",
            step.recipe
        )
    })?;

    // The collector's environment and files are shared, and hold other teams' keys.
    let answer = |key: &str| step.answers.get(key).map_or("", String::as_str);
    if let Some(question) = recipe
        .questions
        .iter()
        .find(|it| it.references && answer(&it.key).contains("${"))
    {
        return Err(format!(
            "`{}` has a reference, which a tenant cannot use: write the value out",
            question.key
        ));
    }
    if !answer("key_env").is_empty() {
        return Err("a tenant cannot read the collector's variables: store the key with `muster secrets set`, and answer `secret`".to_owned());
    }
    if recipe.id == "set-attribute" && answer("key").starts_with("k8s.") {
        return Err("attributes that begin with `k8s.` say whose a record is, so only the platform sets them".to_owned());
    }
    Ok(recipe.clone())
}

/// What the steps so far take of a tenant's limits.
#[derive(Default)]
struct Used {
    names: BTreeSet<String>,
    positions: u64,
    backends: usize,
}

impl Used {
    fn add(&mut self, recipe: &Recipe, step: &TenantStep, piece: &Piece) -> Result<(), String> {
        if !self.names.insert(step.name.clone()) {
            return Err(format!(
                "another step has the name `{}`: rename one",
                step.name
            ));
        }

        self.backends += piece
            .components()
            .filter(|(kind, _)| *kind == Kind::Exporter)
            .count();
        if self.backends > BACKENDS_MAX {
            return Err(format!(
                "a tenant can have {BACKENDS_MAX} backends of its own"
            ));
        }

        let regexes = recipe.questions.iter().filter(|it| it.regex);
        for regex in regexes.filter_map(|it| step.answers.get(&it.key)) {
            let own = Parser::new()
                .parse(regex)
                .map_or(u64::MAX, |it| positions(&it));
            self.positions = self.positions.saturating_add(own);
        }
        match self.positions {
            ..=POSITIONS_MAX => Ok(()),
            found => Err(format!(
                "the tenant's regexes could slow other teams down: they match {found} characters and classes, with repeats such as \
                 {{50}} written out, and the limit is {POSITIONS_MAX}"
            )),
        }
    }
}

/// The states of the automaton that a regex becomes. An assertion or an empty group takes a step too.
///
/// This reads the regex as written, because the collector does not simplify it as `regex_syntax` would.
fn positions(regex: &Ast) -> u64 {
    let sum = |parts: &[Ast]| parts.iter().map(positions).fold(0, u64::saturating_add);
    match regex {
        Ast::Group(group) => positions(&group.ast).saturating_add(group.is_capturing().into()),
        Ast::Repetition(it) => {
            let copies = match it.op.kind {
                RepetitionKind::Range(
                    RepetitionRange::Exactly(most)
                    | RepetitionRange::AtLeast(most)
                    | RepetitionRange::Bounded(_, most),
                ) => most.max(1),
                _ => 1,
            };
            positions(&it.ast).saturating_mul(copies.into())
        }
        Ast::Concat(it) => sum(&it.asts),
        Ast::Alternation(it) => sum(&it.asts),
        _ => 1,
    }
}

fn stored(step: &TenantStep, piece: &Piece) -> TenantStep {
    let share = piece.may_drop.as_deref().and_then(may_drop::percent);
    TenantStep {
        config: proto::yaml::to_yaml(&piece.config),
        signals: piece.signals.iter().map(|it| (*it).to_owned()).collect(),
        may_drop: share.unwrap_or_default() as u32,
        ..step.clone()
    }
}

fn check_paths(step: &TenantStep, grant: &Grant) -> Result<(), String> {
    match proto::tenant_step(step).path_outside(grant) {
        None => Ok(()),
        Some(_) if grant.paths.is_empty() => Err(
            "the team's grant has no paths, so it can read no files: ask the platform team for one"
                .to_owned(),
        ),
        Some(path) => Err(format!(
            "`{path}` is not below the granted {}",
            grant.paths.join(", ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Answers<'a> = &'a [(&'a str, &'a str)];

    fn run(steps: &[(&str, Answers<'_>)]) -> Result<Vec<TenantStep>, String> {
        let step = |(recipe, answers): &(&str, &[(&str, &str)])| TenantStep {
            recipe: (*recipe).to_owned(),
            answers: answers
                .iter()
                .map(|(key, text)| ((*key).to_owned(), (*text).to_owned()))
                .collect(),
            ..TenantStep::default()
        };
        let grant = Grant {
            namespaces: vec!["shop".to_owned()],
            paths: vec!["/var/log/shop/**".to_owned()],
        };

        let mut steps = Vec::from_iter(steps.iter().map(step));
        name_steps(&mut steps);
        compile(&steps, Some(&grant), |_| Ok(())).map_err(|it| it.1)
    }

    #[test]
    fn a_step_that_could_reach_or_slow_another_team_is_refused() {
        let url = ("endpoint", "https://logs.example");
        let cases: [(&str, Answers<'_>, &str); 9] = [
            ("otlp-backend", &[url, ("key_env", "PAY_KEY")], "variables"),
            (
                "otlp-backend",
                &[
                    ("endpoint", "https://a.example/${secret:pay}"),
                    ("secret", "own"),
                ],
                "reference",
            ),
            ("log-file", &[("path", "/var/log/pay/*.log")], "not below"),
            (
                "log-file",
                &[("path", "/var/log/shop/../pay/*.log")],
                "not below",
            ),
            (
                "log-file",
                &[("path", "/var/log/shop/a.log"), ("exclude", "${env:KEY}")],
                "reference",
            ),
            ("kubernetes-logs", &[], "cannot use the recipe"),
            (
                "set-attribute",
                &[("key", "k8s.namespace.name"), ("value", "pay")],
                "only the platform",
            ),
            (
                "parse-regex",
                &[("regex", "(?P<a>(?:.?){900}x)")],
                "slow other teams",
            ),
            (
                "parse-regex",
                &[("regex", r"(?P<a>(?:\b|\B){500}x)")],
                "slow other teams",
            ),
        ];
        for (recipe, answers, expected) in cases {
            let error = run(&[(recipe, answers)]).unwrap_err();
            assert!(error.contains(expected), "{answers:?}: {error}");
        }
    }

    #[test]
    fn an_access_log_fits_the_limit_of_all_steps_together() {
        let regex = r#"^(?P<ip>\S+) \S+ \S+ \[(?P<time>[^\]]+)\] "(?P<method>\S+) (?P<path>\S+) [^"]*" (?P<status>\d{3}) (?P<bytes>\d+)"#;
        let answers = [("regex", regex)];
        let step = ("parse-regex", &answers[..]);

        let names = Vec::from_iter(run(&[step; 2]).unwrap().into_iter().map(|it| it.name));
        assert_eq!(names, ["fields", "fields-2"]);
        assert!(run(&[step; 5]).is_err());
    }

    #[test]
    fn a_reference_in_any_other_answer_stays_text() {
        let steps = run(&[
            (
                "set-attribute",
                &[
                    ("key", "${env:A}"),
                    ("value", "${file:/etc/key} ${secret:pay} ${var:B}"),
                ],
            ),
            ("drop-text", &[("text", "${env:A}")]),
        ]);
        for step in steps.unwrap() {
            assert!(
                !step.config.replace("$$", "").contains('$'),
                "{}",
                step.config
            );
        }
    }

    #[test]
    fn a_sampler_declares_what_it_leaves_out() {
        let step = run(&[("sample-traces", &[("percent", "10")])])
            .unwrap()
            .remove(0);
        assert_eq!(
            (step.may_drop, &*step.signals),
            (90, &["traces".to_owned()][..])
        );
        assert!(
            step.config.contains("sampling_percentage: 10\n"),
            "{}",
            step.config
        );
    }
}
