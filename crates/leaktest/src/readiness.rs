//! Decides whether a config would keep working on another collector version.

use std::collections::{BTreeMap, BTreeSet};

use fleet::baseline::NO_PIPELINES_GATE;
use otelconfig::family::{ConfigFile, ConfigMap, default_baseline};
use otelconfig::judge::components::{self, Available, Used};
use otelconfig::judge::leak_test::LeakTest;
use otelconfig::read::model::{Kind, is_same_type};
use otelconfig::value::Value;
use proto::api::{
    LeakTestResult, Readiness, RoleReadiness, StableConfig, StableTest, TestOutcome, UpgradeProblem,
};

use crate::changes::{self, Change};
use crate::validate::{self, Verdict, validate};
use crate::{Collector, Rig};

/// Of problems and of deprecations, for one role.
const LISTED_MAX: usize = 20;
const ROWS_MAX: usize = 10;
const FIELDS_MAX: usize = 3;

/// A collector binary, with what its `components` command lists.
pub struct Candidate {
    collector: Collector,
    available: Available,
    /// It is no collector, or a wrapper that loses the exit code.
    accepts_anything: bool,
    needs_pipeline: bool,
    /// Kind, type, and `deprecated` or `unmaintained`.
    retiring: Vec<(Kind, String, String)>,
}

/// The result for one config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub readiness: Readiness,
    /// Why it is blocked or unknown.
    pub message: String,
    pub deprecations: Vec<String>,
    /// They are listed as deprecations for the roles whose agents do not have them yet.
    changes: Vec<Change>,
}

impl Candidate {
    pub async fn new(collector: Collector) -> Self {
        let listed = validate::components(&collector.path).await;
        let (available, retiring) = read_components(&listed.unwrap_or_default());
        let file = ConfigFile::yaml("no_such_section: {}".to_owned());
        let wrong = [(String::new(), file)].into();
        Candidate {
            accepts_anything: validate(&collector.path, &wrong, &[]).await == Verdict::Sound,
            needs_pipeline: !validate::has_gate(&collector.path, NO_PIPELINES_GATE).await,
            collector,
            available,
            retiring,
        }
    }

    /// Validates the config, then runs its leak tests.
    pub async fn check(&self, stable: &StableConfig) -> Outcome {
        let config = config_map(stable);
        let merged = merged(&config);
        let used = Used::by(&merged);
        // The default baseline sets nothing, and a collector refuses that without what its Supervisor adds.
        let bodies = |config: ConfigMap| config.into_values().map(|it| it.body);
        let verdict = match bodies(config.clone()).eq(bodies(default_baseline())) {
            true => Verdict::Sound,
            false => validate(&self.collector.path, &config, &stable.feature_gates).await,
        };
        let for_supervisor = components::lacking(
            &supervisors_components(self.needs_pipeline),
            &self.available,
        );
        let outcome = match (verdict, for_supervisor.filter(|_| stable.supervised)) {
            _ if self.accepts_anything => Outcome::new(
                Readiness::Unknown,
                "this program accepts any config: give the collector's binary".to_owned(),
            ),
            (Verdict::Sound | Verdict::NotValidated(_), Some(names)) => Outcome::new(
                Readiness::Blocked,
                format!("a Supervisor cannot start this build, which lacks {names}"),
            ),
            (Verdict::Sound, _) => self.test(&config, &stable.tests).await,
            // For an unknown type the collector lists every known one, which pushes the cause out of the quote.
            (Verdict::Refused(error), _) => match components::lacking(&used, &self.available) {
                Some(names) => {
                    Outcome::new(Readiness::Blocked, format!("this build lacks {names}"))
                }
                None => Outcome::new(Readiness::Blocked, error),
            },
            (Verdict::NotValidated(why), _) => Outcome::new(Readiness::Unknown, why),
        };
        Outcome {
            deprecations: deprecations(&used, &self.available, &self.retiring),
            changes: changes::affecting(&merged, self.collector.version().as_ref()),
            ..outcome
        }
    }

    async fn test(&self, config: &ConfigMap, tests: &[StableTest]) -> Outcome {
        let leak_test = |it: &StableTest| LeakTest {
            value: it.never_exports.clone(),
            keeps: it.keeps,
            except: it.except.clone(),
        };
        let leak_tests: Vec<_> = tests.iter().map(leak_test).collect();
        let results = match Rig::of(config) {
            _ if tests.is_empty() => vec![],
            Ok(rig) => crate::run(&self.collector, &rig, &leak_tests).await.results,
            Err(why) => crate::inconclusive(&leak_tests, &why),
        };
        let outcomes = tests
            .iter()
            .zip(&results)
            .map(|(test, it)| of_test(test, it));
        let worst = outcomes.max_by_key(|it| it.readiness);
        worst.unwrap_or_else(|| Outcome::new(Readiness::Ready, String::new()))
    }
}

impl Outcome {
    pub fn new(readiness: Readiness, message: String) -> Self {
        Outcome {
            readiness,
            message,
            deprecations: vec![],
            changes: vec![],
        }
    }

    /// Adds the result of one of its configs to a role. Equal problems of several rows become one.
    pub fn add_to(self, role: &mut RoleReadiness, config: &StableConfig) {
        let place = match config.resource.as_str() {
            "" => String::new(),
            resource => format!("{resource}: "),
        };
        role.set_readiness(role.readiness().max(self.readiness));
        let ahead = self
            .changes
            .iter()
            .filter(|it| it.is_ahead_of(&role.versions));
        let ahead: Vec<_> = ahead.map(|it| it.text.to_owned()).collect();
        for deprecation in ahead
            .iter()
            .chain(&self.deprecations)
            .map(|it| format!("{place}{it}"))
        {
            if role.deprecations.len() < LISTED_MAX && !role.deprecations.contains(&deprecation) {
                role.deprecations.push(deprecation);
            }
        }
        if self.readiness == Readiness::Blocked {
            // A bridge has a config for each of its collectors.
            role.blocked_agents = role.agents.min(role.blocked_agents + config.agents);
        } else if self.readiness != Readiness::Unknown {
            return;
        }
        let message = place + &self.message;
        let known = role.problems.iter().position(|it| it.message == message);
        let at = known.unwrap_or(role.problems.len());
        role.problems
            .extend(known.is_none().then(|| UpgradeProblem {
                readiness: self.readiness.into(),
                message,
                ..UpgradeProblem::default()
            }));
        let problem = &mut role.problems[at];
        problem.agents += config.agents;
        problem.rows.extend_from_slice(&config.rows);
        problem.rows.sort();
        problem.rows.truncate(ROWS_MAX);
        let rank = |it: &UpgradeProblem| std::cmp::Reverse((it.readiness, it.agents));
        role.problems.sort_by_key(rank);
        role.problems.truncate(LISTED_MAX);
    }
}

fn of_test(test: &StableTest, result: &LeakTestResult) -> Outcome {
    let name = format!("the leak test of {}", test.origin);
    match (result.outcome(), result.leaks.first()) {
        (TestOutcome::Passed, _) => Outcome::new(Readiness::Ready, String::new()),
        (TestOutcome::Failed, Some(leak)) => {
            let fields = leak.fields[..leak.fields.len().min(FIELDS_MAX)].join(", ");
            let verb = if test.keeps {
                "is changed before"
            } else {
                "reaches"
            };
            let message = format!(
                "{name} fails: the value {verb} exporter {} in {fields}",
                leak.exporter
            );
            Outcome::new(Readiness::Blocked, message)
        }
        _ => {
            let message = format!("{name} is inconclusive. {}", result.detail);
            Outcome::new(Readiness::Unknown, message)
        }
    }
}

fn config_map(stable: &StableConfig) -> ConfigMap {
    let file = |it: &proto::api::ConfigFile| {
        let (body, content_type) = (it.body.clone(), it.content_type.clone());
        (it.name.clone(), ConfigFile { body, content_type })
    };
    stable.files.iter().map(file).collect()
}

/// What a Supervisor adds to every config, and starts a collector with before it has one.
fn supervisors_components(needs_pipeline: bool) -> Used {
    let config = proto::yaml::parse(match needs_pipeline {
        true => "{extensions: {opamp: }, receivers: {nop: }, exporters: {nop: }}",
        false => "{extensions: {opamp: }}",
    });
    Used::by(&config.unwrap_or_default())
}

fn merged(config: &ConfigMap) -> Value {
    let parse = |(name, file): (&String, &ConfigFile)| {
        Some((name.clone(), proto::yaml::parse(&file.body).ok()?))
    };
    let bodies: BTreeMap<_, _> = config.iter().filter_map(parse).collect();
    otelconfig::read::merge::merge(&bodies).unwrap_or_default()
}

fn read_components(listed: &Value) -> (Available, Vec<(Kind, String, String)>) {
    let (mut names, mut retiring) = (vec![], vec![]);
    for kind in Kind::ALL {
        let section = listed.at(&[kind.section()]).and_then(Value::as_list);
        // An empty section shows that the build has no such component.
        names.extend(section.map(|_| (kind.section(), "")));
        for component in section.unwrap_or_default() {
            let Some(name) = component.at(&["name"]).and_then(Value::as_str) else {
                continue;
            };
            names.push((kind.section(), name));
            let signals = component.at(&["stability"]).and_then(Value::as_map);
            let levels = signals.into_iter().flat_map(|it| it.values());
            let mut levels = levels.filter_map(|it| Some(it.as_str()?.to_lowercase()));
            let level = levels.find(|it| it == "deprecated" || it == "unmaintained");
            retiring.extend(level.map(|level| (kind, name.to_owned(), level)));
        }
    }
    (Available::from_report(names), retiring)
}

fn deprecations(
    used: &Used,
    available: &Available,
    retiring: &[(Kind, String, String)],
) -> Vec<String> {
    let mut found = BTreeSet::new();
    for kind in Kind::ALL {
        for name in used.of(kind) {
            if let Some(new) = components::new_name(kind, name, available) {
                found.insert(format!("{kind} {name} is now called {new}"));
            }
            let is_it = |(of, listed, _): &&(Kind, String, String)| {
                *of == kind && is_same_type(kind, name, listed)
            };
            if let Some((.., level)) = retiring.iter().find(is_it) {
                found.insert(format!("{kind} {name} is {level}"));
            }
        }
    }
    found.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_names_and_retiring_components_are_deprecations() {
        let listed = "receivers:\n\
                      - {name: host_metrics, stability: {metrics: Beta}}\n\
                      - {name: opencensus, stability: {logs: Undefined, traces: Deprecated}}\n\
                      - {name: otlp, stability: {logs: Stable}}\n\
                      - {name: sapm, stability: {traces: Unmaintained}}\n";
        let (available, retiring) = read_components(&proto::yaml::parse(listed).unwrap());
        let config = "receivers: {hostmetrics: , opencensus/a: , otlp: }";
        let used = Used::by(&proto::yaml::parse(config).unwrap());
        assert_eq!(
            deprecations(&used, &available, &retiring),
            [
                "receiver hostmetrics is now called host_metrics",
                "receiver opencensus is deprecated"
            ]
        );
    }

    #[test]
    fn a_role_has_its_worst_result_and_one_problem_for_equal_rows() {
        let mut role = RoleReadiness {
            agents: 15,
            ..RoleReadiness::default()
        };
        for (readiness, message, row, agents) in [
            (Readiness::Unknown, "timeout", "a", 8),
            (Readiness::Blocked, "bad key", "c", 1),
            (Readiness::Blocked, "bad key", "b", 2),
            (Readiness::Ready, "", "d", 4),
        ] {
            let config = StableConfig {
                rows: vec![row.into()],
                agents,
                ..StableConfig::default()
            };
            Outcome::new(readiness, message.into()).add_to(&mut role, &config);
        }
        assert_eq!(
            (role.readiness(), role.blocked_agents),
            (Readiness::Blocked, 3)
        );
        let line = |it: &UpgradeProblem| format!("{} {} {:?}", it.message, it.agents, it.rows);
        assert_eq!(
            Vec::from_iter(role.problems.iter().map(line)),
            [r#"bad key 3 ["b", "c"]"#, r#"timeout 8 ["a"]"#]
        );
    }
}
