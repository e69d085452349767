//! Records an agent's last offer, and advances its state on reports and timeouts.

use fleet::desired_state::{Desired, Reason};
use fleet::drift::EARLIER_MAX;
use fleet::offer::{self, Failure, Receipt, Reported, State, failure_of};
use fleet::rollout::RESTART_LOOP;
use otelconfig::family::stop_delivery;
use primitives::digest::Digest;
use proto::sequence::is_fresh;
use proto::store::{self, DeliveryState, Link, Match};

use super::Evaluator;
use crate::control::digest;
use crate::inventory::upgrade::{awaits_package, waiting_since_ms};
use crate::inventory::{is_healthy, reported, state, state_name, stored_state, stored_state_name};
use crate::partition::liveness::receipt_of;
use crate::partition::merge::cut;

/// A restart within this time after a restart command is attributed to the command.
const ORDERED_RESTART_MS: u64 = 120_000;

/// Some agents report APPLIED before the restart that applies the config. It follows within this time.
pub(super) const APPLY_RESTART_MS: u64 = 5_000;

/// Time for an applied config to take effect.
const SETTLED_MS: u64 = 60_000;

const REVERTED_ERROR: &str = "the agent went back to what it had before, and did not say why";

const REOFFER_SUFFIX: &str = ", once more, since it drifted";

impl Evaluator<'_> {
    /// Updates the last offer from the merged message.
    pub(super) fn advance_delivery(&mut self) {
        let Some(mut delivery) = self.agent.delivery.clone() else {
            return;
        };
        if delivery.state() == DeliveryState::Applied {
            self.note_exit(&mut delivery);
        }
        if let Some(effective) = &self.merged.effective {
            let before = delivery.effective();
            delivery.effective = self.match_of(&delivery, effective).into();
            self.note_drift(&delivery, before);
        }
        // Until the config is sent, a config status is about the delivery before.
        let is_before_config = delivery.package.as_ref().is_some_and(|it| {
            !matches!(
                it.phase(),
                store::PackagePhase::Configuring | store::PackagePhase::Deferred
            )
        });
        self.agent.delivery = Some(delivery);
        if self.awaits_restart() {
            return self.note_awaited_restart();
        }
        if !self.merged.status || is_before_config {
            return;
        }
        let Some((hash, status)) = self.agent.status.as_ref().and_then(reported) else {
            return;
        };
        let Some(last) = self.last_offer() else {
            return;
        };
        // A session's first message may come from a clone, or carry a stale status.
        let is_first_message = self.report.message.as_deref().is_some_and(is_fresh);
        if let Some(next) = offer::on_report(&last, hash, status, is_first_message) {
            let error = self
                .agent
                .status
                .as_ref()
                .map(|s| s.error.clone())
                .unwrap_or_default();
            self.set_delivery_state(next, &error);
        }
    }

    /// Records a restart or a crash of a collector that has applied the delivery.
    fn note_exit(&mut self, delivery: &mut store::Delivery) {
        let ordered_ms = match self.merged.restarted {
            true => std::mem::take(&mut self.agent.restart_sent_ms),
            false => self.agent.restart_sent_ms,
        };
        // A restart that an operator ordered says nothing about the config.
        if ordered_ms != 0 && self.ctx.now_ms < ordered_ms + ORDERED_RESTART_MS {
            return;
        }
        if self.merged.restarted {
            count_restart(delivery, self.ctx.now_ms);
        }
        if self.has_crashed(delivery) {
            delivery.crashed_epoch = self.ctx.snapshot.epoch.0;
        }
    }

    /// Whether a collector that was running has exited. A Supervisor that stops cleanly reports bad health or disconnects
    /// first. One that is killed together with its collector reports only a new start time.
    fn has_crashed(&self, delivery: &store::Delivery) -> bool {
        let was_running = |before: &store::Agent| is_healthy(before) && before.link() != Link::Left;
        let health = self.agent.health.as_ref().filter(|it| !it.healthy);
        let reports_exit = health.is_some_and(|it| failure_of(&it.last_error) == Failure::Crashed);
        let is_settled = || {
            self.report.message.as_deref().is_some_and(is_fresh)
                || self.ctx.now_ms >= delivery.answered_ms + APPLY_RESTART_MS
        };
        self.before.is_some_and(was_running)
            && (reports_exit || self.merged.restarted && is_settled())
    }

    /// Adds the start and the end of drift to the agent's history.
    fn note_drift(&mut self, delivery: &store::Delivery, before: Match) {
        let now = self.ctx.now_ms;
        // A mismatch right after an offer is just the previous config, so its end is not recorded.
        let has_settled = now.saturating_sub(delivery.offered_ms) >= SETTLED_MS;
        let (kind, from, to) = match (before, delivery.effective()) {
            _ if delivery.state() != DeliveryState::Applied => return,
            (Match::Yes | Match::More, Match::No) => ("drifted", "applied", "drifted"),
            (Match::No, Match::Yes | Match::More) if has_settled => {
                ("drift over", "drifted", "applied")
            }
            _ => return,
        };
        self.note_transition(kind, from, to, "by its effective config");
    }

    pub(super) fn last_offer(&self) -> Option<offer::Offer> {
        let d = self.agent.delivery.as_ref()?;
        let age_ms = self.ctx.now_ms.abs_diff(waiting_since_ms(d));
        Some(offer::Offer {
            hash: Digest::from_slice(&d.hash)?,
            state: state(d.state())?,
            grants: d.offers,
            age_ms: age_ms.min(self.ctx.offer_age_max_ms),
        })
    }

    /// Whether full state shows that the last offer did not arrive: it names another hash, or an empty one, although the
    /// collector has run since before the offer.
    pub(super) fn proves_not_received(&self) -> bool {
        let Some(delivery) = &self.agent.delivery else {
            return false;
        };
        if awaits_package(delivery) {
            let status = self.agent.package.as_ref();
            return self.got_full_state
                && status.is_none_or(|status| status.offer != delivery.hash);
        }
        let status = self.agent.status.as_ref();
        let names_another = status.is_some_and(|status| status.hash != delivery.hash);
        let started_ms = self.agent.started_ms;
        self.got_full_state
            && names_another
            && started_ms != 0
            && started_ms < waiting_since_ms(delivery)
    }

    /// What is known of whether the last offer was received.
    pub(super) fn receipt(&self) -> Receipt {
        if self.proves_not_received() {
            Receipt::Disproved
        } else if self.got_full_state {
            Receipt::Unknown
        } else {
            receipt_of(
                self.agent.capabilities,
                self.agent.link(),
                self.agent.duplicate,
            )
        }
    }

    /// Also records a refusal if the offer failed, a transition and an audit event.
    pub(super) fn set_delivery_state(&mut self, next: State, error: &str) {
        if self.ends_deferral(next) {
            return;
        }
        let now = self.ctx.now_ms;
        let Some(delivery) = self.agent.delivery.as_mut() else {
            return;
        };
        let before = delivery.state();
        let next_stored = stored_state(next);
        if before == next_stored {
            return;
        }
        delivery.state = next_stored.into();
        if matches!(
            next,
            State::Applied | State::Failed | State::RolledBackByAgent
        ) {
            delivery.answered_ms = now;
        }
        // The epoch of the failure, not of the offer: resuming a rollout accepts the failures up to then.
        let epoch = self.ctx.snapshot.epoch.0;
        if next == State::NoAnswer {
            delivery.unanswered_epoch = epoch;
        }
        // A revert without an error message is a failure too.
        let failed = matches!(next, State::Failed | State::RolledBackByAgent);
        let error = match next {
            State::RolledBackByAgent if delivery.error.is_empty() => REVERTED_ERROR,
            _ => error,
        };
        if failed && !error.is_empty() {
            delivery.error = cut(error, 1024);
        }
        let hash = delivery.hash.clone();
        let short = digest(&hash).to_string();
        if failed && !self.agent.refused.iter().any(|r| r.hash == hash) {
            self.agent.refused.push(store::Refusal {
                hash,
                why: cut(error, 512),
                at_ms: now,
                epoch,
            });
        }
        self.note_state(before, next, short, error);
    }

    fn note_state(&mut self, before: DeliveryState, next: State, short: String, error: &str) {
        let kind = state_name(next);
        self.note_transition(
            kind,
            stored_state_name(before),
            kind,
            &format!("{short} {error}"),
        );
        let detail = if error.is_empty() {
            short
        } else {
            format!("{short}: {}", cut(error, 300))
        };
        self.audit(
            "agent",
            &format!("config.{}", kind.replace(' ', "-")),
            detail,
        );
    }

    pub(super) fn deliver(&mut self, desired: &Desired, hash: Digest, state: State) {
        let Some((family, role)) = desired.owner.clone() else {
            return;
        };
        let (key, previous_owner) = (self.key_for(desired), self.previous_owner_for(desired));
        let old_facts = self.old_facts_for(desired).unwrap_or_default();
        let rollout = rollout_of(&desired.reason);
        self.open_balance(&rollout, &desired.reason);
        if state == State::Offered {
            self.expect_stop(Some(desired));
        }
        self.agent.drain = None;
        self.set_conflict(None);
        crate::bridge::note_offer(&mut self.agent, self.ctx.snapshot, hash);
        let before = self.agent.delivery.take();
        // A change of owner completes any ownership override.
        if before
            .as_ref()
            .is_none_or(|b| (&b.family, &b.role) != (&family, &role))
        {
            self.agent.granted = None;
            self.agent.kept_from.clear();
        }
        let carried = self.carry_over(before.as_ref(), &family, hash);
        let now_ms = self.ctx.now_ms;
        let mut delivery = store::Delivery {
            hash: hash.as_bytes().to_vec(),
            state: stored_state(state).into(),
            family,
            role,
            revision: desired.revision.map_or(0, |r| r.0),
            rollout,
            epoch: self.ctx.snapshot.epoch.0,
            offered_ms: now_ms,
            answered_ms: if state == State::Offered { 0 } else { now_ms },
            was_healthy: is_healthy(&self.agent),
            number: self.agent.number,
            asking: self.poll_digest(),
            connection: self.report.connection,
            key,
            old_facts,
            previous_owner,
            ..carried
        };
        self.watch_local_files(&mut delivery, before.as_ref(), desired);
        self.note_delivery(&delivery, hash);
        self.agent.delivery = Some(delivery);
        self.add_package(desired, before.as_ref());
    }

    /// The fields of a new delivery that depend on the previous one.
    fn carry_over(
        &self,
        before: Option<&store::Delivery>,
        family: &str,
        hash: Digest,
    ) -> store::Delivery {
        let same = before.filter(|b| b.hash == hash.as_bytes());
        // An agent that was rolled back to the baseline has had no owner since.
        let owned = before.filter(|b| b.family == family && !is_baseline(b));
        // Before its first offer, an agent may run a config from another server.
        let foreign = self.agent.status.as_ref().map(|status| status.hash.clone());
        let foreign = foreign.filter(|foreign| foreign != hash.as_bytes());
        let previous = match same.filter(|_| self.is_reoffer) {
            Some(same) => Some(same.previous.clone()),
            None => before.map(|b| b.hash.clone()).or(foreign),
        };
        let effective = same.map_or(Match::Unknown, store::Delivery::effective);
        store::Delivery {
            owned_since: owned.map_or(self.ctx.snapshot.epoch.0, |b| b.owned_since),
            offers: same.map_or(0, |b| b.offers) + 1,
            effective: effective.into(),
            converged_ms: same.map_or(0, |b| b.converged_ms),
            crashed_epoch: same.map_or(0, |b| b.crashed_epoch),
            previous: previous.unwrap_or_default(),
            earlier: before.map_or_else(Vec::new, |b| earlier(b, hash)),
            reoffered: self.is_reoffer || same.is_some_and(|b| b.reoffered),
            ..store::Delivery::default()
        }
    }

    /// Adds the audit event and the transition for a new delivery.
    fn note_delivery(&mut self, delivery: &store::Delivery, hash: Digest) {
        let (action, kind) = match delivery.state() {
            DeliveryState::Offered => ("offer.grant", "offered"),
            _ => ("offer.adopt", "adopted"),
        };
        let (family, role, revision) = (&delivery.family, &delivery.role, delivery.revision);
        let rollout = delivery.rollout.as_str();
        let detail = format!(
            "{family}/{role} revision {revision} ({hash}) in rollout {}{}",
            if rollout.is_empty() { "none" } else { rollout },
            if self.is_reoffer { REOFFER_SUFFIX } else { "" }
        );
        self.audit("partition", action, detail);
        let detail = format!(
            "{hash} {family}/{role} r{revision}{}",
            if self.is_reoffer { REOFFER_SUFFIX } else { "" }
        );
        self.note_transition(kind, "", kind, &detail);
        if let Some(noted) = self.merged.transitions.last_mut() {
            noted.hash.clone_from(&delivery.hash);
        }
    }

    /// Identifies a report without a message, so that its retry gets the same offer. Otherwise empty.
    pub(super) fn poll_digest(&self) -> Vec<u8> {
        match self.report.message {
            Some(_) => vec![],
            None => self.report.digest.to_vec(),
        }
    }

    /// Records when a healthy agent first applied the delivery. Later failures do not clear it.
    pub(super) fn converge(&mut self) {
        let reported_now = self.agent.status.as_ref().and_then(reported);
        let healthy = is_healthy(&self.agent) && !self.agent.duplicate;
        let Some(delivery) = &mut self.agent.delivery else {
            return;
        };
        let reports_it = reported_now == Some((digest(&delivery.hash), Reported::Applied));
        let applied = delivery.state() == DeliveryState::Applied && reports_it;
        if delivery.converged_ms == 0 && healthy && applied && delivery.effective() != Match::No {
            delivery.converged_ms = self.ctx.now_ms;
        }
    }
}

/// Counts at most one restart per report, and keeps as many as make a restart loop.
pub(super) fn count_restart(delivery: &mut store::Delivery, now_ms: u64) {
    if delivery.restarted_ms.last() != Some(&now_ms) {
        delivery.restarted_ms.push(now_ms);
    }
    let old = delivery.restarted_ms.len().saturating_sub(RESTART_LOOP.0);
    delivery.restarted_ms.drain(..old);
}

/// Revision 0 is either a baseline or a stop.
fn is_baseline(delivery: &store::Delivery) -> bool {
    delivery.revision == 0 && delivery.hash != stop_delivery().as_bytes()
}

/// The rollout that makes the offer; empty if none does.
fn rollout_of(reason: &Reason) -> String {
    match reason {
        Reason::Wave { rollout } | Reason::RolledBack { rollout } => rollout.clone(),
        // An agent that waits for its wave has had nothing from the rollout.
        Reason::Waiting { .. }
        | Reason::Unassigned
        | Reason::Stable
        | Reason::Kept
        | Reason::Pinned
        | Reason::Stopped => String::new(),
    }
}

/// The hashes that the agent applied before `next`, newest first.
pub(super) fn earlier(before: &store::Delivery, next: Digest) -> Vec<Vec<u8>> {
    let applied = before.state() == DeliveryState::Applied;
    let last = Some(&before.hash).filter(|_| applied);
    let mut earlier: Vec<Vec<u8>> = Vec::new();
    for hash in last.into_iter().chain(&before.earlier) {
        if hash != next.as_bytes() && !earlier.contains(hash) && earlier.len() < EARLIER_MAX {
            earlier.push(hash.clone());
        }
    }
    earlier
}
