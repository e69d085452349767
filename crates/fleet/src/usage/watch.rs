//! Divides one agent's time into what an overlay's counter watched, and gaps.
//!
//! Time is watched only once an export covers it. Whatever no export explains becomes a gap.
//!
//! A stopping collector closes its queues, which makes them look empty. If it stops within 30 s after a backlog ends,
//! Muster therefore checks its persistent queues again after the restart.

use crate::protection::{Grade, Lapse, Setup};
use crate::usage::counts::{Interval, Queued};
use otelconfig::sensitive::gap::Gap;

/// After a clean stop, a collector that starts within this time is taken to be the next one.
const RESTART_MS: u64 = 30_000;
/// The same during an outage of Muster, which would hide a whole collector between the two.
const UNSEEN_RESTART_MS: u64 = 2_000;
/// How long a collector can outlive its Supervisor's goodbye.
pub const GOODBYE_MS: u64 = 3_000;
/// How long a collector can take to stop. Meanwhile it still exports, and leaves out each queue that it has closed.
const STOP_MS: u64 = 30_000;
/// A request can wait 45 s for its retry while newer ones pass.
const RETRY_MS: u64 = 60_000;
/// How much later than its successor's start a collector's last export can arrive.
const LATE_MS: u64 = 2_000;

/// Unknown time that lasts longer is beyond any tolerance, so that a large fleet cannot hide one blind collector.
const BRIEF_MS_MAX: u64 = 600_000;
/// How far from its schedule a periodic export can arrive.
const JITTER_MS: u64 = 1_000;

/// A part of an agent's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    pub from_ms: u64,
    pub to_ms: u64,
    /// `None` if it was watched.
    pub lapse: Option<Lapse>,
}

/// What one export shows for this overlay.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shown {
    /// Why its counts do not cover all records.
    pub lapse: Option<Lapse>,
    /// Set if it has matches: what it means while they wait in a queue.
    pub matches: Option<Grade>,
    /// Matches are recovered from its running totals, so it covers all the time since those began.
    pub recovers_matches: bool,
    /// An exporter has sent more records than were counted.
    pub has_surplus: bool,
    /// The next two matter only while [`Watch::may_hold_unmasked`].
    pub has_persistent_queue: bool,
    pub is_backed_up: bool,
}

/// What another leader needs to go on with a watch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub until_ms: u64,
    pub has_stopped: bool,
    pub awaits_export: bool,
    pub holding: Option<Grade>,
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
    /// When this collector last seemed to get rid of such a backlog, and the backlog's grade.
    emptied: Option<(u64, Grade)>,
    /// The cause for time that no export covers.
    silence: Gap,
    /// No collector ran at `until_ms`.
    has_stopped: bool,
    /// Its only export so far had no queues, but was on schedule.
    may_have_stopped: bool,
    /// When a collector was seen to start that has sent no export yet.
    awaited_ms: Option<u64>,
    /// The start, on the agent's clock, of the first such collector that became healthy.
    running_ms: Option<u64>,
    /// From when to when no leader stored what happened to it.
    unseen_ms: [u64; 2],
    /// Set if its queues can have records from a gap, or with a match.
    holding: Option<Grade>,
    /// Its persistent queues can have records of an earlier agent.
    may_inherit: bool,
    /// The unknown time since it was last watched.
    unknown_ms: u64,
    /// When a collector last started or stopped, or the setup changed.
    changed_ms: u64,
    /// The time between its last two exports; `u64::MAX` if that is unknown.
    period_ms: u64,
}

/// How long a collector with this export interval may take to report counts.
pub fn overdue_ms(interval_ms: u64) -> u64 {
    2 * interval_ms + 5_000
}

impl Watch {
    /// For a new agent. It accounts for its time from `from_ms` on, and for its records from `counted_ms` on.
    pub fn new(from_ms: u64, counted_ms: u64) -> Self {
        Watch {
            may_inherit: true,
            ..Watch::resume(
                Position {
                    until_ms: from_ms,
                    ..Position::default()
                },
                Gap::Starting,
                counted_ms,
            )
        }
    }

    /// For a known agent. `silence` is why its exports until `counted_ms` were not seen.
    pub fn resume(position: Position, silence: Gap, counted_ms: u64) -> Self {
        Watch {
            setup: Setup::Undecided,
            until_ms: position.until_ms,
            counted_ms,
            gone_ms: u64::MAX,
            held_ms: 0,
            emptied: None,
            silence,
            has_stopped: position.has_stopped,
            may_have_stopped: false,
            awaited_ms: position.awaits_export.then_some(position.until_ms),
            running_ms: None,
            unseen_ms: [0; 2],
            holding: position.holding,
            may_inherit: position.awaits_export,
            unknown_ms: 0,
            changed_ms: position.until_ms,
            period_ms: u64::MAX,
        }
    }

    /// For a resumed watch: the previous leader stored nothing after this time.
    #[must_use]
    pub fn unseen_since(self, stored_ms: u64) -> Self {
        Watch {
            unseen_ms: [stored_ms, self.counted_ms],
            ..self
        }
    }

    /// `None` if its collector's running totals are all that is needed to go on from `complete_ms`.
    pub fn position(&self, complete_ms: u64, now_ms: u64) -> Option<Position> {
        let is_open = matches!(self.setup, Setup::Counter(_)) && self.until_ms < self.gone_ms;
        let is_needed = self.changed_ms > complete_ms
            || is_open
                && (self.holding.is_some() || self.has_stopped || self.until_ms < complete_ms);
        let is_exempt = self.setup == Setup::Exempt;
        (is_needed && self.setup != Setup::Undecided).then_some(Position {
            until_ms: if is_exempt { now_ms } else { self.until_ms },
            // The next leader would not know that an outage followed the stop.
            has_stopped: self.has_stopped && self.until_ms >= self.unseen_ms[1] || is_exempt,
            awaits_export: self.awaited_ms.is_some() || is_exempt,
            holding: self.holding,
        })
    }

    pub fn setup(&self) -> Setup {
        self.setup
    }

    /// Whether its exporters' queues can have records from a gap, or with a match.
    pub fn may_hold_unmasked(&self) -> bool {
        self.holding.is_some() || self.may_inherit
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

    /// Its setup has changed at some time between `since_ms` and `now_ms`. Its first setup holds for all its open time.
    pub fn set(&mut self, setup: Setup, since_ms: u64, now_ms: u64) -> Option<Stretch> {
        let (before, end_ms) = (
            std::mem::replace(&mut self.setup, setup),
            now_ms.min(self.gone_ms),
        );
        if before == setup || before == Setup::Undecided {
            return None;
        }
        self.changed_ms = now_ms;
        let ended = match before {
            Setup::Exempt => {
                self.until_ms = self.until_ms.max(since_ms);
                None
            }
            Setup::Lacking(lapse) => self.close(end_ms, Some(lapse)),
            _ if setup == Setup::Exempt && !self.has_stopped => {
                return self.close(end_ms, Some(self.unexplained()));
            }
            _ => return None,
        };
        self.silence = Gap::NoCounts;
        self.expect_first_collector(now_ms);
        ended
    }

    /// Its open time has no other collector than the one that starts now.
    pub fn expect_first_collector(&mut self, now_ms: u64) {
        self.has_stopped = true;
        self.note_start(now_ms);
    }

    /// A collector has started, so the agent cannot leave without its counts.
    pub fn note_start(&mut self, now_ms: u64) {
        (self.awaited_ms, self.changed_ms) = (Some(now_ms), now_ms);
    }

    /// The collector with this start is healthy, so it may have passed records on.
    pub fn note_running(&mut self, started_ms: u64) {
        if self.awaited_ms.is_some() && matches!(self.setup, Setup::Counter(_)) {
            let mut starts = self.running_ms.into_iter().chain([started_ms]);
            self.running_ms = starts.find(|it| *it >= self.until_ms);
        }
    }

    /// A collector has crashed or failed to start, and may have run without any export.
    pub fn note_crash(&mut self) {
        (self.has_stopped, self.may_have_stopped) = (false, false);
    }

    pub fn disconnect(&mut self, at_ms: u64) {
        if self.gone_ms == u64::MAX {
            self.gone_ms = at_ms + GOODBYE_MS;
            self.changed_ms = self.changed_ms.max(self.gone_ms);
        }
    }

    /// Unless its collector had stopped, that may have run all the while. `said_goodbye` is about its last departure.
    pub fn connect(&mut self, started_ms: u64, said_goodbye: bool) {
        let gone_ms = std::mem::replace(&mut self.gone_ms, u64::MAX);
        if gone_ms != u64::MAX && (self.has_stopped || said_goodbye && self.until_ms >= gone_ms) {
            self.until_ms = self.until_ms.max(started_ms);
            self.expect_first_collector(self.until_ms);
        }
    }

    /// Closes the time that no export will cover.
    pub fn advance(&mut self, now_ms: u64, interval_ms: u64) -> Option<Stretch> {
        let (end_ms, is_gone) = (now_ms.min(self.gone_ms), now_ms >= self.gone_ms);
        // No export could arrive before this leader counted them.
        let is_overdue = now_ms > self.until_ms.max(self.counted_ms) + overdue_ms(interval_ms);
        match self.setup {
            Setup::Exempt => None,
            Setup::Lacking(lapse) => self.close(end_ms, Some(lapse)),
            _ if is_gone && self.has_stopped_before(self.gone_ms) && self.awaited_ms.is_none() => {
                self.until_ms = self.until_ms.max(end_ms);
                None
            }
            // After an outage of Muster, an agent can seem lost until it has reconnected.
            _ if is_overdue || is_gone && self.silence != Gap::Outage => {
                self.close(end_ms, Some(self.unexplained()))
            }
            _ => None,
        }
    }

    /// Returns the time before what the export covers if that is a gap, and then the time that it covers.
    pub fn record(
        &mut self,
        export: &Interval,
        shown: Shown,
        interval_ms: u64,
    ) -> [Option<Stretch>; 2] {
        let totals_ms = export.totals_from_ms.filter(|_| shown.recovers_matches);
        let is_covered = self.is_new(export) || totals_ms.is_some();
        let from_ms = totals_ms.map_or(export.from_ms, |it| it.min(export.from_ms));
        self.counted_ms = self.counted_ms.max(export.to_ms.saturating_sub(LATE_MS));
        let lacking = match self.setup {
            Setup::Exempt => return [None; 2],
            Setup::Undecided => Some(self.unexplained()),
            Setup::Lacking(lapse) => Some(lapse),
            Setup::Counter(_) => None,
        };
        if self.has_stopped_before(from_ms)
            && lacking.is_none()
            && self.is_next_collector(export, from_ms)
        {
            self.until_ms = self.until_ms.max(from_ms);
        }
        let before = self.close(from_ms, lacking.or(Some(self.unexplained())));
        let held = self.held_during(export, shown);
        let lapse = lacking.or((!is_covered).then(|| self.unexplained()));
        // A collector that only sends its backlog has no counts.
        let lapse = lapse.or(shown
            .lapse
            .filter(|it| held.is_none() || it.gap != Gap::NoCounts));
        let backlog = held
            .filter(|_| shown.matches.is_none())
            .map(|it| it.because(Gap::Backlog));
        let during = self.close(export.to_ms, lapse.or(backlog));
        let queued = self.queue_state(export, interval_ms);
        self.follow_queue(export, queued, held, shown.is_backed_up);
        if queued != Queued::Nothing {
            self.holding = self
                .holding
                .max(lapse.map(|it| it.grade))
                .max(shown.matches);
        }
        (self.silence, self.has_stopped) = (Gap::NoCounts, queued == Queued::Stopped);
        self.may_have_stopped = export.is_first && export.without_queues;
        self.awaited_ms
            .take_if(|it| export.is_first || export.to_ms > *it + LATE_MS);
        self.running_ms = self.awaited_ms.and(self.running_ms);
        if self.has_stopped || export.is_first {
            self.changed_ms = self.changed_ms.max(if self.has_stopped {
                export.to_ms
            } else {
                from_ms + JITTER_MS
            });
        }
        if export.to_ms > self.gone_ms && !self.has_stopped {
            // The collector runs on without its Supervisor's connection.
            self.gone_ms = export.to_ms + overdue_ms(interval_ms);
        }
        [before, during]
    }

    /// Whether the latest export was its collector's last, given when the agent was gone or its next collector began.
    fn has_stopped_before(&self, next_ms: u64) -> bool {
        self.has_stopped || self.may_have_stopped && next_ms <= self.until_ms + GOODBYE_MS + LATE_MS
    }

    /// Whether no other collector ran between `until_ms` and the one of this export, which began at `from_ms`.
    fn is_next_collector(&self, export: &Interval, from_ms: u64) -> bool {
        let is_earlier = |it: u64| it >= self.until_ms && it + JITTER_MS < export.process;
        let has_missed_one =
            export.totals_from_ms.is_some() && self.running_ms.is_some_and(is_earlier);
        let [down_ms, up_ms] = self.unseen_ms;
        let is_unseen = down_ms < from_ms && self.until_ms < up_ms;
        let longest_ms = if is_unseen {
            UNSEEN_RESTART_MS
        } else {
            RESTART_MS
        };
        !has_missed_one && from_ms <= self.until_ms + longest_ms
    }

    fn unexplained(&self) -> Lapse {
        match self.silence {
            Gap::NotRecorded => Grade::BeforeMasking,
            _ => Grade::Unknown,
        }
        .because(self.silence)
    }

    /// Set if records from before this export may have left during it.
    fn held_during(&mut self, export: &Interval, shown: Shown) -> Option<Grade> {
        let shows_more =
            shown.has_surplus || shown.is_backed_up || export.queued == Queued::Stalled;
        let inherited = (std::mem::take(&mut self.may_inherit) && export.is_first && shows_more)
            .then_some(Grade::Unknown);
        self.holding
            .or(inherited)
            .filter(|_| !export.is_first || shown.has_persistent_queue)
    }

    /// A job can end before any export has shown a queue. Its last export is the only one that is off schedule.
    fn queue_state(&mut self, export: &Interval, interval_ms: u64) -> Queued {
        let length_ms = export.to_ms.saturating_sub(export.from_ms);
        let period_ms = std::mem::replace(
            &mut self.period_ms,
            if export.is_first { u64::MAX } else { length_ms },
        )
        .clamp(1, interval_ms.max(1));
        let phase_ms = length_ms % period_ms;
        match export.without_queues
            && phase_ms + JITTER_MS < period_ms
            && (length_ms < period_ms || phase_ms > JITTER_MS)
        {
            true => Queued::Stopped,
            false => export.queued,
        }
    }

    /// A queue keeps its order, so earlier records have left once it is empty, or has kept up for a while.
    fn follow_queue(
        &mut self,
        export: &Interval,
        queued: Queued,
        held: Option<Grade>,
        is_backed_up: bool,
    ) {
        if export.is_first {
            self.emptied = None;
        } else if self.held_ms != 0 && queued != Queued::Stalled {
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
        // A queue that was closed looks like one that has emptied.
        let closed = self
            .emptied
            .filter(|it| export.to_ms <= it.0 + STOP_MS)
            .map(|it| it.1);
        // An export says nothing about the records of a gap that ends after it.
        let is_outdated = export.to_ms < self.until_ms;
        self.holding = match queued {
            Queued::Stopped => held.or(closed),
            _ => held.filter(|_| self.held_ms != 0 || is_outdated),
        };
    }

    fn close(&mut self, to_ms: u64, mut lapse: Option<Lapse>) -> Option<Stretch> {
        let from_ms = Some(self.until_ms).filter(|it| *it < to_ms)?;
        (self.until_ms, self.has_stopped, self.may_have_stopped) = (to_ms, false, false);
        self.holding = self.holding.max(lapse.map(|it| it.grade));
        match lapse.as_mut().filter(|it| it.grade == Grade::Unknown) {
            Some(unknown) => {
                self.unknown_ms += to_ms - from_ms;
                if self.unknown_ms <= BRIEF_MS_MAX {
                    unknown.grade = Grade::Brief;
                }
            }
            None => self.unknown_ms = 0,
        }
        Some(Stretch {
            from_ms,
            to_ms,
            lapse,
        })
    }
}

#[cfg(test)]
mod tests;
