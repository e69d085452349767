//! Keeps the agent's [account](crate::account) up to date with its exports, and with the restarts that Muster orders.

use fleet::desired_state::{Desired, Reason};
use fleet::offer::{Failure, failure_of};
use itertools::Itertools;
use primitives::wording::plural;
use proto::api::LossKind;
use proto::store::{self, Link};

use super::Evaluator;
use super::delivery::APPLY_RESTART_MS;
use crate::account;
use crate::inventory::accounts::Accounting;

/// How long a collector may take to stop after a restart command, which its Supervisor does not confirm.
const STOP_MS: u64 = 30_000;

fn unknown_loss(at_ms: u64) -> store::Loss {
    store::Loss {
        kind: LossKind::Unknown.into(),
        from_ms: at_ms,
        to_ms: at_ms,
        ..store::Loss::default()
    }
}

impl Evaluator<'_> {
    /// Enters new losses, and ends the wait for a last export once that has arrived or is overdue.
    pub(super) fn update_account(&mut self) {
        let (queues, now_ms) = (self.ctx.queues, self.ctx.now_ms);
        let stop = self.agent.account.as_ref().and_then(|it| it.stop.clone());
        // In this order, the losses include those of the exit.
        let exit = stop
            .as_ref()
            .and_then(|it| queues.exit(self.uid, it.ordered_ms));
        let seen = queues.losses(self.uid);
        let mut added = Vec::new();
        if seen.iter().any(|it| account::lacks(&self.agent, it)) {
            let disk = stop
                .clone()
                .or_else(|| queues.exposure(self.uid, &self.agent, None).stop)
                .unwrap_or_default();
            added = account::enter(account::of(&mut self.agent), &seen, &disk.persistent);
        }
        // A periodic export can fall into a stop. Its losses are reported with the rest, when the wait ends.
        added.retain(|loss| stop.as_ref().is_none_or(|it| loss.to_ms < it.ordered_ms));
        if let Some(stop) = stop.filter(|it| exit.is_some() || self.is_stop_overdue(it)) {
            match exit.is_none() && self.still_runs(&stop) {
                true => account::of(&mut self.agent).stop = None,
                false => account::close(account::of(&mut self.agent), exit.as_ref(), now_ms),
            }
            added.extend(self.losses_since(&stop));
        }
        self.report_restart_losses(&added);

        match self.agent.link() {
            Link::Connected => self.reopen_left_queues(),
            _ => self.strand_left_queues(),
        }
    }

    /// Muster cannot see whether an absent agent's disk still exists. If it went with its pod, this is the only trace of the loss.
    fn strand_left_queues(&mut self) {
        let backlog = self.ctx.queues.left_on_disk(self.uid, &self.agent);
        if backlog.is_empty() {
            return;
        }

        let left_ms = self.agent.link_since_ms;
        let account = account::of(&mut self.agent);
        let was_stated = !account::take_back_absence(account).is_empty();
        let stranded = account::strand(account, &backlog, left_ms);
        if !was_stated {
            let summary = stranded.iter().map(account::describe).join("; ");
            self.report_queues("data stranded", "queue.strand", summary);
        }
    }

    fn reopen_left_queues(&mut self) {
        let reopened = self
            .agent
            .account
            .as_mut()
            .map(|it| account::take_back_absence(it));
        let records = reopened
            .iter()
            .flatten()
            .fold(0, |sum, it| it.records.saturating_add(sum));
        if records > 0 {
            let detail = format!(
                "it is back, with about {} on disk",
                plural(records, "record")
            );
            self.report_queues("queue reopened", "queue.reopen", detail);
        }
    }

    /// In the agent's history and in the audit log.
    fn report_queues(&mut self, event: &str, action: &str, detail: String) {
        self.note_transition(event, "", "", &detail);
        self.audit("agent", action, detail);
    }

    fn losses_since(&self, stop: &store::Stop) -> Vec<store::Loss> {
        let all = self.agent.account.iter().flat_map(|it| &it.losses);
        all.filter(|it| it.to_ms >= stop.ordered_ms && !it.while_absent)
            .cloned()
            .collect()
    }

    /// Starts the balance again for an offer of `rollout`, unless that continues the last one. Call it before the delivery is
    /// replaced.
    pub(super) fn open_balance(&mut self, rollout: &str, reason: &Reason) {
        let open = self.ctx.snapshot.rollout(rollout);
        let continues = self
            .agent
            .delivery
            .as_ref()
            .filter(|it| !it.rollout.is_empty())
            .is_some_and(|last| {
                last.rollout == rollout
                    || open.is_some_and(|(_, it)| it.since.0 <= last.epoch && it.since < it.opened)
            });
        let account = account::of(&mut self.agent);
        if !continues {
            (account.since_offer, account.opened_ms) = (None, self.ctx.now_ms);
        } else if matches!(reason, Reason::RolledBack { .. }) {
            account::reopen_queues(account);
        }
    }

    /// Notes that the collector is about to stop. `next` is `None` if it keeps its config.
    pub(super) fn expect_stop(&mut self, next: Option<&Desired>) {
        let unhealthy = self.agent.health.as_ref().filter(|it| !it.healthy);
        let earlier = self.agent.account.as_ref().and_then(|it| it.stop.as_ref());
        let missed_exit_ms = earlier
            .filter(|it| !self.still_runs(it))
            .map(|it| it.ordered_ms);
        if unhealthy.is_some_and(|it| failure_of(&it.last_error) == Failure::Crashed) {
            return self.note_unread_queues(next);
        }
        let unreported = earlier.map(|it| self.losses_since(it));
        self.report_restart_losses(&unreported.unwrap_or_default());
        let exposure = self.ctx.queues.exposure(self.uid, &self.agent, next);
        let (ordered_ms, started_unix_nano) = (self.ctx.now_ms, self.healthy_since());
        let account = account::of(&mut self.agent);
        if exposure.is_unmeasured || missed_exit_ms.is_some() {
            // Dated from the earlier stop, it stays if this offer is withdrawn.
            let loss = store::Loss {
                from_ms: missed_exit_ms.unwrap_or(ordered_ms),
                ..unknown_loss(ordered_ms)
            };
            account::add(account, loss);
        }
        if let Some(stop) = &exposure.stop {
            account::note_abandoned(account, stop, ordered_ms);
        }
        account.stop = exposure.stop.map(|it| store::Stop {
            ordered_ms,
            started_unix_nano,
            ..it
        });
    }

    /// A crashed collector sends no last export, so what is in the disk queues that `next` abandons is unknown. A rollback
    /// lists those queues among its restart risks instead.
    fn note_unread_queues(&mut self, next: Option<&Desired>) {
        if next.is_none_or(|it| matches!(it.reason, Reason::RolledBack { .. })) {
            return;
        }

        let exposure = self.ctx.queues.exposure(self.uid, &self.agent, next);
        if let Some(stop) = exposure.stop.filter(|it| !it.abandoned.is_empty()) {
            let account = account::of(&mut self.agent);
            account::note_abandoned(account, &stop, self.ctx.now_ms);
            account::add(account, unknown_loss(self.ctx.now_ms));
        }
    }

    fn is_stop_overdue(&self, stop: &store::Stop) -> bool {
        let has_passed = |since_ms, wait_ms| self.ctx.now_ms.abs_diff(since_ms) >= wait_ms;
        match self
            .agent
            .delivery
            .as_ref()
            .filter(|_| self.agent.restart_sent_ms != stop.ordered_ms)
        {
            Some(offer) => {
                Accounting::of(&self.agent) == Accounting::Due
                    && has_passed(offer.answered_ms, APPLY_RESTART_MS)
            }
            None => has_passed(stop.ordered_ms, STOP_MS),
        }
    }

    /// A Supervisor that rejects a config leaves its collector running.
    fn still_runs(&self, stop: &store::Stop) -> bool {
        stop.started_unix_nano != 0 && stop.started_unix_nano == self.healthy_since()
    }

    /// The start time that a healthy collector reports, or 0.
    fn healthy_since(&self) -> u64 {
        self.agent
            .health
            .as_ref()
            .filter(|it| it.healthy)
            .map_or(0, |it| it.started_unix_nano)
    }

    /// Other losses stay out of the history and the audit log, which a failing backend would flood.
    fn report_restart_losses(&mut self, losses: &[store::Loss]) {
        let of_restart = losses
            .iter()
            .filter(|it| matches!(account::kind(it), LossKind::Restart | LossKind::Stranded));
        let Some(mut detail) = of_restart
            .map(account::describe)
            .reduce(|a, b| format!("{a}; {b}"))
        else {
            return;
        };
        let offer = self
            .agent
            .delivery
            .as_ref()
            .filter(|it| !it.rollout.is_empty() && it.offered_ms > self.agent.restart_sent_ms);
        if let Some(offer) = offer.filter(|it| {
            losses
                .iter()
                .any(|loss| loss.from_ms <= it.offered_ms + STOP_MS)
        }) {
            detail += &format!(", in rollout {}", offer.rollout);
        }
        self.report_queues("data lost", "queue.drop", detail);
    }
}
