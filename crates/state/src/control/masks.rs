//! The secret values of stored revisions, for hiding them in rendered configs and in what agents report.

use std::collections::BTreeSet;
use std::sync::Arc;

use fleet::desired_state::Snapshot;
use otelconfig::add::sensitive::{Finder, keys};
use otelconfig::add::variables::{Mask, Secrets};
use otelconfig::value::Value;
use parking_lot::Mutex;
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::store;

use super::{Documents, overlays, variables};
use crate::inventory::RecordFacts;

/// How many of a family's newest revisions an agent may still report values of. Drift is traced as far back.
const RECENT_MAX: usize = 9;

/// By revision hash, because finding the secrets of 1,000 rows is slow.
static CACHE: Memo<Arc<Masks>> = Memo::new(4_096);

/// The kind of text in which secrets are hidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Text {
    /// Redaction finds its literal secrets, so only the values of secret variables need a mask.
    Config,
    /// It can quote any secret.
    Error,
}

struct Masks {
    variables: Mask,
    literals: Mask,
}

fn masks(revision: &store::Revision) -> Arc<Masks> {
    let find = || Arc::new(find_masks(revision));
    match Digest::from_slice(&revision.hash) {
        Some(hash) => CACHE.get_or(hash, 1, find),
        None => find(),
    }
}

fn find_masks(revision: &store::Revision) -> Masks {
    let files = revision.roles.iter().flat_map(|role| role.config.values());
    let configs: Vec<Value> = files
        .flat_map(|it| proto::yaml::parse(&super::files::text(it)))
        .collect();
    let mut literals = Mask::default();
    (configs.iter()).for_each(|config| literals.extend(&Mask::of_literals(config)));
    let variables = variables::of(revision).map(|it| Mask::of(&it, &Secrets::of(&configs)));
    Masks {
        variables: variables.unwrap_or_default(),
        literals,
    }
}

/// The values of the revision's secret variables.
pub fn of_revision(revision: &store::Revision) -> Mask {
    match revision.variables {
        Some(_) => masks(revision).variables.clone(),
        None => Mask::default(),
    }
}

/// As [`of_revision`], for revision `number`, the newest revisions, and those that the family's agents normally run.
pub fn of_family(documents: &Documents, family: &str, number: u64) -> Mask {
    of_revisions(
        &recent(documents, family, number, Text::Config),
        Text::Config,
    )
}

pub fn of_revisions(revisions: &[Arc<store::Revision>], text: Text) -> Mask {
    let mut mask = Mask::default();
    for revision in revisions {
        mask.extend(&of_revision(revision));
        if text == Text::Error {
            mask.extend(&masks(revision).literals);
        }
    }
    mask
}

/// The revisions whose secrets an agent may report: those of its owner and its previous owner. An agent without an owner
/// may have been forgotten, and still run the config of a family that claims it.
pub fn known_to(
    documents: &Documents,
    snapshot: &Snapshot,
    agent: &store::Agent,
    text: Text,
) -> Vec<Arc<store::Revision>> {
    let Some(last) = &agent.delivery else {
        let claims = snapshot.claims(&RecordFacts(agent)).into_iter();
        return claims
            .flat_map(|it| recent(documents, it.family, 0, text))
            .collect();
    };
    let previous = last.previous_owner.iter().map(|it| &it.family);
    let previous = previous.filter(|name| **name != last.family);
    let mut revisions = recent(documents, &last.family, last.revision, text);
    revisions.extend(previous.flat_map(|name| recent(documents, name, 0, text)));
    revisions
}

/// The regexes of the overlays that are stable, are being rolled out, or are in the revision that an agent runs. A draft hides nothing.
///
/// The native engine's patterns need none: errors lose their numbers, URLs and credentials anyway.
pub fn sensitive_patterns(
    documents: &Documents,
    running: Option<&store::Revision>,
) -> BTreeSet<String> {
    let heads = documents.overlays.values().map(|it| &it.value);
    let current = heads.flat_map(|it| [(&it.name, it.stable), (&it.name, it.target)]);
    let used = running.into_iter().flat_map(overlays::uses);
    let mut regexes = BTreeSet::new();
    for (name, version) in current.chain(used.map(|it| (&it.name, it.version))) {
        if let Some(it) = documents
            .overlay_spec(name, version)
            .and_then(|it| it.sensitive.as_ref())
        {
            regexes.extend(it.patterns.iter().map(|it| it.regex.clone()));
            regexes.extend((!it.keys.is_empty()).then(|| keys::to_end_of_line(&it.keys)));
        }
    }
    regexes.remove("");
    regexes
}

/// Compiles the regexes, unless they are those of the last call.
pub fn finder(regexes: BTreeSet<String>) -> Arc<Finder> {
    static LAST: Mutex<Option<(BTreeSet<String>, Arc<Finder>)>> = Mutex::new(None);
    let mut last = LAST.lock();
    last.take_if(|(known, _)| *known != regexes);
    let (_, finder) = last.get_or_insert_with(|| {
        let finder = Arc::new(Finder::new(&regexes));
        (regexes, finder)
    });
    finder.clone()
}

/// Revision `number` of a family, its newest revisions, and those that its agents normally run. Those that can hide nothing
/// in this kind of text stay on disk.
pub fn recent(
    documents: &Documents,
    family: &str,
    number: u64,
    text: Text,
) -> Vec<Arc<store::Revision>> {
    let head = documents.families.get(family).map(|head| &head.value);
    let mut wanted = BTreeSet::from([number]);
    wanted.extend(head.into_iter().flat_map(|it| [it.stable, it.target]));
    wanted.extend(documents.superseded(family).map(|it| it.0));
    wanted.extend(
        documents
            .revisions
            .summaries(family)
            .rev()
            .take(RECENT_MAX)
            .map(|it| it.number),
    );
    let found = documents.revisions.matching(family, |it| {
        wanted.contains(&it.number) && (it.has_variables || text == Text::Error)
    });
    found.rev().map(|it| it.value.clone()).collect()
}
