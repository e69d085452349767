//! What a member's [episodes](crate::usage::episodes) mean for its wave.

use std::collections::BTreeMap;

use otelconfig::read::model::{self, Trait};

use super::{Agent, Baseline, ITEMS_MIN, Status, Symptom, Wave};
use crate::usage::Usage;
use crate::usage::components::{Key, Kind};
use crate::usage::episodes::{Episode, Fault, PERSISTS_SECONDS, RECENT_MS};

/// A component that was known to lose a share of its data may lose this many times as much, and this much more.
const SHARE_FACTOR: f64 = 1.5;
const SHARE_RISE: f64 = 0.02;

/// A member that loses more than this share, as it did before, verifies nothing.
const SHARE_UNVERIFIED: f64 = 0.1;

/// Losses come in bursts, and so does load. A known loss that has grown, and a queue that only grows, count after this long.
const LASTING_SECONDS: f64 = 150.0;

/// A queue counts as growing above twice its earlier peak plus this.
const QUEUE_NOISE: f64 = 0.005;

/// By component, the share of its data that did not pass before the update. It is 0 for one that had recovered.
///
/// The keys are stored, and only ever compared.
pub type KnownLosses = BTreeMap<String, f64>;

/// What an agent's episodes with the config that it is sampled for amount to.
#[derive(Default)]
pub(super) struct Assessment {
    /// The episode that keeps the member from passing, with the status that it causes.
    pub obstacle: Option<(Episode, Status)>,
    /// One has begun, and may yet turn out to be one.
    pub is_pending: bool,
    /// It loses much data, as it did before.
    pub was_losing: bool,
}

pub fn known_losses(episodes: &[Episode]) -> KnownLosses {
    let share = |it: &Episode| match it.fault.is_waiting() {
        true if !it.is_open => 0.0,
        false if !it.is_open && !it.is_recent() => 0.0,
        _ => it.share(),
    };
    episodes.iter().map(|it| (key(it), share(it))).collect()
}

/// A wait for the backend has its own key, because it does not excuse data that the backend rejects after the update.
fn key(episode: &Episode) -> String {
    let suffix = if episode.fault.is_waiting() {
        " waits"
    } else {
        ""
    };
    format!("{}{suffix}", episode.component())
}

/// What most sampled agents were losing. It stands in for the past of an agent without a baseline, such as a new pod.
pub(super) fn commonly_known(wave: &Wave) -> KnownLosses {
    let all = wave.members.iter().chain(&wave.control);
    let measured = all.filter(|it| it.baseline.is_some());
    let mut seen: BTreeMap<&String, (usize, f64)> = BTreeMap::new();
    for (component, share) in measured.clone().flat_map(|it| &it.known_losses) {
        let (agents, most) = seen.entry(component).or_default();
        (*agents, *most) = (*agents + 1, most.max(*share));
    }
    let measured = measured.count();
    let common = seen.into_iter().filter(|(_, it)| it.0 * 2 > measured);
    common.map(|(name, it)| (name.clone(), it.1)).collect()
}

impl Agent {
    /// The share that this episode's component lost before the update, if it had such trouble.
    fn known_share(&self, episode: &Episode, known: &KnownLosses) -> Option<f64> {
        let own = known.get(&key(episode));
        let of_drops = || known.get(&episode.component().to_string());
        // The log does not say which process had an earlier wait, so only the opening of the wave tells.
        let logged = || {
            let id = &episode.key.as_ref()?.id;
            self.known_losses
                .get(&key(episode))
                .filter(|_| model::Kind::Exporter.has(id, Trait::HandsOver))
        };
        own.or_else(of_drops)
            .or_else(logged)
            .or_else(|| self.wait_before_rename(episode, known))
            .copied()
    }

    /// A new exporter inherits an outage from one of its signal that the update has removed.
    fn wait_before_rename<'k>(&self, episode: &Episode, known: &'k KnownLosses) -> Option<&'k f64> {
        let Key { id, signal, .. } = episode.key.as_ref()?;
        if !episode.fault.is_waiting() || self.exporters.contains(id) {
            return None;
        }

        let destinations = self
            .balance
            .as_ref()?
            .signals
            .iter()
            .flat_map(|it| &it.destinations);
        let current = Vec::from_iter(destinations.flat_map(|it| &it.exporters));
        self.exporters
            .iter()
            .filter(|id| !current.contains(id))
            .find_map(|id| {
                let renamed = Key {
                    kind: Kind::Exporter,
                    id: id.clone(),
                    signal: *signal,
                };
                known.get(&key(&Episode {
                    key: Some(renamed),
                    ..episode.clone()
                }))
            })
    }

    /// Whether its queue is beyond what its own past and its load explain.
    fn is_falling_behind(&self, usage: &[Usage]) -> bool {
        let (Some(baseline), Some(latest)) = (self.baseline, usage.last()) else {
            return false;
        };
        let is_burst = usage
            .iter()
            .rev()
            .take(3)
            .any(|it| it.accepted + it.refused > 2.0 * baseline.mean.accepted);
        !is_burst && latest.queue_fill > 2.0 * baseline.mean.queue_fill + QUEUE_NOISE
    }

    /// An exporter that sends more than before the update is short of capacity, and has not been slowed down.
    fn sends_more(&self, episode: &Episode) -> bool {
        let Some((before, key)) = self.balance_before.as_ref().zip(episode.key.as_ref()) else {
            return false;
        };

        let seconds = episode.to_ms.saturating_sub(episode.from_ms) as f64 / 1000.0;
        let signal = before.signal(key.signal);
        let mut destinations = signal.iter().flat_map(|it| &it.destinations);
        destinations.any(|it| {
            it.exporters.contains(&key.id)
                && episode.passed > f64::from(it.traffic.rate.mean) * seconds
        })
    }

    /// The status that a new episode causes. `had_trouble`: its component lost less before, but not nothing.
    fn judge_episode(
        &self,
        episode: &Episode,
        usage: &[Usage],
        had_trouble: bool,
    ) -> Option<Status> {
        let symptom = Symptom::of(episode);
        let has_lasted = |seconds: f64| episode.lasted_seconds >= seconds;
        let is_fresh = episode.is_open && episode.quiet_seconds < PERSISTS_SECONDS;

        match episode.fault {
            Fault::Drops | Fault::Refuses if had_trouble && !has_lasted(LASTING_SECONDS) => {
                is_fresh.then_some(Status::Collecting)
            }
            Fault::Drops | Fault::Refuses if episode.is_recent() && is_confirmed(episode) => {
                Some(Status::Failed(symptom))
            }
            Fault::Drops if !episode.has_worked => Some(Status::Held(symptom)),
            Fault::Drops | Fault::Refuses => is_fresh.then_some(Status::Collecting),

            _ if !episode.is_open => None,
            Fault::Lags if !self.is_falling_behind(usage) => None,
            Fault::Lags if has_lasted(LASTING_SECONDS) && !self.sends_more(episode) => {
                Some(Status::Failed(symptom))
            }
            Fault::Lags => Some(Status::Collecting),

            // An exporter that has worked with this config is probably waiting for its backend. A rollback would drop its queue.
            Fault::Stalls | Fault::Overflows => Some(
                match has_lasted(PERSISTS_SECONDS + self.hold_seconds(episode)) {
                    true if episode.has_worked => Status::Held(symptom),
                    true => Status::Failed(symptom),
                    false => Status::Collecting,
                },
            ),
        }
    }

    /// A queue that forms batches holds its records without a fault.
    fn hold_seconds(&self, episode: &Episode) -> f64 {
        let balance = self.balance.as_ref().zip(episode.signal());
        let balance = balance.and_then(|(balance, signal)| balance.signal(signal));
        balance.map_or(0.0, |it| it.queue_hold_seconds.floor().into())
    }
}

/// A receiver refuses records while a queue of their signal is full. That is part of the exporter's backlog, and is judged
/// with it.
fn is_back_pressure(episode: &Episode, all: &[Episode]) -> bool {
    let explains = |full: &Episode| {
        full.fault.is_waiting()
            && full.failed > 0.0
            && full.signal() == episode.signal()
            && full.from_ms <= episode.seen_ms
            && episode.to_ms <= full.to_ms
    };
    episode.fault == Fault::Refuses && all.iter().any(explains)
}

/// Each dropped record is lost, whereas a sender can retry one that was refused.
fn is_confirmed(episode: &Episode) -> bool {
    let has_lasted = |seconds: f64| episode.lasted_seconds >= seconds;
    match episode.fault {
        Fault::Refuses => {
            has_lasted(PERSISTS_SECONDS) && episode.share() >= SHARE_RISE
                || has_lasted(LASTING_SECONDS)
        }
        _ => has_lasted(PERSISTS_SECONDS) || episode.failed >= f64::from(ITEMS_MIN),
    }
}

impl Assessment {
    /// `usage` is the agent's intervals with that config.
    pub fn of(agent: &Agent, usage: &[Usage], common: &KnownLosses) -> Assessment {
        let episodes = &agent.episodes;
        let follows_baseline = |it: Baseline| episodes.previous_started_ms == it.started_ms;
        let has_seen_restart = agent.baseline.is_some_and(follows_baseline);
        // An offer can wait for minutes, so how the old process ended says more than what it did when the wave opened.
        let known = match agent.baseline {
            Some(_) if has_seen_restart => &known_losses(&episodes.previous),
            Some(_) => &agent.known_losses,
            None => common,
        };

        let mut assessment = Assessment::default();
        let since_ms = usage.first().map_or(u64::MAX, |it| {
            it.from_ms.min(it.started_ms.max(agent.applied_ms()))
        });
        let recent = episodes.current.iter().filter(|it| it.to_ms > since_ms);
        for episode in recent.filter(|it| !is_back_pressure(it, &episodes.current)) {
            // An outage that the new process has got over counts like one that ended before the update. A node that missed
            // the start of that process cannot tell.
            let mut before = agent.known_share(episode, known);
            let is_late = episode.from_ms >= episodes.started_ms + RECENT_MS;
            if has_seen_restart && episode.has_worked && is_late {
                before = before.and(Some(0.0));
            }

            let is_known =
                before.is_some_and(|it| episode.share() <= SHARE_FACTOR * it + SHARE_RISE);
            if is_known && (episode.fault != Fault::Lags || before > Some(0.0)) {
                assessment.was_losing |= episode.share() > SHARE_UNVERIFIED
                    && (episode.is_open || !episode.fault.is_waiting());
                continue;
            }

            match agent.judge_episode(episode, usage, before.is_some()) {
                None => {}
                Some(Status::Collecting) => assessment.is_pending = true,
                Some(status) => {
                    let has_failed = matches!(assessment.obstacle, Some((_, Status::Failed(_))));
                    if !has_failed {
                        assessment.obstacle = Some((episode.clone(), status));
                    }
                }
            }
        }
        assessment
    }
}

/// Whether an agent of the control group has had the same kind of trouble at the same time. `None` if it cannot tell.
pub(super) fn shares(peer: &Agent, episode: &Episode) -> Option<bool> {
    let is_alike = |own: &Episode| {
        let overlap_ms = own.to_ms.saturating_sub(own.from_ms.max(episode.from_ms));
        let is_same_kind = own.fault.is_waiting() == episode.fault.is_waiting()
            && (own.fault == Fault::Refuses) == (episode.fault == Fault::Refuses);
        // Its intervals end at other times than the member's, so it may be one behind or have recovered first.
        let is_as_bad = match episode.fault.is_waiting() {
            true => overlap_ms as f64 >= episode.lasted_seconds * 1000.0 / 2.0 || own.persists(),
            false => own.share() * 4.0 >= episode.share(),
        };
        // An exporter that was broken all along does not explain another.
        let was_known = own.key != episode.key && peer.known_losses.get(&key(own)) > Some(&0.0);
        overlap_ms > 0 && is_same_kind && is_as_bad && !was_known
    };
    if peer.episodes.current.iter().any(is_alike) {
        return Some(true);
    }

    let meanwhile = peer
        .current()
        .iter()
        .filter(|it| it.to_ms > episode.from_ms);
    let has_moved_data = meanwhile.map(super::items).sum::<f64>() > 0.0;
    let has_signal = match peer.balance.as_ref().zip(episode.signal()) {
        Some((balance, signal)) => balance.signal(signal).is_some_and(|it| {
            let elapsed_seconds = episode.to_ms.saturating_sub(episode.from_ms) as f32 / 1000.0;
            let sources = it.sources.iter().map(|it| &it.traffic);
            let mut all = sources.chain(it.destinations.iter().map(|it| &it.traffic));
            all.any(|it| it.records > 0.0 && it.silent_seconds < elapsed_seconds)
        }),
        None => true,
    };
    (has_moved_data && has_signal).then_some(false)
}
