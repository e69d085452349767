//! A rollout's offers that wait for a backlog, and what its restarts have dropped from memory queues.
//!
//! The partitions add up their agents' records. Those move on with the next rollout, so the rollout stores the totals.

use std::collections::BTreeMap;

use fleet::queues::{Draining, QueueLoss};
use fleet::rollout::{Plan, Step};
use formats::certificate::document;
use partition::Partition;
use partition::client::{Query, track};
use partition::control::rollout_state;
use partition::ledger::now_ms;
use proto::{api, store};
use state::inventory::queue_loss::Account;

use crate::Context;

/// Of one rollout, over all partitions.
#[derive(Default)]
pub(super) struct Status {
    account: Account,
    /// By role name.
    pub draining: BTreeMap<String, Draining>,
    /// A partition did not respond.
    is_partial: bool,
}

/// Replies with the account of the rollout that has this ID, and its waiting offers by role index.
#[derive(serde::Serialize, serde::Deserialize)]
struct ReadQueues(String);

partition::client::register!(ReadQueues, "rollout_queues");

impl Query for ReadQueues {
    type Reply = (Account, BTreeMap<u32, Draining>);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let (columns, now_ms) = (partition.index().read(), now_ms());
        let waiting = |uid| {
            let member = columns.lists.get(&self.0)?.get(uid)?;
            let (rollout, until_ms) = columns.rows.get(uid)?.draining()?;
            let left_ms = until_ms.checked_sub(now_ms)?;
            (rollout == self.0).then_some((member.role, left_ms))
        };
        let mut roles: BTreeMap<u32, Draining> = BTreeMap::new();
        for (role, left_ms) in columns.watched.draining.iter().filter_map(waiting) {
            let agents = 1;
            roles
                .entry(role)
                .or_default()
                .merge(Draining { agents, left_ms });
        }
        (columns.watched.accounts.of(&self.0), roles)
    }
}

impl Status {
    pub fn read(cx: &Context, stored: &store::Rollout) -> Status {
        let mut status = Status::default();
        let query = ReadQueues(stored.id.clone());
        let (replies, missed) = track(|| cx.gather(&query).collect::<Vec<_>>());
        status.is_partial = !missed.is_empty();
        let documents = cx.control.read();
        let revision = documents.revision(&stored.family, stored.to);
        for (account, roles) in replies {
            status.account = status.account.combine(account, u64::saturating_add);
            for (role, draining) in roles {
                if let Some(role) = revision.and_then(|it| it.value.roles.get(role as usize)) {
                    (status.draining.entry(role.name.clone()).or_default()).merge(draining);
                }
            }
        }
        status
    }

    /// The figures never fall, although an agent may be forgotten or get another config.
    fn total(&self, stored: &store::Rollout, unaccounted: u64) -> store::QueueLoss {
        let mut loss = self.account.loss;
        loss.unknown_agents += unaccounted;
        let loss = loss.combine(recorded(stored), u64::max);
        store::QueueLoss {
            records: loss.records,
            agents: loss.agents,
            unknown_agents: loss.unknown_agents,
            repeating_agents: loss.repeating_agents,
        }
    }

    /// The totals of a rollout that ends now.
    pub fn at_end(&self, stored: &store::Rollout) -> store::QueueLoss {
        self.total(stored, self.account.open + self.account.due)
    }

    /// Copies the totals into the rollout, and postpones its end for the few seconds that a last export may take.
    pub fn record(&self, stored: &mut store::Rollout, plan: &mut Plan) {
        let ends = |step: &Step| matches!(step, Step::Complete | Step::FinishRollback(_));
        if self.account.due > 0 || self.is_partial {
            plan.steps.retain(|step| !ends(step));
        }
        stored.queue_loss = Some(match plan.steps.iter().any(ends) {
            true => self.at_end(stored),
            false => self.total(stored, 0),
        });
    }
}

fn domain(loss: store::QueueLoss) -> QueueLoss {
    QueueLoss {
        records: loss.records,
        agents: loss.agents,
        unknown_agents: loss.unknown_agents,
        repeating_agents: loss.repeating_agents,
    }
}

/// The totals that a family's rollout has stored.
pub(crate) fn recorded(stored: &store::Rollout) -> QueueLoss {
    domain(stored.queue_loss.unwrap_or_default())
}

/// For an overlay's rollout, the sum over the rollouts that it has started.
pub fn view(cx: &Context, stored: &store::Rollout) -> Option<api::QueueLoss> {
    if stored.overlay.is_some() {
        let children: Vec<_> = {
            let documents = cx.control.read();
            documents
                .rollouts
                .children(stored)
                .map(|it| it.value.clone())
                .collect()
        };
        let views = children.iter().filter_map(|child| view(cx, child));
        return views.reduce(|a, b| api::QueueLoss {
            records: a.records + b.records,
            agents: a.agents + b.agents,
            unknown_agents: a.unknown_agents + b.unknown_agents,
            repeating_agents: a.repeating_agents + b.repeating_agents,
            waiting_agents: a.waiting_agents + b.waiting_agents,
        });
    }
    let status = match stored.prepared && !rollout_state(stored.state()).is_final() {
        true => Status::read(cx, stored),
        false => stored.queue_loss.map(|_| Status::default())?,
    };
    let total = status.total(stored, 0);
    Some(api::QueueLoss {
        records: total.records,
        agents: total.agents,
        unknown_agents: total.unknown_agents,
        repeating_agents: total.repeating_agents,
        waiting_agents: match stored.state() {
            store::RolloutState::Running => status.draining.values().map(|it| it.agents).sum(),
            _ => 0,
        },
    })
}

/// See [`document::Statement::queue_loss`].
pub(crate) fn certified(cx: &Context, stored: &store::Rollout) -> Option<document::QueueLoss> {
    let loss = view(cx, stored).filter(|it| it.records > 0)?;
    Some(document::QueueLoss {
        agents: loss.agents,
        records: loss.records,
        unknown_agents: loss.unknown_agents,
    })
}
