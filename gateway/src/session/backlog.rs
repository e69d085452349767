//! The messages that wait on a WebSocket connection, for their agent's previous report or for a later message.
//!
//! A Supervisor reports a restart in about twelve messages, most of them health trees of half-started pipelines. OpAMP
//! fields are latest values, so a later message can replace a waiting one, and a restart then costs two reports before its
//! outcome: the agent is applying a config and has stopped its collector, and the new collector runs.
//!
//! Never replaced are an error, a config status, a goodbye, and a stop. Without the stop, a leader would take the next
//! process for a crash.

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasher;
use std::time::Instant;

use bytes::Bytes;
use prost::Message;
use proto::opamp::{RemoteConfigStatus, RemoteConfigStatuses};
use proto::uid::Uid;

use crate::budget::Share;
use crate::opamp::wire::{Cursor, LEN};
use crate::session::exchange::AgentMessage;

/// Field numbers of `AgentToServer`. Those between are the sequence number and the capabilities.
const INSTANCE_UID: u32 = 1;
const DESCRIPTION: u32 = 3;
const HEALTH: u32 = 5;
const EFFECTIVE_CONFIG: u32 = 6;
const CONFIG_STATUS: u32 = 7;

/// The backlogs of one connection. Only agents with a report that waits or is with a leader have one.
#[derive(Default)]
pub struct Backlogs(HashMap<Uid, Backlog>);

#[derive(Default)]
struct Backlog {
    /// Oldest first.
    reports: VecDeque<WaitingReport>,
    /// An earlier report of the agent is with its leader.
    is_reporting: bool,
}

/// One or more consecutive messages, which the leader gets as one.
struct WaitingReport {
    /// The last message, as the session sees it.
    latest: AgentMessage,
    /// The messages that still contribute a field, oldest first.
    parts: Vec<Part>,
    health: Option<HealthPhase>,
    /// Its effective config is the one that the agent had already reported.
    repeats_config: bool,
    /// It has the status `APPLYING`, which waits for the stop that usually follows.
    is_applying: bool,
    /// A later message may replace its fields, except for that status.
    is_replaceable: bool,
    /// Until when it waits for such a message.
    hold_until: Instant,
}

struct Part {
    bytes: Bytes,
    /// The top-level fields that are taken from it.
    fields: FieldSet,
    share: Share,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HealthPhase {
    Stopping,
    Starting,
    /// Healthy without a status, which a collector reports just before `StatusOK`.
    Ready,
    /// Any other state, and any error.
    Settled,
}

/// Field numbers as bits. Bit 0 stands for all numbers from 31 on.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct FieldSet(u32);

impl Backlogs {
    /// `last_config` is the hash of the agent's last effective config on this connection, and is updated here.
    pub fn push(
        &mut self,
        message: AgentMessage,
        share: Share,
        last_config: &mut Option<u64>,
        hold_until: Instant,
    ) {
        let reports = &mut self.0.entry(message.heard.uid).or_default().reports;
        let next = WaitingReport::of(message, share, last_config, hold_until);
        match reports.back_mut() {
            Some(last) if last.can_absorb(&next) => last.absorb(next),
            _ => reports.push_back(next),
        }
    }

    /// Takes a report that is due, with the shares of the budget that it holds. Without `now`, no report is held. Its agent
    /// gets no further one until [`Backlogs::reported`] is called.
    pub fn pop(&mut self, now: Option<Instant>) -> Option<(AgentMessage, Vec<Share>)> {
        let backlog = self.0.values_mut().find(|it| it.is_due(now))?;
        backlog.is_reporting = true;
        backlog.reports.pop_front().map(WaitingReport::into_message)
    }

    pub fn reported(&mut self, uid: &Uid) {
        match self.0.get_mut(uid) {
            Some(backlog) if !backlog.reports.is_empty() => backlog.is_reporting = false,
            _ => drop(self.0.remove(uid)),
        }

        // An idle connection keeps no allocation.
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
    }

    pub fn contains(&self, uid: &Uid) -> bool {
        self.0.contains_key(uid)
    }

    /// When the first of the held reports is due.
    pub fn held_until(&self) -> Option<Instant> {
        self.0.values().filter_map(Backlog::held_until).min()
    }

    pub fn waiting(&self) -> usize {
        self.0.values().map(|it| it.reports.len()).sum()
    }
}

impl Backlog {
    fn is_due(&self, now: Option<Instant>) -> bool {
        let hold = self.held_until().zip(now);
        let is_held = hold.is_some_and(|(until, now)| now < until);
        !self.is_reporting && !self.reports.is_empty() && !is_held
    }

    /// When the next report is due, if it only waits for a later message.
    fn held_until(&self) -> Option<Instant> {
        let next = self.reports.front()?;
        let is_held = !self.is_reporting && self.reports.len() == 1 && next.is_passing();
        is_held.then_some(next.hold_until)
    }
}

impl WaitingReport {
    fn of(
        message: AgentMessage,
        share: Share,
        last_config: &mut Option<u64>,
        hold_until: Instant,
    ) -> Self {
        let (mut fields, mut health, mut config) = (FieldSet::default(), None, None);
        let (mut is_replaceable, mut is_applying) = (true, false);
        for field in fields_of(&message.bytes) {
            // Protobuf would merge two occurrences of a field, so neither alone tells its value.
            is_replaceable &= (INSTANCE_UID..=CONFIG_STATUS).contains(&field.number)
                && !fields.contains(field.number);
            fields.insert(field.number);

            match field.number {
                HEALTH => health = Some(HealthPhase::of(field.value)),
                EFFECTIVE_CONFIG => config = Some(hash(field.value)),
                CONFIG_STATUS => is_applying = says_applying(field.value),
                _ => {}
            }
        }
        is_replaceable &= is_applying || !fields.contains(CONFIG_STATUS);

        // The leader recognises a client's start by its number, and full state by its description.
        is_replaceable &= message.heard.number > 1 && health != Some(HealthPhase::Settled);
        let repeats_config =
            config.is_some() && config == *last_config && !fields.contains(DESCRIPTION);
        *last_config = config.or(*last_config);

        let part = Part {
            bytes: message.bytes.clone(),
            fields,
            share,
        };
        WaitingReport {
            latest: message,
            parts: vec![part],
            health,
            repeats_config,
            is_applying,
            is_replaceable,
            hold_until,
        }
    }

    /// Whether it describes a state that is about to end.
    fn is_passing(&self) -> bool {
        let is_passing = match self.health {
            Some(phase) => matches!(phase, HealthPhase::Stopping | HealthPhase::Starting),
            None => self.repeats_config || self.is_applying,
        };
        self.is_replaceable && is_passing
    }

    fn can_absorb(&self, next: &WaitingReport) -> bool {
        let follows = self.latest.heard.number.checked_add(1) == Some(next.latest.heard.number);
        let keeps_health = match (self.health, next.health) {
            (Some(HealthPhase::Stopping), Some(phase)) => phase == HealthPhase::Stopping,
            (Some(HealthPhase::Ready), Some(phase)) => phase == HealthPhase::Ready,
            _ => true,
        };
        // The leader has to see `APPLYING` before anything that the new collector reports.
        let is_stop = next.is_replaceable
            && !next.is_applying
            && next.health.is_none_or(|it| it == HealthPhase::Stopping);
        self.is_replaceable && follows && keeps_health && (!self.is_applying || is_stop)
    }

    fn absorb(&mut self, mut next: WaitingReport) {
        let mut replaced = next.parts[0].fields;
        if replaced.contains(EFFECTIVE_CONFIG) {
            // A config that repeats one which the leader has not got yet is still news to it.
            let has_unsent = self.has(EFFECTIVE_CONFIG) && !self.repeats_config;
            self.repeats_config = next.repeats_config && !has_unsent;
        }

        // A Supervisor repeats the old config just before it stops the collector. From a starting collector the same bytes
        // are news: they show that an offer has changed nothing.
        if next.health == Some(HealthPhase::Stopping) && self.repeats_config {
            replaced.insert(EFFECTIVE_CONFIG);
            self.repeats_config = false;
        }
        self.parts.retain_mut(|part| {
            part.fields = FieldSet(part.fields.0 & !replaced.0);
            part.fields != FieldSet::default()
        });
        self.parts.append(&mut next.parts);

        self.health = match (self.health, next.health) {
            (Some(HealthPhase::Starting), Some(HealthPhase::Ready)) => self.health,
            (earlier, later) => later.or(earlier),
        };
        self.is_applying |= next.is_applying;
        self.is_replaceable = next.is_replaceable;
        self.latest = next.latest.following(&self.latest);
    }

    fn has(&self, number: u32) -> bool {
        self.parts.iter().any(|part| part.fields.contains(number))
    }

    fn into_message(mut self) -> (AgentMessage, Vec<Share>) {
        if let [earlier @ .., last] = &self.parts[..]
            && !earlier.is_empty()
        {
            let mut pieces = Vec::new();
            for part in earlier {
                let kept = fields_of(&part.bytes).filter(|it| part.fields.contains(it.number));
                pieces.extend(kept.map(|field| field.encoded));
            }
            pieces.push(&last.bytes);

            // A buffer that grows as it is filled can take twice the bytes that the budget counts.
            self.latest.bytes = pieces.concat().into();
        }

        let shares = self.parts.into_iter().map(|part| part.share);
        (self.latest, shares.collect())
    }
}

impl HealthPhase {
    /// Reads the root of an encoded `ComponentHealth`.
    fn of(health: &[u8]) -> Self {
        let (mut is_healthy, mut error, mut status) = (false, &b""[..], &b""[..]);
        for field in fields_of(health) {
            match field.number {
                1 => is_healthy = Cursor(field.value).varint().is_ok_and(|it| it != 0),
                3 => error = field.value,
                4 => status = field.value,
                _ => {}
            }
        }

        match (is_healthy, status) {
            _ if !error.is_empty() => HealthPhase::Settled,
            (false, b"" | b"StatusStopping") => HealthPhase::Stopping,
            (false, b"StatusStarting") => HealthPhase::Starting,
            (true, b"") => HealthPhase::Ready,
            _ => HealthPhase::Settled,
        }
    }
}

impl FieldSet {
    fn bit(number: u32) -> u32 {
        if number < 31 { 1 << number } else { 1 }
    }

    fn insert(&mut self, number: u32) {
        self.0 |= Self::bit(number);
    }

    fn contains(self, number: u32) -> bool {
        self.0 & Self::bit(number) != 0
    }
}

struct Field<'a> {
    number: u32,
    /// Without its tag and length.
    value: &'a [u8],
    encoded: &'a [u8],
}

/// The top-level fields of a message that [`crate::opamp::wire::scan`] has accepted.
fn fields_of(message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    let mut cursor = Cursor(message);
    std::iter::from_fn(move || {
        let start = cursor.0;
        let (number, wire) = cursor.tag().ok()??;

        let after_tag = cursor.0;
        let value = if wire == LEN {
            cursor.chunk().ok()?
        } else {
            cursor.skip(wire).ok()?;
            &after_tag[..after_tag.len() - cursor.0.len()]
        };
        Some(Field {
            number,
            value,
            encoded: &start[..start.len() - cursor.0.len()],
        })
    })
}

fn says_applying(status: &[u8]) -> bool {
    RemoteConfigStatus::decode(status).is_ok_and(|it| it.status() == RemoteConfigStatuses::Applying)
}

/// A collision only hides an agent's own config, so this needs no cryptographic hash.
fn hash(config: &[u8]) -> u64 {
    foldhash::quality::FixedState::default().hash_one(config)
}
