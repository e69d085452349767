//! Finds the items of a watched list that were added, modified or deleted since it was last read.

use std::collections::BTreeMap;

use itertools::Itertools;
use proto::api;
use serde::Serialize;

use crate::render::listed::Listed;
use crate::render::{Style, agents, families, overlays, rollout};

/// A list whose table has a header line, and then one line per item.
pub trait Watched: Listed + Serialize {
    type Item: Serialize;

    fn items(&self) -> &[Self::Item];

    fn table(&self, style: &Style) -> String;

    /// The widest table with time standing still, so that a line differs only if its item has changed.
    fn timeless_table(&self) -> String {
        self.table(&timeless())
    }

    /// Whether items can be missing although they exist.
    fn is_partial(&self) -> bool {
        false
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Change {
    Added,
    Modified,
    Deleted,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Event {
    pub change: Change,
    pub name: String,
    /// The position in the list; `None` for a deleted item.
    pub index: Option<usize>,
}

/// The last line of each item, by name.
#[derive(Default)]
pub struct Seen(BTreeMap<String, String>);

impl Seen {
    pub fn update(&mut self, list: &impl Watched) -> Vec<Event> {
        let mut before = std::mem::take(&mut self.0);
        let table = list.timeless_table();
        let rows = list.names().into_iter().zip(table.lines().skip(1));
        let mut events = Vec::new();
        for (index, (name, line)) in rows.enumerate() {
            // Padding and empty optional columns depend on the other items.
            let line = line.split_whitespace().filter(|it| *it != "-").join(" ");
            let change = match before.remove(&name) {
                None => Some(Change::Added),
                Some(old) => (old != line).then_some(Change::Modified),
            };
            events.extend(change.map(|change| Event {
                change,
                name: name.clone(),
                index: Some(index),
            }));
            self.0.insert(name, line);
        }
        if list.is_partial() {
            self.0.append(&mut before);
        }
        events.extend(before.into_keys().map(|name| Event {
            change: Change::Deleted,
            name,
            index: None,
        }));
        events
    }
}

fn timeless() -> Style {
    Style {
        wide: true,
        ..Style::default()
    }
}

impl Watched for api::ListAgentsResponse {
    type Item = api::Agent;

    fn items(&self) -> &[api::Agent] {
        &self.agents
    }

    fn table(&self, style: &Style) -> String {
        agents::list(self, true, style)
    }

    fn timeless_table(&self) -> String {
        let mut list = self.clone();
        for agent in &mut list.agents {
            agent.last_seen_ms_ago = 0;
        }
        list.table(&timeless())
    }

    fn is_partial(&self) -> bool {
        self.unreadable.iter().any(|partition| partition.missing)
    }
}

impl Watched for api::ListFamiliesResponse {
    type Item = api::Family;

    fn items(&self) -> &[api::Family] {
        &self.families
    }

    fn table(&self, style: &Style) -> String {
        families::list(self, style)
    }

    fn timeless_table(&self) -> String {
        let mut list = self.clone();
        for family in &mut list.families {
            family.throughput = None;
        }
        list.table(&timeless())
    }
}

macro_rules! watched {
    ($($response:ident: $items:ident of $item:ident by $table:path,)*) => {$(
        impl Watched for api::$response {
            type Item = api::$item;

            fn items(&self) -> &[api::$item] {
                &self.$items
            }

            fn table(&self, style: &Style) -> String {
                $table(self, style)
            }
        }
    )*};
}

watched! {
    ListOverlaysResponse: overlays of Overlay by overlays::list,
    ListRolloutsResponse: rollouts of Rollout by rollout::list,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(agents: &[(&str, api::AgentState)], last_seen_ms_ago: u64) -> api::ListAgentsResponse {
        let agent = |&(uid, state): &(&str, api::AgentState)| api::Agent {
            uid: uid.into(),
            agent_state: state.into(),
            last_seen_ms_ago,
            ..agents::tests::agent()
        };
        api::ListAgentsResponse {
            agents: agents.iter().map(agent).collect(),
            ..Default::default()
        }
    }

    #[test]
    fn only_changed_items_are_reported() {
        let mut seen = Seen::default();
        let mut update = |list| {
            let events = seen.update(&list).into_iter();
            let text = |it: Event| format!("{:?} {}", it.change, it.name);
            events.map(text).collect::<Vec<_>>()
        };
        let both = [
            ("a", api::AgentState::Failed),
            ("b", api::AgentState::Failed),
        ];
        assert_eq!(update(list(&both, 0)), ["Added a", "Added b"]);
        assert!(update(list(&both, 90_000)).is_empty());
        let wider = [
            ("a", api::AgentState::Failed),
            ("b", api::AgentState::PendingPickup),
        ];
        assert_eq!(update(list(&wider, 0)), ["Modified b"]);
        let mut partial = list(&[], 0);
        partial.unreadable.push(api::UnreadablePartition {
            missing: true,
            ..Default::default()
        });
        assert!(update(partial).is_empty());
        assert_eq!(update(list(&[], 0)), ["Deleted a", "Deleted b"]);
    }
}
