//! Gathers what [`evaluate::evaluate`] needs for one report, and accounts for the outcome of its entry.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use fleet::desired_state::{Desired, Snapshot};
use otelconfig::add::variables::Mask;
use primitives::digest::Digest;
use primitives::selector::Facts;
use proto::edge::{Report, Transport};
use proto::store::{self, Entry};
use proto::uid::Uid;
use state::control::masks::{self, Text};
use state::inventory::ownership;
use state::partition::Delivered;
use state::partition::assignment::OwnedAssignment;
use state::partition::evaluate::{self, Evaluation};
use state::partition::quota::Outcome;
use state::partition::session::SessionState;
use state::partition::{assignment_of, body, delivered_config, desired_config, millis, quota};

use super::bodies::Generation;
use super::lead::Lease;
use super::{Error, Partition};
use crate::client::Query;
use crate::client::agents::GetBody;
use crate::ledger::{ProposeError, now_ms, table};
use crate::runtime::{self, Instant};

/// A report to evaluate.
pub(super) struct Request {
    pub uid: Uid,
    report: Arc<Report>,
    /// Whether a response reaches the agent. If not, nothing is offered.
    responds: bool,
    /// The gateway knows of a gap in the agent's sequence numbers.
    has_gap: bool,
    /// Reading it changes presence, so a second attempt reuses it.
    known: Option<SessionState>,
}

impl Request {
    pub(super) fn from_gateway(uid: Uid, report: Arc<Report>, has_gap: bool) -> Self {
        Request {
            uid,
            report,
            responds: true,
            has_gap,
            known: None,
        }
    }

    /// Only time has passed, which can end an open offer.
    pub(super) fn timeout(uid: Uid) -> Self {
        let report = Arc::new(Report {
            instance_uid: uid.as_bytes().to_vec().into(),
            ..Report::default()
        });
        Request {
            uid,
            report,
            responds: false,
            has_gap: false,
            known: Some(SessionState::default()),
        }
    }
}

/// An evaluation whose changes are committed.
pub(super) struct Evaluated {
    pub evaluation: Evaluation,
    /// When the evaluation began, and with it the grant of its offer.
    pub began: Instant,
    /// The lease expired during the commit, so the stored offer must be withdrawn instead of sent.
    pub lease_expired: bool,
}

/// An evaluation whose entry is not committed yet.
pub(super) struct Attempt<'a> {
    evaluated: Evaluated,
    /// The lease that its offer relies on.
    lease: Option<Lease>,
    bodies: Arc<Generation>,
    new_bodies: Vec<Digest>,
    quota: Reservation<'a>,
}

impl Attempt<'_> {
    /// The result of an attempt that has no entry.
    pub(super) fn unchanged(self) -> Evaluated {
        self.evaluated
    }
}

/// What one attempt relies on: see [`evaluate::Context`].
struct Basis<'a> {
    snapshot: &'a Snapshot,
    isolated: Option<&'a Snapshot>,
    lease: bool,
    responds: bool,
    known: &'a SessionState,
    body_cache: &'a body::BodyCache,
}

impl Partition {
    /// Evaluates a report against the stored record. Returns the entry to commit, if anything has changed.
    pub(super) fn evaluate(
        &self,
        request: &mut Request,
    ) -> Result<(Attempt<'_>, Option<Entry>), Error> {
        let (uid, report, responds) = (request.uid, &*request.report, request.responds);
        self.check_leading(uid)?;
        let (began, now) = (Instant::now(), self.monotonic_ms());
        let known = || SessionState::of(&mut self.core(), uid, report, request.has_gap, now);
        // Read before the desired state: a later lease may come with a state that has halted what this one offers.
        let lease = self.lease();
        let (snapshot, bodies) = (self.snapshot(), self.bodies.current());
        let isolated = self
            .isolated(&snapshot)
            .filter(|_| responds && !self.holds(lease));
        let basis = Basis {
            snapshot: &snapshot,
            isolated: isolated.as_deref(),
            lease: responds && self.holds(lease),
            responds,
            known: request.known.get_or_insert_with(known),
            body_cache: &bodies.body_cache,
        };
        if responds && !basis.lease && report.transport() == Transport::Websocket {
            self.owes_push.store(true, Ordering::SeqCst);
        }
        let (mut evaluation, mut quota) = self.evaluate_on(&basis, uid, report)?;
        if evaluation.offers {
            self.last_grant_ms
                .fetch_max(self.monotonic_ms(), Ordering::SeqCst);
        }
        let is_within_budget = || !evaluation.can_wait || self.core().may_write(uid, now);
        let mut entry = evaluation.entry.take().filter(|_| is_within_budget());
        let mut new_bodies = Vec::new();
        if let Some(entry) = &mut entry {
            new_bodies.extend(body::kept_by(&entry.writes));
            if report.message.as_deref().is_some_and(body::is_carried_by) {
                entry.writes.push(bodies.fence());
            }
            quota.outcome = Outcome::Unknown;
        }
        let attempt = Attempt {
            lease: (evaluation.offers && isolated.is_none()).then_some(lease),
            evaluated: Evaluated {
                evaluation,
                began,
                lease_expired: false,
            },
            bodies,
            new_bodies,
            quota,
        };
        Ok((attempt, entry))
    }

    /// Ends an attempt with the result of proposing its entry.
    pub(super) fn conclude(
        &self,
        uid: Uid,
        mut attempt: Attempt<'_>,
        result: Result<u64, ProposeError>,
    ) -> Result<Evaluated, ProposeError> {
        attempt.quota.outcome = match &result {
            Ok(_) => Outcome::Stored,
            Err(error) if error.stored_nothing() => Outcome::Nothing,
            Err(_) => Outcome::Unknown,
        };
        result?;
        let (evaluation, body_cache) = (&attempt.evaluated.evaluation, &attempt.bodies.body_cache);
        body_cache.stored(attempt.new_bodies, &evaluation.cache_entries);
        if evaluation.can_wait {
            self.core().wrote(uid);
        }
        let lease_expired = attempt.lease.is_some_and(|lease| !self.holds(lease));
        self.owes_push.fetch_or(lease_expired, Ordering::SeqCst);
        Ok(Evaluated {
            lease_expired,
            ..attempt.evaluated
        })
    }

    fn evaluate_on(
        &self,
        basis: &Basis<'_>,
        uid: Uid,
        report: &Report,
    ) -> Result<(Evaluation, Reservation<'_>), Error> {
        let (snapshot, known) = (basis.snapshot, basis.known);
        let re_offering = self.re_offering.load();
        let stored = self.stored(uid)?;
        let record = stored.as_ref().map(|(_, agent)| agent);
        let (token_labels, tombstone) = self.check_enrolment(uid, record, report)?;
        let ownership = record.map(ownership).unwrap_or_default();
        let assignment =
            assignment_of(&self.index.read(), snapshot, uid, ownership).map(OwnedAssignment::of);
        self.expire_quotas();
        let quota = RefCell::new(Reservation::of(&self.quotas));
        let reserve = |desired: &Desired, facts: &dyn Facts, unhealthy: bool| {
            let waits = self.awaits_inheritance(record, &report.token, facts, desired)
                || self.awaits_move(record, report);
            // Quotas come from the control leader, and an agent without a config has no traffic to disrupt.
            !waits
                && (basis.isolated.is_some() || quota.borrow_mut().take(desired, facts, unhealthy))
        };
        let context = evaluate::Context {
            snapshot,
            assignment: assignment.as_ref().map(OwnedAssignment::borrow),
            lease: basis.lease,
            isolated: basis.isolated,
            replies: basis.responds,
            token_labels: &token_labels,
            // A forgotten agent starts again, whatever its last sequence number was.
            last_message: known.last_message.filter(|_| record.is_some()),
            skipped: known.skipped,
            full_asked_ms_ago: known.full_asked_ms_ago,
            has_gap: known.has_gap,
            may_ask_full: &|| self.core().may_ask_full(self.monotonic_ms()),
            config: &|delivery| self.config_of(delivery),
            desired_config: &|desired| desired_config(&self.control.read(), desired),
            offered: &|delivered| delivered.offered(&self.secret_values()),
            re_offers: &|family| re_offering.contains(family),
            reserve_quota: &reserve,
            queues: self,
            body_cache: basis.body_cache,
            body: &|address| GetBody(address.to_vec()).run(self).ok().flatten(),
            secrets: &|agent, text| self.secrets(snapshot, agent, text),
            knows_components: &|hash| self.index.read().components.contains_key(hash),
            build: &|hash| Some(self.index.read().components.get(hash)?.build.clone()),
            offer_timeout_ms: millis(self.config.offer_timeout),
            led_ms: self.led_ms(),
            offer_age_max_ms: self.offer_age_max_ms(),
            now_ms: now_ms(),
            new_uid: new_uid(uid),
            duplicate: known.duplicate,
        };
        let stored = stored.as_ref().map(|(version, agent)| (*version, agent));
        let evaluation = evaluate::evaluate(uid, report, stored, tombstone.as_ref(), &context);
        Ok((evaluation, quota.into_inner()))
    }

    /// Checks a known agent's token. For a new agent, returns its trusted labels, and its archived record or tombstone.
    fn check_enrolment(
        &self,
        uid: Uid,
        record: Option<&store::Agent>,
        report: &Report,
    ) -> Result<(BTreeMap<String, String>, Option<store::Agent>), Error> {
        // The agents that were registered without a token before the upgrade stay, whichever user runs them.
        let is_exempt = |agent: &store::Agent| agent.token.is_empty() && !agent.needs_trust;
        if report.token == proto::token::OTHER_USER && !record.is_some_and(is_exempt) {
            return Err(Error::OtherUser { uid });
        }
        if let Some(agent) = record {
            check_token(uid, agent, report)?;
            return Ok((BTreeMap::new(), None));
        }
        let mut labels = self.token_labels(uid, &report.token)?;
        self.label_region(&mut labels);
        let tombstone = match self.document(uid, table::ARCHIVE)? {
            None => self.document(uid, table::TOMBSTONE)?,
            archived => archived,
        };
        Ok((labels, tombstone.map(|(_, agent)| agent)))
    }

    /// The secrets to hide in a text from this agent.
    pub(crate) fn secrets(&self, snapshot: &Snapshot, agent: &store::Agent, text: Text) -> Mask {
        // Finding a revision's secrets for the first time is slow, so the documents are unlocked first.
        let revisions = masks::known_to(&self.control.read(), snapshot, agent, text);
        masks::of_revisions(&revisions, text).with_stored(self.secret_values().fingerprints())
    }

    /// A copy, so that the documents are not locked while a config is filled in.
    pub(super) fn secret_values(&self) -> state::control::secrets::Values {
        self.control.read().secret_values.clone()
    }

    pub(super) fn config_of(&self, delivery: &store::Delivery) -> Option<Arc<Delivered>> {
        let store::Delivery { family, role, .. } = delivery;
        let (revision, rollout) = (delivery.revision, &delivery.rollout);
        let (documents, hash) = (self.control.read(), crate::control::digest(&delivery.hash));
        delivered_config(&documents, family, role, revision, rollout, hash)
    }

    /// The labels that a token binds to the agents that it enrols. If the token has not reached this node yet, the gateway
    /// has to retry.
    fn token_labels(&self, uid: Uid, token: &str) -> Result<BTreeMap<String, String>, Error> {
        let documents = self.control.read();
        let credential = proto::credential::Credential::named(token);
        match documents
            .tokens
            .get(credential.map_or(token, |it| it.token))
        {
            Some(token) => Ok(token.value.labels.clone()),
            None if token.is_empty() => Ok(BTreeMap::new()),
            None => Err(Error::NotLeader { uid }),
        }
    }
}

fn check_token(uid: Uid, agent: &store::Agent, report: &Report) -> Result<(), Error> {
    if agent.token == report.token || agent.token.is_empty() || report.message.is_none() {
        return Ok(());
    }
    Err(Error::Token {
        uid,
        enrolled: agent.token.clone(),
        token: report.token.clone(),
    })
}

/// The quota that an offer uses until its entry's outcome is known: see [`Partition::learn_outcomes`].
struct Reservation<'a> {
    quotas: &'a quota::QuotaTracker,
    key: Option<quota::QuotaKey>,
    outcome: Outcome,
}

impl<'a> Reservation<'a> {
    fn of(quotas: &'a quota::QuotaTracker) -> Self {
        Reservation {
            quotas,
            key: None,
            outcome: Outcome::Nothing,
        }
    }

    /// False if the quota is used up.
    fn take(&mut self, desired: &Desired, facts: &dyn Facts, unhealthy: bool) -> bool {
        match self.quotas.take(desired, facts, unhealthy) {
            quota::QuotaDecision::Exhausted => return false,
            quota::QuotaDecision::Unlimited => {}
            quota::QuotaDecision::Reserved(key) => self.key = Some(key),
        }
        true
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        if let Some(key) = &self.key {
            self.quotas.settle(key, self.outcome);
        }
    }
}

/// A new UUIDv7 in the old uid's slot, so that one entry can hold the record, the alias and the response to a retry.
fn new_uid(old: Uid) -> Uid {
    let mut bytes = runtime::new_uuid();
    bytes[14] = (bytes[14] & !0x03) | (old.as_bytes()[14] & 0x03);
    bytes[15] = old.as_bytes()[15];
    Uid::from_wire(&bytes).unwrap_or(old)
}
