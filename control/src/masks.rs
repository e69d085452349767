//! The secret variable values of stored revisions, for hiding them in rendered configs and in what agents report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use fleet::variables::Mask;
use partition::control::{Documents, variables};
use proto::store;

/// How many of a family's newest revisions an agent may still report values of. Drift is traced as far back.
const RECENT_MAX: usize = 9;

/// The cache is emptied when it has this many revisions.
const CACHED_MAX: usize = 128;

/// By revision hash, because finding the secrets of 1,000 rows is slow.
static CACHE: Mutex<BTreeMap<Vec<u8>, Arc<Mask>>> = Mutex::new(BTreeMap::new());

pub fn of_revision(revision: &store::Revision) -> Arc<Mask> {
    let cache = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let hash = revision.hash.as_slice();
    if let Some(mask) = cache().get(hash) {
        return mask.clone();
    }
    let Some(variables) = variables::of(revision) else {
        return Arc::default();
    };
    let files = revision.roles.iter().flat_map(|role| role.config.values());
    let secrets = manifest::variables::secrets(files.map(|file| &file.body));
    let mask = Arc::new(Mask::of(&variables, &secrets));
    if !hash.is_empty() {
        let mut cache = cache();
        if cache.len() >= CACHED_MAX {
            cache.clear();
        }
        cache.insert(hash.to_vec(), mask.clone());
    }
    mask
}

/// Covers revision `number`, the newest revisions, and those that the family's agents normally run.
pub fn of_family(documents: &Documents, family: &str, number: u64) -> Mask {
    let all = (family.to_owned(), 0)..=(family.to_owned(), u64::MAX);
    let newest = documents.revisions.range(all).rev().take(RECENT_MAX);
    let mut numbers: BTreeSet<u64> = newest.map(|((_, number), _)| *number).collect();
    let head = documents.families.get(family).map(|head| &head.value);
    numbers.extend(head.into_iter().flat_map(|it| [it.stable, it.target]));
    numbers.extend(documents.superseded(family).map(|it| it.0));
    numbers.insert(number);
    let mut mask = Mask::default();
    for number in numbers {
        if let Some(revision) = documents.revision(family, number) {
            mask.extend(&of_revision(&revision.value));
        }
    }
    mask
}
