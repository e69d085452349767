//! `muster apply --wait`: succeeds only once the fleet runs every family and overlay that was sent.

use std::time::Duration;

use proto::api::{self, apply_response::Result as Applied};
use tokio::time::Instant;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families};
use crate::operator::rollout::{self, Until};
use crate::operator::watch;
use crate::output::Output;
use crate::render::applied::object;
use crate::render::text::{clean, plural, prefixed};

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Done,
    Watch(String),
    Failed(String),
}

pub async fn for_rollouts(
    response: &api::ApplyResponse,
    source: &str,
    timeout: Option<Duration>,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let began = Instant::now();
    // Only families, overlays and tenants have revisions. The caller reports those whose start was refused.
    let is_due = |it: &&Applied| it.revision != 0 && it.not_started.is_empty();
    let (tenants, due): (Vec<&Applied>, Vec<_>) = response
        .results
        .iter()
        .filter(is_due)
        .partition(|it| it.kind == "Tenant");
    let behind = match due.iter().any(|it| it.rollout.is_empty()) {
        true => match not_synced(source, client).await {
            Err(refused) if refused.code() == Code::Permission => of_team(&due, client).await?,
            behind => behind?,
        },
        false => vec![],
    };
    let mut failures = Vec::new();
    for result in due {
        let id = match step(result, &behind) {
            Step::Done => continue,
            Step::Watch(id) => id,
            Step::Failed(why) => {
                failures.push(format!("{}: {}", object(result), clean(&why)));
                continue;
            }
        };
        let until = Until {
            timeout: timeout.map(|it| it.saturating_sub(began.elapsed())),
            follow: false,
        };
        let Err(failure) = watch::run(rollout::read(client, &id).await?, until, client, out).await
        else {
            continue;
        };
        let why = match failure.code() {
            Code::NotCompleted => failure.to_string().replacen("error: ", "", 1),
            // A closed pipe must not pass for a completed rollout.
            Code::Ok => format!("rollout {} was not watched to its end", clean(&id)),
            _ => return Err(failure),
        };
        failures.push(format!("{}: {why}", object(result)));
    }
    for result in tenants {
        let left = timeout.map(|it| it.saturating_sub(began.elapsed()));
        match crate::operator::tenants::wait(&result.name, left, client).await {
            _ if !result.held.is_empty() => {
                failures.push(format!("{}: {}", object(result), clean(&result.held)))
            }
            Err(failure) if failure.code() == Code::NotCompleted => {
                failures.push(failure.to_string().replacen("error: ", "", 1))
            }
            waited => drop(waited?),
        }
    }
    if failures.is_empty() {
        return Ok(());
    }
    let revisions = plural(failures.len() as u64, "revision");
    let message = format!("everything was stored, but the fleet does not run {revisions}");
    Err(Failure::new(Code::NotCompleted, message).hint(failures.join("\n")))
}

async fn not_synced(name: &str, client: &Client) -> Result<Vec<api::SyncDetail>, Failure> {
    let (action, request) = ("list sources", api::ListSourcesRequest {});
    let listed = client
        .call(action, Families::list_sources, &request)
        .await?;
    match listed.sources.into_iter().find(|it| it.name == name) {
        Some(source) if source.sync() != api::SyncState::Unspecified => Ok(source.not_synced),
        _ => Err(Failure::new(
            Code::Failed,
            format!("everything was stored, but the server does not report whether source {name} is in sync"),
        )
        .hint("upgrade the server, or use: muster rollout watch FAMILY")),
    }
}

/// A team's token may not list sources, so this judges its families by their newest rollouts.
async fn of_team(due: &[&Applied], client: &Client) -> Result<Vec<api::SyncDetail>, Failure> {
    let mut behind = Vec::new();
    for result in due
        .iter()
        .filter(|it| it.rollout.is_empty() && it.held.is_empty())
    {
        let newest = match rollout::read(client, &result.name).await {
            // The stable revision's rollout has passed its retention.
            Err(failure) if failure.code() == Code::NotFound => continue,
            newest => newest?,
        };
        let is_completed = newest.rollout_state() == api::RolloutState::Completed;
        if !is_completed && newest.parent.is_empty() && newest.to >= result.revision {
            behind.push(api::SyncDetail {
                family: newest.family,
                state: api::SyncState::Progressing.into(),
                rollout: newest.id,
                ..Default::default()
            });
        }
    }
    Ok(behind)
}

/// An unchanged object can still be behind: an earlier run started its rollout, which is under way or has failed.
fn step(result: &Applied, behind: &[api::SyncDetail]) -> Step {
    if !result.rollout.is_empty() {
        return Step::Watch(result.rollout.clone());
    }
    if !result.held.is_empty() {
        return Step::Failed(result.held.clone());
    }
    let name = match result.kind.as_str() {
        "Overlay" => otelconfig::add::overlay::qualified(&result.name),
        _ => result.name.clone(),
    };
    match behind.iter().find(|it| it.family == name) {
        None => Step::Done,
        Some(it) if it.state() == api::SyncState::Progressing && !it.rollout.is_empty() => {
            Step::Watch(it.rollout.clone())
        }
        Some(it) => Step::Failed(format!("it is out of sync{}", prefixed(". ", &it.detail))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unchanged_object_is_done_only_if_it_is_in_sync() {
        let behind = |family: &str, state: api::SyncState| api::SyncDetail {
            family: family.into(),
            state: state.into(),
            rollout: "ro-1".into(),
            ..Default::default()
        };
        let behind = [
            behind("overlay/a", api::SyncState::Progressing),
            behind("b", api::SyncState::OutOfSync),
        ];
        let step = |kind: &str, name: &str| {
            let result = Applied {
                kind: kind.into(),
                name: name.into(),
                ..Default::default()
            };
            step(&result, &behind)
        };
        assert_eq!(step("Family", "a"), Step::Done);
        assert_eq!(step("Overlay", "a"), Step::Watch("ro-1".into()));
        assert!(matches!(step("Family", "b"), Step::Failed(_)));
    }
}
