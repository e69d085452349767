//! Builds the desired-state snapshot from the control group's documents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use fleet::desired_state::{
    Approvals, Deliveries, Epoch, ExpiredPin, Families, PinTarget, RevisionNumber,
    RolledBackRollout, Snapshot, SnapshotFamily, SnapshotPin, SnapshotRole, SnapshotRollout,
};
use fleet::rollout::{self, Rollout};
use otelconfig::family::{default_baseline, delivery_hash};
use otelconfig::judge::components::Used;
use primitives::digest::Digest;
use primitives::memo::Memo;
use primitives::selector::Selector;
use proto::store::{self, RolloutState};

use super::{Documents, addons, convert, files, variables};
use crate::bridge::resource_keys;
use crate::partition::merged_config;

/// How many of a family's ended rollouts a snapshot remembers, for agents that still run their revisions.
const ROLLED_BACK_MAX: usize = 16;

/// The components that configs use, by delivery hash.
static NEEDS: Memo<Arc<OnceLock<Arc<Used>>>> = Memo::new(16_384);

/// The same values by their content, because most configs use the same components as another.
static DISTINCT_NEEDS: Memo<Arc<Used>> = Memo::new(4_096);

/// Its epoch is the version of the documents' newest change.
pub fn build_snapshot(documents: &Documents) -> Snapshot {
    let mut families = Vec::from_iter(
        documents
            .families
            .values()
            .map(|f| family(documents, &f.value)),
    );
    families.sort_by_key(|family| std::cmp::Reverse(family.precedence));
    let resources = resources(documents, families.iter());
    assemble(documents, families.into(), resources)
}

/// As [`build_snapshot`], where only the documents of the `changed` families differ from those of `before`.
pub fn update_snapshot(
    before: &Snapshot,
    documents: &Documents,
    changed: &BTreeSet<String>,
) -> Snapshot {
    let mut families = before.families.clone();
    for name in changed {
        families.set(
            name,
            documents
                .families
                .get(name)
                .map(|it| family(documents, &it.value)),
        );
    }
    let has_resources = |it: &SnapshotRole| {
        let is_known = |hash| before.resources.contains_key(hash);
        is_known(&it.baseline)
            || match &it.delivery {
                Deliveries::ByRow(rows) => {
                    rows.all().first().is_some_and(|(_, hash)| is_known(hash))
                }
                Deliveries::One(hash) => is_known(hash),
                Deliveries::WithAddons(_) => false,
            }
    };
    let is_bridged = |it: &SnapshotFamily| {
        !before.resources.is_empty() && it.revisions.values().flatten().any(has_resources)
    };
    let resources = resources(
        documents,
        families
            .iter()
            .filter(|it| changed.contains(&it.name) || is_bridged(it)),
    );
    assemble(documents, families, resources)
}

fn assemble(
    documents: &Documents,
    families: Families,
    resources: BTreeMap<Digest, BTreeSet<String>>,
) -> Snapshot {
    let pins = || documents.live_pins().map(|pin| &pin.value);
    // A pin also holds the agents that it was inherited from, so that one that returns is offered nothing else before the
    // controller gives the pin back.
    let inherited = pins().flat_map(|pin| {
        pin.predecessors.iter().filter_map(|uid| {
            Some(SnapshotPin {
                family: pin.family.clone(),
                target: PinTarget::Agent(uid.as_slice().try_into().ok()?),
                revision: RevisionNumber(pin.revision),
                earlier_forms: vec![],
            })
        })
    });
    Snapshot {
        epoch: documents.epoch(),
        resources,
        families,
        pins: pins()
            .filter_map(|pin| Some(convert::pin(pin)?.held))
            .chain(inherited)
            .collect(),
        lapsed: {
            let pins = documents.pins.values();
            let lapsed = pins.filter(|pin| documents.is_lapsed(&pin.value));
            let lapsed = lapsed.filter_map(|pin| {
                Some(ExpiredPin {
                    pin: convert::pin(&pin.value)?.held,
                    ended: Epoch::new(documents.incarnation(), pin.version),
                })
            });
            lapsed.collect()
        },
    }
}

fn resources<'f>(
    documents: &Documents,
    families: impl Iterator<Item = &'f SnapshotFamily>,
) -> BTreeMap<Digest, BTreeSet<String>> {
    let revisions = families.flat_map(|family| {
        let numbers = family.revisions.keys();
        numbers.filter_map(|number| documents.revision(&family.name, number.0))
    });
    revisions
        .flat_map(|revision| bridge_resources(&revision.value))
        .collect()
}

/// A revision's entries for [`Snapshot::resources`].
pub fn bridge_resources(revision: &store::Revision) -> Vec<(Digest, BTreeSet<String>)> {
    let mut found = Vec::new();
    let roles = revision.roles.iter();
    for stored in roles.filter(|role| {
        role.config
            .keys()
            .any(|key| otelconfig::read::bridge::is_key(key))
    }) {
        let Some(role) = convert::role(stored) else {
            continue;
        };
        for config in [&role.config, &role.baseline] {
            found.extend(resource_keys(config).map(|keys| (delivery_hash(config), keys)));
        }
        if let Some(rendered) = variables::rendered(revision, stored)
            && let Some(keys) = resource_keys(&role.config)
        {
            let rows = rendered.rows.all().iter();
            found.extend(rows.map(|(_, hash)| (*hash, keys.clone())));
        }
    }
    found
}

fn family(documents: &Documents, stored: &store::Family) -> SnapshotFamily {
    let rollout = documents
        .rollouts
        .get(&stored.rollout)
        .map(|r| &*r.value)
        .filter(|r| r.prepared);
    // A deactivated family has no rollbacks left to deliver.
    let rolled_back = match stored.rollout.is_empty() && stored.stable == 0 {
        true => vec![],
        false => rolled_back(documents, &stored.name),
    };
    let beside = rollout
        .into_iter()
        .flat_map(|it| documents.rollouts.beside(it));
    let beside = Vec::from_iter(beside.filter(|it| it.prepared));
    let revisions = needed_revisions(documents, stored, (rollout, &beside), &rolled_back);
    let returns = |number: &RevisionNumber| {
        let families = &documents.revision(&stored.name, number.0)?.value.returns_to;
        (!families.is_empty()).then(|| (*number, families.clone()))
    };
    SnapshotFamily {
        name: stored.name.clone(),
        precedence: stored.precedence,
        approvals: approvals(documents, stored, rollout),
        tokens: super::tokens::accepted(documents, &stored.name),
        stable: RevisionNumber::stored(stored.stable),
        returns: revisions.keys().filter_map(returns).collect(),
        revisions,
        owner_change: (convert::settings_in_force(stored).owner_change)
            .effective(documents.asked_for(&stored.name)),
        rollout: rollout.map(|stored| snapshot_rollout(documents, stored)),
        beside: Vec::from_iter(beside.iter().map(|it| snapshot_rollout(documents, it))),
        rolled_back,
        unfinished: {
            // Masking a rollout's target does not prove it.
            let rollouts = documents.rollouts.summaries_of(&stored.name).rev();
            let since = rollouts
                .filter(|r| !r.is_restart)
                .take_while(|r| !r.is_completed() || r.is_beside)
                .filter(|r| !r.is_completed() || r.updates_target);
            since
                .take(ROLLED_BACK_MAX)
                .map(|r| r.id.to_string())
                .collect()
        },
    }
}

/// The roles of every revision of a family that the desired-state rules can refer to.
fn needed_revisions(
    documents: &Documents,
    stored: &store::Family,
    (rollout, beside): (Option<&store::Rollout>, &[&store::Rollout]),
    rolled_back: &[RolledBackRollout],
) -> BTreeMap<RevisionNumber, Vec<SnapshotRole>> {
    let needed = [
        RevisionNumber::stored(stored.stable),
        rollout.and_then(|r| RevisionNumber::stored(r.from)),
        rollout.and_then(|r| RevisionNumber::stored(r.way_back)),
        rollout.and_then(|r| RevisionNumber::stored(r.to)),
    ];
    let role_targets = rollout.into_iter().flat_map(|rollout| &rollout.roles);
    let role_targets = role_targets.filter_map(|role| RevisionNumber::stored(role.way_back));
    let pinned = documents.pins.values().map(|pin| &pin.value);
    let pinned = pinned
        .filter(|pin| !pin.ended && pin.family == stored.name)
        .flat_map(|pin| pin.earlier_forms.iter().chain([&pin.revision]))
        .map(|number| RevisionNumber::stored(*number));
    let mut revisions: BTreeMap<_, _> = needed
        .into_iter()
        .chain(pinned)
        .flatten()
        .chain(rolled_back.iter().map(|rolled_back| rolled_back.to))
        .chain(role_targets)
        .chain(beside.iter().map(|it| RevisionNumber(it.to)))
        .filter_map(|n| {
            Some((
                n,
                snapshot_roles(&documents.revision(&stored.name, n.0)?.value),
            ))
        })
        .collect();
    // The previous stable revision distinguishes agents that were offline or joined late from relabelled ones. No agent
    // is given it for that, so its configs are not parsed.
    if let Some(number) = documents.superseded(&stored.name)
        && let Some(previous) = documents.revision(&stored.name, number.0)
    {
        let none = Arc::<Used>::default();
        revisions
            .entry(number)
            .or_insert_with(|| roles_with(&previous.value, |_| none.clone()));
    }
    revisions
}

fn approvals(
    documents: &Documents,
    family: &store::Family,
    rollout: Option<&store::Rollout>,
) -> Approvals {
    let target = rollout
        .filter(|rollout| rollout.state() != RolloutState::RolledBack)
        .map(|rollout| rollout.to);
    let pins = documents.pins.values().map(|pin| &pin.value);
    let pinned = pins
        .filter(|pin| !pin.ended && pin.uid.is_empty() && pin.family == family.name)
        .map(|pin| pin.revision);
    let given = |number| {
        let revision = documents.numbered(&family.name, number)?;
        let revision = documents.original(revision);
        // A revision that runs with fewer than it requires was started by an admin with --break-glass.
        Some(revision.approvals.max(super::count_approvers(revision)))
    };
    Approvals {
        required: documents.asked_for(&family.name),
        given: pinned
            .chain(target)
            .chain([family.stable])
            .filter_map(given)
            .min()
            .unwrap_or(0),
    }
}

/// The family's newest rollouts that were rolled back, each followed by those that it had superseded.
fn rolled_back(documents: &Documents, family: &str) -> Vec<RolledBackRollout> {
    let rolled_back = documents
        .rollouts
        .matching(family, |it| it.state == RolloutState::RolledBack);
    let rolled_back = rolled_back.rev().map(|rollout| &rollout.value);
    let rolled_back = rolled_back.take(ROLLED_BACK_MAX).flat_map(|rollout| {
        let replaced = rollout.replaced.iter().map(|it| (&it.id, it.to));
        let all = [(&rollout.id, rollout.to)].into_iter().chain(replaced);
        all.filter_map(|(id, to)| {
            Some(RolledBackRollout {
                rollout: id.clone(),
                to: RevisionNumber::stored(to)?,
                since: first_epoch(rollout),
            })
        })
    });
    rolled_back.collect()
}

/// The epoch from which a failure counts in this rollout: see [`fleet::governance::supersede::failures_since`].
pub fn failures_since(stored: &store::Rollout) -> Epoch {
    Epoch(match stored.failures_since {
        0 => stored.opening_epoch,
        since => since,
    })
}

/// When this rollout opened or, if it has superseded others, the first of those.
pub fn first_epoch(stored: &store::Rollout) -> Epoch {
    Epoch(match stored.first_epoch {
        0 => stored.opening_epoch,
        first => first,
    })
}

/// A revision's roles as the snapshot has them.
pub fn snapshot_roles(revision: &store::Revision) -> Vec<SnapshotRole> {
    roles_with(revision, needs)
}

fn roles_with(
    revision: &store::Revision,
    needs: impl Fn(&store::Role) -> Arc<Used>,
) -> Vec<SnapshotRole> {
    let role = |stored: &store::Role| {
        Some(SnapshotRole {
            selector: Selector::parse(&stored.selector).ok()?,
            delivery: deliveries(revision, stored),
            baseline: match stored.baseline.is_empty() {
                true => delivery_hash(&default_baseline()),
                false => files::delivery(&stored.baseline),
            },
            // Variables cannot be used in keys, so all rows define the same components.
            needs: needs(stored),
            collector: convert::collector(stored).map(Arc::new),
            name: stored.name.clone(),
        })
    };
    revision.roles.iter().filter_map(role).collect()
}

fn deliveries(revision: &store::Revision, role: &store::Role) -> Deliveries {
    if let Some(all) = addons::combinations(revision, role) {
        return Deliveries::WithAddons(all);
    }
    match variables::rendered(revision, role) {
        Some(rendered) => Deliveries::ByRow(rendered.rows.clone()),
        None => files::delivery(&role.config).into(),
    }
}

/// The components that a role's config uses without its add-ons. One that cannot be read uses none.
pub fn needs(role: &store::Role) -> Arc<Used> {
    match role.addons.is_empty() {
        true => needs_of(&role.config),
        false => needs_of(&otelconfig::add::addon::with(&role.config, &[])),
    }
}

pub(super) fn needs_of(stored: &BTreeMap<String, store::ConfigFile>) -> Arc<Used> {
    // A node's partitions all ask at once, and only one should parse the config.
    let cell = NEEDS.get_or(files::delivery(stored), 1, Arc::default);
    cell.get_or_init(|| {
        let config = convert::config_map(stored);
        let used = Used {
            own_metrics: config.contains_key(otelconfig::add::telemetry::FILE),
            min_version: otelconfig::add::overlay::min_version(&config),
            ..merged_config(&config)
                .map(|it| Used::by(&it))
                .unwrap_or_default()
        };
        let content = Digest::of("muster.needs.v1", &[format!("{used:?}").as_bytes()]);
        DISTINCT_NEEDS.get_or(content, 1, || Arc::new(used))
    })
    .clone()
}

/// Whether it is a family's part of an overlay's rollout, and brings masking that the stable revision lacks.
fn brings_masking(documents: &Documents, stored: &store::Rollout) -> bool {
    let revision = |number| Some(&*documents.revision(&stored.family, number)?.value);
    let brought = || documents.masking_beyond(revision(stored.to)?, revision(stored.from)?);
    !stored.parent.is_empty() && brought().is_some()
}

fn snapshot_rollout(documents: &Documents, stored: &store::Rollout) -> SnapshotRollout {
    let rollout: &Rollout = &documents.domain(stored);
    let those = |which: &dyn Fn(&rollout::Role) -> bool| -> BTreeSet<String> {
        let those = rollout.roles.iter().filter(|role| which(role));
        those.map(|role| role.name.clone()).collect()
    };
    // A role whose members are all pinned finishes without opening a wave. One counts as open, so that a member whose pin
    // ends still gets the target.
    let open = |r: &store::RoleProgress| match r.done {
        true => r.open_waves.max(1),
        false => r.open_waves,
    };
    SnapshotRollout {
        id: stored.id.clone(),
        from: RevisionNumber::stored(stored.from),
        rollback_target: RevisionNumber::stored(stored.way_back),
        to: RevisionNumber(stored.to),
        back: stored.back,
        masks: brings_masking(documents, stored),
        restarts: stored.restart.is_some(),
        replaced: (stored.replaced.iter().map(|it| RevisionNumber(it.to))).collect(),
        running: stored.state() == RolloutState::Running
            && documents.rollouts.beside(stored).next().is_none(),
        open_waves: stored
            .roles
            .iter()
            .map(|r| (r.role.clone(), open(r)))
            .collect(),
        rollback: stored.roll_back.as_ref().map(convert::rollback),
        passed: stored.roles.iter().all(|role| role.done),
        done: those(&|role| role.done && !role.wave_ends.is_empty()),
        in_use: those(&|role| rollout.is_in_use(role)),
        kept: {
            let kept = stored.roles.iter();
            let kept =
                kept.filter_map(|r| Some((r.role.clone(), RevisionNumber::stored(r.way_back)?)));
            kept.collect()
        },
        opened: Epoch(stored.opening_epoch),
        since: first_epoch(stored),
        rolls_back: matches!(
            stored.state(),
            RolloutState::RollingBack | RolloutState::RolledBack
        ),
        ended: stored.state() == RolloutState::RolledBack,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_is_read_once_for_what_it_uses() {
        let role = |body: &str| store::Role {
            config: [(String::new(), files::of(body, "text/yaml"))].into(),
            ..store::Role::default()
        };
        let body = "processors:\n  redaction/pii:\n  batch:\n";
        let first = needs(&role(body));
        assert_eq!(
            first.processors,
            ["batch", "redaction"].map(str::to_owned).into()
        );
        assert!(Arc::ptr_eq(&first, &needs(&role(body))));
        assert_eq!(*needs(&role("{")), Used::default());
    }
}
