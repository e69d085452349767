//! The rules of a survey, what each family sends its agents, and what follows for one agent.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use fleet::desired_state::{Condition, Snapshot};
use fleet::governance::pin;
use fleet::offer::Reported;
use fleet::protection::{self, Agreement, Compliance, Sent};
use otelconfig::add::overlay::Overlay;
use otelconfig::add::sensitive::exits::Escape;
use otelconfig::add::variables::Values;
use otelconfig::family::stop_delivery;
use otelconfig::judge::exception::{self, Exception};
use otelconfig::judge::gaps::{Cause, Demand, OverlayVersion, Situation, Verdict};
use partition::control::Documents;
use partition::desired_of;
use partition::ledger::now_ms;
use primitives::digest::Digest;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Match, RolloutState};
use serde::{Deserialize, Serialize};
use state::control::overlays::uses;
use state::control::variables::{self, Merged};
use state::control::{config_map, files};
use state::inventory::Row;

use super::verdicts::Judge;
use super::withheld::Withheld;

#[derive(Serialize, Deserialize)]
pub(crate) struct Scope {
    /// Those of one rule are adjacent.
    pub checks: Vec<Check>,
    /// The families that have a stable revision or a rollout.
    families: BTreeMap<String, Family>,
    /// Always true. Without it, a node of 0.6.0 takes a report-only agent for an unassigned one.
    #[serde(default)]
    knows_report_only: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Check {
    /// `policy/NAME` or `overlay/NAME`.
    pub rule: String,
    pub demand: Demand,
    /// Those that have not ended.
    pub exceptions: Vec<Exception>,
    /// The overlay's stable version masks, so every selected agent must.
    pub is_masking_due: bool,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Family {
    /// For each check, whether it selects the family.
    selected: Vec<bool>,
    /// In the order of their stages.
    configs: Vec<RoleConfig>,
    /// The running rollout of an overlay has yet to finish with it.
    awaits_overlay: bool,
}

/// One role of a revision that agents can be meant to run.
#[derive(PartialEq, Serialize, Deserialize)]
pub(crate) struct RoleConfig {
    pub stage: Stage,
    role: String,
    delivery: Digest,
    /// With variables, the deliveries of all rows that fail the same checks.
    rows: BTreeSet<Digest>,
    /// The version of each overlay that applies to it, by name.
    pub overlays: BTreeMap<String, u64>,
    /// The checks that it fails.
    fails: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    Stable,
    /// Of a running rollout.
    Coming,
    /// Of a rollout that is paused or halted.
    Held,
    Pinned,
}

impl Scope {
    /// It can parse the families' configs, so pass a copy of the documents.
    pub(crate) fn new(documents: &Documents, checks: Vec<Check>) -> Self {
        Scope::of_families(documents, checks, |_| true)
    }

    /// For judging only the agents of some families.
    pub(crate) fn of_families(
        documents: &Documents,
        checks: Vec<Check>,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Self {
        let judge = Judge::new(checks.iter().map(|check| &check.demand).collect());
        let awaiting = awaiting_overlays(documents);
        let mut families = BTreeMap::new();
        for (name, head) in documents.families.iter().filter(|it| is_wanted(it.0)) {
            let mut configs = Vec::new();
            for (stage, revision) in revisions(documents, &head.value) {
                let roles = revision.roles.iter();
                configs.extend(roles.flat_map(|role| {
                    role_configs(documents, stage, revision, role, &checks, &judge)
                }));
            }
            let selects = |check: &Check| {
                check
                    .scope()
                    .is_none_or(|it| it.selects(name, &head.value.owner))
            };
            let family = Family {
                selected: checks.iter().map(selects).collect(),
                awaits_overlay: awaiting.contains(name.as_str()),
                configs,
            };
            if family.configs.iter().any(|it| it.stage != Stage::Pinned) {
                families.insert(name.clone(), family);
            }
        }
        drop(judge);
        Scope {
            knows_report_only: true,
            checks,
            families,
        }
    }

    /// Whether it judges every agent as `other` does.
    pub(crate) fn is_like(&self, other: &Scope) -> bool {
        let is_alike = |(a, b): (&Check, &Check)| {
            (&a.exceptions, a.is_masking_due) == (&b.exceptions, b.is_masking_due)
                && a.overlays().eq(b.overlays())
        };
        self.families == other.families && self.checks.iter().zip(&other.checks).all(is_alike)
    }

    pub(crate) fn judge(&self) -> Judge<'_> {
        Judge::new(self.checks.iter().map(|check| &check.demand).collect())
    }

    pub(crate) fn agent<'a>(&'a self, row: &'a Row, snapshot: &'a Snapshot) -> Agent<'a> {
        let owner = Owner::of(row, snapshot);
        let family = self.families.get(&*owner.family);
        let configs = || family.iter().flat_map(|it| &it.configs);
        let applied = row
            .reported
            .filter(|(_, status)| *status == Reported::Applied);
        let with_hash = |hash| {
            let listed = with_all_addons(snapshot, &owner.family, hash);
            configs().find(|it| {
                listed
                    .iter()
                    .chain([&hash])
                    .any(|hash| it.delivery == *hash || it.rows.contains(hash))
            })
        };
        let runs = applied.and_then(|(hash, _)| with_hash(hash));
        let is_current = |it: &&RoleConfig| it.stage != Stage::Pinned;
        let by_role = || {
            configs()
                .filter(is_current)
                .find(|it| it.role == owner.role)
        };
        Agent {
            intended: runs.filter(is_current).or_else(by_role),
            scope: self,
            row,
            snapshot,
            family,
            runs,
            offered: row.delivery.as_ref().and_then(|it| with_hash(it.hash)),
            owner,
        }
    }
}

impl Check {
    /// The first of these versions of `overlay/NAME` sets the scope and the exceptions. Another will do too, unless it ends
    /// what the first demands: an open rollout may still be abandoned.
    pub(crate) fn of_overlay(documents: &Documents, rule: &str, numbers: &[u64]) -> Self {
        let forms = |number: &u64| {
            Some(OverlayVersion::of_forms(
                *number,
                &documents.overlay(rule, *number)?,
            ))
        };
        let mut versions: Vec<OverlayVersion> = Vec::new();
        for next in numbers.iter().filter_map(forms).flatten() {
            // A removal demands nothing, so any config would meet it.
            versions.retain(|it| !it.overlay.is_removal());
            if versions
                .first()
                .is_none_or(|it| keeps(&next.overlay, &it.overlay))
            {
                versions.push(next);
            }
        }

        let exceptions = versions
            .first()
            .map_or(&[][..], |it| &it.overlay.exceptions);
        let stable = documents.head(rule).and_then(|it| {
            documents
                .overlay_spec(rule, it.value.stable)?
                .sensitive
                .as_ref()
        });
        Check {
            rule: rule.to_owned(),
            is_masking_due: stable.is_some_and(|it| it.masks),
            exceptions: exception::live(exceptions, now_ms()),
            demand: Demand::Overlay(versions),
        }
    }

    pub(crate) fn overlays(&self) -> impl Iterator<Item = &Overlay> {
        self.versions().iter().map(|it| &it.overlay)
    }

    /// The version that says which agents are selected.
    fn scope(&self) -> Option<&Overlay> {
        self.overlays().next()
    }

    fn versions(&self) -> &[OverlayVersion] {
        match &self.demand {
            Demand::Overlay(versions) => versions,
            _ => &[],
        }
    }
}

/// Whether `next` is no removal, and masks every pattern that `stable` does.
fn keeps(next: &Overlay, stable: &Overlay) -> bool {
    let is_masked = |name: &str| {
        next.masking()
            .is_some_and(|it| it.names().any(|it| it == name))
    };
    !next.is_removal() && stable.masking().is_none_or(|it| it.names().all(is_masked))
}

/// A [`RoleConfig`] has the hashes of its role with all add-ons. These are the ones that stand for an agent's delivery.
fn with_all_addons(snapshot: &Snapshot, family: &str, delivery: Digest) -> Vec<Digest> {
    let roles = snapshot
        .family(family)
        .into_iter()
        .flat_map(|it| it.revisions.values().flatten());
    roles
        .filter_map(|it| it.combinations())
        .filter_map(|all| Some(all.whole(all.find(delivery)?.row)))
        .collect()
}

fn revisions<'d>(
    documents: &'d Documents,
    head: &store::Family,
) -> Vec<(Stage, &'d store::Revision)> {
    let rollout = documents.rollouts.get(&head.rollout).map(|doc| &*doc.value);
    let beside = rollout
        .into_iter()
        .flat_map(|it| documents.rollouts.beside(it));
    let target = rollout
        .into_iter()
        .chain(beside)
        .filter(|it| it.prepared)
        .filter_map(|it| match it.state() {
            RolloutState::Running => Some((Stage::Coming, it.to)),
            RolloutState::RollingBack | RolloutState::RolledBack => None,
            _ => Some((Stage::Held, it.to)),
        });
    let pins = documents
        .live_pins()
        .filter(|pin| pin.value.family == head.name);
    let pinned: BTreeSet<u64> = pins.map(|pin| pin.value.revision).collect();
    let pinned = pinned.into_iter().map(|number| (Stage::Pinned, number));
    let stored = |(stage, number)| Some((stage, documents.numbered(&head.name, number)?));
    [(Stage::Stable, head.stable)]
        .into_iter()
        .chain(target)
        .chain(pinned)
        .filter_map(stored)
        .collect()
}

/// One for each set of checks that rows of the role fail, beginning with the rows that fail none.
fn role_configs(
    documents: &Documents,
    stage: Stage,
    revision: &store::Revision,
    role: &store::Role,
    checks: &[Check],
    judge: &Judge<'_>,
) -> Vec<RoleConfig> {
    let delivery = files::delivery(&role.config);
    let applying = uses(revision)
        .iter()
        .filter(|it| !it.exempt_roles.contains(&role.name));
    let overlays: BTreeMap<String, u64> =
        applying.map(|it| (it.name.clone(), it.version)).collect();
    let merged = LazyCell::new(|| Merged::of(&config_map(&role.config)));
    let failed = |hash: Digest, values: Option<&Values>| -> Vec<usize> {
        let verdicts = LazyCell::new(|| {
            judge.config(&format!("delivery {}", hash.to_hex()).into(), || {
                merged.as_ref().map(|it| it.with(values))
            })
        });
        let fails = |at: &usize| match &checks[*at].demand {
            Demand::Overlay(versions) => !versions.iter().any(|it| {
                overlays
                    .get(&it.overlay.name)
                    .is_some_and(|has| documents.is_equivalent(&it.overlay.name, *has, it.number))
            }),
            _ => verdicts
                .as_ref()
                .is_some_and(|all| !all[*at].breaches().is_empty()),
        };
        (0..checks.len()).filter(fails).collect()
    };
    let mut by_failures: BTreeMap<Vec<usize>, BTreeSet<Digest>> = BTreeMap::new();
    if let Some(rendered) = variables::rendered(revision, role) {
        for (key, hash) in rendered.rows.all() {
            let fails = failed(*hash, rendered.variables.values(key));
            by_failures.entry(fails).or_default().insert(*hash);
        }
    } else {
        by_failures.insert(failed(delivery, None), BTreeSet::new());
    }
    let of_rows = |(fails, rows)| RoleConfig {
        role: role.name.clone(),
        overlays: overlays.clone(),
        fails,
        rows,
        stage,
        delivery,
    };
    by_failures.into_iter().map(of_rows).collect()
}

fn awaiting_overlays(documents: &Documents) -> BTreeSet<&str> {
    let mut awaiting = BTreeSet::new();
    let rollouts = documents.rollouts.open().map(|doc| &doc.value);
    for parent in rollouts.filter(|it| it.state() == RolloutState::Running) {
        for it in parent
            .overlay
            .iter()
            .flat_map(|progress| &progress.families)
        {
            if it.skipped_by.is_empty()
                && !documents.is_equivalent(
                    &parent.family,
                    documents.adopted(&it.family, &parent.family),
                    parent.to,
                )
            {
                awaiting.insert(it.family.as_str());
            }
        }
    }
    awaiting
}

/// Whether the agent has no collector that could export data: it is an SDK, or it has carried out an order to stop.
pub(crate) fn runs_no_collector(row: &Row) -> bool {
    row.is_sdk() || row.stopped && row.reported == Some((stop_delivery(), Reported::Applied))
}

/// Whether the agent has yet to report the result of its last offer.
pub(crate) fn is_applying(row: &Row) -> bool {
    row.delivery.as_ref().is_some_and(|it| {
        ![Reported::Applied, Reported::Failed]
            .iter()
            .any(|status| row.reported == Some((it.hash, *status)))
    })
}

pub(crate) fn agreement(row: &Row) -> Agreement {
    match row.delivery.as_ref().map(|it| it.effective) {
        Some(Match::Yes | Match::More) => Agreement::Agrees,
        Some(Match::Unknown) => Agreement::Pending,
        // A Supervisor repeats its old config when it begins to apply a new one.
        Some(_) if is_applying(row) => Agreement::Pending,
        _ => Agreement::None,
    }
}

/// Whether an overlay is meant for agents that have no family too.
fn selects_all(overlay: &Overlay) -> bool {
    overlay.families.iter().any(|glob| glob == "*")
}

/// Whether an overlay's rollout leaves out an agent that it is meant for. `is_assigned`: an active family has the agent.
pub(crate) fn is_out_of_reach(overlay: &Overlay, is_assigned: bool) -> bool {
    !is_assigned && selects_all(overlay)
}

/// The family and role that an agent has, or is about to get. They are empty if it has none.
#[derive(Default)]
pub(crate) struct Owner<'a> {
    pub family: Cow<'a, str>,
    pub role: Cow<'a, str>,
    /// The components whose absence keeps it from joining the family.
    pub lacks: Option<String>,
}

impl<'a> Owner<'a> {
    pub(crate) fn of(row: &'a Row, snapshot: &Snapshot) -> Self {
        if let Some((family, role)) = row.owner().filter(|(family, _)| !family.is_empty()) {
            let (family, role) = (family.into(), role.into());
            return Owner {
                family,
                role,
                lacks: None,
            };
        }
        if !row.can(AgentCapabilities::AcceptsRemoteConfig) {
            return Owner::default();
        }
        let desired = desired_of(row, None, snapshot);
        let (family, role) = desired.owner.unwrap_or_default();
        let mut owner = Owner {
            family: family.into(),
            role: role.into(),
            lacks: None,
        };
        for condition in desired.conditions {
            if let Condition::LacksComponents { family, components } = condition {
                (owner.family, owner.lacks) = (family.into(), Some(components));
            }
        }
        owner
    }
}

/// One agent in a survey. Methods take the index of a check.
pub(crate) struct Agent<'a> {
    scope: &'a Scope,
    row: &'a Row,
    snapshot: &'a Snapshot,
    family: Option<&'a Family>,
    pub owner: Owner<'a>,
    /// The config that it reports as applied, if it is one of its family's.
    pub runs: Option<&'a RoleConfig>,
    /// The config of its last offer, likewise.
    offered: Option<&'a RoleConfig>,
    /// What it would run without a pin.
    pub intended: Option<&'a RoleConfig>,
}

impl Agent<'_> {
    pub(crate) fn is_subject_to(&self, at: usize) -> bool {
        let check = &self.scope.checks[at];
        // A role that its team has renamed keeps the overlay.
        let has = |overlay: &Overlay| {
            self.intended
                .is_some_and(|it| it.overlays.contains_key(&overlay.name))
        };
        let selects_role = |it: &Overlay| {
            self.owner.role.is_empty() || it.selects_role(&self.owner.role) || has(it)
        };
        match (&check.demand, self.family) {
            (Demand::Rule(policy), _) => policy
                .only
                .as_ref()
                .is_none_or(|only| only.matches(self.row)),
            (_, Some(family)) => family.selected[at] && check.scope().is_none_or(selects_role),
            (_, None) => check.scope().is_none_or(selects_all),
        }
    }

    /// The index of the check's exception that covers it.
    pub(crate) fn exception(&self, at: usize) -> Option<usize> {
        let mut all = self.scope.checks[at].exceptions.iter();
        all.position(|it| it.covers(&self.owner.family, self.row))
    }

    /// `config` is the verdict on its effective config.
    pub(crate) fn judge(&self, at: usize, config: &Verdict) -> Compliance {
        let row = self.row;
        let sent = self
            .runs
            .or(self.offered.filter(|_| is_applying(row)))
            .and_then(|it| {
                Some(Sent {
                    version: self.version_in(at, it)?,
                    is_outdated: it.fails.contains(&at),
                })
            });
        protection::judge(&protection::Agent {
            has_no_collector: row.alias || runs_no_collector(row),
            is_idle: row.delivery.is_none()
                && row.first_exits.is_some()
                && row.effective.is_empty()
                && self.scope.checks[at]
                    .overlays()
                    .any(|it| it.sensitive.is_some()),
            is_selected: self.is_subject_to(at),
            config,
            sent,
            agreement: agreement(row),
            situation: &|| self.situation_with(at, config),
        })
    }

    /// An agent reports a new config before it reports it as applied. The cause of a gap is the same in between.
    fn situation_with(&self, at: usize, config: &Verdict) -> Situation {
        let mut situation = self.situation();
        situation.family_fault = self.family_fault(at);

        let agrees = agreement(self.row) == Agreement::Agrees;
        if let Some(offered) = self.offered.filter(|_| agrees && is_applying(self.row)) {
            situation.has_applied = offered.stage != Stage::Pinned;
            situation.family_fault = self.fault_of(offered, at);
        }
        if let Verdict::Escapes(escape) = config
            && agrees
        {
            situation.family_fault.get_or_insert(match escape {
                Escape::OlderMatchers => Cause::MissingComponent,
                Escape::ExportedLog | Escape::DebugLog => Cause::FamilyConfig,
            });
        }
        situation
    }

    /// Whether it has yet to answer an offer that fails this check.
    pub(crate) fn may_have_got_worse(&self, at: usize) -> bool {
        is_applying(self.row) && self.offered.is_some_and(|it| it.fails.contains(&at))
    }

    fn version_in(&self, at: usize, config: &RoleConfig) -> Option<u64> {
        config
            .overlays
            .get(&self.scope.checks[at].overlays().next()?.name)
            .copied()
    }

    /// During the first rollout that masks, it is due once that has reached the agent or its family.
    pub(crate) fn is_masking_due(&self, at: usize) -> bool {
        let check = &self.scope.checks[at];
        let reached = self.offered.filter(|it| {
            it.stage == Stage::Stable
                || self.row.has_converged() && agreement(self.row) != Agreement::Pending
        });
        let version = reached.and_then(|it| self.version_in(at, it));
        check.is_masking_due
            || check
                .versions()
                .iter()
                .any(|it| Some(it.number) == version && it.overlay.masking().is_some())
    }

    /// Without a fault of its family: see [`Agent::family_fault`].
    pub(crate) fn situation(&self) -> Situation {
        let has_applied = self.runs.is_some_and(|it| it.stage != Stage::Pinned);
        Situation {
            is_report_only: self.row.is_report_only(),
            is_assigned: self.family.is_some(),
            is_pinned: pin::of(
                &self.snapshot.pins,
                &self.owner.family,
                self.row.uid.as_bytes(),
                self.row,
            )
            .is_some(),
            lacks_components: !has_applied && self.missing_components().is_some(),
            has_drifted: self
                .row
                .delivery
                .as_ref()
                .is_some_and(|it| it.effective == Match::No),
            family_fault: None,
            has_applied,
        }
    }

    pub(crate) fn family_fault(&self, at: usize) -> Option<Cause> {
        self.fault_of(self.intended?, at)
    }

    fn fault_of(&self, config: &RoleConfig, at: usize) -> Option<Cause> {
        config
            .fails
            .contains(&at)
            .then_some(match self.scope.checks[at].demand {
                Demand::Overlay(_) => Cause::Skipped,
                _ => Cause::FamilyConfig,
            })
    }

    /// Whether a running rollout is expected to close a gap with this cause.
    pub(crate) fn awaits_fix(&self, at: usize, cause: Cause) -> bool {
        let fixes = |it: &RoleConfig| {
            it.stage == Stage::Coming && it.role == self.owner.role && !it.fails.contains(&at)
        };
        matches!(
            cause,
            Cause::Skipped | Cause::FamilyConfig | Cause::NotApplied
        ) && self
            .family
            .is_some_and(|it| it.awaits_overlay || it.configs.iter().any(fixes))
    }

    /// How to close a gap with this cause, if the family's variables keep the stable revision from the agent.
    pub(crate) fn key_remedy(&self, cause: Cause) -> Option<&'static str> {
        (cause == Cause::NotApplied).then_some(())?;
        let family = self.snapshot.family(&self.owner.family)?;
        Withheld::of(self.row, family, family.stable?).map(Withheld::remedy)
    }

    pub(crate) fn missing_components(&self) -> Option<String> {
        self.owner.lacks.clone().or_else(|| {
            let family = self.snapshot.family(&self.owner.family)?;
            let role = family.role(family.stable?, &self.owner.role)?;
            role.unmet(
                state::partition::subject_of(self.row, None).addons_in(family, role),
                self.row.build.as_ref().and_then(|it| it.available()),
                self.row,
            )
        })
    }
}

/// The stable version of `overlay/NAME`, and the one that a rollout is moving agents on to. Either may be missing.
pub(crate) fn accepted_versions(documents: &Documents, rule: &str) -> Vec<u64> {
    let stable = documents.head(rule).map(|it| it.value.stable);
    let open = documents
        .rollouts
        .matching(rule, |it| it.is_open())
        .rev()
        .map(|it| &it.value)
        .find(|it| it.state() != RolloutState::AwaitingApproval);
    let numbers = stable.into_iter().chain(open.map(|it| it.to));
    numbers.filter(|it| *it != 0).collect()
}
