//! Events for conditions that last: pending approvals, coverage gaps, outliers, policy violations, leaks, lost data,
//! backlogs, stopped sources and an unhealthy cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use control::compliance;
use control::revisions::pending_approvals::still_missing;
use control::survey::{Group, GroupKey, claims};
use fleet::reasons::{Located, Waiting};
use fleet::rollout::Check;
use otelconfig::judge::gaps::Cause;
use partition::client::Info;
use partition::ledger::{Fatal, act, entry, now_ms, put, table};
use partition::runtime::{confirmed_ms, unblock};
use primitives::wording::{plural, thousands};
use proto::api::event::Data;
use proto::api::{self, CoverageGap, EventType, GapKind};
use proto::operator::type_name;
use proto::store::{self, RolloutState};
use serde_json::json;

use super::Error;
use super::event::{Condition, Event, key, one_line, target, typed};
use super::known::Known;
use super::log;
use super::outbox::{self, Subscribers};
use crate::local::Node;
use crate::usage::{self, Outlier};

/// Items that one event lists, and approval events in one pass.
const LISTED_MAX: usize = 20;

/// New conditions that one pass logs one by one, which keeps its entry below 2 MiB.
const LOGGED_MAX: usize = 500;

/// Longer than a restart of one node, or an election.
const CLUSTER_HOLD_MS: u64 = 30_000;

/// A backend that stumbles for a moment is not worth a message.
const BACKLOG_HOLD_MS: u64 = 60_000;

type Find = fn(&Node) -> Result<Vec<Condition>, Fatal>;

#[derive(Clone, Copy)]
enum Source {
    /// It blocks.
    Scan(Find),
    Cluster,
}

/// Announces the conditions of one kind as they appear.
pub(super) struct Watcher {
    kind: EventType,
    known: Known,
    /// How long a condition must last to be announced.
    hold_ms: fn(&Node) -> u64,
    source: Source,
    /// The noun for one event about all new conditions. None: each has an event of its own.
    batch: Option<&'static str>,
    /// The action of an audit event for each new condition. Such a watcher runs without webhooks, and during an outage.
    audit: Option<&'static str>,
}

impl Watcher {
    fn new(kind: EventType, batch: Option<&'static str>, find: Find) -> Self {
        Watcher {
            kind,
            known: Known::new(usize::MAX),
            hold_ms: |_| 0,
            source: Source::Scan(find),
            batch,
            audit: None,
        }
    }

    pub(super) fn approvals() -> Self {
        Watcher {
            known: Known::new(LISTED_MAX),
            ..Watcher::new(EventType::ApprovalNeeded, None, |node| Ok(approvals(node)))
        }
    }

    pub(super) fn gaps() -> Self {
        Watcher {
            // A pod that is being replaced is missing or unmanaged for a moment, which is not worth a message.
            hold_ms: lost_after_ms,
            ..Watcher::new(EventType::CoverageGap, Some("new coverage gap"), gaps)
        }
    }

    pub(super) fn outliers() -> Self {
        let find: Find = |node| Ok(usage::outliers(node).iter().map(outlier).collect());
        Watcher::new(EventType::OutlierFound, Some("new outlier"), find)
    }

    pub(super) fn violations() -> Self {
        let find: Find = |node| Ok(violations(node));
        Watcher {
            // A new agent violates the rules until it has applied its first config.
            hold_ms: lost_after_ms,
            ..Watcher::new(
                EventType::PolicyViolated,
                Some("new policy violation"),
                find,
            )
        }
    }

    pub(super) fn lost_data() -> Self {
        let find: Find = |node| Ok(super::delivery::lost_data(node));
        Watcher::new(EventType::DataLost, Some("new data loss alert"), find)
    }

    pub(super) fn backlogs() -> Self {
        let find: Find = |node| Ok(super::delivery::backlogs(node));
        Watcher {
            hold_ms: |_| BACKLOG_HOLD_MS,
            ..Watcher::new(EventType::BacklogFound, Some("new backlog"), find)
        }
    }

    pub(super) fn cluster() -> Self {
        Watcher {
            kind: EventType::ClusterUnhealthy,
            known: Known::new(1),
            hold_ms: |_| CLUSTER_HOLD_MS,
            source: Source::Cluster,
            batch: None,
            audit: None,
        }
    }

    pub(super) fn stopped_sources() -> Self {
        let find: Find = |node| Ok(super::delivery::stopped_sources(node));
        Watcher::new(EventType::SourceStopped, Some("new stopped source"), find)
    }

    pub(super) fn waiting_tokens() -> Self {
        let find: Find = |node| Ok(claims::waiting(node).iter().map(waiting_token).collect());
        Watcher::new(EventType::TokenWaiting, Some("new waiting token"), find)
    }

    pub(super) fn leaks() -> Self {
        let find: Find = |node| Ok(super::leaks::conditions(node));
        Watcher {
            known: Known::new(LISTED_MAX),
            audit: Some("overlay.leak"),
            ..Watcher::new(EventType::PolicyViolated, Some("new leak"), find)
        }
    }

    pub(super) async fn announce(
        &mut self,
        node: &Arc<Node>,
        subscribers: &Subscribers,
    ) -> Result<(), Error> {
        if self.audit.is_none() && !subscribers.want(self.kind) {
            self.known.reset();
            return Ok(());
        }
        let Some(mut conditions) = self.find(node).await? else {
            return Ok(());
        };

        let source = self.audit.unwrap_or(type_name(self.kind));
        let (version, before) = outbox::progress(&node.control_ledger.view()?, source)?;
        let mut progress = before.clone();
        let current: BTreeSet<u64> = conditions.iter().map(|condition| condition.key).collect();
        let mut new = self.known.advance(
            &mut progress,
            &current,
            confirmed_ms(),
            (self.hold_ms)(node),
        );
        if progress == before {
            return Ok(());
        }
        conditions.retain(|condition| new.remove(&condition.key));
        let mut writes = vec![put(table::NOTIFIER, source, version, &progress)];
        let audited = |it: &Condition| {
            let Data::Violation(violation) = &it.data else {
                return None;
            };
            Some(act(
                "controller",
                self.audit?,
                violation.rule.clone(),
                it.text.clone(),
            ))
        };
        let acts = conditions.iter().filter_map(audited).collect();

        let at_ms = now_ms();
        let event = |it: Condition| typed(self.kind, at_ms, it.text, Some(it.data));
        let count = conditions.len();
        let mut events = Vec::from_iter(conditions.into_iter().take(LOGGED_MAX).map(event));
        for message in self.messages(&events, count as u64) {
            writes.extend(outbox::enqueue(&subscribers.webhooks, &message));
        }
        if count > LOGGED_MAX {
            events.push(typed(
                self.kind,
                at_ms,
                more((count - LOGGED_MAX) as u64),
                None,
            ));
        }
        writes.extend(log::append(&node.control_ledger.view()?, &events)?);

        node.control_ledger.propose(entry(writes, acts)).await?;
        Ok(())
    }

    /// `None` if a partition cannot be read, since its agents would look missing.
    async fn find(&self, node: &Arc<Node>) -> Result<Option<Vec<Condition>>, Error> {
        let Source::Scan(find) = self.source else {
            return Ok(Some(super::cluster::conditions(node).await));
        };
        let (audit, node) = (self.audit, node.clone());
        let scan = move || match audit {
            Some(_) => Some(find(&node)),
            None => node.current(|| find(&node)).ok(),
        };
        Ok(unblock(scan).await?.transpose()?)
    }

    /// What webhooks get about `count` new conditions, of which `new` are the first.
    fn messages(&self, new: &[api::Event], count: u64) -> Vec<Event> {
        let Some((noun, first)) = self.batch.zip(new.first()) else {
            return new.iter().map(|it| Event::of(it, details(it))).collect();
        };

        let listed = &new[..new.len().min(LISTED_MAX)];
        let items = Vec::from_iter(listed.iter().map(|it| &it.data));
        let mut details = Vec::from_iter(listed.iter().map(|it| it.summary.clone()));
        let unlisted = count - items.len() as u64;
        details.extend((unlisted > 0).then(|| more(unlisted)));
        vec![Event {
            summary: plural(count, noun),
            data: json!({"count": count, "items": items}),
            ..Event::of(first, details)
        }]
    }
}

fn more(count: u64) -> String {
    format!("and {} more", thousands(count))
}

fn details(event: &api::Event) -> Vec<String> {
    match &event.data {
        Some(Data::Approval(it)) => vec![it.reason.clone(), it.command.clone()],
        Some(Data::Cluster(it)) => it.problems.iter().skip(1).cloned().collect(),
        _ => vec![],
    }
}

fn lost_after_ms(node: &Node) -> u64 {
    let partitions = node.gather(&Info);
    partitions.map(|info| info.lost_after_ms).max().unwrap_or(0)
}

fn approvals(node: &Node) -> Vec<Condition> {
    let mut found = Vec::new();
    let mut running = Vec::new();
    {
        let documents = node.control.read();
        for stored in documents.rollouts.open().map(|doc| &doc.value) {
            match stored.state() {
                RolloutState::AwaitingApproval => {
                    found.extend(still_missing(&documents, stored).map(|missing| {
                        let command =
                            format!("muster approve {} --revision {}", stored.family, stored.to);
                        approval(stored, "revision", &missing.to_string(), &command)
                    }))
                }
                RolloutState::Running => running.push((stored.clone(), documents.domain(stored))),
                RolloutState::Paused => {
                    let parent = documents.rollouts.get(&stored.parent);
                    found.extend(difference(stored, parent.map(|it| &*it.value)));
                }
                _ => {}
            }
        }
    }
    for (stored, rollout) in running {
        found.extend(promotions(&stored, &node.waiting.of(&stored.id)));
        // A manual check is due only once the rest of its gate has passed.
        let is_manual = |it: &Located<Waiting>| matches!(it.reason, Waiting::ManualApproval { .. });
        if !node.waiting.of(&stored.id).iter().any(is_manual) {
            continue;
        }
        for (role, wave) in rollout
            .roles
            .iter()
            .flat_map(|role| role.judged().map(move |wave| (role, wave)))
        {
            for spec in rollout.wave(role, wave).gate.checks {
                let is_answered = |who: &str| {
                    stored
                        .answers
                        .iter()
                        .any(|said| said.role == role.name && said.wave == wave && said.who == who)
                };
                if let Check::Manual(who) = &spec.check
                    && !spec.observe
                    && !is_answered(who)
                {
                    let reason = format!("wave {} of role {} waits for {who}", wave + 1, role.name);
                    found.push(approval(
                        &stored,
                        "manual_check",
                        &reason,
                        &promote_check(&stored.id, &role.name, who),
                    ));
                }
            }
        }
    }
    found
}

/// `who` is free text from a plan, so it is quoted for a shell.
fn promote_check(id: &str, role: &str, who: &str) -> String {
    let check = one_line(&format!("{role}/{who}")).replace('\'', r"'\''");
    format!("muster rollout promote {id} --check '{check}'")
}

fn promotions(rollout: &store::Rollout, waiting: &[Located<Waiting>]) -> Vec<Condition> {
    let command = format!("muster rollout promote {}", rollout.id);
    let due = waiting.iter().filter(|it| it.reason == Waiting::Promotion);
    due.map(|it| approval(rollout, "promotion", &it.to_string(), &command))
        .collect()
}

/// A family that an overlay's rollout has started asks through that `parent`.
fn difference(paused: &store::Rollout, parent: Option<&store::Rollout>) -> Option<Condition> {
    let question = paused.question()?.sentence();
    let reason = match parent {
        Some(_) => format!("family {}, {question}", paused.family),
        None => question,
    };

    let asking = parent.unwrap_or(paused);
    let command = format!("muster rollout promote {}", asking.id);
    Some(approval(asking, "difference", &reason, &command))
}

fn approval(rollout: &store::Rollout, kind: &str, reason: &str, command: &str) -> Condition {
    let need = match kind {
        "difference" => "has paused for a difference that its change does not explain",
        _ => "needs approval",
    };
    Condition {
        // The reason for a revision changes with each approval that it gets.
        key: key(&[&rollout.id, if kind == "revision" { kind } else { reason }]),
        text: format!("The rollout of {} {need}", target(rollout)),
        data: Data::Approval(api::ApprovalEvent {
            rollout: rollout.id.clone(),
            family: rollout.family.clone(),
            revision: rollout.to,
            kind: kind.to_owned(),
            reason: one_line(reason),
            command: command.to_owned(),
        }),
    }
}

fn waiting_token(waiting: &claims::WaitingToken) -> Condition {
    let claims::WaitingToken {
        family,
        role,
        token,
        agents,
    } = waiting;
    let command = format!("muster tokens accept {token} {family}/{role}");
    Condition {
        key: key(&[family, role, token]),
        text: format!(
            "No config for {} with token {token}. To allow it: {command}",
            plural(*agents, "agent")
        ),
        data: Data::Token(api::TokenEvent {
            family: family.clone(),
            role: role.clone(),
            token: token.clone(),
            agents: *agents,
            command,
        }),
    }
}

fn gaps(node: &Node) -> Result<Vec<Condition>, Fatal> {
    let report = crate::coverage::report(node, "", "")?;
    Ok(report.gaps.iter().map(gap).collect())
}

fn gap(gap: &CoverageGap) -> Condition {
    let kind = match gap.kind() {
        GapKind::Missing | GapKind::Unspecified => "missing",
        GapKind::Silent => "silent",
        GapKind::Outdated => "outdated",
        GapKind::Unmanaged => "unmanaged",
    };
    let name = match gap.name.as_str() {
        "" => plural(gap.agents, "agent"),
        name => one_line(name),
    };
    let environment = match gap.environment.as_str() {
        "" => String::new(),
        environment => format!(" in {environment}"),
    };
    // The other kinds have one cause each, or one that their name conveys.
    let cause = match gap.kind() {
        GapKind::Silent => format!(": {}", one_line(&gap.detail)),
        _ => String::new(),
    };
    Condition {
        key: key(&[&gap.expectation, kind, &gap.name]),
        text: format!("{kind}{environment}: {name} ({}){cause}", gap.expectation),
        data: Data::Coverage(api::CoverageEvent {
            kind: kind.to_owned(),
            expectation: gap.expectation.clone(),
            environment: gap.environment.clone(),
            name: one_line(&gap.name),
            uid: gap.uid.clone(),
            agents: gap.agents,
            detail: one_line(&gap.detail),
        }),
    }
}

fn outlier(outlier: &Outlier) -> Condition {
    let (uid, finding) = (outlier.uid.to_string(), &outlier.finding);
    Condition {
        key: key(&[&uid, finding.resource.name()]),
        text: format!("{}: {}", one_line(&outlier.name), finding.explanation()),
        data: Data::Outlier(api::OutlierEvent {
            uid,
            name: one_line(&outlier.name),
            resource: finding.resource.name().to_lowercase(),
            ratio: finding.ratio(),
            peer_group: one_line(&outlier.peer_group),
            explanation: finding.explanation(),
        }),
    }
}

/// One for each rule, cause and family, so that replacing a pod announces nothing.
fn violations(node: &Node) -> Vec<Condition> {
    let has_rules = {
        let documents = node.control.read();
        !(documents.policies.is_empty() && documents.overlays.is_empty())
    };
    let request = compliance::Request {
        skip_pending: true,
        ..compliance::Request::default()
    };
    let report = has_rules.then(|| compliance::compliance(node, request).ok());
    let groups = report.flatten().unwrap_or_default().groups.sorted();
    // Leaks have a watcher of their own, which does not wait.
    let certain = groups
        .iter()
        .filter(|(of, _)| ![Cause::UnknownConfig, Cause::Leaking].contains(&of.cause));
    certain.map(|(of, group)| violation(of, group)).collect()
}

fn violation(of: &GroupKey, group: &Group) -> Condition {
    let (rule, cause) = (&of.rule, of.cause.name());
    let examples: Vec<String> = group.examples.iter().map(|name| one_line(name)).collect();
    let family = match of.family.as_str() {
        "" => String::new(),
        family => format!(" of {family}"),
    };
    Condition {
        key: key(&[rule, cause, &of.family]),
        text: format!(
            "{rule}: {}{family} ({cause}), such as {}",
            plural(group.agents, "agent"),
            examples.join(", ")
        ),
        data: Data::Violation(api::ViolationEvent {
            rule: rule.clone(),
            cause: cause.to_owned(),
            family: of.family.clone(),
            agents: group.agents,
            examples,
            detail: one_line(&group.detail),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_announced_with_the_command_that_accepts_it() {
        let rollout = |id: &str, family: &str| store::Rollout {
            id: id.into(),
            family: family.into(),
            state: RolloutState::Paused.into(),
            ..Default::default()
        };
        let (mut paused, parent) = (rollout("r1", "web"), rollout("r0", "overlay/mask"));
        assert!(difference(&paused, None).is_none());

        let detail = "Source otlp fell".to_owned();
        paused.set_reasons([fleet::reasons::Cause::Unexplained { detail }.into()]);
        for (parent, command, start) in [
            (None, "muster rollout promote r1", "Source otlp fell"),
            (Some(&parent), "muster rollout promote r0", "family web, "),
        ] {
            let data = json!(difference(&paused, parent).unwrap().data);
            assert_eq!([&data["kind"], &data["command"]], ["difference", command]);
            assert!(data["reason"].as_str().unwrap().starts_with(start));
        }
    }
}
