//! What an agent should run, and whether it is offered that now.

use fleet::desired_state::{
    Desired, Epoch, PreviousOwner, Reason, RevisionNumber, Snapshot, Subject, desired, key,
    token_name,
};
use fleet::offer::{self, Decision, Reported, Situation, State, Why};
use otelconfig::family::ConfigMap;
use primitives::digest::Digest;
use proto::edge::Transport;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};

use super::Evaluator;
use crate::drift::{self, Last, Seen};
use crate::inventory::build::available;
use crate::inventory::upgrade::{accepts_packages, installed};
use crate::inventory::{
    RecordFacts, is_healthy, keep_old_facts, old_facts, old_key, owner, ownership, previous_owner,
    reported, reverted, store_key,
};

impl Evaluator<'_> {
    pub(super) fn desired(&self) -> Desired {
        self.with_subject(desired)
    }

    /// The key to store with an offer. A stop, a baseline or a config without variables keeps the family's last one.
    pub(super) fn key_for(&self, desired: &Desired) -> Option<store::RowKey> {
        let (name, role) = desired.owner.as_ref()?;
        let chosen = self.with_subject(|subject, snapshot| {
            let family = snapshot.family(name)?;
            let role = family.role(desired.revision?, role)?;
            Some(store::RowKey {
                by: role.rows()?.by().to_owned(),
                value: subject.key_in(family, role)?.to_owned(),
            })
        });
        let last = self.agent.delivery.as_ref().filter(|it| it.family == *name);
        chosen.or_else(|| last?.key.clone())
    }

    /// The old facts to store with an offer: none once it has the add-ons that the present ones choose.
    pub(super) fn old_facts_for(&self, desired: &Desired) -> Option<Vec<store::OldFact>> {
        let (name, role) = desired.owner.as_ref()?;
        let last = self
            .agent
            .delivery
            .as_ref()
            .filter(|it| it.family == *name && !it.old_facts.is_empty())?;
        let is_undecided = self.with_subject(|subject, snapshot| {
            let family = snapshot.family(name)?;
            Some(subject.awaits_addon_decision(family, family.role(desired.revision?, role)?))
        });
        // A stop, a baseline or a pin decides nothing about the stable revision's add-ons.
        (is_undecided != Some(false) || desired.reason == Reason::Pinned)
            .then(|| last.old_facts.clone())
    }

    /// Keeps the agent's add-ons if its report has changed its attributes.
    pub(super) fn keep_addons(&mut self) {
        if let Some(before) = self
            .before
            .filter(|it| it.attributes != self.agent.attributes)
        {
            keep_old_facts(&mut self.agent, &RecordFacts(before), self.ctx.snapshot);
        }
    }

    /// The previous owner to store with an offer. Only the offer of a wave has one.
    pub(super) fn previous_owner_for(&self, desired: &Desired) -> Option<store::Owner> {
        let Reason::Wave { .. } = desired.reason else {
            return None;
        };
        self.with_subject(|agent, snapshot| match agent.owner_before_wave(snapshot) {
            PreviousOwner::Unknown => None,
            PreviousOwner::None => Some(store::Owner::default()),
            PreviousOwner::Some((family, role)) => Some(store::Owner {
                family: family.to_owned(),
                role: role.to_owned(),
            }),
        })
    }

    /// The `by` to store the agent's present key for without an offer: its key has changed within its row, or a revision
    /// has changed `by` and left its config as it was.
    fn by_to_store(&self) -> Option<&str> {
        let (last, facts) = (self.agent.delivery.as_ref()?, RecordFacts(&self.agent));
        let family = self.ctx.snapshot.family(&last.family)?;
        if let Some((by, old)) = old_key(&self.agent, &facts) {
            return family.is_same_row(by, old, key(by, &facts)).then_some(by);
        }
        let role = family.role(family.stable?, &last.role)?;
        let by = role.rows()?.by();
        let is_new = last.key.as_ref().is_none_or(|stored| stored.by != by);
        let delivery = || self.with_subject(|agent, _| agent.delivery_in(family, role));
        (is_new && delivery() == Digest::from_slice(&last.hash)).then_some(by)
    }

    pub(super) fn with_subject<'s, T>(
        &'s self,
        f: impl FnOnce(&Subject<'_, RecordFacts<'s>>, &Snapshot) -> T,
    ) -> T {
        let facts = RecordFacts(&self.agent);
        let delivery = self.agent.delivery.as_ref();
        let ownership = ownership(&self.agent);
        // A component list in this message is not stored yet.
        let listed = self.report.message.as_deref();
        let listed = listed.and_then(|message| message.available_components.as_ref());
        let listed = listed.filter(|list| !list.components.is_empty());
        let listed = listed.map(available);
        let named = self.agent.components.as_ref();
        let build = named.and_then(|list| (self.ctx.build)(&list.hash));
        let stored = build.as_ref().and_then(|build| build.available());
        let stored_owner = delivery.and_then(|it| it.previous_owner.as_ref());
        let old_facts = old_facts(&self.agent);
        let refused = self.refused_hashes();
        let subject = Subject {
            uid: *self.uid.as_bytes(),
            owned_since: delivery.map(|d| Epoch(d.owned_since)),
            granted: ownership.granted,
            resolved: ownership.resolved,
            kept_from: &self.agent.kept_from,
            old_key: old_key(&self.agent, &facts),
            old_facts: &old_facts,
            refused: &refused,
            stopped: self.agent.stopped,
            components: listed.as_ref().or(stored),
            accepts_packages: accepts_packages(self.agent.capabilities),
            installed: installed(&self.agent),
            facts: &facts,
            token: token_name(&self.agent.token),
            owner: ownership.owner,
            delivery: delivery.and_then(|d| Digest::from_slice(&d.hash)),
            revision: delivery.and_then(|d| RevisionNumber::stored(d.revision)),
            offered_by: delivery.map_or("", |d| d.rollout.as_str()),
            previous_owner: previous_owner(stored_owner.map(|it| (&*it.family, &*it.role))),
            assignment: self.ctx.assignment,
        };
        f(&subject, self.fallback().unwrap_or(self.ctx.snapshot))
    }

    /// The snapshot for an agent that would otherwise have no config until the region is reconnected.
    pub(super) fn fallback(&self) -> Option<&Snapshot> {
        self.ctx.isolated.filter(|_| self.reported_hash().is_none())
    }

    pub(super) fn may_offer(&self, desired: &Desired) -> bool {
        self.ctx.lease || self.fallback().is_some() && desired.reason == Reason::Stable
    }

    /// Offers or adopts the desired config if that is due. Returns whether an offer is due but has to wait.
    pub(super) fn decide(&mut self) -> bool {
        if let Some(by) = self.by_to_store().map(str::to_owned) {
            store_key(&mut self.agent, by);
        }
        let desired = self.desired();
        self.reset_drain(&desired);
        let mut lacks_package = false;
        if let (Some((family, role)), Some(hash)) = (&desired.owner, desired.delivery) {
            if self.is_installing_another(hash) {
                if desired.offerable && self.may_offer(&desired) {
                    self.cancel_package();
                }
                return desired.offerable;
            }
            if self.forgoes_package(family, role, desired.revision) {
                self.lift_refusal(hash, &desired.reason);
            } else if let Some(package) = self.missing_package(family, hash) {
                if desired.offerable && self.awaits_component_list() {
                    return true;
                }
                lacks_package = true;
                if desired.offerable && !self.defers_package(&desired, self.agent.delivery.as_ref())
                {
                    self.inherit_refusal(&package, hash);
                }
            }
        }
        match self.offer_decision(&desired, lacks_package) {
            Decision::Nothing(_) => false,
            Decision::Adopt(hash) => {
                self.deliver(&desired, hash, State::Applied);
                false
            }
            Decision::Offer(hash) => self.try_offer(&desired, hash),
        }
    }

    fn refused_hashes(&self) -> Vec<Digest> {
        let refusals = self.agent.refused.iter();
        refusals
            .filter_map(|it| Digest::from_slice(&it.hash))
            .collect()
    }

    fn offer_decision(&mut self, desired: &Desired, lacks_package: bool) -> Decision {
        let refused = self.refused_hashes();
        // A cancelled package has changed nothing, so the config that the agent reports needs no new offer.
        let last = self
            .last_offer()
            .filter(|it| Some(it.hash) == desired.delivery || !self.has_cancelled_package());
        let reported_now = self.agent.status.as_ref().and_then(reported);
        let owner = owner(&self.agent);
        let situation = Situation {
            desired: desired.delivery,
            offerable: desired.offerable,
            last,
            // An agent that runs the config on another collector does not have the delivery.
            reported: reported_now.filter(|_| !lacks_package && !self.awaits_restart()),
            refused: &refused,
            accepts: self.agent.capabilities & AgentCapabilities::AcceptsRemoteConfig as u64 != 0,
            many_collectors: crate::bridge::withholds(&self.agent, self.ctx.snapshot, desired),
            duplicate: self.agent.duplicate,
            doubt: self.doubt(),
            changes_owner: changes_owner(owner, desired),
            has_quota: true,
            proves_not_received: self.proves_not_received(),
            is_restart: self.is_restart(desired),
        };
        match offer::decide(&situation) {
            Decision::Nothing(Why::Settled) => self.reoffer_if_drifted(desired, &situation),
            decided => decided,
        }
    }

    /// Returns whether the offer has to wait.
    fn try_offer(&mut self, desired: &Desired, hash: Digest) -> bool {
        if let Some(pending) = self.withhold_baseline(desired) {
            return pending;
        }
        if !self.may_offer(desired) || self.offer_must_wait() || self.awaits_drain(desired) {
            return true;
        }
        // The budget has counted a starting agent as unhealthy until this report.
        let unhealthy =
            self.was_starting() || self.agent.health.as_ref().is_some_and(|h| !h.healthy);
        if !self.has_just_installed(hash)
            && !(self.ctx.reserve_quota)(desired, &RecordFacts(&self.agent), unhealthy)
        {
            return true;
        }
        if self.is_restart(desired) {
            self.order_restart(desired, hash);
            return false;
        }
        // An empty config stops the collector, which only an operator may order.
        let config = (self.ctx.desired_config)(desired)
            .filter(|c| has_content(&c.files) || desired.reason == Reason::Stopped);
        let Some(config) = config.and_then(|it| (self.ctx.offered)(&it)) else {
            return false;
        };
        let reported_now = self.agent.status.as_ref().and_then(reported);
        self.deliver(desired, hash, State::Offered);
        self.offer = Some((hash, config));
        // opamp-go sends a status only when it changes, so this offer would get no answer.
        self.asks_full |= self.is_reoffer && reported_now == Some((hash, Reported::Applied));
        false
    }

    /// Offers the applied config again if the agent has drifted from it and its family's policy allows that.
    pub(super) fn reoffer_if_drifted(
        &mut self,
        desired: &Desired,
        situation: &Situation<'_>,
    ) -> Decision {
        let seen = Seen {
            identity: drift::identity(situation.duplicate, || reverted(&self.agent)),
            healthy: is_healthy(&self.agent),
            reported: situation.reported,
            last: self.agent.delivery.as_ref().and_then(Last::stored),
            refused: situation.refused,
        };
        let policy = desired.owner.as_ref();
        let policy = policy.is_some_and(|(family, _)| (self.ctx.re_offers)(family));
        let hash = desired.delivery.filter(|_| policy && situation.offerable);
        let hash = hash.filter(|_| drift::heals(&seen, desired));
        self.is_reoffer = hash.is_some();
        hash.map_or(Decision::Nothing(Why::Settled), Decision::Offer)
    }

    /// Whether the agent cannot take an offer in this response.
    pub(super) fn offer_must_wait(&self) -> bool {
        // A new build may lack components that the config needs, which its next message will show.
        self.restarts_first() || self.is_silent() || self.reports_new_build() || self.is_starting()
    }

    /// Over HTTP, a response with a restart command can carry nothing else.
    fn restarts_first(&self) -> bool {
        self.agent.restart_pending
            && self.accepts_restart()
            && self.report.transport() != Transport::Websocket
    }

    /// Whether this response is the first to request the component list. An agent that ignores it still gets its offer.
    fn reports_new_build(&self) -> bool {
        let hash = |agent: &store::Agent| agent.components.as_ref().map(|list| list.hash.clone());
        self.asks_components() && self.before.and_then(hash) != hash(&self.agent)
    }

    /// A disconnected agent may never read a pushed offer, and would then count as vanished.
    fn is_silent(&self) -> bool {
        self.report.message.is_none() && self.agent.link() != Link::Connected
    }

    pub(super) fn accepts_restart(&self) -> bool {
        self.agent.capabilities & AgentCapabilities::AcceptsRestartCommand as u64 != 0
    }
}

/// Whether the desired config belongs to another family or role than the agent's owner.
pub(in crate::partition) fn changes_owner<S: AsRef<str>>(
    owner: Option<(&str, &str)>,
    desired: &Desired<S>,
) -> bool {
    let next = desired.owner.as_ref();
    next.is_some_and(|(family, role)| owner != Some((family.as_ref(), role.as_ref())))
}

/// An empty map, or one of empty bodies, is an order to stop the collector.
fn has_content(config: &ConfigMap) -> bool {
    config.values().any(|file| !file.body.trim().is_empty())
}
