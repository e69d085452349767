//! An agent's delivery status. Lists, the map, notifications, previews and metrics all take it from here.
//!
//! | State | When |
//! |---|---|
//! | Losing | An exporter has dropped records within the last five minutes, or sends them back to its own receiver, or a receiver keeps refusing them |
//! | Backlog | An exporter's queue holds more than the requests in flight |
//! | Source stopped | A steady receiver has been silent for much longer than its usual pauses |
//! | Flowing, idle | None of those, and records have or have not left lately |
//! | Unknown | The collector's metrics are missing or out of date |

use std::cmp::Reverse;
use std::fmt;

use primitives::wording::{duration, plural};
use serde::{Deserialize, Serialize};

use super::account::{Before, Cause, Loss};
use super::components::{Key, Kind, Measured, Signal};
use super::episodes::{Episode, Fault, PERSISTS_SECONDS, RECENT_MS};
use super::series::Series;
use super::wiring::Wiring;
use crate::queues::Exporters;

/// A source has stopped after this many of its usual pauses, and no sooner than this.
const STOPPED_PAUSES: f32 = 3.5;
const STOPPED_SECONDS_MIN: f32 = 120.0;
/// Until it is short of this many records, it may merely be sparse.
const STOPPED_RECORDS_MIN: f32 = 50.0;

/// A source is steady once it has delivered for this many of its usual pauses, and for at least this long.
const STEADY_PAUSES: f32 = 1.9;
const STEADY_SECONDS_MIN: f32 = 30.0;

/// From the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum State {
    #[default]
    Unknown,
    Idle,
    Flowing,
    SourceStopped,
    Backlog,
    Losing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Problem {
    Dropped,
    Rejected,
    Refused,
    /// The exporter sends to a receiver that feeds it.
    Loops,
    /// Nothing has left the queue for a while.
    Stalled,
    Queued,
    Silent,
}

/// What is wrong with one component, as of the agent's latest export. Times are on the server's clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Trouble {
    pub state: State,
    /// `None` if the collector has too many components to tell.
    pub key: Option<Key>,
    /// Counted if they were lost or refused. An estimate if they are queued, or missing from a source.
    pub records: u64,
    pub since_ms: u64,
    pub last_ms: u64,
    /// Its backlog is in a persistent queue that has room.
    pub is_on_disk: bool,
    /// For a loss, the time from its end to that export. 0 while it goes on.
    pub ended_ms_ago: u64,
    problem: Problem,
}

/// What an agent's configs say about its components.
#[derive(Clone, Copy)]
pub struct Setup<'a> {
    pub wiring: &'a Wiring,
    /// From the effective config, and from the delivered one.
    pub running: &'a Exporters,
    pub written: &'a Exporters,
}

impl State {
    pub const ALL: [State; 6] = [
        State::Unknown,
        State::Idle,
        State::Flowing,
        State::SourceStopped,
        State::Backlog,
        State::Losing,
    ];

    pub fn name(self) -> &'static str {
        match self {
            State::Unknown => "unknown",
            State::Idle => "idle",
            State::Flowing => "flowing",
            State::SourceStopped => "source stopped",
            State::Backlog => "backlog",
            State::Losing => "losing",
        }
    }

    /// `troubles` are those of [`troubles`].
    pub fn of(series: &Series, troubles: &[Trouble], now_ms: u64) -> State {
        if series.current(now_ms).is_none() {
            return State::Unknown;
        }
        if let Some(worst) = troubles.first() {
            return worst.state;
        }

        let mut recent = series
            .history()
            .rev()
            .take_while(|it| it.to_ms + RECENT_MS > now_ms);
        match recent.any(|it| it.exported() > 0.0) {
            true => State::Flowing,
            false => State::Idle,
        }
    }
}

impl Trouble {
    fn new(
        problem: Problem,
        key: Option<&Key>,
        records: f64,
        [since_ms, last_ms]: [u64; 2],
    ) -> Trouble {
        Trouble {
            state: match problem {
                Problem::Dropped | Problem::Rejected | Problem::Refused | Problem::Loops => {
                    State::Losing
                }
                Problem::Stalled | Problem::Queued => State::Backlog,
                Problem::Silent => State::SourceStopped,
            },
            key: key.cloned(),
            records: records.round() as u64,
            since_ms,
            last_ms,
            is_on_disk: false,
            ended_ms_ago: 0,
            problem,
        }
    }

    /// Whether records are lost, or stuck in a queue that sends nothing. The API's released term for this is `losing data`.
    pub fn is_failing(&self) -> bool {
        self.state == State::Losing || self.problem == Problem::Stalled
    }

    /// Such as `exporter otlp (logs)`.
    pub fn component(&self) -> String {
        match (&self.key, self.problem) {
            (Some(key), _) => key.to_string(),
            (None, Problem::Refused) => "a receiver".to_owned(),
            (None, _) => "an exporter".to_owned(),
        }
    }
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (component, records) = (self.component(), plural(self.records, "record"));
        let lasted = duration(self.last_ms.saturating_sub(self.since_ms));
        let place = if self.is_on_disk {
            "on disk"
        } else {
            "in its queue"
        };

        match self.problem {
            Problem::Dropped => write!(f, "{component} dropped {records} in {lasted}")?,
            Problem::Rejected => write!(
                f,
                "{component} had at least {records} rejected by its backend"
            )?,
            Problem::Refused => write!(f, "{component} refused {records} in {lasted}")?,
            Problem::Loops => write!(
                f,
                "{component} sends to this collector's own receiver, so its records reach no backend"
            )?,
            Problem::Stalled => write!(f, "{component} has sent nothing for {lasted}")?,
            Problem::Queued => write!(f, "{component} is behind")?,
            Problem::Silent => write!(
                f,
                "{component} has been silent for {lasted}, and is about {records} short"
            )?,
        }
        if self.state == State::Backlog && self.records > 0 {
            write!(f, ", with about {records} {place}")?;
        }
        if self.ended_ms_ago > 0 {
            write!(f, ", and none for {}", duration(self.ended_ms_ago))?;
        }
        Ok(())
    }
}

/// Whether the config may have changed since the last exports. No counter shows a loop, so [`troubles`] must then read it.
pub fn may_have_new_config(series: &Series) -> bool {
    // The second export counts too, because the first can arrive before the config is stored.
    let mut starts = series.history().rev().map(|it| it.started_ms);
    let latest = starts.next();
    starts.nth(1) != latest
}

/// False if the counters show no trouble, whatever the config. Nearly every export ends here.
pub fn may_have_troubles(series: &Series) -> bool {
    let pipeline = series.pipeline();
    let is_silent = |(_, it): (&Key, Measured)| it.stream.silent_seconds >= STOPPED_SECONDS_MIN;

    recent_losses(series).next().is_some()
        || series.episodes().current.iter().any(Episode::is_recent)
        || !pipeline.queues().is_empty()
        || pipeline.has_absent_source()
        || pipeline.all_measured(Kind::Receiver).any(is_silent)
}

/// The worst first.
pub fn troubles(series: &Series, setup: Setup<'_>) -> Vec<Trouble> {
    let Some(latest) = series.latest() else {
        return vec![];
    };

    let mut all = losses(series, setup, latest.from_ms, latest.to_ms);
    all.extend(loops(setup.wiring, [latest.started_ms, latest.to_ms]));
    all.extend(refusals(series));
    all.extend(backlogs(series, setup, [latest.from_ms, latest.to_ms]));
    all.extend(stopped_sources(series, setup.wiring, latest.to_ms));

    // A loop causes other troubles. A backlog in memory is worse than one on disk.
    all.sort_by_key(|it| {
        let loops = it.problem == Problem::Loops;
        Reverse((it.state, loops, !it.is_on_disk, it.is_failing(), it.records))
    });
    all
}

fn recent_losses(series: &Series) -> impl Iterator<Item = &Loss> {
    let latest = series.latest().unwrap_or_default();
    series.account().losses().iter().filter(move |it| {
        // After a restart of Muster, the first export has all that a collector has ever lost, and does not say when.
        let is_undated = it.from_ms == latest.started_ms
            && it.seen_ms == it.to_ms
            && it.to_ms > it.from_ms + RECENT_MS;
        it.cause != Cause::Killed && it.to_ms + RECENT_MS > latest.to_ms && !is_undated
    })
}

/// `from_ms` and `to_ms` are those of the latest interval.
fn losses(series: &Series, setup: Setup<'_>, from_ms: u64, to_ms: u64) -> Vec<Trouble> {
    let mut all: Vec<Trouble> = Vec::new();
    for loss in recent_losses(series) {
        let is_persistent = |key: &Key| setup.running.persistent().any(|id| id == key.id);
        let exporter = |key: &Key| setup.wiring.signal(key.signal).exporters.get(&key.id);
        let has_fallback = loss
            .key
            .as_ref()
            .and_then(exporter)
            .is_some_and(|it| it.has_fallback);
        let problem = match loss.cause {
            Cause::Dropped if has_fallback => continue,
            Cause::Rejected => Problem::Rejected,
            // A persistent queue counts the requests that a stop has interrupted, but keeps them.
            Cause::Stopped(Before::Waiting | Before::Neither)
                if loss.key.as_ref().is_some_and(is_persistent) =>
            {
                continue;
            }
            _ => Problem::Dropped,
        };

        let same = all
            .iter()
            .position(|it| it.key == loss.key && it.problem == problem);
        let earlier = same.map(|at| all.swap_remove(at));
        let records = loss.records() as f64 + earlier.as_ref().map_or(0.0, |it| it.records as f64);
        let since_ms = earlier.map_or(loss.from_ms, |it| it.since_ms);
        all.push(Trouble {
            ended_ms_ago: if loss.to_ms > from_ms {
                0
            } else {
                to_ms - loss.to_ms
            },
            ..Trouble::new(problem, loss.key.as_ref(), records, [since_ms, loss.to_ms])
        });
    }
    all
}

fn loops(wiring: &Wiring, times: [u64; 2]) -> Vec<Trouble> {
    let mut all = Vec::new();
    for signal in Signal::ALL {
        let exporters = wiring.signal(signal).exporters.iter();
        for (id, _) in exporters.filter(|(_, it)| it.loops) {
            let key = Key {
                kind: Kind::Exporter,
                id: id.clone(),
                signal,
            };
            all.push(Trouble::new(Problem::Loops, Some(&key), 0.0, times));
        }
    }
    all
}

/// A sender can retry what was refused, so a moment of back pressure is no loss.
fn refusals(series: &Series) -> impl Iterator<Item = Trouble> {
    let lasting = series.episodes().current.iter().filter(|it| {
        it.fault == Fault::Refuses && it.is_recent() && it.lasted_seconds >= PERSISTS_SECONDS
    });
    lasting.map(|it| Trouble {
        ended_ms_ago: (it.quiet_seconds * 1000.0) as u64,
        ..Trouble::new(
            Problem::Refused,
            it.key.as_ref(),
            it.failed,
            [it.from_ms, it.to_ms],
        )
    })
}

fn backlogs(series: &Series, setup: Setup<'_>, latest: [u64; 2]) -> Vec<Trouble> {
    let waits = Vec::from_iter(series.episodes().open().filter(|it| it.fault.is_waiting()));
    let stalls = |it: &Episode| {
        let exporter = it
            .key
            .as_ref()
            .and_then(|key| setup.wiring.signal(key.signal).exporters.get(&key.id));
        let batching = exporter.map_or(0.0, |it| f64::from(it.hold_seconds));
        it.fault == Fault::Stalls && it.lasted_seconds >= PERSISTS_SECONDS + batching
    };

    let mut all = Vec::new();
    for (key, _) in series
        .pipeline()
        .all_measured(Kind::Exporter)
        .filter(|it| it.1.has_queued)
    {
        let queues = || {
            series
                .pipeline()
                .queues()
                .iter()
                .filter(|it| it.exporter == key.id)
        };
        let is_in_memory = queues().any(|it| setup.running.has_backlog(setup.written, it));
        let is_on_disk =
            !is_in_memory && queues().any(|it| setup.running.may_repeat(setup.written, it));

        let wait = waits.iter().find(|it| it.key.as_ref() == Some(key));
        let problem = match wait {
            Some(wait) if stalls(wait) => Problem::Stalled,
            _ if is_in_memory || is_on_disk => Problem::Queued,
            _ => continue,
        };
        let queued = series.queued_records().find(|it| it.0 == key);
        let times = wait.map_or(latest, |it| [it.from_ms, it.to_ms]);
        all.push(Trouble {
            is_on_disk,
            ..Trouble::new(
                problem,
                Some(key),
                queued.map_or(0.0, |it| it.1 as f64),
                times,
            )
        });
    }

    let unnamed = waits.iter().filter(|it| it.key.is_none() && stalls(it));
    all.extend(unnamed.map(|it| Trouble::new(Problem::Stalled, None, 0.0, [it.from_ms, it.to_ms])));
    all
}

fn stopped_sources(series: &Series, wiring: &Wiring, exported_ms: u64) -> Vec<Trouble> {
    let pipeline = series.pipeline();
    let mut all = Vec::new();
    for (key, Measured { stream, .. }) in pipeline.all_measured(Kind::Receiver) {
        let receiver = wiring.signal(key.signal).receivers.get(&key.id);
        if receiver.is_some_and(|it| it.is_shared) {
            continue;
        }
        let pause = stream.longest_pause_seconds + pipeline.interval_seconds;
        let pause = pause.max(receiver.map_or(0.0, |it| it.period_seconds));

        let was_steady = stream.observed_seconds >= STEADY_SECONDS_MIN.max(STEADY_PAUSES * pause);
        let is_overdue = stream.silent_seconds >= STOPPED_SECONDS_MIN.max(STOPPED_PAUSES * pause);
        let missing = stream.usual_rate * stream.silent_seconds;
        if was_steady && is_overdue && missing >= STOPPED_RECORDS_MIN {
            let since_ms = exported_ms.saturating_sub((stream.silent_seconds * 1000.0) as u64);
            all.push(Trouble::new(
                Problem::Silent,
                Some(key),
                missing.into(),
                [since_ms, exported_ms],
            ));
        }
    }
    all
}
