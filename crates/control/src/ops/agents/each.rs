//! Applies one operator command to the records of many agents.

use std::collections::BTreeMap;

use futures::StreamExt;
use partition::client::agents::{GetRecord, HasDone};
use partition::client::{Located, StoreError, Unreadable};
use partition::ledger::{act, once};
use partition::{Decided, chain};
use proto::api::{self, ChangedAgents};
use proto::store;

use crate::context::Context;

pub(super) const CONCURRENT_CHANGES: usize = 256;

/// An operator's command, as the audit log records it for each agent.
pub(super) struct Order<'a> {
    pub actor: &'a str,
    pub action: &'a str,
    pub detail: &'a str,
    /// The request's idempotency key, or empty.
    pub key: &'a str,
}

/// The effect of a command on one agent.
pub(super) struct Change {
    pub transition: store::Transition,
    /// The text of the audit event.
    pub detail: String,
    /// A summary for the operator. Empty if the number of changed agents says enough.
    pub words: String,
}

/// Why a command was not applied to an agent.
struct Refused(String);

impl From<partition::Error> for Refused {
    fn from(error: partition::Error) -> Self {
        Refused(chain(&error))
    }
}

impl From<Unreadable> for Refused {
    fn from(error: Unreadable) -> Self {
        Refused(error.to_string())
    }
}

impl From<StoreError> for Refused {
    fn from(error: StoreError) -> Self {
        Refused(chain(&error))
    }
}

/// Applies `change` to each agent's record, at most once per idempotency key, then notifies the agents' gateways.
///
/// `change` returns `None` if there is nothing to do, and an error to refuse that agent.
pub(super) async fn change_each(
    cx: &Context,
    uids: &[Located],
    order: Order<'_>,
    change: impl Fn(&mut store::Agent) -> Result<Option<store::Transition>, String> + Sync,
) -> ChangedAgents {
    let detail = order.detail;
    decide_each(cx, uids, order, |_, agent| {
        Ok(change(agent)?.map(|transition| Change {
            transition,
            detail: detail.to_owned(),
            words: String::new(),
        }))
    })
    .await
}

/// As [`change_each`], but `decide` also supplies each agent's audit detail and summary.
pub(super) async fn decide_each(
    cx: &Context,
    uids: &[Located],
    order: Order<'_>,
    decide: impl Fn(Located, &mut store::Agent) -> Result<Option<Change>, String> + Sync,
) -> ChangedAgents {
    let Order {
        actor, action, key, ..
    } = order;
    let mut response = ChangedAgents::default();
    let change_one = async |(at, uid): Located| -> Result<Option<String>, Refused> {
        let partition = cx.client(at);
        let key = once(action, &uid.to_string(), key);
        if !key.is_empty() && partition.fetch(&HasDone(key.clone())).await?? {
            return Ok(Some(String::new()));
        }
        let stored = partition.fetch(&GetRecord(uid)).await??;
        stored.ok_or_else(|| Refused("there is no such agent".to_owned()))?;
        let decide = |agent: &mut store::Agent| {
            let decided = decide((at, uid), agent).map_err(Refused)?;
            Ok(decided.map(|change| Decided {
                transition: change.transition,
                acts: vec![act(actor, action, format!("agent/{uid}"), change.detail)],
                output: change.words,
            }))
        };
        partition.decide(uid, key, decide).await
    };
    // Concurrent changes share fsyncs. `buffered` keeps the results in request order.
    let mut changes = futures::stream::iter(uids.to_vec())
        .map(change_one)
        .buffered(CONCURRENT_CHANGES);
    let mut agents = uids.iter();
    let mut summaries: BTreeMap<String, u64> = BTreeMap::new();
    while let (Some(changed), Some((_, uid))) = (changes.next().await, agents.next()) {
        match changed {
            Ok(None) => {}
            Ok(Some(summary)) => {
                response.changed += 1;
                *summaries.entry(summary).or_default() += 1;
            }
            Err(Refused(why)) => response.refused.push(format!("{uid}: {why}")),
        }
    }
    let summaries = summaries.into_iter().filter(|(what, _)| !what.is_empty());
    response.decided = summaries
        .map(|(what, agents)| api::Decided { what, agents })
        .collect();
    cx.wake(uids).await;
    response
}
