//! Counts agents by rule, cause and family.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use otelconfig::judge::gaps::Cause;
use proto::api::{self, GapCause};
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use super::short;

const EXAMPLES_MAX: usize = 3;
/// In one response of the API.
const GROUPS_MAX: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupKey {
    pub rule: String,
    pub cause: Cause,
    /// Empty for none.
    pub family: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Group {
    pub agents: u64,
    pub examples: Vec<String>,
    /// About the first example.
    pub detail: String,
}

/// Its size depends on the rules and families, not on the number of agents.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Groups(BTreeMap<GroupKey, Group>);

impl Group {
    pub(crate) fn add(&mut self, row: &Row, detail: &str) {
        if self.agents == 0 {
            short(detail).clone_into(&mut self.detail);
        }
        self.agents += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(short(&row.name_text()).to_owned());
        }
    }

    pub(crate) fn merge(&mut self, other: Group) {
        if self.agents == 0 {
            self.detail = other.detail;
        }
        self.agents += other.agents;
        self.examples.extend(other.examples);
        self.examples.truncate(EXAMPLES_MAX);
    }
}

impl Groups {
    pub(crate) fn add(&mut self, rule: &str, cause: Cause, family: &str, row: &Row, detail: &str) {
        let (rule, family) = (rule.to_owned(), family.to_owned());
        let key = GroupKey {
            rule,
            cause,
            family,
        };
        self.0.entry(key).or_default().add(row, detail);
    }

    pub(crate) fn merge(&mut self, other: Groups) {
        for (key, other) in other.0 {
            self.0.entry(key).or_default().merge(other);
        }
    }

    /// Most agents first.
    pub fn sorted(self) -> Vec<(GroupKey, Group)> {
        let mut groups: Vec<_> = self.0.into_iter().collect();
        groups.sort_by_key(|(_, group)| Reverse(group.agents));
        groups
    }

    /// The largest groups, most agents first.
    pub fn into_api(self) -> Vec<api::GapGroup> {
        let convert = |(key, group): (GroupKey, Group)| api::GapGroup {
            cause: gap_cause(key.cause).into(),
            family: key.family,
            agents: group.agents,
            examples: group.examples,
            detail: group.detail,
            rule: key.rule,
        };
        self.sorted()
            .into_iter()
            .take(GROUPS_MAX)
            .map(convert)
            .collect()
    }
}

pub fn gap_cause(cause: Cause) -> GapCause {
    match cause {
        Cause::Unassigned => GapCause::Unassigned,
        Cause::Pinned => GapCause::Pinned,
        Cause::Skipped => GapCause::Skipped,
        Cause::FamilyConfig => GapCause::FamilyConfig,
        Cause::MissingComponent => GapCause::MissingComponent,
        Cause::NotApplied | Cause::Drifted => GapCause::NotApplied,
        Cause::LocalPipeline => GapCause::LocalPipeline,
        Cause::UnknownConfig => GapCause::UnknownConfig,
        Cause::Leaking => GapCause::Leaking,
        Cause::ReportOnly => GapCause::ReportOnly,
    }
}
