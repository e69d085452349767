//! Which connected agents violate a policy or lack a stable overlay, and why.

use std::collections::BTreeMap;

use fleet::gaps::{Cause, Demand, OverlayVersion, Situation, Verdict, cause};
use fleet::overlay::qualified;
use fleet::selector::Selector;
use partition::Partition;
use partition::client::Query;
use partition::control::{Documents, rollout_state};
use proto::store::{Link, RolloutState};
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use super::scope::{Agent, Check, Scope, runs_no_collector};
use super::{Groups, short};
use crate::Context;

/// Rules that are listed for one agent. The groups count all of them.
const LISTED_RULES_MAX: usize = 16;

#[derive(Default, Serialize, Deserialize)]
pub struct Request {
    pub selector: Option<Selector>,
    /// `policy/NAME` or `overlay/NAME`. Empty for all.
    pub rule: String,
    /// The number of agents to list.
    pub limit: usize,
    /// Lists only agents after this name and uid.
    pub after: Option<(String, Uid)>,
    /// Leaves out the gaps that a running rollout is expected to close.
    pub skip_pending: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Report {
    pub rules: Vec<String>,
    pub compliant: u64,
    pub violating: u64,
    pub unknown: u64,
    pub absent: u64,
    #[serde(default)]
    pub unaffected: u64,
    pub groups: Groups,
    /// The first agents that are not compliant, by name and uid.
    pub listed: BTreeMap<(String, Uid), Violator>,
}

#[derive(Serialize, Deserialize)]
pub struct Violator {
    pub family: String,
    pub role: String,
    /// Rule, cause and detail.
    pub gaps: Vec<(String, Cause, String)>,
}

/// The request names a rule that does not exist. These are the ones that do.
pub struct UnknownRule(pub Vec<String>);

/// Blocks like any read of the partitions.
pub fn compliance(cx: &Context, request: Request) -> Result<Report, UnknownRule> {
    let documents = cx.control.read().clone();
    let mut checks = checks(&documents);
    let mut rules: Vec<String> = checks.iter().map(|check| check.rule.clone()).collect();
    rules.dedup();
    if !request.rule.is_empty() {
        if !rules.contains(&request.rule) {
            return Err(UnknownRule(rules));
        }
        checks.retain(|check| check.rule == request.rule);
        rules = vec![request.rule.clone()];
    }
    let scope = Scope::new(&documents, checks);
    let query = Compliance { scope, request };
    let mut report = Report {
        rules,
        ..Report::default()
    };
    for part in cx.gather(&query) {
        report.compliant += part.compliant;
        report.violating += part.violating;
        report.unknown += part.unknown;
        report.absent += part.absent;
        report.unaffected += part.unaffected;
        report.groups.merge(part.groups);
        report.listed.extend(part.listed);
        while report.listed.len() > query.request.limit {
            report.listed.pop_last();
        }
    }
    Ok(report)
}

/// A policy that has only leak tests demands nothing of an effective config.
fn checks(documents: &Documents) -> Vec<Check> {
    let mut checks = Vec::new();
    for (number, overlay) in documents.stable_overlays() {
        let rule = qualified(&overlay.name);
        // Agents that a rollout has moved on to the next version are no violation.
        let mut rollouts = documents.of_family(&rule).map(|doc| &doc.value);
        let open = rollouts.find(|it| {
            !rollout_state(it.state()).is_final() && it.state() != RolloutState::AwaitingApproval
        });
        let next = open.and_then(|it| {
            Some(OverlayVersion {
                number: it.to,
                overlay: documents.overlay(&rule, it.to)?,
            })
        });
        let versions = [OverlayVersion { number, overlay }].into_iter().chain(next);
        let demand = Demand::Overlay(versions.collect());
        checks.push(Check {
            rule: rule.clone(),
            demand,
        });
    }
    for policy in documents.fleet_policies() {
        let rule = policy.rule();
        let destinations = Some(policy.destinations).filter(|globs| !globs.is_empty());
        let demands = policy.rules.into_iter().map(Demand::Rule);
        let demands = demands.chain(destinations.map(Demand::Destinations));
        checks.extend(demands.map(|demand| Check {
            rule: rule.clone(),
            demand,
        }));
    }
    checks
}

#[derive(Serialize, Deserialize)]
struct Compliance {
    scope: Scope,
    request: Request,
}

partition::client::register!(Compliance, "compliance");

/// A rule, with the cause and the detail of an agent's gap.
type Gap<'a> = (&'a str, Cause, String);

impl Query for Compliance {
    type Reply = Report;

    fn run(&self, partition: &Partition) -> Report {
        let snapshot = partition.snapshot();
        let selector = self.request.selector.as_ref();
        let counts = |row: &Row| {
            !row.alias && !runs_no_collector(row) && selector.is_none_or(|it| it.matches(row))
        };
        let is_judged = |row: &Row| row.link == Link::Connected && counts(row);
        self.scope
            .judge()
            .scan(partition, is_judged, |columns, verdicts| {
                let mut report = Report::default();
                for row in columns.rows.values().filter(|row| counts(row)) {
                    if row.link != Link::Connected {
                        report.absent += 1;
                        continue;
                    }
                    let agent = self.scope.agent(row, &snapshot);
                    // An agent that the requested rule does not cover must not count as following it.
                    let mut covering =
                        (0..self.scope.checks.len()).filter(|at| agent.is_subject_to(*at));
                    let is_covered = covering.clone().next().is_some();
                    if !is_covered && !self.request.rule.is_empty() {
                        continue;
                    }
                    if is_covered && covering.all(|at| verdicts.of(row)[at] == Verdict::Unaffected)
                    {
                        report.unaffected += 1;
                        continue;
                    }
                    let gaps = self.gaps(&agent, verdicts.of(row));
                    if gaps.is_empty() {
                        report.compliant += 1;
                        continue;
                    }
                    match gaps
                        .iter()
                        .all(|(_, cause, _)| *cause == Cause::UnknownConfig)
                    {
                        true => report.unknown += 1,
                        false => report.violating += 1,
                    }
                    for (rule, cause, detail) in &gaps {
                        report
                            .groups
                            .add(rule, *cause, &agent.owner.family, row, detail);
                    }
                    self.list(&mut report.listed, row, &agent, gaps);
                }
                report
            })
    }
}

impl Compliance {
    /// At most one for each rule. A certain gap replaces an unknown one.
    fn gaps(&self, agent: &Agent<'_>, verdicts: &[Verdict]) -> Vec<Gap<'_>> {
        let mut gaps: Vec<Gap<'_>> = Vec::new();
        let mut situation = None;
        for (at, check) in self.scope.checks.iter().enumerate() {
            let verdict = agent.verdict(at, &verdicts[at]);
            let cause = match *verdict {
                Verdict::Unaffected | Verdict::Met => continue,
                _ if !agent.is_subject_to(at) => continue,
                Verdict::Unknown(_) => Cause::UnknownConfig,
                Verdict::Altered(_) | Verdict::Broken(_) => cause(Situation {
                    family_fault: agent.family_fault(at),
                    ..*situation.get_or_insert_with(|| agent.situation())
                }),
            };
            if self.request.skip_pending && agent.awaits_fix(at, cause) {
                continue;
            }
            let gap = (
                check.rule.as_str(),
                cause,
                short(verdict.detail()).to_owned(),
            );
            match gaps.last_mut().filter(|(rule, ..)| *rule == check.rule) {
                None => gaps.push(gap),
                Some(last) if last.1 == Cause::UnknownConfig => *last = gap,
                Some(_) => {}
            }
        }
        gaps
    }

    /// Keeps the agent if it is among the first of the requested page.
    fn list(
        &self,
        listed: &mut BTreeMap<(String, Uid), Violator>,
        row: &Row,
        agent: &Agent<'_>,
        gaps: Vec<Gap<'_>>,
    ) {
        let Request { limit, after, .. } = &self.request;
        let name = row.name_text();
        let key = (short(&name), row.uid);
        let follows = |(name, uid): &(String, Uid)| key > (name.as_str(), *uid);
        let is_beyond = listed.len() >= *limit && listed.keys().next_back().is_none_or(follows);
        if is_beyond || !after.as_ref().is_none_or(follows) {
            return;
        }
        let gaps = gaps.into_iter().take(LISTED_RULES_MAX);
        let violator = Violator {
            family: agent.owner.family.to_string(),
            role: agent.owner.role.to_string(),
            gaps: gaps
                .map(|(rule, cause, detail)| (rule.to_owned(), cause, detail))
                .collect(),
        };
        listed.insert((key.0.to_owned(), key.1), violator);
        if listed.len() > *limit {
            listed.pop_last();
        }
    }
}
