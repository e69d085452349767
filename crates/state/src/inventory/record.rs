//! What a stored record says, in the domain's words.

use fleet::desired_state::{
    Assignment, Claim, Epoch, OldFact, Ownership, PreviousOwner, Snapshot, key, overrides,
};
use fleet::drift::{self, Identity};
use fleet::offer::{Reported, State};
use fleet::restored::LastFullReport;
use otelconfig::add::sensitive::exits::Exits;
use otelconfig::read::host::Overlap;
use primitives::digest::Digest;
use primitives::selector::Facts;
use proto::opamp::AgentCapabilities;
use proto::store::{self, ConfigState, DeliveryState};

/// Labels and attributes of a stored record.
pub struct RecordFacts<'a>(pub &'a store::Agent);

/// What a person has said last about whose an agent is, as its record keeps it. By default: nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct StoredOverride {
    /// Whom it is to stay with, or to go to.
    pub granted: Option<store::Owner>,
    /// Program at the time.
    pub epoch: u64,
    /// Families that wanted it and do not get it.
    pub kept_from: Vec<String>,
    /// It may follow its changed key to another row of the variables. Its owner and any override stay as they are.
    pub accepts_key: bool,
}

/// Health as it counts: agents that do not report it are not called sick.
pub fn is_healthy(agent: &store::Agent) -> bool {
    let reports = agent.capabilities & AgentCapabilities::ReportsHealth as u64 != 0;
    match &agent.health {
        Some(health) => health.healthy,
        None => !reports,
    }
}

/// The program when a person last said whose an agent is, as it is stored.
pub fn resolved(epoch: u64) -> Option<Epoch> {
    (epoch != 0).then_some(Epoch(epoch))
}

/// What stands in a record about a restore.
pub fn last_full_report(agent: &store::Agent) -> LastFullReport {
    LastFullReport {
        heard_in: u16::try_from(agent.heard_in).unwrap_or(u16::MAX),
        conflict: Digest::from_slice(&agent.conflict),
    }
}

/// A status with a hash, in the domain's words.
pub fn reported(status: &store::ConfigStatus) -> Option<(Digest, Reported)> {
    let hash = Digest::from_slice(&status.hash)?;
    let state = match status.state() {
        ConfigState::Unset => Reported::Unset,
        ConfigState::Applied => Reported::Applied,
        ConfigState::Applying => Reported::Applying,
        ConfigState::Failed => Reported::Failed,
    };
    Some((hash, state))
}

/// Delivery state in the domain's words; none for a value of a newer version.
pub fn state(state: DeliveryState) -> Option<State> {
    Some(match state {
        DeliveryState::Unspecified => return None,
        DeliveryState::Offered => State::Offered,
        DeliveryState::Applying => State::Applying,
        DeliveryState::Applied => State::Applied,
        DeliveryState::Failed => State::Failed,
        DeliveryState::RolledBackByAgent => State::RolledBackByAgent,
        DeliveryState::NoAnswer => State::NoAnswer,
        DeliveryState::Withdrawn => State::Withdrawn,
    })
}

/// And back.
pub fn stored_state(state: State) -> DeliveryState {
    match state {
        State::Offered => DeliveryState::Offered,
        State::Applying => DeliveryState::Applying,
        State::Applied => DeliveryState::Applied,
        State::Failed => DeliveryState::Failed,
        State::RolledBackByAgent => DeliveryState::RolledBackByAgent,
        State::NoAnswer => DeliveryState::NoAnswer,
        State::Withdrawn => DeliveryState::Withdrawn,
    }
}

/// Was its machine put back to an older snapshot, by what its record says?
pub fn reverted(agent: &store::Agent) -> Option<Identity> {
    let last = agent.delivery.as_ref()?;
    // A record from before there was a list has one earlier hash.
    let earlier = last.earlier.iter().chain([&last.previous]);
    let earlier: Vec<Digest> = earlier
        .filter_map(|hash| Digest::from_slice(hash))
        .collect();
    let state = state(last.state())?;
    let last = Digest::from_slice(&last.hash)?;
    let reported = agent.status.as_ref().and_then(reported);
    drift::reverted(Some((last, state)), &earlier, reported)
}

/// Family and role of an agent's last authorised offer.
pub fn owner(agent: &store::Agent) -> Option<(&str, &str)> {
    let delivery = agent.delivery.as_ref()?;
    Some((&delivery.family, &delivery.role))
}

/// Whose it is, and what a person has said last about that.
pub fn ownership(agent: &store::Agent) -> Ownership<'_> {
    let granted = agent.granted.as_ref();
    Ownership {
        owner: owner(agent),
        granted: granted.map(|to| (to.family.as_str(), to.role.as_str())),
        resolved: resolved(agent.resolved_epoch),
    }
}

/// See [`fleet::desired_state::Subject::old_key`]. `facts` are the agent's.
pub fn old_key<'a>(agent: &'a store::Agent, facts: &impl Facts) -> Option<(&'a str, &'a str)> {
    let stored = agent.delivery.as_ref()?.key.as_ref()?;
    (stored.value != key(&stored.by, facts)).then_some((&stored.by, &stored.value))
}

/// See [`fleet::desired_state::Subject::old_facts`].
pub fn old_facts(agent: &store::Agent) -> Vec<OldFact> {
    let stored = agent.delivery.iter().flat_map(|it| &it.old_facts).cloned();
    stored
        .map(
            |store::OldFact {
                 key,
                 value,
                 is_label,
             }| OldFact {
                key,
                value,
                is_label,
            },
        )
        .collect()
}

/// Call it when an agent's labels or attributes have changed from `before`, so that its add-ons do not change unasked.
pub fn keep_old_facts(agent: &mut store::Agent, before: &impl Facts, snapshot: &Snapshot) {
    let Some((family, role)) =
        owner(agent).and_then(|(name, role)| Some((snapshot.family(name)?, role)))
    else {
        return;
    };
    let kept = family.old_facts(role, &old_facts(agent), before, &RecordFacts(agent));
    let stored = |OldFact {
                      key,
                      value,
                      is_label,
                  }| store::OldFact {
        key,
        value,
        is_label,
    };
    if let Some(delivery) = &mut agent.delivery {
        delivery.old_facts = kept.into_iter().map(stored).collect();
    }
}

/// Stores the agent's present value for `by` as its key. False if that changes nothing.
pub fn store_key(agent: &mut store::Agent, by: String) -> bool {
    let value = key(&by, &RecordFacts(agent)).to_owned();
    let new = Some(store::RowKey { by, value });
    let Some(delivery) = agent.delivery.as_mut().filter(|it| it.key != new) else {
        return false;
    };
    delivery.key = new;
    true
}

// === impl Said ===

impl StoredOverride {
    /// An override made under this snapshot, in which the agent has these `claims` and `assignments`.
    pub fn of<'a>(
        decision: &overrides::Override<'a>,
        claims: &[Claim<'a>],
        assignments: &[Assignment<'a>],
        snapshot: &'a Snapshot,
    ) -> Self {
        let Some((family, role)) = decision.granted() else {
            return StoredOverride::default();
        };
        let kept_from = decision
            .kept_from(claims, assignments, snapshot)
            .into_iter()
            .map(str::to_owned);
        StoredOverride {
            granted: Some(store::Owner {
                family: family.to_owned(),
                role: role.to_owned(),
            }),
            epoch: snapshot.epoch.0,
            kept_from: kept_from.collect(),
            accepts_key: false,
        }
    }

    /// Writes it down. Said once more it counts for lists that were made since it was said before. False: it stands there.
    pub fn write(self, agent: &mut store::Agent) -> bool {
        if self.accepts_key {
            let stored = agent.delivery.as_ref().and_then(|it| it.key.clone());
            let old = agent
                .delivery
                .as_mut()
                .map(|it| std::mem::take(&mut it.old_facts));
            return stored.is_some_and(|stored| store_key(agent, stored.by))
                || old.is_some_and(|it| !it.is_empty());
        }
        let before = StoredOverride {
            granted: agent.granted.take(),
            epoch: agent.resolved_epoch,
            kept_from: std::mem::take(&mut agent.kept_from),
            accepts_key: false,
        };
        let is_new = self != before;
        (agent.granted, agent.resolved_epoch) = (self.granted, self.epoch);
        agent.kept_from = self.kept_from;
        is_new
    }
}

/// The name that operators see.
pub fn state_name(state: State) -> &'static str {
    match state {
        State::Offered => "offered",
        State::Applying => "applying",
        State::Applied => "applied",
        State::Failed => "failed",
        State::RolledBackByAgent => "rolled back by the agent",
        State::NoAnswer => "no answer",
        State::Withdrawn => "withdrawn",
    }
}

/// As [`state_name`], of a stored state; empty for one of a newer version.
pub fn stored_state_name(stored: DeliveryState) -> &'static str {
    state(stored).map_or("", state_name)
}

impl Facts for RecordFacts<'_> {
    fn label(&self, key: &str) -> Option<&str> {
        let label = self.0.operator_labels.get(key);
        label
            .or_else(|| self.0.token_labels.get(key))
            .map(String::as_str)
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.label(key).or_else(|| {
            self.0
                .attributes
                .iter()
                .find(|a| a.key == key)
                .map(|a| a.value.as_str())
        })
    }
}

/// Reads a delivery's stored previous owner, whose names are empty if the agent had none.
pub fn previous_owner<'a>(stored: Option<(&'a str, &'a str)>) -> PreviousOwner<'a> {
    match stored {
        None => PreviousOwner::Unknown,
        Some(("", _)) => PreviousOwner::None,
        Some(owner) => PreviousOwner::Some(owner),
    }
}

pub fn overlap(delivery: &store::Delivery) -> Overlap {
    match delivery.overlap() {
        store::Overlap::Unknown => Overlap::Unknown,
        store::Overlap::Nothing => Overlap::Nothing,
        store::Overlap::Extensions => Overlap::Extensions,
        store::Overlap::Components => Overlap::Components,
        store::Overlap::Pipelines => Overlap::Pipelines,
    }
}

pub fn stored_overlap(overlap: Overlap) -> store::Overlap {
    match overlap {
        Overlap::Unknown => store::Overlap::Unknown,
        Overlap::Nothing => store::Overlap::Nothing,
        Overlap::Extensions => store::Overlap::Extensions,
        Overlap::Components => store::Overlap::Components,
        Overlap::Pipelines => store::Overlap::Pipelines,
    }
}

/// Whether a Supervisor without a remote config runs local files. `None` if it has a remote config, or does not say.
pub fn runs_local_files(agent: &store::Agent) -> Option<bool> {
    let needed = AgentCapabilities::ReportsEffectiveConfig as u64
        | AgentCapabilities::AcceptsRemoteConfig as u64;
    if agent.capabilities & needed != needed
        || agent.status.as_ref().is_some_and(|it| !it.hash.is_empty())
    {
        return None;
    }
    // A Supervisor that has nothing to run may start no collector, and then reports no config.
    let has_config = agent
        .effective
        .iter()
        .flat_map(|it| &it.files)
        .any(|it| it.size > 0);
    (has_config || is_healthy(agent)).then_some(has_config)
}

/// Where records left the agent before its first offer. Until that offer, it is known only if nothing runs.
pub(super) fn first_exits(agent: &store::Agent) -> Option<Exits> {
    match &agent.first_config {
        Some(first) => Some(Exits {
            pipelines: first.pipelines.clone(),
            masked: first.masked.clone(),
        }),
        None => (agent.delivery.is_none() && runs_local_files(agent) == Some(false))
            .then(Exits::default),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proto::uid::Uid;

    use super::*;
    use crate::inventory::{Interner, Row};

    /// It says something of each key, its token of some, and an operator of fewer.
    fn agent() -> store::Agent {
        let said = |keys: &[&str], by: &str| -> BTreeMap<String, String> {
            let pairs = keys.iter().map(|key| ((*key).to_owned(), by.to_owned()));
            pairs.collect()
        };
        let attribute = |key: &str| store::Attribute {
            key: key.to_owned(),
            value: "itself".to_owned(),
            identifying: false,
        };
        store::Agent {
            attributes: ["env", "host.arch", "os.type", "team"]
                .map(attribute)
                .into(),
            token_labels: said(&["env", "team"], "token"),
            operator_labels: said(&["team"], "operator"),
            ..store::Agent::default()
        }
    }

    #[test]
    fn what_is_set_wins_over_what_an_agent_says_and_an_operator_over_a_token() {
        let agent = agent();
        let uid = Uid::from_wire(&[1; 16]).unwrap();
        let row = Row::new(uid, 1, &agent, &mut Interner::default());
        let expected = [
            ("os.type", "itself"),
            ("env", "token"),
            ("team", "operator"),
        ];
        for (key, by) in expected {
            assert_eq!(RecordFacts(&agent).get(key), Some(by), "{key}");
            assert_eq!(row.get(key), Some(by), "{key}");
        }
    }

    #[test]
    fn canaries_are_alike_by_version_system_and_architecture() {
        let with = |key: &str| {
            let mut agent = agent();
            agent
                .operator_labels
                .insert(key.to_owned(), "other".to_owned());
            let uid = Uid::from_wire(&[1; 16]).unwrap();
            Row::new(uid, 1, &agent, &mut Interner::default()).stratum()
        };
        let alike = with("team");
        for key in ["service.version", "os.type", "host.arch"] {
            assert_ne!(with(key), alike, "{key}");
        }
    }
}
