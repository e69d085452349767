//! A partition's unreplicated knowledge of its agents: last-seen times, sequence numbers and pending full-state requests.

mod budget;
mod full_state;
mod grace;
mod overload;
mod suspects;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::edge::Presence;
use proto::sequence::Digest;
use proto::uid::Uid;

use self::budget::Budgets;
use self::full_state::FullStateLimiter;
use self::grace::Grace;
use self::overload::Overload;
use self::suspects::Suspects;
use crate::repack::Repack;
use crate::rising::Rising;

pub use self::full_state::FULL_ASKS_PER_S;

/// Two backward jumps of the sequence number within this many intervals mean that two agents share a uid.
const DUPLICATE_INTERVALS: u64 = 10;

/// An agent's session.
#[derive(Clone, Copy, Debug)]
struct Live {
    number: u64,
    digest: Digest,
    /// Monotonic.
    seen_ms: u64,
    /// When it last checked in after a [long gap](fleet::churn::is_long_gap); 0 if it never has.
    returned_ms: u64,
    connection: u64,
    /// Index of the gateway that served it last.
    gateway: u32,
    /// The connection is not known to have ended.
    open: bool,
    /// The end was reported separately, and may have overtaken presence for the connection's last messages.
    ended: bool,
}

/// One message, and the connection on which it arrived.
struct Observation {
    number: u64,
    digest: Digest,
    connection: u64,
    open: bool,
    gateway: u32,
    /// An earlier message is missing, and full state has not been requested yet.
    lost: bool,
}

/// What a gateway's presence entry shows about an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    NewMessage {
        /// Its WebSocket has closed since. Presence for a message can arrive after the disconnect.
        closed: bool,
    },
    /// No new message, but the connection is open.
    StillConnected,
}

/// How long presence from two gateways may be delayed, and so arrive out of order.
const DELAY_MAX_MS: u64 = 5_000;

/// Delayed presence is at most this many messages behind. A larger difference means that the client restarted.
const DELAYED_MESSAGES_MAX: u64 = 10;

/// Ages and clocks are rounded to milliseconds, so the later of two messages can seem older by this much.
const ROUNDED_MS: u64 = 2;

/// A session without a record is dropped after this much silence.
const ORPHAN_TTL_MS: u64 = 3_600_000;

/// Timing of liveness.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// Expected time between two messages of an agent.
    pub interval_ms: u64,
    /// Silence after which an agent is lost.
    pub lost_after_ms: u64,
}

/// Presence of one partition. It has no clock and does no I/O.
pub struct Core {
    timing: Timing,
    /// Ordered, so that it can be merged with a sorted list in one pass.
    live: BTreeMap<Uid, Live>,
    repack: Repack,
    /// When full state was requested, until it arrives. Few agents have this or the next, so [`Live`] does not hold them.
    full_asked_ms: BTreeMap<Uid, u64>,
    /// How often the sequence number went back on another connection, and when it first did.
    jumps_back: BTreeMap<Uid, (u8, u64)>,
    budgets: Budgets,
    full_asks: FullStateLimiter,
    led_from_ms: u64,
    grace: Grace,
    overload: Overload,
    suspects: Suspects,
}

impl Core {
    /// No agent is lost until a full timeout after `now_ms`.
    pub fn new(timing: Timing, now_ms: u64) -> Self {
        Core {
            timing,
            live: BTreeMap::new(),
            repack: Repack::default(),
            full_asked_ms: BTreeMap::new(),
            jumps_back: BTreeMap::new(),
            budgets: Budgets::default(),
            full_asks: FullStateLimiter::default(),
            led_from_ms: now_ms,
            grace: Grace::from(now_ms),
            overload: Overload::default(),
            suspects: Suspects::default(),
        }
    }

    /// Call on becoming leader. Sessions are kept, but every agent gets a full timeout, since this node may have been cut
    /// off until now.
    pub fn begin(&mut self, now_ms: u64) {
        self.led_from_ms = now_ms;
        self.grace.begin(now_ms);
        self.suspects = Suspects::default();
    }

    /// Ignores silence before `until_ms`. Until then this node may miss messages: it lacks quorum, or the previous leader
    /// may still be responding.
    pub fn extend_grace(&mut self, until_ms: u64) {
        self.grace.begin(until_ms);
    }

    /// Call at each scan, with the time of the previous one. If the node stalled in between, every agent gets a full
    /// timeout.
    pub fn note_scan(&mut self, before_ms: u64, now_ms: u64) {
        self.grace
            .note_scan(before_ms, now_ms, self.timing.lost_after_ms);
    }

    /// Agents of a disconnected gateway do not time out. On reconnecting it sends all its sessions with their ages, so
    /// they need only a short grace period then.
    pub fn set_gateway_connected(&mut self, gateway: &str, connected: bool, now_ms: u64) {
        let gateway = self.gateway(gateway);
        self.grace
            .set_connected(gateway, connected, now_ms, self.timing.lost_after_ms);
    }

    /// The gateway that holds the agent's session, if it is another one.
    pub fn holder(&self, uid: Uid, gateway: &str) -> Option<Arc<str>> {
        let live = self.live.get(&uid)?;
        let holder = self.grace.name(live.gateway)?;
        (!holder.is_empty() && &**holder != gateway).then(|| holder.clone())
    }

    /// Records messages that a gateway answered from memory. Returns an update for each entry that is not stale. `leads`:
    /// this node is the leader, and so has itself handled every message that changed something.
    pub fn record_presence(
        &mut self,
        gateway: &str,
        batch: &[Presence],
        leads: bool,
        now_ms: u64,
    ) -> Vec<(Uid, Update)> {
        let gateway = self.gateway(gateway);
        let led_from_ms = self.led_from_ms;
        let mut uids = Vec::with_capacity(batch.len());
        for presence in batch {
            let Ok(uid) = Uid::from_wire(&presence.instance_uid) else {
                continue;
            };
            let digest = presence.digest.as_ref().try_into().unwrap_or_default();
            let seen_ms = now_ms.saturating_sub(presence.age_ms.into());
            // Presence from the agent's previous gateway may be delayed, and its age does not include that delay. A nearby
            // number is stale unless it is higher. A distant one is from the other side of a restart, and a leader would
            // have handled a newer restart itself. After `DELAY_MAX_MS`, any presence is believed.
            let elsewhere = |live: &&Live| {
                let is_nearby = live.number.abs_diff(presence.number) <= DELAYED_MESSAGES_MAX;
                // A return to the first number counts as a restart too. Keeping the old number could hide a lost message.
                let starts_over = presence.number <= 1 && presence.number < live.number;
                let is_stale = match is_nearby && !starts_over {
                    true => presence.number <= live.number,
                    false => leads && live.seen_ms >= led_from_ms,
                };
                live.gateway != gateway && seen_ms < live.seen_ms + DELAY_MAX_MS && is_stale
            };
            if let Some(live) = self.live.get(&uid).filter(elsewhere).copied() {
                // The same message was retried through another gateway, which still shows that the agent is alive.
                if (live.number, live.digest) == (presence.number, digest)
                    && let Some(live) = self.live.get_mut(&uid)
                {
                    live.seen_ms = live.seen_ms.max(seen_ms);
                }
                continue;
            }
            let observation = Observation {
                number: presence.number,
                digest,
                connection: presence.connection,
                open: !presence.closed,
                gateway,
                lost: presence.lost,
            };
            uids.extend(
                self.note(uid, observation, seen_ms)
                    .map(|update| (uid, update)),
            );
        }
        uids
    }

    /// Records a message that this leader evaluated. `by` is its gateway and connection.
    pub fn handled(&mut self, uid: Uid, number: u64, digest: Digest, by: (&str, u64), now_ms: u64) {
        let observation = Observation {
            number,
            digest,
            connection: by.1,
            open: true,
            gateway: self.gateway(by.0),
            lost: self.has_gap(uid),
        };
        self.note(uid, observation, now_ms);
    }

    /// Records that a response requests full state.
    pub fn asked_full(&mut self, uid: Uid, now_ms: u64) {
        if self.live.contains_key(&uid) {
            self.full_asked_ms.insert(uid, now_ms);
        }
    }

    /// `None` if the observation is stale, or repeats a known message of a closed connection. Gateways send presence for
    /// every message, including a disconnect that was already handled.
    fn note(&mut self, uid: Uid, observation: Observation, seen_ms: u64) -> Option<Update> {
        let Observation {
            number,
            digest,
            connection,
            open,
            gateway,
            lost,
        } = observation;
        self.repack.if_grown(&mut self.live);
        let before = self.last(uid);
        let live = self.live.entry(uid).or_insert(Live {
            number,
            digest,
            seen_ms,
            returned_ms: 0,
            connection,
            gateway,
            open,
            ended: false,
        });
        let is_known = before == Some((number, digest));
        let same_connection = (live.gateway, live.connection) == (gateway, connection);
        let latest =
            seen_ms >= live.seen_ms || number > live.number && seen_ms + ROUNDED_MS >= live.seen_ms;
        if latest {
            let seen_ms = seen_ms.max(live.seen_ms);
            if fleet::churn::is_long_gap(seen_ms - live.seen_ms, self.timing.lost_after_ms) {
                live.returned_ms = seen_ms;
            }
            (live.number, live.digest, live.seen_ms) = (number, digest, seen_ms);
            (live.connection, live.gateway) = (connection, gateway);
            // Followers track this too, since they may lead next.
            self.full_asks.postpone(uid, lost);
        }
        // A repeated entry may seem older, but its connection state is still the newer one.
        if !(latest || is_known && same_connection) {
            return None;
        }
        live.ended &= same_connection;
        live.open = open && !live.ended;
        match is_known {
            true => live.open.then_some(Update::StillConnected),
            false => Some(Update::NewMessage { closed: !open }),
        }
    }

    /// Whether this message shows that two agents share a uid. That takes two backward jumps of the sequence number
    /// within [`DUPLICATE_INTERVALS`], each on another connection and without a fresh start.
    pub fn detect_duplicate(
        &mut self,
        uid: Uid,
        number: u64,
        connection: u64,
        fresh: bool,
        now_ms: u64,
    ) -> bool {
        let window = DUPLICATE_INTERVALS * self.timing.interval_ms;
        let Some(live) = self.live.get(&uid) else {
            return false;
        };
        if fresh || connection == live.connection || number >= live.number {
            return false;
        }
        let (jumps, since_ms) = self.jumps_back.entry(uid).or_default();
        if now_ms.saturating_sub(*since_ms) > window {
            (*jumps, *since_ms) = (0, now_ms);
        }
        *jumps = jumps.saturating_add(1);
        *jumps >= 2
    }

    /// The last known sequence number and digest.
    pub fn last(&self, uid: Uid) -> Option<(u64, Digest)> {
        self.live.get(&uid).map(|live| (live.number, live.digest))
    }

    /// A connection has ended, cleanly or not.
    pub fn closed(&mut self, uid: Uid, connection: u64) {
        if let Some(live) = self
            .live
            .get_mut(&uid)
            .filter(|live| live.connection == connection)
        {
            (live.open, live.ended) = (false, true);
        }
    }

    /// Interns a gateway's name. Each process has a new name, so the slots of gone gateways that no session uses are
    /// reused.
    fn gateway(&mut self, name: &str) -> u32 {
        let known = self.grace.index_of(name);
        known.unwrap_or_else(|| {
            let in_use: BTreeSet<u32> = self.live.values().map(|live| live.gateway).collect();
            self.grace.add(name, |gateway| in_use.contains(&gateway))
        })
    }

    /// Closes the gateway's connections. Its agents get a full timeout to connect elsewhere.
    pub fn gateway_gone(&mut self, gateway: &str, now_ms: u64) {
        let gateway = self.gateway(gateway);
        self.grace.mark_gone(gateway, now_ms);
        for live in self
            .live
            .values_mut()
            .filter(|live| live.gateway == gateway)
        {
            live.open = false;
        }
    }

    /// Whether the agent's latest connection is open. That is the only sign of life of an agent without heartbeats.
    pub fn is_open(&self, uid: Uid) -> bool {
        self.live.get(&uid).is_some_and(|live| live.open)
    }

    /// The agent's latest connection.
    pub fn connection(&self, uid: Uid) -> Option<u64> {
        self.live.get(&uid).map(|live| live.connection)
    }

    /// Time since full state was requested, if the request is still open.
    pub fn full_asked_ms_ago(&self, uid: Uid, now_ms: u64) -> Option<u64> {
        Some(now_ms.saturating_sub(*self.full_asked_ms.get(&uid)?))
    }

    /// Time since the agent was last seen or, if it never was, since this node became leader.
    pub fn age_ms(&self, uid: Uid, now_ms: u64) -> u64 {
        let seen = self.live.get(&uid).map(|live| live.seen_ms);
        now_ms.saturating_sub(seen.unwrap_or(self.led_from_ms))
    }

    /// For each of these uids, in ascending order: when it was last seen and whether its connection is open. An unknown
    /// agent counts as seen when this node became leader.
    pub fn last_seen_at(&self, uids: &[Uid]) -> Vec<(u64, bool)> {
        let mut live = Rising::of(&self.live);
        let last_seen = |uid: &Uid| match live.find(uid) {
            Some(live) => (live.seen_ms, live.open),
            None => (self.led_from_ms, false),
        };
        uids.iter().map(last_seen).collect()
    }

    /// For each of these uids, in ascending order: when it last checked in after a long gap.
    pub fn returned_at(&self, uids: &[Uid]) -> Vec<Option<u64>> {
        let mut live = Rising::of(&self.live);
        let returned = |uid: &Uid| Some(live.find(uid)?.returned_ms).filter(|at| *at > 0);
        uids.iter().map(returned).collect()
    }

    /// Whether the agent has timed out. Time in which it could not have been seen does not count.
    pub fn is_lost(&self, uid: Uid, now_ms: u64) -> bool {
        self.has_timed_out(self.live.get(&uid), now_ms)
    }

    /// The lost ones among these agents, in ascending order. The flag says whether an open connection excuses silence.
    pub fn lost_among(&self, agents: Vec<(Uid, bool)>, now_ms: u64) -> Vec<Uid> {
        let mut all = Rising::of(&self.live);
        let lost = agents.into_iter().filter(|(uid, quiet)| {
            let live = all.find(uid);
            self.has_timed_out(live, now_ms) && !(*quiet && live.is_some_and(|live| live.open))
        });
        lost.map(|(uid, _)| uid).collect()
    }

    fn has_timed_out(&self, live: Option<&Live>, now_ms: u64) -> bool {
        let since_ms = self.grace.since_ms(live.map(|live| live.gateway));
        let seen_ms = live.map_or(0, |live| live.seen_ms);
        since_ms.is_some_and(|since| {
            let lost_after_ms = self.timing.lost_after_ms;
            self.overload
                .has_timed_out(seen_ms.max(since), lost_after_ms, now_ms)
        })
    }

    /// Whether the write budget allows a change that can wait. A dropped change is recovered from full state later.
    pub fn may_write(&mut self, uid: Uid, now_ms: u64) -> bool {
        self.budgets.may_write(uid, now_ms)
    }

    /// Charges a committed change to the write budget.
    pub fn wrote(&mut self, uid: Uid) {
        self.budgets.wrote(uid);
    }

    /// Returns and resets the number of dropped changes once the budget has recovered. The caller must request full
    /// state.
    pub fn take_skipped(&mut self, uid: Uid, now_ms: u64) -> Option<u64> {
        self.budgets.take_skipped(uid, now_ms)
    }

    /// Whether a gap or dropped changes still need a full-state request. If so, the gateway must forward the next
    /// message.
    pub fn needs_full_state(&self, uid: Uid) -> bool {
        self.budgets.has_skipped(uid) || self.has_gap(uid)
    }

    /// Whether a message is missing and full state has not been requested yet.
    pub fn has_gap(&self, uid: Uid) -> bool {
        self.full_asks.is_postponed(uid)
    }

    /// Takes one request from the rate limit, if one is left.
    pub fn may_ask_full(&mut self, now_ms: u64) -> bool {
        self.full_asks.may_ask(now_ms)
    }

    /// Sets whether a full-state request for the agent waits for the rate limit.
    pub fn postpone_full(&mut self, uid: Uid, postponed: bool) {
        self.full_asks.postpone(uid, postponed);
    }

    /// Closes the open full-state request, so that a later gap can cause a new one at once.
    pub fn close_full_request(&mut self, uid: Uid) {
        self.full_asked_ms.remove(&uid);
    }

    /// Agents that are still to be asked for full state.
    pub fn full_asks_postponed(&self) -> usize {
        self.full_asks.postponed()
    }

    /// Drops the write budgets that are full again.
    pub fn prune_budgets(&mut self, now_ms: u64) {
        self.budgets.prune_budgets(now_ms);
    }

    /// The uid, sequence number, digest and age of each session, to be saved on a clean shutdown.
    pub fn sessions(&self, now_ms: u64) -> impl Iterator<Item = (Uid, u64, Digest, u64)> {
        self.live.iter().map(move |(uid, live)| {
            (
                *uid,
                live.number,
                live.digest,
                now_ms.saturating_sub(live.seen_ms),
            )
        })
    }

    /// Drops the sessions of agents whose records another node has deleted. Recent ones stay, since a new agent may have
    /// no record yet.
    pub fn forget_gone(&mut self, has_record: impl Fn(Uid) -> bool, now_ms: u64) {
        let is_gone = |uid: Uid, live: &Live| {
            now_ms.saturating_sub(live.seen_ms) >= ORPHAN_TTL_MS && !has_record(uid)
        };
        let gone = self.live.iter().filter(|(uid, live)| is_gone(**uid, live));
        for uid in gone.map(|(uid, _)| *uid).collect::<Vec<_>>() {
            self.forget(uid);
        }
    }

    /// Call when the agent's record is deleted.
    pub fn forget(&mut self, uid: Uid) {
        self.live.remove(&uid);
        self.full_asked_ms.remove(&uid);
        self.jumps_back.remove(&uid);
        self.budgets.forget(uid);
        self.full_asks.postpone(uid, false);
    }
}

#[cfg(test)]
mod tests;
