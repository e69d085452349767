//! The agents that have lately lost data or failed to send, kept apart so that no reader scans the fleet for them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use fleet::usage::account::Loss;
use fleet::usage::episodes::{Episode, Fault};
use fleet::usage::series::Series;
use proto::uid::Uid;

use super::Partition;
use crate::ledger::now_ms;

/// Records that a leader updates with new losses each second. Counters are cumulative, so in a fleet-wide outage an agent's
/// account lags, but misses nothing.
const STORED_PER_TICK: usize = 25;
/// How long an agent stays listed after its last trouble.
const KEPT_MS: u64 = 3_600_000;
/// Trouble after a longer pause than this counts as new.
const PAUSE_MS: u64 = 90_000;
/// All open rollouts share one reading of the routes for this long.
pub(super) const CACHED_MS: u64 = 1_000;

#[derive(Default)]
pub(super) struct Troubled {
    /// Each with the time of its last trouble.
    agents: BTreeMap<Uid, u64>,
    /// Those whose record may lack a loss. A follower keeps them for when it leads.
    unstored: BTreeSet<Uid>,
    /// The last of them that was taken, so that each gets its turn.
    last_taken: Option<Uid>,
}

/// Where some agents of one role send OTLP.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct TroubledRoute {
    /// `FAMILY/ROLE`, or empty for agents without a family.
    pub role: String,
    /// Empty if only the agents know them.
    pub hosts: Vec<String>,
    /// They send OTLP nowhere else.
    pub is_only: bool,
}

/// One agent's trouble on one route.
pub struct Sender {
    pub uid: Uid,
    /// When it was last offered a config, or 0.
    pub offered_ms: u64,
    /// The end of its latest interval.
    pub exported_ms: u64,
    /// Only those that go on.
    pub episodes: Vec<Episode>,
    pub losses: Vec<Loss>,
}

type Routes = BTreeMap<TroubledRoute, Vec<Sender>>;
/// With the time of reading.
pub(super) type Cache = (u64, Arc<Routes>);

impl Troubled {
    /// Call it after each export or logged rejection. `since_ms` is when the time that it covers began.
    ///
    /// Returns whether the agent has new trouble.
    pub fn note(&mut self, uid: Uid, series: &Series, since_ms: u64) -> bool {
        let new = series
            .account()
            .losses()
            .iter()
            .filter(|it| it.to_ms >= since_ms);
        if new.clone().next().is_some() {
            self.unstored.insert(uid);
        }
        let has_trouble =
            new.clone().any(Loss::is_counted) || series.episodes().open().next().is_some();
        has_trouble && (self.agents.insert(uid, now_ms())).is_none_or(|it| it + PAUSE_MS < now_ms())
    }

    /// An absent agent's record must state what it has left in its queues.
    pub fn note_absence(&mut self, uid: Uid, series: &Series) {
        if series.queued_records().next().is_some() {
            self.unstored.insert(uid);
        }
    }

    pub fn take_unstored(&mut self) -> Vec<Uid> {
        let from = self.last_taken.map_or(Bound::Unbounded, Bound::Excluded);
        let in_turn = self
            .unstored
            .range((from, Bound::Unbounded))
            .chain(&self.unstored);
        let taken = Vec::from_iter(
            in_turn
                .take(STORED_PER_TICK.min(self.unstored.len()))
                .copied(),
        );
        for uid in &taken {
            self.unstored.remove(uid);
        }
        self.last_taken = taken.last().copied();
        taken
    }

    pub fn sweep(&mut self, now_ms: u64, is_kept: impl Fn(&Uid) -> bool) {
        self.agents
            .retain(|uid, at_ms| now_ms < *at_ms + KEPT_MS && is_kept(uid));
        self.unstored.retain(is_kept);
    }
}

impl Partition {
    /// The agents that have or had trouble sending to what may be another collector. Hold no lock, since this can parse configs.
    pub fn troubled_routes(&self) -> Arc<Routes> {
        let mut cache = self.troubled_routes.lock();
        if now_ms().abs_diff(cache.0) >= CACHED_MS {
            let mut routes = Routes::new();
            let agents = Vec::from_iter(self.usages().troubled.agents.keys().copied());
            for (route, sender) in agents
                .into_iter()
                .filter_map(|uid| self.troubles_of(uid))
                .flatten()
            {
                routes.entry(route).or_default().push(sender);
            }
            *cache = (now_ms(), Arc::new(routes));
        }
        cache.1.clone()
    }

    fn troubles_of(&self, uid: Uid) -> Option<Vec<(TroubledRoute, Sender)>> {
        let running = self.configs(uid)?.running;
        let (role, offered_ms) = self.index.read().row(&uid).map(|row| {
            (
                row.owner()
                    .map(|(family, role)| format!("{family}/{role}"))
                    .unwrap_or_default(),
                row.delivery.as_ref().map_or(0, |it| it.offered_ms),
            )
        })?;
        let usages = self.usages();
        let series = usages.series(uid)?;
        let (is_current, exported_ms) =
            (series.current(now_ms()).is_some(), series.latest()?.to_ms);
        let troubles = running.ends.forwarding.iter().map(|(hosts, keys)| {
            let episodes = series.episodes().open().filter(|it| {
                is_current
                    && it.fault != Fault::Lags
                    && it.key.as_ref().is_some_and(|key| keys.contains(key))
            });
            let losses = series
                .account()
                .losses()
                .iter()
                .filter(|it| it.key.as_ref().is_some_and(|key| keys.contains(key)));
            let route = TroubledRoute {
                role: role.clone(),
                hosts: hosts.clone(),
                is_only: running.ends.forwarding.len() == 1,
            };
            (
                route,
                Sender {
                    uid,
                    offered_ms,
                    exported_ms,
                    episodes: episodes.cloned().collect(),
                    losses: losses.cloned().collect(),
                },
            )
        });
        Some(
            troubles
                .filter(|(_, it)| !it.episodes.is_empty() || !it.losses.is_empty())
                .collect(),
        )
    }
}
