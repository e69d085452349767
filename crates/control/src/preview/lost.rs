//! Finds the lost agents of roles that others send data to. One may return with a config that cannot take the new data.

use std::collections::BTreeMap;

use fleet::rollout::{Direction, Rollout};
use partition::Candidate;
use primitives::wording::plural;
use proto::api::FindingKind;
use proto::uid::Uid;
use proto::{api, store};

use super::members;
use crate::revisions::checks::warning;

/// A rollout stores at most this many for a role.
const LOST_MAX: usize = 1_000;

/// By role, the lost agents whose config would change, unless another agent of the role has registered since.
pub fn lost_before(
    rollout: &Rollout,
    revision: &store::Revision,
    candidates: &[Vec<Candidate>],
) -> BTreeMap<String, Vec<Uid>> {
    let roles = rollout.roles.iter();
    let awaited =
        roles.filter(|it| rollout.direction == Direction::Forward && rollout.has_dependents(it));
    let lost = awaited.filter_map(|role| {
        let index = revision.roles.iter().position(|it| it.name == role.name)?;
        let uids = unreplaced(candidates, index);
        (!uids.is_empty()).then(|| (role.name.clone(), uids))
    });
    lost.collect()
}

fn unreplaced(candidates: &[Vec<Candidate>], role: usize) -> Vec<Uid> {
    let is_absent = |it: &&Candidate| it.absent_from.is_some_and(|at| at as usize == role);
    let absent = candidates.iter().flatten().filter(is_absent);
    let changing = absent.filter(|it| !it.unchanged);
    // Pods are replaced many times, and only the last of each line is present. One arrival therefore accounts for every
    // agent that was lost before it.
    let newest = members(candidates, role).map(|it| it.first_seen_ms).max();
    let unreplaced = changing.filter(|it| it.lost_after_ms.is_some() && it.lost_after_ms >= newest);
    unreplaced.map(|it| it.uid).take(LOST_MAX).collect()
}

pub(super) fn warnings(
    rollout: &Rollout,
    revision: &store::Revision,
    candidates: &[Vec<Candidate>],
) -> Vec<api::Finding> {
    let warn = |(role, uids): (String, Vec<Uid>)| {
        let message = format!(
            "{} lost, and may return with the old config: the roles after {role} wait if that exceeds the plan's \
             maxUnreachable. Forget agents that are gone for good with `muster agents forget {}`",
            plural(uids.len() as u64, "agent"),
            uids[0]
        );
        warning(FindingKind::Agents, &role, message)
    };
    let lost = lost_before(rollout, revision, candidates);
    lost.into_iter().map(warn).collect()
}
