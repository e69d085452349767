//! Builds a rollout's member lists: every partition names its candidates, and waves are assigned over all of them.

use std::collections::{BTreeMap, BTreeSet};

use fleet::desired_state::AcceptedTokens;
use fleet::rollout::{Rollout, default_plan};
use otelconfig::judge::components;
use partition::client::Query;
use partition::control::{plan_spec, revision_settings, tokens};
use partition::ledger::Fatal;
use partition::{Candidate, Partition, chain};
use primitives::selector::Facts;
use proto::store::{self, Member};
use proto::uid::Uid;

use crate::context::Context;
use crate::controller::trains;
use crate::documents::lookup;
use crate::preview::{self, Assignment};
use crate::revisions::beside;
use crate::survey::restartable;

/// A rollout's member lists, before they are stored.
pub(super) struct Lists {
    /// By partition, in uid order.
    pub members: Vec<Vec<Member>>,
    /// The rollout with its waves.
    rollout: Rollout,
    /// See [`preview::lost_before`].
    lost: BTreeMap<String, Vec<Uid>>,
    /// The collector versions whose components the config was checked against.
    pub versions: BTreeSet<String>,
    /// The members that do not belong to the family yet.
    pub foreign: BTreeSet<Uid>,
    restart_risks: Vec<store::RestartRisk>,
}

pub(super) enum Error {
    Unreadable(Fatal),
    /// The fleet has changed since the start was checked, so the rollout must be aborted.
    Unfit(String),
}

/// Scans every agent.
pub(super) fn build(
    cx: &Context,
    stored: &store::Rollout,
    family: &store::Family,
    revision: &store::Revision,
) -> Result<Lists, Error> {
    let found = preview::candidates(cx, revision);
    let (mut candidates, _) = found.map_err(Error::Unreadable)?;
    let accepted = tokens::accepted(&cx.control.read(), &stored.family);
    for of_partition in &mut candidates {
        of_partition.retain(|it| is_served(it, &accepted, revision));
    }
    if !lookup::is_own_change(stored) {
        let documents = cx.control.shared();
        for of_partition in &mut candidates {
            beside::keep_members(&documents, stored, of_partition);
            of_partition.retain(|it| is_for_overlay(it, &stored.family));
        }
    }
    if let Some(restart) = &stored.restart {
        restartable::keep_members(cx, restart, &mut candidates);
    }
    let blocks = revision_settings(family, revision).missing == components::Policy::Block;
    let lacking = || blocks.then(|| preview::lacking(cx, &candidates))?;
    // Nothing about the fleet may block a return to an earlier revision.
    let unfit =
        (!stored.back).then(|| lacking().or_else(|| emptied(cx, stored, revision, &candidates)));
    if let Some(why) = unfit.flatten() {
        return Err(Error::Unfit(why));
    }
    let roles = candidates.iter().flatten().filter_map(|it| it.role);
    if trains::would_be_untested(&cx.control.read(), stored, revision, roles) {
        return Err(Error::Unfit(trains::NO_COLLECTOR.to_owned()));
    }
    // The superseded rollout may have ended while this one waited for its approvals.
    let replaced = cx.control.read().rollouts.get(&stored.supersedes).cloned();
    if stored.continues && replaced.is_some_and(|it| lookup::is_open(&it.value)) {
        preview::mark_ahead(cx, &stored.supersedes, &mut candidates);
    }
    let plan = stored.plan.as_ref().map_or_else(default_plan, plan_spec);
    let assignment = preview::assign(cx, &candidates, revision, &plan, stored.back)
        .map_err(|error| Error::Unfit(format!("the fleet has changed: {}", chain(&error))))?;
    let list = |of: &Vec<Candidate>| of.iter().filter_map(|c| member(c, &assignment)).collect();
    let risks = preview::restarts::of_members(cx, revision, &candidates)
        .map_err(|error| Error::Unreadable(Fatal::because("read effective configs", error)))?;
    Ok(Lists {
        foreign: foreign(&candidates, &stored.family),
        restart_risks: risks.to_store(),
        members: candidates.iter().map(list).collect(),
        versions: versions(cx, &candidates),
        // One overlay's components, or a restart, do not change what a role accepts from another.
        lost: match lookup::is_own_change(stored) && stored.restart.is_none() {
            true => preview::lost_before(&assignment.rollout, revision, &candidates),
            false => BTreeMap::new(),
        },
        rollout: assignment.rollout,
    })
}

/// The start has accepted the tokens of its preview. An agent that has come since then with another token is no member.
fn is_served(candidate: &Candidate, accepted: &AcceptedTokens, revision: &store::Revision) -> bool {
    let index = candidate.role.or(candidate.absent_from);
    let role = index.and_then(|it| revision.roles.get(it as usize));
    let new = role.zip(candidate.new_token.as_ref());
    !accepted.enforced || new.is_none_or(|(role, token)| accepted.contains(&role.name, token))
}

fn foreign(candidates: &[Vec<Candidate>], family: &str) -> BTreeSet<Uid> {
    let listed = candidates
        .iter()
        .flatten()
        .filter(|it| it.role.or(it.absent_from).is_some());
    listed
        .filter(|it| {
            it.delivery
                .as_ref()
                .is_none_or(|it| it.family != family || it.revision == 0)
        })
        .map(|it| it.uid)
        .collect()
}

/// Only a team's own rollout, with its preview and approvals, takes agents from another family. Agents that are pinned or in
/// conflict are exceptions in the overlay's certificate: as members, a family of them would halt every family.
fn is_for_overlay(candidate: &Candidate, family: &str) -> bool {
    let from = candidate.taken_from.as_ref();
    !candidate.pinned && !candidate.is_in_conflict && from.is_none_or(|(from, _)| from == family)
}

/// Describes a role that had agents in the preview and has none now. It would otherwise pass without a test.
fn emptied(
    cx: &Context,
    stored: &store::Rollout,
    revision: &store::Revision,
    candidates: &[Vec<Candidate>],
) -> Option<String> {
    let previewed = preview::shown(&cx.control.read(), &stored.preview)?;
    let present: BTreeSet<u32> = candidates.iter().flatten().filter_map(|c| c.role).collect();
    let had_waves = |name: &str| {
        let mut roles = previewed.roles.iter();
        roles.any(|it| it.role == name && !it.waves.is_empty())
    };
    let mut roles = (0..).zip(&revision.roles);
    let (_, role) =
        roles.find(|(index, role)| !present.contains(index) && had_waves(&role.name))?;
    Some(format!(
        "role {} has no connected agent left to test the revision: start the rollout again when it has one",
        role.name
    ))
}

/// Unchanged and absent members count with the last wave, so that none is a canary.
fn member(candidate: &Candidate, assignment: &Assignment) -> Option<Member> {
    let index = candidate.role.or(candidate.absent_from)?;
    let role = assignment.roles.get(index as usize);
    let waves = role.map_or(0, |role| role.ends.len());
    let last = u32::try_from(waves.saturating_sub(1)).unwrap_or(0);
    let taken_from = candidate.taken_from.clone();
    Some(Member {
        uid: candidate.uid.as_bytes().to_vec(),
        role: index,
        absent: candidate.absent_from.is_some(),
        succession: None,
        wave: *assignment.placed.get(&candidate.uid).unwrap_or(&last),
        unchanged: candidate.unchanged,
        unreachable: !candidate.reachable,
        taken_from: taken_from.map(|(family, role)| store::Owner { family, role }),
    })
}

impl Lists {
    /// Gives each role its waves and its number of members.
    pub(super) fn write_to(&self, stored: &mut store::Rollout, revision: &store::Revision) {
        stored.restart_risks.clone_from(&self.restart_risks);
        let all = || self.members.iter().flatten();
        stored.absent = all().filter(|m| m.absent).count() as u64;
        let present = |list: &Vec<Member>| list.iter().filter(|m| !m.absent).count() as u64;
        stored.members_by_partition = self.members.iter().map(present).collect();
        // The child of an overlay's rollout had no preview to put its roles in order.
        let position = |name: &str| self.rollout.roles.iter().position(|it| it.name == name);
        stored.roles.sort_by_key(|it| position(&it.role));
        for role in &mut stored.roles {
            let index = revision.roles.iter().position(|r| r.name == role.role);
            let members = all().filter(|m| !m.absent && Some(m.role as usize) == index);
            role.members = members.count() as u64;
            let lost = self.lost.get(&role.role).into_iter().flatten();
            role.lost = lost.map(|uid| uid.as_bytes().to_vec()).collect();
            if let Some(planned) = position(&role.role).map(|at| &self.rollout.roles[at]) {
                role.wave_ends.clone_from(&planned.wave_ends);
                role.wave_specs.clone_from(&planned.wave_specs);
                role.continue_at = planned.continue_at;
            }
        }
    }
}

fn versions(cx: &Context, candidates: &[Vec<Candidate>]) -> BTreeSet<String> {
    let query = |candidates: &Vec<Candidate>| {
        let members = candidates.iter().filter(|c| c.role.is_some());
        Versions(members.map(|c| c.uid).collect())
    };
    let queries: Vec<_> = candidates.iter().map(query).enumerate().collect();
    let replies = cx.scatter(&queries).into_iter();
    replies.flatten().flatten().collect()
}

/// The distinct versions of those of these agents that report their components.
#[derive(serde::Serialize, serde::Deserialize)]
struct Versions(Vec<Uid>);

partition::client::register!(Versions, "versions");

impl Query for Versions {
    type Reply = BTreeSet<String>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let rows = self.0.iter().filter_map(|uid| columns.row(uid));
        let versions: BTreeSet<&str> = rows
            .filter(|row| row.build.is_some())
            .filter_map(|row| row.get("service.version"))
            .collect();
        versions.into_iter().map(str::to_owned).collect()
    }
}
