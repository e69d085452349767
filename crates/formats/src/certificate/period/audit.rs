//! What an auditor samples: the incidents, the covered hosts and workloads, the patterns and the leak tests.

use std::collections::BTreeSet;

use itertools::Itertools;
use primitives::wording::{plural, thousands};
use serde::{Deserialize, Serialize};

use crate::certificate::overlay::PASSED;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Audit {
    /// By name.
    pub covered: Vec<Covered>,
    /// Empty if `covered` has every name. Otherwise it says which can be missing.
    pub covered_incomplete: String,
    /// Worst first.
    pub incidents: Vec<Incident>,
    /// The server's `--installation`, or else its host name.
    pub installation: String,
    pub patterns: Vec<Pattern>,
    /// The protected share of the agent time that is not stated apart, such as `99.95%`. Empty under `count`.
    pub protected: String,
    pub tests: Vec<TestResult>,
}

/// A host or a workload in one family.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Covered {
    /// The times in which an agent of it was silent, and is taken to have kept its config. Since 0.7.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assumed: Vec<[String; 2]>,
    /// It had an accepted exception, so the verdict makes no claim about it.
    pub excepted: bool,
    pub family: String,
    /// The IDs of those that name it, or that may include it without naming it.
    pub incidents: Vec<String>,
    /// It was absent for parts of its times.
    pub intermittent: bool,
    /// The times in which the overlay no longer selected an agent of it. Since 0.7.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_scope: Vec<[String; 2]>,
    pub name: String,
    /// Each start with its end, for the times in which an agent of it reported.
    pub times: Vec<[String; 2]>,
}

/// See `muster.v1.Incident`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Incident {
    pub agent_count: u64,
    pub agent_seconds: u64,
    /// Their names.
    pub agents: Vec<String>,
    pub cause: String,
    pub detail: String,
    pub explanations: Vec<Explanation>,
    pub families: Vec<String>,
    pub from: String,
    pub has_unnamed_agents: bool,
    pub id: String,
    pub intermittent: bool,
    pub ongoing: bool,
    pub protection: String,
    /// Null if they were not counted.
    pub records: Option<u64>,
    pub to: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Explanation {
    pub at: String,
    pub by: String,
    pub text: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pattern {
    pub definition: String,
    pub name: String,
    /// Of the overlay.
    pub versions: BTreeSet<u64>,
}

/// One leak test in the rollout of one version, for all configs that gave the same result.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TestResult {
    /// Fields that the test accepts, and in which the value reached an exporter.
    pub accepted: Vec<String>,
    pub binary: String,
    pub configs: u64,
    pub detail: String,
    /// The value must arrive unchanged.
    pub keeps: bool,
    pub outcome: String,
    pub value: String,
    pub version: u64,
}

impl Audit {
    /// The entries for a host, a workload or one of its pods.
    pub fn find(&self, name: &str) -> Vec<&Covered> {
        let is_named = |it: &&Covered| fleet::protection::roster::is_named(&it.name, name);
        self.covered.iter().filter(is_named).collect()
    }

    /// `12 passed, 2 not tested`.
    pub(crate) fn test_summary(&self) -> String {
        let outcomes = self.tests.iter().map(|it| &it.outcome).unique();
        let outcomes = outcomes.sorted_by_key(|&it| (it != PASSED, it));
        let counts = Vec::from_iter(outcomes.map(|outcome| {
            let own = self.tests.iter().filter(|it| it.outcome == *outcome);
            format!("{} {outcome}", thousands(own.map(|it| it.configs).sum()))
        }));
        match counts.is_empty() {
            true => "none ran in the overlay's rollouts".to_owned(),
            false => counts.join(", "),
        }
    }
}

impl Covered {
    pub fn describe_times(&self) -> String {
        let list = |times: &[[String; 2]]| {
            times
                .iter()
                .map(|[from, to]| format!("{from} to {to}"))
                .join(", ")
        };
        let absences = if self.intermittent {
            ", with further absences"
        } else {
            ""
        };
        let parts = [
            ("", list(&self.times) + absences),
            ("silent and assumed unchanged ", list(&self.assumed)),
            ("out of scope ", list(&self.left_scope)),
        ];
        let given = parts.into_iter().filter(|it| !it.1.is_empty());
        given
            .map(|(words, times)| format!("{words}{times}"))
            .join("; ")
    }

    pub fn result(&self) -> String {
        match (self.excepted, self.incidents.is_empty()) {
            (true, _) => "under an accepted exception".to_owned(),
            (_, true) if !self.left_scope.is_empty() => {
                "no incident while it was in scope".to_owned()
            }
            (_, true) if !self.assumed.is_empty() => "no incident while it reported".to_owned(),
            (_, true) => "no incident".to_owned(),
            _ => self.incidents.join(", "),
        }
    }
}

impl Incident {
    /// `second` writes a time in Unix milliseconds.
    pub fn of(found: &proto::api::Incident, second: impl Fn(u64) -> String) -> Self {
        let agents = found.agents.iter().map(|it| {
            if it.name.is_empty() {
                &it.uid
            } else {
                &it.name
            }
        });
        let explanations = found.explanations.iter().map(|it| Explanation {
            at: second(it.at_ms),
            by: it.by.clone(),
            text: it.text.clone(),
        });
        Incident {
            agent_count: found.agent_count,
            agent_seconds: found.agent_ms / 1000,
            agents: agents.cloned().collect(),
            cause: found.cause.clone(),
            detail: found.detail.clone(),
            explanations: explanations.collect(),
            families: found.families.clone(),
            from: second(found.from_ms),
            has_unnamed_agents: found.has_unnamed_agents,
            id: found.id.clone(),
            intermittent: found.intermittent,
            ongoing: found.ongoing,
            protection: crate::certificate::verdict::name(found.protection()).to_owned(),
            records: found.records,
            to: second(found.to_ms),
        }
    }

    pub fn describe_times(&self) -> String {
        let how = if self.intermittent { "at times " } else { "" };
        match self.ongoing {
            true => format!("{how}since {}, and ongoing", self.from),
            false => format!("{how}from {} to {}", self.from, self.to),
        }
    }

    /// `3 agents: a, b and 1 more`.
    pub fn describe_agents(&self, most: usize) -> String {
        let named = &self.agents[..self.agents.len().min(most)];
        let over = if self.has_unnamed_agents { "over " } else { "" };
        let text = format!(
            "{over}{}: {}",
            plural(self.agent_count, "agent"),
            named.join(", ")
        );
        match self.agent_count.saturating_sub(named.len() as u64) {
            _ if self.agent_count == 0 => "an unknown number of agents".to_owned(),
            0 => text,
            more => format!("{text} and {} more", thousands(more)),
        }
    }

    pub fn describe_records(&self) -> String {
        match self.records {
            Some(records) => format!("{} left", plural(records, "matching record")),
            None => "records not counted".to_owned(),
        }
    }
}
