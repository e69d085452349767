//! Commands that change agents: label, retry and forget.
//!
//! These RPCs take UIDs, so names are resolved first. A selector needs confirmation, and the prompt shows its count.

use std::collections::BTreeMap;

use proto::api;

use super::args::Selection;
use super::uid;
use crate::exit::{Code, Failure};
use crate::operator::backlogs;
use crate::operator::client::{Agents, Client, idempotency_key};
use crate::output::{Output, confirm, notice};
use crate::render::text::{clean, plural};

pub async fn label(
    items: Vec<String>,
    selector: Option<String>,
    yes: bool,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let (agents, set, remove) = labels(items);
    if set.is_empty() && remove.is_empty() {
        return Err(Failure::usage("no label to set or remove").hint("give KEY=VALUE or KEY-"));
    }
    if agents.is_empty() == selector.is_none() {
        return Err(Failure::usage(
            "specify either agent names or --selector, but not both",
        ));
    }
    let selector = selector.unwrap_or_default();
    if !selector.is_empty() && !yes {
        let agents = describe_selection(&[], &selector, client).await?;
        confirm(false, &format!("Label {agents}?"))?;
    }
    let request = api::LabelAgentsRequest {
        uids: uids(client, &agents).await?,
        selector,
        set,
        remove,
        idempotency_key: idempotency_key(),
    };
    let call = client.call("label agents", Agents::label_agents, &request);
    changed(&call.await?, "labelled", out)
}

pub async fn retry(selection: Selection, client: &Client, out: Output) -> Result<(), Failure> {
    let (uids, selector) = select(
        selection,
        "Retry refused or unanswered configs and resolve conflicts for",
        Effect::Restart,
        client,
    )
    .await?;
    let request = api::RetryAgentsRequest {
        uids,
        selector,
        idempotency_key: idempotency_key(),
    };
    let response = client
        .call("retry agents", Agents::retry_agents, &request)
        .await?;
    changed(&response, "retry requested:", out)?;
    if response.changed == 0 && !out.is_machine_readable() {
        notice(
            "none of these agents has a refused or unanswered config, a duplicate UID or a conflict",
        );
    }
    Ok(())
}

pub async fn forget(agents: &[String], client: &Client, out: Output) -> Result<(), Failure> {
    let mut sum = api::ChangedAgents::default();
    for uid in uids(client, agents).await? {
        let request = api::ForgetAgentRequest {
            uid,
            idempotency_key: idempotency_key(),
        };
        let action = format!("forget agent {}", request.uid);
        let response = client.call(&action, Agents::forget_agent, &request).await?;
        sum.changed += response.changed;
        sum.refused.extend(response.refused);
    }
    changed(&sum, "forgotten:", out)
}

pub async fn forget_matching(
    selector: String,
    state: String,
    yes: bool,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    if !yes {
        let request = api::GroupAgentsRequest {
            selector: selector.clone(),
            state: state.clone(),
            by: "link".to_owned(),
            ..Default::default()
        };
        let counted = client
            .call("count agents", Agents::group_agents, &request)
            .await?;
        let connected: u64 = counted.groups.iter().map(|group| group.connected).sum();
        confirm(
            false,
            &format!(
                "Forget {} ({connected} connected)?",
                plural(counted.total, "agent")
            ),
        )?;
    }
    let request = api::ForgetAgentsRequest {
        selector,
        state,
        idempotency_key: idempotency_key(),
    };
    let call = client.call("forget agents", Agents::forget_agents, &request);
    changed(&call.await?, "forgotten:", out)
}

/// What a command can do to running collectors.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Restart,
    NoRestart,
}

/// Resolves the selection like [`resolve`], and asks for confirmation if it is a selector.
pub async fn select(
    selection: Selection,
    verb: &str,
    effect: Effect,
    client: &Client,
) -> Result<(Vec<String>, String), Failure> {
    let needs_confirmation = selection.selector.is_some() && !selection.yes;
    let (uids, selector) = resolve(&selection, client).await?;
    if effect == Effect::Restart {
        backlogs::warn_of_agents(&uids, &selector, client).await;
    }
    if needs_confirmation {
        let agents = describe_selection(&uids, &selector, client).await?;
        confirm(false, &format!("{verb} {agents}?"))?;
    }
    Ok((uids, selector))
}

/// Returns the request's UIDs and selector, of which one is empty.
pub async fn resolve(
    selection: &Selection,
    client: &Client,
) -> Result<(Vec<String>, String), Failure> {
    let Some(selector) = &selection.selector else {
        return Ok((uids(client, &selection.agents).await?, String::new()));
    };
    if selector.trim().is_empty() {
        return Err(Failure::usage("an empty selector matches every agent")
            .hint("name a key, for example -l service.name"));
    }
    Ok((Vec::new(), selector.clone()))
}

/// The number of selected agents for a prompt, such as "12 agents in `env = lab`".
pub async fn describe_selection(
    uids: &[String],
    selector: &str,
    client: &Client,
) -> Result<String, Failure> {
    if selector.is_empty() {
        return Ok(plural(uids.len() as u64, "agent"));
    }
    let request = api::ListAgentsRequest {
        selector: selector.to_owned(),
        page_size: 1,
        ..Default::default()
    };
    let response = client
        .call("count agents", Agents::list_agents, &request)
        .await?;
    let agents = plural(response.total, "agent");
    Ok(format!("{agents} in `{}`", clean(selector)))
}

/// Prints how many agents were changed. Fails if the server refused any, or cannot tell whether it stored the change.
pub fn changed(response: &api::ChangedAgents, done: &str, out: Output) -> Result<(), Failure> {
    out.show(response, |response, _| summary(response, done))?;
    if response.refused.is_empty() {
        return Ok(());
    }
    let why: Vec<String> = response.refused.iter().map(|line| clean(line)).collect();
    Err(Failure::new(
        Code::Failed,
        format!(
            "the change failed for {}",
            plural(why.len() as u64, "agent")
        ),
    )
    .hint(why.join("\n")))
}

fn summary(response: &api::ChangedAgents, done: &str) -> String {
    let mut lines = vec![format!("{done} {}", plural(response.changed, "agent"))];
    let decided = response.decided.iter();
    lines.extend(decided.map(|d| format!("  {}: {}", plural(d.agents, "agent"), clean(&d.what))));
    lines.join("\n")
}

/// Resolves agent names and UID prefixes to full UIDs.
pub async fn uids(client: &Client, agents: &[String]) -> Result<Vec<String>, Failure> {
    let mut uids = Vec::with_capacity(agents.len());
    for agent in agents {
        uids.push(uid(client, agent).await?);
    }
    let mut names = agents
        .iter()
        .filter(|agent| uuid::Uuid::try_parse(agent).is_err());
    if let Some(name) = names.next() {
        require_all_partitions(client, name).await?;
    }
    Ok(uids)
}

/// A name is looked up only in reachable partitions, so during an outage it could resolve to the wrong agent.
async fn require_all_partitions(client: &Client, name: &str) -> Result<(), Failure> {
    let request = api::ListAgentsRequest {
        page_size: 1,
        ..Default::default()
    };
    let page = client
        .call("list agents", Agents::list_agents, &request)
        .await?;
    if page.unreadable.iter().any(|partition| partition.missing) {
        let what = format!("a partition cannot be read, and may have another agent `{name}`");
        return Err(Failure::new(Code::Unreachable, what).hint("use the agent's UID"));
    }
    Ok(())
}

type Labels = (Vec<String>, BTreeMap<String, String>, Vec<String>);

fn labels(items: Vec<String>) -> Labels {
    let (mut agents, mut set, mut remove) = Labels::default();
    for item in items {
        match (item.split_once('='), item.strip_suffix('-')) {
            (Some((key, value)), _) => drop(set.insert(key.to_owned(), value.to_owned())),
            (None, Some(key)) => remove.push(key.to_owned()),
            (None, None) => agents.push(item),
        }
    }
    (agents, set, remove)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equals_sets_a_trailing_dash_removes_and_the_rest_are_agents() {
        let (agents, set, remove) = labels(
            ["web-1", "env=prod", "note=a=b", "old-"]
                .map(str::to_owned)
                .to_vec(),
        );
        assert_eq!(agents, ["web-1"]);
        assert_eq!(
            set,
            BTreeMap::from([("env".into(), "prod".into()), ("note".into(), "a=b".into())])
        );
        assert_eq!(remove, ["old"]);
    }

    #[test]
    fn summary_counts_the_agents_of_each_decision() {
        let decided = |what: &str, agents| api::Decided {
            what: what.into(),
            agents,
        };
        let response = api::ChangedAgents {
            changed: 3,
            decided: vec![
                decided("goes to edge/agent", 1),
                decided(
                    "ownership override for base/agent is removed; rollout ro-2 takes it over to edge/agent with its wave",
                    2,
                ),
            ],
            ..Default::default()
        };
        assert_eq!(
            summary(&response, "to be transferred:"),
            "to be transferred: 3 agents\n  1 agent: goes to edge/agent\n  2 agents: ownership override for base/agent is removed; rollout ro-2 takes it over to edge/agent with its wave"
        );
        let none = api::ChangedAgents {
            changed: 1,
            ..Default::default()
        };
        assert_eq!(summary(&none, "labelled"), "labelled 1 agent");
    }

    #[test]
    fn refused_agents_fail_the_command_with_their_reasons() {
        let response = api::ChangedAgents {
            changed: 1,
            refused: vec!["u2: not connected".into()],
            ..Default::default()
        };
        let failure = changed(
            &response,
            "restarted",
            Output::new(crate::output::Format::Json),
        )
        .unwrap_err();
        assert_eq!(failure.code(), Code::Failed);
        assert!(failure.to_string().contains("u2: not connected"));
    }
}
