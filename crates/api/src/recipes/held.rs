//! Agents that match a selector only by labels or attributes that no operator has accepted, and so do not get its add-on.

use std::collections::BTreeMap;

use fleet::desired_state::Earlier;
use primitives::selector::Selector;
use primitives::wording::plural;
use state::inventory::Row;

const NAMED_MAX: usize = 5;

#[derive(Default, serde::Serialize, serde::Deserialize)]
pub(super) struct Held {
    pub agents: u64,
    /// By uid.
    names: BTreeMap<String, String>,
}

impl Held {
    /// `row` matches `selector`.
    pub fn check(&mut self, row: &Row, selector: &Selector) {
        if !row.old_facts().is_empty() && !selector.matches(&Earlier(row.old_facts(), row)) {
            self.merge(Held {
                agents: 1,
                names: [(row.uid.to_string(), row.name())].into(),
            });
        }
    }

    pub fn merge(&mut self, other: Held) {
        self.agents += other.agents;
        self.names.extend(other.names);
        while self.names.len() > NAMED_MAX {
            self.names.pop_last();
        }
    }

    /// The command has uids, because agents choose their names.
    pub fn warning(self) -> Option<String> {
        let (uids, names): (Vec<_>, Vec<_>) = self.names.into_iter().unzip();
        let some = if self.agents > uids.len() as u64 {
            "such as "
        } else {
            ""
        };
        (self.agents > 0).then(|| format!(
            "{} ({some}{}) will not get it until a change of labels or attributes is accepted: run `muster agents owner {} --accept`",
            plural(self.agents, "agent"), names.join(", "), uids.join(" ")
        ))
    }
}
