//! The read behind the `leaks` check.

use fleet::bucket::Bucket;
use fleet::evidence::first_sample_ms;
use fleet::evidence::leaks::{Leaks, Updated};
use fleet::exception::{self, Exception};
use fleet::overlay::qualified;
use partition::Partition;
use partition::client::Query;
use partition::control::Documents;
use partition::control::overlays::exceptions;
use partition::ledger::now_ms;
use proto::store;
use state::partition::status::StatusScan;

use super::query::offered_ms;

/// A counter that must have no new matches.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(super) struct Gated {
    counter: u32,
    exempt_roles: Vec<String>,
    exceptions: Vec<Exception>,
}

/// The counters of the overlays that mask `revision`. `parent` is the overlay whose rollout delivers it, if one does. That
/// rollout goes on despite its own matches, since some masking is better than none.
pub(super) fn gated(documents: &Documents, revision: &store::Revision, parent: &str) -> Vec<Gated> {
    let others = documents.masking(revision).into_iter();
    let others = others.filter(|(used, _)| qualified(&used.name) != parent);
    let gated = |(used, counter): (&store::OverlayUse, u32)| {
        let stable = documents
            .head(&qualified(&used.name))
            .map_or(0, |it| it.value.stable);
        let spec = documents.overlay_spec(&used.name, stable);
        let all = spec.map_or(vec![], |it| exceptions(&it.exceptions));
        exception::of_family(&all, &revision.family, now_ms())
            .is_none()
            .then(|| Gated {
                counter,
                exempt_roles: used.exempt_roles.clone(),
                exceptions: exception::live(&all, now_ms()),
            })
    };
    others.filter_map(gated).collect()
}

/// Whether a rollout of this revision gets the `leaks` check. `parent` is `overlay/NAME` or empty.
pub(crate) fn checks_leaks(
    documents: &Documents,
    revision: &store::Revision,
    parent: &str,
) -> bool {
    !gated(documents, revision, parent).is_empty()
}

/// What the members of one wave have counted since their update.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct CountMembers {
    pub rollout: store::Rollout,
    pub role: (u32, String),
    pub wave: u32,
    pub gated: Vec<Gated>,
    pub interval_ms: u64,
    /// Since when the controller has watched the wave. Counts from before may have been lost in a restart.
    pub watched_ms: u64,
    pub now_ms: u64,
}

partition::client::register!(CountMembers, "member_leaks");

impl Query for CountMembers {
    type Reply = Leaks;

    fn run(&self, partition: &Partition) -> Leaks {
        let (rollout, snapshot) = (&self.rollout, partition.snapshot());
        let mut scan = StatusScan::of(rollout, &snapshot, now_ms(), partition.silent_after_ms());
        let columns = partition.index().read();
        let usages = partition.usages();
        let members = columns
            .lists
            .get(&rollout.id)
            .into_iter()
            .flat_map(|it| it.iter());
        let members = members
            .filter(|(_, it)| (it.role, it.wave, it.unchanged) == (self.role.0, self.wave, false));
        let mut leaks = Leaks::default();
        for (row, member) in members.filter_map(|(uid, it)| Some((columns.rows.get(uid)?, it))) {
            let delivery = row.delivery.as_deref();
            let is_running = match scan.bucket(row, member, true) {
                Bucket::Waiting | Bucket::PendingPickup | Bucket::Applying => {
                    leaks.tally.pending += 1;
                    continue;
                }
                Bucket::Converged | Bucket::Soaking => true,
                // What a member leaked before it failed or left still counts.
                _ if delivery.is_some_and(|it| *it.rollout == rollout.id) => false,
                _ => continue,
            };
            let applied_ms = delivery.map_or(0, |it| it.converged_ms.max(it.offered_ms));
            let due_ms = applied_ms.max(self.watched_ms) + first_sample_ms(self.interval_ms);
            let updated = Updated {
                uid: *row.uid.as_bytes(),
                series: usages.series(row.uid),
                offered_ms: offered_ms(row),
                is_overdue: !is_running || self.now_ms >= due_ms,
            };
            let applies = |it: &Gated| {
                !it.exempt_roles.contains(&self.role.1)
                    && !it
                        .exceptions
                        .iter()
                        .any(|it| it.covers(&rollout.family, row))
            };
            let gates = |counter| {
                self.gated
                    .iter()
                    .any(|it| it.counter == counter && applies(it))
            };
            leaks.add(&updated, gates, rollout.replaced.is_empty());
        }
        leaks
    }
}
