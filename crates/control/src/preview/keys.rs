//! Compares the keys of a revision's variables with those that its agents report.

use std::collections::BTreeSet;

use fleet::desired_state::key;
use otelconfig::add::variables::{DEFAULT_KEY, Variables, row_names};
use otelconfig::family::Role;
use partition::Partition;
use partition::client::Query;
use partition::control::variables;
use proto::api::{Finding, FindingKind};

use super::Inputs;
use crate::revisions::checks::{error, warning};

impl Inputs<'_> {
    /// A mistyped key would otherwise go unnoticed, because its agents get the default row. It is an error if the whole table
    /// is keyed by the wrong column.
    pub(super) fn unused_rows(&self) -> Option<Finding> {
        let mut roles = self.revision.roles.iter();
        let rendered = roles.find_map(|role| variables::rendered(&self.revision, role))?;
        // All roles have the same rows, in the same order.
        let rows = rendered.rows.all().iter();
        let mut unused: Vec<&str> = rows.map(|(key, _)| key.as_str()).collect();
        for at in self.all_candidates().filter_map(|c| c.row) {
            if let Some(key) = unused.get_mut(at as usize) {
                *key = DEFAULT_KEY;
            }
        }
        unused.retain(|key| *key != DEFAULT_KEY);
        let (table, by) = (&rendered.variables, rendered.rows.by());
        let is_unused = unused.len() == table.rows.len() && !self.request.back;
        if let Some(fix) = is_unused.then(|| self.fix_for_keys(table)).flatten() {
            return Some(error(
                FindingKind::Agents,
                "",
                format!("no row's key is an agent's {by}, but {fix}"),
            ));
        }
        let message = format!(
            "no agent would get {}: check the spelling against the agents' {by}",
            row_names(&unused)
        );
        (!unused.is_empty()).then(|| warning(FindingKind::Agents, "", message))
    }

    /// Where the table has the agents' keys instead, and what to do about it.
    fn fix_for_keys(&self, table: &Variables) -> Option<String> {
        let cells = || table.rows.values().flatten();
        let recased = |key: &String| [key.to_lowercase(), key.to_uppercase()];
        let query = ReportedKeys {
            by: table.by.clone(),
            roles: self.roles.clone(),
            wanted: cells()
                .map(|(_, value)| value)
                .chain(table.rows.keys())
                .filter(|it| !it.is_empty())
                .cloned()
                .chain(table.rows.keys().flat_map(recased))
                .collect(),
        };
        let reported: BTreeSet<String> = self.cx.gather(&query).flatten().collect();
        // The agents that have a row may be offline.
        if table.rows.keys().any(|key| reported.contains(key)) {
            return None;
        }
        if let Some((name, _)) = cells().find(|(_, value)| reported.contains(*value)) {
            return Some(format!(
                "values of `{name}` are: set spec.variables.keyColumn to {name}"
            ));
        }
        let key = reported.first()?;
        Some(format!("`{key}` is: write the keys in the same case"))
    }
}

/// Those of the `wanted` texts that an agent of the roles has as its key.
#[derive(serde::Serialize, serde::Deserialize)]
struct ReportedKeys {
    by: String,
    roles: Vec<Role>,
    wanted: BTreeSet<String>,
}

partition::client::register!(ReportedKeys, "reported_keys");

impl Query for ReportedKeys {
    type Reply = BTreeSet<String>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let rows = columns.agents();
        let rows = rows.filter(|row| self.roles.iter().any(|it| it.selector.matches(*row)));
        let keys: BTreeSet<&String> = rows
            .filter_map(|row| self.wanted.get(key(&self.by, row)))
            .collect();
        keys.into_iter().cloned().collect()
    }
}
