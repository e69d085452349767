//! Which agents the rollout of an overlay would change, and which would escape it.

mod target;

use std::collections::{BTreeMap, BTreeSet};

use fleet::desired_state::{Condition, Snapshot};
use fleet::governance::pin;
use fleet::protection::foresee;
use itertools::Itertools;
use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::add::sensitive::branch;
use otelconfig::add::telemetry::{READY_ATTRIBUTE, Silence, is_before};
use otelconfig::judge::gaps::{Cause, Demand, OverlayVersion, Situation, Verdict};
use partition::client::Query;
use partition::control::Documents;
use partition::{Partition, desired_of};
use primitives::selector::{Facts, Version};
use proto::api;
use proto::store::{self, Link, Match};
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use self::target::{Form, Target};
use super::restart_risks::HostConfigs;
use super::scope::{Owner, is_out_of_reach, runs_no_collector};
use super::verdicts::Judge;
use super::withheld::Withheld;
use super::{Groups, short};
use crate::context::Context;

/// Distinct configs that a partition names for one role. It is more than a preview reads.
const RESTARTS_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub struct Reach {
    /// Has every family of the preview.
    pub families: BTreeMap<String, FamilyReach>,
    /// Most agents first.
    pub escapes: Vec<api::GapGroup>,
    /// What the changed agents run, by family and role.
    pub restarts: BTreeMap<(String, String), HostConfigs>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FamilyReach {
    /// Connected agents that the family owns.
    pub agents: u64,
    /// Those that would be sent another config. Pinned, stopped and lacking agents are sent none.
    pub changed: u64,
    /// Those whose build lacks a component of the new config.
    pub lacking: u64,
    /// Agents that run a config from after the backup that was restored.
    #[serde(default)]
    pub in_conflict: u64,
    /// Agents, connected or not, that would lose processors or metric readers which a local file gives them.
    pub losing: u64,
    /// What one of those would lose.
    pub loss: String,
    /// Connected agents whose counts would be missing or partial.
    pub unverified: u64,
    /// One of those, with the reason.
    pub doubt: String,
    /// Connected agents whose build has the native engine.
    pub native: u64,
    /// The oldest collector among the changed agents, if it has an upstream version.
    pub oldest: Option<Version>,
    /// By role, the keys of [`HostConfigs`] for the changed agents of one partition.
    pub restarts: BTreeMap<String, BTreeSet<(bool, String)>>,
    /// `changed`, by role.
    pub changed_by_role: BTreeMap<String, u64>,
}

impl FamilyReach {
    fn note_version(&mut self, row: &Row) {
        let oldest = self.oldest.as_ref().map_or((u64::MAX, 0), Version::release);
        if let Some(older) = row
            .get("service.version")
            .filter(|it| is_before(it, oldest))
        {
            self.oldest = Version::parse(older);
        }
    }

    fn note_restart(&mut self, row: &Row, role: &str, effective: Match) {
        *self.changed_by_role.entry(role.to_owned()).or_default() += 1;
        let is_all = !matches!(effective, Match::No | Match::More);
        let configs = self.restarts.entry(role.to_owned()).or_default();
        configs.insert((is_all, row.effective.to_string()));
        if configs.len() > RESTARTS_MAX {
            configs.pop_last();
        }
    }

    fn add(&mut self, other: FamilyReach) {
        self.agents += other.agents;
        self.changed += other.changed;
        for (role, agents) in other.changed_by_role {
            *self.changed_by_role.entry(role).or_default() += agents;
        }
        self.lacking += other.lacking;
        self.in_conflict += other.in_conflict;
        self.losing += other.losing;
        self.native += other.native;
        if self.loss.is_empty() {
            self.loss = other.loss;
        }
        self.unverified += other.unverified;
        if self.doubt.is_empty() {
            self.doubt = other.doubt;
        }
        self.oldest = self.oldest.take().into_iter().chain(other.oldest).min();
    }
}

/// `revisions` and `open_targets` are the composed revisions by family. Blocks like any read of the partitions.
pub fn preview(
    cx: &Context,
    documents: &Documents,
    overlay: &Overlay,
    revisions: &BTreeMap<String, store::Revision>,
    open_targets: &BTreeMap<String, store::Revision>,
) -> Reach {
    let parse = |form: Overlay| Form {
        components: proto::yaml::parse(&form.config).unwrap_or_default(),
        overlay: form,
    };
    let forms = Vec::from_iter(overlay.forms().into_iter().map(parse));
    let targets = revisions.iter().map(|(family, revision)| {
        let stable = documents.stable_revision(family);
        // Some agents may be in a role that only the family's open rollout has.
        let both = [revision].into_iter().chain(open_targets.get(family));
        let roles = both.flat_map(|it| it.roles.iter().map(move |role| (it, role)));
        let roles = roles.unique_by(|(_, role)| &role.name);
        let roles = roles.map(|(it, role)| Target::new((overlay, &forms), it, stable, role));
        (family.clone(), roles.collect())
    });
    let active = documents.families.values().map(|doc| &doc.value);
    let active = active.filter(|it| it.stable != 0 || !it.rollout.is_empty());
    let query = Survey {
        overlay: overlay.clone(),
        targets: targets.collect(),
        active: active.map(|it| it.name.clone()).collect(),
        knows_report_only: true,
    };
    let mut families: BTreeMap<String, FamilyReach> = revisions
        .keys()
        .map(|name| (name.clone(), FamilyReach::default()))
        .collect();
    let mut escapes = Groups::default();
    let mut restarts: BTreeMap<_, HostConfigs> = BTreeMap::new();
    for (at, part) in cx.gather_each(&query).into_iter().enumerate() {
        let Some(part) = part else { continue };
        for (name, counted) in part.families {
            for (role, configs) in &counted.restarts {
                let hosts = restarts.entry((name.clone(), role.clone())).or_default();
                hosts.extend(
                    configs
                        .iter()
                        .map(|(is_all, it)| ((*is_all, it.as_str().into()), at)),
                );
            }
            families.entry(name).or_default().add(counted);
        }
        escapes.merge(part.escapes);
    }
    let escapes = escapes.into_api();
    Reach {
        families,
        escapes,
        restarts,
    }
}

#[derive(Serialize, Deserialize)]
struct Survey {
    overlay: Overlay,
    targets: BTreeMap<String, Vec<Target>>,
    /// The families that manage agents.
    active: BTreeSet<String>,
    /// Always true. Without it, a node of 0.6.0 takes a report-only agent for an unassigned one.
    #[serde(default)]
    knows_report_only: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct Counted {
    families: BTreeMap<String, FamilyReach>,
    escapes: Groups,
}

partition::client::register!(Survey, "overlay_reach");

impl Survey {
    fn without_family(row: &Row, verdict: &Verdict) -> Option<(Cause, String)> {
        match row.is_report_only() {
            true if foresee(verdict, None, Situation::default()).gap().is_none() => None,
            true => Some((
                Cause::ReportOnly,
                otelconfig::judge::gaps::REPORT_ONLY.to_owned(),
            )),
            false => Some((Cause::Unassigned, "no active family manages it".to_owned())),
        }
    }
}

impl Query for Survey {
    type Reply = Counted;

    fn run(&self, partition: &Partition) -> Counted {
        let (snapshot, rule) = (partition.snapshot(), qualified(&self.overlay.name));
        let demand = Demand::Overlay(OverlayVersion::of_forms(0, &self.overlay));
        let replaced: BTreeSet<&String> = self
            .targets
            .values()
            .flatten()
            .flat_map(|it| &it.replaces)
            .collect();
        let lists = replaced
            .iter()
            .map(|it| Demand::NoProcessors((*it).clone()));
        let lists: Vec<_> = [Demand::NoReaders].into_iter().chain(lists).collect();
        let is_there = |row: &Row| row.link == Link::Connected || has_local_settings(row);
        let judge = Judge::new([&demand].into_iter().chain(&lists).collect());
        let is_judged =
            |row: &Row| (!self.targets.is_empty() || row.is_report_only()) && is_there(row);
        judge.scan(partition, is_judged, |columns, verdicts| {
            let mut families: BTreeMap<&String, FamilyReach> = BTreeMap::new();
            let mut escapes = Groups::default();
            for row in columns.agents().filter(|row| is_there(row)) {
                let owner = Owner::of(row, &snapshot);
                let is_connected = row.link == Link::Connected;
                let escape = match self.targets.get_key_value(&*owner.family) {
                    Some((family, targets)) => {
                        let target = targets.iter().find(|it| it.role == owner.role);
                        let (reach, verdicts) =
                            (families.entry(family).or_default(), verdicts.of(row));
                        if let Some(target) = target {
                            let lists = replaced.iter().copied().zip(&verdicts[2..]);
                            count_loss(reach, row, target, &verdicts[1], lists);
                            count_doubt(reach, row, target, partition);
                        }
                        is_connected
                            .then(|| count(reach, row, &owner, target, &snapshot, &verdicts[0]))
                            .flatten()
                    }
                    None if !is_out_of_reach(
                        &self.overlay,
                        self.active.contains(&*owner.family),
                    ) || !is_connected =>
                    {
                        None
                    }
                    None => Self::without_family(row, &verdicts.of(row)[0]),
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
        Condition::NoRow { .. } => Some(Withheld::NoRow.remedy()),
        Condition::KeyChanged { .. } => Some(Withheld::KeyChanged.remedy()),
        _ => None,
    })
}

/// Whether its effective config may have more than it was sent. After a restore, an agent can run a config from Muster
/// that its record lacks, so the difference shows nothing about its local files.
fn has_local_settings(row: &Row) -> bool {
    row.last_full_report().conflict.is_none()
        && row
            .delivery
            .as_ref()
            .is_some_and(|it| it.effective != Match::Yes)
}

/// `lists` has pipelines, each with the verdict on the agent's processors in it. `readers` is that on its readers.
fn count_loss<'a>(
    reach: &mut FamilyReach,
    row: &Row,
    target: &Target,
    readers: &Verdict,
    mut lists: impl Iterator<Item = (&'a String, &'a Verdict)>,
) {
    let processors = lists.find_map(|(pipeline, verdict)| match verdict.breaches() {
        ids @ [_, ..] if target.replaces.contains(pipeline) && has_local_settings(row) => {
            Some(format!("{} in pipeline {pipeline}", short(&ids.join(", "))))
        }
        _ => None,
    });
    let has_ours = target.has_default_reader && row.get(READY_ATTRIBUTE).is_some()
        || row.last_full_report().conflict.is_some();
    let readers =
        (target.replaces_readers && !has_ours && !readers.breaches().is_empty()).then(|| {
            format!(
                "the {} reader in service.telemetry.metrics",
                short(readers.detail())
            )
        });
    if let Some(lost) = processors.or(readers) {
        reach.losing += 1;
        if reach.loss.is_empty() {
            reach.loss = format!("{lost} of {}", short(&row.name_text()));
        }
    }
}

fn count_doubt(reach: &mut FamilyReach, row: &Row, target: &Target, partition: &Partition) {
    let is_unprepared = target.needs_endpoint
        && row.get(READY_ATTRIBUTE).is_none()
        && partition.usages().series(row.uid).is_none();
    let unprepared = is_unprepared.then(|| Silence::EndpointNotSet.to_string());
    let build = row.build.as_ref().and_then(|it| it.available());
    if let Some(why) = target.doubt.clone().or(unprepared)
        && target.has_overlay
        && row.link == Link::Connected
        && target.unmet(build, row).is_none()
    {
        reach.unverified += 1;
        if reach.doubt.is_empty() {
            reach.doubt = format!("{} ({why})", short(&row.name_text()));
        }
    }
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
    let build = row.build.as_ref().and_then(|it| it.available());
    let processors = build.and_then(|it| it.processors.as_ref());
    reach.native += u64::from(processors.is_some_and(|it| it.contains(branch::NATIVE)));
    let Some(target) = target else {
        return Some((
            Cause::NotApplied,
            format!("its family no longer has the role {}", owner.role),
        ));
    };
    let is_stable = || {
        let family = snapshot.family(&owner.family);
        let role = family.and_then(|it| it.role(it.stable?, &target.role));
        role.is_some_and(|it| it.delivers(delivery.hash))
    };
    let has_target = delivery.hash == target.delivery
        || target.is_stable && is_stable()
        || target.rows.contains(&delivery.hash)
        || target.changes_only_addons && !target.addons_of(row).any(|it| it.is_changed);
    if !has_target && !row.stopped {
        if let Some(pin) = pin::of(&snapshot.pins, &owner.family, row.uid.as_bytes(), row) {
            // A pin gets a secret's new version once the families have it.
            let detail = format!("it is pinned to revision {}", pin.revision.0);
            return Some((Cause::Pinned, detail)).filter(|_| !target.is_of_secret);
        }
        if row
            .last_full_report()
            .conflict
            .is_some_and(|it| it != target.delivery && !target.rows.contains(&it))
        {
            reach.in_conflict += 1;
            return Some((
                Cause::NotApplied,
                "it is in conflict since a restore".to_owned(),
            ));
        }
        if !target.rows.is_empty()
            && let Some(why) = other_row(row, snapshot)
        {
            return Some((Cause::NotApplied, why.to_owned()));
        }
        if let Some(components) = target.unmet(build, row) {
            reach.lacking += 1;
            return Some(missing(components));
        }
        reach.changed += 1;
        reach.note_version(row);
        reach.note_restart(row, &target.role, delivery.effective);
    }
    local_gap(delivery.effective, target, verdict)
}

/// What a local file keeps from the overlay on an agent that gets the target.
fn local_gap(effective: Match, target: &Target, verdict: &Verdict) -> Option<(Cause, String)> {
    let updated = Situation {
        is_assigned: true,
        has_applied: true,
        ..Situation::default()
    };
    let standing = foresee(verdict, Some(&target.closes), updated);
    let (cause, detail) = standing.gap().filter(|_| target.has_overlay)?;
    // With a full match, an unexpected pipeline comes from an earlier revision, which the rollout replaces.
    (cause == Cause::UnknownConfig || effective != Match::Yes).then(|| (cause, detail.to_owned()))
}
