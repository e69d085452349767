//! What became of a revision's rollouts: its last failure, and whether a source's commit is what the fleet runs.

use partition::control::{Documents, rollout_state};
use proto::api::{Finding, FindingKind, RevisionFailure, SyncDetail, SyncState};
use proto::store::{self, RolloutState};

use super::checks;
use crate::documents::lookup;

/// The failure of the revision's last rollout. `rollouts` are those of its family, newest first.
pub fn failure(
    documents: &Documents,
    rollouts: &[&store::Rollout],
    revision: &store::Revision,
) -> Option<RevisionFailure> {
    let mut rollouts = rollouts.iter();
    failure_of(rollouts.find(|it| delivers(documents, it, revision.number))?)
}

/// A family's rollouts, newest first.
pub fn rollouts<'d>(documents: &'d Documents, family: &str) -> Vec<&'d store::Rollout> {
    documents.of_family(family).map(|doc| &*doc.value).collect()
}

/// A failure of an overlay's child or of tenants' changes is not one of the revision that the team applied.
fn delivers(documents: &Documents, rollout: &store::Rollout, number: u64) -> bool {
    rollout.to == number
        || lookup::is_own_change(rollout)
            && documents.original_number(&rollout.family, rollout.to) == number
}

pub(crate) fn failure_of(rollout: &store::Rollout) -> Option<RevisionFailure> {
    let rolled_back = match rollout.state() {
        RolloutState::RollingBack | RolloutState::RolledBack => true,
        RolloutState::Halted => false,
        RolloutState::Aborted | RolloutState::Superseded if !rollout.stopped_by.is_empty() => false,
        _ => return None,
    };

    let errors = &rollout.stopped_errors;
    let with_text = errors.iter().filter(|group| !group.error.is_empty());
    let most_frequent = with_text.rev().max_by_key(|group| group.agents);
    Some(RevisionFailure {
        rollout: rollout.id.clone(),
        rolled_back,
        cause: rollout.cause.clone(),
        error: most_frequent.map(|it| it.error.clone()).unwrap_or_default(),
        agents: errors.iter().map(|group| group.agents).sum(),
    })
}

/// Warns if the last rollout of this content failed, under whichever revision number.
pub(crate) fn warning(documents: &Documents, revision: &store::Revision) -> Option<Finding> {
    let has_content = |rollout: &&store::Rollout| {
        let target = documents.revision(&rollout.family, rollout.to);
        target.is_some_and(|it| it.value.hash == revision.hash)
    };
    // Few rollouts fail, so this usually saves reading the others.
    let mut unfinished = documents
        .rollouts
        .matching(&revision.family, |it| !it.is_completed());
    unfinished.find(|it| has_content(&&*it.value))?;

    let last = documents
        .of_family(&revision.family)
        .map(|it| &*it.value)
        .find(has_content)?;
    let failure = failure_of(last)?;
    let subject = match last.to == revision.number {
        true => format!("r{}", last.to),
        false => format!("r{}, which has the same content,", last.to),
    };
    let message = format!("{subject} {}", ending(&failure));
    Some(checks::warning(FindingKind::EarlierFailure, "", message))
}

/// Such as `was rolled back in rollout ro-1: unknown type "bacth"`.
pub(crate) fn ending(failure: &RevisionFailure) -> String {
    let RevisionFailure { rollout, error, .. } = failure;
    let verb = if failure.rolled_back {
        "rolled back"
    } else {
        "halted"
    };
    let why = if error.is_empty() {
        &failure.cause
    } else {
        error
    };
    format!("was {verb} in rollout {rollout}: {why}")
}

/// The worst state of a source's families and overlays, and those that are not in sync.
pub fn sync(documents: &Documents, source: &store::Source) -> (SyncState, Vec<SyncDetail>) {
    let heads = documents
        .families
        .values()
        .chain(documents.overlays.values())
        .chain(documents.secrets.values());
    let own = heads.filter(|doc| doc.value.source == source.name);
    let behind: Vec<_> = own.filter_map(|it| lag(documents, &it.value)).collect();
    let state = match behind.iter().map(SyncDetail::state).max() {
        _ if source.applied_ms == 0 => SyncState::Unspecified,
        worst => worst.unwrap_or(SyncState::Synced),
    };
    (state, behind)
}

/// `None` if the latest revision is stable and no rollout is leaving it.
fn lag(documents: &Documents, head: &store::Family) -> Option<SyncDetail> {
    let name = &head.name;
    // As the team applied it. Composing it with an overlay gives it a new number.
    let latest = documents.original_number(name, head.latest);
    let is_stable = head.stable != 0 && documents.original_number(name, head.stable) == latest;
    let returning = lookup::open_rollouts(documents, name).find(|it| it.back);
    let returning = returning.filter(|it| !delivers(documents, it, latest));
    if is_stable && returning.is_none() {
        return None;
    }

    let candidates = documents
        .rollouts
        .matching(name, |it| documents.original_number(name, it.to) == latest);
    let last = candidates
        .map(|it| &*it.value)
        .rfind(|it| delivers(documents, it, latest));
    let (state, detail) = match (last, last.and_then(failure_of)) {
        (None, _) => (SyncState::OutOfSync, "was never rolled out".to_owned()),
        (_, Some(failure)) => (SyncState::OutOfSync, ending(&failure)),
        (Some(rollout), None) => progress(head, rollout),
    };

    Some(SyncDetail {
        family: name.clone(),
        state: state.into(),
        stable: head.stable,
        latest: head.latest,
        rollout: last.map(|it| it.id.clone()).unwrap_or_default(),
        detail: format!("r{} {detail}", head.latest),
    })
}

/// For the last rollout of a revision that is not stable, if it has not failed.
fn progress(head: &store::Family, rollout: &store::Rollout) -> (SyncState, String) {
    use SyncState::{OutOfSync, Progressing};
    let (state, what) = match rollout.state() {
        RolloutState::Planned | RolloutState::Running => (Progressing, "is being rolled out"),
        RolloutState::AwaitingApproval => (Progressing, "awaits approval"),
        RolloutState::Completed if head.stable == 0 => (OutOfSync, "was deactivated"),
        RolloutState::Completed => (OutOfSync, "was undone"),
        other => {
            let id = &rollout.id;
            let state = rollout_state(other).name();
            return (OutOfSync, format!("is not stable: rollout {id} is {state}"));
        }
    };
    (state, what.to_owned())
}
