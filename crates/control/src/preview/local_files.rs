//! Warns when the hosts' local files may undo a part of a role's change.

use std::collections::BTreeSet;

use otelconfig::read::host::{Overlap, Removal};
use primitives::wording::plural;
use proto::api::{Finding, FindingKind};

use crate::revisions::checks::warning;

#[derive(Default)]
pub(super) struct LocalFiles {
    removals: BTreeSet<Removal>,
    /// Agents on which those removals may have no effect.
    at_risk: u64,
    /// Agents whose local files have the role's own pipelines, and no others.
    pub replaceable: u64,
}

impl LocalFiles {
    /// Returns whether any of the removals is at risk on these agents.
    pub fn add(&mut self, removals: &[Removal], overlap: Overlap, agents: u64) -> bool {
        let mut at_risk = removals
            .iter()
            .filter(|it| it.is_at_risk(overlap))
            .peekable();
        let has_any = at_risk.peek().is_some();
        self.at_risk += if has_any { agents } else { 0 };
        self.removals.extend(at_risk.cloned());
        has_any
    }

    pub fn finding(&self, role: &str) -> Option<Finding> {
        let message = match Removal::describe(&self.removals) {
            Some((names, remedy)) => format!(
                "a local config file may keep {names} on {}, although this change removes that: {remedy}",
                plural(self.at_risk, "agent")
            ),
            None if self.replaceable > 0 => format!(
                "a local config file has the same pipelines on {}, and would keep what you delete from the family: set `localConfig: replace` on the role",
                plural(self.replaceable, "agent")
            ),
            None => return None,
        };
        Some(warning(FindingKind::Agents, role, message))
    }
}
