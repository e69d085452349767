//! Which regions a rollout needs. It goes on without the others while they are unavailable.
//!
//! The needed regions follow from its members per partition, as recorded when it opened.
//!
//! If a partition of a region that the rollout needs has no fresh evidence, no gate passes, and the others' counts can
//! only stop a wave. A percentage of failures is then taken of the whole wave. Vanished members count only in regions
//! that are wholly readable, since a successor may be in any of their partitions.

use std::collections::BTreeSet;

use partition::control::role;
use primitives::selector::Selector;
use proto::store;
use state::layout::{DEFAULT_REGION, REGION_LABEL, Region, partition_name};

use crate::context::Context;

/// Whether an admin has let the rollout proceed without this region.
pub fn is_skipped(stored: &store::Rollout, region: &str) -> bool {
    let mut skipped = stored.skipped_regions.iter();
    skipped.any(|skipped| skipped.region == region)
}

/// The members that a region had when the rollout opened. None if an older release opened it.
pub fn members(stored: &store::Rollout, region: &Region) -> Option<u64> {
    let listed = &stored.members_by_partition;
    let of_region = region.partitions.clone().filter_map(|at| listed.get(at));
    (!listed.is_empty()).then(|| of_region.sum())
}

/// Whether the rollout waits for this region: it has members there, or could get some, and no admin has skipped it.
pub fn needs(cx: &Context, stored: &store::Rollout, region: &Region) -> bool {
    let has_members = match stored.prepared {
        true => members(stored, region) != Some(0),
        false => can_match(cx, &stored.family, stored.to, region),
    };
    has_members && !is_skipped(stored, &region.name)
}

/// Whether a role of this revision can match an agent of the region.
pub fn can_match(cx: &Context, family: &str, revision: u64, region: &Region) -> bool {
    let documents = cx.control.read();
    documents.revision(family, revision).is_none_or(|revision| {
        let mut roles = revision.value.roles.iter().filter_map(role);
        revision.value.overlay.is_some() || roles.any(|role| admits(&role.selector, &region.name))
    })
}

fn admits(selector: &Selector, region: &str) -> bool {
    let mut terms = selector.terms().iter();
    terms.all(|term| match (term.key() == REGION_LABEL, region) {
        (false, _) => true,
        // Its agents have no such label, and may report any value as an attribute.
        (true, DEFAULT_REGION) => !term.labels_only() || term.holds(None),
        (true, _) => term.holds(Some(region)),
    })
}

/// The regions that have one of these partitions, by name. A cluster of one region has nothing to go on without.
pub fn of_partitions(cx: &Context, partitions: &[String]) -> Vec<Region> {
    let layout = cx.layout();
    let is_hit = |region: &&Region| {
        let mut own = region.partitions.clone();
        own.any(|at| partitions.contains(&partition_name(at)))
    };
    match layout.regions() {
        [_] => vec![],
        regions => regions.iter().filter(is_hit).cloned().collect(),
    }
}

/// The regions with a partition that does not respond or has no confirmed leader. It blocks like any read.
pub fn unavailable(cx: &Context) -> Vec<Region> {
    if cx.layout().regions().len() < 2 {
        return vec![];
    }
    let (_, unreadable) = cx.partial(|| cx.gather(&partition::client::Info).count());
    let names: Vec<String> = unreadable.into_iter().map(|it| it.name).collect();
    of_partitions(cx, &names)
}

/// The cluster without the unavailable regions that the rollout does not need. Until it has its member lists, a skipped
/// region stays out even if it returns, as it did in the preview.
pub fn scope(cx: &Context, stored: &store::Rollout, unavailable: &[Region]) -> Context {
    without(cx, |region| match unavailable.contains(region) {
        true => !needs(cx, stored, region),
        false => !stored.prepared && is_skipped(stored, &region.name),
    })
}

/// The cluster without these regions.
pub fn without(cx: &Context, is_left_out: impl Fn(&Region) -> bool) -> Context {
    let layout = cx.layout();
    let left_out = layout.regions().iter().filter(|region| is_left_out(region));
    let partitions: BTreeSet<usize> = left_out.flat_map(|it| it.partitions.clone()).collect();
    Context {
        partitions: cx.partitions.without(partitions),
        ..cx.clone()
    }
}

/// The regions that this context leaves out.
pub fn left_out(cx: &Context) -> Vec<Region> {
    let layout = cx.layout();
    let regions = layout.regions().iter();
    let left_out = regions.filter(|region| cx.client(region.partitions.start).is_left_out());
    left_out.cloned().collect()
}

/// Names the regions that hold a command up, and the options with which an admin proceeds without them.
pub fn advice(regions: &[Region], command: &str) -> String {
    let names: Vec<&str> = regions.iter().map(|region| region.name.as_str()).collect();
    let (subject, object) = match names[..] {
        [one] => (format!("region {one} is"), "it"),
        _ => (format!("regions {} are", names.join(", ")), "them"),
    };
    format!(
        "{subject} unavailable. Wait, or have an admin proceed without {object}: `muster rollout {command} \
         --without-region {} --reason …`",
        names.join(",")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_term_on_the_region_label_rules_a_region_out() {
        for (selector, region, expected) in [
            ("role = agent", "ap", true),
            ("role = agent, label:muster.region = eu", "ap", false),
            ("muster.region in (eu, us)", "ap", false),
            ("muster.region in (eu, ap)", "ap", true),
            ("label:muster.region != ap", "ap", false),
            ("label:muster.region = e*", "ap", false),
            ("label:muster.region = eu", DEFAULT_REGION, false),
            ("muster.region = eu", DEFAULT_REGION, true),
            ("label:muster.region != eu", DEFAULT_REGION, true),
        ] {
            let parsed = Selector::parse(selector).unwrap();
            assert_eq!(admits(&parsed, region), expected, "{selector} in {region}");
        }
    }
}
