//! A rollout's offers that wait for a backlog, and what its members and their senders have lost.
//!
//! The partitions add up their agents' accounts. Their balances move on with the next rollout, so the rollout stores the totals.

mod senders;

use std::collections::BTreeMap;

use fleet::account::Lost;
use fleet::evidence::Senders;
use fleet::queues::Draining;
use fleet::rollout::{Plan, Step};
use formats::certificate::document;
use partition::Partition;
use partition::client::{Batch, Query, Subject, track};
use partition::control::rollout_state;
use partition::ledger::now_ms;
use proto::{api, store};
use state::inventory::accounts::Account;

use super::evidence;
use crate::context::Context;
use crate::context::status::LossTotals;

/// How many of the rollouts that one has superseded are read. Older ones count with what they had lost when they ended.
const REPLACED_MAX: usize = 3;

/// Of one rollout, over all partitions.
#[derive(Default)]
pub(crate) struct RolloutAccount {
    account: Account,
    /// By role name.
    pub draining: BTreeMap<String, Draining>,
    /// Likewise.
    pub senders: BTreeMap<String, Senders>,
    /// Senders that dropped records in their latest interval, and so may have dropped more since.
    still_dropping: u64,
    /// What the rollout that it superseded had lost.
    inherited: Lost,
    /// What its failed flow checks miss.
    missing: Lost,
    /// The same with the undecided checks, which count once the rollout is given up.
    missing_if_abandoned: Lost,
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
        let columns = partition.index().read();
        let now_ms = now_ms();
        let waiting = |uid| {
            let member = columns.lists.get(&self.0)?.get(uid)?;
            let (rollout, until_ms) = columns.row(uid)?.draining()?;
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

/// Replies with the records that a rollout's updated members have sent.
#[derive(serde::Serialize, serde::Deserialize)]
struct CountSent {
    rollout: String,
    since_ms: u64,
}

partition::client::register!(CountSent, "rollout_sent");

impl Query for CountSent {
    type Reply = u64;

    fn run(&self, partition: &Partition) -> u64 {
        let columns = partition.index().read();
        let usages = partition.usages();
        columns
            .members(&self.rollout)
            .filter_map(|(uid, _)| usages.series(*uid))
            .fold(0, |sum, it| {
                it.sent_since(self.since_ms).saturating_add(sum)
            })
    }
}

impl RolloutAccount {
    pub fn read(cx: &Context, stored: &store::Rollout) -> RolloutAccount {
        RolloutAccount::ask(cx, &Batch::default(), stored)()
    }

    /// As [`RolloutAccount::read`], as part of a batch.
    pub fn ask<'a>(
        cx: &'a Context,
        batch: &'a Batch,
        stored: &'a store::Rollout,
    ) -> impl FnOnce() -> RolloutAccount {
        // An agent stays in the account of a superseded rollout until it gets its next offer.
        let ids = stored
            .replaced
            .iter()
            .take(REPLACED_MAX)
            .map(|it| &it.id)
            .chain([&stored.id]);

        let members = Vec::from_iter(ids.map(|id| {
            batch.about(
                cx,
                Subject::Rollout(id.clone()),
                &stored.members_by_partition,
                ReadQueues(id.clone()),
            )
        }));

        let senders = senders::ask(cx, batch, stored);
        move || {
            let waves = evidence::shown(cx, stored).into_values();
            let flows = Vec::from_iter(waves.filter_map(|it| it.flow));
            let mut status = RolloutAccount {
                missing: missing(&flows, &[api::Outcome::Fail]),
                missing_if_abandoned: missing(
                    &flows,
                    &[api::Outcome::Fail, api::Outcome::Inconclusive],
                ),
                ..RolloutAccount::default()
            };

            let ((), missed) = track(|| {
                let replies = members.into_iter().flat_map(|replies| replies());
                status.add_members(cx, stored, replies.flatten().collect());
                status.add_senders(senders());
            });
            RolloutAccount {
                is_partial: !missed.is_empty(),
                ..status
            }
        }
    }

    /// Whether every partition responded, no offer waits for a backlog, and no sender has trouble.
    pub fn is_settled(&self) -> bool {
        !self.is_partial && self.draining.is_empty() && self.senders.is_empty()
    }

    fn add_members(
        &mut self,
        cx: &Context,
        stored: &store::Rollout,
        replies: Vec<<ReadQueues as Query>::Reply>,
    ) {
        let documents = cx.control.read();
        self.inherited = documents
            .rollouts
            .get(&stored.supersedes)
            .map(|it| recorded(&it.value))
            .unwrap_or_default();
        let revision = documents.revision(&stored.family, stored.to);
        for (account, roles) in replies {
            self.account = self.account.combine(account, u64::saturating_add);
            for (role, draining) in roles {
                if let Some(role) = revision.and_then(|it| it.value.roles.get(role as usize)) {
                    self.draining
                        .entry(role.name.clone())
                        .or_default()
                        .merge(draining);
                }
            }
        }
    }

    fn add_senders(&mut self, all: Vec<senders::RouteSenders>) {
        for found in all {
            self.account.loss = self.account.loss.combine(found.lost, u64::saturating_add);
            self.still_dropping += found.still_dropping;
            self.senders
                .entry(found.gateway)
                .or_default()
                .merge(found.senders);
        }
    }

    /// The figures never fall, although an agent may be forgotten or get another config.
    fn counted(&self, stored: &store::Rollout) -> Lost {
        self.account
            .loss
            .without_estimates()
            .combine(recorded(stored), u64::max)
            .combine(self.inherited.without_estimates(), u64::max)
    }

    /// An operator may still accept what is missing, and a rollback opens an abandoned queue. So estimates are stored only at the end.
    fn so_far(&self, stored: &store::Rollout) -> Lost {
        let missing = match stored.roll_back {
            Some(_) => self.missing_if_abandoned,
            None => self.missing,
        };
        let mut estimates = self
            .account
            .loss
            .estimates()
            .combine(missing, u64::saturating_add);
        if self.inherited.missing > 0 {
            let inherited = Lost {
                stranded: 0,
                missing: self.inherited.missing.saturating_add(missing.missing),
                ..self.inherited.estimates()
            };
            estimates = estimates.combine(inherited, u64::max);
        }
        self.counted(stored).combine(estimates, u64::saturating_add)
    }

    /// The totals of a rollout that another supersedes now. That one takes over the restarts that are not accounted for yet.
    pub fn handed_over(mut self, stored: &store::Rollout) -> store::QueueLoss {
        self.missing = self.missing_if_abandoned;
        to_store(self.so_far(stored))
    }

    /// Copies the totals into the rollout, and postpones its end for the few seconds that a last export may take.
    pub fn record(&self, stored: &mut store::Rollout, plan: &mut Plan) {
        let ends = |step: &Step| matches!(step, Step::Complete | Step::FinishRollback(_));
        if self.account.due > 0 || self.is_partial {
            plan.steps.retain(|step| !ends(step));
        }

        let is_final =
            plan.steps.iter().any(ends) && !crate::documents::lookup::halts_after_rollback(stored);
        let unreported = Lost {
            unknown_agents: self.account.open + self.still_dropping,
            estimated_agents: self.still_dropping,
            ..Lost::default()
        };
        let lost = if is_final {
            self.so_far(stored).combine(unreported, u64::saturating_add)
        } else {
            self.counted(stored)
        };
        stored.queue_loss = Some(to_store(lost));
    }
}

/// What the flow checks with one of these outcomes miss.
fn missing(flows: &[api::CheckEvidence], outcomes: &[api::Outcome]) -> Lost {
    let mut lost = Lost::default();
    for flow in flows.iter().filter(|it| outcomes.contains(&it.outcome())) {
        lost.missing = lost.missing.saturating_add(flow.missing_records);
        lost.estimated_agents += u64::from(flow.missing_agents);
        lost.unknown_agents += u64::from(flow.missing_agents);
    }
    lost
}

/// Adds what the members have sent to a rollout that ends now.
pub(crate) fn record_sent(cx: &Context, stored: &mut store::Rollout) {
    if let Some(totals) = stored.queue_loss.as_mut() {
        totals.sent = cx
            .gather(&CountSent {
                rollout: stored.id.clone(),
                since_ms: stored.started_ms,
            })
            .fold(0, u64::saturating_add);
    }
}

fn to_store(lost: Lost) -> store::QueueLoss {
    let Lost {
        records,
        agents,
        unknown_agents,
        repeating_agents,
        estimated_agents,
        stranded,
        missing,
    } = lost;

    store::QueueLoss {
        records,
        agents,
        unknown_agents,
        repeating_agents,
        estimated_agents,
        stranded,
        missing,
        sent: 0,
    }
}

/// The totals that a family's rollout has stored.
pub(crate) fn recorded(stored: &store::Rollout) -> Lost {
    let store::QueueLoss {
        records,
        agents,
        unknown_agents,
        repeating_agents,
        estimated_agents,
        stranded,
        missing,
        sent: _,
    } = stored.queue_loss.unwrap_or_default();

    Lost {
        records,
        agents,
        unknown_agents,
        repeating_agents,
        estimated_agents,
        stranded,
        missing,
    }
}

/// Adds up the totals of a family's rollout, or of those that an overlay's rollout has started.
pub fn view(
    stored: &store::Rollout,
    parts: impl Iterator<Item = LossTotals>,
) -> Option<api::QueueLoss> {
    let LossTotals {
        lost,
        sent,
        waiting_agents,
    } = parts.reduce(|sum, part| LossTotals {
        lost: sum.lost.combine(part.lost, u64::saturating_add),
        sent: sum.sent.saturating_add(part.sent),
        waiting_agents: sum.waiting_agents + part.waiting_agents,
    })?;

    let total_records = if sent > 0 && rollout_state(stored.state()).is_final() {
        sent.saturating_add(lost.records)
    } else {
        0
    };
    Some(api::QueueLoss {
        records: lost.records,
        agents: lost.agents,
        unknown_agents: lost.unknown_agents,
        repeating_agents: lost.repeating_agents,
        estimated_records: lost.estimated(),
        summary: lost.describe(total_records),
        total_records,
        waiting_agents,
    })
}

/// What a rollout has done to the flow of records.
pub fn comparison(cx: &Context, stored: &store::Rollout) -> Option<api::FlowComparison> {
    let waves = of_families(cx, stored, |it| {
        let waves = evidence::shown(cx, it).into_values();
        Vec::from_iter(waves.filter_map(|it| it.comparison))
    });
    evidence::total_comparison(waves.into_iter().flatten())
}

/// Where the records or bytes of a rollout's members have changed. A family that was rolled back is left out.
pub fn volume_changes(cx: &Context, stored: &store::Rollout) -> Vec<api::VolumeChange> {
    let waves = of_families(cx, stored, |it| {
        it.roll_back
            .is_none()
            .then(|| evidence::shown(cx, it).into_values())
    });
    let waves = waves.into_iter().flatten().flatten();
    evidence::total_volumes(waves.flat_map(|it| it.volumes))
}

/// Reads a family's rollout, or those that an overlay's rollout has started.
fn of_families<T>(
    cx: &Context,
    stored: &store::Rollout,
    read: impl Fn(&store::Rollout) -> T,
) -> Vec<T> {
    if stored.overlay.is_none() {
        return vec![read(stored)];
    }

    // The documents are unlocked before `read` runs.
    let documents = cx.control.read();
    let children = Vec::from_iter(
        documents
            .rollouts
            .children(stored)
            .map(|it| it.value.clone()),
    );
    drop(documents);
    children.iter().map(|it| read(it)).collect()
}

/// `status` is `None` unless the rollout is open.
pub(super) fn totals(
    stored: &store::Rollout,
    status: Option<&RolloutAccount>,
) -> Option<LossTotals> {
    let Some(status) = status else {
        return Some(LossTotals {
            lost: recorded(stored),
            sent: stored.queue_loss?.sent,
            waiting_agents: 0,
        });
    };

    let is_running = stored.state() == store::RolloutState::Running;
    let waiting = status.draining.values().filter(|_| is_running);
    Some(LossTotals {
        lost: status.so_far(stored),
        sent: 0,
        waiting_agents: waiting.map(|it| it.agents).sum(),
    })
}

/// See [`document::Statement::queue_loss`].
pub(crate) fn certified(cx: &Context, stored: &store::Rollout) -> Option<document::QueueLoss> {
    // The entry that completes a rollout has its totals already.
    let parts = of_families(cx, stored, |it| totals(it, None));
    let loss = view(stored, parts.into_iter().flatten()).filter(|it| it.records > 0)?;
    Some(document::QueueLoss {
        agents: loss.agents,
        records: loss.records,
        unknown_agents: loss.unknown_agents,
    })
}
