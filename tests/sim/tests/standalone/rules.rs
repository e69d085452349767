//! The four rules of evidence and authority in ARCHITECTURE.md, and the rule for changes of owner.
//!
//! The checker watches what hosts really run and what the audit log says. It reads stored documents, but calls none of the
//! code that enforces the rules. A violation begins with the rule's name.

use std::collections::{BTreeMap, BTreeSet};

use fleet::bucket::Bucket;
use fleet::reasons::Waiting;
use otelconfig::add::overlay::FILE;
use otelconfig::family::stop_delivery;
use partition::control::Documents;
use partition::control::overlays::version_in;
use partition::ledger::table;
use proto::store::{self, Act, Delivery, Revision, Rollout, RolloutState};
use sim::time::wall_ms;

use super::invariants::{Violation, ensure, matches, members, pins_of};
use super::{Id, Offer, World, host};

/// The checker looks once a second, so it may miss the first and the last second of a soak.
const TOLERANCE_MS: u64 = 2_000;

pub const OVERLAY: &str = "overlay/mask";

/// A role's config files.
type Config = BTreeMap<String, store::ConfigFile>;

#[derive(Default)]
pub struct Rules {
    /// By rollout and role: how long some host has run the target while a wave was open.
    tested_ms: BTreeMap<(String, String), u64>,
    /// By family, since its last completed rollout: each failed gate's cause, and the config of its role.
    failures: BTreeMap<String, Vec<(String, Config)>>,
    /// By host: when it last reported a crash, unless an operator has retried it since.
    crashes: BTreeMap<Id, (Vec<u8>, u64)>,
    resumed: BTreeSet<String>,
    /// The versions of the overlay that have been stable in each family; 0 stands for none.
    overlay_versions: BTreeSet<(String, u64)>,
    /// The family that owned each host before a rollout took it over.
    lenders: BTreeMap<Id, String>,
    /// Hosts whose labels, owner or record an operator has changed, and whether their family was frozen then.
    moved: BTreeMap<Id, bool>,
    /// The last offer to a host that was forgotten and has not had another.
    forgotten: BTreeMap<Id, Delivery>,
}

fn revision<'d>(documents: &'d Documents, family: &str, number: u64) -> Option<&'d Revision> {
    let found = documents.revisions.get(&(family.to_owned(), number));
    found.map(|it| &*it.value)
}

fn config<'d>(documents: &'d Documents, family: &str, at: u64, role: &str) -> Option<&'d Config> {
    let mut roles = revision(documents, family, at)?.roles.iter();
    roles.find(|it| it.name == role).map(|it| &it.config)
}

fn has_config(documents: &Documents, family: &str, number: u64, config: &Config) -> bool {
    let found = revision(documents, family, number);
    found.is_some_and(|it| it.roles.iter().any(|role| role.config == *config))
}

/// The config that a connected host really runs, if it is its last offer in this family.
fn running<'d>(
    world: &World,
    documents: &'d Documents,
    id: Id,
    family: &str,
) -> Option<&'d Config> {
    let (agent, last) = (world.agents.get(&id)?, world.server.delivery(id)?);
    let runs_it = !agent.offline && agent.running == last.hash && last.family == family;
    config(documents, family, last.revision, &last.role).filter(|_| runs_it)
}

fn is_frozen(documents: &Documents, family: &str, at_ms: u64) -> bool {
    documents.freezes.values().any(|it| {
        let families = &it.value.families;
        (it.value.from_ms..it.value.until_ms).contains(&at_ms)
            && (families.is_empty() || families.iter().any(|name| name == family))
    })
}

fn required(documents: &Documents, family: &str) -> usize {
    let stable = documents.stable_revision(family);
    stable.map_or(0, |it| it.approvals as usize)
}

fn approvers(documents: &Documents, revision: &Revision) -> usize {
    let given = documents.original(revision).given.iter();
    given.map(|it| &it.by).collect::<BTreeSet<_>>().len()
}

/// Each caveat of a completed rollout's certificate, as its subject and the operator who accepted it.
fn caveats(world: &World, rollout: &Rollout) -> Vec<(String, String)> {
    let log = &world.server.cx.control_ledger;
    let stored = log.get::<store::Certificate>(table::CERTIFICATE, rollout.id.as_bytes());
    let (_, stored) = stored.expect("memory is readable").expect("a certificate");
    let statement: serde_json::Value = serde_json::from_str(&stored.statement).expect("JSON");
    let text = |it: &serde_json::Value| it.as_str().unwrap_or_default().to_owned();
    let caveats = statement["caveats"].as_array().into_iter().flatten();
    caveats
        .map(|it| (text(&it["subject"]), text(&it["by"])))
        .collect()
}

/// The roles whose config no role of the previous stable revision has.
fn changed_roles<'r>(documents: &Documents, rollout: &'r Rollout) -> Vec<&'r store::RoleProgress> {
    let family = &rollout.family;
    let has_variables =
        revision(documents, family, rollout.to).is_some_and(|it| it.variables.is_some());
    let is_changed = |role: &&store::RoleProgress| {
        let target = config(documents, family, rollout.to, &role.role).expect("the target's role");
        !has_variables && !has_config(documents, family, rollout.from, target)
    };
    rollout.roles.iter().filter(is_changed).collect()
}

impl Rules {
    /// Called once a second.
    pub fn tick(&mut self, world: &World) {
        let documents = world.server.documents();
        for family in documents.families.keys() {
            let stable = documents.stable_revision(family);
            let version = stable.map(|it| (family.clone(), version_in(it, OVERLAY)));
            self.overlay_versions.extend(version);
        }
        let rollouts = documents.rollouts.values().map(|it| &*it.value);
        for rollout in rollouts.filter(|it| it.state() == RolloutState::Running) {
            for role in rollout
                .roles
                .iter()
                .filter(|it| it.open_waves > 0 && !it.done)
            {
                let target = config(&documents, &rollout.family, rollout.to, &role.role);
                let runs = |id: &Id| {
                    running(world, &documents, *id, &rollout.family) == target
                        || Self::has_returned(world, *id, rollout)
                };
                if world.agents.keys().any(runs) {
                    let key = (rollout.id.clone(), role.role.clone());
                    *self.tested_ms.entry(key).or_default() += 1_000;
                }
            }
        }
    }

    /// Whether the host really runs another family's config, which this return gave it. `check_owner` has judged that family.
    fn has_returned(world: &World, id: Id, rollout: &Rollout) -> bool {
        let last = world.server.delivery(id).unwrap_or_default();
        rollout.back
            && last.rollout == rollout.id
            && last.family != rollout.family
            && world.agents[&id].running == last.hash
    }

    pub fn crashed(&mut self, world: &World, id: Id) {
        let running = world.agents[&id].running.clone();
        self.crashes.insert(id, (running, wall_ms()));
    }

    /// Called after an operator's command for a host was accepted. `last` was its last offer before.
    pub fn host_changed(&mut self, world: &World, id: Id, command: &str, last: Option<Delivery>) {
        let family = last.as_ref().map_or("", |it| &it.family);
        let frozen = is_frozen(&world.server.documents(), family, wall_ms());
        match command {
            "retry" => _ = self.crashes.remove(&id),
            "label" | "accept" | "reenrol" => {
                // A move that an earlier command made due has its authority from then.
                self.moved.entry(id).or_insert(frozen);
            }
            _ => {}
        }
        if matches!(command, "reenrol" | "forget") {
            self.crashes.remove(&id);
            self.lenders.remove(&id);
            self.forgotten.extend(last.map(|last| (id, last)));
        }
    }

    /// Called with each audit event of the control group, within a second of its commit.
    pub fn event(&mut self, world: &World, event: &Act) -> Result<(), Violation> {
        let documents = world.server.documents();
        let id = event.object.trim_start_matches("rollout/");
        let Some(rollout) = documents.rollouts.get(id).map(|it| &*it.value) else {
            return Ok(());
        };
        let checked = match event.action.as_str() {
            _ if rollout.overlay.is_some() => Ok(()),
            "rollout.resume" => {
                self.resumed.insert(rollout.id.clone());
                Ok(())
            }
            "rollout.stop" => {
                let role = event.detail.split(' ').next().unwrap_or_default();
                let failed = config(&documents, &rollout.family, rollout.to, role);
                let failures = self.failures.entry(rollout.family.clone()).or_default();
                failures.extend(failed.map(|it| (event.detail.clone(), it.clone())));
                Ok(())
            }
            "rollout.open" => check_unchanged(world, &documents, rollout),
            "wave.open" => self.check_authority(&documents, rollout, event.at_ms),
            "rollout.complete" => self
                .check_proven(world, &documents, rollout)
                .and_then(|()| self.check_failures(world, &documents, rollout)),
            "rollback.finish" => check_returned(world, &documents, rollout),
            _ => Ok(()),
        };
        checked.map_err(|why| format!("{why} ({id} {} {})", event.action, event.detail))
    }

    fn check_proven(
        &self,
        world: &World,
        documents: &Documents,
        rollout: &Rollout,
    ) -> Result<(), Violation> {
        let (domain, caveats) = (documents.domain(rollout), caveats(world, rollout));
        for role in changed_roles(documents, rollout) {
            let name = &role.role;
            let planned = domain
                .roles
                .iter()
                .find(|it| it.name == *name)
                .expect("the role");
            let waves = (0..role.open_waves).map(|wave| domain.wave(planned, wave));
            let soak_ms = waves.clone().map(|it| it.soak_ms).min().unwrap_or(0);
            let tested_ms = self.tested_ms.get(&(rollout.id.clone(), name.clone()));
            let is_tested = tested_ms.map_or(soak_ms < TOLERANCE_MS && role.open_waves > 0, |ms| {
                ms + TOLERANCE_MS >= soak_ms
            });
            let is_caveat = caveats.iter().any(|(subject, by)| {
                let names_it = [format!("role {name}"), format!("{name} wave")];
                let is_accepted = !by.is_empty() && self.resumed.contains(&rollout.id);
                let needs_no_test = role.wave_ends.is_empty() || rollout.back;
                names_it.iter().any(|it| subject.starts_with(it)) && (is_accepted || needs_no_test)
            });
            ensure!(
                is_tested || is_caveat || rollout.back && tested_ms.is_some(),
                "proven: role {name} was tested for {tested_ms:?} of {soak_ms} ms, and the caveats are {caveats:?}"
            );
            let mut checks = waves.flat_map(|it| it.gate.checks);
            let is_manual = checks.any(|it| matches!(it.check, fleet::rollout::Check::Manual(_)));
            ensure!(
                !is_manual || rollout.answers.iter().any(|it| it.pass && it.role == *name),
                "proven: no operator has passed the check of role {name}"
            );
        }
        Ok(())
    }

    fn check_failures(
        &mut self,
        world: &World,
        documents: &Documents,
        rollout: &Rollout,
    ) -> Result<(), Violation> {
        let mut accepted = caveats(world, rollout);
        accepted.retain(|(_, by)| !by.is_empty());
        for (cause, config) in self.failures.remove(&rollout.family).unwrap_or_default() {
            ensure!(
                !has_config(documents, &rollout.family, rollout.to, &config)
                    || accepted.iter().any(|(subject, _)| subject.contains(&cause)),
                "remembered: the certificate lacks `{cause}`, and has {accepted:?}"
            );
        }
        let is_judged = |bucket| {
            !matches!(
                bucket,
                Bucket::Pinned | Bucket::Excluded | Bucket::Unchanged
            )
        };
        for member in members(world, rollout)
            .iter()
            .filter(|it| is_judged(it.bucket))
        {
            let last = world.server.delivery(member.id).unwrap_or_default();
            let has_crashed = self.crashes.get(&member.id).is_some_and(|(hash, at_ms)| {
                let during = rollout.started_ms + TOLERANCE_MS..rollout.ended_ms - TOLERANCE_MS;
                *hash == last.hash && last.revision == rollout.to && during.contains(at_ms)
            });
            ensure!(
                !has_crashed || !accepted.is_empty(),
                "remembered: {} crashed, and the certificate has no caveat",
                host(member.id)
            );
        }
        Ok(())
    }

    fn check_authority(
        &self,
        documents: &Documents,
        rollout: &Rollout,
        at_ms: u64,
    ) -> Result<(), Violation> {
        let target = revision(documents, &rollout.family, rollout.to).expect("the target");
        let parent = documents.rollouts.get(&rollout.parent).map(|it| &*it.value);
        let (approved, returns) = match parent {
            None => (target, rollout.back),
            Some(parent) => {
                let version = (rollout.family.clone(), version_in(target, OVERLAY));
                let goes_back = parent.back || parent.roll_back.is_some();
                let approved = revision(documents, OVERLAY, parent.to).expect("the version");
                (
                    approved,
                    goes_back && self.overlay_versions.contains(&version),
                )
            }
        };
        let own = (!returns).then_some(&rollout.family);
        for family in rollout.takes_from.iter().chain(own) {
            let (given, required) = (approvers(documents, approved), required(documents, family));
            ensure!(
                given >= required,
                "authority: {family} requires {required} approvals, and it has {given}"
            );
            let passes = rollout.plan.as_ref().is_some_and(|it| it.urgent)
                && !rollout.parent.is_empty()
                || returns && is_frozen(documents, &rollout.family, at_ms);
            ensure!(
                passes || !is_frozen(documents, family, at_ms),
                "authority: {family} is frozen"
            );
        }
        Ok(())
    }

    pub fn offer(&mut self, world: &World, offer: &Offer) -> Result<(), Violation> {
        let (id, next) = (offer.agent, &offer.delivery);
        let (documents, forgotten) = (world.server.documents(), self.forgotten.remove(&id));
        let Some(last) = offer.previous.as_ref().or(forgotten.as_ref()) else {
            return Ok(());
        };
        if next.hash == stop_delivery().as_bytes() || next.hash == last.hash {
            return Ok(());
        }
        let checked = check_overlay_kept(world, &documents, id, (last, next))
            .and_then(|()| self.check_owner(&documents, id, (last, next)))
            .and_then(|()| self.check_role(world, &documents, id, (last, next)));
        let describe = |it: &Delivery| {
            format!(
                "{}/{} r{} in `{}`",
                it.family, it.role, it.revision, it.rollout
            )
        };
        checked.map_err(|why| {
            format!(
                "{why} ({} got {} after {})",
                host(id),
                describe(next),
                describe(last)
            )
        })
    }

    /// A host changes family by an approved takeover, by its rollback, or by an operator's command that has authority.
    fn check_owner(
        &mut self,
        documents: &Documents,
        id: Id,
        (last, next): (&Delivery, &Delivery),
    ) -> Result<(), Violation> {
        if last.family == next.family {
            return Ok(());
        }
        let (lender, was_frozen) = (self.lenders.remove(&id), self.moved.get(&id).copied());
        match documents.rollouts.get(&next.rollout).map(|it| &*it.value) {
            Some(rollout) if rollout.family == next.family => {
                self.lenders.insert(id, last.family.clone());
                ensure!(
                    rollout.takes_from.contains(&last.family) || was_frozen.is_some(),
                    "owner: the rollout was not started as a takeover from that family"
                );
            }
            Some(_) => ensure!(
                lender.is_none_or(|it| it == next.family),
                "owner: a rollback has given it to a family that did not have it"
            ),
            None => {
                let content = revision(documents, &next.family, next.revision).expect("a revision");
                let (given, required) = (
                    approvers(documents, content),
                    required(documents, &last.family),
                );
                ensure!(
                    given >= required,
                    "authority: it has {given} of {required} approvals"
                );
                // A completed takeover also moves the hosts that were offline, and `auto` follows any new claim.
                let newest = documents.of_family(&next.family).next();
                let is_recent = |at_ms| {
                    newest.is_some_and(|it| {
                        it.value.ended_ms == 0 || it.value.ended_ms + at_ms > wall_ms()
                    })
                };
                let is_new_freeze =
                    was_frozen == Some(true) && is_frozen(documents, &last.family, wall_ms());
                ensure!(
                    !is_new_freeze || is_recent(60_000),
                    "authority: an operator moved it during a freeze"
                );
                self.moved.remove(&id);
            }
        }
        Ok(())
    }

    /// However roles are renamed or split, a host gets the config of a role that matches it, unless it was relabelled.
    fn check_role(
        &self,
        world: &World,
        documents: &Documents,
        id: Id,
        (last, next): (&Delivery, &Delivery),
    ) -> Result<(), Violation> {
        let roles = revision(documents, &next.family, next.revision).map(|it| &it.roles);
        let Some(role) = roles.and_then(|all| all.iter().find(|it| it.name == next.role)) else {
            return Ok(());
        };
        let matching = roles
            .into_iter()
            .flatten()
            .filter(|it| matches(world, id, &it.selector));
        let keeps_role = (&last.family, &last.role) == (&next.family, &next.role);
        ensure!(
            matches(world, id, &role.selector)
                || self.moved.contains_key(&id)
                || keeps_role && matching.count() == 0,
            "owner: `{}` does not match it",
            role.selector
        );
        Ok(())
    }

    /// Called when a `run` command ends.
    pub fn at_rest(&self, world: &World) -> Result<(), Violation> {
        let documents = world.server.documents();
        let rollouts = documents.rollouts.values().map(|it| &*it.value);
        for rollout in rollouts.filter(|it| {
            it.back && it.ended_ms == 0 && it.takes_from.is_empty() && it.overlay.is_none()
        }) {
            for waiting in world.server.cx.waiting.of(&rollout.id) {
                use Waiting::{Approvals, Freeze, NoAgents};
                ensure!(
                    !matches!(waiting.reason, Approvals { .. } | Freeze { .. } | NoAgents),
                    "return: {} waits: {waiting}",
                    rollout.id
                );
            }
        }
        Ok(())
    }
}

/// A member is unchanged only if the stable revision has its config.
fn check_unchanged(
    world: &World,
    documents: &Documents,
    rollout: &Rollout,
) -> Result<(), Violation> {
    let changed = changed_roles(documents, rollout);
    for member in members(world, rollout)
        .iter()
        .filter(|it| it.bucket == Bucket::Unchanged)
    {
        ensure!(
            changed.iter().all(|it| it.role != member.role),
            "proven: {} counts as unchanged",
            host(member.id)
        );
    }
    Ok(())
}

/// After a rollback, a host that still runs an unproven revision has a visible obstacle, and the rollout names it.
fn check_returned(
    world: &World,
    documents: &Documents,
    rollout: &Rollout,
) -> Result<(), Violation> {
    let (family, mut bad) = (&rollout.family, vec![]);
    let mut next = Some(rollout).filter(|it| it.state() == RolloutState::RolledBack);
    while let Some(undone) = next {
        bad.extend((!undone.back).then_some(undone.to));
        let replaced = documents
            .rollouts
            .get(&undone.supersedes)
            .map(|it| &*it.value);
        next = replaced.filter(|it| it.state() == RolloutState::Superseded);
    }
    let good = [rollout.from, rollout.way_back];
    let runs_bad = |id: &Id| {
        let is_good = |config| {
            good.iter()
                .any(|at| has_config(documents, family, *at, config))
        };
        let last = world.server.delivery(*id).unwrap_or_default();
        bad.contains(&last.revision)
            && running(world, documents, *id, family).is_some_and(|it| !is_good(it))
    };
    let remaining: Vec<Id> = world.agents.keys().copied().filter(runs_bad).collect();
    let is_newest = documents.families[family].value.rollout == rollout.id;
    let named =
        control::rollout::remaining::of(&world.server.cx, rollout).map_or(0, |it| it.agents);
    ensure!(
        !is_newest || named >= remaining.len() as u64,
        "return: hosts {remaining:?} run an undone revision, and the rollout names {named}"
    );
    for member in members(world, rollout)
        .iter()
        .filter(|it| remaining.contains(&it.id))
    {
        let has_obstacle =
            member.bucket.is_named_exception() || matches!(member.bucket, Bucket::Failed(_));
        ensure!(
            has_obstacle,
            "return: {} is {}, and runs an undone revision",
            host(member.id),
            member.bucket.name()
        );
    }
    Ok(())
}

/// Only an overlay's own rollout, a rollback or a pin takes an overlay away from a host.
fn check_overlay_kept(
    world: &World,
    documents: &Documents,
    id: Id,
    (last, next): (&Delivery, &Delivery),
) -> Result<(), Violation> {
    let has_overlay = |it: &Delivery| {
        config(documents, &it.family, it.revision, &it.role).is_none_or(|it| it.contains_key(FILE))
    };
    let rollout = documents.rollouts.get(&next.rollout).map(|it| &*it.value);
    let is_exempt = rollout.is_some_and(|it| !it.parent.is_empty() || it.roll_back.is_some())
        || !pins_of(world, id).is_empty();
    let had_it =
        last.revision != 0 && has_overlay(last) && documents.adopted(&last.family, OVERLAY) != 0;
    ensure!(
        !had_it || has_overlay(next) || is_exempt,
        "authority: it loses the overlay"
    );
    Ok(())
}
