//! Which connected agents violate a policy or lack a stable overlay, and why.

use std::collections::BTreeMap;

use fleet::protection::Compliance;
use fleet::usage::counts::{KEPT_MS, Step};
use fleet::usage::series::Series;
use otelconfig::add::overlay::qualified;
use otelconfig::add::sensitive::Sensitive;
use otelconfig::judge::exception::{self, Exception};
use otelconfig::judge::gaps::{Cause, Demand};
use partition::Partition;
use partition::client::Query;
use partition::control::Documents;
use partition::ledger::now_ms;
use primitives::selector::Selector;
use primitives::wording::{plural, thousands};
use proto::api;
use proto::store::{self, Link, MatchSpan};
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use crate::context::Context;
use crate::leaks;
use crate::survey::scope::{Agent, Check, Scope, accepted_versions, runs_no_collector};
use crate::survey::{Group, Groups, short};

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
    pub unaffected: u64,
    /// Agents whose only gaps have exceptions.
    pub excepted: u64,
    /// The gaps that exceptions cover, by rule and the exception's index.
    covered: BTreeMap<(String, usize), Group>,
    #[serde(skip)]
    pub exceptions: Vec<api::AcceptedException>,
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
    let documents = cx.control.shared();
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
    let query = ComplianceQuery { scope, request };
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
        report.excepted += part.excepted;
        for (key, group) in part.covered {
            report.covered.entry(key).or_default().merge(group);
        }
        report.groups.merge(part.groups);
        report.listed.extend(part.listed);
        while report.listed.len() > query.request.limit {
            report.listed.pop_last();
        }
    }

    // The checks of one rule have the same exceptions.
    let by_rule = query.scope.checks.chunk_by(|a, b| a.rule == b.rule);
    for check in by_rule.map(|it| &it[0]) {
        for (at, exception) in check.exceptions.iter().enumerate() {
            let covered = report.covered.remove(&(check.rule.clone(), at));
            let shown = accepted(&check.rule, exception, covered.unwrap_or_default());
            report.exceptions.push(shown);
        }
    }
    Ok(report)
}

/// The agents of these families that lack an overlay's version, with or without an exception.
pub(crate) fn gaps_in(
    cx: &Context,
    documents: &Documents,
    version: &store::Revision,
    families: &[store::OverlayFamily],
) -> Vec<api::GapGroup> {
    if families.is_empty() {
        return vec![];
    }
    let check = Check {
        exceptions: vec![],
        ..Check::of_overlay(documents, &version.family, &[version.number])
    };
    let scope = Scope::new(documents, vec![check]);

    let request = Request::default();
    let mut groups = Groups::default();
    for part in cx.gather(&ComplianceQuery { scope, request }) {
        groups.merge(part.groups);
    }

    let mut gaps = groups.into_api();
    gaps.retain(|gap| families.iter().any(|it| it.family == gap.family));
    gaps
}

fn accepted(rule: &str, exception: &Exception, covered: Group) -> api::AcceptedException {
    api::AcceptedException {
        rule: rule.to_owned(),
        family: exception.family.clone(),
        selector: exception.selector.iter().map(Selector::to_string).collect(),
        reason: exception.reason.clone(),
        until_ms: exception.until_ms,
        agents: covered.agents,
        examples: covered.examples,
    }
}

/// A policy that has only leak tests demands nothing of an effective config.
fn checks(documents: &Documents) -> Vec<Check> {
    let mut checks = Vec::new();
    for (_, overlay) in documents.stable_overlays() {
        let rule = qualified(&overlay.name);
        checks.push(Check::of_overlay(
            documents,
            &rule,
            &accepted_versions(documents, &rule),
        ));
    }

    for policy in documents.fleet_policies() {
        let rule = policy.rule();
        let exceptions = exception::live(&policy.exceptions, now_ms());
        let destinations = Some(policy.destinations).filter(|globs| !globs.is_empty());
        let demands = policy.rules.into_iter().map(Demand::Rule);
        let demands = demands.chain(destinations.map(Demand::Destinations));
        checks.extend(demands.map(|demand| Check {
            rule: rule.clone(),
            demand,
            exceptions: exceptions.clone(),
            is_masking_due: false,
        }));
    }
    checks
}

#[derive(Serialize, Deserialize)]
struct ComplianceQuery {
    scope: Scope,
    request: Request,
}

partition::client::register!(ComplianceQuery, "compliance");

/// How an agent fails one check.
struct AgentGap {
    /// An index into the scope's checks.
    check: usize,
    cause: Cause,
    detail: String,
}

impl Query for ComplianceQuery {
    type Reply = Report;

    fn run(&self, partition: &Partition) -> Report {
        let snapshot = partition.snapshot();
        let selector = self.request.selector.as_ref();
        let counts =
            |row: &Row| !runs_no_collector(row) && selector.is_none_or(|it| it.matches(row));

        let is_judged = |row: &Row| row.link == Link::Connected && counts(row);
        let masks = |counter| {
            self.scope
                .checks
                .iter()
                .flat_map(masking)
                .any(|it| it.counter == counter)
        };

        let matches =
            leaks::Matches::since(partition, now_ms().saturating_sub(KEPT_MS) / 1000, masks);
        self.scope
            .judge()
            .scan(partition, is_judged, |columns, verdicts| {
                let mut report = Report::default();
                let usages = partition.usages();
                let mut judged = vec![];
                for row in columns.agents().filter(|row| counts(row)) {
                    if row.link != Link::Connected {
                        report.absent += 1;
                        continue;
                    }
                    let agent = self.scope.agent(row, &snapshot);
                    judged.clear();
                    for (at, verdict) in verdicts.of(row).iter().enumerate() {
                        judged.push(agent.judge(at, verdict));
                    }

                    // An agent that the requested rule does not cover must not count as following it.
                    let mut covering = judged.iter().filter(|it| **it != Compliance::NotSelected);
                    let is_covered = covering.clone().next().is_some();
                    if !is_covered && !self.request.rule.is_empty() {
                        continue;
                    }
                    if is_covered && covering.all(|it| *it == Compliance::ExportsNothing) {
                        report.unaffected += 1;
                        continue;
                    }
                    let gaps = self.gaps(
                        &agent,
                        &judged,
                        row,
                        usages.series(row.uid),
                        matches.of(row.uid),
                    );
                    self.add(&mut report, row, &agent, gaps);
                }
                report
            })
    }
}

impl ComplianceQuery {
    fn add(&self, report: &mut Report, row: &Row, agent: &Agent<'_>, mut gaps: Vec<AgentGap>) {
        if gaps.is_empty() {
            report.compliant += 1;
            return;
        }

        gaps.retain(|gap| {
            let Some(exception) = agent.exception(gap.check) else {
                return true;
            };
            let key = (self.rule(gap).to_owned(), exception);
            report.covered.entry(key).or_default().add(row, "");
            false
        });

        if gaps.is_empty() {
            report.excepted += 1;
        } else if gaps.iter().all(|it| it.cause == Cause::UnknownConfig) {
            report.unknown += 1;
        } else {
            report.violating += 1;
        }

        for gap in &gaps {
            let family = &agent.owner.family;
            report
                .groups
                .add(self.rule(gap), gap.cause, family, row, &gap.detail);
        }
        if !gaps.is_empty() {
            self.list(&mut report.listed, row, agent, gaps);
        }
    }

    fn rule(&self, gap: &AgentGap) -> &str {
        &self.scope.checks[gap.check].rule
    }

    /// At most one for each rule. A certain gap replaces an unknown one.
    fn gaps(
        &self,
        agent: &Agent<'_>,
        judged: &[Compliance],
        row: &Row,
        series: Option<&Series>,
        spans: &[MatchSpan],
    ) -> Vec<AgentGap> {
        let mut gaps: Vec<AgentGap> = Vec::new();

        for (at, check) in self.scope.checks.iter().enumerate() {
            let standing = &judged[at];
            // A gap in the config explains a leak, so it is the better one to report.
            if !matches!(standing, Compliance::Lacks(..))
                && let Some(detail) = leak(check, row, series, spans)
            {
                gaps.push(AgentGap {
                    check: at,
                    cause: Cause::Leaking,
                    detail,
                });
                continue;
            }
            let Some((cause, detail)) = standing.gap() else {
                continue;
            };
            if self.request.skip_pending && agent.awaits_fix(at, cause) {
                continue;
            }

            let detail = match agent.key_remedy(cause) {
                Some(remedy) => short(&format!("{remedy} ({detail})")).to_owned(),
                None => short(detail).to_owned(),
            };
            let gap = AgentGap {
                check: at,
                cause,
                detail,
            };
            match gaps.last_mut().filter(|it| self.rule(it) == check.rule) {
                None => gaps.push(gap),
                Some(last) if last.cause == Cause::UnknownConfig => *last = gap,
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
        gaps: Vec<AgentGap>,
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
                .map(|gap| (self.rule(&gap).to_owned(), gap.cause, gap.detail))
                .collect(),
        };

        listed.insert((key.0.to_owned(), key.1), violator);
        if listed.len() > *limit {
            listed.pop_last();
        }
    }
}

/// What the collector that runs now has exported, although the check's overlay should have masked it.
fn leak(check: &Check, row: &Row, series: Option<&Series>, spans: &[MatchSpan]) -> Option<String> {
    let running = spans.iter().filter(|it| leaks::is_running(it, row, series));
    running.rev().find_map(|span| {
        let counter = masking(check).find(|it| it.counter == span.counter)?;
        let started_ms = series.and_then(Series::latest).map(|it| it.started_ms);
        let steps = series.into_iter().flat_map(Series::steps);
        let steps =
            steps.filter(|it| (it.counter, Some(it.started_ms)) == (span.counter, started_ms));
        let examined = plural(
            span.examined.max(steps.map(Step::examined).sum()),
            "examined record",
        );

        let step = state::leaks::matches::to_step(span);
        let kinds = leaks::describe(leaks::kinds(&step, counter).into_iter().collect());
        Some(
            short(&format!(
                "{} of {examined} matched: {kinds}",
                thousands(step.matched())
            ))
            .to_owned(),
        )
    })
}

fn masking(check: &Check) -> impl Iterator<Item = &Sensitive> {
    check.overlays().filter_map(|it| it.masking())
}
