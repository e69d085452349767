//! The groups that waves with `groupBy` take whole, and their order.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Candidate, Size, WHOLE, share};
use crate::churn::Agent;
use crate::rollout::WaveSpec;
use primitives::digest::Digest;
use primitives::selector::{Facts, Selector, Test};

/// An index into [`Groups`]. Lower ones go first.
pub type Group = u32;

/// Whether the text is an attribute's name, or `label:` and a label's.
pub fn is_key(text: &str) -> bool {
    Selector::parse(text).is_ok_and(|selector| {
        matches!(selector.terms(), [term] if *term.test() == Test::Exists)
            && selector.to_string() == text
    })
}

/// An agent's value of a key that passes [`is_key`]. An empty value counts as none.
pub fn group_of<'f>(key: &str, facts: &'f (impl Facts + ?Sized)) -> Option<&'f str> {
    let value = match key.strip_prefix("label:") {
        Some(label) => facts.label(label),
        None => facts.get(key),
    };
    value.filter(|value| !value.is_empty())
}

/// The agents that have a plan's `groupBy` key, by its value.
#[derive(Debug, Default)]
pub struct Groups {
    names: Vec<String>,
    agents: BTreeMap<[u8; 16], Group>,
}

impl Groups {
    pub fn new(by_value: BTreeMap<String, Vec<[u8; 16]>>) -> Self {
        let numbered = by_value.values().zip(0..);
        let agents = numbered.flat_map(|(uids, group)| uids.iter().map(move |uid| (*uid, group)));
        Groups {
            agents: agents.collect(),
            names: by_value.into_keys().collect(),
        }
    }

    pub fn of(&self, uid: &[u8; 16]) -> Option<Group> {
        self.agents.get(uid).copied()
    }

    pub fn name(&self, group: Group) -> &str {
        self.names.get(group as usize).map_or("", String::as_str)
    }

    /// Tells churn the agent's group. A successor must be of its predecessor's group, so the identity includes it.
    pub fn mark(&self, agent: &mut Agent) {
        agent.group = self.of(&agent.uid);
        if let Some(group) = agent.group {
            agent.identity = agent.identity.map(|it| it.within(self.name(group)));
        }
    }

    /// Puts the groups into one order for all roles, so that roles with the same groups take the same ones first.
    ///
    /// Groups that have passed in the continued rollout lead, then those with a healthy member, then those in most roles.
    /// A hash of the seed decides the rest, so that no group is always the canary.
    pub fn order(&mut self, roles: &[Vec<Candidate>], seed: &str) {
        #[derive(Clone, Default)]
        struct Members {
            behind: bool,
            sound: bool,
            roles: BTreeSet<usize>,
        }
        let mut all = vec![Members::default(); self.names.len()];
        for (role, members) in roles.iter().enumerate() {
            for member in members {
                let Some(group) = self.of(&member.uid) else {
                    continue;
                };
                let group = &mut all[group as usize];
                group.behind |= !member.ahead;
                group.sound |= member.reachable && member.sound;
                group.roles.insert(role);
            }
        }
        let mut order: Vec<usize> = (0..all.len()).collect();
        order.sort_by_cached_key(|at| {
            let shuffled = Digest::of("wave.group", &[seed.as_bytes(), self.names[*at].as_bytes()]);
            let group = &all[*at];
            (
                group.behind,
                !group.sound,
                Reverse(group.roles.len()),
                shuffled,
            )
        });
        let mut renumbered = vec![0; order.len()];
        for (old, new) in order.iter().zip(0..) {
            renumbered[*old] = new;
        }
        for group in self.agents.values_mut() {
            *group = renumbered[*group as usize];
        }
        self.names = order
            .into_iter()
            .map(|old| std::mem::take(&mut self.names[old]))
            .collect();
    }
}

/// Hands out one role's groups, wave by wave.
pub(super) struct Dealer {
    /// By member.
    groups: Vec<Option<Group>>,
    total: u64,
    /// By waves with `groupBy`.
    taken: BTreeSet<Group>,
    /// With a member in any wave so far.
    started: BTreeSet<Group>,
}

impl Dealer {
    /// `None` for fewer than two groups. The role's sizes then count agents, since taking its only group would leave it
    /// without a canary.
    pub(super) fn new(groups: Vec<Option<Group>>) -> Option<Self> {
        let total = groups.iter().flatten().collect::<BTreeSet<_>>().len() as u64;
        (total > 1).then(|| Dealer {
            groups,
            total,
            taken: BTreeSet::new(),
            started: BTreeSet::new(),
        })
    }

    /// Keeps those of the `eligible` members that a wave with `groupBy` takes.
    pub(super) fn choose(&mut self, wave: &WaveSpec, eligible: &mut Vec<usize>) {
        let end = match wave.size {
            Size::Count(count) => count,
            Size::Percent(percent) => share(self.total, percent),
        };
        let room = usize::try_from(end)
            .unwrap_or(usize::MAX)
            .saturating_sub(self.taken.len());
        let mut new = self.of(eligible);
        new.retain(|group| !self.taken.contains(group));
        // The group of an earlier wave's canary has the change already.
        new.sort_by_key(|group| !self.started.contains(group));
        self.taken.extend(new.into_iter().take(room));
        let is_rest = wave.size == Size::Percent(WHOLE);
        eligible.retain(|at| self.groups[*at].map_or(is_rest, |group| self.taken.contains(&group)));
    }

    /// Records the members of a wave, and returns their groups.
    pub(super) fn place(&mut self, members: &[usize]) -> Vec<Group> {
        let groups = self.of(members);
        self.started.extend(&groups);
        groups
    }

    /// In order.
    fn of(&self, members: &[usize]) -> Vec<Group> {
        let groups: BTreeSet<Group> = members.iter().filter_map(|at| self.groups[*at]).collect();
        groups.into_iter().collect()
    }
}
