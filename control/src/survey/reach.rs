//! Which agents the rollout of an overlay would change, and which would escape it.

use std::collections::{BTreeMap, BTreeSet};

use fleet::components::{Used, unmet};
use fleet::desired_state::{Condition, Snapshot};
use fleet::digest::Digest;
use fleet::family::delivery_hash;
use fleet::gaps::{Cause, Demand, OverlayVersion, Verdict};
use fleet::governance::pin;
use fleet::overlay::{Overlay, qualified};
use partition::client::Query;
use partition::control::Documents;
use partition::{Partition, desired_of, merged_config};
use proto::api;
use proto::store::{self, Link, Match};
use serde::{Deserialize, Serialize};
use state::control::overlays::uses;
use state::control::{config_map, needs, variables};
use state::inventory::Row;

use super::Groups;
use super::scope::{Owner, runs_no_collector, selects_all};
use super::verdicts::Judge;
use crate::Context;

#[derive(Clone, Debug, Default)]
pub struct Reach {
    /// Has every family of the preview.
    pub families: BTreeMap<String, FamilyReach>,
    /// Most agents first.
    pub escapes: Vec<api::GapGroup>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct FamilyReach {
    /// Connected agents that the family owns.
    pub agents: u64,
    /// Those that would be sent another config. Pinned, stopped and lacking agents are sent none.
    pub changed: u64,
    /// Those whose build lacks a component of the new config.
    pub lacking: u64,
}

/// `revisions` are the composed revisions by family. Blocks like any read of the partitions.
pub fn preview(
    cx: &Context,
    documents: &Documents,
    overlay: &Overlay,
    revisions: &BTreeMap<String, store::Revision>,
) -> Reach {
    let targets = revisions.iter().map(|(family, revision)| {
        let stable = documents.stable_revision(family);
        let roles = revision.roles.iter();
        let roles = roles.map(|role| Target::new(overlay, revision, stable, role));
        (family.clone(), roles.collect())
    });
    let active = documents.families.values().map(|doc| &doc.value);
    let active = active.filter(|it| it.stable != 0 || !it.rollout.is_empty());
    let query = Survey {
        overlay: overlay.clone(),
        targets: targets.collect(),
        active: active.map(|it| it.name.clone()).collect(),
    };
    let mut families: BTreeMap<String, FamilyReach> = revisions
        .keys()
        .map(|name| (name.clone(), FamilyReach::default()))
        .collect();
    let mut escapes = Groups::default();
    for part in cx.gather(&query) {
        for (name, counted) in part.families {
            let family = families.entry(name).or_default();
            family.agents += counted.agents;
            family.changed += counted.changed;
            family.lacking += counted.lacking;
        }
        escapes.merge(part.escapes);
    }
    let escapes = escapes.into_api();
    Reach { families, escapes }
}

/// One role of a composed revision.
#[derive(Serialize, Deserialize)]
struct Target {
    role: String,
    delivery: Digest,
    /// The delivery of each row, if the role uses variables.
    #[serde(default)]
    rows: BTreeSet<Digest>,
    needs: Used,
    has_overlay: bool,
    /// The gaps of the stable config, which composition closes. Any other gap comes from a local file.
    closes: BTreeSet<String>,
}

impl Target {
    fn new(
        overlay: &Overlay,
        composed: &store::Revision,
        stable: Option<&store::Revision>,
        role: &store::Role,
    ) -> Self {
        let config = config_map(&role.config);
        let delivery = delivery_hash(&config);
        let before = stable.and_then(|it| it.roles.iter().find(|it| it.name == role.name));
        let gaps = before.and_then(|it| overlay.gaps(&merged_config(&config_map(&it.config))?));
        let mut uses = uses(composed).iter();
        let rendered = variables::rendered(composed, role);
        let rows = rendered.iter().flat_map(|it| it.rows.all());
        Target {
            rows: rows.map(|(_, hash)| *hash).collect(),
            role: role.name.clone(),
            needs: Used::clone(&needs(delivery, &config)),
            has_overlay: uses
                .any(|it| it.name == overlay.name && !it.exempt_roles.contains(&role.name)),
            closes: gaps.into_iter().flatten().collect(),
            delivery,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Survey {
    overlay: Overlay,
    targets: BTreeMap<String, Vec<Target>>,
    /// The families that manage agents.
    active: BTreeSet<String>,
}

#[derive(Default, Serialize, Deserialize)]
struct Counted {
    families: BTreeMap<String, FamilyReach>,
    escapes: Groups,
}

partition::client::register!(Survey, "overlay_reach");

impl Query for Survey {
    type Reply = Counted;

    fn run(&self, partition: &Partition) -> Counted {
        let (snapshot, rule) = (partition.snapshot(), qualified(&self.overlay.name));
        let overlay = self.overlay.clone();
        let demand = Demand::Overlay(vec![OverlayVersion { number: 0, overlay }]);
        let is_there = |row: &Row| !row.alias && row.link == Link::Connected;
        Judge::new(vec![&demand]).scan(partition, is_there, |columns, verdicts| {
            let mut families: BTreeMap<&String, FamilyReach> = BTreeMap::new();
            let mut escapes = Groups::default();
            for row in columns.rows.values().filter(|row| is_there(row)) {
                let owner = Owner::of(row, &snapshot);
                let escape = match self.targets.get_key_value(&*owner.family) {
                    Some((family, targets)) => {
                        let target = targets.iter().find(|it| it.role == owner.role);
                        let reach = families.entry(family).or_default();
                        count(reach, row, &owner, target, &snapshot, &verdicts.of(row)[0])
                    }
                    None if self.active.contains(&*owner.family) || !selects_all(&self.overlay) => {
                        None
                    }
                    None => Some((Cause::Unassigned, "no active family manages it".to_owned())),
                };
                if let Some((cause, detail)) = escape.filter(|_| !runs_no_collector(row)) {
                    escapes.add(&rule, cause, &owner.family, row, &detail);
                }
            }
            let families = families
                .into_iter()
                .map(|(name, reach)| (name.clone(), reach));
            Counted {
                families: families.collect(),
                escapes,
            }
        })
    }
}

/// Why the family's variables keep the agent out of its rollouts, if they do.
fn other_row(row: &Row, snapshot: &Snapshot) -> Option<&'static str> {
    let conditions = desired_of(row, None, snapshot).conditions;
    conditions.iter().find_map(|it| match it {
        Condition::NoRow { .. } => Some("its family's variables have no row for it"),
        Condition::KeyChanged { .. } => Some("its key has changed, and awaits a decision"),
        _ => None,
    })
}

/// Counts an agent of a family in the preview. Returns why it would escape the overlay, if it would.
fn count(
    reach: &mut FamilyReach,
    row: &Row,
    owner: &Owner<'_>,
    target: Option<&Target>,
    snapshot: &Snapshot,
    verdict: &Verdict,
) -> Option<(Cause, String)> {
    let missing = |components| {
        (
            Cause::MissingComponent,
            format!("its build lacks {components}"),
        )
    };
    let Some(delivery) = &row.delivery else {
        return owner.lacks.clone().map(missing);
    };
    reach.agents += 1;
    let Some(target) = target else {
        return Some((
            Cause::NotApplied,
            format!("its family no longer has the role {}", owner.role),
        ));
    };
    let has_target = delivery.hash == target.delivery || target.rows.contains(&delivery.hash);
    if !has_target && !row.stopped {
        if let Some(pin) = pin::of(&snapshot.pins, &owner.family, row.uid.as_bytes(), row) {
            return Some((
                Cause::Pinned,
                format!("it is pinned to revision {}", pin.revision.0),
            ));
        }
        if !target.rows.is_empty()
            && let Some(why) = other_row(row, snapshot)
        {
            return Some((Cause::NotApplied, why.to_owned()));
        }
        let build = row.build.as_ref().and_then(|it| it.available());
        if let Some(components) = unmet(&target.needs, build, row) {
            reach.lacking += 1;
            return Some(missing(components));
        }
        reach.changed += 1;
    }
    match verdict {
        _ if !target.has_overlay => None,
        Verdict::Unknown(why) => Some((Cause::UnknownConfig, why.clone())),
        // With a full match, an unexpected pipeline comes from an earlier revision, which the rollout replaces.
        Verdict::Broken(gaps) if delivery.effective != Match::Yes => {
            let local = gaps.iter().find(|gap| !target.closes.contains(*gap))?;
            Some((Cause::LocalPipeline, local.clone()))
        }
        _ => None,
    }
}
