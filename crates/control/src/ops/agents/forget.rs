//! Deletes agents' records.

use fleet::protection::roster::lasting_workload;
use futures::StreamExt;
use partition::chain;
use partition::client::Located;
use partition::client::agents::{GetRecord, HasDone};
use partition::ledger::{Fatal, ProposeError, act, once};
use proto::api::ChangedAgents;
use state::inventory::Row;

use super::each::CONCURRENT_CHANGES;
use super::guards::{self, Guards};
use crate::context::Context;
use crate::controller::replaced::retire;
use crate::documents::refusals::{Conflict, NotFound, Refused};
use crate::leaks::workloads::PodsOf;
use crate::ops::{Caller, Error, Result};

/// Attempts before a conflict with another writer is reported.
const ATTEMPTS: usize = 3;

pub async fn forget(cx: &Context, agent: Located, caller: &dyn Caller, key: &str) -> Result<()> {
    let guards = Guards::new(cx, caller);
    // The write of a goodbye may still be under way.
    for _ in 1..ATTEMPTS {
        match remove(&guards, (agent, None), key).await {
            Err(Error::Store(ProposeError::Conflict(_))) => {}
            other => return other,
        }
    }
    remove(&guards, (agent, None), key).await
}

/// Each agent comes with the version of its record that was selected, and is kept if that has changed.
pub async fn forget_all(
    cx: &Context,
    selected: Vec<(Located, u64)>,
    caller: &dyn Caller,
    key: &str,
) -> ChangedAgents {
    let guards = &Guards::new(cx, caller);
    let forget = |(agent, version): (Located, u64)| async move {
        (agent.1, remove(guards, (agent, Some(version)), key).await)
    };
    let results = futures::stream::iter(selected).map(forget);
    let mut results = results.buffered(CONCURRENT_CHANGES);
    let mut response = ChangedAgents::default();
    while let Some((uid, result)) = results.next().await {
        match result {
            Ok(()) => response.changed += 1,
            Err(error) => response.refused.push(format!("{uid}: {}", chain(&error))),
        }
    }
    response
}

async fn remove(
    guards: &Guards<'_>,
    ((partition, uid), selected): (Located, Option<u64>),
    key: &str,
) -> Result<()> {
    let partition = guards.cx.client(partition);
    let key = once("agent.forget", &uid.to_string(), key);
    if !key.is_empty() && (partition.fetch(&HasDone(key.clone())).await?).map_err(Fatal::from)? {
        return Ok(());
    }
    let stored = partition.fetch(&GetRecord(uid)).await?;
    let (version, agent) = stored.map_err(Fatal::from)?.ok_or(NotFound::Agent(uid))?;
    if selected.is_some_and(|selected| selected != version) {
        return Err(Conflict::Agent.into());
    }
    guards.check_forget(uid, &agent).map_err(Refused::Agent)?;
    let (actor, object) = (guards.caller.name(), format!("agent/{uid}"));
    let event = act(actor, "agent.forget", object, String::new());
    let last_pod = guards::row(&agent).filter(Row::has_vanished);
    partition.remove(uid, (version, agent), event, key).await?;

    // Its other pods are gone too, and would keep the workload unknown.
    if let Some(workload) = last_pod.and_then(|it| lasting_workload(&it)) {
        retire(guards.cx, PodsOf::Workload(workload)).await;
    }
    Ok(())
}
