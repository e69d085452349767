//! What a partition leader knows of its agents that is never replicated: who is there, where each conversation stands,
//! who has something pending. `step`-like: every method takes the time and returns what is to be done.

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
use self::full_state::FullAsks;
use self::grace::Grace;
use self::overload::Overload;
use self::suspects::Suspects;
use crate::repack::Repack;
use crate::rising::Rising;

pub use self::full_state::FULL_ASKS_PER_S;

/// Two backward jumps within so many intervals tell that two agents use one uid.
const DUPLICATE_INTERVALS: u64 = 10;

/// An agent as heard.
#[derive(Clone, Copy, Debug)]
struct Live {
    number: u64,
    digest: Digest,
    /// Monotonic.
    seen_ms: u64,
    /// When it last checked in after a [long gap](fleet::churn::is_long_gap); 0 if it never has.
    returned_ms: u64,
    connection: u64,
    /// That served it last.
    gateway: u32,
    /// The connection has not been told to have ended.
    open: bool,
    /// Its end was told by itself, and may have overtaken what was said of its last messages.
    ended: bool,
}

/// What was said, and where it came in.
struct Said {
    number: u64,
    digest: Digest,
    connection: u64,
    open: bool,
    gateway: u32,
    /// It has lost a message, and is still to be asked for full state.
    lost: bool,
}

/// What a gateway's word of an agent comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// It has said something that was not known.
    Spoke {
        /// Its connection has ended since, if it was a WebSocket: what was said before a goodbye may arrive after it.
        closed: bool,
    },
    /// It has not, and its WebSocket stands.
    Stands,
}

/// What two gateways say of one agent may be under way for so long, and come in the wrong order.
const UNDER_WAY_MS: u64 = 5_000;

/// What is late by that is not so many messages behind: a client of a lower number has begun anew.
const UNDER_WAY_MAX: u64 = 10;

/// Ages and clocks are whole milliseconds: of two messages in a moment the later one may seem to be older by so much.
const ROUNDED_MS: u64 = 2;

/// Nothing of a conversation is under way after so long.
const SILENT_MS: u64 = 3_600_000;

/// Timing of liveness.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// Expected time between two messages of an agent.
    pub interval_ms: u64,
    /// Silent for so long: lost.
    pub lost_after_ms: u64,
}

/// Sans-I/O: no clock, no channel.
pub struct Core {
    timing: Timing,
    /// In order, so that all of it can be held against a list in one walk.
    live: BTreeMap<Uid, Live>,
    repack: Repack,
    /// When full state was requested, until it arrives. Few agents have this or the next, so [`Live`] does not hold them.
    full_asked_ms: BTreeMap<Uid, u64>,
    /// How often the sequence number went back on another connection, and when it first did.
    jumps_back: BTreeMap<Uid, (u8, u64)>,
    budgets: Budgets,
    full_asks: FullAsks,
    led_from_ms: u64,
    grace: Grace,
    overload: Overload,
    suspects: Suspects,
}

// === impl Core ===

impl Core {
    /// A leader that has just begun at `now_ms`: nobody is lost before a whole grace period.
    pub fn new(timing: Timing, now_ms: u64) -> Self {
        Core {
            timing,
            live: BTreeMap::new(),
            repack: Repack::default(),
            full_asked_ms: BTreeMap::new(),
            jumps_back: BTreeMap::new(),
            budgets: Budgets::default(),
            full_asks: FullAsks::default(),
            led_from_ms: now_ms,
            grace: Grace::from(now_ms),
            overload: Overload::default(),
            suspects: Suspects::default(),
        }
    }

    /// Begins to lead: everybody has a whole grace period to be heard, also who is known, since this node may have been
    /// cut off until now. Where conversations stand holds.
    pub fn begin(&mut self, now_ms: u64) {
        self.led_from_ms = now_ms;
        self.grace.begin(now_ms);
        self.suspects = Suspects::default();
    }

    /// Until then agents may speak without this node hearing of it: it leads without a majority and answers nobody, or the
    /// leader before it may still answer them. Silence counts from then on.
    pub fn may_miss(&mut self, until_ms: u64) {
        self.grace.begin(until_ms);
    }

    /// Looks for who is lost, after it has done so before. This node may have stood still in between and heard nobody:
    /// then everybody has a grace period.
    pub fn looks(&mut self, before_ms: u64, now_ms: u64) {
        self.grace
            .looks(before_ms, now_ms, self.timing.lost_after_ms);
    }

    /// A gateway can be heard from now on, or cannot be for now. When it is back it says at once where its conversations
    /// stand and how old each is, so that little more time is needed then.
    pub fn gateway_is_here(&mut self, gateway: &str, here: bool, now_ms: u64) {
        let gateway = self.gateway(gateway);
        self.grace
            .is_here(gateway, here, now_ms, self.timing.lost_after_ms);
    }

    /// The gateway that holds the agent's session, if it is another one.
    pub fn holder(&self, uid: Uid, gateway: &str) -> Option<Arc<str>> {
        let live = self.live.get(&uid)?;
        let holder = self.grace.name(live.gateway)?;
        (!holder.is_empty() && &**holder != gateway).then(|| holder.clone())
    }

    /// Agents spoke without saying anything new. Answers for those of whom nothing later is known. `leads`: this node does,
    /// and has handled itself whatever was new since.
    pub fn heard(
        &mut self,
        gateway: &str,
        batch: &[Presence],
        leads: bool,
        now_ms: u64,
    ) -> Vec<(Uid, News)> {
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
            // have handled a newer restart itself. After `UNDER_WAY_MS`, any presence is believed.
            let elsewhere = |live: &&Live| {
                let is_stale = match live.number.abs_diff(presence.number) <= UNDER_WAY_MAX {
                    true => presence.number <= live.number,
                    false => leads && live.seen_ms >= led_from_ms,
                };
                live.gateway != gateway && seen_ms < live.seen_ms + UNDER_WAY_MS && is_stale
            };
            if let Some(live) = self.live.get(&uid).filter(elsewhere).copied() {
                // The same message, repeated elsewhere: whoever serves the agent, it was there.
                if (live.number, live.digest) == (presence.number, digest)
                    && let Some(live) = self.live.get_mut(&uid)
                {
                    live.seen_ms = live.seen_ms.max(seen_ms);
                }
                continue;
            }
            let said = Said {
                number: presence.number,
                digest,
                connection: presence.connection,
                open: !presence.closed,
                gateway,
                lost: presence.lost,
            };
            uids.extend(self.note(uid, said, seen_ms).map(|news| (uid, news)));
        }
        uids
    }

    /// A message with something new was handled, by this gateway and connection.
    pub fn handled(&mut self, uid: Uid, number: u64, digest: Digest, by: (&str, u64), now_ms: u64) {
        let said = Said {
            number,
            digest,
            connection: by.1,
            open: true,
            gateway: self.gateway(by.0),
            lost: self.has_lost(uid),
        };
        self.note(uid, said, now_ms);
    }

    /// It is asked for full state in this answer.
    pub fn asked_full(&mut self, uid: Uid, now_ms: u64) {
        if self.live.contains_key(&uid) {
            self.full_asked_ms.insert(uid, now_ms);
        }
    }

    /// None: something later is known, or just this: gateways name an agent for each message, also for the goodbye that was
    /// handled already.
    fn note(&mut self, uid: Uid, said: Said, seen_ms: u64) -> Option<News> {
        let Said {
            number,
            digest,
            connection,
            open,
            gateway,
            lost,
        } = said;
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
            // Also where this node does not lead yet: whoever leads next has to know.
            self.full_asks.postpone(uid, lost);
        }
        // The same message may seem older when it is told again; what is said of its connection is newer all the same.
        if !(latest || is_known && same_connection) {
            return None;
        }
        live.ended &= same_connection;
        live.open = open && !live.ended;
        match is_known {
            true => live.open.then_some(News::Stands),
            false => Some(News::Spoke { closed: !open }),
        }
    }

    /// Does this message tell that two agents use one uid? Numbers that go back, from another connection, without a
    /// fresh start, twice in ten intervals.
    pub fn sees_double(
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

    /// Last number and digest heard.
    pub fn last(&self, uid: Uid) -> Option<(u64, Digest)> {
        self.live.get(&uid).map(|live| (live.number, live.digest))
    }

    /// A connection ended, in whatever way.
    pub fn closed(&mut self, uid: Uid, connection: u64) {
        if let Some(live) = self
            .live
            .get_mut(&uid)
            .filter(|live| live.connection == connection)
        {
            (live.open, live.ended) = (false, true);
        }
    }

    /// Each process of a gateway has a name of its own: one that is new takes the place of one that is gone, and that no
    /// agent names any more.
    fn gateway(&mut self, name: &str) -> u32 {
        let known = self.grace.known(name);
        known.unwrap_or_else(|| {
            let named: BTreeSet<u32> = self.live.values().map(|live| live.gateway).collect();
            self.grace.add(name, |gateway| named.contains(&gateway))
        })
    }

    /// A gateway is gone, and its connections with it. Its agents have a grace period to come elsewhere.
    pub fn gateway_gone(&mut self, gateway: &str, now_ms: u64) {
        let gateway = self.gateway(gateway);
        self.grace.is_gone(gateway, now_ms);
        for live in self
            .live
            .values_mut()
            .filter(|live| live.gateway == gateway)
        {
            live.open = false;
        }
    }

    /// Is the connection open that was heard last? It is the sign of life of agents that promise no heartbeats.
    pub fn is_open(&self, uid: Uid) -> bool {
        self.live.get(&uid).is_some_and(|live| live.open)
    }

    /// The connection that was heard last.
    pub fn connection(&self, uid: Uid) -> Option<u64> {
        self.live.get(&uid).map(|live| live.connection)
    }

    /// How long ago full state was asked for.
    pub fn full_asked_ms_ago(&self, uid: Uid, now_ms: u64) -> Option<u64> {
        Some(now_ms.saturating_sub(*self.full_asked_ms.get(&uid)?))
    }

    /// How long ago the agent was heard; since this node leads if not yet.
    pub fn age_ms(&self, uid: Uid, now_ms: u64) -> u64 {
        let seen = self.live.get(&uid).map(|live| live.seen_ms);
        now_ms.saturating_sub(seen.unwrap_or(self.led_from_ms))
    }

    /// When each of these agents, which come in rising order, was heard, since this node leads if not yet; and whether the
    /// connection that was heard last is open.
    pub fn heard_at(&self, uids: &[Uid]) -> Vec<(u64, bool)> {
        let mut live = Rising::of(&self.live);
        let heard = |uid: &Uid| match live.find(uid) {
            Some(live) => (live.seen_ms, live.open),
            None => (self.led_from_ms, false),
        };
        uids.iter().map(heard).collect()
    }

    /// When each of these agents, which come in rising order, last spoke after a long silence.
    pub fn returned_at(&self, uids: &[Uid]) -> Vec<Option<u64>> {
        let mut live = Rising::of(&self.live);
        let returned = |uid: &Uid| Some(live.find(uid)?.returned_ms).filter(|at| *at > 0);
        uids.iter().map(returned).collect()
    }

    /// Has it been silent for too long, of a time in which it could be heard?
    pub fn is_lost(&self, uid: Uid, now_ms: u64) -> bool {
        self.has_timed_out(self.live.get(&uid), now_ms)
    }

    /// The lost ones among these agents, which come in rising order, each with whether its open connection excuses silence.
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

    /// May a change that can wait be written? It can if the agent's state is asked for in full later.
    pub fn may_write(&mut self, uid: Uid, now_ms: u64) -> bool {
        self.budgets.may_write(uid, now_ms)
    }

    /// Such a change was written, and not only tried.
    pub fn wrote(&mut self, uid: Uid) {
        self.budgets.wrote(uid);
    }

    /// How many changes were skipped of an agent that may write again: once, for they are told and asked for now.
    pub fn owed(&mut self, uid: Uid, now_ms: u64) -> Option<u64> {
        self.budgets.owed(uid, now_ms)
    }

    /// Is there something that this agent has not been asked for: skipped changes, or its full state? Its next message
    /// must come here.
    pub fn is_owed(&self, uid: Uid) -> bool {
        self.budgets.owes(uid) || self.has_lost(uid)
    }

    /// Has a loss been seen of it, for which it is still to be asked?
    pub fn has_lost(&self, uid: Uid) -> bool {
        self.full_asks.is_postponed(uid)
    }

    /// May an agent be asked for full state now? It uses up what there is.
    pub fn may_ask_full(&mut self, now_ms: u64) -> bool {
        self.full_asks.may_ask(now_ms)
    }

    /// Its loss was seen, and it is asked later; or it was asked, or has told everything.
    pub fn postpone_full(&mut self, uid: Uid, postponed: bool) {
        self.full_asks.postpone(uid, postponed);
    }

    /// It has told everything: a loss from now on is a new one.
    pub fn told_full(&mut self, uid: Uid) {
        self.full_asked_ms.remove(&uid);
    }

    /// Agents that are still to be asked for full state.
    pub fn full_asks_postponed(&self) -> usize {
        self.full_asks.postponed()
    }

    /// Forgets budgets that are whole again.
    pub fn rest(&mut self, now_ms: u64) {
        self.budgets.rest(now_ms);
    }

    /// Everything heard, to be written down by a clean stop: uid, number, digest, age.
    pub fn conversations(&self, now_ms: u64) -> impl Iterator<Item = (Uid, u64, Digest, u64)> {
        self.live.iter().map(move |(uid, live)| {
            (
                *uid,
                live.number,
                live.digest,
                now_ms.saturating_sub(live.seen_ms),
            )
        })
    }

    /// Conversations with agents that have no record any more, and were silent for an hour: another node has forgotten
    /// them. Who has just come may not have one yet.
    pub fn forget_gone(&mut self, has_record: impl Fn(Uid) -> bool, now_ms: u64) {
        let is_gone = |uid: Uid, live: &Live| {
            now_ms.saturating_sub(live.seen_ms) >= SILENT_MS && !has_record(uid)
        };
        let gone = self.live.iter().filter(|(uid, live)| is_gone(**uid, live));
        for uid in gone.map(|(uid, _)| *uid).collect::<Vec<_>>() {
            self.forget(uid);
        }
    }

    /// The agent's record is gone.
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
