//! Counts a rollout's members across the partitions.

use std::collections::{BTreeMap, BTreeSet};

use fleet::bucket::{Bucket, Counts};
use fleet::desired_state::Epoch;
use fleet::offer::Failure;
use fleet::rollout::{EVIDENCE_AGE_MS_MAX, HealthCounts, Observed};
use partition::client::agents::GetRow;
use proto::store;
use proto::uid::Uid;
use state::partition::status::cache::Pace;

use crate::context::Context;
use crate::regions;
use partition::MemberCounts;
use partition::client::rollouts::{Observe, outline};
use partition::client::{Batch, PartitionInfo, Subject, track};
use partition::runtime::Instant;

/// Members whose status one pass recomputes after a change that invalidates all of them, such as opening a wave. A
/// million members take eight passes, none of which delays other rollouts for long.
const RECOUNT_MAX: usize = 125_000;

/// Counts the members by role name and wave.
pub fn observe(cx: &Context, stored: &store::Rollout) -> Observed {
    ask(cx, &Batch::default(), stored)()
}

/// As [`observe`], as part of a batch.
pub(super) fn ask<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    stored: &'a store::Rollout,
) -> impl FnOnce() -> Observed {
    let parts = query_partitions(cx, batch, stored, Pace::unlimited(), Epoch(0));
    move || count(cx, stored, &parts()).0
}

/// As [`observe`], with the work of a large rollout spread over several passes; a partition has no evidence before its last
/// one. Nor has a partition whose desired state is older than `stored_in`, since it sees its members as they were.
///
/// Also returns the regions that lack evidence, by name.
pub fn observe_paced<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    stored: &'a store::Rollout,
    stored_in: Epoch,
) -> impl FnOnce() -> (Observed, BTreeSet<String>) {
    let pace = Pace::of(partition::runtime::batch(RECOUNT_MAX));
    let parts = query_partitions(cx, batch, stored, pace, stored_in);
    let lost = still_lost(cx, batch, stored);
    move || {
        let (observed, incomplete) = count(cx, stored, &parts());
        (
            Observed {
                lost: lost(),
                ..observed
            },
            incomplete,
        )
    }
}

/// See [`Observed::lost`]. It is counted only until every role has finished.
fn still_lost<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    stored: &'a store::Rollout,
) -> impl FnOnce() -> BTreeMap<String, u64> {
    let layout = cx.layout();
    let mut lookups = Vec::new();
    let is_needed = stored.roles.iter().any(|role| !role.done);
    for role in stored.roles.iter().filter(|_| is_needed) {
        for uid in role.lost.iter().flat_map(|uid| Uid::from_wire(uid)) {
            lookups.push((
                &role.role,
                batch.query(cx, layout.candidates(uid).collect(), GetRow(uid)),
            ));
        }
    }

    move || {
        let mut lost = BTreeMap::new();
        for (role, rows) in lookups {
            *lost.entry(role.clone()).or_default() += rows()
                .iter()
                .flatten()
                .flatten()
                .filter(|row| row.link == store::Link::Lost)
                .count() as u64;
        }
        lost
    }
}

/// One partition's reply.
struct PartitionCounts {
    info: PartitionInfo,
    counts: MemberCounts,
    /// `None` if the reply does not count as evidence.
    age_ms: Option<u64>,
}

impl PartitionCounts {
    fn is_fresh(&self) -> bool {
        self.age_ms.is_some_and(|age| age <= EVIDENCE_AGE_MS_MAX)
    }
}

/// The reply of each partition, or `None` if it does not respond.
fn query_partitions<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    stored: &'a store::Rollout,
    pace: Pace,
    stored_in: Epoch,
) -> impl FnOnce() -> Vec<Option<PartitionCounts>> {
    let sent = Instant::now();
    let replies = batch.about(
        cx,
        Subject::Rollout(stored.id.clone()),
        &stored.members_by_partition,
        Observe(outline(stored), pace.into()),
    );

    move || {
        let (replies, missed) = track(replies);
        let took_ms = partition::millis(sent.elapsed());
        let part = |(at, reply): (usize, Option<(PartitionInfo, MemberCounts, bool)>)| {
            let (info, counts, is_whole) = reply?;
            // A lagging replica may not have the whole member list yet. Its missing members must not count as gone.
            let listed = stored.members_by_partition.get(at);
            let is_evidence = is_whole
                && listed.is_none_or(|listed| counts.listed >= *listed)
                && info.epoch >= stored_in
                && !(info.stopped || info.unconfirmed || missed.stale.contains(&at));
            let delay_ms = if cx.client(at).is_local() { 0 } else { took_ms };
            Some(PartitionCounts {
                age_ms: is_evidence.then_some(info.evidence_age_ms + delay_ms),
                info,
                counts,
            })
        };
        replies.into_iter().enumerate().map(part).collect()
    }
}

fn count(
    cx: &Context,
    stored: &store::Rollout,
    parts: &[Option<PartitionCounts>],
) -> (Observed, BTreeSet<String>) {
    let revision = cx
        .control
        .read()
        .revision(&stored.family, stored.to)
        .map(|r| r.value.clone());
    let names: Vec<String> = revision
        .map(|r| r.roles.iter().map(|role| role.name.clone()).collect())
        .unwrap_or_default();
    let mut observed = without_members(stored);
    let mut visible = BTreeMap::new();
    let mut incomplete = BTreeSet::new();
    let mut listed = 0;

    for region in cx.layout().regions() {
        let part = |at: usize| parts.get(at).and_then(Option::as_ref);
        let parts: Vec<Option<&PartitionCounts>> = region.partitions.clone().map(part).collect();
        let is_complete = parts
            .iter()
            .all(|part| part.is_some_and(PartitionCounts::is_fresh));
        if !is_complete {
            incomplete.insert(region.name.clone());
            if !regions::needs(cx, stored, region) {
                continue;
            }
        }

        for part in parts {
            let ages = observed
                .evidence_age_ms
                .zip(part.and_then(|part| part.age_ms));
            observed.evidence_age_ms = ages.map(|(oldest, age)| oldest.max(age));
            let Some(part) = part else { continue };
            listed += part.counts.listed;
            add(&mut observed, &names, part);
            if part.is_fresh() {
                add_visible(&mut visible, &names, part, is_complete);
            }
        }
    }

    for (name, counts) in &mut observed.roles {
        let waves = observed
            .turnover
            .iter()
            .filter(|((role, _), _)| role == name);
        if waves.clone().any(|(_, turnover)| turnover.departed > 0) {
            for ((_, wave), turnover) in waves {
                turnover.write_off(&mut counts[*wave as usize]);
            }
        }
    }

    if listed < stored.roles.iter().map(|role| role.members).sum() {
        if stored.members_by_partition.is_empty() && stored.skipped_regions.is_empty() {
            // An older release opened it, so only the total shows that a list has not arrived.
            observed.evidence_age_ms = None;
        } else {
            observed.skips_members = true;
        }
    }
    observed.visible = (!observed.is_fresh()).then_some(visible);
    (observed, incomplete)
}

/// Zero counts for every wave, because a wave may have given all its members to earlier ones.
fn without_members(stored: &store::Rollout) -> Observed {
    let mut observed = Observed {
        evidence_age_ms: Some(0),
        ..Observed::default()
    };
    for role in stored.roles.iter().filter(|r| !r.wave_ends.is_empty()) {
        let name = &role.role;
        let waves = role.wave_ends.len();
        observed
            .roles
            .insert(name.clone(), vec![Counts::default(); waves]);
        observed
            .health
            .insert(name.clone(), vec![HealthCounts::default(); waves]);
    }
    observed
}

fn add(observed: &mut Observed, names: &[String], part: &PartitionCounts) {
    fn slot<T: Clone + Default>(waves: &mut Vec<T>, wave: u32) -> &mut T {
        waves.resize(waves.len().max(wave as usize + 1), T::default());
        &mut waves[wave as usize]
    }

    observed.offer_open_ms = observed.offer_open_ms.max(part.info.offer_open_ms);
    observed.load = observed.load.max(part.info.load);
    for (&(role, wave), (counts, health)) in &part.counts.waves {
        let Some(name) = names.get(role as usize) else {
            continue;
        };
        slot(observed.roles.entry(name.clone()).or_default(), wave).merge(counts);
        slot(observed.health.entry(name.clone()).or_default(), wave).merge(health);
        let turnover = observed.turnover.entry((name.clone(), wave)).or_default();
        turnover.merge(part.counts.turnover[&(role, wave)]);
    }
}

fn add_visible(
    visible: &mut BTreeMap<(String, u32), (Counts, HealthCounts)>,
    names: &[String],
    part: &PartitionCounts,
    is_region_complete: bool,
) {
    for (&(role, wave), (counts, health)) in &part.counts.waves {
        let Some(name) = names.get(role as usize) else {
            continue;
        };
        let mut counts = *counts;
        // The successor that would excuse a vanished member may be in a partition that cannot be read.
        if !is_region_complete {
            counts.transfer(
                Bucket::Failed(Failure::Vanished),
                Bucket::Applying,
                u64::MAX,
            );
        }
        let sum = visible.entry((name.clone(), wave)).or_default();
        sum.0.merge(&counts);
        sum.1.merge(health);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_missing_member_list_is_not_evidence() {
        let cx = Context::in_memory().await;
        let rollout = |members| store::Rollout {
            id: "ro-1".into(),
            roles: vec![store::RoleProgress {
                members,
                ..store::RoleProgress::default()
            }],
            ..store::Rollout::default()
        };
        let evidence = |members| observe(&cx, &rollout(members)).evidence_age_ms;
        assert!(evidence(0).is_some());
        assert_eq!(evidence(2), None);
    }
}
