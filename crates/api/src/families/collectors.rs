//! Validates new configs with the real collector binaries that this node was given.

mod review;
mod sample;

use std::collections::{BTreeMap, BTreeSet};

use control::ops::outcome::Findings;
use control::ops::unchecked::not_checked;
use control::revisions::checks;
use control::revisions::leak_tests::Distributions;
use manifest::FamilySpec;
use node::otelcol::{Binary, Verdict, Versions};
use otelconfig::add::variables::row_name;
use otelconfig::collector::Collector;
use otelconfig::family::{ConfigMap, Role, delivery_hash};
use partition::control::Documents;
use primitives::digest::Digest;
use proto::api::FindingKind;
use state::control::config_map;
use state::control::variables::{self, Rendering, renderings};

use crate::{Api, heavy, redaction};

/// Refusals that quote the collector's output, which can be long.
const QUOTED_MAX: usize = 5;

/// Rows of variables that are validated for one role. Each starts a process.
const ROWS_MAX: usize = 64;

/// One config to be validated by one binary.
struct Trial<'a> {
    family: &'a str,
    role: &'a str,
    /// `config` or `baseline`.
    field: &'static str,
    /// The row of variables that rendered the config.
    row: Option<String>,
    config: ConfigMap,
    feature_gates: &'a [String],
    binary: Binary,
}

type TrialKey = (Binary, Digest, Vec<String>);

impl Trial<'_> {
    /// Trials with the same key are run once.
    fn key(&self) -> TrialKey {
        (
            self.binary.clone(),
            delivery_hash(&self.config),
            self.feature_gates.to_vec(),
        )
    }
}

impl Api {
    /// The findings that an apply gets from outside [`control::ops`]: literal secrets, then the collectors' verdicts.
    pub(super) async fn lint(&self, families: Vec<FamilySpec>, permit: &heavy::Permit) -> Findings {
        let secrets = families
            .iter()
            .map(|it| (it.name.clone(), redaction::warnings(it)));
        let mut findings = heavy::run(|| secrets.collect());
        let versions = self.versions_for(&families).await;
        let trials = heavy::run(|| self.trials(&families, &versions, &mut findings));
        let distinct: BTreeMap<_, _> = trials.iter().map(|trial| (trial.key(), trial)).collect();
        let runs = distinct.into_iter().map(async |(key, trial)| {
            let verdict = self
                .node
                .otelcol
                .validate(&trial.binary, &trial.config, trial.feature_gates)
                .await;
            (key, verdict)
        });
        let verdicts = match trials.is_empty() {
            true => vec![],
            false => permit.released(futures::future::join_all(runs)).await,
        };
        let verdicts = verdicts.into_iter().collect();
        add_verdicts(&mut findings, &trials, &verdicts);
        findings
    }

    /// Starts no binary unless a role names a version.
    async fn versions_for(&self, families: &[FamilySpec]) -> Versions {
        let mut roles = families.iter().flat_map(|family| &family.roles);
        match roles.any(|role| role.collector.is_some()) {
            true => self.node.otelcol.versions().await,
            false => Versions(vec![]),
        }
    }

    /// Pairs each config with the binaries of the distributions that its agents run, in the version that it names.
    fn trials<'a>(
        &self,
        families: &'a [FamilySpec],
        versions: &Versions,
        findings: &mut Findings,
    ) -> Vec<Trial<'a>> {
        if self.node.otelcol.is_empty() {
            return vec![];
        }
        let roles: Vec<(&FamilySpec, &Role)> = families
            .iter()
            // A collector would only repeat the errors that are already known.
            .filter(|family| !checks::configs(family).iter().any(checks::is_error))
            .flat_map(|family| family.roles.iter().map(move |role| (family, role)))
            // A bridge does not report which distribution its collectors run.
            .filter(|(_, role)| state::bridge::resource_keys(&role.config).is_none())
            .collect();
        if roles.is_empty() {
            return vec![];
        }
        let selectors = roles.iter().map(|(_, role)| role.selector.clone());
        let replies: Vec<_> = self
            .node
            .gather(&Distributions(selectors.collect()))
            .collect();
        let documents = self.node.control.shared();
        let mut trials = Vec::new();
        for (at, (family, role)) in roles.into_iter().enumerate() {
            let names = replies.iter().filter_map(|reply| reply.get(at)).flatten();
            let names = names.cloned().collect();
            let mut binaries = self.node.otelcol.of(&names);
            if let Some(Collector { version, .. }) = &role.collector {
                match versions.of(version, &names) {
                    named if !named.is_empty() => binaries = named,
                    _ => findings.entry(family.name.clone()).or_default().push(not_checked(format!(
                        "Validation by collector {version}: the server has no such binary for role {}",
                        role.name
                    ))),
                }
            }
            if binaries.is_empty() {
                continue;
            }
            let configs = configs(&documents, family, role, findings);
            for binary in binaries {
                trials.extend(configs.iter().cloned().map(|(field, row, config)| Trial {
                    family: &family.name,
                    role: &role.name,
                    field,
                    row,
                    config,
                    feature_gates: &role.feature_gates,
                    binary: binary.clone(),
                }));
            }
        }
        trials
    }
}

/// What is validated of a role, each with its field and row. Warns of rows beyond the limit.
fn configs(
    documents: &Documents,
    family: &FamilySpec,
    role: &Role,
    findings: &mut Findings,
) -> Vec<(&'static str, Option<String>, ConfigMap)> {
    let mut new = new_renderings(documents, family, role);
    let mut configs: Vec<_> = new
        .by_ref()
        .take(ROWS_MAX)
        .map(|it| ("config", it.row, it.config))
        .collect();
    if let left @ 1.. = new.count() {
        let message = format!(
            "a collector validated {ROWS_MAX} of its {} changed rows of variables",
            ROWS_MAX + left
        );
        findings
            .entry(family.name.clone())
            .or_default()
            .push(checks::warning(FindingKind::Collector, &role.name, message));
    }
    configs.extend((!role.baseline.is_empty()).then(|| ("baseline", None, role.baseline.clone())));
    configs
}

/// The role's config, or with variables its distinct configs that the stable revision does not deliver already.
fn new_renderings<'a>(
    documents: &Documents,
    family: &'a FamilySpec,
    role: &'a Role,
) -> impl Iterator<Item = Rendering> + use<'a> {
    let mut known = BTreeSet::new();
    if let Some(revision) = documents.stable_revision(&family.name)
        && let Some(variables) = variables::of(revision)
        && let Some(stable) = revision.roles.iter().find(|it| it.name == role.name)
    {
        // Configs are validated as they are written, without overlays.
        let mut config = config_map(&stable.config);
        config.retain(|key, _| !otelconfig::add::overlay::is_file(key));
        known.extend(renderings(&config, Some(&variables)).map(|it| delivery_hash(&it.config)));
    }
    let is_new =
        move |it: &Rendering| it.row.is_none() || !known.contains(&delivery_hash(&it.config));
    renderings(&role.config, family.variables.as_ref()).filter(is_new)
}

fn add_verdicts(
    findings: &mut Findings,
    trials: &[Trial<'_>],
    verdicts: &BTreeMap<TrialKey, Verdict>,
) {
    let mut refusals = 0;
    for trial in trials {
        let (role, binary) = (trial.role, &trial.binary);
        let field = match &trial.row {
            Some(row) => format!("{} for {}", trial.field, row_name(row)),
            None => trial.field.to_owned(),
        };
        let finding = match verdicts.get(&trial.key()) {
            None | Some(Verdict::Sound) => continue,
            Some(Verdict::Refused(output)) => {
                refusals += 1;
                let message = match refusals {
                    ..=QUOTED_MAX => format!("{binary} refuses its {field}: {output}"),
                    _ => format!("{binary} refuses its {field}, too"),
                };
                checks::error(FindingKind::Collector, role, message)
            }
            Some(Verdict::NotValidated(why)) => checks::warning(
                FindingKind::Collector,
                role,
                format!("its {field} was not validated: {why}"),
            ),
        };
        let of_family = findings.entry(trial.family.to_owned()).or_default();
        of_family.push(finding);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(verdicts: &[Verdict]) -> Vec<proto::api::Finding> {
        let binaries: Vec<Binary> = (0..verdicts.len())
            .map(|n| format!("/otelcol-{n}").parse().unwrap())
            .collect();
        let trial = |binary| Trial {
            family: "web",
            role: "agent",
            field: "config",
            row: None,
            config: ConfigMap::new(),
            feature_gates: &[],
            binary,
        };
        let trials: Vec<_> = binaries.into_iter().map(trial).collect();
        let verdicts = trials.iter().map(Trial::key).zip(verdicts.iter().cloned());
        let mut findings = Findings::new();
        add_verdicts(&mut findings, &trials, &verdicts.collect());
        findings.remove("web").unwrap_or_default()
    }

    #[test]
    fn a_refusal_names_family_role_and_binary() {
        let refused = findings(&[Verdict::Sound, Verdict::Refused("unknown type".to_owned())]);
        assert_eq!(
            checks::errors("web", &refused),
            ["family web, role agent: /otelcol-1 refuses its config: unknown type"]
        );
        let many = vec![Verdict::Refused("no".to_owned()); QUOTED_MAX + 2];
        let many = checks::errors("web", &findings(&many));
        assert_eq!(many.len(), QUOTED_MAX + 2);
        assert!(many[QUOTED_MAX].ends_with("refuses its config, too"));
    }

    #[test]
    fn a_binary_that_cannot_run_causes_only_a_warning() {
        let found = findings(&[Verdict::NotValidated("it is not there".to_owned())]);
        let finding = &found[0];
        assert_eq!(
            (finding.level(), finding.role.as_str()),
            (proto::api::Severity::Warning, "agent")
        );
        assert_eq!(
            finding.message,
            "its config was not validated: it is not there"
        );
    }
}
