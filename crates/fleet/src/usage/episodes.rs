//! The stretches of time in which one exporter or receiver has failed, for one signal.

use std::fmt;

use super::Usage;
use super::components::{BACKOFF_SECONDS, COMPONENTS_MAX, Key, Kind, Signal};
use super::errors::Log;
use super::wiring::Wiring;

/// A fault persists once exports have shown it for this long. That covers an exporter's first retry.
pub const PERSISTS_SECONDS: f64 = 10.0;

/// Losses that are closer together than this are one episode, and a loss counts as recent for as long.
pub const RECENT_MS: u64 = 300_000;

/// A queue counts as full from this fill on.
pub(crate) const QUEUE_FULL: f64 = 0.9;

/// Requests in flight seldom fill more of a queue than this.
pub(crate) const QUEUE_BUSY: f64 = 0.02;

/// An episode is forgotten this long after its end.
const KEPT_MS: u64 = 3_600_000;

/// How a component fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Fault {
    /// An exporter fails to send.
    Drops,
    /// An exporter drops data from a backlog, because its queue is full or its retries have ended.
    Overflows,
    /// An exporter has queued data and sends none.
    Stalls,
    /// An exporter sends less than it gets.
    Lags,
    /// A receiver returns errors to its senders.
    Refuses,
}

/// What one component did with one signal during one interval. Rates are records per second.
#[derive(Clone, Copy, Debug, Default)]
pub struct Activity {
    pub is_receiver: bool,
    pub passed: f64,
    pub failed: f64,
    /// At the end of the interval, from 0 to 1.
    pub queue_fill: f64,
    pub has_queue_grown: bool,
    /// It has passed some data since its process started.
    pub has_worked: bool,
}

/// One component's wait for its backend, or its run of losses.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Episode {
    /// `None` for the components that are known only by the collector's totals.
    pub key: Option<Key>,
    /// The latest.
    pub fault: Fault,
    /// Records since it began.
    pub failed: f64,
    pub passed: f64,
    pub has_worked: bool,
    /// The component has not done better since.
    pub is_open: bool,
    /// From the first export that showed it to the last.
    pub lasted_seconds: f64,
    /// Since the last.
    pub quiet_seconds: f64,
    pub from_ms: u64,
    /// The end of its first interval.
    pub seen_ms: u64,
    pub to_ms: u64,
}

/// The episodes of an agent's last two collector processes. A healthy one has none.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Episodes {
    pub current: Vec<Episode>,
    /// As in [`Usage::started_ms`].
    pub started_ms: u64,
    pub previous: Vec<Episode>,
    pub previous_started_ms: u64,
}

impl Fault {
    /// Whether the backend is slow or down, as opposed to rejecting the data.
    pub fn is_waiting(self) -> bool {
        matches!(self, Fault::Stalls | Fault::Overflows | Fault::Lags)
    }
}

impl Activity {
    fn fault(&self) -> Option<Fault> {
        let is_busy = self.queue_fill > QUEUE_BUSY;
        let is_full = self.queue_fill >= QUEUE_FULL;

        if self.failed > 0.0 {
            return Some(match self.is_receiver {
                true => Fault::Refuses,
                false if is_full || is_busy && self.passed == 0.0 => Fault::Overflows,
                false => Fault::Drops,
            });
        }
        if self.queue_fill > 0.0 && self.passed == 0.0 {
            return Some(Fault::Stalls);
        }
        (is_full || is_busy && self.has_queue_grown).then_some(Fault::Lags)
    }

    /// All exporters together, then all receivers.
    fn of_totals(usage: &Usage) -> [Activity; 2] {
        let is_stalled = usage.stalled > 0;
        let exporters = Activity {
            passed: if is_stalled { 0.0 } else { usage.sent },
            failed: usage.failed,
            queue_fill: if is_stalled { usage.queue_fill } else { 0.0 },
            ..Activity::default()
        };
        let receivers = Activity {
            is_receiver: true,
            passed: usage.accepted,
            failed: usage.refused,
            ..Activity::default()
        };
        [exporters, receivers]
    }
}

impl Episode {
    pub fn signal(&self) -> Option<Signal> {
        self.key.as_ref().map(|it| it.signal)
    }

    /// Such as `exporter otlp (logs)`.
    pub fn component(&self) -> impl fmt::Display {
        match (&self.key, self.fault) {
            (Some(key), _) => key.to_string(),
            (None, Fault::Refuses) => "a receiver".to_owned(),
            (None, _) => "an exporter".to_owned(),
        }
    }

    /// Of its data that has not passed, from 0 to 1.
    pub fn share(&self) -> f64 {
        match self.fault {
            Fault::Stalls => 1.0,
            _ if self.failed == 0.0 => 0.0,
            _ => self.failed / (self.failed + self.passed),
        }
    }

    pub fn persists(&self) -> bool {
        self.is_open && self.lasted_seconds >= PERSISTS_SECONDS
    }

    pub fn is_recent(&self) -> bool {
        self.quiet_seconds * 1000.0 < RECENT_MS as f64
    }

    fn is_of(&self, key: Option<&Key>, activity: &Activity) -> bool {
        self.key.as_ref() == key && (self.fault == Fault::Refuses) == activity.is_receiver
    }

    /// Whether the same kind of fault would continue it now.
    fn can_continue(&self) -> bool {
        self.is_open || !self.fault.is_waiting() && self.is_recent()
    }

    /// Adds an interval in which the component had another kind of fault, or none.
    fn pass(&mut self, activity: &Activity, seconds: f64) {
        if self.can_continue() {
            self.passed += activity.passed * seconds;
        }
        self.quiet_seconds += seconds;

        // An idle component has not shown that it works. Its queue is empty, though, which ends a wait.
        let is_idle = activity.passed == 0.0 && activity.fault().is_none();
        self.is_open &= is_idle && !self.fault.is_waiting();
    }
}

impl Episodes {
    /// Adds an interval, which lasted `seconds` on the collector's clock. The totals in `usage` cover for components that are missing from `components`.
    pub fn record<'a>(
        &mut self,
        usage: &Usage,
        seconds: f64,
        components: impl Iterator<Item = (&'a Key, Activity)>,
    ) {
        if self.started_ms != usage.started_ms {
            self.previous = std::mem::take(&mut self.current);
            self.previous_started_ms = std::mem::replace(&mut self.started_ms, usage.started_ms);
        }
        self.current.retain(|it| usage.to_ms < it.to_ms + KEPT_MS);

        // After a restart of Muster, the first export has all that a collector has ever lost, and does not say when.
        if usage.from_ms == usage.started_ms && seconds * 1000.0 > RECENT_MS as f64 {
            return;
        }

        let mut is_explained = [false; 2];
        for (key, activity) in components {
            is_explained[usize::from(activity.is_receiver)] |= activity.fault().is_some();
            self.record_component(Some(key), &activity, usage, seconds);
        }
        for mut activity in Activity::of_totals(usage) {
            if is_explained[usize::from(activity.is_receiver)] {
                (activity.failed, activity.queue_fill) = (0.0, 0.0);
            }
            self.record_component(None, &activity, usage, seconds);
        }
    }

    fn record_component(
        &mut self,
        key: Option<&Key>,
        activity: &Activity,
        usage: &Usage,
        seconds: f64,
    ) {
        let fault = activity.fault();
        let mut continued = None;
        for (at, episode) in self.current.iter_mut().enumerate() {
            if !episode.is_of(key, activity) {
                continue;
            }
            if fault.is_some_and(|it| it.is_waiting() == episode.fault.is_waiting()) {
                continued = Some(at);
            } else {
                episode.pass(activity, seconds);
            }
        }
        let Some(fault) = fault else { return };

        let mut episode = Episode {
            key: key.cloned(),
            fault,
            failed: activity.failed * seconds,
            passed: activity.passed * seconds,
            has_worked: activity.has_worked,
            is_open: true,
            lasted_seconds: 0.0,
            quiet_seconds: 0.0,
            from_ms: usage.from_ms,
            seen_ms: usage.to_ms,
            to_ms: usage.to_ms,
        };
        let earlier = continued.map(|at| self.current.remove(at));
        if let Some(earlier) = earlier.filter(Episode::can_continue) {
            episode.failed += earlier.failed;
            episode.passed += earlier.passed;
            episode.lasted_seconds = earlier.lasted_seconds + earlier.quiet_seconds + seconds;
            episode.from_ms = earlier.from_ms;
            episode.seen_ms = earlier.seen_ms;
        }
        if self.current.len() < COMPONENTS_MAX {
            self.current.push(episode);
        }
    }

    /// Adds the waits of the exporters whose counters hide them. Those log each request that they will retry.
    pub fn add_logged_waits(&mut self, log: &Log, wiring: &Wiring, now_ms: u64) {
        let retries = log
            .entries()
            .iter()
            .filter(|it| !it.message.is_warning && it.rejected == 0);
        for entry in retries.filter(|it| it.last_ms > self.started_ms) {
            let (id, from_ms) = (
                &entry.message.component,
                entry.first_ms.max(self.started_ms),
            );
            let is_hiding = |signal: &Signal| {
                wiring
                    .signal(*signal)
                    .exporters
                    .get(&**id)
                    .is_some_and(|it| it.hides_delivery)
            };
            let Some(signal) = Signal::ALL.into_iter().find(is_hiding) else {
                continue;
            };

            self.current.push(Episode {
                key: Some(Key {
                    kind: Kind::Exporter,
                    id: id.to_string(),
                    signal,
                }),
                fault: Fault::Stalls,
                failed: 0.0,
                passed: 0.0,
                // Its other backends may work, and a rollback would drop the queue of this one.
                has_worked: true,
                is_open: now_ms < entry.last_ms + (BACKOFF_SECONDS * 1000.0) as u64,
                lasted_seconds: (entry.last_ms - from_ms) as f64 / 1000.0,
                quiet_seconds: 0.0,
                from_ms,
                seen_ms: from_ms,
                to_ms: entry.last_ms,
            });
        }
    }

    pub fn open(&self) -> impl Iterator<Item = &Episode> {
        self.current.iter().filter(|it| it.is_open)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::usage::components::Kind;

    /// One letter for each five seconds: `+` passes its data, `x` fails it, `q` queues it, and `.` is idle.
    fn episodes(letters: &str) -> Vec<Episode> {
        let key = Key {
            kind: Kind::Exporter,
            id: "otlp".into(),
            signal: Signal::Logs,
        };
        let mut episodes = Episodes::default();
        for letter in letters.chars() {
            let is = |wanted| f64::from(u8::from(letter == wanted));
            let activity = Activity {
                passed: is('+'),
                failed: is('x'),
                queue_fill: is('q') / 1000.0,
                ..Activity::default()
            };
            episodes.record(&Usage::default(), 5.0, [(&key, activity)].into_iter());
        }
        episodes.current
    }

    #[test]
    fn an_empty_queue_ends_a_stall() {
        assert!(!episodes("q.qq")[0].persists());
        assert!(episodes(".qqq")[0].persists());
    }

    #[test]
    fn losses_with_good_intervals_between_them_are_one_episode() {
        let [episode] = &episodes("x+++x+++")[..] else {
            panic!("one episode")
        };
        assert_eq!((episode.failed, episode.share()), (10.0, 0.25));
        assert_eq!((episode.lasted_seconds, episode.is_open), (20.0, false));
    }

    #[test]
    fn only_delivered_data_ends_a_run_of_losses() {
        assert!(episodes("x...")[0].is_open);
    }
}
