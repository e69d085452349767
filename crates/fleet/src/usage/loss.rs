//! The rule that says whether a collector is losing data, for lists, notifications, previews and gates.
//!
//! Each exporter and receiver is judged alone, for each signal, and without a baseline. It is losing data once it has
//! dropped, refused or stalled in [`LOSING_INTERVALS`] intervals in a row. Intervals in which it was idle are skipped,
//! except that an empty queue ends a stall.

use std::fmt::Display;

use super::Usage;
use super::components::{COMPONENTS_MAX, Signal};

pub const LOSING_INTERVALS: u32 = 3;

/// A queue counts as full from this fill on.
pub(crate) const QUEUE_FULL: f64 = 0.9;

/// Requests in flight seldom fill more of a queue than this.
pub(crate) const QUEUE_BUSY: f64 = 0.02;

/// A streak is forgotten this long after its last bad interval.
const KEPT_MS: u64 = 3_600_000;

/// Stand for the components that are known only by the collector's totals.
const ANY_EXPORTER: &str = "an exporter";
const ANY_RECEIVER: &str = "a receiver";

/// How a component loses data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Fault {
    /// An exporter fails to send.
    Drops,
    /// An exporter drops data from a backlog, because its queue is full or its retries have ended.
    Overflows,
    /// An exporter has queued data and sends none.
    Stalls,
    /// A receiver returns errors to its senders.
    Refuses,
}

/// What one component did with one signal during one interval. Rates are items per second.
#[derive(Clone, Copy, Debug, Default)]
pub struct Activity {
    pub is_receiver: bool,
    pub passed: f64,
    pub failed: f64,
    /// At the end of the interval, from 0 to 1.
    pub queue_fill: f64,
    /// It has passed some data since its process started.
    pub has_worked: bool,
}

/// One component's latest bad intervals.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Streak {
    /// Such as `exporter otlp (logs)`.
    pub component: String,
    /// 0 once the component has recovered.
    pub intervals: u32,
    pub fault: Fault,
    /// Of its data that did not pass in its last busy interval, from 0 to 1.
    pub share: f64,
    pub has_worked: bool,
    pub from_ms: u64,
    /// The end of its first interval.
    #[serde(default)]
    pub seen_ms: u64,
    pub to_ms: u64,
}

/// The streaks of one collector process. A healthy one has none.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Streaks {
    /// As in [`Usage::started_ms`].
    pub started_ms: u64,
    pub all: Vec<Streak>,
}

/// The streaks of an agent's last two collector processes.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Losses {
    pub current: Streaks,
    pub previous: Option<Streaks>,
}

impl Activity {
    fn fault(&self) -> Option<Fault> {
        let is_blocked = self.passed == 0.0 && self.queue_fill > QUEUE_BUSY;
        match (self.failed > 0.0, self.is_receiver) {
            (true, true) => Some(Fault::Refuses),
            (true, false) if is_blocked || self.queue_fill >= QUEUE_FULL => Some(Fault::Overflows),
            (true, false) => Some(Fault::Drops),
            (false, _) => (self.queue_fill > 0.0 && self.passed == 0.0).then_some(Fault::Stalls),
        }
    }

    /// All exporters together, then all receivers.
    fn of_totals(usage: &Usage) -> [(&'static str, Activity); 2] {
        let exporters = Activity {
            passed: if usage.stalled > 0 { 0.0 } else { usage.sent },
            failed: usage.failed,
            queue_fill: if usage.stalled > 0 {
                usage.queue_fill
            } else {
                0.0
            },
            ..Activity::default()
        };
        let receivers = Activity {
            is_receiver: true,
            passed: usage.accepted,
            failed: usage.refused,
            ..Activity::default()
        };
        [(ANY_EXPORTER, exporters), (ANY_RECEIVER, receivers)]
    }
}

impl Streak {
    pub fn signal(&self) -> Option<Signal> {
        Signal::named(self.component.strip_suffix(')')?.rsplit_once('(')?.1)
    }

    /// Whether the backend is slow or down, as opposed to rejecting the data.
    pub fn is_waiting(&self) -> bool {
        matches!(self.fault, Fault::Stalls | Fault::Overflows)
    }

    pub fn is_losing(&self) -> bool {
        self.intervals >= LOSING_INTERVALS
    }
}

impl Streaks {
    fn record(&mut self, component: impl Display, activity: Activity, usage: &Usage) {
        let fault = activity.fault();
        if fault.is_none() && self.all.is_empty() {
            return;
        }
        let component = component.to_string();
        let at = self.all.iter().position(|it| it.component == component);
        let Some(fault) = fault else {
            // An idle exporter's queue is empty, which ends a stall: a sample can catch a request without records in flight.
            if let Some(at) =
                at.filter(|at| activity.passed > 0.0 || self.all[*at].fault == Fault::Stalls)
            {
                (self.all[at].intervals, self.all[at].share) = (0, 0.0);
            }
            return;
        };
        let open = at.map(|at| &self.all[at]).filter(|it| it.intervals > 0);
        let streak = Streak {
            component,
            intervals: open.map_or(1, |it| it.intervals.saturating_add(1)),
            fault,
            share: match fault {
                Fault::Stalls => 1.0,
                _ => activity.failed / (activity.failed + activity.passed),
            },
            has_worked: activity.has_worked,
            from_ms: open.map_or(usage.from_ms, |it| it.from_ms),
            seen_ms: open.map_or(usage.to_ms, |it| it.seen_ms),
            to_ms: usage.to_ms,
        };
        match at {
            Some(at) => self.all[at] = streak,
            None if self.all.len() < COMPONENTS_MAX => self.all.push(streak),
            None => {}
        }
    }
}

impl Losses {
    /// For an agent whose components are unknown, because a node of an older release has its metrics.
    pub fn of_totals(history: &[Usage]) -> Losses {
        let mut losses = Losses::default();
        for usage in history {
            losses.record(usage, std::iter::empty::<(&str, _)>());
        }
        losses
    }

    /// Adds an interval. The totals in `usage` cover for components that are missing from `components`.
    pub fn record(
        &mut self,
        usage: &Usage,
        components: impl Iterator<Item = (impl Display, Activity)>,
    ) {
        if self.current.started_ms != usage.started_ms {
            self.previous = Some(std::mem::take(&mut self.current));
            self.current.started_ms = usage.started_ms;
        }
        let streaks = &mut self.current;
        streaks.all.retain(|it| usage.to_ms < it.to_ms + KEPT_MS);
        let mut is_explained = [false; 2];
        for (component, activity) in components {
            is_explained[usize::from(activity.is_receiver)] |= activity.fault().is_some();
            streaks.record(component, activity, usage);
        }
        for (component, activity) in Activity::of_totals(usage) {
            if !is_explained[usize::from(activity.is_receiver)] {
                streaks.record(component, activity, usage);
            }
        }
    }

    /// The components that are losing data now.
    pub fn losing(&self) -> impl Iterator<Item = &Streak> {
        self.current.all.iter().filter(|it| it.is_losing())
    }

    /// Whether every current fault is a stall of one of these exporters, so that nothing is being dropped or refused.
    pub fn only_stalls(&self, exporters: &[String]) -> bool {
        let mut open = self.current.all.iter().filter(|it| it.intervals > 0);
        open.all(|it| {
            let is_of = |id: &String| it.component.starts_with(&format!("exporter {id} ("));
            it.fault == Fault::Stalls && exporters.iter().any(is_of)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_queue_ends_a_stall() {
        for (fills, losing) in [
            ([0.001, 0.0, 0.001, 0.001], 0),
            ([0.0, 0.001, 0.001, 0.001], 1),
        ] {
            let mut losses = Losses::default();
            for queue_fill in fills {
                let activity = Activity {
                    queue_fill,
                    ..Activity::default()
                };
                losses.record(&Usage::default(), [("exporter", activity)].into_iter());
            }
            assert_eq!(losses.losing().count(), losing);
        }
    }

    #[test]
    fn a_stall_of_one_exporter_hides_no_other_fault() {
        let stalled = Activity {
            queue_fill: 0.1,
            ..Activity::default()
        };
        let dropping = Activity {
            failed: 1.0,
            ..stalled
        };
        for (other, expected) in [
            (("exporter otlp (traces)", stalled), true),
            (("exporter otlp (traces)", dropping), false),
            (("exporter otlp/b (logs)", stalled), false),
        ] {
            let mut losses = Losses::default();
            let components = [("exporter otlp (logs)", stalled), other];
            losses.record(&Usage::default(), components.into_iter());
            assert_eq!(losses.only_stalls(&["otlp".to_owned()]), expected);
        }
    }
}
