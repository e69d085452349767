//! Divides one agent's time into what an overlay's counter watched, and gaps.
//!
//! Time is watched only once an export covers it. Whatever no export explains becomes a gap.

use crate::usage::counts::{Interval, Queued};
use otelconfig::sensitive::gap::Gap;

/// After a clean stop, a collector that starts within this time is taken to be the next one.
const RESTART_MS: u64 = 30_000;
/// How long a collector can outlive its Supervisor's goodbye.
const GOODBYE_MS: u64 = 3_000;
/// How long a collector can take to stop. Meanwhile it still exports, and leaves out each queue that it has closed.
const STOP_MS: u64 = 30_000;
/// A request can wait 45 s for its retry while newer ones pass.
const RETRY_MS: u64 = 60_000;
/// How much later than its successor's start a collector's last export can arrive.
const LATE_MS: u64 = 2_000;

/// What an agent's effective config does about the overlay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setup {
    /// It exports nothing.
    Exempt,
    Counter(u32),
    Lacking(Gap),
}

/// A part of an agent's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    pub from_ms: u64,
    pub to_ms: u64,
    /// `None` if it was watched.
    pub gap: Option<Gap>,
}

/// What one export shows for this overlay.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shown {
    /// Why its counts do not cover all records.
    pub gap: Option<Gap>,
    pub has_matches: bool,
    /// The next two matter only while [`Watch::may_hold_unmasked`].
    pub has_persistent_queue: bool,
    pub is_backed_up: bool,
}

#[derive(Clone, Debug)]
pub struct Watch {
    setup: Setup,
    /// Its time is divided up to here.
    until_ms: u64,
    /// Records from before this may have been counted already.
    counted_ms: u64,
    /// When it left or was lost. `u64::MAX` while it is connected.
    gone_ms: u64,
    /// When its queue was last seen holding back records that may be unmasked; 0 once they have left.
    held_ms: u64,
    /// When this collector last seemed to get rid of such a backlog.
    emptied_ms: Option<u64>,
    /// The cause for time that no export covers.
    silence: Gap,
    has_stopped: bool,
    may_hold_unmasked: bool,
}

impl Watch {
    /// Accounts for its time from `from_ms` on, and for its records from `counted_ms` on.
    pub fn new(setup: Setup, silence: Gap, from_ms: u64, counted_ms: u64) -> Self {
        Watch {
            setup,
            until_ms: from_ms,
            counted_ms,
            gone_ms: u64::MAX,
            held_ms: 0,
            emptied_ms: None,
            silence,
            has_stopped: false,
            may_hold_unmasked: true,
        }
    }

    pub fn setup(&self) -> Setup {
        self.setup
    }

    /// Whether its exporters' queues can have records from a gap, or with a match.
    pub fn may_hold_unmasked(&self) -> bool {
        self.may_hold_unmasked
    }

    /// Whether such records are known to be waiting.
    pub fn has_backlog(&self) -> bool {
        self.held_ms != 0 && self.until_ms < self.gone_ms
    }

    /// Where its undivided time begins. `None` if it has none.
    pub fn open_since_ms(&self) -> Option<u64> {
        (self.setup != Setup::Exempt && self.until_ms < self.gone_ms).then_some(self.until_ms)
    }

    /// Whether none of the export's records can have been counted before.
    pub fn is_new(&self, export: &Interval) -> bool {
        export.from_ms >= self.counted_ms
    }

    /// Its setup has changed at some time between `since_ms` and `now_ms`.
    pub fn set(&mut self, setup: Setup, since_ms: u64, now_ms: u64) -> Option<Stretch> {
        let end_ms = now_ms.min(self.gone_ms);
        match (std::mem::replace(&mut self.setup, setup), setup) {
            (before, _) if before == setup => None,
            (Setup::Exempt, _) => {
                (self.until_ms, self.has_stopped) = (self.until_ms.max(since_ms), true);
                None
            }
            (Setup::Lacking(gap), _) => {
                self.silence = if gap == Gap::NotSelected {
                    Gap::NoOverlay
                } else {
                    gap
                };
                self.close(end_ms, Some(gap))
            }
            (_, Setup::Exempt) if !self.has_stopped => self.close(end_ms, Some(self.silence)),
            _ => None,
        }
    }

    /// A collector has crashed or failed to start, and may have run without any export.
    pub fn note_crash(&mut self) {
        self.has_stopped = false;
    }

    pub fn disconnect(&mut self, at_ms: u64) {
        if self.gone_ms == u64::MAX {
            self.gone_ms = at_ms + GOODBYE_MS;
        }
    }

    /// Unless its collector had stopped, that may have run all the while.
    pub fn connect(&mut self, since_ms: u64) {
        if std::mem::replace(&mut self.gone_ms, u64::MAX) != u64::MAX && self.has_stopped {
            self.until_ms = self.until_ms.max(since_ms);
        }
    }

    /// Closes the time that no export will cover. One is overdue after `overdue_ms`.
    pub fn advance(&mut self, now_ms: u64, overdue_ms: u64) -> Option<Stretch> {
        let (end_ms, is_gone) = (now_ms.min(self.gone_ms), now_ms >= self.gone_ms);
        match self.setup {
            Setup::Exempt => None,
            Setup::Lacking(gap) => self.close(end_ms, Some(gap)),
            Setup::Counter(_) if is_gone && self.has_stopped => {
                self.until_ms = self.until_ms.max(end_ms);
                None
            }
            Setup::Counter(_) if is_gone || now_ms > self.until_ms + overdue_ms => {
                self.close(end_ms, Some(self.silence))
            }
            Setup::Counter(_) => None,
        }
    }

    /// Returns the time before the export's interval if that is a gap, and the interval itself.
    pub fn record(
        &mut self,
        export: &Interval,
        shown: Shown,
        overdue_ms: u64,
    ) -> [Option<Stretch>; 2] {
        let is_new = self.is_new(export);
        self.counted_ms = self.counted_ms.max(export.to_ms.saturating_sub(LATE_MS));
        let lacking = match self.setup {
            Setup::Exempt => return [None; 2],
            Setup::Lacking(gap) => Some(gap),
            Setup::Counter(_) => None,
        };
        if self.has_stopped && lacking.is_none() && export.from_ms <= self.until_ms + RESTART_MS {
            self.until_ms = self.until_ms.max(export.from_ms);
        }
        let before = self.close(export.from_ms, lacking.or(Some(self.silence)));
        let was_holding =
            self.may_hold_unmasked && (!export.is_first || shown.has_persistent_queue);
        let gap = lacking.or((!is_new).then_some(self.silence));
        // A collector that only sends its backlog has no counts.
        let gap = gap.or(shown.gap.filter(|it| !was_holding || *it != Gap::NoCounts));
        let backlog = (was_holding && !shown.has_matches).then_some(Gap::Backlog);
        let during = self.close(export.to_ms, gap.or(backlog));
        self.follow_queue(export, was_holding, shown.is_backed_up);
        self.may_hold_unmasked |=
            export.queued != Queued::Nothing && (gap.is_some() || shown.has_matches);
        (self.silence, self.has_stopped) = (Gap::NoCounts, export.queued == Queued::Stopped);
        if export.to_ms > self.gone_ms {
            // The collector runs on without its Supervisor's connection.
            self.gone_ms = export.to_ms + overdue_ms;
        }
        [before, during]
    }

    /// A queue keeps its order, so earlier records have left once it is empty, or has kept up for a while.
    fn follow_queue(&mut self, export: &Interval, was_holding: bool, is_backed_up: bool) {
        if export.is_first {
            self.emptied_ms = None;
        } else if self.held_ms != 0 && export.queued != Queued::Stalled {
            self.emptied_ms = Some(export.to_ms);
        }
        self.held_ms = match export.queued {
            _ if !was_holding => 0,
            Queued::Nothing => 0,
            Queued::Stalled => export.to_ms,
            Queued::Flowing if is_backed_up => export.to_ms,
            Queued::Flowing if export.to_ms >= self.held_ms + RETRY_MS => 0,
            Queued::Flowing | Queued::Stopped => self.held_ms,
        };
        // A queue that was closed looks like one that has emptied.
        let may_have_closed = self
            .emptied_ms
            .is_some_and(|it| export.to_ms <= it + STOP_MS);
        // An export says nothing about the records of a gap that ends after it.
        let is_outdated = export.to_ms < self.until_ms;
        self.may_hold_unmasked = self.held_ms != 0
            || was_holding && is_outdated
            || export.queued == Queued::Stopped && (was_holding || may_have_closed);
    }

    fn close(&mut self, to_ms: u64, gap: Option<Gap>) -> Option<Stretch> {
        let from_ms = self.until_ms;
        (to_ms > from_ms).then(|| {
            (self.until_ms, self.has_stopped) = (to_ms, false);
            self.may_hold_unmasked |= gap.is_some();
            Stretch {
                from_ms,
                to_ms,
                gap,
            }
        })
    }
}

#[cfg(test)]
mod tests;
