//! Which revision an edit builds on, and what a revision does to the edits that were stored before it.

use manifest::{Edit, FamilySpec, spec_of};
use partition::control::Documents;
use proto::api::{Finding, FindingKind, RevisionFailure};
use proto::store::{self, RolloutState};

use crate::documents::lookup;
use crate::revisions::{checks, history};

/// How many of the revisions since the stable one are compared with a new one. Each comparison parses their configs.
const COMPARED_MAX: usize = 4;

/// What became of a revision that an author stored.
#[derive(Clone, Debug, PartialEq)]
pub enum Fate {
    /// The agents run it, or are getting it.
    InForce,
    /// No rollout of it has started.
    Waiting,
    /// Its last rollout was halted or rolled back.
    Failed(RevisionFailure),
    Rejected,
    /// It was undone or replaced.
    Undone,
}

/// The revision that the agents run or are getting, under the number that its author stored. 0: none, or a baseline.
pub fn in_force(documents: &Documents, head: &store::Family) -> u64 {
    let mut open = lookup::open_rollouts(documents, &head.name);
    let going_on =
        open.find(|it| !matches!(it.state(), RolloutState::Halted | RolloutState::RollingBack));
    documents.rank(&head.name, going_on.map_or(head.stable, |it| it.to))
}

pub fn fate(documents: &Documents, head: &store::Family, revision: &store::Revision) -> Fate {
    let revision = documents.original(revision);
    if revision.number == in_force(documents, head) {
        return Fate::InForce;
    }
    if !revision.rejected.is_empty() {
        return Fate::Rejected;
    }

    let mut rollouts = documents.rollouts.matching(&head.name, |it| {
        documents.original_number(&head.name, it.to) == revision.number
    });
    match rollouts.next_back() {
        Some(last) => history::failure_of(&last.value).map_or(Fate::Undone, Fate::Failed),
        // Old rollouts are deleted.
        None if lookup::was_active(revision) => Fate::Undone,
        None => Fate::Waiting,
    }
}

/// The revision that an edit builds on: the latest, unless that was given up and the agents run another.
pub fn base(documents: &Documents, head: &store::Family) -> u64 {
    let latest = lookup::revision(documents, &head.name, 0);
    let is_waiting = latest.is_ok_and(|it| fate(documents, head, it) == Fate::Waiting);
    match in_force(documents, head) {
        running if running != 0 && !is_waiting => running,
        _ => head.latest,
    }
}

/// What `editor` should know before building on a revision. `None` if it is the latest, and in force or their own work.
pub fn note(
    documents: &Documents,
    head: &store::Family,
    revision: &store::Revision,
    editor: &str,
) -> Option<String> {
    let latest = lookup::revision(documents, &head.name, 0).ok()?;
    let [own, of_latest] = [revision, latest].map(|it| fate(documents, head, it));
    let number = revision.number;

    let own_ending = || format!("this is r{number}, which {}", ending(&own, revision));
    match (&own, in_force(documents, head)) {
        (Fate::InForce, _) if of_latest == Fate::InForce => None,
        (Fate::InForce, _) => Some(format!(
            "this is r{number}, which the agents run. The latest, r{}, {}",
            latest.number,
            ending(&of_latest, latest)
        )),
        (Fate::Waiting, _) if revision.author == editor => None,
        // The family is deactivated.
        (Fate::Undone, _) if head.stable == 0 => None,
        (Fate::Waiting, _) | (_, 0) => Some(own_ending()),
        (_, running) => Some(format!("{}. The agents run r{running}", own_ending())),
    }
}

fn ending(fate: &Fate, revision: &store::Revision) -> String {
    match fate {
        Fate::InForce => "is in force".to_owned(),
        Fate::Waiting => format!("was stored by {} and is not rolled out", revision.author),
        Fate::Failed(failure) => history::ending(failure),
        Fate::Rejected => "was rejected".to_owned(),
        Fate::Undone => "was undone or replaced".to_owned(),
    }
}

/// A revision that is stored, or about to be.
pub(crate) struct Proposal<'a> {
    pub number: u64,
    pub author: &'a str,
    pub spec: &'a FamilySpec,
}

/// The warnings of [`warnings`] for a stored revision.
pub(crate) fn warnings_for(documents: &Documents, revision: &store::Revision) -> Vec<Finding> {
    let (Ok(head), revision) = (
        lookup::family(documents, &revision.family),
        documents.original(revision),
    ) else {
        return vec![];
    };
    let proposal = Proposal {
        number: revision.number,
        author: &revision.author,
        spec: &spec_of(head, revision),
    };
    warnings(documents, &proposal)
}

/// Warns if a revision brings back a change that was given up, or lacks one that a colleague has stored.
pub(crate) fn warnings(documents: &Documents, proposal: &Proposal<'_>) -> Vec<Finding> {
    let Ok(head) = lookup::family(documents, &proposal.spec.name) else {
        return vec![];
    };
    let Some(before) = replaced(documents, head, proposal.number) else {
        return vec![];
    };
    let is_stable = documents.rank(&head.name, head.stable) == proposal.number;

    let since = lookup::revisions(documents, &head.name).rev().filter(|it| {
        (before.number + 1..=proposal.number).contains(&it.number)
            && documents.rank(&head.name, it.number) == it.number
    });
    let mut found = Vec::new();
    for earlier in since.take(COMPARED_MAX) {
        let edit = || Edit::between(&spec_of(head, before), &spec_of(head, earlier));
        let (number, fate) = (earlier.number, fate(documents, head, earlier));
        let ending = ending(&fate, earlier);

        let message = match fate {
            Fate::InForce => None,
            Fate::Waiting if earlier.author == proposal.author => None,
            Fate::Waiting => {
                let missing = edit().missing_from(proposal.spec);
                (!missing.is_empty()).then(|| {
                    format!(
                        "r{number} {ending}, and r{} lacks its change to {}",
                        proposal.number,
                        checks::summed(&missing)
                    )
                })
            }
            _ if is_stable => None,
            // A preview quotes the failure of the very same content.
            Fate::Failed(_) if number == proposal.number => None,
            _ => edit()
                .is_in(proposal.spec)
                .then(|| format!("this brings back the change of r{number}, which {ending}")),
        };
        found.extend(message.map(|it| checks::warning(FindingKind::EarlierEdit, "", it)));
    }
    found
}

/// The stable revision, or the one before it if `number` is stable itself: the author of a displaced edit looks afterwards.
fn replaced<'d>(
    documents: &'d Documents,
    head: &store::Family,
    number: u64,
) -> Option<&'d store::Revision> {
    let rank = |it| documents.rank(&head.name, it);
    let mut before = rank(head.stable);
    if before == number {
        let mut own = lookup::own_rollouts(documents, &head.name);
        before = rank(
            own.find(|it| rank(it.to) == number && rank(it.from) != number)?
                .from,
        );
    }
    documents.numbered(&head.name, before)
}
