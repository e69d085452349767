//! Evaluates one report: a pure function that returns the entry to commit and the response.
//!
//! # Lost and reverted offers
//!
//! A process can die between committing an offer and sending it, which should not halt a rollout. At the offer timeout,
//! Muster requests full state. It repeats the offer once if the agent reports another hash from a collector that
//! started before the offer. After twice the timeout the result is `no answer` regardless.
//!
//! An offer repeated for a retried message is committed too, so it cannot race a withdrawal. An offer granted to two
//! connections is not withdrawn by one of them.
//!
//! A Supervisor that reverts while disconnected reports only `APPLIED` for the old hash. Within a session, that counts
//! as a rollback. In a session's first message it does not, because the sender could be a clone.
//!
//! # A starting Supervisor
//!
//! Muster holds offers and restart commands until a starting Supervisor reports an effective config or its collector's
//! health. Before that, the Supervisor could lose an offer and still report it as applied. After 20 s, its next message
//! ends the wait. Muster waits only for Supervisors with the capabilities `reports_effective_config`, `reports_health`
//! and `reports_heartbeat`.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::desired_state::{Assignment, Desired, Epoch, Snapshot};
use fleet::offer::{self, State};
use fleet::restored::Doubt;
use primitives::digest::Digest;
use primitives::selector::Facts;
use proto::edge::{Report, Transport};
use proto::opamp::{AgentCapabilities, AgentToServer, ServerToAgent};
use proto::sequence::{Digest as MessageDigest, Verdict, is_fresh, judge};
use proto::store::{self, Act, DeliveryState, Link, Write};
use proto::uid::Uid;

mod account;
mod baseline;
mod conflict;
mod decide;
mod delivery;
mod effective;
mod exports;
mod finish;
mod local_files;
mod package;
mod queues;
mod restart;
mod restart_wave;
mod running;
mod startup;

pub(super) use decide::changes_owner;
pub use finish::history_key;
pub use queues::{Exposure, Hold, Queues};

use super::Delivered;
use super::body::{BodyCache, Redacted};
use super::merge::{Merged, Secrets, link_name, merge, transition};
use super::millis;
use super::timing::FIRST_LEASE_WAIT;
use super::withdraw::{is_only_for, undo_attempt};
use crate::control::digest;
use crate::inventory::{Build, reported};
use crate::ledger::act;

/// AcceptsStatus, OffersRemoteConfig, AcceptsEffectiveConfig, OffersPackages and AcceptsPackagesStatus.
pub const SERVER_CAPABILITIES: u64 = 0x1f;

/// Minimum time between two full-state requests to one agent.
pub const FULL_STATE_PAUSE_MS: u64 = 30_000;

/// How many hosts that share a uid are offered a new one. After that, an operator must run `muster agents retry`.
const REASSIGNED_MAX: usize = 100;

/// Minimum time before the same host is offered another uid.
const REASSIGNED_PAUSE_MS: u64 = 600_000;

/// The inputs of an evaluation besides the report and the record.
pub struct Context<'a> {
    pub snapshot: &'a Snapshot,
    /// The agent's assignment in an open rollout.
    pub assignment: Option<Assignment<'a>>,
    /// Whether the lease on `snapshot` is valid, which offers require.
    pub lease: bool,
    /// Set while the region is cut off from the control group: the last known snapshot with every rollout paused. An
    /// agent that has no config gets its first one from it, without a lease.
    pub isolated: Option<&'a Snapshot>,
    /// Whether a response reaches the agent. False when a timeout caused the evaluation.
    pub replies: bool,
    /// Labels that the token binds to an agent that enrols now.
    pub token_labels: &'a BTreeMap<String, String>,
    /// The last sequence number and digest known to presence.
    pub last_message: Option<(u64, MessageDigest)>,
    /// Number of changes that the write budget dropped. If set, full state is requested now.
    pub skipped: Option<u64>,
    /// Time since full state was requested, if the request is still open.
    pub full_asked_ms_ago: Option<u64>,
    /// An earlier message is missing, and full state has not been requested yet.
    pub has_gap: bool,
    /// Takes one full-state request from the partition's rate limit, if one is left.
    pub may_ask_full: &'a dyn Fn() -> bool,
    /// Looks up the config map of a stored delivery.
    pub config: &'a dyn Fn(&store::Delivery) -> Option<Arc<Delivered>>,
    pub desired_config: &'a dyn Fn(&Desired) -> Option<Arc<Delivered>>,
    /// See [`Delivered::offered`].
    pub offered: &'a dyn Fn(&Delivered) -> Option<proto::opamp::AgentConfigMap>,
    /// Whether this family re-offers a config after drift.
    pub re_offers: &'a dyn Fn(&str) -> bool,
    /// Reserves quota for an offer; false if there is none. The flag says whether the agent is unhealthy.
    pub reserve_quota: &'a dyn Fn(&Desired, &dyn Facts, bool) -> bool,
    pub queues: &'a dyn Queues,
    pub body_cache: &'a BodyCache,
    /// Reads the stored body with this address.
    pub body: &'a dyn Fn(&[u8]) -> Option<Vec<u8>>,
    pub secrets: Secrets<'a>,
    /// Whether the component list with this hash is stored.
    pub knows_components: &'a dyn Fn(&[u8]) -> bool,
    /// The stored component list with this hash.
    pub build: &'a dyn Fn(&[u8]) -> Option<Arc<Build>>,
    /// Unanswered offers of this age are closed.
    pub offer_timeout_ms: u64,
    /// How long this node has led the partition, by its monotonic clock.
    pub led_ms: u64,
    /// No offer counts as older than this. An earlier leader's clock may differ, and an overload delays or drops responses.
    pub offer_age_max_ms: u64,
    /// Wall clock.
    pub now_ms: u64,
    /// The uid to assign if the agent needs a new one. It is in the same slot.
    pub new_uid: Uid,
    /// Presence has detected two agents that use this uid.
    pub duplicate: bool,
}

/// The result of evaluating a report.
pub struct Evaluation {
    /// Must be committed before the response is sent. `None` if nothing changed.
    pub entry: Option<store::Entry>,
    /// Only health, attributes or the effective config changed, so the entry may be dropped and recovered from full
    /// state.
    pub can_wait: bool,
    /// Entries to add to the body cache once `entry` is committed.
    pub cache_entries: Vec<(Digest, Redacted)>,
    /// In the order of sending.
    pub replies: Vec<ServerToAgent>,
    /// `replies` contains an offer.
    pub offers: bool,
    /// More work is pending, so the gateway must forward the agent's next message.
    pub pending: bool,
    /// The report was answered with an offer that cannot be repeated yet, so the gateway must send it again.
    pub must_retry: bool,
    /// The message carried full state, which closes any earlier gap.
    pub got_full_state: bool,
    /// The response requests full state.
    pub asks_full: bool,
    /// Full state is needed, but a rate limit postpones the request.
    pub asks_full_later: bool,
    /// The uid that the response assigns.
    pub new_uid: Option<Uid>,
    /// The message had `agent_disconnect`, so the connection is closed after the response.
    pub disconnect: bool,
    /// Last stated capabilities.
    pub capabilities: u64,
    /// The epoch of the snapshot that was used.
    pub epoch: Epoch,
}

/// Evaluates one report against the stored record and its version (0 = none).
pub fn evaluate(
    uid: Uid,
    report: &Report,
    stored: Option<(u64, &store::Agent)>,
    tombstone: Option<&store::Agent>,
    ctx: &Context<'_>,
) -> Evaluation {
    let message = report.message.as_deref();
    let verdict = message.map(|m| verdict(report, m, stored, ctx));
    let mut evaluator = Evaluator::begin(uid, report, stored, tombstone, ctx);
    match message {
        // After a restore the recorded sequence number is stale, so a match does not prove a retry.
        Some(message) if verdict == Some(Verdict::Retry) && evaluator.doubt() != Doubt::Unheard => {
            // If the request for full state is still open, this message did not answer it.
            evaluator.got_full_state =
                !evaluator.agent.full_asked && evaluator.is_full_state(message);
            return evaluator.replay(|offer| offer.number == message.sequence_num);
        }
        Some(message) => evaluator.apply_message(message, verdict.unwrap_or(Verdict::Next)),
        None if evaluator.is_retried_poll() => return evaluator.replay(|_| true),
        None => {}
    }
    evaluator.respond()
}

fn verdict(
    report: &Report,
    message: &AgentToServer,
    stored: Option<(u64, &store::Agent)>,
    ctx: &Context<'_>,
) -> Verdict {
    let digest: MessageDigest = report.digest.as_ref().try_into().unwrap_or_default();
    let session = report
        .session
        .as_ref()
        .and_then(|s| Some((s.number, s.digest.as_ref().try_into().ok()?)));
    let recorded = stored
        .and_then(|(_, agent)| Some((agent.number, agent.digest.as_slice().try_into().ok()?)));
    let last = session.or(ctx.last_message).or(recorded);
    // The response may have been lost before the gateway updated its session. Check presence as well as the record, which
    // is not written for a message that changes nothing.
    let mut handled = recorded.into_iter().chain(ctx.last_message);
    let repeated = handled.find(|one| *one == (message.sequence_num, digest));
    let last = repeated.or(last);
    judge(
        last.as_ref().map(|(number, digest)| (*number, digest)),
        message.sequence_num,
        &digest,
        is_fresh(message),
    )
}

struct Evaluator<'a> {
    uid: Uid,
    version: u64,
    before: Option<&'a store::Agent>,
    agent: store::Agent,
    report: &'a Report,
    ctx: &'a Context<'a>,
    merged: Merged,
    writes: Vec<Write>,
    events: Vec<Act>,
    /// The message carries the agent's full state.
    got_full_state: bool,
    asks_full: bool,
    asks_full_later: bool,
    offer: Option<(Digest, proto::opamp::AgentConfigMap)>,
    /// The offer repeats a config from which the agent has drifted.
    is_reoffer: bool,
    /// Asks the agent not to install the package of its last offer.
    cancellation: Option<proto::opamp::CustomMessage>,
    restart: bool,
    new_uid: Option<Uid>,
}

impl<'a> Evaluator<'a> {
    fn begin(
        uid: Uid,
        report: &'a Report,
        stored: Option<(u64, &'a store::Agent)>,
        tombstone: Option<&store::Agent>,
        ctx: &'a Context<'a>,
    ) -> Self {
        let archived = tombstone.filter(|it| it.archived_ms != 0);
        let unknown = || store::Agent {
            uid: uid.as_bytes().to_vec(),
            first_seen_ms: ctx.now_ms,
            token: report.token.clone(),
            needs_trust: report.token.is_empty(),
            refused: tombstone.map(|t| t.refused.clone()).unwrap_or_default(),
            ..store::Agent::default()
        };
        // Labels and ownership go only to a holder of the same token, since anyone can claim a uid.
        let returned = archived.filter(|it| it.token == report.token);
        let fresh = || store::Agent {
            token_labels: ctx.token_labels.clone(),
            ..returned.map_or_else(unknown, super::expiry::decided)
        };
        let unarchive =
            |_| crate::ledger::delete_any(crate::ledger::table::ARCHIVE, *uid.as_bytes());
        Evaluator {
            uid,
            version: stored.map_or(0, |(version, _)| version),
            before: stored.map(|(_, agent)| agent),
            agent: stored.map_or_else(fresh, |(_, agent)| agent.clone()),
            report,
            ctx,
            merged: Merged::default(),
            writes: Vec::from_iter(archived.map(unarchive)),
            events: Vec::new(),
            got_full_state: false,
            asks_full: false,
            asks_full_later: ctx.has_gap,
            offer: None,
            is_reoffer: false,
            cancellation: None,
            restart: false,
            new_uid: None,
        }
    }

    /// Whether the gateway repeats the poll, a report without a message, that the open offer answered.
    fn is_retried_poll(&self) -> bool {
        let offer = self.agent.delivery.as_ref();
        offer.is_some_and(|offer| {
            offer.state() == DeliveryState::Offered
                && !offer.asking.is_empty()
                && *offer.asking == *self.report.digest
        })
    }

    /// Gives a retry the same response, unless its offer is no longer valid.
    fn replay(mut self, is_answer: impl Fn(&store::Delivery) -> bool) -> Evaluation {
        // The previous leader may have requested it, in a response that was lost.
        self.asks_full = self.agent.full_asked;
        self.asks_full_later = self.ctx.has_gap && !self.got_full_state;
        if !self.agent.alias_of.is_empty() {
            self.new_uid = Uid::from_wire(&self.agent.alias_of).ok();
        }
        let desired = self.desired();
        let delivery = self.agent.delivery.clone().unwrap_or_default();
        let offered = delivery.state() == DeliveryState::Offered && is_answer(&delivery);
        if offered {
            let wanted =
                desired.delivery.map(|d| d.as_bytes().to_vec()) == Some(delivery.hash.clone());
            // A new leader has no lease at first. It makes the gateway retry instead of withdrawing its predecessor's
            // offer, but only briefly, since the agent needs a response.
            let waits = self.ctx.led_ms < millis(FIRST_LEASE_WAIT);
            if wanted && desired.offerable && self.may_offer(&desired) {
                self.offer = (self.ctx.desired_config)(&desired)
                    .and_then(|config| (self.ctx.offered)(&config))
                    .map(|config| (digest(&delivery.hash), config));
                // Committed like the first offer, so that the log orders it against a concurrent withdrawal.
                self.agent.delivery = Some(store::Delivery {
                    repeats: delivery.repeats.wrapping_add(1),
                    repeated_elsewhere: !is_only_for(&delivery, self.report.connection),
                    ..delivery
                });
            } else if !(wanted && desired.offerable && waits) {
                // The retry shows that the offer did not arrive.
                self.set_delivery_state(State::Withdrawn, "");
                undo_attempt(&mut self.agent);
            }
        }
        let outstanding = self.agent.delivery.as_ref().map(store::Delivery::state);
        let outstanding = offered && outstanding == Some(DeliveryState::Offered);
        let mut evaluation = self.finish();
        // Other pending work was not checked, so the next message must be forwarded.
        evaluation.pending |= !evaluation.offers;
        evaluation.must_retry = outstanding && !evaluation.offers;
        evaluation
    }

    fn apply_message(&mut self, message: &AgentToServer, verdict: Verdict) {
        let ctx = self.ctx;
        if message.flags & proto::opamp::AgentToServerFlags::RequestInstanceUid as u64 != 0 {
            self.assign_requested_uid();
        }
        if self.agent.duplicate {
            if ctx.duplicate {
                self.reassign_duplicate();
            }
            // Reports under a duplicate uid cannot be attributed, so they are ignored until `muster agents retry`.
            self.asks_full_later = false;
            self.agent.number = message.sequence_num;
            self.agent.digest = self.report.digest.to_vec();
            return;
        }
        // A description alone does not close a gap: the missing message may have carried something else.
        self.got_full_state = self.is_full_state(message);
        let known = !self.agent.attributes.is_empty();
        let lost = verdict == Verdict::Lost || !known || ctx.has_gap;
        let unheard = self.doubt() == Doubt::Unheard;
        self.asks_full_later = false;
        if self.got_full_state {
            self.agent.full_asked = false;
        } else if lost || unheard {
            self.ask_full();
        }
        self.record_check_in(message);
        let reported_before = self.reported_hash();
        let agent = &mut self.agent;
        self.merged = merge(agent, self.uid, message, ctx);
        self.keep_addons();
        if let Some(skipped) = ctx.skipped {
            self.recover_skipped(skipped);
        }
        if !self.got_full_state
            && !self.asks_full
            && crate::bridge::needs_refresh(&self.agent, message)
        {
            self.ask_full();
        }
        self.connect();
        if ctx.duplicate && !self.agent.duplicate {
            self.mark_duplicate();
        }
        self.check_conflict(reported_before);
        self.track_startup(message);
        self.note_start(message);
        self.advance_package(message);
        self.advance_delivery();
        self.note_lost_config();
        self.check_removals();
        self.check_exports();
    }

    fn record_check_in(&mut self, message: &AgentToServer) {
        self.agent.number = message.sequence_num;
        self.agent.digest = self.report.digest.to_vec();
        self.agent.last_seen_ms = self.ctx.now_ms;
        self.agent.peer.clone_from(&self.report.peer);
        self.agent.transport = match self.report.transport() {
            Transport::Websocket => "websocket".to_owned(),
            _ => "http".to_owned(),
        };
    }

    /// A repeated request gets the same uid.
    fn assign_requested_uid(&mut self) {
        let assigned = Uid::from_wire(&self.agent.alias_of);
        if assigned.is_err() {
            self.audit_reassign(self.ctx.new_uid);
        }
        self.new_uid = Some(assigned.unwrap_or(self.ctx.new_uid));
    }

    /// Requests full state to recover the changes that the write budget dropped.
    fn recover_skipped(&mut self, skipped: u64) {
        self.asks_full |= !self.got_full_state;
        let detail = format!("{skipped} changes came faster than they are written down");
        self.note_transition("changes skipped", "", "", &detail);
    }

    fn mark_duplicate(&mut self) {
        let report = self.report;
        self.agent.duplicate = true;
        let detail = format!(
            "two agents speak with this uid; the later one from {}",
            report.peer
        );
        self.audit("partition", "agent.duplicate", detail);
        self.note_transition("duplicate uid", "", "", &report.peer);
        self.reassign_duplicate();
    }

    /// Requests full state now, or postpones the request if a rate limit applies.
    fn ask_full(&mut self) {
        let ctx = self.ctx;
        let asked_ms_ago = ctx.full_asked_ms_ago;
        let pause_over = asked_ms_ago.is_none_or(|ago| ago >= FULL_STATE_PAUSE_MS);
        // Without heartbeats the next message may be days away, so such an agent skips the partition's rate limit.
        let heartbeats = AgentCapabilities::ReportsHeartbeat as u64;
        let quiet = self.report.transport() == Transport::Websocket
            && self.agent.capabilities & heartbeats == 0;
        self.asks_full = pause_over && (quiet || (ctx.may_ask_full)());
        self.asks_full_later = !self.asks_full;
    }

    /// Whether the message carries full state, so that an absent field means "none". A description is not enough, since
    /// it is also sent when only it has changed.
    fn is_full_state(&self, message: &AgentToServer) -> bool {
        let capabilities = match message.capabilities {
            0 => self.agent.capabilities,
            stated => stated,
        };
        let covers = |capability: AgentCapabilities, present: bool| {
            present || capabilities & capability as u64 == 0
        };
        let asked = self.agent.full_asked && self.ctx.full_asked_ms_ago.is_some();
        let whole = covers(
            AgentCapabilities::ReportsRemoteConfig,
            message.remote_config_status.is_some(),
        ) && covers(AgentCapabilities::ReportsHealth, message.health.is_some())
            && covers(
                AgentCapabilities::ReportsEffectiveConfig,
                message.effective_config.is_some(),
            )
            && covers(
                AgentCapabilities::ReportsPackageStatuses,
                message.package_statuses.is_some(),
            );
        message.agent_description.is_some() && (asked || is_fresh(message) || whole)
    }

    fn reported_hash(&self) -> Option<Digest> {
        let reported = self.agent.status.as_ref().and_then(reported);
        reported.map(|(hash, _)| hash)
    }

    /// Offers a new uid to the sender of a duplicate one; a disk may have been cloned many times. Each host gets one
    /// offer, since a client may ignore it, and another after a pause, since many agents may share an address.
    fn reassign_duplicate(&mut self) {
        let (host, _) = self.report.peer.rsplit_once(':').unwrap_or_default();
        let agent = &mut self.agent;
        let is_other = !agent.reassigned_hosts.iter().any(|listed| listed == host)
            || self.ctx.now_ms >= agent.reassigned_ms + REASSIGNED_PAUSE_MS;
        let may_be = agent.reassigned_to.len() < REASSIGNED_MAX;
        if agent.reassigned_to.is_empty() || is_other && may_be {
            agent.reassigned_hosts.push(host.to_owned());
            agent
                .reassigned_to
                .push(self.ctx.new_uid.as_bytes().to_vec());
            agent.reassigned_ms = self.ctx.now_ms;
            self.new_uid = Some(self.ctx.new_uid);
            self.audit_reassign(self.ctx.new_uid);
        }
    }

    fn audit_reassign(&mut self, new_uid: Uid) {
        self.audit(
            "partition",
            "agent.reassign",
            format!("is told to go by {new_uid}"),
        );
    }

    fn connect(&mut self) {
        let before = self.agent.link();
        let now = if self.merged.disconnect {
            Link::Left
        } else {
            Link::Connected
        };
        if before == now {
            return;
        }
        self.note_transition(
            link_name(now),
            link_name(before),
            link_name(now),
            &self.report.peer,
        );
        self.agent.link = now.into();
        self.agent.link_since_ms = self.ctx.now_ms;
    }

    fn respond(mut self) -> Evaluation {
        if let Some(last) = self.last_offer()
            && let Some(next) = offer::on_time(&last, self.ctx.offer_timeout_ms, self.receipt())
        {
            self.set_delivery_state(next, "");
            self.give_up_catching_up();
        }
        self.update_account();
        let mut pending = false;
        if !self.merged.disconnect
            && self.new_uid.is_none()
            && self.agent.alias_of.is_empty()
            && !self.agent.attributes.is_empty()
        {
            pending = self.decide();
            pending |= self.restore_config();
        }
        // The offer has timed out. Only full state can show whether it arrived.
        let is_overdue = |last| offer::is_to_be_asked(&last, self.ctx.offer_timeout_ms);
        let is_asked = self.asks_full || self.asks_full_later;
        if self.ctx.replies && !is_asked && self.last_offer().is_some_and(is_overdue) {
            self.ask_full();
        }
        self.converge();
        if self.is_starting() {
            pending |= self.agent.restart_pending;
        } else if self.agent.restart_pending
            && self.accepts_restart()
            && self.ctx.replies
            && !self.merged.disconnect
        {
            self.restart = true;
            self.agent.restart_pending = false;
            self.agent.restart_sent_ms = self.ctx.now_ms;
            if self.offer.is_none() {
                self.expect_stop(None);
            }
            self.audit("partition", "restart.send", String::new());
        }
        // Full state can only be requested in response to a message, so the gateway must forward the next one.
        pending |= self.report.message.is_none() && self.doubt() == Doubt::Unheard;
        let mut evaluation = self.finish();
        evaluation.pending |= pending;
        evaluation
    }

    /// Adds an audit event about this agent.
    fn audit(&mut self, actor: &str, action: &str, detail: String) {
        let object = format!("agent/{}", self.uid);
        let act = act(actor, action, object, detail, self.ctx.now_ms);
        self.events.push(act);
    }

    /// Adds to the agent's history.
    fn note_transition(&mut self, kind: &str, from: &str, to: &str, detail: &str) {
        let event = transition(self.ctx.now_ms, kind, from, to, detail);
        self.merged.transitions.push(event);
    }
}

#[cfg(test)]
mod tests;
