//! Notices the local files beneath an agent's config, and checks that they do not undo what a rollout removes.
//!
//! Agents with the same configs share each result, so a wave parses a config once and not once for each member.

use std::sync::Arc;

use fleet::desired_state::{Desired, Reason, RevisionNumber};
use otelconfig::read::host::{Overlap, Removal};
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::store::{self, DeliveryState, RemovalCheck};

use super::Evaluator;
use crate::inventory::{runs_local_files, stored_overlap};
use crate::partition::config::removals;
use crate::partition::merge::cut;

/// Entries of each cache. It is enough for two revisions with the most rows of variables.
const CACHED_MAX: usize = 4_096;

/// Of the names in a leftover's sentence.
const NAMES_BYTES_MAX: usize = 300;

impl Evaluator<'_> {
    /// Completes a new delivery.
    pub(super) fn watch_local_files(
        &mut self,
        delivery: &mut store::Delivery,
        before: Option<&store::Delivery>,
        desired: &Desired,
    ) {
        let Some(before) = before else {
            self.agent.first_config = self.first_config();
            // It runs a remote config that this record does not know, as when a forgotten host is restored.
            if self.agent.first_config.is_none()
                && delivery.state() == DeliveryState::Offered
                && let Some(ran) = self.running_config(true)
            {
                self.agent.lost_config = Some(store::LostConfig {
                    seen_ms: self.ctx.now_ms,
                    restored: false,
                    ran: Some(ran),
                });
            }
            return delivery.set_overlap(stored_overlap(self.first_overlap(delivery)));
        };
        delivery.overlap = before.overlap;
        delivery.removal_check = match desired.reason {
            _ if before.hash == delivery.hash => before.removal_check.clone(),
            Reason::Wave { .. } => Some(self.check_against(before))
                .filter(|it| !self.removals(it, delivery).is_empty()),
            _ => None,
        };
    }

    /// Looks for leftovers once the delivery is applied, and again whenever the effective config changes.
    pub(super) fn check_removals(&mut self) {
        let has_news = self.merged.status || self.merged.effective.is_some();
        let delivery = self
            .agent
            .delivery
            .as_ref()
            .filter(|it| has_news && it.state() == DeliveryState::Applied);
        let Some(leftover) = delivery.and_then(|it| self.leftover(it)) else {
            return;
        };
        if let Some(check) = self
            .agent
            .delivery
            .as_mut()
            .and_then(|it| it.removal_check.as_mut())
            && check.leftover != leftover
        {
            check.leftover = leftover;
            (check.found_epoch, check.found_ms) = (self.ctx.snapshot.epoch.0, self.ctx.now_ms);
        }
    }

    /// `None` if it is unknown what the host has run.
    pub(super) fn first_config(&self) -> Option<store::FirstConfig> {
        let mut first = self.running_config(runs_local_files(&self.agent)?)?;
        if !first.pipelines.is_empty() {
            first.outline = self.running()?.outline.clone();
        }
        Some(first)
    }

    pub(super) fn running_config(&self, has_config: bool) -> Option<store::FirstConfig> {
        let mut config = store::FirstConfig {
            started_ms: self.agent.started_ms,
            offered_ms: self.ctx.now_ms,
            ..store::FirstConfig::default()
        };
        if has_config {
            let running = self.running()?;
            let exits = running.exits.clone()?;
            (config.pipelines, config.masked) = (exits.pipelines, exits.masked);
            config.counters = running.counters.clone();
        }
        Some(config)
    }

    fn first_overlap(&self, delivery: &store::Delivery) -> Overlap {
        static FOUND: Memo<Overlap> = Memo::new(CACHED_MAX);
        match runs_local_files(&self.agent) {
            None => Overlap::Unknown,
            Some(false) => Overlap::Nothing,
            Some(true) => self
                .shared(&FOUND, &[&delivery.hash], |effective| {
                    let delivered = (self.ctx.config)(delivery)?.merged()?;
                    Some(Overlap::of(effective, &delivered))
                })
                .unwrap_or_default(),
        }
    }

    /// A removal that a superseded rollout did not achieve is still checked.
    fn check_against(&self, before: &store::Delivery) -> RemovalCheck {
        let stable = self
            .ctx
            .snapshot
            .family(&before.family)
            .and_then(|it| it.stable);
        let is_open = |it: &&RemovalCheck| {
            before.state() != DeliveryState::Applied
                || !it.leftover.is_empty() && stable != RevisionNumber::stored(before.revision)
        };
        match before.removal_check.as_ref().filter(is_open) {
            Some(open) => RemovalCheck {
                leftover: String::new(),
                ..open.clone()
            },
            None => RemovalCheck {
                hash: before.hash.clone(),
                family: before.family.clone(),
                role: before.role.clone(),
                revision: before.revision,
                ..RemovalCheck::default()
            },
        }
    }

    fn removals(&self, check: &RemovalCheck, delivery: &store::Delivery) -> Arc<[Removal]> {
        static FOUND: Memo<Arc<[Removal]>> = Memo::new(16 * CACHED_MAX);
        let key = Digest::of("muster.removals.v1", &[&check.hash, &delivery.hash]);
        let compute = || {
            let RemovalCheck {
                hash,
                family,
                role,
                revision,
                ..
            } = check.clone();
            let old = (self.ctx.config)(&store::Delivery {
                hash,
                family,
                role,
                revision,
                ..store::Delivery::default()
            })?;
            let new = (self.ctx.config)(delivery)?;
            let found = Arc::<[_]>::from(removals(&old.files, &new.files));

            let weight = 1 + found.len();
            Some((found, weight))
        };
        FOUND.try_get_or(key, compute).unwrap_or_default()
    }

    /// Empty if the removals have taken effect. `None` if there is nothing to check, or no config to check it in.
    fn leftover(&self, delivery: &store::Delivery) -> Option<String> {
        static FOUND: Memo<String> = Memo::new(CACHED_MAX);
        let check = delivery.removal_check.as_ref()?;
        self.shared(&FOUND, &[&check.hash, &delivery.hash], |effective| {
            let all = Some(self.removals(check, delivery)).filter(|it| !it.is_empty())?;
            let remaining = all.iter().filter(|it| it.remains_in(effective));
            Some(
                Removal::describe(remaining).map_or(String::new(), |(names, remedy)| {
                    format!(
                        "a local config file keeps {}, which this change removes: {remedy}",
                        cut(&names, NAMES_BYTES_MAX)
                    )
                }),
            )
        })
    }
}
