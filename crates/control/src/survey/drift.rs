//! Drift and versions over the whole fleet. The rules are in [`state::drift`].

use std::collections::{BTreeMap, BTreeSet};

use fleet::drift::DriftKind;
use fleet::reasons::AgentCondition;
use fleet::versions::{self, Spread};
use proto::api::{self, FindingKind};
use proto::uid::Uid;
use state::drift::version;

pub use state::drift::{Norms, Seen};

use crate::context::Context;
use partition::Partition;
use partition::client::Query;
use partition::client::agents::{Tallies, Tally};
use partition::control::Documents;
use state::inventory::Row;

/// Findings about versions in one preview; versions with most agents go first.
const FINDINGS: usize = 5;

/// A family's agents, by version and by drift.
pub struct FamilyDrift {
    /// Agents by collector version.
    pub versions: Spread,
    /// Agents outside of its version policy.
    pub outside: u64,
    /// Agents by kind of drift; kinds without any are left out.
    pub kinds: Vec<api::DriftCount>,
}

/// Every family's version policy, with the versions that its agents run.
pub fn norms(cx: &Context) -> Norms {
    let mut norms = Norms::of(&cx.control.read()).without_defaults();
    let mut by_family = None;
    for family in norms.limiting() {
        let by_family = by_family.get_or_insert_with(|| tallies_by_family(cx));
        norms.measure(
            &family,
            spread(&by_family.remove(&family).unwrap_or_default()),
        );
    }
    norms
}

/// The same for one family.
pub fn norms_of(cx: &Context, family: &str) -> Norms {
    measured(cx, family, &tallies(cx, family))
}

/// Every family's agents by status, in one round trip.
pub fn tallies_by_family(cx: &Context) -> BTreeMap<String, Vec<Tally>> {
    let mut by_family: BTreeMap<String, Vec<Tally>> = BTreeMap::new();
    for tally in cx.gather(&Tallies { family: None }).flatten() {
        by_family
            .entry(tally.status.family().to_owned())
            .or_default()
            .push(tally);
    }
    by_family
}

/// A family's agents by status.
pub fn tallies(cx: &Context, family: &str) -> Vec<Tally> {
    cx.gather(&Tallies {
        family: Some(family.to_owned()),
    })
    .flatten()
    .collect()
}

fn measured(cx: &Context, family: &str, tallies: &[Tally]) -> Norms {
    let mut norms = Norms::of(&cx.control.read()).only(family);
    norms.measure(family, spread(tallies));
    norms
}

/// A family's agents by version and by drift.
pub fn of_family(cx: &Context, family: &str, tallies: &[Tally]) -> FamilyDrift {
    let norms = measured(cx, family, tallies);
    let count = |kind: DriftKind| {
        let has_it = |tally: &&Tally| tally.status.drift(&norms).any(|it| it == kind);
        tallies.iter().filter(has_it).map(|it| it.agents).sum()
    };
    let kinds = DriftKind::ALL.into_iter().map(|kind| api::DriftCount {
        drift_kind: crate::typed::drift_kind(kind).into(),
        agents: count(kind),
    });

    FamilyDrift {
        versions: norms.spread(family).cloned().unwrap_or_default(),
        outside: count(DriftKind::Version),
        kinds: kinds.filter(|kind| kind.agents > 0).collect(),
    }
}

/// For a preview: the collectors' versions of these agents, newest first.
pub fn versions(cx: &Context, members: &[BTreeSet<Uid>]) -> Spread {
    spread_of(&by_version(cx, members, None))
}

/// For a preview: which of these agents are outside of the version policy that the revision has.
pub fn outside(
    cx: &Context,
    family: &str,
    policy: &versions::Policy,
    members: &[BTreeSet<Uid>],
) -> Vec<api::Finding> {
    if *policy == versions::Policy::default() {
        return vec![];
    }
    // The new members count towards the newest version too, since a new family has no agents yet.
    let spread = spread_of(&by_version(cx, members, Some(family)));
    // How many are outside for one reason, and the name of one of them.
    let mut reasons: BTreeMap<String, (u64, String)> = BTreeMap::new();
    for (version, (agents, example)) in by_version(cx, members, None) {
        if let Some(violation) = policy.violation(&version, &spread) {
            reasons
                .entry(violation.to_string())
                .or_insert((0, example))
                .0 += agents;
        }
    }
    findings(reasons)
}

/// One finding for each reason, those with the most agents first.
fn findings(reasons: BTreeMap<String, (u64, String)>) -> Vec<api::Finding> {
    let mut reasons: Vec<_> = reasons.into_iter().collect();
    reasons.sort_by_key(|(_, (agents, _))| std::cmp::Reverse(*agents));
    let rest: u64 = reasons
        .iter()
        .skip(FINDINGS)
        .map(|(_, (agents, _))| agents)
        .sum();

    let warning =
        |message: String| crate::revisions::checks::warning(FindingKind::Agents, "", message);
    let subject = |agents: u64| match agents {
        1 => "1 agent is".to_owned(),
        agents => format!("{agents} agents are"),
    };
    let named = reasons.iter().take(FINDINGS);
    let mut findings: Vec<_> = named
        .map(|(why, (agents, example))| {
            warning(format!(
                "{} outside of the family's version policy: {why}, e.g. {example}",
                subject(*agents)
            ))
        })
        .collect();

    if rest > 0 {
        findings.push(warning(format!(
            "{} outside of the family's version policy for other reasons",
            subject(rest)
        )));
    }
    findings
}

/// The condition of an agent whose revision was not validated with its collector version. `None` if it was, or that is unknown.
pub fn unvalidated(documents: &Documents, agent: &api::Agent) -> Option<AgentCondition> {
    let revision = &documents
        .revision(&agent.family, agent.revision)
        .filter(|_| agent.revision != 0)?
        .value;
    let mut validated: BTreeSet<String> = revision.versions.iter().cloned().collect();
    // The version that its role names was chosen for this revision, although no agent ran it before the upgrade.
    let role = revision.roles.iter().find(|role| role.name == agent.role);
    let named = role.and_then(|role| role.collector.as_ref());
    validated.extend(named.map(|collector| collector.version.clone()));
    let revision = revision.number;
    versions::is_unvalidated(&agent.version, &validated)
        .then_some(AgentCondition::UnvalidatedVersion { revision })
}

fn spread(tallies: &[Tally]) -> Spread {
    Spread::counted(
        tallies
            .iter()
            .map(|tally| (&*tally.status.version, tally.agents)),
    )
}

fn spread_of(versions: &[(String, (u64, String))]) -> Spread {
    Spread::counted(
        versions
            .iter()
            .map(|(version, (agents, _))| (version.as_str(), *agents)),
    )
}

fn by_version(
    cx: &Context,
    members: &[BTreeSet<Uid>],
    family: Option<&str>,
) -> Vec<(String, (u64, String))> {
    let query = |members: &BTreeSet<Uid>| ByVersion(members.clone(), family.map(str::to_owned));
    let queries: Vec<_> = members.iter().map(query).enumerate().collect();
    cx.scatter(&queries)
        .into_iter()
        .flatten()
        .flatten()
        .collect()
}

/// Counts these agents, and those of a family, by version, with the name of one for each.
#[derive(serde::Serialize, serde::Deserialize)]
struct ByVersion(BTreeSet<Uid>, Option<String>);

partition::client::register!(ByVersion, "by_version");

impl Query for ByVersion {
    type Reply = BTreeMap<String, (u64, String)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let counts = |row: &&Row| {
            self.0.contains(&row.uid)
                || row
                    .owner()
                    .is_some_and(|(owner, _)| Some(owner) == self.1.as_deref())
        };
        let mut versions: BTreeMap<&str, (u64, String)> = BTreeMap::new();
        for row in columns.agents().filter(counts) {
            versions
                .entry(version(row))
                .or_insert_with(|| (0, row.name()))
                .0 += 1;
        }

        versions
            .into_iter()
            .map(|(version, found)| (version.to_owned(), found))
            .collect()
    }
}

impl Context {
    /// The number of agents of a family that run a revision which no rollout delivers any more.
    pub fn left_behind(&self, family: &str) -> u64 {
        let tallies = tallies(self, family).into_iter();
        let behind = tallies.filter(|tally| tally.status.conditions.contains(&"left behind"));
        behind.map(|tally| tally.agents).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_outside_are_one_finding_each_with_most_agents_first() {
        let reasons = BTreeMap::from([
            ("0.140.0 is below".to_owned(), (1, "web-9".to_owned())),
            ("0.141.0 is below".to_owned(), (7, "web-1".to_owned())),
        ]);
        let said: Vec<String> = findings(reasons).into_iter().map(|f| f.message).collect();
        assert_eq!(
            said,
            [
                "7 agents are outside of the family's version policy: 0.141.0 is below, e.g. web-1",
                "1 agent is outside of the family's version policy: 0.140.0 is below, e.g. web-9",
            ]
        );
        let many = (0..7).map(|i| (format!("reason {i}"), (1, "x".to_owned())));
        let said = findings(many.collect());
        assert_eq!(said.len(), 6);
        assert_eq!(
            said[5].message,
            "2 agents are outside of the family's version policy for other reasons"
        );
    }
}
