//! Follows the records that an agent queued while it did not mask.
//!
//! A stopping collector closes its queues, which makes them look empty. If it stops within 30 s after a backlog ends,
//! Muster therefore checks its persistent queues again after the restart.

use super::Shown;
use crate::protection::{AgentVerdict, Protection};
use crate::usage::counts::{Interval, Queued};

/// How long a collector can take to stop. Meanwhile it still exports, and leaves out each queue that it has closed.
const STOP_MS: u64 = 30_000;
/// A request can wait 45 s for its retry while newer ones pass.
const RETRY_MS: u64 = 60_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Backlog {
    /// The worst verdict of the time from which its queues can have records. `None` if that was protected.
    pub holding: Option<Protection>,
    /// Its persistent queues can have records of an earlier agent.
    pub may_inherit: bool,
    /// When a queue was last seen holding such records back; 0 once they have left.
    held_ms: u64,
    /// When this collector last seemed to get rid of them, and their verdict.
    emptied: Option<(u64, Protection)>,
}

impl Backlog {
    pub fn of(holding: Option<Protection>) -> Self {
        Backlog {
            holding,
            ..Backlog::default()
        }
    }

    pub fn is_waiting(&self) -> bool {
        self.held_ms != 0
    }

    /// Its queues can have records of a time with this verdict.
    pub fn add(&mut self, protection: Protection) {
        if protection < self.holding.unwrap_or(Protection::Protected) {
            self.holding = Some(protection);
        }
    }

    /// Takes an export, whose own records have the verdict `own`. Returns the verdict of the earlier records that can have left
    /// with them, if that is worse. An export `is_outdated` if it ends before time that was already added.
    pub fn follow(
        &mut self,
        export: &Interval,
        shown: Shown,
        own: AgentVerdict,
        is_outdated: bool,
    ) -> Option<Protection> {
        let shows_more =
            shown.has_surplus || shown.is_backed_up || export.queued == Queued::Stalled;
        let may_inherit = std::mem::take(&mut self.may_inherit) && !shown.has_own_queues;
        if (may_inherit || shown.has_reopened_queue) && export.is_first && shows_more {
            self.holding.get_or_insert(Protection::Unknown);
        }
        let held = self
            .holding
            .filter(|_| !export.is_first || shown.has_persistent_queue);

        // A process can end before any export has shown its queue.
        let queued = match export.without_queues && shown.has_persistent_queue {
            true => Queued::Stopped,
            false => export.queued,
        };
        let was_waiting = self.is_waiting() && !export.is_first;
        self.follow_queue(export, queued, held, shown.is_backed_up);
        if is_outdated {
            self.holding = self.holding.or(held);
        }
        if queued != Queued::Nothing {
            if own.gap.is_some() {
                self.add(own.protection);
            }
            self.add(shown.matches.unwrap_or(Protection::Protected));
        }

        let held = held.filter(|it| *it < own.protection && shown.matches.is_none())?;
        // A queue that was only possible is stated with the time before masking, or out of scope.
        let is_seen = was_waiting || self.is_waiting();
        let was_unmasked = matches!(held, Protection::BeforeMasking | Protection::OutOfScope);
        Some(if is_seen && was_unmasked {
            Protection::Unknown
        } else {
            held
        })
    }

    /// A queue keeps its order, so earlier records have left once it is empty, or has kept up for a while.
    fn follow_queue(
        &mut self,
        export: &Interval,
        queued: Queued,
        held: Option<Protection>,
        is_backed_up: bool,
    ) {
        if export.is_first {
            self.emptied = None;
        } else if self.is_waiting() && queued != Queued::Stalled {
            self.emptied = held.map(|it| (export.to_ms, it));
        }

        self.held_ms = match queued {
            _ if held.is_none() => 0,
            Queued::Nothing => 0,
            Queued::Stalled => export.to_ms,
            Queued::Flowing if is_backed_up => export.to_ms,
            Queued::Flowing if export.to_ms >= self.held_ms + RETRY_MS => 0,
            Queued::Flowing | Queued::Stopped => self.held_ms,
        };

        let closed = self.emptied.filter(|it| export.to_ms <= it.0 + STOP_MS);
        self.holding = match queued {
            Queued::Stopped => held.or(closed.map(|it| it.1)),
            _ => held.filter(|_| self.is_waiting()),
        };
    }
}
