//! The commands that name hosts: what operators do to them, and what they do by themselves.

use control::ops::{self, agents, ownership};
use proto::api;

use super::script::{OPERATOR, Operator, labels};
use super::{Id, World};

/// An operator's command. Returns why it was refused, if it was.
pub async fn command(
    world: &mut World,
    verb: &str,
    id: Id,
    arguments: &str,
) -> ops::Result<Vec<String>> {
    let (cx, agent) = (&world.server.cx.clone(), world.server.locate(id));
    let no_team = |_: &_, _: &_| None;
    let changed = match verb {
        "forget" | "reenrol" => {
            agents::forget(cx, agent, &Operator, "").await?;
            world.agent(id).lose_labels();
            world
                .agents
                .retain(|host, _| *host != id || verb == "reenrol");
            return Ok(vec![]);
        }
        "stop" | "unstop" => {
            let request = api::StopCollectorsRequest {
                start: verb == "unstop",
                ..Default::default()
            };
            agents::stop_or_start(cx, &[agent], &request, OPERATOR).await
        }
        "retry" => agents::retry(cx, &[agent], OPERATOR, "").await,
        "accept" => {
            let (agents, request) = ([agent], api::ResolveOwnerRequest::default());
            let selected = (&agents[..], ownership::sync(cx).await?);
            agents::resolve(cx, selected, &request, &Operator, no_team).await?
        }
        "label" => {
            let request = api::LabelAgentsRequest {
                set: labels(arguments).into_iter().collect(),
                ..Default::default()
            };
            let changed = agents::label(cx, &[agent], &request, &Operator, no_team).await?;
            if changed.refused.is_empty() {
                world.agent(id).labels.extend(labels(arguments));
            }
            changed
        }
        _ => panic!("there is no command `{verb}`"),
    };
    Ok(changed.refused)
}
