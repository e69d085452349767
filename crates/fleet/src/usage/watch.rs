//! Divides one agent's time into stretches, each with a verdict.
//!
//! The agent's config gives the verdict. Time is counted if an export covers it, and any other time is a gap with the same verdict.

mod backlog;

use otelconfig::add::sensitive::gap::Gap;

use self::backlog::Backlog;
use crate::protection::{AgentVerdict, Protection};
use crate::usage::counts::Interval;

/// How long a collector can outlive its Supervisor's goodbye.
pub const GOODBYE_MS: u64 = 3_000;
/// How much later than its successor's start a collector's last export can arrive.
const LATE_MS: u64 = 2_000;
/// Unknown time that lasts longer is beyond any tolerance, so that a large fleet cannot hide one collector.
const BRIEF_MS_MAX: u64 = 600_000;
/// How long a returning agent can take to report its config.
const REPORT_MS: u64 = 30_000;
/// A silence that is as short as a restart belongs to the exposure that follows it.
const RESTART_MS: u64 = 10_000;

/// A part of an agent's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    pub from_ms: u64,
    pub to_ms: u64,
    pub verdict: AgentVerdict,
}

/// What one export shows for this overlay.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shown {
    /// Set if its counts do not cover all records.
    pub incomplete: Option<AgentVerdict>,
    /// Set if it has matches: what it means while they wait in a queue.
    pub matches: Option<Protection>,
    /// Matches are recovered from its running totals, so it covers all the time since those began.
    pub recovers_matches: bool,
    /// An exporter has sent more records than were counted.
    pub has_surplus: bool,
    /// The next three matter only while [`Watch::may_hold_unmasked`].
    pub has_persistent_queue: bool,
    /// Its persistent queues are stored with its uid, so no earlier agent has used them.
    pub has_own_queues: bool,
    pub is_backed_up: bool,
    /// One of its persistent queues was abandoned when it could have had unmasked records. It matters in a first export.
    pub has_reopened_queue: bool,
}

/// What another leader needs to go on with a watch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub until_ms: u64,
    pub holding: Option<Protection>,
}

/// How often an agent is heard from.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// Between two exports.
    pub interval_ms: u64,
    /// A connected agent can have been silent for this long.
    pub lost_after_ms: u64,
}

#[derive(Clone, Debug)]
pub struct Watch {
    /// By its config. `None` if it exports nothing.
    verdict: Option<AgentVerdict>,
    /// Otherwise it has yet to report a config.
    is_decided: bool,
    /// Its time is divided up to here.
    until_ms: u64,
    /// Records from before this may have been counted already.
    counted_ms: u64,
    /// When it left or was lost. `u64::MAX` while its time goes on.
    gone_ms: u64,
    /// It is known to have run its config until here.
    heard_ms: u64,
    /// The end of its last silence, or of Muster's.
    returned_ms: u64,
    /// The cause for time that no export covers.
    uncounted: Gap,
    backlog: Backlog,
    /// The length of the unknown time that ends at `until_ms`.
    unknown_ms: u64,
    /// When it registered or left, or its verdict changed.
    changed_ms: u64,
}

/// How long a collector with this export interval may take to report counts.
pub fn overdue_ms(interval_ms: u64) -> u64 {
    2 * interval_ms + 5_000
}

impl Watch {
    /// For a new agent. It accounts for its time from `from_ms` on, and for its records from `counted_ms` on.
    pub fn new(from_ms: u64, counted_ms: u64, now_ms: u64) -> Self {
        let position = Position {
            until_ms: from_ms,
            holding: None,
        };
        Watch {
            heard_ms: now_ms,
            returned_ms: now_ms,
            changed_ms: now_ms,
            ..Watch::resume(position, Gap::Starting, counted_ms)
        }
    }

    /// For a known agent. `uncounted` is why its exports until `counted_ms` were not seen.
    pub fn resume(position: Position, uncounted: Gap, counted_ms: u64) -> Self {
        Watch {
            verdict: Some(Protection::Unknown.because(uncounted)),
            is_decided: false,
            until_ms: position.until_ms,
            counted_ms,
            gone_ms: u64::MAX,
            heard_ms: position.until_ms,
            returned_ms: counted_ms,
            uncounted,
            backlog: Backlog::of(position.holding),
            unknown_ms: 0,
            changed_ms: position.until_ms,
        }
    }

    /// `None` if another leader can go on from `complete_ms`.
    pub fn position(&self, complete_ms: u64) -> Option<Position> {
        let holding = self.backlog.holding;
        let awaits_counts =
            self.verdict.is_some_and(|it| it.gap.is_none()) && self.until_ms < self.gone_ms;
        let is_needed = self.changed_ms > complete_ms
            || awaits_counts && (holding.is_some() || self.until_ms < complete_ms);
        (is_needed && self.is_decided).then_some(Position {
            until_ms: self.until_ms,
            holding,
        })
    }

    pub fn verdict(&self) -> Option<AgentVerdict> {
        self.verdict
    }

    pub fn is_decided(&self) -> bool {
        self.is_decided
    }

    /// Its persistent queues can have unmasked records of an earlier agent.
    pub fn may_inherit_backlog(&mut self) {
        self.backlog.may_inherit = true;
    }

    /// Whether its exporters' queues can have unmasked records.
    pub fn may_hold_unmasked(&self) -> bool {
        self.backlog.holding.is_some() || self.backlog.may_inherit
    }

    /// Whether such records are known to be waiting.
    pub fn has_backlog(&self) -> bool {
        self.backlog.is_waiting() && self.until_ms < self.gone_ms
    }

    /// Where its undivided time begins. `None` if it has none.
    pub fn open_since_ms(&self) -> Option<u64> {
        (self.until_ms < self.gone_ms).then_some(self.until_ms)
    }

    /// Whether none of the export's records can have been counted before.
    pub fn is_new(&self, export: &Interval) -> bool {
        export.from_ms >= self.counted_ms
    }

    /// Changes its verdict, and returns the time that this ends. The first verdict holds for all its open time.
    ///
    /// `started_ms` is the start of the collector with the new config. It is `None` if only the rules have changed.
    pub fn set(
        &mut self,
        verdict: Option<AgentVerdict>,
        started_ms: Option<u64>,
        now_ms: u64,
    ) -> Option<Stretch> {
        let is_masked = |verdict: AgentVerdict| verdict.protection == Protection::Protected;
        let was_decided = std::mem::replace(&mut self.is_decided, true);
        if !was_decided || self.verdict == verdict {
            // A newly reported config shows what it has returned with, so a later one says nothing about its silence.
            if was_decided && started_ms.is_some() && verdict.is_some_and(is_masked) {
                self.heard_ms = self.heard_ms.max(now_ms);
            }
            self.verdict = verdict;
            return None;
        }

        let is_worse = self.verdict.is_none_or(is_masked) && !verdict.is_none_or(is_masked);
        let ended = match started_ms {
            // Whatever was recorded since the pod's goodbye was about a collector that no longer ran.
            Some(left_ms) if verdict.is_some_and(|it| it.gap == Some(Gap::Vanished)) => {
                self.until_ms = self.until_ms.min(left_ms);
                None
            }
            None if is_worse && self.gone_ms == u64::MAX => None,
            Some(started_ms) if is_worse => {
                let is_incident = verdict.is_some_and(|it| it.protection.is_incident());
                self.reopen(started_ms.min(now_ms), is_incident, now_ms)
            }
            Some(started_ms) if self.verdict.is_none() => {
                self.close_uncounted(started_ms.min(now_ms))
            }
            _ => {
                let ended = self.close_uncounted(now_ms.min(self.gone_ms));
                self.until_ms = self.until_ms.max(now_ms);
                ended
            }
        };

        self.verdict = verdict;
        self.changed_ms = now_ms;
        ended
    }

    /// Takes back the time since a config without masking began. If the agent was silent before, another can have run then.
    fn reopen(&mut self, mut started_ms: u64, is_incident: bool, now_ms: u64) -> Option<Stretch> {
        if !is_incident || self.heard_ms >= self.returned_ms {
            self.until_ms = self.until_ms.min(started_ms.max(self.heard_ms));
            return None;
        }

        // A collector reports its config before its start, so this can be the start of the one before.
        if started_ms <= self.heard_ms {
            started_ms = now_ms.saturating_sub(RESTART_MS);
        }
        self.until_ms = self.heard_ms;
        if started_ms <= self.heard_ms + RESTART_MS {
            return None;
        }
        self.close(
            started_ms,
            Protection::Unknown.because(Gap::ReturnedUnmasked),
        )
    }

    /// Ends its time. It was last heard from `silent_ms` before.
    pub fn disconnect(&mut self, at_ms: u64, silent_ms: u64) {
        if self.gone_ms == u64::MAX {
            self.gone_ms = at_ms + GOODBYE_MS;
            self.heard_ms = at_ms.saturating_sub(silent_ms);
            self.changed_ms = self.changed_ms.max(self.gone_ms);
        }
    }

    /// Continues its time. Its collector may have run all the while, unless it is taken to have been off until `off_until_ms`.
    pub fn connect(&mut self, off_until_ms: Option<u64>, now_ms: u64) {
        if std::mem::replace(&mut self.gone_ms, u64::MAX) != u64::MAX {
            self.until_ms = self.until_ms.max(off_until_ms.unwrap_or(0));
            self.note_return(now_ms);
        }
    }

    /// It has been away, even if too briefly to be lost.
    pub fn note_return(&mut self, now_ms: u64) {
        self.returned_ms = now_ms;
    }

    /// Closes the time that no export will cover.
    pub fn advance(&mut self, now_ms: u64, timing: Timing) -> Option<Stretch> {
        if self.gone_ms == u64::MAX
            && now_ms > self.returned_ms + 2 * timing.lost_after_ms + REPORT_MS
        {
            self.heard_ms = self.heard_ms.max(now_ms - timing.lost_after_ms);
        }

        let patience_ms = match self.verdict {
            _ if !self.is_decided => overdue_ms(timing.interval_ms).max(REPORT_MS),
            Some(AgentVerdict { gap: None, .. }) => overdue_ms(timing.interval_ms),
            _ => 0,
        };
        let due_ms = self.until_ms.max(self.returned_ms) + patience_ms;
        if now_ms < due_ms.min(self.gone_ms) {
            return None;
        }

        let overdue = self.close_uncounted(now_ms.min(self.gone_ms));
        if self.is_decided {
            self.uncounted = Gap::NoCounts;
        }
        overdue
    }

    /// Returns the time before what the export covers, and then the time that it covers.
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
        let Some(by_config) = self.verdict.filter(|_| self.is_decided) else {
            return [None; 2];
        };

        let before = self.close_uncounted(from_ms);
        let mut verdict = by_config;
        if verdict.gap.is_none() {
            verdict = shown.incomplete.unwrap_or(verdict);
            verdict.protection = verdict.protection.min(by_config.protection);
            verdict.gap = verdict.gap.or((!is_covered).then_some(self.uncounted));
        }
        // A new process may have another config, which its agent has yet to report.
        if verdict.gap.is_none() && !export.is_first {
            self.heard_ms = self.heard_ms.max(export.to_ms);
        }

        let is_outdated = export.to_ms < self.until_ms;
        if let Some(held) = self.backlog.follow(export, shown, verdict, is_outdated) {
            verdict = held.because(Gap::Backlog);
        }
        let during = self.close(export.to_ms, verdict);

        self.uncounted = Gap::NoCounts;
        if export.to_ms > self.gone_ms && !export.without_queues {
            // The collector runs on without its Supervisor's connection.
            self.gone_ms = export.to_ms + overdue_ms(interval_ms);
        }
        [before, during]
    }

    fn close_uncounted(&mut self, to_ms: u64) -> Option<Stretch> {
        let Some(verdict) = self.verdict else {
            self.until_ms = self.until_ms.max(to_ms);
            return None;
        };

        let gap = verdict.gap.unwrap_or(self.uncounted);
        let stretch = self.close(to_ms, verdict.protection.because(gap))?;
        self.backlog.add(verdict.protection);
        Some(stretch)
    }

    fn close(&mut self, to_ms: u64, mut verdict: AgentVerdict) -> Option<Stretch> {
        let from_ms = Some(self.until_ms).filter(|it| *it < to_ms)?;
        self.until_ms = to_ms;

        if verdict.protection.stated() == Protection::Unknown {
            self.unknown_ms += to_ms - from_ms;
            // A tolerance must not hide a config that is known to lack masking.
            let is_unmasked = matches!(
                verdict.gap,
                Some(Gap::Silent | Gap::ReturnedUnmasked | Gap::Vanished)
            );
            verdict.protection = match self.unknown_ms <= BRIEF_MS_MAX && !is_unmasked {
                true => Protection::BrieflyUnknown,
                false => Protection::Unknown,
            };
        } else {
            self.unknown_ms = 0;
        }
        Some(Stretch {
            from_ms,
            to_ms,
            verdict,
        })
    }
}

#[cfg(test)]
mod tests;
