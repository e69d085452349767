//! The read behind the `leaks` check.

use std::collections::BTreeMap;

use fleet::bucket::Bucket;
use fleet::evidence::leaks::{Leaks, Updated};
use fleet::evidence::{first_sample_ms, running_since};
use fleet::usage::counts::{KEPT_MS, Step};
use fleet::usage::series::Series;
use otelconfig::add::overlay::qualified;
use otelconfig::judge::exception::{self, Exception};
use partition::Partition;
use partition::client::Query;
use partition::control::Documents;
use partition::control::overlays::exceptions;
use partition::ledger::now_ms;
use proto::store;
use proto::uid::Uid;
use state::inventory::Row;
use state::leaks::matches::to_step;
use state::partition::status::StatusScan;

use super::exposure;
use super::query::{converged_ms, offered_ms};
use crate::leaks::{Matches, current_process};

/// A counter that must have no new matches.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(super) struct GatedCounter {
    counter: u32,
    exempt_roles: Vec<String>,
    exceptions: Vec<Exception>,
}

/// The counters of the overlays that mask `revision`. `parent` is the overlay whose rollout delivers it, if one does. That
/// rollout goes on despite its own matches, since some masking is better than none.
pub(super) fn gated(
    documents: &Documents,
    revision: &store::Revision,
    parent: &str,
) -> Vec<GatedCounter> {
    let others = documents.masking(revision).into_iter();
    let others = others.filter(|(used, _)| qualified(&used.name) != parent);
    let gated = |(used, counter): (&store::OverlayUse, u32)| {
        let stable = documents.stable_number(&qualified(&used.name));
        let spec = documents.overlay_spec(&used.name, stable);
        let all = spec.map_or(vec![], |it| exceptions(&it.exceptions));
        exception::of_family(&all, &revision.family, now_ms())
            .is_none()
            .then(|| GatedCounter {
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
pub(super) struct CountMemberLeaks {
    pub rollout: store::Rollout,
    pub role: (u32, String),
    pub wave: u32,
    pub gated: Vec<GatedCounter>,
    pub interval_ms: u64,
    /// Since when the controller has watched the wave. Counts from before may have been lost in a restart.
    pub watched_ms: u64,
    pub now_ms: u64,
}

partition::client::register!(CountMemberLeaks, "member_leaks");

impl Query for CountMemberLeaks {
    type Reply = Leaks;

    fn run(&self, partition: &Partition) -> Leaks {
        let rollout = &self.rollout;
        let snapshot = partition.snapshot();
        let mut scan = StatusScan::of(rollout, &snapshot, now_ms(), partition.silent_after_ms());
        let (matches, mut exposed) = self.stored(partition);
        let columns = partition.index().read();
        let usages = partition.usages();
        let members = columns
            .members(&rollout.id)
            .filter(|(_, it)| (it.role, it.wave, it.unchanged) == (self.role.0, self.wave, false));
        let mut leaks = Leaks::default();
        for (uid, member) in members {
            if let Some(lacking) = exposed.remove(uid) {
                leaks.add_exposed(*uid.as_bytes(), lacking);
                continue;
            }

            let row = columns.row(uid);
            let series = usages.series(*uid);
            let delivery = row.and_then(|it| it.delivery.as_deref());
            let is_running = match row.map(|row| scan.bucket(row, member, true)) {
                Some(Bucket::Waiting | Bucket::PendingPickup | Bucket::Applying) => {
                    leaks.tally.pending += 1;
                    continue;
                }
                Some(Bucket::Converged | Bucket::Soaking) => true,
                // What a member leaked before it failed, left or was forgotten still counts.
                Some(_) if delivery.is_some_and(|it| *it.rollout == rollout.id) => false,
                None if !matches.of(*uid).is_empty() => false,
                _ => continue,
            };

            let applied_ms = row.map_or(0, Row::applied_ms);
            let due_ms = applied_ms.max(self.watched_ms) + first_sample_ms(self.interval_ms);
            let gated = || self.gated.iter().filter(|it| self.applies(it, row));
            let spans = matches
                .of(*uid)
                .iter()
                .filter(|it| row.is_some() || !it.excepted);
            let updated = Updated {
                uid: *uid.as_bytes(),
                series,
                matches: &Vec::from_iter(spans.map(|it| step(it, series))),
                had_counts: is_running
                    && gated().next().is_some()
                    && (series.is_some() || row.is_some_and(|it| self.had_counts(it))),
                offered_ms: row.map_or(rollout.started_ms, |it| judged_since_ms(it, series)),
                is_overdue: !is_running || self.now_ms >= due_ms,
            };

            leaks.add(
                &updated,
                |counter| gated().any(|it| it.counter == counter),
                rollout.replaced.is_empty(),
            );
        }
        leaks
    }
}

impl CountMemberLeaks {
    /// The stored matches, and the members that have lost masking.
    fn stored(&self, partition: &Partition) -> (Matches, BTreeMap<Uid, String>) {
        let since_s = self.rollout.started_ms.saturating_sub(KEPT_MS) / 1000;
        let gated = |counter| self.gated.iter().find(|it| it.counter == counter);
        let matches = Matches::since(partition, since_s, |it| gated(it).is_some());
        let exposed = exposure::members(partition, &self.rollout, &matches, |counter, row| {
            gated(counter).is_some_and(|it| self.applies(it, Some(row)))
        });
        (matches, exposed)
    }

    fn applies(&self, gated: &GatedCounter, row: Option<&Row>) -> bool {
        let is_excepted = |row| {
            gated
                .exceptions
                .iter()
                .any(|it| it.covers(&self.rollout.family, row))
        };
        !gated.exempt_roles.contains(&self.role.1) && !row.is_some_and(is_excepted)
    }

    /// By the stored baselines, which outlast a restart of this node. A replacement stands for any member.
    fn had_counts(&self, row: &Row) -> bool {
        let samples = self
            .rollout
            .samples
            .iter()
            .filter(|it| it.role == self.role.1);
        let mut measured = samples
            .flat_map(|it| &it.members)
            .filter(|it| it.baseline.is_some());
        measured
            .any(|it| it.uid == row.uid.as_bytes() || row.first_seen_ms > self.rollout.started_ms)
    }
}

/// A collector that needed no restart is judged on its running process, once that has shown that it still reports.
fn judged_since_ms(row: &Row, series: Option<&Series>) -> u64 {
    match series.and_then(|it| current_process(row, it)) {
        Some(latest) => running_since(&[latest], offered_ms(row), converged_ms(row)),
        None => row.delivery.as_ref().map_or(0, |it| it.offered_ms),
    }
}

/// With the start of the running process as this node has estimated it.
fn step(span: &store::MatchSpan, series: Option<&Series>) -> Step {
    let running = series
        .filter(|it| it.process() == span.process)
        .and_then(Series::latest);
    Step {
        started_ms: running.map_or(span.started_ms, |it| it.started_ms),
        ..to_step(span)
    }
}
