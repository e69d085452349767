//! The package of a delivery.
//!
//! An offer sends the package, and the agent's package statuses move the delivery as its config statuses do later. An
//! agent that switches [pairs](proto::pair) gets the config in the same message. Once the package is installed the
//! delivery is due again: it is adopted if the agent reports the config, and otherwise a second offer sends that. Both
//! offers pass the same lease, fence and rollout checks.
//!
//! Some deliveries begin with one more offer, of the config alone: see [`Evaluator::defers_package`]. The package follows
//! whatever the agent answers.

use std::sync::Arc;

use fleet::desired_state::{
    Desired, Reason, RevisionNumber, SnapshotFamily, SnapshotRole, Subject,
};
use fleet::offer::State;
use otelconfig::collector::{self, Collector, Need, Package};
use primitives::digest::Digest;
use proto::opamp::{self, AgentToServer};
use proto::store::{self, DeliveryState, PackagePhase, PackageState};
use proto::{cancel, pair};

use super::Evaluator;
use super::startup::STARTUP_TIMEOUT_MS;
use crate::control::digest;
use crate::inventory::RecordFacts;
use crate::inventory::upgrade::{accepts_packages, awaits_package, installed, status_of_offer};
use crate::partition::merge::cut;

/// An interrupted install is offered again once, so that a package which restarts its Supervisor cannot loop.
const OFFERS_MAX: u32 = 2;

impl Evaluator<'_> {
    fn collector_of(&self, family: &str, delivery: Digest) -> Option<Arc<Collector>> {
        let snapshot = self.fallback().unwrap_or(self.ctx.snapshot);
        snapshot.family(family)?.collector_of(delivery).cloned()
    }

    /// The package that the agent must install before it gets this delivery's config.
    pub(super) fn missing_package(&self, family: &str, delivery: Digest) -> Option<Package> {
        if !accepts_packages(self.agent.capabilities) {
            return None;
        }
        let collector = self.collector_of(family, delivery)?;
        let facts = RecordFacts(&self.agent);
        let package = collector.package_for(&facts)?;
        let need = collector.need(&facts, true, installed(&self.agent));
        (need == Need::Package).then(|| package.clone())
    }

    fn has_custom_capability(&self, name: &str) -> bool {
        self.agent.custom_capabilities.iter().any(|it| it == name)
    }

    /// Whether an offer of a package has its config too.
    pub(super) fn switches_pairs(&self) -> bool {
        self.has_custom_capability(pair::CAPABILITY)
    }

    /// False if `desired` names no role.
    fn holds_for_role(
        &self,
        desired: &Desired,
        test: impl FnOnce(&Subject<'_, RecordFacts<'_>>, &SnapshotFamily, &SnapshotRole) -> bool,
    ) -> bool {
        let found = self.with_subject(|agent, snapshot| {
            let (family, role) = desired.owner.as_ref()?;
            let family = snapshot.family(family)?;
            Some(test(agent, family, family.role(desired.revision?, role)?))
        });
        found == Some(true)
    }

    /// Whether the agent is only catching up with the stable package, as a new host on an old image does.
    fn catches_up(&self, desired: &Desired) -> bool {
        !matches!(desired.reason, Reason::RolledBack { .. })
            && self.holds_for_role(desired, |agent, family, role| {
                agent.has_stable_package(family, role)
            })
    }

    /// Whether the desired config has yet to be offered ahead of its missing package. `last` is the offer before.
    ///
    /// A config may mask data, so it does not wait for a download that only catches up.
    pub(super) fn defers_package(&self, desired: &Desired, last: Option<&store::Delivery>) -> bool {
        let Some(hash) = desired.delivery else {
            return false;
        };
        let status = self.agent.status.as_ref();
        let has_config = status.is_some_and(|it| it.hash == hash.as_bytes());
        let was_answered = last.is_some_and(|it| {
            it.hash == hash.as_bytes() && phase(it).is_some_and(|it| it != PackagePhase::Deferred)
        });
        if has_config || was_answered {
            return false;
        }

        let can_run_config = || {
            self.holds_for_role(desired, |agent, family, role| {
                agent.has_components(family, role)
            })
        };
        self.catches_up(desired) && can_run_config()
    }

    /// Whether the build's components have been requested and may still come. They decide what the agent gets first, and
    /// an old image's build is unknown once the rest of the fleet has upgraded.
    pub(super) fn awaits_component_list(&self) -> bool {
        let is_new = self.ctx.now_ms < self.agent.link_since_ms + STARTUP_TIMEOUT_MS;
        is_new && self.has_unknown_components()
    }

    /// Makes a deferred package due, if `next` is the end of the config's offer. Even a failure is: the newer collector may be
    /// its cause.
    pub(super) fn ends_deferral(&mut self, next: State) -> bool {
        let is_end = !matches!(next, State::Offered | State::Applying | State::Withdrawn);
        let is_deferred =
            self.agent.delivery.as_ref().and_then(phase) == Some(PackagePhase::Deferred);
        if is_end && is_deferred {
            self.await_next_offer(PackagePhase::Due);
        }
        is_end && is_deferred
    }

    fn await_next_offer(&mut self, phase: PackagePhase) {
        self.update_package(|it, _| it.set_phase(phase));
        if let Some(delivery) = &mut self.agent.delivery {
            delivery.set_state(DeliveryState::Withdrawn);
            delivery.offers = 0;
        }
    }

    /// Whether another delivery's package may still be installed. Until then the agent's version is not final.
    pub(super) fn is_installing_another(&self, delivery: Digest) -> bool {
        let Some(last) = self.agent.delivery.as_ref() else {
            return false;
        };
        awaits_package(last)
            && last.hash != delivery.as_bytes()
            && matches!(
                last.state(),
                DeliveryState::Offered | DeliveryState::Applying
            )
    }

    /// Asks the agent to give up the install that it has begun, if it can. Each response repeats that until the install ends.
    pub(super) fn cancel_package(&mut self) {
        if self.has_custom_capability(cancel::CAPABILITY) {
            self.cancellation = status_of_offer(&self.agent).map(|it| cancel::request(&it.offer));
        }
    }

    /// Whether the agent has confirmed that it gave up the package of its last offer.
    pub(super) fn has_cancelled_package(&self) -> bool {
        let is_confirmed =
            status_of_offer(&self.agent).is_some_and(|it| it.error == cancel::CONFIRMATION);
        is_confirmed
            && self
                .last_offer()
                .is_some_and(|it| it.state == State::Withdrawn)
    }

    /// Refuses a delivery whose package has failed on this agent as part of another one.
    pub(super) fn inherit_refusal(&mut self, package: &Package, delivery: Digest) {
        let refused = &mut self.agent.refused;
        let find = |hash: Digest| refused.iter().find(|it| it.hash == hash.as_bytes());
        if let (Some(refusal), None) = (find(package.id()).cloned(), find(delivery)) {
            let hash = delivery.as_bytes().to_vec();
            refused.push(store::Refusal { hash, ..refusal });
        }
    }

    /// See [`fleet::desired_state::Subject::forgoes_package`].
    pub(super) fn forgoes_package(
        &self,
        family: &str,
        role: &str,
        revision: Option<RevisionNumber>,
    ) -> bool {
        !self.agent.refused.is_empty()
            && self.with_subject(|agent, snapshot| {
                agent.forgoes_package_of(snapshot, (family, role), revision)
            })
    }

    /// Makes a delivery due again if only its package has failed. The package itself stays refused.
    pub(super) fn lift_refusal(&mut self, delivery: Digest, reason: &Reason) {
        // A rollback that could not restore the earlier collector has failed.
        if matches!(reason, Reason::RolledBack { .. }) {
            return;
        }
        let is_it = |it: &store::Refusal| {
            it.hash == delivery.as_bytes() && it.why.starts_with(collector::INSTALL_ERROR)
        };
        let Some(at) = self.agent.refused.iter().position(is_it) else {
            return;
        };
        self.agent.refused.remove(at);
        if self
            .agent
            .delivery
            .as_ref()
            .is_some_and(|it| it.hash == delivery.as_bytes())
        {
            self.await_next_offer(PackagePhase::Sent);
        }
    }

    /// Whether this report completed a step of a delivery with a package, which therefore still holds its quota.
    pub(super) fn has_just_installed(&self, delivery: Digest) -> bool {
        let before = self.before.and_then(|it| it.delivery.as_ref());
        let was_in_flight = before.is_some_and(|it| {
            matches!(phase(it), Some(PackagePhase::Sent | PackagePhase::Deferred))
                && matches!(it.state(), DeliveryState::Offered | DeliveryState::Applying)
        });
        was_in_flight && self.is_half_delivered(delivery)
    }

    /// Whether this delivery has restarted the collector already, with the first of its offers.
    pub(super) fn is_half_delivered(&self, delivery: Digest) -> bool {
        (self.agent.delivery.as_ref()).is_some_and(|it| is_between_offers(it, delivery))
    }

    /// Completes the delivery that was just recorded in place of `before`.
    pub(super) fn add_package(&mut self, desired: &Desired, before: Option<&store::Delivery>) {
        let Some(mut delivery) = self.agent.delivery.take() else {
            return;
        };
        let hash = digest(&delivery.hash);
        let collector = self.collector_of(&delivery.family, hash);
        let version = collector.map(|it| it.version.to_string());
        delivery.collector_version = version.unwrap_or_default();
        delivery.package = None;
        let first = before.filter(|it| is_between_offers(it, hash));
        if let Some(first) = first {
            // Gates judge the package and the config as one change.
            delivery.offered_ms = first.offered_ms;
            delivery.was_healthy = first.was_healthy;
            delivery.previous.clone_from(&first.previous);
        }
        let revision = RevisionNumber::stored(delivery.revision);
        if let Some(package) = self.missing_package(&delivery.family, hash)
            && !self.forgoes_package(&delivery.family, &delivery.role, revision)
        {
            let defers = self.defers_package(desired, before);
            let phase = if defers {
                PackagePhase::Deferred
            } else {
                PackagePhase::Sent
            };
            delivery.package = Some(Box::new(store::PackageOffer {
                id: package.id().as_bytes().to_vec(),
                sha256: package.sha256.to_vec(),
                phase: phase.into(),
                progress_ms: self.ctx.now_ms,
            }));
            if !defers {
                let detail = format!("{} from {}", delivery.collector_version, package.url);
                self.note_package("package.offer", "package offered", detail);
            }
        } else if let Some(first) = first {
            delivery.package.clone_from(&first.package);
            if let Some(package) = &mut delivery.package {
                package.set_phase(PackagePhase::Configuring);
                package.progress_ms = self.ctx.now_ms;
            }
        }
        self.agent.delivery = Some(delivery);
    }

    /// The message for a delivery that waits for its package. The delivery hash identifies the offer.
    pub(super) fn packages_available(&self) -> Option<opamp::PackagesAvailable> {
        let delivery = self.agent.delivery.as_ref()?;
        let collector = self.collector_of(&delivery.family, digest(&delivery.hash))?;
        let id = &delivery.package.as_ref()?.id;
        let mut packages = collector.packages.iter();
        let package = packages.find(|it| it.id().as_bytes() == id.as_slice())?;
        let top_level = opamp::PackageAvailable {
            r#type: opamp::PackageType::TopLevel.into(),
            version: collector.version.to_string(),
            hash: package.sha256.to_vec(),
            file: Some(opamp::DownloadableFile {
                download_url: package.url.clone(),
                content_hash: package.sha256.to_vec(),
                signature: package.signature.clone().into_bytes(),
                headers: None,
            }),
        };
        Some(opamp::PackagesAvailable {
            packages: [(String::new(), top_level)].into(),
            all_packages_hash: delivery.hash.clone(),
        })
    }

    /// Updates the last offer from the reported package status and collector version.
    pub(super) fn advance_package(&mut self, message: &AgentToServer) {
        let delivery = self.agent.delivery.as_ref();
        let was_sent = |it: &&store::Delivery| {
            !matches!(
                phase(it),
                None | Some(PackagePhase::Deferred | PackagePhase::Due)
            )
        };
        let Some(delivery) = delivery.filter(was_sent).cloned() else {
            return;
        };
        let status = status_of_offer(&self.agent).cloned();
        let reported = status.as_ref().map(store::PackageStatus::state);
        let is_awaited = awaits_package(&delivery);
        match delivery.state() {
            DeliveryState::Failed | DeliveryState::RolledBackByAgent => return,
            // After a retry nothing has been sent yet, so the agent repeats its earlier status.
            DeliveryState::Withdrawn if is_awaited && delivery.offers == 0 => return,
            _ => {}
        }
        if reported == Some(PackageState::Failed) && self.merged.package {
            let error = status.unwrap_or_default().error;
            // A cancelled package is not at fault, so a later rollout may offer it again.
            return match error == cancel::CONFIRMATION
                && is_awaited
                && delivery.offers <= OFFERS_MAX
            {
                true => self.set_delivery_state(State::Withdrawn, ""),
                false => self.fail_package(&delivery, &error),
            };
        }
        if !is_awaited {
            return;
        }
        let is_done = matches!(reported, None | Some(PackageState::Installed));
        let missing = self.missing_package(&delivery.family, digest(&delivery.hash));
        if is_done && missing.is_none() && self.knows_collector(&delivery) {
            self.finish_package(&delivery);
        } else if self.starts_session(message) && !is_done && delivery.offers < OFFERS_MAX {
            // opamp-go restores its last status after a restart, but does not resume the download.
            self.set_delivery_state(State::Withdrawn, "");
        } else if let Some(status) = status.filter(|_| self.merged.package_progress) {
            self.note_progress(status);
        }
    }

    /// An error alone is no progress: the agent is retrying its download, which must time out in the end.
    fn note_progress(&mut self, status: store::PackageStatus) {
        let before = self.before.and_then(|it| it.package.as_deref());
        let mut before = before.cloned().unwrap_or_default();
        if !status.error.is_empty() && status.error != before.error {
            self.note_transition("download failed", "", "", &status.error);
            if let Some(delivery) = &mut self.agent.delivery {
                delivery.error = cut(&install_error(delivery, &status.error), 1024);
            }
        }

        before.error.clone_from(&status.error);
        if before != status {
            self.set_delivery_state(State::Applying, "");
            self.update_package(|it, now_ms| it.progress_ms = now_ms);
        }
    }

    /// Fails the stable package if its download has just timed out. Otherwise a host that cannot reach the mirror would
    /// hold up every later config change.
    pub(super) fn give_up_catching_up(&mut self) {
        let is_stalled =
            |it: &store::Delivery| awaits_package(it) && it.state() == DeliveryState::NoAnswer;
        let Some(delivery) = self.agent.delivery.clone().filter(is_stalled) else {
            return;
        };
        let status = status_of_offer(&self.agent).filter(|it| !it.error.is_empty());
        let Some(error) = status.map(|it| it.error.clone()) else {
            return;
        };

        let desired = self.desired();
        if desired.delivery == Some(digest(&delivery.hash)) && self.catches_up(&desired) {
            self.fail_package(&delivery, &error);
        }
    }

    /// False once the delivery's revision has left the desired state.
    fn knows_collector(&self, delivery: &store::Delivery) -> bool {
        self.collector_of(&delivery.family, digest(&delivery.hash))
            .is_some()
    }

    fn finish_package(&mut self, delivery: &store::Delivery) {
        self.await_next_offer(PackagePhase::Installed);
        let version = delivery.collector_version.clone();
        if accepts_packages(self.agent.capabilities) {
            self.note_package("package.installed", "package installed", version);
        }
    }

    fn fail_package(&mut self, delivery: &store::Delivery, error: &str) {
        let why = install_error(delivery, error);
        // Config statuses say nothing about this failure.
        self.update_package(|it, _| it.set_phase(PackagePhase::Sent));
        self.set_delivery_state(State::Failed, &why);
        // A corrected config can use the same package.
        if error.starts_with(pair::CONFIG_REFUSED) {
            return;
        }

        let id = delivery.package.iter().flat_map(|it| it.id.clone());
        let refusal = store::Refusal {
            hash: id.collect(),
            why: cut(&why, 512),
            at_ms: self.ctx.now_ms,
            epoch: self.ctx.snapshot.epoch.0,
        };
        if !self.agent.refused.iter().any(|it| it.hash == refusal.hash) {
            self.agent.refused.push(refusal);
        }
    }

    fn update_package(&mut self, update: impl FnOnce(&mut store::PackageOffer, u64)) {
        let delivery = self.agent.delivery.as_mut();
        if let Some(package) = delivery.and_then(|it| it.package.as_deref_mut()) {
            update(package, self.ctx.now_ms);
        }
    }

    fn note_package(&mut self, action: &str, kind: &str, detail: String) {
        self.note_transition(kind, "", "", &detail);
        self.audit("partition", action, detail);
    }
}

fn install_error(delivery: &store::Delivery, error: &str) -> String {
    let version = &delivery.collector_version;
    format!("{} {version}: {error}", collector::INSTALL_ERROR)
}

fn phase(delivery: &store::Delivery) -> Option<PackagePhase> {
    delivery.package.as_ref().map(|it| it.phase())
}

/// Whether one step of this delivery is done and the next has not been offered.
fn is_between_offers(delivery: &store::Delivery, hash: Digest) -> bool {
    delivery.hash == hash.as_bytes()
        && matches!(
            phase(delivery),
            Some(PackagePhase::Installed | PackagePhase::Due)
        )
}
